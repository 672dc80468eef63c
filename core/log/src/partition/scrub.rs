//! Verifies a log against its checksums in bounded steps, to find bit rot before a reader does.

use super::PartitionLog;
use crate::batch::CrcScan;
use crate::damage::OrderCheck;
use crate::error::LogError;
use crate::segment::Segment;

/// How far a pass over one log has come.
#[derive(Debug, Clone, Copy, Default)]
pub struct ScrubCursor {
    /// The base offset of the segment, and the id of the file that `position` refers to.
    base: i64,
    segment: Option<u64>,
    position: u64,
    order: OrderCheck,
    /// The log's end when the pass began. Later records wait for the next pass.
    until: Option<i64>,
}

impl PartitionLog {
    /// Verifies about `max_bytes` and returns how many it read, or None at the end of the pass.
    /// Damage becomes the log's [`Self::defect`]. Blocks on the disk.
    pub fn scrub(&self, cursor: &mut ScrubCursor, max_bytes: u64) -> Result<Option<u64>, LogError> {
        // Files change in place or go only under this lock.
        let _cleaning = self.cleaning.lock();
        let view = self.snapshot_view()?;
        let until = *cursor.until.get_or_insert(view.end.offset);
        let at = view.segments.partition_point(|s| s.base < cursor.base);
        let Some(segment) = view.segments.get(at) else { return Ok(None) };
        if cursor.segment != Some(segment.id) {
            (cursor.base, cursor.segment) = (segment.base, Some(segment.id));
            (cursor.position, cursor.order) = (0, OrderCheck::new(segment.base));
        }
        if cursor.order.next >= until {
            return Ok(None);
        }
        let (from, size) = (cursor.position, segment.size());
        let mut verified = self.verify(segment, size, cursor, from.saturating_add(max_bytes));
        if verified.is_ok() && cursor.position >= size {
            cursor.base = segment.base + 1;
            if let Some(next) = view.segments.get(at + 1) {
                verified = self.reader.check_contiguous(segment, next);
            }
        }
        verified.map_err(|e| self.folder.damaged_at(cursor.order.next, e))?;
        Ok(Some(cursor.position - from))
    }

    fn verify(
        &self,
        segment: &Segment,
        size: u64,
        cursor: &mut ScrubCursor,
        stop: u64,
    ) -> Result<(), LogError> {
        let path = segment.log.path();
        // An open descriptor can still read an unlinked file.
        if !self.folder.store.disk.exists(path) {
            return Err(LogError::corrupt(path, "the file is missing"));
        }
        let start = self.log_start_offset();
        let epochs = self.log()?.epochs().clone();
        let file = segment.log.open()?;
        let mut scan = CrcScan::new(&*file, cursor.position, size);
        while cursor.position < stop
            && let Some((pos, h)) = scan.next(0).map_err(|e| segment.scan_error(e))?
        {
            if !cursor.order.admits(&h) {
                return Err(LogError::corrupt(
                    path,
                    format!("the batch at position {pos} is out of order"),
                ));
            }
            if h.base_offset >= start && epochs.epoch_at(h.base_offset) != h.leader_epoch {
                let what = format!("the leader epoch at position {pos} is not its checkpoint's");
                return Err(LogError::corrupt(path, what));
            }
            cursor.position = pos + h.len;
        }
        Ok(())
    }
}
