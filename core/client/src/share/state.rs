//! The share consumer's state machine, without I/O. This file has the subscription and the timers,
//! `delivery` has polls and acknowledgements, and `requests` has the exchange with brokers.
//! `locks` and `reclaim` keep the records locked, and `pool` and `process` schedule them as jobs.
//!
//! Invariants:
//! - A record is accepted only by the application, or implicitly after a poll has returned it.
//! - Each of the application's acknowledgements gets a result, unless it is a renewal that a later
//!   acknowledgement replaces.
//! - A fetch starts only while a poll waits, so at most one response per broker is buffered.
//!   Prefetching would use up the locks and delivery attempts of records that others could process.

mod delivery;
mod locks;
mod pool;
mod process;
mod reclaim;
mod requests;

pub(super) use pool::{Context, Pool};
pub(super) use process::ProcessJobs;

use super::ShareEvent;
use super::acknowledgements::{AckRange, AckRanges, Reports};
use super::acquired::AcquiredBatches;
use super::session::ShareSession;
use crate::cluster::MetadataCache;
use crate::config::ShareConfig;
use crate::consumer::subscription::check_topic_name;
use crate::heartbeat::{GroupMember, PartitionId};
use crate::types::TopicPartition;
use locks::{DeliveredBatch, LockLoss};
use reclaim::{DETACHED, Reclaim};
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
    /// Only the pollers of worker pools, whom `application` includes.
    pub pools: bool,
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
    /// When the records arrived, or a poll last took some.
    active_ms: i64,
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
    /// The known leaders of all partitions of `topics`. Each has an entry in `sessions`.
    leaders: BTreeMap<PartitionId, i32>,
    reclaims: BTreeMap<PartitionId, Reclaim>,
    /// The broker that serves a demand too small to divide, and until when it is preferred.
    turn: (i32, i64),
    /// How many acknowledgements in a row came soon after their delivery.
    quick_streak: u8,
    pub pools: BTreeMap<u64, Pool>,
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
    /// The queue has `share.renew.acknowledge.enable=false`.
    renewal_disabled: bool,
    /// When the application last polled or acknowledged.
    active_ms: i64,
    /// `sequence` before the latest poll's batches.
    latest_poll: u64,
    /// When the latest poll began.
    polled_ms: i64,
    polled_nothing: bool,
    acquired_since_poll: bool,
    poll_grace_ms: i64,
    /// `max.poll.interval.ms` was exceeded. The next poll clears it.
    poll_timed_out: bool,
    pub wake: Wakeups,
    pub fatal: Option<Error>,
    pub closed: bool,
}

pub(super) fn closed() -> Error {
    Error::new(Code::STATE, "the share consumer is closed")
}

