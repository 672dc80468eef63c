//! The brokers' side of the state machine: which request each session sends, and its response.

use super::locks::{Lock, LockLoss};
use super::{Buffered, ShareState};
use crate::cluster::check_response;
use crate::heartbeat::PartitionId;
use crate::share::AcknowledgeType;
use crate::share::acknowledgements::{AckRange, AckRanges};
use crate::share::acquired::{AcquiredBatches, check_range, check_ranges};
use crate::share::session::{FetchLimits, RequestKind, ShareRequest, ShareSession, SuspectMode};
use crate::types::OFFSET_INVALID;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::ShareFetchResponse;
use wellhead_wire::messages::share_fetch_response::{LostRecords, PartitionData};

/// The longest wait of a fetch, which outlives a cancelled poll and delays `close`.
const FETCH_WAIT_MAX_MS: i32 = 500;
/// The wait of a fetch that may delay acknowledgements or the next broker's turn.
const SHORT_WAIT_MS: i32 = 25;
/// An unresponsive broker loses its turn after this long.
const TURN_MS: i64 = 500;
/// A queue's broker keeps its turn this long, so that its fetches carry the acknowledgements.
const STICKY_TURN_MS: i64 = 100;
/// After this many quick jobs, a queue's brokers no longer take turns. Each fetch waits for a
/// durable write, so fetching in turn would limit a single worker to one job per write.
pub(super) const PARALLEL_FETCH_STREAK: u8 = 16;
/// Together, they then supply up to this multiple of the demand, so that the writes stay large.
const PREFETCH_FACTOR: usize = 3;
/// The version of ShareFetch and ShareAcknowledge that added renewal and `record_limit`.
const RENEWAL_VERSION: i16 = 2;

impl ShareState {
    /// The next request for `node`, if one is due.
    pub fn next_request(&mut self, node: i32, now_ms: i64) -> Option<ShareRequest> {
        self.sessions.get(&node).filter(|s| s.in_flight.is_none())?;
        self.return_surplus(now_ms);
        if let Some(request) = self.reclaim_request(node, now_ms) {
            return Some(request);
        }
        let session = &self.sessions[&node];
        let wants_fetch = self.demand.is_some() && self.can_fetch(session, now_ms);
        if wants_fetch
            && session.can_piggyback()
            && let Some(request) = self.fetch(node, now_ms)
        {
            return Some(request);
        }
        let session = &self.sessions[&node];
        let close = session.epoch != 0
            && session.assigned.is_empty()
            && !self.holds_locks(node, now_ms)
            && !(session.is_queue && self.uses_queue_locks());
        let due = !session.pending.is_empty() && (wants_fetch || session.pending_due_ms <= now_ms);
        let session = self.sessions.get_mut(&node)?;
        (close || due).then(|| session.acknowledge(&self.cfg, close))
    }

    /// When `next_request` may have a request without any other event.
    pub fn next_deadline(&self, node: i32, now_ms: i64) -> Option<i64> {
        let session = &self.sessions[&node];
        let linger = session.pending.oldest.map(|_| session.pending_due_ms);
        let surplus = self.buffered.iter().filter_map(|b| self.return_time(b)).min();
        let deadlines = [linger, surplus, Some(session.retry_at_ms)].into_iter().flatten();
        let reclaims = self.reclaims.values().map(|r| r.retry_at_ms);
        deadlines.chain(reclaims).filter(|ms| *ms > now_ms).min()
    }

    fn can_fetch(&self, session: &ShareSession, now_ms: i64) -> bool {
        session.can_fetch(now_ms) && session.assigned.iter().any(|p| !self.reclaims.contains_key(p))
    }

    /// Closing a session ends the member's locks in all partitions that its broker leads, and the
    /// metadata may not show all of those yet.
    fn uses_queue_locks(&self) -> bool {
        self.is_consuming() || !self.delivered.is_empty() || self.awaits_reclaim(u64::MAX)
    }

    fn holds_locks(&self, node: i32, now_ms: i64) -> bool {
        self.buffered.iter().any(|b| b.node == node)
            || self.delivered.values().any(|b| b.node == node && (b.pooled || b.is_locked(now_ms)))
    }

