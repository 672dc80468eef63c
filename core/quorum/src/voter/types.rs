//! The openraft type configuration and error conversion. Randomness comes from the caller's seed
//! ([`Seeded`]), so simulations are deterministic.

use super::runtime::Tokio;
use crate::QuorumError;
use crate::batch::{CommittedBatch, MetadataBatch};
use crate::members::Member;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::type_config::alias::{
    CommittedLeaderIdOf, EntryOf, LogIdOf, SnapshotMetaOf, StoredMembershipOf, VoteOf,
    WatchReceiverOf,
};
use openraft_rt::deterministic_rng::DeterministicRng;
use std::cmp::Ordering;

/// Tokio's tasks and timers, and random numbers from a seed.
pub(crate) type Seeded = DeterministicRng<Tokio>;

openraft::declare_raft_types!(
    /// openraft with our types: one leader in a term, so that a term is a leader epoch.
    pub Types:
        D = MetadataBatch,
        R = CommittedBatch,
        NodeId = u64,
        Node = Member,
        Term = u64,
        LeaderId = openraft::impls::leader_id_std::LeaderId<u64, u64>,
        AsyncRuntime = Seeded,
);

pub(crate) type LogId = LogIdOf<Types>;
pub(crate) type Vote = VoteOf<Types>;
pub(crate) type Entry = EntryOf<Types>;
pub(crate) type Membership = openraft::Membership<u64, Member>;
pub(crate) type StoredMembership = StoredMembershipOf<Types>;
pub(crate) type SnapshotMeta = SnapshotMetaOf<Types>;
/// openraft's metrics.
pub(crate) type Metrics = openraft::RaftMetrics<Types>;
pub(crate) type MetricsReceiver = WatchReceiverOf<Types, Metrics>;

pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderIdOf::<Types>::new(term), index)
}

/// Whether one log can have both entries.
pub(crate) fn fit_one_log(a: &LogId, b: &LogId) -> bool {
    match a.index.cmp(&b.index) {
        Ordering::Less => a.leader_id <= b.leader_id,
        Ordering::Equal => a.leader_id == b.leader_id,
        Ordering::Greater => a.leader_id >= b.leader_id,
    }
}

/// Converts the error of a failed proposal.
pub(crate) fn to_quorum_error(e: RaftError<Types, ClientWriteError<Types>>) -> QuorumError {
    match e {
        RaftError::Fatal(e) => QuorumError::Stopped(e.to_string()),
        RaftError::APIError(ClientWriteError::ForwardToLeader(f)) => {
            QuorumError::NotLeader(f.leader_node)
        }
        RaftError::APIError(ClientWriteError::LogEntryDiscarded(f)) => {
            QuorumError::Unknown(f.leader_node)
        }
        RaftError::APIError(e) => QuorumError::Invalid(e.to_string()),
    }
}
