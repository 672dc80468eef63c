//! Which source partitions are live, and so hold the watermark (Flink's source idleness).
//!
//! A partition is live from a record that was not in its initial backlog until a probe finds it
//! caught up and silent. When a topic ends a silence, all partitions of its group become live,
//! because their producers may be about to resume too.
//!
//! The end of a silence wakes the idle partitions of other processes only through a repartition. A
//! row that is late within its own partition ends the wait for live partitions, up to the time that
//! makes it late.

use super::EventTime;
use super::disorder::disorder_ms;
use super::hold::{NEVER, NO_HOLD};
use super::hold_plan::SourceGroup;
use super::progress::IDLE_AFTER_MS;
use super::timing::{op, waits};
use crate::engine::task_set::TaskSet;
use crate::engine::{DecodedBatch, TaskId};
use crate::plan::NodeOp;

/// How often the watermark of a sink follows the wall clock under `idle_after`.
const IDLE_TICK_MS: i64 = 1_000;

impl EventTime {
    /// Notes the event times of a batch before it is queued. `latest` is the greatest of them.
    pub(super) fn observe_batch(
        &mut self,
        tasks: &mut TaskSet,
        (id, node): (TaskId, usize),
        batch: &DecodedBatch,
        times: &[i64],
        latest: i64,
    ) {
        let (shared, now_ms) = (self.shared.clone(), self.now_ms);
        let delay_ms = self.idle_delay_ms(node);
        let partition = tasks.get_mut(id).and_then(|task| task.time.sources.get_mut(&node));
        let Some((group, partition)) = shared.holds.group(node).zip(partition) else { return };
        let source = self.sources.get_mut(&node).expect("the node is a source");
        let is_ordered = || times.first() >= Some(&partition.max_time) && times.is_sorted();
        if !source.is_derived() && !is_ordered() {
            let disorder_ms = disorder_ms(partition.max_time, times, NO_HOLD);
            source.disorder_ms = source.disorder_ms.max(disorder_ms);
            let released = &mut self.released_times[shared.holds.group_of[node]];
            *released = group.late_watermark(partition.max_time, times).max(*released);
        } else if source.column_disorder.spread_ms() > 0 {
            source.column_disorder.observe(disorder_ms(partition.max_time, times, NO_HOLD));
        }
        partition.max_time = partition.max_time.max(latest);
        source.max_time = source.max_time.max(latest);
        if partition.backlog_end.is_none() || batch.last_offset < partition.backlog_end {
            return;
        }
        partition.idle_at_ms = Some(now_ms.saturating_add(delay_ms));
        if source.live_ms.replace(now_ms).is_none_or(|last| now_ms - last >= IDLE_AFTER_MS) {
            source.resumed_ms = Some(now_ms);
            group.sources.iter().for_each(|source| self.wake(tasks, *source));
        }
    }

    /// Another process has live records for the group of a node.
    pub(super) fn observe_live_peer(&mut self, tasks: &mut TaskSet, node: usize) {
        let (shared, now_ms) = (self.shared.clone(), self.now_ms);
        for at in shared.holds.group(node).iter().flat_map(|group| &group.sources) {
            let source = self.sources.get_mut(at).expect("the node is a source");
            let last_ms = source.peer_live_ms.replace(now_ms).max(source.live_ms);
            if last_ms.is_none_or(|last| now_ms - last >= IDLE_AFTER_MS) {
                self.wake(tasks, *at);
            }
        }
    }

    fn wake(&mut self, tasks: &mut TaskSet, source: usize) {
        let idle_at_ms = Some(self.now_ms + self.idle_delay_ms(source).min(IDLE_AFTER_MS));
        for (_, task) in tasks.range_mut(self.shared.tasks_of(source)) {
            task.time
                .sources
                .entry(source)
                .and_modify(|p| p.idle_at_ms = p.idle_at_ms.max(idle_at_ms));
        }
    }

    fn idle_after_ms(&self, source: usize) -> Option<i64> {
        if let NodeOp::Source(source) = op(&self.shared.plan, source)? {
            source.idle_after_ms
        } else {
            None
        }
    }

    pub(super) fn idle_delay_ms(&self, source: usize) -> i64 {
        self.idle_after_ms(source).unwrap_or(IDLE_AFTER_MS)
    }

