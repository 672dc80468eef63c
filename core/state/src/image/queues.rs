//! Job queues: the share groups whose configs name the topics that they consume.
//!
//! Until a member joins, the coordinator lists, describes and reserves the group from the metadata
//! alone. A deleted queue's state stays until the topic is deleted, unless the queue starts at
//! `latest`.

use super::{AlterConfig, AlterOp, MetadataImage, Topic, is_internal};
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::TopicId;

pub const QUEUE_TOPICS: &str = "wellhead.queue.topics";
const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
const DEAD_LETTER_PREFIX: &str = "dlq.";
/// Clients of release 0.3 set all of these on a queue, but not [`QUEUE_TOPICS`].
const IMPLICIT_QUEUE_CONFIGS: [&str; 6] = [
    "errors.deadletterqueue.copy.record.enable",
    DEAD_LETTER_TOPIC,
    "share.auto.offset.reset",
    "share.isolation.level",
    "wellhead.share.delay.header",
    "wellhead.share.retry.backoff.ms",
];

type Configs = BTreeMap<String, String>;

impl MetadataImage {
    /// The group ids of all queues.
    pub fn queues(&self) -> impl Iterator<Item = &str> {
        self.configured_groups().filter(|(_, configs)| is_queue(configs)).map(|(id, _)| id)
    }

    pub fn is_queue(&self, group: &str) -> bool {
        self.group_settings(group).share.is_queue
    }

    pub fn is_queue_topic(&self, group: &str, topic: TopicId) -> bool {
        self.queue_topics(group).iter().any(|t| t.id == topic)
    }

    /// The topics of a queue that exist. Other groups have none.
    pub fn queue_topics(&self, group: &str) -> Vec<&Arc<Topic>> {
        let names = self.queue_topic_names(group, self.group_configs(group)).into_iter();
        names.filter(|name| !is_internal(name)).filter_map(|name| self.topic(name)).collect()
    }

    /// Warns a share group that subscribes to a queue of other groups without being one of them.
    /// Kafka allows that, and some programs want each job twice, so it is not refused.
    pub fn queue_mismatch(&self, group: &str, topics: &[String]) -> Option<String> {
        let mut foreign = topics.iter().filter_map(|name| self.topic(name));
        foreign.find_map(|topic| {
            if self.is_queue_topic(group, topic.id) {
                return None;
            }
            let owner = self.queues().find(|queue| self.is_queue_topic(queue, topic.id))?;
            let name = &topic.name;
            Some(format!(
                "the topic {name} is a queue of the group {owner}, but this consumer's group is \
                 {group}: it gets the jobs of {owner}'s workers a second time, and without that \
                 queue's backlog, delay and retry settings. Use a consumer with group.id={owner} \
                 for {name}. If both groups must get each job, run `wellhead group create-queue \
                 {group} --topic {name}`"
            ))
        })
    }

    /// The topics for which these configs make the group a queue.
    pub fn queue_topic_names<'a>(&self, group: &'a str, configs: &'a Configs) -> Vec<&'a str> {
        if configs.contains_key(QUEUE_TOPICS) || !is_queue(configs) {
            return listed_topics(configs).collect();
        }
        // By default, the group is named like the topic, and the dead letters go to `dlq.TOPIC`.
        // That name may also be arbitrary, or borrowed from another queue.
        let exists = |name: &str| self.topic(name).is_some();
        let is_own = |name: &&str| !exists(group) || exists(name) && !self.is_queue(name);
        vec![dead_letter_suffix(configs).filter(is_own).unwrap_or(group)]
    }

    /// The name of the topic that gets a group's dead letters from the topic `source`.
    pub fn dead_letter_topic_name(&self, group: &str, source: &str) -> Option<String> {
        let configs = self.group_configs(group);
        if has_dead_letters_per_topic(configs) && listed_topics(configs).any(|t| t == source) {
            return Some(default_dead_letter_topic(source));
        }
        configured_dead_letter_topic(configs).map(str::to_owned)
    }

    /// The changes that end the group's queue on one of its topics.
    pub fn remove_queue_topic(&self, group: &str, topic: &str) -> Vec<AlterConfig> {
        let configs = self.group_configs(group);
        let mut rest = self.queue_topic_names(group, configs);
        rest.retain(|name| *name != topic);
        let set = |name: &str, value| AlterConfig {
            name: name.to_owned(),
            op: AlterOp::Set,
            value: Some(value),
        };
        let mut changes = vec![set(QUEUE_TOPICS, rest.join(","))];
        if let Some(next) = rest.first().filter(|_| dead_letter_suffix(configs) == Some(topic)) {
            changes.push(set(DEAD_LETTER_TOPIC, default_dead_letter_topic(next)));
        }
        changes
    }
}

/// All topics that can get the dead letters of a group with these configs.
pub fn dead_letter_topic_names(configs: &Configs) -> Vec<String> {
    if has_dead_letters_per_topic(configs) {
        return listed_topics(configs).map(default_dead_letter_topic).collect();
    }
    Vec::from_iter(configured_dead_letter_topic(configs).map(str::to_owned))
}

/// If the group names the default dead-letter topic of one of its topics, each has its own.
fn has_dead_letters_per_topic(configs: &Configs) -> bool {
    dead_letter_suffix(configs).is_some_and(|suffix| listed_topics(configs).any(|t| t == suffix))
}

fn default_dead_letter_topic(source: &str) -> String {
    format!("{DEAD_LETTER_PREFIX}{source}")
}

fn dead_letter_suffix(configs: &Configs) -> Option<&str> {
    configured_dead_letter_topic(configs)?.strip_prefix(DEAD_LETTER_PREFIX)
}

fn configured_dead_letter_topic(configs: &Configs) -> Option<&str> {
    Some(configs.get(DEAD_LETTER_TOPIC)?.trim()).filter(|name| !name.is_empty())
}

fn listed_topics(configs: &Configs) -> impl Iterator<Item = &str> {
    let list = configs.get(QUEUE_TOPICS).map_or("", String::as_str);
    list.split(',').map(str::trim).filter(|name| !name.is_empty())
}

pub(super) fn is_queue(configs: &Configs) -> bool {
    match configs.get(QUEUE_TOPICS) {
        Some(topics) => !topics.is_empty(),
        None => IMPLICIT_QUEUE_CONFIGS.iter().all(|name| configs.contains_key(*name)),
    }
}
