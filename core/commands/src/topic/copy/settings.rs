//! Gives the target of a copy the settings of its source.

use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure, Result};
use crate::topic::{declare_purpose, propagated, purposes, set_of};
use std::collections::BTreeMap;
use wellhead::admin::{AlterOp, ConfigChange, ConfigEntry, ConfigResource, NewTopic, ResourceType};
use wellhead::{Admin, Code, TopicMetadata};
use wellhead_base::props::purpose::Purpose;
use wellhead_client::partitioner::Partitioner;

const INDEX: &str = "wellhead.key.index";
const PARTITIONER: &str = "wellhead.key.partitioner";
/// While events are copied, the target must neither replace nor refuse their timestamps.
const WHILE_COPYING: [(&str, &str); 2] = [
    ("message.timestamp.type", "CreateTime"),
    ("message.timestamp.before.max.ms", "9223372036854775807"),
];

pub struct Settings<'a> {
    cluster: &'a Cluster,
    admin: &'a Admin,
    pub partitioner: Partitioner,
    replication_factor: i32,
    overrides: BTreeMap<String, String>,
    purposes: Vec<Purpose>,
}

impl<'a> Settings<'a> {
    /// Fails if the topic is not an event store.
    pub fn of(cluster: &'a Cluster, admin: &'a Admin, source: &TopicMetadata) -> Result<Self> {
        let entries = describe(cluster, admin, &source.name)?;
        let purposes: Vec<_> = purposes(&entries).into_iter().filter_map(Purpose::parse).collect();
        let is_store = purposes.contains(&Purpose::Events) || value(&entries, INDEX) == "true";
        if !is_store || value(&entries, "cleanup.policy").contains("compact") {
            let failure =
                format!("The topic {} is not an event store, or is compacted", source.name);
            return Err(Failure::new(failure)
                .hint("`wellhead topic alter --partitions` adds partitions to other topics."));
        }

        // A store without a partitioner places its keys by the default one.
        let partitioner =
            Partitioner::parse(value(&entries, PARTITIONER)).unwrap_or(Partitioner::Consistent);
        // Throttles name the source's partitions.
        let own = set_of(&entries).filter(|(name, _)| !name.ends_with(".throttled.replicas"));
        let all = own.chain([(PARTITIONER, partitioner.name())]);
        let overrides = all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        // A partition that is being reassigned has more.
        let replicas = source.partitions.iter().map(|p| p.replicas.len() as i32).min();
        let replication_factor = replicas.unwrap_or(-1);
        Ok(Self { cluster, admin, partitioner, replication_factor, overrides, purposes })
    }

    /// Creates the target. An existing one stays unchanged, and must have the same layout.
    pub fn ensure_target(&self, name: &str, partitions: i32) -> Result<TopicMetadata> {
        let Self { cluster, admin, .. } = *self;
        let mut configs = self.overrides.clone();
        configs.extend(WHILE_COPYING.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let topic = NewTopic {
            name: name.to_owned(),
            partitions,
            replication: self.replication_factor,
            assignment: Vec::new(),
            configs: configs.into_iter().collect(),
        };
        let created = admin.create_topics(&[topic], cluster.timeout, false);
        for (_, outcome) in created.map_err(|e| cluster.failure(&e))? {
            if let Some(e) = outcome.err().filter(|e| e.code != Code::TOPIC_ALREADY_EXISTS) {
                return Err(cluster.topic_failure(admin, name, &e));
            }
        }

        let (target, entries) =
            (propagated(cluster, admin, name)?, describe(cluster, admin, name)?);
        let replicas = target.partitions.iter().map(|p| p.replicas.len() as i32).min();
        let difference = if target.partitions.len() != partitions as usize {
            format!("{} partition(s), not {partitions}", target.partitions.len())
        } else if value(&entries, PARTITIONER) != self.partitioner.name() {
            format!("{PARTITIONER}={}, unlike the source", value(&entries, PARTITIONER))
        } else if replicas < Some(self.replication_factor) {
            "fewer replicas than the source".to_owned()
        } else {
            return Ok(target);
        };
        Err(Failure::new(format!("The topic {name} exists, and has {difference}"))
            .hint("Choose another target, or delete this one."))
    }

    pub fn admit_old_timestamps(&self, target: &str) -> CommandResult {
        self.alter(target, &WHILE_COPYING)
    }

    /// Gives the target its final settings.
    pub fn apply(&self, target: &str) -> CommandResult {
        self.alter(target, &[])?;
        for purpose in &self.purposes {
            declare_purpose(self.cluster, self.admin, target, *purpose);
        }
        Ok(())
    }

    /// Makes the target's overrides those of the source, with some `exceptions`.
    fn alter(&self, target: &str, exceptions: &[(&str, &str)]) -> CommandResult {
        let Self { cluster, admin, .. } = *self;
        let entries = describe(cluster, admin, target)?;
        let current: BTreeMap<_, _> = set_of(&entries).collect();
        let own = self.overrides.iter().map(|(name, value)| (&**name, &**value));
        let wanted: BTreeMap<_, _> = own.chain(exceptions.iter().copied()).collect();

        let change = |name: &str, op, value: Option<&str>| ConfigChange {
            name: name.to_owned(),
            op,
            value: value.map(str::to_owned),
        };
        let missing = wanted.iter().filter(|(name, value)| current.get(*name) != Some(*value));
        let surplus = current.keys().filter(|name| !wanted.contains_key(*name));
        let changes: Vec<_> = (missing.map(|(name, v)| change(name, AlterOp::Set, Some(v))))
            .chain(surplus.map(|name| change(name, AlterOp::Delete, None)))
            .collect();
        if changes.is_empty() {
            return Ok(());
        }
        let request = [(resource(target), changes)];
        let altered = admin.incremental_alter_configs(&request, cluster.timeout, false);
        altered.and_then(|mut all| all.remove(0).1).map_err(|e| cluster.failure(&e))
    }
}

fn describe(cluster: &Cluster, admin: &Admin, topic: &str) -> Result<Vec<ConfigEntry>> {
    let described = admin.describe_configs(&[resource(topic)], cluster.timeout);
    described.and_then(|mut all| all.remove(0).1).map_err(|e| cluster.failure(&e))
}

fn value<'a>(entries: &'a [ConfigEntry], name: &str) -> &'a str {
    let entry = entries.iter().find(|entry| entry.name == name);
    entry.and_then(|entry| entry.value.as_deref()).unwrap_or_default()
}

fn resource(topic: &str) -> ConfigResource {
    ConfigResource { kind: ResourceType::Topic, name: topic.to_owned() }
}
