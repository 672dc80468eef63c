//! Reads a key's history page by page. A retry continues at the page that failed.
//!
//! A read with a limit looks for one event more, and ends its version just before that event. So
//! the version continues the read, and an append that expects it conflicts.

use super::cloud_event::{ID_HEADER, TYPE_HEADER};
use super::routing::{Call, Layout};
use super::version::{EventId, Position, Version};
use super::{Shared, key_page, scan};
use crate::consumer::{RecordRef, RecordSet};
use crate::types::TimestampType;
use bytes::Bytes;
use std::collections::VecDeque;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_record::ERASURE_HEADER;
use wellhead_wire::event_store::{KeyVersion, ReadKeyRequest};

/// Bounds a page of a read with a small limit, most of which would be discarded.
const PAGE_BYTES_PER_EVENT: usize = 1 << 10;
const PAGE_BYTES: RangeInclusive<usize> = 16 << 10..=1 << 20;

/// Which events to read. The default is all of them.
#[derive(Clone, Debug, Default)]
pub struct ReadOptions {
    after: Option<Version>,
    last: Option<usize>,
    limit: Option<usize>,
}

impl ReadOptions {
    /// Only the events after this version, such as a snapshot's.
    pub fn after(self, version: impl Into<Option<Version>>) -> Self {
        Self { after: version.into(), ..self }
    }
    /// At most the latest `count` events. With 0, the read returns only the version.
    pub fn last(self, count: impl Into<Option<usize>>) -> Self {
        Self { last: count.into(), ..self }
    }
    /// At most the first `count` events. See [`History::more`].
    pub fn limit(self, count: impl Into<Option<usize>>) -> Self {
        Self { limit: count.into(), ..self }
    }

    pub(super) fn check(&self) -> Result<()> {
        match (self.limit, self.last) {
            (Some(0), _) => Err(Error::invalid_arg("a read's limit must be at least 1")),
            (Some(_), Some(_)) => Err(Error::invalid_arg("a read takes limit or last, not both")),
            _ => Ok(()),
        }
    }
}

/// The result of a read.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct History {
    /// The oldest comes first.
    pub events: Vec<RecordedEvent>,
    pub version: Version,
    /// Retention, compaction or DeleteRecords may have removed some of the requested events.
    pub partial: bool,
    /// The limit has left out later events. The version then continues the read, and an append
    /// that expects it conflicts.
    pub more: bool,
}

/// A committed event. A CloudEvent in structured mode has its `data` as the value, and its
/// attributes as headers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecordedEvent {
    pub partition: i32,
    pub offset: i64,
    pub timestamp_ms: i64,
    pub timestamp_type: TimestampType,
    /// None for a tombstone.
    pub value: Option<Vec<u8>>,
    pub headers: Vec<(String, Option<Vec<u8>>)>,
}

impl RecordedEvent {
    pub(super) fn new(set: &RecordSet, record: &RecordRef<'_>) -> Self {
        let headers = record.headers().map(|(name, value)| (name.into(), value.map(Vec::from)));
        Self {
            partition: set.partition,
            offset: record.offset,
            timestamp_ms: record.timestamp,
            timestamp_type: record.timestamp_type,
            value: record.value.map(Vec::from),
            headers: headers.collect(),
        }
    }

    /// The header `ce_type`.
    pub fn event_type(&self) -> Option<&str> {
        self.text_header(TYPE_HEADER)
    }

    /// The header `ce_id`.
    pub fn id(&self) -> Option<&str> {
        self.text_header(ID_HEADER)
    }

    fn text_header(&self, name: &str) -> Option<&str> {
        let (_, value) = self.headers.iter().rfind(|(given, _)| given == name)?;
        std::str::from_utf8(value.as_ref()?).ok()
    }
}

/// The progress of a read in one partition.
pub(super) struct Cursor {
    pub partition: i32,
    pub after: Option<Position>,
    /// How many of the latest events are needed, at least 1.
    pub last: Option<usize>,
    limit: Option<usize>,
    /// The offsets that remain to be searched.
    pub remaining: Range<i64>,
    pub searched: Option<KeyVersion>,
    pub events: VecDeque<RecordedEvent>,
    /// Records before this offset may have been removed from the requested range.
    pub complete_from: Option<i64>,
    pub done: bool,
    pages: u32,
}

struct Read {
    key: Bytes,
    options: ReadOptions,
    /// The layout for which the cursors were made.
    layout: Option<Layout>,
    cursors: Vec<Cursor>,
    more: bool,
}

