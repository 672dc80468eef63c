//! A proposed metadata batch and its committed position.

use bytes::Bytes;
use std::fmt;
use wellhead_base::limits::QUORUM_BATCH_BYTES_MAX;
use wellhead_record::BatchRef;

/// A validated record batch with the records of one metadata command.
#[derive(Clone, PartialEq, Eq)]
pub struct MetadataBatch {
    bytes: Bytes,
    records: i64,
}

impl MetadataBatch {
    /// Accepts exactly one batch with a valid checksum and contiguous offsets.
    pub fn new(bytes: Bytes) -> Result<Self, &'static str> {
        if bytes.len() > QUORUM_BATCH_BYTES_MAX {
            return Err("the metadata batch exceeds the quorum's size limit");
        }
        let Ok(batch) = BatchRef::parse(&bytes) else { return Err("not a record batch") };
        if batch.len() != bytes.len() {
            return Err("there is more than one batch");
        }
        if batch.verify_crc().is_err() {
            return Err("the checksum is wrong");
        }
        let records = i64::from(batch.last_offset_delta()) + 1;
        if records < 1 || records != i64::from(batch.record_count()) {
            return Err("the batch has no records, or gaps between them");
        }
        Ok(Self { bytes, records })
    }
    /// As it was proposed: offset and epoch are not those that it has in the metadata log.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }
    pub fn records(&self) -> i64 {
        self.records
    }
}
impl fmt::Debug for MetadataBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
impl fmt::Display for MetadataBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} records", self.records)
    }
}

/// Where committed records are in `__cluster_metadata-0`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CommittedBatch {
    /// Of the first record; for an entry without records, of the next one.
    pub offset: i64,
    /// Of the last record; `offset - 1` without records.
    pub last_offset: i64,
    pub leader_epoch: i32,
}