    /// Divides the demand among the brokers. If it is too small for that, they take turns.
    ///
    /// A queue takes back a surplus at no cost. Its brokers with a backlog therefore divide the
    /// whole demand, and each of the others has a waiting fetch.
    fn fetch(&mut self, node: i32, now_ms: i64) -> Option<ShareRequest> {
        let (demand, session) = (self.demand?, &self.sessions[&node]);
        let competes = |s: &ShareSession| s.had_records || !s.is_queue;
        let leaders = || self.sessions.iter().filter(|(_, s)| !s.assigned.is_empty());
        let competitors = || leaders().filter(|(_, s)| competes(s));
        let parallel = session.is_queue && self.quick_streak >= PARALLEL_FETCH_STREAK;

        let mut records = match (self.cfg.record_limit, competes(session)) {
            (false, _) => demand,
            (true, true) if parallel => {
                demand.saturating_mul(PREFETCH_FACTOR).div_ceil(competitors().count()).min(demand)
            }
            (true, true) => demand / competitors().count(),
            (true, false) => (demand / leaders().count()).max(1),
        };
        let busy = !session.pending.is_empty() || self.holds_locks(node, now_ms);
        let mut wait_ms = if busy { SHORT_WAIT_MS } else { FETCH_WAIT_MAX_MS };

        if records == 0 {
            let ready = || competitors().filter(|(_, s)| self.can_fetch(s, now_ms));
            let has_turn = |node: i32| node == self.turn.0 && now_ms < self.turn.1;
            let next = *ready().min_by_key(|(n, s)| (!has_turn(**n), s.last_fetch))?.0;
            if next != node || self.sessions.values().any(|s| s.exclusive_until_ms > now_ms) {
                return None;
            }
            let backlog = ready().any(|(_, s)| s.had_records);
            (records, wait_ms) = (demand, if backlog { 0 } else { SHORT_WAIT_MS });
            if session.is_queue && !has_turn(node) {
                self.turn = (node, now_ms + STICKY_TURN_MS);
            }
            self.session(node).exclusive_until_ms = now_ms + TURN_MS;
        }

        let suspects = match self.pools.values().next() {
            None => SuspectMode::Poll,
            Some(pool) if pool.process.lock().defers_suspects(now_ms) => SuspectMode::Decline,
            Some(_) => SuspectMode::Pool,
        };
        let max_wait_ms = wait_ms.min(self.cfg.fetch_wait_ms);
        let limits = FetchLimits { max_records: records as i32, max_wait_ms, suspects };

        self.sequence += 1;
        let session = self.sessions.get_mut(&node)?;
        session.last_fetch = self.sequence;
        Some(session.fetch(&self.cfg, limits, &|p| !self.reclaims.contains_key(p)))
    }

