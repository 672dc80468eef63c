//! The brokers' side of the state machine: which request each session sends, and its response.

use super::delivery::{Lock, LockLoss};
use super::{Buffered, ShareState};
use crate::cluster::check_response;
use crate::heartbeat::PartitionId;
use crate::share::acknowledgements::{AckRange, AckRanges};
use crate::share::acquired::{AcquiredBatches, check_ranges};
use crate::share::session::{RequestKind, ShareRequest, ShareSession};
use crate::types::OFFSET_INVALID;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::ShareFetchResponse;
use wellhead_wire::messages::share_fetch_response::PartitionData;

/// The longest wait of a fetch, which outlives a cancelled poll and delays `close`.
const FETCH_WAIT_MAX_MS: i32 = 500;
/// The wait of a fetch that may delay acknowledgements or the next broker's turn.
const SHORT_WAIT_MS: i32 = 25;
/// An unresponsive broker loses its turn after this long.
const TURN_MS: i64 = 500;
/// The version of ShareFetch and ShareAcknowledge that added renewal and `record_limit`.
const RENEWAL_VERSION: i16 = 2;

impl ShareState {
    fn session(&mut self, node: i32) -> &mut ShareSession {
        self.sessions.get_mut(&node).expect("sessions are never removed")
    }

    /// The next request for `node`, if one is due.
    pub fn next_request(&mut self, node: i32, now_ms: i64) -> Option<ShareRequest> {
        let session = self.sessions.get(&node).filter(|s| s.in_flight.is_none())?;
        let wants_fetch = self.demand.is_some() && session.can_fetch(now_ms);
        if wants_fetch
            && session.can_piggyback()
            && let Some(request) = self.fetch(node, now_ms)
        {
            return Some(request);
        }
        let session = &self.sessions[&node];
        let close =
            session.epoch != 0 && session.assigned.is_empty() && !self.holds_locks(node, now_ms);
        let due = !session.pending.is_empty() && (wants_fetch || session.pending_due_ms <= now_ms);
        let session = self.sessions.get_mut(&node)?;
        (close || due).then(|| session.acknowledge(&self.cfg, close))
    }

    /// When `next_request` may have a request without any other event.
    pub fn next_deadline(&self, node: i32, now_ms: i64) -> Option<i64> {
        let session = &self.sessions[&node];
        let linger = session.pending.oldest.map(|_| session.pending_due_ms);
        linger.into_iter().chain([session.retry_at_ms]).filter(|ms| *ms > now_ms).min()
    }

    fn holds_locks(&self, node: i32, now_ms: i64) -> bool {
        self.buffered.iter().any(|b| b.node == node)
            || self.delivered.values().any(|b| b.node == node && b.is_locked(now_ms))
    }

    /// Divides the demand among the brokers. If it is too small for that, they take turns.
    fn fetch(&mut self, node: i32, now_ms: i64) -> Option<ShareRequest> {
        let demand = self.demand?;
        let leaders = || self.sessions.values().filter(|s| !s.assigned.is_empty());
        let mut records = if self.cfg.record_limit { demand / leaders().count() } else { demand };
        let busy = !self.sessions[&node].pending.is_empty() || self.holds_locks(node, now_ms);
        let mut wait_ms = if busy { SHORT_WAIT_MS } else { FETCH_WAIT_MAX_MS };
        if records == 0 {
            let ready = self.sessions.iter().filter(|(_, s)| s.can_fetch(now_ms));
            let next = *ready.min_by_key(|(_, s)| s.last_fetch)?.0;
            if next != node || self.sessions.values().any(|s| s.exclusive_until_ms > now_ms) {
                return None;
            }
            let backlog = leaders().any(|s| s.had_records && s.can_fetch(now_ms));
            (records, wait_ms) = (demand, if backlog { 0 } else { SHORT_WAIT_MS });
            self.session(node).exclusive_until_ms = now_ms + TURN_MS;
        }
        self.sequence += 1;
        let session = self.sessions.get_mut(&node)?;
        session.last_fetch = self.sequence;
        Some(session.fetch(&self.cfg, records as i32, wait_ms.min(self.cfg.fetch_wait_ms)))
    }

    /// Applies the response to `node`'s request, with its version. Returns false if the session
    /// failed; closing its connection then makes the broker release its locks.
    pub fn on_response(
        &mut self,
        node: i32,
        response: Result<(i16, ShareFetchResponse)>,
        now_ms: i64,
    ) -> bool {
        self.wake.sessions = true;
        self.wake.heartbeat |= self.closed;
        let (version, response) = match response.and_then(|(v, r)| Ok((v, self.validated(r)?))) {
            Ok(valid) => valid,
            Err(e) => {
                self.end_session(node, &e);
                self.on_fetch_error(None, &e);
                self.back_off(node, now_ms);
                return false;
            }
        };
        let session = self.session(node);
        // `finish_close` may have ended the session.
        let Some((kind, mut sent)) = session.in_flight.take() else { return true };
        session.advance();
        (session.supports_renewal, session.exclusive_until_ms) = (version >= RENEWAL_VERSION, 0);
        self.wake.application |= !sent.is_empty();
        self.fetch_errors.remove(&None);
        if response.acquisition_lock_timeout_ms > 0 {
            self.lock_timeout_ms = Some(response.acquisition_lock_timeout_ms.into());
        }
        let (mut acquired, mut failed) = (false, false);
        for topic in response.responses {
            for mut p in topic.partitions {
                let partition = (topic.topic_id, p.partition_index);
                if let Some(ranges) = sent.partitions.remove(&partition) {
                    let message = p.acknowledge_error_message.take();
                    let result = check_response(p.acknowledge_error_code, message);
                    self.on_acknowledged(node, partition, &ranges, &result, now_ms);
                }
                if let Err(e) = check_response(p.error_code, p.error_message.take()) {
                    failed = true;
                    self.on_fetch_error(Some(partition), &e);
                } else if !p.acquired_records.is_empty() {
                    acquired = true;
                    self.on_acquired(node, partition, p, now_ms);
                }
            }
        }
        for (partition, ranges) in sent.partitions {
            let e = Error::new(Code::BAD_MSG, "the partition is missing from the response");
            self.on_acknowledged(node, partition, &ranges, &Err(e), now_ms);
        }
        match kind {
            RequestKind::Close => self.end_session(node, &LockLoss::SessionEnded.error()),
            RequestKind::Acknowledge => {}
            RequestKind::Fetch => {
                let session = self.session(node);
                (session.had_records, session.failures) = (acquired, 0);
                // The backoff does not grow, because it also delays the healthy partitions.
                if failed && !acquired {
                    self.back_off(node, now_ms);
                }
            }
        }
        true
    }

