//! A single-threaded in-memory cluster. At any call a process may crash, be evicted from its group,
//! or stall while other processes run.

use super::Id;
use super::group::{Group, Next};
use crate::run::port::{Cluster, Consumer, Producer, TopicInfo};
use bytes::Bytes;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::env::{Clock, ManualClock, Rng};
use wellhead_base::{Code, Error, Result};
use wellhead_client::admin::{NewTopic, OffsetSpec};
use wellhead_client::{
    DeliveryReport, Event, OFFSET_BEGINNING, OFFSET_END, OFFSET_INVALID, Persisted, ProducerRecord,
    RecordSet, TimestampType, TopicPartition, TopicPartitionOffset,
};
use wellhead_record::partitioner::Partitioner;
use wellhead_record::{BatchBuilder, BuilderOptions, NO_HEADERS};

#[derive(Clone, Debug)]
pub struct SimRecord {
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub time: i64,
}

#[derive(Default)]
pub struct Log {
    pub first: i64,
    /// Of every offset from 0 on, also of those that were deleted.
    pub records: Vec<SimRecord>,
}
impl Log {
    pub fn end(&self) -> i64 {
        self.records.len() as i64
    }
}

/// How often things happen, of 10,000 calls.
#[derive(Clone, Copy, Default, Debug)]
pub struct Faults {
    pub crashes: u64,
    /// The group gives up on a process that is alive.
    pub evictions: u64,
    /// Others go on before the call does.
    pub stalls: u64,
}

pub struct World {
    pub clock: Arc<ManualClock>,
    pub rng: RefCell<Rng>,
    pub faults: Cell<Faults>,
    pub topics: RefCell<BTreeMap<TopicPartition, Log>>,
    pub group: RefCell<Group>,
    dead: RefCell<BTreeSet<Id>>,
    /// Records of the dead that are still on their way.
    late: RefCell<VecDeque<(TopicPartition, SimRecord)>>,
    /// Gives a turn to a process that is in none.
    pub other: RefCell<Option<Rc<dyn Fn()>>>,
    /// Of all that was written and committed: the same seed gives the same.
    trace: RefCell<DefaultHasher>,
}

impl World {
    pub fn new(seed: u64, faults: Faults) -> World {
        World {
            clock: Arc::new(ManualClock::at(1_700_000_000_000)),
            rng: RefCell::new(Rng::seeded(seed)),
            faults: Cell::new(faults),
            topics: RefCell::default(),
            group: RefCell::default(),
            dead: RefCell::default(),
            late: RefCell::default(),
            other: RefCell::default(),
            trace: RefCell::default(),
        }
    }
    pub fn below(&self, n: u64) -> u64 {
        self.rng.borrow_mut().below(n)
    }
    pub fn trace(&self) -> u64 {
        self.trace.borrow().finish()
    }
    pub fn add_topic(&self, name: &str, partitions: i32) {
        for partition in 0..partitions {
            self.topics.borrow_mut().entry(TopicPartition::new(name, partition)).or_default();
        }
    }

    /// Retention deletes all records of a topic.
    pub fn expire(&self, name: &str) {
        for (_, log) in self.topics.borrow_mut().iter_mut().filter(|(tp, _)| *tp.topic == *name) {
            log.first = log.end();
        }
    }

    /// Gives the record's offset.
    pub fn append(&self, tp: &TopicPartition, rec: SimRecord) -> i64 {
        (tp, &rec.key, &rec.value).hash(&mut *self.trace.borrow_mut());
        let mut topics = self.topics.borrow_mut();
        let log = topics.get_mut(tp).expect("the topic is there");
        log.records.push(rec);
        log.end() - 1
    }
    pub fn is_dead(&self, id: Id) -> bool {
        self.dead.borrow().contains(&id)
    }
    fn alive(&self, id: Id) -> Result<()> {
        if self.is_dead(id) {
            Err(Error::new(Code::DESTROY, "this process was killed"))
        } else {
            Ok(())
        }
    }
    /// Delivers everything still in flight.
    pub fn deliver_late(&self) {
        while self.late_one() {}
    }
    fn late_one(&self) -> bool {
        let next = self.late.borrow_mut().pop_front();
        next.map(|(tp, r)| self.append(&tp, r)).is_some()
    }
    /// Every call of a process passes here.
    fn inject_faults(&self, id: Id) -> Result<()> {
        self.alive(id)?;
        let (f, dice) = (self.faults.get(), self.below(10_000));
        if dice < f.crashes {
            self.dead.borrow_mut().insert(id);
        } else if dice < f.crashes + f.evictions {
            self.group.borrow_mut().remove(id);
        }
        if self.below(10_000) < f.stalls {
            let other = self.other.borrow().clone();
            for _ in 0..self.below(40) {
                if let Some(turn) = &other {
                    turn();
                }
                if self.below(4) == 0 {
                    self.late_one();
                }
            }
        }
        self.alive(id)
    }
}

