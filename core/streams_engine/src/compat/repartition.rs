//! Reads the repartition records of earlier releases, which a stopped application may have left.
//!
//! Releases 0.1 and 0.2 have one row per record, without senders or markers. Releases 0.3 and 0.4
//! have today's header, and encode what follows it row by row.

use crate::chunk::{Chunk, Origin};
use crate::engine::chunk_codec::{take_op, take_origin};
use crate::engine::repartition::{ROWS_PER_RECORD, Repartition};
use crate::headers::SparseHeaders;
use crate::state::rows::{self, Layout, take_bytes};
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
}

/// Reads what follows the header in a record of release 0.3 or 0.4.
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

fn types_of(schema: &Schema) -> Vec<Type> {
    schema.fields().iter().map(|f| f.ty.clone()).collect()
}
