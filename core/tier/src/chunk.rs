//! A chunk: unchanged record batches, an optional key table, and a footer that lists the blocks.
//!
//! The footer divides the batches into *blocks* of 256 KiB, each with its last offset, largest
//! timestamp and a CRC-32C, since a batch's own CRC omits its offset. It also lists all aborted
//! transactions that overlap the chunk (KAFKA-16780). The key table is there with
//! `wellhead.key.index`. The footer also has the arrivals that the timestamps do not show.

use crate::arrival::{Arrival, arrival_ms};
use crate::codec;
use crate::key_table::KeyTableBuilder;
use crate::manifest::{Aborted, Entry, ObjectId, OpenTransactions};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use wellhead_base::Result;
use wellhead_record::{BatchError, BatchRef, Batches, TimestampType, crc32c};

/// Whole batches, and the unit of verification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Block {
    /// Its place in the object.
    pub bytes: Range<u64>,
    /// The offset after its last batch.
    pub end: i64,
    /// The largest timestamp of a record, or -1.
    pub max_timestamp: i64,
    /// A batch's own CRC omits its offset and its leader epoch.
    pub crc: u32,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Footer {
    pub blocks: Vec<Block>,
    /// All aborted transactions that overlap the chunk, wherever their markers are (KAFKA-16780).
    pub aborted: Vec<Aborted>,
    /// The transactions that are open before the first batch.
    pub open: OpenTransactions,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub arrivals: Vec<Arrival>,
}

impl Footer {
    pub fn decode(name: &str, bytes: &[u8], chunk_bytes: u64) -> Result<Footer> {
        let footer: Footer = codec::decode(name, bytes)?;
        let follow = |at: u64, block: &Block| {
            (block.bytes.start == at && !block.bytes.is_empty()).then_some(block.bytes.end)
        };
        if footer.blocks.iter().try_fold(0, follow) == Some(chunk_bytes) {
            Ok(footer)
        } else {
            Err(codec::damaged(name, "its footer belongs to another chunk"))
        }
    }

    /// The index of the first block with a batch that ends after `offset`.
    pub fn block_at(&self, offset: i64) -> usize {
        self.blocks.partition_point(|block| block.end <= offset)
    }

    /// The blocks that are downloaded together with this one: those that start in the same
    /// multiple of `range_bytes`.
    pub fn range_of(&self, block: usize, range_bytes: u64) -> Range<usize> {
        let range = |block: &Block| block.bytes.start / range_bytes;
        let wanted = range(&self.blocks[block]);
        self.blocks.partition_point(|b| range(b) < wanted)
            ..self.blocks.partition_point(|b| range(b) <= wanted)
    }
}

/// A chunk that is ready for its upload.
pub(crate) struct NewChunk {
    pub content: Bytes,
    pub entry: Entry,
    /// Each leader epoch with its first offset in the chunk.
    pub epochs: Vec<(i32, i64)>,
    /// The transactions that are open after the last batch.
    pub open: OpenTransactions,
    /// The end of the last batch with records that are not aborted.
    pub data_end: Option<i64>,
    /// Some offsets have no record, as after compaction.
    pub has_gaps: bool,
}

/// What a chunk needs besides its batches.
pub(crate) struct ChunkContext {
    pub object: ObjectId,
    /// The end of the previous chunk.
    pub start: i64,
    pub open: OpenTransactions,
    pub block_bytes: u64,
    pub has_key_table: bool,
    /// Dates batches without a timestamp.
    pub now_ms: i64,
    pub arrivals: Vec<Arrival>,
}

