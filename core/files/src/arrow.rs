//! Converts Arrow columns to stream column types. Nested types become JSON, and other unsupported
//! types become text.

use crate::batch::{BATCH_BYTES, decoded_bytes};
use crate::findings::{UnreadableRows, short};
use crate::losses::{Losses, nanos_per_unit, split_time, write_time};
use crate::options::{DeclaredType, Options};
use crate::rows::{Column, OpenedSource, RowSource, column};
use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, TimestampMillisecondType};
use arrow_array::{Array, ArrayRef, RecordBatch, StringArray};
use arrow_buffer::OffsetBuffer;
use arrow_cast::{CastOptions, cast_with_options};
use arrow_schema::{ArrowError, DataType, Field as ArrowField, Schema};
use base64::Engine;
use serde::Serialize;
use std::io::Write;
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_expr::{Field, Type, calendar};
use wellhead_formats::topic_schema::TopicSchema;

/// Arrow's extension type for UUIDs.
const EXTENSION: (&str, &str) = ("ARROW:extension:name", "arrow.uuid");

fn is_uuid(f: &ArrowField) -> bool {
    *f.data_type() == DataType::FixedSizeBinary(16)
        && f.metadata().get(EXTENSION.0).is_some_and(|e| e == EXTENSION.1)
}
/// The field as one of UUIDs.
pub fn as_uuid(f: ArrowField) -> ArrowField {
    f.with_metadata([(EXTENSION.0.to_owned(), EXTENSION.1.to_owned())])
}
/// UUIDs as text.
pub fn uuids(array: &ArrayRef) -> ArrayRef {
    let text = |b: &[u8]| {
        let hex = |part: &[u8]| {
            part.iter()
                .flat_map(|b| [b >> 4, b & 15])
                .filter_map(|d| char::from_digit(d.into(), 16))
                .collect::<String>()
        };
        [&b[..4], &b[4..6], &b[6..8], &b[8..10], &b[10..]].map(hex).join("-")
    };
    Arc::new(array.as_fixed_size_binary().iter().map(|b| b.map(text)).collect::<StringArray>())
}

/// The type that holds a column.
pub fn type_of(f: &ArrowField) -> Type {
    if is_uuid(f) { Type::String } else { type_of_data(f.data_type()) }
}
fn type_of_data(t: &DataType) -> Type {
    match t {
        DataType::Null | DataType::Struct(_) | DataType::Map(_, _) | DataType::Union(_, _) => {
            Type::Json
        }
        DataType::FixedSizeList(of, _)
        | DataType::List(of)
        | DataType::LargeList(of)
        | DataType::ListView(of)
        | DataType::LargeListView(of) => {
            let uuids = is_uuid(of);
            let of = type_of(of);
            if uuids || matches!(of, Type::Json | Type::List(_)) {
                Type::Json
            } else {
                Type::List(Box::new(of))
            }
        }
        DataType::Dictionary(_, of) => type_of_data(of),
        t => Type::of_arrow(t).unwrap_or(Type::String),
    }
}

pub fn columns(schema: &Schema) -> Vec<Column> {
    let date = |t: &DataType| matches!(t, DataType::Date32 | DataType::Date64);
    schema
        .fields()
        .iter()
        .map(|f| Column { field: Field::new(f.name(), type_of(f)), date: date(f.data_type()) })
        .collect()
}

/// The columns of a schema, with the types that the options declare.
pub fn declared_columns(schema: &Schema, options: &Options) -> Result<Vec<Column>> {
    let mut columns = columns(schema);
    for (name, declared) in &options.types {
        let i = column(columns.iter().map(|c| c.field.name.as_str()), name)?;
        let DeclaredType::Type(ty) = declared else {
            return Err(Error::invalid_arg(format!(
                "column \"{name}\": spreadsheet day numbers are supported only in CSV and \
                 workbooks"
            )));
        };
        columns[i].field.ty = ty.clone();
    }
    Ok(columns)
}

/// Converts the array of `field` to the type `ty`.
pub fn convert(array: &ArrayRef, field: &ArrowField, ty: &Type) -> Result<ArrayRef> {
    let name = field.name();
    if ty.has_members() {
        // Through JSON, since Arrow's cast may match members by position.
        let texts = convert(array, field, &Type::Json)?;
        return wellhead_formats::format::from_json(texts.as_string(), ty).map_err(|(_, why)| {
            Error::invalid_arg(format!("column \"{}\" does not fit {ty}: {why}", short(name)))
        });
    }
    let nested = *ty == Type::Json
        && !matches!(array.data_type(), DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View);
    let converted = if is_uuid(field) && *ty == Type::String {
        Ok(uuids(array))
    } else if nested {
        JsonColumnWriter::of(array, field).map(|tree| {
            // An all-null column has no validity bitmap.
            let (mut text, nulls) = (Vec::new(), array.logical_nulls());
            let rows = (0..array.len()).map(|row| {
                text.clear();
                tree.write(row, &mut text);
                nulls
                    .as_ref()
                    .is_none_or(|n| n.is_valid(row))
                    .then(|| String::from_utf8_lossy(&text).into_owned())
            });
            Arc::new(rows.collect::<StringArray>()) as ArrayRef
        })
    } else {
        cast(array, &ty.arrow())
    };
    let is = array.data_type();
    converted.map_err(|e| {
        Error::invalid_arg(format!(
            "column \"{}\" is {is} and does not fit {ty} ({e}): declare another type, such as \
             {}=string (type)",
            short(name),
            short(name)
        ))
    })
}

