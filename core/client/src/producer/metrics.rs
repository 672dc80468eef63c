//! Statistics recorded by the driver: batch sizes and the producer id.

use crate::stats::{ProducerIdStats, Window};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

#[derive(Default)]
pub(crate) struct ProducerMetrics {
    batches: Mutex<HashMap<Arc<str>, BatchWindows>>,
    id: Mutex<Option<AssignedProducerId>>,
}
/// A topic's batch sizes since the last snapshot.
#[derive(Default)]
pub(super) struct BatchWindows {
    pub bytes: Window,
    pub records: Window,
}
#[derive(Clone, Copy)]
struct AssignedProducerId {
    id: i64,
    epoch: i16,
    since_us: i64,
    count: u32,
}

impl ProducerMetrics {
    /// Records a sent batch.
    pub fn sent(&self, topic: &Arc<str>, bytes: usize, records: usize) {
        let mut all = self.batches.lock();
        if !all.contains_key(topic) {
            all.insert(topic.clone(), BatchWindows::default());
        }
        if let Some(b) = all.get_mut(topic) {
            b.bytes.add(bytes as u64);
            b.records.add(records as u64);
        }
    }
    pub fn set_producer_id(&self, id: i64, epoch: i16, now_us: i64) {
        let mut named = self.id.lock();
        let count = named.map_or(0, |n| n.count) + 1;
        *named = Some(AssignedProducerId { id, epoch, since_us: now_us, count });
    }

    /// Returns and resets the windows of all topics.
    pub(super) fn take_batches(&self) -> HashMap<Arc<str>, BatchWindows> {
        std::mem::take(&mut *self.batches.lock())
    }
    pub fn producer_id(&self, now_us: i64) -> ProducerIdStats {
        let id = *self.id.lock();
        ProducerIdStats {
            id: id.map_or(-1, |n| n.id),
            epoch: id.map_or(-1, |n| n.epoch),
            age: Duration::from_micros(id.map_or(0, |n| now_us - n.since_us).max(0) as u64),
            count: id.map_or(0, |n| n.count),
        }
    }
}
