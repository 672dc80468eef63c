//! The offsets of the records that a sink could not write. A replay reads them from the topic.

use serde::{Deserialize, Serialize};

/// Every checkpoint repeats the ranges. Beyond this number, the oldest one is forgotten.
const RANGES_MAX: usize = 1_000;

/// A partition, its first offset, and the offset after its last one.
type OffsetRange = (i32, i64, i64);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadLetters {
    failed: Vec<OffsetRange>,
    /// What the current replay has yet to read.
    replaying: Vec<OffsetRange>,
}

impl DeadLetters {
    pub fn count(&self) -> u64 {
        self.failed.iter().chain(&self.replaying).map(|(_, start, end)| start.abs_diff(*end)).sum()
    }

    pub fn add(&mut self, partition: i32, offset: i64) {
        match self.failed.iter_mut().rfind(|range| range.0 == partition) {
            Some((_, _, end)) if *end == offset => *end += 1,
            _ => self.failed.push((partition, offset, offset + 1)),
        }
        self.failed.drain(..self.failed.len().saturating_sub(RANGES_MAX));
    }

    /// Forgets a partition's records from `offset` on, and returns their number.
    pub fn truncate(&mut self, partition: i32, offset: i64) -> u64 {
        let before = self.count();
        for ranges in [&mut self.failed, &mut self.replaying] {
            ranges.iter_mut().filter(|r| r.0 == partition).for_each(|r| r.2 = r.2.min(offset));
            ranges.retain(|(_, start, end)| start < end);
        }
        before - self.count()
    }

    pub fn start_replay(&mut self) {
        self.replaying.splice(..0, self.failed.drain(..));
    }

    pub fn next_to_replay(&self) -> Option<(i32, i64)> {
        self.replaying.first().map(|(partition, start, _)| (*partition, *start))
    }

    /// Moves the replay to `offset`, or to the next range.
    pub fn advance_replay(&mut self, offset: i64) {
        match self.replaying.first_mut() {
            Some((_, start, end)) if offset < *end => *start = offset,
            Some(_) => drop(self.replaying.remove(0)),
            None => {}
        }
    }
}
