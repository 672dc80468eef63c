//! Converts between chunks and the bytes on which the relational operators work.

use super::entries::StoredRow;
use crate::chunk::{Chunk, Op};
use crate::expr::{Bound, call};
use crate::headers::SparseHeaders;
use crate::ops::{BATCH_ROWS, TableCodec};
use crate::plan::OrderBy;
use crate::state::rows::{self, Layout, Rows};
use crate::state::sorted::SortedStore;
use crate::types::{Schema, Type};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::limits::check_result;

/// The size at which a batch of wide rows ends before `BATCH_ROWS`.
pub(super) const BATCH_BYTES: usize = 1 << 20;

/// Encodes an ORDER BY so that byte order is row order, and no key is a prefix of another.
pub(super) struct SortKeys(Vec<(Bound, OrderBy)>);

impl SortKeys {
    pub fn new(order: &[OrderBy], input: &Schema) -> Result<SortKeys> {
        let bind = |key: &OrderBy| {
            let expr = match key.expr.ty(input)? {
                Type::Json => call("json_sort_key", [key.expr.clone()]),
                _ => key.expr.clone(),
            };
            Ok((Bound::new(&expr, input)?, key.clone()))
        };
        order.iter().map(bind).collect::<Result<_>>().map(SortKeys)
    }

    pub fn encode(&self, chunk: &Chunk) -> Result<Rows> {
        let mut columns = vec![Rows::default(); self.0.len()];
        let mut bytes = 0;
        for ((expr, _), out) in self.0.iter().zip(&mut columns) {
            let types = std::slice::from_ref(expr.ty());
            rows::encode(types, &[expr.eval(chunk)?], chunk.len(), Layout::Ordered, out);
            bytes += out.bytes.len();
            check_result("ORDER BY", bytes)?;
        }
        let mut out = Rows::default();
        for row in 0..chunk.len() {
            for ((_, key), column) in self.0.iter().zip(&columns) {
                let (bytes, flip) = (column.get(row), if key.descending { 0xff } else { 0 });
                out.bytes.push(bytes[0] ^ u8::from(!key.nulls_first));
                out.bytes.extend(bytes[1..].iter().map(|byte| byte ^ flip));
            }
            out.push(&[]);
        }
        Ok(out)
    }
}

/// Collects encoded rows. Encoded columns can be concatenated, so a row is given in parts.
#[derive(Default)]
pub(super) struct ChunkBuilder {
    keys: Rows,
    values: Rows,
    times: Vec<i64>,
    ops: Vec<Op>,
    headers: SparseHeaders,
    header_bytes: usize,
}

impl ChunkBuilder {
    pub fn len(&self) -> usize {
        self.times.len()
    }

    pub fn bytes(&self) -> usize {
        self.keys.bytes.len() + self.values.bytes.len() + self.header_bytes + 32 * self.len()
    }

    pub fn is_full(&self, store: &SortedStore) -> bool {
        self.len() >= BATCH_ROWS || self.bytes() >= BATCH_BYTES.min(store.step_bytes())
    }

    /// Appends `row`, with the columns `more` after its values.
    pub fn push(&mut self, op: Op, key: &[&[u8]], row: StoredRow<'_>, more: &[&[u8]]) {
        key.iter().for_each(|part| self.keys.bytes.extend_from_slice(part));
        self.keys.push(&[]);
        self.values.bytes.extend_from_slice(row.values);
        more.iter().for_each(|part| self.values.bytes.extend_from_slice(part));
        self.values.push(&[]);
        self.headers.encode_header(self.times.len(), Some(row.headers));
        self.header_bytes += row.headers.len();
        self.times.push(row.time);
        self.ops.push(op);
    }

    /// Returns the rows, if there are any, and starts again.
    pub fn take(&mut self, schema: &Arc<Schema>) -> Result<Option<Chunk>> {
        (self.len() > 0).then(|| std::mem::take(self).finish(schema)).transpose()
    }

    pub fn finish(self, schema: &Arc<Schema>) -> Result<Chunk> {
        let codec = TableCodec::new(schema);
        let mut columns = codec.decode_keys(self.keys.iter().map(Some))?;
        columns.extend(codec.decode_values(self.values.iter().map(Some))?);
        let headers = self.headers.finish(self.len());
        let chunk = Chunk::new(schema.clone(), columns, self.times);
        Ok(chunk.with_ops(Some(self.ops.into())).with_headers(headers))
    }
}