/// The cluster as one process sees it.
pub struct SimCluster {
    pub world: Rc<World>,
    pub id: Id,
}

impl Cluster for SimCluster {
    fn group_consumer(&self, _: &str) -> Result<Box<dyn Consumer>> {
        self.world.inject_faults(self.id)?;
        Ok(Box::new(SimConsumer::new(&self.world, self.id)))
    }
    fn standalone_consumer(&self) -> Result<Box<dyn Consumer>> {
        self.group_consumer("")
    }
    fn producer(&self, partitioner: &str) -> Result<Box<dyn Producer>> {
        self.world.inject_faults(self.id)?;
        let partitioner = Partitioner::parse(partitioner).expect("its name is known");
        Ok(Box::new(SimProducer {
            world: self.world.clone(),
            id: self.id,
            partitioner,
            pending: RefCell::default(),
            reports: RefCell::default(),
        }))
    }
    fn topics(&self) -> Result<Vec<TopicInfo>> {
        self.world.inject_faults(self.id)?;
        Ok(counts(&self.world)
            .into_iter()
            .map(|(name, partitions)| TopicInfo { id: name.clone(), name, partitions })
            .collect())
    }
    fn create_topics(&self, topics: &[NewTopic]) -> Result<Vec<(String, Result<()>)>> {
        self.world.inject_faults(self.id)?;
        let have = counts(&self.world);
        let one = |t: &NewTopic| {
            if have.contains_key(&t.name) {
                return Err(Error::code(Code::TOPIC_ALREADY_EXISTS));
            }
            self.world.add_topic(&t.name, t.partitions.max(1));
            Ok(())
        };
        Ok(topics.iter().map(|t| (t.name.clone(), one(t))).collect())
    }
    fn delete_topic(&self, _: &str) -> Result<()> {
        unreachable!("programs here share their topics")
    }
    fn groups(&self) -> Result<Vec<String>> {
        unreachable!("programs here share their topics")
    }
    fn group_offsets(&self, _: &str) -> Result<Vec<TopicPartitionOffset>> {
        self.world.inject_faults(self.id)?;
        Ok(self.world.group.borrow().offsets.values().cloned().collect())
    }
    fn members(&self, _: &str) -> Result<Vec<String>> {
        self.world.inject_faults(self.id)?;
        let mut group = self.world.group.borrow_mut();
        self.world.dead.borrow().iter().for_each(|id| group.remove(*id));
        Ok(vec![crate::run::client_config::MARKER_PROTOCOL_TAG.to_owned(); group.members()])
    }
    fn commit_idle(&self, _: &str, offsets: &[TopicPartitionOffset]) -> Result<()> {
        self.world.inject_faults(self.id)?;
        if self.world.group.borrow().members() > 0 {
            return Err(Error::code(Code::UNKNOWN_MEMBER_ID));
        }
        self.world.group.borrow_mut().offsets.extend(offsets.iter().map(|o| (o.tp(), o.clone())));
        self.world.inject_faults(self.id)
    }
    fn is_compacted(&self, _: &str) -> Result<bool> {
        Ok(false)
    }
    fn probe(&self, partitions: &[TopicPartition]) -> Result<Vec<i64>> {
        if self.world.below(10_000) < self.world.faults.get().stalls {
            return Err(Error::code(Code::TIMED_OUT));
        }
        self.list_offsets(partitions, OffsetSpec::Latest, true)
    }
    fn delete_group(&self, _: &str) -> Result<()> {
        unreachable!("programs here share their topics")
    }
    fn list_offsets(
        &self,
        partitions: &[TopicPartition],
        which: OffsetSpec,
        _: bool,
    ) -> Result<Vec<i64>> {
        self.world.inject_faults(self.id)?;
        let topics = self.world.topics.borrow();
        let place =
            |tp| if which == OffsetSpec::Earliest { topics[tp].first } else { topics[tp].end() };
        Ok(partitions.iter().map(place).collect())
    }
    fn delete_records(&self, before: &[TopicPartitionOffset]) -> Result<Vec<TopicPartitionOffset>> {
        self.world.inject_faults(self.id)?;
        let mut topics = self.world.topics.borrow_mut();
        for o in before {
            let log = topics.get_mut(&o.tp()).expect("the topic is there");
            log.first = log.first.max(o.offset);
        }
        Ok(before.to_vec())
    }
}

