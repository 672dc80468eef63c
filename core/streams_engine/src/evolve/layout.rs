//! A serializable description of a store: what it holds and how that is encoded.
//!
//! Every stateful operator needs an arm in `StoreLayout::of`, which panics otherwise. A new
//! `StoreKind` records no value columns unless `has_rows` or `fixed_parts` includes it. Without
//! them, an edit of a column's type goes unnoticed, and the stored bytes are misread.

use super::lineage::{Column, Lineage, logical_inputs, trace};
use crate::agg::Argument;
use crate::agg::migrate::StateFormat;
use crate::plan::properties::{Lifetime, is_append_only, lifetime};
use crate::plan::{Agg, Checked, Kind, NodeKind, NodeOp, Rules, Window};
use crate::types::{Schema, Type};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// The version of the entry encodings in docs/internals/state-format.md. Version 2 adds journals
/// and exact distinct counts and quantiles, and version 3 exact sums of floats. Every entry of a
/// version is also one of the next.
pub(super) const ENCODING: u32 = 3;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StoreLayout {
    pub name: String,
    pub(crate) encoding: u32,
    pub(super) kind: StoreKind,
    /// See [`Lineage`] for this field and the next two.
    pub(super) input: String,
    pub(super) steps: BTreeSet<String>,
    pub(super) placement: String,
    /// The origin of the event time, if entries are organized by it.
    pub(super) time: Option<String>,
    pub(super) key: Vec<Column>,
    /// The value columns of stored rows; in a join, of the left side.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) values: Vec<Column>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) right_key: Vec<Column>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) right_values: Vec<Column>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) aggregates: Vec<AggregateLayout>,
    /// What the entries depend on that no migration can convert.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) fixed: Vec<String>,
    /// An aggregate without windows has the null group. One of a table that has skipped rows with
    /// a null key cannot begin the group later, because it would retract them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub null_group: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum StoreKind {
    Table,
    Aggregate {
        window: Option<Window>,
    },
    /// An aggregate over a table. Its accumulators can retract rows.
    TableAggregate,
    StreamJoin {
        before_ms: i64,
        after_ms: i64,
    },
    /// A stream-table join with a grace period.
    TemporalJoin,
    ForeignKeyLeft,
    ForeignKeyRight,
    Processor,
    /// A ranking, an OVER window or an unbounded join.
    Relational {
        /// It has timers for a TTL or for windows.
        expires: bool,
    },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct AggregateLayout {
    pub name: String,
    pub function: String,
    pub origin: String,
    pub argument: Option<Type>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sort_keys: Vec<Type>,
}

/// The layouts of the plan's stores that have a changelog topic of their own.
pub fn describe(plan: &Checked) -> Vec<StoreLayout> {
    logged_stores(plan).into_iter().map(|(_, layout)| layout).collect()
}

/// The stores with a changelog topic, each with its node.
pub(super) fn logged_stores(plan: &Checked) -> Vec<(usize, StoreLayout)> {
    let mut stores = all_stores(plan);
    stores.retain(|(at, _)| plan.nodes[*at].store.as_ref().is_some_and(|s| s.source.is_none()));
    stores
}

/// The same including source tables.
pub(super) fn all_stores(plan: &Checked) -> Vec<(usize, StoreLayout)> {
    let lineage = trace(plan);
    (0..plan.nodes.len())
        .filter_map(|at| Some((at, StoreLayout::of(plan, at, &lineage)?)))
        .collect()
}

impl StoreLayout {
    pub(super) fn of(plan: &Checked, at: usize, lineage: &[Lineage]) -> Option<StoreLayout> {
        let name = plan.nodes[at].store.as_ref()?.name.clone();
        let inputs = logical_inputs(plan, at);
        let columns = |&n: &usize| lineage[n].columns.split_at(plan.nodes[n].schema.key_len());
        let (key, values) = columns(&inputs[0]);
        let (right_key, right_values) = inputs.get(1).map_or_default(columns);
        let (input, own) = (&plan.nodes[inputs[0]], &lineage[at]);

        let (mut rows, mut aggregates) = (&own.rows, Vec::new());
        let kind = match &plan.nodes[at].kind {
            NodeKind::Materialize => StoreKind::Table,
            NodeKind::ForeignLeft { .. } => StoreKind::ForeignKeyLeft,
            NodeKind::ForeignRight { .. } => StoreKind::ForeignKeyRight,
            NodeKind::Plan(NodeOp::Process { .. }) => StoreKind::Processor,
            NodeKind::Plan(NodeOp::Join(j)) if plan.nodes[inputs[1]].shape == Kind::Stream => {
                StoreKind::StreamJoin { before_ms: j.before_ms, after_ms: j.after_ms }
            }
            NodeKind::Plan(NodeOp::Join(_)) => StoreKind::TemporalJoin,
            NodeKind::Plan(NodeOp::Aggregate(spec)) => {
                let of = &lineage[inputs[0]];
                rows = &of.rows;
                aggregates.extend(
                    spec.columns
                        .iter()
                        .map(|(name, a)| AggregateLayout::of(name, a, &input.schema, of)),
                );
                match input.shape {
                    Kind::Table => StoreKind::TableAggregate,
                    _ => StoreKind::Aggregate { window: spec.window },
                }
            }
            NodeKind::Plan(
                NodeOp::Rank(_)
                | NodeOp::Over(_)
                | NodeOp::UnboundedJoin(_)
                | NodeOp::ClockFilter(_),
            ) => StoreKind::Relational {
                expires: lifetime(&plan.nodes, at) != Some(Lifetime::Unbounded),
            },
            other => unreachable!("the store of {other:?} needs a layout"),
        };

        let timed_rows = matches!(
            kind,
            StoreKind::StreamJoin { .. } | StoreKind::TemporalJoin | StoreKind::Relational { .. }
        );
        let timed = timed_rows || matches!(kind, StoreKind::Aggregate { window: Some(_) });
        let has_rows = timed_rows || matches!(kind, StoreKind::Table | StoreKind::ForeignKeyLeft);
        let stored = |columns: &[Column]| if has_rows { columns.to_vec() } else { Vec::new() };
        let placed_by = inputs[usize::from(kind == StoreKind::ForeignKeyRight)];

        Some(StoreLayout {
            name,
            encoding: ENCODING,
            kind,
            input: rows.clone(),
            steps: own.steps.clone(),
            placement: lineage[placed_by].placement.clone(),
            time: timed.then(|| own.time.clone()),
            key: key.to_vec(),
            values: stored(values),
            right_key: right_key.to_vec(),
            right_values: stored(right_values),
            aggregates,
            fixed: fixed_parts(plan, at, lineage),
            null_group: has_null_group(kind, plan, at),
        })
    }

    /// Describes the store of this node as it is when it starts empty.
    pub fn start_over(&mut self, plan: &Checked, at: usize) {
        self.null_group = has_null_group(self.kind, plan, at);
    }

    /// Continues state that was built without the null group.
    pub fn continue_without_null_group(&mut self, application: &str) {
        if self.kind == StoreKind::TableAggregate {
            self.null_group = false;
        } else if self.null_group && !self.key.is_empty() {
            // The command shows the warnings of a deployment.
            tracing::warn!(
                target: "wellhead_streams::run::deploy",
                "{application}: an earlier release skipped any rows of {} whose group is null, so \
                 that group has only later rows. To recompute it, run `wellhead streams reset`, or \
                 drop the stored query with DELETE TOPIC and create it again",
                self.name
            );
        }
    }

    /// Whether it aggregates a table and must skip null keys.
    pub fn lacks_null_group(&self) -> bool {
        self.kind == StoreKind::TableAggregate && !self.null_group
    }
}

fn has_null_group(kind: StoreKind, plan: &Checked, at: usize) -> bool {
    matches!(kind, StoreKind::TableAggregate | StoreKind::Aggregate { window: None })
        && plan.rules(at) == Rules::Standard
}

/// An OVER window's functions, and the rows that a retraction finds by a hash of their values.
fn fixed_parts(plan: &Checked, at: usize, lineage: &[Lineage]) -> Vec<String> {
    let node = &plan.nodes[at];
    let text = |c: &Column| format!("{}::{}", c.origin, c.ty);
    let retracting = node.inputs.iter().filter(|input| !is_append_only(&plan.nodes, input.node));
    let hashed = retracting.flat_map(|input| lineage[input.node].columns.iter().map(text));
    match &node.kind {
        NodeKind::Plan(NodeOp::Over(over)) => {
            lineage[at].columns.iter().rev().take(over.columns.len()).map(text).collect()
        }
        NodeKind::Plan(NodeOp::Rank(_)) if plan.declared_input(at).located.is_none() => {
            hashed.collect()
        }
        NodeKind::Plan(NodeOp::ClockFilter(_)) => hashed.collect(),
        // The TTL decides which of the stored rows have matched.
        NodeKind::Plan(NodeOp::UnboundedJoin(join)) if node.shape == Kind::Table => {
            let mut parts: Vec<String> = hashed.collect();
            parts.extend(join.ttl_ms.filter(|_| !parts.is_empty()).map(|ms| format!("ttl {ms}")));
            parts
        }
        _ => Vec::new(),
    }
}

impl AggregateLayout {
    fn of(name: &str, a: &Agg, schema: &Schema, input: &Lineage) -> AggregateLayout {
        let argument = Argument::new(a, schema).expect("the plan is checked");
        AggregateLayout {
            name: name.to_owned(),
            function: a.function.clone(),
            origin: input.aggregated(a),
            argument: argument.as_ref().map(|arg| arg.value_type().clone()),
            sort_keys: argument.as_ref().map_or_default(Argument::key_types),
        }
    }

    pub(super) fn format(&self, kind: StoreKind) -> StateFormat<'_> {
        StateFormat {
            function: &self.function,
            argument: self.argument.as_ref(),
            sorted: !self.sort_keys.is_empty(),
            table: kind == StoreKind::TableAggregate,
        }
    }
}

