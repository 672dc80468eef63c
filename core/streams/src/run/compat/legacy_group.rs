//! Finds offsets that were committed under another name than the application id.

use std::time::Duration;
use wellhead_base::Result;
use wellhead_client::{Admin, TopicPartition, TopicPartitionOffset};

/// The `group.id` to which an earlier release committed, if one was configured. The application
/// resumes from its offsets.
#[derive(Clone)]
pub struct LegacyGroup {
    admin: Admin,
    group: String,
    topic_prefix: String,
}

impl LegacyGroup {
    pub fn new(admin: Admin, group: &str, application: &str) -> LegacyGroup {
        LegacyGroup { admin, group: group.to_owned(), topic_prefix: format!("{application}-") }
    }

    /// The group's offsets, if this application committed them. Other consumers may share the
    /// group, but only the application commits offsets for its changelogs.
    pub fn committed(
        &self,
        partitions: &[TopicPartition],
        timeout: Duration,
    ) -> Result<Option<Vec<TopicPartitionOffset>>> {
        let found = self.admin.list_group_offsets(&self.group, Some(partitions), true, timeout)?;
        let ours = |o: &TopicPartitionOffset| {
            o.offset >= 0
                && o.topic.starts_with(&self.topic_prefix)
                && o.topic.ends_with("-changelog")
        };
        if !found.iter().any(ours) {
            return Ok(None);
        }
        tracing::warn!(
            target: "wellhead_streams::run::port",
            "{}: resuming from the offsets of group {}",
            self.topic_prefix.trim_end_matches('-'),
            self.group
        );
        Ok(Some(found))
    }
}
