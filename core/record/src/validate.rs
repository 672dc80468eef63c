//! Validates a produced batch by the rules of Kafka's `LogValidator`, and ensures that consumers
//! can decode it.
//!
//! Records are checked ([`crate::walk`]) in the same pass over memory as the checksum. Valid
//! records cause no allocation, and large batches are decompressed in bounded memory.

use crate::codec::{self, Codec};
use crate::layout::*;
use crate::walk::{RecordSummary, RecordWalker, SliceSource, Source, StreamSource};
use crate::{BatchError, BatchMeta, BatchRef, Crc32c, TimestampType};
use std::cell::RefCell;
use wellhead_base::limits::{
    BUFFERED_VALIDATION_BYTES_MAX, DECOMPRESSED_BATCH_BYTES_MAX, RECORDS_PER_BATCH_MAX,
};

/// A topic's constraints on records.
#[derive(Clone, Copy, Debug)]
pub struct ValidationRules {
    /// Every record has a key: the topic compacts.
    pub keys_required: bool,
    /// The least and the greatest time a record may have, in ms; one without a time (-1) always
    /// passes.
    pub timestamp_min: i64,
    pub timestamp_max: i64,
    /// The maximum decompressed size.
    pub bytes_max: usize,
}

/// A topic constraint that a well-formed record violates.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RecordViolation {
    NoKey,
    Timestamp(i64),
}

/// The result of validating a batch's records.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ValidatedBatch {
    /// The greatest of the records' own times; -1 where none is above it. The header may say
    /// otherwise.
    pub max_timestamp: i64,
    /// Bytes of the records uncompressed.
    pub plain_bytes: u64,
    /// The batch needs [`BatchRef::rewritten`]: some clients cannot read its offsets, nulls or
    /// flags.
    pub needs_rewrite: bool,
    /// The first violations, with their record indexes.
    pub violations: Vec<(u32, RecordViolation)>,
}

/// The maximum number of violations reported per batch.
const VIOLATIONS_MAX: usize = 100;
/// The checksum goes ahead of the walk by so much, so that the walk finds the bytes in a near
/// cache.
const CHUNK_BYTES: usize = 128 * 1024;

