//! What each request does to a transactional id: fencing, epoch bumps and retries.
//!
//! All of it follows from the stored metadata, so a retry gets the same answer after a failover.
//!
//! For that, an epoch bump is stored as `CompleteAbort`, where Kafka stores `Empty`.
//!
//! A transaction that times out is aborted at once, and its commit gets `PRODUCER_FENCED`. The
//! producer may continue after a v2 abort, or an InitProducerId with its epoch. After epoch 32766
//! it gets a new id, because 32767 is reserved for markers.

use super::RECORD_BYTES_MAX;
use super::metadata::TransactionState::{
    CompleteAbort, CompleteCommit, Empty, Ongoing, PrepareAbort, PrepareCommit,
};
use super::metadata::{ProducerEpoch, TopicPartition, TransactionMetadata, by_topic};
use crate::bugs::{self, Bug};
use std::collections::BTreeSet;
use wellhead_base::Code;

/// A request for one transactional id. `unused_id` is None until [`Reply::NeedsProducerId`].
#[derive(Debug, Clone)]
pub enum Request {
    /// A new producer fences its predecessors. One that names its `current` epoch bumps only that
    /// (KIP-360).
    Init {
        timeout_ms: i32,
        current: Option<ProducerEpoch>,
        embedded_in: Option<u64>,
        unused_id: Option<i64>,
    },
    Add {
        producer: ProducerEpoch,
        partitions: Vec<TopicPartition>,
        v2: bool,
    },
    Verify {
        producer: ProducerEpoch,
        partitions: Vec<TopicPartition>,
    },
    End {
        producer: ProducerEpoch,
        commit: bool,
        v2: bool,
        unused_id: Option<i64>,
    },
    /// Waits for the markers of a transaction that has ended, and changes nothing.
    AwaitMarkers,
}

/// The response to a [`Request`] that has not failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// The id and epoch with which the producer continues.
    Producer(ProducerEpoch),
    /// For each partition of the request, whether the ongoing transaction includes it.
    Enrolled(Vec<bool>),
    /// The caller must allocate a producer id, and repeat the request with it.
    NeedsProducerId,
    /// No decided transaction lacks a marker.
    MarkersWritten,
}

/// The result of a valid request.
pub(super) struct Transition {
    pub next: Option<TransactionMetadata>,
    /// None if the request must be decided again when the prepared transaction is complete.
    pub reply: Option<Reply>,
}

impl Transition {
    const HOLD: Self = Self { next: None, reply: None };

    fn reply(reply: Reply) -> Self {
        Self { next: None, reply: Some(reply) }
    }

    /// `next` is None for lack of a producer id.
    fn to(next: Option<TransactionMetadata>) -> Self {
        let reply = next.as_ref().map_or(Reply::NeedsProducerId, |m| Reply::Producer(m.owner()));
        Self { next, reply: Some(reply) }
    }
}

pub(super) fn decide(
    metadata: Option<&TransactionMetadata>,
    request: &Request,
    wall_ms: i64,
) -> Result<Transition, Code> {
    match (metadata, request) {
        (None, &Request::Init { timeout_ms, embedded_in, unused_id, .. }) => {
            Ok(Transition::to(unused_id.map(|id| TransactionMetadata {
                producer: ProducerEpoch { id, epoch: 0 },
                previous_producer_id: None,
                next_producer_id: None,
                state: Empty,
                partitions: BTreeSet::new(),
                timeout_ms,
                started_ms: -1,
                updated_ms: wall_ms,
                v2: false,
                embedded_in,
            })))
        }
        (Some(m), Request::AwaitMarkers) if m.state.is_prepared() => Ok(Transition::HOLD),
        (_, Request::AwaitMarkers) => Ok(Transition::reply(Reply::MarkersWritten)),
        (None, _) => Err(Code::INVALID_PRODUCER_ID_MAPPING),
        (Some(m), &Request::Init { timeout_ms, current: None, embedded_in, unused_id }) => {
            Ok(TransactionMetadata { embedded_in, ..m.clone() }.fence(timeout_ms, unused_id))
        }
        (Some(m), &Request::Init { timeout_ms, current: Some(producer), unused_id, .. }) => {
            m.recover(producer, timeout_ms, unused_id)
        }

        (Some(m), Request::Add { producer, partitions, v2 }) => {
            m.check_owner(*producer)?;
            m.add(partitions, *v2, wall_ms)
        }
        (Some(m), Request::Verify { producer, partitions }) => {
            m.check_owner(*producer)?;
            let enrolled = |partition| m.state == Ongoing && m.partitions.contains(partition);
            Ok(Transition::reply(Reply::Enrolled(partitions.iter().map(enrolled).collect())))
        }
        (Some(m), &Request::End { producer, commit, v2: false, .. }) => m.end_v1(producer, commit),
        (Some(m), &Request::End { producer, commit, unused_id, .. }) => {
            m.end_v2(producer, commit, unused_id)
        }
    }
}

