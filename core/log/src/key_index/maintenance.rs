//! All changes of index files: flushes, size-tiered merges, trimming and removal.
//!
//! A run is appended to the file, where it supersedes any runs that it was merged from. A run that
//! starts at the beginning of the segment replaces the file, which reclaims their space.
//!
//! A table is flushed as a run at 131,072 entries or 16 MiB of log, under memory pressure, when its
//! segment is sealed, and at a clean shutdown. A sealed segment's runs are merged into one.

use super::SUFFIX;
use super::entry::{Boundary, IndexedBatches, PASS_BYTES};
use super::run::{IndexError, Run, RunReader, RunWriter};
use super::segment_index::SegmentIndex;
use super::state::{Contents, StoredRuns};
use crate::error::LogError;
use crate::files::{LogFile, remove_if_exists};
use crate::partition_dir::PartitionDir;
use crate::segment::{file_name, parse_name};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A run is merged with all later ones when they have this multiple of its size.
const MERGE_RATIO: u64 = 3;
/// A merge that does not fit would otherwise fill the disk again and again.
const MERGE_BACKOFF_MS: i64 = 600_000;

/// Decides and runs the background work on one segment.
#[derive(Clone, Copy)]
pub(crate) struct Maintenance<'a> {
    pub index: SegmentIndex<'a>,
    pub is_sealed: bool,
    pub high_watermark: i64,
    /// The last flush of a clean shutdown, when the directory rejects other writes.
    pub is_closing: bool,
}

enum Task {
    CatchUp,
    Flush,
    /// Merges the runs from this one on.
    Merge(usize),
}

/// A run to write.
struct NewRun<'a> {
    covered: Range<Boundary>,
    entries: u32,
    hashes_max: u32,
    push_entries: &'a dyn Fn(&mut RunWriter<'_>) -> Result<(), IndexError>,
}

