//! Tracks brokers that have just failed or restarted, so that metadata responses speed up client
//! failover.
//!
//! - A client that loses its leader asks for metadata before the controller has elected a new one,
//!   and caches the response for 500 ms or more. So the response waits for the election, but only
//!   briefly, since it blocks the connection.
//! - A restarted node's metadata still shows it in the ISR, which would let a rolling restart
//!   proceed too early. So its responses wait until it is unfenced, with a timeout in case there is
//!   no quorum.
//! - librdkafka drops a broker that is missing from a response, along with the partitions that the
//!   same response moves, until its next refresh a second later. Requests queued for that broker
//!   may hang when it returns. So a crashed broker stays listed for a while on existing
//!   connections. After a controlled shutdown it does not: its partitions have already moved, and
//!   librdkafka is slow to reconnect to a broker that it has kept.

use super::Cluster;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use wellhead_base::btree::CollectBTree;
use wellhead_state::image::MetadataImage;

/// How long a response waits for an election.
const FAILOVER_WAIT_MS: i64 = 200;
/// How long after a restart responses wait for this node to be unfenced.
const STARTUP_WAIT_MS: i64 = 2_000;
/// How long a crashed broker stays listed.
const FENCED_LISTED_MS: i64 = 10_000;

/// Recent broker failures, and this node's own restart.
#[derive(Default)]
pub(crate) struct Liveness {
    state: Mutex<State>,
    /// Lock-free fast path: no response has to wait.
    settled: AtomicBool,
    changed: Notify,
    /// The highest client connection id.
    newest_connection: AtomicU64,
}

/// Times are monotonic.
#[derive(Default)]
struct State {
    /// Disconnected brokers, with their broker epoch and the time.
    suspected: BTreeMap<i32, (i64, i64)>,
    /// Crashed or isolated brokers, with the time and the newest connection at that time.
    fenced: BTreeMap<i32, (i64, u64)>,
    /// The active brokers at the last update.
    active: BTreeSet<i32>,
    /// This node's start time, until it is unfenced.
    restarted_ms: Option<i64>,
}

impl State {
    /// `me` is this broker's id and epoch.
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
    /// Records the brokers that were fenced since the last update.
    fn update(&mut self, image: &MetadataImage, now_ms: i64, newest: u64) {
        let now_active = image.nodes().filter(|b| b.active()).map(|b| b.id).collect_btree();
        for id in std::mem::replace(&mut self.active, now_active) {
            if image.node(id).is_some_and(|b| b.fenced) {
                self.fenced.insert(id, (now_ms, newest));
            }
        }
        self.fenced.retain(|id, _| image.node(*id).is_some_and(|b| b.fenced));
    }
    /// The fenced brokers to list on this connection.
    fn fenced(&mut self, now_ms: i64, connection: u64) -> BTreeSet<i32> {
        self.fenced.retain(|_, (at_ms, _)| now_ms < at_ms.saturating_add(FENCED_LISTED_MS));
        self.fenced
            .iter()
            .filter(|(_, (_, newest))| connection <= *newest)
            .map(|(id, _)| *id)
            .collect_btree()
    }
}

impl Liveness {
    /// Takes the start time if the node started as a member.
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

    /// A connection from this broker closed.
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
    /// The broker turned out to be alive.
    pub(super) fn clear_suspicion(&self, id: i32) {
        self.liveness.state.lock().suspected.remove(&id);
        self.liveness.changed.notify_waiters();
    }
    pub(super) fn brokers_changed(&self, image: &MetadataImage) {
        let Some(now_ms) = self.now() else { return };
        drop(self.liveness.update(image, now_ms));
        self.liveness.changed.notify_waiters();
    }

    pub(crate) fn client_connected(&self, connection: u64) {
        self.liveness.newest_connection.fetch_max(connection, Ordering::Relaxed);
    }
    /// Updates first, because a response may use an image before [`Self::brokers_changed`] has seen
    /// it.
    pub(crate) fn recently_fenced(&self, image: &MetadataImage, connection: u64) -> BTreeSet<i32> {
        self.now()
            .map_or_default(|now_ms| self.liveness.update(image, now_ms).fenced(now_ms, connection))
    }

    /// Whether a failover or this node's registration is pending.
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
    /// Later failures do not extend the wait.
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
    use wellhead_state::image::{Broker, GroupDefaults, ImageSettings, Record};

    fn image(epoch: i64, fenced: bool) -> MetadataImage {
        with(epoch, fenced, false)
    }
    fn with(epoch: i64, fenced: bool, stopping: bool) -> MetadataImage {
        let mut image = MetadataImage::new(ImageSettings {
            cluster_id: "c".into(),
            node_id: 1,
            default_partitions: 1,
            default_replication_factor: Some(1),
            is_min_isr_configured: true,
            groups: GroupDefaults::default(),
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
    fn responses_wait_only_until_the_failover() {
        let missed = || State { suspected: [(2, (7, 1_000))].into(), ..State::default() };
        let (me, end) = ((1, 0), 1_000 + FAILOVER_WAIT_MS);
        assert_eq!(
            State::default().unsettled_until(&image(7, false), me, 1_000),
            None,
            "no broker is overdue"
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
    fn responses_wait_only_until_this_broker_is_unfenced() {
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
    fn a_crashed_broker_stays_listed_briefly() {
        let after = |images: &[MetadataImage], ms: i64| {
            let mut state = State::default();
            images.iter().for_each(|image| state.update(image, 1_000, 5));
            assert_eq!(
                state.fenced(1_000 + ms, 6),
                [].into(),
                "a later caller sees the current state"
            );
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
