//! Creates and deletes topics. During the faults it also deletes records, moves replicas, adds
//! partitions and changes the settings of tiered storage.

use super::history::{Partition, Policy};
use super::options::{COMPACTED, EXPIRING, PLAIN};
use super::{Clients, Target};
use crate::transactions::TopicPartition;
use crate::world::Step;
use std::rc::Rc;
use wellhead_base::Code;
use wellhead_wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use wellhead_wire::messages::create_partitions_request::CreatePartitionsTopic;
use wellhead_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use wellhead_wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use wellhead_wire::messages::delete_topics_request::DeleteTopicState;
use wellhead_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use wellhead_wire::messages::*;

const ENABLE: &str = "remote.storage.enable";
const COPY_DISABLE: &str = "remote.log.copy.disable";
const RECONFIGURED: [&str; 2] = [EXPIRING, COMPACTED];
const TIMEOUT_MS: i32 = 500;
const PARTITIONS_MAX: i32 = 2;

pub async fn run(clients: Rc<Clients>) -> Step {
    let (client, options) = (&clients.client, &clients.options);
    loop {
        client.sleep_up_to(400).await;
        clients.adopt_added_partitions();
        if !clients.is_disturbing.get() {
            if options.reconfigures && !clients.uploads_everything() {
                clients
                    .configure(&RECONFIGURED, &[(ENABLE, "true"), (COPY_DISABLE, "false")])
                    .await?;
            }
            continue;
        }
        let Some(target) = clients.pick(|_| true) else { continue };
        match client.below(8) {
            0..=2 if options.deletes_records => clients.delete_records(target).await?,
            3 | 4 if options.reassigns && client.nodes > 1 => clients.reassign(target).await?,
            5 if client.chance(30) => clients.add_partition().await?,
            6 | 7 if options.reconfigures => {
                let is_paused = client.pick(&["true", "false"]);
                clients
                    .configure(&RECONFIGURED, &[(ENABLE, "true"), (COPY_DISABLE, is_paused)])
                    .await?;
            }
            _ => {}
        }
    }
}

