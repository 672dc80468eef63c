//! Membership changes, one at a time, and leadership transfer.
//!
//! The leader itself checks that a new voter has caught up. openraft's `add_learner(blocking)` does
//! not wait for a node that lags by less than `replication_lag_threshold`, which can be the whole
//! log.

use super::apply::Applier;
use super::codec::check_member;
use super::raft_log::RaftLog;
use super::types::{Metrics, Types, to_quorum_error};
use crate::QuorumError;
use crate::members::Member;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, Fatal, ForwardReason, RaftError};
use openraft::raft::TransferLeaderRequest;
use openraft::{ChangeMembers, Instant, Raft};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::env::Clock;
use wellhead_base::limits::QUORUM_MEMBERS_MAX;

type Change = ChangeMembers<u64, Member>;

pub(crate) struct Leadership {
    pub raft: Raft<Types, Applier>,
    /// A voter that was silent for this long is not a transfer target.
    pub contact_timeout: Duration,
    pub heartbeat_interval: Duration,
    /// A leader whose sync takes this long transfers the leadership.
    pub sync_timeout: Duration,
    /// Changes have several steps, and no other one may come between them.
    pub change_lock: tokio::sync::Mutex<()>,
}

fn membership_committed(m: &Metrics) -> bool {
    m.membership_config.log_id() == m.committed_membership_config.log_id()
}

impl Leadership {
    /// Waits until `f` finds what it looks for.
    async fn until<T>(&self, mut f: impl FnMut(&Metrics) -> Option<T>) -> Result<T, QuorumError> {
        let mut metrics = self.raft.metrics();
        loop {
            // Read and mark as seen atomically, so that no change is missed.
            let found = {
                let m = metrics.borrow_and_update();
                m.running_state
                    .as_ref()
                    .map_err(|e| QuorumError::Stopped(e.to_string()))
                    .map(|()| f(&m))?
            };
            match found {
                Some(found) => return Ok(found),
                None => metrics
                    .changed()
                    .await
                    .map_err(|_| QuorumError::Stopped("the voter has stopped".into()))?,
            }
        }
    }

    /// Waits until this leader's membership is committed. Fails on a follower.
    async fn membership_committed(&self) -> Result<Metrics, QuorumError> {
        let m = self
            .until(|m| (membership_committed(m) || !m.state.is_leader()).then(|| m.clone()))
            .await?;
        // One that has removed itself leads on for a moment, and must change nothing any more.
        if m.state.is_leader() && m.membership_config.membership().get_node(&m.id).is_some() {
            return Ok(m);
        }
        let leader =
            m.current_leader.and_then(|id| m.membership_config.membership().get_node(&id).cloned());
        Err(QuorumError::NotLeader(leader))
    }

