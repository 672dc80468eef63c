//! Encodes each row as a JSON object with the fields in column order.
//!
//! Nulls are written explicitly, so all records have the same shape. Timestamps are milliseconds,
//! or ISO 8601 if they have microseconds. Bytes are padded base64, and decimals are numbers with
//! all their digits. Floats use the shortest text that round-trips; NaN and infinities become
//! `null`. A json column is copied onto one line. Dotted names do not create nested objects.

use super::{Field, Type};
use crate::format::{Encoder, check_columns, integers, write_base64};
use arrow_array::types::{Decimal128Type, Float64Type};
use arrow_array::{Array, ArrayRef, cast::AsArray};
use wellhead_base::Result;
use wellhead_expr::decode::append_range;
use wellhead_expr::postgres::timestamp;
use wellhead_expr::types::nested;
use wellhead_expr::{decimal, numeric};

pub(crate) struct JsonEncoder {
    fields: Vec<Field>,
    /// The bytes before each value: a brace or comma, the name and a colon. `PADDING` follows.
    prefixes: Vec<Vec<u8>>,
}

/// Lets `append_range` take its fast path.
const PADDING: [u8; 16] = [0; 16];

/// How a column is written, which is decided once per batch.
enum ColumnWriter<'a> {
    /// No value is null.
    Ints(&'a [i64]),
    /// The offsets and bytes of strings. No value is null or needs an escape.
    PlainStrings(&'a [i32], &'a [u8]),
    Any(&'a Type, &'a ArrayRef),
}

impl<'a> ColumnWriter<'a> {
    fn new(ty: &'a Type, column: &'a ArrayRef) -> ColumnWriter<'a> {
        match ty {
            _ if column.null_count() > 0 => {}
            Type::Int | Type::Timestamp => return ColumnWriter::Ints(integers(column)),
            Type::String => {
                let strings = column.as_string::<i32>();
                let (offsets, bytes) = (strings.value_offsets(), strings.value_data());
                let used = &bytes[offsets[0] as usize..offsets[strings.len()] as usize];
                // Without an early exit, the compiler vectorizes the loop.
                let escapes = |b: u8| b < 0x20 || b == b'"' || b == b'\\';
                if !used.iter().fold(false, |found, byte| found | escapes(*byte)) {
                    return ColumnWriter::PlainStrings(offsets, bytes);
                }
            }
            _ => {}
        }
        ColumnWriter::Any(ty, column)
    }

    #[inline]
    fn write(&self, row: usize, out: &mut Vec<u8>) {
        match *self {
            ColumnWriter::Ints(values) => json(&values[row], out),
            ColumnWriter::PlainStrings(offsets, bytes) => {
                out.push(b'"');
                append_range(out, bytes, nested::range(offsets, row));
                out.push(b'"');
            }
            ColumnWriter::Any(ty, column) => write_value(ty, column, row, out),
        }
    }
}

impl JsonEncoder {
    pub fn new(fields: &[Field]) -> JsonEncoder {
        let head = |(i, f): (usize, &Field)| {
            let mut h = vec![if i == 0 { b'{' } else { b',' }];
            json(&f.name, &mut h);
            h.push(b':');
            h.extend(PADDING);
            h
        };
        JsonEncoder {
            fields: fields.to_vec(),
            prefixes: fields.iter().enumerate().map(head).collect(),
        }
    }
}

