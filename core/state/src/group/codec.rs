//! Groups and offsets as the records of `__consumer_offsets`, in Kafka's own form: a key begins
//! with its type and a value with its version, both 16 bits big-endian.
//!
//! A classic group is written when its assignment is complete and when it becomes empty. After a
//! restart during a rebalance, members find the previous generation and rejoin. An offset with a
//! topic id is valid only for that topic. Deletion writes the offsets' tombstones before the
//! group's.

use super::effects::KeyValue;
use super::membership::GroupType;
use super::offsets::OffsetAndMetadata;
use bytes::Bytes;
use wellhead_wire::records::{
    ConsumerGroupMemberMetadataKey, GroupMetadataKey, GroupMetadataValue, LegacyOffsetCommitKey,
    LegacyOffsetCommitValue, OffsetCommitKey, OffsetCommitValue,
};
use wellhead_wire::{DecodeError, Message, Reader, Writer};

/// The version in which a group is written: the newest that is not flexible, as Kafka writes it.
const GROUP_VALUE_VERSION: i16 = 3;

/// The record types whose key has a second string after the group id.
const NAMED_TYPES: [i16; 10] = [5, 7, 8, 10, 13, 14, 16, 19, 21, 22];

/// A decoded record of `__consumer_offsets`.
#[derive(Debug, Clone, PartialEq)]
pub enum GroupRecord {
    Offset {
        group: String,
        topic: String,
        partition: i32,
        value: Option<OffsetAndMetadata>,
    },
    Group {
        group: String,
        value: Option<GroupMetadataValue>,
    },
    /// A record of a consumer, share or streams group. Only a key's last value is decoded.
    Membership {
        group: String,
        record_type: i16,
        /// A member id or a pattern.
        name: Option<String>,
        value: Option<Bytes>,
    },
    /// An unknown record type.
    Other,
}

fn frame<M: Message>(leading: i16, version: i16, message: &M) -> Bytes {
    let mut w = Writer::with_capacity(128);
    w.i16(leading);
    message.encode(&mut w, version).expect(
        "names, metadata and subscriptions came from requests, whose strings are bounded alike",
    );
    w.into_bytes()
}

pub(super) fn offset_key(group: &str, topic: &str, partition: i32) -> Bytes {
    frame(1, 0, &OffsetCommitKey { group: group.to_owned(), topic: topic.to_owned(), partition })
}

/// A record that changes nothing: the tombstone of an offset that cannot exist.
pub fn no_op_record() -> KeyValue {
    (offset_key("__wellhead_read_barrier", "", -1), None)
}

/// An expiry time exists only in version 1, a topic id only in version 4. So the id follows a
/// value of version 1, where Kafka and earlier releases ignore it.
pub(super) fn offset_value(c: &OffsetAndMetadata) -> Bytes {
    let version = match (c.expire_ms, c.topic_id.is_zero()) {
        (Some(_), _) => 1,
        (None, true) => 3,
        (None, false) => 4,
    };
    let value = OffsetCommitValue {
        offset: c.offset,
        leader_epoch: c.leader_epoch,
        metadata: c.metadata.to_string(),
        commit_timestamp: c.commit_ms,
        expire_timestamp: c.expire_ms.unwrap_or(-1),
        topic_id: c.topic_id,
    };
    let encoded = frame(version, version, &value);
    if version == 1 && !c.topic_id.is_zero() {
        return [&encoded[..], &c.topic_id.0].concat().into();
    }
    encoded
}

pub(super) fn group_key(group: &str) -> Bytes {
    frame(2, 0, &GroupMetadataKey { group: group.to_owned() })
}

pub(super) fn group_value(value: &GroupMetadataValue) -> Bytes {
    frame(GROUP_VALUE_VERSION, GROUP_VALUE_VERSION, value)
}

