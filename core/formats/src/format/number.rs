//! Fixed-width big-endian numbers, as in Kafka's `LongSerializer`, `IntegerSerializer` and
//! `DoubleSerializer`.

use super::rows::RowBuilder;
use super::{Decoded, Decoder, Encoder, check_single_field, single_column};
use arrow_array::{Array, ArrayRef, cast::AsArray, types::Float64Type};
use wellhead_base::{Error, Result};
use wellhead_expr::types::{Field, Type};

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Width {
    Int64,
    Int32,
    Double,
}

pub(super) struct NumberCodec {
    width: Width,
    fields: Vec<Field>,
}
impl NumberCodec {
    /// `Int64` also accepts a timestamp column, in milliseconds.
    pub fn new(width: Width, fields: &[Field]) -> Result<NumberCodec> {
        match width {
            Width::Int64 => check_single_field("int64", fields, &[Type::Int, Type::Timestamp])?,
            Width::Int32 => check_single_field("int32", fields, &[Type::Int])?,
            Width::Double => check_single_field("double", fields, &[Type::Float])?,
        }
        Ok(NumberCodec { width, fields: fields.to_vec() })
    }
}
impl Decoder for NumberCodec {
    fn decode(&mut self, payloads: &[Option<&[u8]>]) -> Decoded {
        let mut rows = RowBuilder::new(&self.fields, payloads.len());
        for p in payloads {
            let outcome = match (p, rows.columns.first_mut()) {
                // Earlier releases encoded null as an empty payload.
                (Some([]), Some(column)) => {
                    let _: () = column.null();
                    Ok(())
                }
                (Some(bytes), Some(column)) => match self.width {
                    Width::Int64 => {
                        exact(bytes, "an integer").map(|b| column.int(i64::from_be_bytes(b)))
                    }
                    Width::Int32 => exact(bytes, "an integer of 32 bits")
                        .map(|b| column.int(i64::from(i32::from_be_bytes(b)))),
                    Width::Double => {
                        exact(bytes, "a double").map(|b| column.float(f64::from_be_bytes(b)))
                    }
                },
                _ => Ok(()),
            };
            rows.end(outcome);
        }
        rows.finish()
    }
}
fn exact<const N: usize>(bytes: &[u8], what: &str) -> Result<[u8; N], String> {
    bytes.try_into().map_err(|_| format!("found {} bytes, expected {N} for {what}", bytes.len()))
}
impl Encoder for NumberCodec {
    /// A value that overflows `int32` is an error and is never truncated.
    fn encode(
        &mut self,
        columns: &[ArrayRef],
        out: &mut Vec<u8>,
        ends: &mut Vec<usize>,
    ) -> Result<()> {
        let column = single_column(&self.fields, columns)?;
        if self.width == Width::Double {
            let values = column.as_primitive::<Float64Type>();
            for row in 0..values.len() {
                if values.is_valid(row) {
                    out.extend_from_slice(&values.value(row).to_be_bytes());
                }
                ends.push(out.len());
            }
            return Ok(());
        }
        let values = super::integers(column);
        for (row, x) in values.iter().enumerate() {
            if column.is_valid(row) {
                if self.width == Width::Int64 {
                    out.extend_from_slice(&x.to_be_bytes());
                } else {
                    let small = i32::try_from(*x).map_err(|_| {
                        Error::invalid_arg(format!(
                            "{x} of column \"{}\" does not fit the 32 bits of the format int32",
                            self.fields[0].name
                        ))
                    })?;
                    out.extend_from_slice(&small.to_be_bytes());
                }
            }
            ends.push(out.len());
        }
        Ok(())
    }
    fn null_is_none(&self) -> bool {
        true
    }
}
