//! A log file and its indexes, named by the base offset (Kafka's `LogSegment`).
//!
//! The first `size` bytes are complete batches in offset order; later bytes are ignored. An index
//! entry is checked against its batch before use.

use crate::batch::{BatchHeader, HeaderScan, ScanError};
use crate::error::LogError;
use crate::files::{FilePool, LogFile, remove_if_exists};
use crate::index::{Index, IndexEntry, IndexKind};
use crate::key_index::{self, KeyIndex};
use crate::txn_index::TxnIndex;
use crate::verified::VerifiedRanges;
use parking_lot::Mutex;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::{Disk, DiskFile};
use wellhead_record::BatchError;

/// The suffixes of the files that are derived from a segment's `.log`.
pub(crate) const INDEX_SUFFIXES: [&str; 4] = ["index", "timeindex", "txnindex", key_index::SUFFIX];

/// A name such as `00000000000000000042.log`.
pub(crate) fn file_name(base: i64, suffix: &str) -> String {
    format!("{base:020}.{suffix}")
}
/// The base offset in such a name, if its suffix is this one.
pub(crate) fn parse_name(name: &str, suffix: &str) -> Option<i64> {
    let digits = name.strip_suffix(suffix)?.strip_suffix('.')?;
    (digits.len() == 20 && digits.bytes().all(|b| b.is_ascii_digit()))
        .then(|| digits.parse().ok())?
}

/// A segment's first and largest timestamps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SegmentTimestamps {
    /// The largest timestamp and the last offset of the first batch that has it; -1 where there is
    /// none.
    pub max: (i64, i64),
    /// The max timestamp of the first batch; -1 where there is none.
    pub first: i64,
}
impl SegmentTimestamps {
    pub(crate) const NONE: Self = Self { max: (-1, -1), first: -1 };
    pub(crate) fn add_batch(&mut self, h: &BatchHeader) {
        if self.first < 0 {
            self.first = h.max_timestamp;
        }
        if h.max_timestamp > self.max.0 {
            self.max = (h.max_timestamp, h.last_offset());
        }
    }
}

/// The entries that a segment's batches give, collected during a scan.
#[derive(Debug)]
pub(crate) struct IndexEntries {
    interval: u64,
    since: u64,
    pub offsets: Vec<IndexEntry>,
    pub times: Vec<IndexEntry>,
    pub seen: SegmentTimestamps,
}
impl IndexEntries {
    pub(crate) fn new(interval: u64) -> Self {
        Self {
            interval,
            since: 0,
            offsets: Vec::new(),
            times: Vec::new(),
            seen: SegmentTimestamps::NONE,
        }
    }
    /// Resumes from existing entries.
    pub(crate) fn keep(&mut self, offsets: Vec<IndexEntry>, times: Vec<IndexEntry>) {
        if let Some(&max) = times.last() {
            self.seen.max = max;
        }
        (self.offsets, self.times) = (offsets, times);
    }
    pub(crate) fn add_batch(&mut self, pos: u64, h: &BatchHeader) {
        self.seen.add_batch(h);
        if self.since > self.interval {
            self.offsets.push((h.last_offset(), pos as i64));
            self.add_time_entry();
            self.since = 0;
        }
        self.since += h.len;
    }
    fn add_time_entry(&mut self) {
        let max = self.seen.max;
        if max.0 >= 0 && self.times.last().is_none_or(|l| max.0 > l.0 && max.1 > l.1) {
            self.times.push(max);
        }
    }
    /// A sealed segment's time index ends with its largest timestamp.
    pub(crate) fn seal(&mut self) {
        self.add_time_entry();
    }
    pub(crate) fn bytes_since_entry(&self) -> u64 {
        self.since
    }
}

static NEXT_ID: AtomicU64 = AtomicU64::new(1);

