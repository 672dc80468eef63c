//! The rules of `wellhead.key.index` and `wellhead.key.partitioner`. A condition on a key holds
//! only if the key has one partition for the topic's whole life, and no committed record is lost.
//!
//! A single node's directory can still be opened by Apache Kafka or an earlier release, which
//! enforce none of these rules. The topic therefore stores its original partition count in the
//! hidden config `wellhead.key.partitions`. If the count has changed, the topic loses its
//! partitioner: reads ask all partitions, and conditions are refused. Keys that a producer
//! misplaced meanwhile are not detected.
//!
//! An empty topic may still get a partitioner. Only its leaders know that it is empty, so a client
//! asks them, and vouches for that by setting the hidden config to the count that it has checked.

use super::{MetadataImage, Topic, api_error};
use std::collections::BTreeMap;
use wellhead_base::{Code, Error};

const INDEX: &str = "wellhead.key.index";
pub(super) const PARTITIONER: &str = "wellhead.key.partitioner";
/// The partition count when the topic got its partitioner, which DescribeConfigs omits. Apache
/// Kafka and release 0.3 ignore the partitioner, and may add partitions.
pub(super) const PARTITION_COUNT: &str = "wellhead.key.partitions";

type Configs = BTreeMap<String, String>;

impl Topic {
    pub fn has_key_index(&self) -> bool {
        has_index(&self.configs)
    }

    /// The name of the hash that fixes each key's partition. Added partitions invalidate it.
    pub fn key_partitioner(&self) -> Option<&str> {
        let name = partitioner(&self.configs)?;
        (self.configs.get(PARTITION_COUNT)?.parse() == Ok(self.partitions.len())).then_some(name)
    }
}

impl MetadataImage {
    /// Validates and completes the configs of a new topic.
    pub(super) fn create_key_configs(
        &self,
        configs: &mut Configs,
        partitions: usize,
    ) -> Result<(), Error> {
        if partitioner(configs).is_some() {
            configs.insert(PARTITION_COUNT.into(), partitions.to_string());
        } else if !has_index(configs) {
            return Ok(());
        }
        self.check_no_kafka_broker("Key indexes").map_err(|e| invalid_config(e.message()))?;
        check_durability(configs)
    }

    /// Validates and completes the configs that are to replace those of `topic`.
    pub(super) fn alter_key_configs(&self, topic: &Topic, next: &mut Configs) -> Result<(), Error> {
        let (current, partitions) = (partitioner(&topic.configs), topic.partitions.len());
        let is_empty = next.remove(PARTITION_COUNT) == Some(partitions.to_string())
            && !topic.configs.contains_key(PARTITION_COUNT);
        if partitioner(next) != current {
            // Every hash puts every key into a sole partition.
            if current.is_none() && (partitions == 1 || is_empty) {
                return self.create_key_configs(next, partitions);
            }
            return Err(invalid_config(&format!(
                "{PARTITIONER} of the topic {} is {} and cannot change, because it would not match \
                 the partitions of existing records: create a topic with that setting, and copy \
                 any records to it. An empty topic gets it when an event store opens it",
                topic.name,
                current.unwrap_or("none")
            )));
        }
        if let Some(count) = topic.configs.get(PARTITION_COUNT) {
            next.insert(PARTITION_COUNT.into(), count.clone());
        }
        if has_index(next) && !topic.has_key_index() {
            self.check_no_kafka_broker("Key indexes").map_err(|e| invalid_config(e.message()))?;
        }
        check_durability(next)
    }
}

pub(super) fn check_can_add_partitions(topic: &Topic) -> Result<(), Error> {
    if topic.key_partitioner().is_none() {
        return Ok(());
    }
    let message = format!(
        "The topic {0} has {PARTITIONER}, and more partitions would separate its keys from their \
         records: create a larger topic and copy them with `wellhead topic copy {0} NEW \
         --partitions N`",
        topic.name
    );
    Err(api_error(Code::INVALID_PARTITIONS, message))
}

fn check_durability(configs: &Configs) -> Result<(), Error> {
    let page_cache = configs.get("wellhead.durability").is_some_and(|d| d == "page-cache");
    if page_cache && partitioner(configs).is_some() {
        return Err(invalid_config(&format!(
            "{PARTITIONER} needs wellhead.durability=fsync: with page-cache, a power failure \
             could undo an append that others have already read"
        )));
    }
    Ok(())
}

fn has_index(configs: &Configs) -> bool {
    configs.get(INDEX).is_some_and(|value| value == "true")
}

pub(super) fn partitioner(configs: &Configs) -> Option<&str> {
    configs.get(PARTITIONER).map(String::as_str).filter(|name| *name != "none")
}

fn invalid_config(message: &str) -> Error {
    api_error(Code::INVALID_CONFIG, message)
}
