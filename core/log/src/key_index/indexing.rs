//! Reads a segment's batches and computes their index entries.

use super::entry::{
    BatchStamp, Boundary, Entry, IndexedBatches, PASS_BYTES, PASS_ENTRIES, READ_COST_BYTES,
    RECORD_POSITION_BITS, hash_key, record_size,
};
use crate::batch::{CrcScan, ScanError};
use crate::error::LogError;
use crate::segment::Segment;
use wellhead_base::limits::DECOMPRESSED_BATCH_BYTES_MAX;
use wellhead_record::{BatchError, BatchRef, Codec, HEADER_LEN, crc32c};

impl IndexedBatches {
    /// Adds the following batches in one pass. After an error, the batches before it remain.
    pub(super) fn read_more(&mut self, segment: &Segment, seed: u64) -> Result<(), LogError> {
        let (file, from) = (segment.log.open()?, u64::from(self.end.position));
        let mut scan = CrcScan::new(&*file, from, segment.size());
        let (mut scratch, mut records) = (Vec::new(), Vec::new());
        while scan.pos() - from < PASS_BYTES && self.entries.len() < PASS_ENTRIES {
            let next = scan.next(segment.base + i64::from(self.end.offset));
            let Some((position, header)) = next.map_err(|e| segment.scan_error(e))? else { break };
            let corrupt = || segment.scan_error(ScanError::Corrupt(position));
            let batch = BatchRef::parse(scan.batch(position, &header)).map_err(|_| corrupt())?;
            let end = Boundary {
                position: scan.pos() as u32,
                offset: (header.next_offset() - segment.base).try_into().map_err(|_| corrupt())?,
                batch_position: position as u32,
                header_checksum: crc32c(&batch.bytes()[..HEADER_LEN]),
            };
            if !header.is_control() {
                record_entries(&batch, end, seed, &mut scratch, &mut records)
                    .map_err(|_| corrupt())?;
                self.add_entries(&mut records, header.len, end.header_checksum);
            }
            self.stamps.push((end.offset, BatchStamp::new(&header, batch.crc())));
            self.end = end;
        }
        Ok(())
    }

    /// Adds a batch's entries. A hash gets a single one where reading the whole batch is cheaper.
    fn add_entries(&mut self, records: &mut [Entry], batch_bytes: u64, checksum: u32) {
        records.sort_unstable();
        for same in records.chunk_by(|a, b| a.hash == b.hash) {
            let last = same[same.len() - 1];
            if last.is_whole_batch() || same.len() as u64 * READ_COST_BYTES >= batch_bytes {
                self.entries.push(Entry { record_position: 0, checksum, ..last });
            } else {
                self.entries.extend_from_slice(same);
            }
        }
    }
}

/// Replaces `entries` with one for each record that has a key.
fn record_entries(
    batch: &BatchRef<'_>,
    end: Boundary,
    seed: u64,
    scratch: &mut Vec<u8>,
    entries: &mut Vec<Entry>,
) -> Result<(), BatchError> {
    entries.clear();
    let is_addressable = batch.codec() == Codec::None
        && (READ_COST_BYTES..1 << RECORD_POSITION_BITS).contains(&(batch.len() as u64));
    let mut rest = batch.body();
    for record in batch.records(scratch, DECOMPRESSED_BATCH_BYTES_MAX)? {
        let record = record?;
        let (mut record_position, mut checksum) = (0, end.header_checksum);
        if is_addressable {
            let size = record_size(rest).expect("the record has been decoded");
            record_position = (batch.len() - rest.len()) as u32;
            checksum ^= crc32c(&rest[..size]);
            rest = &rest[size..];
        }
        entries.extend(record.key.map(|key| Entry {
            hash: hash_key(seed, key),
            offset: end.offset - 1 - (batch.last_offset() - record.offset) as u32,
            batch_position: end.batch_position,
            record_position,
            checksum,
        }));
    }
    Ok(())
}