#[derive(Debug)]
pub(crate) struct Segment {
    /// Unique per object, so it changes when compaction or truncation replaces a file.
    pub id: u64,
    pub base: i64,
    pub log: Arc<LogFile>,
    pub index: Index,
    pub time: Index,
    /// Empty in an existing segment until the producer state is loaded.
    pub aborted: TxnIndex,
    pub keys: KeyIndex,
    size: AtomicU64,
    /// Bytes since the last index entry; of the active segment.
    pub since_index: AtomicU64,
    /// A sealed segment's cached end offset, or -1.
    ends_at: AtomicI64,
    /// None until first read from disk.
    times: Mutex<Option<SegmentTimestamps>>,
    /// Wall clock when it was made or found, in milliseconds.
    pub created_ms: i64,
    /// The time of the last write, which is the segment's age if its records have no timestamps.
    written_ms: AtomicI64,
    arrival_ms: AtomicI64,
    pub verified: VerifiedRanges,
}

fn modified_ms(file: &std::fs::File) -> Option<i64> {
    let since_epoch = file.metadata().ok()?.modified().ok()?.duration_since(std::time::UNIX_EPOCH);
    i64::try_from(since_epoch.ok()?.as_millis()).ok()
}

impl Segment {
    pub(crate) fn create(
        pool: &Arc<FilePool>,
        dir: &Path,
        base: i64,
        now_ms: i64,
    ) -> io::Result<Self> {
        let log = LogFile::create(pool, dir.join(file_name(base, "log")))?;
        Ok(Self {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            base,
            log,
            index: Index::fresh(IndexKind::Offset, base, pool, dir.join(file_name(base, "index"))),
            time: Index::fresh(IndexKind::Time, base, pool, dir.join(file_name(base, "timeindex"))),
            aborted: TxnIndex::new(dir.join(file_name(base, "txnindex"))),
            keys: KeyIndex::default(),
            size: 0.into(),
            since_index: 0.into(),
            ends_at: (-1).into(),
            times: Mutex::new(Some(SegmentTimestamps::NONE)),
            created_ms: now_ms,
            written_ms: now_ms.into(),
            arrival_ms: now_ms.into(),
            verified: VerifiedRanges::new(0),
        })
    }

    pub(crate) fn existing(
        pool: &Arc<FilePool>,
        dir: &Path,
        base: i64,
        now_ms: i64,
    ) -> Result<Self, LogError> {
        let log = LogFile::existing(pool, dir.join(file_name(base, "log")));
        let modified_ms = log.open()?.as_file().and_then(modified_ms);
        let size = log.open()?.len().map_err(|e| LogError::io("measuring", log.path(), e))?;
        if size > i64::from(i32::MAX) as u64 {
            return Err(LogError::corrupt(
                log.path(),
                format!("its size of {size} bytes exceeds the segment limit of 2 GiB"),
            ));
        }

        Ok(Self {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            base,
            log,
            index: Index::existing(
                IndexKind::Offset,
                base,
                pool,
                dir.join(file_name(base, "index")),
            ),
            time: Index::existing(
                IndexKind::Time,
                base,
                pool,
                dir.join(file_name(base, "timeindex")),
            ),
            aborted: TxnIndex::new(dir.join(file_name(base, "txnindex"))),
            keys: KeyIndex::default(),
            size: size.into(),
            since_index: 0.into(),
            ends_at: (-1).into(),
            times: Mutex::new(None),
            created_ms: now_ms,
            written_ms: now_ms.into(),
            arrival_ms: modified_ms.map_or(now_ms, |ms| ms.min(now_ms)).into(),
            verified: VerifiedRanges::new(size),
        })
    }

    pub(crate) fn written_ms(&self) -> i64 {
        self.written_ms.load(Ordering::Relaxed)
    }
    /// Like [`Self::written_ms`], but a restart does not reset it: the file keeps that time.
    pub(crate) fn arrival_ms(&self) -> i64 {
        self.arrival_ms.load(Ordering::Relaxed)
    }
    pub(crate) fn set_written(&self, now_ms: i64) {
        self.written_ms.store(now_ms, Ordering::Relaxed);
        self.arrival_ms.store(now_ms, Ordering::Relaxed);
    }

