//! The metadata that a group coordinator reads.

use super::effects::Now;
use super::heartbeat::Context;
use super::membership::GroupType;
use crate::image::{GroupDefaults, ImageSettings, MetadataImage};
use std::sync::{Arc, LazyLock};

/// A copy of the metadata, which a shard can read without the image's lock. Its partition leaders
/// and ISRs may be stale.
#[derive(Debug, Clone)]
pub struct ImageSnapshot {
    /// Higher in each later snapshot of a node.
    pub version: u64,
    pub image: Arc<MetadataImage>,
}

impl Default for ImageSnapshot {
    /// An empty cluster, at version 1.
    fn default() -> Self {
        static EMPTY: LazyLock<Arc<MetadataImage>> = LazyLock::new(|| {
            Arc::new(MetadataImage::new(ImageSettings {
                cluster_id: String::new(),
                node_id: 1,
                default_partitions: 1,
                default_replication_factor: Some(1),
                is_min_isr_configured: true,
                groups: GroupDefaults::default(),
            }))
        });
        Self { version: 1, image: EMPTY.clone() }
    }
}

impl ImageSnapshot {
    pub(super) fn context(&self, now: Now, group_type: GroupType, group_id: &str) -> Context<'_> {
        let settings = self.image.group_settings(group_id);
        let config = match group_type {
            GroupType::Classic | GroupType::Consumer => settings.consumer.session,
            GroupType::Share => settings.share.session,
            GroupType::Streams => settings.streams.session,
        };
        Context { now, image: &self.image, image_version: self.version, settings, config }
    }
}
