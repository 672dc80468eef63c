//! Frees the part of a segment that lies below the log start, on a full disk.
//!
//! A tiered partition cannot delete uncommitted records or open transactions, and those cannot
//! commit until a follower has space. So the segment that they end would keep all disks full. Its
//! remaining batches are copied to a new segment, which replaces it like a compacted one: the
//! rename to `.log.swap` is the commit point, and [`crate::state::load`] completes the swap.
//!
//! Dropping the uncommitted records instead could lose some that the leader has already counted.

use super::PartitionLog;
use crate::error::LogError;
use crate::files::remove_if_exists;
use crate::segment::{Segment, file_name};
use crate::state::load::install_swap;
use crate::txn_index;
use std::path::Path;
use std::sync::Arc;
use wellhead_base::env::OpenMode;

const COPY_BYTES: u64 = 1 << 20;

impl PartitionLog {
    /// Replaces a sealed first segment by a copy without the batches below the log start, if the
    /// reserve has room for that. Releases before 0.4 cannot complete an interrupted call.
    pub fn trim_first_segment(&self) -> Result<(), LogError> {
        let _cleaning = self.cleaning.lock();
        self.folder.writable()?;
        let (store, view) = (&self.folder.store, self.snapshot_view()?);
        let [old, next, ..] = &view.segments[..] else { return Ok(()) };
        let (disk, interval) = (&*store.disk, self.config().index_interval_bytes);
        let kept = old.locate(disk, &*old.log.open()?, view.log_start, old.size(), interval)?;
        let Some((from, first)) = kept.filter(|(from, _)| *from > 0) else { return Ok(()) };
        if old.size() - from > store.space.usable_bytes_max() {
            return Ok(());
        }
        // Removes the leader epochs and the leftover files below the start.
        self.log()?.drop_first(&self.syncer, 0)?;
        // A crash must not lower the start, nor make recovery scan either segment.
        self.flush_to(next.base)?;
        self.persist_producers()?;
        self.record_start(view.log_start)?;
        self.dir.checkpoint()?;

        let base = first.base_offset.min(view.log_start);
        let copy = self.path().join(file_name(base, "log.cleaned"));
        let copied = store.space.for_cleanup(&mut || self.copy_from(old, from, &copy));
        if let Err(e) = copied.and_then(|()| self.swap_first(old, from, base, &copy)) {
            remove_if_exists(disk, &copy)?;
            return Err(e);
        }
        self.persist_producers()?;
        tracing::info!("freed {from} bytes of {} on a full disk", old.log.path().display());
        Ok(())
    }

    fn copy_from(&self, segment: &Segment, from: u64, path: &Path) -> Result<(), LogError> {
        let (store, input, size) = (&self.folder.store, segment.log.open()?, segment.size());
        let write_error = |e| LogError::io("writing", path, e);
        let output = store.disk.open(path, OpenMode::Create).map_err(write_error)?;
        output.set_len(0).map_err(write_error)?;
        let mut buffer = vec![0; COPY_BYTES.min(size - from) as usize];
        for at in (from..size).step_by(buffer.len()) {
            let piece = &mut buffer[..COPY_BYTES.min(size - at) as usize];
            let read = input.read_exact_at(piece, at);
            read.map_err(|e| LogError::io("reading", segment.log.path(), e))?;
            output.write_all_at(piece, at - from).map_err(write_error)?;
        }
        output.sync_data().map_err(|e| store.go_offline(&LogError::io("syncing", path, e)))
    }

    /// `copy` has the bytes of `old` from position `from` on.
    fn swap_first(&self, old: &Segment, from: u64, base: i64, copy: &Path) -> Result<(), LogError> {
        let (store, folder) = (&self.folder.store, self.path());
        let (disk, mut log) = (&*store.disk, self.log()?);
        self.invalidate_journal(true)?;
        let mut aborted = old.aborted.entries().to_vec();
        log.snapshot_outdated |= !aborted.is_empty();
        aborted.retain(|txn| txn.last_offset >= base);
        if !aborted.is_empty() {
            // No snapshot has a checksum for this name yet, so its loss would not be noticed.
            let path = folder.join(file_name(base, "txnindex"));
            store.replace_file(&path, &txn_index::encode(&aborted), true)?;
        }
        let swap = folder.join(file_name(base, "log.swap"));
        disk.rename(copy, &swap).map_err(|e| LogError::io("renaming", copy, e))?;
        disk.sync_dir(folder).map_err(|e| store.go_offline(&LogError::io("syncing", folder, e)))?;
        old.retire();
        let new = install_swap(&self.folder, base, &[old.base])
            .and_then(|()| Segment::existing(&store.pool, folder, base, old.created_ms))
            // A half-done swap fails the partition; the next start completes it.
            .map_err(|e| self.folder.fail(e))?;
        new.set_written(old.written_ms());
        new.aborted.install(disk, aborted.clone(), &aborted);
        let new = Arc::new(new);
        self.syncer.replace_first(new.clone(), from);
        // An open file keeps its space, which the indexes need.
        old.log.drop_handle();
        new.rebuild_indexes(disk, self.config().index_interval_bytes, true)
    }
}
