//! One group's committed offsets (the state of Kafka's `OffsetMetadataManager`).
//!
//! A commit is pending until its append completes, and only durable offsets can be fetched. A
//! transactional commit (KIP-447) stays pending until its producer's marker. Of two commits for one
//! partition, the later record wins whatever the order of the markers, as it does in compaction.
//!
//! An offset is stored with its topic id, and is never returned for another topic of that name.
//! Offsets that Kafka stored without an id rely on the tombstones that a topic's deletion writes.

use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::TopicId;
use wellhead_base::bugs::{self, Bug};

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

impl OffsetAndMetadata {
    /// False if it was committed for another topic of the same name.
    pub fn applies_to(&self, topic: TopicId) -> bool {
        self.topic_id.is_zero() || self.topic_id == topic
    }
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

/// An OffsetCommit or TxnOffsetCommit request.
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
    /// Set for a commit in this producer's transaction.
    pub producer_id: Option<i64>,
    pub offsets: Vec<NewOffset>,
}

/// The names and ids of deleted topics.
pub type DeletedTopics = BTreeMap<Arc<str>, TopicId>;

/// A topic, a partition, and its new offset or None for a tombstone.
pub(super) type OffsetChange = (Arc<str>, i32, Option<OffsetAndMetadata>);

/// The durable offsets and pending commits of one group.
#[derive(Debug, Default)]
pub(super) struct OffsetStore {
    /// No inner map is empty.
    committed: BTreeMap<Arc<str>, BTreeMap<i32, OffsetAndMetadata>>,
    /// No entry is empty.
    pending: BTreeMap<(Arc<str>, i32), PendingCommits>,
}

/// The commits of one partition that have not taken effect.
#[derive(Debug, Default)]
struct PendingCommits {
    plain_in_flight: u32,
    transactional_in_flight: u32,
    /// Each producer's durable offset, in log order. None once a later record is committed.
    awaiting_marker: Vec<(i64, Option<OffsetAndMetadata>)>,
}

impl PendingCommits {
    fn in_flight(&mut self, producer_id: Option<i64>) -> &mut u32 {
        if producer_id.is_some() {
            &mut self.transactional_in_flight
        } else {
            &mut self.plain_in_flight
        }
    }

    fn has_transactions(&self) -> bool {
        self.transactional_in_flight > 0 || !self.awaiting_marker.is_empty()
    }

    fn is_empty(&self) -> bool {
        self.plain_in_flight == 0 && !self.has_transactions()
    }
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
        (topic_id.is_zero() || c.applies_to(topic_id)).then_some(c)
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
            || self.pending.contains_key(&(topic.into(), partition))
    }

    /// Whether the partition's last durable record belongs to another topic of the same name.
    pub(super) fn has_other_id(&self, topic: &Arc<str>, id: TopicId, partition: i32) -> bool {
        let pending = self.pending.get(&(topic.clone(), partition));
        let last = pending.and_then(|commits| commits.awaiting_marker.last()?.1.as_ref());
        last.or_else(|| self.get(topic, TopicId::ZERO, partition))
            .is_some_and(|c| !c.applies_to(id))
    }

    pub(super) fn is_pending(&self, topic: &Arc<str>, partition: i32) -> bool {
        self.pending.contains_key(&(topic.clone(), partition))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.committed.is_empty() && self.pending.is_empty()
    }

    /// Whether an open transaction has an offset for the partition.
    pub(super) fn is_unstable(&self, topic: &str, partition: i32) -> bool {
        let commits = self.pending.get(&(topic.into(), partition));
        commits.is_some_and(PendingCommits::has_transactions)
            && !bugs::on(Bug::PendingOffsetsServed)
    }

    pub(super) fn begin_commit(
        &mut self,
        topic: Arc<str>,
        partition: i32,
        producer_id: Option<i64>,
    ) {
        *self.pending.entry((topic, partition)).or_default().in_flight(producer_id) += 1;
    }

    /// Completes an append, and applies its changes if it is `durable`.
    pub(super) fn on_appended(
        &mut self,
        changes: Vec<OffsetChange>,
        producer_id: Option<i64>,
        durable: bool,
    ) {
        for (topic, partition, value) in changes {
            if value.is_some() {
                self.update_pending(&topic, partition, |commits| {
                    let count = commits.in_flight(producer_id);
                    debug_assert!(*count > 0, "no commit of {topic}-{partition} is in flight");
                    *count = count.saturating_sub(1);
                });
            }
            if durable {
                self.apply((topic, partition, value), producer_id);
            }
        }
    }

    /// Applies a durable record. A tombstone also deletes the offsets of open transactions.
    pub(super) fn apply(
        &mut self,
        (topic, partition, value): OffsetChange,
        producer_id: Option<i64>,
    ) {
        match (value, producer_id) {
            (Some(value), Some(id)) if !bugs::on(Bug::PendingOffsetsServed) => {
                self.update_pending(&topic, partition, |commits| {
                    commits.awaiting_marker.retain(|(other, _)| *other != id);
                    commits.awaiting_marker.push((id, Some(value)));
                });
            }
            (Some(value), _) => {
                self.update_pending(&topic, partition, |c| supersede(&mut c.awaiting_marker));
                self.committed.entry(topic).or_default().insert(partition, value);
            }
            (None, _) => {
                self.update_pending(&topic, partition, |c| c.awaiting_marker.clear());
                if let Some(partitions) = self.committed.get_mut(&topic) {
                    partitions.remove(&partition);
                    if partitions.is_empty() {
                        self.committed.remove(&topic);
                    }
                }
            }
        }
    }

    /// Applies a durable marker.
    pub(super) fn end_transaction(&mut self, producer_id: i64, commit: bool) {
        self.pending.retain(|(topic, partition), commits| {
            let awaiting = &mut commits.awaiting_marker;
            if let Some(i) = awaiting.iter().position(|(id, _)| *id == producer_id)
                && let (_, Some(value)) = awaiting.remove(i)
                && commit
            {
                supersede(&mut awaiting[..i]);
                self.committed.entry(topic.clone()).or_default().insert(*partition, value);
            }
            !commits.is_empty()
        });
    }

    fn update_pending(
        &mut self,
        topic: &Arc<str>,
        partition: i32,
        update: impl FnOnce(&mut PendingCommits),
    ) {
        let key = (topic.clone(), partition);
        let mut commits = self.pending.remove(&key).unwrap_or_default();
        update(&mut commits);
        if !commits.is_empty() {
            self.pending.insert(key, commits);
        }
    }
}

fn supersede(earlier: &mut [(i64, Option<OffsetAndMetadata>)]) {
    for (_, value) in earlier {
        *value = None;
    }
}
