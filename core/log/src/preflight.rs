//! Read-only checks that the broker runs before it opens a data directory.

use crate::checkpoint as names;
use crate::error::LogError;
use std::collections::BTreeMap;
use std::path::Path;
use wellhead_base::TopicId;
use wellhead_base::env::Disk;

/// Kafka's `meta.properties` of a data directory; empty where there is none.
pub fn meta_properties(disk: &dyn Disk, dir: &Path) -> Result<BTreeMap<String, String>, LogError> {
    names::read_properties(disk, &dir.join(names::META_PROPERTIES))
}

/// The topic id in a partition's `partition.metadata`, if any.
pub fn topic_id(disk: &dyn Disk, partition: &Path) -> Result<Option<TopicId>, LogError> {
    names::read_partition_metadata(disk, &partition.join(names::PARTITION_METADATA))
}
