//! Versions of a key: log positions that reveal whether the log still has the same history.
//!
//! A version's condition is that the key has no record at or after its offset, so the records of
//! plain producers count too. The leader epoch of the preceding batch reveals an unclean election,
//! and its CRC a restored log that has reused the epoch and offset. The CRC is not compared once
//! compaction, an erasure or retention has rewritten or removed its batch.

use super::PartitionLog;
use crate::batch::HeaderScan;
use crate::error::LogError;
use crate::key_index::BatchStamp;
use crate::key_index::faults::{self, Bug};
use crate::view::LogView;
use std::fmt;

/// The offset up to which a key was read, and the identity of the batch before that offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyVersion {
    pub offset: i64,
    /// -1 if the log does not have that batch.
    pub leader_epoch: i32,
    /// 0 if the log does not have that batch, or compaction has rewritten it.
    pub batch_crc: u32,
}

/// Why a version does not describe this log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StaleVersion {
    BelowLogStart { log_start: i64 },
    BeyondLogEnd { log_end: i64 },
    Diverged,
    Compacted,
    Erased,
}

impl fmt::Display for StaleVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BelowLogStart { log_start } => {
                write!(f, "records after the version were deleted: the log starts at {log_start}")
            }
            Self::BeyondLogEnd { log_end } => write!(
                f,
                "the log ends at {log_end}, before the version: it was restored or truncated"
            ),
            Self::Compacted => f.write_str(
                "the key has no record, and compaction may have removed a later tombstone",
            ),
            Self::Erased => f.write_str("the key was erased after the version"),
            Self::Diverged => f.write_str(
                "the log has different records before the version: it was restored or truncated",
            ),
        }
    }
}

impl PartitionLog {
    /// Returns None if the version is valid.
    pub fn check_version(&self, version: KeyVersion) -> Result<Option<StaleVersion>, LogError> {
        self.with_key_snapshot(&|snapshot| self.staleness(&snapshot.view, version))
    }

    /// May take the state lock.
    pub(super) fn staleness(
        &self,
        view: &LogView,
        version: KeyVersion,
    ) -> Result<Option<StaleVersion>, LogError> {
        let KeyVersion { offset, leader_epoch, batch_crc } = version;
        if faults::on(Bug::StaleVersionAccepted) {
            return Ok(None);
        } else if offset < view.log_start {
            return Ok(Some(StaleVersion::BelowLogStart { log_start: view.log_start }));
        } else if offset > view.end.offset {
            return Ok(Some(StaleVersion::BeyondLogEnd { log_end: view.end.offset }));
        }
        // Replicas compact independently, so either side may lack the epoch or the CRC. Without
        // compaction, a batch without a CRC is the filler for lost records.
        let is_compacted = || self.config().cleanup.compact || offset <= self.cleaner_offset();
        let has_diverged = match self.stamp_before(view, offset)? {
            Some(stamp) => {
                leader_epoch >= 0 && stamp.leader_epoch != leader_epoch
                    || batch_crc != 0
                        && stamp.crc != batch_crc
                        && (stamp.crc != 0 || !stamp.is_redacted && !is_compacted())
            }
            None => leader_epoch >= 0 && self.epoch_of(offset - 1) > leader_epoch,
        };
        Ok(has_diverged.then_some(StaleVersion::Diverged))
    }

    pub(super) fn version_at(&self, view: &LogView, offset: i64) -> Result<KeyVersion, LogError> {
        let stamp = self.stamp_before(view, offset)?;
        let (leader_epoch, batch_crc) = stamp.map_or((-1, 0), |s| (s.leader_epoch, s.crc));
        Ok(KeyVersion { offset, leader_epoch, batch_crc })
    }

    /// The stamp of the batch that holds `offset - 1`.
    fn stamp_before(&self, view: &LogView, offset: i64) -> Result<Option<BatchStamp>, LogError> {
        let earlier = &view.segments[..view.segments.partition_point(|s| s.base < offset)];
        let Some(segment) = earlier.last() else { return Ok(None) };
        if let Some(stamp) = segment.keys.stamp_before(offset - segment.base) {
            return Ok(Some(stamp));
        }
        let (disk, interval) = (&*self.folder.store.disk, self.config().index_interval_bytes);
        let file = segment.log.open()?;
        let from = segment.floor_position(disk, &*file, offset - 1, interval)?;
        let mut scan = HeaderScan::new(&*file, from, segment.size(), segment.base);
        while let Some((position, header)) = scan.next().map_err(|e| segment.scan_error(e))? {
            if header.next_offset() >= offset {
                let stamp = BatchStamp::new(&header, scan.crc(position));
                return Ok((header.base_offset < offset).then_some(stamp));
            }
        }
        Ok(None)
    }
}
