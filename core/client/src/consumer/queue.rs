//! What waits for the application: events, and what was fetched and not given out yet. Pure.
//!
//! Order: rebalances, outcomes of commits and news of the cluster come before all records. What
//! belongs to a place (records, the partition's end, an error) keeps its order.

use super::records::{BatchExtent, Corruption, DecodedRecords, FetchedBatches, RecordSet};
use super::{Event, borrowed_batch::TakenCounter};
use crate::types::TopicPartition;
use std::collections::VecDeque;
use std::sync::Arc;
use wellhead_base::Error;

/// What a load takes beside its records. A topic that is written record by record is mostly this.
const STRUCTURE_BYTES: usize = 512;

/// Fetched and not given out yet; read when its turn comes.
#[derive(Debug)]
pub(crate) struct CompletedFetch {
    pub tp: TopicPartition,
    pub version: u64,
    pub extent: BatchExtent,
    /// What was not read into `sets` yet.
    pub fetched: Option<FetchedBatches>,
    pub sets: VecDeque<RecordSet>,
    /// What comes after `sets`, when it cannot be read.
    pub corruption: Option<Corruption>,
    /// Bytes that were decompressed for `sets`.
    pub decompressed_bytes: usize,
    /// As the batches' headers say, or as many as there are once all of it is read.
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
    /// Whether its next records are still to be found.
    pub fn needs_decoding(&self) -> bool {
        self.sets.is_empty() && self.corruption.is_none() && self.fetched.is_some()
    }
    /// Reads on when everything that was read is given. May decompress megabytes.
    pub fn read(&mut self) {
        if self.needs_decoding()
            && let Some(fetched) = self.fetched.take()
        {
            let DecodedRecords { sets, corruption, rest, decompressed_bytes } = fetched.decode();
            self.sets.extend(sets);
            (self.corruption, self.fetched, self.decompressed_bytes) =
                (corruption, rest, decompressed_bytes);
            if self.fetched.is_none() {
                self.records = self.decoded_records();
            }
        }
    }
    /// Records that were found and not given yet.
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
    /// Of a place: it comes behind the records before it.
    Error(Error),
}

/// Loads of which somebody reads sets without the lock. To everybody else their records are queued:
/// whatever looks at a position or changes one ends the loan first, and what was not taken goes
/// back to where it was.
#[derive(Debug)]
pub(crate) struct LeasedFetch {
    pub fetch: CompletedFetch,
    /// Of the load's first set.
    pub first: Arc<TakenCounter>,
    /// Of those behind it.
    pub more: Vec<Arc<TakenCounter>>,
    /// How many were taken when somebody last looked. The first is the lending poll's own: it says
    /// nothing of what the application did since.
    pub seen: usize,
    pub auto_store: bool,
}

impl LeasedFetch {
    /// How many were taken so far.
    pub fn count(&self) -> usize {
        self.first.count() + self.more.iter().map(|t| t.count()).sum::<usize>()
    }
    /// Nothing more is taken of it.
    pub fn end(&self) {
        for counter in std::iter::once(&self.first).chain(&self.more) {
            counter.end();
        }
    }
}

/// The first items, as far as it is known what is in them.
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
    /// Records and ends of partitions in `items`.
    pub records: usize,
    pub bytes: usize,
    /// Errors in `items`.
    pub errors: usize,
    /// Kept, so that who waits for many records does not look through all of them for each load.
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
    /// Puts an item before what is at `at`, or behind all.
    pub fn put(&mut self, at: usize, item: QueueItem) {
        self.changes(at);
        self.count(&item);
        self.items.insert(at.min(self.items.len()), item);
    }
    /// Takes out what is at `at`.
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
