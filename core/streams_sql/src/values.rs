//! Encodes the rows of INSERT, UPDATE and DELETE as records.
//!
//! Each row must read back unchanged under the stream's or table's own definition. Otherwise the
//! statement fails.

use super::Entry;
use crate::format::Format;
use crate::plan::{self, SourceKind};
use crate::types::{Field, Schema, Type};
use arrow_array::{
    Array, ArrayRef, cast::AsArray, types::Int64Type, types::TimestampMillisecondType,
};
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::numeric;

/// An encoded record with its optional event time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedRecord {
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub timestamp: Option<i64>,
}

fn sink_of(entry: &Entry) -> Result<&plan::Sink> {
    entry
        .sink
        .as_ref()
        .ok_or_else(|| Error::invalid_arg(format!("{} has no topic to write to", entry.name)))
}

fn is_table(entry: &Entry) -> bool {
    entry.source.as_ref().is_some_and(|s| s.kind != SourceKind::Stream)
}

#[derive(Clone, Copy)]
pub(super) struct RecordForm {
    pub deletes: bool,
    /// A JSON value has the key's columns too.
    pub repeats_key: bool,
}

/// `cells` has a column for each field of the schema.
pub(super) fn encode_cells(
    entry: &Entry,
    schema: &Arc<Schema>,
    cells: &[ArrayRef],
    RecordForm { deletes, repeats_key }: RecordForm,
) -> Result<Vec<EncodedRecord>> {
    let (sink, rows) = (sink_of(entry)?, cells.first().map_or(0, |column| column.len()));
    // Equal keys have equal bytes.
    let mut cells = cells.to_vec();
    for (cell, field) in cells.iter_mut().zip(schema.key_fields()) {
        *cell = numeric::trim_all(cell, &field.ty);
    }
    let cells = &cells[..];

    let (key, value) = plan::sink_columns(sink, schema)?;
    let key: Vec<usize> = if sink.key.is_none() { (0..schema.key_len()).collect() } else { key };
    // Key columns are repeated in the value if a query's sink does so, or if there is no other.
    let has_values = schema.key_len() < schema.len();
    let value: Vec<usize> = if repeats_key && sink.format == Format::Json {
        (0..schema.len()).collect()
    } else if !has_values {
        key.clone()
    } else if entry.source.is_some() && !entry.repeats_key() {
        (schema.key_len()..schema.len()).collect()
    } else {
        value
    };

    let fields =
        |list: &[usize]| list.iter().map(|i| schema.fields()[*i].clone()).collect::<Vec<Field>>();
    let encode = |format: &Format, list: &[usize]| -> Result<Vec<Vec<u8>>> {
        let columns: Vec<ArrayRef> = list.iter().map(|i| cells[*i].clone()).collect();
        let (mut out, mut ends) = (Vec::new(), Vec::new());
        format.encoder(&fields(list))?.encode(&columns, &mut out, &mut ends)?;
        let mut from = 0;
        Ok(ends
            .into_iter()
            .map(|end| out[std::mem::replace(&mut from, end)..end].to_vec())
            .collect())
    };

    let null = |list: &[usize], row: usize| list.iter().all(|i| cells[*i].is_null(row));
    if let Some(row) = (0..rows).find(|row| is_table(entry) && null(&key, *row)) {
        let names: Vec<&str> = schema.key_fields().iter().map(|f| f.name.as_str()).collect();
        return Err(Error::invalid_arg(format!(
            "row {} has no key: a row of the table {} needs {}",
            row + 1,
            entry.name,
            names.join(", ")
        )));
    }

    let keys = if key.is_empty() {
        Vec::new()
    } else {
        encode(&plan::sink_key_format(sink, &fields(&key)), &key)?
    };
    let mut keys = keys.into_iter();
    let time = entry.source.as_ref().and_then(|s| s.time.as_ref()).and_then(|t| schema.index(t));

    // Single-column formats encode null as a null payload.
    let no_payload = sink.format.encoder(&fields(&value))?.null_is_none();
    let written =
        encode(&sink.format, &value)?.into_iter().enumerate().map(|(row, bytes)| EncodedRecord {
            key: keys.next().filter(|_| !null(&key, row)),
            value: (!(deletes || no_payload && null(&value, row))).then_some(bytes),
            timestamp: time.map(|t| &cells[t]).filter(|c| c.is_valid(row)).map(|c| {
                match c.data_type() {
                    arrow_schema::DataType::Int64 => c.as_primitive::<Int64Type>().value(row),
                    _ => c.as_primitive::<TimestampMillisecondType>().value(row),
                }
            }),
        });

    let written: Vec<EncodedRecord> = written.collect();
    check_round_trip(entry, schema, cells, &written, deletes)?;
    Ok(written)
}

/// Decodes the records as the source would, and fails if a value changed.
fn check_round_trip(
    entry: &Entry,
    schema: &Arc<Schema>,
    cells: &[ArrayRef],
    written: &[EncodedRecord],
    deletes: bool,
) -> Result<()> {
    let Some(source) = &entry.source else { return Ok(()) };
    let keys: Vec<Option<&[u8]>> = written.iter().map(|w| w.key.as_deref()).collect();
    let values: Vec<Option<&[u8]>> = written.iter().map(|w| w.value.as_deref()).collect();
    let times: Vec<i64> = written.iter().map(|w| w.timestamp.unwrap_or(0)).collect();
    let lenient = plan::Source { strict: false, ..source.clone() };
    let mut decoder = plan::RecordDecoder::new(&lenient, schema)?;
    let (columns, mut bad) = decoder.decode(&keys, &values)?;
    decoder.event_times(&columns, &values, &times, &mut bad)?;

    let refused = |row: i64, why: String| {
        Err(Error::sql(
            SqlState::DataException,
            format!("row {row} could not be read back from {}: {why}", entry.name),
        ))
    };
    if let Some((row, why)) = bad.pop_first() {
        return refused(row as i64 + 1, why);
    }
    if !deletes && let Some(row) = written.iter().position(|w| w.value.is_none()) {
        let column = schema.value_fields().first().map_or("value", |f| f.name.as_str());
        return refused(
            row as i64 + 1,
            format!("its format cannot hold NULL in the column {column}; format = 'json' can"),
        );
    }
    for ((f, given), back) in schema.fields().iter().zip(cells).zip(&columns) {
        // JSON may be reformatted, and nested values may contain JSON.
        let exact = f.ty != Type::Json && !f.ty.is_nested();
        for row in (0..written.len()).filter(|row| written[*row].value.is_some()) {
            let same = given.is_null(row) == back.is_null(row)
                && (!exact || given.slice(row, 1) == back.slice(row, 1));
            if !same {
                let is = if given.is_null(row) { "NULL" } else { "this value" };
                let way = if given.is_null(row) { "; format = 'json' can" } else { "" };
                return refused(
                    row as i64 + 1,
                    format!("its format cannot hold {is} in the column {}{way}", f.name),
                );
            }
        }
    }
    Ok(())
}
