//! Selects and converts the batches of a restored chunk, without I/O.

use crate::chunk::{has_data, is_aborted};
use crate::manifest::Aborted;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::limits::DECOMPRESSED_BATCH_BYTES_MAX;
use wellhead_record::layout::{AT_ATTRIBUTES, ATTR_TRANSACTIONAL};
use wellhead_record::{
    BatchBuilder, BatchError, BatchRef, Batches, BuilderOptions, NO_EPOCH, NO_PRODUCER_ID,
    NO_SEQUENCE, set_producer,
};

/// What becomes of a record of an internal topic.
#[derive(Debug, PartialEq, Eq)]
pub enum RecordEdit {
    Keep,
    Remove,
    SetValue(Vec<u8>),
}

/// Gets the key and the value of each record that has both.
pub type RecordEditor = Arc<dyn Fn(&[u8], &[u8]) -> RecordEdit + Send + Sync>;

/// Makes batches fit for a log: committed records only, of no producer. Another cluster assigns the
/// same producer ids, and a transaction without its marker would never end.
pub(super) struct Cleaner<'a> {
    pub aborted: &'a [Aborted],
    pub editor: Option<&'a RecordEditor>,
}

/// The batches that have some of `offsets`. The result ends exactly where they do, if necessary
/// with an empty batch of the leader epoch `last_epoch`, as after compaction.
pub(super) fn select(
    batches: &[u8],
    offsets: &Range<i64>,
    last_epoch: i32,
    cleaner: Option<&Cleaner<'_>>,
) -> Result<Vec<u8>, BatchError> {
    let (mut out, mut end, mut scratch) = (Vec::with_capacity(batches.len()), None, Vec::new());
    for batch in Batches::new(batches) {
        let (batch, len) = (batch?, out.len());
        if !offsets.contains(&batch.last_offset()) {
            continue;
        }
        // The conversion computes a new checksum.
        batch.verify_crc()?;
        match cleaner {
            Some(cleaner) => cleaner.append(&batch, &mut scratch, &mut out)?,
            None => out.extend_from_slice(batch.bytes()),
        }
        if out.len() > len {
            end = Some(batch.last_offset() + 1);
        }
    }
    if end != Some(offsets.end) {
        append_empty(offsets.end - 1..offsets.end, last_epoch, &mut out)?;
    }
    Ok(out)
}

/// Appends a batch that spans these offsets without a record.
pub(super) fn append_empty(
    offsets: Range<i64>,
    epoch: i32,
    out: &mut Vec<u8>,
) -> Result<(), BatchError> {
    let mut empty = builder(offsets.start, epoch);
    empty.set_last_offset_delta(i32::try_from(offsets.end - 1 - offsets.start).unwrap_or(-1))?;
    empty.finish_into(out)
}

impl Cleaner<'_> {
    pub fn append(
        &self,
        batch: &BatchRef<'_>,
        scratch: &mut Vec<u8>,
        out: &mut Vec<u8>,
    ) -> Result<(), BatchError> {
        if !has_data(batch) || is_aborted(batch, self.aborted) {
            return Ok(());
        }
        let Some(editor) = self.editor else {
            let at = out.len();
            out.extend_from_slice(batch.bytes());
            let attributes = batch.attributes() & !ATTR_TRANSACTIONAL;
            out[at + AT_ATTRIBUTES..][..2].copy_from_slice(&attributes.to_be_bytes());
            set_producer(&mut out[at..], NO_PRODUCER_ID, NO_EPOCH, NO_SEQUENCE);
            return Ok(());
        };
        let mut edited = builder(batch.base_offset(), batch.leader_epoch());
        for record in batch.records(scratch, DECOMPRESSED_BATCH_BYTES_MAX)? {
            let mut record = record?;
            match record.key.zip(record.value).map(|(key, value)| editor(key, value)) {
                None | Some(RecordEdit::Keep) => edited.append_record(&record)?,
                Some(RecordEdit::Remove) => {}
                Some(RecordEdit::SetValue(value)) => {
                    record.value = Some(&value);
                    edited.append_record(&record)?;
                }
            }
        }
        if edited.is_empty() {
            return Ok(());
        }
        edited.set_last_offset_delta(batch.last_offset_delta())?;
        edited.finish_into(out)
    }
}

fn builder(base_offset: i64, leader_epoch: i32) -> BatchBuilder {
    BatchBuilder::new(BuilderOptions { base_offset, leader_epoch, ..BuilderOptions::default() })
}
