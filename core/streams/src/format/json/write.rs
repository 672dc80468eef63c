//! Columns to JSON objects: a member for each column, in their order.
//!
//! A null is written as `null`, so that every record has every member (and the reader's prediction
//! holds). Timestamps are numbers of milliseconds, bytes are base64 with padding, floats the
//! shortest digits that read back the same; NaN and the infinities, which JSON has not, are `null`.
//! Decimals are numbers with all their digits. A json column is written as it stands, on one line.
//! Dots in names are part of the name: objects are not nested.

use super::{Field, Type};
use crate::decimal;
use crate::format::{Encoder, check_columns, integers, write_base64};
use crate::types::nested;
use arrow_array::types::{Decimal128Type, Float64Type};
use arrow_array::{Array, ArrayRef, cast::AsArray};
use wellhead_base::Result;

pub(crate) struct JsonEncoder {
    fields: Vec<Field>,
    /// What stands before each value: a brace or a comma, the name and the colon.
    prefixes: Vec<Vec<u8>>,
}

impl JsonEncoder {
    pub fn new(fields: &[Field]) -> JsonEncoder {
        let head = |(i, f): (usize, &Field)| {
            let mut h = vec![if i == 0 { b'{' } else { b',' }];
            json(&f.name, &mut h);
            h.push(b':');
            h
        };
        JsonEncoder {
            fields: fields.to_vec(),
            prefixes: fields.iter().enumerate().map(head).collect(),
        }
    }
}

/// Appends one value of a column, `null` for a null.
pub(crate) fn write_value(ty: &Type, column: &ArrayRef, row: usize, out: &mut Vec<u8>) {
    if column.is_null(row) {
        out.extend_from_slice(b"null");
        return;
    }
    match ty {
        Type::Bool => {
            out.extend_from_slice(if column.as_boolean().value(row) { b"true" } else { b"false" });
        }
        Type::Int | Type::Timestamp => json(&integers(column)[row], out),
        Type::Float => json(&column.as_primitive::<Float64Type>().value(row), out),
        Type::Decimal { scale, .. } => {
            decimal::write_bytes(column.as_primitive::<Decimal128Type>().value(row), *scale, out);
        }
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

/// Appends a value as it stands, but for the line breaks around its parts and the space behind
/// them: a record is one line, whoever wrote the value over several.
fn one_line(value: &[u8], out: &mut Vec<u8>) {
    let breaks = |b: &u8| matches!(b, b'\n' | b'\r');
    if !value.iter().any(breaks) {
        return out.extend_from_slice(value);
    }
    let (mut text, mut escaped) = (false, false);
    for b in value {
        // Line breaks within texts are escapes, so that what stands here is between parts.
        if !text && matches!(b, b' ' | b'\t' | b'\n' | b'\r') {
            continue;
        }
        text ^= *b == b'"' && !escaped;
        escaped = *b == b'\\' && !escaped;
        out.push(*b);
    }
}

/// Appends a text with its quotes.
pub(crate) fn write_text(text: &str, out: &mut Vec<u8>) {
    json(text, out);
}

/// serde_json's digits and escapes, straight into the payload.
fn json<T: serde::Serialize + ?Sized>(x: &T, out: &mut Vec<u8>) {
    serde_json::to_writer(out, x)
        .expect("a vector takes what is written, and these values have a form in JSON");
}

impl Encoder for JsonEncoder {
    fn encode(
        &mut self,
        columns: &[ArrayRef],
        out: &mut Vec<u8>,
        ends: &mut Vec<usize>,
    ) -> Result<()> {
        let rows = check_columns(&self.fields, columns)?;
        for row in 0..rows {
            for ((f, head), column) in self.fields.iter().zip(&self.prefixes).zip(columns) {
                out.extend_from_slice(head);
                write_value(&f.ty, column, row, out);
            }
            out.push(b'}');
            ends.push(out.len());
        }
        Ok(())
    }
}
