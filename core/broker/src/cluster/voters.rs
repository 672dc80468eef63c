//! Chooses the voters of the metadata quorum: one below three nodes, then three or
//! `wellhead.voters`. A voter that stays down is replaced by a spare node, which restores fault
//! tolerance. No change reduces the number of live voters.

use super::manual_voters::ManualVoters;
use crate::inter_broker::quorum::MetadataQuorum;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::btree::CollectBTree;
use wellhead_net::task::Task;
use wellhead_quorum::{Member, QuorumError, QuorumStatus};
use wellhead_state::image::MetadataImage;

/// The leader's state for voter changes.
#[derive(Default)]
pub(super) struct VoterManager {
    /// Monotonic times.
    absent_since_ms: BTreeMap<i32, i64>,
    racks: BTreeMap<i32, String>,
    /// The voters that were down for too long at the last call of `reconcile`.
    pub expired: BTreeSet<i32>,
    changing: Option<Task<()>>,
}

/// A new set of voters.
#[derive(Debug, PartialEq, Eq)]
struct VoterChange {
    voters: Vec<Member>,
    /// The absent voter and its replacement.
    replaced: Option<(i32, i32)>,
}

impl VoterManager {
    /// Voters are spread over as many racks as there are.
    pub fn update_racks(&mut self, image: &MetadataImage) {
        self.racks = image.nodes().filter_map(|b| Some((b.id, b.rack.clone()?))).collect_btree();
    }

    /// Starts the next voter change, if one is needed. Called periodically.
    pub fn reconcile(
        &mut self,
        quorum: &Arc<MetadataQuorum>,
        now_ms: i64,
        absence_max_ms: i64,
        configured: usize,
        active: &BTreeSet<i32>,
        manual: Option<ManualVoters>,
    ) {
        let status = quorum.status();
        self.expired = self.expired_voters(&status, now_ms, absence_max_ms, active);
        if self.changing.as_ref().is_some_and(|c| !c.is_finished()) {
            return;
        }
        if let Some(manual) = manual {
            let voters = manual.members(&status, active).filter(|_| !manual.is_reached(&status));
            let leader_stays = status.leader.is_some_and(|l| manual.ids.contains(&l.node_id));
            self.changing = voters
                .map(|voters| Task::spawn(apply_manual(quorum.clone(), voters, leader_stays)));
            return;
        }
        let Some(VoterChange { voters, replaced }) =
            next_change(&status, configured, active, &self.expired, &self.racks)
        else {
            return;
        };
        let quorum = quorum.clone();
        self.changing = Some(Task::spawn(async move {
            match (quorum.change_voters(voters).await, replaced) {
                (Ok(()), Some((old, new))) => tracing::warn!(
                    "voter {old} has been down for {} s: node {new} replaces it in the \
                     metadata quorum",
                    absence_max_ms / 1_000
                ),
                (Ok(()), None) => {}
                (Err(e), _) => tracing::debug!("cannot change the voters yet: {e}"),
            }
        }));
    }

    fn expired_voters(
        &mut self,
        status: &QuorumStatus,
        now_ms: i64,
        absence_max_ms: i64,
        active: &BTreeSet<i32>,
    ) -> BTreeSet<i32> {
        let leader = status.leader.as_ref().map(|l| l.node_id);
        let away: BTreeSet<i32> = status
            .voters
            .iter()
            .map(|v| v.node_id)
            .filter(|v| !active.contains(v) && Some(*v) != leader)
            .collect_btree();
        self.absent_since_ms.retain(|id, _| away.contains(id));
        for id in away {
            self.absent_since_ms.entry(id).or_insert(now_ms);
        }
        self.absent_since_ms
            .iter()
            .filter(|(_, since)| now_ms - **since > absence_max_ms)
            .map(|(id, _)| *id)
            .collect_btree()
    }
}

/// A leader that loses its vote hands over first, and its successor makes the change.
async fn apply_manual(quorum: Arc<MetadataQuorum>, voters: Vec<Member>, leader_stays: bool) {
    let done = if leader_stays {
        quorum.change_voters(voters).await
    } else {
        quorum.transfer_leadership().await
    };
    if let Err(e) = done {
        tracing::debug!("cannot change the voters yet: {e}");
    }
}

/// A voter is first replaced by a spare node, if there is one.
pub(crate) async fn remove_member(
    quorum: &MetadataQuorum,
    member: &Member,
    active: &BTreeSet<i32>,
) -> Result<(), QuorumError> {
    if let Some(voters) = replaced(&quorum.status(), member, active) {
        quorum.change_voters(voters).await?;
    }
    quorum.remove(member).await
}

