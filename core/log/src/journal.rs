//! The commit journal: a write-ahead log that makes small writes to many partitions durable with
//! one sync. It is a ring of two files (docs/internals/format.md); [`crate::replay`] reads it.
//!
//! An entry holds bytes and their segment position, so replay is idempotent. Before retention,
//! compaction, truncation or deletion changes a segment, the partition is *invalidated*: its files
//! are synced, and a durable void entry cancels its earlier entries.
//!
//! Invariants:
//! - A group is written only after the previous one is synced, and starts on a new page, so a torn
//!   write damages no other group.
//! - A file is reused only after all its data is synced in the segments and its header durably
//!   marks its groups as obsolete.
//! - A failed sync takes the directory offline before the journal's lock is released. Nothing runs
//!   afterwards, because the unsynced data is no longer tracked.
//!
//! Lock order: a partition's state, the journal, then the locks in `sync`.
//!
//! Each commit syncs a few journaled partitions, so wrapping around does not stall. Their files
//! stay open until then to catch write-back errors, so the open-file limit bounds how many can
//! wait.

use crate::error::{LogError, is_full, is_resource_exhausted};
use crate::job::{SyncCost, SyncJob};
use crate::job_runner::run_jobs;
use crate::naming::JOURNAL_FILES;
use crate::store::Store;
use crate::sync::Syncer;
use std::collections::{HashMap, VecDeque};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use wellhead_base::TopicId;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::{DiskFile, OpenMode};
use wellhead_record::crc32c;

/// Groups begin at multiples of this: no sync ever writes into a page that an earlier one made
/// durable.
pub(crate) const PAGE: usize = 4096;
pub(crate) const FILE_MAGIC: &[u8; 8] = b"WHJRNL01";
pub(crate) const GROUP_MAGIC: u32 = 0x5748_4731;
/// Magic, sequence, key, CRC.
pub(crate) const FILE_HEADER: usize = 28;
/// Magic, CRC, key, sequence, length of the entries.
pub(crate) const GROUP_HEADER: usize = 32;
/// Kind, length of the name, topic id; for data also base offset, position and length.
pub(crate) const ENTRY_HEADER: usize = 2 + 16;
pub(crate) const DATA_HEADER: usize = ENTRY_HEADER + 8 + 8 + 4;
pub(crate) const DATA: u8 = 1;
pub(crate) const VOID: u8 = 2;
/// A group commit puts at most this much into the journal; the rest syncs its segments.
const GROUP_BYTES_MAX: u64 = 4 << 20;
/// A void entry with the longest name, and how many of them one group has: the smallest ring holds
/// them.
const VOID_BYTES_MAX: u64 = ENTRY_HEADER as u64 + 255;
const VOIDS_PER_GROUP: usize = 64;
const _: () =
    assert!(2 * (2 * PAGE + VOIDS_PER_GROUP * VOID_BYTES_MAX as usize) + 2 * PAGE <= 16 * PAGE);
/// The buffer that is kept between groups.
const BUFFER_KEPT: usize = 256 << 10;
/// Partitions synced per group commit while the older file waits to be reused.
const DRAIN_PER_GROUP: usize = 16;

/// A journaled partition is synced once it has this many unsynced bytes. Otherwise reusing a file
/// would stall all commits for the writeback of everything in it.
pub(crate) const UNSYNCED_BYTES_MAX: u64 = 1 << 20;

/// The commit thread is busy after this many groups without a pause. It then writes zeros ahead of
/// small groups, and journals even a single file: a sync that does not grow a file writes no
/// metadata, and takes less than half of the time on ext4.
pub(crate) const BUSY_AFTER_GROUPS: u32 = 64;
const PREALLOCATE_BYTES: usize = 128 << 10;

/// The commit thread counts as idle after this pause. A sync during a busy producer's shorter
/// pauses would delay its next group.
const IDLE_PAUSE_MS: i64 = 100;
/// The minimum age for an idle sync, so that hot partitions are not synced often.
const IDLE_AFTER_MS: i64 = 1_000;
/// From this many partitions on, one `syncfs` replaces the file syncs. On ext4, 1,000 new
/// partitions take at least 10 ms each, or 50 ms together.
pub(crate) const SYNC_ALL_FROM: usize = 32;

