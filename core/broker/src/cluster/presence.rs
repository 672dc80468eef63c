//! Which nodes ended a moment ago, for what clients are told of leaders and addresses.
//!
//! A client whose connection to a leader breaks asks another node at once who leads now, sooner
//! than the controller can have decided it, and goes by the answer for half a second or more. So
//! that answer waits for the decision, if only shortly: others wait behind it on the same
//! connection.
//!
//! librdkafka gives up a broker that is missing in an answer, and with it the partitions that the
//! same answer moves to others, until it asks again a second later. When that broker is back, what
//! it was asked before may wait for ever. So who was killed is named for a while on connections
//! that were there before: who comes later would only try to reach it. Not who stopped in order:
//! its partitions had moved before, and a broker that librdkafka keeps is one that it is slow to
//! connect to again.

use super::Cluster;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use wellhead_state::image::Image;

/// So long an answer waits at most.
const UNSURE_MS: i64 = 200;
/// And so long who has left is named.
const NAMED_MS: i64 = 10_000;

/// See the module.
#[derive(Default)]
pub(crate) struct Presence {
    state: Mutex<State>,
    /// Nobody is missed: the usual case costs no lock.
    calm: AtomicBool,
    news: Notify,
    /// The newest connection of a client; they are numbered.
    newest: AtomicU64,
}

/// Times are of the clock that never goes back.
#[derive(Default)]
struct State {
    /// Whose connections broke, when, in which life of the broker.
    missed: BTreeMap<i32, (i64, i64)>,
    /// Who was killed or cut off, since when, and the newest connection of then.
    left: BTreeMap<i32, (i64, u64)>,
    /// Who is about to stop.
    stopping: BTreeSet<i32>,
}

impl State {
    fn unsure(&mut self, image: &Image, now_ms: i64) -> bool {
        let waits = |id: i32, (epoch, at_ms): (i64, i64)| {
            now_ms < at_ms.saturating_add(UNSURE_MS)
                && image.node(id).is_some_and(|b| b.active() && b.epoch == epoch)
        };
        self.missed.retain(|id, missed| waits(*id, *missed));
        !self.missed.is_empty()
    }
    fn registered(&mut self, image: &Image, id: i32, now_ms: i64, newest: u64) {
        match image.node(id) {
            Some(b) if b.fenced => {
                if !self.stopping.remove(&id) {
                    self.left.entry(id).or_insert((now_ms, newest));
                }
            }
            Some(b) if b.stopping => drop(self.stopping.insert(id)),
            _ => {
                self.left.remove(&id);
                self.stopping.remove(&id);
            }
        }
    }
    /// Whom this connection has to be told of.
    fn left(&mut self, now_ms: i64, connection: u64) -> BTreeSet<i32> {
        self.left.retain(|_, (at_ms, _)| now_ms < at_ms.saturating_add(NAMED_MS));
        self.left
            .iter()
            .filter(|(_, (_, newest))| connection <= *newest)
            .map(|(id, _)| *id)
            .collect()
    }
}

impl Cluster {
    fn now(&self) -> Option<i64> {
        self.local.upgrade().map(|n| n.clock.mono_ms())
    }

    /// A connection with this node broke.
    pub(crate) fn missed(&self, id: i32) {
        let Some(local) = self.local.upgrade() else { return };
        let Some(epoch) = local.metadata.image().node(id).filter(|b| b.active()).map(|b| b.epoch)
        else {
            return;
        };
        self.presence.state.lock().missed.insert(id, (epoch, local.clock.mono_ms()));
        self.presence.calm.store(false, Ordering::Release);
    }
    /// It is there all the same.
    pub(super) fn found(&self, id: i32) {
        self.presence.state.lock().missed.remove(&id);
        self.presence.news.notify_waiters();
    }
    /// The metadata say something new of these nodes.
    pub(super) fn registered(&self, image: &Image, brokers: &BTreeSet<i32>) {
        let Some(now_ms) = self.now() else { return };
        let newest = self.presence.newest.load(Ordering::Relaxed);
        let mut state = self.presence.state.lock();
        brokers.iter().for_each(|id| state.registered(image, *id, now_ms, newest));
        drop(state);
        self.presence.news.notify_waiters();
    }

    /// A client has come.
    pub(crate) fn met(&self, connection: u64) {
        self.presence.newest.fetch_max(connection, Ordering::Relaxed);
    }
    /// Who left a moment ago and was known to this connection.
    pub(crate) fn left_lately(&self, connection: u64) -> BTreeSet<i32> {
        self.now()
            .map(|now_ms| self.presence.state.lock().left(now_ms, connection))
            .unwrap_or_default()
    }

    /// Whether a node is missed and nobody has decided yet what follows.
    pub(crate) fn unsure(&self) -> bool {
        if self.presence.calm.load(Ordering::Acquire) {
            return false;
        }
        let Some(local) = self.local.upgrade() else { return false };
        let image = local.metadata.image();
        let mut state = self.presence.state.lock();
        let unsure = state.unsure(&image, local.clock.mono_ms());
        self.presence.calm.store(!unsure, Ordering::Release);
        unsure
    }
    /// Waits while that is so.
    pub(crate) async fn sure(&self) {
        let until = Instant::now() + Duration::from_millis(UNSURE_MS as u64);
        loop {
            let news = self.presence.news.notified();
            tokio::pin!(news);
            news.as_mut().enable();
            if !self.unsure() || timeout_at(until, news).await.is_err() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::TopicId;
    use wellhead_state::image::{Broker, Record, Settings};

    fn image(epoch: i64, fenced: bool) -> Image {
        with(epoch, fenced, false)
    }
    fn with(epoch: i64, fenced: bool, stopping: bool) -> Image {
        let mut image = Image::new(Settings {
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
        let missed = || State { missed: [(2, (7, 1_000))].into(), ..State::default() };
        assert!(!State::default().unsure(&image(7, false), 1_000), "nobody is missed");
        assert!(missed().unsure(&image(7, false), 1_000 + UNSURE_MS - 1));
        assert!(
            !missed().unsure(&image(7, false), 1_000 + UNSURE_MS),
            "not for longer, whatever comes"
        );
        assert!(!missed().unsure(&image(7, true), 1_001), "it was decided");
        assert!(!missed().unsure(&image(8, false), 1_001), "it is there again");
    }

    #[test]
    fn who_was_killed_is_named_for_a_while() {
        let after = |images: &[Image], ms: i64| {
            let mut state = State::default();
            images.iter().for_each(|image| state.registered(image, 2, 1_000, 5));
            assert_eq!(state.left(1_000 + ms, 6), [].into(), "who comes later hears the truth");
            state.left(1_000 + ms, 5)
        };
        let (there, gone, stopping) =
            (|| image(7, false), || image(7, true), || with(7, false, true));
        assert_eq!(after(&[there(), gone(), gone()], NAMED_MS - 1), [2].into());
        assert_eq!(after(&[there(), gone()], NAMED_MS), [].into());
        assert_eq!(after(&[gone(), there()], 1), [].into(), "it is back");
        assert_eq!(after(&[stopping(), gone()], 1), [].into(), "in order");
        assert_eq!(
            after(&[stopping(), gone(), there(), gone()], 1),
            [2].into(),
            "the next time it was killed"
        );
    }
}