fn counts(world: &World) -> BTreeMap<String, i32> {
    let mut out = BTreeMap::new();
    world.topics.borrow().keys().for_each(|tp| *out.entry(tp.topic.to_string()).or_insert(0) += 1);
    out
}

struct FetchPosition {
    next: i64,
    /// The high watermark at the last fetch.
    high: i64,
    reported_eof: i64,
    paused: bool,
}

#[derive(Default)]
struct ConsumerState {
    topics: BTreeSet<String>,
    positions: BTreeMap<TopicPartition, FetchPosition>,
    owns: bool,
    /// The application has not yet handled an assignment or revocation.
    asked: bool,
}

struct SimConsumer {
    world: Rc<World>,
    id: Id,
    at: RefCell<ConsumerState>,
}

impl SimConsumer {
    fn new(world: &Rc<World>, id: Id) -> SimConsumer {
        SimConsumer { world: world.clone(), id, at: RefCell::default() }
    }
    /// The group's next rebalance event.
    fn rebalance_event(&self, at: &mut ConsumerState) -> Option<Event> {
        if self.world.below(20) == 0 {
            // The sessions of the dead end.
            self.world
                .dead
                .borrow()
                .iter()
                .for_each(|id| self.world.group.borrow_mut().remove(*id));
        }
        let counts =
            counts(&self.world).into_iter().filter(|(t, _)| at.topics.contains(t)).collect();
        let silent = |id| self.world.is_dead(id) || self.world.faults.get().evictions > 0;
        let next = self.world.group.borrow_mut().heartbeat(
            self.id,
            at.owns,
            &counts,
            silent,
            &mut self.world.rng.borrow_mut(),
        );
        at.asked = matches!(next, Next::Leave(_) | Next::Take(_));
        match next {
            Next::GoOn | Next::Wait => None,
            Next::Leave(lost) => Some(Event::Revoke {
                partitions: at.positions.iter().map(|(tp, p)| tp.at(p.next)).collect(),
                lost,
            }),
            Next::Take(has) => {
                at.owns = true;
                Some(Event::Assign(has.iter().map(|tp| tp.at(OFFSET_INVALID)).collect()))
            }
        }
    }
    fn records(&self, at: &mut ConsumerState, max: usize) -> Vec<Event> {
        let topics = self.world.topics.borrow();
        let mut out = Vec::new();
        for (tp, place) in at.positions.iter_mut().filter(|(_, p)| !p.paused) {
            let log = &topics[tp];
            place.next = place.next.max(log.first);
            if place.next >= log.end() {
                if place.reported_eof != log.end() {
                    place.reported_eof = log.end();
                    out.push(Event::PartitionEof {
                        topic: tp.topic.clone(),
                        partition: tp.partition,
                        offset: log.end(),
                    });
                }
                continue;
            }
            if self.world.below(3) == 0 {
                continue;
            }
            let n = 1 + self.world.below((log.end() - place.next).min(max as i64) as u64) as i64;
            let mut batch = BatchBuilder::new(BuilderOptions {
                base_offset: place.next,
                ..BuilderOptions::default()
            });
            for r in &log.records[place.next as usize..(place.next + n) as usize] {
                batch
                    .append(r.time, r.key.as_deref(), r.value.as_deref(), NO_HEADERS)
                    .expect("a small record");
            }
            let batch = Bytes::from(batch.finish().expect("a small batch"));
            out.extend(
                RecordSet::from_batches(tp.topic.clone(), tp.partition, batch)
                    .expect("a whole batch")
                    .into_iter()
                    .map(Event::Records),
            );
            place.next += n;
            place.high = log.end();
        }
        out
    }
    fn pause(&self, partitions: &[TopicPartition], paused: bool) -> Result<()> {
        self.world.inject_faults(self.id)?;
        let mut at = self.at.borrow_mut();
        for tp in partitions {
            at.positions
                .get_mut(tp)
                .ok_or_else(|| Error::new(Code::STATE, format!("{tp} is not assigned")))?
                .paused = paused;
        }
        Ok(())
    }
}

