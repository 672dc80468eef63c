//! The repartition records of earlier releases. They are always read, and are written while a
//! member of the group runs such a release.
//!
//! Releases 0.1 and 0.2 have one row per record, without senders or markers. Releases 0.3 and 0.4
//! have today's header, and encode what follows it row by row.

use crate::chunk::{Chunk, Op, Origin};
use crate::engine::chunk_codec::{put_origin, take_op, take_origin};
use crate::engine::repartition::{
    RECORD_BYTES, ROWS_PER_RECORD, Repartition, RepartitionHeader, UPDATE_BYTES_MAX, end_record,
};
use crate::engine::{OutputBatch, Outputs};
use crate::headers::SparseHeaders;
use crate::state::rows::{self, Layout, Rows, put_bytes, take_bytes};
use crate::types::{Schema, Type};
use std::sync::Arc;
use wellhead_base::Result;

/// The first byte of a record's value.
const LEGACY_ROW: u8 = 1;
pub const ROWS: u8 = 2;
/// The sender of rows that release 0.1 or 0.2 wrote.
pub const LEGACY_SENDER: i32 = -1;

pub fn is_legacy(value: Option<&[u8]>) -> bool {
    value.is_some_and(|value| value.first() == Some(&LEGACY_ROW))
}

impl Repartition {
    pub fn write_legacy(&self, partition: i32, part: &Chunk, outputs: &mut Outputs) -> Result<()> {
        let mut batch = OutputBatch::new(&self.topic, partition);
        batch.keys = self.keys(part)?;
        batch.null_keys = vec![self.key_columns == 0; part.len()];
        for (i, row) in encode_rows(part).iter().enumerate() {
            batch.values.bytes.extend([LEGACY_ROW, part.op(i) as u8]);
            batch.values.push(row);
        }
        batch.null_values = vec![false; part.len()];
        batch.times = part.times.to_vec();
        batch.headers.clone_from(&part.headers);
        outputs.push(batch);
        Ok(())
    }

    pub fn read_legacy(&self, values: &[Option<&[u8]>], times: &[i64]) -> Result<Chunk> {
        let (mut ops, mut bodies) = (Vec::new(), Vec::new());
        for value in values {
            let mut body = value.and_then(|v| v.get(1..)).unwrap_or_default();
            ops.push(take_op(&mut body)?);
            bodies.push(Some(body));
        }
        let columns = rows::decode(&types_of(&self.schema), bodies, Layout::Plain)?;
        Ok(Chunk::new(self.schema.clone(), columns, times.to_vec()).with_ops(Some(ops.into())))
    }

    /// `Repartition::write` for release 0.3 or 0.4.
    pub fn write_rows(
        &self,
        header: &RepartitionHeader,
        partition: i32,
        part: &Chunk,
        outputs: &mut Outputs,
    ) {
        let mut batch = OutputBatch::new(&self.topic, partition);
        let plain = encode_rows(part);
        let size = |i: usize| plain.get(i).len() + part.headers_of(i).map_or(0, <[u8]>::len);
        let mut row = 0;
        while row < part.len() {
            let out = &mut batch.values.bytes;
            let (first, start) = (row, out.len());
            header.write(ROWS, out);
            put_origin(out, part);
            while row < part.len() {
                let (rows_max, bytes_max) = match part.op(row) {
                    Op::After => (ROWS_PER_RECORD, UPDATE_BYTES_MAX),
                    _ => (ROWS_PER_RECORD - 1, RECORD_BYTES),
                };
                let full = row - first >= rows_max || out.len() - start + size(row) > bytes_max;
                if full && row > first {
                    break;
                }
                put_row(out, part, row, plain.get(row));
                row += 1;
            }
            end_record(&mut batch, header.read_at / 1000);
        }
        outputs.push(batch);
    }
}

/// Reads what follows the header in a record of `write_rows`.
pub fn read_rows(schema: &Arc<Schema>, mut bytes: &[u8]) -> Result<Chunk> {
    let from = &mut bytes;
    let origin = take_origin(from)?;
    let (mut ops, mut times, mut offsets, mut bodies) = (vec![], vec![], vec![], vec![]);
    let mut headers = SparseHeaders::default();
    while !from.is_empty() {
        ops.push(take_op(from)?);
        times.push(rows::take_i64(from)?);
        offsets.push(rows::take_i64(from)?);
        headers.encode_header(bodies.len(), Some(take_bytes(from)?));
        bodies.push(Some(take_bytes(from)?));
    }
    if !(1..=ROWS_PER_RECORD).contains(&ops.len()) {
        return Err(rows::corrupt_row());
    }
    if offsets[0] < 0 {
        offsets = Vec::new();
    }

    let columns = rows::decode(&types_of(schema), bodies, Layout::Plain)?;
    let mut chunk = Chunk::new(schema.clone(), columns, times)
        .with_headers(headers.finish(ops.len()))
        .with_ops(Some(ops.into()));
    chunk.origin = origin.map(|origin| Arc::new(Origin { offsets: offsets.into(), ..origin }));
    Ok(chunk)
}

fn put_row(out: &mut Vec<u8>, chunk: &Chunk, row: usize, body: &[u8]) {
    let offset = chunk.origin.as_ref().and_then(|o| o.offsets.get(row)).unwrap_or(&-1);
    out.push(chunk.op(row) as u8);
    out.extend_from_slice([chunk.times[row], *offset].map(i64::to_be_bytes).as_flattened());
    put_bytes(out, chunk.headers_of(row).unwrap_or_default());
    put_bytes(out, body);
}

fn types_of(schema: &Schema) -> Vec<Type> {
    schema.fields().iter().map(|f| f.ty.clone()).collect()
}

fn encode_rows(chunk: &Chunk) -> Rows {
    let mut plain = Rows::default();
    rows::encode(&types_of(&chunk.schema), &chunk.columns, chunk.len(), Layout::Plain, &mut plain);
    plain
}
