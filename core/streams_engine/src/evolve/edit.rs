//! Compares two versions of a query by their results over the same input.
//!
//! This is stricter than `compare`, which lets a program's filters and grace periods change under
//! its state. Nothing here is recorded, so the descriptions may change between releases.

mod outputs;

pub use super::compare::MatchRules;
pub use outputs::{OutputEdit, output_edits};

use super::compare::{StoreChange, compare, match_stores};
use super::layout::{StoreLayout, describe, logged_stores};
use super::lineage::{Column, Lineage, trace_with};
use crate::evolve::table_sinks::{evicts_rows, has_dead_letters, sink_nodes};
use crate::plan::{Checked, CheckedNode, Emit, Kind, NodeKind, NodeOp, Source, SourceKind};
use crate::types::Type;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::btree::CollectBTree;

/// How a fresh run's output differs from what a query has written.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct OutputChange {
    /// It has other rows, or a stream's rows have other timestamps.
    pub rows: bool,
    /// These are new, or have other values.
    pub columns: BTreeSet<String>,
    /// Those of them that are new, and null in the written rows.
    pub added: BTreeSet<String>,
    /// Those new ones that the written rows have under another name, which is gone.
    pub renamed: BTreeSet<String>,
}

/// By topic.
pub type InputChanges = BTreeMap<String, OutputChange>;

impl OutputChange {
    pub fn between(old: &Checked, new: &Checked, inputs: &InputChanges) -> OutputChange {
        OutputChange::new(old, new, inputs)
    }

    /// The same for each topic that both plans write.
    pub fn by_topic(old: &Checked, new: &Checked, inputs: &InputChanges) -> InputChanges {
        OutputChange::of_topics(old, new, inputs)
    }

    pub fn merge(&mut self, other: &OutputChange) {
        self.rows |= other.rows;
        self.columns.extend(other.columns.iter().cloned());
        self.added.extend(other.added.iter().cloned());
        self.renamed.extend(other.renamed.iter().cloned());
    }

    fn new(old: &Checked, new: &Checked, inputs: &InputChanges) -> OutputChange {
        let mut all = OutputChange::default();
        OutputChange::of_topics(old, new, inputs).values().for_each(|change| all.merge(change));
        all
    }

    fn of_topics(old: &Checked, new: &Checked, inputs: &InputChanges) -> InputChanges {
        let of_sink = |(is, topic): (usize, &str)| {
            let (was, _) = results(old).find(|(_, written)| *written == topic)?;
            Some((topic.to_owned(), OutputChange::of_sinks((old, was), (new, is), inputs)))
        };
        results(new).filter_map(of_sink).collect_btree()
    }

    fn of_sinks(
        (old, was): (&Checked, usize),
        (new, is): (&Checked, usize),
        inputs: &InputChanges,
    ) -> OutputChange {
        let (was, is, shape) = (old.sink_input(was), new.sink_input(is), new.nodes[is].shape);
        let was = exact_lineage(old, &InputChanges::new()).swap_remove(was);
        let unmarked = exact_lineage(new, &InputChanges::new()).swap_remove(is);
        let (added, removed) = (only_in(&unmarked, &was), only_in(&was, &unmarked));
        let is_renamed = |name: &&String| {
            removed.iter().any(|old| was.origin(old) == unmarked.origin(name))
                || !removed.is_empty() && inputs.values().any(|i| i.renamed.contains(*name))
        };
        let is = exact_lineage(new, inputs).swap_remove(is);
        let is_written = |new: &Column| was.columns.iter().any(|old| has_same_values(old, new));
        let columns = is.columns.iter().filter(|column| !is_written(column));
        OutputChange {
            rows: was.rows != is.rows || shape == Kind::Stream && was.time != is.time,
            columns: columns.map(|column| column.name.clone()).collect_btree(),
            renamed: added.iter().filter(is_renamed).cloned().collect_btree(),
            added,
        }
    }

    pub fn is_empty(&self) -> bool {
        !self.rows && self.columns.is_empty()
    }
}

/// What an edit does to a query's state, if its inputs stay the same.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct StateChange {
    pub migrates: bool,
    /// Why the new plan cannot run on the old state.
    pub incompatibility: Option<String>,
    /// Why a table needs a replay of its sources to equal a fresh run.
    pub replay_reason: Option<String>,
    /// The topics that the old plan did not read from their beginning, and the new one does.
    pub new_sources: BTreeSet<String>,
}

