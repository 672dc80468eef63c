//! Confluent's wire format: a zero byte and a four-byte schema id before each record. Protobuf adds
//! message indexes.
//!
//! These wrappers add the header to another format. The Avro decoder parses it itself, because it
//! selects a writer schema by id.

use super::{Decoded, Decoder, Encoder};
use arrow_array::ArrayRef;
use wellhead_base::{Error, Result};

pub(super) fn header(schema_id: u32) -> Vec<u8> {
    [&[0][..], &schema_id.to_be_bytes()].concat()
}

/// Splits a payload into its schema id and the rest.
pub(super) fn open(payload: &[u8]) -> Result<(u32, &[u8]), String> {
    let Some((header, rest)) = payload.split_first_chunk::<5>() else {
        return Err(format!(
            "the record has {} bytes, but the header of Confluent's wire format needs 5",
            payload.len()
        ));
    };
    if header[0] != 0 {
        return Err(format!(
            "the first byte is {}, but Confluent's wire format starts with 0",
            header[0]
        ));
    }
    Ok((u32::from_be_bytes([header[1], header[2], header[3], header[4]]), rest))
}

/// Skips Protobuf's message indexes, or fails if they identify another message type.
pub(super) type SkipMessageIndexes = Box<dyn Fn(&[u8]) -> Result<&[u8], String> + Send>;

pub(super) struct FramedDecoder {
    pub inner: Box<dyn Decoder>,
    pub schema_id: Option<u32>,
    pub skip_indexes: Option<SkipMessageIndexes>,
}
impl FramedDecoder {
    fn open<'a>(&self, payload: &'a [u8]) -> Result<&'a [u8], String> {
        let (id, rest) = open(payload)?;
        match self.schema_id {
            Some(want) if want != id => Err(format!("written with schema {id}, expected {want}")),
            _ => self.skip_indexes.as_ref().map_or(Ok(rest), |pass| pass(rest)),
        }
    }
}
impl Decoder for FramedDecoder {
    fn decode(&mut self, payloads: &[Option<&[u8]>]) -> Decoded {
        let mut bad = Vec::new();
        let mut records = Vec::with_capacity(payloads.len());
        for (row, payload) in payloads.iter().enumerate() {
            records
                .push(payload.and_then(|p| self.open(p).map_err(|why| bad.push((row, why))).ok()));
        }
        let mut all = self.inner.decode(&records);
        all.bad.extend(bad);
        all.bad.sort_by_key(|(row, _)| *row);
        all
    }
}

/// Surrounds each record of another encoder with a fixed header and trailer.
pub(super) struct FramedEncoder {
    pub inner: Box<dyn Encoder>,
    header: Vec<u8>,
    trailer: &'static [u8],
    /// The inner encoder's output: bytes and end offsets.
    plain: (Vec<u8>, Vec<usize>),
}
impl FramedEncoder {
    pub fn new(
        format: &str,
        inner: Box<dyn Encoder>,
        schema_id: Option<u32>,
        message_indexes: &[u8],
    ) -> Result<FramedEncoder> {
        let id = schema_id.ok_or_else(|| {
            Error::invalid_arg(format!("writing framed {format} requires schema_id"))
        })?;
        Ok(FramedEncoder::with_affixes([&header(id)[..], message_indexes].concat(), inner, b""))
    }
    pub fn with_affixes(
        header: Vec<u8>,
        inner: Box<dyn Encoder>,
        trailer: &'static [u8],
    ) -> FramedEncoder {
        FramedEncoder { inner, header, trailer, plain: Default::default() }
    }
}
impl Encoder for FramedEncoder {
    fn encode(
        &mut self,
        columns: &[ArrayRef],
        out: &mut Vec<u8>,
        ends: &mut Vec<usize>,
    ) -> Result<()> {
        let (bytes, rows) = &mut self.plain;
        bytes.clear();
        rows.clear();
        self.inner.encode(columns, bytes, rows)?;
        let mut from = 0;
        for end in rows {
            out.extend_from_slice(&self.header);
            out.extend_from_slice(&bytes[from..*end]);
            out.extend_from_slice(self.trailer);
            ends.push(out.len());
            from = *end;
        }
        Ok(())
    }
}
