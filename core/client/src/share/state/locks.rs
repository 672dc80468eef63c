//! The acquisition locks of delivered and buffered records: their state, renewal and return.
//!
//! Jobs that arrive after their poll has ended go back to the queue after 200 ms, and lose no
//! attempt. Later polls then wait up to a second for their jobs, even `poll(0)`, until one finds
//! none. Outside a queue, an idle consumer releases such jobs after half the lock timeout.

use super::reclaim::DETACHED;
use super::{Buffered, ShareState};
use crate::heartbeat::PartitionId;
use crate::share::AcknowledgeType;
use crate::share::acknowledgements::AckRange;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use wellhead_base::{Code, Error};

const RENEWALS_PER_LOCK: i64 = 3;
/// How long a queue's buffered records wait for the next poll.
pub(super) const POLL_HOLD_MS: i64 = 200;
/// How long they wait for a worker of a full pool.
const POOL_HOLD_MS: i64 = 25;
/// The bounds of [`ShareState::take_poll_grace`].
const POLL_GRACE_MIN_MS: i64 = 125;
const POLL_GRACE_MAX_MS: i64 = 1_000;

/// Why a record can no longer be acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LockLoss {
    Expired,
    SessionEnded,
    /// A queue's broker has refused an acknowledgement of the record.
    Refused,
}

impl LockLoss {
    pub fn error(self) -> Error {
        match self {
            Self::Expired => Error::new(
                Code::INVALID_RECORD_STATE,
                "the acquisition lock expired. Renew locks, poll fewer records, or raise the group \
                 config share.record.lock.duration.ms",
            ),
            Self::SessionEnded => Error::new(
                Code::SHARE_SESSION_NOT_FOUND,
                "the share session that held the lock ended, as after a disconnect or failover",
            ),
            Self::Refused => Error::new(
                Code::INVALID_RECORD_STATE,
                "the acquisition lock expired, and the job was delivered again or is finished",
            ),
        }
    }
}

/// The state of a delivered record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lock {
    /// Locked until this time. It counts from the response, so the broker's lock expires first.
    Until(i64),
    Lost(LockLoss),
    Acknowledged,
}

/// Whether a record may have crashed a worker, and so must run alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Suspicion {
    None,
    /// Inferred from the delivery count, because the broker does not report suspects.
    Inferred,
    Reported,
    /// Renewals tell the broker that the record now runs alone.
    Isolating,
    /// The broker has confirmed that, so a crash costs an attempt.
    Isolated,
}

#[derive(Debug)]
pub(super) struct DeliveredBatch {
    /// The broker that has the locks, or `DETACHED`.
    pub node: i32,
    pub partition: PartitionId,
    pub first_offset: i64,
    pub locks: Vec<Lock>,
    pub unacknowledged: usize,
    /// No lock lasts beyond this time.
    pub expires_ms: i64,
    pub renewed_ms: i64,
    /// When the application received the batch, or last acknowledged one of its records.
    pub active_ms: i64,
    /// The broker applies the queue protocol to these locks.
    pub is_queue: bool,
    /// A worker pool owns the records.
    pub pooled: bool,
    pub suspicion: Suspicion,
    pub panicked: Arc<AtomicBool>,
}

impl DeliveredBatch {
    pub fn is_locked(&self, now_ms: i64) -> bool {
        self.expires_ms > now_ms && self.locks.iter().any(|lock| self.loss(*lock, now_ms).is_none())
    }
    /// A queue's broker may still apply the acknowledgement of an expired lock.
    pub fn loss(&self, lock: Lock, now_ms: i64) -> Option<LockLoss> {
        match lock {
            Lock::Until(ms) if ms > now_ms || self.is_queue => None,
            Lock::Lost(loss) => Some(loss),
            _ => Some(LockLoss::Expired),
        }
    }
    /// Replaces the locks from `first` to `last` that are neither lost nor acknowledged.
    pub fn set_locks(&mut self, first: i64, last: i64, new: Lock) {
        let index = |offset: i64| (offset - self.first_offset).clamp(0, self.locks.len() as i64);
        let range = index(first) as usize..index(last.saturating_add(1)) as usize;
        for lock in self.locks[range].iter_mut().filter(|lock| matches!(lock, Lock::Until(_))) {
            *lock = new;
            if let Lock::Until(ms) = new {
                self.expires_ms = self.expires_ms.max(ms);
            }
        }
    }
    /// The index of an unacknowledged record.
    pub fn index_of(&self, offset: i64) -> Option<usize> {
        let index = usize::try_from(offset.checked_sub(self.first_offset)?).ok()?;
        (*self.locks.get(index)? != Lock::Acknowledged).then_some(index)
    }
    /// The first and last offset of each run of unacknowledged records with equal locks.
    pub fn runs(&self) -> Vec<(i64, i64, Lock)> {
        let (mut runs, mut first) = (Vec::new(), self.first_offset);
        for run in self.locks.chunk_by(|a, b| a == b) {
            let last = first + run.len() as i64 - 1;
            runs.extend((run[0] != Lock::Acknowledged).then_some((first, last, run[0])));
            first = last + 1;
        }
        runs
    }
}

