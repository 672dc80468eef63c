//! The durable state of a share-partition, as its leader and its coordinator exchange it.

use std::fmt;
use std::ops::Range;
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

/// Kafka's `RecordState`, without `Acquired`, which is never stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeliveryState {
    Available = 0,
    Acknowledged = 2,
    /// The record's dead letter may not be durable yet.
    Archiving = 3,
    Archived = 4,
}

/// The stored state of a range of records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateBatch {
    pub state: DeliveryState,
    pub delivery_count: i16,
    /// Why the records are `Archiving`.
    pub reason: Option<Arc<str>>,
}

impl StateBatch {
    pub(super) fn is_finished(&self) -> bool {
        matches!(self.state, DeliveryState::Acknowledged | DeliveryState::Archived)
    }

    /// Only increases during a record's life.
    pub(super) fn progress(&self) -> (bool, bool, i16) {
        (self.is_finished(), self.state == DeliveryState::Archiving, self.delivery_count)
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
    /// Offsets between the batches have not been delivered (KAFKA-18494).
    pub batches: Vec<(Range<i64>, StateBatch)>,
}

impl ShareState {
    /// The offset after the last one that a whole state refers to.
    pub fn end_offset(&self) -> i64 {
        self.batches.last().map_or(self.start_offset, |(offsets, _)| offsets.end)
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
            batches: Vec::new(),
        }
    }
}