/// A sync of one file or directory, in microseconds. Measured on a two-core machine with a local
/// disk, ext4: 64 files of 1 KB in a row 4 to 10 ms, a file that grows by 4 KB 90 us.
const FILE_SYNC_US: u64 = 100;
/// The same machine: a write and sync into space of a file that was written before, 70 us for 4 KB,
/// 180 us for 256 KB, 650 us for 1 MB. The bytes are read, checksummed and written a second time.
const JOURNAL_SYNC_US: u64 = 80;
const JOURNAL_NS_PER_BYTE: u64 = 1;

/// Whether the journal makes a group durable in less time than syncing its files does.
pub(crate) fn cheaper(files: u64, bytes: u64, is_busy: bool) -> bool {
    (files > 1 || is_busy)
        && JOURNAL_SYNC_US + bytes * JOURNAL_NS_PER_BYTE / 1_000 < files * FILE_SYNC_US
}

/// A partition with entries in the ring.
struct JournaledPartition {
    partition: Arc<Syncer>,
    /// The journaled data is also synced in the segments.
    synced: bool,
    /// Journaled since the segments were last synced.
    bytes: u64,
    /// Which files have entries.
    files: [bool; 2],
}

pub(crate) struct Journal {
    /// Bytes of one file; 0: there is no journal.
    capacity: u64,
    /// Partitions that may wait for their own sync at once: their files stay open.
    unsynced_max: usize,
    files: [Option<Arc<dyn DiskFile>>; 2],
    /// The file that is written, and where the next group goes.
    current: usize,
    at: u64,
    /// The next group's sequence number.
    seq: u64,
    /// Distinguishes groups from record data that resembles one.
    key: u64,
    /// By directory name.
    live: HashMap<String, JournaledPartition>,
    /// Names of the live partitions that are not synced, in the order in which they became so, and
    /// when that was (monotonic milliseconds). Those with entries in the older file come first.
    unsynced: VecDeque<(String, i64)>,
    /// When the last group commit was done; monotonic milliseconds.
    busy_ms: i64,
    /// Group commits since the last pause.
    groups_in_a_row: u32,
    /// How much of each file this process has written.
    allocated: [u64; 2],
    /// A partition that has reached [`UNSYNCED_BYTES_MAX`].
    oversized: Option<String>,
    /// The other file still has live groups.
    occupied: bool,
    /// The files may hold records that an event store's log has lost since, so that this replica
    /// may never see the marker that erases them. That includes all records of an earlier run.
    pub(crate) has_discarded_events: bool,
    buf: Vec<u8>,
}

impl Journal {
    /// The empty ring that a replay leaves, with its `files`, `seq` and `key`. `capacity` is in
    /// bytes, of one file.
    pub(crate) fn new(
        capacity: u64,
        unsynced_max: usize,
        files: [Option<Arc<dyn DiskFile>>; 2],
        seq: u64,
        key: u64,
    ) -> Self {
        // A file holds at least its header and one group of some size.
        let capacity = if capacity == 0 { 0 } else { capacity.max(16 * PAGE as u64) };
        Self {
            capacity,
            unsynced_max: unsynced_max.max(1),
            has_discarded_events: files.iter().any(Option::is_some),
            files,
            current: 0,
            at: PAGE as u64,
            seq,
            key,
            live: HashMap::new(),
            unsynced: VecDeque::new(),
            busy_ms: 0,
            groups_in_a_row: 0,
            allocated: [0; 2],
            oversized: None,
            occupied: false,
            buf: Vec::new(),
        }
    }

    fn is_busy(&self) -> bool {
        self.groups_in_a_row >= BUSY_AFTER_GROUPS
    }