pub(super) async fn run(
    store: Arc<Shared>,
    mut call: Call,
    key: Bytes,
    options: ReadOptions,
) -> Result<History> {
    let _slot = call.acquire(&store.reads).await?;
    let mut read = Read { key, options, layout: None, cursors: Vec::new(), more: false };
    while let Err(e) = read.attempt(&mut call).await {
        call.retry_after(e).await?;
    }
    Ok(read.finish())
}

impl Read {
    async fn attempt(&mut self, call: &mut Call) -> Result<()> {
        let mut layout = call.layout().await?;
        // Without a fixed partitioner, the key may be in a partition that was just added.
        if layout.fixed_partition(&self.key).is_none() || self.check_owner(&layout).is_err() {
            layout = call.current_layout().await?;
            self.check_owner(&layout)?;
        }
        let identity = |layout: &Layout| (layout.topic.id, layout.index);
        if self.layout.as_ref().map(identity) != Some(identity(&layout)) {
            self.restart(&layout);
        }
        for cursor in &mut self.cursors {
            while !cursor.done {
                if call.deadline.remaining().is_zero() {
                    return Err(Error::new(Code::TIMED_OUT, "there is more to search"));
                } else if layout.is_indexed() {
                    cursor.next_page(call, &layout, &self.key).await?;
                } else {
                    Box::pin(scan::next_page(cursor, call, &layout, &self.key)).await?;
                }
            }
        }
        if let Some(limit) = self.options.limit {
            Box::pin(self.apply_limit(call, &layout, limit)).await?;
        }
        Ok(())
    }

    /// Drops the events beyond the limit. A failure leaves the cursors unchanged.
    async fn apply_limit(&mut self, call: &Call, layout: &Layout, limit: usize) -> Result<()> {
        let mut kept = vec![0; self.cursors.len()];
        for _ in 0..limit {
            let next = |at: usize| Some((self.cursors[at].events.get(kept[at])?.timestamp_ms, at));
            let Some((_, earliest)) = (0..kept.len()).filter_map(next).min() else { break };
            kept[earliest] += 1;
        }
        let mut ends = Vec::new();
        for (cursor, kept) in self.cursors.iter().zip(&kept) {
            ends.push(match cursor.events.get(*kept) {
                Some(next) => Some(cursor.position_at(call, layout, &self.key, next.offset).await?),
                None => None,
            });
        }
        self.more = ends.iter().any(Option::is_some);
        for ((cursor, kept), end) in self.cursors.iter_mut().zip(kept).zip(ends) {
            cursor.events.truncate(kept);
            cursor.searched = end.or(cursor.searched);
        }
        Ok(())
    }

    fn check_owner(&self, Layout { topic, .. }: &Layout) -> Result<()> {
        let after = self.options.after.as_ref();
        after.map_or(Ok(()), |version| version.check_owner(&topic.name, topic.id, &self.key))
    }

    fn restart(&mut self, layout: &Layout) {
        let all = 0..layout.topic.partitions.len() as i32;
        let partitions = layout.fixed_partition(&self.key).map_or(all, |only| only..only + 1);
        self.cursors = partitions.map(|partition| Cursor::new(partition, &self.options)).collect();
        self.layout = Some(layout.clone());
    }

    fn finish(self) -> History {
        let partial = self.cursors.iter().any(Cursor::is_partial);
        let mut positions: Vec<_> = self.cursors.iter().map(Cursor::position).collect();
        let mut events = merge(self.cursors.into_iter().map(|cursor| cursor.events).collect());
        let latest = events.last().map(|e| e.partition).or_else(|| self.options.after?.partition());
        positions.sort_by_key(|position| Some(position.searched.partition) != latest);
        events.drain(..events.len().saturating_sub(self.options.last.unwrap_or(usize::MAX)));
        History { events, version: Version::new(positions.into()), partial, more: self.more }
    }
}

impl Cursor {
    fn new(partition: i32, options: &ReadOptions) -> Self {
        let after = options.after.as_ref().and_then(|version| version.position(partition));
        Self {
            partition,
            after,
            last: options.last.map(|count| count.clamp(1, i32::MAX as usize)),
            limit: options.limit,
            remaining: after.map_or(0, |position| position.searched.offset)..i64::MAX,
            searched: None,
            events: VecDeque::new(),
            complete_from: None,
            done: false,
            pages: 0,
        }
    }

