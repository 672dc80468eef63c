//! The requested moves between log directories: at most one per local replica. They are not
//! stored, so a restart cancels them. `server::replica_mover` runs them.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use tokio::sync::Notify;
use wellhead_base::TopicId;
use wellhead_base::meter::Counter;

/// A move that is queued or running.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReplicaMove {
    /// The directory's id.
    pub destination: TopicId,
    pub copied_bytes: u64,
    pub copied_offset: i64,
}

#[derive(Default)]
pub(crate) struct ReplicaMoves {
    /// By topic id and partition. This lock is a leaf.
    pub pending: Mutex<BTreeMap<(TopicId, i32), ReplicaMove>>,
    pub requested: Notify,
    /// Grows when a replica may have changed its directory.
    pub switches: Counter,
}

impl ReplicaMoves {
    /// Replaces an earlier request. So naming the replica's current directory cancels a move.
    pub fn request(&self, partition: (TopicId, i32), destination: TopicId) {
        let mut pending = self.pending.lock();
        if pending.get(&partition).is_none_or(|earlier| earlier.destination != destination) {
            pending
                .insert(partition, ReplicaMove { destination, copied_bytes: 0, copied_offset: 0 });
        }
        self.requested.notify_one();
    }

    /// The partition's move, if it has this destination.
    pub fn get(&self, partition: (TopicId, i32), destination: TopicId) -> Option<ReplicaMove> {
        self.pending.lock().get(&partition).copied().filter(|m| m.destination == destination)
    }
}
