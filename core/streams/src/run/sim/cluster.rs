//! A single-threaded in-memory cluster. At any call a process may crash, be evicted from its group,
//! or stall while other processes run.

mod connection;
mod consumer;
mod producer;

pub use connection::SimCluster;

use super::Id;
use super::coordinator::{Coordinator, Transaction};
use super::group::Group;
use super::log::{Log, SimRecord};
use crate::run::pacing::TransactionTimeout;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;
use std::sync::Arc;
use wellhead_base::env::{Clock, ManualClock, Rng};
use wellhead_base::{Code, Error, Result};
use wellhead_client::TopicPartition;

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
    /// Processes with one number share their `transactional.id` and `group.instance.id`.
    pub identities: RefCell<BTreeMap<Id, u16>>,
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
    /// Until then, the leaders of an application's own topics do not know them.
    pub lags_until_ms: Cell<i64>,
    /// Input that arrives while the next probe of end offsets is in flight.
    pub during_probe: RefCell<Vec<(TopicPartition, SimRecord)>>,

    /// Gives a turn to a process that is in none.
    pub other: RefCell<Option<Rc<dyn Fn()>>>,
    /// Of all that was written and committed: the same seed gives the same.
    trace: RefCell<DefaultHasher>,
}

impl World {
    pub fn new(seed: u64, faults: Faults) -> World {
        wellhead_streams_engine::test_limits::enable();
        World {
            clock: Arc::new(ManualClock::at(1_700_000_000_000)),
            rng: RefCell::new(Rng::seeded(seed)),
            faults: Cell::new(faults),
            topics: RefCell::default(),
            group: RefCell::default(),
            later_groups: Default::default(),
            coordinator: RefCell::default(),
            dead: RefCell::default(),
            identities: RefCell::default(),
            late: RefCell::default(),
            holds_records: Cell::default(),
            undescribable: RefCell::default(),
            write_rate: Cell::default(),
            written_bytes: Cell::default(),
            transaction_timeout: TransactionTimeout::new(2_000, 300_000),
            is_down: Cell::default(),
            lags_until_ms: Cell::default(),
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
        let all = self.identities.borrow();
        all.keys().copied().filter(|other| *other != id && all.get(other) == all.get(&id)).collect()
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