    /// Bytes of whole batches.
    pub(crate) fn size(&self) -> u64 {
        self.size.load(Ordering::Acquire)
    }
    pub(crate) fn set_size(&self, size: u64) {
        if self.size.swap(size, Ordering::Release) > size {
            self.verified.truncate(size);
        }
    }
    pub(crate) fn paths(&self) -> Vec<PathBuf> {
        let log = self.log.path();
        ["log"].iter().chain(&INDEX_SUFFIXES).map(|s| log.with_extension(s)).collect()
    }
    /// Removes the log file first, since the others are derived from it.
    pub(crate) fn remove_files(&self, disk: &dyn Disk) -> Result<(), LogError> {
        for path in self.paths() {
            remove_if_exists(disk, &path)?;
        }
        Ok(())
    }
    /// Removes the offset and time indexes of a retired segment, and closes its files, since an
    /// open file keeps its space.
    pub(crate) fn release_space(&self, disk: &dyn Disk) -> Result<(), LogError> {
        self.log.close();
        for file in [self.index.file(), self.time.file()] {
            file.close();
            remove_if_exists(disk, file.path())?;
        }
        Ok(())
    }
    /// Nothing of it is opened by its path any more.
    pub(crate) fn retire(&self) {
        self.log.retire();
        self.index.file().retire();
        self.time.file().retire();
        self.keys.wait_for_write();
    }

    /// Indexes a batch that was appended at `pos`.
    pub(crate) fn add_batch(&self, disk: &dyn Disk, interval: u64, pos: u64, h: &BatchHeader) {
        let max = {
            let mut times = self.times.lock();
            let times = times.get_or_insert(SegmentTimestamps::NONE);
            times.add_batch(h);
            times.max
        };
        let since = self.since_index.load(Ordering::Relaxed);
        if since > interval {
            self.index.append(disk, (h.last_offset(), pos as i64));
            if max.0 >= 0 {
                self.time.append(disk, max);
            }
            self.since_index.store(h.len, Ordering::Relaxed);
        } else {
            self.since_index.store(since + h.len, Ordering::Relaxed);
        }
    }

    /// Replaces the indexes with the result of a full scan.
    pub(crate) fn install_indexes(&self, disk: &dyn Disk, entries: IndexEntries) {
        self.since_index.store(entries.bytes_since_entry(), Ordering::Relaxed);
        *self.times.lock() = Some(entries.seen);
        for (index, list) in [(&self.index, entries.offsets), (&self.time, entries.times)] {
            if let Err(e) = index.rebuild(disk, &list) {
                tracing::warn!("{e}");
                index.rebuild_in_memory(list);
            }
        }
    }

    /// Writes the indexes out; a sealed segment's time index ends with its largest timestamp.
    pub(crate) fn write_indexes(&self, disk: &dyn Disk, seal: bool) -> Result<(), LogError> {
        if seal
            && let Some(times) = *self.times.lock()
            && times.max.0 >= 0
        {
            self.time.append(disk, times.max);
        }
        self.index.write_out(disk)?;
        self.time.write_out(disk)
    }

    /// Makes the indexes usable: rebuilds them by reading all headers when one is missing or
    /// damaged.
    pub(crate) fn ready_indexes(
        &self,
        disk: &dyn Disk,
        interval: u64,
        sealed: bool,
    ) -> Result<(), LogError> {
        if self.index.needs_rebuild()? || self.time.needs_rebuild()? {
            self.rebuild_indexes(disk, interval, sealed)?;
        }
        Ok(())
    }

