//! Drives the maintenance of a partition's key index, on leaders and followers alike.

use super::PartitionLog;
use crate::error::LogError;
use crate::key_index::SegmentIndex;
use crate::key_index::maintenance::Maintenance;
use crate::view::LogView;
use std::sync::atomic::Ordering;

impl PartitionLog {
    /// Whether [`Self::maintain_key_index`] has work. Does no I/O.
    pub fn key_index_is_due(&self) -> bool {
        let is_due = if self.config().key_index {
            let view = self.syncer.view().clone();
            !self.is_loaded() || self.key_indexes(&view).any(Maintenance::is_due)
        } else {
            self.folder.has_key_index.load(Ordering::Relaxed)
        };
        is_due && self.failed().is_none()
    }

    /// Runs one task for the active segment and one for a sealed segment, or deletes a disabled
    /// index. Returns whether to call again at once. Blocks on the disk.
    pub fn maintain_key_index(&self) -> Result<bool, LogError> {
        let view = self.snapshot_view()?;
        self.folder.writable()?;
        let result = if self.config().key_index {
            self.extend_key_index(&view)
        } else {
            self.remove_key_index(&view).map(|()| false)
        };
        result.or_else(|error| if view.has_retired_segment() { Ok(false) } else { Err(error) })
    }

    /// Whether damage was found in the index and is not repaired yet.
    pub fn key_index_is_damaged(&self) -> bool {
        self.folder.key_index_damaged.load(Ordering::Relaxed) && self.key_index_is_due()
    }

    /// The size of the index files.
    pub fn key_index_bytes(&self) -> u64 {
        let view = self.syncer.view().clone();
        self.key_indexes(&view).map(|m| m.index.file_bytes()).sum()
    }

    /// The bytes of the log that are not indexed yet.
    pub fn key_index_lag_bytes(&self) -> u64 {
        let view = self.syncer.view().clone();
        self.key_indexes(&view).map(|m| m.index.lag_bytes()).sum()
    }

    /// Writes the memory tables at a clean shutdown. The next start reindexes what this misses.
    pub(super) fn flush_key_index(&self) {
        let view = self.syncer.view().clone();
        let closing = self.key_indexes(&view).map(|m| Maintenance { is_closing: true, ..m });
        for error in closing.filter(|m| m.is_due()).filter_map(|m| m.step().err()) {
            tracing::warn!("{error}");
        }
    }

    fn extend_key_index(&self, view: &LogView) -> Result<bool, LogError> {
        // A removal may have cleared the flag just after a search loaded a segment again.
        self.folder.has_key_index.store(true, Ordering::Relaxed);
        self.key_indexes(view).try_for_each(|m| m.index.load())?;
        let mut segments = self.key_indexes(view);
        let more = segments.next().map_or(Ok(false), Maintenance::step)?;
        if let Some(sealed) = segments.find(|m| m.is_due()) {
            return sealed.step().map(|_| true);
        }
        self.folder.key_index_damaged.fetch_and(more, Ordering::Relaxed);
        Ok(more)
    }

    fn remove_key_index(&self, view: &LogView) -> Result<(), LogError> {
        self.key_indexes(view).try_for_each(Maintenance::remove)?;
        self.folder.has_key_index.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Newest first, because most conditions concern recent offsets.
    fn key_indexes<'a>(&'a self, view: &'a LogView) -> impl Iterator<Item = Maintenance<'a>> {
        view.segments.iter().rev().enumerate().map(|(age, segment)| Maintenance {
            index: SegmentIndex { folder: &self.folder, segment },
            is_sealed: age > 0,
            high_watermark: view.hw.offset,
            is_closing: false,
        })
    }
}
