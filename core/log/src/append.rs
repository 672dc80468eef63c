//! Validates and normalizes batches before an append (Kafka's `LogValidator`). No I/O.
//!
//! Every record of a producer's batch is checked, so acknowledged data is readable and matches its
//! batch header. A valid batch is written unchanged. A wrong max timestamp is patched in place. A
//! batch is rewritten if the topic uses another codec or some clients could not decode it, as when
//! its offsets are out of order.

use crate::batch::{BatchHeader, parse_marker};
use crate::config::{Compression, KeyPlacement, LogConfig};
use crate::error::{AppendError, RecordError};
use crate::producers::VerificationGuard;
use wellhead_base::Code;
use wellhead_base::limits::{DECOMPRESSED_BATCH_BYTES_MAX, produced_batch_bytes_max};
use wellhead_record::layout::ATTR_ERASURE;
use wellhead_record::patch::add_attributes;
use wellhead_record::{
    BatchError, BatchRef, Batches, BuilderOptions, Codec, ERASURE_HEADER, EndTxnMarker,
    LEVEL_DEFAULT, RecordRef, RecordViolation, TimestampType, ValidatedBatch, ValidationRules,
};
use wellhead_record::{HEADER_LEN, set_base_offset, set_leader_epoch, set_max_timestamp};

/// The maximum number of per-record errors in a produce response for one batch.
const RECORD_ERRORS_MAX: usize = 100;

/// The source of an append, which determines how it is validated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendOrigin {
    /// A producer: everything is checked, offsets are assigned.
    Client,
    /// This broker (offsets, group state): offsets are assigned; sizes, timestamps and sequences
    /// are not checked.
    Coordinator,
    /// A leader's bytes: offsets and leader epochs are kept and must continue the log.
    Replication,
    /// Like `Client`, in a transaction. Its first batch in the partition needs a guard. Under
    /// protocol `v2` (KIP-890), an unknown producer must start at sequence 0.
    TransactionalClient { guard: Option<VerificationGuard>, v2: bool },
    /// Like `Coordinator`, for offsets in a transaction: the epoch and the guard are checked.
    TransactionalCoordinator { guard: Option<VerificationGuard> },
    /// A transaction marker, which must raise the producer's epoch under protocol `v2`. With
    /// `only_if_open_at`, the producer's open transaction must start at that offset.
    Marker { v2: bool, only_if_open_at: Option<i64> },
}

impl AppendOrigin {
    pub(crate) fn is_client(self) -> bool {
        matches!(self, Self::Client | Self::TransactionalClient { .. })
    }
}

/// The parameters of an append.
#[derive(Debug, Clone, Copy)]
pub struct AppendInfo {
    pub leader_epoch: i32,
    pub origin: AppendOrigin,
    /// Wall clock, milliseconds.
    pub now_ms: i64,
}

/// The offsets assigned to an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendResult {
    pub base_offset: i64,
    pub last_offset: i64,
    /// The time that replaced the records' own under LogAppendTime, else -1.
    pub log_append_time: i64,
    pub log_start_offset: i64,
    /// An idempotent producer's batch that was in the log already; the offsets are the first
    /// append's. It may not be durable yet: wait for the high watermark to pass `last_offset` like
    /// for any other.
    pub duplicate: bool,
    /// The epoch of the last record. Epoch and offset together identify a record uniquely.
    pub leader_epoch: i32,
}

#[derive(Debug)]
pub(crate) struct PreparedBatch {
    /// Where the batch begins in the bytes to write.
    pub at: usize,
    pub header: BatchHeader,
    pub marker: Option<EndTxnMarker>,
}

#[derive(Debug)]
pub(crate) struct PreparedAppend {
    /// Replaces the caller's bytes if a batch was rewritten.
    pub replaced: Option<Vec<u8>>,
    /// At least one.
    pub batches: Vec<PreparedBatch>,
    /// -1: the records keep their own time.
    pub log_append_time: i64,
}

/// The change that a batch needs before it is written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BatchFixup {
    Nothing,
    /// Patch the header's max timestamp.
    MaxTimestamp(i64),
    Rewrite,
}

