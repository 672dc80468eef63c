//! The metadata quorum of a cluster. Its voters keep one log of metadata commands of which a
//! majority has synced each one before anybody hears of it; every other node is a learner and gets
//! the same log.
//!
//! Owns the quorum's log `__cluster_quorum-0`, the voter's state file, what the committed batches
//! add to `__cluster_metadata-0`, its snapshots, and the messages between voters. Elections,
//! replication and membership are openraft's. Does not own what a command means ([`Image`]),
//! connections ([`Peers`]), nor who is allowed to speak.
//!
//! openraft brings as many crates as all the rest of a broker. So the voter is there with the
//! feature `cluster` alone; without it nothing else changes, and [`Quorum`] cannot be opened.

#[cfg(not(feature = "cluster"))]
mod absent;
mod batch;
mod blocking;
mod damage;
mod image;
mod members;
mod options;
mod peers;
mod status;
#[cfg(feature = "cluster")]
mod voter;

#[cfg(not(feature = "cluster"))]
pub use absent::Quorum;
pub use batch::{CommittedBatch, MetadataBatch};
pub use blocking::Blocking;
pub use damage::{QuorumDamage, under_repair};
pub use image::{Checkpoint, ReplicatedState};
pub use members::{Address, Member};
pub use options::{QuorumOptions, QuorumTiming, is_initialized};
pub use peers::Peers;
pub use status::QuorumStatus;
#[cfg(feature = "cluster")]
pub use voter::{Quorum, VERSION};

use futures_core::future::BoxFuture;
use std::fmt;

/// The log's topic. No client sees it.
pub const QUORUM_TOPIC: &str = "__cluster_quorum";

/// The one way to change metadata: propose, then committed.
pub trait Propose: Send + Sync {
    /// Returns when the batch is committed and in the [`Image`] here. Who stops waiting takes
    /// nothing back.
    fn propose(&self, batch: MetadataBatch) -> BoxFuture<'_, Result<CommittedBatch, QuorumError>>;
}

/// Why something was not done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QuorumError {
    /// Nothing was done: another voter leads, if one is known; or the term that was asked for is
    /// over.
    NotLeader(Option<Member>),
    /// The lead was lost on the way. The next leader, if one is known, decides whether it counts.
    Unknown(Option<Member>),
    /// It cannot be done, for this reason.
    Invalid(String),
    /// This voter has failed or is closed. What was asked may have been done.
    Stopped(String),
}
impl fmt::Display for QuorumError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotLeader(Some(leader)) => {
                write!(f, "{leader} leads the cluster's metadata, and this node does not")
            }
            Self::NotLeader(None) => f.write_str(
                "no leader of the cluster's metadata is known to this node; a majority of the \
                 voters must be up",
            ),
            Self::Unknown(_) => f.write_str(
                "the lead changed before this was committed; look whether it was done before \
                 asking again",
            ),
            Self::Invalid(why) => f.write_str(why),
            Self::Stopped(why) => {
                write!(f, "this node's part in the cluster's metadata has stopped: {why}")
            }
        }
    }
}
impl std::error::Error for QuorumError {}
