//! The state behind a partition's state lock: log end offset, epoch fence, leader epochs and
//! producers. Each submodule implements one kind of change and publishes it to [`crate::sync`].
//!
//! Whenever the lock is free, the epochs and producers match the batches below `end`. Leaders below
//! the fence can neither append nor truncate.

mod derived;
mod erasures;
pub(crate) mod load;
mod load_producers;
mod roll;
mod truncate;
mod write;

use crate::epochs::LeaderEpochCache;
use crate::erasure::ErasureFile;
use crate::error::AppendError;
use crate::producers::{ProducerStateManager, VerificationGuard};
use crate::segment::Segment;
use std::sync::Arc;
use wellhead_base::Code;

/// The mutable state of a loaded log.
#[derive(Debug, Default)]
pub(crate) struct LogState {
    end: i64,
    /// The lowest leader epoch that may write.
    fence: i32,
    dir_created: bool,
    /// The path was checked for a leftover directory.
    dir_checked: bool,
    /// The start must be recorded before the first segment is created.
    has_first_offset: bool,
    epochs: LeaderEpochCache,
    epochs_dirty: bool,
    /// The offsets of a batch whose leader epoch disagreed with the checkpoint after a crash.
    /// Either may be wrong, since the checkpoint is not synced.
    pub(crate) suspect_batch: Option<std::ops::Range<i64>>,
    producers: ProducerStateManager,
    /// Offsets of the producer snapshots on disk, ascending.
    snapshots: Vec<i64>,
    /// The one that must stay until there is a newer durable one: compaction relies on it.
    snapshot_durable: Option<i64>,
    /// The newest snapshot does not match the transaction indexes, which were rebuilt or compacted.
    pub(crate) snapshot_outdated: bool,
    /// A full disk had no space for the durable snapshot that a deletion of segments needs.
    pub(crate) is_snapshot_overdue: bool,
    /// Dropped segments whose files could not be removed yet, in offset order.
    leftovers: Vec<Arc<Segment>>,
    erasure_file: ErasureFile,
}

impl LogState {
    /// The offset that the next record gets.
    pub(crate) fn end(&self) -> i64 {
        self.end
    }
    /// Whether the partition has a folder of its own.
    pub(crate) fn has_files(&self) -> bool {
        self.dir_created
    }
    pub(crate) fn epochs(&self) -> &LeaderEpochCache {
        &self.epochs
    }
    pub(crate) fn producers(&self) -> &ProducerStateManager {
        &self.producers
    }
    pub(crate) fn verification_guard(
        &mut self,
        producer: (i64, i16),
        sequence: i32,
    ) -> Result<Option<VerificationGuard>, AppendError> {
        self.producers.verification_guard(producer, sequence, self.fence)
    }
    pub(crate) fn expire_producers(&mut self, now_ms: i64, expiration_ms: i64) {
        self.producers.expire(now_ms, expiration_ms);
    }
    /// The leader epoch begins at the log's end.
    pub(crate) fn begin_epoch(&mut self, epoch: i32) {
        self.epochs_dirty |= self.epochs.assign(epoch, self.end);
    }
    /// Fences leader epochs below `epoch`.
    pub(crate) fn fence(&mut self, epoch: i32) {
        self.fence = self.fence.max(epoch);
    }
    /// Fails if `epoch` is fenced.
    pub(crate) fn check_fence(&self, epoch: i32) -> Result<(), AppendError> {
        if epoch.max(0) >= self.fence {
            return Ok(());
        }
        let message = format!(
            "leader epoch {epoch} is fenced: the partition has a new leader in epoch {}",
            self.fence
        );
        Err(AppendError::new(Code::NOT_LEADER_OR_FOLLOWER, message))
    }
}
