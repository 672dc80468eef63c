//! Decodes fetched batches into record sets, lazily, when the application polls. Records are not
//! copied: a set shares the fetch buffer, or the buffer of a decompressed batch.
//!
//! The error of a corrupt batch stays in order behind the valid records. If it were stored
//! separately, a partial poll would lose it, and the consumer would skip the corruption silently.

use super::transaction_gate::{BatchBounds, BatchRole, TransactionId};
use crate::types::TimestampType;
use bytes::Bytes;
use std::collections::HashSet;
use std::sync::Arc;
use wellhead_base::limits::{
    DECOMPRESSED_BATCH_BYTES_MAX, FETCH_DECOMPRESSED_BYTES, RECORDS_PER_BATCH_MAX,
};
use wellhead_base::{Code, Error, Result};
use wellhead_record::{BatchError, BatchRef, Codec, EndTxnMarker, StoredBatch, StoredBatches};

/// Where a record's key and value are in its set's buffer. Lengths below 0 are null.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    pub key_at: u32,
    pub key_len: i32,
    pub value_at: u32,
    pub value_len: i32,
}

/// Where a record's headers are.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct HeaderSpan {
    at: u32,
    len: u32,
    count: u32,
}

/// Decoded record fields in columns, which columnar readers can copy in bulk.
#[derive(Debug, Default)]
pub(super) struct Rows {
    offsets: Vec<i64>,
    timestamps: Vec<i64>,
    spans: Vec<Span>,
    /// Empty as long as no record has headers.
    headers: Vec<HeaderSpan>,
    /// Empty unless the consumer delivers markers.
    batches: Vec<BatchBounds>,
    has_transactional: bool,
}

impl Rows {
    fn reserve(&mut self, n: usize) {
        self.offsets.reserve(n);
        self.timestamps.reserve(n);
        self.spans.reserve(n);
    }
    #[expect(clippy::inline_always, reason = "the call costs as much as parsing the record")]
    #[inline(always)]
    pub fn push(&mut self, offset: i64, timestamp: i64, span: Span, headers: HeaderSpan) {
        if headers.count > 0 || !self.headers.is_empty() {
            self.headers.resize(self.offsets.len(), HeaderSpan::default());
            self.headers.push(headers);
        }
        self.offsets.push(offset);
        self.timestamps.push(timestamp);
        self.spans.push(span);
    }
    /// Notes the batch whose rows begin at `first`, if they are an append or in a transaction.
    fn note_batch(&mut self, b: &BatchRef<'_>, first: usize, bytes: &[u8]) {
        let key = |s: &Span| {
            usize::try_from(s.key_len).ok().map(|len| &bytes[s.key_at as usize..][..len])
        };
        let role = match &self.spans[first..] {
            [_, ..] if b.is_transactional() => BatchRole::Transactional(b.producer_id()),
            [head, rest @ ..]
                if !rest.is_empty()
                    && key(head).is_some()
                    && rest.iter().all(|span| key(span) == key(head)) =>
            {
                BatchRole::Append
            }
            _ => return,
        };
        let offsets = self.offsets[first]..self.offsets[self.offsets.len() - 1] + 1;
        self.batches.push(BatchBounds { offsets, role });
    }
    fn push_marker(&mut self, b: &BatchRef<'_>) {
        let null = Span { key_at: 0, key_len: -1, value_at: 0, value_len: -1 };
        // The append time replaces the maximum, and the cleaner's horizon replaces the base.
        let decided_ms =
            if b.has_delete_horizon() { b.max_timestamp() } else { b.base_timestamp() };
        let offset = b.base_offset();
        self.push(offset, decided_ms, null, HeaderSpan::default());
        let id = TransactionId { producer: b.producer_id(), epoch: b.producer_epoch(), decided_ms };
        self.batches.push(BatchBounds { offsets: offset..offset + 1, role: BatchRole::Commit(id) });
    }
    /// The memory used.
    pub fn bytes(&self) -> usize {
        size_of_val(&self.offsets[..])
            + size_of_val(&self.timestamps[..])
            + size_of_val(&self.spans[..])
            + size_of_val(&self.headers[..])
    }
}

#[derive(Debug)]
struct Buffer {
    bytes: Bytes,
    rows: Rows,
    timestamp_type: TimestampType,
}

/// Records of one partition in offset order, sharing the fetched buffer. A clone is cheap.
#[derive(Clone, Debug)]
pub struct RecordSet {
    pub topic: Arc<str>,
    pub partition: i32,
    pub leader_epoch: i32,
    buffer: Arc<Buffer>,
    first: usize,
    end: usize,
}

