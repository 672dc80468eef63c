//! Makes `retention.ms` wait for the records that stored queries and sinks have yet to read.
//! `retention.bytes` never waits, so an operator can still bound the disk.

use crate::node::Node;
use crate::node::extension::FirstUnread;
use crate::partition::Partition;
use std::sync::Arc;
use wellhead_base::props::purpose::Purpose;
use wellhead_log::PartitionLog;

/// None while the readers are unknown.
pub(super) struct UnreadInput(Option<FirstUnread>);

impl UnreadInput {
    /// Asks the extension about the partitions that this node would expire. Blocks.
    pub fn of(node: &Node, all: &[Arc<Partition>]) -> Self {
        let expires = |partition: &&Arc<Partition>| {
            let config = partition.log.config();
            partition.check_leader().is_ok() && config.cleanup.delete && config.retention_ms >= 0
        };
        let mut offsets = FirstUnread::new();
        for log in all.iter().filter(expires).map(|partition| &partition.log) {
            offsets.entry(log.topic().to_owned()).or_default().insert(log.partition(), i64::MAX);
        }
        if offsets.is_empty() || node.metadata.image().catalog().is_none() {
            return Self(Some(offsets));
        }

        let asked = node.extension.get().map(|extension| extension.hooks.unread(&mut offsets));
        if let Some(Err(error)) = &asked {
            tracing::debug!("retention spares the input of stored queries for now: {error}");
        }
        Self(matches!(asked, Some(Ok(()))).then_some(offsets))
    }

    /// The offset from which `retention.ms` deletes nothing.
    pub fn first_offset(&self, node: &Node, log: &PartitionLog) -> i64 {
        // Also a partition that this node has begun to lead meanwhile is unknown.
        let known = self.0.as_ref().and_then(|all| all.get(log.topic())?.get(&log.partition()));
        known.copied().unwrap_or_else(|| if may_be_input(node, log) { 0 } else { i64::MAX })
    }
}

fn may_be_input(node: &Node, log: &PartitionLog) -> bool {
    let image = node.metadata.image();
    let purposes = [Purpose::Input, Purpose::Table, Purpose::History];
    let is_used = |topic| purposes.iter().any(|purpose| image.has_purpose(topic, *purpose));
    image.catalog().is_some() && image.topic(log.topic()).is_some_and(|topic| is_used(topic))
}
