//! The thread that drives one query's [`Supervisor`].
//!
//! A query that has had no work for 6 s is dormant. It stays ready for records, but its supervisor
//! sleeps until it works again or a change of metadata affects it, and otherwise checks it every
//! 30 s. Sinks, and queries with a global table or with timers on the wall clock, keep polling.

use super::crash_marker::{CRASHES_MAX, CrashMarker};
use super::dead_letters;
use super::instance::{self, Instance};
use super::node::{Node, Wakeup, catch_panic, lower_priority, spawn};
use super::{refill, scale_out};
use crate::protocol::{QueryState, Status};
use crate::supervisor::{Action, Assignment, Supervisor};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::Duration;
use wellhead_base::lock::Mutex;
use wellhead_base::{Code, Error, Result};
use wellhead_streams::run::{App, Confirmation};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const STARTING_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A query without activity for this long is dormant: its thread sleeps until the runner wakes it,
/// and otherwise checks rarely for what only time changes.
const DORMANT_AFTER_MS: i64 = 6_000;
const DORMANT_POLL_INTERVAL: Duration = Duration::from_secs(30);
const CONFIRMATION_TIMEOUT_MS: i64 = 5_000;

/// Whether each query is dormant, by name.
#[cfg(test)]
pub static DORMANT: Mutex<std::collections::BTreeMap<String, bool>> =
    Mutex::new(std::collections::BTreeMap::new());

pub struct JobThread {
    shared: Arc<Shared>,
    thread: JoinHandle<()>,
}

#[derive(Default)]
struct Shared {
    /// None ends the thread.
    assignment: Mutex<Option<Assignment>>,
    status: Mutex<Status>,
    app: Mutex<Option<Arc<App>>>,
    /// The activity at which the query became dormant.
    dormant_at: Mutex<Option<(u64, u64)>>,
    wakeup: Wakeup,
}

impl Shared {
    /// Counts the query's work, and the metadata changes. None without a running query.
    fn activity(&self, node: &Node) -> Option<(u64, u64)> {
        Some((self.app.lock().as_ref()?.activity(), node.metadata_changes.load(Ordering::Relaxed)))
    }
}

impl JobThread {
    pub fn spawn(node: Arc<Node>, assignment: Assignment) -> Result<JobThread> {
        let shared = Arc::new(Shared::default());
        *shared.assignment.lock() = Some(assignment);
        let (supervisor, instance, marker, checked, has_answered) = Default::default();
        let driver = Driver {
            node,
            shared: shared.clone(),
            supervisor,
            instance,
            marker,
            checked,
            has_answered,
            dropped_before: 0,
            is_compaction_paused: None,
            retired_at: None,
        };
        Ok(JobThread { shared, thread: spawn("wellhead-query", move || driver.run())? })
    }

    pub fn confirm(&self, assignment: Assignment) {
        let status = self.status();
        let is_waiting = !assignment.matches(&status)
            || matches!(status.state, QueryState::Failed | QueryState::Paused);
        let siblings = assignment.siblings.clone();
        let pause = assignment.object.edit.compaction_pause.clone();
        let before = self.shared.assignment.lock().replace(assignment);
        let has_changed = |before: Assignment| {
            before.siblings != siblings || before.object.edit.compaction_pause != pause
        };
        if is_waiting || before.is_some_and(has_changed) {
            self.shared.wakeup.set();
        }
    }
    /// Wakes a dormant query's thread if it has work. Returns whether it stays dormant.
    pub fn poll_dormant(&self, node: &Node) -> bool {
        let mut dormant_at = self.shared.dormant_at.lock();
        let Some((work, changes)) = *dormant_at else { return false };
        *dormant_at = self.shared.activity(node).filter(|now| {
            now.0 == work && (now.1 == changes || !self.is_affected_by_metadata(node))
        });
        if dormant_at.is_none() {
            self.shared.wakeup.set();
        }
        dormant_at.is_some()
    }
    /// Most changes are the topics of other queries, and must not wake this one.
    fn is_affected_by_metadata(&self, node: &Node) -> bool {
        let Some(assignment) = self.shared.assignment.lock().clone() else { return true };
        let object = &*assignment.object;
        let mut sources = object.job.iter().flat_map(|job| &job.reads);
        !object.instances().was_always_one()
            || instance::check_rights(node, object).is_err()
            || !sources.all(|topic| node.host.has_topic(topic))
    }
    pub fn revoke(&self) {
        *self.shared.assignment.lock() = None;
        self.shared.wakeup.set();
    }
    pub fn status(&self) -> Status {
        self.shared.status.lock().clone()
    }
    /// The status, with the losses that the query has had since its thread last looked.
    pub fn current_status(&self) -> Status {
        let mut status = self.status();
        if let Some(app) = self.app() {
            let counts = app.dead_letter_counts();
            status.dropped = status.dropped.max(counts.dropped);
            status.dead_letters = counts.stored.or(status.dead_letters);
            status.has_losses |= counts.has_losses;
            status.has_missed_lookups = app.has_missed_lookups();
        }
        status
    }
    pub fn app(&self) -> Option<Arc<App>> {
        self.shared.app.lock().clone()
    }
    pub fn is_finished(&self) -> bool {
        self.thread.is_finished()
    }
    pub fn join(self) {
        let _ = self.thread.join();
    }
}

