//! Makes `retention.ms` wait for the records that stored queries, sinks and streams programs have
//! yet to read. `retention.bytes` never waits, so an operator can still bound the disk.

use crate::node::Node;
use crate::node::extension::FirstUnread;
use crate::partition::Partition;
use std::sync::Arc;
use wellhead_base::ids::QUERY_PREFIX;
use wellhead_base::props::purpose::Purpose;
use wellhead_log::PartitionLog;

pub(super) struct UnreadInput {
    /// None while the readers are unknown.
    offsets: Option<FirstUnread>,
    /// A program gives its input no purpose, so it may read any topic.
    has_programs: bool,
}

impl UnreadInput {
    /// Asks the extension about the partitions that this node would expire. Blocks.
    pub fn of(node: &Node, all: &[Arc<Partition>]) -> Self {
        let mut offsets = FirstUnread::new();
        for log in all.iter().filter(|partition| expires(partition)).map(|partition| &partition.log)
        {
            offsets.entry(log.topic().to_owned()).or_default().insert(log.partition(), i64::MAX);
        }
        let has_programs = node.extension.get().is_some()
            && node.metadata.image().topics().any(|topic| is_commit_topic_of_program(&topic.name));
        if offsets.is_empty() || !has_programs && node.metadata.image().catalog().is_none() {
            return Self { offsets: Some(offsets), has_programs };
        }

        let asked = node.extension.get().map(|extension| extension.hooks.unread(&mut offsets));
        if let Some(Err(error)) = &asked {
            tracing::debug!("retention spares the input of queries for now: {error}");
        }
        Self { offsets: matches!(asked, Some(Ok(()))).then_some(offsets), has_programs }
    }

    /// The offset from which `retention.ms` deletes nothing.
    pub fn first_offset(&self, node: &Node, partition: &Partition) -> i64 {
        let log = &partition.log;
        // Also a partition that this node has begun to lead meanwhile is unknown.
        match self.offsets.as_ref().and_then(|all| all.get(log.topic())?.get(&log.partition())) {
            Some(known) => *known,
            None if self.has_programs && expires(partition) || may_be_input(node, log) => 0,
            None => i64::MAX,
        }
    }
}

fn expires(partition: &Partition) -> bool {
    let config = partition.log.config();
    partition.check_leader().is_ok() && config.cleanup.delete && config.retention_ms >= 0
}

fn is_commit_topic_of_program(topic: &str) -> bool {
    topic.ends_with("-streams-commits") && !topic.starts_with(QUERY_PREFIX)
}

fn may_be_input(node: &Node, log: &PartitionLog) -> bool {
    let image = node.metadata.image();
    let purposes = [Purpose::Input, Purpose::Table, Purpose::History];
    let is_used = |topic| purposes.iter().any(|purpose| image.has_purpose(topic, *purpose));
    image.catalog().is_some() && image.topic(log.topic()).is_some_and(|topic| is_used(topic))
}
