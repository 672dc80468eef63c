//! [`ShareState`] in Kafka's formats: the records of `__share_group_state`, and the state APIs.

use super::stored::{DeliveryState, SharePartitionKey, ShareState, StateBatch, Totals};
use crate::group::KeyValue;
use std::ops::Range;
use wellhead_base::{Code, Error};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{read_share_group_state_response, write_share_group_state_request};
use wellhead_wire::record_frames::{decode_key, decode_value, encode_key, encode_value, key_type};
use wellhead_wire::records::{
    ShareSnapshotKey, ShareSnapshotValue, ShareUpdateKey, ShareUpdateValue, share_snapshot_value,
    share_update_value,
};

const BOUNDED: &str = "strings come from requests, which have the same limit";

/// Kafka defines the same fields in four messages. The pairs are those that only some have.
macro_rules! conversions {
    ($module:ident::$message:ident, $($ours:ident = $theirs:ident),+) => {
        impl From<&ShareState> for $module::$message {
            fn from(state: &ShareState) -> Self {
                let batches = state.batches.iter().map(|(offsets, batch)| $module::StateBatch {
                    first_offset: offsets.start,
                    last_offset: offsets.end - 1,
                    delivery_state: batch.state as i8,
                    delivery_count: batch.delivery_count,
                    reason: batch.reason.as_deref().map(Into::into),
                    ..Default::default()
                });
                Self {
                    leader_epoch: state.leader_epoch,
                    start_offset: state.start_offset,
                    dead_lettered: state.totals.dead_lettered,
                    discarded: state.totals.discarded,
                    lost: state.totals.lost,
                    state_batches: batches.collect(),
                    $($theirs: state.$ours,)+
                    ..Self::default()
                }
            }
        }

        impl TryFrom<$module::$message> for ShareState {
            type Error = Error;
            fn try_from(message: $module::$message) -> Result<Self, Error> {
                let $module::$message { dead_lettered, discarded, lost, .. } = message;
                let batches = message.state_batches.into_iter().map(|b| {
                    let offsets = (b.first_offset, b.last_offset);
                    decode_batch(offsets, b.delivery_state, b.delivery_count, b.reason)
                });
                let mut state = Self {
                    leader_epoch: message.leader_epoch,
                    start_offset: message.start_offset,
                    totals: Totals { dead_lettered, discarded, lost },
                    batches: batches.collect::<Result<_, _>>()?,
                    ..Self::default()
                };
                $(state.$ours = message.$theirs;)+
                Ok(state)
            }
        }
    };
}

conversions!(read_share_group_state_response::PartitionResult, state_epoch = state_epoch);
conversions!(share_update_value::ShareUpdateValue, complete_count = delivery_complete_count);
conversions!(
    share_snapshot_value::ShareSnapshotValue,
    state_epoch = state_epoch,
    complete_count = delivery_complete_count
);
conversions!(
    write_share_group_state_request::PartitionData,
    state_epoch = state_epoch,
    complete_count = delivery_complete_count
);

fn decode_batch(
    (first, last): (i64, i64),
    state: i8,
    delivery_count: i16,
    reason: Option<String>,
) -> Result<(Range<i64>, StateBatch), Error> {
    use DeliveryState::{Acknowledged, Archived, Archiving, Available};
    let valid = 0 <= first && first <= last && last < i64::MAX && delivery_count >= 0;
    let known =
        [Available, Acknowledged, Archiving, Archived].into_iter().find(|s| *s as i8 == state);
    let Some(state) = known.filter(|_| valid) else {
        let message = format!(
            "invalid state batch: offsets {first} to {last}, state {state}, count {delivery_count}"
        );
        return Err(Error::new(Code::INVALID_REQUEST, message));
    };
    Ok((first..last + 1, StateBatch { state, delivery_count, reason: reason.map(Into::into) }))
}

pub(super) enum StateRecord {
    Snapshot(ShareSnapshotValue),
    Update(ShareUpdateValue),
    Tombstone,
}

pub(super) fn encode(key: &SharePartitionKey, record: &StateRecord) -> KeyValue {
    let (group_id, topic_id, partition) = (key.group.to_string(), key.topic, key.partition);
    let key = match record {
        StateRecord::Update(_) => encode_key(&ShareUpdateKey { group_id, topic_id, partition }),
        _ => encode_key(&ShareSnapshotKey { group_id, topic_id, partition }),
    };
    let value = match record {
        StateRecord::Snapshot(value) => Some(encode_value(value, 0)),
        StateRecord::Update(value) => Some(encode_value(value, 0)),
        StateRecord::Tombstone => None,
    };
    (key.expect(BOUNDED), value.transpose().expect(BOUNDED))
}

/// None for another record type, which Kafka skips too (KIP-915).
pub(super) fn decode(
    key: &[u8],
    value: Option<&[u8]>,
) -> Result<Option<(SharePartitionKey, StateRecord)>, DecodeError> {
    let (group, topic, partition, record) = match key_type(key)? {
        ShareSnapshotKey::API_KEY => {
            let ShareSnapshotKey { group_id, topic_id, partition } = decode_key(key)?;
            let value = value.map(decode_value).transpose()?;
            (group_id, topic_id, partition, value.map(StateRecord::Snapshot))
        }
        ShareUpdateKey::API_KEY => {
            let ShareUpdateKey { group_id, topic_id, partition } = decode_key(key)?;
            let value = value.map(decode_value).transpose()?;
            (group_id, topic_id, partition, value.map(StateRecord::Update))
        }
        _ => return Ok(None),
    };
    let key = SharePartitionKey { group: group.into(), topic, partition };
    Ok(Some((key, record.unwrap_or(StateRecord::Tombstone))))
}
