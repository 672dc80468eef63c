//! The columns of a stream or table in FROM or JOIN, with those of its records' metadata.

use super::scope::{Binding, Column, Scope, Step};
use super::{Relation, checked, output};
use crate::expr::{PSEUDO, col};
use crate::headers;
use crate::plan::{Kind, NodeId, NodeKind, NodeOp, Plan, TimeAttribute};
use wellhead_base::{Error, Result};

/// The metadata that a row loses in a store.
pub(super) const ORIGIN_COLUMNS: [&str; 3] = ["_topic", "_partition", "_offset"];

/// Adds the columns of `relation` to the scope, and copies the metadata that the query demands.
pub(super) fn enter(
    plan: &mut Plan,
    alias: &str,
    mut relation: Relation,
    scope: &mut Scope<'_>,
) -> Result<Relation> {
    let (first, schema) = (scope.columns.is_empty(), relation.schema.clone());
    let times = relation.time_fields(plan, TimeAttribute::Event)?;
    for (name, field) in relation.columns() {
        scope.columns.push(Column {
            time_lag_ms: times.contains(&field).then_some(0),
            binding: Binding::Field(field),
            ..Column::new(alias, &name)
        });
    }
    let has_origin = has_origin(plan, relation.node)?;
    let mut copies = Vec::new();
    let metadata = PSEUDO.iter().map(|(name, _)| *name).chain([headers::COLUMN]);
    for name in metadata.filter(|name| schema.index(name).is_none()) {
        let (column, of_origin) = (scope.columns.len(), ORIGIN_COLUMNS.contains(&name));
        scope.columns.push(Column {
            metadata: true,
            secondary: !first,
            time_lag_ms: (name == "_timestamp").then_some(0),
            ..Column::new(alias, name)
        });
        match scope.drop_or_keep(column, Step::Source, &schema) {
            Some(_) if relation.global => {
                return Err(Error::invalid_arg(format!(
                    "{name} is not supported for the global table {alias}: declare it as a TABLE"
                )));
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
        relation.node = plan.push(op, vec![relation.node]);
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