/// Appends one value of a column, `null` for a null.
pub fn write_value(ty: &Type, column: &ArrayRef, row: usize, out: &mut Vec<u8>) {
    if column.is_null(row) {
        out.extend_from_slice(b"null");
        return;
    }
    match ty {
        Type::Bool => {
            out.extend_from_slice(if column.as_boolean().value(row) { b"true" } else { b"false" });
        }
        Type::Int | Type::Timestamp => json(&integers(column)[row], out),
        Type::Micros { is_instant } => {
            timestamp::write_stored(integers(column)[row], *is_instant, true, out);
        }
        Type::Float => json(&column.as_primitive::<Float64Type>().value(row), out),
        Type::Decimal { scale, .. } => {
            decimal::write_bytes(column.as_primitive::<Decimal128Type>().value(row), *scale, out);
        }
        Type::Numeric => numeric::write(column, row, out),
        Type::String => json(column.as_string::<i32>().value(row), out),
        Type::Json => one_line(column.as_string::<i32>().value(row).as_bytes(), out),
        Type::Bytes => {
            out.push(b'"');
            write_base64(column.as_binary::<i32>().value(row), out);
            out.push(b'"');
        }
        Type::List(of) => {
            let list = column.as_list::<i32>();
            let (from, to) =
                (list.value_offsets()[row] as usize, list.value_offsets()[row + 1] as usize);
            out.push(b'[');
            for i in from..to {
                if i > from {
                    out.push(b',');
                }
                write_value(of, list.values(), i, out);
            }
            out.push(b']');
        }
        Type::Struct(members) => write_struct(members, column, row, out),
        Type::Map(key, value) => write_map(key, value, column, row, out),
    }
}

fn write_struct(members: &[Field], column: &ArrayRef, row: usize, out: &mut Vec<u8>) {
    for (i, (member, values)) in members.iter().zip(column.as_struct().columns()).enumerate() {
        out.push(if i == 0 { b'{' } else { b',' });
        json(&member.name, out);
        out.push(b':');
        write_value(&member.ty, values, row, out);
    }
    out.push(b'}');
}

fn write_map(key: &Type, value: &Type, column: &ArrayRef, row: usize, out: &mut Vec<u8>) {
    let map = column.as_map();
    let quote = (*key != Type::String).then_some(b'"');
    out.push(b'{');
    for (n, i) in nested::range(map.value_offsets(), row).enumerate() {
        out.extend((n > 0).then_some(b','));
        out.extend(quote);
        write_value(key, map.keys(), i, out);
        out.extend(quote);
        out.push(b':');
        write_value(value, map.values(), i, out);
    }
    out.push(b'}');
}

/// Appends JSON verbatim or, if it spans several lines, without insignificant whitespace.
fn one_line(value: &[u8], out: &mut Vec<u8>) {
    let breaks = |b: &u8| matches!(b, b'\n' | b'\r');
    if !value.iter().any(breaks) {
        return out.extend_from_slice(value);
    }
    let (mut text, mut escaped) = (false, false);
    for b in value {
        // Line breaks inside strings are escaped, so any raw one is between tokens.
        if !text && matches!(b, b' ' | b'\t' | b'\n' | b'\r') {
            continue;
        }
        text ^= *b == b'"' && !escaped;
        escaped = *b == b'\\' && !escaped;
        out.push(*b);
    }
}

/// Appends a JSON string literal.
pub fn write_text(text: &str, out: &mut Vec<u8>) {
    json(text, out);
}

/// Serializes directly into the payload.
fn json<T: serde::Serialize + ?Sized>(x: &T, out: &mut Vec<u8>) {
    serde_json::to_writer(out, x).expect("writing to memory cannot fail");
}

impl Encoder for JsonEncoder {
    fn encode(
        &mut self,
        columns: &[ArrayRef],
        out: &mut Vec<u8>,
        ends: &mut Vec<usize>,
    ) -> Result<()> {
        let rows = check_columns(&self.fields, columns)?;
        let writers: Vec<_> =
            self.fields.iter().zip(columns).map(|(f, c)| ColumnWriter::new(&f.ty, c)).collect();
        ends.reserve(rows);
        for row in 0..rows {
            for (prefix, writer) in self.prefixes.iter().zip(&writers) {
                append_range(out, prefix, 0..prefix.len() - PADDING.len());
                writer.write(row, out);
            }
            out.push(b'}');
            ends.push(out.len());
        }
        Ok(())
    }
}