impl ChunkContext {
    /// Verifies and indexes those `batches` that lie below `limit`. None if there are none.
    pub fn build(
        mut self,
        mut batches: Vec<u8>,
        limit: i64,
        aborted_within: &dyn Fn(Range<i64>) -> Vec<Aborted>,
    ) -> Result<Option<NewChunk>, BatchError> {
        let (mut blocks, mut epochs) = (Vec::<Block>::new(), Vec::<(i32, i64)>::new());
        let (mut open, mut newest_ms, mut last_crc, mut len) = (self.open.clone(), -1, None, 0);
        let (mut arrived_ms, mut is_plain, mut records) = (None, true, 0);
        for batch in Batches::new(&batches) {
            let batch = batch?;
            if batch.last_offset() >= limit {
                break;
            }
            batch.verify_crc()?;

            if blocks.last().is_none_or(|block| len - block.bytes.start >= self.block_bytes) {
                blocks.push(Block { bytes: len..len, end: 0, max_timestamp: -1, crc: 0 });
            }
            len += batch.len() as u64;
            let block = blocks.last_mut().expect("one was just added");
            (block.bytes.end, block.end) = (len, batch.last_offset() + 1);
            if has_data(&batch) {
                block.max_timestamp = block.max_timestamp.max(max_timestamp(&batch));
            }

            if epochs.last().is_none_or(|(epoch, _)| *epoch != batch.leader_epoch()) {
                epochs.push((batch.leader_epoch(), batch.base_offset()));
            }
            track_transaction(&mut open, &batch);
            newest_ms = newest_ms.max(max_timestamp(&batch));
            // Other replicas may still have the original of a redacted batch.
            last_crc = (!batch.is_redacted()).then(|| batch.crc());
            arrived_ms = arrived_ms.max(Some(arrival_ms(&batch, &self.arrivals)));
            is_plain &= !batch.is_transactional();
            records += i64::from(batch.record_count());
        }

        let Some(end) = blocks.last().map(|block| block.end) else { return Ok(None) };
        for block in &mut blocks {
            block.crc = crc32c(&batches[block.bytes.start as usize..block.bytes.end as usize]);
        }
        let max_timestamp = blocks.iter().map(|block| block.max_timestamp).max().unwrap_or(-1);
        self.arrivals.retain(|a| a.offsets.start < end && a.offsets.end > self.start);
        let aborted = aborted_within(self.start..end);
        let footer = Footer { blocks, aborted, open: self.open, arrivals: self.arrivals };

        batches.truncate(len as usize);
        let data_end = data_end(&batches, &footer.aborted);
        let keys = self.has_key_table.then(|| KeyTableBuilder::of_chunk(&batches, &footer.blocks));
        let (keys, footer) = (keys.flatten().unwrap_or_default(), codec::encode(&footer));
        batches.reserve_exact(keys.len() + footer.len());
        batches.extend_from_slice(&keys);
        batches.extend_from_slice(&footer);

        let entry = Entry {
            object: self.object,
            offsets: self.start..end,
            bytes: len,
            index: len + keys.len() as u64..batches.len() as u64,
            max_timestamp,
            newest_ms: if newest_ms < 0 { self.now_ms } else { newest_ms },
            last_crc,
            is_page: false,
            arrived_ms,
            is_plain,
        };
        let has_gaps = records < end - self.start;
        Ok(Some(NewChunk { content: batches.into(), entry, epochs, open, data_end, has_gaps }))
    }
}

fn data_end(batches: &[u8], aborted: &[Aborted]) -> Option<i64> {
    let all: Vec<_> = Batches::new(batches).map_while(Result::ok).filter(has_data).collect();
    let last = all.iter().rfind(|batch| !is_aborted(batch, aborted));
    last.map(|batch| batch.last_offset() + 1)
}

pub(crate) fn is_aborted(batch: &BatchRef<'_>, aborted: &[Aborted]) -> bool {
    let includes = |a: &Aborted| {
        a.producer_id == batch.producer_id() && (a.first..=a.last).contains(&batch.base_offset())
    };
    batch.is_transactional() && aborted.iter().any(includes)
}

/// The transactions that are open at `offset`, given those that are open before the batches.
pub(crate) fn open_at(batches: &[u8], mut open: OpenTransactions, offset: i64) -> OpenTransactions {
    let batches = Batches::new(batches).map_while(Result::ok);
    for batch in batches.take_while(|batch| batch.last_offset() < offset) {
        track_transaction(&mut open, &batch);
    }
    open
}

fn track_transaction(open: &mut OpenTransactions, batch: &BatchRef<'_>) {
    if batch.is_control() {
        open.remove(&batch.producer_id());
    } else if batch.is_transactional() {
        open.entry(batch.producer_id()).or_insert(batch.base_offset());
    }
}

pub(crate) fn has_data(batch: &BatchRef<'_>) -> bool {
    batch.record_count() > 0 && !batch.is_control()
}

/// Earlier releases stored batches whose max timestamp is -1 although their records have one.
pub(crate) fn max_timestamp(batch: &BatchRef<'_>) -> i64 {
    if batch.timestamp_type() == TimestampType::CreateTime && !batch.has_delete_horizon() {
        batch.max_timestamp().max(batch.base_timestamp())
    } else {
        batch.max_timestamp()
    }
}
