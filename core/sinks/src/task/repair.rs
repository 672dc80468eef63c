//! Deletes the keys that the topic no longer has from a target that mirrors a table.

use super::{EMPTY_POLLS_MAX, POLL_RECORDS_MAX, POLL_TIMEOUT_MS, Task};
use crate::rows::Rows;
use crate::source::{Input, Source};
use crate::target::{Checkpoint, RepairCause};
use std::collections::{BTreeSet, VecDeque};
use wellhead_base::{Code, Error, Result};

impl Task {
    pub(super) fn commit_with_repair(
        &mut self,
        next: &mut Checkpoint,
        cause: RepairCause,
    ) -> Result<()> {
        let mut has_all_keys = next.former_topic_id.is_none();
        for &partition in next.offsets.keys() {
            has_all_keys &= self.source.bounds(partition)?.start == 0;
        }
        if !has_all_keys {
            self.give_up_repair(next, cause, "the topic has also lost records in other ways");
            return self.target.commit(next);
        }

        // A tombstone whose key still has a value during the scan has not begun to expire.
        next.synced_ms = Some(self.source.wall_ms());
        self.source.seek(&next.offsets.keys().map(|partition| (*partition, 0)).collect())?;
        let mut scan = Scan {
            source: &mut *self.source,
            unfinished: next.offsets.keys().copied().collect(),
            polled: VecDeque::new(),
        };
        self.target.commit_retaining(next, cause, &mut |next| scan.next_rows(next))?;
        self.seek(next)
    }

    pub(super) fn give_up_repair(&self, next: &mut Checkpoint, cause: RepairCause, why: &str) {
        next.warn_of_stale_rows(cause, why);
        next.synced_ms = Some(self.source.wall_ms());
    }
}

/// Reads each partition until the consumer is at its end. An end that was fixed beforehand could
/// miss a key, whose record the cleaner removes for the sake of a later one.
struct Scan<'a> {
    source: &'a mut dyn Source,
    unfinished: BTreeSet<i32>,
    polled: VecDeque<Input>,
}

impl Scan<'_> {
    fn next_rows(&mut self, next: &mut Checkpoint) -> Result<Option<Rows>> {
        let failure = |code, why| {
            Err(Error::new(code, format!("cannot look for deleted rows in the topic: {why}")))
        };
        let mut polls = 0;
        while !self.unfinished.is_empty() {
            match self.polled.pop_front() {
                Some(Input::Rows(rows)) => {
                    let ahead = next.histories_ahead.entry(rows.partition).or_default();
                    if rows.span.end > ahead.end_offset() {
                        ahead.record(&rows);
                    }
                    return Ok(Some(rows));
                }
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
        if self.source.describe()?.id != next.topic_id {
            return failure(Code::UNKNOWN_TOPIC_ID, "it was recreated");
        }
        Ok(None)
    }
}