impl StateChange {
    pub fn between(old: &Checked, new: &Checked) -> StateChange {
        let changes = compare(&describe(old), new);
        let incompatibility = first_rebuild(&changes).map(|store| incompatibility(new, store));
        let added = new.sources().map(|(_, source)| source).filter(|source| {
            !source.from_latest && source_of(old, &source.topic).is_none_or(|s| s.from_latest)
        });
        let new_sources: BTreeSet<String> = added.map(|s| s.topic.clone()).collect_btree();
        StateChange {
            migrates: changes.iter().any(|(_, change)| matches!(change, StoreChange::Migrate(_))),
            replay_reason: (new_sources
                .first()
                .map(|topic| format!("it now reads all of {topic}")))
            .or_else(|| incompatibility.clone())
            .or_else(|| replay_reason(old, new).map(str::to_owned)),
            incompatibility,
            new_sources,
        }
    }
}

/// Whether the result depends on a topic's earlier records, and not just on its current rows.
pub fn reads_history(plan: &Checked, topic: &str) -> bool {
    let mut outputs = plan.leaves();
    outputs.retain(|at| !has_dead_letters(plan, *at));
    let mut above = plan.history_of(outputs);
    above.extend(plan.ancestors((0..plan.nodes.len()).filter(|at| evicts_rows(plan, *at))));
    plan.sources().any(|(at, source)| source.topic == topic && above.contains(&at))
}

/// Whether the result depends on a column of a topic.
pub fn reads_column(plan: &Checked, topic: &str, column: &str) -> bool {
    let change = OutputChange { columns: [column.to_owned()].into(), ..OutputChange::default() };
    !OutputChange::between(plan, plan, &[(topic.to_owned(), change)].into()).is_empty()
}

/// Whether the sources have only gained or lost columns that the result does not depend on.
pub fn differs_in_unused_columns(old: &Checked, new: &Checked) -> bool {
    let mut differs = false;
    for (_, is) in new.sources() {
        let Some((_, was)) = old.sources().find(|(_, was)| was.topic == is.topic) else {
            return false;
        };
        let mut kept = is.fields.iter().filter(|f| was.fields.iter().any(|w| w.name == f.name));
        if *is != (Source { fields: is.fields.clone(), ..was.clone() })
            || !kept.all(|field| was.fields.contains(field))
        {
            return false;
        }
        differs |= was.fields != is.fields;
    }
    differs && OutputChange::between(old, new, &InputChanges::new()).is_empty()
}

fn replay_reason(old: &Checked, new: &Checked) -> Option<&'static str> {
    let recorded: Vec<_> = exact_stores(old).into_iter().map(|(_, layout)| layout).collect();
    if first_rebuild(&match_stores(&recorded, &exact_stores(new), new, MatchRules::default()))
        .is_some()
    {
        return Some("other rows reach its state");
    }
    let is_changed = !OutputChange::new(old, new, &InputChanges::new()).is_empty();
    (is_changed && !has_all_rows(old, new)).then_some("its state does not have all of the new rows")
}

fn has_all_rows(old: &Checked, new: &Checked) -> bool {
    let rereads_table = new
        .sources()
        .any(|(_, is)| is.kind != SourceKind::Stream && source_of(old, &is.topic) != Some(is));
    results(new).next().map(|(sink, _)| new.sink_input(sink)).is_some_and(|table| {
        !rereads_table
            && is_in_one_store(new, table)
            && !evicts_rows(new, table)
            && !new.reads_record_metadata(table)
    })
}

fn is_in_one_store(plan: &Checked, table: usize) -> bool {
    let node = &plan.nodes[table];
    match &node.kind {
        NodeKind::Materialize | NodeKind::Plan(NodeOp::Aggregate(_)) => true,
        NodeKind::Plan(NodeOp::Select { .. } | NodeOp::Filter { .. }) => {
            is_in_one_store(plan, node.inputs[0].node)
        }
        _ => false,
    }
}

fn first_rebuild(changes: &[(String, StoreChange)]) -> Option<&str> {
    let rebuilt = changes.iter().find(|(_, change)| matches!(change, StoreChange::Rebuild(_)));
    rebuilt.map(|(store, _)| store.as_str())
}

