//! Decides which standby tasks a worker keeps, updates them, and promotes them to active tasks.
//!
//! A task is kept because the group assigned it as a standby, or because queries use it. A failure
//! here drops the standbys and never the application.

use super::POLL_TIMEOUT;
use super::active_tasks::ActiveTasks;
use super::context::Context;
use super::phase::Phase;
use crate::run::ExtendedMetrics;
use crate::run::assignor::{AssignmentData, StandbyAssignor};
use crate::run::commit_log::lost_positions;
use crate::run::manifest::CommittedOffsets;
use crate::run::restore::{STALL_TIMEOUT_MS, StoreToRestore};
use crate::run::shutdown::stopped;
use crate::run::standby::StandbyTasks;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, Result};
use wellhead_streams_engine::engine::{Engine, RepartitionMode, TaskId};

/// The time between fetches of the group's offsets while they change or queries arrive.
pub const REFRESH_INTERVAL_MS: i64 = 100;
/// The same otherwise, and the time between checks for dead members on this machine.
const IDLE_INTERVAL_MS: i64 = 1_000;
/// A standby has caught up if it has everything that was committed this long ago.
const CAUGHT_UP_MS: i64 = 5_000;
/// A task that only queries use is dropped after this time without one.
const QUERIED_TTL_MS: i64 = 300_000;
const FAILURE_BACKOFF_MS: i64 = 10_000;

#[derive(Default)]
pub struct Replicas {
    /// None without `num.standby.replicas`.
    assignor: Option<Arc<StandbyAssignor>>,
    assigned: AssignmentData,
    tasks: Option<StandbyTasks>,
    /// When each task was last queried.
    queried: BTreeMap<TaskId, i64>,
    failure: Option<Error>,
    /// When the group's offsets were last fetched, and when they are due again.
    refreshed_ms: i64,
    refresh_due_ms: i64,
    members_checked_ms: i64,
    /// The tasks that became active from a standby.
    promotions: u64,
}

impl Replicas {
    pub fn new(replicas: usize) -> Replicas {
        let assignor = || Arc::new(StandbyAssignor { replicas, ..StandbyAssignor::default() });
        Replicas { assignor: (replicas > 0).then(assignor), ..Replicas::default() }
    }

    pub fn is_in_use(&self) -> bool {
        self.tasks.is_some() || !self.assigned.standby.is_empty() || !self.queried.is_empty()
    }

    pub fn is_caught_up(&self, id: TaskId, now_ms: i64) -> bool {
        self.tasks.as_ref().is_some_and(|tasks| tasks.has_reached(id, now_ms - CAUGHT_UP_MS))
    }

    pub fn is_behind(&self) -> bool {
        self.tasks.as_ref().is_some_and(StandbyTasks::is_behind)
    }

    pub fn assignor(&self) -> Option<&Arc<StandbyAssignor>> {
        self.assignor.as_ref()
    }

    pub fn add_metrics(&mut self, all: &mut ExtendedMetrics) {
        all.standby_promotions = self.promotions;
        if let Some(standbys) = &mut self.tasks {
            all.standby_tasks = standbys.engine.tasks().count();
            all.standby_lag = standbys.engine.tasks().map(|id| standbys.lag(id)).sum();
            all.standby_bytes = standbys.engine.state_bytes();
        }
    }

    pub fn accept_assignment(&mut self, cx: &Context, active: &ActiveTasks) {
        if let Some(assignor) = &self.assignor {
            self.assigned = assignor.assignment.lock().clone();
        }
        self.queried.retain(|id, _| !active.engine.has_task(*id));
        self.refresh_due_ms = cx.clock.mono_ms();
    }

    /// Keeps standbys of these tasks. Returns their engine if all are at a commit, and not behind
    /// the one that was the latest at `as_of_ms`.
    pub fn prepare_query(
        &mut self,
        cx: &Context,
        active: &mut ActiveTasks,
        ids: &BTreeSet<TaskId>,
        as_of_ms: i64,
    ) -> Result<Option<&mut Engine>> {
        let now = cx.clock.mono_ms();
        let mut urgent = self.refreshed_ms < as_of_ms;
        for id in ids.iter().filter(|id| !active.engine.has_task(**id)) {
            urgent |= self.queried.insert(*id, now).is_none();
        }
        if self.failure.is_none() {
            self.refresh_due_ms =
                if urgent { now } else { self.refreshed_ms + REFRESH_INTERVAL_MS };
        }
        if urgent {
            self.update(cx, active);
        }
        self.failure.clone().map_or(Ok(()), Err)?;
        let ready = self.tasks.as_mut().filter(|tasks| {
            ids.iter().all(|id| tasks.is_at_commit(*id) && tasks.has_reached(*id, as_of_ms))
        });
        Ok(ready.map(|tasks| &mut tasks.engine))
    }

