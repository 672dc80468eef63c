//! Per-partition batching (Kafka's `RecordAccumulator`). `send` encodes a record directly into the
//! open batch, and keeps only its token and timestamp separately.

use super::{Persisted, ProducerRecord};
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use wellhead_base::{Code, Error, Result};
use wellhead_record::{
    BatchBuilder, BatchError, BatchRef, BuilderOptions, Codec, patch, record_size_max,
};

/// The size limits and codec of batches.
#[derive(Clone, Debug)]
pub(crate) struct BatchLimits {
    pub bytes: usize,
    pub records: usize,
    pub record_bytes: usize,
    pub codec: Codec,
    pub level: i32,
    pub transactional: bool,
}

/// A batch's producer id, epoch and base sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sequence {
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub base: i32,
}
impl Sequence {
    /// Advances by `records`. Sequence numbers wrap to 0 after `i32::MAX`.
    pub fn after(self, records: usize) -> Sequence {
        Sequence {
            base: ((i64::from(self.base) + records as i64) & i64::from(i32::MAX)) as i32,
            ..self
        }
    }
}

enum Content {
    Filling(BatchBuilder),
    Encoded(Bytes),
}

pub(crate) struct ProducerBatch {
    content: Content,
    pub tokens: Vec<u64>,
    pub timestamps: Vec<i64>,
    /// Bytes as counted against the queue's bound.
    pub queued_bytes: usize,
    pub created_us: i64,
    /// Set when it is first sent and kept through every retry, until a new producer id renumbers
    /// it.
    pub sequence: Option<Sequence>,
    /// How many records of the partition were first sent before it. It orders the reports.
    pub position: u64,
    pub attempts: u32,
    pub renewals: u32,
    /// An attempt had no definite result, so the batch may be in the log.
    pub ambiguous: bool,
    /// Split from an ambiguous batch. The broker would not recognize this part as a duplicate.
    pub part_of_ambiguous: bool,
}

/// The approximate framing bytes of a small record.
const RECORD_OVERHEAD: usize = 10;

impl ProducerBatch {
    fn open(
        limits: &BatchLimits,
        now_us: i64,
        like_bytes: usize,
        like_records: usize,
    ) -> ProducerBatch {
        let mut builder = BatchBuilder::new(BuilderOptions {
            codec: limits.codec,
            level: limits.level,
            transactional: limits.transactional,
            ..Default::default()
        });
        builder.reserve(like_bytes);
        ProducerBatch {
            content: Content::Filling(builder),
            tokens: Vec::with_capacity(like_records),
            timestamps: Vec::with_capacity(like_records),
            queued_bytes: 0,
            created_us: now_us,
            sequence: None,
            position: 0,
            attempts: 0,
            renewals: 0,
            ambiguous: false,
            part_of_ambiguous: false,
        }
    }
    /// Whether a failed batch may nevertheless be in the log.
    pub fn persisted(&self) -> Persisted {
        if self.ambiguous || self.part_of_ambiguous { Persisted::Possibly } else { Persisted::No }
    }
    pub fn records(&self) -> usize {
        self.tokens.len()
    }
    /// Bytes on the wire, or before compression while it is filling.
    pub fn size(&self) -> usize {
        match &self.content {
            Content::Filling(b) => b.size_estimate(),
            Content::Encoded(b) => b.len(),
        }
    }
    /// Encodes the batch; it is compressed only once. A new sequence is patched into a copy if the
    /// earlier bytes are still shared.
    pub fn encode(&mut self, sequence: Option<Sequence>) -> Result<Bytes> {
        let s = sequence.unwrap_or(Sequence { producer_id: -1, producer_epoch: -1, base: -1 });
        let failed = |e: BatchError| {
            Error::new(Code::BAD_COMPRESSION, format!("a batch cannot be encoded: {e}"))
        };
        let bytes = match &mut self.content {
            Content::Filling(builder) => {
                builder.set_producer(s.producer_id, s.producer_epoch, s.base);
                Bytes::from(builder.finish().map_err(failed)?)
            }
            Content::Encoded(bytes) if self.sequence == sequence => bytes.clone(),
            Content::Encoded(bytes) => {
                let mut own = std::mem::take(bytes)
                    .try_into_mut()
                    .unwrap_or_else(|shared| bytes::BytesMut::from(&shared[..]));
                patch::set_producer(&mut own, s.producer_id, s.producer_epoch, s.base);
                own.freeze()
            }
        };
        self.sequence = sequence;
        self.content = Content::Encoded(bytes.clone());
        Ok(bytes)
    }

