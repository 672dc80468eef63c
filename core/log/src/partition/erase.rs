//! Removes erased records from a replica's files. [`crate::erasure`] has the model.
//!
//! A run seals the active segment if it has such records, rewrites each segment in which the key
//! index finds one, and wipes the journal. Only then are the markers settled, so a crash at any
//! step repeats the run. A segment's key index goes with the segment.
//!
//! Each run may leave a small segment. So a rewrite takes along the preceding segments that are not
//! much larger, which keeps their number logarithmic.

use super::PartitionLog;
use super::read::ATTEMPTS;
use super::rewrite::{CleanedBatch, groups};
use crate::config::LogConfig;
use crate::erasure::{ErasureFile, Erasures};
use crate::error::LogError;
use crate::key_index::{Direction, KeySearch};
use crate::segment::Segment;
use crate::view::LogView;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use wellhead_base::bugs::{self, Bug};

/// If the search for one key costs more, as without an index, the segment is rewritten anyway.
const SEARCH_BYTES_MAX: u64 = 1 << 20;

impl PartitionLog {
    /// Whether this replica may still have erased records. Does not load the log.
    pub fn has_pending_erasures(&self) -> bool {
        if self.is_loaded() {
            return self.log().is_ok_and(|log| log.has_pending_erasures());
        }
        ErasureFile::read(&self.folder).is_ok_and(|file| file.pending_from().is_some())
    }

    /// Begins a run for the committed markers, and returns the offset below which they lie.
    pub fn seal_erased(&self, now_ms: i64) -> Result<i64, LogError> {
        let _cleaning = self.cleaning.lock();
        self.folder.writable()?;
        let view = self.snapshot_view()?;
        let Some(active) = view.segments.last() else { return Ok(view.hw.offset) };

        if self.may_have_erased(&view, view.segments.len() - 1, &view.erasures())? {
            let mut log = self.log()?;
            let is_active =
                self.syncer.view().segments.last().is_some_and(|s| Arc::ptr_eq(s, active));
            if is_active {
                log.roll_now(&self.syncer, now_ms)?;
                drop(log);
                self.syncer.request_sync(true);
            }
        }
        self.flush()?;
        Ok(view.hw.offset)
    }

    /// Removes the records of the markers below `offset`, and returns the bytes read and written.
    /// Returns None until the segments that have them are committed. Takes long.
    pub fn remove_erased(&self, offset: i64, now_ms: i64) -> Result<Option<u64>, LogError> {
        let _cleaning = self.cleaning.lock();
        self.folder.writable()?;
        let (view, config) = (self.snapshot_view()?, self.config());
        let (offset, erasures) = (offset.min(view.hw.offset), view.erasures().below(offset));

        let mut affected = Vec::new();
        for index in 0..view.segments.len() {
            if self.may_have_erased(&view, index, &erasures)? {
                affected.push(index);
            }
        }
        if let Some(last) = affected.last() {
            let next = view.segments.get(last + 1).filter(|next| next.base <= view.hw.offset);
            let Some(next) = next else { return Ok(None) };
            self.prepare_rewrite(next.base)?;
        }

        let (mut bytes, mut failure) = (0, None);
        while let Some(last) = affected.pop() {
            let first = self.first_to_merge(&view, last, &config);
            affected.retain(|index| *index < first);
            match self.redact_group(&view.segments[first..=last], &erasures, &config, now_ms) {
                Ok(written) => bytes += written,
                // The other segments need not wait for its repair.
                Err(e @ LogError::Corrupt { .. }) if self.failed().is_none() => failure = Some(e),
                Err(e) => return Err(e),
            }
        }

        if !erasures.is_empty() && !bugs::on(Bug::JournalKeepsErased) {
            self.dir.wipe_journal()?;
        }
        failure.map_or(Ok(()), Err)?;
        if !erasures.is_empty() {
            self.warn_of_quarantined_copies();
        }
        self.log()?.settle_erasures(&self.syncer, offset)?;
        Ok(Some(bytes))
    }

    /// False if the loaded log has no marker at or after `offset`. Does no I/O.
    pub fn may_have_erasures_from(&self, offset: i64) -> bool {
        offset < self.folder.erasures_end.load(Ordering::SeqCst)
    }

