//! The parts of a worker that last for one deployment.

use super::active_tasks::ActiveTasks;
use super::audit::Auditor;
use super::backlog::BacklogMonitor;
use super::changelogs::ChangelogRepair;
use super::committed::Commits;
use super::context::Context;
use super::drops::Drops;
use super::exactly_once::Transaction;
use super::global_tables::GlobalTables;
use super::inputs::Inputs;
use super::progress::EventTime;
use super::replicas::Replicas;
use super::source_tables::SourceTables;
use super::waiters::CatchUpWaiters;
use crate::run::{ExtendedMetrics, Metrics};
use wellhead_base::Result;
use wellhead_streams_plan::Kind;

pub struct WorkerState {
    pub active: ActiveTasks,

    // Reading.
    pub(super) inputs: Inputs,
    pub(super) tables: SourceTables,
    pub(super) globals: GlobalTables,
    pub(super) event_time: EventTime,
    pub(super) backlog: BacklogMonitor,

    // Writing and committing.
    pub(super) commits: Commits,
    pub(super) transaction: Transaction,
    pub(super) repair: ChangelogRepair,
    pub(super) audit: Auditor,
    pub(super) drops: Drops,
    /// When `open_windows` checks the changelogs next.
    pub(super) windows_due_ms: i64,

    // Serving other threads.
    pub(super) replicas: Replicas,
    pub(super) catch_ups: CatchUpWaiters,
    /// The metrics of the last restore.
    pub(super) restore: Metrics,
}

impl WorkerState {
    pub(super) fn new(cx: &Context, active: ActiveTasks) -> WorkerState {
        let now = cx.clock.mono_ms();
        let stateful = cx.plan.nodes.iter().any(|n| n.store.is_some() && n.shape != Kind::Global);
        WorkerState {
            active,
            inputs: Inputs::new(now),
            tables: SourceTables::default(),
            globals: GlobalTables::default(),
            event_time: EventTime::new(now),
            backlog: BacklogMonitor::default(),
            commits: Commits::new(now),
            transaction: Transaction::default(),
            repair: ChangelogRepair::default(),
            audit: Auditor::default(),
            drops: Drops::default(),
            windows_due_ms: now,
            replicas: Replicas::new(if stateful { cx.settings.standby_replicas } else { 0 }),
            catch_ups: CatchUpWaiters::new(now),
            restore: Metrics::default(),
        }
    }

    /// Forgets the assignment. If their state `is_committed`, the tasks stay open for the next.
    pub(super) fn revoke(&mut self, cx: &Context, is_committed: bool) {
        debug_assert!(!self.transaction.is_committing(), "a commit outlives its assignment");
        self.commits.revoke(is_committed);
        self.drops.roll_back(cx, &mut self.active, is_committed);
        self.active.engine.reset_inputs();
        if !is_committed {
            self.active.close_tasks(|_| false);
        }
        self.active.assignment.revoke();
        self.active.writer.untrack_changelogs();
        self.active.dirty = false;

        self.inputs.revoke();
        self.event_time.revoke();
        self.catch_ups.restart();
        (self.tables, self.backlog, self.repair, self.audit) = Default::default();
        self.windows_due_ms = 0;
    }

    #[cfg(test)]
    pub fn is_idle_member(&self) -> bool {
        *self.active.assignment.phase() == super::phase::Phase::Idle
    }

    pub fn metrics(&mut self) -> ExtendedMetrics {
        let mut m = self.restore.clone();
        m.commits = self.commits.count();
        m.counters = self.active.engine.counters();
        m.tasks = self.active.engine.tasks().count();
        m.watermarks = self.active.engine.watermarks();
        m.state_bytes = self.active.engine.state_bytes();

        let budget = self.active.topics.deployment().options.budget.as_ref();
        let spilled_stores = budget.map_or(0, |budget| budget.spilled_stores());
        let mut all = ExtendedMetrics { base: m, spilled_stores, ..ExtendedMetrics::default() };
        self.replicas.add_metrics(&mut all);
        all
    }

    /// Leaves the group.
    pub fn close(&self) -> Result<()> {
        self.active.close()
    }
}