    /// Splits a rejected batch (KIP-126), preserving order and sequence numbers. Except for single
    /// records, each part has at most `bytes_max` and half the original uncompressed size. Also
    /// returns that limit.
    pub fn split(
        &self,
        codec: Codec,
        level: i32,
        bytes_max: usize,
    ) -> Result<(Vec<ProducerBatch>, usize), BatchError> {
        let Content::Encoded(encoded) = &self.content else { return Err(BatchError::Empty) };
        let whole = BatchRef::parse(encoded)?;
        let mut scratch = Vec::new();
        // This producer built the batch, so its size is already bounded.
        let body = whole.plain_body(&mut scratch, i32::MAX as usize)?;

        let bytes_max = bytes_max.min(body.len() / 2).max(1);
        let limits = BatchLimits {
            bytes: bytes_max,
            records: usize::MAX,
            record_bytes: usize::MAX,
            codec,
            level,
            transactional: whole.is_transactional(),
        };

        let mut parts: Vec<ProducerBatch> = Vec::new();
        let mut filled = 0;
        for (i, record) in wellhead_record::Records::new(&whole.meta(), body)?.enumerate() {
            let r = record?;
            let (key, value, headers) = (r.key, r.value, r.headers());
            let bytes = key.map_or(0, <[u8]>::len)
                + value.map_or(0, <[u8]>::len)
                + headers.as_bytes().len()
                + RECORD_OVERHEAD;

            // Always produce at least two parts.
            if parts.is_empty()
                || filled + bytes > bytes_max
                || (parts.len() == 1 && i == self.records().div_ceil(2))
            {
                let mut part = ProducerBatch::open(&limits, self.created_us, 0, 0);
                part.sequence = self.sequence.map(|s| s.after(i));
                part.position = self.position + i as u64;
                part.renewals = self.renewals;
                part.part_of_ambiguous = self.ambiguous || self.part_of_ambiguous;
                parts.push(part);
                filled = 0;
            }

            filled += bytes;
            let Some(ProducerBatch {
                content: Content::Filling(builder), tokens, timestamps, ..
            }) = parts.last_mut()
            else {
                continue;
            };
            builder.append(r.timestamp, key, value, headers)?;
            tokens.push(self.tokens[i]);
            timestamps.push(self.timestamps[i]);
        }

        // Divide the queue accounting among the parts.
        let (mut bytes_left, mut records_left) = (self.queued_bytes, self.records());
        for part in &mut parts {
            part.queued_bytes = bytes_left * part.records() / records_left.max(1);
            bytes_left -= part.queued_bytes;
            records_left -= part.records();
        }
        Ok((parts, bytes_max))
    }
}

/// Whether a partition has something to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BatchReadiness {
    Now,
    /// When the open batch has lingered long enough, in monotonic microseconds.
    At(i64),
    Empty,
}

/// The batches of one partition that were never sent.
#[derive(Default)]
pub(crate) struct BatchQueue {
    open: Option<ProducerBatch>,
    sealed: VecDeque<ProducerBatch>,
    last_bytes: usize,
    last_records: usize,
    /// A lowered size limit, after the broker rejected a batch as too large.
    bytes_max: Option<usize>,
    /// Records in flight or awaiting a retry, and the next sequence number. For statistics.
    pub sender_progress: SenderProgress,
}
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SenderProgress {
    pub records: usize,
    pub next_sequence: i32,
}

/// An upper bound of a record's encoded size.
#[inline]
pub(crate) fn record_bytes(r: &ProducerRecord<'_>) -> usize {
    let headers: usize = r.headers.iter().map(|(k, v)| k.len() + v.map_or(0, <[u8]>::len)).sum();
    record_size_max(
        r.key.map_or(0, <[u8]>::len),
        r.value.map_or(0, <[u8]>::len),
        r.headers.len(),
        headers,
    )
}

