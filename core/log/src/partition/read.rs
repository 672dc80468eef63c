//! A partition's reads and lookups, which run [`crate::read`] on a snapshot of the log.
//!
//! If retention or compaction retires a file meanwhile, the read is retried on a new snapshot.

use super::PartitionLog;
use crate::batch::BatchHeader;
use crate::error::{LogError, ReadError};
use crate::read::{ReadSlice, ReadUpTo, TimestampMatch, TimestampOffset};
use crate::view::LogView;
use wellhead_record::HEADER_LEN;

/// The retry limit for reads that race with a segment replacement.
pub(super) const ATTEMPTS: usize = 8;
/// How many batches [`PartitionLog::time_at`] skips before it takes the next one.
const SKIPPED_BATCHES_MAX: usize = 256;

impl PartitionLog {
    /// Whole batches from the one that holds `offset`, as file ranges, up to `max_bytes`. With
    /// `min_one` the first batch comes whatever its size. Empty at the end of what `up_to` allows.
    /// No record bytes are read, unless a pending erasure may concern them.
    pub fn read(
        &self,
        offset: i64,
        max_bytes: usize,
        up_to: ReadUpTo,
        min_one: bool,
    ) -> Result<ReadSlice, ReadError> {
        let mut last = LogError::Gone;
        for _ in 0..ATTEMPTS {
            let view = self.snapshot_view()?;
            if offset < view.log_start || offset > view.end.offset {
                return Err(ReadError::OffsetOutOfRange {
                    offset,
                    log_start: view.log_start,
                    high_watermark: view.hw.offset,
                    log_end: view.end.offset,
                });
            }
            let slice = self.reader.read(&view, offset, max_bytes as u64, up_to, min_one);
            match slice.and_then(|slice| slice.redacted(&view.erasures())) {
                Ok(slice) => return Ok(slice),
                Err(e) if view.has_retired_segment() => last = e,
                Err(e) => return Err(self.folder.damaged_at(offset, e).into()),
            }
        }
        Err(last.into())
    }

    /// The earliest time in the first visible batch from `offset` on that consumers deliver; None
    /// if only markers and aborted or empty batches remain. Reads headers only.
    pub fn time_at(&self, mut offset: i64) -> Result<Option<i64>, ReadError> {
        for _ in 0..SKIPPED_BATCHES_MAX {
            let Some(h) = self.header_at(offset)? else { return Ok(None) };
            offset = h.next_offset();
            let aborted = self.snapshot_view()?.aborted_between(h.base_offset, offset);
            if !h.is_control() && h.record_count > 0 && aborted.iter().all(|a| a.0 != h.producer_id)
            {
                return Ok(Some(h.first_timestamp()));
            }
        }
        Ok(self.header_at(offset)?.map(|h| h.first_timestamp()))
    }

    fn header_at(&self, offset: i64) -> Result<Option<BatchHeader>, ReadError> {
        let slice = self.read(offset, 1, ReadUpTo::HighWatermark, true)?;
        let Some(part) = slice.parts.first().filter(|p| p.len >= HEADER_LEN as u64) else {
            return Ok(None);
        };
        let mut header = [0; HEADER_LEN];
        part.file
            .read_exact_at(&mut header, part.position)
            .map_err(|e| LogError::io("reading a batch of", self.path(), e))?;
        Ok(BatchHeader::parse(&header))
    }

    /// The first visible record whose timestamp is at least `timestamp_ms`.
    pub fn offset_for_timestamp(
        &self,
        timestamp_ms: i64,
    ) -> Result<Option<TimestampOffset>, LogError> {
        self.lookup_with_retry(|view| self.reader.at_time(view, timestamp_ms, false))
    }

    /// Like [`Self::offset_for_timestamp`], without the records of aborted transactions.
    pub fn unaborted_offset_for_timestamp(
        &self,
        timestamp_ms: i64,
    ) -> Result<Option<TimestampOffset>, LogError> {
        self.lookup_with_retry(|view| self.reader.at_time(view, timestamp_ms, true))
    }

    /// The visible record with the largest timestamp (the first of equals).
    pub fn max_timestamp_offset(&self) -> Result<Option<TimestampOffset>, LogError> {
        self.lookup_with_retry(|view| self.reader.newest(view))
    }

    /// The largest timestamp of any batch, including transaction markers; negative without one.
    pub fn max_batch_timestamp(&self) -> Result<i64, LogError> {
        let found = self.lookup_with_retry(|view| self.reader.newest_with_markers(view))?;
        Ok(found.map_or(-1, |found| found.timestamp))
    }

    /// The first offset that is on this disk: the log start.
    pub fn earliest_local(&self) -> Result<TimestampOffset, LogError> {
        let offset = self.offsets()?.log_start;
        Ok(TimestampOffset { timestamp: -1, offset, leader_epoch: self.epoch_of(offset) })
    }

    /// Runs a lookup on a view, again when its files were replaced meanwhile.
    fn lookup_with_retry(
        &self,
        f: impl Fn(&LogView) -> Result<TimestampMatch, LogError>,
    ) -> Result<Option<TimestampOffset>, LogError> {
        let mut last = LogError::Gone;
        for _ in 0..ATTEMPTS {
            let view = self.snapshot_view()?;
            match f(&view) {
                Ok(found) => {
                    return Ok(found.map(|(offset, timestamp, leader_epoch)| TimestampOffset {
                        timestamp,
                        offset,
                        leader_epoch,
                    }));
                }
                Err(e) if view.has_retired_segment() => last = e,
                Err(e) => return Err(e),
            }
        }
        Err(last)
    }
}
