//! Cuts a few records out of a stored batch, so that a share consumer that takes one record at a
//! time does not receive and decode the whole batch for each.

use crate::append::options_of;
use crate::batch::HeaderScan;
use crate::read::FileRange;
use std::ops::RangeInclusive;
use wellhead_record::layout::ATTR_CODEC;
use wellhead_record::{BatchBuilder, BatchRef};

/// Smaller batches are not worth it, and larger ones would block the caller for too long.
const BATCH_BYTES: RangeInclusive<u64> = 2 << 10..=2 << 20;

impl FileRange {
    /// The batch with only these offsets, as compaction would leave it. None unless the range is
    /// one intact, uncompressed batch, and the offsets are at most a quarter of it.
    pub fn excerpt(&self, offsets: RangeInclusive<i64>) -> Option<Vec<u8>> {
        if !BATCH_BYTES.contains(&self.len) {
            return None;
        }
        let mut scan = HeaderScan::new(&*self.file, self.position, self.position + self.len, 0);
        let (_, header) = scan.next().ok()??;
        let is_small_part = offsets.end() - offsets.start() < i64::from(header.record_count / 4);
        if header.len != self.len || header.attributes & ATTR_CODEC != 0 || !is_small_part {
            return None;
        }
        let mut bytes = vec![0; self.len as usize];
        self.file.read_exact_at(&mut bytes, self.position).ok()?;
        let batch = BatchRef::parse(&bytes).ok()?;
        // The new checksum must not hide corruption.
        batch.verify_crc().ok()?;
        let mut builder = BatchBuilder::new(options_of(&batch));
        for record in batch.records(&mut Vec::new(), bytes.len()).ok()? {
            let record = record.ok()?;
            if record.offset > *offsets.end() {
                break;
            } else if record.offset >= *offsets.start() {
                builder.append_record(&record).ok()?;
            }
        }
        builder.set_last_offset_delta(batch.last_offset_delta()).ok()?;
        builder.finish().ok()
    }
}
