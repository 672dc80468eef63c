//! Carries a queue's locks and unconfirmed acknowledgements across reconnects and leader changes.
//!
//! A queue's locks belong to the member, not to its session. When a session fails or the leader
//! changes, the partition is *detached*. One ShareAcknowledge to the current leader then *reclaims*
//! it by naming every record that the member holds, and the leader releases its other locks.
//!
//! Invariant: a partition is not fetched until its reclaim is confirmed. Otherwise a resent release
//! could apply to the record's next delivery.

use super::ShareState;
use super::locks::{Lock, LockLoss};
use crate::heartbeat::PartitionId;
use crate::share::acknowledgements::{AckRange, AckRanges};
use crate::share::session::{FetchLimits, ShareRequest};
use std::collections::BTreeMap;
use wellhead_base::{Code, Error};

/// The node of a lock that awaits its reclaim.
pub(super) const DETACHED: i32 = -1;
/// After this long, acknowledgements are reported as failed, so that a commit returns.
const REPORT_AFTER_MS: i64 = 30_000;
/// The same for a closing consumer.
const CLOSE_WAIT_MS: i64 = 3_000;
/// They are still sent if a leader appears within this time.
const RESEND_MAX_MS: i64 = 15 * 60_000;

#[derive(Debug, Default)]
pub(super) struct Reclaim {
    acknowledgements: AckRanges,
    /// The sequence number of the oldest acknowledgement whose result the application awaits.
    pub oldest: Option<u64>,
    report_at_ms: i64,
    pub retry_at_ms: i64,
    in_flight: bool,
}

impl Reclaim {
    pub fn add(&mut self, range: AckRange, sequence: u64) {
        if !range.internal {
            self.oldest = Some(self.oldest.unwrap_or(sequence).min(sequence));
        }
        self.acknowledgements.insert(range);
    }
    pub fn on_close(&mut self, now_ms: i64) {
        self.report_at_ms = self.report_at_ms.min(now_ms + CLOSE_WAIT_MS);
    }
}

impl ShareState {
    pub(super) fn reclaim(&mut self, partition: PartitionId, now_ms: i64) -> &mut Reclaim {
        let report_at_ms = now_ms + if self.closed { CLOSE_WAIT_MS } else { REPORT_AFTER_MS };
        self.reclaims.entry(partition).or_insert(Reclaim { report_at_ms, ..Default::default() })
    }

    pub(super) fn set_leaders(&mut self, leaders: BTreeMap<PartitionId, i32>, now_ms: i64) {
        for (partition, node) in std::mem::replace(&mut self.leaders, leaders) {
            if self.sessions[&node].is_queue && self.leaders.get(&partition) != Some(&node) {
                self.detach(node, partition, now_ms);
            }
        }
    }

    pub(super) fn detach_session(&mut self, node: i32, cause: &Error, now_ms: i64) {
        let led = self.leaders.iter().filter(|(_, leader)| **leader == node);
        for partition in led.map(|(p, _)| *p).collect::<Vec<_>>() {
            self.detach(node, partition, now_ms);
            if super::is_denial(cause) {
                self.abandon_reclaim(partition, cause);
            }
        }
    }

    /// Takes a partition's locks and acknowledgements out of `node`'s session.
    pub(super) fn detach(&mut self, node: i32, partition: PartitionId, now_ms: i64) {
        let session = self.session(node);
        session.had_records = false;
        let sent = session.in_flight.as_mut().and_then(|(_, sent)| sent.take(partition));
        let pending = session.pending.take(partition);
        let backoff_ms = self.cfg.retry_backoff.after(1) as i64;
        let reclaim = self.reclaim(partition, now_ms);
        if std::mem::take(&mut reclaim.in_flight) {
            reclaim.retry_at_ms = now_ms + backoff_ms;
        }
        for (taken, resent) in [(sent, true), (pending, false)] {
            let Some((ranges, sequence)) = taken else { continue };
            for range in ranges.as_slice().iter().filter(|r| !(r.internal && r.is_renewal())) {
                reclaim.add(AckRange { resent, ..range.clone() }, sequence);
            }
        }
        self.buffered.retain(|b| (b.node, b.partition) != (node, partition));
        for batch in self.delivered.values_mut() {
            if (batch.node, batch.partition) == (node, partition) {
                batch.node = DETACHED;
            }
        }
        (self.wake.sessions, self.wake.metadata, self.wake.application) = (true, true, true);
    }

