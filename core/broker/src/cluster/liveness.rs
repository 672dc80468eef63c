//! Which nodes ended or came back a moment ago, for what clients are told of leaders and addresses.
//!
//! A client whose connection to a leader breaks asks another node at once who leads now, sooner
//! than the controller can have decided it, and goes by the answer for half a second or more. So
//! that answer waits for the decision, if only shortly: others wait behind it on the same
//! connection.
//!
//! A node that starts again knows what was true when it ended: that it leads, that it is in sync,
//! and no newer topic. Who restarts nodes in turn would take that for the sign to stop the next.
//! So its answers wait until it takes part again, unless that lasts: there may be no majority.
//!
//! librdkafka gives up a broker that is missing in an answer, and with it the partitions that the
//! same answer moves to others, until it asks again a second later. When that broker is back, what
//! it was asked before may wait for ever. So who was killed is named for a while on connections
//! that were there before: who comes later would only try to reach it. Not who stopped in order:
//! its partitions had moved before, and a broker that librdkafka keeps is one that it is slow to
//! connect to again.

use super::Cluster;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use wellhead_state::image::MetadataImage;

/// So long an answer waits at most.
const FAILOVER_WAIT_MS: i64 = 200;
/// So long after its start a node waits for news before it tells what it knows.
const STARTUP_WAIT_MS: i64 = 2_000;
/// And so long who has left is named.
const FENCED_LISTED_MS: i64 = 10_000;

/// See the module.
#[derive(Default)]
pub(crate) struct Liveness {
    state: Mutex<State>,
    /// No answer has to wait: the usual case costs no lock.
    settled: AtomicBool,
    changed: Notify,
    /// The newest connection of a client; they are numbered.
    newest_connection: AtomicU64,
}

/// Times are of the clock that never goes back.
#[derive(Default)]
struct State {
    /// Whose connections broke, when, in which life of the broker.
    suspected: BTreeMap<i32, (i64, i64)>,
    /// Who was killed or cut off, since when, and the newest connection of then.
    fenced: BTreeMap<i32, (i64, u64)>,
    /// Who took part, and was not about to stop, when the metadata were last looked at.
    active: BTreeSet<i32>,
    /// When this node started, until it has read that it takes part.
    restarted_ms: Option<i64>,
}

impl State {
    /// Until when answers wait, if they do. `me` is this node and its life.
    fn unsettled_until(
        &mut self,
        image: &MetadataImage,
        me: (i32, i64),
        now_ms: i64,
    ) -> Option<i64> {
        let active = |(id, epoch)| image.node(id).is_some_and(|b| b.active() && b.epoch == epoch);
        let decided_by = |at_ms: i64| at_ms.saturating_add(FAILOVER_WAIT_MS);
        let back_by = |at_ms: i64| at_ms.saturating_add(STARTUP_WAIT_MS);
        self.suspected.retain(|id, (epoch, at)| now_ms < decided_by(*at) && active((*id, *epoch)));
        self.restarted_ms.take_if(|at| now_ms >= back_by(*at) || active(me));
        let decisions = self.suspected.values().map(|(_, at)| decided_by(*at));
        decisions.chain(self.restarted_ms.map(back_by)).max()
    }
    /// Notes who has come and gone since the last look.
    fn update(&mut self, image: &MetadataImage, now_ms: i64, newest: u64) {
        let now_active = image.nodes().filter(|b| b.active()).map(|b| b.id).collect();
        for id in std::mem::replace(&mut self.active, now_active) {
            if image.node(id).is_some_and(|b| b.fenced) {
                self.fenced.insert(id, (now_ms, newest));
            }
        }
        self.fenced.retain(|id, _| image.node(*id).is_some_and(|b| b.fenced));
    }
    /// Whom this connection has to be told of.
    fn fenced(&mut self, now_ms: i64, connection: u64) -> BTreeSet<i32> {
        self.fenced.retain(|_, (at_ms, _)| now_ms < at_ms.saturating_add(FENCED_LISTED_MS));
        self.fenced
            .iter()
            .filter(|(_, (_, newest))| connection <= *newest)
            .map(|(id, _)| *id)
            .collect()
    }
}

impl Liveness {
    /// `returned_ms`: when this node started, if it was a member then.
    pub(super) fn new(restarted_ms: Option<i64>) -> Liveness {
        Liveness {
            state: Mutex::new(State { restarted_ms, ..State::default() }),
            ..Self::default()
        }
    }
    fn update(&self, image: &MetadataImage, now_ms: i64) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        state.update(image, now_ms, self.newest_connection.load(Ordering::Relaxed));
        state
    }
}

impl Cluster {
    fn now(&self) -> Option<i64> {
        self.local.upgrade().map(|n| n.clock.mono_ms())
    }

    /// A connection with this node broke.
    pub(crate) fn suspect(&self, id: i32) {
        let Some(local) = self.local.upgrade() else { return };
        self.disconnected(id, local.clock.mono_ms());
        let Some(epoch) = local.metadata.image().node(id).filter(|b| b.active()).map(|b| b.epoch)
        else {
            return;
        };
        self.liveness.state.lock().suspected.insert(id, (epoch, local.clock.mono_ms()));
        self.liveness.settled.store(false, Ordering::Release);
    }
    /// It is there all the same.
    pub(super) fn clear_suspicion(&self, id: i32) {
        self.liveness.state.lock().suspected.remove(&id);
        self.liveness.changed.notify_waiters();
    }
    /// The metadata may say something new of nodes.
    pub(super) fn brokers_changed(&self, image: &MetadataImage) {
        let Some(now_ms) = self.now() else { return };
        drop(self.liveness.update(image, now_ms));
        self.liveness.changed.notify_waiters();
    }

