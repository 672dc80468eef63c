//! What a voter gets from outside, and whether a directory is one's.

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

/// What a voter gets from outside.
pub struct QuorumOptions {
    pub me: Member,
    pub disk: Arc<dyn Disk>,
    pub clock: Arc<dyn Clock>,
    pub blocking: Blocking,
    /// Of the random numbers of this life. Voters with the same one ask for votes at the same time.
    pub seed: u64,
    /// The open data directory, and in it the log `__cluster_metadata-0`.
    pub dir: LogDir,
    pub metadata: Arc<PartitionLog>,
    pub image: Arc<dyn ReplicatedState>,
    pub peers: Arc<dyn Peers>,
    pub times: QuorumTiming,
}

/// When voters act, in milliseconds; and after how many entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuorumTiming {
    /// A leader is heard at least so often, and an answer to it may take as long. Each voter also
    /// wakes five times within it to look at its own clocks, which is most of what an idle one
    /// does.
    pub heartbeat_ms: u64,
    /// A leader that a majority has not answered for the longer time takes no proposals. A voter
    /// asks for votes when it has heard no leader for that time, and then for one between these
    /// two. The shorter one is also what a vote may take, with the syncs on both sides and a
    /// connection that has to be made: half a second on a busy machine. Nobody waits so long where
    /// it is known that the leader has ended ([`crate::Quorum::gone`]).
    pub election_ms_min: u64,
    pub election_ms_max: u64,
    /// How often a follower probes its leader; at most a third of `election_ms_max` is used.
    pub probe_ms: u64,
    /// Entries that are sent may take so long, the other side's sync included; and a leader whose
    /// own disk has owed a sync for so long hands over.
    pub disk_ms: u64,
    /// One piece of a snapshot may take so long.
    pub snapshot_piece_ms: u64,
    /// A snapshot is taken after so many entries, and as many stay in the log for voters that lag.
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