/// A record borrowed from its set.
#[derive(Clone, Copy, Debug)]
pub struct RecordRef<'a> {
    pub offset: i64,
    /// Milliseconds since the Unix epoch; -1 where there is none.
    pub timestamp: i64,
    pub timestamp_type: TimestampType,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    header_bytes: &'a [u8],
    header_count: u32,
}

impl<'a> RecordRef<'a> {
    /// Name and value, in order. A name that is not UTF-8 (no client writes one) comes as U+FFFD.
    pub fn headers(&self) -> impl Iterator<Item = (&'a str, Option<&'a [u8]>)> + use<'a> {
        wellhead_record::Headers::new(self.header_count, self.header_bytes)
            .map(|(k, v)| (std::str::from_utf8(k).unwrap_or("\u{fffd}"), v))
    }
    pub fn header_count(&self) -> usize {
        self.header_count as usize
    }
}

impl RecordSet {
    /// Decodes batches in the log format, including legacy messages, from a source such as a file.
    /// Skips transaction markers and a truncated last batch. Fails with `BAD_MSG` on corrupt data.
    pub fn from_batches(
        topic: impl Into<Arc<str>>,
        partition: i32,
        batches: Bytes,
    ) -> Result<Vec<RecordSet>> {
        let mut left = Some(FetchedBatches {
            topic: topic.into(),
            partition,
            offset: 0,
            records: batches,
            aborted: AbortedTransactions::default(),
            check_crcs: true,
            transactions: TransactionState::default(),
        });
        let mut out = Vec::new();
        while let Some(fetched) = left.take() {
            let read = fetched.decode();
            out.extend(read.sets);
            if let Some(corruption) = read.corruption {
                return Err(corruption.error);
            }
            left = read.rest;
        }
        Ok(out)
    }
    #[inline]
    pub fn len(&self) -> usize {
        self.end - self.first
    }
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
    /// The first record's offset; -1 for an empty set.
    pub fn first_offset(&self) -> i64 {
        self.offsets().first().copied().unwrap_or(-1)
    }
    /// The last record's offset; -1 for an empty set.
    pub fn last_offset(&self) -> i64 {
        self.offsets().last().copied().unwrap_or(-1)
    }
    /// The offset of each record.
    pub fn offsets(&self) -> &[i64] {
        &self.buffer.rows.offsets[self.first..self.end]
    }
    /// The time of each record, in milliseconds since the Unix epoch; -1 where there is none.
    pub fn timestamps(&self) -> &[i64] {
        &self.buffer.rows.timestamps[self.first..self.end]
    }
    /// The key of each record.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = Option<&[u8]>> + Clone {
        self.spans().iter().map(|s| self.part(s.key_at, s.key_len))
    }
    /// The value of each record.
    pub fn values(&self) -> impl ExactSizeIterator<Item = Option<&[u8]>> + Clone {
        self.spans().iter().map(|s| self.part(s.value_at, s.value_len))
    }
    /// Bytes of all keys.
    pub fn key_bytes(&self) -> usize {
        self.spans().iter().map(|s| s.key_len.max(0) as usize).sum()
    }
    /// Bytes of all values.
    pub fn value_bytes(&self) -> usize {
        self.spans().iter().map(|s| s.value_len.max(0) as usize).sum()
    }
    /// Whether any record that was fetched with these has headers.
    pub fn has_headers(&self) -> bool {
        !self.buffer.rows.headers.is_empty()
    }
    /// Whether any record that was fetched with these was written in a transaction.
    #[doc(hidden)]
    pub fn has_transactional(&self) -> bool {
        self.buffer.rows.has_transactional
    }
    #[inline]
    pub fn get(&self, index: usize) -> Option<RecordRef<'_>> {
        (index < self.len()).then(|| self.record(self.first + index))
    }
    pub fn iter(&self) -> impl ExactSizeIterator<Item = RecordRef<'_>> + '_ {
        (self.first..self.end).map(|i| self.record(i))
    }
    /// The records of `range`, sharing the buffer.
    pub fn slice(&self, range: std::ops::Range<usize>) -> RecordSet {
        let (from, to) = (range.start.min(self.len()), range.end.min(self.len()));
        RecordSet { first: self.first + from, end: self.first + to.max(from), ..self.clone() }
    }
    /// Copies records of this set's partition, which are in offset order, into new sets.
    #[doc(hidden)]
    pub fn gather(&self, records: &[RecordRef<'_>]) -> Vec<RecordSet> {
        const SET_BYTES: usize = 1 << 20;
        let (mut sets, mut records) = (Vec::new(), records.iter().peekable());
        while let Some(timestamp_type) = records.peek().map(|first| first.timestamp_type) {
            let (mut bytes, mut rows) = (Vec::new(), Rows::default());
            while bytes.len() < SET_BYTES
                && let Some(r) = records.next_if(|r| r.timestamp_type == timestamp_type)
            {
                let [(key_at, key_len), (value_at, value_len), (at, len)] =
                    [r.key, r.value, Some(r.header_bytes)].map(|part| {
                        let at = bytes.len() as u32;
                        bytes.extend_from_slice(part.unwrap_or_default());
                        (at, part.map_or(-1, |part| part.len() as i32))
                    });
                let span = Span { key_at, key_len, value_at, value_len };
                let headers = HeaderSpan { at, len: len as u32, count: r.header_count };
                rows.push(r.offset, r.timestamp, span, headers);
            }
            let end = rows.offsets.len();
            let buffer = Arc::new(Buffer { bytes: bytes.into(), rows, timestamp_type });
            sets.push(RecordSet { buffer, first: 0, end, ..self.clone() });
        }
        sets
    }
    /// The appends, transactional batches and commit markers that begin in this set.
    pub(super) fn batches(&self) -> &[BatchBounds] {
        let all = &self.buffer.rows.batches;
        let before = |offset: i64| all.partition_point(|batch| batch.offsets.start < offset);
        &all[before(self.first_offset())..before(self.last_offset() + 1)]
    }
    /// The records alone. They still share the fetched bytes.
    pub(super) fn without_markers(&self) -> RecordSet {
        let markers = self.batches().iter().filter(|b| matches!(b.role, BatchRole::Commit(_)));
        let mut markers = markers.map(|marker| marker.offsets.start).peekable();
        if markers.peek().is_none_or(|first| *first == self.last_offset()) {
            return self.slice(0..self.len() - markers.count());
        }

        let (Buffer { bytes, rows: all, timestamp_type }, mut rows) =
            (&*self.buffer, Rows::default());
        for at in
            (self.first..self.end).filter(|at| markers.next_if_eq(&all.offsets[*at]).is_none())
        {
            let headers = all.headers.get(at).copied().unwrap_or_default();
            rows.push(all.offsets[at], all.timestamps[at], all.spans[at], headers);
        }
        let end = rows.offsets.len();
        let buffer =
            Arc::new(Buffer { bytes: bytes.clone(), rows, timestamp_type: *timestamp_type });
        RecordSet { buffer, first: 0, end, ..self.clone() }
    }
    /// Cuts the first `n` records off into a set of their own.
    pub(crate) fn split_to(&mut self, n: usize) -> RecordSet {
        let mut head = self.clone();
        head.end = self.first + n.min(self.len());
        self.first = head.end;
        head
    }
    fn spans(&self) -> &[Span] {
        &self.buffer.rows.spans[self.first..self.end]
    }
    #[inline]
    fn part(&self, at: u32, len: i32) -> Option<&[u8]> {
        usize::try_from(len).ok().map(|n| &self.buffer.bytes[at as usize..at as usize + n])
    }
    #[inline]
    fn record(&self, at: usize) -> RecordRef<'_> {
        let Buffer { bytes, rows, timestamp_type } = &*self.buffer;
        let span = rows.spans[at];
        let headers = rows.headers.get(at).copied().unwrap_or_default();
        RecordRef {
            offset: rows.offsets[at],
            timestamp: rows.timestamps[at],
            timestamp_type: *timestamp_type,
            key: self.part(span.key_at, span.key_len),
            value: self.part(span.value_at, span.value_len),
            header_bytes: &bytes[headers.at as usize..(headers.at + headers.len) as usize],
            header_count: headers.count,
        }
    }
}

