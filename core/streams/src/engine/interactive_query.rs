//! Interactive queries on the tables of a task.
//!
//! Materialized tables and aggregates are read directly. Filters, projections and joins are
//! evaluated on demand from their inputs' state. Queries run on the engine's thread between two
//! chunks, so each result is a consistent snapshot.

use super::ExecutionPlan;
use super::task::Task;
use crate::chunk::Chunk;
use crate::keys::{KeyRange, Smallest};
use crate::ops::{self, Cx, Readers, TableCodec};
use crate::plan::{How, Kind, NodeKind, NodeOp};
use crate::state::TableStore;
use crate::types::Schema;
use arrow_array::BooleanArray;
use std::collections::HashMap;
use std::sync::Arc;
use wellhead_base::Result;

/// The selected rows of a materialized table, sorted by key.
pub(super) fn query_table(
    schema: &Arc<Schema>,
    table: &TableStore,
    keys: &KeyRange,
) -> Result<Chunk> {
    let codec = TableCodec::new(schema);
    let mut smallest = Smallest::new(keys);
    match keys.prefix(schema.key_len()) {
        Some(key) => table.get(key).into_iter().for_each(|e| smallest.offer(key, (e.row, e.time))),
        None => table.iter().for_each(|(k, e)| smallest.offer(k, (e.row, e.time))),
    }
    let found = smallest.sorted();
    let mut columns = codec.decode_keys(found.iter().map(|(k, _)| Some(k.as_slice())))?;
    columns.extend(codec.decode_values(found.iter().map(|(_, (row, _))| Some(*row)))?);
    Ok(Chunk::new(schema.clone(), columns, found.iter().map(|(_, (_, t))| *t).collect::<Vec<_>>()))
}

impl Task {
    /// The selected rows of a table, sorted by key. None if the table is not queryable.
    pub(super) fn find(
        &mut self,
        shared: &Arc<ExecutionPlan>,
        globals: &HashMap<usize, TableStore>,
        at: usize,
        keys: &KeyRange,
    ) -> Result<Option<Chunk>> {
        let n = &shared.plan.nodes[at];
        if n.shape == Kind::Stream {
            return Ok(None);
        }
        let input = |i: usize| n.inputs[i].node;
        match &n.kind {
            NodeKind::Materialize => Ok(Some(query_table(
                &n.schema,
                self.tables.get(&at).unwrap_or(&TableStore::default()),
                keys,
            )?)),
            NodeKind::Plan(NodeOp::Aggregate(_) | NodeOp::Rank(_) | NodeOp::UnboundedJoin(_)) => {
                self.operators.get(&at).map_or(Ok(None), |o| o.find(keys))
            }
            // A SelectKey that keeps the partitioning has the same key values as its input.
            NodeKind::Plan(NodeOp::SelectKey { .. }) if n.located.is_none() => Ok(None),
            NodeKind::Plan(
                NodeOp::Filter { .. } | NodeOp::Select { .. } | NodeOp::SelectKey { .. },
            ) => {
                let all = keys.without_limit();
                let Some(rows) = self.find(
                    shared,
                    globals,
                    input(0),
                    if matches!(n.kind, NodeKind::Plan(NodeOp::Select { .. })) {
                        keys
                    } else {
                        &all
                    },
                )?
                else {
                    return Ok(None);
                };
                let output = self.evaluate(shared, globals, at, 0, rows)?;
                Ok(Some(keys.cut(&output.unwrap_or_else(|| Chunk::empty(&n.schema)))?))
            }
            // Rows go through as they are.
            NodeKind::Plan(NodeOp::Foreach { .. }) => self.find(shared, globals, input(0), keys),
            NodeKind::Plan(NodeOp::Join(j)) => {
                let all = keys.without_limit();
                let Some(left) = self.find(shared, globals, input(0), &all)? else {
                    return Ok(None);
                };
                let mut parts: Vec<Chunk> =
                    self.evaluate(shared, globals, at, 0, left)?.into_iter().collect();
                if j.how == How::Outer {
                    // Add the unmatched right rows. The matched ones were produced from the left
                    // side.
                    let Some(right) = self.find(shared, globals, input(1), &all)? else {
                        return Ok(None);
                    };
                    let codec = TableCodec::new(&shared.plan.nodes[input(1)].schema);
                    let known = codec.keys(right.key_columns(), right.len());
                    let other = self.tables.get(&input(0));
                    let unmatched: Vec<u32> = (0..right.len())
                        .filter(|i| other.is_none_or(|t| t.get(known.get(*i)).is_none()))
                        .map(|i| i as u32)
                        .collect();
                    parts.extend(self.evaluate(shared, globals, at, 1, right.take(&unmatched)?)?);
                }
                Ok(Some(
                    keys.cut(&Chunk::concat(&parts)?.unwrap_or_else(|| Chunk::empty(&n.schema)))?,
                ))
            }
            NodeKind::ForeignResolve { left, .. } => {
                let Some(table) = self.tables.get(left) else {
                    return Ok(Some(Chunk::empty(&n.schema)));
                };
                let all = keys.without_limit();
                let found = self.operators.get(&at).map_or(Ok(None), |o| o.find_in(table, &all))?;
                found.map(|c| keys.cut(&c)).transpose()
            }
            _ => Ok(None),
        }
    }

    /// Runs table rows through a fresh instance of an operator, without changing any state.
    fn evaluate(
        &mut self,
        shared: &Arc<ExecutionPlan>,
        globals: &HashMap<usize, TableStore>,
        at: usize,
        port: usize,
        rows: Chunk,
    ) -> Result<Option<Chunk>> {
        if rows.is_empty() {
            return Ok(None);
        }
        let mut op =
            ops::build_operator(at, shared.plan.as_ref(), &shared.functions, Readers::default())?;
        let (mut counters, mut dropped) = Default::default();
        let at = (&*shared.plan, at);
        let mut cx = Cx {
            tables: &mut self.tables,
            globals,
            out: Vec::new(),
            counters: &mut counters,
            told: &mut dropped,
            at,
        };
        op.process(port, rows, &mut cx)?;
        let mut output = Vec::new();
        for (_, c) in cx.out.into_iter().filter(|(port, _)| *port == 0) {
            // Drop the retractions that a join emits when the other side has a row.
            let holds: BooleanArray = (0..c.len()).map(|i| Some(c.op(i).adds())).collect();
            output.push(c.filter(&holds)?.with_ops(None));
        }
        Chunk::concat(&output)
    }
}