    pub(crate) fn rebuild_indexes(
        &self,
        disk: &dyn Disk,
        interval: u64,
        sealed: bool,
    ) -> Result<(), LogError> {
        let file = self.log.open()?;
        let mut entries = IndexEntries::new(interval);
        let mut scan = HeaderScan::new(&*file, 0, self.size(), self.base);
        while let Some((pos, h)) = scan.next().map_err(|e| self.scan_error(e))? {
            entries.add_batch(pos, &h);
        }
        if sealed {
            entries.seal();
        }
        tracing::info!("rebuilt the indexes of {}", self.log.path().display());
        self.install_indexes(disk, entries);
        Ok(())
    }

    pub(crate) fn scan_error(&self, e: ScanError) -> LogError {
        match e {
            ScanError::Io(e) => LogError::io("reading", self.log.path(), e),
            ScanError::Corrupt(pos) => {
                LogError::corrupt(self.log.path(), format!("expected a batch at position {pos}"))
            }
        }
    }

    pub(crate) fn bad_batch(&self, pos: u64, e: BatchError) -> LogError {
        let what = format!("the batch at position {pos} cannot be read: {e}");
        LogError::corrupt(self.log.path(), what)
    }

    /// A position from which a scan finds the batch of `offset`, by an index entry that was
    /// checked; 0 where there is none.
    pub(crate) fn floor_position(
        &self,
        disk: &dyn Disk,
        file: &dyn DiskFile,
        offset: i64,
        interval: u64,
    ) -> Result<u64, LogError> {
        for _ in 0..2 {
            if self.index.needs_rebuild()? {
                self.rebuild_indexes(disk, interval, false)?;
            }
            match self.index.floor_key(offset)? {
                None => return Ok(0),
                Some(e) if self.entry_is_valid(file, e)? => return Ok(e.1 as u64),
                Some(_) => self.index.mark_damaged(),
            }
        }
        Ok(0)
    }

    pub(crate) fn entry_is_valid(
        &self,
        file: &dyn DiskFile,
        e: IndexEntry,
    ) -> Result<bool, LogError> {
        if e.1 < 0 || e.1 as u64 >= self.size() {
            return Ok(false);
        }
        if bugs::on(Bug::IndexTrusted) {
            return Ok(true);
        }
        let mut scan = HeaderScan::new(file, e.1 as u64, self.size(), self.base);
        match scan.next() {
            Ok(Some((_, h))) => Ok(h.last_offset() == e.0),
            Ok(None) | Err(ScanError::Corrupt(_)) => Ok(false),
            Err(stop) => Err(self.scan_error(stop)),
        }
    }

    /// The first batch below `end` that ends at or after `offset`: its position and header.
    pub(crate) fn locate(
        &self,
        disk: &dyn Disk,
        file: &dyn DiskFile,
        offset: i64,
        end: u64,
        interval: u64,
    ) -> Result<Option<(u64, BatchHeader)>, LogError> {
        let from = self.floor_position(disk, file, offset, interval)?;
        let mut scan = HeaderScan::new(file, from.min(end), end, self.base);
        while let Some((pos, h)) = scan.next().map_err(|e| self.scan_error(e))? {
            if h.last_offset() >= offset {
                return Ok(Some((pos, h)));
            }
        }
        Ok(None)
    }

    /// The last batch boundary in `start..=limit`, and the offset after it if a batch lies between.
    /// `start` is a boundary.
    pub(crate) fn boundary(
        &self,
        file: &dyn DiskFile,
        start: u64,
        limit: u64,
        end: u64,
    ) -> Result<(u64, Option<i64>), LogError> {
        let mut from = start;
        if !self.index.needs_rebuild()?
            && let Some(e) = self.index.floor_value(limit as i64)?
            && e.1 as u64 > start
            && self.entry_is_valid(file, e)?
        {
            from = e.1 as u64;
        }
        let mut scan = HeaderScan::new(file, from, end, self.base);
        let mut at = (from, None);
        while let Some((pos, h)) = scan.next().map_err(|e| self.scan_error(e))? {
            if pos + h.len > limit {
                // The batch before `from` is not known here; its end is `from`, and this batch
                // begins there at the earliest.
                return Ok(if at.1.is_none() && from > start {
                    (from, Some(h.base_offset))
                } else {
                    at
                });
            }
            at = (pos + h.len, Some(h.next_offset()));
        }
        Ok(at)
    }