    /// Selects the partitions to journal, smallest first, while that is cheaper than direct syncs.
    /// Also returns the approximate size.
    pub(crate) fn choose(&self, costs: &[SyncCost]) -> (Vec<bool>, u64) {
        let mut chosen = vec![false; costs.len()];
        if self.capacity == 0 {
            return (chosen, 0);
        }
        let mut order: Vec<usize> = (0..costs.len()).filter(|&i| costs[i].can_journal).collect();
        order.sort_by_key(|&i| costs[i].bytes);
        let bytes_max = GROUP_BYTES_MAX.min(self.capacity / 4);
        let (mut files, mut bytes, mut best) = (0, 0, (0, 0));
        for (n, &i) in order.iter().enumerate() {
            // An entry and its name beside the bytes.
            bytes += costs[i].bytes + 300;
            files += costs[i].files;
            if bytes > bytes_max {
                break;
            }
            if cheaper(files, bytes, self.is_busy()) {
                best = (n + 1, bytes);
            }
        }
        for &i in &order[..best.0] {
            chosen[i] = true;
        }
        (chosen, best.1)
    }

    /// Writes and syncs the jobs' bytes as one group. Returns false if the caller must sync the
    /// segments instead (full disk, failed read). After an error the state on disk is unknown.
    pub(crate) fn write(
        &mut self,
        store: &Store,
        jobs: &[(Arc<Syncer>, SyncJob)],
    ) -> Result<bool, LogError> {
        self.begin();
        for (p, job) in jobs {
            for d in &job.dirty {
                let (from, to) = (d.journaled_to, job.end(&d.segment));
                if from >= to {
                    continue;
                }

                put_header(&mut self.buf, DATA, p.folder().dir_name(), p.folder().topic_id());
                self.buf.extend_from_slice(&d.segment.base.to_be_bytes());
                self.buf.extend_from_slice(&from.to_be_bytes());
                self.buf.extend_from_slice(&((to - from) as u32).to_be_bytes());
                self.buf.extend_from_slice(p.folder().dir_name().as_bytes());
                if let Some(bytes) = job.recent.range(&d.segment, from, to) {
                    self.buf.extend_from_slice(bytes);
                    continue;
                }

                let at = self.buf.len();
                self.buf.resize(at + (to - from) as usize, 0);
                let read = d.segment.log.open().and_then(|f| {
                    f.read_exact_at(&mut self.buf[at..], from)
                        .map_err(|e| LogError::io("reading back", d.segment.log.path(), e))
                });
                if let Err(e) = read {
                    tracing::warn!("{e}; the segments are synced instead");
                    return Ok(false);
                }
            }
        }

        if !self.commit(store)? {
            return Ok(false);
        }

        let now_ms = store.clock.mono_ms();
        for (p, job) in jobs {
            let bytes =
                job.dirty.iter().map(|d| job.end(&d.segment).saturating_sub(d.journaled_to));
            self.track(p, bytes.sum(), now_ms);
        }
        Ok(true)
    }

    fn begin(&mut self) {
        self.buf.clear();
        self.buf.resize(GROUP_HEADER, 0);
    }

    /// Takes note of entries of a partition in the current file.
    fn track(&mut self, p: &Arc<Syncer>, bytes: u64, now_ms: i64) {
        let name = p.folder().dir_name();
        let live = self.live.entry(name.to_owned()).or_insert_with(|| JournaledPartition {
            partition: p.clone(),
            synced: true,
            bytes: 0,
            files: [false; 2],
        });
        live.files[self.current] = true;
        if std::mem::replace(&mut live.synced, false) {
            live.bytes = 0;
            self.unsynced.push_back((name.to_owned(), now_ms));
        }
        live.bytes += bytes;
        if live.bytes >= UNSYNCED_BYTES_MAX {
            self.oversized.get_or_insert_with(|| name.to_owned());
        }
    }