    /// The request that opens a session for the due reclaims of `node`, or that sends them.
    pub(super) fn reclaim_request(&mut self, node: i32, now_ms: i64) -> Option<ShareRequest> {
        if self.reclaims.is_empty() || self.sessions[&node].retry_at_ms > now_ms {
            return None;
        }
        let due = self.reclaims.iter().filter(|(p, reclaim)| {
            self.leaders.get(p) == Some(&node)
                && reclaim.retry_at_ms <= now_ms
                && (!self.closed || reclaim.oldest.is_some())
        });
        let due: Vec<_> = due.map(|(p, _)| *p).collect();
        let session = self.sessions.get_mut(&node).filter(|_| !due.is_empty())?;
        if session.epoch == 0 {
            return Some(session.fetch(&self.cfg, FetchLimits::default(), &|_| false));
        }
        if !session.is_queue {
            due.into_iter().for_each(|p| self.abandon_reclaim(p, &LockLoss::SessionEnded.error()));
            return None;
        }
        due.into_iter().for_each(|partition| self.attach(node, partition, now_ms));
        Some(self.sessions.get_mut(&node)?.acknowledge(&self.cfg, false))
    }

    fn attach(&mut self, node: i32, partition: PartitionId, now_ms: i64) {
        self.report_if_overdue(partition, now_ms);
        self.sequence += 1;
        let reclaim = self.reclaim(partition, now_ms);
        reclaim.in_flight = true;
        let ranges = std::mem::take(&mut reclaim.acknowledgements);
        let oldest = reclaim.oldest.take().unwrap_or(self.sequence);
        self.session(node).pending.add_reclaim(partition, &ranges, oldest);
        let mut attached = Vec::new();
        for (id, batch) in &mut self.delivered {
            if (batch.node, batch.partition) == (DETACHED, partition) {
                batch.node = node;
                attached.push(*id);
            }
        }
        for id in attached {
            let batch = &self.delivered[&id];
            if batch.is_locked(now_ms) || self.renews(id, batch, now_ms) {
                self.renew_batch(id, now_ms);
            }
        }
    }

    pub(super) fn maintain_reclaims(&mut self, now_ms: i64) {
        for partition in self.reclaims.keys().copied().collect::<Vec<_>>() {
            self.report_if_overdue(partition, now_ms);
            let reclaim = &self.reclaims[&partition];
            let is_empty = reclaim.acknowledgements.as_slice().is_empty();
            if now_ms >= reclaim.report_at_ms + if is_empty { 0 } else { RESEND_MAX_MS }
                && !reclaim.in_flight
                && !self.delivered.values().any(|batch| batch.partition == partition)
            {
                self.reclaims.remove(&partition);
            }
            self.wake.metadata |= !self.leaders.contains_key(&partition);
        }
    }

    fn report_if_overdue(&mut self, partition: PartitionId, now_ms: i64) {
        let reclaim = self.reclaim(partition, now_ms);
        if now_ms >= reclaim.report_at_ms && reclaim.oldest.take().is_some() {
            let ranges = std::mem::take(&mut reclaim.acknowledgements);
            for range in ranges.as_slice() {
                reclaim.acknowledgements.insert(AckRange { internal: true, ..range.clone() });
            }
            let e = Error::new(Code::REQUEST_TIMED_OUT, "the partition's leader is unavailable");
            self.complete(partition, ranges.as_slice(), &Err(e));
            self.wake.heartbeat |= self.closed;
        }
    }

    /// Forgets a detached partition's locks, and fails its acknowledgements with `cause`.
    pub(super) fn abandon_reclaim(&mut self, partition: PartitionId, cause: &Error) {
        let Some(reclaim) = self.reclaims.remove(&partition) else { return };
        self.complete(partition, reclaim.acknowledgements.as_slice(), &Err(cause.clone()));
        let all = AckRange::internal(0, i64::MAX, None);
        self.set_locks(DETACHED, partition, &all, Lock::Lost(LockLoss::SessionEnded));
    }
}
