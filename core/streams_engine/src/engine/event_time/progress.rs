//! How far the sources have been read, and what happens to event time when they are idle.
//!
//! "Caught up" is only true of a moment, so moments have *stamps*: microseconds of the wall clock,
//! raised above every stamp seen from another process. The caller *probes* the end offsets of its
//! source partitions whenever a stamp is requested. A partition is *complete* for that stamp once
//! it is processed up to the probed end.

use super::hold::NEVER;
use super::source_progress::SourceProgress;
use crate::engine::inbox::{QueueId, QueueItem};
use crate::engine::task::ClockState;
use crate::engine::{Engine, Task, TaskId};

/// A caught-up partition follows the others' event time after this silence, unless its source sets
/// `idle_after`. The delay lets a producer write to partitions one after another.
pub(in crate::engine) const IDLE_AFTER_MS: i64 = 5_000;

#[derive(Default)]
pub(in crate::engine) struct HybridClock {
    pub requested: i64,
    probed: i64,
    latest: i64,
}

impl HybridClock {
    pub fn has_probed(&self) -> bool {
        self.probed > 0
    }

    pub fn observe(&mut self, requested: i64, other: i64) {
        self.requested = self.requested.max(requested);
        self.latest = self.latest.max(requested).max(other);
    }

    pub fn next(&mut self, now_ms: i64) -> i64 {
        self.latest = self.latest.saturating_add(1).max(now_ms.saturating_mul(1000));
        self.latest
    }
}

impl Task {
    /// The stamp up to which the chosen inputs are processed.
    pub(in crate::engine) fn complete(&self, chosen: impl Fn(usize) -> bool) -> i64 {
        let inputs = self.inbox.queues.iter().filter(|(port, q)| {
            chosen(port.node) && (q.remote || self.sources.contains_key(&port.node))
        });
        let limit = if self.has_overdue_results() { NEVER } else { i64::MAX };
        inputs.map(|(_, q)| q.complete).fold(limit, i64::min)
    }
}

/// Where an idle task's watermark is to be raised.
enum IdleTarget {
    Source(QueueId),
    Domain(usize),
}

impl Engine {
    /// Asks all processes for their progress as of now. Returns the stamp to wait for.
    pub fn request_progress(&mut self, now_ms: i64) -> i64 {
        self.stamps.requested = self.stamps.next(now_ms);
        self.stamps.requested
    }

    /// Whether this process has processed its share of what the sources held at `stamp`.
    pub fn is_complete(&self, stamp: i64) -> bool {
        self.tasks.values().all(|task| task.complete(|_| true) >= stamp)
    }

    /// Whether the caller must probe before the next step.
    pub fn needs_probe(&self) -> bool {
        self.stamps.probed < self.stamps.requested
    }

