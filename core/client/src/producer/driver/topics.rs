//! The producer's topic metadata: refreshes, leader updates, and timeouts of records for unknown
//! topics.

use super::{Completion, Driver};
use crate::producer::accumulator::{Accumulator, BatchQueue};
use crate::producer::sender::delivery_timeout;
use crate::producer::topic::{PendingRecord, Topic, TopicState};
use crate::producer::{DeliveryReport, Persisted};
use crate::types::TimestampType;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use wellhead_base::{Code, Error, Result, TopicId};

/// The refresh interval without bootstrap.servers, when no refresh can succeed.
const WITHOUT_ADDRESS_US: i64 = 3_600_000_000;
/// Topics in one metadata request.
const METADATA_TOPICS_MAX: usize = 1000;

pub(super) struct TrackedTopic {
    topic: Arc<Topic>,
    /// Zero where the broker has none.
    id: TopicId,
    accumulators: Vec<Arc<Accumulator>>,
    /// The accumulators in use. A recreated topic may have fewer partitions.
    partitions: usize,
    /// When a previously known topic disappeared.
    gone_since_us: Option<i64>,
    /// The propagation timeout has expired, and the topic has not appeared since.
    known_missing: bool,
}

impl Driver {
    /// Starts fetching metadata for a topic.
    pub(super) fn track(&mut self, topic: Arc<Topic>, now: i64) {
        let name = topic.name.clone();
        self.unknown.insert(name.clone());
        self.stale.insert(name.clone());
        self.metadata_not_before_us = self.metadata_not_before_us.min(now);
        // A deleted topic reuses its accumulators.
        let tracked = || TrackedTopic {
            topic,
            id: TopicId::ZERO,
            accumulators: Vec::new(),
            partitions: 0,
            gone_since_us: None,
            known_missing: false,
        };
        self.topics.entry(name).or_insert_with(tracked);
    }

    /// The send time of the oldest record without a report.
    pub(super) fn oldest_us(&self) -> Option<i64> {
        let waiting = self.unknown.iter().filter_map(|name| {
            match &*self.topics.get(name)?.topic.state.read() {
                TopicState::Unknown { waiting, .. } => waiting.first().map(|w| w.since_us),
                TopicState::Known(_) => None,
            }
        });
        waiting.chain(self.sender.oldest_us()).min()
    }

    /// Fails the records that wait for their topic's metadata.
    pub(super) fn fail_waiting(&mut self, now: i64, reason: &Error) {
        for name in self.unknown.clone() {
            let lost = self.topics.get(&name).map_or_default(|t| take_waiting(&t.topic));
            self.report_failed(&name, lost.into_iter().map(|w| (w, reason.clone())).collect(), now);
        }
    }

    /// Reports records that never reached an accumulator.
    fn report_failed(&mut self, topic: &Arc<str>, lost: Vec<(PendingRecord, Error)>, now: i64) {
        for (w, error) in lost {
            let report = DeliveryReport {
                topic: topic.clone(),
                partition: w.partition,
                base_offset: -1,
                leader_epoch: -1,
                timestamp_type: TimestampType::CreateTime,
                timestamps: vec![w.timestamp_ms],
                tokens: vec![w.token],
                error: Some(error),
                persisted: Persisted::No,
                latency: Duration::from_micros((now - w.since_us).max(0) as u64),
            };
            self.reports.push((report, w.size));
        }
    }

    /// Expires waiting records and starts due refreshes. Returns the next deadline.
    pub(super) fn poll_metadata(&mut self, now: i64) -> Option<i64> {
        let mut next: Option<i64> = None;
        let mut later = |at: i64| next = Some(next.map_or(at, |n| n.min(at)));

        // Records that wait for a topic too long.
        if self.core.cfg.message_timeout_ms > 0 {
            let timeout = self.core.cfg.message_timeout_ms * 1000;
            for name in self.unknown.clone() {
                let Some(t) = self.topics.get(&name) else { continue };
                let code = self.core.cluster.topic(&name).map(|info| info.error);
                let cause = code.filter(|code| !code.is_ok()).map(Error::code);
                let mut late = Vec::new();
                if let TopicState::Unknown { waiting, .. } = &mut *t.topic.state.write() {
                    let n = waiting.iter().take_while(|w| w.since_us + timeout <= now).count();
                    late.extend(waiting.drain(..n).map(|w| (w, delivery_timeout(cause.as_ref()))));
                    if let Some(w) = waiting.first() {
                        later(w.since_us + timeout);
                    }
                }
                self.report_failed(&name, late, now);
            }
        }

        if let Some(every) = self.core.cluster.cfg.metadata_refresh
            && !self.topics.is_empty()
        {
            let every = every.as_micros() as i64;
            let at = *self.refresh_at_us.get_or_insert(now + every);
            if now >= at {
                self.stale.extend(self.topics.keys().cloned());
                self.refresh_at_us = Some(now + every);
            }
            later(self.refresh_at_us.unwrap_or(now + every));
        }

        if !self.stale.is_empty() && !self.metadata_in_flight {
            if now >= self.metadata_not_before_us {
                let names: Vec<Arc<str>> =
                    self.stale.iter().take(METADATA_TOPICS_MAX).cloned().collect();
                for n in &names {
                    self.stale.remove(n);
                }
                self.metadata_in_flight = true;
                let cluster = self.core.cluster.clone();
                self.spawn_control(async move {
                    let list: Vec<&str> = names.iter().map(|n| &**n).collect();
                    let r = cluster
                        .metadata_once(
                            Some(&list),
                            cluster.cfg.auto_create_topics,
                            cluster.cfg.request_timeout,
                        )
                        .await
                        .map(drop);
                    Completion::Metadata(names, r)
                });
            } else {
                later(self.metadata_not_before_us);
            }
        }

        next
    }

