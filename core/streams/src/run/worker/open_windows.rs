//! Keeps open windows in their changelog while event time stalls.
//!
//! Windows close by event time, but brokers delete by the wall clock. The changelog's retention
//! allows the difference to grow by a day. At half of that, the store is written again.

use super::{Worker, WorkerState};
use crate::run::compaction::COMPACTION_LAG_MS;
use crate::run::manifest::{EVENT_TIME_LAG, checkpoint, stall_ms};
use wellhead_base::Result;
use wellhead_client::TopicPartition;
use wellhead_streams_engine::engine::Checkpoint;

const CHECK_INTERVAL_MS: i64 = 60_000;

impl Worker {
    /// Adds the least lag since the store was last written whole.
    pub(super) fn with_event_time_lag(
        &self,
        r: &WorkerState,
        changelog: &TopicPartition,
        new: Checkpoint,
    ) -> Checkpoint {
        let lag = new.get("time").map(|time| self.cx.clock.wall_ms().saturating_sub(time));
        let least = r.commits.last().get(changelog).and_then(|o| checkpoint(o).get(EVENT_TIME_LAG));
        new.with(EVENT_TIME_LAG, lag.map(|lag| lag.min(least.unwrap_or(lag))))
    }

    pub(super) fn renew_open_windows(&mut self, r: &mut WorkerState) -> Result<()> {
        if self.cx.clock.mono_ms() < r.windows_due_ms || !r.active.assignment.phase().may_process()
        {
            return Ok(());
        }
        r.windows_due_ms = self.cx.clock.mono_ms() + CHECK_INTERVAL_MS;
        let tasks: Vec<_> = r.active.engine.tasks().collect();
        for store in
            self.cx.stores_to_restore(&r.active.engine, r.active.topics.deployment(), &tasks)
        {
            let tp = store.changelog();
            let stall_ms =
                r.commits.last().get(&tp).and_then(|o| stall_ms(o, self.cx.clock.wall_ms()));
            // The copy repeats committed values, so it need not fit into a transaction.
            if stall_ms > Some(COMPACTION_LAG_MS / 2) && self.commit(r)?.is_none() {
                let end = r.active.writer.end_offset(&tp).unwrap_or(0);
                r.active.copy_store(&store, &tp, end)?;
                r.commits.forget(&tp);
            }
        }
        Ok(())
    }
}