/// One partition's undecoded batches from a fetch response.
#[derive(Debug)]
pub(crate) struct FetchedBatches {
    pub topic: Arc<str>,
    pub partition: i32,
    /// The fetch offset. Earlier records of the first batch are skipped.
    pub offset: i64,
    pub records: Bytes,
    /// Empty unless the consumer reads committed records only.
    pub aborted: AbortedTransactions,
    pub check_crcs: bool,
    /// The state after the batches already decoded.
    pub transactions: TransactionState,
}

/// The aborted transactions of a fetch response: (producer id, first offset), by first offset.
#[derive(Debug, Default)]
pub(crate) struct AbortedTransactions(Vec<(i64, i64)>);

impl AbortedTransactions {
    /// Takes any order. Apache Kafka lists them in the order of their abort markers.
    pub fn new(transactions: impl IntoIterator<Item = (i64, i64)>) -> AbortedTransactions {
        let mut sorted: Vec<_> = transactions.into_iter().collect();
        sorted.sort_unstable_by_key(|&(_, first_offset)| first_offset);
        AbortedTransactions(sorted)
    }
}

/// Tracks aborted transactions while batches are decoded.
#[derive(Debug, Default)]
pub(crate) struct TransactionState {
    /// Producers whose open transaction was aborted.
    aborted: HashSet<i64>,
    /// How many of the listed aborted transactions have started.
    begun: usize,
    /// See `Consumer::deliver_markers`.
    pub delivers_markers: bool,
}

