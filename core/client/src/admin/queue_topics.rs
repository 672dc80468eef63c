//! Creates and adjusts the topics of a job queue.

use super::group_configs::{Configs, is_denial, with_acl};
use super::{Admin, AlterOp, ConfigChange, ConfigResource, NewTopic, ResourceType, topics};
use std::time::Duration;
use wellhead_base::{Code, Error, Result};

const OPT_IN: &str = "errors.deadletterqueue.group.enable";
const MESSAGE_BYTES: &str = "max.message.bytes";
/// Kafka's default, for a client that may not read the topic's value.
const MESSAGE_BYTES_DEFAULT: i32 = 1_048_588;
/// Covers the headers that the broker adds to a dead letter, with the longest group id.
const LETTER_HEADER_BYTES_MAX: i32 = 64 * 1024;

impl Admin {
    /// Creates a topic unless it exists, and returns whether it did.
    pub(super) fn ensure_topic(
        &self,
        name: &str,
        partitions: i32,
        configs: &[(&str, &str)],
        timeout: Duration,
    ) -> Result<bool> {
        if self.partition_count(name, timeout)?.is_ok() {
            return Ok(false);
        }
        let topic = NewTopic {
            name: name.to_owned(),
            partitions,
            configs: configs.iter().map(|&(name, value)| (name.into(), value.into())).collect(),
            ..Default::default()
        };
        let with_replicas = move |replication| NewTopic { replication, ..topic.clone() };
        let create = |call| async move { topics::create_replicated(&call, &with_replicas).await };
        match self.run("creating a topic", timeout, create) {
            Err(e) if e.code != Code::TOPIC_ALREADY_EXISTS => {
                let reason = format!("cannot create topic {name}: {}", e.message());
                Err(with_acl(Error::new(e.code, reason), "Create", name))
            }
            result => Ok(result.is_ok()),
        }
    }

    /// Adds partitions up to `wanted`. The queue works with any number, so a failure is a warning.
    pub(super) fn grow_topic(&self, name: &str, wanted: i32, timeout: Duration) -> Result<()> {
        let reason = match self.partition_count(name, timeout)? {
            Ok(count) if count > wanted => format!("it has {count}, and none can be removed"),
            Ok(count) if count < wanted => {
                let request = [(name, wanted, Vec::new())];
                match self.create_partitions(&request, timeout, false)?.remove(0).1 {
                    Ok(()) => return Ok(()),
                    Err(e) => with_acl(e, "Alter", name).message().to_owned(),
                }
            }
            _ => return Ok(()),
        };
        tracing::warn!("cannot give the topic {name} {wanted} partition(s): {reason}");
        Ok(())
    }

    /// Creates or alters the topic `name`, so that it can hold a copy of any job of `source`.
    pub(super) fn ensure_dead_letter_topic(
        &self,
        name: &str,
        source: &str,
        timeout: Duration,
    ) -> Result<()> {
        let job_bytes = self.topic_configs(source, timeout)?.value(MESSAGE_BYTES).parse();
        // The broker may compress a job less well than its producer did.
        let letter_bytes = job_bytes.unwrap_or(MESSAGE_BYTES_DEFAULT).saturating_mul(2);
        let letter_bytes = letter_bytes.saturating_add(LETTER_HEADER_BYTES_MAX);
        let limit = letter_bytes.to_string();
        let configs = [(OPT_IN, "true"), ("cleanup.policy", "delete"), (MESSAGE_BYTES, &limit)];
        if self.ensure_topic(name, 1, &configs, timeout)? {
            return Ok(());
        }
        let current = self.topic_configs(name, timeout)?;
        check_dead_letter_topic(name, source, &current)?;
        if current.value(OPT_IN) == "false" {
            self.set_topic_config(name, OPT_IN, "true", timeout)?;
        }
        if current.value(MESSAGE_BYTES).parse().is_ok_and(|bytes: i32| bytes < letter_bytes) {
            // A letter that does not fit has no copy, and does not stop the queue.
            if let Err(e) = self.set_topic_config(name, MESSAGE_BYTES, &limit, timeout) {
                tracing::warn!("the largest jobs may not fit into a dead letter: {}", e.message());
            }
        }
        Ok(())
    }

    /// The inner error is the topic's own.
    pub(super) fn partition_count(&self, name: &str, timeout: Duration) -> Result<Result<i32>> {
        let topic = self.describe_topics(&[name], timeout)?.remove(0);
        Ok(topic.error.map_or(Ok(topic.partitions.len() as i32), Err))
    }

    /// Empty if the client may not read them, or if the broker does not know the topic yet.
    pub(super) fn topic_configs(&self, name: &str, timeout: Duration) -> Result<Configs> {
        match self.describe_configs(&[resource(name)], timeout)?.remove(0).1 {
            Err(e) if is_denial(&e) || e.code == Code::UNKNOWN_TOPIC_OR_PART => {
                Ok(Configs::default())
            }
            configs => configs.map(Configs),
        }
    }

    fn set_topic_config(
        &self,
        topic: &str,
        name: &str,
        value: &str,
        timeout: Duration,
    ) -> Result<()> {
        let change =
            ConfigChange { name: name.into(), op: AlterOp::Set, value: Some(value.into()) };
        let request = [(resource(topic), vec![change])];
        self.incremental_alter_configs(&request, timeout, false)?.remove(0).1.map_err(|e| {
            let reason = format!("cannot set {name}={value} on topic {topic}: {}", e.message());
            with_acl(Error::new(e.code, reason), "AlterConfigs", topic)
        })
    }
}

fn check_dead_letter_topic(name: &str, source: &str, configs: &Configs) -> Result<()> {
    let problem = if name == source {
        "it is the queue's own topic"
    } else if configs.value("cleanup.policy").contains("compact") {
        "its cleanup.policy=compact refuses jobs without a key, and keeps one job per key"
    } else if !matches!(configs.value("wellhead.key.partitioner"), "" | "none") {
        "its wellhead.key.partitioner refuses the keys of other partitions"
    } else {
        return Ok(());
    };
    let reason = format!(
        "the topic {name} cannot hold dead letters, because {problem}: name another in \
         errors.deadletterqueue.topic.name"
    );
    Err(Error::new(Code::INVALID_CONFIG, reason))
}

fn resource(topic: &str) -> ConfigResource {
    ConfigResource { kind: ResourceType::Topic, name: topic.to_owned() }
}
