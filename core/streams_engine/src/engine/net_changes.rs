//! Reduces the output of a table in one step to the last record of each key.
//!
//! A row that reaches a join through both inputs changes its result twice, and the first of these
//! was never true.

use super::OutputBatch;
use crate::evolve::table_sinks::sink_nodes;
use crate::plan::{Checked, CheckedNode, Kind, NodeKind};
use crate::state::rows::Rows;
use std::collections::{BTreeSet, HashSet, VecDeque};

/// The topics of the tables that a stateful operator computes, unless they keep their history.
pub fn net_change_topics(plan: &Checked) -> BTreeSet<String> {
    let computes = |n: &CheckedNode| {
        n.inputs.len() > 1 || n.store.is_some() && n.kind != NodeKind::Materialize
    };
    let sinks = sink_nodes(plan).filter(|(at, sink)| {
        plan.nodes[plan.sink_input(*at)].shape == Kind::Table
            && sink.key.is_none()
            && plan.plan.history_ms(&sink.topic).is_none_or(|ms| ms == 0)
            && plan.ancestors([*at]).into_iter().any(|above| computes(&plan.nodes[above]))
    });
    sinks.map(|(_, sink)| sink.topic.clone()).collect()
}

pub(super) fn keep_last(batches: &mut VecDeque<OutputBatch>, topics: &BTreeSet<String>) {
    let (mut later, mut reduced) = (HashSet::new(), Vec::new());
    let chosen = batches.iter().enumerate().filter(|(_, batch)| topics.contains(&*batch.topic));
    for (at, batch) in chosen.rev() {
        let is_last = |i: &usize| later.insert((&*batch.topic, batch.key(*i)));
        let mut kept: Vec<usize> = (0..batch.len()).rev().filter(is_last).collect();
        if kept.len() < batch.len() {
            kept.reverse();
            reduced.push((at, select(batch, &kept)));
        }
    }
    reduced.into_iter().for_each(|(at, batch)| batches[at] = batch);
    batches.retain(|batch| !batch.is_empty());
}

fn select(batch: &OutputBatch, kept: &[usize]) -> OutputBatch {
    let rows = |all: &Rows| {
        let mut rows = Rows::default();
        kept.iter().for_each(|i| rows.push(all.get(*i)));
        rows
    };
    OutputBatch {
        table_task: batch.table_task,
        keys: rows(&batch.keys),
        null_keys: kept.iter().map(|i| batch.null_keys[*i]).collect(),
        values: rows(&batch.values),
        null_values: kept.iter().map(|i| batch.null_values[*i]).collect(),
        times: kept.iter().map(|i| batch.times[*i]).collect(),
        headers: batch.headers.as_ref().and_then(|all| all.take(kept.iter().copied().map(Some))),
        ..OutputBatch::new(&batch.topic, batch.partition)
    }
}