/// The result of one decoding step.
#[derive(Debug)]
pub(crate) struct DecodedRecords {
    pub sets: Vec<RecordSet>,
    /// The corruption that stopped decoding.
    pub corruption: Option<Corruption>,
    /// The batches not yet decoded.
    pub rest: Option<FetchedBatches>,
    /// Includes the per-record index entries.
    pub decompressed_bytes: usize,
}

/// A range of corrupt records.
#[derive(Clone, Debug)]
pub(crate) struct Corruption {
    /// The first unreadable offset.
    pub at: i64,
    /// The first offset after the corrupt batch, if known.
    pub resume_offset: Option<i64>,
    /// Names the partition, the offsets and how to skip them.
    pub error: Error,
    /// What is wrong with the data.
    pub cause: String,
}

impl Corruption {
    pub fn new(
        topic: &str,
        partition: i32,
        at: i64,
        resume_offset: Option<i64>,
        reason: impl std::fmt::Display,
    ) -> Corruption {
        let place = match resume_offset {
            Some(next) if next > at + 1 => {
                format!("the records at offsets {at} to {} of {topic} [{partition}]", next - 1)
            }
            _ => format!("the record at offset {at} of {topic} [{partition}]"),
        };
        let past = resume_offset
            .map_or_else(|| "a later offset".to_owned(), |next| format!("offset {next}"));
        let message = format!(
            "{place} cannot be read: {reason}; to skip the corrupt data, seek to {past} or \
             reset the group to it. `wellhead doctor` checks the broker's data directory"
        );
        Corruption {
            at,
            resume_offset,
            error: Error::new(Code::BAD_MSG, message),
            cause: reason.to_string(),
        }
    }
}

/// A summary of fetched batches, from their headers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BatchExtent {
    /// The next fetch offset.
    pub offset_next: i64,
    pub records: usize,
    /// The last batch's leader epoch, and the first fetched offset of that epoch.
    pub leader_epoch: i32,
    pub epoch_from: i64,
}

impl FetchedBatches {
    /// Scans the batch headers up to the first invalid one, which is an error only if it comes
    /// first. None if there is no complete batch.
    pub fn extent(&self) -> Result<Option<BatchExtent>, Corruption> {
        let mut out: Option<BatchExtent> = None;
        for batch in StoredBatches::new(&self.records) {
            let b = match batch {
                Ok(b) => b,
                Err(_) if out.is_some() => break, // `decode` reports it after the valid batches
                Err(e) => return Err(self.corruption(self.offset, None, e)),
            };
            if out.is_some_and(|o| b.base_offset() < o.offset_next) {
                return Err(self.corruption(
                    self.offset,
                    None,
                    BatchError::BadHeader("its offsets decrease"),
                ));
            }
            let records = out.map_or(0, |o| o.records) + b.record_count().max(0) as usize;
            let (leader_epoch, begins) = (b.leader_epoch(), b.base_offset());
            let epoch_from =
                out.filter(|o| o.leader_epoch == leader_epoch).map_or(begins, |o| o.epoch_from);
            out = Some(BatchExtent {
                offset_next: b.last_offset() + 1,
                records,
                leader_epoch,
                epoch_from,
            });
        }
        Ok(out)
    }

    fn corruption(&self, at: i64, resume_offset: Option<i64>, reason: BatchError) -> Corruption {
        Corruption::new(&self.topic, self.partition, at.max(self.offset), resume_offset, reason)
    }

    /// Decodes at least one batch, and up to about `FETCH_DECOMPRESSED_BYTES`: a megabyte may
    /// decompress to gigabytes. Records before a corrupt batch are returned.
    pub fn decode(self) -> DecodedRecords {
        self.decode_up_to(FETCH_DECOMPRESSED_BYTES)
    }

