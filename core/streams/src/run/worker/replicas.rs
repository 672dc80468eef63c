//! Decides which standby tasks a worker keeps, updates them, and promotes them to active tasks.
//!
//! A task is kept because the group assigned it as a standby, or because queries use it. A failure
//! here drops the standbys and never the application.

use super::phase::Phase;
use super::{POLL_TIMEOUT, Worker, WorkerState};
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
pub struct ReplicaState {
    /// None without `num.standby.replicas`.
    pub assignor: Option<Arc<StandbyAssignor>>,
    assigned: AssignmentData,
    pub tasks: Option<StandbyTasks>,
    /// When each task was last queried.
    pub queried: BTreeMap<TaskId, i64>,
    pub failure: Option<Error>,
    /// When the group's offsets were last fetched, and when they are due again.
    pub refreshed_ms: i64,
    pub refresh_due_ms: i64,
    members_checked_ms: i64,
    /// The tasks that became active from a standby.
    pub promotions: u64,
}

impl ReplicaState {
    pub fn new(replicas: usize) -> ReplicaState {
        let assignor = || Arc::new(StandbyAssignor { replicas, ..StandbyAssignor::default() });
        ReplicaState { assignor: (replicas > 0).then(assignor), ..ReplicaState::default() }
    }

    pub fn is_in_use(&self) -> bool {
        self.tasks.is_some() || !self.assigned.standby.is_empty() || !self.queried.is_empty()
    }

