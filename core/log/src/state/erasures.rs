//! Keeps the pending erasure markers of the view, and their file, in step with the log.

use super::LogState;
use crate::erasure::{ErasureFile, Erasures};
use crate::error::LogError;
use crate::partition_dir::PartitionDir;
use crate::segment::Segment;
use crate::sync::Syncer;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl LogState {
    pub(super) fn load_erasures(
        &mut self,
        folder: &PartitionDir,
        segments: &[Arc<Segment>],
    ) -> Result<Erasures, LogError> {
        self.erasure_file = ErasureFile::read(folder)?;
        if self.erasure_file != ErasureFile::Missing {
            folder.erasures_end.store(self.end, Ordering::SeqCst);
        }
        let Some(from) = self.erasure_file.pending_from() else { return Ok(Erasures::default()) };
        if folder.store.unclean() {
            // A killed process may not have synced the file.
            ErasureFile::write(folder, Some(from))?;
        }
        Erasures::default().scan(folder, segments, from..self.end)
    }

    /// Precedes the write of batches with a marker. Returns the markers that are pending after it.
    pub(super) fn prepare_erasures(
        &mut self,
        syncer: &Syncer,
        batches: &[u8],
        next_offset: i64,
    ) -> Result<Erasures, LogError> {
        let (folder, mut pending) = (syncer.folder(), syncer.view().pending_erasures.clone());
        let added = pending.add_markers(batches);
        added.map_err(|e| LogError::corrupt(folder.path(), format!("an erasure marker: {e}")))?;

        if self.erasure_file.pending_from().is_none_or(|from| from > self.end) {
            self.erasure_file = ErasureFile::write(folder, Some(self.end))?;
        }
        folder.erasures_end.fetch_max(next_offset, Ordering::SeqCst);
        Ok(pending)
    }

    /// Notes that no file has the records of the markers below `offset` any more.
    pub(crate) fn settle_erasures(&mut self, syncer: &Syncer, offset: i64) -> Result<(), LogError> {
        let mut pending = syncer.view().pending_erasures.clone();
        pending.retain(offset..i64::MAX);
        if self.erasure_file.pending_from() != pending.first_offset() {
            self.erasure_file = ErasureFile::write(syncer.folder(), pending.first_offset())?;
        }
        syncer.set_pending_erasures(pending);
        Ok(())
    }

    pub(crate) fn has_pending_erasures(&self) -> bool {
        self.erasure_file.pending_from().is_some()
    }
}
