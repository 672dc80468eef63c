//! The worker's part in a stored query with several instances.

use super::active_tasks::ActiveTasks;
use super::context::Context;
use super::phase::Phase;
use crate::run::dead_letters::LetterStore;
use crate::run::ranges::OffsetRanges;
use std::sync::atomic::Ordering::Relaxed;
use wellhead_base::Result;

const COUNT_INTERVAL_MS: i64 = 1_000;
/// The next count is delayed by this multiple of the time that the last one took.
const COUNT_BACKOFF_FACTOR: i64 = 20;

/// The dead letters of all instances. The worker's own store lacks those that the others have
/// changed since the last rebalance.
#[derive(Default)]
pub struct SharedLetters {
    count: Option<u64>,
    counted: OffsetRanges,
    due_ms: i64,
}

impl SharedLetters {
    /// None until they are counted.
    pub fn count(&self) -> Option<u64> {
        self.count
    }

    /// Call it after `replay_dead_letters`.
    pub fn report_to_node(&mut self, cx: &Context, active: &ActiveTasks) {
        let Some(node) = cx.cluster.supervision() else { return };
        if !matches!(*active.assignment.phase(), Phase::Processing | Phase::Idle)
            || active.needs_restart
            || active.writer.failure().is_some()
        {
            return;
        }
        node.has_settled.fetch_or(!active.engine.is_closing(), Relaxed);
        let started_ms = cx.clock.mono_ms();
        if node.counts_shared_letters.load(Relaxed)
            && !active.assignment.is_whole()
            && started_ms >= self.due_ms
        {
            if let Err(e) = self.count_letters(cx) {
                tracing::info!("{}: cannot count the dead letters: {e}", cx.config.application);
            }
            let now_ms = cx.clock.mono_ms();
            self.due_ms =
                now_ms + COUNT_INTERVAL_MS.max((now_ms - started_ms) * COUNT_BACKOFF_FACTOR);
        }
    }

    fn count_letters(&mut self, cx: &Context) -> Result<()> {
        let ranges = LetterStore::extents(cx.connection(), &cx.config, true)?;
        if ranges != self.counted {
            let (connection, budget) = (cx.connection(), cx.options.budget.as_ref());
            let all = LetterStore::read(connection, &cx.config, "", budget, ranges.clone())?;
            (self.count, self.counted) = (Some(all.len), ranges);
            cx.status.dead_letter_counts.lock().stored = self.count;
            cx.status.record_activity();
        }
        Ok(())
    }
}
