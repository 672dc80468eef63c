//! The quorum's wire protocol. A frame has a version, kind, sender, receiver and body, encoded by
//! [`super::codec`]. The receiver id lets a node reject messages for a previous owner of its
//! address.
//!
//! Decoding enforces the stateless assumptions of openraft: the vote is the sender's own, entries
//! are consecutive, and no term exceeds the sender's. `validate` has the checks against the local
//! log.

use super::codec::{Malformed, Read, Reader, Writer};
use super::types::{Entry, LogId, SnapshotMeta, StoredMembership, Types, Vote, fit_one_log};
use bytes::Bytes;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use std::collections::BTreeMap;
use wellhead_base::limits::{
    METADATA_SNAPSHOT_BYTES_MAX, QUORUM_ENTRIES_MAX, QUORUM_MESSAGE_BYTES_MAX,
};

/// The protocol version, raised on incompatible changes. Every version can decode a rejection.
pub const VERSION: u8 = 1;
/// Bytes of a snapshot that one message carries.
pub(crate) const CHUNK_BYTES: usize = 1024 * 1024;
/// The number of recent terms that a [`PeerStatus`] has a fingerprint of.
pub(crate) const FINGERPRINTS_MAX: usize = 32;

/// A request from one member to another.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Request {
    pub from: u64,
    pub to: u64,
    pub body: RequestBody,
}

#[derive(Debug, Clone)]
pub(crate) enum RequestBody {
    Append(AppendEntriesRequest<Types>),
    Vote(Ballot),
    PreVote(Ballot),
    SnapshotChunk(SnapshotChunk),
    TransferLeader(TransferLeaderRequest<Types>),
    /// The sender's membership. Sent only in reply to [`Rejection::NeedsMembers`].
    Members(Vote, StoredMembership),
}
impl PartialEq for RequestBody {
    fn eq(&self, other: &Self) -> bool {
        let mut bytes = [Writer::default(), Writer::default()];
        write_body(&mut bytes[0], self);
        write_body(&mut bytes[1], other);
        bytes[0].out == bytes[1].out
    }
}

/// A candidate's request for a vote or a pre-vote.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Ballot {
    pub vote: Vote,
    pub last_log_id: Option<LogId>,
    /// The leader of the previous term has named the candidate as its successor.
    pub is_transfer: bool,
}

impl Ballot {
    /// The request for a voter whose own vote is `mine`. openraft waives a leader's lease only if
    /// the request names that leader, and the term is enough to identify it.
    pub fn into_request(self, mine: Vote) -> VoteRequest<Types> {
        let Self { vote, last_log_id, is_transfer } = self;
        let is_predecessor = mine.committed && mine.leader_id.term + 1 == vote.leader_id.term;
        let leadership_transfer_from = (is_transfer && is_predecessor).then_some(mine);
        VoteRequest { vote, last_log_id, leadership_transfer_from }
    }
}

impl From<VoteRequest<Types>> for Ballot {
    fn from(request: VoteRequest<Types>) -> Self {
        let VoteRequest { vote, last_log_id, leadership_transfer_from } = request;
        Self { vote, last_log_id, is_transfer: leadership_transfer_from.is_some() }
    }
}

/// A follower's answer to AppendEntries. It takes all of the entries or none.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum AppendResponse {
    Success,
    /// Its log lacks the entry that precedes them.
    Conflict,
    HigherVote(Vote),
}

