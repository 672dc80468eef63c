//! The log operations for replication: setting the high watermark, epoch fencing, follower appends
//! and truncation.
//!
//! `wellhead_state::replica` makes the decisions. [`crate::sync`] stores the high watermark, and
//! [`crate::state`] checks the fence under the state lock. An unreplicated log does not use this
//! module.

use super::PartitionLog;
use crate::append::{AppendInfo, AppendOrigin, AppendResult};
use crate::error::{AppendError, LogError};
use crate::state::LogState;
use crate::sync::LogEnds;
use std::collections::BTreeMap;

impl PartitionLog {
    /// The appended and durable end offsets. Loads the log.
    pub fn ends(&self) -> Result<LogEnds, LogError> {
        self.load()?;
        Ok(self.syncer.ends())
    }

    /// Sets the high watermark, and returns whether it changed. From now on only this call advances
    /// it, and the `set_on_advance` hook runs after each append and sync.
    pub fn set_high_watermark(&self, offset: i64) -> Result<bool, LogError> {
        self.load()?;
        self.syncer.set_high_watermark(offset)
    }

    /// Makes the high watermark follow the durable offset again, or the log end under `page-cache`.
    pub fn set_unreplicated(&self) {
        self.syncer.set_unreplicated();
    }

    /// The high watermark in the last checkpoint, or 0.
    pub fn checkpointed_watermark(&self) -> i64 {
        self.folder.store.checkpoints.watermark(self.topic(), self.partition())
    }

    /// Rejects appends and truncations from leader epochs below `epoch`.
    pub fn fence(&self, epoch: i32) -> Result<(), LogError> {
        self.log()?.fence(epoch);
        Ok(())
    }
    /// The leader epoch begins at the log's end, also if nothing is written in it: every earlier
    /// one has ended.
    pub fn begin_epoch(&self, epoch: i32) -> Result<(), LogError> {
        self.log()?.begin_epoch(epoch);
        Ok(())
    }

    /// Truncates at `offset`, where this log diverges from that of the leader of `epoch`.
    pub fn truncate_as_follower(&self, offset: i64, epoch: i32) -> Result<(), AppendError> {
        let _cleaning = self.cleaning.lock();
        self.folder.writable()?;
        let mut log = self.log()?;
        log.check_fence(epoch)?;
        if offset < self.syncer.view().log_start {
            self.truncate_fully(&mut log, offset)?;
        } else {
            self.truncate(&mut log, offset)?;
        }
        debug_assert!(log.end() <= offset, "divergent records remain from offset {offset} on");
        Ok(())
    }
    /// Deletes all records and restarts at `offset`, the log start of the leader of `epoch`.
    pub fn truncate_fully_and_start_at(&self, offset: i64, epoch: i32) -> Result<(), AppendError> {
        let _cleaning = self.cleaning.lock();
        self.folder.writable()?;
        let mut log = self.log()?;
        log.check_fence(epoch)?;
        Ok(self.truncate_fully(&mut log, offset)?)
    }
    /// The same on a full disk, if that deletes records below `offset`.
    pub fn free_and_start_at(&self, offset: i64, epoch: i32) -> Result<(), AppendError> {
        if self.snapshot_view()?.segments.first().is_some_and(|s| s.base < offset && s.size() > 0) {
            // Without space for the checkpoints, the truncation would take the log out of service.
            self.folder.store.checkpoints.forget(&[(self.topic().to_owned(), self.partition())])?;
            self.truncate_fully_and_start_at(offset, epoch)?;
            self.record_start(offset)?;
        }
        Ok(())
    }
    /// As followers: the leaders' logs start at these offsets. Makes the new starts durable, with
    /// one checkpoint write per directory, and returns a result for each log.
    pub fn raise_starts(starts: &[(&Self, i64)]) -> Vec<Result<(), LogError>> {
        let mut results = vec![Ok(()); starts.len()];
        let mut by_directory = BTreeMap::<_, Vec<_>>::new();
        for (index, &(log, offset)) in starts.iter().enumerate() {
            results[index] = log.offsets().and_then(|offsets| {
                let offset = offset.min(offsets.high_watermark);
                if offset > offsets.log_start {
                    log.flush_to(offset)?;
                    let batch = by_directory.entry(&log.folder.store.path).or_default();
                    batch.push((index, log, offset));
                }
                Ok(())
            });
        }
        for batch in by_directory.into_values() {
            let mut checkpoint = batch[0].1.folder.store.checkpoints.begin();
            // A deleted partition must not leave its start to a new one of the same name.
            for (_, log, offset) in batch.iter().filter(|(_, log, _)| !log.folder.is_deleted()) {
                checkpoint.raise_start(log.topic(), log.partition(), *offset);
            }
            let written = checkpoint.write();
            for (index, log, offset) in batch {
                let recorded = match written.clone() {
                    // The reserve is disabled or used up, so the deletion must make the space.
                    Err(e) if e.is_full() => log.delete_then_record_start(offset, e),
                    other => other,
                };
                results[index] = recorded.map(|()| log.syncer.raise_start(offset));
            }
        }
        results
    }

    pub(super) fn record_start(&self, offset: i64) -> Result<(), LogError> {
        let points = &self.folder.store.checkpoints;
        if points.log_start(self.topic(), self.partition()) < offset {
            points.set_log_start(self.topic(), self.partition(), offset)?;
        }
        Ok(())
    }

    /// The last `count` leader epochs with their first offsets, ascending.
    pub fn recent_epochs(&self, count: usize) -> Result<Vec<(i32, i64)>, LogError> {
        Ok(self.log()?.epochs().recent(count).to_vec())
    }

    /// As a follower: appends what the leader of `epoch` sent, whole batches, which keep their
    /// offsets and epochs.
    pub fn append_as_follower(
        &self,
        batches: &mut [u8],
        epoch: i32,
    ) -> Result<AppendResult, AppendError> {
        let now_ms = self.folder.store.clock.wall_ms();
        let before = self.offsets()?;
        let info = AppendInfo { leader_epoch: epoch, origin: AppendOrigin::Replication, now_ms };
        let appended = self.append(batches, info)?;
        if before.log_start > 0
            && before.log_start == before.log_end
            && self.folder.is_data_replica()
        {
            // Tells a restart that no earlier segment was lost.
            self.flush()?;
            self.record_start(before.log_start)?;
        }
        Ok(appended)
    }

    fn truncate_fully(&self, log: &mut LogState, offset: i64) -> Result<(), LogError> {
        if offset < 0 {
            return Err(LogError::OutOfRange { offset, log_start: 0, log_end: log.end() });
        }
        let old = self.syncer.view().segments.clone();
        if !old.is_empty() {
            self.invalidate_journal(true)?;
            self.syncer.freeze_all(offset);
        }
        log.truncate_fully(&self.syncer, old, offset)
    }
}
