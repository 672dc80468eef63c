//! A segment's sparse indexes (Kafka's `OffsetIndex` and `TimeIndex`). `.index` entries have a
//! 4-byte relative offset and a 4-byte position; `.timeindex` entries have an 8-byte timestamp and
//! a 4-byte relative offset. Both columns are big-endian and increasing, and there is no padding.
//!
//! The offset index has an entry for about every `index.interval.bytes` of log: a batch's last
//! offset, minus the segment's first, and that batch's position. The time index gets an entry with
//! it, and one more when the segment is sealed: the largest timestamp so far in milliseconds, and
//! the last offset of the first batch that has it.
//!
//! Indexes are derived data. Callers check an entry against its batch, and rebuild the index on a
//! mismatch. A truncated index only makes lookups slower, so entries are buffered, written a few
//! hundred at a time with one pwrite, and never synced.

use crate::error::LogError;
use crate::files::{FilePool, LogFile, is_permanent_open_error, replace};
use crate::map::IndexMmap;
use parking_lot::Mutex;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use wellhead_base::env::{Disk, OpenMode};

/// The number of entries buffered before a write.
const PENDING_MAX: usize = 256;
/// A lookup reads single entries until this many are left, then those at once.
const BLOCK_ENTRIES: u32 = 128;

/// Entries of a whole index that are read at a time.
const PREFIX_ENTRIES: u32 = 16 * 1024;

/// The type of an index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IndexKind {
    /// Offset to position.
    Offset,
    /// Timestamp to offset.
    Time,
}

/// (offset, position) or (timestamp, offset); offsets are absolute here.
pub(crate) type IndexEntry = (i64, i64);

impl IndexKind {
    pub(crate) fn width(self) -> usize {
        match self {
            Self::Offset => 8,
            Self::Time => 12,
        }
    }
    fn decode(self, base: i64, b: &[u8]) -> IndexEntry {
        let u32_at =
            |at: usize| i64::from(u32::from_be_bytes(b[at..at + 4].try_into().expect("4 bytes")));
        match self {
            Self::Offset => (base.wrapping_add(u32_at(0)), u32_at(4)),
            Self::Time => (
                i64::from_be_bytes(b[..8].try_into().expect("8 bytes")),
                base.wrapping_add(u32_at(8)),
            ),
        }
    }
    fn encode(self, base: i64, e: IndexEntry, out: &mut Vec<u8>) {
        match self {
            Self::Offset => {
                out.extend_from_slice(&((e.0 - base) as u32).to_be_bytes());
                out.extend_from_slice(&(e.1 as u32).to_be_bytes());
            }
            Self::Time => {
                out.extend_from_slice(&e.0.to_be_bytes());
                out.extend_from_slice(&((e.1 - base) as u32).to_be_bytes());
            }
        }
    }
}

#[derive(Debug, Default)]
struct Inner {
    /// Entries in the file.
    written: u32,
    pending: Vec<IndexEntry>,
    last: Option<IndexEntry>,
    /// The file's length and last entry have been read.
    opened: bool,
    /// The file is missing or invalid, and must be rebuilt before use.
    damaged: bool,
    map: Option<IndexMmap>,
}

/// One index of one segment.
#[derive(Debug)]
pub(crate) struct Index {
    kind: IndexKind,
    base: i64,
    file: Arc<LogFile>,
    inner: Mutex<Inner>,
}

impl Index {
    /// The index of a new segment: empty, its file made when the first entries are written.
    pub(crate) fn fresh(kind: IndexKind, base: i64, pool: &Arc<FilePool>, path: PathBuf) -> Self {
        Self {
            kind,
            base,
            file: LogFile::existing(pool, path),
            inner: Mutex::new(Inner { opened: true, ..Inner::default() }),
        }
    }
    /// The index of an existing segment, opened on first use.
    pub(crate) fn existing(
        kind: IndexKind,
        base: i64,
        pool: &Arc<FilePool>,
        path: PathBuf,
    ) -> Self {
        Self { kind, base, file: LogFile::existing(pool, path), inner: Mutex::default() }
    }
    pub(crate) fn file(&self) -> &Arc<LogFile> {
        &self.file
    }

    /// Opens the file if necessary, and returns whether it must be rebuilt.
    pub(crate) fn needs_rebuild(&self) -> Result<bool, LogError> {
        let mut inner = self.inner.lock();
        self.ensure_open(&mut inner)?;
        Ok(inner.damaged)
    }

