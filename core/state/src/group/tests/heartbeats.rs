//! Extends [`World`] with topics, failovers and the requests of the heartbeat protocols.

use super::*;
use crate::group::assignor::{Assignment, Partition, by_topic, partitions_of};
use crate::image::{self, Record, Resource};
use wellhead_wire::messages::consumer_group_heartbeat_request::TopicPartitions;
use wellhead_wire::messages::{ConsumerGroupHeartbeatRequest, ShareGroupHeartbeatRequest};

/// A successful heartbeat response of either protocol.
#[derive(Debug, Clone, PartialEq)]
pub struct Beat {
    pub epoch: i32,
    pub interval_ms: i32,
    pub assignment: Option<Assignment>,
}

/// Topic names have one letter.
pub fn topic_id(name: &str) -> TopicId {
    TopicId([name.as_bytes()[0]; 16])
}

pub fn topic_name(id: TopicId) -> String {
    char::from(id.0[0]).into()
}

/// Partitions of topic `t`.
pub fn of_t(indexes: impl IntoIterator<Item = i32>) -> Assignment {
    indexes.into_iter().map(|index| (topic_id("t"), index)).collect()
}

/// A heartbeat with only the owned partitions, if any.
pub fn partial(id: &str, epoch: i32, owned: Option<&Assignment>) -> ConsumerGroupHeartbeatRequest {
    let encode = |(topic_id, partitions)| TopicPartitions { topic_id, partitions };
    ConsumerGroupHeartbeatRequest {
        group_id: G.into(),
        member_id: id.into(),
        member_epoch: epoch,
        topic_partitions: owned.map(|owned| by_topic(owned).map(encode).collect()),
        ..ConsumerGroupHeartbeatRequest::default()
    }
}

/// A heartbeat with every field, which subscribes to `t`.
pub fn full(id: &str, epoch: i32, owned: &Assignment) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        rebalance_timeout_ms: 10_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        ..partial(id, epoch, Some(owned))
    }
}

pub fn joining(id: &str) -> ConsumerGroupHeartbeatRequest {
    full(id, 0, &Assignment::new())
}

impl World {
    pub fn with_topic(partitions: i32) -> Self {
        let mut world = Self::new();
        world.grow("t", partitions);
        world
    }

    pub fn run<T>(
        &mut self,
        f: impl FnOnce(&mut GroupMetadataManager, Now, &mut Effects) -> T,
    ) -> T {
        let mut fx = Effects::default();
        let result = f(&mut self.groups, self.now, &mut fx);
        self.absorb(fx);
        result
    }

    pub fn update_image(&mut self, record: &Record) {
        self.groups.snapshot.version += 1;
        Arc::make_mut(&mut self.groups.snapshot.image).replay(record).unwrap();
    }

    pub fn partition_count(&self, topic: &str) -> i32 {
        self.groups.snapshot.image.topic(topic).map_or(0, |t| t.partitions.len() as i32)
    }

    /// Creates the topic if it is missing.
    pub fn grow(&mut self, name: &str, added: i32) {
        let (topic, count) = (topic_id(name), self.partition_count(name));
        if count == 0 {
            self.update_image(&Record::Topic { name: name.into(), id: topic });
        }
        for partition in count..count + added {
            self.update_image(&Record::Partition {
                topic,
                partition,
                state: image::Partition::default(),
            });
        }
    }

    pub fn configure(&mut self, name: &str, value: i32) {
        let (resource, value) = (Resource::Group(G.into()), Some(value.to_string()));
        self.update_image(&Record::Config { resource, name: name.into(), value });
    }

    /// Replaces the coordinator with one that has loaded `log`.
    pub fn fail_over(&mut self) {
        let mut groups = self.restarted();
        (groups.snapshot, groups.config) =
            (self.groups.snapshot.clone(), self.groups.config.clone());
        self.groups = groups;
        self.waiting.clear();
        assert!(self.run(GroupMetadataManager::loaded).is_empty());
    }

    /// Removes the superseded records for which `remove` returns true.
    pub fn compact(&mut self, mut remove: impl FnMut() -> bool) {
        let mut seen = std::collections::BTreeSet::new();
        self.log.reverse();
        self.log.retain(|(key, _)| seen.insert(key.clone()) || !remove());
        self.log.reverse();
    }

    /// The sorted types of the records that compaction would keep.
    pub fn live_record_types(&self) -> Vec<u8> {
        let last: BTreeMap<_, _> = self.log.iter().cloned().collect();
        last.iter().filter(|(_, value)| value.is_some()).map(|(key, _)| key[1]).collect()
    }

    /// The token of the reply that releases the last heartbeat's response.
    pub fn barrier(&mut self) -> Token {
        let token = self.token();
        self.run(|groups, _, fx| groups.reply_when_durable(G, token, fx));
        token
    }

    /// A pattern matches the topics whose letters it contains.
    pub fn consumer_beat(&mut self, request: ConsumerGroupHeartbeatRequest) -> Result<Beat, Code> {
        let ImageSnapshot { version, image } = &self.groups.snapshot;
        let pattern = self.groups.unresolved_pattern(&request).map(|pattern| {
            let names = image.topics().map(|t| t.name.to_string());
            let topics: Vec<_> = names.filter(|name| pattern.contains(name)).collect();
            ResolvedPattern::new(pattern, *version, &topics).unwrap()
        });
        let client = MemberClient { id: "cl".into(), host: self.host.into() };
        let input = ConsumerHeartbeat { request, client, pattern };
        let r = self.run(|g, now, fx| g.consumer_heartbeat(now, &input, fx)).map_err(|e| e.code)?;
        let topics = r.assignment.as_ref().map(|a| a.topic_partitions.iter());
        let assignment =
            topics.map(|t| t.flat_map(|t| partitions_of(t.topic_id, &t.partitions)).collect());
        Ok(Beat { epoch: r.member_epoch, interval_ms: r.heartbeat_interval_ms, assignment })
    }

    pub fn share_beat(&mut self, id: &str, epoch: i32, topics: Option<&str>) -> Result<Beat, Code> {
        let request = ShareGroupHeartbeatRequest {
            group_id: G.into(),
            member_id: id.into(),
            member_epoch: epoch,
            rack_id: None,
            subscribed_topic_names: topics.map(|t| t.chars().map(String::from).collect()),
        };
        let client = MemberClient::default();
        let r = self.run(|g, now, fx| g.share_heartbeat(now, &request, &client, fx));
        let r = r.map_err(|e| e.code)?;
        let assignment = r.assignment.map(|a| {
            a.topic_partitions
                .iter()
                .flat_map(|t| partitions_of(t.topic_id, &t.partitions))
                .collect()
        });
        Ok(Beat { epoch: r.member_epoch, interval_ms: r.heartbeat_interval_ms, assignment })
    }

    pub fn commit_partition(&mut self, id: &str, epoch: i32, partition: Partition) -> Token {
        self.commit_to(id, epoch, &topic_name(partition.0), partition, 1)
    }

    pub fn type_and_state(&self) -> (GroupType, &'static str) {
        let group = self.groups.get(G).unwrap();
        (group.group_type(), group.summary().state)
    }

    pub fn delete(&mut self) -> Code {
        let token = self.token();
        self.run(|groups, _, fx| groups.delete_group(token, G, fx))
    }
}
