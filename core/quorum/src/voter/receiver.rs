//! openraft's network: the side that is asked. Owns what openraft is given of what others send, and
//! the pieces of a snapshot until it is whole.

use super::apply::Applier;
use super::entries::Entries;
use super::message::{Answer, Ask, Piece, Refusal, Request};
use super::monitor::{Monitor, WarnLimit};
use super::trust;
use super::types::{SnapshotMeta, Types, Vote};
use crate::image::Checkpoint;
use bytes::{Bytes, BytesMut};
use openraft::Raft;
use openraft::async_runtime::WatchReceiver;
use openraft::type_config::alias::SnapshotOf;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A snapshot that is being received.
struct Incoming {
    from: u64,
    vote: Vote,
    meta: SnapshotMeta,
    bytes: BytesMut,
}

/// The side that is asked.
pub(crate) struct Receiver {
    me: u64,
    raft: Raft<Types, Applier>,
    entries: Entries,
    monitor: Arc<Monitor>,
    warnings: WarnLimit,
    /// See [`crate::Quorum::leader_messages`].
    pub leader_messages: AtomicU64,
    incoming: Mutex<Option<Incoming>>,
    /// Entries share it, and a snapshot has it alone: openraft stumbles over one that it does not
    /// need.
    order: tokio::sync::RwLock<()>,
}

impl Receiver {
    pub fn new(
        me: u64,
        raft: Raft<Types, Applier>,
        entries: Entries,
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
        let answer = match self.look(request) {
            Ok(request) => self.answer(request).await.unwrap_or(Answer::Refused(Refusal::Stopped)),
            Err(refusal) => Answer::Refused(refusal),
        };
        if matches!(answer, Answer::Append(_) | Answer::Next(_) | Answer::Installed(_)) {
            self.leader_messages.fetch_add(1, Ordering::Relaxed);
        }
        answer.encode()
    }

    /// Decodes a request that is meant for this member.
    fn look(&self, request: Bytes) -> Result<Request, Refusal> {
        let request = Request::decode(request)?;
        if request.to != self.me || request.from == self.me {
            return Err(Refusal::Stranger);
        }
        Ok(request)
    }

    /// None: openraft has stopped.
    async fn answer(&self, request: Request) -> Option<Answer> {
        if let Some(answer) = self.monitor.intercept(&request).await {
            return Some(answer);
        }
        let checked = trust::may_ask(&request.body, &self.raft.metrics().borrow_watched());
        if let Err(why) = checked {
            self.monitor.on_contradiction(request.body.vote());
            if self.warnings.due() {
                tracing::warn!(
                    "a message of voter {:x} is refused: {why} (docs/guides/recovery.md)",
                    request.from
                );
            }
            return Some(Answer::Refused(Refusal::Malformed));
        }
        Some(match request.body {
            Ask::Append(a) => {
                // A heartbeat waits for nothing.
                let _order =
                    if a.entries.is_empty() { None } else { Some(self.order.read().await) };
                Answer::Append(self.raft.append_entries(a).await.ok()?)
            }
            Ask::Members(..) => Answer::Position(self.monitor.position()),
            Ask::Vote(v) => Answer::Vote(self.raft.vote(v).await.ok()?),
            Ask::PreVote(v) => Answer::Vote(self.raft.pre_vote(v).await.ok()?),
            Ask::TransferLeader(t) => {
                Answer::TransferLeader(self.raft.handle_transfer_leader(t).await.ok()?)
            }
            Ask::Piece(p) => {
                let mine = self.raft.metrics().borrow_watched().vote;
                if p.vote.partial_cmp(&mine).is_none_or(std::cmp::Ordering::is_lt) {
                    return Some(Answer::Installed(mine));
                }
                let (offset, epoch, vote) = (p.offset, p.epoch, p.vote);
                match self.gather(request.from, p) {
                    Err(next) => Answer::Next(next),
                    Ok((meta, bytes)) => {
                        let _order = self.order.write().await;
                        if let Some(last) = meta.last_log_id
                            && self.entries.holds(last, vote).await.ok()?
                        {
                            return Some(Answer::Installed(vote));
                        }
                        let snapshot = SnapshotOf::<Types, Checkpoint> {
                            meta,
                            snapshot: Checkpoint { offset, epoch, bytes },
                        };
                        Answer::Installed(
                            self.raft.install_full_snapshot(vote, snapshot).await.ok()?.vote,
                        )
                    }
                }
            }
        })
    }

    /// Puts a piece behind those that are here. Err: the position that is wanted next. Memory is
    /// taken for what has come, not for what was announced.
    fn gather(&self, from: u64, piece: Piece) -> Result<(SnapshotMeta, Bytes), u64> {
        let mut incoming = self.incoming.lock();
        if piece.position == 0 {
            *incoming = Some(Incoming {
                from,
                vote: piece.vote,
                meta: piece.meta.clone(),
                bytes: BytesMut::new(),
            });
        }
        let Some(i) = incoming
            .as_mut()
            .filter(|i| i.from == from && i.vote == piece.vote && i.meta == piece.meta)
        else {
            return Err(0);
        };
        if piece.position != i.bytes.len() as u64 {
            return Err(i.bytes.len() as u64);
        }
        i.bytes.extend_from_slice(&piece.bytes);
        if (i.bytes.len() as u64) < piece.total {
            return Err(i.bytes.len() as u64);
        }
        let whole = incoming.take().expect("it was looked at");
        Ok((whole.meta, whole.bytes.freeze()))
    }
}
