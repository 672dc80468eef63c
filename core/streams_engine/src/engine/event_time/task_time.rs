//! The event time of one task, and the maxima that a running task raises for its process.

use super::exchange_state::{OutboundRows, RepartitionSender, UncommittedRows};
use super::hold::{NEVER, OperatorHold};
use super::source_progress::SourceProgress;
use crate::engine::inbox::{Inbox, QueueId};
use crate::engine::{ExecutionPlan, TaskId};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::btree::CollectBTree;

#[derive(Default)]
pub(crate) struct TaskTime {
    /// By node.
    pub(super) sources: BTreeMap<usize, SourceProgress>,
    pub(super) senders: BTreeMap<usize, RepartitionSender>,
    pub(super) holds: BTreeMap<usize, OperatorHold>,
    pub(super) uncommitted: BTreeMap<QueueId, UncommittedRows>,
    /// By domain.
    pub(super) watermarks: BTreeMap<usize, i64>,
    /// By node, while the task is idle: the time at which its last window closes.
    pub(super) idle_limits: BTreeMap<usize, i64>,
    /// The domains whose watermark was taken from other partitions, and no row has reached yet.
    pub(super) idle_domains: BTreeSet<usize>,
    /// The current rows are from such a domain, so their watermark must not make them late.
    pub(super) is_resuming: bool,
    /// The greatest stamp of what was processed.
    pub(super) read_at: i64,
    /// When rows were last processed.
    pub(super) active_ms: i64,
    pub(super) outbox: Vec<OutboundRows>,
}

impl TaskTime {
    pub fn new(id: TaskId, shared: &ExecutionPlan) -> TaskTime {
        let mut time = TaskTime { read_at: NEVER, ..TaskTime::default() };
        for &at in &shared.plan.subtopologies[id.subtopology].nodes {
            if shared.timing.domains.contains_key(&at) {
                time.watermarks.insert(at, NEVER);
            }
            if shared.holds.operators.contains_key(&at) {
                time.holds.insert(at, OperatorHold::NONE);
            }
        }
        time
    }

    /// Forgets the progress of sources and repartitions, and gives each source a queue.
    pub fn reset_inputs(&mut self, id: TaskId, shared: &ExecutionPlan, inbox: &mut Inbox) {
        self.uncommitted.clear();
        self.outbox.clear();
        self.idle_limits.clear();

        let nodes = &shared.plan.subtopologies[id.subtopology].nodes;
        for (node, source) in shared.plan.sources() {
            // Merged topics may differ in their number of partitions.
            if nodes.contains(&node) && id.partition < shared.source_partitions[&source.topic] {
                self.sources.insert(node, SourceProgress::default());
                inbox.queue(QueueId::new(&shared.timing, node, id.partition));
            }
        }

        let written = shared.repartitions.keys().filter(|node| {
            shared.task_of(shared.plan.nodes[**node].inputs[0].node, id.partition) == id
        });
        self.senders = written.map(|node| (*node, RepartitionSender::default())).collect_btree();
    }

    /// `node` must be an operator with event time.
    pub fn hold(&self, node: usize) -> &OperatorHold {
        &self.holds[&node]
    }

    pub fn reads_source(&self, node: usize) -> bool {
        self.sources.contains_key(&node)
    }

    pub fn written_repartitions(&self) -> impl Iterator<Item = usize> {
        self.senders.keys().copied()
    }

    #[cfg(test)]
    pub fn set_lowest_hold(&mut self, time: i64) {
        self.senders.values_mut().for_each(|sender| sender.lowest_hold = Some(time));
    }
}

/// A task raises these, but does not depend on them. So each thread can raise a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TimeMaxima {
    /// By clock.
    pub(super) clocks: Vec<ClockState>,
    /// By domain: the greatest watermark of any task.
    pub(super) watermarks: Vec<i64>,
}

impl TimeMaxima {
    pub(super) fn new(nodes: usize) -> TimeMaxima {
        TimeMaxima {
            clocks: vec![ClockState { latest: NEVER, active_ms: 0 }; nodes],
            watermarks: vec![NEVER; nodes],
        }
    }

    pub fn merge(&mut self, copy: &TimeMaxima) {
        for (clock, raised) in self.clocks.iter_mut().zip(&copy.clocks) {
            clock.latest = clock.latest.max(raised.latest);
        }
        for (watermark, &raised) in self.watermarks.iter_mut().zip(&copy.watermarks) {
            *watermark = raised.max(*watermark);
        }
    }
}

/// The greatest event time of a clock in any process, and when its sources last had a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ClockState {
    pub latest: i64,
    pub active_ms: i64,
}
