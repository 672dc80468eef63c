//! openraft's network over whatever carries bytes between nodes: the side that asks. Owns which
//! answer fits which request, and the pieces that a snapshot is sent in. Does not own connections
//! ([`Peers`]), nor the side that is asked (`receiver`).

use super::message::{Answer, Ask, PIECE_BYTES, Piece, Refusal, Request};
use super::monitor::WarnLimit;
use super::trust;
use super::types::{SnapshotMeta, Types, Vote, Watched};
use crate::image::Checkpoint;
use crate::members::Member;
use crate::peers::Peers;
use futures::future::{Either, select};
use openraft::OptionalSend;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::raft::{TransferLeaderRequest, TransferLeaderResponse};
use openraft::type_config::alias::SnapshotOf;
use std::future::Future;
use std::io;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use wellhead_base::bugs::{self, Bug};

pub(crate) struct Links {
    pub me: u64,
    pub peers: Arc<dyn Peers>,
    /// How long entries may be under way, the other side's sync included.
    pub patience: Duration,
    /// Empty until openraft has started.
    pub mine: Arc<OnceLock<Watched>>,
}

impl RaftNetworkFactory<Types> for Links {
    type Network = Link;

    async fn new_client(&mut self, target: u64, node: &Member) -> Link {
        let (peers, mine) = (self.peers.clone(), self.mine.clone());
        Link {
            me: self.me,
            to: target,
            member: node.clone(),
            peers,
            patience: Some(self.patience),
            mine,
            warnings: WarnLimit::default(),
        }
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Member) -> Link {
        Link { patience: None, ..self.new_client(target, node).await }
    }
}

/// The way to one other voter.
pub(crate) struct Link {
    me: u64,
    to: u64,
    member: Member,
    peers: Arc<dyn Peers>,
    /// openraft gives entries as long as a heartbeat: on a slower disk or line it would send the
    /// same ones for ever. None: it is for heartbeats.
    patience: Option<Duration>,
    mine: Arc<OnceLock<Watched>>,
    warnings: WarnLimit,
}

type Rpc<T> = Result<T, RPCError<Types>>;

fn network(why: &str) -> RPCError<Types> {
    RPCError::Network(NetworkError::from_string(why))
}

impl Link {
    /// The other one as it is known now: openraft keeps a link when an address changes.
    fn member(&self) -> Member {
        let known = self.mine.get().and_then(|m| {
            m.borrow_watched().membership_config.membership().get_node(&self.to).cloned()
        });
        known.unwrap_or_else(|| self.member.clone())
    }

    async fn ask(&self, request: &Request, within: Duration) -> Rpc<Answer> {
        let to = self.member();
        let bytes =
            self.peers.ask(&to, request.encode(), request.body.waits(), within).await.map_err(
                |e| match e.kind() {
                    io::ErrorKind::ConnectionRefused | io::ErrorKind::NotConnected => {
                        RPCError::Unreachable(Unreachable::new(&e))
                    }
                    _ => RPCError::Network(NetworkError::new(&e)),
                },
            )?;
        let answer = Answer::decode(bytes)
            .map_err(|e| network(&format!("{to} answers what cannot be read: {e}")))?;
        let told = match &answer {
            Answer::Refused(why) => {
                let text = match why {
                    Refusal::Stranger => format!("another voter is where {to} was"),
                    Refusal::Version(v) => {
                        format!("{to} speaks version {v} of the voters' messages and no later one")
                    }
                    Refusal::Malformed => {
                        format!("{to} rejects this voter's messages: see its log")
                    }
                    Refusal::Stopped => format!("{to} has stopped"),
                    Refusal::NeedsMembers => {
                        self.send_members(&to, request.body.vote(), within).await;
                        format!("{to} is checking its metadata")
                    }
                };
                if matches!(why, Refusal::Malformed | Refusal::Version(_)) && self.warnings.due() {
                    tracing::warn!("{text}");
                }
                return Err(RPCError::Unreachable(Unreachable::from_string(text)));
            }
            Answer::Installed(v) => Some(v),
            // openraft itself handles a vote answer with a term that this voter has forgotten.
            _ => None,
        };
        told.map_or(Ok(()), |vote| trust::may_vote(vote, &request.body.vote()))
            .map_err(|why| self.odd(why))?;
        Ok(answer)
    }