thread_local! {
    /// The decompression buffer.
    static SCRATCH: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

impl BatchRef<'_> {
    /// The rules for the header of a batch that a producer sends: offsets from 0, as many records
    /// as offsets and at least one, no control records, and a sequence where there is a producer
    /// id. Does not open the batch, nor look at its CRC.
    pub fn check_produced_header(&self) -> Result<(), BatchError> {
        let (records, last_offset_delta) = (self.record_count(), self.last_offset_delta());
        // parse() keeps the delta at 0 or above, so that an empty batch fails here as well.
        if i64::from(records) != i64::from(last_offset_delta) + 1 {
            return Err(BatchError::BadCount { records, last_offset_delta });
        }
        if self.base_offset() != 0 {
            return Err(BatchError::BadHeader("the base offset of a produced batch must be 0"));
        }
        if self.is_control() {
            return Err(BatchError::BadHeader("producers may not write control records"));
        }
        if self.producer_id() >= 0 && self.base_sequence() < 0 {
            return Err(BatchError::BadHeader("a producer id needs a sequence"));
        }
        if self.producer_id() < 0 && self.is_transactional() {
            return Err(BatchError::BadHeader("a transactional batch needs a producer id"));
        }
        if records > RECORDS_PER_BATCH_MAX {
            return Err(BatchError::TooManyRecords { records, max: RECORDS_PER_BATCH_MAX });
        }
        Ok(())
    }

    /// Checks the CRC and every record. An error includes the record's index if it concerns one.
    pub fn validate_produced(
        &self,
        rules: &ValidationRules,
    ) -> Result<ValidatedBatch, (BatchError, Option<u32>)> {
        let mut sum = ValidatedBatch {
            max_timestamp: NO_TIMESTAMP,
            plain_bytes: 0,
            // Only a broker sets these bits. As in Kafka, a producer's have no effect.
            needs_rewrite: self.has_delete_horizon() || self.is_erasure() || self.is_redacted(),
            violations: Vec::new(),
        };
        let mut each = |r: RecordSummary| {
            sum.max_timestamp = sum.max_timestamp.max(r.timestamp);
            sum.needs_rewrite |= r.needs_rewrite;
            let bad_timestamp = (r.timestamp > rules.timestamp_max
                || r.timestamp < rules.timestamp_min)
                && r.timestamp != NO_TIMESTAMP;
            if (r.keyless && rules.keys_required) || bad_timestamp {
                add_violation(&mut sum.violations, r, rules.keys_required);
            }
        };
        let mut walk = RecordWalker::new(&self.meta());
        let done = match self.codec() {
            Codec::None => self.validate_plain(&mut walk, &mut each),
            codec => self.verify_crc().and_then(|()| {
                self.validate_compressed(codec, rules.bytes_max, &mut walk, &mut each)
            }),
        };
        match done {
            Ok(plain_bytes) => {
                sum.plain_bytes = plain_bytes;
                Ok(sum)
            }
            Err(e @ BatchError::BadRecord(_)) => Err((e, Some(walk.seen))),
            Err(e) => Err((e, None)),
        }
    }

    /// Alternates checksum and record checks by chunk. A CRC mismatch takes precedence.
    fn validate_plain(
        &self,
        walk: &mut RecordWalker,
        mut each: impl FnMut(RecordSummary),
    ) -> Result<u64, BatchError> {
        let (body, mut source) = (self.body(), SliceSource::new(self.body()));
        if self.len() <= 2 * CHUNK_BYTES {
            self.verify_crc()?;
            walk.advance(&mut source, u64::MAX, each)?;
        } else {
            let mut crc = Crc32c::new();
            crc.update(&self.bytes()[AT_ATTRIBUTES..HEADER_LEN]);
            let (mut summed, mut walked) = (0, Ok(()));
            for piece in body.chunks(CHUNK_BYTES) {
                crc.update(piece);
                summed += piece.len() as u64;
                if walked.is_ok() {
                    walked = walk.advance(&mut source, summed, &mut each);
                }
            }
            let (stored, computed) = (self.crc(), crc.finish());
            if stored != computed {
                return Err(BatchError::BadCrc { stored, computed });
            }
            walked?;
        }
        walk.finish(&mut source)?;
        Ok(body.len() as u64)
    }

    fn validate_compressed(
        &self,
        codec: Codec,
        bytes_max: usize,
        walk: &mut RecordWalker,
        mut each: impl FnMut(RecordSummary),
    ) -> Result<u64, BatchError> {
        if codec == Codec::Lz4 && !codec::lz4_ends(self.body()) {
            return Err(BatchError::BadCompression(codec.name()));
        }
        match self.validate_buffered(
            codec,
            bytes_max.min(BUFFERED_VALIDATION_BYTES_MAX),
            walk,
            &mut each,
        ) {
            Err(BatchError::TooLarge { .. }) if bytes_max > BUFFERED_VALIDATION_BYTES_MAX => {}
            done => return done,
        }
        // Seldom: most batches are small, and are opened faster in one piece.
        let Some(reader) = codec::reader(codec, self.body())? else {
            return self.validate_buffered(codec, bytes_max, walk, &mut each);
        };
        let mut source = StreamSource::new(reader, codec.name(), bytes_max);
        walk.advance(&mut source, u64::MAX, each)?;
        walk.finish(&mut source)?;
        Ok(source.position())
    }

    fn validate_buffered(
        &self,
        codec: Codec,
        bytes_max: usize,
        walk: &mut RecordWalker,
        each: &mut impl FnMut(RecordSummary),
    ) -> Result<u64, BatchError> {
        SCRATCH.with_borrow_mut(|scratch| {
            let done = codec::decompress(codec, self.body(), scratch, bytes_max).and_then(|()| {
                let mut source = SliceSource::new(scratch);
                walk.advance(&mut source, u64::MAX, each)?;
                walk.finish(&mut source)?;
                Ok(scratch.len() as u64)
            });
            if scratch.capacity() > BUFFERED_VALIDATION_BYTES_MAX {
                *scratch = Vec::new();
            }
            done
        })
    }

    /// Whether a consumer can decode every record. Decompresses the whole batch.
    pub fn is_readable(&self) -> bool {
        let records = |scratch: &mut Vec<u8>| {
            self.records(scratch, DECOMPRESSED_BATCH_BYTES_MAX)?.try_for_each(|r| r.map(drop))
        };
        self.record_count() <= RECORDS_PER_BATCH_MAX && records(&mut Vec::new()).is_ok()
    }

    /// Re-encodes a batch with consecutive offsets and CreateTime. It must have passed
    /// [`Self::check_produced_header`] and [`Self::validate_produced`]. `bytes_max` limits
    /// decompression.
    pub fn rewritten(
        &self,
        codec: Codec,
        level: i32,
        bytes_max: usize,
    ) -> Result<Vec<u8>, BatchError> {
        let mut scratch = Vec::new();
        let body = self.plain_body(&mut scratch, bytes_max)?;
        let meta = BatchMeta { timestamp_type: TimestampType::CreateTime, ..self.meta() };
        let mut b = crate::BatchBuilder::new(crate::BuilderOptions {
            codec,
            level,
            producer_id: self.producer_id(),
            producer_epoch: self.producer_epoch(),
            base_sequence: self.base_sequence(),
            transactional: self.is_transactional(),
            ..crate::BuilderOptions::default()
        });
        for r in crate::Records::new(&meta, body)?.renumbered() {
            let r = r?;
            b.append(r.timestamp, r.key, r.value, r.headers())?;
        }
        b.finish()
    }
}

#[cold]
fn add_violation(list: &mut Vec<(u32, RecordViolation)>, r: RecordSummary, keys_required: bool) {
    if list.len() < VIOLATIONS_MAX {
        list.push((
            r.index,
            if r.keyless && keys_required {
                RecordViolation::NoKey
            } else {
                RecordViolation::Timestamp(r.timestamp)
            },
        ));
    }
}
