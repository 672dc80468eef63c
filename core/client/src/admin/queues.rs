//! Group configs, and the setup of a job queue: a topic, a share group and a dead-letter topic.

use super::call::outcome;
use super::{Admin, AlterOp, ConfigChange, ConfigEntry, ConfigResource, NewTopic, ResourceType};
use std::collections::BTreeMap;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::DescribeConfigsRequest;
use wellhead_wire::messages::describe_configs_request::DescribeConfigsResource;

/// The header that holds a job's due time, in queues made by [`Admin::create_queue`].
pub const DELIVER_AT_HEADER: &str = "deliver-at";

const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
const OFFSET_RESET: &str = "share.auto.offset.reset";
/// Kafka's `ConfigSource` of a config that is set on the group.
const SOURCE_GROUP: i8 = 8;
const REPLICAS_MAX: usize = 3;

const QUEUE_DEFAULTS: [(&str, &str); 5] = [
    (OFFSET_RESET, "earliest"),
    ("share.isolation.level", "read_committed"),
    ("errors.deadletterqueue.copy.record.enable", "true"),
    ("wellhead.share.retry.backoff.ms", "1000"),
    ("wellhead.share.delay.header", DELIVER_AT_HEADER),
];

/// The argument of [`Admin::create_queue`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NewQueue {
    pub topic: String,
    /// The workers' share group.
    pub group: String,
    /// For a new topic; -1: the broker's default.
    pub partitions: i32,
    /// Group configs, which replace both the defaults and the current values.
    pub configs: Vec<(String, String)>,
}

impl NewQueue {
    /// A queue whose topic and group are both called `name`.
    pub fn new(name: &str) -> Self {
        Self { topic: name.into(), group: name.into(), partitions: -1, configs: Vec::new() }
    }
}

impl ConfigEntry {
    /// Whether the value is set on the group, and not inherited from the broker.
    pub fn is_group_override(&self) -> bool {
        self.source == SOURCE_GROUP
    }
}

impl Admin {
    /// All configs of a group, which need not exist yet.
    pub fn group_configs(&self, group: &str, timeout: Duration) -> Result<Vec<ConfigEntry>> {
        self.describe_configs(&[resource(group)], timeout)?.remove(0).1
    }

    /// Sets group configs atomically. None restores the default.
    pub fn set_group_configs(
        &self,
        group: &str,
        configs: &[(&str, Option<&str>)],
        timeout: Duration,
    ) -> Result<()> {
        let changes = configs.iter().map(|&(name, value)| ConfigChange {
            name: name.to_owned(),
            op: if value.is_some() { AlterOp::Set } else { AlterOp::Delete },
            value: value.map(str::to_owned),
        });
        let request = [(resource(group), changes.collect())];
        self.incremental_alter_configs(&request, timeout, false)?.remove(0).1
    }

    /// The share group's dead-letter topic, if it has one.
    pub fn dead_letter_topic(&self, group: &str, timeout: Duration) -> Result<Option<String>> {
        let mut configs = self.group_configs(group, timeout)?.into_iter();
        let value = configs.find(|c| c.name == DEAD_LETTER_TOPIC).and_then(|c| c.value);
        Ok(value.filter(|name| !name.is_empty()))
    }