    /// The committed markers from `offset` on, pending or not: those that an archive which ends
    /// there has not applied. Blocks on the disk only if there may be new ones.
    pub fn erasures_from(&self, offset: i64) -> Result<Erasures, LogError> {
        self.load()?;
        let end = self.folder.erasures_end.load(Ordering::SeqCst);
        let offsets = offset..end.min(self.high_watermark());
        if offsets.is_empty() {
            return Ok(Erasures::default());
        }

        let (scanned, mut known) = self.scanned_erasures.lock().clone();
        if scanned == offsets {
            return Ok(known);
        }
        let is_continued = scanned.contains(&offset) && scanned.end <= offsets.end;
        let rest = if is_continued { scanned.end } else { offset }..offsets.end;
        known.retain(offset..rest.start);

        let mut result = Err(LogError::Gone);
        for _ in 0..ATTEMPTS {
            let view = self.snapshot_view()?;
            result = known.clone().scan(&self.folder, &view.segments, rest.clone());
            if result.is_ok() || !view.has_retired_segment() {
                break;
            }
        }
        *self.scanned_erasures.lock() = (offsets, result.clone()?);
        result
    }

    /// A repair keeps the damaged files for manual recovery, and nothing can parse them.
    fn warn_of_quarantined_copies(&self) {
        let store = &self.folder.store;
        let names = |folder| store.disk.read_dir(folder).unwrap_or_default().into_iter();
        let stray_prefix = format!("{}.", self.folder.dir_name());
        let is_copy = |name: &str| {
            name.contains(".log.damaged-")
                || name.starts_with(&stray_prefix) && name.ends_with("-stray")
        };
        for folder in [self.path(), &store.path] {
            for (name, _) in names(folder).filter(|(name, _)| name.to_str().is_some_and(is_copy)) {
                let path = folder.join(name);
                tracing::warn!(
                    "{} may hold erased records: delete it to remove them",
                    path.display()
                );
            }
        }
    }

    /// Also searches the records below the log start, which the first segment may still have.
    fn may_have_erased(
        &self,
        view: &LogView,
        index: usize,
        erasures: &Erasures,
    ) -> Result<bool, LogError> {
        let start = view.segments[index].base;
        let end = view.segments.get(index + 1).map_or(view.end.offset, |next| next.base);
        for (key, marker) in erasures.iter().filter(|(_, marker)| start < end.min(*marker)) {
            let (offsets, direction) = (start..end.min(marker), Direction::Forward);
            let search =
                KeySearch { key, offsets, direction, max_examined_bytes: SEARCH_BYTES_MAX };
            let remaining = search.run(&self.folder, &self.reader, view, &mut |header, _| {
                if header.is_erasure() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            });
            match remaining {
                Ok(remaining) if remaining.is_empty() => {}
                Ok(_) | Err(LogError::Corrupt { .. }) => return Ok(true),
                Err(e) => return Err(e),
            }
        }
        Ok(false)
    }

    /// The first segment of the group that ends with segment `last`. Retention deletes whole
    /// segments, so a group spans at most `segment.ms`.
    fn first_to_merge(&self, view: &LogView, last: usize, config: &LogConfig) -> usize {
        let (disk, segments) = (&*self.folder.store.disk, &view.segments);
        let times = |s: &Segment| s.times(disk, config.index_interval_bytes, true).ok();
        let Some(newest_ms) = times(&segments[last]).map(|times| times.max.0) else { return last };

        let (mut first, mut bytes) = (last, segments[last].size());
        while let Some(before) = first.checked_sub(1).map(|index| &segments[index])
            && before.size() <= 2 * bytes
            && times(before).is_some_and(|t| newest_ms.saturating_sub(t.first) <= config.segment_ms)
            && groups(&segments[first - 1..=last + 1], config)[0].len() > last + 1 - first
        {
            (first, bytes) = (first - 1, bytes + before.size());
        }
        first
    }

    /// Fails with `Corrupt` if a batch that may have erased records cannot be read.
    fn redact_group(
        &self,
        group: &[Arc<Segment>],
        erasures: &Erasures,
        config: &LogConfig,
        now_ms: i64,
    ) -> Result<u64, LogError> {
        let (mut scratch, mut unreadable) = (Vec::new(), None);
        let copy = self.write_cleaned(group, config, &mut |header, batch| {
            let redacted = batch.map(|batch| erasures.redact_batch(batch, &mut scratch));
            if !matches!(redacted, Some(Ok(_))) && erasures.may_erase_from(header.base_offset) {
                unreadable = Some(header.base_offset);
            }
            Ok(redacted.transpose()?.flatten().map_or(CleanedBatch::Same, CleanedBatch::Rewritten))
        })?;

        let bytes = copy.bytes + group.iter().map(|s| s.size()).sum::<u64>();
        let aborted = group.iter().flat_map(|s| s.aborted.entries().to_vec()).collect();
        self.swap(group, copy, aborted, now_ms)?;
        unreadable.map_or(Ok(bytes), |offset| {
            Err(LogError::corrupt(self.path(), format!("offset {offset} cannot be read")))
        })
    }
}
