//! Derives the execution plan from a checked plan and the partition counts of its sources.

use super::event_time::timing::{Timing, op};
use super::event_time::{HoldPlan, Lookup};
use super::failed_values::FailurePolicy;
use super::keying::key_groups;
use super::merged_tables::MergedTable;
use super::rejections::Rejections;
use super::repartition::Repartition;
use super::{EngineOptions, ExecutionPlan};
use crate::ops::Functions;
use crate::plan::{Checked, Kind, NodeKind, NodeOp, Subtopology};
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, OnceLock};
use wellhead_base::Result;

impl ExecutionPlan {
    pub(super) fn new(
        plan: Arc<Checked>,
        functions: Functions,
        options: EngineOptions,
        counts: &BTreeMap<String, i32>,
    ) -> Result<ExecutionPlan> {
        let partitions = plan.partitions(counts)?;
        let readers = readers(&plan);
        let node_by_topic = input_topics(&plan, &options);

        let lookups = Lookup::all(&plan, options.budget.as_ref());
        let mut timing = Timing::new(&plan, &partitions);
        timing.reads_origin |= lookups.iter().any(|lookup| lookup.uses_record_timestamps);

        let share = |tasks: &i32| options.closed_results_max.div_ceil((*tasks).max(1) as usize);
        // Each operator of a chain holds its output while the next one runs.
        let longest = plan.subtopologies.iter().map(|s| s.nodes.len()).fold(1, usize::max);
        let step_bytes =
            options.budget.as_ref().map_or(usize::MAX, |b| b.step_bytes() / longest.div_ceil(8));

        let mut shared = ExecutionPlan {
            failure_policies: (0..plan.nodes.len()).map(|n| FailurePolicy::of(&plan, n)).collect(),
            needs_old_values: needs_old_values(&plan, &readers),
            repartitions: repartitions(&plan, &options, &partitions)?,
            has_timers: plan.subtopologies.iter().map(|s| has_timers(&plan, s)).collect(),
            closed_results_max: partitions.iter().map(share).collect(),
            topic_by_node: node_by_topic.iter().map(|(topic, at)| (*at, topic.clone())).collect(),
            holds: HoldPlan::new(&timing),
            merged_tables: Vec::new(),
            source_partitions: counts.clone(),
            cancelled: OnceLock::new(),
            seeds: OnceLock::new(),
            stores_without_null_group: options.stores_without_null_group,
            timestamp_ahead_ms: options.timestamp_ahead_ms,
            rejections: Rejections::new(options.rejections, options.replays),
            budget: options.budget,
            replays: options.replays,
            plan,
            functions,
            partitions,
            readers,
            node_by_topic,
            lookups,
            timing,
            step_bytes,
        };
        shared.merged_tables = MergedTable::all(&shared);
        Ok(shared)
    }
}

fn input_topics(plan: &Checked, options: &EngineOptions) -> HashMap<String, usize> {
    let topics = plan.nodes.iter().enumerate().filter_map(|(at, node)| match &node.kind {
        NodeKind::Plan(NodeOp::Source(source)) => Some((source.topic.clone(), at)),
        NodeKind::Move { topic, .. } => Some((options.repartition_topic(topic), at)),
        _ => None,
    });
    topics.collect()
}

fn repartitions(
    plan: &Checked,
    options: &EngineOptions,
    partitions: &[i32],
) -> Result<BTreeMap<usize, Repartition>> {
    let mut all = BTreeMap::new();
    for group in key_groups(plan) {
        for at in group.repartitions {
            let node = &plan.nodes[at];
            let count = partitions[node.subtopology];
            all.insert(at, Repartition::new(node, &group.encoding, options, count)?);
        }
    }
    Ok(all)
}

fn has_timers(plan: &Checked, subtopology: &Subtopology) -> bool {
    subtopology.nodes.iter().any(|at| {
        matches!(
            op(plan, *at),
            Some(
                NodeOp::Process { .. }
                    | NodeOp::ProcessingTime { column: None }
                    | NodeOp::ClockFilter(_)
            )
        )
    })
}

fn readers(plan: &Checked) -> Vec<[Vec<(usize, usize)>; 2]> {
    let mut readers = vec![[Vec::new(), Vec::new()]; plan.nodes.len()];
    for (at, node) in plan.nodes.iter().enumerate() {
        for (input, edge) in node.inputs.iter().enumerate() {
            readers[edge.node][edge.port].push((at, input));
        }
    }
    joins_first(plan, &mut readers);
    readers
}

/// Orders each table's readers so that table-table joins come first, the last join foremost.
///
/// Such a join reads the other table's current state, and must have seen all of its changes. If a
/// change went elsewhere first, it could reach the same join through its other input. One join may
/// feed another, hence the reverse order.
fn joins_first(plan: &Checked, readers: &mut [[Vec<(usize, usize)>; 2]]) {
    let looks_up = |reader: usize| {
        let n = &plan.nodes[reader];
        matches!(n.kind, NodeKind::Plan(NodeOp::Join(_)))
            && n.inputs.iter().all(|e| plan.nodes[e.node].shape == Kind::Table)
    };
    for (at, ports) in readers.iter_mut().enumerate() {
        if plan.nodes[at].shape == Kind::Table {
            // Stable: the others stay in their order.
            ports[0].sort_by_key(
                |(reader, _)| if looks_up(*reader) { (0, usize::MAX - reader) } else { (1, 0) },
            );
        }
    }
}

/// Per node, whether a reader needs the old value of each update. Table aggregates and filters do;
/// sinks, streams and materialized tables do not.
fn needs_old_values(plan: &Checked, readers: &[[Vec<(usize, usize)>; 2]]) -> Vec<bool> {
    let mut out = vec![false; plan.nodes.len()];
    // Nodes are in topological order, so the reverse order visits readers first.
    for at in (0..plan.nodes.len()).rev() {
        out[at] = plan.nodes[at].shape == Kind::Table
            && readers[at][0].iter().any(|(r, _)| match &plan.nodes[*r].kind {
                NodeKind::Plan(op) => match op {
                    NodeOp::Sink(_) | NodeOp::ToStream | NodeOp::Foreach { .. } => false,
                    NodeOp::Select { .. } => out[*r],
                    _ => true,
                },
                NodeKind::Materialize => false,
                NodeKind::Move { .. } => true,
                _ => true,
            });
    }
    out
}
