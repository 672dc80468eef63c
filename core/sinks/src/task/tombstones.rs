//! Notices that tombstones have expired before the sink read them, and repairs the target.
//!
//! The proof is that of stored queries. The checkpoint has a time before which the sink has read
//! every tombstone. If the topic may not keep the later ones, and compaction has removed offsets
//! that the sink passes, then a deletion may be missing. The offsets are examined after they were
//! fetched, so the cleaner cannot come in between.
//!
//! A target that mirrors a table then deletes the keys that the topic no longer has, in its next
//! commit. Any other sink warns.

use super::{EMPTY_POLLS_MAX, POLL_RECORDS_MAX, POLL_TIMEOUT_MS, Task};
use crate::policy::WriteMode;
use crate::rows::Rows;
use crate::source::{Input, Source};
use crate::target::Checkpoint;
use std::collections::{BTreeSet, VecDeque};
use wellhead_base::{Code, Error, Result};

/// The end offsets of the topic at a time.
pub struct SyncPoint {
    pub wall_ms: i64,
    pub end_offsets: Vec<i64>,
}

impl Task {
    /// Examines the offsets that an input skips.
    pub(super) fn check_tombstones(&mut self, next: &mut Checkpoint, input: &Input) -> Result<()> {
        let (records, end) = match input {
            Input::Rows(rows) => (rows.metadata.len() + rows.unreadable.len(), rows.span.end),
            Input::Position { offset, .. } => (0, *offset),
            Input::OutOfRange { .. } => return Ok(()),
        };
        let partition = input.partition();
        let [position, read_before] =
            [&next.offsets, &next.refill_ends].map(|all| all.get(&partition).copied().unwrap_or(0));
        let unread = position.max(read_before)..end;
        if let Some(synced_ms) = next.synced_ms
            && end - position > records as i64
            && !unread.is_empty()
            && !self.needs_repair
            && self.source.may_lack_tombstones(partition, unread, synced_ms)?
        {
            if self.policy.is_table && self.policy.mode == WriteMode::Upsert {
                self.needs_repair = true;
            } else {
                self.give_up_repair(next, "only a PostgreSQL sink of a table can find them");
            }
        }
        Ok(())
    }

    /// Updates what a checkpoint says about tombstones, before it is committed.
    pub(super) fn advance_sync_time(&mut self, next: &mut Checkpoint) {
        let is_passed = |point: &mut SyncPoint| {
            point.end_offsets.len() == next.offsets.len()
                && next.offsets.values().zip(&point.end_offsets).all(|(offset, end)| offset >= end)
        };
        let passed_ms = self.sync_point.take_if(is_passed).map(|point| point.wall_ms);
        next.synced_ms = next.synced_ms.max(passed_ms).or_else(|| Some(self.source.wall_ms()));
        next.refill_ends.retain(|p, end| next.offsets.get(p).is_some_and(|offset| offset < end));
    }

    pub(super) fn commit_with_repair(&mut self, next: &mut Checkpoint) -> Result<()> {
        let mut has_all_keys = next.former_topic_id.is_none();
        for &partition in next.offsets.keys() {
            has_all_keys &= self.source.bounds(partition)?.start == 0;
        }
        if !has_all_keys {
            self.give_up_repair(next, "the topic has also lost records in other ways");
            return self.target.commit(next);
        }

        // A tombstone whose key still has a value during the scan has not begun to expire.
        next.synced_ms = Some(self.source.wall_ms());
        self.source.seek(&next.offsets.keys().map(|partition| (*partition, 0)).collect())?;
        let mut scan = Scan {
            source: &mut *self.source,
            topic_id: next.topic_id.clone(),
            unfinished: next.offsets.keys().copied().collect(),
            polled: VecDeque::new(),
        };
        self.target.commit_retaining(next, &mut || scan.next_rows())?;
        self.seek(next)
    }

    fn give_up_repair(&self, next: &mut Checkpoint, why: &str) {
        next.warn_of_deleted_rows(why);
        next.synced_ms = Some(self.source.wall_ms());
    }
}

/// Reads each partition until the consumer is at its end. An end that was fixed beforehand could
/// miss a key, whose record the cleaner removes for the sake of a later one.
struct Scan<'a> {
    source: &'a mut dyn Source,
    topic_id: String,
    unfinished: BTreeSet<i32>,
    polled: VecDeque<Input>,
}

impl Scan<'_> {
    fn next_rows(&mut self) -> Result<Option<Rows>> {
        let failure = |code, why| {
            Err(Error::new(code, format!("cannot look for deleted rows in the topic: {why}")))
        };
        let mut polls = 0;
        while !self.unfinished.is_empty() {
            match self.polled.pop_front() {
                Some(Input::Rows(rows)) => return Ok(Some(rows)),
                Some(Input::Position { partition, .. }) => drop(self.unfinished.remove(&partition)),
                Some(Input::OutOfRange { .. }) => {
                    return failure(Code::OFFSET_OUT_OF_RANGE, "it was truncated");
                }
                None if polls == EMPTY_POLLS_MAX => {
                    return failure(Code::TIMED_OUT, "a partition is unavailable");
                }
                None => {
                    self.polled = self.source.poll(POLL_RECORDS_MAX, POLL_TIMEOUT_MS)?.into();
                    polls += 1;
                }
            }
        }
        if self.source.describe()?.id != self.topic_id {
            return failure(Code::UNKNOWN_TOPIC_ID, "it was recreated");
        }
        Ok(None)
    }
}
