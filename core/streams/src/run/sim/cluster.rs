//! A single-threaded in-memory cluster. At any call a process may crash, be evicted from its group,
//! or stall while other processes run.

use super::Id;
use super::coordinator::{Coordinator, Transaction};
use super::group::{Group, Next};
use super::log::{Log, SimRecord};
use crate::run::assignor::StandbyAssignor;
use crate::run::commit_log;
use crate::run::pacing::TransactionTimeout;
use crate::run::port::{
    Cluster, Consumer, PendingCommit, Producer, TopicInfo, TransactionalProducer, Waker,
};
use crate::run::sink_audit::COMMIT_HEADER;
use crate::run::transactions::Transactions;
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
    DeliveryReport, Event, GroupMetadata, OFFSET_BEGINNING, OFFSET_END, OFFSET_INVALID, Persisted,
    ProducerRecord, RecordSet, TimestampType, TopicPartition, TopicPartitionOffset,
};
use wellhead_record::partitioner::Partitioner;
use wellhead_record::{BatchBuilder, BuilderOptions};

/// The processes of the application `chain-N` are numbered from N times this.
pub const IDS_PER_APPLICATION: Id = 10_000;

/// How often things happen, of 10,000 calls.
#[derive(Clone, Copy, Default, Debug)]
pub struct Faults {
    pub crashes: u64,
    /// The group gives up on a process that is alive. Transactions fail in proportion.
    pub evictions: u64,
    /// Others go on before the call does.
    pub stalls: u64,
}

/// A record with its partition and the value of its `COMMIT_HEADER`.
type SentRecord = (TopicPartition, SimRecord, Option<Vec<u8>>);

pub struct World {
    pub clock: Arc<ManualClock>,
    pub rng: RefCell<Rng>,
    pub faults: Cell<Faults>,
    pub topics: RefCell<BTreeMap<TopicPartition, Log>>,
    pub group: RefCell<Group>,
    /// Those of the further applications of a chain. See `IDS_PER_APPLICATION`.
    later_groups: [RefCell<Group>; 4],
    pub coordinator: RefCell<Coordinator>,
    pub dead: RefCell<BTreeSet<Id>>,
    /// The processes that share one `transactional.id` and `group.instance.id`.
    pub same_identity: RefCell<BTreeSet<Id>>,
    /// Records of the dead that are still on their way.
    pub late: RefCell<VecDeque<SentRecord>>,
    /// No record is delivered. A process that waits for one dies, and all of them are late.
    pub holds_records: Cell<bool>,
    /// The topics without the permission DESCRIBE_CONFIGS.
    pub undescribable: RefCell<BTreeSet<&'static str>>,
    /// The cluster accepts this many bytes per millisecond, as under a quota.
    pub write_rate: Cell<Option<u64>>,
    /// Under that quota, with aborted records.
    pub written_bytes: Cell<u64>,
    pub transaction_timeout: TransactionTimeout,
    /// Every request times out.
    pub is_down: Cell<bool>,
    /// Input that arrives while the next probe of end offsets is in flight.
    pub during_probe: RefCell<Vec<(TopicPartition, SimRecord)>>,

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
            later_groups: Default::default(),
            coordinator: RefCell::default(),
            dead: RefCell::default(),
            same_identity: RefCell::default(),
            late: RefCell::default(),
            holds_records: Cell::default(),
            undescribable: RefCell::default(),
            write_rate: Cell::default(),
            written_bytes: Cell::default(),
            transaction_timeout: TransactionTimeout::new(2_000, 300_000),
            is_down: Cell::default(),
            during_probe: RefCell::default(),