    fn ensure_open(&self, inner: &mut Inner) -> Result<(), LogError> {
        if inner.opened {
            return Ok(());
        }
        let width = self.kind.width() as u64;
        let found = match self.file.get() {
            Ok(f) => {
                let len = f.len().map_err(|e| self.io("measuring", e))?;
                if len % width != 0 || len / width > u64::from(u32::MAX) {
                    None
                } else if len == 0 {
                    Some((0, None))
                } else {
                    let mut b = [0; 12];
                    let b = &mut b[..width as usize];
                    f.read_exact_at(b, len - width).map_err(|e| self.io("reading", e))?;
                    Some(((len / width) as u32, Some(self.kind.decode(self.base, b))))
                }
            }
            Err(e) if e.kind() == io::ErrorKind::NotFound => None,
            // The path is another user's file, a link, a FIFO or a directory.
            Err(e) if is_permanent_open_error(&e) => {
                tracing::warn!(
                    "{} cannot be opened ({e}); rebuilding it",
                    self.file.path().display()
                );
                None
            }
            Err(e) => return Err(self.io("opening", e)),
        };
        inner.opened = true;
        match found {
            Some((written, last)) => (inner.written, inner.last) = (written, last),
            None => inner.damaged = true,
        }
        Ok(())
    }

    /// Takes note that an entry contradicted the log.
    pub(crate) fn mark_damaged(&self) {
        self.inner.lock().damaged = true;
    }

    /// Replaces the whole index by `entries`, as a new file.
    pub(crate) fn rebuild(&self, disk: &dyn Disk, entries: &[IndexEntry]) -> Result<(), LogError> {
        let mut bytes = Vec::with_capacity(entries.len() * self.kind.width());
        for &e in entries {
            self.kind.encode(self.base, e, &mut bytes);
        }
        let mut inner = self.inner.lock();
        replace(disk, self.file.path(), &bytes, false)?;
        // A handle of the file that was replaced must not be used again.
        self.file.drop_handle();
        *inner = Inner {
            written: entries.len() as u32,
            last: entries.last().copied(),
            opened: true,
            damaged: false,
            pending: Vec::new(),
            map: None,
        };
        Ok(())
    }

    /// The fallback when [`Self::rebuild`] cannot write. The file is rebuilt at the next restart.
    pub(crate) fn rebuild_in_memory(&self, entries: Vec<IndexEntry>) {
        let mut inner = self.inner.lock();
        *inner = Inner {
            written: 0,
            last: entries.last().copied(),
            opened: true,
            damaged: false,
            pending: entries,
            map: None,
        };
    }

    /// Entries, in the file and not yet written.
    pub(crate) fn len(&self) -> Result<usize, LogError> {
        let mut inner = self.inner.lock();
        self.ensure_open(&mut inner)?;
        Ok(inner.written as usize + inner.pending.len())
    }
    pub(crate) fn last(&self) -> Result<Option<IndexEntry>, LogError> {
        let mut inner = self.inner.lock();
        self.ensure_open(&mut inner)?;
        Ok(inner.last)
    }

    /// Adds an entry if both columns rise (the time index skips what brings nothing new).
    pub(crate) fn append(&self, disk: &dyn Disk, e: IndexEntry) {
        let mut inner = self.inner.lock();
        if inner.last.is_some_and(|l| e.0 <= l.0 || e.1 <= l.1) {
            return;
        }
        inner.last = Some(e);
        inner.pending.push(e);
        if inner.pending.len() >= PENDING_MAX
            && let Err(err) = self.write_pending(disk, &mut inner)
        {
            // The entries stay buffered for the next attempt.
            tracing::warn!("{err}");
        }
    }

    fn write_pending(&self, disk: &dyn Disk, inner: &mut Inner) -> Result<(), LogError> {
        let at = inner.written as u64 * self.kind.width() as u64;
        let mut bytes = Vec::with_capacity(inner.pending.len() * self.kind.width());
        for &e in &inner.pending {
            self.kind.encode(self.base, e, &mut bytes);
        }
        let file = match self.file.get() {
            Ok(f) => f,
            Err(e) if e.kind() == io::ErrorKind::NotFound && !self.file.is_retired() => {
                disk.open(self.file.path(), OpenMode::Create).map_err(|e| self.io("making", e))?
            }
            Err(e) => return Err(self.io("opening", e)),
        };
        if self.file.is_read_only() {
            // Replace the read-only file with a writable copy.
            let mut all = vec![0; at as usize];
            file.read_exact_at(&mut all, 0).map_err(|e| self.io("reading", e))?;
            all.extend_from_slice(&bytes);
            replace(disk, self.file.path(), &all, false)?;
            self.file.drop_handle();
            inner.written += inner.pending.len() as u32;
            (inner.pending, inner.map) = (Vec::new(), None);
            return Ok(());
        }
        if at == 0 {
            // Discard stale entries of an earlier segment with this name.
            file.set_len(0).map_err(|e| self.io("emptying", e))?;
        }
        file.write_all_at(&bytes, at).map_err(|e| self.io("writing", e))?;
        inner.written += inner.pending.len() as u32;
        inner.pending = Vec::new();
        // A map would not cover the new entries.
        inner.map = None;
        Ok(())
    }