fn cast(array: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    if array.data_type() == to {
        return Ok(array.clone());
    }
    // A value that does not fit is an error instead of null.
    cast_with_options(array, to, &CastOptions { safe: false, ..CastOptions::default() })
}

/// Writes the rows of a nested column as JSON.
enum JsonColumnWriter {
    Null,
    Leaf(Type, ArrayRef),
    /// Counts of a unit of so many nanoseconds.
    PreciseTime(i64, ArrayRef),
    Struct(ArrayRef, Vec<(String, JsonColumnWriter)>),
    List(ArrayRef, OffsetBuffer<i32>, Box<JsonColumnWriter>),
    /// The keys are text.
    Map(ArrayRef, OffsetBuffer<i32>, ArrayRef, Box<JsonColumnWriter>),
}

impl JsonColumnWriter {
    fn of(array: &ArrayRef, field: &ArrowField) -> Result<JsonColumnWriter, ArrowError> {
        let same = |array: &ArrayRef, ty: DataType| {
            JsonColumnWriter::of(&cast(array, &ty)?, &ArrowField::new("", ty, true))
        };

        Ok(match field.data_type() {
            _ if is_uuid(field) => JsonColumnWriter::Leaf(Type::String, uuids(array)),
            DataType::Null => JsonColumnWriter::Null,
            DataType::Struct(fields) => {
                let s = array.as_struct();
                let members = fields
                    .iter()
                    .zip(s.columns())
                    .map(|(f, c)| Ok((f.name().clone(), JsonColumnWriter::of(c, f)?)));
                JsonColumnWriter::Struct(array.clone(), members.collect::<Result<_, ArrowError>>()?)
            }
            DataType::Map(entries, _) => {
                let m = array.as_map();
                let DataType::Struct(of) = entries.data_type() else {
                    unreachable!("a map's entries are keys and values")
                };
                JsonColumnWriter::Map(
                    array.clone(),
                    m.offsets().clone(),
                    cast(m.keys(), &DataType::Utf8)?,
                    Box::new(JsonColumnWriter::of(m.values(), &of[1])?),
                )
            }
            DataType::FixedSizeList(of, _)
            | DataType::LargeList(of)
            | DataType::ListView(of)
            | DataType::LargeListView(of) => same(array, DataType::List(of.clone()))?,
            DataType::List(of) => {
                let l = array.as_list::<i32>();
                JsonColumnWriter::List(
                    array.clone(),
                    l.offsets().clone(),
                    Box::new(JsonColumnWriter::of(l.values(), of)?),
                )
            }
            DataType::Dictionary(_, of) => same(array, (**of).clone())?,
            t if let Some(scale) = nanos_per_unit(t) => {
                JsonColumnWriter::PreciseTime(scale, cast(array, &DataType::Int64)?)
            }
            t => {
                let ty = match type_of_data(t) {
                    ty @ (Type::Bool | Type::Int | Type::Float | Type::Timestamp | Type::Bytes) => {
                        ty
                    }
                    _ => Type::String,
                };
                JsonColumnWriter::Leaf(ty.clone(), cast(array, &ty.arrow())?)
            }
        })
    }
    fn write(&self, row: usize, out: &mut Vec<u8>) {
        match self {
            JsonColumnWriter::Null => out.extend_from_slice(b"null"),
            JsonColumnWriter::Leaf(_, a)
            | JsonColumnWriter::PreciseTime(_, a)
            | JsonColumnWriter::Struct(a, _)
            | JsonColumnWriter::List(a, ..)
            | JsonColumnWriter::Map(a, ..)
                if a.is_null(row) =>
            {
                out.extend_from_slice(b"null");
            }
            JsonColumnWriter::Leaf(ty, a) => leaf(ty, a, row, out),
            JsonColumnWriter::PreciseTime(scale, a) => {
                let (ms, nanoseconds) =
                    split_time(a.as_primitive::<Int64Type>().value(row), *scale);
                out.push(b'"');
                write_time(ms, nanoseconds, out);
                out.push(b'"');
            }
            JsonColumnWriter::Struct(_, members) => {
                out.push(b'{');
                for (i, (name, member)) in members.iter().enumerate() {
                    if i > 0 {
                        out.push(b',');
                    }
                    put(name, out);
                    out.push(b':');
                    member.write(row, out);
                }
                out.push(b'}');
            }
            JsonColumnWriter::List(_, ends, of) => {
                out.push(b'[');
                for i in ends[row]..ends[row + 1] {
                    if i > ends[row] {
                        out.push(b',');
                    }
                    of.write(i as usize, out);
                }
                out.push(b']');
            }
            JsonColumnWriter::Map(_, ends, keys, of) => {
                out.push(b'{');
                for i in ends[row]..ends[row + 1] {
                    if i > ends[row] {
                        out.push(b',');
                    }
                    put(keys.as_string::<i32>().value(i as usize), out);
                    out.push(b':');
                    of.write(i as usize, out);
                }
                out.push(b'}');
            }
        }
    }
}