            other: RefCell::default(),
            trace: RefCell::default(),
        }
    }
    /// The group of a process.
    pub fn group_of(&self, id: Id) -> &RefCell<Group> {
        self.later_groups.get((id / IDS_PER_APPLICATION).wrapping_sub(1)).unwrap_or(&self.group)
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

    pub fn configure(&self, name: &str, configs: &[(String, String)]) {
        for (_, log) in self.topics.borrow_mut().iter_mut().filter(|(tp, _)| *tp.topic == *name) {
            log.configs = configs.to_vec();
        }
    }

    pub fn set_config(&self, topic: &str, name: &str, value: &str) {
        for (_, log) in self.topics.borrow_mut().iter_mut().filter(|(tp, _)| *tp.topic == *topic) {
            log.configs.retain(|(other, _)| other != name);
            log.configs.push((name.to_owned(), value.to_owned()));
        }
    }

    /// The group's offsets are deleted with the topic.
    pub fn recreate_topic(&self, name: &str) {
        for (tp, log) in self.topics.borrow_mut().iter_mut().filter(|(tp, _)| *tp.topic == *name) {
            log.recreate();
            for group in self.later_groups.iter().chain([&self.group]) {
                group.borrow_mut().offsets.remove(tp);
            }
        }
    }

    pub fn roll_segments(&self, prefix: &str) {
        for (tp, log) in self.topics.borrow_mut().iter_mut() {
            if tp.topic.starts_with(prefix) {
                log.active = log.end() as usize;
            }
        }
    }

    /// Completes the transactions that are ending, and aborts those of the dead.
    pub fn end_transactions(&self) {
        let ending = self.transactions(|t| t.request.is_some() || t.decision.is_some());
        ending.iter().chain(&*self.dead.borrow()).for_each(|id| self.complete_transaction(*id));
    }

    /// Retention deletes all records of a topic.
    pub fn expire(&self, name: &str) {
        for (_, log) in self.topics.borrow_mut().iter_mut().filter(|(tp, _)| *tp.topic == *name) {
            log.first = log.end();
        }
    }

    /// Gives the record's offset.
    pub fn append(&self, tp: &TopicPartition, rec: SimRecord) -> i64 {
        self.append_as(tp, rec, None).expect("only transactions fail")
    }
    /// Appends within the transaction of `producer`, if there is one.
    pub fn append_as(
        &self,
        tp: &TopicPartition,
        rec: SimRecord,
        producer: Option<Id>,
    ) -> Result<i64> {
        if let Some(id) = producer {
            self.coordinator.borrow_mut().ongoing(id)?.partitions.insert(tp.clone());
        }
        (tp, &rec.key, &rec.value).hash(&mut *self.trace.borrow_mut());
        Ok(self.topics.borrow_mut().get_mut(tp).expect("the topic is there").append(rec, producer))
    }
    pub fn begin(&self, id: Id, times_out: bool) {
        self.complete_transaction(id);
        self.coordinator.borrow_mut().transactions.insert(id, Transaction::default());
        if times_out {
            self.start_timeout(id);
        }
    }
    pub fn start_timeout(&self, id: Id) {
        if let Some(transaction) = self.coordinator.borrow_mut().transactions.get_mut(&id) {
            transaction.deadline_ms = Some(self.clock.mono_ms() + self.transaction_timeout.ms());
        }
    }
    pub fn decide(&self, id: Id, commit: bool) {
        self.coordinator.borrow_mut().ongoing(id).expect("it is open").decision = Some(commit);
    }
    fn step_transaction(&self, id: Id) {
        let (logs, group) = (&mut self.topics.borrow_mut(), &mut self.group_of(id).borrow_mut());
        self.coordinator.borrow_mut().step(
            id,
            self.clock.mono_ms(),
            logs,
            group,
            &mut self.rng.borrow_mut(),
        );
    }
    /// Runs a transaction to its end. One that is not ending yet times out.
    fn complete_transaction(&self, id: Id) {
        loop {
            let ending = |t: &Transaction| t.request.is_some() || t.decision.is_some();
            let ending = self.coordinator.borrow().transactions.get(&id).map(ending);
            match ending {
                Some(true) => self.step_transaction(id),
                Some(false) => self.coordinator.borrow_mut().fence(id),
                None => return,
            }
        }
    }
    fn await_stable_offsets(&self, partitions: &[TopicPartition]) {
        let pending =
            |t: &Transaction| t.pending_offsets.iter().any(|o| partitions.contains(&o.tp()));
        self.transactions(pending).into_iter().for_each(|id| self.complete_transaction(id));
    }
    fn transactions(&self, filter: impl Fn(&Transaction) -> bool) -> Vec<Id> {
        self.coordinator
            .borrow()
            .transactions
            .iter()
            .filter(|(_, t)| filter(t))
            .map(|(id, _)| *id)
            .collect()
    }
    fn others_with_identity_of(&self, id: Id) -> Vec<Id> {
        let all = self.same_identity.borrow();
        all.iter().copied().filter(|other| *other != id && all.contains(&id)).collect()
    }
    fn deliver(&self, (tp, record, tag): SentRecord, producer: Option<Id>) -> Result<i64> {
        let bytes = [&record.key, &record.value].into_iter().flatten().map(Vec::len).sum::<usize>();
        let offset = self.append_as(&tp, record, producer)?;
        if let Some(rate) = self.write_rate.get() {
            let before = self.written_bytes.replace(self.written_bytes.get() + bytes as u64);
            self.clock.advance((self.written_bytes.get() / rate - before / rate) as i64);
            producer.inspect(|id| self.step_transaction(*id));
        }
        self.topics.borrow_mut().entry(tp).or_default().tags.extend(tag.map(|tag| (offset, tag)));
        Ok(offset)
    }
    pub fn is_dead(&self, id: Id) -> bool {
        self.dead.borrow().contains(&id)
    }
    fn alive(&self, id: Id) -> Result<()> {
        if self.is_dead(id) {
            Err(Error::new(Code::DESTROY, "this process was killed"))
        } else if self.is_down.get() {
            Err(Code::TIMED_OUT.into())
        } else {
            Ok(())
        }
    }
    /// Delivers everything still in flight.
    pub fn deliver_late(&self) {
        while self.late_one() {}
    }
    fn late_one(&self) -> bool {
        let Some(sent) = self.late.borrow_mut().pop_front() else { return false };
        let is_deleted = !self.topics.borrow().contains_key(&sent.0);
        is_deleted || self.deliver(sent, None).is_ok()
    }
    /// Every call of a process passes here.
    fn inject_faults(&self, id: Id) -> Result<()> {
        self.alive(id)?;
        let (f, dice) = (self.faults.get(), self.below(10_000));
        if dice < f.crashes {
            self.dead.borrow_mut().insert(id);
        } else if dice < f.crashes + f.evictions {
            self.group_of(id).borrow_mut().remove(id);
        } else if dice < f.crashes + f.evictions * 3 / 2 {
            self.coordinator.borrow_mut().fence(id);
        }
        for id in self.transactions(|_| self.below(3) == 0) {
            self.step_transaction(id);
        }
        if self.below(10_000) < f.stalls {
            self.stall();
        }
        self.alive(id)
    }
    /// Other processes run before the current call continues.
    fn stall(&self) {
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
}

/// The cluster as one process sees it.
pub struct SimCluster {
    pub world: Rc<World>,
    pub id: Id,
}

impl SimCluster {
    fn new_producer(&self, partitioner: &str, transactional: bool) -> Result<Box<dyn Producer>> {
        self.world.inject_faults(self.id)?;
        let partitioner = Partitioner::parse(partitioner).expect("its name is known");
        Ok(Box::new(SimProducer {
            world: self.world.clone(),
            id: self.id,
            partitioner,
            transactional,
            pending: RefCell::default(),
            reports: RefCell::default(),
        }))
    }
}

impl Transactions for SimCluster {
    fn begin(&mut self) -> Result<()> {
        self.world.alive(self.id)?;
        self.world.begin(self.id, true);
        Ok(())
    }
    fn send_offsets(&mut self, offsets: &[TopicPartitionOffset], _: &GroupMetadata) -> Result<()> {
        self.world.inject_faults(self.id)?;
        self.world.coordinator.borrow_mut().ongoing(self.id)?.pending_offsets = offsets.to_vec();
        Ok(())
    }
    fn start_commit(
        &mut self,
        offsets: &[TopicPartitionOffset],
        group: &GroupMetadata,
    ) -> Result<()> {
        self.world.inject_faults(self.id)?;
        if let Ok(transaction) = self.world.coordinator.borrow_mut().ongoing(self.id) {
            transaction.request = Some((offsets.to_vec(), group.generation_id));
        }
        Ok(())
    }
    fn commit_result(&mut self, wait: bool) -> Option<Result<()>> {
        let SimCluster { world, id } = self;
        loop {
            // The outcome is unknown.
            if world.inject_faults(*id).is_err()
                || world.below(10_000) < world.faults.get().evictions
            {
                return Some(Err(Code::TIMED_OUT.into()));
            }
            let mut coordinator = world.coordinator.borrow_mut();
            let fenced = coordinator.fenced.contains(id).then(|| Err(Code::FENCED.into()));
            let result = coordinator.commit_results.remove(id).or(fenced);
            if result.is_some() || !wait {
                return result;
            }
        }
    }
    /// Correctness must not depend on this call.
    fn await_markers(&mut self) -> Result<()> {
        Ok(())
    }
}

impl Cluster for SimCluster {
    fn group_consumer(&self, _: &str) -> Result<Box<dyn Consumer>> {
        self.world.inject_faults(self.id)?;
        Ok(Box::new(SimConsumer::new(&self.world, self.id)))
    }
    fn standalone_consumer(&self) -> Result<Box<dyn Consumer>> {
        self.group_consumer("")
    }
    fn uncommitted_consumer(&self) -> Result<Box<dyn Consumer>> {
        Ok(Box::new(SimConsumer {
            read_committed: false,
            ..SimConsumer::new(&self.world, self.id)
        }))
    }
    fn producer(&self, partitioner: &str) -> Result<Box<dyn Producer>> {
        self.new_producer(partitioner, false)
    }
    fn transactional_producer(&self, _: &str, partitioner: &str) -> Result<TransactionalProducer> {
        let (world, id) = (self.world.clone(), self.id);
        let producer = self.new_producer(partitioner, true)?;
        self.fence_predecessor();
        world.complete_transaction(id);
        world.coordinator.borrow_mut().fenced.remove(&id);
        world.coordinator.borrow_mut().commit_results.remove(&id);
        Ok((producer, Box::new(SimCluster { world, id })))
    }
    fn await_stable_offsets(&self, _: &str, partitions: &[TopicPartition]) -> Result<()> {
        self.world.inject_faults(self.id)?;
        self.world.await_stable_offsets(partitions);
        Ok(())
    }
    fn transaction_timeout(&self) -> &TransactionTimeout {
        &self.world.transaction_timeout
    }
    fn fence_predecessor(&self) {
        for other in self.world.others_with_identity_of(self.id) {
            self.world.coordinator.borrow_mut().fence(other);
            self.world.complete_transaction(other);
        }
    }
    fn remove_predecessor(&self, _: &str) -> Result<bool> {
        let mut group = self.world.group_of(self.id).borrow_mut();
        let members = group.members();
        self.world.others_with_identity_of(self.id).into_iter().for_each(|id| group.remove(id));
        Ok(group.members() < members)
    }
    fn remove_member(&self, _: &str, _: &str) -> Result<()> {
        self.world.inject_faults(self.id)?;
        self.world.group_of(self.id).borrow_mut().remove(self.id);
        Ok(())
    }
    /// `rebalance_event` ends the sessions of the dead.
    fn expire_dead_members(&self, _: &str) {}
    fn topics(&self, names: Option<Vec<String>>) -> Result<Vec<TopicInfo>> {
        self.world.inject_faults(self.id)?;
        Ok(counts(&self.world)
            .into_iter()
            .filter(|(name, _)| names.as_ref().is_none_or(|names| names.contains(name)))
            .map(|(name, partitions)| {
                let log = &self.world.topics.borrow()[&TopicPartition::new(name.as_str(), 0)];
                TopicInfo { id: format!("{name}-{}", log.incarnation), name, partitions }
            })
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
            self.world.configure(&t.name, &t.configs);
            Ok(())
        };
        Ok(topics.iter().map(|t| (t.name.clone(), one(t))).collect())
    }
    fn delete_topic(&self, topic: &str) -> Result<()> {
        self.world.inject_faults(self.id)?;
        self.world.topics.borrow_mut().retain(|tp, _| *tp.topic != *topic);
        Ok(())
    }
    fn groups(&self) -> Result<Vec<String>> {
        unreachable!("programs here share their topics")
    }
    fn group_offsets(&self, _: &str) -> Result<Vec<TopicPartitionOffset>> {
        self.world.inject_faults(self.id)?;
        Ok(self.world.group_of(self.id).borrow().offsets.values().cloned().collect())
    }
    fn members(&self, group: &str) -> Result<Vec<String>> {
        self.world.inject_faults(self.id)?;
        let nth = group.strip_prefix("chain-").map_or(0, |nth| nth.parse().unwrap());
        let mut group = self.world.group_of(nth * IDS_PER_APPLICATION).borrow_mut();
        self.world.dead.borrow().iter().for_each(|id| group.remove(*id));
        Ok(vec![crate::run::client_config::MARKER_PROTOCOL_TAG.to_owned(); group.members()])
    }
    fn commit_idle(&self, _: &str, offsets: &[TopicPartitionOffset]) -> Result<()> {
        self.world.inject_faults(self.id)?;
        if self.world.group_of(self.id).borrow().members() > 0 {
            return Err(Error::code(Code::UNKNOWN_MEMBER_ID));
        }
        self.world
            .group_of(self.id)
            .borrow_mut()
            .offsets
            .extend(offsets.iter().map(|o| (o.tp(), o.clone())));
        self.world.inject_faults(self.id)
    }
    fn topic_configs(&self, topic: &str) -> Result<Vec<(String, String)>> {
        if self.world.undescribable.borrow().contains(topic) {
            return Err(Error::code(Code::TOPIC_AUTHORIZATION_FAILED));
        }
        let topics = self.world.topics.borrow();
        let log = topics.get(&TopicPartition::new(topic, 0));
        log.map(|log| log.configs.clone()).ok_or(Error::code(Code::UNKNOWN_TOPIC_OR_PARTITION))
    }
    fn set_topic_config(&self, topic: &str, name: &str, value: &str) -> Result<()> {
        self.world.set_config(topic, name, value);
        Ok(())
    }
    fn probe(&self, partitions: &[TopicPartition]) -> Result<Vec<i64>> {
        if self.world.below(10_000) < self.world.faults.get().stalls {
            return Err(Error::code(Code::TIMED_OUT));
        }
        let input = self.world.during_probe.take();
        if !input.is_empty() {
            self.world.stall();
            for (tp, record) in input {
                self.world.append(&tp, record);
            }
            self.world.clock.advance(1);
        }
        self.list_offsets(partitions, OffsetSpec::Latest, false)
    }
    fn delete_group(&self, _: &str) -> Result<()> {
        unreachable!("programs here share their topics")
    }
    fn list_offsets(
        &self,
        partitions: &[TopicPartition],
        which: OffsetSpec,
        committed: bool,
    ) -> Result<Vec<i64>> {
        self.world.inject_faults(self.id)?;
        let topics = self.world.topics.borrow();
        let place = |tp| {
            if which == OffsetSpec::Earliest {
                topics[tp].first
            } else {
                topics[tp].visible_end(committed)
            }
        };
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
    let topics = world.topics.borrow();
    let mut partitions = topics.keys().rev();
    while let Some(last) = partitions.next() {
        out.insert(last.topic.to_string(), last.partition + 1);
        partitions.by_ref().take(last.partition as usize).for_each(drop);
    }
    out
}

struct FetchPosition {
    incarnation: u32,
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
    read_committed: bool,
    at: RefCell<ConsumerState>,
}

impl SimConsumer {
    fn new(world: &Rc<World>, id: Id) -> SimConsumer {
        SimConsumer { world: world.clone(), id, read_committed: true, at: RefCell::default() }
    }
    /// The group's next rebalance event.
    fn rebalance_event(&self, at: &mut ConsumerState) -> Option<Event> {
        if self.world.below(20) == 0 {
            // The sessions of the dead end.
            self.world
                .dead
                .borrow()
                .iter()
                .for_each(|id| self.world.group_of(self.id).borrow_mut().remove(*id));
        }
        let counts =
            counts(&self.world).into_iter().filter(|(t, _)| at.topics.contains(t)).collect();
        let silent = |id| self.world.is_dead(id) || self.world.faults.get().evictions > 0;
        let next = self.world.group_of(self.id).borrow_mut().heartbeat(
            self.id,
            at.owns,
            &counts,
            silent,
            &mut self.world.rng.borrow_mut(),
        );
        at.asked = matches!(next, Next::Leave(_) | Next::Take(_));
        match next {
            Next::GoOn | Next::Wait => None,
            // The member learns of its eviction only from its next assignment.
            Next::Leave(true) if self.world.below(4) == 0 => {
                (at.owns, at.asked) = (false, false);
                None
            }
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
            if std::mem::replace(&mut place.incarnation, log.incarnation) != log.incarnation {
                place.next = 0;
            }
            place.next = place.next.max(log.first);
            let end = log.visible_end(self.read_committed);
            let get = |offset| log.get(offset, self.read_committed);
            while place.next < end && get(place.next).is_none() {
                place.next += 1;
            }
            if place.next >= end {
                if place.reported_eof != place.next {
                    place.reported_eof = place.next;
                    out.push(Event::PartitionEof {
                        topic: tp.topic.clone(),
                        partition: tp.partition,
                        offset: place.next,
                    });
                }
                continue;
            }
            if self.world.below(3) == 0 {
                continue;
            }
            let n = 1 + self.world.below((end - place.next).min(max as i64) as u64) as i64;
            let mut batch = BatchBuilder::new(BuilderOptions {
                base_offset: place.next,
                ..BuilderOptions::default()
            });
            // A batch spans the gaps that markers and compaction leave.
            let base = place.next;
            for (offset, r) in (base..base + n).filter_map(|o| Some((o, get(o)?))) {
                let tag =
                    log.tags.get(&offset).map(|tag| (COMMIT_HEADER.as_bytes(), Some(&tag[..])));
                place.next = offset + 1;
                batch
                    .append_at(
                        (offset - base) as i32,
                        r.time,
                        r.key.as_deref(),
                        r.value.as_deref(),
                        tag.into_iter(),
                    )
                    .expect("a small record");
            }
            let batch = Bytes::from(batch.finish().expect("a small batch"));
            out.extend(
                RecordSet::from_batches(tp.topic.clone(), tp.partition, batch)
                    .expect("a whole batch")
                    .into_iter()
                    .map(Event::Records),
            );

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
        for other in self.world.others_with_identity_of(self.id) {
            self.world.group_of(self.id).borrow_mut().replace(other, self.id);
        }
        self.at.borrow_mut().topics = topics.iter().map(|t| (*t).to_owned()).collect();
        Ok(())
    }
    fn enforce_rebalance(&self) -> Result<()> {
        self.world.inject_faults(self.id)?;
        self.world.group_of(self.id).borrow_mut().rebalance();
        Ok(())
    }
    fn set_assignor(&self, assignor: Arc<StandbyAssignor>) {
        self.world.group_of(self.id).borrow_mut().assignors.insert(self.id, assignor);
    }
    fn waker(&self) -> Waker {
        Box::new(|| {})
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
                    incarnation: topics[&o.tp()].incarnation,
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
            // All processes share this clock, and their records would end an idle member's wait.
            let wait_ms = wait.as_millis() as i64;
            self.world.clock.advance(if group { wait_ms.min(20) } else { wait_ms });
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
    fn group_metadata(&self) -> Option<GroupMetadata> {
        let generation_id = self.world.group_of(self.id).borrow().generation_of(self.id);
        Some(GroupMetadata { generation_id, ..GroupMetadata::new("program") })
    }
    fn committed(&self, partitions: &[TopicPartition]) -> Result<Vec<TopicPartitionOffset>> {
        self.world.inject_faults(self.id)?;
        self.world.await_stable_offsets(partitions);
        let group = self.world.group_of(self.id).borrow();
        Ok(partitions
            .iter()
            .map(|tp| group.offsets.get(tp).cloned().unwrap_or_else(|| tp.at(OFFSET_INVALID)))
            .collect())
    }
    fn start_commit(&self, offsets: &[TopicPartitionOffset]) -> Result<PendingCommit> {
        self.world.inject_faults(self.id)?;
        if !self.at.borrow().owns {
            return Err(Code::UNKNOWN_MEMBER_ID.into());
        }
        self.world.group_of(self.id).borrow_mut().commit(self.id, offsets)?;
        for o in offsets {
            (o.tp(), o.offset).hash(&mut *self.world.trace.borrow_mut());
        }
        // It may die without having heard of it.
        self.world.inject_faults(self.id)?;
        Ok(PendingCommit::finished(offsets.to_vec()))
    }
    fn close(&self) -> Result<()> {
        self.world.inject_faults(self.id)?;
        if !self.at.borrow().topics.is_empty() {
            self.world.group_of(self.id).borrow_mut().remove(self.id);
        }
        Ok(())
    }
}

struct SimProducer {
    world: Rc<World>,
    id: Id,
    partitioner: Partitioner,
    transactional: bool,
    pending: RefCell<VecDeque<(SentRecord, u64)>>,
    reports: RefCell<VecDeque<DeliveryReport>>,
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
        let is_flushed = self.transactional && r.topic.ends_with(commit_log::TOPIC_SUFFIX);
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
