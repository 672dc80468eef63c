//! Replaces sealed segments with an edited copy, for compaction and erasure.
//!
//! A group of segments is written to `.log.cleaned`, synced, and renamed to `.log.swap`, which is
//! the commit point. After a crash, [`crate::state::load`] completes the swap. The recovery point
//! is checkpointed first, so recovery never scans a rewritten segment.
//!
//! The caller holds the `cleaning` lock throughout.

use super::PartitionLog;
use crate::batch::{BatchHeader, CrcScan, HeaderScan, ScanError};
use crate::config::LogConfig;
use crate::error::LogError;
use crate::partition_dir::PartitionDir;
use crate::segment::{IndexEntries, Segment, file_name};
use crate::state::load::install_swap;
use crate::txn_index::AbortedTxn;
use std::sync::Arc;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::{DiskFile, OpenMode};
use wellhead_record::{BatchError, BatchRef};

/// Output is written in pieces of about this size.
const WRITE_BYTES: usize = 1 << 20;

pub(super) enum CleanedBatch {
    Same,
    Gone,
    Rewritten(Vec<u8>),
}

/// Decides what becomes of a batch, which is None if it is corrupt. After an error it stays.
type BatchEditor<'a> =
    &'a mut dyn FnMut(&BatchHeader, Option<&BatchRef<'_>>) -> Result<CleanedBatch, BatchError>;

/// The edited copy of a group.
pub(super) struct CleanedSegment {
    pub bytes: u64,
    /// None if the copy was discarded, because it equals the group's only segment.
    entries: Option<IndexEntries>,
}

impl PartitionLog {
    /// Precedes the rewrite of segments that end at or below `end`.
    pub(super) fn prepare_rewrite(&self, end: i64) -> Result<(), LogError> {
        self.flush_to(end)?;
        self.take_durable_snapshot()?;
        self.dir.checkpoint()
    }

    /// Writes and syncs `<base>.log.cleaned`.
    pub(super) fn write_cleaned(
        &self,
        group: &[Arc<Segment>],
        config: &LogConfig,
        edit: BatchEditor<'_>,
    ) -> Result<CleanedSegment, LogError> {
        let disk = &*self.folder.store.disk;
        let path = self.path().join(file_name(group[0].base, "log.cleaned"));
        let io = |e| LogError::io("writing", &path, e);
        let file = disk.open(&path, OpenMode::Create).map_err(io)?;
        file.set_len(0).map_err(io)?;
        let entries = IndexEntries::new(config.index_interval_bytes);
        let mut out = CleanedSegmentWriter { file: &*file, at: 0, buf: Vec::new(), entries };

        let mut changed = false;
        for s in group {
            let input = s.log.open()?;
            let mut batches = VerifiedBatches::new(&self.folder, s, &*input);
            while let Some((pos, h)) = batches.next()? {
                let batch = batches.intact(pos, &h);
                let cleaned = edit(&h, batch.as_ref()).unwrap_or_else(|e| {
                    // Keep the unreadable batch for manual recovery.
                    drop(self.folder.damaged_at(h.base_offset, s.bad_batch(pos, e)));
                    CleanedBatch::Same
                });

                changed |= !matches!(cleaned, CleanedBatch::Same);
                match (cleaned, batch) {
                    (CleanedBatch::Same, Some(batch)) => out.put(batch.bytes()),
                    (CleanedBatch::Same, None) => out.put(&batches.raw(pos, &h)?),
                    (CleanedBatch::Gone, _) => {}
                    (CleanedBatch::Rewritten(bytes), _) => out.put(&bytes),
                }
                if out.buf.len() >= WRITE_BYTES {
                    out.flush().map_err(io)?;
                }
            }
        }

        out.flush().map_err(io)?;
        let (bytes, mut entries) = (out.at, out.entries);
        if group.len() == 1 && !changed {
            drop(file);
            crate::files::remove_if_exists(disk, &path)?;
            return Ok(CleanedSegment { bytes, entries: None });
        }

        entries.seal();
        file.sync_data()
            .map_err(|e| self.folder.store.go_offline(&LogError::io("syncing", &path, e)))?;
        Ok(CleanedSegment { bytes, entries: Some(entries) })
    }

    /// Puts `<base>.log.cleaned` in the place of the group, unless it has changed nothing.
    pub(super) fn swap(
        &self,
        group: &[Arc<Segment>],
        copy: CleanedSegment,
        aborted: Vec<AbortedTxn>,
        now_ms: i64,
    ) -> Result<(), LogError> {
        let Some(entries) = copy.entries else { return Ok(()) };
        let disk = &*self.folder.store.disk;
        let base = group[0].base;
        let mut log = self.log()?;
        self.invalidate_journal(true)?;

        let (from, to) = (
            self.path().join(file_name(base, "log.cleaned")),
            self.path().join(file_name(base, "log.swap")),
        );
        if bugs::on(Bug::SwapOutOfOrder) {
            for s in group {
                s.retire();
                crate::files::remove_if_exists(disk, s.log.path())?;
            }
        }
        disk.rename(&from, &to).map_err(|e| LogError::io("renaming", &from, e))?;
        disk.sync_dir(self.path())
            .map_err(|e| self.folder.store.go_offline(&LogError::io("syncing", self.path(), e)))?;

        for s in group {
            s.retire();
        }
        let replaced: Vec<i64> = group[1..].iter().map(|s| s.base).collect();
        let segment = install_swap(&self.folder, base, &replaced)
            .and_then(|()| Segment::existing(&self.folder.store.pool, self.path(), base, now_ms))
            // A half-done swap fails the partition; the next start completes it.
            .map_err(|e| self.folder.fail(e))?;

        segment.install_indexes(disk, entries);
        segment.aborted.install(disk, aborted, &[]);
        log.snapshot_outdated |= group.iter().any(|s| !s.aborted.entries().is_empty());
        if self.folder.store.options.mmap_indexes {
            segment.index.map_sealed();
            segment.time.map_sealed();
        }

        self.syncer.swap(group, segment);
        drop(log);
        Ok(())
    }
}