impl ShareState {
    /// Whether a batch's locks are renewed automatically. A pool has its own timeout. A poll loop
    /// on a queue must show progress within `max.poll.interval.ms`: with any record of its latest
    /// poll, or with the batch itself. A record that it has skipped is thus delivered again.
    pub(super) fn renews(&self, id: u64, batch: &DeliveredBatch, now_ms: i64) -> bool {
        let active_ms = if id > self.latest_poll { self.active_ms } else { batch.active_ms };
        let is_active = now_ms - active_ms <= self.cfg.max_poll_interval_ms;
        batch.pooled || batch.is_queue && is_active
    }

    pub(super) fn renew_due_locks(&mut self, now_ms: i64) {
        let due = self.delivered.iter().filter(|(id, batch)| {
            now_ms - batch.renewed_ms >= self.lock_ms() / RENEWALS_PER_LOCK
                && !self.renewal_disabled
                && self.sessions.get(&batch.node).is_some_and(|s| s.supports_renewal)
                && self.renews(**id, batch, now_ms)
        });
        for id in due.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.renew_batch(id, now_ms);
        }
    }

    pub(super) fn renew_batch(&mut self, id: u64, now_ms: i64) {
        let Some(batch) = self.delivered.get_mut(&id).filter(|b| b.node != DETACHED) else {
            return;
        };
        batch.renewed_ms = now_ms;
        let (node, partition, mut runs) = (batch.node, batch.partition, batch.runs());
        let isolated = matches!(batch.suspicion, Suspicion::Isolating | Suspicion::Isolated);
        runs.retain(|(_, _, lock)| batch.loss(*lock, now_ms).is_none());
        for (first, last, _) in runs {
            let renewal = AckRange::internal(first, last, Some(AcknowledgeType::Renew));
            self.enqueue(node, partition, AckRange { isolated, ..renewal }, now_ms);
        }
    }

    pub(super) fn set_locks(&mut self, node: i32, partition: PartitionId, r: &AckRange, new: Lock) {
        for batch in self.delivered.values_mut() {
            if (batch.node, batch.partition) == (node, partition) {
                batch.set_locks(r.first, r.last, new);
                if r.isolated && batch.first_offset == r.first && matches!(new, Lock::Until(_)) {
                    batch.suspicion = Suspicion::Isolated;
                }
            }
        }
    }

    /// When buffered records go back to their queue, where that costs them no attempt.
    pub(super) fn return_time(&self, buffered: &Buffered) -> Option<i64> {
        let hold_ms = if self.pools.is_empty() { POLL_HOLD_MS } else { POOL_HOLD_MS };
        let is_awaited = self.pools.values().any(|pool| pool.wants_jobs);
        (self.sessions[&buffered.node].is_queue && !is_awaited)
            .then_some(buffered.active_ms + hold_ms)
    }

    pub(super) fn return_surplus(&mut self, now_ms: i64) {
        while let Some(index) =
            self.buffered.iter().position(|b| self.return_time(b).is_some_and(|ms| ms <= now_ms))
            && let Some(buffered) = self.buffered.remove(index)
        {
            self.release_buffered(&buffered, now_ms);
        }
    }

    /// Handles buffered records whose locks are half expired. While the application is busy with
    /// other records, they are renewed, which costs no delivery attempt. If not, they are released.
    pub(super) fn maintain_buffer(&mut self, now_ms: i64) {
        let busy = self.delivered.values().any(|batch| batch.is_locked(now_ms));
        for buffered in std::mem::take(&mut self.buffered) {
            let (left_ms, session) = (buffered.expires_ms - now_ms, &self.sessions[&buffered.node]);
            if left_ms > self.lock_ms() / 2 {
                self.buffered.push_back(buffered);
            } else if left_ms > 0 && busy && session.supports_renewal && !session.is_queue {
                for r in &buffered.batches.ranges {
                    let kind = Some(AcknowledgeType::Renew);
                    let renewal = AckRange::internal(r.first_offset, r.last_offset, kind);
                    self.enqueue(buffered.node, buffered.partition, renewal, now_ms);
                }
                self.buffered.push_back(buffered);
            } else {
                self.release_buffered(&buffered, now_ms);
            }
        }
    }

    pub(super) fn release_buffered(&mut self, buffered: &Buffered, now_ms: i64) {
        if std::mem::take(&mut self.polled_nothing) {
            self.poll_grace_ms =
                (2 * self.poll_grace_ms).clamp(POLL_GRACE_MIN_MS, POLL_GRACE_MAX_MS);
        }
        if buffered.expires_ms > now_ms || self.sessions[&buffered.node].is_queue {
            for r in &buffered.batches.ranges {
                let range = AckRange::unprocessed(r.first_offset, r.last_offset);
                self.enqueue(buffered.node, buffered.partition, range, now_ms);
            }
        }
    }

    /// The minimum timeout of the poll that starts now. An application that calls `poll(0)` only
    /// occasionally would never get a record: each fetch completes after its poll, and its records
    /// are released before the next. Such polls therefore wait for their fetch, until one finds
    /// nothing.
    pub fn take_poll_grace(&mut self, now_ms: i64) -> i64 {
        let paused = now_ms - std::mem::replace(&mut self.polled_ms, now_ms) >= POLL_HOLD_MS;
        if !std::mem::take(&mut self.acquired_since_poll) && paused {
            self.poll_grace_ms = 0;
        }
        if paused { self.poll_grace_ms } else { 0 }
    }
}
