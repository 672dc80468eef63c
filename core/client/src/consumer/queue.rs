//! Prefetched records and pending events (Kafka's `FetchBuffer`).
//!
//! Rebalances, commit results and connection errors precede all records. Records, EOF events and
//! partition errors keep their relative order.

use super::records::{BatchExtent, Corruption, DecodedRecords, FetchedBatches, RecordSet};
use super::{Event, borrowed_batch::TakenCounter};
use crate::types::TopicPartition;
use std::collections::VecDeque;
use std::sync::Arc;
use wellhead_base::Error;
use wellhead_base::limits::FETCH_DECOMPRESSED_BYTES;

/// The memory overhead per fetch, which dominates for single-record fetches.
const STRUCTURE_BYTES: usize = 512;

/// One partition's undelivered data from a fetch, decoded lazily.
#[derive(Debug)]
pub(crate) struct CompletedFetch {
    pub tp: TopicPartition,
    pub version: u64,
    pub extent: BatchExtent,
    /// The batches not yet decoded into `sets`.
    pub fetched: Option<FetchedBatches>,
    pub sets: VecDeque<RecordSet>,
    /// Corrupt data that follows `sets`.
    pub corruption: Option<Corruption>,
    /// Bytes that were decompressed for `sets`.
    pub decompressed_bytes: usize,
    pub decompressed_bytes_max: usize,
    /// An estimate from the batch headers, and exact once everything is decoded.
    pub records: usize,
    pub bytes: usize,
}

impl CompletedFetch {
    pub fn new(
        tp: TopicPartition,
        version: u64,
        extent: BatchExtent,
        fetched: FetchedBatches,
    ) -> Self {
        let (records, bytes) = (extent.records, fetched.records.len() + STRUCTURE_BYTES);
        Self {
            tp,
            version,
            extent,
            fetched: Some(fetched),
            sets: VecDeque::new(),
            corruption: None,
            decompressed_bytes: 0,
            decompressed_bytes_max: FETCH_DECOMPRESSED_BYTES,
            records,
            bytes,
        }
    }
    /// Takes up to `max` records of the first set.
    pub fn take_front(&mut self, max: usize) -> Option<RecordSet> {
        let set = self.sets.front_mut()?;
        let head = set.split_to(max);
        if set.is_empty() {
            self.sets.pop_front();
        }
        self.records = self.records.saturating_sub(head.len());
        Some(head)
    }
    pub fn is_exhausted(&self) -> bool {
        self.sets.is_empty() && self.fetched.is_none()
    }
    pub fn needs_decoding(&self) -> bool {
        self.sets.is_empty() && self.corruption.is_none() && self.fetched.is_some()
    }
    /// Decodes more records once `sets` is empty. May decompress megabytes.
    pub fn read(&mut self) {
        if self.needs_decoding()
            && let Some(fetched) = self.fetched.take()
        {
            let DecodedRecords { sets, corruption, rest, decompressed_bytes } =
                fetched.decode_up_to(self.decompressed_bytes_max);
            self.sets.extend(sets);
            (self.corruption, self.fetched, self.decompressed_bytes) =
                (corruption, rest, decompressed_bytes);
            if self.fetched.is_none() {
                self.records = self.decoded_records();
            }
        }
    }
    pub fn decoded_records(&self) -> usize {
        self.sets.iter().map(RecordSet::len).sum()
    }
}

#[derive(Debug)]
pub(crate) enum QueueItem {
    CompletedFetch(CompletedFetch),
    Eof {
        tp: TopicPartition,
        version: u64,
        offset: i64,
    },
    /// A partition error, delivered after the preceding records.
    Error(Error),
}

/// A fetch whose record sets are borrowed. Any access to a position first ends the lease, which
/// requeues the untaken records.
#[derive(Debug)]
pub(crate) struct LeasedFetch {
    pub fetch: CompletedFetch,
    /// The counter of the first set.
    pub first: Arc<TakenCounter>,
    /// The counters of the following sets.
    pub more: Vec<Arc<TakenCounter>>,
    /// The count at the last check. It starts at 1, because the poll itself takes the first record.
    pub seen: usize,
    pub auto_store: bool,
}

impl LeasedFetch {
    /// How many were taken so far.
    pub fn count(&self) -> usize {
        self.first.count() + self.more.iter().map(|t| t.count()).sum::<usize>()
    }
    /// Ends the lease.
    pub fn end(&self) {
        for counter in std::iter::once(&self.first).chain(&self.more) {
            counter.end();
        }
    }
}

/// Totals of the leading items that are already decoded.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DecodedPrefix {
    pub items: usize,
    pub records: usize,
    /// Bytes that were decompressed for them.
    pub decompressed_bytes: usize,
}

#[derive(Debug, Default)]
pub(crate) struct FetchBuffer {
    pub events: VecDeque<Event>,
    pub items: VecDeque<QueueItem>,
    /// Records and EOF events in `items`.
    pub records: usize,
    pub bytes: usize,
    /// Errors in `items`.
    pub errors: usize,
    /// Cached, so that waiting for many records does not rescan the queue after each fetch.
    pub decoded: DecodedPrefix,
}

impl FetchBuffer {
    pub fn is_empty(&self) -> bool {
        self.events.is_empty() && self.items.is_empty()
    }
    fn changes(&mut self, at: usize) {
        if at < self.decoded.items {
            self.decoded = DecodedPrefix::default();
        }
    }
    fn count(&mut self, item: &QueueItem) {
        match item {
            QueueItem::CompletedFetch(l) => {
                self.records += l.records;
                self.bytes += l.bytes;
            }
            QueueItem::Eof { .. } => self.records += 1,
            QueueItem::Error(_) => self.errors += 1,
        }
    }
    fn uncount(&mut self, item: &QueueItem) {
        match item {
            QueueItem::CompletedFetch(l) => {
                self.records = self.records.saturating_sub(l.records);
                self.bytes = self.bytes.saturating_sub(l.bytes);
            }
            QueueItem::Eof { .. } => self.records = self.records.saturating_sub(1),
            QueueItem::Error(_) => self.errors = self.errors.saturating_sub(1),
        }
    }
    pub fn push(&mut self, item: QueueItem) {
        self.count(&item);
        self.items.push_back(item);
    }
    /// Inserts an item at index `at`, or at the end.
    pub fn put(&mut self, at: usize, item: QueueItem) {
        self.changes(at);
        self.count(&item);
        self.items.insert(at.min(self.items.len()), item);
    }
    /// Removes the item at index `at`.
    pub fn take(&mut self, at: usize) -> Option<QueueItem> {
        self.changes(at);
        let item = self.items.remove(at)?;
        self.uncount(&item);
        Some(item)
    }
    pub fn retain(&mut self, keeps: impl FnMut(&QueueItem) -> bool) {
        self.changes(0);
        self.items.retain(keeps);
        let items = std::mem::take(&mut self.items);
        (self.records, self.bytes, self.errors) = (0, 0, 0);
        for item in &items {
            self.count(item);
        }
        self.items = items;
    }
}
