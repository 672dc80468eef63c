//! Which source partitions are live, and so hold the watermark (Flink's source idleness).
//!
//! A partition is live from a record that was not in its initial backlog until a probe finds it
//! caught up and silent. When a topic ends a silence, all partitions of its group become live,
//! because their producers may be about to resume too.

use super::inbox::NEVER;
use super::progress::IDLE_AFTER_MS;
use super::timing::{op, waits};
use super::{DecodedBatch, Engine, TaskId};
use crate::plan::NodeOp;

/// A row that is further ahead of the wall clock says nothing about its partition's progress.
const PLAUSIBLE_AHEAD_MS: i64 = 86_400_000;

impl Engine {
    /// Notes the event times of a batch before it is queued.
    pub(super) fn observe_batch(&mut self, id: TaskId, node: usize, batch: &DecodedBatch) {
        let (shared, now_ms, times) = (self.shared.clone(), self.now_ms, &batch.rows.times);
        let delay_ms = self.idle_delay_ms(node);
        let partition = self.tasks.get_mut(&id).and_then(|task| task.sources.get_mut(&node));
        let Some((group, partition)) = shared.holds.group(node).zip(partition) else { return };
        let source = self.sources.get_mut(&node).expect("the node is a source");
        if !source.is_derived() {
            let released = &mut self.released_times[shared.holds.group_of[node]];
            *released = group.late_watermark(partition.max_time, times).max(*released);
        }
        let (mut latest, limit) = (batch.max_row_time(), now_ms.saturating_add(PLAUSIBLE_AHEAD_MS));
        if latest > limit && partition.max_time <= limit && group.lateness.is_empty() {
            let plausible = times.iter().copied().filter(|time| *time <= limit).max();
            latest = plausible.unwrap_or(if partition.max_time == NEVER { latest } else { NEVER });
        }
        partition.max_time = partition.max_time.max(latest);
        source.max_time = source.max_time.max(latest);
        if partition.backlog_end.is_none() || batch.last_offset < partition.backlog_end {
            return;
        }
        partition.idle_at_ms = Some(now_ms.saturating_add(delay_ms));
        if source.live_ms.replace(now_ms).is_none_or(|last| now_ms - last >= IDLE_AFTER_MS) {
            source.resumed_ms = Some(now_ms);
            group.sources.iter().for_each(|source| self.wake(*source));
        }
    }

    fn wake(&mut self, source: usize) {
        let idle_at_ms = Some(self.now_ms + self.idle_delay_ms(source).min(IDLE_AFTER_MS));
        for (_, task) in self.tasks.range_mut(self.shared.tasks_of(source)) {
            task.sources.entry(source).and_modify(|p| p.idle_at_ms = p.idle_at_ms.max(idle_at_ms));
        }
    }

    pub(super) fn idle_delay_ms(&self, source: usize) -> i64 {
        match op(&self.shared.plan, source) {
            Some(NodeOp::Source(source)) => source.idle_after_ms.unwrap_or(IDLE_AFTER_MS),
            _ => IDLE_AFTER_MS,
        }
    }

    /// When a probe may find the next partition idle.
    pub fn next_idle_ms(&self) -> Option<i64> {
        let partitions = self.tasks.values().flat_map(|task| task.sources.values());
        partitions.filter(|p| !p.has_unread()).filter_map(|p| p.idle_at_ms).min()
    }

    /// Call it after a probe.
    pub(super) fn mark_idle_partitions(&mut self, now_ms: i64) {
        for &source in self.sources.keys() {
            let idle_at_ms = now_ms.saturating_add(self.idle_delay_ms(source));
            for (_, task) in self.tasks.range_mut(self.shared.tasks_of(source)) {
                let has_rows = task.first_waiting_rows(&self.shared, source).is_some();
                let Some(partition) = task.sources.get_mut(&source) else { continue };
                partition.idle_at_ms = match partition.idle_at_ms {
                    // The partition was restored, or the clock was set back.
                    Some(at) if at > now_ms => Some(at.min(idle_at_ms)),
                    Some(_) if has_rows || partition.has_unread() => Some(idle_at_ms),
                    _ => None,
                };
            }
        }
    }

    /// Whether an operator that emits when time passes is held.
    pub fn delays_results(&self) -> bool {
        let mut holds = self.tasks.values().flat_map(|task| &task.holds);
        holds.any(|(at, hold)| hold.deferred.is_some() && waits(self.plan(), *at) == Some(true))
    }

    /// Stops waiting for live partitions up to the present event time. Several topics keep waiting
    /// for each other if that delays no result.
    pub fn release_live_holds(&mut self) {
        for (&id, group) in &self.shared.holds.groups {
            if group.waits || group.sources.len() == 1 {
                let times = group.sources.iter().map(|source| self.awaited_time(*source));
                self.released_times[id] = times.fold(self.released_times[id], i64::max);
            }
        }
    }
}
