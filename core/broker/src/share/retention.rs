//! Stops retention and compaction at the first job that a queue has not finished.
//!
//! The bounds come from the stored state, since a leader's memory may be ahead of it or may have
//! missed a reset. Followers adopt their leader's log start, but each replica compacts by itself.
//!
//! A partition whose bound is unavailable keeps all its jobs.

use crate::config::log_config;
use crate::coordinator::share::ShareCoordinator;
use crate::local::LocalNode;
use crate::task::join::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::TopicId;
use wellhead_base::btree::CollectBTree;
use wellhead_log::{PartitionLog, RetentionBounds};
use wellhead_state::image::{MetadataImage, Partition};
use wellhead_state::share::{SharePartitionKey, StateRequest};

/// The stored start offsets of queues, as far as they are available.
pub(crate) struct QueueOffsets(BTreeMap<SharePartitionKey, i64>);

/// The first unfinished job of each partition that has a queue.
pub(crate) struct UnfinishedJobs(BTreeMap<(TopicId, i32), i64>);

impl QueueOffsets {
    pub async fn of_led_partitions(coordinator: &Arc<ShareCoordinator>) -> Self {
        let local = &coordinator.membership.local;
        let keys = queue_partitions(&local.metadata.image(), &|p| p.leader == local.node_id());
        Self::read(coordinator, Vec::from_iter(keys)).await
    }

    pub async fn of_compacted_replicas(coordinator: &Arc<ShareCoordinator>) -> Self {
        let local = &coordinator.membership.local;
        let keys = {
            let image = local.metadata.image();
            let config =
                |id| log_config(&local.config, &image, image.topic_by_id(id).map(|t| &**t));
            let keys = queue_partitions(&image, &|p| p.replicas.contains(&local.node_id()));
            keys.into_iter().filter(|key| config(key.topic).cleanup.compact).collect()
        };
        Self::read(coordinator, keys).await
    }

    async fn read(coordinator: &Arc<ShareCoordinator>, keys: Vec<SharePartitionKey>) -> Self {
        let offsets = join_all(keys, |key| start_offset(coordinator.clone(), key));
        Self(offsets.await.into_iter().flatten().collect_btree())
    }

    /// A queue whose offset is unknown keeps all of its jobs.
    pub fn unfinished(&self, image: &MetadataImage) -> UnfinishedJobs {
        let mut first = BTreeMap::new();
        for key in queue_partitions(image, &|_| true) {
            let offset = first.entry((key.topic, key.partition)).or_insert(i64::MAX);
            *offset = self.0.get(&key).copied().unwrap_or(0).min(*offset);
        }
        UnfinishedJobs(first)
    }
}

impl UnfinishedJobs {
    /// `i64::MAX` for a partition without a queue.
    pub fn first_offset(&self, local: &LocalNode, log: &PartitionLog) -> i64 {
        let offset = local.topic(log.topic()).and_then(|t| self.0.get(&(t.id, log.partition())));
        offset.copied().unwrap_or(i64::MAX)
    }

    /// A limit that is set on the topic itself also deletes unfinished jobs.
    pub fn retention_bounds(&self, local: &LocalNode, log: &PartitionLog) -> RetentionBounds {
        let (topic, first) = (local.topic(log.topic()), self.first_offset(local, log));
        let is_set = |name: &str| topic.as_ref().is_some_and(|t| t.configs.contains_key(name));
        let bound = |name| if is_set(name) { i64::MAX } else { first };
        RetentionBounds { by_time: bound("retention.ms"), by_size: bound("retention.bytes") }
    }
}

/// Whether `retention.ms` spares the unfinished records of this share-partition.
pub(super) fn outlasts_retention(local: &LocalNode, key: &SharePartitionKey) -> bool {
    let image = local.metadata.image();
    let topics = image.queue_topics(&key.group);
    topics.iter().any(|t| t.id == key.topic && !t.configs.contains_key("retention.ms"))
}

async fn start_offset(
    coordinator: Arc<ShareCoordinator>,
    key: SharePartitionKey,
) -> Option<(SharePartitionKey, i64)> {
    let partition = coordinator.membership.local.partition_by_id(key.topic, key.partition).ok()?;
    let stored = coordinator.call(&key, &StateRequest::Read { leader_epoch: -1 }).await.ok()?;
    // After an unclean election, new jobs reuse the offsets that an earlier leader had finished.
    let epoch_end =
        match partition.log.offset_for_leader_epoch(stored.leader_epoch).ok()?.end_offset {
            end @ 0.. if stored.leader_epoch != partition.leader_epoch() => end,
            _ => i64::MAX,
        };
    Some((key, stored.start_offset.min(epoch_end)))
}

/// The share-partitions of all queues, for the partitions that are `wanted`.
pub(super) fn queue_partitions(
    image: &MetadataImage,
    wanted: &dyn Fn(&Partition) -> bool,
) -> BTreeSet<SharePartitionKey> {
    let mut keys = BTreeSet::new();
    for group in image.queues().map(Arc::<str>::from) {
        for topic in image.queue_topics(&group) {
            for (partition, _) in (0..).zip(topic.partitions.iter()).filter(|(_, p)| wanted(p)) {
                keys.insert(SharePartitionKey { group: group.clone(), topic: topic.id, partition });
            }
        }
    }
    keys
}