    /// Best effort: the peer asks again with its next refusal.
    async fn send_members(&self, to: &Member, vote: Vote, within: Duration) {
        let Some(mine) = self.mine.get() else { return };
        let members = (*mine.borrow_watched().membership_config).clone();
        let request = self.request(Ask::Members(vote, members));
        let _ = self.peers.ask(to, request.encode(), false, within).await;
    }

    fn request(&self, body: Ask) -> Request {
        Request { from: self.me, to: self.to, body }
    }
    fn odd(&self, why: &str) -> RPCError<Types> {
        let text = format!("the metadata quorum ignores an answer of {}: {why}", self.member());
        if self.warnings.due() {
            tracing::warn!("{text}");
        }
        network(&text)
    }
    fn other(&self) -> RPCError<Types> {
        self.odd("it was asked something else")
    }
    async fn ask_vote(&self, body: Ask, option: &RPCOption) -> Rpc<VoteResponse<Types>> {
        match self.ask(&self.request(body), option.hard_ttl()).await? {
            Answer::Vote(v) => Ok(v),
            _ => Err(self.other()),
        }
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = Checkpoint;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Rpc<AppendEntriesResponse<Types>> {
        let within = self.patience.unwrap_or(option.hard_ttl());
        let request = self.request(Ask::Append(rpc));
        let answer = self.ask(&request, within).await?;
        let (Ask::Append(sent), Answer::Append(answer)) = (&request.body, answer) else {
            return Err(self.other());
        };
        trust::may_answer(sent, &answer).map_err(|why| self.odd(why))?;
        if answer == AppendEntriesResponse::Conflict
            && self.mine.get().is_some_and(|m| trust::reverted(sent, self.to, &m.borrow_watched()))
        {
            if bugs::on(Bug::RestoredVoterIgnored) {
                return Err(network("it misses entries that it had confirmed"));
            }
            if self.warnings.due() {
                tracing::warn!(
                    "{} has lost metadata that it had acknowledged: its files were damaged, or \
                     restored from an older copy. The controller sends it the metadata again",
                    self.member()
                );
            }
        }
        Ok(answer)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Rpc<VoteResponse<Types>> {
        self.ask_vote(Ask::Vote(rpc), &option).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Rpc<VoteResponse<Types>> {
        self.ask_vote(Ask::PreVote(rpc), &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<Types, Checkpoint>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let send =
            pin!(self.send_pieces(vote, &snapshot.meta, &snapshot.snapshot, option.hard_ttl()));
        match select(pin!(cancel), send).await {
            Either::Left((closed, _)) => Err(closed.into()),
            Either::Right((sent, _)) => sent.map(SnapshotResponse::new).map_err(|e| match e {
                RPCError::Timeout(e) => StreamingError::Timeout(e),
                RPCError::Unreachable(e) => StreamingError::Unreachable(e),
                RPCError::Network(e) => StreamingError::Network(e),
                RPCError::RemoteError(e) => StreamingError::Network(NetworkError::from_string(e)),
            }),
        }
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Rpc<TransferLeaderResponse<Types>> {
        match self.ask(&self.request(Ask::TransferLeader(req)), option.hard_ttl()).await? {
            Answer::TransferLeader(answer) => Ok(answer),
            _ => Err(self.other()),
        }
    }
}

impl Link {
    async fn send_pieces(
        &self,
        vote: Vote,
        meta: &SnapshotMeta,
        snapshot: &Checkpoint,
        within: Duration,
    ) -> Rpc<Vote> {
        let total = snapshot.bytes.len();
        let mut position = 0;
        loop {
            let bytes = snapshot.bytes.slice(position..total.min(position + PIECE_BYTES));
            let end = position + bytes.len();
            let piece = Piece {
                vote,
                meta: meta.clone(),
                offset: snapshot.offset,
                epoch: snapshot.epoch,
                total: total as u64,
                position: position as u64,
                bytes,
            };
            match self.ask(&self.request(Ask::Piece(piece)), within).await? {
                Answer::Installed(vote) => return Ok(vote),
                Answer::Next(next) if next == end as u64 && end < total => position = end,
                // It has lost what came before, or a piece came twice.
                Answer::Next(_) => {
                    return Err(network(&format!("{} lost a part of the snapshot", self.member())));
                }
                _ => return Err(self.other()),
            }
        }
    }
}
