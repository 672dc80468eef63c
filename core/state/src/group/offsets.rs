//! One group's committed offsets (the state of Kafka's `OffsetMetadataManager`).
//!
//! A commit is pending until its append completes, and only durable offsets can be fetched.

use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::TopicId;

/// An offset as it was committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetAndMetadata {
    pub offset: i64,
    /// Of the last consumed record; -1 where the client did not say.
    pub leader_epoch: i32,
    pub metadata: Arc<str>,
    /// Wall clock, milliseconds.
    pub commit_ms: i64,
    /// Set by clients of old versions that ask for their own retention.
    pub expire_ms: Option<i64>,
    /// The topic it belongs to; zero where it was not known.
    pub topic_id: TopicId,
}

/// One offset to commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewOffset {
    pub topic: Arc<str>,
    pub topic_id: TopicId,
    pub partition: i32,
    pub offset: i64,
    pub leader_epoch: i32,
    pub metadata: Option<String>,
}

/// An OffsetCommit request.
#[derive(Debug, Clone)]
pub struct OffsetCommit<'a> {
    pub group: &'a str,
    /// -1 for a commit outside of group membership.
    pub generation: i32,
    pub member_id: &'a str,
    pub instance_id: Option<&'a str>,
    /// -1 for the broker's retention.
    pub retention_ms: i64,
    pub version: i16,
    pub offsets: Vec<NewOffset>,
}

/// A topic, a partition, and its new offset or None for a tombstone.
pub(super) type OffsetChange = (Arc<str>, i32, Option<OffsetAndMetadata>);

/// The durable offsets and pending commits of one group.
#[derive(Debug, Default)]
pub(super) struct OffsetStore {
    /// No inner map is empty.
    committed: BTreeMap<Arc<str>, BTreeMap<i32, OffsetAndMetadata>>,
    /// The number of commits in flight for each partition.
    pending: BTreeMap<(Arc<str>, i32), u32>,
}

impl OffsetStore {
    /// The durable offset, unless it belongs to another topic id. A zero id matches any.
    pub(super) fn get(
        &self,
        topic: &str,
        topic_id: TopicId,
        partition: i32,
    ) -> Option<&OffsetAndMetadata> {
        let c = self.committed.get(topic)?.get(&partition)?;
        (c.topic_id.is_zero() || topic_id.is_zero() || c.topic_id == topic_id).then_some(c)
    }

    /// The durable offsets, by topic and partition.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, i32, &OffsetAndMetadata)> {
        self.committed.iter().flat_map(|(t, ps)| ps.iter().map(move |(p, c)| (t, *p, c)))
    }

    /// The partitions with a durable or pending offset.
    pub(super) fn partitions(&self) -> impl Iterator<Item = (Arc<str>, i32)> {
        let new = self.pending.keys().filter(|(t, p)| self.get(t, TopicId::ZERO, *p).is_none());
        self.iter().map(|(t, p, _)| (t.clone(), p)).chain(new.cloned())
    }

    /// Whether the partition has a durable or pending offset.
    pub(super) fn contains(&self, topic: &str, partition: i32) -> bool {
        self.get(topic, TopicId::ZERO, partition).is_some()
            || self.pending.keys().any(|(t, p)| &**t == topic && *p == partition)
    }

    pub(super) fn is_pending(&self, topic: &Arc<str>, partition: i32) -> bool {
        self.pending.contains_key(&(topic.clone(), partition))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.committed.is_empty() && self.pending.is_empty()
    }

    pub(super) fn begin_commit(&mut self, topic: Arc<str>, partition: i32) {
        *self.pending.entry((topic, partition)).or_default() += 1;
    }

    /// Completes an append, and applies its changes if it is `durable`.
    pub(super) fn on_appended(&mut self, changes: Vec<OffsetChange>, durable: bool) {
        for (topic, partition, value) in changes {
            let key = (topic, partition);
            if value.is_some() {
                debug_assert!(self.pending.contains_key(&key), "no commit of {key:?} is pending");
                match self.pending.get_mut(&key) {
                    Some(count) if *count > 1 => *count -= 1,
                    _ => drop(self.pending.remove(&key)),
                }
            }
            if durable {
                self.set(key.0, partition, value);
            }
        }
    }

    pub(super) fn clear_pending(&mut self) {
        self.pending.clear();
    }

    /// Applies a durable offset record or tombstone.
    pub(super) fn set(
        &mut self,
        topic: Arc<str>,
        partition: i32,
        value: Option<OffsetAndMetadata>,
    ) {
        if let Some(value) = value {
            self.committed.entry(topic).or_default().insert(partition, value);
        } else if let Some(partitions) = self.committed.get_mut(&topic) {
            partitions.remove(&partition);
            if partitions.is_empty() {
                self.committed.remove(&topic);
            }
        }
    }
}
