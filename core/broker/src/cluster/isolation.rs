//! Self-fencing of a broker that a network partition has isolated.
//!
//! An isolated leader never learns of its successor, and its clients would stay with it. But it
//! cannot tell isolation from a cluster without a controller, where leaders must continue. So it
//! fences a partition only if another replica may have taken over: an ISR member that has stopped
//! fetching and is not known to be dead. It then rejects produce requests, fetches at the log end,
//! and group requests.
//!
//! Durability does not depend on this: acks=all waits for that replica anyway.
//!
//! A peer that refuses connections counts as dead, whereas a machine that is powered off looks like
//! a network partition. A firewall that resets open connections therefore keeps the broker serving.

use super::Cluster;
use crate::local::LocalNode;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use wellhead_base::btree::CollectBTree;
use wellhead_net::task::TaskSet;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The first session allows for the replacement of a hung controller.
const FENCE_AFTER_SESSIONS: i64 = 2;

/// Tracks contact with the controller and with followers.
pub(super) struct IsolationDetector {
    state: Mutex<State>,
    /// Lock-free fast path. Set once the session has expired and the other nodes were probed.
    controller_lost: AtomicBool,
}

/// Times are monotonic.
#[derive(Default)]
struct State {
    /// When the last acknowledged heartbeat was sent; initially the start time.
    last_heartbeat_ms: i64,
    /// The same for the last heartbeat that found this broker unfenced.
    last_unfenced_ms: Option<i64>,
    /// Each follower's last fetch.
    fetched_ms: BTreeMap<i32, i64>,
    /// Nodes that refused the last probe.
    dead: BTreeSet<i32>,
    /// When a connection from each node was last closed.
    disconnected_ms: BTreeMap<i32, i64>,
    /// The quorum's count of leader messages, and the first answered heartbeat that saw it.
    leader_messages: Option<(u64, i64)>,
    /// The controller answers heartbeats, but has sent no quorum message for a session.
    starved: bool,
}

impl State {
    fn on_heartbeat(&mut self, sent_ms: i64, fenced: bool, messages: Option<u64>, session_ms: i64) {
        // After a pause, the heartbeat may simply be quicker than the leader's next message.
        let paused = !self.starved && self.session_expired(sent_ms, session_ms);
        self.leader_messages = match self.leader_messages {
            Some((count, _)) if Some(count) == messages && !paused => self.leader_messages,
            _ => messages.map(|count| (count, sent_ms)),
        };
        self.starved = self.leader_messages.is_some_and(|(_, at)| sent_ms - at >= session_ms);
        if !self.starved {
            self.last_heartbeat_ms = sent_ms;
            self.last_unfenced_ms = if fenced { self.last_unfenced_ms } else { Some(sent_ms) };
        }
    }
    /// A process that ends closes its connections. A firewall that rejects new connections leaves
    /// the old ones open, so a follower that never disconnected may still run.
    fn may_be_dead(&self, other: i32, session_ms: i64) -> bool {
        self.fetched_ms.get(&other).is_none_or(|fetched| {
            self.disconnected_ms.get(&other).is_some_and(|at| *at > fetched - session_ms)
        })
    }
    fn session_expired(&self, now_ms: i64, session_ms: i64) -> bool {
        now_ms >= self.last_heartbeat_ms.saturating_add(session_ms)
    }
    /// Whether the in-sync follower `other` may have been elected.
    fn may_have_taken_over(&self, other: i32, now_ms: i64, session_ms: i64) -> bool {
        let long_ms = session_ms.saturating_mul(FENCE_AFTER_SESSIONS);
        self.session_expired(now_ms, long_ms)
            && !self.dead.contains(&other)
            && self.fetched_ms.get(&other).is_none_or(|at| now_ms >= at.saturating_add(long_ms))
    }
}

impl IsolationDetector {
    pub(super) fn new(now_ms: i64) -> IsolationDetector {
        let state = State { last_heartbeat_ms: now_ms, ..State::default() };
        IsolationDetector { state: Mutex::new(state), controller_lost: AtomicBool::new(false) }
    }
}

/// The session is at least two heartbeat intervals, since Kafka's controllers may use a longer
/// timeout than this node's.
fn now_and_session_ms(local: &LocalNode) -> (i64, i64) {
    let beats_ms = local.config.int("broker.heartbeat.interval.ms").saturating_mul(2);
    (local.clock.mono_ms(), local.config.int("broker.session.timeout.ms").max(beats_ms).max(100))
}