fn is_denial(e: &Error) -> bool {
    matches!(e.code, Code::TOPIC_AUTHORIZATION_FAILED | Code::GROUP_AUTHORIZATION_FAILED)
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
            leaders: BTreeMap::new(),
            reclaims: BTreeMap::new(),
            turn: (0, 0),
            quick_streak: 0,
            pools: BTreeMap::new(),
            needs_metadata: false,
            demand: None,
            buffered: VecDeque::new(),
            delivered: BTreeMap::new(),
            too_late: BTreeMap::new(),
            sequence: 0,
            fetch_errors: BTreeMap::new(),
            reports: Reports::default(),
            lock_timeout_ms: None,
            renewal_disabled: false,
            active_ms: 0,
            latest_poll: 0,
            polled_ms: 0,
            polled_nothing: false,
            acquired_since_poll: false,
            poll_grace_ms: 0,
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
            || self.awaits_reclaim(u64::MAX)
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
            self.release_buffered(&buffered, now_ms);
        }
    }

    /// Distributes the assignment over the partitions' leaders.
    pub fn route(&mut self, cache: &MetadataCache, now_ms: i64) {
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
        let mut leaders = BTreeMap::new();
        for topic in self.topics.keys().filter_map(|id| cache.topic_by_id(*id)) {
            for (index, p) in topic.partitions.iter().enumerate().filter(|(_, p)| p.leader >= 0) {
                leaders.insert((topic.id, index as i32), p.leader);
                self.sessions.entry(p.leader).or_default();
            }
        }
        self.set_leaders(leaders, now_ms);
        self.wake.metadata |= self.needs_metadata && !needed;
        self.wake.sessions = true;
    }

    pub fn assignment(&self) -> Vec<TopicPartition> {
        let assigned = self.sessions.values().flat_map(|s| &s.assigned);
        let mut partitions: Vec<_> = assigned.map(|p| self.name(*p)).collect();
        partitions.sort_unstable();
        partitions
    }
    /// The topics whose leaders must be found even without a subscription.
    pub fn detached_topics(&self) -> Vec<Arc<str>> {
        self.reclaims.keys().map(|p| self.topics[&p.0].clone()).collect()
    }
    fn session(&mut self, node: i32) -> &mut ShareSession {
        self.sessions.get_mut(&node).expect("sessions are never removed")
    }
    fn name(&self, (topic_id, partition): PartitionId) -> TopicPartition {
        TopicPartition::new(self.topics[&topic_id].clone(), partition)
    }
    fn lock_ms(&self) -> i64 {
        self.lock_timeout_ms.unwrap_or(DEFAULT_LOCK_MS)
    }

    pub fn report(&mut self, error: Error) {
        let error = self.name_missing_acl(error);
        tracing::warn!("{error}");
        self.push_error(error);
    }
    /// Like `report`, for an error that is already logged.
    pub fn push_error(&mut self, error: Error) {
        self.reports.push(ShareEvent::Error(error));
        self.wake.application = true;
    }
    pub fn fail(&mut self, error: Error, now_ms: i64) {
        self.fatal = Some(self.name_missing_acl(error));
        self.drop_unwanted(now_ms);
    }
    fn name_missing_acl(&self, e: Error) -> Error {
        let resource = match (e.code, e.location()) {
            (Code::GROUP_AUTHORIZATION_FAILED, _) => format!("group {}", self.cfg.group_id),
            (Code::TOPIC_AUTHORIZATION_FAILED, Some(at)) => format!("topic {}", at.topic),
            (Code::TOPIC_AUTHORIZATION_FAILED, None) => {
                format!("topic {}", self.subscription.join(", "))
            }
            _ => return e,
        };
        let mut named = e.reworded(format!("{e} (a worker needs the ACL Read on {resource})"));
        named.fatal = e.fatal;
        match e.location() {
            Some(at) => named.at(at.topic.clone(), at.partition, at.offset),
            None => named,
        }
    }

    pub fn on_tick(&mut self, now_ms: i64) {
        // A poll that still waits renews its demand; that of a cancelled poll ends here.
        if self.demand.take().is_some() {
            (self.active_ms, self.wake.application) = (now_ms, true);
        }
        self.maintain_pools(now_ms);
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
        self.renew_due_locks(now_ms);
        self.maintain_reclaims(now_ms);
        self.wake.sessions = true;
    }

    /// Queues an acknowledgement for the broker that holds the lock.
    fn enqueue(&mut self, node: i32, partition: PartitionId, range: AckRange, now_ms: i64) {
        self.sequence += 1;
        if node == DETACHED {
            let sequence = self.sequence;
            return self.reclaim(partition, now_ms).add(range, sequence);
        }
        let session = self.sessions.get_mut(&node).expect("sessions are never removed");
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
        self.stop_pools(now_ms);
        self.reclaims.values_mut().for_each(|reclaim| reclaim.on_close(now_ms));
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
        while let Some(&partition) = self.reclaims.keys().next() {
            self.abandon_reclaim(partition, &cause);
        }
    }
}

#[cfg(test)]
mod pool_sim;
#[cfg(test)]
mod queue_model;
#[cfg(test)]
mod queue_tests;
#[cfg(test)]
mod sim;
#[cfg(test)]
mod tests;