    /// Creates a job queue's missing topics and configures its share group. It is idempotent.
    /// In a cluster, new topics get a replica on each of up to three live brokers.
    ///
    /// Unless the group has other values, it starts at the earliest record, reads only committed
    /// records, retries after a backoff of one second, honours [`DELIVER_AT_HEADER`], and copies
    /// dead letters to `dlq.TOPIC`. Defaults that the broker lacks are omitted. `timeout` applies
    /// to each step.
    pub fn create_queue(&self, queue: &NewQueue, timeout: Duration) -> Result<()> {
        let current = self.group_configs(&queue.group, timeout)?;
        let entry = |name: &str| current.iter().find(|c| c.name == name);
        if entry(OFFSET_RESET).is_none() {
            let reason = "the cluster has no share groups: they need Wellhead 0.3 or Kafka 4.2";
            return Err(Error::new(Code::UNSUPPORTED_FEATURE, reason));
        }
        let default_topic = format!("dlq.{}", queue.topic);
        let mut configs = BTreeMap::from(QUEUE_DEFAULTS);
        configs.insert(DEAD_LETTER_TOPIC, &default_topic);
        configs.retain(|name, _| entry(name).is_some_and(|c| !c.is_group_override()));
        configs.extend(queue.configs.iter().map(|(name, value)| (&**name, &**value)));
        let value = |name: &str| entry(name).and_then(|c| c.value.as_deref());

        self.ensure_topic(&queue.topic, queue.partitions, None, timeout)?;
        let dead_letters = configs.get(DEAD_LETTER_TOPIC).copied().or(value(DEAD_LETTER_TOPIC));
        if let Some(topic) = dead_letters.filter(|name| !name.is_empty()) {
            let opt_in = ("errors.deadletterqueue.group.enable", "true");
            self.ensure_topic(topic, 1, Some(opt_in), timeout)?;
        }
        // A client without ALTER_CONFIGS can open a queue that is already configured.
        configs.retain(|name, new| {
            value(name) != Some(new) || !entry(name).is_some_and(ConfigEntry::is_group_override)
        });
        if configs.is_empty() {
            return Ok(());
        }
        let changes: Vec<_> = configs.into_iter().map(|(name, new)| (name, Some(new))).collect();
        self.set_group_configs(&queue.group, &changes, timeout)?;
        self.await_offset_reset(&queue.group, timeout)
    }

    /// Creates a topic with an optional config, unless it exists.
    pub(super) fn ensure_topic(
        &self,
        name: &str,
        partitions: i32,
        config: Option<(&str, &str)>,
        timeout: Duration,
    ) -> Result<()> {
        if self.describe_topics(&[name], timeout)?.iter().any(|t| t.error.is_none()) {
            return Ok(());
        }
        // The default replication factor is 1, with which one failed node would stop the queue.
        let brokers = self.describe_cluster(timeout)?.brokers.len();
        let topic = NewTopic {
            name: name.to_owned(),
            partitions,
            replication: if brokers > 1 { brokers.min(REPLICAS_MAX) as i32 } else { -1 },
            configs: config.iter().map(|&(name, value)| (name.into(), value.into())).collect(),
            ..Default::default()
        };
        match self.create_topics(&[topic], timeout, false)?.remove(0).1 {
            Err(e) if e.code != Code::TOPIC_ALREADY_EXISTS => {
                Err(Error::new(e.code, format!("cannot create topic {name}: {}", e.message())))
            }
            _ => Ok(()),
        }
    }

    /// Waits until all reachable brokers have the group's `share.auto.offset.reset`. A leader with
    /// stale metadata would start the group at the log's end, and skip the first jobs.
    fn await_offset_reset(&self, group: &str, timeout: Duration) -> Result<()> {
        let resources = vec![DescribeConfigsResource {
            resource_type: ResourceType::Group as i8,
            resource_name: group.to_owned(),
            configuration_keys: Some(vec![OFFSET_RESET.to_owned()]),
        }];
        let request = DescribeConfigsRequest { resources, ..Default::default() };
        self.run("propagating group configs", timeout, |mut call| async move {
            loop {
                let (responses, _unreachable) = call.broadcast(request.clone(), |_| 0).await?;
                let mut applied = true;
                for result in responses.into_iter().flat_map(|(_, r)| r.results) {
                    outcome(result.error_code, result.error_message)?;
                    applied &= result.configs.iter().any(|c| c.config_source == SOURCE_GROUP);
                }
                if applied {
                    return Ok(());
                }
                call.back_off(Error::new(Code::TIMED_OUT, "a broker's metadata is stale")).await?;
            }
        })
    }
}

fn resource(group: &str) -> ConfigResource {
    ConfigResource { kind: ResourceType::Group, name: group.to_owned() }
}