impl BatchQueue {
    /// Appends a record. Returns true if it starts a batch, so that the driver must schedule its
    /// linger. Only then is `now_us` called.
    pub fn append(
        &mut self,
        limits: &BatchLimits,
        r: &ProducerRecord<'_>,
        size: usize,
        timestamp_ms: i64,
        now_us: impl FnOnce() -> i64,
    ) -> Result<bool> {
        let bytes_max = self.bytes_max.map_or(limits.bytes, |m| m.min(limits.bytes));
        if let Some(b) = &self.open
            && (b.records() >= limits.records || b.size() + size > bytes_max)
        {
            self.seal();
        }
        let begun = self.open.is_none();
        let (like_bytes, like_records) = (self.last_bytes, self.last_records);
        let batch = self
            .open
            .get_or_insert_with(|| ProducerBatch::open(limits, now_us(), like_bytes, like_records));
        let Content::Filling(builder) = &mut batch.content else {
            unreachable!("an open batch is filling")
        };
        let added = builder.append(
            timestamp_ms,
            r.key,
            r.value,
            r.headers.iter().map(|(k, v)| (k.as_bytes(), *v)),
        );
        if let Err(e) = added {
            if batch.tokens.is_empty() {
                self.open = None;
            }
            return Err(Error::new(Code::MSG_SIZE_TOO_LARGE, e.to_string()));
        }
        batch.tokens.push(r.token);
        batch.timestamps.push(timestamp_ms);
        batch.queued_bytes += size;
        Ok(begun)
    }

    fn seal(&mut self) {
        if let Some(b) = self.open.take() {
            // The next batch allocates as much at once, so that a busy partition does not grow its
            // buffer step by step.
            (self.last_bytes, self.last_records) = (b.size(), b.records());
            self.sealed.push_back(b);
        }
    }

    /// Lowers the batch size limit after a rejection.
    pub fn bound(&mut self, bytes_max: usize) {
        self.bytes_max = Some(bytes_max);
    }
    /// The limit set by `bound`.
    pub fn bytes_max(&self) -> usize {
        self.bytes_max.unwrap_or(usize::MAX)
    }

    pub fn ready(&self, now_us: i64, linger_us: i64) -> BatchReadiness {
        if !self.sealed.is_empty() {
            return BatchReadiness::Now;
        }
        match &self.open {
            None => BatchReadiness::Empty,
            Some(b) if now_us >= b.created_us + linger_us => BatchReadiness::Now,
            Some(b) => BatchReadiness::At(b.created_us + linger_us),
        }
    }
    /// Bytes of the oldest batch as it is now; an open one may still grow.
    pub fn front_size(&self) -> usize {
        self.sealed.front().or(self.open.as_ref()).map_or(0, ProducerBatch::size)
    }
    /// Records that were never sent, and their bytes as counted against the queue's bound.
    pub fn waiting(&self) -> (usize, usize) {
        self.sealed
            .iter()
            .chain(&self.open)
            .fold((0, 0), |(n, bytes), b| (n + b.records(), bytes + b.queued_bytes))
    }
    pub fn is_empty(&self) -> bool {
        self.open.is_none() && self.sealed.is_empty()
    }
    /// When its oldest batch was begun.
    pub fn oldest_us(&self) -> Option<i64> {
        self.sealed.front().or(self.open.as_ref()).map(|b| b.created_us)
    }
    /// The oldest batch, sealed now if it is still open.
    pub fn take(&mut self) -> Option<ProducerBatch> {
        if self.sealed.is_empty() {
            self.seal();
        }
        self.sealed.pop_front()
    }
}

/// One partition's accumulator, shared by the sending threads and the driver. Locked for one
/// record's encoding, or to move a batch.
pub(crate) struct Accumulator {
    pub topic: Arc<str>,
    pub partition: i32,
    /// The index in the sender's partition list.
    pub index: usize,
    pub queue: Mutex<BatchQueue>,
    /// Records without a key prefer partitions that have a leader.
    pub has_leader: AtomicBool,
}