    /// Handles the end of `node`'s connection between two requests.
    pub fn on_disconnect(&mut self, node: i32, now_ms: i64) {
        if self.sessions[&node].epoch != 0 {
            let e = Error::new(Code::TRANSPORT, format!("broker {node} closed the connection"));
            self.on_response(node, Err(e), now_ms);
        }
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
                if self.sessions[&node].is_queue {
                    self.detach_session(node, &e, now_ms);
                }
                self.end_session(node, &e);
                self.on_fetch_error(None, &e);
                self.back_off(node, now_ms);
                return false;
            }
        };
        if response.queue_protocol {
            self.detach_failed_partitions(node, &response, now_ms);
        }

        let session = self.session(node);
        // `finish_close` may have ended the session.
        let Some((kind, mut sent)) = session.in_flight.take() else { return true };
        session.advance();
        session.is_queue = response.queue_protocol;
        (session.supports_renewal, session.exclusive_until_ms) = (version >= RENEWAL_VERSION, 0);

        self.wake.application |= !sent.is_empty();
        self.fetch_errors.remove(&None);
        if response.acquisition_lock_timeout_ms > 0 {
            self.lock_timeout_ms = Some(response.acquisition_lock_timeout_ms.into());
        }
        for partition in sent.reclaimed.iter().filter(|p| sent.partitions.contains_key(p)) {
            self.reclaims.remove(partition);
        }

        let (mut acquired, mut failed) = (false, false);
        for topic in response.responses {
            for mut p in topic.partitions {
                let partition = (topic.topic_id, p.partition_index);
                if let Some(mut ranges) = sent.partitions.remove(&partition) {
                    let message = p.acknowledge_error_message.take();
                    let result = check_response(p.acknowledge_error_code, message);
                    self.on_refused(node, partition, &mut ranges, &p.lost_records);
                    self.on_acknowledged(node, partition, &ranges, &result, now_ms);
                }
                if let Err(e) = check_response(p.error_code, p.error_message.take()) {
                    failed = true;
                    self.on_fetch_error(Some(partition), &e);
                } else if !p.acquired_records.is_empty() && !self.is_reclaimed(node, partition) {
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
                p.lost_records
                    .iter()
                    .try_for_each(|r| check_range(r.first_offset, r.last_offset, 0))?;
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
        if is_transient(e) {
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

    /// Detaches the partitions whose acknowledgements must be sent again.
    fn detach_failed_partitions(&mut self, node: i32, response: &ShareFetchResponse, now_ms: i64) {
        for topic in &response.responses {
            for p in topic.partitions.iter().filter(|p| p.acknowledge_error_code != 0) {
                let (partition, code) =
                    ((topic.topic_id, p.partition_index), Code(p.acknowledge_error_code));
                // An automatic renewal must not fail the application's acknowledgements.
                let renewal_refused = code == Code::INVALID_RECORD_STATE
                    && self.sessions[&node].renews_automatically(partition);
                self.renewal_disabled |= renewal_refused;
                if (renewal_refused || is_transient(&code.into()))
                    && self.leaders.get(&partition) == Some(&node)
                {
                    self.detach(node, partition, now_ms);
                }
            }
        }
    }

    /// Whether a reclaim releases, or has released, the records that `node` now returns.
    fn is_reclaimed(&self, node: i32, partition: PartitionId) -> bool {
        self.sessions[&node].is_queue
            && (self.reclaims.contains_key(&partition)
                || self.leaders.get(&partition) != Some(&node))
    }

    /// Removes and completes the acknowledgements that a queue's broker did not apply.
    fn on_refused(
        &mut self,
        node: i32,
        partition: PartitionId,
        ranges: &mut AckRanges,
        lost: &[LostRecords],
    ) {
        for lost in lost {
            for range in ranges.remove(lost.first_offset, lost.last_offset) {
                let first_copy_applied = match range.kind {
                    Some(AcknowledgeType::Renew) => {
                        self.set_locks(node, partition, &range, Lock::Lost(LockLoss::Refused));
                        false
                    }
                    Some(AcknowledgeType::Release) => range.resent,
                    _ => range.resent && lost.finished,
                };
                let result =
                    if first_copy_applied { Ok(()) } else { Err(LockLoss::Refused.error()) };
                self.complete(partition, &[range], &result);
            }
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
                self.set_locks(node, partition, range, Lock::Until(expires_ms));
            }
            let renewed = |b: &&mut Buffered| {
                let next = b.batches.ranges.front().map(|r| r.first_offset);
                (b.node, b.partition) == (node, partition)
                    && next.is_some_and(|offset| (range.first..=range.last).contains(&offset))
            };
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
            let offsets = AckRange::internal(first, last, None);
            self.set_locks(node, partition, &offsets, Lock::Lost(LockLoss::Expired));
            let late = self.session(node).pending.remove(partition, first, last);
            self.complete(partition, &late, &Err(LockLoss::Expired.error()));
        }
        let expires_ms = now_ms + self.lock_ms();
        self.acquired_since_poll = true;
        let buffered = Buffered { node, partition, batches, expires_ms, active_ms: now_ms };
        self.buffer_if_wanted(buffered, now_ms);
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

fn is_transient(e: &Error) -> bool {
    e.retriable()
        || matches!(
            e.code,
            Code::SHARE_SESSION_NOT_FOUND
                | Code::INVALID_SHARE_SESSION_EPOCH
                | Code::FENCED_STATE_EPOCH
                | Code::UNKNOWN_BROKER
                | Code::RESOLVE
        )
}
