//! Which sources hold back the watermark of each operator, repartition and sink. See `holds`.

use super::hold::NEVER;
use super::timing::{
    DisjointSets, Lateness, Timing, is_repartition, op, stream_join, time_inputs, waits,
};
use crate::plan::{Checked, How, Kind, NodeOp, Window};
use std::collections::{BTreeMap, BTreeSet};

/// The nodes from which one node takes its event time.
#[derive(Default)]
pub(crate) struct TimeInputs {
    pub sources: Vec<usize>,
    /// Those whose late rows no earlier operator drops.
    pub unsorted_sources: BTreeSet<usize>,
    /// Those of a temporal join's table. They hold its time back, but do not advance it.
    pub table_sources: Vec<usize>,
    pub repartitions: Vec<usize>,
    /// The operators that keep rows until the watermark passes them.
    pub buffers: Vec<usize>,
    /// No function sets timestamps on the way, and all sources are streams.
    pub is_exact: bool,
}

impl TimeInputs {
    fn new(plan: &Checked, at: usize) -> TimeInputs {
        let mut inputs = TimeInputs { is_exact: true, ..TimeInputs::default() };
        for node in time_ancestors(plan, time_inputs(plan, at).collect()) {
            match op(plan, node) {
                Some(NodeOp::Source(_)) => {
                    inputs.sources.push(node);
                    inputs.is_exact &= plan.nodes[node].shape == Kind::Stream;
                }
                Some(NodeOp::Map { .. } | NodeOp::Process { .. }) => inputs.is_exact = false,
                _ if is_repartition(plan, node) => inputs.repartitions.push(node),
                _ if waits(plan, node) == Some(true) => inputs.buffers.push(node),
                _ => {}
            }
        }
        let mut unsorted: BTreeSet<usize> = time_inputs(plan, at).collect();
        while let Some(node) = unsorted.pop_last() {
            if inputs.sources.contains(&node) {
                inputs.unsorted_sources.insert(node);
            } else if !inputs.buffers.contains(&node) || stream_join(plan, node).is_some() {
                unsorted.extend(time_inputs(plan, node));
            }
        }
        if stream_join(plan, at) == Some(Kind::Table) {
            for node in time_ancestors(plan, vec![plan.nodes[at].inputs[1].node]) {
                if matches!(op(plan, node), Some(NodeOp::Source(_))) {
                    inputs.table_sources.push(node);
                } else if is_repartition(plan, node) {
                    inputs.repartitions.push(node);
                }
            }
        }
        inputs
    }

    pub fn all_sources(&self) -> impl Iterator<Item = usize> {
        self.sources.iter().chain(&self.table_sources).copied()
    }
}

/// Sources whose rows meet in an operator or a sink.
#[derive(Default)]
pub(crate) struct SourceGroup {
    pub sources: Vec<usize>,
    /// Of all operators.
    pub lateness: Vec<Lateness>,
    /// No operator has any use for a row that is this far behind the watermark.
    pub reach_ms: i64,
    /// An operator emits when time passes.
    pub waits: bool,
    /// The rows that such an operator has kept pass a repartition to another timed operator.
    pub repartitions_buffers: bool,
}

#[derive(Default)]
pub(crate) struct HoldPlan {
    /// Each by node.
    pub operators: BTreeMap<usize, TimeInputs>,
    pub repartitions: BTreeMap<usize, TimeInputs>,
    pub sinks: BTreeMap<usize, TimeInputs>,
    pub groups: BTreeMap<usize, SourceGroup>,
    /// By node: the group of its sources.
    pub group_of: Vec<usize>,
}