    /// Like `decode`, with another limit.
    pub fn decode_up_to(mut self, bytes_max: usize) -> DecodedRecords {
        let mut transactions = std::mem::take(&mut self.transactions);
        let mut out = Decoder {
            fetched: &self,
            sets: Vec::new(),
            run: None,
            scratch: Vec::new(),
            transactions: &mut transactions,
            decompressed: 0,
        };

        let (mut broken, mut read) = (None, None);
        let mut batches = StoredBatches::new(&self.records);
        // The expected base offset of the next batch.
        let mut next = self.offset;
        while let Some(batch) = batches.next() {
            let (at, resume_offset) = batch
                .as_ref()
                .map_or((next, None), |b| (b.base_offset(), Some(b.last_offset() + 1)));
            let outcome = batch.and_then(|b| match b {
                StoredBatch::Batch(b) => out.batch(&b),
                StoredBatch::Message(m) => out.message(&m),
            });
            if let Err(e) = outcome {
                broken = Some((at, resume_offset, e));
                break;
            }
            next = resume_offset.unwrap_or(next);
            if out.decompressed >= bytes_max {
                read = Some(batches.consumed());
                break;
            }
        }

        out.end_run();
        let (sets, decompressed_bytes) = (out.sets, out.decompressed);
        // In an uncompressed batch, the records before the corrupt one are delivered.
        let given = sets.last().map_or(0, |s| s.last_offset() + 1);
        let corruption =
            broken.map(|(at, resume_offset, e)| self.corruption(at.max(given), resume_offset, e));
        let rest = read.filter(|n| *n < self.records.len()).map(|n| FetchedBatches {
            records: self.records.slice(n..),
            transactions,
            ..self
        });
        DecodedRecords { sets, corruption, rest, decompressed_bytes }
    }
}

/// A run of uncompressed batches that will share one set.
struct Run {
    rows: Rows,
    timestamp_type: TimestampType,
    leader_epoch: i32,
}

pub(super) struct Decoder<'f> {
    pub fetched: &'f FetchedBatches,
    sets: Vec<RecordSet>,
    run: Option<Run>,
    scratch: Vec<u8>,
    transactions: &'f mut TransactionState,
    /// Bytes of the batches that were compressed, and of the entries of their records.
    pub decompressed: usize,
}

impl Decoder<'_> {
    fn batch(&mut self, b: &BatchRef<'_>) -> Result<(), BatchError> {
        if self.fetched.check_crcs {
            b.verify_crc()?;
        }

        while let Some(&(producer, first_offset)) =
            self.fetched.aborted.0.get(self.transactions.begun)
            && first_offset <= b.last_offset()
        {
            self.transactions.aborted.insert(producer);
            self.transactions.begun += 1;
        }

        let notes_batches = self.transactions.delivers_markers;
        let timestamp_type = convert_timestamp_type(Some(b.timestamp_type()));
        if b.is_control() {
            // A marker ends its producer's transaction, whether aborted or not.
            let mut is_commit = false;
            for r in b.records(&mut self.scratch, DECOMPRESSED_BATCH_BYTES_MAX)? {
                let r = r?;
                if let Some(marker) = EndTxnMarker::parse(r.key, r.value)? {
                    self.transactions.aborted.remove(&b.producer_id());
                    is_commit = marker.commit;
                }
            }
            if is_commit && notes_batches && b.base_offset() >= self.fetched.offset {
                self.rows(timestamp_type, b.leader_epoch()).push_marker(b);
            }
            return Ok(());
        }

        if b.last_offset() < self.fetched.offset
            || (b.is_transactional() && self.transactions.aborted.contains(&b.producer_id()))
        {
            return Ok(());
        }

        if b.codec() == Codec::None {
            let (records, from) = (&self.fetched.records, self.fetched.offset);
            let rows = self.rows(timestamp_type, b.leader_epoch());
            let first = rows.offsets.len();
            collect(b, b.body(), records, from, rows)?;
            if notes_batches {
                rows.note_batch(b, first, records);
            }
        } else {
            self.end_run();
            let mut plain = std::mem::take(&mut self.scratch);
            let mut rows = Rows::default();
            let body = b.plain_body(&mut plain, DECOMPRESSED_BATCH_BYTES_MAX)?;
            collect(b, body, body, self.fetched.offset, &mut rows)?;
            if notes_batches {
                rows.note_batch(b, 0, body);
            }
            self.decompressed += body.len() + rows.bytes();
            self.push(Bytes::from(plain), rows, timestamp_type, b.leader_epoch());
        }
        Ok(())
    }

    /// The rows of the current run, or of a new run if the timestamp type or epoch differs.
    pub fn rows(&mut self, timestamp_type: TimestampType, leader_epoch: i32) -> &mut Rows {
        if self
            .run
            .as_ref()
            .is_some_and(|r| r.timestamp_type != timestamp_type || r.leader_epoch != leader_epoch)
        {
            self.end_run();
        }
        &mut self
            .run
            .get_or_insert_with(|| Run { rows: Rows::default(), timestamp_type, leader_epoch })
            .rows
    }

    pub fn end_run(&mut self) {
        if let Some(run) = self.run.take() {
            self.push(self.fetched.records.clone(), run.rows, run.timestamp_type, run.leader_epoch);
        }
    }

    pub fn push(
        &mut self,
        bytes: Bytes,
        rows: Rows,
        timestamp_type: TimestampType,
        leader_epoch: i32,
    ) {
        if rows.offsets.is_empty() {
            return;
        }
        let end = rows.offsets.len();
        let buffer = Arc::new(Buffer { bytes, rows, timestamp_type });
        self.sets.push(RecordSet {
            topic: self.fetched.topic.clone(),
            partition: self.fetched.partition,
            leader_epoch,
            buffer,
            first: 0,
            end,
        });
    }
}