    pub(super) fn on_metadata(&mut self, now: i64, requested: &[Arc<str>], outcome: Result<()>) {
        self.metadata_in_flight = false;
        let fast = self.core.cluster.cfg.metadata_fast.as_micros() as i64;
        self.metadata_not_before_us = now
            + if self.core.cluster.cfg.bootstrap.is_empty() { WITHOUT_ADDRESS_US } else { fast };
        if let Err(e) = outcome {
            self.metadata_failures += 1;
            if self.metadata_failures == 1 {
                tracing::warn!(error = %e, "cannot reach the cluster; retrying");
            }
            self.stale.extend(requested.iter().cloned());
            return;
        }
        self.metadata_failures = 0;
        for name in requested {
            self.apply_metadata(name, now);
        }
    }

    /// Applies a topic's cached metadata to the sender and the accumulators.
    pub(super) fn apply_metadata(&mut self, name: &Arc<str>, now: i64) {
        let Some(info) = self.core.cluster.topic(name) else { return };
        let Some(tracked) = self.topics.get_mut(name) else { return };
        if info.partitions.is_empty() {
            self.without_partitions(name, info.error, now);
            return;
        }

        (tracked.gone_since_us, tracked.known_missing) = (None, false);
        // A recreated topic has no state for this producer.
        if !info.id.is_zero() && std::mem::replace(&mut tracked.id, info.id) != info.id {
            tracked.accumulators.iter().for_each(|acc| self.sender.on_new_log(acc.index));
        }

        let before = std::mem::replace(&mut tracked.partitions, info.partitions.len());
        let mut leaderless = false;
        for (p, at) in info.partitions.iter().enumerate() {
            if p >= tracked.accumulators.len() {
                let acc = Arc::new(Accumulator {
                    topic: name.clone(),
                    partition: p as i32,
                    index: self.sender.len(),
                    queue: Mutex::new(BatchQueue::default()),
                    has_leader: AtomicBool::new(false),
                });
                self.sender.add(acc.clone());
                tracked.accumulators.push(acc);
            }
            self.sender.on_leader(tracked.accumulators[p].index, at.leader, at.leader_epoch);
            leaderless |= at.leader < 0;
        }

        if tracked.partitions != before || self.unknown.contains(name) {
            let parts = tracked.accumulators[..tracked.partitions].to_vec();
            let (begun, lost) = tracked.topic.set_partitions(
                parts,
                &self.core.partitioning(),
                self.core.cluster.clock.wall_ms(),
            );
            for i in begun {
                self.sender.on_wake(now, i);
            }
            self.unknown.remove(name);
            self.report_failed(name, lost, now);
        }

        if leaderless {
            self.stale.insert(name.clone());
        }
    }

    /// Handles a missing topic. Its records fail after the propagation timeout.
    fn without_partitions(&mut self, name: &Arc<str>, code: Code, now: i64) {
        let Some(tracked) = self.topics.get_mut(name) else { return };
        let propagation_us =
            propagation_timeout_us(self.core.cfg.propagation_max_ms * 1000, tracked.known_missing);
        let given_up_since = |since: i64| {
            let transient = code.is_ok() || code.retriable();
            if transient && now - since < propagation_us {
                None
            } else if code == Code::UNKNOWN_TOPIC_OR_PART || transient {
                // Use the broker's code, which applications check for.
                Some(Error::new(
                    Code::UNKNOWN_TOPIC_OR_PART,
                    format!("topic \"{name}\" does not exist"),
                ))
            } else {
                Some(Error::new(code, format!("topic \"{name}\": {}", code.description())))
            }
        };

        let (mut lost, mut given_up) = (Vec::new(), None);
        let known = match &mut *tracked.topic.state.write() {
            TopicState::Unknown { waiting, since_us, dormant } => {
                if let Some(e) = given_up_since(*since_us.get_or_insert(now)) {
                    (*since_us, *dormant) = (None, true);
                    lost.extend(waiting.drain(..).map(|w| (w, e.clone())));
                    given_up = Some(e);
                }
                false
            }
            TopicState::Known(_) => true,
        };
        if known && let Some(e) = given_up_since(*tracked.gone_since_us.get_or_insert(now)) {
            tracked.gone_since_us = None;
            tracked.topic.forget();
            given_up = Some(e);
        }

        if let Some(e) = &given_up {
            tracked.known_missing = true;
            // Also for a topic that is already forgotten: batches may have been in flight then.
            let mut out = Vec::new();
            for acc in &tracked.accumulators {
                self.sender.fail_partition(now, acc.index, e, &mut out);
            }
            self.perform(now, out);
            // The topic was marked dormant under its lock, so the next record restarts tracking.
            self.unknown.remove(name);
        } else {
            self.stale.insert(name.clone());
        }

        self.report_failed(name, lost, now);
    }
}

/// How long to wait for a missing topic. After the first timeout, later records fail quickly.
fn propagation_timeout_us(propagation_us: i64, given_up: bool) -> i64 {
    const AGAIN_US: i64 = 1_000_000;
    if given_up { propagation_us.min(AGAIN_US) } else { propagation_us }
}

fn take_waiting(topic: &Topic) -> Vec<PendingRecord> {
    match &mut *topic.state.write() {
        TopicState::Unknown { waiting, .. } => std::mem::take(waiting),
        TopicState::Known(_) => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_that_was_given_up_is_not_waited_for_as_long_again() {
        let all = [(30_000_000, false), (30_000_000, true), (5, true), (0, true)]
            .map(|(us, given_up)| propagation_timeout_us(us, given_up));
        assert_eq!(all, [30_000_000, 1_000_000, 5, 0]);
    }
}
