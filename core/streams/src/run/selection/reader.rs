//! Reads the selected records of a topic, a page of each partition in turn.

use super::as_of::AsOfFilter;
use super::key_lookup::{KeyLookup, has_key_index};
use super::keys::KeySet;
use crate::expr::Scalar;
use crate::run::ranges::{OffsetRanges, partitions_of};
use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{Admin, RecordSet, TopicPartition};
use wellhead_streams_plan::Source;

/// The records of a topic that a query needs.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Selection {
    /// A reader may return other keys too.
    pub keys: Option<KeySet>,
    pub as_of_ms: Option<i64>,
}

impl Selection {
    /// Whether a [`SelectionReader`] replaces the consumer. Asks the leader of one partition.
    pub fn needs_reader(&self, admin: &Admin, tp: &TopicPartition, timeout: Duration) -> bool {
        self.as_of_ms.is_some() || self.keys.is_some() && has_key_index(admin, tp, timeout)
    }

    /// Its line in EXPLAIN. Empty if it selects everything.
    pub fn explain(&self, admin: &Admin, topic: &str, timeout: Duration) -> String {
        match (self.as_of_ms, self.keys.as_ref().map(KeySet::count)) {
            (None, None) => String::new(),
            (Some(ms), _) => format!("{topic}: scan as of {}\n", Scalar::Timestamp(ms)),
            (_, Some(n)) if has_key_index(admin, &TopicPartition::new(topic, 0), timeout) => {
                format!("{topic}: key index lookup of {n} key{}\n", if n == 1 { "" } else { "s" })
            }
            _ => format!("{topic}: scan, because the topic has no wellhead.key.index\n"),
        }
    }
}

pub struct SelectionReader {
    admin: Admin,
    timeout: Duration,
    partitions: VecDeque<PartitionCursor>,
    as_of: Option<AsOfFilter>,
    warning: Option<String>,
}

struct PartitionCursor {
    tp: TopicPartition,
    unread: Range<i64>,
    lookup: Option<KeyLookup>,
}

impl SelectionReader {
    /// A read as of a time needs all of [`partition_ranges`]. It scans, because the key index does
    /// not show what compaction has removed.
    pub fn new(
        admin: &Admin,
        source: &Source,
        selection: &Selection,
        ranges: OffsetRanges,
        timeout: Duration,
    ) -> Result<SelectionReader> {
        let keys = selection.keys.as_ref();
        let filter = |time_ms| AsOfFilter::new(admin, source, time_ms, keys, &ranges, timeout);
        let as_of = selection.as_of_ms.map(filter).transpose()?;
        let keys = keys.filter(|_| as_of.is_none()).map(|keys| keys.encodings().concat());
        let cursors = ranges.into_iter().filter(|(_, r)| !r.is_empty()).map(|(tp, unread)| {
            let lookup = keys.clone().map(|keys| KeyLookup::new(tp.clone(), keys));
            PartitionCursor { tp, unread, lookup }
        });
        Ok(SelectionReader {
            admin: admin.clone(),
            timeout,
            partitions: cursors.collect(),
            as_of,
            warning: None,
        })
    }

    /// A partition, its next records, and its offset after them. The records as of a time are valid
    /// only once this has returned None.
    pub fn next_page(&mut self) -> Result<Option<(i32, Vec<RecordSet>, i64)>> {
        let Some(mut cursor) = self.partitions.pop_front() else {
            if let Some(as_of) = &self.as_of {
                self.warning = as_of.verify(&self.admin, self.timeout)?;
            }
            self.as_of = None;
            return Ok(None);
        };
        let records = self
            .read(&mut cursor)
            .map_err(|e| Error::new(e.code, format!("reading {}: {}", cursor.tp, e.message())))?;
        let page = (cursor.tp.partition, records, cursor.unread.start);
        self.partitions.extend((!cursor.unread.is_empty()).then_some(cursor));
        Ok(Some(page))
    }

    /// What the user must see beside the rows. It is known after the last page.
    pub fn take_warning(&mut self) -> Option<String> {
        self.warning.take()
    }

    pub(super) fn is_verified(&self) -> bool {
        self.as_of.is_none()
    }

    fn read(&mut self, cursor: &mut PartitionCursor) -> Result<Vec<RecordSet>> {
        let PartitionCursor { tp, unread, lookup } = cursor;
        if let Some(found) = lookup.as_mut().and_then(|l| l.next(&self.admin, unread, self.timeout))
        {
            return Ok(found);
        }
        *lookup = None;
        let page = self.admin.read_page(tp.clone(), unread.clone(), self.timeout)?;
        unread.start = page.next_offset;
        match &mut self.as_of {
            Some(as_of) => as_of.apply(tp, &page),
            None => Ok(page.records),
        }
    }
}

/// Each partition from its log start offset to its last stable offset.
pub fn partition_ranges(admin: &Admin, topic: &str, timeout: Duration) -> Result<OffsetRanges> {
    let all = partitions(admin, topic, timeout)?;
    let starts = list_offsets(admin, &all, OffsetSpec::Earliest, true, timeout)?;
    let ends = list_offsets(admin, &all, OffsetSpec::Latest, true, timeout)?;
    Ok(all.into_iter().zip(starts.into_iter().zip(ends).map(|(start, end)| start..end)).collect())
}

pub fn partitions(admin: &Admin, topic: &str, timeout: Duration) -> Result<Vec<TopicPartition>> {
    match admin.describe_topics(&[topic], timeout)?.pop() {
        Some(found) if !found.partitions.is_empty() => {
            Ok(partitions_of(topic, found.partitions.len() as i32).collect())
        }
        other => {
            let e = other.and_then(|t| t.error).unwrap_or(Error::code(Code::UNKNOWN_TOPIC_OR_PART));
            Err(Error::new(e.code, format!("the topic {topic} is not available: {}", e.message())))
        }
    }
}

pub fn list_offsets(
    admin: &Admin,
    partitions: &[TopicPartition],
    which: OffsetSpec,
    read_committed: bool,
    timeout: Duration,
) -> Result<Vec<i64>> {
    let specs: Vec<_> = partitions.iter().map(|tp| (tp.clone(), which)).collect();
    let listed = admin.list_offsets(&specs, read_committed, timeout)?;
    listed.into_iter().map(|(_, found)| Ok(found?.offset)).collect()
}