/// Magic 0 has no timestamps.
pub(super) fn convert_timestamp_type(t: Option<wellhead_record::TimestampType>) -> TimestampType {
    match t {
        None => TimestampType::NotAvailable,
        Some(wellhead_record::TimestampType::CreateTime) => TimestampType::CreateTime,
        Some(wellhead_record::TimestampType::LogAppendTime) => TimestampType::LogAppendTime,
    }
}

/// Adds the records of a batch whose plain body lies in `base`. About 15 ns a record, without an
/// allocation but the vector's growth.
fn collect(
    b: &BatchRef<'_>,
    body: &[u8],
    base: &[u8],
    from: i64,
    rows: &mut Rows,
) -> Result<(), BatchError> {
    let start = base.as_ptr() as usize;
    let at = |part: &[u8]| (part.as_ptr() as usize - start) as u32;
    let part = |p: Option<&[u8]>| p.map_or((0, -1), |p| (at(p), p.len() as i32));
    // The count was checked against the bytes of the batch.
    let records = wellhead_record::Records::new(&b.meta(), body)?;
    if b.record_count() > RECORDS_PER_BATCH_MAX {
        return Err(BatchError::BadHeader("the batch exceeds the client's record count limit"));
    }
    rows.reserve(b.record_count().max(0) as usize);
    rows.has_transactional |= b.is_transactional();
    for r in records {
        let r = r?;
        if r.offset < from {
            continue;
        }
        let ((key_at, key_len), (value_at, value_len)) = (part(r.key), part(r.value));
        let headers = match r.header_count() {
            0 => HeaderSpan::default(),
            n => {
                let bytes = r.headers().as_bytes();
                HeaderSpan { at: at(bytes), len: bytes.len() as u32, count: n as u32 }
            }
        };
        rows.push(r.offset, r.timestamp, Span { key_at, key_len, value_at, value_len }, headers);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_record::{BatchBuilder, BuilderOptions};

    fn batch(base_offset: i64, codec: Codec, values: &[&str]) -> Vec<u8> {
        let mut b =
            BatchBuilder::new(BuilderOptions { codec, base_offset, ..BuilderOptions::default() });
        for (i, v) in values.iter().enumerate() {
            let headers: [(&[u8], Option<&[u8]>); 2] = [(b"h", Some(b"1")), (b"h", None)];
            b.append(
                1000 + i as i64,
                (i % 2 == 0).then_some(b"key".as_slice()),
                Some(v.as_bytes()),
                headers.into_iter(),
            )
            .expect("a small record");
        }
        b.finish().expect("a batch")
    }

    fn fetched(offset: i64, records: Vec<u8>) -> FetchedBatches {
        FetchedBatches {
            topic: "t".into(),
            partition: 3,
            offset,
            records: records.into(),
            aborted: AbortedTransactions::default(),
            check_crcs: true,
            transactions: TransactionState::default(),
        }
    }

    fn values(sets: &[RecordSet]) -> Vec<(i64, String)> {
        sets.iter()
            .flat_map(|s| {
                s.iter().map(|r| {
                    (r.offset, String::from_utf8(r.value.expect("a value").to_vec()).expect("text"))
                })
            })
            .collect()
    }

    #[test]
    fn plain_batches_share_one_set_and_compressed_ones_have_their_own() {
        let mut all = batch(10, Codec::None, &["a", "b"]);
        all.extend(batch(12, Codec::None, &["c"]));
        all.extend(batch(13, Codec::Lz4, &["d", "e"]));
        all.extend(batch(15, Codec::None, &["f"]));
        let cut = all.len();
        all.extend(&batch(16, Codec::None, &["g"])[..40]);
        let (whole, f) = (all.len(), fetched(11, all));
        assert_eq!(
            f.extent().expect("whole batches"),
            Some(BatchExtent {
                offset_next: 16,
                records: 6,
                leader_epoch: f.extent().unwrap().unwrap().leader_epoch,
                epoch_from: 10
            })
        );
        let DecodedRecords { sets, corruption, .. } = f.decode();
        assert!(corruption.is_none() && cut < whole, "{corruption:?}");
        assert_eq!(sets.iter().map(RecordSet::len).collect::<Vec<_>>(), [2, 2, 1]);
        assert_eq!(
            values(&sets),
            [(11, "b"), (12, "c"), (13, "d"), (14, "e"), (15, "f")].map(|(o, v)| (o, v.to_owned()))
        );
        let r = sets[1].get(0).expect("a record");
        assert_eq!((r.key, r.timestamp, r.header_count()), (Some(b"key".as_slice()), 1000, 2));
        assert_eq!(r.headers().collect::<Vec<_>>(), [("h", Some(b"1".as_slice())), ("h", None)]);
        assert_eq!(sets[1].get(1).expect("a record").key, None);
    }

    #[test]
    fn a_corrupt_batch_ends_the_records_with_an_error_that_names_the_position() {
        let mut all = batch(0, Codec::None, &["a"]);
        let first = all.len();
        all.extend(batch(1, Codec::None, &["b"]));
        let last = all.len() - 3;
        all[last] ^= 1;
        assert!(last > first);
        let DecodedRecords { sets, corruption, .. } = fetched(0, all).decode();
        assert_eq!(values(&sets), [(0, "a".to_owned())]);
        let d = corruption.expect("the CRC differs");
        let message = d.error.message();
        assert_eq!((d.at, d.resume_offset, d.error.code), (1, Some(2), Code::BAD_MSG));
        assert!(
            message.contains("offset 1 of t [3]")
                && message.contains("seek to offset 2")
                && message.contains("wellhead doctor"),
            "{message}"
        );
    }

    /// Whatever is wrong, and wherever: what stands before it is given, and the place is named.
    #[test]
    fn corruption_of_each_kind_has_its_position() {
        type Harm = fn(&mut Vec<u8>);
        let crc: Harm = |b| *b.last_mut().expect("bytes") ^= 1;
        // The CRC is right: the client that wrote it was wrong.
        let kinds: [(&str, Codec, Harm, i64, Option<i64>); 5] = [
            ("CRC", Codec::None, crc, 2, Some(5)),
            ("CRC, compressed", Codec::Lz4, crc, 2, Some(5)),
            ("magic", Codec::None, |b| b[16] = 7, 2, None),
            (
                "says gzip and is none",
                Codec::None,
                |b| {
                    b[22] = 1;
                    wellhead_record::patch::set_crc(b);
                },
                2,
                Some(5),
            ),
            (
                "last record",
                Codec::None,
                |b| {
                    // The count of its headers is above what follows.
                    let at = b.len() - 8;
                    b[at] = 0x7e;
                    wellhead_record::patch::set_crc(b);
                },
                4,
                Some(5),
            ),
        ];

        for (kind, codec, harm, at, resume_offset) in kinds {
            let mut damaged = batch(2, codec, &["c", "d", "e"]);
            harm(&mut damaged);
            let all = [
                batch(0, Codec::None, &["a", "b"]),
                damaged.clone(),
                batch(5, Codec::None, &["f"]),
            ]
            .concat();

            let f = fetched(0, all);
            assert!(f.extent().is_ok_and(|e| e.is_some_and(|e| e.offset_next >= 2)), "{kind}");
            let DecodedRecords { sets, corruption, rest, .. } = f.decode();
            let given: Vec<i64> = values(&sets).into_iter().map(|(o, _)| o).collect();
            assert_eq!(given, (0..at).collect::<Vec<_>>(), "{kind}");
            let d = corruption.unwrap_or_else(|| panic!("{kind}"));
            assert_eq!(
                (d.at, d.resume_offset, d.error.code, rest.is_none()),
                (at, resume_offset, Code::BAD_MSG, true),
                "{kind}: {:?}",
                d.error
            );

            // The same place when it is fetched from there, which is what happens next.
            let again = fetched(at, damaged);
            let d = match again.extent() {
                Err(d) => d,
                Ok(_) => again.decode().corruption.unwrap_or_else(|| panic!("{kind}")),
            };
            assert_eq!(d.at, at, "{kind}, again");
        }
    }

    fn transactional(base_offset: i64, producer_id: i64, value: &str) -> Vec<u8> {
        let mut b = BatchBuilder::new(BuilderOptions {
            base_offset,
            producer_id,
            producer_epoch: 0,
            base_sequence: 0,
            transactional: true,
            ..BuilderOptions::default()
        });
        b.append(0, None, Some(value.as_bytes()), wellhead_record::NO_HEADERS)
            .expect("a small record");
        b.finish().expect("a batch")
    }

    fn marker(offset: i64, producer_id: i64, commit: bool) -> Vec<u8> {
        let mut batch = EndTxnMarker { commit, coordinator_epoch: 0 }.to_batch(producer_id, 0, 0);
        wellhead_record::set_base_offset(&mut batch, offset);
        batch
    }

    /// Three producers interleave transactions at random. The aborted ones are listed as Apache
    /// Kafka lists them: in marker order, and only those that end at or after the fetch offset.
    #[test]
    fn interleaved_transactions_give_only_committed_records() {
        for seed in 0..200 {
            let mut rng = wellhead_base::env::Rng::seeded(seed);
            let mut open: [Vec<i64>; 3] = Default::default();
            let (mut log, mut committed, mut aborted) = (Vec::new(), Vec::new(), Vec::new());
            while log.len() < 30 || open.iter().any(|offsets| !offsets.is_empty()) {
                let (offset, producer) = (log.len() as i64, rng.below(3) as i64);
                let offsets = &mut open[producer as usize];
                if offset < 30 && (offsets.is_empty() || rng.below(2) == 0) {
                    offsets.push(offset);
                    log.push(transactional(offset, producer, "v"));
                } else if let Some(&first_offset) = offsets.first() {
                    let commit = rng.below(2) == 0;
                    if commit {
                        committed.append(offsets);
                    } else {
                        aborted.push((producer, first_offset, offset));
                        offsets.clear();
                    }
                    log.push(marker(offset, producer, commit));
                }
            }
            let from = rng.below(20) as i64;
            let mut f = fetched(from, log[from as usize..].concat());
            f.aborted = AbortedTransactions::new(
                aborted.iter().filter(|t| t.2 >= from).map(|t| (t.0, t.1)),
            );
            let read: Vec<i64> = values(&f.decode().sets).iter().map(|r| r.0).collect();
            committed.retain(|offset| *offset >= from);
            committed.sort_unstable();
            assert_eq!(read, committed, "seed {seed}");
        }
    }

    #[test]
    fn aborted_transactions_are_left_out_until_their_marker() {
        let mut all = transactional(0, 7, "aborted");
        all.extend(transactional(1, 8, "other"));
        all.extend(marker(2, 7, false));
        all.extend(transactional(3, 7, "next"));
        let mut f = fetched(0, all);
        f.aborted = AbortedTransactions::new([(7, 0)]);
        let DecodedRecords { sets, corruption, .. } = f.decode();
        assert!(corruption.is_none(), "{corruption:?}");
        assert_eq!(values(&sets), [(1, "other".to_owned()), (3, "next".to_owned())]);
    }

    #[test]
    fn batches_of_a_log_are_read_without_a_fetch() {
        let mut all = batch(10, Codec::Zstd, &["a", "b"]);
        all.extend(batch(12, Codec::None, &["c"]));
        let cut = all.len() + 30;
        all.extend(batch(13, Codec::None, &["d"]));
        let sets = RecordSet::from_batches("t", 1, Bytes::copy_from_slice(&all[..cut]))
            .expect("whole batches and a part");
        assert_eq!(
            values(&sets),
            [(10, "a".to_owned()), (11, "b".to_owned()), (12, "c".to_owned())]
        );
        assert_eq!((&*sets[0].topic, sets[0].partition), ("t", 1));
        let last = all.len() - 1;
        all[last] ^= 1;
        assert_eq!(
            RecordSet::from_batches("t", 1, all.into()).map(|s| s.len()).map_err(|e| e.code),
            Err(Code::BAD_MSG)
        );
    }

    #[test]
    fn a_set_is_cut_without_copying() {
        let DecodedRecords { mut sets, .. } =
            fetched(0, batch(0, Codec::None, &["a", "b", "c"])).decode();
        let head = sets[0].split_to(2);
        assert_eq!(
            (head.len(), sets[0].len(), head.last_offset(), sets[0].first_offset()),
            (2, 1, 1, 2)
        );
        assert_eq!(sets[0].split_to(5).len(), 1);
        assert!(sets[0].is_empty() && sets[0].first_offset() == -1);
    }
}
