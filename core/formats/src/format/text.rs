//! The text format: one column as UTF-8 text. A leading byte-order mark is ignored, except in the
//! string of a key, whose bytes are its identity.

use super::rows::RowBuilder;
use super::{Decoded, Decoder, Encoder, check_single_field, json, single_column};
use arrow_array::types::{Decimal128Type, Float64Type};
use arrow_array::{Array, ArrayRef, StringArray, cast::AsArray};
use arrow_buffer::OffsetBuffer;
use std::fmt::NumBuffer;
use std::io::Write;
use std::sync::Arc;
use wellhead_base::Result;
pub(super) use wellhead_expr::decode::text::read;
use wellhead_expr::postgres::timestamp;
use wellhead_expr::types::{Field, Type};
use wellhead_expr::{calendar, decimal, numeric};

pub(super) struct TextCodec {
    fields: Vec<Field>,
    keeps_mark: bool,
}
impl TextCodec {
    pub fn new(fields: &[Field]) -> Result<TextCodec> {
        if !matches!(
            fields,
            [Field {
                ty: Type::Numeric
                    | Type::Decimal { .. }
                    | Type::Micros { .. }
                    | Type::List(_)
                    | Type::Struct(_)
                    | Type::Map(..),
                ..
            }]
        ) {
            check_single_field(
                "text",
                fields,
                &[Type::String, Type::Int, Type::Float, Type::Bool, Type::Timestamp, Type::Json],
            )?;
        }
        Ok(TextCodec { fields: fields.to_vec(), keeps_mark: false })
    }

    pub fn for_key(fields: &[Field]) -> Result<TextCodec> {
        let keeps_mark = matches!(fields, [Field { ty: Type::String, .. }]);
        Ok(TextCodec { keeps_mark, ..TextCodec::new(fields)? })
    }

    fn content<'a>(&self, payload: &'a [u8]) -> &'a [u8] {
        if self.keeps_mark { payload } else { super::strip_bom(payload) }
    }
}
impl Decoder for TextCodec {
    fn decode(&mut self, payloads: &[Option<&[u8]>]) -> Decoded {
        if let [Field { ty: Type::String, .. }] = self.fields[..]
            && let Some(column) = strings(self, payloads)
        {
            return Decoded { columns: vec![Arc::new(column)], bad: Vec::new(), stop: None };
        }
        let mut rows = RowBuilder::new(&self.fields, payloads.len());

        for p in payloads {
            let outcome = match (p, rows.columns.first_mut()) {
                // Earlier releases encoded null as an empty payload.
                (Some([]), Some(column)) if *column.ty() != Type::String => {
                    let _: () = column.null();
                    Ok(())
                }
                (Some(bytes), Some(column)) => match std::str::from_utf8(self.content(bytes)) {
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

/// Decodes strings, the usual record key, with one UTF-8 check for the whole column. Returns `None`
/// if a payload is invalid or the column is too long, so that the row path reports which one.
fn strings(codec: &TextCodec, payloads: &[Option<&[u8]>]) -> Option<StringArray> {
    let size: usize = payloads.iter().flatten().map(|bytes| bytes.len()).sum();
    i32::try_from(size).ok()?;
    let mut data = Vec::with_capacity(size);
    let ends = payloads.iter().map(|payload| {
        data.extend_from_slice(codec.content(payload.unwrap_or_default()));
        data.len() as i32
    });
    let offsets = OffsetBuffer::new(std::iter::once(0).chain(ends).collect());
    let nulls = payloads.contains(&None).then(|| payloads.iter().map(Option::is_some).collect());
    StringArray::try_new(offsets, data.into(), nulls).ok()
}

impl Encoder for TextCodec {
    fn encode(
        &mut self,
        columns: &[ArrayRef],
        out: &mut Vec<u8>,
        ends: &mut Vec<usize>,
    ) -> Result<()> {
        let column = single_column(&self.fields, columns)?;
        if let Some(strings) = column.as_string_opt::<i32>().filter(|s| s.null_count() == 0) {
            let offsets = strings.value_offsets();
            let (first, last) = (offsets[0] as usize, offsets[strings.len()] as usize);
            ends.extend(offsets[1..].iter().map(|end| out.len() + *end as usize - first));
            out.extend_from_slice(&strings.value_data()[first..last]);
            return Ok(());
        }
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

/// Appends the text of a non-null value. Nested values are JSON.
pub(super) fn write(ty: &Type, column: &ArrayRef, row: usize, out: &mut Vec<u8>) {
    match ty {
        Type::String | Type::Json => {
            out.extend_from_slice(column.as_string::<i32>().value(row).as_bytes());
        }
        Type::Bytes => super::write_base64(column.as_binary::<i32>().value(row), out),
        Type::Int => {
            out.extend(super::integers(column)[row].format_into(&mut NumBuffer::new()).as_bytes());
        }
        // Debug keeps ".0" and uses exponents for extreme values. Both round-trip.
        Type::Float => write!(out, "{:?}", column.as_primitive::<Float64Type>().value(row))
            .expect("writing to memory cannot fail"),
        Type::Decimal { scale, .. } => {
            decimal::write_bytes(column.as_primitive::<Decimal128Type>().value(row), *scale, out);
        }
        Type::Numeric => numeric::write(column, row, out),
        Type::Bool => {
            out.extend_from_slice(if column.as_boolean().value(row) { b"true" } else { b"false" });
        }
        Type::Timestamp => calendar::write(super::integers(column)[row], out),
        Type::Micros { is_instant } => {
            timestamp::write_stored(super::integers(column)[row], *is_instant, false, out);
        }
        Type::List(_) | Type::Struct(_) | Type::Map(..) => json::write_value(ty, column, row, out),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(payloads: &[Option<&[u8]>]) -> (StringArray, Vec<usize>) {
        let decoded = TextCodec::new(&[Field::new("key", Type::String)]).unwrap().decode(payloads);
        (decoded.columns[0].as_string().clone(), decoded.bad.iter().map(|(row, _)| *row).collect())
    }

    #[test]
    fn strings_keep_null_and_empty_apart() {
        let decoded = decode(&[Some("\u{feff}é".as_bytes()), None, Some(b"")]);
        assert_eq!(decoded, (vec![Some("é"), None, Some("")].into(), vec![]));
    }

    #[test]
    fn a_slice_of_strings_is_appended_to_earlier_payloads() {
        let column = StringArray::from(vec!["a", "bc", "", "d", "e"]).slice(1, 3);
        let (mut out, mut ends) = (b"xyz".to_vec(), vec![3]);
        let mut codec = TextCodec::new(&[Field::new("key", Type::String)]).unwrap();
        codec.encode(&[Arc::new(column)], &mut out, &mut ends).unwrap();
        assert_eq!((out, ends), (b"xyzbcd".to_vec(), vec![3, 5, 5, 6]));
    }

    #[test]
    fn a_character_split_across_two_records_is_invalid_in_both() {
        let decoded = decode(&[Some(b"a"), Some(b"\xc3"), Some(b"\xa9")]);
        assert_eq!(decoded, (vec![Some("a"), None, None].into(), vec![1, 2]));
    }
}
