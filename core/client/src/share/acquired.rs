//! Matches the offsets that a ShareFetch acquired with its batches, which also contain records of
//! other members. Batches are decoded lazily, and records are not copied.

use crate::consumer::RecordSet;
use crate::consumer::records::{AbortedTransactions, FetchedBatches, TransactionState};
use crate::types::TopicPartition;
use bytes::Bytes;
use std::collections::VecDeque;
use wellhead_base::{Code, Error, Result};
use wellhead_record::StoredBatches;
use wellhead_wire::messages::share_fetch_response::AcquiredRecords;

/// What some consecutive acquired offsets contain.
#[derive(Debug)]
pub(super) enum Content {
    Records(RecordSet),
    /// Transaction markers, or records that compaction removed.
    Gap,
    /// Corrupt or missing data, with the cause.
    Unreadable(String),
}

#[derive(Debug)]
pub(super) struct AcquiredBatches {
    pub tp: TopicPartition,
    /// The offsets not yet taken.
    pub ranges: VecDeque<AcquiredRecords>,
    undecoded: Bytes,
    sets: VecDeque<RecordSet>,
    /// An offset below this one that has no record is a gap.
    decoded_end: i64,
    /// The offsets from `decoded_end` to below this one are corrupt.
    corrupt: Option<(i64, String)>,
    check_crcs: bool,
}

/// Rejects ranges that are empty, negative or overlapping. They must be sorted.
pub(super) fn check_ranges(ranges: &[AcquiredRecords]) -> Result<()> {
    let mut next = 0;
    for range in ranges {
        check_range(range.first_offset, range.last_offset, next)?;
        next = range.last_offset + 1;
    }
    Ok(())
}

pub(super) fn check_range(first: i64, last: i64, min: i64) -> Result<()> {
    if first < min || last < first || last == i64::MAX {
        let message = format!("ShareFetch returned the invalid offset range {first} to {last}");
        return Err(Error::new(Code::BAD_MSG, message));
    }
    Ok(())
}

impl AcquiredBatches {
    pub fn new(
        tp: TopicPartition,
        mut ranges: Vec<AcquiredRecords>,
        records: Bytes,
        check_crcs: bool,
    ) -> Self {
        // Kafka lists the offsets of a partly acquired batch one by one.
        ranges.dedup_by(|next, range| {
            let continues = range.last_offset + 1 == next.first_offset
                && range.delivery_count == next.delivery_count
                && !(range.suspect || next.suspect);
            if continues {
                range.last_offset = next.last_offset;
            }
            continues
        });
        let (ranges, sets) = (ranges.into(), VecDeque::new());
        Self { tp, ranges, undecoded: records, sets, decoded_end: 0, corrupt: None, check_crcs }
    }

    /// Takes the next offsets, with at most `max` records. Adds to `decompressed_bytes`.
    pub fn take(
        &mut self,
        max: usize,
        decompressed_bytes: &mut usize,
    ) -> Option<(AcquiredRecords, Content)> {
        let mut range = self.ranges.pop_front()?;
        let max = max.min((range.last_offset - range.first_offset + 1) as usize);
        let (end, content) = self.content_at(range.first_offset, max, decompressed_bytes);
        if end <= range.last_offset {
            self.ranges.push_front(AcquiredRecords { first_offset: end, ..range });
            range.last_offset = end - 1;
        }
        Some((range, content))
    }

    /// The content at `offset`, and the first offset after it.
    fn content_at(
        &mut self,
        offset: i64,
        max: usize,
        decompressed_bytes: &mut usize,
    ) -> (i64, Content) {
        loop {
            if let Some(set) = self.sets.front_mut() {
                let Some(skipped) = set.offsets().iter().position(|o| *o >= offset) else {
                    self.sets.pop_front();
                    continue;
                };
                set.split_to(skipped);
                let expected = set.offsets().iter().zip(offset..offset + max as i64);
                return match expected.take_while(|(found, expected)| *found == expected).count() {
                    0 => (set.first_offset(), Content::Gap),
                    n => (offset + n as i64, Content::Records(set.split_to(n))),
                };
            }
            if offset < self.decoded_end {
                return (self.decoded_end, Content::Gap);
            }
            if let Some((end, cause)) = self.corrupt.as_ref().filter(|(end, _)| offset < *end) {
                return (*end, Content::Unreadable(cause.clone()));
            }
            if self.undecoded.is_empty() {
                // Acknowledging these as a gap would discard records that nobody has seen.
                return (i64::MAX, Content::Unreadable("the response lacks their batch".into()));
            }
            *decompressed_bytes += self.decode();
        }
    }

    /// Decodes some batches, and skips a corrupt one. Returns the decompressed size.
    fn decode(&mut self) -> usize {
        let records = std::mem::take(&mut self.undecoded);
        let fetched = FetchedBatches {
            topic: self.tp.topic.clone(),
            partition: self.tp.partition,
            offset: 0,
            records: records.clone(),
            // The broker does not acquire aborted records.
            aborted: AbortedTransactions::default(),
            check_crcs: self.check_crcs,
            transactions: TransactionState::default(),
        };
        let decoded = fetched.decode();
        self.sets = decoded.sets.into();
        if let Some(corruption) = decoded.corruption {
            // The corrupt batch's last offset is unreliable, so the next batch marks its end.
            let (mut batches, mut position, mut end) = (StoredBatches::new(&records), 0, i64::MAX);
            while let Some(Ok(batch)) = batches.next() {
                if position > 0 && batch.base_offset() > corruption.at {
                    (self.undecoded, end) = (records.slice(position..), batch.base_offset());
                    break;
                }
                position = batches.consumed();
            }
            (self.decoded_end, self.corrupt) = (corruption.at, Some((end, corruption.cause)));
        } else {
            self.undecoded = decoded.rest.map_or_default(|rest| rest.records);
            let batches = StoredBatches::new(&records[..records.len() - self.undecoded.len()]);
            self.decoded_end =
                batches.flatten().last().map_or(0, |b| b.last_offset().saturating_add(1));
        }
        decoded.decompressed_bytes
    }
}
