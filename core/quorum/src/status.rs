//! The quorum's status, as seen by one member.

use crate::members::Member;
use std::collections::BTreeMap;

/// A member's view of the quorum, which may be stale.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuorumStatus {
    /// Kafka's controller epoch.
    pub term: u64,
    pub leader: Option<Member>,
    /// This node believes that it leads. Use [`crate::Quorum::leader_term`] for decisions.
    pub is_leader: bool,
    pub voters: Vec<Member>,
    /// Voters whose promotion is incomplete. The previous majority is still required.
    pub pending_voters: Vec<Member>,
    /// The other nodes of the cluster: they get the log and do not vote.
    pub learners: Vec<Member>,
    /// The members are being changed: this is not committed yet, or both old and new voters are
    /// needed.
    pub changing: bool,
    /// Index of the last entry in the log here.
    pub last: Option<u64>,
    /// Index of the last entry that is committed and applied here.
    pub applied: Option<u64>,
    /// For a leader: up to which index each node has the log.
    pub matched: BTreeMap<u64, Option<u64>>,
    /// Why this voter has stopped, if it has.
    pub failed: Option<String>,
}

impl QuorumStatus {
    /// All nodes of the cluster.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.voters.iter().chain(&self.learners)
    }
}