struct Driver {
    node: Arc<Node>,
    shared: Arc<Shared>,
    supervisor: Supervisor,
    instance: Option<Instance>,
    marker: Option<CrashMarker>,
    /// The number of metadata changes when the source topics were last checked.
    checked: u64,
    /// Whether the last action saw the query respond.
    has_answered: bool,
    /// The records that earlier instances of this revision have dropped and committed.
    dropped_before: u64,
    is_compaction_paused: Option<bool>,
    /// `Siblings::changes` and the group's events when siblings were last retired.
    retired_at: Option<(Option<u64>, GroupEvents)>,
}

/// These change whenever a retired sibling may be back in the group.
#[derive(Clone, Copy, PartialEq)]
struct GroupEvents {
    /// It can join once more before it stops.
    rebalances: usize,
    /// A new coordinator loads the members of the last completed rebalance.
    metadata_changes: u64,
    /// An instance that is starting sees no rebalances, so it looks every second.
    starting_second: Option<i64>,
}

impl Driver {
    fn run(mut self) {
        lower_priority();
        let (mut seen, mut active_ms) = (None, 0);
        loop {
            let activity = self.shared.activity(&self.node);
            let work = activity.map(|(work, _)| work);
            if std::mem::replace(&mut seen, work) != work {
                active_ms = self.node.now_ms();
            }

            let Some(assignment) = self.shared.assignment.lock().clone() else { break };
            let action = self.supervisor.next(self.node.now_ms(), &assignment);
            if let Err(e) = catch_panic(|| self.perform(action, &assignment)) {
                tracing::warn!("the query {} failed and will retry: {e}", assignment.object.name);
                self.stop();
                if e.exceeded_budget().is_some() {
                    // The next run has smaller steps, or passes the oversized record.
                    self.supervisor.reset_backoff();
                }
                self.supervisor.fail(self.node.now_ms(), e.message());
            }

            let status = &self.supervisor.status;
            let before = std::mem::replace(&mut *self.shared.status.lock(), status.clone());
            if (before.revision, before.state, before.is_behind)
                != (status.revision, status.state, status.is_behind)
            {
                self.node.heartbeat.set();
            }

            // A query that hangs has no activity either, but it does not answer the probe.
            let is_dormant = std::mem::take(&mut self.has_answered)
                && activity.is_some()
                && status.state == QueryState::Running
                && self.marker.is_none()
                && self.node.now_ms() - active_ms >= DORMANT_AFTER_MS;
            #[cfg(test)]
            DORMANT.lock().insert(assignment.object.name.clone(), is_dormant);
            *self.shared.dormant_at.lock() = activity.filter(|_| is_dormant);
            self.instance.iter_mut().filter(|_| is_dormant).for_each(Instance::suspend_probes);
            self.shared.wakeup.wait(match status.state {
                _ if is_dormant => DORMANT_POLL_INTERVAL,
                _ if action == Action::Stop => Duration::ZERO,
                QueryState::Starting | QueryState::Restoring => STARTING_POLL_INTERVAL,
                _ if status.is_behind && self.marker.is_some() => STARTING_POLL_INTERVAL,
                _ => POLL_INTERVAL,
            });
        }

        *self.shared.status.lock() = Status::default();
        self.stop();
    }

    fn perform(&mut self, action: Action, assignment: &Assignment) -> Result<()> {
        let (object, is_first) = (&*assignment.object, assignment.instance == 0);
        if is_first && matches!(action, Action::Start | Action::Observe | Action::CleanUp) {
            super::compaction::sync(&self.node, object, &mut self.is_compaction_paused)?;
        }
        let (state, warning) = match action {
            Action::Wait => return Ok(()),
            Action::Stop => {
                self.stop();
                return Ok(());
            }
            Action::Start => (self.start(assignment)?, None),
            Action::Observe => self.observe(assignment)?,
            Action::Fence => {
                instance::fence(&self.node, object).map(|()| (QueryState::Paused, None))?
            }
            Action::CleanUp => {
                instance::clean_up(&self.node, object).map(|()| (QueryState::Dropped, None))?
            }
        };
        self.supervisor.report(self.node.now_ms(), state, warning.as_deref());
        Ok(())
    }

