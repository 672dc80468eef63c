//! Truncates a log's tail, drops its first segments, or resets it.
//!
//! The caller has invalidated the partition's journal entries.

use super::LogState;
use super::load_producers::load_producers;
use crate::epochs::LeaderEpochCache;
use crate::error::LogError;
use crate::files::{LogFile, remove_if_exists};
use crate::key_index::{SegmentIndex, maintenance};
use crate::partition_dir::PartitionDir;
use crate::producers::ProducerStateManager;
use crate::segment::{Segment, file_name};
use crate::sync::Syncer;
use crate::view::{LogPos, LogView};
use std::sync::Arc;

impl LogState {
    /// Truncates at `offset`, between the log start and end. The syncer must be frozen.
    pub(crate) fn truncate(
        &mut self,
        syncer: &Syncer,
        view: &LogView,
        offset: i64,
    ) -> Result<(), LogError> {
        let p = syncer.folder();
        let disk = &*p.store.disk;
        let interval = p.config().index_interval_bytes;
        let now = p.store.clock.wall_ms();

        let mut end = offset;
        let mut keep: Vec<Arc<Segment>> = Vec::new();
        let mut cut = None;
        for s in view.segments.iter() {
            if s.base < offset {
                let file = s.log.open()?;
                if let Some((pos, h)) = s.locate(disk, &*file, offset, s.size(), interval)? {
                    end = end.min(h.base_offset);
                    cut = Some((s.clone(), pos));
                    break;
                }
                keep.push(s.clone());
            }
        }

        // Truncating within a batch removes the whole batch.
        syncer.freeze(end);
        p.store.checkpoints.lower_recovery_point(p.topic(), p.partition(), end)?;
        for s in view.segments.iter().rev().filter(|s| !keep.iter().any(|k| Arc::ptr_eq(k, s))) {
            s.retire();
            if cut.as_ref().is_some_and(|(c, _)| Arc::ptr_eq(c, s)) {
                continue;
            }
            for path in s.paths() {
                remove_if_exists(disk, &path)?;
            }
        }
        disk.sync_dir(p.path())
            .map_err(|e| p.store.go_offline(&LogError::io("syncing", p.path(), e)))?;

        if let Some((s, pos)) = cut {
            let file = LogFile::existing(&p.store.pool, s.log.path().to_owned());
            file.open()?.set_len(pos).map_err(|e| LogError::io("cutting", s.log.path(), e))?;
            let s = Segment::existing(&p.store.pool, p.path(), s.base, now)?;
            s.rebuild_indexes(disk, interval, false)?;
            keep.push(Arc::new(s));
        } else if let Some(s) = keep.pop() {
            // It takes appends again: its sealed index must not be written behind a map.
            s.retire();
            let s = Segment::existing(&p.store.pool, p.path(), s.base, now)?;
            s.rebuild_indexes(disk, interval, false)?;
            keep.push(Arc::new(s));
        } else {
            let s = Segment::create(&p.store.pool, p.path(), end, now)
                .map_err(|e| LogError::io("creating a segment in", p.path(), e))?;
            keep.push(Arc::new(s));
        }

        for &s in self.snapshots.iter().filter(|&&s| s > end) {
            remove_if_exists(disk, &p.path().join(file_name(s, "snapshot")))?;
        }
        self.snapshots.retain(|&s| s <= end);

        let active = keep.last().expect("just put there").clone();
        maintenance::trim(SegmentIndex { folder: p, segment: &active })?;
        active
            .log
            .open()?
            .sync_data()
            .map_err(|e| p.store.go_offline(&LogError::io("syncing", active.log.path(), e)))?;
        disk.sync_dir(p.path())
            .map_err(|e| p.store.go_offline(&LogError::io("syncing", p.path(), e)))?;

        debug_assert!(end <= offset && offset < self.end, "a truncation only shortens the log");
        self.end = end;
        self.epochs_dirty |= self.epochs.truncate_end(end);
        load_producers(p, self, &keep)?;
        let at = LogPos { offset: end, segment: active.base, pos: active.size() };
        syncer.install_truncated(Arc::new(keep), at, self.producers.first_open_offset());
        Ok(())
    }

