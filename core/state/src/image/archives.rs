//! Which topics have an archive in the bucket of tiered storage.
//!
//! Nodes act on this state and not on `remote.storage.enable`, so all of them agree, whatever their
//! properties say. A node without the connection then reports an error instead of a shorter log.

use super::{MetadataImage, Record, Resource, Topic, api_error};
use std::collections::BTreeMap;
use wellhead_base::{Code, Error, TopicId};

/// Followed by a topic's id.
const LIVE: &str = "tier/topic/";
/// Followed by an archive's id. The value is the time of the deletion.
const DELETED: &str = "tier/deleted/";
const ENABLE: &str = "remote.storage.enable";
const DELETE_ON_DISABLE: &str = "remote.log.delete.on.disable";

/// A tiered topic's archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopicArchive {
    /// Its folder. A topic that is tiered again gets a new one.
    pub id: TopicId,
    /// The partitions below this number have a manifest.
    pub partitions: i32,
    /// The replicas keep all records, and the archive is only their backup. Compaction needs this.
    pub keeps_local: bool,
}

/// The archive of a topic that was deleted, or is no longer tiered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeletedArchive {
    pub id: TopicId,
    pub deleted_ms: i64,
}

impl TopicArchive {
    fn parse(value: &str) -> Option<Self> {
        let mut words = value.split(' ');
        Some(Self {
            id: TopicId::parse(words.next()?)?,
            partitions: words.next()?.parse().ok()?,
            keeps_local: words.next()? == "backup",
        })
    }

    /// The record that gives a topic this archive.
    pub fn record(self, topic: TopicId) -> Record {
        let role = if self.keeps_local { "backup" } else { "tier" };
        let value = format!("{} {} {role}", self.id, self.partitions);
        Record::controller_state(format!("{LIVE}{topic}"), Some(value))
    }

    /// The record that takes a topic's archive away.
    pub fn removal(topic: TopicId) -> Record {
        Record::controller_state(format!("{LIVE}{topic}"), None)
    }
}

impl DeletedArchive {
    /// The copy of an interrupted restore. It is removed at once.
    pub fn abandoned(id: TopicId) -> Self {
        Self { id, deleted_ms: -1 }
    }

    pub fn is_abandoned(self) -> bool {
        self.deleted_ms < 0
    }

    pub fn record(self) -> Record {
        Record::controller_state(format!("{DELETED}{}", self.id), Some(self.deleted_ms.to_string()))
    }

    /// The record that follows the removal of its objects.
    pub fn removal(self) -> Record {
        Record::controller_state(format!("{DELETED}{}", self.id), None)
    }
}

impl Record {
    /// Sets a topic's `remote.storage.enable`, upon which the nodes configure its logs again.
    pub fn remote_storage(topic: &Topic, is_enabled: bool) -> Record {
        let resource = Resource::Topic(topic.name.to_string());
        Record::Config { resource, name: ENABLE.to_owned(), value: Some(is_enabled.to_string()) }
    }
}

impl MetadataImage {
    pub fn archive(&self, topic: TopicId) -> Option<TopicArchive> {
        // Spares the fetches of a cluster without archives the formatting.
        self.controller_states(LIVE).next()?;
        TopicArchive::parse(self.controller_state(&format!("{LIVE}{topic}"))?)
    }

    /// Each archive with its topic's id. The topic may just have been deleted.
    pub fn archives(&self) -> impl Iterator<Item = (TopicId, TopicArchive)> {
        self.controller_states(LIVE)
            .filter_map(|(topic, value)| TopicId::parse(topic).zip(TopicArchive::parse(value)))
    }

    pub fn deleted_archives(&self) -> impl Iterator<Item = DeletedArchive> {
        self.controller_states(DELETED).filter_map(|(id, value)| {
            Some(DeletedArchive { id: TopicId::parse(id)?, deleted_ms: value.parse().ok()? })
        })
    }

    /// Whether the topic's settings ask for the deletion of its archive.
    pub fn gives_up_archive(&self, topic: &Topic) -> bool {
        gives_up_archive(&topic.configs)
    }

    /// The records that release the archives of deleted topics, and of those no longer tiered.
    pub fn release_archives(&self, now_ms: i64) -> Vec<Record> {
        let mut records = Vec::new();
        for (id, archive) in self.archives() {
            let topic = self.topic_by_id(id);
            if topic.is_none_or(|topic| self.gives_up_archive(topic)) {
                records.push(TopicArchive::removal(id));
                records.push(DeletedArchive { id: archive.id, deleted_ms: now_ms }.record());
                records.extend(topic.map(|topic| Record::remote_storage(topic, false)));
            }
        }
        records
    }

    /// Validates the configs that are to replace those of `topic`.
    pub(super) fn check_tier_configs(
        &self,
        topic: &Topic,
        next: &BTreeMap<String, String>,
    ) -> Result<(), Error> {
        let Some(archive) = self.archive(topic.id) else { return Ok(()) };
        let compacts = next.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"));
        let reason = if gives_up_archive(next) {
            return Ok(());
        } else if is_set(&topic.configs, ENABLE, "true") && !is_set(next, ENABLE, "true") {
            format!(
                "Set remote.log.copy.disable=true to stop its uploads, or {ENABLE}=false with \
                 {DELETE_ON_DISABLE}=true to delete the records that are only in the bucket"
            )
        } else if compacts && !archive.keeps_local {
            "It cannot become compacted, since its older records may be only in the bucket. Copy \
             it to a compacted topic"
                .to_owned()
        } else {
            return Ok(());
        };
        Err(api_error(
            Code::INVALID_CONFIG,
            format!("The topic {} is tiered. {reason}", topic.name),
        ))
    }
}

fn gives_up_archive(configs: &BTreeMap<String, String>) -> bool {
    is_set(configs, ENABLE, "false") && is_set(configs, DELETE_ON_DISABLE, "true")
}

fn is_set(configs: &BTreeMap<String, String>, name: &str, value: &str) -> bool {
    configs.get(name).is_some_and(|given| given == value)
}
