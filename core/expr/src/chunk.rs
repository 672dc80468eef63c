//! A batch of rows as Arrow columns, with each row's event time and change type.
//!
//! Columns are reference-counted, so a clone is cheap. Invariants: all columns, `times` and `ops`
//! have the same length, and each column has the type that the schema declares.

use crate::headers::Headers;
use crate::types::Schema;
use arrow_array::{
    Array, ArrayRef, BooleanArray, Int64Array, RecordBatch, RecordBatchOptions, UInt32Array,
    new_null_array,
};
use arrow_buffer::ScalarBuffer;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};

/// A row's change type, like Flink's `RowKind`.
///
/// A stream has `Insert` rows, and `Delete` rows with null value columns for tombstones. A table's
/// changelog has `Insert` for a new key, `Delete` with the old row, and an adjacent pair of
/// `Before` and `After` for an update.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Op {
    Insert,
    Delete,
    Before,
    After,
}
impl Op {
    /// Whether the row is added, as opposed to retracted.
    #[inline]
    pub fn adds(self) -> bool {
        matches!(self, Op::Insert | Op::After)
    }
}

/// The source of a chunk's rows, for dead letters and for `_topic`, `_partition` and `_offset`.
#[derive(Clone, Debug)]
pub struct Origin {
    pub topic: Arc<str>,
    pub partition: i32,
    /// One per row, or empty if the rows no longer correspond to records.
    pub offsets: ScalarBuffer<i64>,
}

/// A batch of rows in columnar form.
#[derive(Clone, Debug)]
pub struct Chunk {
    pub schema: Arc<Schema>,
    pub columns: Vec<ArrayRef>,
    /// Event time of each row, milliseconds since the Unix epoch.
    pub times: ScalarBuffer<i64>,
    /// None: every row is an `Insert`.
    pub ops: Option<Arc<[Op]>>,
    pub origin: Option<Arc<Origin>>,
    /// None: no row has headers.
    pub headers: Option<Headers>,
}

/// Converts an Arrow kernel's error. Operators check types first, so it indicates a bug or
/// exhausted memory.
pub fn kernel(e: arrow_schema::ArrowError) -> Error {
    Error::new(Code::FAIL, format!("a column operation failed: {e}"))
}

