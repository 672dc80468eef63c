//! A producer of the simulated cluster, whose records may arrive after its process has died.

use super::{Id, SentRecord, SimRecord, World};
use crate::run::port::Producer;
use crate::run::topics::COMMITS_SUFFIX;
use crate::run::writer::COMMIT_HEADER;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;
use wellhead_base::env::Clock;
use wellhead_base::{Error, Result};
use wellhead_client::{DeliveryReport, Persisted, ProducerRecord, TimestampType, TopicPartition};
use wellhead_record::partitioner::Partitioner;

pub struct SimProducer {
    pub world: Rc<World>,
    pub id: Id,
    pub partitioner: Partitioner,
    pub transactional: bool,
    pub pending: RefCell<VecDeque<(SentRecord, u64)>>,
    pub reports: RefCell<VecDeque<DeliveryReport>>,
}

impl SimProducer {
    /// The oldest record arrives and is acknowledged.
    fn deliver_one(&self) {
        if self.world.holds_records.get() {
            return;
        }
        let Some((sent, token)) = self.pending.borrow_mut().pop_front() else { return };
        let (tp, time) = (sent.0.clone(), sent.1.time);
        let valid = self.world.topics.borrow()[&tp].validate(&sent.1, self.world.clock.wall_ms());
        let appended =
            valid.and_then(|()| self.world.deliver(sent, self.transactional.then_some(self.id)));
        self.reports.borrow_mut().push_back(DeliveryReport {
            topic: tp.topic,
            partition: tp.partition,
            base_offset: *appended.as_ref().unwrap_or(&-1),
            leader_epoch: 0,
            timestamp_type: TimestampType::CreateTime,
            timestamps: vec![time],
            tokens: vec![token],
            error: appended.err(),
            persisted: Persisted::Yes,
            latency: Duration::ZERO,
        });
    }
}

impl SimProducer {
    fn send(&self, r: &ProducerRecord<'_>) -> Result<()> {
        self.world.alive(self.id)?;
        if self.world.below(16) == 0 {
            self.world.inject_faults(self.id)?;
        }
        let count =
            self.world.topics.borrow().keys().filter(|tp| *tp.topic == *r.topic).count() as u32;
        let chosen = || self.partitioner.choose(r.key, count, &mut self.world.rng.borrow_mut());
        let partition = if r.partition >= 0 { r.partition } else { chosen().unwrap_or(0) };
        let rec = SimRecord {
            key: r.key.map(<[u8]>::to_vec),
            value: r.value.map(<[u8]>::to_vec),
            time: if r.timestamp_ms == 0 { self.world.clock.wall_ms() } else { r.timestamp_ms },
        };
        let tag = r.headers.iter().find(|(name, _)| *name == COMMIT_HEADER);
        let sent =
            (TopicPartition::new(r.topic, partition), rec, tag.and_then(|h| h.1).map(Vec::from));
        self.pending.borrow_mut().push_back((sent, r.token));
        // The commit of a transaction flushes its commit record.
        let is_flushed = self.transactional && r.topic.ends_with(COMMITS_SUFFIX);
        if is_flushed || self.world.below(4) == 0 {
            self.deliver_one();
        }
        Ok(())
    }
}

impl Producer for SimProducer {
    fn send_all(&self, records: &mut &[ProducerRecord<'_>]) -> Result<()> {
        std::iter::from_fn(|| records.split_off_first()).try_for_each(|record| self.send(record))
    }
    fn poll_reports(&self, max: usize, _: Duration) -> Vec<DeliveryReport> {
        let mut reports = self.reports.borrow_mut();
        let n = reports.len().min(max);
        reports.drain(..n).collect()
    }
    fn reports_waiting(&self) -> usize {
        // A producer also sends in the background.
        while !self.world.is_dead(self.id) && self.world.below(3) > 0 {
            self.deliver_one();
        }

        self.reports.borrow().len()
    }
    fn flush(&self, _: Duration) -> usize {
        if self.world.holds_records.get() && !self.pending.borrow().is_empty() {
            self.world.dead.borrow_mut().insert(self.id);
        }
        while !self.pending.borrow().is_empty() && self.world.inject_faults(self.id).is_ok() {
            for _ in 0..=self.world.below(8) {
                self.deliver_one();
            }
        }
        self.pending.borrow().len()
    }
    fn fatal_error(&self) -> Option<Error> {
        self.world.alive(self.id).err()
    }
    fn close(&self) {
        if self.transactional && !self.world.is_dead(self.id) {
            self.world.coordinator.borrow_mut().fence(self.id);
        }
    }
}

impl Drop for SimProducer {
    /// Some of what a dead process sent is on its way, and may come long after.
    fn drop(&mut self) {
        if self.transactional {
            return;
        }
        let (mut sent, now_ms) = (self.pending.take(), self.world.clock.wall_ms());
        let topics = self.world.topics.borrow();
        sent.retain(|((tp, r, _), _)| {
            topics.get(tp).is_none_or(|log| log.validate(r, now_ms).is_ok())
        });
        let n = self.world.below(sent.len() as u64 + 1) as usize;
        let n = if self.world.holds_records.get() { sent.len() } else { n };
        self.world.late.borrow_mut().extend(sent.into_iter().take(n).map(|(sent, _)| sent));
    }
}
