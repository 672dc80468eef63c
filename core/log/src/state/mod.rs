//! What changes under a partition's state lock, and the files that change with it.
//!
//! Owns: the next offset, the fence, leader epochs, producers and their snapshots. The fields are
//! this module's, and each file here is one way in which they change: `load`, `write` with `roll`,
//! `cut`, and `derived` for the files that keep them. Does not own: the lock
//! ([`crate::partition`]); what is durable and visible ([`crate::sync`]), which is told of each
//! change.
//! Invariants: whenever the lock is free, epochs and producers are those of the batches below
//! `end`; nothing of a leader before the fence is appended or cut.

mod derived;
pub(crate) mod load;
mod roll;
mod truncate;
mod write;

use crate::epochs::LeaderEpochCache;
use crate::error::AppendError;
use crate::producers::ProducerStateManager;
use crate::segment::Segment;
use std::sync::Arc;
use wellhead_base::Code;

/// What changes under the state lock.
#[derive(Debug, Default)]
pub(crate) struct LogState {
    end: i64,
    /// Leaders of earlier epochs have no say any more.
    fence: i32,
    dir_created: bool,
    /// Whether something else was in its place was looked at.
    dir_checked: bool,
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
    /// Dropped segments whose files could not be removed yet, in offset order.
    leftovers: Vec<Arc<Segment>>,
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
    pub(crate) fn expire_producers(&mut self, now_ms: i64, expiration_ms: i64) {
        self.producers.expire(now_ms, expiration_ms);
    }
    /// The leader epoch begins at the log's end.
    pub(crate) fn begin_epoch(&mut self, epoch: i32) {
        self.epochs_dirty |= self.epochs.assign(epoch, self.end);
    }
    /// Leaders before `epoch` have no say from now on.
    pub(crate) fn fence(&mut self, epoch: i32) {
        self.fence = self.fence.max(epoch);
    }
    /// Whether the leader of `epoch` still has a say.
    pub(crate) fn check_fence(&self, epoch: i32) -> Result<(), AppendError> {
        if epoch.max(0) >= self.fence {
            return Ok(());
        }
        let message = format!(
            "the leader epoch {epoch} is over: the partition's leader was elected anew, in \
             epoch {}",
            self.fence
        );
        Err(AppendError::new(Code::NOT_LEADER_FOR_PARTITION, message))
    }
}
