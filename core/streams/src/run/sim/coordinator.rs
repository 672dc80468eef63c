//! A simulated transaction coordinator. A commit proceeds in single steps, also after its process
//! has died: pending offsets, the decision, and one marker after another in any order.

use super::Id;
use super::group::Group;
use super::log::Log;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{TopicPartition, TopicPartitionOffset};

/// A transaction whose markers are not all written.
#[derive(Default)]
pub struct Transaction {
    /// None: it never times out.
    pub deadline_ms: Option<i64>,
    /// The partitions without a marker.
    pub partitions: BTreeSet<TopicPartition>,
    pub pending_offsets: Vec<TopicPartitionOffset>,
    /// A commit in flight: the offsets that are still to be sent, and their generation.
    pub request: Option<(Vec<TopicPartitionOffset>, i32)>,
    /// True for a commit.
    pub decision: Option<bool>,
}

/// Each process has one transactional id.
#[derive(Default)]
pub struct Coordinator {
    pub transactions: BTreeMap<Id, Transaction>,
    /// Until they initialize a new producer.
    pub fenced: BTreeSet<Id>,
    pub commit_results: BTreeMap<Id, Result<()>>,
}

impl Coordinator {
    /// Aborts the transaction unless it is decided.
    pub fn fence(&mut self, id: Id) {
        self.fenced.insert(id);
        if let Some(transaction) = self.transactions.get_mut(&id) {
            transaction.decision.get_or_insert(false);
        }
    }

    pub fn ongoing(&mut self, id: Id) -> Result<&mut Transaction> {
        if self.fenced.contains(&id) {
            return Err(Error::fatal(Code::FENCED, "the producer is fenced"));
        }
        let transaction = self.transactions.get_mut(&id).expect("a transaction has begun");
        assert!(transaction.request.is_none() && transaction.decision.is_none(), "it is ending");
        Ok(transaction)
    }

    pub fn step(
        &mut self,
        id: Id,
        now_ms: i64,
        logs: &mut BTreeMap<TopicPartition, Log>,
        group: &mut Group,
        rng: &mut Rng,
    ) {
        let Some(transaction) = self.transactions.get_mut(&id) else { return };

        match (transaction.decision, transaction.request.take()) {
            (Some(commit), _) => {
                let nth = rng.below(transaction.partitions.len() as u64 + 1) as usize;
                if let Some(tp) = transaction.partitions.iter().nth(nth).cloned() {
                    logs.get_mut(&tp).expect("the topic exists").append_marker(id, commit);
                    transaction.partitions.remove(&tp);
                } else {
                    let offsets = transaction.pending_offsets.drain(..).filter(|_| commit);
                    group.offsets.extend(offsets.map(|o| (o.tp(), o)));
                }
                if transaction.partitions.is_empty() && transaction.pending_offsets.is_empty() {
                    self.transactions.remove(&id);
                }
            }
            (None, Some((offsets, _))) if offsets.is_empty() => {
                transaction.decision = Some(true);
                self.commit_results.insert(id, Ok(()));
            }
            // As in Kafka, the generation -1 is not checked.
            (None, Some((offsets, generation)))
                if [-1, group.generation_of(id)].contains(&generation) =>
            {
                transaction.pending_offsets = offsets;
                transaction.request = Some((Vec::new(), generation));
            }
            (None, Some(_)) => {
                self.commit_results.insert(id, Err(Code::ILLEGAL_GENERATION.into()));
            }
            (None, None) if transaction.deadline_ms.is_some_and(|ms| now_ms > ms) => {
                self.fence(id);
            }
            (None, None) => {}
        }
    }
}