    /// Detaches and returns the first `count` segments; the caller deletes their files after
    /// unlocking. First deletes the leftovers of earlier calls.
    pub(crate) fn drop_first(
        &mut self,
        syncer: &Syncer,
        count: usize,
    ) -> Result<Vec<Arc<Segment>>, LogError> {
        let p = syncer.folder();
        while let Some(s) = self.leftovers.first() {
            s.remove_files(&*p.store.disk)?;
            self.leftovers.remove(0);
        }
        let (dropped, start) = syncer.drop_first(count);
        self.epochs_dirty |= self.epochs.truncate_start(start);
        let disk = &*p.store.disk;
        // A snapshot from before the log start is of no use beside a newer one.
        while self.snapshots.len() > 1
            && self.snapshots[0] < start
            && Some(self.snapshots[0]) != self.snapshot_durable
        {
            let old = self.snapshots.remove(0);
            let _ = disk.remove_file(&p.path().join(file_name(old, "snapshot")));
        }
        Ok(dropped)
    }
    /// The files of these dropped segments could not be removed.
    pub(crate) fn keep_leftovers(&mut self, segments: &[Arc<Segment>]) {
        self.leftovers.extend_from_slice(segments);
    }

    /// Moves a log without segments up to `offset`.
    pub(crate) fn start_at(&mut self, syncer: &Syncer, offset: i64) {
        let segments = syncer.view().segments.clone();
        if segments.is_empty() && self.end < offset {
            (self.end, self.has_first_offset) = (offset, true);
            syncer.install_empty(segments, LogPos { offset, segment: 0, pos: 0 });
        }
    }

    /// Drops all segments (`old`) and restarts at `offset`. The syncer must be frozen if there are
    /// any.
    pub(crate) fn truncate_fully(
        &mut self,
        syncer: &Syncer,
        old: Arc<Vec<Arc<Segment>>>,
        offset: i64,
    ) -> Result<(), LogError> {
        let p = syncer.folder();
        let mut segments = old.clone();
        let mut end = LogPos { offset, segment: 0, pos: 0 };
        if !old.is_empty() {
            let segment = self.replace_all(p, &old, offset).map_err(|e| p.fail(e))?;
            end.segment = segment.base;
            segments = Arc::new(vec![segment]);
        }
        self.end = offset;
        self.epochs = LeaderEpochCache::default();
        self.producers = ProducerStateManager::default();
        syncer.install_empty(segments, end);
        Ok(())
    }

    /// Replaces all segments with an empty one. A crash leaves a prefix of the old log, or an empty
    /// log.
    fn replace_all(
        &mut self,
        p: &PartitionDir,
        old: &[Arc<Segment>],
        offset: i64,
    ) -> Result<Arc<Segment>, LogError> {
        let disk = &*p.store.disk;
        let sync_dir = || {
            disk.sync_dir(p.path())
                .map_err(|e| p.store.go_offline(&LogError::io("syncing", p.path(), e)))
        };
        p.store.checkpoints.forget(&[(p.topic().to_owned(), p.partition())])?;
        self.epochs = LeaderEpochCache::default();
        self.epochs_dirty = true;
        self.write_epochs(p)?;
        for s in old.iter().rev() {
            s.retire();
        }
        for path in old.iter().rev().chain(self.leftovers.iter().rev()).flat_map(|s| s.paths()) {
            remove_if_exists(disk, &path)?;
        }
        self.leftovers.clear();
        for s in std::mem::take(&mut self.snapshots) {
            remove_if_exists(disk, &p.path().join(file_name(s, "snapshot")))?;
        }
        self.snapshot_durable = None;
        sync_dir()?;
        let made = Segment::create(&p.store.pool, p.path(), offset, p.store.clock.wall_ms());
        let segment = made.map_err(|e| LogError::io("creating a segment in", p.path(), e))?;
        segment
            .log
            .open()?
            .sync_data()
            .map_err(|e| p.store.go_offline(&LogError::io("syncing", segment.log.path(), e)))?;
        sync_dir()?;
        Ok(Arc::new(segment))
    }
}