impl HoldPlan {
    pub fn new(timing: &Timing) -> HoldPlan {
        let (plan, mut holds) = (&timing.plan, HoldPlan::default());
        let mut sets = DisjointSets::new(plan.nodes.len());
        for at in (0..plan.nodes.len()).rev() {
            let nodes = if waits(plan, at).is_some() {
                &mut holds.operators
            } else if matches!(op(plan, at), Some(NodeOp::Sink(_))) {
                &mut holds.sinks
            } else if holds.operators.values().any(|inputs| inputs.repartitions.contains(&at)) {
                &mut holds.repartitions
            } else {
                continue;
            };
            let inputs = TimeInputs::new(plan, at);
            inputs.all_sources().for_each(|source| sets.union(at, source));
            nodes.insert(at, inputs);
        }
        holds.operators.retain(|_, inputs| !inputs.sources.is_empty());
        holds.group_of = sets.finish();
        for &at in holds.operators.keys().chain(holds.sinks.keys()) {
            let group = holds.groups.entry(holds.group_of[at]).or_default();
            if let Some(lateness) = timing.nodes[at].lateness {
                group.lateness.push(lateness);
                group.reach_ms = group.reach_ms.max(reach_ms(plan, at));
                group.waits |= waits(plan, at) == Some(true);
            }
        }
        for (at, _) in holds.repartitions.iter().filter(|(_, inputs)| !inputs.buffers.is_empty()) {
            holds.groups.entry(holds.group_of[*at]).and_modify(|g| g.repartitions_buffers = true);
        }
        for (source, _) in plan.sources() {
            holds.groups.entry(holds.group_of[source]).and_modify(|g| g.sources.push(source));
        }
        holds
    }

    /// None if neither an operator nor a sink needs the source's event time.
    pub fn group(&self, source: usize) -> Option<&SourceGroup> {
        self.groups.get(&self.group_of[source])
    }
}

impl SourceGroup {
    /// The watermark that the late rows of a batch must meet to be treated as in a backlog.
    /// `watermark` is that of their own partition before the batch.
    pub fn late_watermark(&self, mut watermark: i64, times: &[i64]) -> i64 {
        let mut needed = NEVER;
        for &time in times.iter().take_while(|_| !self.lateness.is_empty()) {
            if time >= watermark {
                watermark = time;
            } else if self.lateness.iter().any(|l| l.deadline(time) <= watermark) {
                needed = needed.max(watermark.min(time.saturating_add(self.reach_ms)));
            }
        }
        needed
    }
}

/// These nodes, and those from which they take their event time.
pub(super) fn time_ancestors(plan: &Checked, mut open: Vec<usize>) -> BTreeSet<usize> {
    let mut found = BTreeSet::new();
    while let Some(at) = open.pop() {
        let has_own_time = matches!(
            op(plan, at),
            Some(NodeOp::ProcessingTime { column: None } | NodeOp::DeadLetters | NodeOp::Late)
        );
        if !has_own_time && found.insert(at) {
            open.extend(time_inputs(plan, at));
        }
    }
    found
}

fn reach_ms(plan: &Checked, at: usize) -> i64 {
    match op(plan, at) {
        Some(NodeOp::Aggregate(a)) => {
            a.window.and_then(Window::grid).map(|(size, _)| size.saturating_add(a.grace_ms))
        }
        Some(NodeOp::Join(j)) if stream_join(plan, at) == Some(Kind::Stream) => {
            Some((2 * (j.before_ms + j.after_ms) + 1).saturating_add(j.grace_ms.unwrap_or(0)))
        }
        _ => None,
    }
    .unwrap_or(i64::MAX)
}

/// The lowest timestamp of the rows that a buffering operator can still emit at `watermark`.
pub(super) fn output_watermark(plan: &Checked, at: usize, watermark: i64) -> i64 {
    let lag_ms = match op(plan, at) {
        Some(NodeOp::Aggregate(a)) => match a.window {
            Some(Window::Sliding { size_ms: span } | Window::Session { gap_ms: span }) => {
                span.saturating_add(a.grace_ms)
            }
            window => {
                let (size, advance) = window.and_then(Window::grid).unwrap_or((1, 1));
                let last_closed = watermark.saturating_sub(a.grace_ms).saturating_sub(size);
                return (last_closed.div_euclid(advance) + 1).saturating_mul(advance);
            }
        },
        Some(NodeOp::Join(j)) => {
            let span = if j.how == How::Outer { j.after_ms.max(j.before_ms) } else { j.after_ms };
            span.saturating_add(j.grace_ms.unwrap_or(0))
        }
        Some(NodeOp::Rank(rank)) => rank.grace_ms,
        Some(NodeOp::Over(over)) => over.grace_ms,
        _ => 0,
    };
    watermark.saturating_sub(lag_ms)
}
