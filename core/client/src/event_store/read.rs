//! Reads a key's history page by page. A retry continues at the page that failed.

use super::routing::{Call, Layout};
use super::version::{EventId, Position, Version};
use super::{Shared, key_page, scan};
use crate::consumer::{RecordRef, RecordSet};
use crate::types::TimestampType;
use bytes::Bytes;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::event_store::{KeyVersion, ReadKeyRequest};

/// Which events to read. The default is all of them.
#[derive(Clone, Debug, Default)]
pub struct ReadOptions {
    after: Option<Version>,
    last: Option<usize>,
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
}

/// A committed event.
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

/// The progress of a read in one partition.
pub(super) struct Cursor {
    pub partition: i32,
    pub after: Option<Position>,
    /// How many of the latest events are needed, at least 1.
    pub last: Option<usize>,
    /// The offsets that remain to be searched.
    pub remaining: Range<i64>,
    pub searched: Option<KeyVersion>,
    pub events: VecDeque<RecordedEvent>,
    /// Records before this offset may have been removed from the requested range.
    pub complete_from: Option<i64>,
    pub done: bool,
}

struct Read {
    key: Bytes,
    options: ReadOptions,
    /// The layout for which the cursors were made.
    layout: Option<Layout>,
    cursors: Vec<Cursor>,
}

pub(super) async fn run(
    store: Arc<Shared>,
    mut call: Call,
    key: Bytes,
    options: ReadOptions,
) -> Result<History> {
    let _slot = call.acquire(&store.reads).await?;
    let mut read = Read { key, options, layout: None, cursors: Vec::new() };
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
        History { events, version: Version::new(positions.into()), partial }
    }
}

impl Cursor {
    fn new(partition: i32, options: &ReadOptions) -> Self {
        let after = options.after.as_ref().and_then(|version| version.position(partition));
        Self {
            partition,
            after,
            last: options.last.map(|count| count.clamp(1, i32::MAX as usize)),
            remaining: after.map_or(0, |position| position.searched.offset)..i64::MAX,
            searched: None,
            events: VecDeque::new(),
            complete_from: None,
            done: false,
        }
    }

    /// Reads through the index, backwards if only the latest events are needed.
    async fn next_page(&mut self, call: &Call, layout: &Layout, key: &Bytes) -> Result<()> {
        let request = ReadKeyRequest {
            partition: self.partition,
            key: key.clone(),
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
        self.done = self.remaining.is_empty() || self.has_enough();
        Ok(())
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
    let event = |partition, record: RecordRef<'_>| RecordedEvent {
        partition,
        offset: record.offset,
        timestamp_ms: record.timestamp,
        timestamp_type: record.timestamp_type,
        value: record.value.map(Vec::from),
        headers: record
            .headers()
            .map(|(name, value)| (name.into(), value.map(Vec::from)))
            .collect(),
    };
    let mut events = Vec::new();
    for set in sets {
        events.extend(set.iter().filter(|r| r.key == Some(key)).map(|r| event(set.partition, r)));
    }
    events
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