    /// When a probe may find the next partition idle, or let event time follow the wall clock.
    pub fn next_idle_ms(&self, tasks: &TaskSet) -> Option<i64> {
        let partitions = tasks.values().flat_map(|task| task.time.sources.values());
        let ticks =
            self.shared.holds.groups.values().filter_map(|group| self.next_idle_tick(tasks, group));
        let idle = partitions.filter(|p| !p.has_unread()).filter_map(|p| p.idle_at_ms);
        idle.chain(ticks.map(|(at_ms, _)| at_ms)).min()
    }

    /// The greatest event time of a group's rows, or that their writers have announced.
    pub(super) fn latest_time(&self, group: &SourceGroup) -> i64 {
        let of_clock = |at: usize| self.maxima.clocks[self.shared.timing.nodes[at].clock].latest;
        let times = group.sources.iter().map(|at| self.sources[at].max_time.max(of_clock(*at)));
        times.fold(NEVER, i64::max)
    }

    /// For a caught-up group with `idle_after`: when its idle time next rises, and to what.
    fn next_idle_tick(&self, tasks: &TaskSet, group: &SourceGroup) -> Option<(i64, i64)> {
        let after_ms = group.sources.iter().filter_map(|at| self.idle_after_ms(*at)).max()?;
        let latest = self.latest_time(group);
        if latest == NEVER || self.backlog_time(tasks, &group.sources).is_some() {
            return None;
        }
        let active = group.sources.iter().flat_map(|at| {
            let clock_ms = self.maxima.clocks[self.shared.timing.nodes[*at].clock].active_ms;
            let selected = tasks.range(self.shared.tasks_of(*at));
            selected
                .filter_map(move |(_, task)| Some(task.time.sources.get(at)?.fed_ms?.max(clock_ms)))
        });
        let next = self.sources[&group.sources[0]].idle_time.checked_add(IDLE_TICK_MS)?;
        let silence_ms = after_ms.max(next.saturating_sub(latest));
        Some((active.max()?.saturating_add(silence_ms), latest.saturating_add(silence_ms)))
    }

    /// Applies `idle_after` to the watermarks of sinks. Call it after a probe.
    pub fn advance_idle_times(&mut self, tasks: &TaskSet, now_ms: i64) {
        for group in self.shared.holds.groups.values() {
            let due = self.next_idle_tick(tasks, group).filter(|(at_ms, _)| *at_ms <= now_ms);
            let Some(time) = due.map(|(at_ms, time)| time.saturating_add(now_ms - at_ms)) else {
                continue;
            };
            for at in &group.sources {
                self.sources.entry(*at).and_modify(|source| source.idle_time = time);
            }
        }
    }

    /// Call it after a probe.
    pub(super) fn mark_idle_partitions(&mut self, tasks: &mut TaskSet, now_ms: i64) {
        for &source in self.sources.keys() {
            let idle_at_ms = now_ms.saturating_add(self.idle_delay_ms(source));
            for (_, task) in tasks.range_mut(self.shared.tasks_of(source)) {
                let has_rows = task.first_waiting_rows(&self.shared, source).is_some();
                let Some(partition) = task.time.sources.get_mut(&source) else { continue };
                partition.idle_at_ms = match partition.idle_at_ms {
                    // The partition was restored, or the clock was set back.
                    Some(at) if at > now_ms => Some(at.min(idle_at_ms)),
                    Some(_) if has_rows || partition.has_unread() => Some(idle_at_ms),
                    _ => None,
                };
            }
        }
    }

    /// When a source last had a live record.
    pub fn last_input_ms(&self) -> Option<i64> {
        self.sources.values().filter_map(|source| source.live_ms).max()
    }

    /// Whether an operator that emits when time passes is held.
    pub fn delays_results(&self, tasks: &TaskSet) -> bool {
        let mut holds = tasks.values().flat_map(|task| &task.time.holds);
        holds.any(|(at, hold)| {
            hold.deferred.is_some() && waits(&self.shared.plan, *at) == Some(true)
        })
    }

    /// Stops waiting for live partitions up to the present event time. Several topics keep waiting
    /// for each other if that delays no result.
    pub fn release_live_holds(&mut self, tasks: &TaskSet) {
        for (&id, group) in &self.shared.holds.groups {
            if group.waits || group.sources.len() == 1 {
                let times = group.sources.iter().map(|source| self.awaited_time(tasks, *source));
                self.released_times[id] = times.fold(self.released_times[id], i64::max);
            }
        }
    }
}
