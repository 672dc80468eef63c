//! Converts records to Arrow columns and exports them through the Arrow PyCapsule interface. A
//! capsule releases its data unless a consumer has taken ownership.

use crate::errors;
use arrow_array::builder::{ArrayBuilder, BinaryBuilder, StringBuilder};
use arrow_array::ffi_stream::FFI_ArrowArrayStream;
use arrow_array::{
    ArrayRef, BinaryArray, Int32Array, Int64Array, ListArray, RecordBatch, RecordBatchIterator,
    StringArray, StructArray, TimestampMillisecondArray,
};
use arrow_buffer::{Buffer, NullBuffer, OffsetBuffer};
use arrow_schema::ffi::FFI_ArrowSchema;
use arrow_schema::{ArrowError, DataType, Field, Fields, Schema, TimeUnit};
use pyo3::prelude::*;
use pyo3::types::PyCapsule;
use std::sync::Arc;
use wellhead::{RecordRef, RecordSet};
use wellhead_base::Code;

/// Binary columns have 32-bit offsets, so a chunk is split before its data exceeds this size.
const CHUNK_BYTES_MAX: usize = 1 << 30;

/// The records `from..to` of a set.
#[derive(Clone)]
pub struct RecordRange {
    pub set: Arc<RecordSet>,
    pub from: usize,
    pub to: usize,
}

fn header_fields() -> Fields {
    Fields::from(vec![
        Field::new("key", DataType::Utf8, false),
        Field::new("value", DataType::Binary, true),
    ])
}

fn header_item() -> Arc<Field> {
    Arc::new(Field::new("item", DataType::Struct(header_fields()), false))
}

/// The schema of every batch.
pub fn schema() -> Schema {
    Schema::new(vec![
        Field::new("topic", DataType::Utf8, false),
        Field::new("partition", DataType::Int32, false),
        Field::new("offset", DataType::Int64, false),
        Field::new(
            "timestamp",
            DataType::Timestamp(TimeUnit::Millisecond, Some("UTC".into())),
            true,
        ),
        Field::new("key", DataType::Binary, true),
        Field::new("value", DataType::Binary, true),
        Field::new("headers", DataType::List(header_item()), false),
    ])
}

/// Builds a nullable binary column. Several simple passes optimize better than a single one.
fn bytes_column<'a, I: Iterator<Item = Option<&'a [u8]>>>(
    rows: usize,
    bytes: usize,
    sets: impl Iterator<Item = I> + Clone,
) -> Result<ArrayRef, ArrowError> {
    let values = || sets.clone().flatten();
    let mut data = Vec::with_capacity(bytes);
    let mut offsets = vec![0; 1];
    offsets.reserve(rows);
    if bytes == 0 {
        offsets.resize(rows + 1, 0);
    } else {
        // `CHUNK_BYTES_MAX` keeps the offsets within `i32`.
        offsets.extend(values().scan(0, |end, v| {
            *end += v.map_or(0, <[u8]>::len) as i32;
            Some(*end)
        }));
        values().flatten().for_each(|v| data.extend_from_slice(v));
    }
    let validity: Option<Vec<bool>> =
        values().any(|v| v.is_none()).then(|| values().map(|v| v.is_some()).collect());
    Ok(Arc::new(BinaryArray::try_new(
        OffsetBuffer::new(offsets.into()),
        Buffer::from_vec(data),
        validity.map(NullBuffer::from),
    )?))
}

/// A list of names and values for each row.
fn headers_column(rows: usize, sets: &[RecordSet]) -> Result<ArrayRef, ArrowError> {
    let (mut offsets, mut names, mut values) =
        (vec![0; 1], StringBuilder::new(), BinaryBuilder::new());
    offsets.reserve(rows);
    for set in sets {
        if set.has_headers() {
            for r in set.iter() {
                for (name, value) in r.headers() {
                    names.append_value(name);
                    values.append_option(value);
                }
                offsets.push(names.len() as i32);
            }
        } else {
            offsets.resize(offsets.len() + set.len(), names.len() as i32);
        }
    }
    let item = StructArray::try_new(
        header_fields(),
        vec![Arc::new(names.finish()), Arc::new(values.finish())],
        None,
    )?;
    Ok(Arc::new(ListArray::try_new(
        header_item(),
        OffsetBuffer::new(offsets.into()),
        Arc::new(item),
        None,
    )?))
}