impl Maintenance<'_> {
    pub(crate) fn is_due(self) -> bool {
        // A search may hold the lock while it loads the index.
        let Some(contents) = self.index.segment.keys.contents.try_lock() else { return true };
        contents.as_ref().map_or(!self.is_closing, |contents| self.next_task(contents).is_some())
    }

    /// Runs one task. Returns whether it was a flush or merge, which another task may follow.
    pub(crate) fn step(self) -> Result<bool, LogError> {
        let index = self.index;
        let _maintenance = index.segment.keys.maintenance.lock();
        let contents = index.contents()?;
        let (task, stored) = (self.next_task(&contents), contents.stored.clone());
        drop(contents);
        let result = match task {
            None => return Ok(false),
            Some(Task::CatchUp) if index.catch_up(u64::MAX)?.is_some() => {
                return Ok(index.contents()?.table.should_flush());
            }
            Some(Task::CatchUp | Task::Flush) => self.flush(&stored),
            Some(Task::Merge(first)) => self.merge(&stored, first),
        };
        match result {
            Ok(()) => Ok(true),
            Err(IndexError::Damaged(position)) => index.discard(&stored, position).map(|()| true),
            Err(IndexError::Log(error)) => Err(error),
        }
    }

    fn next_task(self, contents: &Contents) -> Option<Task> {
        let unflushed = self.index.indexable_bytes(contents, contents.stored.end());
        let unindexed = self.index.indexable_bytes(contents, contents.table.batches().end);
        // As in the offset index, a short tail is cheaper to scan than to index.
        let interval = self.index.folder.config().index_interval_bytes;
        if self.is_closing {
            (unflushed.saturating_sub(unindexed) > interval).then_some(Task::Flush)
        } else if self.is_sealed && unflushed > 0 {
            Some(Task::Flush)
        } else if let Some(first) = self.first_run_to_merge(contents) {
            Some(Task::Merge(first))
        } else if unflushed >= PASS_BYTES || contents.table.should_flush() {
            Some(Task::Flush)
        } else {
            (unindexed > interval).then_some(Task::CatchUp)
        }
    }

    fn first_run_to_merge(self, contents: &Contents) -> Option<usize> {
        let (stored, runs) = (&contents.stored, &contents.stored.runs);
        let clock = &self.index.folder.store.clock;
        if runs.len() < 2 || clock.mono_ms() < contents.merge_backoff_until_ms {
            return None;
        }
        let bytes_from = |first: usize| runs[first..].iter().map(Run::bytes).sum::<u64>();
        // Truncating a record of the file's only run would cost the whole index.
        let end = self.index.segment.base + i64::from(stored.end().offset);
        let may_replace_file = end <= self.high_watermark;
        if may_replace_file && (self.is_sealed || stored.file_end() > 2 * bytes_from(0)) {
            return Some(0);
        }
        (usize::from(!may_replace_file)..runs.len())
            .find(|&first| runs[first].bytes() * MERGE_RATIO <= bytes_from(first + 1))
    }

    /// Writes the table and one pass over the tail as a run.
    fn flush(self, stored: &StoredRuns) -> Result<(), IndexError> {
        self.check_space()?;
        let mut batches = self.index.contents()?.table.batches().clone();
        if !self.is_closing {
            self.index.read_more(&mut batches, stored.seed)?;
        }
        let IndexedBatches { start, end, mut entries, .. } = batches;
        if start == end {
            return Ok(());
        }
        entries.sort_unstable();
        let run = NewRun {
            covered: start..end,
            entries: entries.len() as u32,
            hashes_max: entries.chunk_by(|a, b| a.hash == b.hash).count() as u32,
            push_entries: &|writer| entries.iter().try_for_each(|entry| writer.push(*entry)),
        };
        // A search may have discarded runs since `stored` was taken.
        self.store(&stored.before(start.position), run)
    }

    fn merge(self, stored: &StoredRuns, first: usize) -> Result<(), IndexError> {
        self.check_space()?;
        let inputs = &stored.runs[first..];
        let run = NewRun {
            covered: inputs[0].start..stored.end(),
            entries: inputs.iter().map(|run| run.entries).sum(),
            hashes_max: inputs.iter().map(|run| run.hashes).sum(),
            push_entries: &|writer| merge_entries(inputs, &stored.file, writer),
        };
        let result = self.store(stored, run);
        if matches!(&result, Err(IndexError::Log(error)) if error.is_full()) {
            let now_ms = self.index.folder.store.clock.mono_ms();
            self.index.contents()?.merge_backoff_until_ms = now_ms + MERGE_BACKOFF_MS;
        }
        result
    }

    /// Keeps the index out of the space that a full disk's reserve has released.
    fn check_space(self) -> Result<(), LogError> {
        if self.index.folder.store.space.is_full() {
            let full = io::ErrorKind::StorageFull.into();
            return Err(LogError::io("writing", &self.index.path(), full));
        }
        Ok(())
    }

    /// Writes a run and publishes it to searches.
    fn store(self, stored: &StoredRuns, new: NewRun<'_>) -> Result<(), IndexError> {
        let mut next = stored.before(new.covered.start.position);
        if next.runs.is_empty() {
            next.runs.push(self.replace_file(stored.seed, new)?);
            next.file = LogFile::existing(&self.index.folder.store.pool, self.index.path());
        } else {
            next.runs.push(self.append_to_file(stored, new)?);
        }
        let mut contents = self.index.contents()?;
        if contents.table.batches().start != next.end() {
            contents.table = self.index.table_at(next.end());
        }
        contents.stored = Arc::new(next);
        Ok(())
    }

    fn append_to_file(self, stored: &StoredRuns, new: NewRun<'_>) -> Result<Run, IndexError> {
        stored.file.get().map_err(|e| stored.runs[0].io_error(&stored.file, e))?;
        if stored.file.is_read_only() {
            return Err(IndexError::Damaged(0));
        }
        self.change_file(&|| stored.trim_file())?;
        self.write_run(&stored.file, stored.file_end(), stored.seed, new).inspect_err(|_| {
            // This only frees space: an incomplete run has no header.
            let _ = self.change_file(&|| stored.trim_file());
        })
    }

    fn replace_file(self, seed: u64, new: NewRun<'_>) -> Result<Run, IndexError> {
        let (store, path) = (&self.index.folder.store, self.index.path());
        let file = LogFile::existing(&store.pool, path.with_extension(format!("{SUFFIX}.tmp")));
        self.change_file(&|| LogFile::create(&store.pool, file.path().to_owned()).map(drop))?;
        let replaced = self.write_run(&file, 0, seed, new).and_then(|run| {
            self.change_file(&|| store.disk.rename(file.path(), &path))?;
            Ok(run)
        });
        // If this fails too, the next start removes the file.
        replaced.inspect_err(|_| drop(store.disk.remove_file(file.path())))
    }

    fn write_run(
        self,
        file: &Arc<LogFile>,
        position: u64,
        seed: u64,
        new: NewRun<'_>,
    ) -> Result<Run, IndexError> {
        let write = |bytes: &[u8], at| self.change_file(&|| file.get()?.write_all_at(bytes, at));
        let run = Run::new(position, seed, new.covered, new.entries, new.hashes_max);
        let mut writer = RunWriter::new(run, &write);
        (new.push_entries)(&mut writer)?;
        Ok(writer.finish()?)
    }

    /// Runs a change unless the segment is retired, when its path may belong to another one.
    fn change_file(self, change: &dyn Fn() -> io::Result<()>) -> Result<(), LogError> {
        let SegmentIndex { folder, segment } = self.index;
        let _file_change = segment.keys.file_change.lock();
        if segment.log.is_retired() {
            return Err(LogError::Gone);
        }
        if !self.is_closing {
            folder.writable()?;
        }
        change().map_err(|e| LogError::io("writing", &self.index.path(), e))
    }

    /// Deletes the index of a topic that no longer wants one.
    pub(crate) fn remove(self) -> Result<(), LogError> {
        let SegmentIndex { folder, segment } = self.index;
        let _maintenance = segment.keys.maintenance.lock();
        let (disk, path) = (&folder.store.disk, self.index.path());
        self.change_file(&|| if disk.exists(&path) { disk.remove_file(&path) } else { Ok(()) })?;
        *segment.keys.contents.lock() = None;
        Ok(())
    }
}