impl Cluster {
    pub(super) fn heartbeat_acknowledged(&self, sent_ms: i64, fenced: bool) {
        let Some(local) = self.local.upgrade() else { return };
        let (messages, (_, session_ms)) =
            (self.quorum.leader_messages(), now_and_session_ms(&local));
        self.isolation.state.lock().on_heartbeat(sent_ms, fenced, messages, session_ms);
    }
    /// Whether this node reaches the controller but gets no metadata from it.
    pub(super) fn starved(&self) -> bool {
        self.isolation.state.lock().starved
    }
    pub(super) fn disconnected(&self, id: i32, now_ms: i64) {
        self.isolation.state.lock().disconnected_ms.insert(id, now_ms);
    }
    /// Records a follower's fetch.
    pub(crate) fn fetched_by(&self, id: i32, now_ms: i64) {
        self.isolation.state.lock().fetched_ms.insert(id, now_ms);
    }

    /// Whether the controller has unfenced this process at least once.
    pub(crate) fn was_unfenced(&self) -> bool {
        self.isolation.state.lock().last_unfenced_ms.is_some()
    }
    /// Whether the controller may have fenced this broker and elected other leaders.
    pub(crate) fn lease_expired(&self) -> bool {
        self.local.upgrade().is_none_or(|local| {
            let (now_ms, session_ms) = now_and_session_ms(&local);
            let heard_ms = self.isolation.state.lock().last_unfenced_ms;
            heard_ms.is_none_or(|at| {
                now_ms >= at.saturating_add(session_ms)
                    || self.detector.lock().may_have_failed(now_ms, at)
            })
        })
    }
    /// Whether the metadata may be stale: this node has lost the controller, or is a controller
    /// without a majority.
    pub(crate) fn is_isolated(&self) -> bool {
        self.lost_majority()
            || self.local.upgrade().is_some_and(|local| self.session_expired(&local))
    }
    fn session_expired(&self, local: &LocalNode) -> bool {
        let (now_ms, session_ms) = now_and_session_ms(local);
        self.isolation.state.lock().session_expired(now_ms, session_ms)
    }

    /// Must not be called under the image's lock.
    pub(crate) fn is_self_fenced(&self, topic: &str, partition: i32) -> bool {
        !self.possible_successors(|local| self.isr_if_leader(local, topic, partition)).is_empty()
    }
    /// Like [`Self::is_self_fenced`], but one session earlier, for reads that must not be stale.
    pub(crate) fn may_have_lost_leadership(&self, topic: &str, partition: i32) -> bool {
        let Some(local) = self.local.upgrade().filter(|_| self.lease_expired()) else {
            return false;
        };
        let in_sync = self.isr_if_leader(&local, topic, partition);
        let (probed, state) =
            (self.isolation.controller_lost.load(Ordering::Acquire), self.isolation.state.lock());
        in_sync.iter().any(|id| *id != self.node_id && !(probed && state.dead.contains(id)))
    }
    /// Empty unless this node is the leader.
    fn isr_if_leader(&self, local: &LocalNode, topic: &str, partition: i32) -> Vec<i32> {
        let image = local.metadata.image();
        let number = usize::try_from(partition).ok();
        let state = image.topic(topic).zip(number).and_then(|(t, p)| t.partitions.get(p));
        state.filter(|s| s.leader == self.node_id).map_or_default(|s| s.isr.to_vec())
    }
    /// The followers that cause this broker to fence itself.
    pub(crate) fn unreachable_followers(&self) -> Vec<i32> {
        self.possible_successors(|local| self.in_sync_followers(local))
    }
    /// The nodes in `among` that may have taken over from this one.
    pub(crate) fn possible_successors(
        &self,
        among: impl FnOnce(&LocalNode) -> Vec<i32>,
    ) -> Vec<i32> {
        if !self.isolation.controller_lost.load(Ordering::Acquire) {
            return Vec::new();
        }
        let Some(local) = self.local.upgrade() else { return Vec::new() };
        let ((now_ms, session_ms), mut successors) = (now_and_session_ms(&local), among(&local));
        let state = self.isolation.state.lock();
        successors
            .retain(|id| *id != self.node_id && state.may_have_taken_over(*id, now_ms, session_ms));
        successors
    }
    /// Across all partitions that this node leads.
    fn in_sync_followers(&self, local: &LocalNode) -> Vec<i32> {
        let image = local.metadata.image();
        let led =
            image.topics().flat_map(|t| t.partitions.iter()).filter(|p| p.leader == self.node_id);
        let all: BTreeSet<i32> = led.flat_map(|p| p.isr.iter().copied()).collect_btree();
        all.into_iter().filter(|id| *id != self.node_id).collect()
    }