    /// A client has come.
    pub(crate) fn client_connected(&self, connection: u64) {
        self.liveness.newest_connection.fetch_max(connection, Ordering::Relaxed);
    }
    /// Who left a moment ago and was known to this connection. It looks for itself, since answers
    /// are made of an image before [`Self::registered`] has heard of it.
    pub(crate) fn recently_fenced(&self, image: &MetadataImage, connection: u64) -> BTreeSet<i32> {
        self.now()
            .map(|now_ms| self.liveness.update(image, now_ms).fenced(now_ms, connection))
            .unwrap_or_default()
    }

    /// Whether a node is missed and nobody has decided yet what follows, or this one is not back.
    pub(crate) fn metadata_unsettled(&self) -> bool {
        self.unsettled_for().is_some()
    }
    fn unsettled_for(&self) -> Option<Duration> {
        if self.liveness.settled.load(Ordering::Acquire) {
            return None;
        }
        let local = self.local.upgrade()?;
        let (me, now_ms) = ((self.node_id, self.broker_epoch()), local.clock.mono_ms());
        let image = local.metadata.image();
        let mut state = self.liveness.state.lock();
        let until_ms = state.unsettled_until(&image, me, now_ms);
        self.liveness.settled.store(until_ms.is_none(), Ordering::Release);
        until_ms.map(|ms| Duration::from_millis(ms.abs_diff(now_ms)))
    }
    /// Waits while that is so, but not for nodes that are missed later.
    pub(crate) async fn wait_until_settled(&self) {
        let Some(left) = self.unsettled_for() else { return };
        let until = Instant::now() + left;
        loop {
            let changed = self.liveness.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if !self.metadata_unsettled() || timeout_at(until, changed).await.is_err() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::TopicId;
    use wellhead_state::image::{Broker, ImageSettings, Record};

    fn image(epoch: i64, fenced: bool) -> MetadataImage {
        with(epoch, fenced, false)
    }
    fn with(epoch: i64, fenced: bool, stopping: bool) -> MetadataImage {
        let mut image = MetadataImage::new(ImageSettings {
            cluster_id: "c".into(),
            node_id: 1,
            default_partitions: 1,
            default_replication_factor: 1,
        });
        let broker = Broker {
            id: 2,
            incarnation: TopicId([2; 16]),
            epoch,
            endpoints: Vec::new(),
            features: Vec::new(),
            rack: None,
            fenced,
            stopping,
            directories: Vec::new(),
        };
        image.replay(&Record::Broker(broker)).unwrap();
        image
    }

    #[test]
    fn answers_wait_for_the_decision_on_a_node_that_is_missed_and_no_longer() {
        let missed = || State { suspected: [(2, (7, 1_000))].into(), ..State::default() };
        let (me, end) = ((1, 0), 1_000 + FAILOVER_WAIT_MS);
        assert_eq!(
            State::default().unsettled_until(&image(7, false), me, 1_000),
            None,
            "nobody is missed"
        );
        assert_eq!(missed().unsettled_until(&image(7, false), me, end - 1), Some(end));
        assert_eq!(missed().unsettled_until(&image(7, false), me, end), None, "whatever comes");
        assert_eq!(missed().unsettled_until(&image(7, true), me, 1_001), None, "it was decided");
        assert_eq!(
            missed().unsettled_until(&image(8, false), me, 1_001),
            None,
            "it is there again"
        );
    }

    #[test]
    fn answers_wait_until_this_life_of_the_node_takes_part_and_no_longer() {
        let back = || State { restarted_ms: Some(1_000), ..State::default() };
        let end = 1_000 + STARTUP_WAIT_MS;
        assert_eq!(
            back().unsettled_until(&image(7, false), (2, -1), 1_000),
            Some(end),
            "its former life"
        );
        assert_eq!(
            back().unsettled_until(&image(8, true), (2, 8), end - 1),
            Some(end),
            "it is fenced"
        );
        assert_eq!(
            back().unsettled_until(&image(7, false), (2, -1), end),
            None,
            "there is no majority"
        );
        let mut state = back();
        assert_eq!(state.unsettled_until(&image(8, false), (2, 8), 1_001), None);
        assert_eq!(state.unsettled_until(&image(8, true), (2, 8), 1_002), None, "once is enough");
    }

    #[test]
    fn who_was_killed_is_named_for_a_while() {
        let after = |images: &[MetadataImage], ms: i64| {
            let mut state = State::default();
            images.iter().for_each(|image| state.update(image, 1_000, 5));
            assert_eq!(state.fenced(1_000 + ms, 6), [].into(), "who comes later hears the truth");
            state.fenced(1_000 + ms, 5)
        };
        let (now_active, gone, stopping) =
            (|| image(7, false), || image(7, true), || with(7, false, true));
        assert_eq!(after(&[now_active(), gone(), gone()], FENCED_LISTED_MS - 1), [2].into());
        assert_eq!(after(&[now_active(), gone()], FENCED_LISTED_MS), [].into());
        assert_eq!(after(&[gone(), now_active()], 1), [].into(), "it is back");
        assert_eq!(after(&[now_active(), stopping(), gone(), gone()], 1), [].into(), "in order");
        assert_eq!(after(&[gone()], 1), [].into(), "it has never taken part");
        assert_eq!(
            after(&[stopping(), gone(), now_active(), gone()], 1),
            [2].into(),
            "the next time it was killed"
        );
    }
}
