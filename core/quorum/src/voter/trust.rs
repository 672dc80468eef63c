//! What openraft takes for granted of its peers and asserts, as far as it takes a look at this
//! voter's own log: a leader's log has everything that is committed, nobody loses what he has
//! confirmed, and nobody else makes this voter the leader. Peers are nodes of the cluster, so that
//! this is about disks that lost what they had synced, and about other versions.
//!
//! Pure. What a message shows by itself `message` looks at.

use super::message::Ask;
use super::types::{LogId, Metrics, Types, Vote, one_log};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};

type Append = AppendEntriesRequest<Types>;

/// Whether openraft can be given this request. A leader of an earlier term may have what it likes:
/// openraft refuses it by its term.
pub(crate) fn may_ask(ask: &Ask, mine: &Metrics) -> Result<(), &'static str> {
    if ask.vote().leader_id.term < mine.current_term {
        return Ok(());
    }
    // Members are committed once there are newer ones, also when that was not said yet.
    let committed = [mine.local_committed, *mine.committed_membership_config.log_id()];
    let fits = |id: &LogId| committed.iter().flatten().all(|c| one_log(id, c));
    let all_fit = match ask {
        Ask::Append(a) => a
            .prev_log_id
            .iter()
            .chain(&a.leader_commit)
            .chain(a.entries.iter().map(|e| &e.log_id))
            .all(fits),
        Ask::Piece(p) => p.meta.last_log_id.iter().all(fits),
        Ask::Vote(_) | Ask::PreVote(_) | Ask::TransferLeader(_) => true,
    };
    if all_fit {
        Ok(())
    } else {
        Err("a leader's log has something else where this voter's has a committed entry")
    }
}

/// Whether openraft can be given this answer to entries that were sent to `to`.
pub(crate) fn may_answer(
    sent: &Append,
    answer: &AppendEntriesResponse<Types>,
    to: u64,
    mine: Option<&Metrics>,
) -> Result<(), &'static str> {
    match answer {
        AppendEntriesResponse::Success => Ok(()),
        AppendEntriesResponse::PartialSuccess(upto) => {
            let there =
                *upto == sent.prev_log_id || sent.entries.iter().any(|e| Some(e.log_id) == *upto);
            if there { Ok(()) } else { Err("it confirms entries that it was not sent") }
        }
        AppendEntriesResponse::Conflict => {
            let Some(prev) = sent.prev_log_id else {
                return Err("it misses an entry before the first");
            };
            let confirmed = mine.and_then(|m| m.replication.as_ref()?.get(&to).copied().flatten());
            if confirmed.is_some_and(|c| prev.index <= c.index) {
                Err("it misses entries that it had confirmed")
            } else {
                Ok(())
            }
        }
        AppendEntriesResponse::HigherVote(vote) => may_vote(vote, &sent.vote),
    }
}

/// Whether openraft can be told of this vote, which another one answers with. Votes for this voter
/// are those that it has asked for.
pub(crate) fn may_vote(vote: &Vote, asked: &Vote) -> Result<(), &'static str> {
    let (vote, asked) = (&vote.leader_id, &asked.leader_id);
    if vote.voted_for == asked.voted_for && vote.term > asked.term {
        Err("it votes for a term that nobody has asked for")
    } else {
        Ok(())
    }
}
