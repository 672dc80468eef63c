//! Encodes the rows of `INSERT INTO ... VALUES` as records.
//!
//! Each row must read back unchanged under the stream's or table's own definition. Otherwise the
//! statement fails.

use super::{Entry, names};
use crate::chunk::{Chunk, kernel};
use crate::expr::{Bound, Expr, Scalar};
use crate::format::Format;
use crate::logical_types::{LogicalTypes, type_of};
use crate::plan::{self, SourceKind};
use crate::types::{Field, Schema, Type};
use arrow_array::{
    Array, ArrayRef, cast::AsArray, new_null_array, types::Int64Type,
    types::TimestampMillisecondType,
};
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_expr::failures::FailureScope;
use wellhead_sql::SqlType;
use wellhead_sql::typing::{self, Typed};

/// An encoded record with its optional event time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedRecord {
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub timestamp: Option<i64>,
}

/// Encodes literal rows for a stream or table. Omitted columns are null.
pub fn encode_rows(
    entry: &Entry,
    schema: &Arc<Schema>,
    columns: Option<&[String]>,
    rows: &[Vec<Expr>],
) -> Result<Vec<EncodedRecord>> {
    encode(entry, schema, &LogicalTypes::new(), columns, rows)
}

pub(super) fn encode(
    entry: &Entry,
    schema: &Arc<Schema>,
    types: &LogicalTypes,
    columns: Option<&[String]>,
    rows: &[Vec<Expr>],
) -> Result<Vec<EncodedRecord>> {
    sink_of(entry)?;
    let at: Vec<usize> = match columns {
        None => (0..schema.len()).collect(),
        Some(all) => all.iter().map(|n| column(schema, n)).collect::<Result<_>>()?,
    };
    if let Some((n, row)) = rows.iter().enumerate().find(|(_, r)| r.len() != at.len()) {
        return Err(Error::invalid_arg(format!(
            "{} has {} columns, and row {} has {} values",
            entry.name,
            at.len(),
            n + 1,
            row.len()
        )));
    }
    let cells = cells(schema, types, &at, rows)?;

    // A column list with only the key deletes it, unless the table has no other column.
    let deletes = is_table(entry)
        && schema.key_len() < schema.len()
        && at.iter().all(|i| *i < schema.key_len());
    encode_cells(entry, schema, &cells, RecordForm { deletes, repeats_key: false })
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

fn column(schema: &Schema, name: &str) -> Result<usize> {
    match names::find(name, schema.fields().iter().map(|f| f.name.as_str())) {
        Some(at) => Ok(at),
        None => schema.find(name),
    }
}

/// Converts a value for a column of dates, times or intervals. A number is milliseconds.
pub(super) fn to_temporal(e: &Expr, from: &Type, to: &SqlType) -> Result<Option<Expr>> {
    let from =
        if *from == Type::Int && *to != SqlType::Date { SqlType::Duration } else { from.into() };
    let applies =
        matches!(to, SqlType::Date | SqlType::Time | SqlType::Duration | SqlType::Interval)
            || matches!(to, SqlType::PgTimestamp | SqlType::PgTimestampTz | SqlType::PgInterval);
    applies.then(|| Ok(typing::cast(Typed::new(e.clone(), from), to)?.expr)).transpose()
}

/// The values as columns.
fn cells(
    schema: &Arc<Schema>,
    types: &LogicalTypes,
    at: &[usize],
    rows: &[Vec<Expr>],
) -> Result<Vec<ArrayRef>> {
    let nothing = Schema::new(Vec::new(), 0)?;
    let one = Chunk::new(nothing.clone(), Vec::new(), vec![0]);

    let cell = |f: &Field, e: &Expr| -> Result<ArrayRef> {
        if *e == Expr::Lit(Scalar::Null) {
            return Ok(new_null_array(&f.ty.arrow(), 1));
        }
        if let (Type::Decimal { .. }, Expr::Lit(Scalar::Float(x))) = (&f.ty, e)
            && wellhead_expr::Decimal::from_exact_float(*x).is_none()
        {
            return Err(Error::invalid_arg(format!(
                "{x} has too many digits for a numeric literal in column {}, which is {}: \
                 write it as a string, '...'",
                f.name, f.ty
            )));
        }

        let (failures, to) = (FailureScope::enter(), type_of(types, f));
        let given = Bound::new(e, &nothing)?;
        let is_null = given.eval(&one)?.is_null(0);
        let converted =
            to_temporal(e, given.ty(), &to)?.unwrap_or_else(|| e.clone().cast(f.ty.clone()));
        let value = Bound::new(&converted, &nothing)?.eval(&one)?;
        if (value.is_null(0) && !is_null) || !failures.take().is_empty() {
            return Err(Error::invalid_arg(format!(
                "{e} is not a valid value for the column {}, which is {to}",
                f.name
            )));
        }
        Ok(value)
    };

    let column = |(i, f): (usize, &Field)| -> Result<ArrayRef> {
        let Some(index) = at.iter().position(|a| *a == i) else {
            return Ok(new_null_array(&f.ty.arrow(), rows.len()));
        };
        let parts = rows.iter().map(|r| cell(f, &r[index])).collect::<Result<Vec<_>>>()?;
        if parts.is_empty() {
            return Ok(new_null_array(&f.ty.arrow(), 0));
        }
        arrow_select::concat::concat(&parts.iter().map(|p| &**p).collect::<Vec<_>>())
            .map_err(kernel)
    };
    schema.fields().iter().enumerate().map(column).collect()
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
        Err(Error::invalid_arg(format!(
            "row {row} could not be read back from {}: {why}",
            entry.name
        )))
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
