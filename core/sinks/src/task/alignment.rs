//! Delays a commit until it divides no transaction of the topic.
//!
//! When a commit is due, the sink looks for a boundary at the end of the topic, and reads exactly
//! up to it. Earlier boundaries are not known, and compaction would have spoiled them. So a backlog
//! or a refill is one commit too.
//!
//! The sink commits elsewhere, and reports that, if the rows outgrow its buffer, or if the
//! transactions of several producers keep overlapping. It waits for a single open transaction,
//! which its timeout ends.

use super::{POLL_TIMEOUT_MS, Task};
use crate::target::Checkpoint;
use crate::transactions::Boundary;
use wellhead_base::Result;

/// How long transactions may overlap in turn, and how long a wait goes unreported.
const PATIENCE_MS: i64 = 5_000;
/// The interval between two searches grows with the wait, from this to [`POLL_TIMEOUT_MS`].
const SEARCH_INTERVAL_MIN_MS: i64 = 2;

#[derive(Default)]
pub struct Alignment {
    /// Whether an uncommitted row was written in a transaction.
    pub is_needed: bool,
    boundary: Option<Vec<i64>>,
    wait: Option<Wait>,
    /// The number of commits that may have divided a transaction, and the last cause.
    splits: Option<(u64, &'static str)>,
}

/// A search that has not found a boundary yet.
struct Wait {
    started_ms: i64,
    searched_ms: i64,
    /// The partition and first offset of the transaction that was in the way.
    blocker: (i32, i64),
    /// When another transaction first took its place.
    overlap_ms: Option<i64>,
}

impl Alignment {
    /// Call it when the source's limit is removed.
    pub fn restart(&mut self) {
        (self.boundary, self.wait) = (None, None);
    }

    /// How long a poll may take while a commit is delayed.
    pub fn poll_timeout_ms(&self, now_ms: i64) -> Option<i64> {
        let until_search_ms = self.wait.as_ref().map(|wait| wait.next_search_ms() - now_ms);
        self.boundary.as_ref().map(|_| POLL_TIMEOUT_MS).or(until_search_ms)
    }

    pub fn warnings(&self, topic: &str) -> impl Iterator<Item = String> {
        let wait = self.wait.as_ref().filter(|w| w.searched_ms - w.started_ms >= PATIENCE_MS);
        let wait = wait.map(|Wait { blocker: (partition, offset), .. }| {
            format!(
                "the sink waits for the transaction that is open in {topic} [{partition}] from \
                 offset {offset}: see `wellhead txn list --topic {topic}`"
            )
        });
        let splits = self.splits.map(|(commits, cause)| {
            format!("{commits} commit(s) may have split a transaction of {topic}, because {cause}")
        });
        wait.into_iter().chain(splits)
    }

    fn is_reached(&self, next: &Checkpoint) -> bool {
        self.boundary
            .as_ref()
            .is_some_and(|ends| next.offsets.values().zip(ends).all(|(o, e)| o >= e))
    }

    /// Records a failed search. Returns whether transactions have overlapped for too long.
    fn block(&mut self, blocker: (i32, i64), now_ms: i64) -> bool {
        let first = Wait { started_ms: now_ms, searched_ms: now_ms, blocker, overlap_ms: None };
        let wait = self.wait.get_or_insert(first);
        wait.searched_ms = now_ms;
        std::mem::replace(&mut wait.blocker, blocker) != blocker
            && now_ms - *wait.overlap_ms.get_or_insert(now_ms) >= PATIENCE_MS
    }

    fn count_split(&mut self, cause: &'static str) {
        self.splits = Some((self.splits.map_or(1, |(commits, _)| commits + 1), cause));
        self.is_needed = false;
    }
}

impl Wait {
    fn next_search_ms(&self) -> i64 {
        let waited_ms = self.searched_ms - self.started_ms;
        self.searched_ms + (waited_ms / 16).clamp(SEARCH_INTERVAL_MIN_MS, POLL_TIMEOUT_MS)
    }
}

impl Task {
    /// Takes a step towards a boundary. Returns whether a commit that is due may happen now.
    pub(super) fn align(&mut self, next: &Checkpoint, now_ms: i64) -> Result<bool> {
        let alignment = &mut self.alignment;
        let is_search_due = alignment.wait.as_ref().is_none_or(|w| now_ms >= w.next_search_ms());
        if alignment.is_needed && alignment.boundary.is_none() && is_search_due {
            match self.source.find_boundary(next.offsets.len() as i32)? {
                Boundary::At(offsets) => {
                    self.source.set_limit(&offsets)?;
                    (alignment.boundary, alignment.wait) = (Some(offsets), None);
                }
                Boundary::Blocked { partition, offset } => {
                    if alignment.block((partition, offset), now_ms) {
                        alignment.count_split("its producers' transactions always overlapped");
                    }
                }
            }
        }
        if !alignment.is_needed || alignment.is_reached(next) {
            return Ok(true);
        }

        let bytes_max = self.policy.buffer_bytes_max;
        if self.target.buffered_bytes() >= bytes_max {
            self.target.discard_superseded();
            // Without room to spare, the next poll would repeat that work.
            if self.target.buffered_bytes() >= bytes_max - bytes_max / 4 {
                alignment.count_split(
                    "a transaction or a backlog exceeded a quarter of the sink's memory: raise \
                     the option memory",
                );
            }
        }
        Ok(!alignment.is_needed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_overlapping_transactions_end_the_wait() {
        let mut alignment = Alignment::default();
        assert!(!alignment.block((0, 7), 0) && alignment.warnings("t").next().is_none());
        assert!(!alignment.block((0, 7), 60_000), "one transaction is still open");
        assert!(alignment.warnings("t").any(|w| w.contains("open in t [0] from offset 7")));
        assert!(!alignment.block((0, 9), 61_000) && !alignment.block((1, 3), 62_000));
        assert!(!alignment.block((1, 3), 61_000 + PATIENCE_MS));
        assert!(alignment.block((1, 5), 61_000 + PATIENCE_MS));
    }
}
