//! Group configs, and what they say about a job queue.

use super::{Admin, AlterOp, ConfigChange, ConfigEntry, ConfigResource, ResourceType, configs};
use std::time::Duration;
use wellhead_base::props::group;
use wellhead_base::{Code, Error, Result};

pub(super) const QUEUE_TOPICS: &str = "wellhead.queue.topics";
pub(super) const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
/// Kafka's `ConfigSource` of a config that is set on the group.
pub(super) const SOURCE_GROUP: i8 = 8;

/// The described configs of one group or topic.
#[derive(Default)]
pub(super) struct Configs(pub Vec<ConfigEntry>);

impl Configs {
    pub fn entry(&self, name: &str) -> Option<&ConfigEntry> {
        self.0.iter().find(|c| c.name == name)
    }

    /// Empty for a config that the broker lacks.
    pub fn value(&self, name: &str) -> &str {
        self.entry(name).and_then(|c| c.value.as_deref()).unwrap_or_default().trim()
    }

    pub fn queue_topics(&self) -> Vec<&str> {
        self.value(QUEUE_TOPICS).split_terminator(',').collect()
    }

    pub fn dead_letter_topic(&self, source: &str) -> Option<String> {
        dead_letter_topic_of(source, self.value(DEAD_LETTER_TOPIC), &self.queue_topics())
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
        let configs = self.describe_configs(&[resource(group)], timeout)?.remove(0).1;
        configs.map_err(|e| with_acl(e, "DescribeConfigs", group))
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
        self.alter_group(group, changes.collect(), false, timeout)
    }

    /// The share group's dead-letter topic, if it has one.
    pub fn dead_letter_topic(&self, group: &str, timeout: Duration) -> Result<Option<String>> {
        let mut configs = self.group_configs(group, timeout)?.into_iter();
        let value = configs.find(|c| c.name == DEAD_LETTER_TOPIC).and_then(|c| c.value);
        Ok(value.filter(|name| !name.is_empty()))
    }

    /// Like [`Self::group_configs`], but also for a client that may only use the queue's topic.
    pub(super) fn queue_configs(&self, group: &str, timeout: Duration) -> Result<Configs> {
        let (resources, names) = ([resource(group)], group::TABLE.iter().map(|p| p.name).collect());
        let mut described = self.run("describing a queue", timeout, |call| {
            configs::describe(call, resources.into(), Some(names))
        })?;
        described.remove(0).1.map(Configs).map_err(|e| with_acl(e, "DescribeConfigs", group))
    }

    pub(super) fn alter_group(
        &self,
        group: &str,
        changes: Vec<ConfigChange>,
        validate_only: bool,
        timeout: Duration,
    ) -> Result<()> {
        let request = [(resource(group), changes)];
        match self.incremental_alter_configs(&request, timeout, validate_only)?.remove(0).1 {
            Err(e) if e.code == Code::GROUP_AUTHORIZATION_FAILED => {
                Err(with_acl(e, "AlterConfigs", group))
            }
            result => result,
        }
    }
}

pub(super) fn default_dead_letter_topic(source: &str) -> String {
    format!("dlq.{source}")
}

/// The broker's rule: if a queue names the default dead-letter topic of one of its `topics`, each
/// of them has its own.
pub(super) fn dead_letter_topic_of(source: &str, named: &str, topics: &[&str]) -> Option<String> {
    if topics.contains(&source) && topics.iter().any(|t| default_dead_letter_topic(t) == named) {
        return Some(default_dead_letter_topic(source));
    }
    (!named.is_empty()).then(|| named.to_owned())
}

pub(super) fn is_denial(error: &Error) -> bool {
    matches!(error.code, Code::TOPIC_AUTHORIZATION_FAILED | Code::GROUP_AUTHORIZATION_FAILED)
}

/// Adds the missing ACL to a denial of `operation` on the topic or group `name`.
pub(super) fn with_acl(error: Error, operation: &str, name: &str) -> Error {
    let kind = match error.code {
        Code::TOPIC_AUTHORIZATION_FAILED => "topic",
        Code::GROUP_AUTHORIZATION_FAILED => "group",
        _ => return error,
    };
    let denial = error.message().trim_end_matches('.');
    Error::new(error.code, format!("{denial}: this needs the ACL {operation} on {kind} {name}"))
}

fn resource(group: &str) -> ConfigResource {
    ConfigResource { kind: ResourceType::Group, name: group.to_owned() }
}
