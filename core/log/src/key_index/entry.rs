//! Index entries, and how a segment's batches yield them.
//!
//! In a run, an entry has 20 big-endian bytes:
//!
//! | Position | Bytes | Field |
//! |---|---|---|
//! | 0 | 5 | the top 40 bits of the key's XXH64 |
//! | 5 | 3 | the record's position in its batch; 0 for the whole batch |
//! | 8 | 4 | the record's offset; for a whole batch, that of the last record with the hash |
//! | 12 | 4 | the batch's position in the segment |
//! | 16 | 4 | the CRC-32C of the batch header, XOR that of the record if the entry names one |
//!
//! A hash gets one entry for the whole batch if the batch is compressed, has 16 MiB or more, or has
//! at most 4 KiB per record with that hash.

use crate::batch::BatchHeader;
use twox_hash::XxHash64;
use wellhead_record::layout::ATTR_DELETE_HORIZON;

pub(super) const HASH_BITS: u32 = 40;
pub(super) const RECORD_POSITION_BITS: u32 = u64::BITS - HASH_BITS;
/// A random read costs about as much as examining this many bytes.
pub(super) const READ_COST_BYTES: u64 = 4096;
/// One pass over the log ends after the batch that reaches either limit.
pub(super) const PASS_BYTES: u64 = 16 << 20;
pub(super) const PASS_ENTRIES: usize = 128 << 10;

pub(super) fn hash_key(seed: u64, key: &[u8]) -> u64 {
    let hash = XxHash64::oneshot(seed, key);
    #[cfg(test)]
    let hash = hash & super::faults::HASH_MASK.get();
    hash >> RECORD_POSITION_BITS
}

/// Points to one record, or to a batch with any number of records that have the hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    pub hash: u64,
    /// The offset of the last such record, relative to the segment.
    pub offset: u32,
    pub batch_position: u32,
    /// Within the batch; 0 for the whole batch.
    pub record_position: u32,
    /// The CRC-32C of the batch header, XOR that of the record if the entry points to one.
    pub checksum: u32,
}

impl Entry {
    pub(super) const BYTES: usize = 20;

    pub(super) fn is_whole_batch(&self) -> bool {
        self.record_position == 0
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        let packed = self.hash << RECORD_POSITION_BITS | u64::from(self.record_position);
        out.extend_from_slice(&packed.to_be_bytes());
        let rest = [self.offset, self.batch_position, self.checksum];
        out.extend_from_slice(rest.map(u32::to_be_bytes).as_flattened());
    }

    pub(super) fn decode(bytes: &[u8]) -> Self {
        let packed = u64::from(word(bytes, 0)) << 32 | u64::from(word(bytes, 1));
        Self {
            hash: packed >> RECORD_POSITION_BITS,
            record_position: (packed % (1 << RECORD_POSITION_BITS)) as u32,
            offset: word(bytes, 2),
            batch_position: word(bytes, 3),
            checksum: word(bytes, 4),
        }
    }
}

/// The big-endian 32-bit word with this index.
pub(super) fn word(bytes: &[u8], index: usize) -> u32 {
    u32::from_be_bytes(bytes[index * 4..][..4].try_into().expect("four bytes"))
}

/// The size of the record that `bytes` begin with, including its zigzag varint length.
pub(super) fn record_size(bytes: &[u8]) -> Option<usize> {
    let width = bytes.iter().take(5).position(|byte| *byte < 0x80)? + 1;
    let zigzag = bytes[..width].iter().rev().fold(0, |n, byte| n << 7 | u64::from(byte & 0x7f));
    usize::try_from(zigzag / 2 + width as u64).ok()
}

/// The end of a batch. The default is the start of the segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Boundary {
    pub position: u32,
    /// The next offset, relative to the segment.
    pub offset: u32,
    /// The position of the batch and the CRC-32C of its header, which reveal a changed segment.
    pub batch_position: u32,
    pub header_checksum: u32,
}

/// Distinguishes a batch from another one that had its offsets before a truncation or restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BatchStamp {
    pub leader_epoch: i32,
    /// 0 if compaction or an erasure has rewritten the batch.
    pub crc: u32,
    pub is_redacted: bool,
}

impl BatchStamp {
    pub(crate) fn new(header: &BatchHeader, crc: u32) -> Self {
        let is_original = header.record_count - 1 == header.last_offset_delta
            && header.attributes & ATTR_DELETE_HORIZON == 0;
        let (crc, is_redacted) = (if is_original { crc } else { 0 }, header.is_redacted());
        Self { leader_epoch: header.leader_epoch, crc, is_redacted }
    }
}

/// The entries of consecutive batches. Those of one hash are in offset order.
#[derive(Debug, Clone, Default)]
pub(super) struct IndexedBatches {
    pub start: Boundary,
    pub end: Boundary,
    pub entries: Vec<Entry>,
    /// By each batch's [`Boundary::offset`].
    pub stamps: Vec<(u32, BatchStamp)>,
}

impl IndexedBatches {
    pub(super) fn at(start: Boundary) -> Self {
        Self { start, end: start, ..Self::default() }
    }
}
