//! What compaction must know about producers and their transactions (Kafka's
//! `CleanedTransactionMetadata`). No I/O.
//!
//! A marker must outlive the batches of its transaction, which may be in earlier segments
//! (KAFKA-8351). So one [`ProducerRetention`] observes a whole run, from the first segment on.

use crate::batch::BatchHeader;
use crate::segment::Segment;
use crate::txn_index::AbortedTxn;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

pub(super) struct ProducerRetention {
    /// Each producer's epoch, and the offset of its last record in that epoch.
    last_records: HashMap<i64, (i16, Option<i64>)>,
    /// The first offset of each aborted transaction, by producer id and marker offset.
    aborted: BTreeMap<(i64, i64), i64>,
    /// The producers with a batch since their last marker.
    in_transaction: HashSet<i64>,
    /// Part of the log was unreadable, so any later marker may still have batches.
    pub saw_corruption: bool,
}

impl ProducerRetention {
    pub(super) fn new(
        last_records: HashMap<i64, (i16, Option<i64>)>,
        segments: &[Arc<Segment>],
    ) -> Self {
        let mut aborted = BTreeMap::new();
        for segment in segments {
            let entry = |txn: &AbortedTxn| ((txn.producer_id, txn.last_offset), txn.first_offset);
            aborted.extend(segment.aborted.entries().iter().map(entry));
        }
        Self { last_records, aborted, in_transaction: HashSet::new(), saw_corruption: false }
    }

    pub(super) fn is_aborted(&self, h: &BatchHeader) -> bool {
        let later = (h.producer_id, h.base_offset)..=(h.producer_id, i64::MAX);
        h.is_transactional()
            && self.aborted.range(later).next().is_some_and(|(_, first)| *first <= h.base_offset)
    }

    /// Whether a replay needs the batch to restore its producer's sequence or epoch.
    pub(super) fn is_last_of_producer(&self, h: &BatchHeader) -> bool {
        self.last_records.get(&h.producer_id).is_some_and(|&(epoch, last)| {
            last.map_or(h.is_marker() && h.producer_epoch == epoch, |last| last == h.last_offset())
        })
    }

    /// Takes the run's next batch. Returns true for a marker whose transaction has no batches left.
    pub(super) fn observe(&mut self, h: &BatchHeader) -> bool {
        if !h.is_marker() {
            self.in_transaction.extend(h.is_transactional().then_some(h.producer_id));
            return false;
        }
        let had_batches = h.record_count > 0 && self.in_transaction.remove(&h.producer_id);
        let obsolete = !had_batches && !self.saw_corruption;
        if obsolete {
            self.aborted.remove(&(h.producer_id, h.last_offset()));
        }
        obsolete
    }

    /// The transaction index of the segment that replaces `group`, whose batches were observed.
    pub(super) fn index_of(&self, group: &[Arc<Segment>]) -> Vec<AbortedTxn> {
        let all = group.iter().flat_map(|segment| segment.aborted.entries().to_vec());
        all.filter(|txn| self.aborted.contains_key(&(txn.producer_id, txn.last_offset))).collect()
    }
}