/// Validates the batches and applies all changes that do not depend on their offsets. May modify
/// `bytes` even if it returns an error.
pub(crate) fn prepare(
    bytes: &mut [u8],
    info: &AppendInfo,
    config: &LogConfig,
) -> Result<PreparedAppend, AppendError> {
    let client = info.origin.is_client();
    let mut spans: Vec<(usize, usize, BatchFixup)> = Vec::with_capacity(1);
    let mut at = 0;
    while at < bytes.len() {
        let batch = BatchRef::parse(&bytes[at..]).map_err(batch_error)?;
        let change = if client {
            check_produced(&batch, info, config)?
        } else {
            batch.verify_crc().map_err(batch_error)?;
            BatchFixup::Nothing
        };
        spans.push((at, batch.len(), change));
        at += batch.len();
    }
    if spans.is_empty() {
        return Err(AppendError::new(Code::INVALID_RECORD, "there is no record batch to append"));
    }

    for &(at, len, change) in &spans {
        if let BatchFixup::MaxTimestamp(t) = change {
            set_max_timestamp(&mut bytes[at..at + len], TimestampType::CreateTime, t);
        }
    }
    let rewrite = spans.iter().any(|s| s.2 == BatchFixup::Rewrite);
    let mut replaced =
        if rewrite { Some(rewrite_batches(bytes, &mut spans, config)?) } else { None };
    let bytes: &mut [u8] = replaced.as_deref_mut().unwrap_or(bytes);

    if client && bytes.len() as u64 > config.segment_bytes {
        let message = format!(
            "the append of {} bytes exceeds the segment size: segment.bytes is {}",
            bytes.len(),
            config.segment_bytes
        );
        return Err(AppendError::new(Code::RECORD_LIST_TOO_LARGE, message));
    }

    let log_append_time = if client && config.log_append_time { info.now_ms } else { -1 };
    let mut batches = Vec::with_capacity(spans.len());
    for (at, len, _) in spans {
        let b = &mut bytes[at..at + len];
        if log_append_time >= 0 {
            set_max_timestamp(b, TimestampType::LogAppendTime, log_append_time);
        }
        let header = BatchHeader::parse(b).filter(|h| h.len == len as u64).ok_or_else(|| {
            AppendError::new(Code::INVALID_RECORD, "the record batch header is invalid")
        })?;
        let marker = if header.is_marker() { parse_marker(b).map_err(batch_error)? } else { None };
        batches.push(PreparedBatch { at, header, marker });
    }
    Ok(PreparedAppend { replaced, batches, log_append_time })
}

/// Rejects prepared batches with a key that belongs to another partition, or with a record that
/// consumers would take for an erasure marker. Null keys pass.
#[inline(never)] // keeps the append of other topics small
pub(crate) fn check_placement(
    bytes: &[u8],
    placement: KeyPlacement,
    partition: i32,
) -> Result<(), AppendError> {
    check_records(bytes, &|batch, record| {
        if record.is_erasure() && !batch.is_erasure() {
            return Some(format!(
                "a tombstone with the header {ERASURE_HEADER} would erase nothing: call erase() of \
                 the event store"
            ));
        }
        let (expected, name) = (placement.partition_of(record.key?), placement.partitioner.name());
        (expected != partition).then(|| {
            format!(
                "the key belongs to partition {expected}, not {partition}: the topic has \
                 wellhead.key.partitioner={name}, so produce with partitioner={name}"
            )
        })
    })
}

/// Returns the prepared batch of a conditional append, which must have no other key.
pub(crate) fn check_single_key<'a>(
    bytes: &'a [u8],
    expected: &[u8],
) -> Result<BatchRef<'a>, AppendError> {
    let batch = BatchRef::parse(bytes).map_err(batch_error)?;
    if batch.len() != bytes.len() {
        let message = "a conditional append must have exactly one record batch";
        return Err(AppendError::new(Code::INVALID_RECORD, message));
    }
    let message = "each record of a conditional append must have the key of its condition";
    check_records(bytes, &|_, r| (r.key != Some(expected)).then(|| message.into())).map(|()| batch)
}

/// Turns the prepared batch of an erasure into its marker.
pub(crate) fn mark_erasure(
    bytes: &mut [u8],
    prepared: &mut PreparedAppend,
) -> Result<(), AppendError> {
    let message = || format!("an erasure has one record, a tombstone with {ERASURE_HEADER}");
    let [PreparedBatch { header, .. }] = &mut prepared.batches[..] else {
        return Err(AppendError::new(Code::INVALID_RECORD, message()));
    };
    check_records(bytes, &|batch, r| (batch.record_count() > 1 || !r.is_erasure()).then(message))?;
    add_attributes(bytes, ATTR_ERASURE);
    header.attributes |= ATTR_ERASURE;
    Ok(())
}

/// Returns the error message for a record that is not allowed.
type RecordRule<'a> = &'a dyn Fn(&BatchRef<'_>, &RecordRef<'_>) -> Option<String>;

