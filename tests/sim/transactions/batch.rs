//! Decoded batches of the data topics and of the coordinators' topics.

use super::{Checked, OFFSETS_TOPIC, PAGE_CACHE, STATE_TOPIC, TopicPartition};
use std::error::Error;
use wellhead_record::{BatchError, BatchRef, Batches, EndTxnMarker};
use wellhead_wire::record_frames::{decode_key, decode_value};
use wellhead_wire::records::{OffsetCommitValue, TransactionLogKey, TransactionLogValue};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Record {
    pub offset: i64,
    /// Unique in a run. In an offset commit it is the committed offset.
    pub id: i64,
    pub key: u8,
    pub tombstone: bool,
}

#[derive(Debug, Default)]
pub struct Batch {
    pub offset: i64,
    pub next_offset: i64,
    pub crc: u32,
    pub producer_id: i64,
    pub epoch: i16,
    pub transactional: bool,
    pub marker: Option<EndTxnMarker>,
    pub records: Vec<Record>,
    /// Records of the transaction log, with their transactional ids.
    pub states: Vec<(String, TransactionLogValue)>,
}

/// Decodes the complete batches. Omits the plain records of the offsets topic, which belong to
/// other workloads, and those of the `page-cache` topic, which a power failure may lose.
pub fn decode(partition: TopicPartition, bytes: &[u8]) -> Checked<Vec<Batch>> {
    Batches::new(bytes)
        .take_while(|batch| !matches!(batch, Err(BatchError::Incomplete { .. })))
        .map(|batch| decode_batch(partition, &batch?))
        .collect::<Result<_, _>>()
        .map_err(|e| format!("{partition} has an invalid batch: {e}"))
}

fn decode_batch(partition: TopicPartition, raw: &BatchRef<'_>) -> Result<Batch, Box<dyn Error>> {
    raw.verify_crc()?;
    let mut batch = Batch {
        offset: raw.base_offset(),
        next_offset: raw.last_offset() + 1,
        crc: raw.crc(),
        producer_id: raw.producer_id(),
        epoch: raw.producer_epoch(),
        transactional: raw.is_transactional(),
        ..Batch::default()
    };
    if !batch.transactional && (partition == PAGE_CACHE || partition.0 == OFFSETS_TOPIC) {
        return Ok(batch);
    }
    for record in raw.records(&mut Vec::new(), 1 << 20)? {
        let record = record?;
        let (key, value) = (record.key.unwrap_or_default(), record.value.unwrap_or_default());
        let offset = record.offset;
        if raw.is_control() {
            batch.marker = EndTxnMarker::parse(record.key, record.value)?;
        } else if partition.0 == STATE_TOPIC {
            let id = decode_key::<TransactionLogKey>(key)?.transactional_id;
            batch
                .states
                .extend(record.value.map(decode_value).transpose()?.map(|state| (id, state)));
        } else if partition.0 == OFFSETS_TOPIC {
            let id = decode_value::<OffsetCommitValue>(value)?.offset;
            batch.records.push(Record { offset, id, ..Record::default() });
        } else {
            let id = record.timestamp - super::requests::BASE_TIMESTAMP_MS;
            batch.records.push(Record { offset, id, key: key[0], tombstone: value.is_empty() });
        }
    }
    Ok(batch)
}