impl From<AppendResult<Types>> for AppendResponse {
    fn from(result: AppendResult<Types>) -> Self {
        match result {
            Ok(_) => Self::Success,
            // The protocol has no field for the hint, so the leader searches for the common prefix.
            Err(AppendError::Conflict { log_id: _, hint: _ }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

/// A chunk of a snapshot. The last one triggers the installation.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct SnapshotChunk {
    pub vote: Vote,
    pub meta: SnapshotMeta,
    /// Where the snapshot ends in the metadata log, and the epoch of its last record.
    pub offset: i64,
    pub epoch: i32,
    /// Bytes of the whole snapshot.
    pub total: u64,
    pub position: u64,
    pub bytes: Bytes,
}

/// A member's answer to a probe (`monitor`).
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct PeerStatus {
    pub vote: Vote,
    pub last: Option<LogId>,
    pub committed: Option<LogId>,
    /// It is the leader, and a majority has answered it lately.
    pub leads: bool,
    pub members: StoredMembership,
    /// The checksum of each term's first committed batch. After a forgotten vote a term can have
    /// had two leaders, whose different entries have equal log ids.
    pub fingerprints: BTreeMap<u64, u32>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Response {
    PeerStatus(PeerStatus),
    Append(AppendResponse),
    Vote(VoteResponse<Types>),
    /// The snapshot is installed, or is not needed, or the sender leads no more: the receiver's
    /// vote.
    Installed(Vote),
    /// The position that the next piece should have.
    Next(u64),
    TransferLeader(TransferLeaderResponse<Types>),
    /// Nothing was done with the request.
    Rejected(Rejection),
}

/// The reason why a request was not processed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rejection {
    /// It is not for this voter.
    WrongRecipient,
    /// The receiver knows frames up to this version.
    Version(u8),
    Malformed,
    /// The receiver has failed or is closing.
    Stopped,
    /// The receiver must probe the voters first, and may not know who they are.
    NeedsMembers,
}

impl Request {
    pub fn encode(&self) -> Bytes {
        let mut w = Writer::default();
        let kind = match self.body {
            RequestBody::Append(_) => 0,
            RequestBody::Vote(_) => 1,
            RequestBody::PreVote(_) => 2,
            RequestBody::SnapshotChunk(_) => 3,
            RequestBody::TransferLeader(_) => 4,
            RequestBody::Members(..) => 5,
        };
        w.u8(VERSION).u8(kind).u64(self.from).u64(self.to);
        write_body(&mut w, &self.body);
        w.out.into()
    }

    /// The error is the rejection to send back.
    pub fn decode(bytes: Bytes) -> Result<Self, Rejection> {
        if bytes.len() > QUORUM_MESSAGE_BYTES_MAX {
            return Err(Rejection::Malformed);
        }
        match bytes.first() {
            Some(&VERSION) => {}
            Some(_) => return Err(Rejection::Version(VERSION)),
            None => return Err(Rejection::Malformed),
        }
        Self::read(&mut Reader::new(bytes.slice(1..))).map_err(|why| {
            tracing::warn!("a message of another voter is malformed: {why}");
            Rejection::Malformed
        })
    }

    fn read(r: &mut Reader) -> Read<Self> {
        let (kind, from, to) = (r.u8()?, r.u64()?, r.u64()?);
        let body: RequestBody = match kind {
            0 => RequestBody::Append(read_append(r)?),
            1 => RequestBody::Vote(read_ballot(r)?),
            2 => RequestBody::PreVote(read_ballot(r)?),
            3 => RequestBody::SnapshotChunk(read_chunk(r)?),
            4 => RequestBody::TransferLeader(TransferLeaderRequest::new(
                leader(r.vote()?)?,
                r.u64()?,
                r.option(Reader::log_id)?,
            )),
            5 => RequestBody::Members(r.vote()?, r.stored()?),
            _ => return Err(Malformed("a request is of a kind that this version does not know")),
        };
        r.end()?;
        // A vote for a third node would make that node the leader here.
        if body.vote().leader_id.voted_for != from {
            return Err(Malformed("the vote is not the sender's own"));
        }
        Ok(Self { from, to, body })
    }
}

impl RequestBody {
    /// The vote in whose name it is sent.
    pub fn vote(&self) -> Vote {
        match self {
            Self::Append(a) => a.vote,
            Self::Vote(v) | Self::PreVote(v) => v.vote,
            Self::SnapshotChunk(p) => p.vote,
            Self::TransferLeader(t) => *t.from_leader(),
            Self::Members(vote, _) => *vote,
        }
    }
    /// Whether the answer waits for the other side's disk.
    pub fn waits_for_disk(&self) -> bool {
        match self {
            Self::Append(a) => !a.entries.is_empty(),
            Self::SnapshotChunk(_) => true,
            Self::Vote(_) | Self::PreVote(_) | Self::TransferLeader(_) | Self::Members(..) => false,
        }
    }
}

fn write_body(w: &mut Writer, body: &RequestBody) {
    match body {
        RequestBody::Append(a) => {
            w.vote(&a.vote)
                .maybe_log_id(a.prev_log_id.as_ref())
                .maybe_log_id(a.leader_commit.as_ref());
            w.u32(a.entries.len() as u32);
            for e in &a.entries {
                w.log_id(&e.log_id).payload(&e.payload);
            }
        }
        RequestBody::Vote(v) | RequestBody::PreVote(v) => {
            w.vote(&v.vote).maybe_log_id(v.last_log_id.as_ref()).flag(v.is_transfer);
        }
        RequestBody::SnapshotChunk(p) => {
            w.vote(&p.vote)
                .maybe_log_id(p.meta.last_log_id.as_ref())
                .stored(&p.meta.last_membership);
            w.offset(p.offset).i32(p.epoch).u64(p.total).u64(p.position).bytes(&p.bytes);
        }
        RequestBody::Members(vote, members) => {
            w.vote(vote).stored(members);
        }
        RequestBody::TransferLeader(t) => {
            w.vote(t.from_leader()).u64(*t.to_node_id()).maybe_log_id(t.last_log_id());
        }
    }
}

/// Only a leader, whom a majority voted for, sends this.
fn leader(vote: Vote) -> Read<Vote> {
    if vote.committed { Ok(vote) } else { Err(Malformed("a non-leader sent a leader's request")) }
}

fn read_append(r: &mut Reader) -> Read<AppendEntriesRequest<Types>> {
    let vote = leader(r.vote()?)?;
    let (prev_log_id, leader_commit) = (r.option(Reader::log_id)?, r.option(Reader::log_id)?);
    let n = r.count(QUORUM_ENTRIES_MAX)?;
    let mut entries: Vec<Entry> = Vec::with_capacity(n);
    let mut last: Option<LogId> = prev_log_id;
    for _ in 0..n {
        let log_id = r.log_id()?;
        let follows = last.map_or(log_id.index == 0, |l| {
            log_id.index == l.index + 1 && log_id.leader_id >= l.leader_id
        });
        if !follows || log_id.leader_id.term > vote.leader_id.term {
            return Err(Malformed("an entry does not follow the one before it"));
        }
        last = Some(log_id);
        entries.push(Entry { log_id, payload: r.payload()? });
    }
    if [prev_log_id, leader_commit]
        .iter()
        .flatten()
        .any(|id| id.leader_id.term > vote.leader_id.term)
    {
        return Err(Malformed("a leader has an entry of a later term"));
    }
    let ids = prev_log_id.into_iter().chain(entries.iter().map(|e| e.log_id));
    if leader_commit.is_some_and(|commit| ids.into_iter().any(|id| !fit_one_log(&commit, &id))) {
        return Err(Malformed("the commit index is not in the leader's log"));
    }
    Ok(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
}

fn read_ballot(r: &mut Reader) -> Read<Ballot> {
    let (vote, last_log_id, is_transfer) = (r.vote()?, r.option(Reader::log_id)?, r.flag()?);
    if vote.committed {
        return Err(Malformed("a leader asks for votes"));
    }
    if last_log_id.is_some_and(|l| l.leader_id.term >= vote.leader_id.term) {
        return Err(Malformed("a candidate has entries of the term that it asks for"));
    }
    Ok(Ballot { vote, last_log_id, is_transfer })
}

fn read_chunk(r: &mut Reader) -> Read<SnapshotChunk> {
    let vote = leader(r.vote()?)?;
    let meta =
        SnapshotMeta { last_log_id: r.option(Reader::log_id)?, last_membership: r.stored()? };
    let (offset, epoch, total, position) = (r.offset()?, r.epoch()?, r.u64()?, r.u64()?);
    let bytes = r.bytes(CHUNK_BYTES)?;
    if meta.last_log_id.is_none_or(|l| l.leader_id.term > vote.leader_id.term) {
        return Err(Malformed("a snapshot is of a later term than its sender"));
    }
    if meta
        .last_membership
        .log_id()
        .is_some_and(|m| meta.last_log_id.is_none_or(|l| m.index > l.index || !fit_one_log(&m, &l)))
    {
        return Err(Malformed("a snapshot's membership is newer than its last entry"));
    }
    let fits = total <= METADATA_SNAPSHOT_BYTES_MAX
        && position.checked_add(bytes.len() as u64).is_some_and(|end| end <= total);
    if !fits || (bytes.is_empty() && total > 0) {
        return Err(Malformed("a snapshot chunk is out of range"));
    }
    Ok(SnapshotChunk { vote, meta, offset, epoch, total, position, bytes })
}

impl Response {
    pub fn encode(&self) -> Bytes {
        let mut w = Writer::default();
        w.u8(VERSION);
        match self {
            Self::Append(AppendResponse::Success) => w.u8(0),
            Self::Append(AppendResponse::Conflict) => w.u8(2),
            Self::Append(AppendResponse::HigherVote(v)) => w.u8(3).vote(v),
            Self::Vote(v) => {
                w.u8(4).vote(&v.vote).flag(v.vote_granted).maybe_log_id(v.last_log_id.as_ref())
            }
            Self::Installed(v) => w.u8(5).vote(v),
            Self::Next(position) => w.u8(6).u64(*position),
            Self::TransferLeader(Ok(())) => w.u8(7),
            Self::TransferLeader(Err(TransferLeaderError::VoteChanged { expected, actual })) => {
                w.u8(8).vote(expected).vote(actual)
            }
            Self::TransferLeader(Err(TransferLeaderError::LogNotFlushed { expected, actual })) => {
                w.u8(9).maybe_log_id(expected.as_ref()).maybe_log_id(actual.as_ref())
            }
            Self::PeerStatus(p) => {
                w.u8(10).vote(&p.vote).maybe_log_id(p.last.as_ref());
                w.maybe_log_id(p.committed.as_ref()).flag(p.leads).stored(&p.members);
                w.u32(p.fingerprints.len() as u32);
                p.fingerprints.iter().fold(&mut w, |w, (term, sum)| w.u64(*term).u32(*sum))
            }
            Self::Rejected(Rejection::WrongRecipient) => w.u8(255).u8(0),
            Self::Rejected(Rejection::Version(v)) => w.u8(255).u8(1).u8(*v),
            Self::Rejected(Rejection::Malformed) => w.u8(255).u8(2),
            Self::Rejected(Rejection::Stopped) => w.u8(255).u8(3),
            Self::Rejected(Rejection::NeedsMembers) => w.u8(255).u8(4),
        };
        w.out.into()
    }

    pub fn decode(bytes: Bytes) -> Read<Self> {
        if bytes.len() > QUORUM_MESSAGE_BYTES_MAX {
            return Err(Malformed("the response is too large"));
        }
        let r = &mut Reader::new(bytes);
        let version = r.u8()?;
        let kind = r.u8()?;
        if version != VERSION && kind != 255 {
            return Err(Malformed("the response has an unknown version"));
        }

        let response = match kind {
            0 => Self::Append(AppendResponse::Success),
            2 => Self::Append(AppendResponse::Conflict),
            3 => Self::Append(AppendResponse::HigherVote(r.vote()?)),
            4 => {
                let (vote, vote_granted, last_log_id) =
                    (r.vote()?, r.flag()?, r.option(Reader::log_id)?);
                Self::Vote(VoteResponse { vote, vote_granted, last_log_id })
            }
            5 => Self::Installed(r.vote()?),
            6 => Self::Next(r.u64()?),
            7 => Self::TransferLeader(Ok(())),
            8 => Self::TransferLeader(Err(TransferLeaderError::VoteChanged {
                expected: r.vote()?,
                actual: r.vote()?,
            })),
            9 => {
                let (expected, actual) = (r.option(Reader::log_id)?, r.option(Reader::log_id)?);
                Self::TransferLeader(Err(TransferLeaderError::LogNotFlushed { expected, actual }))
            }
            10 => Self::PeerStatus(PeerStatus {
                vote: r.vote()?,
                last: r.option(Reader::log_id)?,
                committed: r.option(Reader::log_id)?,
                leads: r.flag()?,
                members: r.stored()?,
                fingerprints: (0..r.count(FINGERPRINTS_MAX)?)
                    .map(|_| Ok((r.u64()?, r.u32()?)))
                    .collect::<Read<_>>()?,
            }),
            255 => Self::Rejected(match r.u8()? {
                0 => Rejection::WrongRecipient,
                1 => Rejection::Version(r.u8()?),
                2 => Rejection::Malformed,
                4 => Rejection::NeedsMembers,
                // Includes reasons added by later versions.
                _ => Rejection::Stopped,
            }),
            _ => return Err(Malformed("the response has an unknown type")),
        };

        if version == VERSION {
            r.end()?;
        }
        Ok(response)
    }
}