    fn validated(&self, mut response: ShareFetchResponse) -> Result<ShareFetchResponse> {
        check_response(response.error_code, response.error_message.take())?;
        for topic in &mut response.responses {
            if !self.topics.contains_key(&topic.topic_id) {
                let message = format!("the response has the unknown topic id {}", topic.topic_id);
                return Err(Error::new(Code::BAD_MSG, message));
            }
            for p in &mut topic.partitions {
                p.acquired_records.sort_unstable_by_key(|r| r.first_offset);
                check_ranges(&p.acquired_records)?;
            }
        }
        Ok(response)
    }

    fn back_off(&mut self, node: i32, now_ms: i64) {
        let backoff = self.cfg.retry_backoff;
        let session = self.session(node);
        session.failures += 1;
        session.retry_at_ms = now_ms + backoff.after(session.failures) as i64;
    }

    /// Refreshes the metadata after a transient error, and reports any other once.
    fn on_fetch_error(&mut self, partition: Option<PartitionId>, e: &Error) {
        let transient = matches!(
            e.code,
            Code::SHARE_SESSION_NOT_FOUND
                | Code::INVALID_SHARE_SESSION_EPOCH
                | Code::FENCED_STATE_EPOCH
                | Code::UNKNOWN_BROKER
                | Code::RESOLVE
        );
        if transient || e.retriable() {
            tracing::debug!(error = %e, ?partition, "share request failed");
            self.wake.metadata = true;
        } else if self.fetch_errors.insert(partition, e.code) != Some(e.code) {
            self.report(match partition.map(|p| self.name(p)) {
                Some(tp) => Error::new(e.code, format!("cannot fetch from {tp}: {e}")).at(
                    tp.topic,
                    tp.partition,
                    OFFSET_INVALID,
                ),
                None => Error::new(e.code, format!("the share session failed: {e}")),
            });
        }
    }

    fn on_acknowledged(
        &mut self,
        node: i32,
        partition: PartitionId,
        ranges: &AckRanges,
        result: &Result<()>,
        now_ms: i64,
    ) {
        let expires_ms = now_ms + self.lock_ms();
        for range in ranges.as_slice().iter().filter(|r| r.is_renewal()) {
            // A renewal also fails if another lock in its request expired. A delivered record's
            // own lock may then still be valid, so the broker decides on its acknowledgement.
            if result.is_ok() {
                self.set_locks(node, partition, range.first, range.last, Lock::Until(expires_ms));
            }
            let renewed =
                |b: &&mut Buffered| range.internal && (b.node, b.partition) == (node, partition);
            for buffered in self.buffered.iter_mut().filter(renewed) {
                buffered.expires_ms = if result.is_ok() { expires_ms } else { now_ms };
            }
        }
        self.complete(partition, ranges.as_slice(), result);
    }

    fn on_acquired(&mut self, node: i32, partition: PartitionId, p: PartitionData, now_ms: i64) {
        self.fetch_errors.remove(&Some(partition));
        let batches = AcquiredBatches::new(
            self.name(partition),
            p.acquired_records,
            p.records,
            self.cfg.check_crcs,
        );
        // A redelivery proves that the earlier lock is gone. The broker cannot distinguish the two,
        // so it would apply a late acknowledgement to the new one.
        for range in &batches.ranges {
            let (first, last) = (range.first_offset, range.last_offset);
            self.set_locks(node, partition, first, last, Lock::Lost(LockLoss::Expired));
            let late = self.session(node).pending.remove(partition, first, last);
            self.complete(partition, &late, &Err(LockLoss::Expired.error()));
        }
        let expires_ms = now_ms + self.lock_ms();
        self.buffer_if_wanted(Buffered { node, partition, batches, expires_ms }, now_ms);
    }

    fn set_locks(&mut self, node: i32, partition: PartitionId, first: i64, last: i64, lock: Lock) {
        for batch in self.delivered.values_mut() {
            if (batch.node, batch.partition) == (node, partition) {
                batch.set_locks(first, last, lock);
            }
        }
    }

    pub(super) fn complete(
        &mut self,
        partition: PartitionId,
        ranges: &[AckRange],
        result: &Result<()>,
    ) {
        self.reports.complete(&self.name(partition), ranges, result);
        self.wake.application = true;
    }

    /// Forgets a session's locks, and fails its acknowledgements with `cause`.
    pub(super) fn end_session(&mut self, node: i32, cause: &Error) {
        for (partition, ranges) in self.session(node).reset() {
            self.complete(partition, ranges.as_slice(), &Err(cause.clone()));
        }
        self.buffered.retain(|b| b.node != node);
        for batch in self.delivered.values_mut().filter(|b| b.node == node) {
            batch.set_locks(0, i64::MAX, Lock::Lost(LockLoss::SessionEnded));
        }
        self.wake.application = true;
    }
}
