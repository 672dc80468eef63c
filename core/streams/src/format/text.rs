//! The text format: one column as UTF-8 text. A leading byte-order mark is ignored.

use super::column::{Column, RowBuilder};
use super::{Decoded, Decoder, Encoder, base64_text, check_single_field, json, single_column};
use crate::types::{Field, Type};
use crate::{calendar, decimal};
use arrow_array::types::{Decimal128Type, Float64Type};
use arrow_array::{Array, ArrayRef, cast::AsArray};
use std::io::Write;
use wellhead_base::Result;

pub(super) struct TextCodec {
    fields: Vec<Field>,
}
impl TextCodec {
    pub fn new(fields: &[Field]) -> Result<TextCodec> {
        if !matches!(
            fields,
            [Field {
                ty: Type::Decimal { .. } | Type::List(_) | Type::Struct(_) | Type::Map(..),
                ..
            }]
        ) {
            check_single_field(
                "text",
                fields,
                &[Type::String, Type::Int, Type::Float, Type::Bool, Type::Timestamp, Type::Json],
            )?;
        }
        Ok(TextCodec { fields: fields.to_vec() })
    }
}
impl Decoder for TextCodec {
    fn decode(&mut self, payloads: &[Option<&[u8]>]) -> Decoded {
        let mut rows = RowBuilder::new(&self.fields, payloads.len());
        for p in payloads {
            let outcome = match (p, rows.columns.first_mut()) {
                // Earlier releases encoded null as an empty payload.
                (Some([]), Some(column)) if *column.ty() != Type::String => {
                    let _: () = column.null();
                    Ok(())
                }
                (Some(bytes), Some(column)) => match std::str::from_utf8(super::strip_bom(bytes)) {
                    Ok(text) => read(text, column),
                    Err(e) => Err(super::not_utf8(&e)),
                },
                _ => Ok(()),
            };
            rows.end(outcome);
        }
        rows.finish()
    }
}
impl Encoder for TextCodec {
    fn encode(
        &mut self,
        columns: &[ArrayRef],
        out: &mut Vec<u8>,
        ends: &mut Vec<usize>,
    ) -> Result<()> {
        let column = single_column(&self.fields, columns)?;
        for row in 0..column.len() {
            if column.is_valid(row) {
                write(&self.fields[0].ty, column, row, out);
            }
            ends.push(out.len());
        }
        Ok(())
    }
    fn null_is_none(&self) -> bool {
        true
    }
}

/// Parses `text` as the column's type and appends it. Nested values are JSON.
pub(super) fn read(text: &str, column: &mut Column) -> Result<(), String> {
    let not = |what: &str| format!("{} is not {what}", super::quoted(text));
    match column.ty() {
        Type::String => column.bytes(text.as_bytes())?,
        Type::Json => {
            json::check(text.as_bytes()).map_err(|e| format!("not JSON: {e}"))?;
            column.bytes(text.as_bytes())?;
        }
        Type::Bytes => base64_text(text.as_bytes(), column)?,
        Type::Int => column.int(text.parse().map_err(|_| not("an integer of 64 bits"))?),
        Type::Float => column.float(text.parse().map_err(|_| not("a number"))?),
        Type::Decimal { .. } => column.decimal_text(text.as_bytes())?,
        Type::Bool if text.eq_ignore_ascii_case("true") => column.bool(true),
        Type::Bool if text.eq_ignore_ascii_case("false") => column.bool(false),
        Type::Bool => return Err(not("true or false")),
        Type::Timestamp => {
            let ms = text.parse().ok().or_else(|| calendar::parse(text));
            column.int(ms.ok_or_else(|| not("a timestamp (ISO 8601, or milliseconds)"))?);
        }
        Type::List(_) | Type::Struct(_) | Type::Map(..) => {
            json::check(text.as_bytes()).map_err(|e| format!("not JSON: {e}"))?;
            json::append(text.trim_ascii().as_bytes(), column)?;
        }
    }
    Ok(())
}

/// Appends the text of a non-null value. Nested values are JSON.
pub(super) fn write(ty: &Type, column: &ArrayRef, row: usize, out: &mut Vec<u8>) {
    match ty {
        Type::String | Type::Json => {
            out.extend_from_slice(column.as_string::<i32>().value(row).as_bytes());
        }
        Type::Bytes => super::write_base64(column.as_binary::<i32>().value(row), out),
        Type::Int => {
            write!(out, "{}", super::integers(column)[row]).expect("writing to memory cannot fail");
        }
        // Debug keeps ".0" and uses exponents for extreme values. Both round-trip.
        Type::Float => write!(out, "{:?}", column.as_primitive::<Float64Type>().value(row))
            .expect("writing to memory cannot fail"),
        Type::Decimal { scale, .. } => {
            decimal::write_bytes(column.as_primitive::<Decimal128Type>().value(row), *scale, out);
        }
        Type::Bool => {
            out.extend_from_slice(if column.as_boolean().value(row) { b"true" } else { b"false" });
        }
        Type::Timestamp => calendar::write(super::integers(column)[row], out),
        Type::List(_) | Type::Struct(_) | Type::Map(..) => json::write_value(ty, column, row, out),
    }
}
