//! Connects metadata changes to a node's partitions and coordinators. It exists from startup,
//! because a standalone node may become a member, and the quorum replays its log before [`Cluster`]
//! exists.

use super::Cluster;
use crate::coordinator::runtime::Shards;
use crate::local::LocalNode;
use crate::metadata::AppliedRecords;
use parking_lot::Mutex;
use std::sync::{Arc, OnceLock};
use wellhead_base::TopicId;

/// A node's cluster, if it has one, and the consumers of its metadata.
pub(crate) struct Membership {
    pub local: Arc<LocalNode>,
    pub shards: Arc<Shards>,
    /// Deleted topics whose files stay until this node's image is current (`publisher`).
    pub(super) deferred_deletions: Mutex<Vec<(Arc<str>, TopicId, usize)>>,
    cluster: OnceLock<Arc<Cluster>>,
}

impl Membership {
    pub fn new(local: Arc<LocalNode>) -> Membership {
        let shards = Arc::new(Shards::new(Arc::downgrade(&local)));
        Membership { local, shards, deferred_deletions: Mutex::default(), cluster: OnceLock::new() }
    }

    /// Also true while the member is starting.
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

    /// None for a standalone node.
    pub fn cluster(&self) -> Option<&Arc<Cluster>> {
        self.cluster.get()
    }

    /// Applies config changes and topic deletions.
    pub fn settings_changed(&self, applied: &AppliedRecords) {
        self.local.reconfigure(&applied.records);
        if !applied.removed.is_empty() {
            let names: Vec<String> =
                applied.removed.iter().map(|(n, _, _)| n.to_string()).collect();
            self.shards.topics_deleted(&names);
        }
    }
}