    fn group_events(&self) -> GroupEvents {
        let is_starting = self.supervisor.status.state == QueryState::Starting;
        GroupEvents {
            rebalances: self.instance.as_ref().map_or(0, Instance::rebalances),
            metadata_changes: self.node.metadata_changes.load(Ordering::Relaxed),
            starting_second: is_starting.then(|| self.node.now_ms() / 1000),
        }
    }

    /// As a static member, a retired sibling would otherwise stay for a whole session.
    fn retire_siblings(&mut self, assignment: &Assignment) -> Result<()> {
        let changes = assignment.siblings.as_ref().map(|siblings| siblings.changes);
        let now = (changes, self.group_events());
        if self.retired_at != Some(now) {
            let fences = self.retired_at.is_none_or(|(before, _)| before != changes);
            scale_out::retire(&self.node, &assignment.object, &assignment.retired(), fences)?;
            self.retired_at = Some(now);
        }
        Ok(())
    }

    /// Waits for a heartbeat that is sent after the call, and whose response has this instance.
    fn confirmation(&self) -> Confirmation {
        let (node, shared) = (Arc::downgrade(&self.node), Arc::downgrade(&self.shared));
        let own = self.supervisor.status.clone();
        Arc::new(move || {
            let moved = || Error::new(Code::FENCED_INSTANCE_ID, "the instance has left this node");
            let (node, shared) = node.upgrade().zip(shared.upgrade()).ok_or_else(moved)?;
            let asked_ms = node.now_ms();
            while node.now_ms() - asked_ms < CONFIRMATION_TIMEOUT_MS {
                node.heartbeat.set();
                std::thread::sleep(STARTING_POLL_INTERVAL / 2);
                let assignment = shared.assignment.lock().clone().filter(|a| a.matches(&own));
                if assignment.ok_or_else(moved)?.confirmed_ms > asked_ms {
                    return Ok(());
                }
            }
            Err(Error::new(Code::TIMED_OUT, "the catalog's leader has not confirmed the instance"))
        })
    }

    fn start(&mut self, assignment: &Assignment) -> Result<QueryState> {
        let object = &*assignment.object;
        self.retired_at = None;
        self.retire_siblings(assignment)?;
        if self.supervisor.status.restarts == 0 {
            self.dropped_before = 0;
        }
        self.marker = CrashMarker::create(&self.node.directory_of(object.id), object.revision)?;
        if self.marker.is_none() {
            tracing::error!(
                "parking the query {}: this node crashed {CRASHES_MAX} times while starting it",
                object.name
            );
            return Ok(QueryState::Parked);
        }
        let confirmation = (!object.instances().was_always_one()).then(|| self.confirmation());
        let started = Instance::start(&self.node, object, assignment.instance, confirmation)?;
        let instance = self.instance.insert(started);
        *self.shared.app.lock() = instance.app();
        Ok(QueryState::Starting)
    }

    fn observe(&mut self, assignment: &Assignment) -> Result<(QueryState, Option<String>)> {
        let object = &*assignment.object;
        let retired = self.retire_siblings(assignment).inspect_err(|e| {
            tracing::info!("cannot retire an instance of {} yet: {e}", object.name);
        });
        instance::check_may_run(&self.node, object)?;
        let instance = self.instance.as_mut().expect("the supervisor observes what it started");
        let observed = instance.observe(self.node.now_ms())?;
        self.supervisor.status.is_behind = instance.is_behind();
        self.supervisor.status.dropped += observed.newly_dropped;
        if let Some(app) = instance.app() {
            dead_letters::report(&app, self.dropped_before, &mut self.supervisor.status);
        }
        self.has_answered = observed.has_started && retired.is_ok();
        if let Some(sink) = instance.sink_status() {
            super::sink::report(&sink, &mut self.supervisor.status);
        }
        if observed.has_started {
            let now_ms = self.node.now_ms();
            self.marker.take_if(|marker| marker.has_passed_probation(now_ms));
        }
        let changes = self.node.metadata_changes.load(Ordering::Relaxed);
        if observed.has_started
            && !object.is_sink()
            && std::mem::replace(&mut self.checked, changes) != changes
        {
            instance::check_sources_exist(&self.node, object)?;
        }
        let is_behind = |app: Arc<App>| refill::is_behind(&self.node, object, &app);
        if assignment.instance == 0 && instance.app().is_some_and(is_behind) {
            return Ok((QueryState::Restoring, observed.warning));
        }
        Ok((observed.state, observed.warning))
    }

    fn stop(&mut self) {
        let app = self.shared.app.lock().take();
        self.instance.take().into_iter().for_each(Instance::stop);
        if let Some(app) = app {
            dead_letters::report(&app, self.dropped_before, &mut self.supervisor.status);
            self.dropped_before += app.dead_letter_counts().dropped;
        }
        self.marker = None;
    }
}