    /// Reads through the index, backwards if only the latest events are needed.
    async fn next_page(&mut self, call: &Call, layout: &Layout, key: &Bytes) -> Result<()> {
        let needed = self.limit.map_or(usize::MAX, |limit| limit.saturating_add(1));
        // The size doubles with each further page, in case the events are large.
        let bytes = needed.saturating_mul(PAGE_BYTES_PER_EVENT << self.pages.min(10));
        let request = ReadKeyRequest {
            partition: self.partition,
            key: key.clone(),
            max_bytes: bytes.clamp(*PAGE_BYTES.start(), *PAGE_BYTES.end()) as i32,
            after: self.after.map(|position| position.searched),
            start_offset: self.remaining.start,
            end_offset: self.remaining.end,
            last: self.last.map_or(0, |count| (count - self.events.len()) as i32),
            ..Default::default()
        };
        let (page, sets) = key_page::request(call, layout, request).await?;
        if page.version.topic_id != layout.topic.id {
            return Err(Error::code(Code::INCONSISTENT_TOPIC_ID));
        }
        // A topic loses its partitioner if an earlier release adds partitions.
        if page.status.partitioner.is_none() && layout.fixed_partition(key).is_some() {
            return Err(Error::code(Code::KEY_PARTITIONER_REQUIRED));
        }
        if page.compacted {
            self.complete_from = Some(i64::MAX);
        } else if page.log_start_offset > self.remaining.start {
            self.complete_from = Some(page.log_start_offset);
        }
        if let Some(marker) = page.erased_at {
            self.events.retain(|event| event.offset > marker);
        }
        let events = events_of(&sets, key);
        if self.last.is_some() {
            events.into_iter().rev().for_each(|event| self.events.push_front(event));
            self.searched.get_or_insert(page.version);
            self.remaining.end = page.resume_offset.unwrap_or(self.remaining.start);
        } else {
            self.events.extend(events);
            self.searched = Some(page.version);
            self.remaining.start = page.resume_offset.unwrap_or(self.remaining.end);
        }
        self.pages = self.pages.saturating_add(1);
        self.done = self.remaining.is_empty() || self.has_enough() || self.exceeds_limit();
        Ok(())
    }

    /// A position within the searched offsets. Only the broker knows the batch before it.
    async fn position_at(
        &self,
        call: &Call,
        layout: &Layout,
        key: &Bytes,
        offset: i64,
    ) -> Result<KeyVersion> {
        if layout.is_indexed() {
            let request = ReadKeyRequest {
                partition: self.partition,
                key: key.clone(),
                start_offset: (offset - 1).max(0),
                end_offset: offset,
                ..Default::default()
            };
            let version = key_page::request(call, layout, request).await?.0.version;
            if (version.topic_id, version.offset) == (layout.topic.id, offset) {
                return Ok(version);
            }
        }
        Ok(KeyVersion { offset, leader_epoch: -1, batch_crc: 0, ..self.position().searched })
    }

    pub fn exceeds_limit(&self) -> bool {
        self.limit.is_some_and(|limit| self.events.len() > limit)
    }

    fn has_enough(&self) -> bool {
        self.last.is_some_and(|count| self.events.len() >= count)
    }

    fn is_partial(&self) -> bool {
        let needed_from = self.events.front().filter(|_| self.has_enough()).map(|e| e.offset);
        self.complete_from > needed_from
    }

    fn position(&self) -> Position {
        let last = self.events.back().map(|e| EventId::new(e.offset, e.value.as_deref()));
        Position {
            searched: self.searched.expect("a finished cursor has read a page"),
            last_event: last.or_else(|| self.after?.last_event),
        }
    }
}

/// Copies the records that have `key`, so that they do not keep a whole response in memory.
pub(super) fn events_of(sets: &[RecordSet], key: &[u8]) -> Vec<RecordedEvent> {
    let mut events = Vec::new();
    for set in sets {
        let records = set.iter().filter(|record| record.key == Some(key) && !is_erasure(record));
        events.extend(records.map(|record| RecordedEvent::new(set, &record)));
    }
    events
}

pub(super) fn is_erasure(record: &RecordRef<'_>) -> bool {
    record.value.is_none() && record.headers().any(|(name, _)| name == ERASURE_HEADER)
}

/// Interleaves partitions by timestamp, and keeps the order within each.
fn merge(mut partitions: Vec<VecDeque<RecordedEvent>>) -> Vec<RecordedEvent> {
    let mut merged = Vec::with_capacity(partitions.iter().map(VecDeque::len).sum());
    loop {
        partitions.retain(|events| !events.is_empty());
        match partitions.iter_mut().min_by_key(|events| events[0].timestamp_ms) {
            Some(earliest) => merged.extend(earliest.pop_front()),
            None => return merged,
        }
    }
}
