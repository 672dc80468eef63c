//! Writes a group's changes as Kafka's records, and restores a group from them.
//!
//! Compaction removes records from the middle of a history, so its intermediate states need not be
//! valid (KAFKA-19862). A load therefore keeps only the last value of each key, and derives
//! ownership at the end.

use super::{Context, HeartbeatGroup, Member, Protocol};
use crate::group::codec::{decode_value, record_key, record_value};
use crate::group::effects::KeyValue;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_wire::Message;
// All three protocols use this layout.
use wellhead_wire::records::ConsumerGroupTargetAssignmentMetadataValue as TargetEpochValue;

/// The types of the records that every protocol has.
#[derive(Debug, Clone, Copy)]
pub struct RecordTypes {
    pub group: i16,
    pub member: i16,
    pub target_epoch: i16,
    pub target: i16,
    pub current: i16,
}

/// The records to write for the current event.
#[derive(Debug, Default)]
pub(super) struct Changes {
    pub group: bool,
    pub target_epoch: bool,
    pub removed: BTreeSet<Arc<str>>,
    pub metadata: BTreeSet<Arc<str>>,
    pub targets: BTreeSet<Arc<str>>,
    pub current: BTreeSet<Arc<str>>,
    pub extra: Vec<KeyValue>,
}

/// The last value of each of a group's keys, during a load.
#[derive(Debug, Default)]
pub struct StoredRecords {
    /// By record type, and by member id or pattern if the key has one. Each has a sequence number.
    values: BTreeMap<(i16, Option<String>), (u64, Bytes)>,
    sequence: u64,
    /// The number of values that could not be decoded.
    pub unreadable: usize,
}

impl StoredRecords {
    pub fn apply(&mut self, record_type: i16, name: Option<String>, value: Option<Bytes>) {
        self.sequence += 1;
        match value {
            Some(value) => self.values.insert((record_type, name), (self.sequence, value)),
            None => self.values.remove(&(record_type, name)),
        };
    }

    pub fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// The type of the record that was written last.
    pub fn newest_type(&self) -> Option<i16> {
        self.values.iter().max_by_key(|(_, (sequence, _))| sequence).map(|(key, _)| key.0)
    }

    /// The member ids or patterns that have a record of this type.
    pub fn names(&self, record_type: i16) -> Vec<String> {
        let keys = self.values.keys().filter(|key| key.0 == record_type);
        keys.filter_map(|key| key.1.clone()).collect()
    }

    /// Removes and decodes a record. One that cannot be decoded stays, and is counted.
    pub fn take<M: Message>(&mut self, record_type: i16, name: Option<&str>) -> Option<M> {
        let key = (record_type, name.map(str::to_owned));
        let value = decode_value(&self.values.get(&key)?.1).ok();
        match value {
            Some(_) => drop(self.values.remove(&key)),
            None => self.unreadable += 1,
        }
        value
    }

    /// Deletes the remaining records. Kafka requires assignments to go before their member, and
    /// members before their group.
    pub fn tombstones(&self, group_id: &str) -> Vec<KeyValue> {
        let mut keys: Vec<_> = self.values.keys().rev().collect();
        keys.sort_by_key(|(_, name)| name.is_none());
        keys.iter().map(|(t, name)| (record_key(*t, group_id, name.as_deref()), None)).collect()
    }
}

impl<P: Protocol> HeartbeatGroup<P> {
    /// Adds one of the protocol's own records to the current batch. None is a tombstone.
    pub fn write<M: Message>(&mut self, record_type: i16, name: Option<&str>, value: Option<&M>) {
        self.changes.extra.push((record_key(record_type, &self.id, name), value.map(record_value)));
    }

    /// Takes the group's records from `stored`. If some are missing, the target is recomputed.
    pub fn restore(id: Arc<str>, stored: &mut StoredRecords, cx: &Context<'_>) -> Self {
        let types = P::RECORDS;
        let target: TargetEpochValue = stored.take(types.target_epoch, None).unwrap_or_default();
        let mut group = Self::new(id, target.assignment_epoch, cx.now);
        group.changes = Changes::default();
        group.target_wall_ms = target.assignment_timestamp;
        (group.protocol, group.epoch) =
            P::decode_group(stored.take(types.group, None).unwrap_or_default());
        let mut is_intact = group.epoch >= group.target_epoch;
        for id in stored.names(types.member) {
            let Some(metadata) = stored.take(types.member, Some(&id)) else { continue };
            let current = stored.take(types.current, Some(&id)).map(P::decode_current);
            let target = stored.take(types.target, Some(&id)).map(P::decode_target);
            is_intact &= target.is_some();
            let current = current.unwrap_or_default();
            is_intact &= current.epoch <= group.target_epoch;
            group.target_epoch = group.target_epoch.max(current.epoch);
            group.attach(id.into(), Member::new(metadata, current, target.unwrap_or_default()));
        }
        P::restore(&mut group, stored);
        if !is_intact || !stored.is_empty() {
            group.epoch = group.epoch.max(group.target_epoch);
            group.bump_epoch();
        }
        group.start_timeouts(cx);
        group
    }

    /// The records of the changes since the last call, in the order that Kafka's loader requires.
    pub(super) fn changed_records(&mut self) -> Vec<KeyValue> {
        let (changes, types) = (std::mem::take(&mut self.changes), P::RECORDS);
        let key = |record_type| record_key(record_type, &self.id, None);
        let of_members = |record_type, ids: BTreeSet<Arc<str>>, encode: fn(&Member<P>) -> Bytes| {
            let (group_id, members) = (&self.id, &self.members);
            ids.into_iter().filter_map(move |id| {
                let value = encode(members.get(&id)?);
                Some((record_key(record_type, group_id, Some(&id)), Some(value)))
            })
        };
        let mut records = Vec::new();
        if changes.group {
            let value = self.protocol.encode_group(self.epoch);
            records.push((key(types.group), Some(record_value(&value))));
        }
        let removed = changes.removed.iter().flat_map(|id| self.member_keys(id));
        records.extend(removed.map(|key| (key, None)));
        records.extend(of_members(types.member, changes.metadata, |m| record_value(&m.metadata)));
        records.extend(changes.extra);
        records.extend(of_members(types.target, changes.targets, |m| {
            record_value(&P::encode_target(&m.target))
        }));
        if changes.target_epoch {
            let value = TargetEpochValue {
                assignment_epoch: self.target_epoch,
                assignment_timestamp: self.target_wall_ms,
            };
            records.push((key(types.target_epoch), Some(record_value(&value))));
        }
        records.extend(of_members(types.current, changes.current, |m| {
            record_value(&P::encode_current(&m.current))
        }));
        records
    }

    /// All keys of the group, in the order for deleting them.
    pub(super) fn keys(&self) -> impl Iterator<Item = Bytes> {
        let own =
            [P::RECORDS.target_epoch, P::RECORDS.group].map(|t| record_key(t, &self.id, None));
        let members = self.members.keys().flat_map(|id| self.member_keys(id));
        members.chain(self.protocol.extra_keys(&self.id)).chain(own)
    }

    fn member_keys(&self, member_id: &str) -> [Bytes; 3] {
        let RecordTypes { current, target, member, .. } = P::RECORDS;
        [current, target, member].map(|t| record_key(t, &self.id, Some(member_id)))
    }
}
