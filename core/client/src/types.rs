//! Types shared by the producer, consumer and admin clients.

use std::fmt;
use std::sync::Arc;
use wellhead_base::{Error, TopicId};

/// Let the partitioner choose.
pub const PARTITION_ANY: i32 = -1;
/// The log start offset.
pub const OFFSET_BEGINNING: i64 = -2;
/// The next record that will be written.
pub const OFFSET_END: i64 = -1;
/// The group's committed offset.
pub const OFFSET_STORED: i64 = -1000;
/// No offset.
pub const OFFSET_INVALID: i64 = -1001;
/// `OFFSET_TAIL_BASE - n` is n records before the end.
pub const OFFSET_TAIL_BASE: i64 = -2000;

/// The special offset of `n` records before the end.
pub fn offset_tail(n: i64) -> i64 {
    OFFSET_TAIL_BASE - n.max(0)
}

/// A topic's partition.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TopicPartition {
    pub topic: Arc<str>,
    pub partition: i32,
}
impl TopicPartition {
    pub fn new(topic: impl Into<Arc<str>>, partition: i32) -> Self {
        Self { topic: topic.into(), partition }
    }
    pub fn at(&self, offset: i64) -> TopicPartitionOffset {
        TopicPartitionOffset::new(self.topic.clone(), self.partition, offset)
    }
}
impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} [{}]", self.topic, self.partition)
    }
}
impl fmt::Debug for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A partition with an offset or an `OFFSET_*` constant. In results, `error` applies to this
/// partition only.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicPartitionOffset {
    pub topic: Arc<str>,
    pub partition: i32,
    pub offset: i64,
    /// The leader epoch of the record before `offset`; -1 where not known.
    pub leader_epoch: i32,
    /// The text committed with the offset.
    pub metadata: Option<String>,
    pub error: Option<Error>,
}
impl TopicPartitionOffset {
    pub fn new(topic: impl Into<Arc<str>>, partition: i32, offset: i64) -> Self {
        Self {
            topic: topic.into(),
            partition,
            offset,
            leader_epoch: -1,
            metadata: None,
            error: None,
        }
    }
    pub fn tp(&self) -> TopicPartition {
        TopicPartition { topic: self.topic.clone(), partition: self.partition }
    }
}

/// The consumer's group membership, as needed for transactional offset commits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMetadata {
    pub group_id: String,
    pub generation_id: i32,
    pub member_id: String,
    pub group_instance_id: Option<String>,
}
impl GroupMetadata {
    /// The generation of a consumer that has lost partitions whose records it may be processing.
    /// Brokers would accept both its next generation and -1.
    pub(crate) const STALE_GENERATION: i32 = -2;

    pub(crate) fn is_stale(&self) -> bool {
        self.generation_id == Self::STALE_GENERATION
    }

    /// For a consumer that assigns its own partitions. Rebalances do not fence its commits.
    pub fn new(group_id: impl Into<String>) -> Self {
        Self {
            group_id: group_id.into(),
            generation_id: -1,
            member_id: String::new(),
            group_instance_id: None,
        }
    }
}

/// The source of a record's timestamp, with librdkafka's ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
#[repr(i32)]
pub enum TimestampType {
    #[default]
    NotAvailable = 0,
    CreateTime = 1,
    LogAppendTime = 2,
}

/// Cluster metadata: brokers, topics and partitions.
#[derive(Clone, Debug, Default)]
pub struct Metadata {
    pub cluster_id: Option<String>,
    /// -1 where not known.
    pub controller_id: i32,
    pub brokers: Vec<BrokerMetadata>,
    pub topics: Vec<TopicMetadata>,
    /// The broker that returned this metadata.
    pub originating_broker: BrokerMetadata,
}
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerMetadata {
    pub id: i32,
    pub host: String,
    pub port: i32,
    pub rack: Option<String>,
}
#[derive(Clone, Debug)]
pub struct TopicMetadata {
    pub name: Arc<str>,
    /// Zero where the broker has no topic ids.
    pub id: TopicId,
    pub internal: bool,
    /// Sorted by partition id.
    pub partitions: Vec<PartitionMetadata>,
    pub error: Option<Error>,
}
#[derive(Clone, Debug)]
pub struct PartitionMetadata {
    pub id: i32,
    /// -1 while there is none.
    pub leader: i32,
    pub leader_epoch: i32,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
    pub error: Option<Error>,
}
