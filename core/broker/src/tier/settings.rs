//! The settings of a tiered partition.

use super::role::Role;
use crate::config::{dynamic_int, dynamic_text, rules, topic_value};
use crate::local::LocalNode;
use crate::partition::Partition;
use wellhead_base::TopicId;
use wellhead_log::{LocalRetention, LogError, RetentionBounds};
use wellhead_state::image::{CATALOG_TOPIC, MetadataImage, Topic, TopicArchive};
use wellhead_tier::{TopicDescription, WriterSettings};

pub(super) const CONNECTION: &str = "wellhead.tier.connection";
pub(super) const READ_ONLY: &str = "wellhead.tier.read.only";
pub(super) const INTERVAL: &str = "wellhead.tier.interval.ms";
pub(super) const DELETED_RETENTION: &str = "wellhead.tier.deleted.retention.ms";
/// The controller state with the path at which a single node has last used its archives.
pub(super) const HOME: &str = "tier/home";

#[derive(Clone)]
pub(super) struct TopicSettings {
    pub archive: TopicArchive,
    pub has_manifest: bool,
    pub is_read_only: bool,
    pub is_copy_disabled: bool,
    pub interval_ms: i64,
    /// That of the cluster's restore points.
    pub point_interval_ms: i64,
    pub role: Role,
    pub writer: WriterSettings,
    local_retention_ms: i64,
    local_retention_bytes: i64,
    local_age_min_ms: i64,
}

impl TopicSettings {
    /// None unless the topic is tiered.
    pub fn of(local: &LocalNode, topic: TopicId, partition: i32) -> Option<TopicSettings> {
        let (config, image) = (&local.config, local.metadata.image());
        let (archive, topic) = (image.archive(topic)?, image.topic_by_id(topic)?);
        let text = |name| topic_value(config, &image, Some(topic), name);
        let int = |name| text(name).parse::<i64>().unwrap_or(-1);
        // A sole replica has its own producer snapshots.
        let is_replicated = topic.partitions.get(partition as usize)?.replicas.len() > 1;
        let age_min_ms = dynamic_int(config, &image, "wellhead.tier.local.min.ms");
        // Records must not reach the bucket long before the schemas and queries that they need.
        let is_definitions = [CATALOG_TOPIC, wellhead_registry::TOPIC].contains(&&*topic.name);
        let interval_max_ms = if is_definitions { 0 } else { i64::MAX };
        Some(TopicSettings {
            archive,
            has_manifest: partition < archive.partitions,
            is_read_only: is_read_only(local, &image),
            is_copy_disabled: text("remote.log.copy.disable") == "true",
            interval_ms: int(INTERVAL).min(interval_max_ms),
            point_interval_ms: dynamic_int(config, &image, INTERVAL),
            role: Role::of(&topic.name),
            writer: WriterSettings {
                topic: describe_in(&image, topic, partition),
                chunk_bytes: dynamic_int(config, &image, "wellhead.tier.chunk.bytes").max(1) as u64,
                keeps_local: archive.keeps_local,
                allows_unclean: rules(config, &image, topic).unclean,
                unclean_epoch: image.unclean_epoch(topic.id, partition),
            },
            local_retention_ms: int("local.retention.ms"),
            local_retention_bytes: int("local.retention.bytes"),
            local_age_min_ms: if is_replicated { age_min_ms } else { 0 },
        })
    }

    /// Most records of a repartition topic are purged before any restore point needs them.
    pub fn uploads_only_for_points(&self) -> bool {
        self.role == Role::Repartition && self.archive.keeps_local
    }

    pub fn has_local_retention(&self) -> bool {
        self.local_retention_ms >= 0 || self.local_retention_bytes >= 0
    }

    /// The offset below which the log would delete its segments, if they were uploaded. Blocks on
    /// the disk.
    pub fn local_retention_end(
        &self,
        partition: &Partition,
        request: &RetentionRequest,
    ) -> Result<i64, LogError> {
        let config = partition.log.config();
        let (retention_ms, retention_bytes, bounds) = if !self.archive.keeps_local {
            // With -2, the log follows the archive's start.
            (self.local_retention_ms, self.local_retention_bytes, RetentionBounds::NONE)
        } else if config.cleanup.delete {
            (config.retention_ms, config.retention_bytes, request.bounds)
        } else {
            (-1, -1, request.bounds)
        };
        let keeps_recent = !request.needs_space && !self.archive.keeps_local;
        partition.log.local_retention_end(&LocalRetention {
            now_ms: request.now_ms,
            retention_ms,
            retention_bytes,
            age_min_ms: if keeps_recent { self.local_age_min_ms } else { 0 },
            has_remote_reads: !self.archive.keeps_local,
            bounds,
        })
    }
}

pub(super) fn describe_in(
    image: &MetadataImage,
    topic: &Topic,
    partition: i32,
) -> TopicDescription {
    let mut described = describe(topic, image.declared_purposes(topic.id));
    if partition == 0 {
        described.schema = stored_schema(image, topic);
    }
    described
}

pub(super) fn stored_schema(image: &MetadataImage, topic: &Topic) -> Vec<String> {
    let pieces = image.topic_schema(&topic.name).into_iter().flat_map(|(_, pieces)| pieces);
    pieces.map(str::to_owned).collect()
}

pub(super) fn describe(topic: &Topic, purposes: Option<&str>) -> TopicDescription {
    let mut configs = topic.configs.clone();
    configs.retain(|name, _| !name.ends_with(".throttled.replicas"));
    let (name, id) = (topic.name.to_string(), topic.id.to_string());
    let purposes = purposes.map(str::to_owned);
    let partitions = topic.partitions.len();
    TopicDescription { name, id, partitions, configs, purposes, schema: Vec::new() }
}

/// How often what keeps changing in the bucket is checked: every six hours by default.
pub(super) fn audit_period_ms(interval_ms: i64) -> i64 {
    interval_ms.saturating_mul(36).clamp(5_000, 86_400_000)
}

/// A copy's own properties count even if the copied metadata says otherwise.
pub(super) fn is_read_only(local: &LocalNode, image: &MetadataImage) -> bool {
    local.config.bool(READ_ONLY)
        || dynamic_text(&local.config, image, READ_ONLY) == "true"
        || has_moved(local, image)
}

/// Whether a single node's data directory has been copied or moved. A copy has the original's ids.
pub(super) fn has_moved(local: &LocalNode, image: &MetadataImage) -> bool {
    image.is_standalone()
        && image.controller_state(HOME).is_some_and(|home| home != local.embedded_name())
}

/// One run of the node's retention.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RetentionRequest {
    /// None while the clock cannot be trusted.
    pub now_ms: Option<i64>,
    /// A replica's disk is full.
    pub needs_space: bool,
    pub bounds: RetentionBounds,
}