    /// Writes and syncs the buffered group. Returns false if there is no space.
    fn commit(&mut self, store: &Store) -> Result<bool, LogError> {
        debug_assert!(self.at > 0 && self.at.is_multiple_of(PAGE as u64), "groups share no page");
        let entries = self.buf.len() - GROUP_HEADER;
        self.buf.resize(self.buf.len().next_multiple_of(PAGE), 0);
        self.buf[..4].copy_from_slice(&GROUP_MAGIC.to_be_bytes());
        self.buf[8..16].copy_from_slice(&self.key.to_be_bytes());
        self.buf[24..32].copy_from_slice(&(entries as u64).to_be_bytes());
        if self.at + self.buf.len() as u64 > self.capacity {
            // The group outgrew its reservation.
            return Ok(false);
        }

        self.buf[16..24].copy_from_slice(&self.seq.to_be_bytes());
        let crc = crc32c(&self.buf[8..GROUP_HEADER + entries]);
        self.buf[4..8].copy_from_slice(&crc.to_be_bytes());

        let current = self.current;
        let failed = |action, e| LogError::io(action, &path(store, current), e);
        let file = match self.file(store) {
            Ok(f) => f,
            Err(e) if is_full(&e) || is_resource_exhausted(&e) => return Ok(false),
            Err(e) => return Err(failed("making", e)),
        };

        let end = self.at + self.buf.len() as u64;
        if self.is_busy() && end > self.allocated[self.current] && entries < PREALLOCATE_BYTES / 4 {
            self.buf.resize((self.capacity - self.at).min(PREALLOCATE_BYTES as u64) as usize, 0);
        }
        match file.write_all_at(&self.buf, self.at) {
            Ok(()) => {}
            Err(e) if is_full(&e) => {
                // The group may be complete except for its padding. It would never be voided, and
                // replay would restore deleted data. Truncating it durably needs no space.
                (self.allocated[self.current], self.groups_in_a_row) = (self.at, 0);
                return file
                    .set_len(self.at)
                    .and_then(|()| file.sync_data())
                    .map(|()| false)
                    .map_err(|e| failed("cutting", e));
            }
            Err(e) => return Err(failed("writing", e)),
        }

        if !bugs::on(Bug::JournalNotSynced) {
            file.sync_data().map_err(|e| failed("syncing", e))?;
        }

        let allocated = &mut self.allocated[self.current];
        *allocated = (*allocated).max(self.at + self.buf.len() as u64);
        self.at = end;
        self.seq += 1;
        if self.buf.capacity() > BUFFER_KEPT {
            self.buf = Vec::new();
        }
        Ok(true)
    }

    /// The current file, made durably if it is not there.
    fn file(&mut self, store: &Store) -> io::Result<Arc<dyn DiskFile>> {
        if let Some(f) = &self.files[self.current] {
            return Ok(f.clone());
        }
        let path = path(store, self.current);
        let f = store.disk.open(&path, OpenMode::Create)?;
        f.write_all_at(&file_header(self.seq, self.key), 0)?;
        f.sync_data()?;
        store.disk.sync_dir(&store.path)?;
        self.files[self.current] = Some(f.clone());
        Ok(f)
    }

    /// Reserves about `bytes` for a group, switching files if necessary. Call this before taking
    /// jobs: freeing the other file cannot sync data that a job holds.
    pub(crate) fn reserve(&mut self, store: &Store, bytes: u64) -> Result<(), LogError> {
        if let Some(e) = store.offline() {
            return Err(e);
        }
        if self.at + 2 * bytes + PAGE as u64 <= self.capacity {
            return Ok(());
        }
        if self.occupied {
            self.drain(store, usize::MAX, true)?;
        }
        debug_assert!(
            self.live.values().all(|l| !l.files[1 - self.current]),
            "a file with live entries is reused"
        );
        self.current = 1 - self.current;
        self.at = PAGE as u64;
        self.occupied = true;
        Ok(())
    }

    /// Syncs the segments of up to `max` journaled partitions, oldest first, and frees the older
    /// file once it is fully drained. High watermarks may advance; those partitions are already
    /// queued, so the commit thread notifies their waiters.
    fn drain(&mut self, store: &Store, max: usize, old_only: bool) -> Result<(), LogError> {
        let old = 1 - self.current;
        let mut batch = Vec::new();
        while batch.len() < max
            && let Some((name, since)) = self.unsynced.pop_front()
        {
            let live = self.live.get_mut(&name).expect("an unsynced partition is live");
            if old_only && !live.files[old] {
                self.unsynced.push_front((name, since));
                break;
            }
            live.synced = true;
            batch.push(live.partition.clone());
        }
        if !bugs::on(Bug::JournalReusedEarly) {
            sync_segments(store, &batch)?;
        }
        let old_waits = self.unsynced.front().is_some_and(|(name, _)| self.live[name].files[old]);
        if self.occupied && !old_waits {
            self.free(store, old)?;
            self.occupied = false;
        }
        Ok(())
    }

