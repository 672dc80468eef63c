//! Voters that an operator has chosen with AddRaftVoter and RemoveRaftVoter.
//!
//! The choice is committed as controller state, and the controller then moves the quorum to it. So
//! it survives a failover, which removing the leader causes. The automatic choice of
//! [`super::voters`] resumes when this one becomes obsolete.

use super::Membership;
use std::collections::BTreeSet;
use std::time::Duration;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_quorum::{Member, QuorumStatus};
use wellhead_state::image::{Decision, MetadataImage, Record};

/// `wellhead cluster recover` drops the keys under `node/`.
const KEY: &str = "node/voters";

#[derive(Debug, Clone, Copy)]
pub(crate) struct VoterRequest {
    pub id: i32,
    pub directory: TopicId,
    pub add: bool,
}

/// Stored as `CONFIGURED:ID,ID,...`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ManualVoters {
    /// `wellhead.voters` at the time of the choice.
    configured: usize,
    pub ids: BTreeSet<i32>,
}

impl ManualVoters {
    pub fn read(image: &MetadataImage) -> Option<Self> {
        let (configured, ids) = image.controller_state(KEY)?.split_once(':')?;
        let ids = ids.split(',').map(|id| id.parse().ok()).collect::<Option<_>>()?;
        Some(Self { configured: configured.parse().ok()?, ids })
    }

    pub fn record(choice: Option<&Self>) -> Record {
        let text = |choice: &Self| {
            let ids: Vec<_> = choice.ids.iter().map(i32::to_string).collect();
            format!("{}:{}", choice.configured, ids.join(","))
        };
        Record::controller_state(KEY, choice.map(text))
    }

    /// Whether the setting has changed, or a chosen node is leaving or has been down for too long.
    pub fn is_obsolete(
        &self,
        image: &MetadataImage,
        configured: usize,
        expired: &BTreeSet<i32>,
    ) -> bool {
        let is_lost = |id: &i32| {
            image.node(*id).is_none() || image.decommissioning(*id) || expired.contains(id)
        };
        self.configured != configured || self.ids.iter().any(is_lost)
    }

    pub fn is_reached(&self, status: &QuorumStatus) -> bool {
        let voters: BTreeSet<i32> = status.voters.iter().map(|v| v.node_id).collect_btree();
        !status.changing && voters == self.ids
    }

    /// The chosen members, if the new ones and a majority are up.
    pub fn members(&self, status: &QuorumStatus, active: &BTreeSet<i32>) -> Option<Vec<Member>> {
        let ready = || {
            status
                .voters
                .iter()
                .chain(status.learners.iter().filter(|m| active.contains(&m.node_id)))
        };
        let members = self.ids.iter().map(|id| ready().find(|m| m.node_id == *id).cloned());
        members.collect::<Option<_>>().filter(|_| has_majority(&self.ids, active))
    }
}

/// Commits the request, and waits up to `wait` for the quorum to have the new voters.
pub(crate) async fn change(
    membership: &Membership,
    request: VoterRequest,
    wait: Option<Duration>,
) -> Result<()> {
    let local = &membership.local;
    let Some(cluster) = membership.cluster() else {
        let me = Member {
            node_id: local.node_id(),
            directory_id: local.directory_id,
            addresses: Vec::new(),
        };
        return request.apply(&[me], &[], &BTreeSet::new()).map(drop);
    };
    let (quorum, configured) =
        (cluster.quorum.clone(), local.config.int("wellhead.voters") as usize);
    let decided = cluster.decide(move |_, _, image, _| {
        let response =
            request.decide(image, &quorum.status()).map(|ids| ManualVoters { configured, ids });
        let records = response.iter().map(|choice| ManualVoters::record(Some(choice))).collect();
        Decision { records, response }
    });
    let choice = decided.await??;
    tracing::info!("an operator has chosen the voters {:?}", choice.ids);
    let Some(wait) = wait else { return Ok(()) };
    let reached = async {
        let mut status = cluster.quorum.status();
        while !choice.is_reached(&status) {
            status = cluster.quorum.changed(&status).await.ok()?;
        }
        Some(())
    };
    tokio::time::timeout(wait, reached).await.ok().flatten().ok_or_else(|| {
        Error::new(Code::REQUEST_TIMED_OUT, "The voter change continues in the background.")
    })
}

impl VoterRequest {
    fn decide(self, image: &MetadataImage, status: &QuorumStatus) -> Result<BTreeSet<i32>> {
        let up = image.nodes().filter(|b| b.active() && !image.decommissioning(b.id));
        let active = up.map(|b| b.id).collect_btree();
        // A choice that cannot be reached may be replaced.
        let is_running =
            |c: ManualVoters| !c.is_reached(status) && c.members(status, &active).is_some();
        if status.changing || ManualVoters::read(image).is_some_and(is_running) {
            return Err(Error::new(
                Code::REQUEST_TIMED_OUT,
                "Another voter change is in progress.",
            ));
        }
        self.apply(&status.voters, &status.learners, &active)
    }

    /// The ids of the voters afterwards.
    fn apply(
        self,
        voters: &[Member],
        learners: &[Member],
        active: &BTreeSet<i32>,
    ) -> Result<BTreeSet<i32>> {
        let Self { id, directory, add } = self;
        let is_named = |m: &Member| m.node_id == id && m.directory_id == directory;
        let mut ids: BTreeSet<i32> = voters.iter().map(|v| v.node_id).collect_btree();
        let changed =
            if add { ids.insert(id) } else { voters.iter().any(is_named) && ids.remove(&id) };
        let (code, problem) = match (add, changed) {
            (true, false) => (Code::DUPLICATE_VOTER, "has the id of a voter"),
            (false, false) => (Code::VOTER_NOT_FOUND, "is not a voter"),
            (true, true) if !learners.iter().any(is_named) => {
                (Code::INVALID_REQUEST, "has not joined this cluster")
            }
            (true, true) if !active.contains(&id) => {
                (Code::INVALID_REQUEST, "is down or being decommissioned")
            }
            _ if !has_majority(&ids, active) => (
                Code::INVALID_REQUEST,
                "must keep its role, or no majority of the voters would be up",
            ),
            _ => return Ok(ids),
        };
        Err(Error::new(code, format!("Node {id} with the directory id {directory} {problem}.")))
    }
}

fn has_majority(voters: &BTreeSet<i32>, active: &BTreeSet<i32>) -> bool {
    voters.intersection(active).count() > voters.len() / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_must_name_a_member_and_leave_a_live_majority() {
        let directory = |id: i32| TopicId([id as u8; 16]);
        let all = [1, 2, 3, 4, 5].map(|node_id| Member {
            node_id,
            directory_id: directory(node_id),
            addresses: Vec::new(),
        });
        for (add, id, directory_of, expected) in [
            (true, 4, 4, Ok(vec![1, 2, 3, 4])),
            (false, 3, 3, Ok(vec![1, 2])),
            (true, 2, 9, Err(Code::DUPLICATE_VOTER)),
            (true, 4, 9, Err(Code::INVALID_REQUEST)),
            (true, 5, 5, Err(Code::INVALID_REQUEST)),
            (false, 3, 9, Err(Code::VOTER_NOT_FOUND)),
            (false, 4, 4, Err(Code::VOTER_NOT_FOUND)),
            (false, 2, 2, Err(Code::INVALID_REQUEST)),
        ] {
            let request = VoterRequest { id, directory: directory(directory_of), add };
            let result = request.apply(&all[..3], &all[3..], &[1, 2, 4].into());
            assert_eq!(result.map(Vec::from_iter).map_err(|e| e.code), expected, "{request:?}");
        }
    }
}
