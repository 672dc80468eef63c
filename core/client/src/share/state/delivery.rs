//! The application's side of the state machine: polls, acknowledgements and commits.
//!
//! A poll prefetches nothing, and its fetch waits at most 500 ms. A consumer that neither polls nor
//! acknowledges for `max.poll.interval.ms` leaves the group until its next poll.
//!
//! If `close()` or `release_unacknowledged()` releases several jobs, they become suspects, and a
//! poll returns each by itself. A job that ends the loop thus costs the others no attempt.
//!
//! Acknowledgements wait for the leader. After 30 seconds they are reported as failed, but an open
//! consumer keeps trying for 15 minutes. A stopping pool waits for those 30 seconds, and a closing
//! consumer for 3.

use super::locks::{DeliveredBatch, Lock, LockLoss, Suspicion};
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
/// Outside a queue, a pool suspects a record from this delivery on: the last one by default.
const INFERRED_SUSPECT_DELIVERY: i16 = 5;
/// A job this short is over before a surplus behind it is returned.
const QUICK_JOB_MS: i64 = 10;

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
    /// Records that the application polls, or says why it cannot.
    pub(super) fn begin_poll(&mut self, now_ms: i64) -> Result<()> {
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
        self.latest_poll = self.sequence;
        Ok(())
    }

    /// Returns pending events and up to `max_records` records. Without records, it requests some.
    pub fn poll(&mut self, max_records: usize, now_ms: i64) -> Result<Vec<ShareEvent>> {
        self.begin_poll(now_ms)?;
        let max = max_records.clamp(1, self.cfg.poll_records_max);
        // Errors and records are never returned together: an application that stopped at an error
        // would accept the records implicitly.
        let mut events = self.take_events();
        let has_errors =
            events.iter().any(|e| !matches!(e, ShareEvent::Acknowledged(r) if r.error.is_none()));
        if has_errors {
            return Ok(events);
        }
        let batches = self.deliver(max, false, now_ms);
        self.polled_nothing = batches.is_empty();
        if batches.is_empty() {
            self.request_records(max);
            events.extend(self.take_events());
        }
        events.extend(batches.into_iter().map(ShareEvent::Records));
        Ok(events)
    }

    pub(super) fn request_records(&mut self, count: usize) {
        self.wake.sessions |= self.demand.replace(count.min(self.cfg.poll_records_max)).is_none();
    }

    /// Takes up to `max` buffered records, or one suspect by itself.
    pub(super) fn deliver(&mut self, mut max: usize, pooled: bool, now_ms: i64) -> Vec<ShareBatch> {
        let (mut batches, mut count, mut decompressed) = (Vec::new(), 0, 0);
        while count < max
            && (count == 0 || decompressed < FETCH_DECOMPRESSED_BYTES)
            && let Some(buffered) = self.buffered.front_mut()
        {
            let Buffered { node, partition, expires_ms, .. } = *buffered;

            let is_queue = self.sessions[&node].is_queue;
            let suspicion = match buffered.batches.ranges.front() {
                Some(r) if r.suspect => Suspicion::Reported,
                Some(r) if pooled && !is_queue && r.delivery_count >= INFERRED_SUSPECT_DELIVERY => {
                    Suspicion::Inferred
                }
                _ => Suspicion::None,
            };
            if suspicion != Suspicion::None && count > 0 {
                break;
            }

            let room = if suspicion == Suspicion::None { max - count } else { 1 };
            buffered.active_ms = now_ms;
            // Another member may have a record whose lock has expired.
            let taken = (expires_ms > now_ms)
                .then(|| buffered.batches.take(room, &mut decompressed))
                .flatten();
            if (taken.is_none() || buffered.batches.ranges.is_empty())
                && let Some(rest) = self.buffered.pop_front()
                && taken.is_none()
            {
                self.release_buffered(&rest, now_ms);
            }

            let Some((range, content)) = taken else { continue };
            let AcquiredRecords { first_offset, last_offset, delivery_count, .. } = range;
            let kind = match content {
                Content::Records(records) => {
                    self.sequence += 1;
                    (max, count) = (count + room, count + records.len());
                    let (id, panicked) = (self.sequence, Arc::<AtomicBool>::default());
                    let delivered = DeliveredBatch {
                        node,
                        partition,
                        first_offset,
                        locks: vec![Lock::Until(expires_ms); records.len()],
                        unacknowledged: records.len(),
                        expires_ms,
                        renewed_ms: expires_ms - self.lock_ms(),
                        active_ms: now_ms,
                        is_queue,
                        pooled,
                        suspicion,
                        panicked: panicked.clone(),
                    };
                    self.delivered.insert(id, delivered);
                    batches.push(ShareBatch { id, records, delivery_count, panicked });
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
        batches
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
        let has_reason = matches!(kind, AcknowledgeType::Reject | AcknowledgeType::Release);
        let (kind, reason) = (Some(kind), reason.filter(|_| has_reason).cloned());
        let range = AckRange { first: offset, last: offset, kind, reason, ..Default::default() };
        self.acknowledge_record(batch_id, range, now_ms)
    }

    /// Releases a record at no cost to it, unless it is already acknowledged.
    pub fn release_unprocessed(&mut self, batch_id: u64, offset: i64, now_ms: i64) {
        let _ = self.acknowledge_record(batch_id, AckRange::unprocessed(offset, offset), now_ms);
    }

    fn acknowledge_record(&mut self, batch_id: u64, range: AckRange, now_ms: i64) -> Result<()> {
        self.active_ms = now_ms;
        let offset = range.first;
        let renewed = Lock::Until(now_ms + self.lock_ms());
        let batch = self.delivered.get_mut(&batch_id).ok_or_else(|| not_held(offset))?;
        let index = batch.index_of(offset).ok_or_else(|| not_held(offset))?;
        let (node, partition, loss) =
            (batch.node, batch.partition, batch.loss(batch.locks[index], now_ms));
        let elapsed_ms = now_ms - std::mem::replace(&mut batch.active_ms, now_ms);
        if !range.is_renewal() {
            batch.locks[index] = Lock::Acknowledged;
            batch.unacknowledged -= 1;
            if batch.unacknowledged == 0 {
                self.delivered.remove(&batch_id);
            }
        } else if self.sessions.get(&node).is_some_and(|s| !s.supports_renewal) {
            let message = format!("broker {node} cannot renew locks: that needs Kafka 4.2");
            return Err(Error::new(Code::UNSUPPORTED_FEATURE, message));
        } else if loss.is_none() {
            batch.set_locks(offset, offset, renewed);
        }
        self.on_processed(elapsed_ms);
        self.submit(node, partition, range, loss, now_ms);
        Ok(())
    }

    fn on_processed(&mut self, elapsed_ms: i64) {
        let is_quick = elapsed_ms <= QUICK_JOB_MS;
        self.quick_streak = if is_quick { self.quick_streak.saturating_add(1) } else { 0 };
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
        let unacknowledged: usize = self.delivered.values().map(|b| b.unacknowledged).sum();
        for batch in std::mem::take(&mut self.delivered).into_values() {
            self.on_processed(now_ms - batch.active_ms);
            let accept = processed && !batch.panicked.load(Ordering::Acquire);
            let kind =
                Some(if accept { AcknowledgeType::Accept } else { AcknowledgeType::Release });
            // Any of several records may have ended a poll loop, perhaps before the others ran.
            let is_suspect = unacknowledged > 1 || batch.suspicion != Suspicion::None;
            let interrupted = !accept && batch.is_queue && !batch.pooled && is_suspect;
            for (first, last, lock) in batch.runs() {
                // If an automatic release fails, the record is redelivered all the same.
                let range = AckRange {
                    internal: !accept,
                    interrupted,
                    ..AckRange::internal(first, last, kind)
                };
                self.submit(batch.node, batch.partition, range, batch.loss(lock, now_ms), now_ms);
            }
        }
    }

    /// Bounds the memory of an application that never acknowledges.
    pub(super) fn forget_expired(&mut self, now_ms: i64) {
        if self.cfg.explicit && self.delivered.len() > DELIVERED_BATCHES_MAX {
            self.delivered.retain(|_, batch| batch.pooled || batch.is_locked(now_ms));
        }
    }

    pub fn begin_commit(&mut self, now_ms: i64) -> Commit {
        self.acknowledge_implicitly(now_ms);
        self.report_too_late();
        Commit { last_acknowledgement: self.flush(now_ms), results_since: self.reports.committed }
    }
    /// Sends the pending acknowledgements at once, and returns the last one's sequence number.
    pub(super) fn flush(&mut self, now_ms: i64) -> u64 {
        self.sessions.values_mut().for_each(|s| s.pending_due_ms = now_ms);
        self.wake.sessions = true;
        self.sequence
    }
    /// Whether an acknowledgement up to this sequence number has no result yet.
    pub(super) fn awaits(&self, sequence: u64) -> bool {
        self.sessions.values().any(|s| s.awaits(sequence)) || self.awaits_reclaim(sequence)
    }
    pub(super) fn awaits_reclaim(&self, sequence: u64) -> bool {
        self.reclaims.values().any(|r| r.oldest.is_some_and(|oldest| oldest <= sequence))
    }
    /// The results, once all of the commit's acknowledgements have one.
    pub fn finish_commit(&mut self, commit: Commit) -> Option<Vec<(TopicPartition, Result<()>)>> {
        let waits = self.awaits(commit.last_acknowledgement);
        (!waits).then(|| self.reports.commit(commit.results_since))
    }
}
