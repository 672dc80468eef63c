//! The columns of a stream or table in FROM or JOIN, with those of its records' metadata.

use super::relation::checked;
use super::scope::{Binding, Scope, Step};
use super::{Relation, output};
use crate::expr::col;
use crate::plan::{Kind, NodeId, NodeKind, NodeOp, Plan, TimeAttribute};
use wellhead_base::{Error, Result, SqlState};
use wellhead_sql::plan::FromItem;

/// The metadata that a row loses in a store.
pub(super) const ORIGIN_COLUMNS: [&str; 3] = ["_topic", "_partition", "_offset"];

/// Adds the columns of `relation` to the scope, and copies the metadata that the query demands.
pub(super) fn enter(
    plan: &mut Plan,
    item: &FromItem,
    mut relation: Relation,
    scope: &mut Scope<'_>,
) -> Result<Relation> {
    let (first, schema) = (scope.columns.is_empty(), relation.schema.clone());
    let times = relation.time_fields(plan, TimeAttribute::Event)?;
    let alias = &item.qualifier;
    let ids = item.columns.iter().chain(item.window.iter().flat_map(|window| &window.bounds));
    for (id, field) in ids.zip(&relation.outputs) {
        if let Some(field) = field {
            scope.add(*id, alias, field).time_lag_ms = times.contains(field).then_some(0);
        }
    }

    let has_origin = has_origin(plan, relation.node)?;
    let mut copies = Vec::new();
    for &(name, id) in &item.metadata {
        let (column, of_origin) = (scope.columns.len(), ORIGIN_COLUMNS.contains(&name));
        let added = scope.add(id, alias, name);
        (added.metadata, added.time_lag_ms) = (true, (name == "_timestamp").then_some(0));
        match scope.drop_or_keep(column, Step::Source, &schema) {
            Some(_) if relation.global => {
                return Err(Error::sql(
                    SqlState::FeatureNotSupported,
                    format!(
                        "{name} is not supported for the global table {alias}: declare it as a TABLE"
                    ),
                ));
            }
            Some(_) if of_origin && !has_origin => {
                return Err(Error::invalid_arg(format!(
                    "{alias} has no {name}, because the program computes its rows: select {name} \
                     with an alias in the query that reads the topic"
                )));
            }
            Some(field) => copies.push((field, col(name))),
            None if first && of_origin && has_origin && !relation.table => {
                scope.columns[column].binding = Binding::Field(name.to_owned());
            }
            None => {}
        }
    }
    if copies.is_empty() {
        return Ok(relation);
    }

    let copy = NodeOp::Select { columns: copies, keep: true };
    // A table must store the copies, so that an update retracts the old row with its old offset.
    let ops =
        if relation.table { vec![NodeOp::ToStream, copy, NodeOp::ToTable] } else { vec![copy] };
    for op in ops {
        relation.node = plan.push_standard(op, vec![relation.node]);
    }
    relation.schema = output(plan, relation.node)?.0;
    Ok(relation)
}

/// Whether a node's rows still have the topic, partition and offset of their records.
pub(super) fn has_origin(plan: &Plan, node: NodeId) -> Result<bool> {
    let (checked, at) = checked(plan, node)?;
    let mut node = &checked.nodes[at];
    while let Some(input) = node.inputs.first() {
        match &node.kind {
            // A lookup passes the stream's rows through.
            NodeKind::Plan(NodeOp::Join(_))
                if node.shape == Kind::Stream && node.store.is_none() => {}
            NodeKind::Plan(
                NodeOp::Join(_)
                | NodeOp::Aggregate(_)
                | NodeOp::UnboundedJoin(_)
                | NodeOp::ClockFilter(_)
                | NodeOp::Rank(_)
                | NodeOp::Over(_),
            )
            | NodeKind::ForeignResolve { .. } => return Ok(false),
            // Late rows bypass the operator that rejected them.
            NodeKind::Plan(NodeOp::Late) => return Ok(true),
            _ => {}
        }
        node = &checked.nodes[input.node];
    }
    Ok(true)
}
