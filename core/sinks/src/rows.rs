//! Decodes a partition's records into the columns of its stream or table.

use arrow_array::{ArrayRef, BooleanArray};
use std::collections::BTreeMap;
use std::ops::Range;
use wellhead_base::{Result, fnv};
use wellhead_expr::Field;
use wellhead_formats::format::{Decoder, InputCheck, SourceDecoder, SourceSchema};

/// Consecutive records of one partition and leader epoch.
pub struct Rows {
    pub partition: i32,
    pub leader_epoch: i32,
    /// The offsets that the records span, including the unreadable ones.
    pub span: Range<i64>,
    /// The readable records, with a column for each of [`fields`].
    pub columns: Vec<ArrayRef>,
    pub metadata: Vec<RowMetadata>,
    /// The reason for each unreadable record, by offset.
    pub unreadable: BTreeMap<i64, String>,
    last_checksum: u32,
}

impl Rows {
    /// The last record's offset, and a checksum of its timestamp, key and value.
    pub fn last_record(&self) -> (i64, u32) {
        (self.span.end - 1, self.last_checksum)
    }
}

pub struct RowMetadata {
    pub offset: i64,
    /// Negative if the record has none.
    pub timestamp_ms: i64,
    pub is_tombstone: bool,
    pub has_key: bool,
}

/// The key columns, then the value columns.
pub fn fields(source: &SourceSchema) -> Vec<Field> {
    [&source.key[..], &source.fields].concat()
}

pub struct RowDecoder {
    key: Option<SourceDecoder>,
    value: SourceDecoder,
}

impl RowDecoder {
    pub fn new(source: &SourceSchema) -> Result<RowDecoder> {
        let check = InputCheck::logged(source.clone());
        let key = (!source.key.is_empty())
            .then(|| SourceDecoder::key(source.clone(), &source.key, &check))
            .transpose()?;
        Ok(RowDecoder { key, value: SourceDecoder::value(source.clone(), &source.fields, &check)? })
    }

    /// Decodes at least one record. Fails if they may be readable later, as when the schema
    /// registry is down.
    pub fn decode(
        &mut self,
        partition: i32,
        leader_epoch: i32,
        offsets: &[i64],
        timestamps: &[i64],
        keys: &[Option<&[u8]>],
        values: &[Option<&[u8]>],
    ) -> Result<Rows> {
        let (mut columns, mut unreadable) = (Vec::new(), BTreeMap::new());
        let key = self.key.as_mut().map(|decoder| ("key", decoder.decode(keys)));
        for (part, decoded) in key.into_iter().chain([("value", self.value.decode(values))]) {
            decoded.stop.map_or(Ok(()), Err)?;
            columns.extend(decoded.columns);
            for (row, reason) in decoded.bad {
                unreadable.insert(offsets[row], format!("its {part} is unreadable: {reason}"));
            }
        }
        let is_readable = |row: &usize| !unreadable.contains_key(&offsets[*row]);
        if !unreadable.is_empty() {
            let keep: BooleanArray = (0..offsets.len()).map(|i| Some(is_readable(&i))).collect();
            for column in &mut columns {
                *column = arrow_select::filter::filter(column, &keep).expect("equal lengths");
            }
        }
        let deleted = self.value.deleted();
        let metadata = (0..offsets.len())
            .filter(is_readable)
            .map(|row| RowMetadata {
                offset: offsets[row],
                timestamp_ms: timestamps[row],
                has_key: keys[row].is_some(),
                is_tombstone: values[row].is_none() || deleted.binary_search(&row).is_ok(),
            })
            .collect();
        let last = offsets.len() - 1;
        let span = offsets[0]..offsets[last] + 1;
        let [key, value] = [keys, values].map(|all| all[last].unwrap_or_default());
        let last_checksum = fnv::hash(&[&timestamps[last].to_be_bytes(), key, value]) as u32;
        Ok(Rows { partition, leader_epoch, span, columns, metadata, unreadable, last_checksum })
    }
}
