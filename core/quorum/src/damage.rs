//! What can be wrong with the quorum's files, and the marker files that record a repair.

use std::path::Path;
use wellhead_base::env::Disk;

/// The quorum's files must be set aside at the next start.
pub(crate) const RESET_MARKER: &str = "cluster-quorum.reset";
/// This member has lost entries or votes, and has not caught up with a leader since.
pub(crate) const REPAIR_MARKER: &str = "cluster-quorum.repair";

/// The result of a failed [`crate::Quorum::check`], with the reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QuorumDamage {
    /// Only the metadata log is damaged. It is rebuilt from the local quorum log.
    MetadataLog(String),
    /// The state file, the snapshot or the quorum log is damaged. All of them are fetched again.
    Quorum(String),
}

impl std::fmt::Display for QuorumDamage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::MetadataLog(why) => write!(
                f,
                "this node's metadata log is damaged ({why}). At startup the node sets it aside \
                 and rebuilds it from its quorum log"
            ),
            Self::Quorum(why) => write!(
                f,
                "this node's copy of the cluster metadata is damaged ({why}). At startup the node \
                 sets it aside and fetches it again from the other voters"
            ),
        }
    }
}

/// Whether the member in this directory is in the middle of a repair. Blocks on the disk.
pub fn under_repair(disk: &dyn Disk, dir: &Path) -> bool {
    [RESET_MARKER, REPAIR_MARKER].iter().any(|marker| disk.exists(&dir.join(marker)))
}
