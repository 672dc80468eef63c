//! The raw format: the unchanged payload as one bytes column.

use super::rows::RowBuilder;
use super::{Decoded, Decoder, Encoder, check_single_field, single_column};
use arrow_array::{Array, ArrayRef, cast::AsArray};
use wellhead_base::Result;
use wellhead_expr::types::{Field, Type};

pub(super) struct RawCodec {
    fields: Vec<Field>,
}
impl RawCodec {
    pub fn new(fields: &[Field]) -> Result<RawCodec> {
        check_single_field("raw", fields, &[Type::Bytes])?;
        Ok(RawCodec { fields: fields.to_vec() })
    }
}
impl Decoder for RawCodec {
    fn decode(&mut self, payloads: &[Option<&[u8]>]) -> Decoded {
        let mut rows = RowBuilder::new(&self.fields, payloads.len());
        for p in payloads {
            let outcome = match (p, rows.columns.first_mut()) {
                (Some(bytes), Some(column)) => column.bytes(bytes).map_err(str::to_owned),
                _ => Ok(()),
            };
            rows.end(outcome);
        }
        rows.finish()
    }
}
impl Encoder for RawCodec {
    fn encode(
        &mut self,
        columns: &[ArrayRef],
        out: &mut Vec<u8>,
        ends: &mut Vec<usize>,
    ) -> Result<()> {
        let column = single_column(&self.fields, columns)?.as_binary::<i32>();
        for row in 0..column.len() {
            if column.is_valid(row) {
                out.extend_from_slice(column.value(row));
            }
            ends.push(out.len());
        }
        Ok(())
    }
    fn null_is_none(&self) -> bool {
        true
    }
}