impl Chunk {
    pub fn new(
        schema: Arc<Schema>,
        columns: Vec<ArrayRef>,
        times: impl Into<ScalarBuffer<i64>>,
    ) -> Chunk {
        let c =
            Chunk { schema, columns, times: times.into(), ops: None, origin: None, headers: None };
        c.check();
        c
    }
    pub fn with_ops(mut self, ops: Option<Arc<[Op]>>) -> Chunk {
        // Operators have a fast path for insert-only chunks.
        self.ops = ops.filter(|o| o.iter().any(|x| *x != Op::Insert));
        self.check();
        self
    }
    pub fn with_headers(mut self, headers: Option<Headers>) -> Chunk {
        debug_assert!(
            headers.as_ref().is_none_or(|h| h.len() == self.len()),
            "headers for each row"
        );
        self.headers = headers;
        self
    }
    /// A row's headers in their state store encoding.
    #[doc(hidden)]
    #[inline]
    pub fn headers_of(&self, row: usize) -> Option<&[u8]> {
        self.headers.as_ref()?.bytes(row)
    }
    fn check(&self) {
        debug_assert_eq!(
            self.columns.len(),
            self.schema.len(),
            "a column for each field of {}",
            self.schema
        );
        for (c, f) in self.columns.iter().zip(self.schema.fields()) {
            debug_assert_eq!(
                c.len(),
                self.times.len(),
                "column {} is as long as the chunk",
                f.name
            );
            debug_assert_eq!(*c.data_type(), f.ty.arrow(), "column {} has its type", f.name);
        }
        debug_assert!(self.ops.as_ref().is_none_or(|o| o.len() == self.times.len()));
    }
    #[inline]
    pub fn len(&self) -> usize {
        self.times.len()
    }
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.times.is_empty()
    }
    #[inline]
    pub fn op(&self, row: usize) -> Op {
        self.ops.as_ref().map_or(Op::Insert, |o| o[row])
    }
    pub fn column(&self, name: &str) -> Result<&ArrayRef> {
        Ok(&self.columns[self.schema.find(name)?])
    }
    #[inline]
    pub fn key_columns(&self) -> &[ArrayRef] {
        &self.columns[..self.schema.key_len()]
    }
    #[inline]
    pub fn value_columns(&self) -> &[ArrayRef] {
        &self.columns[self.schema.key_len()..]
    }
    /// Replaces the columns and keeps the per-row metadata.
    pub fn replace(&self, schema: Arc<Schema>, columns: Vec<ArrayRef>) -> Chunk {
        let (ops, origin, headers) = (self.ops.clone(), self.origin.clone(), self.headers.clone());
        let c = Chunk { schema, columns, times: self.times.clone(), ops, origin, headers };
        c.check();
        c
    }
    /// The rows for which `keep` is true; null counts as false.
    pub fn filter(&self, keep: &BooleanArray) -> Result<Chunk> {
        let picked = keep.true_count();
        if picked == self.len() {
            return Ok(self.clone());
        }
        let p = arrow_select::filter::FilterBuilder::new(keep).optimize().build();
        let columns =
            self.columns.iter().map(|c| p.filter(c).map_err(kernel)).collect::<Result<Vec<_>>>()?;
        let chosen = keep.nulls().map(|valid| valid.inner() & keep.values());
        let mut rows = Vec::with_capacity(picked);
        rows.extend(chosen.as_ref().unwrap_or(keep.values()).set_indices_u32());
        Ok(self.rebuilt(columns, &rows))
    }
    /// Selects rows by index. An index may repeat.
    pub fn take(&self, rows: &[u32]) -> Result<Chunk> {
        let index = UInt32Array::from_iter_values(rows.iter().copied());
        let columns = self
            .columns
            .iter()
            .map(|c| arrow_select::take::take(c, &index, None).map_err(kernel))
            .collect::<Result<Vec<_>>>()?;
        Ok(self.rebuilt(columns, rows))
    }
    fn rebuilt(&self, columns: Vec<ArrayRef>, rows: &[u32]) -> Chunk {
        let rows = || rows.iter().map(|row| *row as usize);
        let times: Vec<i64> = rows().map(|r| self.times[r]).collect();
        let ops = self.ops.as_ref().map(|o| rows().map(|r| o[r]).collect::<Arc<[Op]>>());
        let origin = self.origin.as_ref().map(|o| {
            let offsets = if o.offsets.is_empty() {
                ScalarBuffer::from(vec![])
            } else {
                rows().map(|r| o.offsets[r]).collect::<Vec<_>>().into()
            };
            Arc::new(Origin { topic: o.topic.clone(), partition: o.partition, offsets })
        });
        let mut c = Chunk::new(self.schema.clone(), columns, times).with_ops(ops);
        c.origin = origin;
        c.with_headers(self.headers.as_ref().and_then(|h| h.take(rows().map(Some))))
    }
    /// Splits after the first `n` rows.
    pub fn split_at(&self, n: usize) -> (Chunk, Chunk) {
        (self.slice(0, n), self.slice(n, self.len() - n))
    }
    /// Returns `len` rows starting at `from`, without copying the columns.
    pub fn slice(&self, from: usize, len: usize) -> Chunk {
        let columns = self.columns.iter().map(|c| c.slice(from, len)).collect();
        let mut c = Chunk::new(self.schema.clone(), columns, self.times.slice(from, len))
            .with_ops(self.ops.as_ref().map(|o| o[from..from + len].into()));
        c.origin = self.origin.as_ref().map(|o| {
            let offsets =
                if o.offsets.is_empty() { o.offsets.clone() } else { o.offsets.slice(from, len) };
            Arc::new(Origin { topic: o.topic.clone(), partition: o.partition, offsets })
        });
        c.with_headers(self.headers.as_ref().and_then(|h| h.slice(from, len)))
    }
    /// Concatenates chunks of one schema. Returns `None` for an empty slice.
    pub fn concat(chunks: &[Chunk]) -> Result<Option<Chunk>> {
        let Some(first) = chunks.first() else { return Ok(None) };
        if chunks.len() == 1 {
            return Ok(Some(first.clone()));
        }
        let columns = (0..first.columns.len())
            .map(|i| {
                let parts: Vec<&dyn Array> = chunks.iter().map(|c| &*c.columns[i]).collect();
                arrow_select::concat::concat(&parts).map_err(kernel)
            })
            .collect::<Result<Vec<_>>>()?;
        let times: Vec<i64> = chunks.iter().flat_map(|c| c.times.iter().copied()).collect();
        let ops = chunks.iter().any(|c| c.ops.is_some()).then(|| {
            chunks.iter().flat_map(|c| (0..c.len()).map(|i| c.op(i))).collect::<Arc<[Op]>>()
        });
        let headers = Headers::concat(chunks.iter().map(|c| (c.headers.as_ref(), c.len())));
        Ok(Some(
            Chunk::new(first.schema.clone(), columns, times).with_ops(ops).with_headers(headers),
        ))
    }
    /// A chunk without rows.
    pub fn empty(schema: &Arc<Schema>) -> Chunk {
        let columns = schema.fields().iter().map(|f| new_null_array(&f.ty.arrow(), 0)).collect();
        Chunk::new(schema.clone(), columns, Vec::new())
    }
    /// Converts to an Arrow batch: the key columns, the value columns, then `_timestamp`.
    pub fn to_record_batch(&self) -> Result<RecordBatch> {
        let mut fields: Vec<arrow_schema::Field> = self
            .schema
            .fields()
            .iter()
            .map(|f| arrow_schema::Field::new(&f.name, f.ty.arrow(), true))
            .collect();
        fields.push(arrow_schema::Field::new(
            "_timestamp",
            crate::types::Type::Timestamp.arrow(),
            false,
        ));
        let mut columns = self.columns.clone();
        columns.push(Arc::new(
            Int64Array::new(self.times.clone(), None)
                .reinterpret_cast::<arrow_array::types::TimestampMillisecondType>(),
        ));
        let options = RecordBatchOptions::new().with_row_count(Some(self.len()));
        RecordBatch::try_new_with_options(
            Arc::new(arrow_schema::Schema::new(fields)),
            columns,
            &options,
        )
        .map_err(kernel)
    }
}