    /// The offset after the last batch of a sealed segment, its base where it has none. Reads
    /// headers the first time.
    pub(crate) fn ends_at(&self) -> Result<i64, LogError> {
        let known = self.ends_at.load(Ordering::Relaxed);
        if known >= 0 {
            return Ok(known);
        }
        let file = self.log.open()?;
        let from = match self.index.last() {
            Ok(Some(e)) if self.entry_is_valid(&*file, e)? => e.1 as u64,
            _ => 0,
        };
        let mut end = self.base;
        let mut scan = HeaderScan::new(&*file, from, self.size(), self.base);
        while let Some((_, h)) = scan.next().map_err(|e| self.scan_error(e))? {
            end = h.next_offset();
        }
        self.ends_at.store(end, Ordering::Relaxed);
        Ok(end)
    }

    /// Returns the cached timestamps, or computes them from the last verified time index entry on.
    pub(crate) fn times(
        &self,
        disk: &dyn Disk,
        interval: u64,
        sealed: bool,
    ) -> Result<SegmentTimestamps, LogError> {
        if let Some(t) = *self.times.lock() {
            return Ok(t);
        }

        let file = self.log.open()?;
        self.ready_indexes(disk, interval, sealed)?;
        if let Some(t) = *self.times.lock() {
            return Ok(t);
        }

        let mut seen = SegmentTimestamps::NONE;
        let mut scan = HeaderScan::new(&*file, 0, self.size(), self.base);
        if let Some((_, h)) = scan.next().map_err(|e| self.scan_error(e))? {
            seen.add_batch(&h);
        }

        let mut from = 0;
        if let Some(max) = self.time.last()? {
            match self.locate(disk, &*file, max.1, self.size(), interval)? {
                Some((pos, h)) if h.max_timestamp == max.0 && h.last_offset() == max.1 => {
                    seen.max = max;
                    // It is the largest up to its batch. A segment that was sealed well has nothing
                    // newer behind it; after a power cut the end of the time index may be missing
                    // while the offset index is whole.
                    from = pos;
                }
                _ => {
                    self.rebuild_indexes(disk, interval, sealed)?;
                    return Ok(self.times.lock().unwrap_or(SegmentTimestamps::NONE));
                }
            }
        }

        let mut scan = HeaderScan::new(&*file, from, self.size(), self.base);
        while let Some((_, h)) = scan.next().map_err(|e| self.scan_error(e))? {
            seen.add_batch(&h);
        }
        *self.times.lock() = Some(seen);
        Ok(seen)
    }
    /// An offset from which a scan finds the first record that is not older than `timestamp`; the
    /// base where the index knows none.
    pub(crate) fn floor_time(
        &self,
        disk: &dyn Disk,
        file: &dyn DiskFile,
        timestamp: i64,
        interval: u64,
        sealed: bool,
    ) -> Result<i64, LogError> {
        for _ in 0..2 {
            self.ready_indexes(disk, interval, sealed)?;
            // Entries say "up to this offset nothing is newer than this": the one strictly below
            // the time asked for is safe.
            let Some(e) = self.time.floor_key(timestamp - 1)? else { return Ok(self.base) };
            match self.locate(disk, file, e.1, self.size(), interval)? {
                Some((_, h)) if h.max_timestamp == e.0 && h.last_offset() == e.1 => return Ok(e.1),
                _ => self.time.mark_damaged(),
            }
        }
        Ok(self.base)
    }
}
