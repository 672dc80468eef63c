//! The election gate: Raft assumes that a disk never loses what it synced, and a member that has
//! just started cannot know that. Until it has caught up with a leader, it compares candidates
//! (itself included) with its peers' logs as well as with its own, like a recovering replica in
//! Viewstamped Replication.
//!
//! A member that knows of a loss needs an answer from every other voter. Any other member waits
//! for the missing answers for a grace period only, because a restored backup looks exactly like a
//! restart, and a majority must be able to start without the rest.
//!
//! Pure: `monitor` collects the answers and supplies the time since the start.

use super::message::PeerStatus;
use super::types::{LogId, StoredMembership, Vote};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Uncommitted entries of a peer count for this many grace periods: it may be unable to win.
const LONGEST_LOG_GRACES: u32 = 4;

#[derive(Default)]
pub(crate) struct ElectionGate {
    me: u64,
    grace: Duration,
    /// This member is known to have lost entries or votes.
    pub repairing: bool,
    /// The newest membership that this member or a peer knows.
    pub members: StoredMembership,
    /// Each peer's latest answer, and when it came.
    responses: BTreeMap<u64, (Duration, PeerStatus)>,
    /// The peers for which a probe has ended, with or without an answer.
    probed: BTreeSet<u64>,
    /// The last leader that sent entries, and its commit index.
    leader_commit: Option<(u64, LogId)>,
}

/// Why a candidate gets no vote yet.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Blocked {
    MembersUnknown,
    NoResponseFrom(u64),
    Behind(u64),
}

impl ElectionGate {
    pub fn new(me: u64, grace: Duration, repairing: bool) -> Self {
        Self { me, grace, repairing, ..Self::default() }
    }

    pub fn learn_members(&mut self, members: &StoredMembership) {
        if members.log_id() > self.members.log_id() {
            self.members = members.clone();
        }
    }

    pub fn on_probe(&mut self, peer: u64, answer: Option<PeerStatus>, now: Duration) {
        self.probed.insert(peer);
        if let Some(position) = answer {
            self.learn_members(&position.members);
            // That leader has lost its log since.
            self.leader_commit.take_if(|(id, commit)| *id == peer && position.last < Some(*commit));
            self.responses.insert(peer, (now, position));
        }
    }

    pub fn on_append(&mut self, leader: u64, commit: Option<LogId>) {
        self.leader_commit = self
            .leader_commit
            .into_iter()
            .chain(commit.map(|c| (leader, c)))
            .max_by_key(|(_, commit)| *commit);
    }

    /// Whether [`Self::is_deposed`] knows enough for this member to accept entries.
    pub fn may_follow(&self, now: Duration) -> bool {
        let blind = self.repairing && self.members.log_id().is_none();
        now >= self.grace / 3 || !blind && self.other_voters().all(|id| self.probed.contains(&id))
    }

    /// Whether a peer knows a later leader, for which this member may have voted and forgotten it.
    pub fn is_deposed(&self, leader: &Vote) -> bool {
        let term = leader.leader_id.term;
        self.responses.values().any(|(_, p)| {
            p.vote.committed && p.vote.leader_id.term > term
                || p.last.is_some_and(|last| last.leader_id.term > term)
        })
    }

    /// Whether a vote for this candidate could be the second one in its term.
    pub fn may_have_voted(&self, candidate: &Vote) -> bool {
        let asked = &candidate.leader_id;
        self.responses.values().any(|(_, PeerStatus { vote, .. })| {
            (self.repairing || vote.committed)
                && vote.leader_id.term >= asked.term
                && vote.leader_id.voted_for != asked.voted_for
        })
    }

    /// Whether a candidate whose log ends at `last` may be elected.
    pub fn admits(&self, last: Option<LogId>, now: Duration) -> Result<(), Blocked> {
        if self.members.log_id().is_none() {
            return Err(Blocked::MembersUnknown);
        }
        let voters: Vec<u64> = self.other_voters().collect();
        if let Some((peer, _)) = self.commits().find(|(_, commit)| Some(*commit) > last) {
            return Err(Blocked::Behind(peer));
        }
        for (peer, (at, position)) in self.responses.iter().filter(|(id, _)| voters.contains(id)) {
            let recent = now < *at + self.grace && now < self.grace * LONGEST_LOG_GRACES;
            if position.last > last && (self.repairing || recent) {
                return Err(Blocked::Behind(*peer));
            }
        }
        // A sole voter has only the learners to compare with.
        let needed = if voters.is_empty() {
            self.members.membership().non_write_voter_ids().collect()
        } else {
            voters
        };
        match needed.into_iter().find(|id| !self.responses.contains_key(id)) {
            Some(peer) if self.repairing || now < self.grace => Err(Blocked::NoResponseFrom(peer)),
            _ => Ok(()),
        }
    }

    /// Whether this member has all that the current leader has committed. The gate then ends.
    pub fn caught_up(&self, mine: &PeerStatus) -> bool {
        mine.committed.is_some_and(|committed| {
            committed.leader_id.term == mine.vote.leader_id.term
                && (mine.leads || self.leader_commit.is_some_and(|(_, c)| c <= committed))
        })
    }

    fn other_voters(&self) -> impl Iterator<Item = u64> {
        self.members.membership().voter_ids().filter(|id| *id != self.me)
    }

    fn commits(&self) -> impl Iterator<Item = (u64, LogId)> {
        let answered = self.responses.iter().filter_map(|(id, (_, p))| Some((*id, p.committed?)));
        answered.chain(self.leader_commit)
    }
}