    /// Durably marks a file's groups as obsolete.
    fn free(&mut self, store: &Store, file: usize) -> Result<(), LogError> {
        if let Some(f) = &self.files[file] {
            let path = path(store, file);
            match f.write_all_at(&file_header(self.seq, self.key), 0) {
                Ok(()) => f.sync_data().map_err(|e| LogError::io("syncing", &path, e))?,
                // A copy-on-write file system needs space to overwrite, but not to remove.
                Err(e) if is_full(&e) => {
                    (self.files[file], self.allocated[file]) = (None, 0);
                    crate::files::remove_if_exists(&*store.disk, &path)?;
                    store
                        .disk
                        .sync_dir(&store.path)
                        .map_err(|e| LogError::io("syncing", &store.path, e))?;
                }
                Err(e) => return Err(LogError::io("writing", &path, e)),
            }
        }
        if file == self.current {
            // A file's live groups must be contiguous from its start.
            self.at = PAGE as u64;
        }
        self.live.retain(|_, l| {
            l.files[file] = false;
            l.files != [false; 2]
        });
        Ok(())
    }

    /// Drains a few partitions after each group commit, so that the ring wraps without a stall.
    pub(crate) fn maintain(&mut self, store: &Store) -> Result<(), LogError> {
        if let Some(e) = store.offline() {
            return Err(e);
        }
        debug_assert_eq!(
            self.unsynced.len(),
            self.live.values().filter(|l| !l.synced).count(),
            "each unsynced partition is queued exactly once"
        );
        let now_ms = store.clock.mono_ms();
        let has_paused = now_ms - std::mem::replace(&mut self.busy_ms, now_ms) >= IDLE_PAUSE_MS;
        self.groups_in_a_row = if has_paused { 0 } else { self.groups_in_a_row.saturating_add(1) };
        if let Some(name) = self.oversized.take()
            && let Some(at) = self.unsynced.iter().position(|u| u.0 == name)
            && let Some(oversized) = self.unsynced.remove(at)
        {
            self.unsynced.push_front(oversized);
            self.drain(store, 1, false)?;
        }
        let excess = self.unsynced.len().saturating_sub(self.unsynced_max);
        if excess > 0 {
            self.drain(store, excess, false)?;
        } else if self.occupied {
            self.drain(store, DRAIN_PER_GROUP, true)?;
        }
        Ok(())
    }

    /// When a commit thread without other work should call [`Self::idle`]; monotonic milliseconds.
    pub(crate) fn idle_at(&self) -> Option<i64> {
        self.unsynced.front().map(|u| (u.1 + IDLE_AFTER_MS).max(self.busy_ms + IDLE_PAUSE_MS))
    }
    /// Syncs the oldest journaled partition, to shorten shutdown. Only one, since appends may
    /// arrive.
    pub(crate) fn idle(&mut self, store: &Store) -> Result<(), LogError> {
        if let Some(e) = store.offline() {
            return Err(e);
        }
        if self.idle_at().is_some_and(|at| at <= store.clock.mono_ms()) {
            self.drain(store, 1, false)
        } else {
            Ok(())
        }
    }

    /// Syncs all journaled data in its segments and empties the ring.
    pub(crate) fn drain_all(&mut self, store: &Store) -> Result<(), LogError> {
        if let Some(e) = store.offline() {
            return Err(e);
        }
        self.drain(store, usize::MAX, false)?;
        // Entries of partitions that are not live are void.
        if !self.live.is_empty() {
            self.free(store, self.current)?;
        }
        assert!(self.live.is_empty(), "an empty journal tracks no partition");
        Ok(())
    }

