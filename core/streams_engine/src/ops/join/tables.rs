//! The table-table join by primary key: inner, left and outer (Kafka Streams' `KTableKTable*Join`).
//!
//! The task owns both tables. Each change is joined with the other side's current row, and the
//! result has the later of the two timestamps. Nothing is emitted if there is no result before or
//! after.

use super::sides::{self, NullableRows};
use crate::chunk::{Chunk, Op};
use crate::ops::{Cx, Operator, SkippedRows, TableCodec};
use crate::plan::{Checked, CheckedNode, How, NodeKind, NodeOp, Rules};
use crate::types::Schema;
use arrow_array::ArrayRef;
use std::sync::Arc;
use wellhead_base::Result;

/// The result has one row per key, so it cannot keep both unmatched rows.
const MERGED_NULL_KEY: &str = "both tables of a FULL JOIN have its key, which contains a null, so \
                               their rows were merged: add `AND key IS NOT NULL` to ON";

pub struct TableTableJoin {
    schema: Arc<Schema>,
    how: How,
    rules: Rules,
    codecs: [TableCodec; 2],
    tables: [usize; 2],
}

impl TableTableJoin {
    pub fn new(
        node: &CheckedNode,
        left: &CheckedNode,
        right: &CheckedNode,
        how: How,
        rules: Rules,
    ) -> TableTableJoin {
        let tables = [node.inputs[0].node, node.inputs[1].node];
        TableTableJoin {
            schema: node.schema.clone(),
            how,
            rules,
            codecs: sides::codecs(left, right),
            tables,
        }
    }
}

/// Whether a table's rows are identified by their key downstream. An aggregate retracts by value.
fn needs_unique_key(plan: &Checked, table: usize) -> bool {
    let reads = |at: &usize| plan.nodes[*at].inputs.iter().any(|edge| edge.node == table);
    let mut readers = (table..plan.nodes.len()).filter(reads).peekable();
    readers.peek().is_none()
        || readers.any(|at| match plan.nodes[at].kind {
            NodeKind::Plan(NodeOp::Aggregate(_)) => false,
            NodeKind::Plan(
                NodeOp::Filter { .. } | NodeOp::Select { .. } | NodeOp::SelectKey { .. },
            )
            | NodeKind::Move { .. } => needs_unique_key(plan, at),
            _ => true,
        })
}

/// The chunk's changes: the row with the old value and the row with the new one.
pub(crate) fn changes(chunk: &Chunk) -> impl Iterator<Item = (Option<u32>, Option<u32>)> {
    let mut at = 0;
    std::iter::from_fn(move || {
        if at >= chunk.len() {
            return None;
        }
        let i = at as u32;
        at += 1;
        Some(match chunk.op(i as usize) {
            Op::Insert | Op::After => (None, Some(i)),
            Op::Before if at < chunk.len() && chunk.op(at) == Op::After => {
                at += 1;
                (Some(i), Some(i + 1))
            }
            Op::Delete | Op::Before => (Some(i), None),
        })
    })
}

impl Operator for TableTableJoin {
    fn process_some(
        &mut self,
        port: usize,
        chunk: Chunk,
        bytes_max: usize,
        cx: &mut Cx<'_>,
    ) -> Result<usize> {
        let keys = self.codecs[port].keys(chunk.key_columns(), chunk.len());
        let table = cx.tables.get(&self.tables[1 - port]);
        let mut others = NullableRows::default();
        // Per result: a row of the chunk for the key, one for this side's value, the other side's
        // row, and what kind of change it is.
        let (mut key, mut this, mut other, mut ops, mut times) =
            (Vec::new(), Vec::new(), Vec::new(), Vec::new(), Vec::new());
        let (mut used, mut merged) = (0, SkippedRows::default());

        for (old, new) in changes(&chunk) {
            if others.bytes() > bytes_max {
                break;
            }
            let at = new.or(old).expect("a change has a row") as usize;
            used = at + 1;
            let mut buffer = None;
            let mut entry = sides::lookup(table, keys.get(at), &mut buffer)?;
            if entry.is_some() && self.rules.never_matches(chunk.key_columns(), at) {
                if self.how == How::Outer && needs_unique_key(cx.at.0, cx.at.1) {
                    merged.add(at);
                } else {
                    entry = None;
                }
            }

            let emits = |row: Option<u32>| {
                let (this, that) = (row.is_some(), entry.is_some());
                if port == 0 { self.how.emits(this, that) } else { self.how.emits(that, this) }
            };
            let kinds: &[(Op, Option<u32>)] = match (emits(old), emits(new)) {
                (false, false) => continue,
                (false, true) => &[(Op::Insert, new)],
                (true, false) => &[(Op::Delete, old)],
                (true, true) => &[(Op::Before, old), (Op::After, new)],
            };
            let found = others.push(entry.map(|e| e.row)) as u32;
            let time = entry.map_or(chunk.times[at], |e| e.time.max(chunk.times[at]));
            for (op, row) in kinds {
                key.push(Some(at as u32));
                this.push(*row);
                other.push(Some(found));
                ops.push(*op);
                times.push(time);
            }
        }

        cx.skip(&chunk, merged, MERGED_NULL_KEY);
        let mut columns: Vec<ArrayRef> = sides::take_nullable(chunk.key_columns(), &key)?;
        let here = sides::take_nullable(chunk.value_columns(), &this)?;
        let there =
            sides::take_nullable(&self.codecs[1 - port].decode_values(others.iter())?, &other)?;
        let (left, right) = if port == 0 { (here, there) } else { (there, here) };
        columns.extend(left);
        columns.extend(right);
        sides::mark_sides(&self.schema, &mut columns, |i| {
            let has = [this[i].is_some(), other[i].is_some_and(|at| others.has(at as usize))];
            [has[port], has[1 - port]]
        });

        let headers = chunk
            .headers
            .as_ref()
            .and_then(|h| h.take(key.iter().map(|at| at.map(|at| at as usize))));
        cx.emit(
            Chunk::new(self.schema.clone(), columns, times)
                .with_ops(Some(ops.into()))
                .with_headers(headers),
        );
        Ok(used)
    }
}