impl Consumer for SimConsumer {
    fn subscribe(&self, topics: &[&str]) -> Result<()> {
        self.world.inject_faults(self.id)?;
        self.at.borrow_mut().topics = topics.iter().map(|t| (*t).to_owned()).collect();
        Ok(())
    }
    fn assign(&self, places: &[TopicPartitionOffset]) -> Result<()> {
        self.world.inject_faults(self.id)?;
        let topics = self.world.topics.borrow();
        let place = |o: &TopicPartitionOffset| {
            let next = match o.offset {
                OFFSET_BEGINNING => topics[&o.tp()].first,
                OFFSET_END => topics[&o.tp()].end(),
                n => n,
            };
            (
                o.tp(),
                FetchPosition {
                    next,
                    high: OFFSET_INVALID,
                    reported_eof: OFFSET_INVALID,
                    paused: false,
                },
            )
        };
        let mut at = self.at.borrow_mut();
        (at.positions, at.asked) = (places.iter().map(place).collect(), false);
        Ok(())
    }
    fn unassign(&self) -> Result<()> {
        self.world.inject_faults(self.id)?;
        let mut at = self.at.borrow_mut();
        at.positions.clear();
        (at.owns, at.asked) = (false, false);
        Ok(())
    }
    fn incremental_unassign(&self, partitions: &[TopicPartition]) -> Result<()> {
        self.world.inject_faults(self.id)?;
        self.at.borrow_mut().positions.retain(|tp, _| !partitions.contains(tp));
        Ok(())
    }
    fn poll(&self, records_max: usize, wait: Duration) -> Result<Vec<Event>> {
        self.world.inject_faults(self.id)?;
        let mut at = self.at.borrow_mut();
        let group = !at.topics.is_empty();
        assert!(!at.asked, "process {} did not answer a rebalance", self.id);
        let mut out: Vec<Event> =
            if group { self.rebalance_event(&mut at).into_iter().collect() } else { Vec::new() };
        if !at.asked {
            out.extend(self.records(&mut at, records_max));
        }
        if out.is_empty() {
            self.world.clock.advance(wait.as_millis() as i64);
        }
        Ok(out)
    }
    fn pause(&self, partitions: &[TopicPartition]) -> Result<()> {
        self.pause(partitions, true)
    }
    fn resume(&self, partitions: &[TopicPartition]) -> Result<()> {
        self.pause(partitions, false)
    }
    fn cached_watermarks(&self, partition: &TopicPartition) -> (i64, i64) {
        self.at.borrow().positions.get(partition).map_or((OFFSET_INVALID, OFFSET_INVALID), |p| {
            (self.world.topics.borrow()[partition].first, p.high)
        })
    }
    fn committed(&self, partitions: &[TopicPartition]) -> Result<Vec<TopicPartitionOffset>> {
        self.world.inject_faults(self.id)?;
        let group = self.world.group.borrow();
        Ok(partitions
            .iter()
            .map(|tp| group.offsets.get(tp).cloned().unwrap_or_else(|| tp.at(OFFSET_INVALID)))
            .collect())
    }
    fn commit(&self, offsets: &[TopicPartitionOffset]) -> Result<Vec<TopicPartitionOffset>> {
        self.world.inject_faults(self.id)?;
        self.world.group.borrow_mut().commit(self.id, offsets)?;
        for o in offsets {
            (o.tp(), o.offset).hash(&mut *self.world.trace.borrow_mut());
        }
        // It may die without having heard of it.
        self.world.inject_faults(self.id)?;
        Ok(offsets.to_vec())
    }
    fn close(&self) -> Result<()> {
        self.world.inject_faults(self.id)?;
        if !self.at.borrow().topics.is_empty() {
            self.world.group.borrow_mut().remove(self.id);
        }
        Ok(())
    }
}

struct SimProducer {
    world: Rc<World>,
    id: Id,
    partitioner: Partitioner,
    pending: RefCell<VecDeque<(TopicPartition, SimRecord, u64)>>,
    reports: RefCell<VecDeque<DeliveryReport>>,
}

impl SimProducer {
    /// The oldest record arrives and is acknowledged.
    fn deliver_one(&self) {
        let Some((tp, r, token)) = self.pending.borrow_mut().pop_front() else { return };
        let time = r.time;
        let base_offset = self.world.append(&tp, r);
        self.reports.borrow_mut().push_back(DeliveryReport {
            topic: tp.topic,
            partition: tp.partition,
            base_offset,
            leader_epoch: 0,
            timestamp_type: TimestampType::CreateTime,
            timestamps: vec![time],
            tokens: vec![token],
            error: None,
            persisted: Persisted::Yes,
            latency: Duration::ZERO,
        });
    }
}

impl Producer for SimProducer {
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
        self.pending.borrow_mut().push_back((
            TopicPartition::new(r.topic, partition),
            rec,
            r.token,
        ));
        if self.world.below(4) == 0 {
            self.deliver_one();
        }
        Ok(())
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
    fn close(&self) {}
}

impl Drop for SimProducer {
    /// Some of what a dead process sent is on its way, and may come long after.
    fn drop(&mut self) {
        let sent = self.pending.take();
        let n = self.world.below(sent.len() as u64 + 1) as usize;
        self.world.late.borrow_mut().extend(sent.into_iter().take(n).map(|(tp, r, _)| (tp, r)));
    }
}
