//! Pattern subscriptions. The broker resolves a pattern outside the shard's lock, with the ACLs of
//! each member, so two members with one pattern may match different topics.
//!
//! The log has the union of each pattern's matches. After a load it stands in for a member's own
//! matches until that member's first heartbeat.

use super::{ConsumerGroup, Metadata};
use crate::group::assignor::normalize;
use crate::group::codec::record_key;
use crate::group::heartbeat::StoredRecords;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Error;
use wellhead_base::btree::CollectBTree;
use wellhead_wire::records::ConsumerGroupRegularExpressionValue as PatternValue;

const PATTERN_RECORD: i16 = 16;

/// The topics that match a member's pattern, and that it may describe.
#[derive(Debug, Clone)]
pub struct ResolvedPattern {
    pattern: String,
    pub(super) image_version: u64,
    topics: Vec<String>,
}

impl ResolvedPattern {
    /// Fails if there are too many topics to store.
    pub fn new(pattern: String, image_version: u64, topics: &[String]) -> Result<Self, Error> {
        Ok(Self { pattern, image_version, topics: normalize(topics)? })
    }
}

/// The matches of a group's patterns. All lists are sorted.
#[derive(Debug, Default)]
pub(super) struct Patterns {
    by_member: BTreeMap<String, ResolvedPattern>,
    /// By pattern, as in the log.
    stored: BTreeMap<String, Vec<String>>,
}

/// An empty pattern is none.
pub(super) fn pattern_of(metadata: &Metadata) -> Option<&str> {
    metadata.subscribed_topic_regex.as_deref().filter(|pattern| !pattern.is_empty())
}

impl Patterns {
    pub fn topics(&self, member_id: &str, metadata: &Metadata) -> &[String] {
        let Some(pattern) = pattern_of(metadata) else { return &[] };
        let own = self.resolved(member_id, pattern).map(|resolved| &resolved.topics);
        own.or_else(|| self.stored.get(pattern)).map_or(&[], Vec::as_slice)
    }

    /// Returns whether the member's matches have changed.
    pub fn update(&mut self, id: &str, metadata: &Metadata, new: Option<&ResolvedPattern>) -> bool {
        let Some(new) = new.filter(|new| pattern_of(metadata) == Some(&new.pattern)) else {
            return false;
        };
        let old = self.topics(id, metadata);
        let changed = old != new.topics;
        let added: Vec<_> =
            new.topics.iter().filter(|t| old.binary_search(t).is_err()).cloned().collect();
        if !added.is_empty() {
            // Otherwise this member would get all of a new topic, and then revoke most of it. The
            // others stay unresolved, so their own ACLs apply before they receive an assignment.
            for other in self.by_member.values_mut() {
                if other.pattern == new.pattern && other.image_version < new.image_version {
                    other.topics.extend_from_slice(&added);
                    other.topics.sort();
                    other.topics.dedup();
                }
            }
        }
        self.by_member.insert(id.to_owned(), new.clone());
        changed
    }

    /// Includes replaced static members, until the next `store_patterns`.
    pub fn resolved_members(&self) -> usize {
        self.by_member.len()
    }

    pub fn keys(&self, group_id: &str) -> Vec<Bytes> {
        self.stored.keys().map(|p| record_key(PATTERN_RECORD, group_id, Some(p))).collect()
    }

    pub fn restore(&mut self, records: &mut StoredRecords) {
        for pattern in records.names(PATTERN_RECORD) {
            if let Some(mut value) = records.take::<PatternValue>(PATTERN_RECORD, Some(&pattern)) {
                value.topics.sort();
                self.stored.insert(pattern, value.topics);
            }
        }
    }

    pub(super) fn resolved(&self, member_id: &str, pattern: &str) -> Option<&ResolvedPattern> {
        self.by_member.get(member_id).filter(|resolved| resolved.pattern == pattern)
    }
}

impl ConsumerGroup {
    /// Writes the patterns whose matches have changed, and deletes those without members.
    pub(super) fn store_patterns(&mut self) {
        let mut patterns = std::mem::take(&mut self.protocol.patterns);
        if patterns.by_member.is_empty() && patterns.stored.is_empty() {
            return;
        }
        patterns.by_member.retain(|id, _| self.members().contains_key(id.as_str()));
        let mut matches: BTreeMap<&str, BTreeSet<&[String]>> = BTreeMap::new();
        for (id, member) in self.members() {
            if let Some(pattern) = pattern_of(&member.metadata) {
                matches.entry(pattern).or_default().insert(patterns.topics(id, &member.metadata));
            }
        }
        let unions = matches.into_iter().map(|(pattern, lists)| {
            let topics: BTreeSet<&String> = lists.into_iter().flatten().collect_btree();
            (pattern.to_owned(), topics.into_iter().cloned().collect())
        });
        let stored: BTreeMap<String, Vec<String>> = unions.collect_btree();
        for (pattern, topics) in &stored {
            if patterns.stored.remove(pattern).as_ref() != Some(topics) {
                let value = PatternValue { topics: topics.clone(), ..PatternValue::default() };
                self.write(PATTERN_RECORD, Some(pattern), Some(&value));
            }
        }
        for unused in patterns.stored.keys() {
            self.write::<PatternValue>(PATTERN_RECORD, Some(unused), None);
        }
        self.protocol.patterns = Patterns { stored, ..patterns };
    }
}
