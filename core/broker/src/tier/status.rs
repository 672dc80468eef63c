//! The state of tiered storage, for metrics and commands. Nothing here makes a request.

use super::Tier;
use super::restore::protocol::NodeHealth;
use super::settings::{TopicSettings, is_read_only};
use crate::partition::Partition;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The records of a partition that are not in the bucket.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UploadBacklog {
    /// The log's start, while the manifest is not loaded.
    pub first_offset: i64,
    /// That of the oldest one; 0 without any.
    pub age_ms: i64,
}

/// The partitions of a topic that this node leads.
#[derive(Debug, Default)]
pub(crate) struct TopicStatus {
    pub upload_age_ms: i64,
    pub interval_ms: i64,
    pub archived_bytes: u64,
    /// Their last upload, deletion or read has failed.
    pub failing_partitions: usize,
}

impl Tier {
    /// None unless the partition is tiered, and this node leads it.
    pub fn upload_backlog(&self, partition: &Arc<Partition>) -> Option<UploadBacklog> {
        let term = self.term(partition, self.archive_of(partition)?)?;
        let mut backlog = term.backlog(self.local.clock.mono_ms());
        if let Some(manifest) = term.archive.manifest()
            && term.reported_end(&manifest) < manifest.end
        {
            backlog.first_offset = term.reported_end(&manifest);
        }
        Some(backlog)
    }

    pub fn topic_statuses(&self) -> BTreeMap<String, TopicStatus> {
        let (terms, now_ms) = (self.terms.lock().clone(), self.local.clock.mono_ms());
        let mut topics = BTreeMap::<String, TopicStatus>::new();
        for ((topic, partition), term) in terms {
            let Some(settings) = TopicSettings::of(&self.local, topic, partition) else { continue };
            let status = topics.entry(settings.writer.topic.name.clone()).or_default();
            if !settings.is_copy_disabled && !settings.uploads_only_for_points() {
                status.upload_age_ms = status.upload_age_ms.max(term.backlog(now_ms).age_ms);
            }
            status.interval_ms = settings.interval_ms;
            status.archived_bytes += term.archive.manifest().map_or(0, |manifest| manifest.bytes());
            let error = term.error().or_else(|| term.archive.read_error()).or_else(|| term.loss());
            status.failing_partitions += usize::from(error.is_some());
        }
        let held = self.catch_ups.failing.lock().clone();
        for settings in held.iter().filter_map(|key| TopicSettings::of(&self.local, key.0, key.1)) {
            topics.entry(settings.writer.topic.name).or_default().failing_partitions += 1;
        }
        topics
    }

    pub fn health(&self) -> NodeHealth {
        let (topics, is_setup_failing) = (self.topic_statuses(), self.is_setup_failing());
        let delays = topics.values().map(|topic| topic.upload_age_ms - topic.interval_ms);
        let point = self.point_status();
        let image = self.local.metadata.image();
        NodeHealth {
            is_used: self.has_connection || is_setup_failing || image.archives().next().is_some(),
            cannot_delete: self.store.deletion_error().is_some(),
            keeps_versions: self.store.keeps_versions(),
            point,
            is_read_only: is_read_only(&self.local, &image),
            is_setup_failing,
            failing_partitions: topics.values().map(|topic| topic.failing_partitions).sum(),
            upload_delay_ms: delays.fold(0, i64::max),
        }
    }

    pub fn is_read_only(&self) -> bool {
        is_read_only(&self.local, &self.local.metadata.image())
    }

    /// Whether this node is the controller, and cannot give a topic its archive.
    pub fn is_setup_failing(&self) -> bool {
        self.controller.error.lock().is_some()
    }

    pub fn has_connection(&self) -> bool {
        self.has_connection
    }
}