    /// Records end offsets, as (topic, partition, end), that were listed after `now_ms` and after
    /// the last `feed`.
    pub fn probed<'a>(&mut self, now_ms: i64, ends: impl Iterator<Item = (&'a str, i32, i64)>) {
        let stamp = self.stamps.next(now_ms);
        self.stamps.probed = stamp;
        let queues = self.queued.iter().flat_map(|id| self.tasks[id].inbox.queues.values());
        let frontier = queues.map(|q| q.frontier).fold(NEVER, i64::max);
        for (topic, partition, end) in ends {
            self.update_source(topic, partition, |source| {
                source.record_probe(end, stamp, frontier, now_ms);
            });
        }
        self.mark_idle_partitions(now_ms);
    }

    /// The offset at which a source partition is read next.
    pub fn set_position(&mut self, topic: &str, partition: i32, offset: i64) {
        let node = self.node_by_topic.get(topic).filter(|at| self.global_readers.contains_key(at));
        match node.and_then(|at| self.sources.get_mut(at)) {
            Some(global) => drop(global.next_offsets.insert(partition, offset)),
            None => {
                self.audit_skipped_offsets(topic, partition, offset);
                self.update_source(topic, partition, |source| source.next_offset = offset);
            }
        }
    }

    /// Like `set_position`, for a caller that calls `set_has_unread` and does not probe.
    pub fn set_replayed(&mut self, topic: &str, partition: i32, offset: i64) {
        let node = self.node_by_topic[topic];
        if let Some(task) = self.tasks.get_mut(&self.shared.task_of(node, partition)) {
            task.sources.entry(node).and_modify(|source| source.next_offset = offset);
        }
    }

    fn update_source(&mut self, topic: &str, partition: i32, f: impl FnOnce(&mut SourceProgress)) {
        let Some(&node) = self.node_by_topic.get(topic) else { return };
        let id = self.shared.task_of(node, partition);
        let Some(task) = self.tasks.get_mut(&id) else { return };
        let Some(source) = task.sources.get_mut(&node) else { return };
        f(source);
        let queue = task.inbox.queue(QueueId::new(&self.shared.timing, node, partition));
        while let Some((complete, frontier)) = source.pop_reached() {
            if !self.shared.timing.nodes[node].pushed_down.is_empty() {
                queue.released = frontier.saturating_add(1);
            }
            queue.push(QueueItem { complete, ..QueueItem::new(None, NEVER, NEVER) });
        }
        queue.has_unread = source.has_unread();
        self.update_run_queues(id);
    }

    /// Whether idle partitions follow the event time of other processes, and how often the caller
    /// should fetch it, in milliseconds.
    pub fn peer_interval_ms(&self) -> Option<i64> {
        let clocks = self.shared.timing.clocks.values().filter(|clock| clock.waits);
        clocks.map(|clock| if clock.eager { 100 } else { 1000 }).min()
    }

    fn idle_advances(&self, now_ms: i64) -> Vec<(TaskId, IdleTarget, i64)> {
        let (timing, mut out) = (&self.shared.timing, Vec::new());
        for (clock_id, clock) in timing.clocks.iter().filter(|(_, clock)| clock.waits) {
            let ClockState { latest, active_ms } = self.clocks[*clock_id];
            let busy = self.queued.iter().chain(&self.lagging).any(|id| {
                let mut queues = self.tasks[id].inbox.queues.iter();
                queues.any(|(port, q)| {
                    clock.sources.contains(&port.node)
                        && (q.has_unread || q.items.iter().any(|item| item.rows.is_some()))
                })
            });
            let silence = now_ms.saturating_sub(active_ms);
            let time = match clock.idle_after_ms {
                _ if latest == NEVER => continue,
                Some(after) if silence >= after && !busy => latest.saturating_add(silence),
                _ => latest,
            };
            let delay = if clock.eager { 0 } else { clock.idle_after_ms.unwrap_or(IDLE_AFTER_MS) };
            let silent = |since_ms: i64| now_ms.saturating_sub(since_ms) >= delay;
            let domains =
                timing.domains.iter().filter(|(d, _)| timing.nodes[**d].clock == *clock_id);
            for (&domain, spec) in domains {
                let tasks = self.tasks.range(self.shared.tasks_of(domain));
                for (id, task) in tasks.filter(|(_, task)| task.watermark(domain) < time) {
                    let sources =
                        task.sources.iter().filter(|(n, _)| timing.nodes[**n].domain == domain);
                    let port = |node: &usize| QueueId::new(timing, *node, id.partition);
                    let idle = sources.clone().all(|(node, source)| {
                        let q = &task.inbox.queues[&port(node)];
                        !q.has_unread && q.items.is_empty() && silent(source.fed_ms.unwrap_or(0))
                    });
                    if let Some((node, _)) = sources.clone().next() {
                        out.extend(idle.then(|| (*id, IdleTarget::Source(port(node)), time)));
                    } else if spec.restamps && silent(task.active_ms) {
                        let at_rest = task.inbox.queues.values().all(|q| {
                            let current = !q.remote || q.complete >= self.stamps.requested;
                            current
                                && !q.has_unread
                                && q.items.iter().all(|item| item.rows.is_none())
                        });
                        out.extend(at_rest.then_some((*id, IdleTarget::Domain(domain), time)));
                    }
                }
            }
        }
        out
    }

    /// Whether a probe, followed by `advance_idle`, would do anything.
    pub fn has_idle_partitions(&self, now_ms: i64) -> bool {
        self.next_idle_ms().is_some_and(|at| at <= now_ms) || !self.idle_advances(now_ms).is_empty()
    }

    /// Raises the watermark of idle partitions to that of the others. With `idle_after` it then
    /// follows the wall clock while all of them are silent.
    pub fn advance_idle(&mut self, now_ms: i64) -> wellhead_base::Result<()> {
        self.advance_idle_times(now_ms);
        self.update_holds()?;
        let stamp = self.stamps.probed;
        for (id, idle, time) in self.idle_advances(now_ms) {
            self.stamps.observe(stamp, NEVER);
            match idle {
                IdleTarget::Source(port) => {
                    self.task(id)?.inbox.queue(port).push(QueueItem::new(None, time, stamp));
                    self.update_run_queues(id);
                }
                IdleTarget::Domain(domain) => self.with_task(id, |task, env| {
                    task.read_at = task.read_at.max(stamp);
                    task.advance_domain(env, domain, time)
                })?,
            }
        }
        self.run(false)
    }
}
