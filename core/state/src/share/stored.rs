//! The durable state of a share-partition, as its leader and its coordinator exchange it.

use super::packed::PackedRanges;
use std::fmt;
use std::sync::Arc;
use wellhead_base::TopicId;

/// One share group's view of one partition.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SharePartitionKey {
    pub group: Arc<str>,
    pub topic: TopicId,
    pub partition: i32,
}

impl SharePartitionKey {
    /// Parses a FindCoordinator key. The group id may contain colons.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.rsplitn(3, ':');
        let (partition, topic) = (parts.next()?.parse().ok()?, TopicId::parse(parts.next()?)?);
        Some(Self { group: parts.next().filter(|g| !g.is_empty())?.into(), topic, partition })
    }
}

/// Kafka's coordinator key, whose hash selects the partition of `__share_group_state`.
impl fmt::Display for SharePartitionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.group, self.topic, self.partition)
    }
}

/// Counts the records that ended without being accepted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Totals {
    pub dead_lettered: i64,
    /// Rejected or over the delivery limit, in a group without a dead-letter topic.
    pub discarded: i64,
    /// Deleted by retention or DeleteRecords.
    pub lost: i64,
}

/// A whole state, or an update with only the changed batches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareState {
    /// Increases when the offsets are reset.
    pub state_epoch: i32,
    /// -1 if no leader has loaded the state since then.
    pub leader_epoch: i32,
    /// All earlier records are finished. -1 until `share.auto.offset.reset` has been applied.
    pub start_offset: i64,
    /// The finished records after the start offset.
    pub complete_count: i32,
    pub totals: Totals,
    /// Orders the updates that have batches. 0 if the writer does not number them.
    pub sequence: i64,
    /// A leader has read the delay headers up to here.
    pub scanned_offset: i64,
    /// The topic's partitions when the group began to read it; 0 if unknown.
    pub partition_count: i32,
    /// Offsets between the batches have not been delivered (KAFKA-18494).
    pub batches: PackedRanges,
}

impl ShareState {
    /// The offset after the last one that a whole state refers to.
    pub fn end_offset(&self) -> i64 {
        self.batches.end().unwrap_or(self.start_offset)
    }
}

impl Default for ShareState {
    fn default() -> Self {
        Self {
            state_epoch: 0,
            leader_epoch: -1,
            start_offset: -1,
            complete_count: -1,
            totals: Totals::default(),
            sequence: 0,
            scanned_offset: 0,
            partition_count: 0,
            batches: PackedRanges::default(),
        }
    }
}

/// The sequence number of a state write. The default is always durable.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteTicket(pub(super) i64);

impl WriteTicket {
    /// The write that follows a load.
    pub const FIRST: Self = Self(1);
}
