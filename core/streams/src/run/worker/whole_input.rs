//! Gives a stored query its input in whole transactions and appends, so that no commit divides one.
//!
//! The client's gate holds back what is not whole yet, which to all other parts looks like a slow
//! fetch. The engine then ends each step between two writes.

use super::active_tasks::ActiveTasks;
use super::context::Context;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use wellhead_client::consumer::{AtomicWrite, Released, TransactionGate};
use wellhead_client::{Event, TopicPartition};
use wellhead_streams_engine::engine::Engine;

/// The gate holds a quarter of the memory budget, within these bounds.
const HELD_BYTES_MIN: usize = 4 << 20;
const HELD_BYTES_MAX: usize = 32 << 20;
/// How long a commit waits for the rest of a write that event time holds back.
const COMMIT_DELAY_MS_MAX: i64 = 1_000;

/// It lasts for one assignment.
#[derive(Default)]
pub struct WholeInput {
    /// None for a program.
    gate: Option<TransactionGate>,
    /// What the gate had counted at the last poll.
    divided: u64,
    /// Since when a commit that is due has waited.
    delayed_ms: Option<i64>,
}

impl WholeInput {
    pub fn new(
        cx: &Context,
        active: &ActiveTasks,
        positions: &BTreeMap<TopicPartition, i64>,
    ) -> WholeInput {
        let mut sources = positions.clone();
        sources.retain(|tp, _| !active.assignment.repartition_topics().contains(&*tp.topic));
        let bytes_max = cx.settings.state_max_bytes.map_or(HELD_BYTES_MAX, |bytes| bytes / 4);
        let bytes_max = bytes_max.clamp(HELD_BYTES_MIN, HELD_BYTES_MAX);
        let gate = cx.cluster.supervision().map(|_| TransactionGate::new(&sources, bytes_max));
        WholeInput { gate, ..WholeInput::default() }
    }

    /// Takes the events of a poll. It waits for none of the partitions in `paused`.
    pub fn pass(
        &mut self,
        cx: &Context,
        events: Vec<Event>,
        paused: &BTreeSet<TopicPartition>,
    ) -> Released {
        let Some(gate) = &mut self.gate else { return Released { events, writes: Vec::new() } };
        let released =
            gate.pass(events, cx.clock.mono_ms(), paused, &mut |names| cx.cluster.probe(names));
        count_divided(cx, gate.divided() - std::mem::replace(&mut self.divided, gate.divided()));
        released
    }

    /// Whether a commit that is due should wait for a later step, which may end between writes.
    pub fn delays_commit(&mut self, engine: &Engine, now_ms: i64) -> bool {
        let since_ms = self.delayed_ms.take().unwrap_or(now_ms);
        let delays = engine.is_within_write() && now_ms - since_ms < COMMIT_DELAY_MS_MAX;
        self.delayed_ms = delays.then_some(since_ms);
        delays
    }

    pub fn is_holding(&self) -> bool {
        self.gate.as_ref().is_some_and(TransactionGate::is_holding)
    }

    /// The partitions to pause.
    pub fn ahead(&self) -> BTreeSet<TopicPartition> {
        self.gate.as_ref().map_or_default(TransactionGate::ahead)
    }
}

/// Tells the engine of the writes among the records that it has received.
pub fn keep_together(active: &mut ActiveTasks, writes: &[AtomicWrite]) {
    for AtomicWrite { ranges, is_transaction } in writes {
        let ranges = ranges.iter().map(|(tp, range)| (&*tp.topic, tp.partition, range.clone()));
        active.engine.keep_together(ranges, *is_transaction);
    }
}

pub fn count_divided(cx: &Context, times: u64) {
    cx.cluster.supervision().inspect(|node| _ = node.divided_writes.fetch_add(times, Relaxed));
}

/// A warning with its detail, once a write was divided.
pub fn warning(cx: &Context) -> Option<(String, Option<String>)> {
    let times = cx.cluster.supervision()?.divided_writes.load(Relaxed);
    let text = "a commit may have shown part of an input transaction or append, which was too \
                large, overlapped others, or waited for an open one";
    (times > 0).then(|| (text.to_owned(), Some(format!("count: {times}"))))
}