fn check_records(bytes: &[u8], rule: RecordRule<'_>) -> Result<(), AppendError> {
    let (mut scratch, mut record_errors) = (Vec::new(), Vec::new());
    for batch in Batches::new(bytes) {
        let batch = batch.map_err(batch_error)?;
        let records = batch.records(&mut scratch, DECOMPRESSED_BATCH_BYTES_MAX);
        for (record, batch_index) in records.map_err(batch_error)?.zip(0..) {
            if record_errors.len() < RECORD_ERRORS_MAX
                && let Some(message) = rule(&batch, &record.map_err(batch_error)?)
            {
                record_errors.push(RecordError { batch_index, message });
            }
        }
    }
    let Some(message) = record_errors.first().map(|e| e.message.clone()) else { return Ok(()) };
    Err(AppendError { code: Code::INVALID_RECORD, message, record_errors })
}

/// Gives the batches their offsets and leader epoch and returns the offset after them.
pub(crate) fn assign_offsets(
    bytes: &mut [u8],
    batches: &mut [PreparedBatch],
    end: i64,
    info: &AppendInfo,
) -> Result<i64, AppendError> {
    let mut next = end;
    for b in batches {
        if info.origin == AppendOrigin::Replication {
            if b.header.base_offset < next {
                let message = format!(
                    "the leader's batch at offset {} does not continue the log at {next}",
                    b.header.base_offset
                );
                return Err(AppendError::new(Code::OFFSET_OUT_OF_RANGE, message));
            }
        } else {
            let slice = &mut bytes[b.at..b.at + b.header.len as usize];
            set_base_offset(slice, next);
            set_leader_epoch(slice, info.leader_epoch);
            b.header.base_offset = next;
            b.header.leader_epoch = info.leader_epoch;
        }
        next = b
            .header
            .base_offset
            .checked_add(i64::from(b.header.last_offset_delta) + 1)
            .ok_or_else(|| {
                AppendError::new(Code::INVALID_RECORD, "the partition's offsets are exhausted")
            })?;
    }
    Ok(next)
}

fn batch_error(e: BatchError) -> AppendError {
    match e {
        // CORRUPT_MESSAGE is retriable, but the producer would resend the same invalid bytes.
        BatchError::BadCompression(_) => AppendError::new(Code::INVALID_RECORD, e.to_string()),
        BatchError::TooLarge { max } => {
            let message = format!(
                "the batch's records exceed the limit of {max} bytes uncompressed; send \
                 smaller batches"
            );
            AppendError::new(e.code(), message)
        }
        _ => AppendError::new(e.code(), e.to_string()),
    }
}

/// The codec that batches are stored with; None: the producer's.
fn target_codec(c: Compression) -> Option<(Codec, i32)> {
    Some(match c {
        Compression::Producer => return None,
        Compression::Uncompressed => (Codec::None, LEVEL_DEFAULT),
        Compression::Gzip(level) => (Codec::Gzip, level.unwrap_or(LEVEL_DEFAULT)),
        Compression::Snappy => (Codec::Snappy, LEVEL_DEFAULT),
        Compression::Lz4(level) => (Codec::Lz4, level.unwrap_or(LEVEL_DEFAULT)),
        Compression::Zstd(level) => (Codec::Zstd, level.unwrap_or(LEVEL_DEFAULT)),
    })
}

/// Validates the header, checksum and records of a producer's batch.
fn check_produced(
    batch: &BatchRef<'_>,
    info: &AppendInfo,
    config: &LogConfig,
) -> Result<BatchFixup, AppendError> {
    check_size("has", batch.len(), config)?;
    if let Err(e) = batch.check_produced_header() {
        // A CRC mismatch takes precedence over an invalid header.
        return Err(batch_error(batch.verify_crc().err().unwrap_or(e)));
    }

    let bounded = !config.log_append_time;
    let rules = ValidationRules {
        keys_required: config.cleanup.compact,
        timestamp_min: if bounded {
            info.now_ms.saturating_sub(config.timestamp_before_max_ms)
        } else {
            i64::MIN
        },
        timestamp_max: if bounded {
            info.now_ms.saturating_add(config.timestamp_after_max_ms)
        } else {
            i64::MAX
        },
        bytes_max: DECOMPRESSED_BATCH_BYTES_MAX,
    };

    let validated = batch.validate_produced(&rules).map_err(|(e, record)| {
        let mut error = batch_error(e);
        if let Some(i) = record {
            let what =
                if let BatchError::BadRecord(what) = e { what.to_owned() } else { e.to_string() };
            error.message = format!("record {i} of the batch cannot be read: {what}");
        }
        error
    })?;
    if !validated.violations.is_empty() {
        return Err(record_errors(&validated, &rules));
    }

    let has_append_time = batch.timestamp_type() == TimestampType::LogAppendTime;
    if has_append_time && config.log_append_time {
        let message = "A producer must not set the timestamp type LogAppendTime";
        let record_errors = (0..batch.record_count()).take(RECORD_ERRORS_MAX);
        let record_errors = record_errors
            .map(|batch_index| RecordError { batch_index, message: message.into() })
            .collect();
        return Err(AppendError {
            code: Code::INVALID_TIMESTAMP,
            message: message.into(),
            record_errors,
        });
    }

    let codec = target_codec(config.compression).map_or(batch.codec(), |c| c.0);
    if codec == Codec::None && codec != batch.codec() {
        check_size(
            "has, after decompression for the topic's compression.type,",
            HEADER_LEN + validated.plain_bytes as usize,
            config,
        )?;
    }

    Ok(if validated.needs_rewrite || codec != batch.codec() {
        BatchFixup::Rewrite
    } else if has_append_time || validated.max_timestamp != batch.max_timestamp() {
        BatchFixup::MaxTimestamp(validated.max_timestamp)
    } else {
        BatchFixup::Nothing
    })
}