fn merge_entries(
    inputs: &[Run],
    file: &Arc<LogFile>,
    writer: &mut RunWriter<'_>,
) -> Result<(), IndexError> {
    let mut readers: Vec<_> = inputs.iter().map(|run| RunReader::new(run, file)).collect();
    let mut heads = BinaryHeap::new();
    for (input, reader) in readers.iter_mut().enumerate() {
        heads.extend(reader.sequential_entry(0)?.map(|entry| Reverse((entry, input, 0))));
    }
    while let Some(mut head) = heads.peek_mut() {
        let Reverse((entry, input, index)) = *head;
        writer.push(entry)?;
        if let Some(next) = readers[input].sequential_entry(index + 1)? {
            *head = Reverse((next, input, index + 1));
        } else {
            PeekMut::pop(head);
        }
    }
    Ok(())
}

/// Durably removes the runs of batches that the segment has lost, before it takes appends again.
/// Otherwise a retried batch could return to its old position after different ones, and make a
/// stale run look valid.
pub(crate) fn trim(index: SegmentIndex<'_>) -> Result<(), LogError> {
    let (folder, disk) = (index.folder, &*index.folder.store.disk);
    if folder.has_key_index.load(Ordering::Relaxed)
        && disk.exists(&index.path())
        && index.read_runs()?.trim_file().is_err()
    {
        remove_if_exists(disk, &index.path())?;
        sync_folder(folder)?;
    }
    Ok(())
}

/// Notes whether a partition that is being loaded has index files, and durably removes those whose
/// segment is gone. Kafka and earlier releases leave them behind.
pub(crate) fn remove_orphans(
    folder: &PartitionDir,
    listing: &[String],
    segment_bases: &[i64],
) -> Result<(), LogError> {
    let mut removed = false;
    for base in listing.iter().filter_map(|name| parse_name(name, SUFFIX)) {
        folder.has_key_index.store(true, Ordering::Relaxed);
        if segment_bases.binary_search(&base).is_err() {
            remove_if_exists(&*folder.store.disk, &folder.path().join(file_name(base, SUFFIX)))?;
            removed = true;
        }
    }
    if removed { sync_folder(folder) } else { Ok(()) }
}

fn sync_folder(folder: &PartitionDir) -> Result<(), LogError> {
    folder.store.disk.sync_dir(folder.path()).map_err(|e| LogError::io("syncing", folder.path(), e))
}