impl TransactionMetadata {
    /// The coordinator's own abort. It needs no producer id, so it never waits for the controller.
    pub(super) fn aborted(&self, producer_may_recover: bool) -> Self {
        Self { v2: producer_may_recover, ..self.prepared(false, true) }
    }

    pub(super) fn completed(&self) -> Self {
        debug_assert!(self.state.is_prepared(), "completing {self:?}");
        Self {
            producer: self.owner(),
            previous_producer_id: self
                .next_producer_id
                .map_or(self.previous_producer_id, |_| Some(self.producer.id)),
            next_producer_id: None,
            state: if self.state == PrepareCommit { CompleteCommit } else { CompleteAbort },
            partitions: BTreeSet::new(),
            ..*self
        }
    }

    fn fence(&self, timeout_ms: i32, unused_id: Option<i64>) -> Transition {
        match self.state {
            Ongoing => Transition { next: Some(self.aborted(false)), reply: None },
            PrepareCommit | PrepareAbort => Transition::HOLD,
            _ => {
                let reset =
                    |next| Self { state: Empty, timeout_ms, started_ms: -1, v2: false, ..next };
                Transition::to(self.bumped(unused_id).map(reset))
            }
        }
    }

    /// The bump is stored as an empty v2 abort. Kafka stores `Empty`, and so fences a producer that
    /// retries after a failover.
    fn recover(
        &self,
        producer: ProducerEpoch,
        timeout_ms: i32,
        unused_id: Option<i64>,
    ) -> Result<Transition, Code> {
        let missed_bump = self.was_bumped_from(producer);
        if !missed_bump && producer != self.owner() {
            return Err(Code::PRODUCER_FENCED);
        }
        Ok(match self.state {
            Ongoing => {
                Transition { next: Some(Self { timeout_ms, ..self.aborted(true) }), reply: None }
            }
            PrepareCommit | PrepareAbort => Transition::HOLD,
            _ if missed_bump => self.repeat_bump(unused_id),
            _ => {
                Transition::to(self.empty_abort(unused_id).map(|next| Self { timeout_ms, ..next }))
            }
        })
    }

    fn add(
        &self,
        partitions: &[TopicPartition],
        v2: bool,
        wall_ms: i64,
    ) -> Result<Transition, Code> {
        if self.owner().epoch == i16::MAX {
            return Err(Code::PRODUCER_FENCED);
        }
        if self.state.is_prepared() {
            return Ok(Transition::HOLD);
        }
        let reply = Reply::Enrolled(vec![true; partitions.len()]);
        if partitions.iter().all(|partition| self.partitions.contains(partition)) {
            return Ok(Transition::reply(reply));
        }
        let started_ms = if self.state == Ongoing { self.started_ms } else { wall_ms };
        let mut next = Self { state: Ongoing, started_ms, v2, ..self.clone() };
        next.partitions.extend(partitions.iter().cloned());
        let bytes = by_topic(&next.partitions, |name, indexes| name.len() + 4 * indexes.len() + 8);
        if bytes.iter().sum::<usize>() > RECORD_BYTES_MAX {
            return Err(Code::INVALID_REQUEST);
        }
        Ok(Transition { next: Some(next), reply: Some(reply) })
    }

