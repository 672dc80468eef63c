//! The age of the open transactions in the partitions that this node leads.
//!
//! A batch's timestamp is the producer's choice, so a transaction is timed from when this node
//! first saw it as the leader.

use super::{Partition, Partitions};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::TopicId;
use wellhead_base::meter::Counter;
use wellhead_log::ActiveProducer;

/// Tracks open transactions between scans.
#[derive(Default)]
pub(crate) struct OpenTransactions {
    /// Monotonic, by topic, partition and first offset.
    first_seen_ms: Mutex<BTreeMap<(TopicId, i32, i64), i64>>,
    pub hanging_aborted: Counter,
}

/// A transaction that has no marker in one partition.
pub(crate) struct OpenTransaction {
    pub partition: Arc<Partition>,
    pub producer: ActiveProducer,
    pub age_ms: i64,
}

impl OpenTransactions {
    /// Skips logs that are not loaded; no consumer can be waiting on those.
    pub fn scan(&self, partitions: &Partitions, now_ms: i64) -> Vec<OpenTransaction> {
        let mut first_seen_ms = self.first_seen_ms.lock();
        let (previous, mut open) = (std::mem::take(&mut *first_seen_ms), Vec::new());
        let mut led = partitions.all();
        led.retain(|(.., partition)| partition.leader_state().is_leader());
        led.sort_unstable_by_key(|(topic, index, _)| (*topic, *index));
        for (topic, index, partition) in led {
            for producer in partition.log.open_transactions() {
                let key = (topic, index, producer.current_txn_start_offset);
                let since_ms = previous.get(&key).map_or(now_ms, |ms| now_ms.min(*ms));
                first_seen_ms.insert(key, since_ms);
                let partition = partition.clone();
                open.push(OpenTransaction { partition, producer, age_ms: now_ms - since_ms });
            }
        }
        open
    }
}
