//! How long the worker may sleep while no records arrive.

use super::probe::IDLE_INTERVAL_MS;
use super::{POLL_TIMEOUT, Worker, WorkerState};
use std::time::Duration;

/// For a worker that has no timers and no pending work.
const IDLE_POLL_TIMEOUT: Duration = Duration::from_secs(1);
/// The same for a sole member with a fixed identity, where no other process proposes a new plan.
/// It must have no loan of memory, which its node may recall.
const SOLE_IDLE_POLL_TIMEOUT: Duration = Duration::from_secs(30);

impl Worker {
    pub(super) fn poll_timeout(&self, r: &WorkerState) -> Duration {
        let has_work = r.active.dirty
            || r.active.assignment.phase().is_transitional()
            || r.event_time.lacks_end_offsets()
            || r.inputs.awaits_whole_writes()
            || r.globals.is_in_use()
            || r.replicas.is_behind()
            || r.active.writer.in_transaction()
            || !r.catch_ups.is_empty()
            || !r.active.engine.is_idle()
            || r.active.engine.needs_probe()
            || r.active.engine.has_pending_markers()
            || r.active.engine.has_wall_clock_timers()
            || self.cx.clock.mono_ms() - r.inputs.fed_ms() < IDLE_POLL_TIMEOUT.as_millis() as i64;
        let has_loan = self.cx.options.budget.as_ref().is_some_and(|budget| budget.has_loan());
        let timeout = if has_work {
            POLL_TIMEOUT
        } else if r.active.engine.peer_interval_ms().is_some() || r.replicas.is_in_use() {
            Duration::from_millis(IDLE_INTERVAL_MS as u64)
        } else if self.cx.settings.fixed_identity && r.active.assignment.is_whole() && !has_loan {
            SOLE_IDLE_POLL_TIMEOUT
        } else {
            IDLE_POLL_TIMEOUT
        };
        timeout.min(r.event_time.poll_timeout(&self.cx, &r.active))
    }
}
