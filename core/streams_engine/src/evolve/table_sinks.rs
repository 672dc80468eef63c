//! Classifies the sinks of a plan by what recovery can know about their rows. No I/O.

use crate::engine::short_name;
use crate::evolve;
use crate::plan::properties::{Lifetime, is_append_only, lifetime};
use crate::plan::{Checked, Kind, NodeKind, NodeOp, Sink};
use std::collections::BTreeMap;

/// All sinks, with their nodes.
pub fn sink_nodes(plan: &Checked) -> impl Iterator<Item = (usize, &Sink)> {
    plan.nodes.iter().enumerate().filter_map(|(at, n)| match &n.kind {
        NodeKind::Plan(NodeOp::Sink(sink)) => Some((at, sink)),
        _ => None,
    })
}

/// Whether a node is a source's dead letters, or their sink.
pub fn has_dead_letters(plan: &Checked, at: usize) -> bool {
    let mut nodes = plan.nodes[at].inputs.iter().map(|edge| edge.node).chain([at]);
    nodes.any(|at| matches!(plan.nodes[at].kind, NodeKind::Plan(NodeOp::DeadLetters)))
}

pub fn table_sinks(plan: &Checked) -> impl Iterator<Item = (usize, &Sink)> {
    sink_nodes(plan).filter(|(at, _)| plan.nodes[*at].shape == Kind::Table)
}

/// The sinks whose records replace earlier ones: those of tables, also through `to_stream`.
pub fn updating_sinks(plan: &Checked) -> impl Iterator<Item = (usize, &Sink)> {
    sink_nodes(plan).filter(|(at, _)| !is_append_only(&plan.nodes, plan.sink_input(*at)))
}

/// Whether each row of the sink's input has its own record key.
pub fn keeps_key(plan: &Checked, at: usize, sink: &Sink) -> bool {
    let key = plan.nodes[at].schema.key_fields();
    sink.key.as_ref().is_none_or(|names| key.iter().all(|field| names.contains(&field.name)))
}

/// Whether rows leave a table's state without a deletion, like closed windows.
pub fn evicts_rows(plan: &Checked, table: usize) -> bool {
    let node = &plan.nodes[table];
    node.window.is_some()
        || lifetime(&plan.nodes, table).is_some_and(|lifetime| lifetime != Lifetime::Unbounded)
        || node.store.is_none() && node.inputs.iter().any(|input| evicts_rows(plan, input.node))
}

/// By topic: a hash of what decides the records that its tables' state becomes. It includes
/// `is_exclusive`, so that setting that deletes the rows of unknown writers.
pub fn definitions(plan: &Checked, is_exclusive: bool) -> BTreeMap<String, String> {
    let (lineage, mut all) = (evolve::trace(plan), BTreeMap::<String, String>::new());
    for (at, sink) in table_sinks(plan) {
        let (table, hash) =
            (&lineage[plan.sink_input(at)], all.entry(sink.topic.clone()).or_default());
        let sink = Sink { partitions: None, ..sink.clone() };
        let parts = (&hash, &table.rows, &table.columns, sink, is_exclusive);
        *hash = short_name(&serde_json::to_string(&parts).expect("a plan is plain data"));
    }
    all
}
