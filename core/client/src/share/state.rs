//! The share consumer's state machine, without I/O. This file has the subscription and the timers,
//! `delivery` has polls and acknowledgements, and `requests` has the exchange with brokers.
//!
//! Invariants:
//! - A record is accepted only by the application, or implicitly after a poll has returned it.
//! - Each of the application's acknowledgements gets a result, unless it is a renewal that a later
//!   acknowledgement replaces.
//! - A fetch starts only while a poll waits, so at most one response per broker is buffered.
//!   Prefetching would use up the locks and delivery attempts of records that others could process.

mod delivery;
mod requests;

use super::acknowledgements::{AckRange, AckRanges, Reports};
use super::acquired::AcquiredBatches;
use super::session::ShareSession;
use super::{AcknowledgeType, ShareEvent};
use crate::cluster::MetadataCache;
use crate::config::ShareConfig;
use crate::consumer::subscription::check_topic_name;
use crate::heartbeat::{GroupMember, PartitionId};
use crate::types::TopicPartition;
use delivery::{DeliveredBatch, LockLoss};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use wellhead_base::{Code, Error, Result, TopicId};

/// The interval of `on_tick`.
pub(super) const TICK_MS: i64 = 250;
/// How long an acknowledgement waits for others, or for a fetch that can carry it.
const LINGER_MS: i64 = 5;
/// Kafka's default, assumed if a broker does not report its lock timeout.
const DEFAULT_LOCK_MS: i64 = 30_000;

/// Whom the driver must wake after a change.
#[derive(Debug, Default)]
pub(super) struct Wakeups {
    pub application: bool,
    pub sessions: bool,
    pub heartbeat: bool,
    pub metadata: bool,
}

/// Acquired records that no poll has returned yet.
#[derive(Debug)]
struct Buffered {
    node: i32,
    partition: PartitionId,
    batches: AcquiredBatches,
    expires_ms: i64,
}

#[derive(Debug)]
pub(super) struct ShareState {
    cfg: ShareConfig,
    /// Sorted.
    pub subscription: Vec<String>,
    pub member: GroupMember,
    /// The coordinator may know this member, so it must leave.
    pub in_group: bool,
    /// The names of all topics that were ever assigned.
    topics: BTreeMap<TopicId, Arc<str>>,
    pub sessions: BTreeMap<i32, ShareSession>,
    /// An assigned partition has no known topic or leader.
    pub needs_metadata: bool,
    /// The number of records that a waiting poll wants.
    demand: Option<usize>,
    buffered: VecDeque<Buffered>,
    /// The batches with unacknowledged records, by id.
    delivered: BTreeMap<u64, DeliveredBatch>,
    /// Acknowledgements of lost locks, collected so that a batch fails with one error.
    too_late: BTreeMap<(PartitionId, LockLoss), AckRanges>,
    /// Numbers batches, acknowledgements and fetches.
    sequence: u64,
    /// Persistent fetch errors of a partition or (None) of all, which are reported once.
    fetch_errors: BTreeMap<Option<PartitionId>, Code>,
    pub reports: Reports,
    pub lock_timeout_ms: Option<i64>,
    /// When the application last polled or acknowledged.
    active_ms: i64,
    /// `max.poll.interval.ms` was exceeded. The next poll clears it.
    poll_timed_out: bool,
    pub wake: Wakeups,
    pub fatal: Option<Error>,
    pub closed: bool,
}

pub(super) fn closed() -> Error {
    Error::new(Code::STATE, "the share consumer is closed")
}

impl ShareState {
    pub fn new(cfg: ShareConfig) -> Self {
        Self {
            member: GroupMember::new(cfg.retry_backoff),
            cfg,
            subscription: Vec::new(),
            in_group: false,
            topics: BTreeMap::new(),
            sessions: BTreeMap::new(),
            needs_metadata: false,
            demand: None,
            buffered: VecDeque::new(),
            delivered: BTreeMap::new(),
            too_late: BTreeMap::new(),
            sequence: 0,
            fetch_errors: BTreeMap::new(),
            reports: Reports::default(),
            lock_timeout_ms: None,
            active_ms: 0,
            poll_timed_out: false,
            wake: Wakeups::default(),
            fatal: None,
            closed: false,
        }
    }