    /// Empties the ring and truncates its files, since obsolete groups still hold records.
    pub(crate) fn wipe(&mut self, store: &Store) -> Result<(), LogError> {
        self.drain_all(store)?;
        // Void entries may remain, which a replay would expect to find.
        self.free(store, self.current)?;
        for (index, file) in self.files.iter().enumerate() {
            let Some(file) = file else { continue };
            let truncated = file.set_len(PAGE as u64).and_then(|()| file.sync_data());
            truncated.map_err(|e| LogError::io("truncating", &path(store, index), e))?;
        }
        (self.allocated, self.has_discarded_events) = ([0; 2], false);
        Ok(())
    }

    /// Durably voids the partitions' entries before their segments change. With `sync`, syncs their
    /// files first.
    pub(crate) fn invalidate(
        &mut self,
        store: &Store,
        partitions: &[Arc<Syncer>],
        sync: bool,
    ) -> Result<(), LogError> {
        let is_store = |p: &Arc<Syncer>| p.folder().config().key_placement.is_some();
        self.has_discarded_events |= partitions.iter().any(is_store);

        let live: Vec<Arc<Syncer>> = partitions
            .iter()
            .filter(|p| self.live.contains_key(p.folder().dir_name()))
            .cloned()
            .collect();
        for some in live.chunks(VOIDS_PER_GROUP) {
            self.reserve(store, 2 * PAGE as u64 + some.len() as u64 * VOID_BYTES_MAX)?;
            if sync {
                sync_segments(store, some)?;
                for p in some {
                    if let Some(l) = self.live.get_mut(p.folder().dir_name()) {
                        l.synced = true;
                    }
                }
                self.unsynced.retain(|u| some.iter().all(|p| u.0 != p.folder().dir_name()));
            }
            self.begin();
            for p in some {
                put_header(&mut self.buf, VOID, p.folder().dir_name(), p.folder().topic_id());
                self.buf.extend_from_slice(p.folder().dir_name().as_bytes());
            }
            if !self.commit(store)? {
                // There is no space for the void entries, so empty the whole ring.
                return self.drain_all(store);
            }
            for p in some {
                self.live.remove(p.folder().dir_name());
            }
            self.unsynced.retain(|u| some.iter().all(|p| u.0 != p.folder().dir_name()));
        }
        Ok(())
    }

    /// Removes the files at a clean shutdown, after `drain_all`.
    pub(crate) fn remove_files(&mut self, store: &Store) -> Result<(), LogError> {
        assert!(self.live.is_empty(), "the ring is emptied before its files go");
        for (file, open) in self.files.iter_mut().enumerate() {
            if open.take().is_some() {
                crate::files::remove_if_exists(&*store.disk, &path(store, file))?;
            }
        }
        store.disk.sync_dir(&store.path).map_err(|e| LogError::io("syncing", &store.path, e))
    }

    /// Breaks the reference cycle between the directory and its partitions.
    pub(crate) fn release_partitions(&mut self) {
        self.live.clear();
        self.unsynced.clear();
    }
}

/// Syncs everything of these partitions, and once the root if one of them is new in it.
pub(crate) fn sync_segments(store: &Store, partitions: &[Arc<Syncer>]) -> Result<(), LogError> {
    let jobs: Vec<SyncJob> = partitions.iter().map(|p| p.take_all()).collect();
    let all = partitions.len() >= SYNC_ALL_FROM && store.sync_file_system();
    run_jobs(store, partitions, &jobs, all)
}

fn path(store: &Store, file: usize) -> PathBuf {
    store.path.join(JOURNAL_FILES[file])
}

fn put_header(buf: &mut Vec<u8>, kind: u8, name: &str, id: TopicId) {
    buf.push(kind);
    buf.push(u8::try_from(name.len()).expect("a directory's name has at most 255 bytes"));
    buf.extend_from_slice(&id.0);
}

/// The first page of a file: groups below `seq` are old.
pub(crate) fn file_header(seq: u64, key: u64) -> Vec<u8> {
    let mut page = vec![0; PAGE];
    page[..8].copy_from_slice(FILE_MAGIC);
    page[8..16].copy_from_slice(&seq.to_be_bytes());
    page[16..24].copy_from_slice(&key.to_be_bytes());
    let crc = crc32c(&page[..24]);
    page[24..28].copy_from_slice(&crc.to_be_bytes());
    page
}