/// Names the part of the statement that a store belongs to.
fn incompatibility(plan: &Checked, store: &str) -> String {
    let node = plan.nodes.iter().find(|n| n.store.as_ref().is_some_and(|s| s.name == store));
    let part = match node.map(|node| &plan.plan.nodes[node.origin].op) {
        Some(NodeOp::Aggregate(_)) => "its aggregation",
        Some(NodeOp::Join(_) | NodeOp::UnboundedJoin(_)) => "its join",
        Some(NodeOp::Rank(_) | NodeOp::Over(_)) => "its ranking or OVER window",
        _ => "it",
    };
    format!("{part} needs other rows or columns than it has stored")
}

/// An int that becomes a decimal without a fraction, as a sum does, keeps its text.
fn has_same_values(old: &Column, new: &Column) -> bool {
    let is_widened = old.ty == Type::Int && matches!(new.ty, Type::Decimal { scale: 0, .. });
    old.name == new.name && old.origin == new.origin && (old.ty == new.ty || is_widened)
}

/// The names of the columns that `other` lacks.
fn only_in(lineage: &Lineage, other: &Lineage) -> BTreeSet<String> {
    let names = lineage.columns.iter().map(|column| &column.name);
    names.filter(|name| other.columns.iter().all(|c| c.name != **name)).cloned().collect_btree()
}

fn source_of<'a>(plan: &'a Checked, topic: &str) -> Option<&'a Source> {
    plan.sources().map(|(_, source)| source).find(|source| source.topic == topic)
}

/// The sinks of the query's results, with their topics. Only a pipeline has several.
fn results(plan: &Checked) -> impl Iterator<Item = (usize, &str)> {
    let sinks = sink_nodes(plan).filter(|(at, _)| !has_dead_letters(plan, *at));
    sinks.map(|(at, sink)| (at, sink.topic.as_str()))
}

fn exact_stores(plan: &Checked) -> Vec<(usize, StoreLayout)> {
    let lineage = exact_lineage(plan, &InputChanges::new());
    let exact = |(at, _): (usize, StoreLayout)| {
        let input = lineage[at].rows.clone();
        Some((at, StoreLayout { input, ..StoreLayout::of(plan, at, &lineage)? }))
    };
    logged_stores(plan).into_iter().filter_map(exact).collect()
}

/// A lineage whose `rows` has all that selects the rows. What `changes` names gets a new origin.
fn exact_lineage(plan: &Checked, changes: &InputChanges) -> Vec<Lineage> {
    trace_with(plan, &|node, inputs, out| {
        match &node.kind {
            NodeKind::Plan(NodeOp::Source(source)) => {
                out.rows.extend(source.from_latest.then_some(" from latest"));
                if let Some(change) = changes.get(&source.topic) {
                    mark_changed(out, source, change);
                }
            }
            // The order ties each branch's columns to its rows.
            NodeKind::Plan(NodeOp::Merge) => {
                out.rows.extend(inputs.iter().map(|input| input.rows.as_str()));
                for column in &mut out.columns {
                    column.origin.extend(inputs.iter().map(|input| input.origin(&column.name)));
                }
            }
            _ => {}
        }
        out.rows.extend(std::mem::take(&mut out.steps));
        out.rows.extend(time_limits(node).map(|limits| format!(" {limits} of {}", out.time)));
    })
}

fn mark_changed(lineage: &mut Lineage, source: &Source, change: &OutputChange) {
    let mut selecting = source.key.iter().map(|field| &field.name).chain(&source.time);
    if change.rows || selecting.any(|name| change.columns.contains(name)) {
        lineage.rows.push('\'');
    }
    let columns = lineage.columns.iter_mut().filter(|c| change.columns.contains(&c.name));
    columns.for_each(|column| column.origin.push('\''));
}

/// The settings that decide which rows are late, expire or match.
fn time_limits(node: &CheckedNode) -> Option<String> {
    let NodeKind::Plan(op) = &node.kind else { return None };
    let (ttl_ms, grace_ms) = match op {
        NodeOp::Aggregate(a) if a.window.is_some() => {
            return Some(format!("{} {}", a.grace_ms, a.emit == Emit::Final));
        }
        NodeOp::Join(j) if node.shape == Kind::Stream => {
            return Some(format!("{} {} {:?}", j.before_ms, j.after_ms, j.grace_ms));
        }
        NodeOp::Rank(rank) => (rank.ttl_ms, rank.grace_ms),
        NodeOp::Over(over) => (over.ttl_ms, over.grace_ms),
        NodeOp::UnboundedJoin(join) => (join.ttl_ms, join.grace_ms),
        _ => return None,
    };
    Some(format!("{ttl_ms:?} {grace_ms}"))
}