    pub fn subscribe(&mut self, topics: &[&str], now_ms: i64) -> Result<()> {
        for topic in topics {
            if topic.starts_with('^') {
                return Err(Error::invalid_arg(format!(
                    "cannot subscribe to {topic}: share groups do not support patterns"
                )));
            }
            check_topic_name(topic)?;
        }
        self.subscription = topics.iter().map(|t| (*t).to_owned()).collect();
        self.subscription.sort_unstable();
        self.subscription.dedup();
        self.member.set_topics(self.subscription.clone());
        (self.active_ms, self.wake.metadata) = (now_ms, true);
        self.drop_unwanted(now_ms);
        Ok(())
    }

    fn is_consuming(&self) -> bool {
        !self.subscription.is_empty()
            && !self.poll_timed_out
            && self.fatal.is_none()
            && !self.closed
    }
    /// Whether to be in the group. A closing member leaves after its last acknowledgements.
    pub fn wants_membership(&self) -> bool {
        self.is_consuming() || self.closed && self.in_group && self.has_open_sessions()
    }
    pub fn has_open_sessions(&self) -> bool {
        self.sessions.values().any(|s| s.epoch != 0 || s.in_flight.is_some())
    }
    fn wants_topic(&self, topic: &str) -> bool {
        self.is_consuming() && self.subscription.binary_search_by(|t| t.as_str().cmp(topic)).is_ok()
    }
    /// Stops fetching topics that are no longer wanted, and releases their buffered records.
    fn drop_unwanted(&mut self, now_ms: i64) {
        let mut sessions = std::mem::take(&mut self.sessions);
        for session in sessions.values_mut() {
            session.assigned.retain(|p| self.wants_topic(&self.topics[&p.0]));
        }
        self.sessions = sessions;
        for buffered in std::mem::take(&mut self.buffered) {
            self.buffer_if_wanted(buffered, now_ms);
        }
        (self.wake.application, self.wake.sessions, self.wake.heartbeat) = (true, true, true);
    }
    fn buffer_if_wanted(&mut self, buffered: Buffered, now_ms: i64) {
        if self.wants_topic(&buffered.batches.tp.topic) {
            self.buffered.push_back(buffered);
            (self.demand, self.wake.application) = (None, true);
        } else {
            self.acknowledge_buffered(&buffered, AcknowledgeType::Release, now_ms);
        }
    }

    /// Distributes the assignment over the partitions' leaders.
    pub fn route(&mut self, cache: &MetadataCache) {
        self.sessions.values_mut().for_each(|s| s.assigned.clear());
        let needed = std::mem::take(&mut self.needs_metadata);
        for &(id, partition) in &self.member.target {
            let topic = cache.topic_by_id(id);
            match topic.zip(topic.and_then(|t| t.partitions.get(partition as usize))) {
                Some((topic, _)) if !self.wants_topic(&topic.name) => {}
                Some((topic, p)) if p.leader >= 0 => {
                    self.topics.entry(id).or_insert_with(|| topic.name.clone());
                    self.sessions.entry(p.leader).or_default().assigned.insert((id, partition));
                }
                _ => self.needs_metadata = true,
            }
        }
        self.wake.metadata |= self.needs_metadata && !needed;
        self.wake.sessions = true;
    }

    pub fn assignment(&self) -> Vec<TopicPartition> {
        let assigned = self.sessions.values().flat_map(|s| &s.assigned);
        let mut partitions: Vec<_> = assigned.map(|p| self.name(*p)).collect();
        partitions.sort_unstable();
        partitions
    }
    fn name(&self, (topic_id, partition): PartitionId) -> TopicPartition {
        TopicPartition::new(self.topics[&topic_id].clone(), partition)
    }
    fn lock_ms(&self) -> i64 {
        self.lock_timeout_ms.unwrap_or(DEFAULT_LOCK_MS)
    }