pub(super) fn column_list(columns: &[Column]) -> String {
    let columns: Vec<String> = columns.iter().map(|c| format!("{} {}", c.name, c.ty)).collect();
    format!("({})", columns.join(", "))
}

impl fmt::Display for StoreLayout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} by {}", self.kind, column_list(&self.key))?;
        let rows = [&self.values, &self.right_values].into_iter().filter(|c| !c.is_empty());
        let aggregates = self.aggregates.iter().map(|a| {
            let argument = a.argument.as_ref().map_or_else(|| "*".to_owned(), Type::to_string);
            format!("{} = {}({argument})", a.name, a.function)
        });
        for (i, part) in rows.map(|c| column_list(c)).chain(aggregates).enumerate() {
            write!(f, "{} {part}", if i == 0 { ":" } else { "," })?;
        }
        Ok(())
    }
}

impl fmt::Display for StoreKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StoreKind::Table => f.write_str("table"),
            StoreKind::Aggregate { window: None } => f.write_str("aggregate"),
            StoreKind::Aggregate { window: Some(window) } => match window {
                Window::Tumbling { size_ms } => write!(f, "tumbling windows of {size_ms} ms"),
                Window::Hopping { size_ms, advance_ms } => {
                    write!(f, "hopping windows of {size_ms} ms every {advance_ms} ms")
                }
                Window::Sliding { size_ms } => write!(f, "sliding windows of {size_ms} ms"),
                Window::Session { gap_ms } => write!(f, "sessions with a gap of {gap_ms} ms"),
            },
            StoreKind::TableAggregate => f.write_str("table aggregate"),
            StoreKind::StreamJoin { before_ms, after_ms } => {
                write!(f, "stream join within -{before_ms}..{after_ms} ms")
            }
            StoreKind::TemporalJoin => f.write_str("stream-table join"),
            StoreKind::ForeignKeyLeft => f.write_str("foreign-key join rows"),
            StoreKind::ForeignKeyRight => f.write_str("foreign-key join subscriptions"),
            StoreKind::Relational { expires: true } => f.write_str("rows that expire"),
            StoreKind::Relational { expires: false } => f.write_str("rows without a TTL"),
            StoreKind::Processor => f.write_str("processor state"),
        }
    }
}
