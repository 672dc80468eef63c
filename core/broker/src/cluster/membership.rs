//! Whether a node is a member of a cluster, and whom a change of the metadata concerns either way:
//! its partitions, its groups, and the cluster once there is one. Every node has it from its start,
//! since one that is alone may become a member, and a quorum replays before its cluster is there.

use super::Cluster;
use crate::local::LocalNode;
use crate::metadata::AppliedRecords;
use crate::shards::Shards;
use parking_lot::Mutex;
use std::sync::{Arc, OnceLock};
use wellhead_base::TopicId;

/// See the module.
pub(crate) struct Membership {
    pub local: Arc<LocalNode>,
    pub shards: Arc<Shards>,
    /// Deleted topics whose files stay until this node's image is current (`voter`).
    pub(super) deferred_deletions: Mutex<Vec<(Arc<str>, TopicId, usize)>>,
    cluster: OnceLock<Arc<Cluster>>,
}

impl Membership {
    pub fn new(local: Arc<LocalNode>) -> Membership {
        let shards = Arc::new(Shards::new(Arc::downgrade(&local)));
        Membership { local, shards, deferred_deletions: Mutex::default(), cluster: OnceLock::new() }
    }

    /// Whether the node is a member of a cluster, also while it does not know more of it yet.
    pub fn is_member(&self) -> bool {
        self.local.dirs.is_member() || self.cluster().is_some()
    }
    /// A member that has not opened its part of the quorum yet, or is fetching lost metadata
    /// again. It knows neither the topics nor the ACLs.
    pub fn starting(&self) -> bool {
        self.local.dirs.is_member() && self.cluster().is_none_or(|c| c.quorum.repairing())
    }
    pub(super) fn set_cluster(&self, cluster: Arc<Cluster>) {
        self.local.expect_roles();
        let _ = self.cluster.set(cluster);
    }

    /// The cluster that this node is a member of; None while it is alone.
    pub fn cluster(&self) -> Option<&Arc<Cluster>> {
        self.cluster.get()
    }

    /// Takes on new settings, and forgets the groups' offsets of deleted topics.
    pub fn settings_changed(&self, applied: &AppliedRecords) {
        self.local.reconfigure(&applied.records);
        if !applied.removed.is_empty() {
            let names: Vec<String> =
                applied.removed.iter().map(|(n, _, _)| n.to_string()).collect();
            self.shards.topics_deleted(&names);
        }
    }
}