impl Clients {
    /// Creates a topic with one partition. `configs` replace those of the options.
    pub async fn create_topic(
        &self,
        name: &'static str,
        policy: Policy,
        replicas: usize,
        configs: &[(&'static str, &str)],
    ) -> Step<Target> {
        let mut all = self.options.topic_configs(name, policy);
        all.retain(|(name, _)| configs.iter().all(|config| config.0 != *name));
        all.extend(configs.iter().map(|(name, value)| (*name, (*value).to_owned())));

        let config = |(name, value): (&str, String)| CreatableTopicConfig {
            name: name.into(),
            value: Some(value),
        };
        let topics = vec![CreatableTopic {
            name: name.into(),
            num_partitions: 1,
            replication_factor: replicas.min(self.client.nodes) as i16,
            configs: all.into_iter().map(config).collect(),
            ..Default::default()
        }];
        let request = CreateTopicsRequest { topics, timeout_ms: TIMEOUT_MS, validate_only: false };

        loop {
            let slot = self.client.any_slot();
            let response = self.client.call(slot, (7, request.clone())).await?;
            if let Some(result) = response.and_then(|mut r| r.topics.pop())
                && matches!(Code(result.error_code), Code::INVALID_CONFIG)
            {
                return Err(format!("cannot create {name}: {:?}", result.error_message));
            }

            self.client.sleep_up_to(20).await;
            let topic = self.client.node(slot).and_then(|node| node.topic(name));
            let history = &mut *self.history.borrow_mut();
            if let Some(topic) =
                topic.filter(|topic| !history.deleted_topics.contains_key(&topic.id.to_string()))
            {
                let partition = Partition::new(TopicPartition(name, 0), topic.id, policy);
                return Ok(Target::of(
                    history.partitions.entry(partition.name).or_insert(partition),
                ));
            }
        }
    }

    /// Returns once no running node has the topic.
    pub async fn delete_topic(&self, Target { name, topic_id, .. }: Target) -> Step {
        {
            let history = &mut *self.history.borrow_mut();
            history.partitions.retain(|partition, _| partition.0 != name.0);
            history.deleted_topics.insert(topic_id.to_string(), history.wall_ms);
        }
        let topics = vec![DeleteTopicState { name: None, topic_id }];
        let request = DeleteTopicsRequest { topics, timeout_ms: TIMEOUT_MS, ..Default::default() };
        while self.nodes().any(|node| node.metadata.image().topic_by_id(topic_id).is_some()) {
            self.client.call(self.client.any_slot(), (6, request.clone())).await?;
            self.client.sleep_up_to(20).await;
        }
        Ok(())
    }

    /// Whether all nodes know that every topic is to be uploaded.
    fn uploads_everything(&self) -> bool {
        self.nodes().flat_map(|node| RECONFIGURED.map(|name| node.topic(name))).flatten().all(
            |topic| {
                let is_set = |name| topic.configs.get(name).is_some_and(|value| value == "true");
                is_set(ENABLE) && !is_set(COPY_DISABLE)
            },
        )
    }

    /// Sets `remote.log.copy.disable`, and waits until the running nodes know it.
    pub async fn pause_uploads(&self, topic: &str, is_paused: bool) -> Step {
        let value = is_paused.to_string();
        let is_known = || {
            let mut views = self.nodes().filter_map(|node| node.topic(topic));
            views.all(|topic| topic.configs.get(COPY_DISABLE) == Some(&value))
        };
        while !is_known() {
            self.configure(&[topic], &[(COPY_DISABLE, &value)]).await?;
            self.client.sleep_up_to(50).await;
        }
        Ok(())
    }

    async fn configure(&self, topics: &[&str], configs: &[(&str, &str)]) -> Step {
        const TOPIC: i8 = 2;
        self.client.trace(format_args!("configuring {configs:?}"));
        let set = |(name, value): &(&str, &str)| AlterableConfig {
            name: (*name).into(),
            config_operation: 0,
            value: Some((*value).into()),
        };
        let resource = |topic: &str| AlterConfigsResource {
            resource_type: TOPIC,
            resource_name: topic.into(),
            configs: configs.iter().map(set).collect(),
        };
        let resources = topics.iter().copied().map(resource).collect();
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        self.client.call(self.client.any_slot(), (1, request)).await.map(drop)
    }

    /// Deletes a few records, or rarely all of them.
    async fn delete_records(&self, target: Target) -> Step {
        let offset = {
            let Some(mut partition) = self.partition(target) else { return Ok(()) };
            if partition.policy.is_compacted && !self.options.compacted_deletes {
                return Ok(());
            }
            let (start, kept) = (partition.deletable, partition.end() - partition.deletable);
            let some = self.client.below(kept as u64 / 2 + 1) as i64;
            partition.deletable = start + if self.client.chance(15) { kept } else { some };
            partition.deletable
        };
        self.client.trace(format_args!("deleting {} below {offset}", target.name));
        let partitions = vec![DeleteRecordsPartition { partition_index: target.name.1, offset }];
        let topics = vec![DeleteRecordsTopic { name: target.name.0.into(), partitions }];
        let request =
            DeleteRecordsRequest { topics, timeout_ms: self.client.pick(&[30, 500, 500]) };
        let response = self.client.call(self.client.leader(target.name), (2, request)).await?;
        if response.is_some_and(|r| r.topics[0].partitions[0].error_code == 0)
            && let Some(mut partition) = self.partition(target)
        {
            self.client.mark("DeleteRecords of tiered topics");
            self.client.trace(format_args!("deleted {} below {offset}", target.name));
            partition.deleted = (offset, partition.leader_epoch);
        }
        Ok(())
    }

    async fn reassign(&self, target: Target) -> Step {
        let client = &self.client;
        let first = client.any_slot();
        let slots = first..first + client.pick(&[2, 3, 3]);
        let replicas: Vec<_> = slots.map(|slot| (slot % client.nodes) as i32 + 1).collect();
        client.trace(format_args!("moving {} to {replicas:?}", target.name));
        let partitions = vec![ReassignablePartition {
            partition_index: target.name.1,
            replicas: Some(replicas),
        }];
        let topics = vec![ReassignableTopic { name: target.name.0.into(), partitions }];
        let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
        client.call(client.any_slot(), (0, request)).await?;
        let request = ElectLeadersRequest {
            election_type: 0,
            topic_partitions: None,
            timeout_ms: TIMEOUT_MS,
        };
        client.call(client.any_slot(), (2, request)).await.map(drop)
    }

    async fn add_partition(&self) -> Step {
        let topic =
            CreatePartitionsTopic { name: PLAIN.into(), count: PARTITIONS_MAX, assignments: None };
        let request = CreatePartitionsRequest {
            topics: vec![topic],
            timeout_ms: TIMEOUT_MS,
            validate_only: false,
        };
        self.client.call(self.client.any_slot(), (3, request)).await.map(drop)
    }

    fn adopt_added_partitions(&self) {
        let history = &mut *self.history.borrow_mut();
        let Some(first) = history.partitions.get(&TopicPartition(PLAIN, 0)) else { return };
        let (topic_id, policy) = (first.topic_id, first.policy);
        let count = self.nodes().filter_map(|n| Some(n.topic(PLAIN)?.partitions.len())).max();
        for name in (1..count.unwrap_or(0) as i32).map(|index| TopicPartition(PLAIN, index)) {
            history.partitions.entry(name).or_insert_with(|| {
                self.client.mark("added partitions");
                Partition::new(name, topic_id, policy)
            });
        }
    }
}