    pub fn report(&mut self, error: Error) {
        tracing::warn!("{error}");
        self.push_error(error);
    }
    /// Like `report`, for an error that is already logged.
    pub fn push_error(&mut self, error: Error) {
        self.reports.push(ShareEvent::Error(error));
        self.wake.application = true;
    }
    pub fn fail(&mut self, error: Error, now_ms: i64) {
        self.fatal = Some(error);
        self.drop_unwanted(now_ms);
    }

    pub fn on_tick(&mut self, now_ms: i64) {
        // A poll that still waits renews its demand; that of a cancelled poll ends here.
        if self.demand.take().is_some() {
            (self.active_ms, self.wake.application) = (now_ms, true);
        }
        let interval_ms = self.cfg.max_poll_interval_ms;
        if self.is_consuming() && now_ms - self.active_ms > interval_ms {
            // Otherwise a hung member would block the partitions that only it is assigned.
            self.poll_timed_out = true;
            let message = format!(
                "the application did not poll or acknowledge for {interval_ms} ms \
                 (max.poll.interval.ms): leaving the share group until the next poll"
            );
            self.report(Error::new(Code::MAX_POLL_EXCEEDED, message));
            self.drop_unwanted(now_ms);
        }
        self.report_too_late();
        self.forget_expired(now_ms);
        self.maintain_buffer(now_ms);
        self.wake.sessions = true;
    }

    /// Handles buffered records whose locks are half expired. While the application is busy with
    /// other records, they are renewed, which costs no delivery attempt. If not, they are released.
    fn maintain_buffer(&mut self, now_ms: i64) {
        let busy = self.delivered.values().any(|batch| batch.is_locked(now_ms));
        for buffered in std::mem::take(&mut self.buffered) {
            let left_ms = buffered.expires_ms - now_ms;
            if left_ms > self.lock_ms() / 2 {
                self.buffered.push_back(buffered);
            } else if left_ms > 0 && busy && self.sessions[&buffered.node].supports_renewal {
                self.acknowledge_buffered(&buffered, AcknowledgeType::Renew, now_ms);
                self.buffered.push_back(buffered);
            } else {
                self.acknowledge_buffered(&buffered, AcknowledgeType::Release, now_ms);
            }
        }
    }
    fn acknowledge_buffered(&mut self, buffered: &Buffered, kind: AcknowledgeType, now_ms: i64) {
        for r in buffered.batches.ranges.iter().filter(|_| buffered.expires_ms > now_ms) {
            let range = AckRange::internal(r.first_offset, r.last_offset, Some(kind));
            self.enqueue(buffered.node, buffered.partition, range, now_ms);
        }
    }

    /// Queues an acknowledgement for the broker that holds the lock.
    fn enqueue(&mut self, node: i32, partition: PartitionId, range: AckRange, now_ms: i64) {
        let session = self.sessions.get_mut(&node).expect("sessions are never removed");
        self.sequence += 1;
        if session.pending.is_empty() {
            session.pending.oldest = Some(self.sequence);
            (session.pending_due_ms, self.wake.sessions) = (now_ms + LINGER_MS, true);
        }
        session.pending.partitions.entry(partition).or_default().insert(range);
    }

    /// Releases all records, after which the sessions close. Returns false if already closed.
    pub fn begin_close(&mut self, now_ms: i64) -> bool {
        if std::mem::replace(&mut self.closed, true) {
            return false;
        }
        self.release_delivered(now_ms);
        self.report_too_late();
        self.drop_unwanted(now_ms);
        true
    }
    /// Fails the acknowledgements that `close` could not complete.
    pub fn finish_close(&mut self) {
        let cause = Error::new(Code::TIMED_OUT, "the consumer closed before the broker responded");
        for node in self.sessions.keys().copied().collect::<Vec<_>>() {
            self.end_session(node, &cause);
        }
    }
}

#[cfg(test)]
mod sim;
#[cfg(test)]
mod tests;