    pub fn is_caught_up(&self, id: TaskId, now_ms: i64) -> bool {
        self.tasks.as_ref().is_some_and(|tasks| tasks.has_reached(id, now_ms - CAUGHT_UP_MS))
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

impl Worker {
    pub(super) fn accept_standby_assignment(&self, r: &mut WorkerState) {
        if let Some(assignor) = &r.replicas.assignor {
            r.replicas.assigned = assignor.assignment.lock().clone();
        }
        r.replicas.queried.retain(|id, _| !r.engine.has_task(*id));
        r.replicas.refresh_due_ms = self.clock.mono_ms();
    }

    /// One step of all standby tasks. It also runs during a rebalance (KAFKA-8179).
    pub(super) fn update_standbys(&self, r: &mut WorkerState) {
        if r.replicas.is_in_use()
            && !r.needs_restart
            && let Err(e) = self.try_update_standbys(r)
        {
            self.drop_standbys(r, e);
        }
    }

    fn try_update_standbys(&self, r: &mut WorkerState) -> Result<()> {
        let now = self.clock.mono_ms();
        let due = now >= r.replicas.refresh_due_ms;
        if due {
            self.refresh_standbys(r, now)?;
        }
        if let Some(tasks) = &mut r.replicas.tasks {
            r.eager |= tasks.poll(Duration::ZERO)? > 0;
        }
        if due && self.report_state(r) {
            r.replicas.assigned.warmup.clear();
            r.consumer.enforce_rebalance()?;
        }
        Ok(())
    }

    /// Opens and closes tasks, and gives them the group's latest commit as their target.
    fn refresh_standbys(&self, r: &mut WorkerState, now: i64) -> Result<()> {
        let (state, application) = (&mut r.replicas, &self.config.application);
        (state.refreshed_ms, state.refresh_due_ms) = (now, now + IDLE_INTERVAL_MS);
        state.failure = None;
        state.queried.retain(|_, queried_ms| now - *queried_ms < QUERIED_TTL_MS);
        let assigned = state.assigned.standby.iter().flat_map(|p| stateful_tasks(&r.engine, *p));
        let wanted: BTreeSet<TaskId> =
            assigned.chain(state.queried.keys().copied()).collect_btree();
        if wanted.is_empty() {
            state.tasks = None;
            return Ok(());
        }
        let mut stores = self.stores_to_restore(&r.engine, &r.deployment, &wanted);
        let committed = self.connection().group_offsets(application).and_then(|group| {
            let changelogs = stores.iter().map(StoreToRestore::changelog).collect();
            let is_complete = !group.is_empty() && lost_positions(&group, changelogs).is_empty();
            if is_complete { Ok(group) } else { self.resolve_commit(&group, &stores) }
        });
        let committed = match committed {
            Ok(committed) => committed,
            Err(e) if e.retriable() || e.code == Code::TIMED_OUT => return Ok(()),
            Err(e) => return Err(e),
        };
        let tasks = match &mut state.tasks {
            Some(tasks) => tasks,
            none => {
                let engine = Engine::new(
                    self.plan.clone(),
                    self.functions.clone(),
                    self.options.clone(),
                    &r.deployment.counts,
                    RepartitionMode::Topics,
                )?;
                none.insert(StandbyTasks::new(engine, self.cluster.standalone_consumer()?))
            }
        };
        #[cfg(test)]
        {
            tasks.reads_past_commit = self.standby_reads_past_commit;
        }
        tasks.retain(|id| wanted.contains(&id))?;
        tasks.close_outdated(&committed, self.clock.wall_ms())?;
        let new: Vec<TaskId> =
            wanted.iter().copied().filter(|id| !tasks.engine.has_task(*id)).collect();
        stores.retain(|store| new.contains(&store.task));
        stores.iter_mut().for_each(|store| store.locate(&r.engine, &committed));
        tasks.open(&self.restorer(&r.topic_ids), &new, stores, now)?;
        for id in wanted {
            // A task keeps its target until it arrives. Otherwise it might never be at a commit.
            if !tasks.is_at_commit(id)
                || tasks.set_target(id, &committed, now, self.clock.wall_ms())?
            {
                state.refresh_due_ms = now + REFRESH_INTERVAL_MS;
            }
        }
        if !state.assigned.standby.is_empty() && now - state.members_checked_ms >= IDLE_INTERVAL_MS
        {
            state.members_checked_ms = now;
            self.cluster.expire_dead_members(application);
        }
        Ok(())
    }

    fn drop_standbys(&self, r: &mut WorkerState, cause: Error) {
        if !self.status.shutdown.is_requested() {
            let application = &self.config.application;
            tracing::warn!("{application}: the standby tasks will be restored again: {cause}");
        }
        (r.replicas.tasks, r.replicas.failure) = (None, Some(cause));
        r.replicas.refresh_due_ms = self.clock.mono_ms() + FAILURE_BACKOFF_MS;
        self.report_state(r);
    }

    /// Updates the data for the next JoinGroup. Returns whether a warm-up has finished.
    pub(super) fn report_state(&self, r: &WorkerState) -> bool {
        let (state, now) = (&r.replicas, self.clock.mono_ms());
        let Some(assignor) = &state.assignor else { return false };
        let lag = |id: TaskId| {
            let tasks = state.tasks.as_ref().filter(|tasks| tasks.engine.has_task(id))?;
            Some(if state.is_caught_up(id, now) { 0 } else { tasks.lag(id).max(1) })
        };
        let lags = state.assigned.standby.iter().filter_map(|p| {
            Some((*p, stateful_tasks(&r.engine, *p).map(lag).sum::<Option<u64>>()?))
        });
        let mut data = assignor.subscription.lock();
        data.active = r.engine.tasks().map(|id| id.partition).collect_btree();
        data.lags = lags.collect_btree();
        let (warmup, rebalancing) =
            (&state.assigned.warmup, r.assigned.is_empty() && r.phase != Phase::Idle);
        !rebalancing && !warmup.is_empty() && warmup.iter().all(|p| data.lags.get(p) == Some(&0))
    }

    /// Brings the standbys among `to_restore` to the stable offsets `committed`, makes them active
    /// and removes them from that set. Returns the number of changelog records that this took.
    pub(super) fn promote_standbys(
        &self,
        r: &mut WorkerState,
        to_restore: &mut BTreeSet<TaskId>,
        stores: &[StoreToRestore],
        committed: &CommittedOffsets,
    ) -> Result<u64> {
        let Some(tasks) = &mut r.replicas.tasks else { return Ok(0) };
        tasks.close_outdated(committed, self.clock.wall_ms())?;
        let promoted: BTreeSet<TaskId> =
            tasks.engine.tasks().filter(|id| to_restore.contains(id)).collect_btree();
        if promoted.is_empty() {
            return Ok(0);
        }
        let replayed = match self.finish_standbys(tasks, &promoted, stores, committed) {
            Ok(replayed) => replayed,
            Err(e) => {
                self.drop_standbys(r, e);
                return Ok(0);
            }
        };
        for id in &promoted {
            r.engine.adopt(&mut tasks.engine, *id);
            to_restore.remove(id);
        }
        r.replicas.promotions += promoted.len() as u64;
        tasks.retain(|id| !promoted.contains(&id))?;
        Ok(replayed)
    }

    fn finish_standbys(
        &self,
        tasks: &mut StandbyTasks,
        promoted: &BTreeSet<TaskId>,
        stores: &[StoreToRestore],
        committed: &CommittedOffsets,
    ) -> Result<u64> {
        let changelogs: Vec<_> = stores.iter().map(StoreToRestore::changelog).collect();
        let ends = self.end_offsets(&changelogs)?;
        if let Some(store) = stores.iter().find(|s| s.committed > Some(ends[&s.changelog()])) {
            let text = format!("{} ends before its committed offset", store.changelog());
            return Err(Error::new(Code::OFFSET_OUT_OF_RANGE, text));
        }
        let mut progress_ms = self.clock.mono_ms();
        for id in promoted {
            tasks.set_target(*id, committed, progress_ms, self.clock.wall_ms())?;
        }
        let applied_before = tasks.applied_records(promoted);
        tasks.poll(Duration::ZERO)?;
        while !promoted.iter().all(|id| tasks.is_at_commit(*id)) {
            let applied = tasks.poll(POLL_TIMEOUT)?;
            if self.status.shutdown.is_requested() {
                return Err(stopped());
            } else if applied > 0 {
                progress_ms = self.clock.mono_ms();
            } else if self.clock.mono_ms() - progress_ms > STALL_TIMEOUT_MS {
                return Err(Error::new(Code::TIMED_OUT, "their changelogs deliver no records"));
            }
        }
        Ok(tasks.applied_records(promoted) - applied_before)
    }
}
