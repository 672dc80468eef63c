//! The client side of openraft's network: sends requests and snapshot chunks over [`Peers`], and
//! validates the responses. `receiver` is the server side.

use super::message::{
    AppendResponse, CHUNK_BYTES, Rejection, Request, RequestBody, Response, SnapshotChunk,
};
use super::monitor::WarnLimit;
use super::types::{MetricsReceiver, SnapshotMeta, Types, Vote};
use super::validate;
use crate::image::Checkpoint;
use crate::members::Member;
use crate::peers::Peers;
use futures::future::{Either, select};
use openraft::OptionalSend;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::raft::{TransferLeaderRequest, TransferLeaderResponse};
use openraft::type_config::alias::SnapshotOf;
use std::future::Future;
use std::io;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use wellhead_base::bugs::{self, Bug};

pub(crate) struct NetworkFactory {
    pub me: u64,
    pub peers: Arc<dyn Peers>,
    /// The AppendEntries timeout, including the follower's sync.
    pub append_timeout: Duration,
    /// Empty until openraft has started.
    pub metrics: Arc<OnceLock<MetricsReceiver>>,
}

impl RaftNetworkFactory<Types> for NetworkFactory {
    type Network = PeerClient;

    async fn new_client(&mut self, target: u64, node: &Member) -> PeerClient {
        let (peers, metrics) = (self.peers.clone(), self.metrics.clone());
        PeerClient {
            me: self.me,
            to: target,
            member: node.clone(),
            peers,
            append_timeout: Some(self.append_timeout),
            metrics,
            warnings: WarnLimit::default(),
        }
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Member) -> PeerClient {
        PeerClient { append_timeout: None, ..self.new_client(target, node).await }
    }
}

/// The RPC client for one peer.
pub(crate) struct PeerClient {
    me: u64,
    to: u64,
    member: Member,
    peers: Arc<dyn Peers>,
    /// Overrides openraft's heartbeat timeout, under which a slow peer would get the same entries
    /// forever. None for the heartbeat client.
    append_timeout: Option<Duration>,
    metrics: Arc<OnceLock<MetricsReceiver>>,
    warnings: WarnLimit,
}

type Rpc<T> = Result<T, RPCError<Types>>;

fn network(why: &str) -> RPCError<Types> {
    RPCError::Network(NetworkError::from_string(why))
}

impl PeerClient {
    /// The peer's current addresses. openraft keeps a client when they change.
    fn member(&self) -> Member {
        let known = self.metrics.get().and_then(|m| {
            m.borrow_watched().membership_config.membership().get_node(&self.to).cloned()
        });
        known.unwrap_or_else(|| self.member.clone())
    }

    async fn call(&self, request: &Request, within: Duration) -> Rpc<Response> {
        let to = self.member();
        let bytes = self
            .peers
            .send(&to, request.encode(), request.body.waits_for_disk(), within)
            .await
            .map_err(|e| match e.kind() {
                io::ErrorKind::ConnectionRefused | io::ErrorKind::NotConnected => {
                    RPCError::Unreachable(Unreachable::new(&e))
                }
                _ => RPCError::Network(NetworkError::new(&e)),
            })?;
        let response = Response::decode(bytes)
            .map_err(|e| network(&format!("cannot decode the response from {to}: {e}")))?;

        let peer_vote = match &response {
            Response::Rejected(why) => {
                let text = match why {
                    Rejection::WrongRecipient => {
                        format!("a different voter now has the address of {to}")
                    }
                    Rejection::Version(v) => {
                        format!("{to} supports the quorum protocol only up to version {v}")
                    }
                    Rejection::Malformed => {
                        format!("{to} rejects this voter's messages: see its log")
                    }
                    Rejection::Stopped => format!("{to} has stopped"),
                    Rejection::NeedsMembers => {
                        self.send_members(&to, request.body.vote(), within).await;
                        format!("{to} is checking its metadata")
                    }
                };

                if matches!(why, Rejection::Malformed | Rejection::Version(_))
                    && self.warnings.due()
                {
                    tracing::warn!("{text}");
                }
                return Err(RPCError::Unreachable(Unreachable::from_string(text)));
            }
            Response::Installed(v) => Some(v),
            // openraft itself handles a vote answer with a term that this voter has forgotten.
            _ => None,
        };

        peer_vote
            .map_or(Ok(()), |vote| validate::check_vote(vote, &request.body.vote()))
            .map_err(|why| self.invalid_response(why))?;
        Ok(response)
    }