/// The key of a consumer, share or streams group's record. There are only two layouts.
pub(super) fn record_key(record_type: i16, group: &str, name: Option<&str>) -> Bytes {
    debug_assert_eq!(name.is_some(), NAMED_TYPES.contains(&record_type));
    let group_id = group.to_owned();
    match name.map(str::to_owned) {
        None => frame(record_type, 0, &GroupMetadataKey { group: group_id }),
        Some(member_id) => {
            frame(record_type, 0, &ConsumerGroupMemberMetadataKey { group_id, member_id })
        }
    }
}

pub(super) fn record_value<M: Message>(value: &M) -> Bytes {
    frame(0, 0, value)
}

/// The protocol that writes a record type. None for offsets and classic groups.
pub(super) fn group_type_of(record_type: i16) -> Option<GroupType> {
    match record_type {
        3..=8 | 16 => Some(GroupType::Consumer),
        10..=15 => Some(GroupType::Share),
        17 | 19..=23 => Some(GroupType::Streams),
        _ => None,
    }
}

/// Reads a record of the log; `value` is None for a tombstone.
pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<GroupRecord, DecodeError> {
    let mut k = Reader::from_slice(key);
    match k.i16()? {
        0 => {
            let key = LegacyOffsetCommitKey::decode(&mut k, 0)?;
            let value = value.map(legacy_offset).transpose()?;
            Ok(GroupRecord::Offset {
                group: key.group,
                topic: key.topic,
                partition: key.partition,
                value,
            })
        }
        1 => {
            let key = OffsetCommitKey::decode(&mut k, 0)?;
            let value = value.map(offset).transpose()?;
            Ok(GroupRecord::Offset {
                group: key.group,
                topic: key.topic,
                partition: key.partition,
                value,
            })
        }
        2 => {
            let key = GroupMetadataKey::decode(&mut k, 0)?;
            let value = value.map(decode_value).transpose()?;
            Ok(GroupRecord::Group { group: key.group, value })
        }
        record_type if group_type_of(record_type).is_some() => {
            let (group, name) = if NAMED_TYPES.contains(&record_type) {
                let key = ConsumerGroupMemberMetadataKey::decode(&mut k, 0)?;
                (key.group_id, Some(key.member_id))
            } else {
                (GroupMetadataKey::decode(&mut k, 0)?.group, None)
            };
            let value = value.map(Bytes::copy_from_slice);
            Ok(GroupRecord::Membership { group, record_type, name, value })
        }
        _ => Ok(GroupRecord::Other),
    }
}

fn offset(value: &[u8]) -> Result<OffsetAndMetadata, DecodeError> {
    let mut r = Reader::from_slice(value);
    let version = r.i16()?;
    let v = OffsetCommitValue::decode(&mut r, version)?;
    Ok(OffsetAndMetadata {
        offset: v.offset,
        leader_epoch: v.leader_epoch,
        metadata: v.metadata.into(),
        commit_ms: v.commit_timestamp,
        expire_ms: (v.expire_timestamp >= 0).then_some(v.expire_timestamp),
        topic_id: value[r.position()..].try_into().map_or(v.topic_id, wellhead_base::TopicId),
    })
}

fn legacy_offset(value: &[u8]) -> Result<OffsetAndMetadata, DecodeError> {
    let v: LegacyOffsetCommitValue = decode_value(value)?;
    Ok(OffsetAndMetadata {
        offset: v.offset,
        leader_epoch: -1,
        metadata: v.metadata.into(),
        commit_ms: v.commit_timestamp,
        expire_ms: None,
        topic_id: wellhead_base::TopicId::ZERO,
    })
}

pub(super) fn decode_value<M: Message>(value: &[u8]) -> Result<M, DecodeError> {
    let mut r = Reader::from_slice(value);
    let version = r.i16()?;
    M::decode(&mut r, version)
}

/// Decodes a classic consumer's subscription or assignment. Later versions only add fields.
pub(super) fn decode_embedded<M: Message>(bytes: &Bytes) -> Option<M> {
    let mut r = Reader::new(bytes);
    let version = r.i16().ok()?.clamp(M::MIN_VERSION, M::MAX_VERSION);
    M::decode(&mut r, version).ok()
}
