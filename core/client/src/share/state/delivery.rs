//! The application's side of the state machine: polls, acknowledgements and commits.

use super::{Buffered, ShareState};
use crate::heartbeat::PartitionId;
use crate::share::acknowledgements::AckRange;
use crate::share::acquired::Content;
use crate::share::{AcknowledgeType, ShareBatch, ShareEvent};
use crate::types::TopicPartition;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use wellhead_base::limits::FETCH_DECOMPRESSED_BYTES;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::share_fetch_response::AcquiredRecords;

/// Beyond this many unacknowledged batches, those without a lock are forgotten.
const DELIVERED_BATCHES_MAX: usize = 4_096;

/// Why a record can no longer be acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LockLoss {
    Expired,
    SessionEnded,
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

impl Lock {
    fn loss(self, now_ms: i64) -> Option<LockLoss> {
        match self {
            Lock::Until(ms) if ms > now_ms => None,
            Lock::Lost(loss) => Some(loss),
            _ => Some(LockLoss::Expired),
        }
    }
}

#[derive(Debug)]
pub(super) struct DeliveredBatch {
    pub node: i32,
    pub partition: PartitionId,
    first_offset: i64,
    locks: Vec<Lock>,
    unacknowledged: usize,
    /// No lock lasts beyond this time.
    expires_ms: i64,
    panicked: Arc<AtomicBool>,
}

impl DeliveredBatch {
    pub fn is_locked(&self, now_ms: i64) -> bool {
        self.expires_ms > now_ms && self.locks.iter().any(|lock| lock.loss(now_ms).is_none())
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
    fn index_of(&self, offset: i64) -> Option<usize> {
        let index = usize::try_from(offset.checked_sub(self.first_offset)?).ok()?;
        (*self.locks.get(index)? != Lock::Acknowledged).then_some(index)
    }
}

/// A commit in progress.
#[derive(Clone, Copy, Debug)]
pub(in crate::share) struct Commit {
    last_acknowledgement: u64,
    results_since: u64,
}

fn not_held(offset: i64) -> Error {
    let message = format!(
        "cannot acknowledge offset {offset}: it is already acknowledged, its lock expired long \
         ago, or this consumer did not poll it"
    );
    Error::new(Code::STATE, message)
}

impl ShareState {
    /// Returns pending events and up to `max_records` records. Without records, it requests some.
    pub fn poll(&mut self, max_records: usize, now_ms: i64) -> Result<Vec<ShareEvent>> {
        if self.closed {
            return Err(super::closed());
        }
        if let Some(e) = &self.fatal {
            return Err(e.clone());
        }
        if self.subscription.is_empty() {
            return Err(Error::new(Code::STATE, "the share consumer is not subscribed to a topic"));
        }
        self.active_ms = now_ms;
        if std::mem::take(&mut self.poll_timed_out) {
            (self.wake.heartbeat, self.wake.metadata) = (true, true);
        }
        let max = max_records.clamp(1, self.cfg.poll_records_max);
        // Errors and records are never returned together: an application that stopped at an error
        // would accept the records implicitly.
        let mut events = self.take_events();
        let has_errors =
            events.iter().any(|e| !matches!(e, ShareEvent::Acknowledged(r) if r.error.is_none()));
        if has_errors {
            return Ok(events);
        }
        if self.deliver(max, now_ms, &mut events) == 0 {
            self.wake.sessions |= self.demand.replace(max).is_none();
            events.extend(self.take_events());
        }
        Ok(events)
    }

    /// Moves buffered records to `events`, and returns their number.
    fn deliver(&mut self, max: usize, now_ms: i64, events: &mut Vec<ShareEvent>) -> usize {
        let (mut count, mut decompressed) = (0, 0);
        while count < max
            && (count == 0 || decompressed < FETCH_DECOMPRESSED_BYTES)
            && let Some(buffered) = self.buffered.front_mut()
        {
            let Buffered { node, partition, expires_ms, .. } = *buffered;
            // Another member may have a record whose lock has expired.
            let taken = (expires_ms > now_ms)
                .then(|| buffered.batches.take(max - count, &mut decompressed))
                .flatten();
            if taken.is_none() || buffered.batches.ranges.is_empty() {
                self.buffered.pop_front();
            }
            let Some((range, content)) = taken else { continue };
            let AcquiredRecords { first_offset, last_offset, delivery_count, .. } = range;
            let kind = match content {
                Content::Records(records) => {
                    self.sequence += 1;
                    count += records.len();
                    let (id, panicked) = (self.sequence, Arc::<AtomicBool>::default());
                    let delivered = DeliveredBatch {
                        node,
                        partition,
                        first_offset,
                        locks: vec![Lock::Until(expires_ms); records.len()],
                        unacknowledged: records.len(),
                        expires_ms,
                        panicked: panicked.clone(),
                    };
                    self.delivered.insert(id, delivered);
                    events.push(ShareEvent::Records(ShareBatch {
                        id,
                        records,
                        delivery_count,
                        panicked,
                    }));
                    continue;
                }
                Content::Gap => None,
                // The damage may be transient, so the delivery count limit decides when to give up.
                Content::Unreadable(cause) => {
                    let tp = self.name(partition);
                    let message = format!(
                        "cannot read offsets {first_offset} to {last_offset} of {tp} in delivery \
                         {delivery_count}: {cause}. They are released until they reach the \
                         group's delivery count limit"
                    );
                    self.report(Error::new(Code::BAD_MSG, message).at(
                        tp.topic,
                        tp.partition,
                        first_offset,
                    ));
                    Some(AcknowledgeType::Release)
                }
            };
            self.enqueue(
                node,
                partition,
                AckRange::internal(first_offset, last_offset, kind),
                now_ms,
            );
        }
        count
    }