/// None if `member` is not a voter or there is no spare node.
fn replaced(status: &QuorumStatus, member: &Member, active: &BTreeSet<i32>) -> Option<Vec<Member>> {
    let spare = status.learners.iter().find(|m| active.contains(&m.node_id) && *m != member)?;
    let mut voters = status.voters.clone();
    voters.iter_mut().find(|v| *v == member)?.clone_from(spare);
    Some(voters)
}

/// Always odd: an even number needs a larger majority and tolerates no more failures.
fn voter_count(nodes: usize, configured: usize) -> usize {
    let most = nodes.min(configured).max(1);
    most - (most + 1) % 2
}

fn next_change(
    status: &QuorumStatus,
    configured: usize,
    active: &BTreeSet<i32>,
    expired: &BTreeSet<i32>,
    racks: &BTreeMap<i32, String>,
) -> Option<VoterChange> {
    if !status.is_leader || status.changing {
        return None;
    }

    let wanted = voter_count(status.members().count(), configured);
    let leads = |m: &Member| status.leader.as_ref().is_some_and(|l| l.node_id == m.node_id);
    let up = |m: &Member| active.contains(&m.node_id);
    // How many of the voters are in this member's rack.
    let sharing = |voters: &[Member], m: &Member| {
        voters.iter().filter(|v| racks.get(&v.node_id) == racks.get(&m.node_id)).count()
    };
    let spare = |voters: &[Member]| {
        let free = status.learners.iter().filter(|m| up(m) && !voters.contains(m));
        free.min_by_key(|m| sharing(voters, m)).cloned()
    };
    // The leader stays, then those that are up, then those with a rack of their own.
    let dispensable = |voters: &[Member]| {
        let rank = |m: &Member| (!leads(m), !up(m), sharing(voters, m));
        (0..voters.len()).max_by_key(|i| rank(&voters[*i]))
    };

    let mut voters = status.voters.clone();
    if voters.len() != wanted {
        while voters.len() > wanted {
            voters.remove(dispensable(&voters)?);
        }
        while voters.len() < wanted {
            voters.push(spare(&voters)?);
        }
        return Some(VoterChange { voters, replaced: None });
    }

    let absent = voters.iter().position(|v| expired.contains(&v.node_id));
    let at = absent.or_else(|| dispensable(&voters).filter(|_| voters.iter().all(up)))?;
    let old = voters.remove(at);
    let new = spare(&voters)?;
    if absent.is_none() && sharing(&voters, &new) >= sharing(&voters, &old) {
        return None;
    }

    let replaced = absent.map(|_| (old.node_id, new.node_id));
    voters.insert(at, new);
    Some(VoterChange { voters, replaced })
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::TopicId;

    fn member(node_id: i32) -> Member {
        Member { node_id, directory_id: TopicId([node_id as u8; 16]), addresses: Vec::new() }
    }
    fn status(voters: &[i32], learners: &[i32]) -> QuorumStatus {
        let members = |ids: &[i32]| ids.iter().map(|id| member(*id)).collect::<Vec<_>>();
        QuorumStatus {
            term: 1,
            leader: Some(member(voters[0])),
            is_leader: true,
            voters: members(voters),
            pending_voters: Vec::new(),
            learners: members(learners),
            changing: false,
            last: None,
            applied: None,
            matched: BTreeMap::new(),
            failed: None,
        }
    }
    fn chosen(status: &QuorumStatus, active: &[i32], expired: &[i32]) -> Option<Vec<i32>> {
        chosen_of(3, status, active, expired)
    }
    fn chosen_of(
        configured: usize,
        status: &QuorumStatus,
        active: &[i32],
        expired: &[i32],
    ) -> Option<Vec<i32>> {
        let change = next_change(
            status,
            configured,
            &active.iter().copied().collect(),
            &expired.iter().copied().collect(),
            &BTreeMap::new(),
        )?;
        Some(change.voters.iter().map(|v| v.node_id).collect())
    }

    #[test]
    fn voters_are_spread_over_racks() {
        let racks = (1..).zip(["a", "a", "b", "b", "c"].map(String::from)).collect();
        let chosen = |voters: &[i32], learners: &[i32]| {
            let change =
                next_change(&status(voters, learners), 3, &(1..=5).collect(), &[].into(), &racks)?;
            Some(change.voters.iter().map(|v| v.node_id).collect::<Vec<_>>())
        };
        assert_eq!(chosen(&[1], &[2, 3, 4, 5]), Some(vec![1, 3, 5]));
        assert_eq!(chosen(&[1, 2, 3], &[4, 5]), Some(vec![1, 5, 3]));
        assert_eq!(chosen(&[1, 2, 3, 4, 5], &[]), Some(vec![1, 3, 5]));
        assert_eq!(chosen(&[1, 2, 3], &[4]), None, "two racks allow nothing better");
        assert_eq!(chosen(&[1, 3, 5], &[2, 4]), None);
    }

    #[test]
    fn three_vote_from_the_third_node_on() {
        assert_eq!(chosen(&status(&[1], &[2]), &[1, 2], &[]), None);
        assert_eq!(
            chosen(&status(&[1], &[2, 3]), &[1, 2], &[]),
            None,
            "one of them is not there yet"
        );
        assert_eq!(chosen(&status(&[1], &[2, 3]), &[1, 2, 3], &[]), Some(vec![1, 2, 3]));
        assert_eq!(chosen(&status(&[1, 2], &[]), &[1, 2], &[]), Some(vec![1]), "two remain");
        assert_eq!(
            chosen(&QuorumStatus { changing: true, ..status(&[1], &[2, 3]) }, &[1, 2, 3], &[]),
            None
        );
        assert_eq!(
            chosen(&QuorumStatus { is_leader: false, ..status(&[1], &[2, 3]) }, &[1, 2, 3], &[]),
            None
        );
    }

    #[test]
    fn the_voter_count_follows_the_setting_and_is_odd() {
        let six = status(&[1, 2, 3], &[4, 5, 6]);
        assert_eq!(chosen_of(5, &six, &[1, 2, 3, 4, 5, 6], &[]), Some(vec![1, 2, 3, 4, 5]));
        assert_eq!(chosen_of(6, &six, &[1, 2, 3, 4, 5, 6], &[]), Some(vec![1, 2, 3, 4, 5]));
        assert_eq!(chosen_of(5, &six, &[1, 2, 3, 4], &[]), None, "one of them is not there yet");
        assert_eq!(chosen_of(5, &status(&[1, 2, 3], &[4]), &[1, 2, 3, 4], &[]), None);
        // When one of five is removed or fewer are requested, the available voters stay.
        assert_eq!(chosen_of(5, &status(&[1, 2, 3, 4], &[]), &[1, 3, 4], &[]), Some(vec![1, 3, 4]));
        assert_eq!(
            chosen_of(3, &status(&[5, 1, 2, 3, 4], &[]), &[1, 2, 3, 4, 5], &[]),
            Some(vec![5, 1, 2])
        );
        assert_eq!([1, 2, 3, 4, 5, 9].map(|nodes| voter_count(nodes, 5)), [1, 1, 3, 3, 5, 5]);
    }

    #[test]
    fn a_spare_node_replaces_an_absent_voter() {
        let four = status(&[1, 2, 3], &[4]);
        assert_eq!(chosen(&four, &[1, 2, 4], &[]), None, "it may come back");
        assert_eq!(chosen(&four, &[1, 2, 4], &[3]), Some(vec![1, 2, 4]));
        assert_eq!(chosen(&four, &[1, 2], &[3]), None, "the other one is not there either");
        assert_eq!(chosen(&status(&[1, 2, 3], &[]), &[1, 2], &[3]), None);
        let change =
            next_change(&four, 3, &[1, 2, 4].into(), &[3].into(), &BTreeMap::new()).unwrap();
        assert_eq!(change.replaced, Some((3, 4)));
    }

    #[test]
    fn a_spare_node_replaces_a_removed_voter() {
        let five = status(&[1, 2, 3], &[4, 5]);
        let without = |id: i32, active: &[i32]| {
            let voters = replaced(&five, &member(id), &active.iter().copied().collect())?;
            Some(voters.iter().map(|v| v.node_id).collect::<Vec<_>>())
        };
        assert_eq!(without(2, &[1, 3, 4, 5]), Some(vec![1, 4, 3]));
        assert_eq!(without(2, &[1, 3, 5]), Some(vec![1, 5, 3]));
        assert_eq!((without(2, &[1, 3]), without(4, &[1, 2, 3, 5])), (None, None));
    }

    #[test]
    fn an_absence_counts_from_when_it_began_without_a_break() {
        let (mut voters, four) = (VoterManager::default(), status(&[1, 2, 3], &[4]));
        let mut expired = |now, active: &[i32]| {
            voters.expired_voters(&four, now, 100, &active.iter().copied().collect())
        };
        assert_eq!(expired(0, &[1, 2, 4]), [].into());
        assert_eq!(expired(90, &[1, 2, 3, 4]), [].into());
        assert_eq!(expired(101, &[2, 4]), [].into(), "the leader itself does not count");
        assert_eq!(expired(201, &[2, 4]), [].into());
        assert_eq!(expired(202, &[2, 4]), [3].into());
    }
}
