//! One segment's runs and memory table: loading, extending and discarding them.

use super::SUFFIX;
use super::entry::{Boundary, IndexedBatches};
use super::faults::{self, Bug};
use super::run::{BLOCK_BYTES, Run};
use super::state::{Contents, StoredRuns};
use super::table::MemTable;
use crate::batch::BatchHeader;
use crate::error::{LogError, is_resource_exhausted};
use crate::files::LogFile;
use crate::partition_dir::PartitionDir;
use crate::segment::Segment;
use parking_lot::{MappedMutexGuard, MutexGuard};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use twox_hash::XxHash64;
use wellhead_record::{HEADER_LEN, crc32c};

/// The operations on a segment's [`super::KeyIndex`].
#[derive(Clone, Copy)]
pub(crate) struct SegmentIndex<'a> {
    pub folder: &'a PartitionDir,
    pub segment: &'a Segment,
}

impl<'a> SegmentIndex<'a> {
    pub(crate) fn path(self) -> PathBuf {
        self.segment.log.path().with_extension(SUFFIX)
    }

    /// The bytes that a search would scan. Zero until the index is loaded.
    pub(crate) fn lag_bytes(self) -> u64 {
        let contents = self.segment.keys.contents.lock();
        contents.as_ref().map_or(0, |c| {
            self.segment.size().saturating_sub(c.table.batches().end.position.into())
        })
    }

    /// The size of the file. Zero until the index is loaded.
    pub(crate) fn file_bytes(self) -> u64 {
        self.segment.keys.contents.lock().as_ref().map_or(0, |c| c.stored.file_end())
    }

    /// Reads the run headers, if that has not happened yet.
    pub(crate) fn load(self) -> Result<(), LogError> {
        self.contents().map(drop)
    }

    pub(super) fn contents(self) -> Result<MappedMutexGuard<'a, Contents>, LogError> {
        let mut contents = self.segment.keys.contents.lock();
        if contents.is_none() {
            let stored = Arc::new(self.read_runs()?);
            self.folder.has_key_index.store(true, Ordering::Relaxed);
            *contents = Some(Box::new(Contents {
                table: self.table_at(stored.end()),
                stored,
                corrupt_at: None,
                merge_backoff_until_ms: i64::MIN,
            }));
        }
        Ok(MutexGuard::map(contents, |c| &mut **c.as_mut().expect("just loaded")))
    }

    pub(super) fn table_at(self, start: Boundary) -> MemTable {
        MemTable::new(start, self.folder.store.options.key_index_memory.clone())
    }

    /// Adds one pass over the tail to the table, unless the tail exceeds `max_bytes`. Returns the
    /// bytes added, or None if the table has no memory for them.
    pub(super) fn catch_up(self, max_bytes: u64) -> Result<Option<u64>, LogError> {
        let contents = self.contents()?;
        let (seed, start) = (contents.stored.seed, contents.table.batches().end);
        if !(1..=max_bytes).contains(&self.indexable_bytes(&contents, start)) {
            return Ok(Some(0));
        }
        drop(contents);
        let mut batches = IndexedBatches::at(start);
        self.read_more(&mut batches, seed)?;
        let bytes = batches.end.position - start.position;
        Ok(self.contents()?.table.extend(&batches).then_some(bytes.into()))
    }

    /// The bytes from a boundary to the end of the segment or to a corrupt batch.
    pub(super) fn indexable_bytes(self, contents: &Contents, from: Boundary) -> u64 {
        let end = contents.corrupt_at.map_or(self.segment.size(), u64::from);
        end.saturating_sub(from.position.into())
    }

    /// A corrupt batch is reported and stays in the tail, where every search that needs it fails.
    pub(super) fn read_more(self, batches: &mut IndexedBatches, seed: u64) -> Result<(), LogError> {
        match batches.read_more(self.segment, seed) {
            Err(error @ LogError::Corrupt { .. }) if !self.segment.log.is_retired() => {
                self.contents()?.corrupt_at = Some(batches.end.position);
                self.folder.damaged_at(self.segment.base + i64::from(batches.end.offset), error);
                Ok(())
            }
            other => other,
        }
    }

    /// Forgets the index from a position in the log on, unless `damaged` has been replaced.
    pub(super) fn discard(self, damaged: &Arc<StoredRuns>, position: u32) -> Result<(), LogError> {
        let mut contents = self.contents()?;
        if Arc::ptr_eq(&contents.stored, damaged) && !self.segment.log.is_retired() {
            self.report_damage();
            contents.stored = Arc::new(damaged.before(position));
            contents.table = self.table_at(contents.stored.end());
        }
        Ok(())
    }

    fn report_damage(self) {
        tracing::warn!("{} is damaged; rebuilding it from the log", self.path().display());
        self.folder.key_index_damaged.store(true, Ordering::Relaxed);
    }

    /// Reads run headers up to the first one that is damaged or does not match the segment.
    pub(super) fn read_runs(self) -> Result<StoredRuns, LogError> {
        let file = LogFile::existing(&self.folder.store.pool, self.path());
        let seed = XxHash64::oneshot(0, &self.folder.topic_id().0);
        let mut stored = StoredRuns { file, seed, runs: Vec::new() };
        loop {
            let run = match self.read_next_run(&stored) {
                Ok(Some(run)) => run,
                Err(e) if is_resource_exhausted(&e) => {
                    return Err(LogError::io("reading", stored.file.path(), e));
                }
                Ok(None) | Err(_) => return Ok(stored),
            };
            // A merged run supersedes its inputs.
            let earlier = stored.before(run.start.position);
            if earlier.end() != run.start {
                return Ok(stored);
            }
            stored = earlier;
            stored.runs.push(run);
        }
    }

    fn read_next_run(self, stored: &StoredRuns) -> io::Result<Option<Run>> {
        let (file, mut block) = (stored.file.get()?, [0; BLOCK_BYTES]);
        file.read_exact_at(&mut block, stored.file_end())?;
        let (run, file_bytes) = (Run::parse(&block, stored.file_end(), stored.seed), file.len()?);
        let Some(run) = run.filter(|run| run.file_end() <= file_bytes) else {
            self.report_damage();
            return Ok(None);
        };
        let is_valid = faults::on(Bug::KeyIndexOutlivesSegment) || self.has_boundary(run.end)?;
        Ok(is_valid.then_some(run))
    }

    fn has_boundary(self, end: Boundary) -> io::Result<bool> {
        let (position, mut bytes) = (u64::from(end.batch_position), [0; HEADER_LEN]);
        self.segment.log.get()?.read_exact_at(&mut bytes, position)?;
        Ok(crc32c(&bytes) == end.header_checksum
            && u64::from(end.position) <= self.segment.size()
            && BatchHeader::parse(&bytes).is_some_and(|header| {
                position + header.len == u64::from(end.position)
                    && header.next_offset() - self.segment.base == i64::from(end.offset)
            }))
    }
}
