//! Locks records for a fetch.
//!
//! In a plain share group, a record's last attempt is alone in its response, from the third attempt
//! on. That protects the records around one that crashes a single-threaded consumer.

use super::SharePartition;
use crate::group::Now;
use crate::share::attempts::{Attempts, Run};
use crate::share::state_batch::{Holder, LockScope, StateBatch};
use crate::share::stored::WriteTicket;
use crate::share::unfinished::{State, Unfinished};
use std::ops::Range;
use wellhead_wire::messages::share_fetch_response::AcquiredRecords;

/// How far one batch may exceed the limits of records and locks.
const BATCH_RECORDS_MAX: i64 = 20_000;

/// One ShareFetch's progress through its partitions.
#[derive(Debug, Default)]
pub struct Acquisition {
    pub holder: Holder,
    pub suspects: SuspectMode,
    pub records_left: i64,
    /// `record_limit` mode (KIP-1206). Otherwise the last batch is acquired whole.
    pub strict: bool,
    /// A range in `acquired` ends at the first batch boundary after this many records.
    pub batch_size: i64,
    /// Stores the delivery counts, so that an attempt counts even if it crashes the leader.
    pub store_counts: bool,
    /// The write with the current partition's locks or counts.
    pub write: Option<WriteTicket>,
    /// From any partition.
    pub has_records: bool,
    /// From the current partition.
    pub acquired: Vec<AcquiredRecords>,
}

/// What a member does with a job whose previous delivery ended without an acknowledgement.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SuspectMode {
    /// It processes one response at a time, so the job runs alone.
    #[default]
    Run,
    /// It reports when the job starts to run alone.
    Confirm,
    /// It leaves the job to other members.
    Skip,
}

impl SharePartition {
    /// The lowest offset that a fetch could acquire. It may be at the end of the log.
    pub fn next_fetch_offset(&self, suspects: SuspectMode) -> Option<i64> {
        let suspect = self.index().suspects.start().filter(|_| suspects != SuspectMode::Skip);
        let candidates = [self.index().available.start(), suspect, self.next_unread()];
        candidates.into_iter().flatten().min().filter(|_| self.free_locks() > 0)
    }

    /// Locks available records of one committed batch, and returns the span of their offsets. The
    /// fetch continues at [`Self::next_fetch_offset`] while it has `records_left`.
    pub fn acquire(
        &mut self,
        now: Now,
        fetch: &mut Acquisition,
        mut batch: Range<i64>,
    ) -> Option<Range<i64>> {
        let (no_delays, suspects) = (self.settings().delay_header.is_none(), fetch.suspects);
        let is_ready = |record: &Unfinished| match record.state {
            State::Available => suspects != SuspectMode::Skip || !record.is_suspect(),
            _ => no_delays && record.is_unread(),
        };
        let mut room = fetch.records_left.min(self.free_locks());
        if room > 0 && !fetch.strict {
            room = BATCH_RECORDS_MAX;
        }

        let mut span: Option<Range<i64>> = None;
        while let Some((mut offsets, record)) = self.records.next_in(&mut batch, is_ready) {
            let run = match suspects {
                _ if !record.is_suspect() => Run::Shared,
                SuspectMode::Confirm => Run::Pending,
                _ => Run::Isolated,
            };
            let attempts = Attempts { open: Some(run), ..record.attempts.interrupted() };
            if self.is_delivered_alone(attempts) {
                (room, fetch.records_left) = (room.min((!fetch.has_records).into()), 0);
            }
            if room <= 0 {
                break;
            }

            offsets.end = offsets.end.min(offsets.start + room);
            room -= offsets.end - offsets.start;
            span.get_or_insert(offsets.clone()).end = offsets.end;
            fetch.add(offsets.clone(), attempts);

            self.lock(now, offsets.clone(), &fetch.holder, attempts);
            if fetch.holder.scope != LockScope::Session {
                self.store_lock(offsets, &fetch.holder, attempts);
                fetch.write = Some(self.requested);
            } else if fetch.store_counts {
                let attempts = self.after_expiry(attempts);
                self.store(offsets, StateBatch { attempts, ..StateBatch::default() });
                fetch.write = Some(self.requested);
            }
        }
        span
    }

    /// A record that crashes its consumer must not use up the attempts of those fetched with it.
    fn is_delivered_alone(&self, attempts: Attempts) -> bool {
        if self.settings().is_queue {
            return attempts.suspect;
        }
        attempts.delivery_count() >= self.settings().delivery_count_limit.max(3)
    }

    /// Pending dead letters count as locks, which bounds them while their topic is unavailable.
    fn free_locks(&self) -> i64 {
        let used = self.index().acquired.offsets + self.index().archiving.offsets;
        self.settings().record_locks_max as i64 - used
    }
}

impl Acquisition {
    fn add(&mut self, offsets: Range<i64>, attempts: Attempts) {
        self.records_left -= offsets.end - offsets.start;
        self.has_records = true;
        let next = AcquiredRecords {
            first_offset: offsets.start,
            last_offset: offsets.end - 1,
            delivery_count: attempts.delivery_count(),
            // Only the queue protocol has this field.
            suspect: attempts.suspect && self.holder.scope != LockScope::Session,
        };
        match self.acquired.last_mut() {
            Some(previous)
                if previous.last_offset + 1 == next.first_offset
                    && previous.delivery_count == next.delivery_count
                    && (self.batch_size <= 0
                        || next.first_offset - previous.first_offset < self.batch_size) =>
            {
                previous.last_offset = next.last_offset;
            }
            _ => self.acquired.push(next),
        }
    }
}