    async fn write(&self, change: Change, retain: bool) -> Result<(), QuorumError> {
        let deadline = tokio::time::Instant::now() + 2 * self.contact_timeout;
        loop {
            let refusal = match self.raft.change_membership(change.clone(), retain).await {
                Ok(_) => return Ok(()),
                Err(RaftError::APIError(refusal)) => refusal,
                Err(e) => return Err(to_quorum_error(e)),
            };

            match refusal {
                // An earlier leader's change is not committed yet.
                ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(_)) => {
                    self.membership_committed().await?;
                }
                // A change of one voter has no joint step. It is safe only once the leader has
                // committed an entry of its own term.
                ClientWriteError::ChangeMembershipError(
                    ChangeMembershipError::UncommittedLeaderLog(e),
                ) => {
                    let is_committed = |m: &Metrics| m.local_committed >= Some(e.leader_log_id);
                    self.until(|m| (is_committed(m) || !m.state.is_leader()).then_some(())).await?;
                }
                // The lease is usually renewed soon.
                ClientWriteError::ForwardToLeader(f)
                    if f.reason == ForwardReason::LeaseExpired
                        && tokio::time::Instant::now() < deadline =>
                {
                    tokio::time::sleep(self.heartbeat_interval).await;
                }
                _ => return Err(to_quorum_error(RaftError::APIError(refusal))),
            }
        }
    }

    /// See [`crate::Quorum::add`].
    pub async fn add(&self, member: Member) -> Result<(), QuorumError> {
        check_member(&member).map_err(QuorumError::Invalid)?;
        let _one = self.change_lock.lock().await;
        let now = self.membership_committed().await?;
        let (members, number) = (now.membership_config.membership(), member.number());
        let known = members.get_node(&number);
        if known == Some(&member) {
            return Ok(());
        }
        if known.is_none() && members.nodes().count() >= QUORUM_MEMBERS_MAX {
            return Err(QuorumError::Invalid(format!(
                "cannot add {member}: a cluster has at most {QUORUM_MEMBERS_MAX} nodes"
            )));
        }
        let same_node = |id: &u64| {
            *id != number && members.get_node(id).is_some_and(|m| m.node_id == member.node_id)
        };
        let replaced: BTreeSet<u64> = members.non_write_voter_ids().filter(same_node).collect();
        let mut changes = vec![Change::SetNodes(BTreeMap::from([(number, member)]))];
        if !replaced.is_empty() {
            changes.push(Change::RemoveNodes(replaced));
        }
        self.write(Change::Batch(changes), true).await
    }

    /// See [`crate::Quorum::set_voters`].
    pub async fn change(&self, new: &[Member]) -> Result<(), QuorumError> {
        let _one = self.change_lock.lock().await;
        let now = self.membership_committed().await?;
        let members = now.membership_config.membership();
        if new.is_empty() {
            return Err(QuorumError::Invalid("a cluster needs a voter".into()));
        }
        if let Some(unknown) = new.iter().find(|m| members.get_node(&m.number()).is_none()) {
            return Err(QuorumError::Invalid(format!(
                "{unknown} is not in this cluster yet, and cannot vote"
            )));
        }
        let voters: BTreeSet<u64> = new.iter().map(Member::number).collect();
        if *members.get_joint_config() != std::slice::from_ref(&voters) {
            // A voter that has not caught up would delay commits.
            let old: BTreeSet<u64> = members.voter_ids().collect();
            let caught_up = |m: &Metrics, id: &u64| {
                m.replication.as_ref().is_some_and(|r| {
                    r.get(id).is_some_and(|l| l.map(|l| l.index) >= now.last_log_index)
                })
            };
            self.until(|m| {
                (!m.state.is_leader() || voters.difference(&old).all(|id| caught_up(m, id)))
                    .then_some(())
            })
            .await?;
            self.write(Change::ReplaceAllVoters(voters.clone()), true).await?;
        }
        // The old directories of nodes that vote with a new one.
        let now = self.membership_committed().await?;
        let members = now.membership_config.membership();
        let votes = |old: &Member| new.iter().any(|m| m.node_id == old.node_id);
        let replaced: BTreeSet<u64> = members
            .non_write_voter_ids()
            .filter(|l| members.get_node(l).is_some_and(votes))
            .collect();
        if !replaced.is_empty() {
            self.write(Change::RemoveNodes(replaced), true).await?;
        }
        Ok(())
    }

    /// See [`crate::Quorum::remove`].
    pub async fn remove(&self, number: u64) -> Result<(), QuorumError> {
        let _one = self.change_lock.lock().await;
        let now = self.membership_committed().await?;
        let members = now.membership_config.membership();
        if members.get_node(&number).is_none() {
            return Ok(());
        }
        if members.voter_ids().all(|v| v != number) {
            if number == now.id {
                // A non-voting leader transfers the leadership, and its successor removes it.
                self.transfer_leadership().await?;
                return Err(QuorumError::NotLeader(None));
            }
            return self.write(Change::RemoveNodes(BTreeSet::from([number])), true).await;
        }
        if members.voter_ids().all(|v| v == number) {
            return Err(QuorumError::Invalid(
                "the only voter cannot leave: promote another node first".into(),
            ));
        }
        // At once, so that a leader that removes itself leads until that is committed.
        self.write(Change::RemoveVoters(BTreeSet::from([number])), false).await?;
        if number == now.id {
            self.until(|m| (!m.state.is_leader()).then_some(())).await?;
        }
        Ok(())
    }

    /// See [`crate::Quorum::transfer_leadership`].
    pub async fn transfer_leadership(&self) -> Result<(), QuorumError> {
        let m = self.raft.metrics().borrow_watched().clone();
        let heard = |id: &u64| {
            m.heartbeat
                .as_ref()
                .and_then(|h| *h.get(id)?)
                .is_some_and(|at| at.elapsed() < self.contact_timeout)
        };
        let voters: BTreeSet<u64> = m
            .membership_config
            .membership()
            .voter_ids()
            .filter(|v| *v != m.id && heard(v))
            .collect();
        let others = m.replication.iter().flatten().filter(|(id, _)| voters.contains(id));
        match others.max_by_key(|(_, matched)| matched.map(|l| l.index)) {
            Some((best, _)) => self
                .raft
                .trigger()
                .transfer_leader(*best)
                .await
                .map_err(|e: Fatal<Types>| QuorumError::Stopped(e.to_string())),
            None => Ok(()),
        }
    }

    /// See [`crate::Quorum::on_leader_exit`].
    pub async fn on_leader_exit(&self, leader: u64) -> Result<(), QuorumError> {
        let follows = || {
            let metrics = self.raft.metrics();
            let m = metrics.borrow_watched();
            let mut others = m.membership_config.membership().voter_ids().filter(|v| *v != leader);
            let turn = others.position(|v| v == m.id)?;
            (m.current_leader == Some(leader)).then_some((turn as u32, m.vote, m.id))
        };
        // Voters campaign in turn, to avoid a split vote.
        let Some((turn, ..)) = follows() else { return Ok(()) };
        tokio::time::sleep(turn * self.contact_timeout / 3).await;
        let Some((_, vote, me)) = follows() else { return Ok(()) };
        // Act as if the leader had transferred to this voter, so the others do not wait for its
        // lease.
        let named = TransferLeaderRequest::new(vote, me, None);
        self.raft
            .handle_transfer_leader(named)
            .await
            .map(drop)
            .map_err(|e| QuorumError::Stopped(e.to_string()))
    }

    /// Runs as long as the voter does.
    pub async fn run(self: Arc<Self>, entries: RaftLog, clock: Arc<dyn Clock>) {
        let timeout_ms = self.sync_timeout.as_millis() as i64;
        let mut transferred_at = i64::MIN / 2;
        loop {
            tokio::time::sleep(self.contact_timeout / 2).await;
            if !self.raft.is_leader() {
                continue;
            }

            // Heartbeats need no disk, so a stalled leader would never be replaced. Transfers are
            // rate-limited in case all disks are slow.
            let now = clock.mono_ms();
            let stuck = entries.oldest_unflushed_ms().is_some_and(|since| now - since > timeout_ms)
                && now - transferred_at > 4 * timeout_ms;
            if stuck {
                transferred_at = now;
                tracing::warn!(
                    "the disk has not synced for {timeout_ms} ms: this node transfers the \
                     leadership of the metadata quorum"
                );
            }

            let (votes, joint) = {
                let metrics = self.raft.metrics();
                let m = metrics.borrow_watched();
                let members = m.committed_membership_config.membership();
                (
                    members.voter_ids().any(|v| v == m.id),
                    membership_committed(&m) && members.get_joint_config().len() > 1,
                )
            };

            let done = if stuck || !votes {
                self.transfer_leadership().await
            } else if joint && let Ok(_one) = self.change_lock.try_lock() {
                // The leader that began this change of voters is gone.
                self.write(Change::AddVoterIds(BTreeSet::new()), true).await
            } else {
                Ok(())
            };
            match done {
                Err(QuorumError::Stopped(_)) => return,
                Err(e) => tracing::debug!("quorum leader maintenance failed: {e}"),
                Ok(()) => {}
            }
        }
    }
}
