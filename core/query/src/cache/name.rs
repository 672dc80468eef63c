//! The name of a cache file. It says which records the file copies, so that a listing of the
//! directory suffices to delete those that the brokers no longer have.

use sha2::{Digest, Sha256};
use std::fmt;
use wellhead_base::TopicId;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EntryName {
    /// A hash of the cluster's id.
    pub cluster: u64,
    pub topic: TopicId,
    pub partition: i32,
    pub first_offset: i64,
    /// A hash of the chunk's offsets and digest.
    pub records: u64,
    /// A hash of the declaration and the stored columns.
    pub columns: u64,
}

impl EntryName {
    pub fn parse(text: &str) -> Option<EntryName> {
        let parts: Vec<_> = text.split('.').collect();
        let [cluster, topic, partition, first_offset, records, columns] = parts[..] else {
            return None;
        };
        let hex = |text| u64::from_str_radix(text, 16).ok();
        Some(EntryName {
            cluster: hex(cluster)?,
            topic: TopicId::parse(topic)?,
            partition: partition.parse().ok()?,
            first_offset: first_offset.parse().ok()?,
            records: hex(records)?,
            columns: hex(columns)?,
        })
    }
}

impl fmt::Display for EntryName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let EntryName { cluster, topic, partition, first_offset, records, columns } = self;
        write!(f, "{cluster:x}.{topic}.{partition}.{first_offset}.{records:x}.{columns:x}")
    }
}

pub(super) fn short_hash(text: &str) -> u64 {
    Sha256::digest(text).iter().take(8).fold(0, |hash, byte| hash << 8 | u64::from(*byte))
}