    /// Best effort: the peer asks again with its next refusal.
    async fn send_members(&self, to: &Member, vote: Vote, within: Duration) {
        let Some(mine) = self.metrics.get() else { return };
        let members = (*mine.borrow_watched().membership_config).clone();
        let request = self.request(RequestBody::Members(vote, members));
        let _ = self.peers.send(to, request.encode(), false, within).await;
    }

    fn request(&self, body: RequestBody) -> Request {
        Request { from: self.me, to: self.to, body }
    }
    fn invalid_response(&self, why: &str) -> RPCError<Types> {
        let text = format!("the metadata quorum ignores a response from {}: {why}", self.member());
        if self.warnings.due() {
            tracing::warn!("{text}");
        }
        network(&text)
    }
    fn unexpected_response(&self) -> RPCError<Types> {
        self.invalid_response("it does not match the request")
    }
    async fn request_vote(
        &self,
        body: RequestBody,
        option: &RPCOption,
    ) -> Rpc<VoteResponse<Types>> {
        match self.call(&self.request(body), option.hard_ttl()).await? {
            Response::Vote(v) => Ok(v),
            _ => Err(self.unexpected_response()),
        }
    }
}

impl RaftNetworkV2<Types> for PeerClient {
    type SnapshotData = Checkpoint;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Rpc<AppendResult<Types>> {
        let within = self.append_timeout.unwrap_or(option.hard_ttl());
        let request = self.request(RequestBody::Append(rpc));
        let response = self.call(&request, within).await?;
        let (RequestBody::Append(sent), Response::Append(response)) = (&request.body, response)
        else {
            return Err(self.unexpected_response());
        };
        let result =
            validate::append_result(sent, response).map_err(|why| self.invalid_response(why))?;
        if response == AppendResponse::Conflict
            && self
                .metrics
                .get()
                .is_some_and(|m| validate::reverted(sent, self.to, &m.borrow_watched()))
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
        Ok(result)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Rpc<VoteResponse<Types>> {
        self.request_vote(RequestBody::Vote(rpc.into()), &option).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Rpc<VoteResponse<Types>> {
        self.request_vote(RequestBody::PreVote(rpc.into()), &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<Types, Checkpoint>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let send =
            pin!(self.send_chunks(vote, &snapshot.meta, &snapshot.snapshot, option.hard_ttl()));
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
        match self.call(&self.request(RequestBody::TransferLeader(req)), option.hard_ttl()).await? {
            Response::TransferLeader(response) => Ok(response),
            _ => Err(self.unexpected_response()),
        }
    }
}

impl PeerClient {
    async fn send_chunks(
        &self,
        vote: Vote,
        meta: &SnapshotMeta,
        snapshot: &Checkpoint,
        within: Duration,
    ) -> Rpc<Vote> {
        let total = snapshot.bytes.len();
        let mut position = 0;
        loop {
            let bytes = snapshot.bytes.slice(position..total.min(position + CHUNK_BYTES));
            let end = position + bytes.len();
            let chunk = SnapshotChunk {
                vote,
                meta: meta.clone(),
                offset: snapshot.offset,
                epoch: snapshot.epoch,
                total: total as u64,
                position: position as u64,
                bytes,
            };
            match self.call(&self.request(RequestBody::SnapshotChunk(chunk)), within).await? {
                Response::Installed(vote) => return Ok(vote),
                Response::Next(next) if next == end as u64 && end < total => position = end,
                // The peer lost earlier chunks or received a duplicate.
                Response::Next(_) => {
                    return Err(network(&format!("{} lost a part of the snapshot", self.member())));
                }
                _ => return Err(self.unexpected_response()),
            }
        }
    }
}
