//! Stream-table and stream-global-table joins (Kafka Streams' `KStreamKTableJoin`).
//!
//! The operator is stateless: the task or the engine owns the table. Only stream rows produce
//! results, which keep their timestamps. As in Kafka Streams, a row without a value is skipped, and
//! one without a key is emitted only by a left join.

use super::lookahead::{SharedLookahead, Version};
use super::sides::{self, NullableRows};
use crate::chunk::{Chunk, Op};
use crate::expr::Bound;
use crate::ops::{Cx, NO_VALUE, Operator, SkippedRows, TableCodec};
use crate::plan::{CheckedNode, How, Join, Rules};
use crate::types::Schema;
use arrow_array::ArrayRef;
use std::sync::Arc;
use wellhead_base::Result;

pub struct LookupJoin {
    schema: Arc<Schema>,
    how: How,
    rules: Rules,
    on: Option<Vec<Bound>>,
    right: TableCodec,
    table: usize,
    global: bool,
    lookahead: Option<SharedLookahead>,
}

impl LookupJoin {
    pub fn new(
        node: &CheckedNode,
        left: &CheckedNode,
        right: &CheckedNode,
        j: &Join,
        global: bool,
        rules: Rules,
    ) -> Result<LookupJoin> {
        let on = j.on.as_ref().filter(|_| global);
        let on = on
            .map(|on| on.iter().map(|e| Bound::new(e, &left.schema)).collect::<Result<Vec<_>>>())
            .transpose()?;
        Ok(LookupJoin {
            schema: node.schema.clone(),
            how: j.how,
            rules,
            on,
            right: TableCodec::new(&right.schema),
            table: node.inputs[1].node,
            global,
            lookahead: None,
        })
    }
}

impl Operator for LookupJoin {
    fn set_lookahead(&mut self, lookahead: &SharedLookahead) {
        self.lookahead = Some(lookahead.clone());
    }

    fn process_some(
        &mut self,
        port: usize,
        chunk: Chunk,
        bytes_max: usize,
        cx: &mut Cx<'_>,
    ) -> Result<usize> {
        let mut used = chunk.len();
        if port == 1 {
            return Ok(used);
        }
        let key: Vec<ArrayRef> = match &self.on {
            Some(on) => on.iter().map(|e| e.eval(&chunk)).collect::<Result<_>>()?,
            None => chunk.key_columns().to_vec(),
        };
        let keys = self.right.keys(&key, chunk.len());
        let table =
            if self.global { cx.globals.get(&self.table) } else { cx.tables.get(&self.table) };
        let nullable = key.iter().any(|column| column.null_count() > 0);
        let mut found = NullableRows::default();
        let mut kept: Vec<u32> = Vec::with_capacity(chunk.len());
        let (mut skipped, mut no_value) = (SkippedRows::default(), SkippedRows::default());
        let lookahead = self.lookahead.as_ref().map(|l| l.lock()).filter(|l| !l.is_empty());
        for i in 0..chunk.len() {
            if found.bytes() > bytes_max {
                used = i;
                break;
            }
            if chunk.op(i) == Op::Delete {
                no_value.add(i);
                continue;
            }
            let null = nullable && self.rules.never_matches(&key, i);
            let mut buffer = None;
            let row =
                sides::lookup(table.filter(|_| !null), keys.get(i), &mut buffer)?.map(|e| e.row);
            let version = match lookahead.as_ref().filter(|_| !null) {
                Some(lookahead) => lookahead.find(keys.get(i), (&chunk, i), row.is_some())?,
                None => Version::Applied,
            };
            let row = match &version {
                Version::Applied => row,
                Version::Deleted => None,
                Version::Row(row) => Some(&row[..]),
            };
            if self.how.emits(true, row.is_some()) {
                found.push(row);
                kept.push(i as u32);
            } else if null {
                skipped.add(i);
            }
        }
        let right = self.right.decode_values(found.iter())?;
        cx.skip(&chunk, no_value, NO_VALUE);
        cx.skip_null_keys(&chunk, skipped);
        let rows = if kept.len() == chunk.len() { chunk } else { chunk.take(&kept)? };
        let mut columns = rows.columns.clone();
        columns.extend(right);
        sides::mark_sides(&self.schema, &mut columns, |i| [true, found.has(i)]);
        cx.emit(rows.replace(self.schema.clone(), columns));
        Ok(used)
    }
}