    /// The nodes that refuse connections.
    async fn probe_dead(self: &Arc<Self>, nodes: BTreeSet<i32>) -> BTreeSet<i32> {
        let mut probes = TaskSet::default();
        for address in nodes.into_iter().filter_map(|id| self.address_of(id)) {
            let cluster = self.clone();
            probes.spawn(async move {
                cluster.connection_refused(&address).await.map(|_| address.node)
            });
        }
        let mut ended = BTreeSet::new();
        while let Some(probe) = probes.join_next().await {
            ended.extend(probe.ok().flatten());
        }
        ended
    }
}

/// Probes the other nodes while the controller is unreachable.
pub(super) async fn watch(cluster: Weak<Cluster>) {
    let mut logged = false;
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let Some(cluster) = cluster.upgrade() else { return };
        let Some(local) = cluster.local.upgrade() else { return };
        let controller_lost = cluster.session_expired(&local);
        if controller_lost {
            let mut others: BTreeSet<i32> =
                local.metadata.image().nodes().filter(|b| !b.fenced).map(|b| b.id).collect_btree();
            others.extend(cluster.in_sync_followers(&local));
            let (_, session_ms) = now_and_session_ms(&local);
            others.retain(|id| {
                *id != cluster.node_id
                    && cluster.isolation.state.lock().may_be_dead(*id, session_ms)
            });
            let ended = cluster.probe_dead(others).await;
            cluster.isolation.state.lock().dead = ended;
        }
        cluster.isolation.controller_lost.store(controller_lost, Ordering::Release);
        let successors = cluster.unreachable_followers();
        if !std::mem::replace(&mut logged, !successors.is_empty()) && logged {
            tracing::warn!(
                "broker {} has lost contact with the controller and with in-sync replicas \
                 {successors:?}: it rejects writes to partitions that they may now lead",
                cluster.node_id
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_connection_counts_only_after_the_follower_disconnected() {
        let state = State {
            fetched_ms: [(2, 9_000), (3, 9_000), (4, 9_000)].into(),
            disconnected_ms: [(2, 9_100), (3, 100)].into(),
            ..State::default()
        };
        assert_eq!([2, 3, 4].map(|id| state.may_be_dead(id, 3_000)), [true, false, false]);
    }

    #[test]
    fn a_node_is_starved_after_a_session_of_heartbeats_without_metadata() {
        let mut state = State::default();
        let mut starved = |sent_ms, messages| {
            state.on_heartbeat(sent_ms, false, Some(messages), 3_000);
            state.starved
        };
        assert!(!starved(0, 7) && !starved(9_000, 7), "a pause proves nothing");
        assert!(!starved(11_000, 7) && starved(12_000, 7) && starved(20_000, 7));
        assert!(!starved(20_500, 8));
    }

    #[test]
    fn a_silent_live_follower_may_have_taken_over() {
        const SESSION: i64 = 3_000;
        let long = 1_000 + FENCE_AFTER_SESSIONS * SESSION;
        let state = State {
            last_heartbeat_ms: 1_000,
            last_unfenced_ms: Some(1_000),
            fetched_ms: [(2, 900), (3, 2_000), (4, 900)].into(),
            dead: [4].into(),
            ..State::default()
        };
        let successors = |now_ms| -> Vec<i32> {
            (2..=5).filter(|id| state.may_have_taken_over(*id, now_ms, SESSION)).collect()
        };
        assert!(
            !state.session_expired(999 + SESSION, SESSION)
                && state.session_expired(1_000 + SESSION, SESSION)
        );
        assert_eq!(successors(long - 1), [0; 0], "a new controller may still answer");
        assert_eq!(successors(long), [2, 5], "3 went on following, 4 has ended");
        assert_eq!(successors(long + 1_000), [2, 3, 5]);
    }
}
