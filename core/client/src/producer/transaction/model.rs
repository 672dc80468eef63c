//! For tests: a model of Kafka's coordinator and partition leaders, for one transactional id.

use super::{Request, Session};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Code;
use wellhead_record::BatchRef;

/// The partition that stands for the group's offsets.
pub const OFFSETS: usize = usize::MAX;
/// Low, so that a run uses up several producer ids.
const EPOCH_MAX: i16 = 5;

#[derive(Default)]
pub struct Model {
    pub v2: bool,
    current: (i64, i16),
    /// The id and epoch before the producer's own last bump, which its retries may use.
    previous: Option<(i64, i16)>,
    pub expired: bool,
    added: BTreeSet<usize>,
    last_result: Option<bool>,
    /// The next sequence number of each partition in the current epoch.
    sequences: BTreeMap<usize, i32>,
    pending: Vec<(usize, i64)>,
    /// The partitions and values of each committed transaction.
    pub committed: Vec<Vec<(usize, i64)>>,
}

impl Model {
    /// Another producer initializes.
    pub fn fence(&mut self) {
        self.end(false);
        self.bump();
        self.previous = None;
    }

    pub fn time_out(&mut self) {
        if !self.added.is_empty() {
            self.end(false);
            self.bump();
            self.last_result = Some(false);
        }
    }

    /// The coordinator forgets the transactional id.
    pub fn expire(&mut self) {
        self.fence();
        (self.current, self.expired) = ((self.current.0 + 1, 0), true);
    }

    pub fn handle(&mut self, session: Session, request: &Request) -> Result<Option<Session>, Code> {
        let from = (session.producer_id, session.epoch);
        let is_retry = self.previous == Some(from);

        match request {
            Request::InitProducerId if self.expired => {
                self.expired = false;
            }
            _ if self.expired => return Err(Code::INVALID_PRODUCER_ID_MAPPING),
            Request::RecoverEpoch if is_retry && self.last_result == Some(false) => {}
            Request::RecoverEpoch => return Err(Code::PRODUCER_FENCED),
            Request::InitProducerId if session.producer_id < 0 => self.fence(),
            Request::InitProducerId if is_retry => {}
            Request::EndTxn { commit }
                if self.v2 && is_retry && self.last_result == Some(*commit) => {}
            _ if from != self.current => return Err(Code::PRODUCER_FENCED),
            Request::InitProducerId => {
                self.end(false);
                self.bump();
            }

            Request::AddPartitions(_) | Request::AddOffsets(_) if self.v2 => panic!("{request:?}"),
            Request::AddPartitions(partitions) => self.added.extend(partitions.iter().map(|p| p.1)),
            Request::AddOffsets(_) => self.added.extend([OFFSETS]),
            Request::CommitOffsets(sent) => {
                self.verify(OFFSETS)?;
                self.pending.retain(|(partition, _)| *partition != OFFSETS);
                self.pending.push((OFFSETS, sent.offsets[0].offset));
            }

            Request::EndTxn { commit } if !self.added.is_empty() || (self.v2 && !commit) => {
                self.end(*commit);
                self.last_result = Some(*commit);
                if self.v2 {
                    self.bump();
                }
            }
            Request::EndTxn { commit } if !self.v2 && self.last_result == Some(*commit) => {}
            Request::EndTxn { .. } => return Err(Code::INVALID_TXN_STATE),
        }

        let ((producer_id, epoch), v2) = (self.current, self.v2);
        let has_session = matches!(request, Request::InitProducerId | Request::RecoverEpoch)
            || (v2 && matches!(request, Request::EndTxn { .. }));
        Ok(has_session.then_some(Session { producer_id, epoch, v2 }))
    }

    /// A record's timestamp is its value.
    pub fn produce(&mut self, partition: usize, bytes: &[u8]) -> Result<(), Code> {
        let batch = BatchRef::parse(bytes).unwrap();
        assert!(batch.is_transactional(), "KAFKA-5364");
        if self.expired {
            return Err(Code::INVALID_PRODUCER_ID_MAPPING);
        }
        if (batch.producer_id(), batch.producer_epoch()) != self.current {
            return Err(Code::INVALID_PRODUCER_EPOCH);
        }
        self.verify(partition)?;
        let next = self.sequences.entry(partition).or_default();
        if batch.base_sequence() > *next {
            return Err(Code::OUT_OF_ORDER_SEQUENCE_NUMBER);
        }
        if batch.base_sequence() == *next {
            *next += batch.record_count();
            for record in batch.records(&mut Vec::new(), 1 << 20).unwrap() {
                self.pending.push((partition, record.unwrap().timestamp));
            }
        }
        Ok(())
    }

    fn verify(&mut self, partition: usize) -> Result<(), Code> {
        self.added.extend(self.v2.then_some(partition));
        self.added.contains(&partition).then_some(()).ok_or(Code::INVALID_TXN_STATE)
    }

    fn end(&mut self, commit: bool) {
        let mut written = std::mem::take(&mut self.pending);
        written.sort_by_key(|(partition, _)| *partition);
        if commit && !written.is_empty() {
            self.committed.push(written);
        }
        self.added.clear();
        self.last_result = None;
    }

    fn bump(&mut self) {
        let (id, epoch) = *self.previous.insert(self.current);
        self.current = if epoch == EPOCH_MAX { (id + 1, 0) } else { (id, epoch + 1) };
        self.sequences.clear();
    }
}