    /// One step of all standby tasks. It also runs during a rebalance (KAFKA-8179).
    pub fn update(&mut self, cx: &Context, active: &mut ActiveTasks) {
        if self.is_in_use()
            && !active.needs_restart
            && let Err(e) = self.try_update(cx, active)
        {
            self.drop_standbys(cx, active, e);
        }
    }

    fn try_update(&mut self, cx: &Context, active: &mut ActiveTasks) -> Result<()> {
        let now = cx.clock.mono_ms();
        let due = now >= self.refresh_due_ms;
        if due {
            self.refresh_standbys(cx, active, now)?;
        }
        if let Some(tasks) = &mut self.tasks {
            active.eager |= tasks.poll(Duration::ZERO)? > 0;
        }
        if due && self.report_state(cx, active) {
            self.assigned.warmup.clear();
            active.consumer.enforce_rebalance()?;
        }
        Ok(())
    }

    /// Opens and closes tasks, and gives them the group's latest commit as their target.
    fn refresh_standbys(&mut self, cx: &Context, active: &mut ActiveTasks, now: i64) -> Result<()> {
        let application = &cx.config.application;
        (self.refreshed_ms, self.refresh_due_ms) = (now, now + IDLE_INTERVAL_MS);
        self.failure = None;
        self.queried.retain(|_, queried_ms| now - *queried_ms < QUERIED_TTL_MS);
        let assigned =
            self.assigned.standby.iter().flat_map(|p| stateful_tasks(&active.engine, *p));
        let wanted: BTreeSet<TaskId> = assigned.chain(self.queried.keys().copied()).collect_btree();
        if wanted.is_empty() {
            self.tasks = None;
            return Ok(());
        }

        let mut stores = cx.stores_to_restore(&active.engine, active.topics.deployment(), &wanted);
        let committed = cx.connection().group_offsets(application).and_then(|group| {
            let changelogs = stores.iter().map(StoreToRestore::changelog).collect();
            let is_complete = !group.is_empty() && lost_positions(&group, changelogs).is_empty();
            if is_complete { Ok(group) } else { cx.resolve_commit(&group, &stores) }
        });
        let committed = match committed {
            Ok(committed) => committed,
            Err(e) if e.retriable() || e.code == Code::TIMED_OUT => return Ok(()),
            Err(e) => return Err(e),
        };

        let tasks = match &mut self.tasks {
            Some(tasks) => tasks,
            none => {
                let engine = Engine::new(
                    cx.plan.clone(),
                    cx.functions.clone(),
                    cx.options.clone(),
                    &active.topics.deployment().counts,
                    RepartitionMode::Topics,
                )?;
                none.insert(StandbyTasks::new(engine, cx.cluster.standalone_consumer()?))
            }
        };
        #[cfg(test)]
        {
            tasks.reads_past_commit = cx.standby_reads_past_commit;
        }

        tasks.retain(|id| wanted.contains(&id))?;
        tasks.close_outdated(&committed, cx.clock.wall_ms())?;
        let new: Vec<TaskId> =
            wanted.iter().copied().filter(|id| !tasks.engine.has_task(*id)).collect();
        stores.retain(|store| new.contains(&store.task));
        stores.iter_mut().for_each(|store| store.locate(&active.engine, &committed));
        tasks.open(&cx.restorer(active.topics.ids()), &new, stores, now)?;
        for id in wanted {
            // A task keeps its target until it arrives. Otherwise it might never be at a commit.
            if !tasks.is_at_commit(id)
                || tasks.set_target(id, &committed, now, cx.clock.wall_ms())?
            {
                self.refresh_due_ms = now + REFRESH_INTERVAL_MS;
            }
        }

        if !self.assigned.standby.is_empty() && now - self.members_checked_ms >= IDLE_INTERVAL_MS {
            self.members_checked_ms = now;
            cx.cluster.expire_dead_members(application);
        }
        Ok(())
    }

    fn drop_standbys(&mut self, cx: &Context, active: &mut ActiveTasks, cause: Error) {
        if !cx.status.shutdown.is_requested() {
            let application = &cx.config.application;
            tracing::warn!("{application}: the standby tasks will be restored again: {cause}");
        }
        (self.tasks, self.failure) = (None, Some(cause));
        self.refresh_due_ms = cx.clock.mono_ms() + FAILURE_BACKOFF_MS;
        self.report_state(cx, active);
    }

