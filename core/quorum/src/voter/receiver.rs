//! The server side of openraft's network: validates requests and reassembles snapshots.

use super::apply::Applier;
use super::message::{Rejection, Request, RequestBody, Response, SnapshotChunk};
use super::monitor::{Monitor, WarnLimit};
use super::raft_log::RaftLog;
use super::types::{SnapshotMeta, Types, Vote};
use super::validate;
use crate::image::Checkpoint;
use bytes::{Bytes, BytesMut};
use openraft::Raft;
use openraft::async_runtime::WatchReceiver;
use openraft::type_config::alias::SnapshotOf;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A snapshot that is being received.
struct IncomingSnapshot {
    from: u64,
    vote: Vote,
    meta: SnapshotMeta,
    bytes: BytesMut,
}

/// Handles requests from peers.
pub(crate) struct Receiver {
    me: u64,
    raft: Raft<Types, Applier>,
    entries: RaftLog,
    monitor: Arc<Monitor>,
    warnings: WarnLimit,
    /// See [`crate::Quorum::leader_messages`].
    pub leader_messages: AtomicU64,
    incoming: Mutex<Option<IncomingSnapshot>>,
    /// Appends share this lock and a snapshot takes it exclusively, because openraft cannot handle
    /// a redundant snapshot.
    order: tokio::sync::RwLock<()>,
}

impl Receiver {
    pub fn new(
        me: u64,
        raft: Raft<Types, Applier>,
        entries: RaftLog,
        monitor: Arc<Monitor>,
    ) -> Self {
        Self {
            me,
            raft,
            entries,
            monitor,
            warnings: WarnLimit::default(),
            leader_messages: AtomicU64::new(0),
            incoming: Mutex::new(None),
            order: tokio::sync::RwLock::default(),
        }
    }

    pub async fn receive(&self, request: Bytes) -> Bytes {
        let response = match self.decode(request) {
            Ok(request) => {
                self.handle(request).await.unwrap_or(Response::Rejected(Rejection::Stopped))
            }
            Err(refusal) => Response::Rejected(refusal),
        };
        if matches!(response, Response::Append(_) | Response::Next(_) | Response::Installed(_)) {
            self.leader_messages.fetch_add(1, Ordering::Relaxed);
        }
        response.encode()
    }

    /// Decodes a request that is meant for this member.
    fn decode(&self, request: Bytes) -> Result<Request, Rejection> {
        let request = Request::decode(request)?;
        if request.to != self.me || request.from == self.me {
            return Err(Rejection::WrongRecipient);
        }
        Ok(request)
    }

    /// None: openraft has stopped.
    async fn handle(&self, request: Request) -> Option<Response> {
        if let Some(response) = self.monitor.intercept(&request).await {
            return Some(response);
        }

        let checked = validate::check_request(&request.body, &self.raft.metrics().borrow_watched());
        if let Err(why) = checked {
            self.monitor.on_contradiction(request.body.vote());
            if self.warnings.due() {
                tracing::warn!(
                    "a message of voter {:x} is refused: {why} (docs/guides/recovery.md)",
                    request.from
                );
            }
            return Some(Response::Rejected(Rejection::Malformed));
        }

        Some(match request.body {
            RequestBody::Append(a) => {
                // A heartbeat waits for nothing.
                let _order =
                    if a.entries.is_empty() { None } else { Some(self.order.read().await) };
                Response::Append(self.raft.append_entries(a).await.ok()?.into())
            }
            RequestBody::Members(..) => Response::PeerStatus(self.monitor.position()),
            RequestBody::Vote(ballot) => {
                Response::Vote(self.raft.vote(ballot.into_request(self.vote())).await.ok()?)
            }
            RequestBody::PreVote(ballot) => {
                Response::Vote(self.raft.pre_vote(ballot.into_request(self.vote())).await.ok()?)
            }
            RequestBody::TransferLeader(t) => {
                Response::TransferLeader(self.raft.handle_transfer_leader(t).await.ok()?)
            }

            RequestBody::SnapshotChunk(p) => {
                let mine = self.vote();
                if p.vote.partial_cmp(&mine).is_none_or(std::cmp::Ordering::is_lt) {
                    return Some(Response::Installed(mine));
                }
                let (offset, epoch, vote) = (p.offset, p.epoch, p.vote);
                match self.add_chunk(request.from, p) {
                    Err(next) => Response::Next(next),
                    Ok((meta, bytes)) => {
                        let _order = self.order.write().await;
                        if let Some(last) = meta.last_log_id
                            && self.entries.holds(last, vote).await.ok()?
                        {
                            return Some(Response::Installed(vote));
                        }
                        let snapshot = SnapshotOf::<Types, Checkpoint> {
                            meta,
                            snapshot: Checkpoint { offset, epoch, bytes },
                        };
                        Response::Installed(
                            self.raft.install_full_snapshot(vote, snapshot).await.ok()?.vote,
                        )
                    }
                }
            }
        })
    }

    fn vote(&self) -> Vote {
        self.raft.metrics().borrow_watched().vote
    }

    /// Appends a chunk. Until the snapshot is complete, returns the next expected position as the
    /// error. Allocates for received bytes only.
    fn add_chunk(&self, from: u64, chunk: SnapshotChunk) -> Result<(SnapshotMeta, Bytes), u64> {
        let mut incoming = self.incoming.lock();
        if chunk.position == 0 {
            *incoming = Some(IncomingSnapshot {
                from,
                vote: chunk.vote,
                meta: chunk.meta.clone(),
                bytes: BytesMut::new(),
            });
        }
        let Some(i) = incoming
            .as_mut()
            .filter(|i| i.from == from && i.vote == chunk.vote && i.meta == chunk.meta)
        else {
            return Err(0);
        };
        if chunk.position != i.bytes.len() as u64 {
            return Err(i.bytes.len() as u64);
        }
        i.bytes.extend_from_slice(&chunk.bytes);
        if (i.bytes.len() as u64) < chunk.total {
            return Err(i.bytes.len() as u64);
        }
        let whole = incoming.take().expect("it was looked at");
        Ok((whole.meta, whole.bytes.freeze()))
    }
}