    pub fn take_events(&mut self) -> Vec<ShareEvent> {
        self.report_too_late();
        self.reports.unreported_failure = None;
        self.reports.events.drain(..).collect()
    }
    pub fn is_idle(&self) -> bool {
        self.buffered.is_empty() && self.reports.events.is_empty() && self.is_consuming()
    }

    pub fn find_batch(&self, topic: &str, partition: i32, offset: i64) -> Result<u64> {
        let found = self.delivered.iter().rfind(|(_, b)| {
            b.partition.1 == partition
                && b.index_of(offset).is_some()
                && *self.topics[&b.partition.0] == *topic
        });
        found.map(|(id, _)| *id).ok_or_else(|| not_held(offset))
    }

    pub fn acknowledge(
        &mut self,
        batch_id: u64,
        offset: i64,
        kind: AcknowledgeType,
        reason: Option<&Arc<str>>,
        now_ms: i64,
    ) -> Result<()> {
        self.active_ms = now_ms;
        let renewed = Lock::Until(now_ms + self.lock_ms());
        let batch = self.delivered.get_mut(&batch_id).ok_or_else(|| not_held(offset))?;
        let index = batch.index_of(offset).ok_or_else(|| not_held(offset))?;
        let (node, partition, loss) =
            (batch.node, batch.partition, batch.locks[index].loss(now_ms));
        if kind != AcknowledgeType::Renew {
            batch.locks[index] = Lock::Acknowledged;
            batch.unacknowledged -= 1;
            if batch.unacknowledged == 0 {
                self.delivered.remove(&batch_id);
            }
        } else if !self.sessions[&node].supports_renewal {
            let message = format!("broker {node} cannot renew locks: that needs Kafka 4.2");
            return Err(Error::new(Code::UNSUPPORTED_FEATURE, message));
        } else if loss.is_none() {
            batch.set_locks(offset, offset, renewed);
        }
        let has_reason = matches!(kind, AcknowledgeType::Reject | AcknowledgeType::Release);
        let reason = reason.filter(|_| has_reason).cloned();
        let range =
            AckRange { first: offset, last: offset, kind: Some(kind), reason, internal: false };
        self.submit(node, partition, range, loss, now_ms);
        Ok(())
    }

    /// An acknowledgement of a lost lock is not sent. The broker would reject the partition's other
    /// acknowledgements with it, or apply it to a redelivery.
    fn submit(
        &mut self,
        node: i32,
        partition: PartitionId,
        range: AckRange,
        loss: Option<LockLoss>,
        now_ms: i64,
    ) {
        let Some(loss) = loss else { return self.enqueue(node, partition, range, now_ms) };
        if !range.internal {
            self.too_late.entry((partition, loss)).or_default().insert(range);
        }
    }
    pub(super) fn report_too_late(&mut self) {
        for ((partition, loss), ranges) in std::mem::take(&mut self.too_late) {
            self.complete(partition, ranges.as_slice(), &Err(loss.error()));
        }
    }

    /// In implicit mode, accepts the delivered records.
    pub fn acknowledge_implicitly(&mut self, now_ms: i64) {
        if !self.cfg.explicit {
            // A destructor may commit during a panic.
            self.acknowledge_delivered(!std::thread::panicking(), now_ms);
        }
    }
    pub fn release_delivered(&mut self, now_ms: i64) {
        self.acknowledge_delivered(false, now_ms);
    }
    fn acknowledge_delivered(&mut self, processed: bool, now_ms: i64) {
        for batch in std::mem::take(&mut self.delivered).into_values() {
            let accept = processed && !batch.panicked.load(Ordering::Acquire);
            let kind =
                Some(if accept { AcknowledgeType::Accept } else { AcknowledgeType::Release });
            let mut first = batch.first_offset;
            for run in batch.locks.chunk_by(|a, b| a == b) {
                let last = first + run.len() as i64 - 1;
                if run[0] != Lock::Acknowledged {
                    // If an automatic release fails, the record is redelivered all the same.
                    let range = AckRange { first, last, kind, reason: None, internal: !accept };
                    self.submit(batch.node, batch.partition, range, run[0].loss(now_ms), now_ms);
                }
                first = last + 1;
            }
        }
    }

    /// Bounds the memory of an application that never acknowledges.
    pub(super) fn forget_expired(&mut self, now_ms: i64) {
        if self.cfg.explicit && self.delivered.len() > DELIVERED_BATCHES_MAX {
            self.delivered.retain(|_, batch| batch.is_locked(now_ms));
        }
    }

    pub fn begin_commit(&mut self, now_ms: i64) -> Commit {
        self.acknowledge_implicitly(now_ms);
        self.report_too_late();
        self.sessions.values_mut().for_each(|s| s.pending_due_ms = now_ms);
        self.wake.sessions = true;
        Commit { last_acknowledgement: self.sequence, results_since: self.reports.committed }
    }
    /// The results, once all of the commit's acknowledgements have one.
    pub fn finish_commit(&mut self, commit: Commit) -> Option<Vec<(TopicPartition, Result<()>)>> {
        let waits = self.sessions.values().any(|s| s.awaits(commit.last_acknowledgement));
        (!waits).then(|| self.reports.commit(commit.results_since))
    }
}