fn put<T: Serialize + ?Sized>(x: &T, out: &mut Vec<u8>) {
    serde_json::to_writer(out, x)
        .expect("a vector takes what is written, and these values have a form in JSON");
}

fn leaf(ty: &Type, a: &ArrayRef, row: usize, out: &mut Vec<u8>) {
    match ty {
        Type::Bool => put(&a.as_boolean().value(row), out),
        Type::Int => put(&a.as_primitive::<Int64Type>().value(row), out),
        Type::Float => put(&a.as_primitive::<Float64Type>().value(row), out),
        Type::Timestamp => {
            out.push(b'"');
            calendar::write(a.as_primitive::<TimestampMillisecondType>().value(row), out);
            out.push(b'"');
        }
        Type::Bytes => {
            let text =
                base64::engine::general_purpose::STANDARD.encode(a.as_binary::<i32>().value(row));
            write!(out, "\"{text}\"").expect("a vector takes what is written");
        }
        _ => put(a.as_string::<i32>().value(row), out),
    }
}

/// In-memory or generated Arrow batches that are read like a file.
pub type Table = Box<dyn Iterator<Item = Result<RecordBatch, ArrowError>> + Send>;

struct BatchSource {
    from: Table,
    schema: Schema,
    columns: Vec<Column>,
    wanted: Vec<usize>,
    /// The remainder of a batch that exceeded the requested size.
    rest: Option<RecordBatch>,
    losses: Losses,
}

pub fn open(schema: &Schema, from: Table, options: &Options) -> Result<OpenedSource> {
    let columns = declared_columns(schema, options)?;
    let rows = BatchSource {
        from,
        schema: schema.clone(),
        wanted: (0..columns.len()).collect(),
        columns: columns.clone(),
        rest: None,
        losses: Losses::default(),
    };
    Ok(OpenedSource { found: Vec::new(), columns, rows: Box::new(rows) })
}

impl BatchSource {
    /// Checks either the timestamp columns or the others.
    fn observe(&mut self, batch: &RecordBatch, are_timestamps: bool) {
        for (at, i) in self.wanted.iter().enumerate() {
            let field = &self.columns[*i].field;
            if (field.ty == Type::Timestamp) == are_timestamps {
                self.losses.observe(field, at, batch.column(*i));
            }
        }
    }
}

impl RowSource for BatchSource {
    fn refine(&self, schema: &mut TopicSchema) {
        crate::logical::restore(schema, &self.schema, &self.columns);
    }
    fn has_zone(&self, column: usize) -> bool {
        crate::logical::has_zone(&self.schema, column)
    }
    fn losses(&mut self) -> Option<&mut Losses> {
        Some(&mut self.losses)
    }
    fn project(&mut self, columns: &[usize]) -> Result<()> {
        self.wanted = columns.to_vec();
        Ok(())
    }
    fn next(
        &mut self,
        rows: usize,
        _: &mut UnreadableRows,
    ) -> Result<Option<(usize, Vec<ArrayRef>)>> {
        let batch = match self.rest.take() {
            Some(b) => b,
            None => {
                let Some(next) = self.from.next() else { return Ok(None) };
                let batch = next.map_err(|e| Error::invalid_arg(e.to_string()))?;
                // Before it is sliced, since each slice of a list has all of its elements.
                self.observe(&batch, false);
                batch
            }
        };
        let mut n = rows.min(batch.num_rows());
        while n > 1 && decoded_bytes(batch.slice(0, n).columns()) > BATCH_BYTES {
            n /= 2;
        }
        if n < batch.num_rows() {
            self.rest = Some(batch.slice(n, batch.num_rows() - n));
        }
        self.observe(&batch.slice(0, n), true);

        let schema = batch.schema_ref();
        let converted = self.wanted.iter().map(|i| {
            convert(&batch.column(*i).slice(0, n), schema.field(*i), &self.columns[*i].field.ty)
        });
        Ok(Some((n, converted.collect::<Result<_>>()?)))
    }
}
