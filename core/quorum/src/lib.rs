//! The Raft metadata quorum, the counterpart of KRaft (KIP-595). A metadata batch is committed once
//! a majority of the voters has synced it. All other nodes replicate the log as learners.
//!
//! This crate implements storage and messages: the Raft log `__cluster_quorum-0`, the state file,
//! appends to `__cluster_metadata-0`, and snapshots. openraft implements elections, replication and
//! membership. The caller provides the state machine ([`ReplicatedState`]) and authenticated
//! connections ([`Peers`]).
//!
//! openraft doubles the broker's dependencies, so it is behind the `cluster` feature. Without it,
//! [`Quorum`] cannot be opened.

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

/// Proposes metadata changes.
pub trait Propose: Send + Sync {
    /// Returns once the batch is committed and applied locally. Dropping the future does not cancel
    /// it.
    fn propose(&self, batch: MetadataBatch) -> BoxFuture<'_, Result<CommittedBatch, QuorumError>>;
}

/// A failed quorum operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QuorumError {
    /// Nothing was written: this node is not the leader of the requested term. Names the leader if
    /// known.
    NotLeader(Option<Member>),
    /// Leadership was lost before the commit, so the outcome is unknown. Names the next leader if
    /// known.
    Unknown(Option<Member>),
    /// The request is invalid.
    Invalid(String),
    /// This member has failed or is closed. The outcome is unknown.
    Stopped(String),
}
impl fmt::Display for QuorumError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotLeader(Some(leader)) => {
                write!(f, "this node is not the controller; {leader} is")
            }
            Self::NotLeader(None) => f.write_str(
                "the metadata quorum has no known leader; a majority of the voters must be up",
            ),
            Self::Unknown(_) => f.write_str(
                "the controller changed before the commit; check whether the change was \
                 applied before you retry",
            ),
            Self::Invalid(why) => f.write_str(why),
            Self::Stopped(why) => {
                write!(f, "the metadata quorum has stopped on this node: {why}")
            }
        }
    }
}
impl std::error::Error for QuorumError {}