    /// Updates the data for the next JoinGroup. Returns whether a warm-up has finished.
    pub fn report_state(&self, cx: &Context, active: &ActiveTasks) -> bool {
        let now = cx.clock.mono_ms();
        let Some(assignor) = &self.assignor else { return false };
        let lag = |id: TaskId| {
            let tasks = self.tasks.as_ref().filter(|tasks| tasks.engine.has_task(id))?;
            Some(if self.is_caught_up(id, now) { 0 } else { tasks.lag(id).max(1) })
        };
        let lags = self.assigned.standby.iter().filter_map(|p| {
            Some((*p, stateful_tasks(&active.engine, *p).map(lag).sum::<Option<u64>>()?))
        });
        let mut data = assignor.subscription.lock();
        data.active = active.engine.tasks().map(|id| id.partition).collect_btree();
        data.lags = lags.collect_btree();
        let (warmup, rebalancing) = (
            &self.assigned.warmup,
            active.assignment.is_empty() && *active.assignment.phase() != Phase::Idle,
        );
        !rebalancing && !warmup.is_empty() && warmup.iter().all(|p| data.lags.get(p) == Some(&0))
    }

    /// Brings the standbys among `to_restore` to the stable offsets `committed`, makes them active
    /// and removes them from that set. Returns the number of changelog records that this took.
    pub fn promote(
        &mut self,
        cx: &Context,
        active: &mut ActiveTasks,
        to_restore: &mut BTreeSet<TaskId>,
        stores: &[StoreToRestore],
        committed: &CommittedOffsets,
    ) -> Result<u64> {
        let Some(tasks) = &mut self.tasks else { return Ok(0) };
        tasks.close_outdated(committed, cx.clock.wall_ms())?;
        let promoted: BTreeSet<TaskId> =
            tasks.engine.tasks().filter(|id| to_restore.contains(id)).collect_btree();
        if promoted.is_empty() {
            return Ok(0);
        }
        let replayed = match finish_standbys(cx, tasks, &promoted, stores, committed) {
            Ok(replayed) => replayed,
            Err(e) => {
                self.drop_standbys(cx, active, e);
                return Ok(0);
            }
        };
        for id in &promoted {
            active.engine.adopt(&mut tasks.engine, *id);
            to_restore.remove(id);
        }
        self.promotions += promoted.len() as u64;
        tasks.retain(|id| !promoted.contains(&id))?;
        Ok(replayed)
    }
}

/// The tasks of a partition number that have state.
fn stateful_tasks(engine: &Engine, partition: i32) -> impl Iterator<Item = TaskId> {
    let counts = engine.partitions().iter().enumerate();
    counts
        .filter(move |(_, count)| (0..**count).contains(&partition))
        .map(move |(subtopology, _)| TaskId { subtopology, partition })
        .filter(|id| !engine.stores(*id).is_empty())
}

fn finish_standbys(
    cx: &Context,
    tasks: &mut StandbyTasks,
    promoted: &BTreeSet<TaskId>,
    stores: &[StoreToRestore],
    committed: &CommittedOffsets,
) -> Result<u64> {
    let changelogs: Vec<_> = stores.iter().map(StoreToRestore::changelog).collect();
    let ends = cx.end_offsets(&changelogs)?;
    if let Some(store) = stores.iter().find(|s| s.committed > Some(ends[&s.changelog()])) {
        let text = format!("{} ends before its committed offset", store.changelog());
        return Err(Error::new(Code::OFFSET_OUT_OF_RANGE, text));
    }
    let mut progress_ms = cx.clock.mono_ms();
    for id in promoted {
        tasks.set_target(*id, committed, progress_ms, cx.clock.wall_ms())?;
    }
    let applied_before = tasks.applied_records(promoted);
    tasks.poll(Duration::ZERO)?;
    while !promoted.iter().all(|id| tasks.is_at_commit(*id)) {
        let applied = tasks.poll(POLL_TIMEOUT)?;
        if cx.status.shutdown.is_requested() {
            return Err(stopped());
        } else if applied > 0 {
            progress_ms = cx.clock.mono_ms();
        } else if cx.clock.mono_ms() - progress_ms > STALL_TIMEOUT_MS {
            return Err(Error::new(Code::TIMED_OUT, "their changelogs deliver no records"));
        }
    }
    Ok(tasks.applied_records(promoted) - applied_before)
}
