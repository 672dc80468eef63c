//! A quorum member's dependencies and timeouts.

use crate::blocking::Blocking;
use crate::image::ReplicatedState;
use crate::members::Member;
use crate::peers::Peers;
use std::path::Path;
use std::sync::Arc;
use wellhead_base::env::{Clock, Disk};
use wellhead_log::{LogDir, PartitionLog};

/// The state file of a voter or learner.
pub(crate) const FILE: &str = "cluster-quorum.state";

/// The parameters for opening a quorum member.
pub struct QuorumOptions {
    pub me: Member,
    pub disk: Arc<dyn Disk>,
    pub clock: Arc<dyn Clock>,
    pub blocking: Blocking,
    /// Seeds the election jitter. Voters with equal seeds campaign simultaneously.
    pub seed: u64,
    /// The open data directory, and in it the log `__cluster_metadata-0`.
    pub dir: LogDir,
    pub metadata: Arc<PartitionLog>,
    pub image: Arc<dyn ReplicatedState>,
    pub peers: Arc<dyn Peers>,
    pub times: QuorumTiming,
}

/// Raft timeouts and snapshot thresholds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuorumTiming {
    /// The heartbeat interval and response timeout. Each voter checks its timers five times per
    /// interval, which is most of its idle cost.
    pub heartbeat_ms: u64,
    /// The election timeout range. The maximum is also the leader lease; a follower campaigns after
    /// the lease plus a random timeout. The minimum bounds a vote, including both syncs and a
    /// connect, which can take half a second under load. [`crate::Quorum::on_leader_exit`] skips
    /// the wait.
    pub election_ms_min: u64,
    pub election_ms_max: u64,
    /// How often a follower probes its leader; at most a third of `election_ms_max` is used.
    pub probe_ms: u64,
    /// The AppendEntries timeout, including the follower's sync. A leader whose own sync takes
    /// longer transfers the leadership.
    pub disk_ms: u64,
    /// The timeout for one snapshot chunk.
    pub snapshot_piece_ms: u64,
    /// The number of entries between snapshots, and the number retained for lagging members.
    pub snapshot_entries: u64,
    /// A snapshot is also taken after this many bytes of metadata batches.
    pub snapshot_bytes: u64,
}
impl Default for QuorumTiming {
    fn default() -> Self {
        Self {
            heartbeat_ms: 330,
            election_ms_min: 1_000,
            election_ms_max: 1_500,
            probe_ms: 500,
            disk_ms: 3_000,
            snapshot_piece_ms: 10_000,
            snapshot_entries: 10_000,
            snapshot_bytes: u64::MAX,
        }
    }
}

/// Whether this data directory is a voter's or a learner's. Blocks on the disk.
pub fn is_initialized(disk: &dyn Disk, dir: &Path) -> bool {
    disk.exists(&dir.join(FILE))
}
