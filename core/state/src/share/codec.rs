//! [`ShareState`] in Kafka's formats: the records of `__share_group_state`, and the state APIs.

use super::packed::PackedRanges;
use super::packed_format::{Decoder, Encoder};
use super::state_batch::{BatchFields, StateBatch, StateRange};
use super::stored::{SharePartitionKey, ShareState, Totals};
use crate::group::KeyValue;
use bytes::Bytes;
use wellhead_base::{Code, Error};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{read_share_group_state_response, write_share_group_state_request};
use wellhead_wire::record_frames::{decode_key, decode_value, encode_key, encode_value, key_type};
use wellhead_wire::records::{
    ShareSnapshotKey, ShareSnapshotValue, ShareUpdateKey, ShareUpdateValue, share_snapshot_value,
    share_update_value,
};

/// The size of one record's batches, which must stay below the default `message.max.bytes`.
const RECORD_BYTES_MAX: usize = 896 * 1024;
const BOUNDED: &str = "strings come from requests, which have the same limit";

/// A state's summary with some of its batches. Release 0.3 reads only the `plain` ones, and would
/// deliver the other records again.
struct Part<'a> {
    state: &'a ShareState,
    plain: Vec<StateRange>,
    packed: Bytes,
}

/// Kafka defines the same fields in four messages. The pairs are those that only some have.
macro_rules! conversions {
    ($module:ident::$message:ident, $($ours:ident = $theirs:ident),+) => {
        impl From<&ShareState> for $module::$message {
            fn from(state: &ShareState) -> Self {
                let mut ranges = state.batches.iter();
                let plain = take_plain(&mut ranges);
                Self::from(Part { state, plain, packed: take_packed(&mut ranges, usize::MAX) })
            }
        }

        impl From<Part<'_>> for $module::$message {
            fn from(Part { state, plain, packed }: Part<'_>) -> Self {
                let batches = plain.iter().map(|(offsets, batch)| {
                    let fields = batch.fields();
                    $module::StateBatch {
                        first_offset: offsets.start,
                        last_offset: offsets.end - 1,
                        delivery_state: fields.state,
                        delivery_count: fields.failures,
                        reason: fields.reason.map(Into::into),
                        due_timestamp: fields.due_ms,
                        interruptions: fields.interruptions,
                        flags: fields.flags,
                        member_id: fields.member.map(Into::into),
                    }
                });
                Self {
                    leader_epoch: state.leader_epoch,
                    start_offset: state.start_offset,
                    dead_lettered: state.totals.dead_lettered,
                    discarded: state.totals.discarded,
                    lost: state.totals.lost,
                    state_batches: batches.collect(),
                    packed_batches: packed,
                    sequence: state.sequence,
                    scanned_offset: state.scanned_offset,
                    partition_count: state.partition_count,
                    $($theirs: state.$ours,)+
                    ..Self::default()
                }
            }
        }

        impl TryFrom<$module::$message> for ShareState {
            type Error = Error;
            fn try_from(message: $module::$message) -> Result<Self, Error> {
                let $module::$message { dead_lettered, discarded, lost, .. } = message;
                let plain = message.state_batches.iter().map(|b| {
                    let fields = BatchFields {
                        state: b.delivery_state,
                        flags: b.flags,
                        failures: b.delivery_count,
                        interruptions: b.interruptions,
                        reason: b.reason.as_deref(),
                        member: b.member_id.as_deref(),
                        due_ms: b.due_timestamp,
                    };
                    decode_batch(b.first_offset, b.last_offset, &fields)
                });
                let mut state = Self {
                    leader_epoch: message.leader_epoch,
                    start_offset: message.start_offset,
                    totals: Totals { dead_lettered, discarded, lost },
                    batches: collect(&mut plain.chain(Decoder::new(&message.packed_batches)))?,
                    sequence: message.sequence,
                    scanned_offset: message.scanned_offset,
                    partition_count: message.partition_count,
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

fn decode_batch(first: i64, last: i64, fields: &BatchFields<'_>) -> Result<StateRange, Error> {
    if first < 0 || last < first || last == i64::MAX {
        let message = format!("invalid state batch: offsets {first} to {last}");
        return Err(Error::new(Code::INVALID_REQUEST, message));
    }
    Ok((first..last + 1, StateBatch::from_fields(fields)?))
}

fn collect(
    ranges: &mut dyn Iterator<Item = Result<StateRange, Error>>,
) -> Result<PackedRanges, Error> {
    let (mut all, mut error) = (PackedRanges::default(), None);
    let mut valid = ranges.map_while(|range| range.map_err(|e| error = Some(e)).ok());
    all.merge(&mut valid, StateBatch::is_more_advanced);
    error.map_or(Ok(all), Err)
}

/// Takes the ranges that fit one record in Kafka's format.
fn take_plain(ranges: &mut dyn Iterator<Item = StateRange>) -> Vec<StateRange> {
    const UNTAGGED_BYTES: usize = 20;
    /// Without the text of the strings.
    const TAGGED_BYTES_MAX: usize = 32;
    let (mut taken, mut bytes) = (Vec::new(), 0);
    while bytes < RECORD_BYTES_MAX
        && let Some(range) = ranges.next()
    {
        bytes += UNTAGGED_BYTES;
        if !range.1.is_finished() {
            let BatchFields { reason, member, .. } = range.1.fields();
            bytes += TAGGED_BYTES_MAX + reason.map_or(0, str::len) + member.map_or(0, str::len);
        }
        taken.push(range);
    }
    taken
}

fn take_packed(ranges: &mut dyn Iterator<Item = StateRange>, bytes_max: usize) -> Bytes {
    let mut encoder = Encoder::default();
    while encoder.as_slice().len() < bytes_max
        && let Some(range) = ranges.next()
    {
        encoder.push(&range);
    }
    Bytes::copy_from_slice(encoder.as_slice())
}

/// The records of an update, or of a snapshot at the given time. Batches that do not fit the first
/// record follow in packed updates.
pub(super) fn records(
    state: &ShareState,
    snapshot_epoch: i32,
    snapshot_ms: Option<i64>,
) -> Vec<StateRecord> {
    let update =
        |part: Part<'_>| StateRecord::Update(ShareUpdateValue { snapshot_epoch, ..part.into() });
    let mut ranges = state.batches.iter().peekable();
    let first = Part { state, plain: take_plain(&mut ranges), packed: Bytes::new() };
    let mut records = vec![match snapshot_ms {
        None => update(first),
        Some(wall_ms) => StateRecord::Snapshot(ShareSnapshotValue {
            snapshot_epoch,
            create_timestamp: wall_ms,
            write_timestamp: wall_ms,
            continued: ranges.peek().is_some(),
            ..first.into()
        }),
    }];
    while ranges.peek().is_some() {
        let packed = take_packed(&mut ranges, RECORD_BYTES_MAX);
        records.push(update(Part { state, plain: Vec::new(), packed }));
    }
    records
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
