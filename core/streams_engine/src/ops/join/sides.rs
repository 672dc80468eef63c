//! Shared parts of all joins: inner, left and outer semantics, and output builders.

use crate::chunk::kernel;
use crate::ops::TableCodec;
use crate::plan::CheckedNode;
use crate::state::rows::{self, Rows};
use crate::state::table::{Entry, TableStore};
use crate::types::Schema;
use arrow_array::{ArrayRef, BooleanArray, UInt32Array};
use std::sync::Arc;
use wellhead_base::Result;

/// The rows at `at`, and rows of nulls where there is none.
pub(crate) fn take_nullable(columns: &[ArrayRef], at: &[Option<u32>]) -> Result<Vec<ArrayRef>> {
    let index: UInt32Array = at.iter().copied().collect();
    columns.iter().map(|c| arrow_select::take::take(c, &index, None).map_err(kernel)).collect()
}

/// Appends the columns `plan::HAS_SIDE` if the join's schema has them. `has` says of a row whether
/// it has a left side and a right side.
pub(crate) fn mark_sides(
    schema: &Schema,
    columns: &mut Vec<ArrayRef>,
    has: impl Fn(usize) -> [bool; 2],
) {
    if columns.len() < schema.len() {
        let rows = columns.first().map_or(0, |c| c.len());
        for side in 0..2 {
            let present: Vec<bool> = (0..rows).map(|row| has(row)[side]).collect();
            columns.push(Arc::new(BooleanArray::from(present)));
        }
    }
}

/// Encoded rows that may be null.
#[derive(Default)]
pub(crate) struct NullableRows {
    bytes: Rows,
    valid: Vec<bool>,
}
impl NullableRows {
    /// Returns the new row's index.
    pub fn push(&mut self, row: Option<&[u8]>) -> usize {
        self.bytes.push(row.unwrap_or_default());
        self.valid.push(row.is_some());
        self.valid.len() - 1
    }
    pub fn has(&self, row: usize) -> bool {
        self.valid[row]
    }
    pub fn bytes(&self) -> usize {
        self.bytes.bytes.len()
    }
    pub fn len(&self) -> usize {
        self.valid.len()
    }
    pub fn is_empty(&self) -> bool {
        self.valid.is_empty()
    }
    pub fn iter(&self) -> impl Iterator<Item = Option<&[u8]>> {
        self.valid.iter().enumerate().map(|(i, s)| s.then(|| self.bytes.get(i)))
    }
}

/// Builds one side of a join's output from rows of the current chunk, `(0, row)`, and stored rows,
/// `(1, index in stored)`.
#[derive(Default)]
pub(crate) struct SideBuilder {
    pub stored: NullableRows,
    pub picks: Vec<(usize, usize)>,
}
impl SideBuilder {
    pub fn has(&self, row: usize) -> bool {
        let (source, at) = self.picks[row];
        source == 0 || self.stored.has(at)
    }
    pub fn row(&mut self, row: usize) {
        self.picks.push((0, row));
    }
    pub fn stored(&mut self, bytes: Option<&[u8]>) {
        let at = self.stored.push(bytes);
        self.picks.push((1, at));
    }
    /// Builds the columns. `chunk` is the current chunk's columns; `decode` decodes stored rows.
    pub fn columns(
        &self,
        chunk: &[ArrayRef],
        decode: impl FnOnce(&NullableRows) -> Result<Vec<ArrayRef>>,
    ) -> Result<Vec<ArrayRef>> {
        if self.stored.is_empty() {
            let at: Vec<Option<u32>> = self.picks.iter().map(|(_, i)| Some(*i as u32)).collect();
            return take_nullable(chunk, &at);
        }
        let stored = decode(&self.stored)?;
        if self.stored.len() == self.picks.len() {
            return Ok(stored);
        }
        chunk.iter().zip(&stored).map(|(c, s)| rows::interleave(&[c, s], &self.picks)).collect()
    }
}

/// The codecs of the left and right side.
pub(crate) fn codecs(left: &CheckedNode, right: &CheckedNode) -> [TableCodec; 2] {
    [TableCodec::new(&left.schema), TableCodec::new(&right.schema)]
}

/// Looks a key up in a table that may not exist yet. See `TableStore::lookup`.
#[inline]
pub(crate) fn lookup<'a>(
    table: Option<&'a TableStore>,
    key: &[u8],
    buffer: &'a mut Option<Vec<u8>>,
) -> Result<Option<Entry<'a>>> {
    table.map_or(Ok(None), |table| table.lookup(key, buffer))
}
