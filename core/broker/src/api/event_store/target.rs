//! Resolves the key of a request to its partition, and converts its versions.

use crate::cluster::leadership;
use crate::config::key_placement;
use crate::node::Node;
use crate::partition::Partition;
use std::sync::Arc;
use tokio::time::Instant;
use wellhead_base::{Code, Error, Result};
use wellhead_log::StaleVersion;
use wellhead_record::partitioner::crc32;
use wellhead_state::image::Topic;
use wellhead_wire::event_store::KeyVersion;

/// A key in a partition that this node leads.
#[derive(Clone)]
pub(super) struct KeyTarget {
    pub topic: Arc<Topic>,
    pub partition: Arc<Partition>,
    /// The epoch when the request arrived.
    pub leader_epoch: i32,
    key_crc: u32,
}

impl KeyTarget {
    pub fn resolve(node: &Node, topic: Arc<Topic>, index: i32, key: &[u8]) -> Result<Self> {
        if let Some(placement) = key_placement(&topic)
            && placement.partition_of(key) != index
        {
            let reason = format!(
                "the key belongs to partition {} of {}, not to {index}: use the partitioner {}",
                placement.partition_of(key),
                topic.name,
                placement.partitioner.name()
            );
            return Err(Error::new(Code::KEY_IN_WRONG_PARTITION, reason));
        }
        let partition = node.partition_by_id(topic.id, index)?;
        let state = partition.leader_state();
        if !state.is_leader() {
            return Err(Code::NOT_LEADER_OR_FOLLOWER.into());
        }
        Ok(Self { topic, partition, leader_epoch: state.leader_epoch(), key_crc: crc32(key) })
    }

    pub fn version_at(&self, position: wellhead_log::KeyVersion) -> KeyVersion {
        KeyVersion {
            topic_id: self.topic.id,
            partition: self.partition.log.partition(),
            key_crc: self.key_crc,
            offset: position.offset,
            leader_epoch: position.leader_epoch,
            batch_crc: position.batch_crc,
        }
    }

    /// Fails if the version was not issued for this key.
    pub fn position_of(&self, version: KeyVersion) -> Result<wellhead_log::KeyVersion> {
        let KeyVersion { topic_id, partition, key_crc, offset, leader_epoch, batch_crc } = version;
        let origin = if topic_id != self.topic.id {
            "another topic, or to a deleted one with the same name"
        } else if (partition, key_crc) != (self.partition.log.partition(), self.key_crc) {
            "another key"
        } else {
            return Ok(wellhead_log::KeyVersion { leader_epoch, offset, batch_crc });
        };
        let reason =
            format!("the version belongs to {origin}: read this key from {}", self.topic.name);
        Err(Error::new(Code::FOREIGN_VERSION, reason))
    }

    pub fn stale_version(&self, cause: &StaleVersion) -> Error {
        let reason = format!(
            "the version does not match the log of {}-{}: {cause}. Discard it with any snapshot \
             that it belongs to, and read the key again",
            self.topic.name,
            self.partition.log.partition()
        );
        Error::new(Code::STALE_VERSION, reason)
    }

    pub async fn confirm_leadership(&self, node: &Node, deadline: Instant) -> Result<()> {
        let Some(cluster) = node.cluster() else { return Ok(()) };
        let confirmed =
            leadership::confirm(cluster, self.topic.id, &self.partition, self.leader_epoch);
        let confirmed = tokio::time::timeout_at(deadline, confirmed).await;
        confirmed.unwrap_or_else(|_| Err(Code::REQUEST_TIMED_OUT.into()))
    }
}

/// Whether only the current leader may report this error. A deposed one would reject the versions
/// and sequence numbers that continue its successor's log.
pub(super) fn needs_current_leader(error: &Error) -> bool {
    matches!(
        error.code,
        Code::STALE_VERSION | Code::FOREIGN_VERSION | Code::OUT_OF_ORDER_SEQUENCE_NUMBER
    )
}

pub(super) fn check_indexed(node: &Node, topic: &Topic) -> Result<()> {
    if !topic.has_key_index() {
        let reason =
            format!("the topic {} has no key index: set wellhead.key.index=true", topic.name);
        return Err(Error::new(Code::KEY_INDEX_DISABLED, reason));
    }
    let supported = node.metadata.image().check_no_kafka_broker("Key indexes");
    supported.map_err(|e| Error::new(Code::KEY_INDEX_DISABLED, e.message()))
}
