//! The replicas that do not lead until `tier::catch_up` has compared their log with its archive.
//! Otherwise a log that has gone back in time would assign offsets that the archive already has.

use super::LocalNode;
use crate::partition::Partition;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tokio::sync::Notify;
use wellhead_base::TopicId;
use wellhead_state::image::PartitionRole;

type Key = (TopicId, i32);

/// Its locks are leaves.
#[derive(Default)]
pub(crate) struct HeldLeaders {
    /// Set on a node that has a bucket.
    is_enabled: AtomicBool,
    held: Mutex<BTreeSet<Key>>,
    /// The last leader epoch in which this process has known each log to be complete.
    complete: Mutex<BTreeMap<Key, i32>>,
    pub added: Notify,
    pub emptied: Notify,
}

impl HeldLeaders {
    pub fn enable(&self) {
        self.is_enabled.store(true, Relaxed);
    }

    pub fn all(&self) -> BTreeSet<Key> {
        self.held.lock().clone()
    }

    pub fn contains(&self, key: Key) -> bool {
        self.held.lock().contains(&key)
    }

    pub fn insert(&self, key: Key) {
        self.held.lock().insert(key);
        self.added.notify_one();
    }

    /// `compared_in` is the leader epoch, unless this node is no longer the designated leader.
    pub fn remove(&self, key: Key, compared_in: Option<i32>) {
        self.complete.lock().extend(compared_in.map(|epoch| (key, epoch)));
        self.held.lock().remove(&key);
    }

    pub(super) fn forget(&self, topic: TopicId) {
        self.complete.lock().retain(|(id, _), _| *id != topic);
    }
}

impl LocalNode {
    /// Takes the leader out of a member's role while its replica is held. That begins if it is to
    /// lead after a start or an unclean election, without having been in sync since.
    pub(crate) fn hold_leader(&self, partition: &Partition, role: &mut PartitionRole) {
        let (leaders, me) = (&self.held_leaders, self.node_id());
        if !leaders.is_enabled.load(Relaxed) || role.leader < 0 || !role.isr.contains(&me) {
            return;
        }
        let key @ (topic, index) = (partition.log.topic_id(), partition.log.partition());
        let (has_manifest, unclean_epoch) = {
            let image = self.metadata.image();
            let has_manifest = image.archive(topic).is_some_and(|a| index < a.partitions);
            (has_manifest, image.unclean_epoch(topic, index))
        };

        let is_complete = partition.is_leader_in(role.leader_epoch)
            || leaders.complete.lock().get(&key).is_some_and(|epoch| *epoch >= unclean_epoch);
        if role.leader == me && (leaders.contains(key) || has_manifest && !is_complete) {
            leaders.insert(key);
            role.leader = -1;
        } else {
            leaders.complete.lock().insert(key, role.leader_epoch);
        }
    }
}
