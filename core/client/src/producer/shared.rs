//! The state shared by sending threads and the driver, and the producer's statistics.

use super::accumulator::{Accumulator, BatchLimits};
use super::metrics::ProducerMetrics;
use super::reports::ReportQueue;
use super::shared_transaction::SharedTransaction;
use super::topic::{Partitioning, SharedMailbox, Topic, TopicState, Topics};
use crate::cluster::Cluster;
use crate::config::ProducerConfig;
use crate::stats::{PartitionStats, Stats, TopicStats};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use wellhead_base::Error;

pub(crate) struct ProducerCore {
    pub cfg: ProducerConfig,
    pub cluster: Arc<Cluster>,
    pub limits: BatchLimits,
    pub topics: Topics,
    pub mailbox: SharedMailbox,
    pub notify: Arc<Notify>,
    /// Set with a `transactional.id`.
    pub transaction: Option<Box<SharedTransaction>>,
    pub reports: ReportQueue,
    pub metrics: ProducerMetrics,
    /// The number of active flushes. While nonzero, the linger is ignored.
    pub flushing: AtomicUsize,
    pub closing: AtomicBool,
    pub fatal: Mutex<Option<Error>>,
}

impl ProducerCore {
    /// Stops the driver and fails all queued records.
    pub fn stop(&self) {
        self.closing.store(true, Ordering::Release);
        self.notify.notify_one();
    }
    /// See `SharedTransaction::abandon`.
    pub fn abandon_transaction(&self, timeout: Duration) -> bool {
        self.transaction.as_ref().is_none_or(|t| t.abandon(timeout))
    }
    pub fn partitioning(&self) -> Partitioning<'_> {
        Partitioning {
            partitioner: self.cfg.partitioner,
            sticky_ms: self.cfg.sticky_ms,
            limits: &self.limits,
        }
    }

    pub fn stats(&self) -> Stats {
        let (outstanding, bytes, mut acknowledged) = self.reports.stats();
        let mut batches = self.metrics.take_batches();
        let (mut partitions, mut topics) = (Vec::new(), Vec::new());
        for topic in self.topics.all() {
            let (rows, waiting) = rows(&topic);
            partitions.extend(rows);
            let sent = batches.remove(&topic.name).unwrap_or_default();
            topics.push(TopicStats {
                topic: topic.name.clone(),
                batch_bytes: sent.bytes,
                batch_records: sent.records,
                waiting_records: waiting.0,
                waiting_bytes: waiting.1,
                ..TopicStats::default()
            });
        }

        let (mut records, mut record_bytes) = (0, 0);
        for p in &mut partitions {
            if let Some(sum) = acknowledged.remove(&(p.topic.clone(), p.partition)) {
                (p.records, p.record_bytes) = sum;
            }
        }

        // Partitions that no longer exist.
        for ((topic, partition), (n, bytes)) in acknowledged {
            partitions.push(PartitionStats {
                records: n,
                record_bytes: bytes,
                ..PartitionStats::new(topic, partition, -1)
            });
        }
        for p in &partitions {
            records += p.records;
            record_bytes += p.record_bytes;
        }

        let (records_max, bytes_max) = self.reports.bounds();
        let producer_id = self.metrics.producer_id(self.cluster.clock.mono_us());
        self.cluster.stats(Stats {
            waiting_records: outstanding as u64,
            waiting_bytes: bytes as u64,
            records,
            record_bytes,
            partitions,
            topics,
            events_waiting: self.reports.waiting(),
            records_max: if records_max == usize::MAX { 0 } else { records_max as u64 },
            bytes_max: bytes_max as u64,
            producer_id: self.cfg.idempotent.then_some(producer_id),
            fatal: self.fatal.lock().clone(),
            ..Stats::default()
        })
    }
}

/// A topic's partitions, and the records and bytes that wait for its metadata.
fn rows(topic: &Topic) -> (Vec<PartitionStats>, (u64, u64)) {
    match &*topic.state.read() {
        TopicState::Known(parts) => {
            let row = |acc: &Arc<Accumulator>| {
                let queue = acc.queue.lock();
                let ((records, bytes), progress) = (queue.waiting(), queue.sender_progress);
                PartitionStats {
                    waiting_records: records as u64,
                    waiting_bytes: bytes as u64,
                    under_way: progress.records as u64,
                    next_sequence: progress.next_sequence,
                    ..PartitionStats::new(topic.name.clone(), acc.partition, -1)
                }
            };
            (parts.iter().map(row).collect(), (0, 0))
        }
        TopicState::Unknown { waiting, .. } => {
            (Vec::new(), (waiting.len() as u64, waiting.iter().map(|w| w.size as u64).sum()))
        }
    }
}