/// Runs of segments that fit into one.
pub(super) fn groups<'s>(
    segments: &'s [Arc<Segment>],
    config: &LogConfig,
) -> Vec<&'s [Arc<Segment>]> {
    let mut out = Vec::new();
    let mut from = 0;
    for i in 1..=segments.len() {
        let fits = i < segments.len() && {
            let run = &segments[from..=i];
            // The end of the run's last segment is not known here; its base and a whole segment's
            // offsets are far enough away.
            run.iter().map(|s| s.size()).sum::<u64>() <= config.segment_bytes
                && run.iter().map(|s| s.index.len().unwrap_or(usize::MAX / 1024)).sum::<usize>()
                    as u64
                    * 12
                    <= config.segment_index_bytes
                && segments.get(i + 1).map_or(segments[i].base, |n| n.base) - segments[from].base
                    <= i64::from(i32::MAX) / 2
        };
        if !fits {
            out.push(&segments[from..i]);
            from = i;
        }
    }
    out
}

/// Iterates a segment's batches and verifies their CRCs. A corrupt batch between valid headers is
/// reported, and iteration continues.
pub(super) struct VerifiedBatches<'a> {
    folder: &'a PartitionDir,
    segment: &'a Segment,
    file: &'a dyn DiskFile,
    scan: CrcScan<'a>,
    /// Where the batch that was given last is damaged.
    damaged: Option<u64>,
}
impl<'a> VerifiedBatches<'a> {
    pub(super) fn new(
        folder: &'a PartitionDir,
        segment: &'a Segment,
        file: &'a dyn DiskFile,
    ) -> Self {
        Self { folder, segment, file, scan: CrcScan::new(file, 0, segment.size()), damaged: None }
    }

    /// The next batch, valid or not. Returns `Corrupt` if its end cannot be determined.
    pub(super) fn next(&mut self) -> Result<Option<(u64, BatchHeader)>, LogError> {
        self.damaged = None;
        let s = self.segment;
        let pos = match self.scan.next(s.base) {
            Ok(found) => return Ok(found),
            Err(ScanError::Io(e)) => return Err(LogError::io("reading", s.log.path(), e)),
            Err(ScanError::Corrupt(pos)) => pos,
        };
        let mut headers = HeaderScan::new(self.file, pos, s.size(), s.base);
        let found = headers.next();
        let (Ok(Some((_, h))), Ok(_)) = (found, headers.next()) else {
            let e = LogError::corrupt(s.log.path(), format!("expected a batch at position {pos}"));
            return Err(self.folder.damaged_in(s, e));
        };
        let e = LogError::corrupt(
            s.log.path(),
            format!("the checksum of the batch at position {pos} is wrong"),
        );
        drop(self.folder.damaged_at(h.base_offset, e));
        self.scan = CrcScan::new(self.file, pos + h.len, s.size());
        self.damaged = Some(pos);
        Ok(Some((pos, h)))
    }
    /// The batch that `next` gave, unless it is damaged.
    pub(super) fn intact(&self, pos: u64, h: &BatchHeader) -> Option<BatchRef<'_>> {
        if self.damaged == Some(pos) { None } else { BatchRef::parse(self.scan.batch(pos, h)).ok() }
    }
    /// The bytes of a damaged one.
    fn raw(&self, pos: u64, h: &BatchHeader) -> Result<Vec<u8>, LogError> {
        let mut bytes = vec![0; h.len as usize];
        self.file
            .read_exact_at(&mut bytes, pos)
            .map_err(|e| LogError::io("reading", self.segment.log.path(), e))?;
        Ok(bytes)
    }
}

struct CleanedSegmentWriter<'a> {
    file: &'a dyn DiskFile,
    at: u64,
    buf: Vec<u8>,
    entries: IndexEntries,
}
impl CleanedSegmentWriter<'_> {
    fn put(&mut self, batch: &[u8]) {
        let h = BatchHeader::parse(batch).expect("a batch that was read or built here");
        self.entries.add_batch(self.at + self.buf.len() as u64, &h);
        self.buf.extend_from_slice(batch);
    }
    fn flush(&mut self) -> std::io::Result<()> {
        self.file.write_all_at(&self.buf, self.at)?;
        self.at += self.buf.len() as u64;
        self.buf.clear();
        Ok(())
    }
}