/// Copies records into columns, one column after the other.
fn columns(sets: &[RecordSet], schema: &Arc<Schema>) -> Result<RecordBatch, ArrowError> {
    let rows = sets.iter().map(RecordSet::len).sum();
    let (mut topics, mut topic_ends, mut partitions) =
        (Vec::new(), Vec::with_capacity(rows + 1), Vec::with_capacity(rows));
    let (mut offsets, mut times) = (Vec::with_capacity(rows), Vec::with_capacity(rows));
    topic_ends.push(0);
    for set in sets {
        let from = topics.len();
        topics.extend_from_slice(set.topic.repeat(set.len()).as_bytes());
        topic_ends.extend((1..=set.len()).map(|n| (from + n * set.topic.len()) as i32));
        partitions.resize(partitions.len() + set.len(), set.partition);
        offsets.extend_from_slice(set.offsets());
        times.extend_from_slice(set.timestamps());
    }
    let validity =
        times.iter().any(|t| *t < 0).then(|| times.iter().map(|t| *t >= 0).collect::<NullBuffer>());
    let columns: Vec<ArrayRef> = vec![
        Arc::new(StringArray::try_new(
            OffsetBuffer::new(topic_ends.into()),
            Buffer::from_vec(topics),
            None,
        )?),
        Arc::new(Int32Array::from(partitions)),
        Arc::new(Int64Array::from(offsets)),
        Arc::new(TimestampMillisecondArray::try_new(times.into(), validity)?.with_timezone("UTC")),
        bytes_column(
            rows,
            sets.iter().map(RecordSet::key_bytes).sum(),
            sets.iter().map(RecordSet::keys),
        )?,
        bytes_column(
            rows,
            sets.iter().map(RecordSet::value_bytes).sum(),
            sets.iter().map(RecordSet::values),
        )?,
        headers_column(rows, sets)?,
    ];
    RecordBatch::try_new(schema.clone(), columns)
}

/// The bytes that records take in columns.
fn column_bytes(set: &RecordSet) -> usize {
    let of = |r: RecordRef<'_>| {
        r.headers().map(|(k, v)| k.len() + v.map_or(0, <[u8]>::len)).sum::<usize>()
    };
    let headers = if set.has_headers() { set.iter().map(of).sum() } else { 0 };
    set.topic.len() * set.len() + set.key_bytes() + set.value_bytes() + headers
}

/// Converts records to columns, split at `CHUNK_BYTES_MAX`.
fn chunks(parts: &[RecordRange], schema: &Arc<Schema>) -> Result<Vec<RecordBatch>, ArrowError> {
    let (mut out, mut sets, mut remaining) =
        (Vec::with_capacity(1), Vec::with_capacity(parts.len()), CHUNK_BYTES_MAX);
    let mut waiting: Vec<RecordSet> =
        parts.iter().rev().map(|p| p.set.slice(p.from..p.to)).collect();
    while let Some(set) = waiting.pop() {
        let bytes = column_bytes(&set);
        if bytes > remaining && set.len() > 1 {
            let half = set.len() / 2;
            waiting.extend([set.slice(half..set.len()), set.slice(0..half)]);
            continue;
        }
        if bytes > remaining && !sets.is_empty() {
            out.push(columns(&std::mem::take(&mut sets), schema)?);
            remaining = CHUNK_BYTES_MAX;
        }
        remaining = remaining.saturating_sub(bytes);
        sets.push(set);
    }
    out.push(columns(&sets, schema)?);
    Ok(out)
}

fn arrow_error(e: &ArrowError) -> PyErr {
    errors::raise_code(Code::FAIL, &format!("cannot make Arrow columns: {e}"))
}

pub fn stream_capsule<'py>(
    py: Python<'py>,
    parts: &[RecordRange],
) -> PyResult<Bound<'py, PyCapsule>> {
    let schema = Arc::new(schema());
    let made = py.detach(|| chunks(parts, &schema)).map_err(|e| arrow_error(&e))?;
    let reader = RecordBatchIterator::new(made.into_iter().map(Ok), schema);
    PyCapsule::new_with_value(
        py,
        FFI_ArrowArrayStream::new(Box::new(reader)),
        c"arrow_array_stream",
    )
}

pub fn schema_capsule(py: Python<'_>) -> PyResult<Bound<'_, PyCapsule>> {
    let schema = FFI_ArrowSchema::try_from(schema()).map_err(|e| arrow_error(&e))?;
    PyCapsule::new_with_value(py, schema, c"arrow_schema")
}
