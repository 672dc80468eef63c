//! Ties offsets to topic ids, and remembers former cursors for that purpose.
//!
//! The application names an offset's topic without its id, and may commit long after the topic was
//! recreated. An offset therefore belongs to the newest topic of that name in which this consumer
//! has reached it. Committing it there cannot skip an undelivered record.

use super::ConsumerState;
use super::faults::Fault;
use crate::cluster::MetadataCache;
use crate::config::OffsetReset;
use crate::consumer::cursor::{Cursor, FetchPosition, OffsetLookup, Progress};
use crate::topic_ids::TopicIds;
use crate::types::{TopicPartition, TopicPartitionOffset};
use std::collections::BTreeMap;
use wellhead_base::TopicId;
use wellhead_base::btree::CollectBTree;

const PARTITIONS_MAX: usize = 100_000;
const TOPIC_IDS_PER_PARTITION_MAX: usize = 8;

/// The progress of former cursors: one entry per topic id, newest first.
#[derive(Debug, Default)]
pub(super) struct CursorHistory(BTreeMap<TopicPartition, Vec<Progress>>);

impl CursorHistory {
    pub fn record(&mut self, tp: &TopicPartition, mut progress: Progress) {
        if progress.topic_id.is_zero() || progress.reached < 0 {
            return;
        }
        if self.0.len() >= PARTITIONS_MAX && !self.0.contains_key(tp) {
            self.0.pop_first();
        }
        let entries = self.0.entry(tp.clone()).or_default();
        if let Some(at) = entries.iter().position(|p| p.topic_id == progress.topic_id) {
            progress.reached = progress.reached.max(entries.remove(at).reached);
        }
        entries.insert(0, progress);
        entries.truncate(TOPIC_IDS_PER_PARTITION_MAX);
    }

    fn of(&self, tp: &TopicPartition) -> &[Progress] {
        self.0.get(tp).map_or(&[], Vec::as_slice)
    }
}

impl ConsumerState {
    /// The topic that an offset belongs to; zero if it is unknown.
    pub(super) fn topic_id_of(&mut self, tp: &TopicPartition, offset: i64) -> TopicId {
        let current = self.cursors.get(tp).map_or(TopicId::ZERO, |c| c.topic_id);
        if self.history.of(tp).iter().all(|p| p.topic_id == current)
            || self.has(Fault::OffsetsByTopicName)
        {
            return current;
        }
        self.end_leases();
        let cursor = self.cursors.get(tp).filter(|_| !current.is_zero()).map(Cursor::progress);
        let mut newest_first = cursor.iter().chain(self.history.of(tp));
        newest_first.find(|p| offset <= p.reached).map_or(current, |p| p.topic_id)
    }

    pub fn topic_ids(&mut self, offsets: &[TopicPartitionOffset]) -> TopicIds {
        offsets.iter().map(|o| (o.tp(), self.topic_id_of(&o.tp(), o.offset))).collect_btree()
    }

    /// Whether the partition's cursor is in another topic than `id`.
    pub fn is_other_topic(&self, tp: &TopicPartition, id: TopicId) -> bool {
        !id.is_zero()
            && self.cursors.get(tp).is_some_and(|c| !c.topic_id.is_zero() && c.topic_id != id)
    }

    /// Returns the cursors' topic ids. A cursor without one takes it from the cache.
    pub fn bind_topic_ids(
        &mut self,
        partitions: &[TopicPartition],
        cache: &MetadataCache,
    ) -> TopicIds {
        let bind = |tp: &TopicPartition| {
            let c = self.cursors.get_mut(tp)?;
            if c.topic_id.is_zero() {
                c.topic_id = cache.topics.get(&tp.topic)?.id;
            }
            Some((tp.clone(), c.topic_id))
        };
        partitions.iter().filter_map(bind).collect_btree()
    }

    /// Moves cursors to the topics that have replaced theirs.
    pub(super) fn on_recreated(&mut self, partitions: Vec<(TopicPartition, TopicId)>) {
        self.end_leases();
        for (tp, id) in partitions {
            let version = self.next_version();
            let Some(c) = self.cursors.get_mut(&tp) else { continue };
            tracing::warn!("{tp} was deleted and recreated: consuming the new topic");
            self.history.record(&tp, c.progress());
            c.reset_for_new_topic(version, id, self.grouped);
            self.processing.remove(&tp);
        }
        self.purge_orphans();
        self.lookups_added = true;
    }

    /// Where to read if the group has no offset. `auto.offset.reset` must skip neither the input of
    /// an aborted transaction nor the beginning of a recreated topic.
    pub fn position_without_commit(
        &self,
        tp: &TopicPartition,
        reset: OffsetReset,
    ) -> FetchPosition {
        let latest = reset == OffsetReset::Latest;
        if let Some(c) = self.cursors.get(tp).filter(|_| self.grouped) {
            if c.rewind_offset >= 0 && (self.transactional || latest && !self.auto_commit) {
                return FetchPosition::At(c.rewind_offset);
            }
            match self.history.of(tp).first() {
                Some(p) if p.topic_id != c.topic_id && c.rewind_offset < 0 => {
                    return FetchPosition::Lookup(OffsetLookup::Earliest);
                }
                Some(p) if latest && self.transactional && p.rewind_offset >= 0 => {
                    return FetchPosition::At(p.rewind_offset);
                }
                _ => {}
            }
        }
        match reset {
            OffsetReset::Earliest => FetchPosition::Lookup(OffsetLookup::Earliest),
            OffsetReset::Latest => FetchPosition::Lookup(OffsetLookup::Latest),
            OffsetReset::Error => FetchPosition::Unset,
        }
    }

    /// A transaction has committed this offset. The group may later expire it.
    pub fn committed_in_transaction(&mut self, o: &TopicPartitionOffset) {
        if let Some(c) = self.cursor_of(o) {
            c.rewind_offset = o.offset;
        }
    }

    /// The offset's cursor, unless that has moved to a recreated topic.
    pub(super) fn cursor_of(&mut self, o: &TopicPartitionOffset) -> Option<&mut Cursor> {
        let tp = o.tp();
        let id = self.topic_id_of(&tp, o.offset);
        if self.is_other_topic(&tp, id) { None } else { self.cursors.get_mut(&tp) }
    }
}