    /// A retry is never held: it could then end the next transaction, which has the same epoch.
    fn end_v1(&self, producer: ProducerEpoch, commit: bool) -> Result<Transition, Code> {
        self.check_owner(producer)?;
        if self.state == Ongoing {
            Ok(Transition::to(Some(self.prepared(commit, false))))
        } else if self.state.decision() == Some(commit) {
            Ok(Transition::reply(Reply::Producer(producer)))
        } else {
            Err(Code::INVALID_TXN_STATE)
        }
    }

    fn end_v2(
        &self,
        producer: ProducerEpoch,
        commit: bool,
        unused_id: Option<i64>,
    ) -> Result<Transition, Code> {
        if self.was_bumped_from(producer) {
            return match (self.state.decision(), commit) {
                // The commit lost to a timeout (KAFKA-20785).
                (Some(false), true) => Err(Code::PRODUCER_FENCED),
                (Some(true), false) => Err(Code::INVALID_TXN_STATE),
                _ => Ok(self.repeat_bump(unused_id)),
            };
        }
        self.check_owner(producer)?;
        Ok(match self.state {
            Ongoing => {
                let next = self.prepared(commit, !bugs::on(Bug::EpochNotBumped));
                Transition::to(if producer.is_exhausted() {
                    unused_id.map(|id| Self { next_producer_id: Some(id), ..next })
                } else {
                    Some(next)
                })
            }
            _ if commit => return Err(Code::INVALID_TXN_STATE),
            PrepareCommit | PrepareAbort => Transition::HOLD,
            // A batch may be on its way, and must not join the next transaction.
            _ => Transition::to(self.empty_abort(unused_id)),
        })
    }

    /// Tells the producer the epoch that it missed, but never the reserved one (KAFKA-20090).
    fn repeat_bump(&self, unused_id: Option<i64>) -> Transition {
        if self.owner().epoch < i16::MAX {
            Transition::reply(Reply::Producer(self.owner()))
        } else if self.state.is_prepared() {
            Transition::HOLD
        } else {
            Transition::to(self.bumped(unused_id))
        }
    }

    fn prepared(&self, commit: bool, bump: bool) -> Self {
        debug_assert_eq!(self.state, Ongoing, "a decision is final");
        let epoch = self.producer.epoch.saturating_add(i16::from(bump));
        Self {
            producer: ProducerEpoch { epoch, ..self.producer },
            state: if commit { PrepareCommit } else { PrepareAbort },
            v2: bump,
            ..self.clone()
        }
    }

    fn empty_abort(&self, unused_id: Option<i64>) -> Option<Self> {
        Some(Self { state: CompleteAbort, v2: true, ..self.bumped(unused_id)? })
    }

    fn bumped(&self, unused_id: Option<i64>) -> Option<Self> {
        debug_assert!(!self.state.is_open(), "bumping the epoch of {self:?}");
        let mut next = self.clone();
        if self.producer.is_exhausted() {
            next.producer = ProducerEpoch { id: unused_id?, epoch: 0 };
            next.previous_producer_id = Some(self.producer.id);
        } else {
            next.producer.epoch += 1;
        }
        Some(next)
    }

    /// The id and epoch of the ongoing or the next transaction.
    fn owner(&self) -> ProducerEpoch {
        self.next_producer_id.map_or(self.producer, |id| ProducerEpoch { id, epoch: 0 })
    }

    fn check_owner(&self, producer: ProducerEpoch) -> Result<(), Code> {
        let ids = [Some(self.producer.id), self.previous_producer_id, self.next_producer_id];
        if producer == self.owner() {
            Ok(())
        } else if ids.contains(&Some(producer.id)) {
            Err(Code::PRODUCER_FENCED)
        } else {
            Err(Code::INVALID_PRODUCER_ID_MAPPING)
        }
    }

    /// Whether `producer` is the owner, with its epoch from before the last decision.
    fn was_bumped_from(&self, producer: ProducerEpoch) -> bool {
        let precedes = match self.producer {
            ProducerEpoch { id, epoch: epoch @ 1.. } => {
                producer == ProducerEpoch { id, epoch: epoch - 1 }
            }
            _ => self.previous_producer_id == Some(producer.id) && producer.is_exhausted(),
        };
        precedes && self.v2 && self.state.decision().is_some()
    }
}
