//! One process's access to the simulated cluster: admin requests, transactions and new clients.

use super::consumer::SimConsumer;
use super::producer::SimProducer;
use super::{IDS_PER_APPLICATION, Id, World, counts};
use crate::run::pacing::TransactionTimeout;
use crate::run::port::{Cluster, Consumer, Producer, TopicInfo, TransactionalProducer};
use crate::run::transactions::Transactions;
use std::cell::RefCell;
use std::rc::Rc;
use wellhead_base::env::Clock;
use wellhead_base::{Code, Error, Result};
use wellhead_client::admin::{NewTopic, OffsetSpec};
use wellhead_client::{GroupMetadata, TopicPartition, TopicPartitionOffset};
use wellhead_record::partitioner::Partitioner;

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
        let mut consumer = SimConsumer::new(&self.world, self.id);
        consumer.read_committed = false;
        Ok(Box::new(consumer))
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
        Ok(vec![crate::run::client_config::PROTOCOL_TAG.to_owned(); group.members()])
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
    fn partition_counts(&self, _: &[&str]) -> Result<Vec<(String, i32)>> {
        let is_stale = crate::run::planted::Bug::GrowthIsUnnoticed.is_planted();
        Ok(counts(&self.world).into_iter().filter(|_| !is_stale).collect())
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
        if self.world.clock.mono_ms() < self.world.lags_until_ms.get()
            && partitions.iter().any(|tp| !super::super::INPUTS.contains(&&*tp.topic))
        {
            return Err(Error::code(Code::UNKNOWN_TOPIC_OR_PART));
        }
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
