//! Checks messages against the local log before openraft asserts on them: a leader has all
//! committed entries, and no peer can make this voter the leader. Peers are authenticated, so
//! violations come from lost disk writes or other versions.
//!
//! No I/O. `message` has the stateless checks.

use super::message::{AppendResponse, PeerStatus, RequestBody};
use super::types::{LogId, Metrics, Types, Vote, fit_one_log};
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};

type Append = AppendEntriesRequest<Types>;

/// Checks that a request is safe for openraft, which itself rejects those of earlier terms.
pub(crate) fn check_request(request: &RequestBody, mine: &Metrics) -> Result<(), &'static str> {
    if request.vote().leader_id.term < mine.current_term {
        return Ok(());
    }
    if two_leaders(&request.vote(), &mine.vote) {
        return Err("another leader was elected in the same term");
    }
    // A newer membership implies that the previous one is committed.
    let committed = [mine.local_committed, *mine.committed_membership_config.log_id()];
    let fits = |id: &LogId| committed.iter().flatten().all(|c| fit_one_log(id, c));
    let all_fit = match request {
        RequestBody::Append(a) => a
            .prev_log_id
            .iter()
            .chain(&a.leader_commit)
            .chain(a.entries.iter().map(|e| &e.log_id))
            .all(fits),
        RequestBody::SnapshotChunk(p) => p.meta.last_log_id.iter().all(fits),
        RequestBody::Vote(_)
        | RequestBody::PreVote(_)
        | RequestBody::TransferLeader(_)
        | RequestBody::Members(..) => true,
    };
    if all_fit {
        Ok(())
    } else {
        Err("the leader's log conflicts with an entry committed on this voter")
    }
}

fn two_leaders(a: &Vote, b: &Vote) -> bool {
    a.committed && b.committed && a.leader_id.term == b.leader_id.term && a != b
}

/// Whether a peer is the current leader although it lacks entries that were committed here before
/// it was probed. `contradicted`: [`check_request`] has rejected its entries.
pub(crate) fn diverged(mine: &PeerStatus, theirs: &PeerStatus, contradicted: bool) -> bool {
    let differs = |(term, sum)| theirs.fingerprints.get(term).is_some_and(|other| other != sum);
    let lacks = |committed: LogId| {
        // The leader's metrics may lag behind the entries of its own term.
        committed.leader_id.term < theirs.vote.leader_id.term
            && theirs
                .last
                .is_none_or(|last| last.index < committed.index || !fit_one_log(&last, &committed))
    };
    theirs.leads
        && theirs.vote.leader_id.term >= mine.vote.leader_id.term
        && (contradicted
            || mine.committed.is_some_and(lacks)
            || mine.fingerprints.iter().any(differs))
}

/// Whether the follower `to` misses entries that it had acknowledged.
pub(crate) fn reverted(sent: &Append, to: u64, mine: &Metrics) -> bool {
    let acknowledged = mine.replication.as_ref().and_then(|r| r.get(&to).copied().flatten());
    sent.prev_log_id.zip(acknowledged).is_some_and(|(prev, acked)| prev.index <= acked.index)
}

/// Converts an AppendEntries response for openraft, if it is safe.
pub(crate) fn append_result(
    sent: &Append,
    response: AppendResponse,
) -> Result<AppendResult<Types>, &'static str> {
    Ok(match response {
        AppendResponse::Success => Ok(sent.last_log_id()),
        AppendResponse::Conflict => {
            let log_id = sent.prev_log_id.ok_or("it reports a conflict before the first entry")?;
            Err(AppendError::Conflict { log_id, hint: None })
        }
        AppendResponse::HigherVote(vote) => {
            if two_leaders(&vote, &sent.vote) {
                return Err("it follows another leader of the same term");
            }
            check_vote(&vote, &sent.vote)?;
            Err(AppendError::HigherVote(vote))
        }
    })
}

/// Checks that a peer votes for this voter only in a term that it requested.
pub(crate) fn check_vote(vote: &Vote, asked: &Vote) -> Result<(), &'static str> {
    let (vote, asked) = (&vote.leader_id, &asked.leader_id);
    if vote.voted_for == asked.voted_for && vote.term > asked.term {
        Err("it votes in a term that was not requested")
    } else {
        Ok(())
    }
}
