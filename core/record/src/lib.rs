//! Kafka's record batch format v2: building, parsing, validation and compression
//! (docs/internals/format.md, "Record batches"). Also reads the legacy formats, and provides the
//! [`partitioner`] that producers and streams share.
//!
//! Lengths and counts are checked before allocating or indexing, the caller bounds decompression,
//! and no input causes a panic. The crate does no I/O; codec contexts are thread-local. [`patch`]
//! assigns offsets in place.
// The hot loops are measured (bench/micro/batch.rs); without it the varint readers stay calls.
#![allow(clippy::inline_always)]

mod batch;
mod builder;
mod codec;
pub mod control;
mod crc;
mod error;
pub mod layout;
mod legacy;
pub mod partitioner;
pub mod patch;
mod records;
mod validate;
mod varint;
mod walk;

pub use batch::{BatchRef, Batches};
pub use builder::{BatchBuilder, BuilderOptions, NO_HEADERS, record_size_max};
pub use codec::{Codec, LEVEL_DEFAULT, compress, decompress};
pub use control::{ControlType, EndTxnMarker};
pub use crc::{Crc32c, crc32c};
pub use error::BatchError;
pub use layout::{
    HEADER_LEN, LOG_OVERHEAD, MAGIC, NO_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE, NO_TIMESTAMP,
};
pub use legacy::{LegacyMessage, StoredBatch, StoredBatches};
pub use patch::{set_base_offset, set_leader_epoch, set_max_timestamp, set_producer};
pub use records::{BatchMeta, ERASURE_HEADER, Headers, RecordRef, Records, TimestampType};
pub use validate::{RecordViolation, ValidatedBatch, ValidationRules};

#[cfg(test)]
mod tests;
