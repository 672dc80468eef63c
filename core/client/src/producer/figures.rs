//! What a producer can tell about itself. Owns the figures of batches that were sent; the others are read from their owners when asked.

use super::driver::Core;
use super::topic::{State, Topic};
use crate::stats::{PartitionStats, ProducerIdStats, Stats, TopicStats, Window};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

#[derive(Default)]
pub(crate) struct Figures {
    batches: Mutex<HashMap<Arc<str>, Batches>>,
    id: Mutex<Option<Named>>,
}
/// A topic's batches since the last look.
#[derive(Default)]
struct Batches {
    bytes: Window,
    records: Window,
}
#[derive(Clone, Copy)]
struct Named {
    id: i64,
    epoch: i16,
    since_us: i64,
    count: u32,
}

impl Figures {
    /// A batch goes out.
    pub fn sent(&self, topic: &Arc<str>, bytes: usize, records: usize) {
        let mut all = self.batches.lock();
        if !all.contains_key(topic) {
            all.insert(topic.clone(), Batches::default());
        }
        if let Some(b) = all.get_mut(topic) {
            b.bytes.add(bytes as u64);
            b.records.add(records as u64);
        }
    }
    /// The cluster gave a producer id.
    pub fn named(&self, id: i64, epoch: i16, now_us: i64) {
        let mut named = self.id.lock();
        let count = named.map_or(0, |n| n.count) + 1;
        *named = Some(Named { id, epoch, since_us: now_us, count });
    }
}

impl Core {
    pub fn stats(&self) -> Stats {
        let (outstanding, bytes, acknowledged) = self.reports.stats();
        let mut batches = std::mem::take(&mut *self.reports.figures.batches.lock());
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
        let mut acknowledged = acknowledged;
        for p in &mut partitions {
            if let Some(sum) = acknowledged.remove(&(p.topic.clone(), p.partition)) {
                (p.records, p.record_bytes) = sum;
            }
        }
        // Of topics that have fewer partitions than before.
        for ((topic, partition), (n, bytes)) in acknowledged {
            partitions.push(PartitionStats { records: n, record_bytes: bytes, ..PartitionStats::new(topic, partition, -1) });
        }
        for p in &partitions {
            records += p.records;
            record_bytes += p.record_bytes;
        }
        let (records_max, bytes_max) = self.reports.bounds();
        let id = *self.reports.figures.id.lock();
        let now_us = self.cluster.clock.mono_us();
        let producer_id = ProducerIdStats {
            id: id.map_or(-1, |n| n.id),
            epoch: id.map_or(-1, |n| n.epoch),
            age: Duration::from_micros(id.map_or(0, |n| now_us - n.since_us).max(0) as u64),
            count: id.map_or(0, |n| n.count),
        };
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
        State::Known(parts) => {
            let row = |acc: &Arc<super::accumulator::Accumulator>| {
                let queue = acc.queue.lock();
                let ((records, bytes), beyond) = (queue.waiting(), queue.beyond);
                PartitionStats {
                    waiting_records: records as u64,
                    waiting_bytes: bytes as u64,
                    under_way: beyond.records as u64,
                    next_sequence: beyond.next_sequence,
                    ..PartitionStats::new(topic.name.clone(), acc.partition, -1)
                }
            };
            (parts.iter().map(row).collect(), (0, 0))
        }
        State::Unknown { waiting, .. } => (Vec::new(), (waiting.len() as u64, waiting.iter().map(|w| w.size as u64).sum())),
    }
}
