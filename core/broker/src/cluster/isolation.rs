//! Whether this node is in touch with its cluster, and what it may still promise when it is not.
//!
//! A node that is cut off hears of no successor, and clients that reach it would stay for as long
//! as it answers. It cannot tell that from a cluster without a controller, where leaders must go
//! on. So it asks of each partition who else could lead it by now: a replica in sync that has
//! stopped fetching from here, unless its process has ended. With such a rival it takes no records,
//! keeps no reader waiting for more, and coordinates no group.
//!
//! No promise rests on this: acks=all waits for the rival in any case.

use super::Cluster;
use crate::local::LocalNode;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Between two looks at how long the controller has been silent.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// A node gives way after so many sessions: within the first, a controller that hangs is replaced.
const FENCE_AFTER_SESSIONS: i64 = 2;

/// See the module.
pub(super) struct IsolationDetector {
    state: Mutex<State>,
    /// The controller is missed, and the others were looked for: the usual case costs no lock.
    controller_lost: AtomicBool,
}

/// Times are of the clock that never goes back.
#[derive(Default)]
struct State {
    /// When the last sign of life was sent that a controller answered, or this life began.
    last_heartbeat_ms: i64,
    /// And the last for which it took this node for one that serves.
    last_unfenced_ms: Option<i64>,
    /// When each node fetched from this one last.
    fetched_ms: BTreeMap<i32, i64>,
    /// Where nobody listens, as last looked for.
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
    /// Whether `other` may lead by now what it is in sync with here.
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

/// The time, and how long the controllers wait for anybody. Apache Kafka's go by a setting of their
/// own, which may allow for rarer signs of life than this node's would.
fn now_and_session_ms(local: &LocalNode) -> (i64, i64) {
    let beats_ms = local.config.int("broker.heartbeat.interval.ms").saturating_mul(2);
    (local.clock.mono_ms(), local.config.int("broker.session.timeout.ms").max(beats_ms).max(100))
}

impl Cluster {
    /// A controller has answered the sign of life of `sent_ms`.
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
    /// This node follows.
    pub(crate) fn fetched_by(&self, id: i32, now_ms: i64) {
        self.isolation.state.lock().fetched_ms.insert(id, now_ms);
    }

    /// Whether the controllers have taken this node for one that serves, in this life.
    pub(crate) fn was_unfenced(&self) -> bool {
        self.isolation.state.lock().last_unfenced_ms.is_some()
    }
    /// Whether others may lead by now what this node thinks it leads: the controllers have not
    /// heard of it for as long as they wait for anybody.
    pub(crate) fn lease_expired(&self) -> bool {
        self.local.upgrade().is_none_or(|local| {
            let (now_ms, session_ms) = now_and_session_ms(&local);
            let heard_ms = self.isolation.state.lock().last_unfenced_ms;
            heard_ms.is_none_or(|at| now_ms >= at.saturating_add(session_ms))
        })
    }
    /// Whether what this node knows of its cluster may be old: it has lost its controller, or is
    /// the controller and has lost the others.
    pub(crate) fn is_isolated(&self) -> bool {
        self.lost_majority()
            || self.local.upgrade().is_some_and(|local| self.session_expired(&local))
    }
    fn session_expired(&self, local: &LocalNode) -> bool {
        let (now_ms, session_ms) = now_and_session_ms(local);
        self.isolation.state.lock().session_expired(now_ms, session_ms)
    }

    /// Whether this node gives way for a partition that it leads, as far as it knows. Not to be
    /// called under the image's lock.
    pub(crate) fn is_self_fenced(&self, topic: &str, partition: i32) -> bool {
        !self.possible_successors(|local| self.isr_if_leader(local, topic, partition)).is_empty()
    }
    /// The same a session earlier, for who must not tell what is old: at the first moment at which
    /// another replica may lead, unless its process has ended.
    pub(crate) fn may_have_lost_leadership(&self, topic: &str, partition: i32) -> bool {
        let Some(local) = self.local.upgrade().filter(|_| self.lease_expired()) else {
            return false;
        };
        let in_sync = self.isr_if_leader(&local, topic, partition);
        let (probed, state) =
            (self.isolation.controller_lost.load(Ordering::Acquire), self.isolation.state.lock());
        in_sync.iter().any(|id| *id != self.node_id && !(probed && state.dead.contains(id)))
    }
    /// The replicas in sync of a partition that this node leads; of another, none.
    fn isr_if_leader(&self, local: &LocalNode, topic: &str, partition: i32) -> Vec<i32> {
        let image = local.metadata.image();
        let number = usize::try_from(partition).ok();
        let state = image.topic(topic).zip(number).and_then(|(t, p)| t.partitions.get(p));
        state.filter(|s| s.leader == self.node_id).map(|s| s.isr.to_vec()).unwrap_or_default()
    }
    /// The nodes for which it gives way, of the partitions that it leads.
    pub(crate) fn unreachable_followers(&self) -> Vec<i32> {
        self.possible_successors(|local| self.in_sync_followers(local))
    }
    /// Those of some nodes that may have gone on without this one.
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
    /// The other nodes that are in sync with a partition that this one leads.
    fn in_sync_followers(&self, local: &LocalNode) -> Vec<i32> {
        let image = local.metadata.image();
        let led =
            image.topics().flat_map(|t| t.partitions.iter()).filter(|p| p.leader == self.node_id);
        let all: BTreeSet<i32> = led.flat_map(|p| p.isr.iter().copied()).collect();
        all.into_iter().filter(|id| *id != self.node_id).collect()
    }

    /// Those of these nodes whose processes have ended.
    async fn probe_dead(self: &Arc<Self>, nodes: BTreeSet<i32>) -> BTreeSet<i32> {
        let mut probes = tokio::task::JoinSet::new();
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

/// Looks for the others while the controller is missed, until the cluster is closed.
pub(super) async fn watch(cluster: Weak<Cluster>) {
    let mut logged = false;
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let Some(cluster) = cluster.upgrade() else { return };
        let Some(local) = cluster.local.upgrade() else { return };
        let controller_lost = cluster.session_expired(&local);
        if controller_lost {
            let mut others: BTreeSet<i32> =
                local.metadata.image().nodes().filter(|b| !b.fenced).map(|b| b.id).collect();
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
                "node {} hears neither of a controller nor of the nodes {successors:?}: until it does, \
                 it takes no records for partitions that they may lead by now",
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
    fn a_rival_is_who_has_stopped_following_and_may_be_alive_while_no_controller_answers() {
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