    /// Writes the buffered entries.
    pub(crate) fn write_out(&self, disk: &dyn Disk) -> Result<(), LogError> {
        let mut inner = self.inner.lock();
        self.ensure_open(&mut inner)?;
        if inner.damaged || (inner.pending.is_empty() && inner.written > 0) {
            return Ok(());
        }
        self.write_pending(disk, &mut inner)
    }

    /// Maps the file for lookups, if it is sealed and real.
    pub(crate) fn map_sealed(&self) {
        let mut inner = self.inner.lock();
        if inner.map.is_some() || inner.written == 0 || !inner.pending.is_empty() || inner.damaged {
            return;
        }
        let Ok(handle) = self.file.get() else { return };
        if let Some(f) = handle.as_file()
            && let Ok(map) = IndexMmap::of_sealed(f)
            && map.bytes().len() == inner.written as usize * self.kind.width()
        {
            inner.map = Some(map);
        }
    }

    /// The last entry whose first column is not above `key`.
    pub(crate) fn floor_key(&self, key: i64) -> Result<Option<IndexEntry>, LogError> {
        self.floor(|e| e.0 <= key)
    }
    /// The last entry whose second column is not above `value`.
    pub(crate) fn floor_value(&self, value: i64) -> Result<Option<IndexEntry>, LogError> {
        self.floor(|e| e.1 <= value)
    }

    /// All entries from the first on that rise and for which `keep` holds. Reads the file as far as
    /// they go: its length says nothing about how many there are, as Kafka preallocates indexes and
    /// a damaged one may be of any size.
    pub(crate) fn prefix(
        &self,
        keep: impl Fn(&IndexEntry) -> bool,
    ) -> Result<Vec<IndexEntry>, LogError> {
        let mut inner = self.inner.lock();
        self.ensure_open(&mut inner)?;
        let mut all: Vec<IndexEntry> = Vec::new();
        let mut take = |e: IndexEntry| {
            let good = keep(&e) && all.last().is_none_or(|l| l.0 < e.0 && l.1 < e.1);
            if good {
                all.push(e);
            }
            good
        };
        if inner.written > 0 {
            let width = self.kind.width();
            let file = self.file.get().map_err(|e| self.io("opening", e))?;
            let mut bytes = Vec::new();
            for first in (0..inner.written).step_by(PREFIX_ENTRIES as usize) {
                bytes.resize((inner.written - first).min(PREFIX_ENTRIES) as usize * width, 0);
                file.read_exact_at(&mut bytes, first as u64 * width as u64)
                    .map_err(|e| self.io("reading", e))?;
                if !bytes.chunks_exact(width).all(|b| take(self.kind.decode(self.base, b))) {
                    return Ok(all);
                }
            }
        }
        let _ = inner.pending.iter().all(|e| take(*e));
        Ok(all)
    }

    /// The last entry for which `below` holds; it must hold for a prefix of the entries.
    fn floor(&self, below: impl Fn(&IndexEntry) -> bool) -> Result<Option<IndexEntry>, LogError> {
        let mut inner = self.inner.lock();
        self.ensure_open(&mut inner)?;
        if inner.last.is_some_and(|l| below(&l)) {
            return Ok(inner.last);
        }
        let n = inner.pending.partition_point(&below);
        if n > 0 {
            return Ok(Some(inner.pending[n - 1]));
        }
        if inner.written == 0 {
            return Ok(None);
        }

        let width = self.kind.width();
        if let Some(map) = &inner.map {
            let bytes = map.bytes();
            let entry = |i: usize| self.kind.decode(self.base, &bytes[i * width..]);
            let (mut lo, mut hi) = (0, inner.written as usize);
            while lo < hi {
                let mid = lo.midpoint(hi);
                if below(&entry(mid)) { lo = mid + 1 } else { hi = mid }
            }
            return Ok(lo.checked_sub(1).map(entry));
        }

        let file = self.file.get().map_err(|e| self.io("opening", e))?;
        // Below `lo` the predicate holds, from `hi` on it does not.
        let (mut lo, mut hi) = (0u32, inner.written);
        let mut best = None;
        let mut one = [0u8; 12];
        while hi - lo > BLOCK_ENTRIES {
            let mid = lo.midpoint(hi);
            let b = &mut one[..width];
            file.read_exact_at(b, mid as u64 * width as u64).map_err(|e| self.io("reading", e))?;
            let e = self.kind.decode(self.base, b);
            if below(&e) {
                lo = mid + 1;
                best = Some(e);
            } else {
                hi = mid;
            }
        }

        let mut block = vec![0; (hi - lo) as usize * width];
        file.read_exact_at(&mut block, lo as u64 * width as u64)
            .map_err(|e| self.io("reading", e))?;
        for b in block.chunks_exact(width) {
            let e = self.kind.decode(self.base, b);
            if !below(&e) {
                break;
            }
            best = Some(e);
        }
        Ok(best)
    }

    fn io(&self, what: &str, e: io::Error) -> LogError {
        LogError::io(what, self.file.path(), e)
    }
}