fn check_size(has: &str, len: usize, config: &LogConfig) -> Result<(), AppendError> {
    if len as u64 <= config.max_message_bytes {
        return Ok(());
    }
    let message = format!(
        "the record batch {has} {len} bytes, and the topic's max.message.bytes is {}",
        config.max_message_bytes
    );
    Err(AppendError::new(Code::MESSAGE_TOO_LARGE, message))
}

/// Builds the per-record errors. As in Kafka, an invalid timestamp determines the error code.
#[cold]
fn record_errors(validated: &ValidatedBatch, rules: &ValidationRules) -> AppendError {
    let bad_timestamp =
        validated.violations.iter().any(|b| matches!(b.1, RecordViolation::Timestamp(_)));
    let record_errors =
        validated.violations.iter().take(RECORD_ERRORS_MAX).map(|(index, what)| RecordError {
            batch_index: *index as i32,
            message: match what {
                RecordViolation::NoKey => {
                    "Compacted topic cannot accept message without key".into()
                }
                RecordViolation::Timestamp(t) => {
                    format!(
                        "Timestamp {t} is out of range: it should be within [{}, {}]",
                        rules.timestamp_min, rules.timestamp_max
                    )
                }
            },
        });
    let (code, message) = if bad_timestamp {
        (Code::INVALID_TIMESTAMP, "One or more records have been rejected due to invalid timestamp")
    } else {
        (Code::INVALID_RECORD, "One or more records have no key, and a compacted topic needs one")
    };
    AppendError { code, message: message.into(), record_errors: record_errors.collect() }
}

/// Copies the batches to a new buffer, rewriting those that need it, and updates `spans`.
fn rewrite_batches(
    bytes: &[u8],
    spans: &mut [(usize, usize, BatchFixup)],
    config: &LogConfig,
) -> Result<Vec<u8>, AppendError> {
    let mut out = Vec::with_capacity(bytes.len());
    for span in spans {
        let batch = BatchRef::parse(&bytes[span.0..span.0 + span.1]).map_err(batch_error)?;
        let at = out.len();
        if span.2 == BatchFixup::Rewrite {
            let (codec, level) =
                target_codec(config.compression).unwrap_or((batch.codec(), LEVEL_DEFAULT));
            let new = batch
                .rewritten(codec, level, produced_batch_bytes_max(batch.len()))
                .map_err(batch_error)?;
            check_size("has, after re-encoding,", new.len(), config)?;
            out.extend_from_slice(&new);
        } else {
            out.extend_from_slice(batch.bytes());
        }
        (span.0, span.1) = (at, out.len() - at);
    }
    Ok(out)
}

/// A builder's options for a batch like this one.
pub(crate) fn options_of(batch: &BatchRef<'_>) -> BuilderOptions {
    BuilderOptions {
        codec: batch.codec(),
        level: LEVEL_DEFAULT,
        timestamp_type: batch.timestamp_type(),
        log_append_time_ms: batch.max_timestamp(),
        producer_id: batch.producer_id(),
        producer_epoch: batch.producer_epoch(),
        base_sequence: batch.base_sequence(),
        transactional: batch.is_transactional(),
        control: batch.is_control(),
        leader_epoch: batch.leader_epoch(),
        base_offset: batch.base_offset(),
        delete_horizon_ms: batch.delete_horizon_ms(),
    }
}
