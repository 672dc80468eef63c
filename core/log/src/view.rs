//! The readers' snapshot of a partition: its segments and offsets.
//!
//! [`crate::sync`] holds and updates the current view.

use crate::erasure::Erasures;
use crate::segment::Segment;
use std::collections::VecDeque;
use std::sync::Arc;
use wellhead_base::bugs::{self, Bug};

/// The offsets of a log, read together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogOffsets {
    pub log_start: i64,
    pub last_stable: i64,
    pub high_watermark: i64,
    pub log_end: i64,
}

/// A batch boundary as an offset and a segment position (Kafka's `LogOffsetMetadata`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LogPos {
    pub offset: i64,
    /// The segment's base offset.
    pub segment: i64,
    pub pos: u64,
}

/// A snapshot of a log for readers.
#[derive(Debug, Clone)]
pub(crate) struct LogView {
    /// In offset order; the last one is active.
    pub segments: Arc<Vec<Arc<Segment>>>,
    pub log_start: i64,
    /// Where the oldest transaction starts that has no marker below the high watermark.
    pub first_unstable: Option<i64>,
    pub hw: LogPos,
    pub end: LogPos,
    /// The markers whose records the segments may still have, committed or not.
    pub pending_erasures: Erasures,
}

impl LogView {
    /// Of a log that was never written to.
    pub(crate) fn empty() -> Self {
        let zero = LogPos { offset: 0, segment: 0, pos: 0 };
        Self {
            segments: Arc::new(Vec::new()),
            log_start: 0,
            first_unstable: None,
            hw: zero,
            end: zero,
            pending_erasures: Erasures::default(),
        }
    }

    /// The markers whose records a read must withhold.
    pub(crate) fn erasures(&self) -> Erasures {
        self.pending_erasures.below(self.hw.offset)
    }

    /// Whether retention, compaction or truncation has replaced or removed one of the segments.
    pub(crate) fn has_retired_segment(&self) -> bool {
        self.segments.iter().any(|s| s.log.is_retired())
    }

    /// The last stable offset (LSO), the exclusive limit of `read_committed` (KIP-98).
    pub(crate) fn last_stable(&self) -> i64 {
        let Some(first) = self.first_unstable else { return self.hw.offset };
        // DeleteRecords may pass an open transaction.
        (first + i64::from(bugs::on(Bug::LsoOffByOne))).max(self.log_start).min(self.hw.offset)
    }

    /// The producer id and first offset of the aborted transactions that overlap `from..to`.
    pub(crate) fn aborted_between(&self, from: i64, to: i64) -> Vec<(i64, i64)> {
        self.aborted_with_markers(from, to).0
    }

    /// [`Self::aborted_between`], and the offset of each one's marker.
    pub(crate) fn aborted_with_markers(&self, from: i64, to: i64) -> (Vec<(i64, i64)>, Vec<i64>) {
        let mut found = (Vec::new(), Vec::new());
        let first = self.segments.partition_point(|s| s.base <= from).saturating_sub(1);
        // A marker may be in any later segment.
        for segment in &self.segments[first..] {
            let entries = segment.aborted.entries();
            for txn in &entries[entries.partition_point(|txn| txn.last_offset < from)..] {
                if txn.first_offset < to {
                    found.0.push((txn.producer_id, txn.first_offset));
                    found.1.push(txn.last_offset);
                }
                if txn.last_stable_offset >= to {
                    return found;
                }
            }
        }
        found
    }
}

/// How much of segment `i` lies before `limit`.
pub(crate) fn visible_end(segments: &[Arc<Segment>], i: usize, limit: LogPos) -> u64 {
    let s = &segments[i];
    match segments.get(i + 1) {
        Some(next) if next.base <= limit.offset => s.size(),
        _ if s.base > limit.offset => 0,
        _ if limit.segment == s.base => limit.pos.min(s.size()),
        // The limit was noted at the end of the segment before this one.
        _ => 0,
    }
}

/// The end positions of recent batches, which let the high watermark advance without a read.
#[derive(Debug, Default)]
pub(crate) struct BatchEnds(VecDeque<LogPos>);

impl BatchEnds {
    /// A watermark that is further behind is looked up in the segment.
    const KEPT_MAX: usize = 128;

    pub(crate) fn push(&mut self, end: LogPos) {
        debug_assert!(
            self.0.back().is_none_or(|last| last.offset <= end.offset),
            "batches out of order"
        );
        if self.0.len() == Self::KEPT_MAX {
            self.0.pop_front();
        }
        self.0.push_back(end);
    }
    /// The place of `offset`, if a batch ended there. Those before it are forgotten.
    pub(crate) fn at(&mut self, offset: i64) -> Option<LogPos> {
        while self.0.front().is_some_and(|m| m.offset < offset) {
            self.0.pop_front();
        }
        self.0.front().copied().filter(|m| m.offset == offset)
    }
    /// The log ends here now.
    pub(crate) fn truncate(&mut self, end: i64) {
        while self.0.back().is_some_and(|m| m.offset > end) {
            self.0.pop_back();
        }
    }
}
