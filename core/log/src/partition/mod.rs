//! The API of a partition's log (Kafka's `UnifiedLog`).
//!
//! [`PartitionLog`] holds the `cleaning` and `state` locks, loads the files on first use, and
//! delegates to:
//!
//! - [`PartitionDir`]: identity, configuration and health
//! - [`LogState`]: changes under the state lock
//! - [`Syncer`]: the durable offset and the high watermark
//! - [`LogReader`]: lookups by offset and timestamp

pub(crate) mod append_if;
pub(crate) mod compact;
mod compact_producers;
mod erase;
mod first_offset;
mod freeze;
mod index_keys;
pub(crate) mod key_version;
mod read;
pub(crate) mod read_key;
pub(crate) mod repair;
mod replica;
pub(crate) mod retain;
mod rewrite;
pub(crate) mod scrub;
mod trim;
mod warn_once;

use crate::append::{self, AppendInfo, AppendResult};
use crate::config::LogConfig;
use crate::epochs::EpochEnd;
use crate::erasure::Erasures;
use crate::error::{AppendError, LogError};
use crate::offset_checkpoints::CheckpointEntry;
use crate::partition_dir::PartitionDir;
use crate::producers::{ActiveProducer, VerificationGuard};
use crate::queue::CommitQueue;
use crate::read::LogReader;
use crate::state::{LogState, load};
use crate::sync::{OnAdvance, Syncer};
use crate::view::{LogOffsets, LogView};
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Weak};
use warn_once::WarnOnce;
use wellhead_base::TopicId;

/// The operations that a partition needs from its data directory.
pub(crate) trait Directory: Send + Sync {
    /// Voids the partition's journal entries. With `sync`, syncs its segments first.
    fn invalidate_journal(&self, partition: &Arc<Syncer>, sync: bool) -> Result<(), LogError>;
    /// Syncs all journaled data in its segments, and removes its bytes from the journal.
    fn wipe_journal(&self) -> Result<(), LogError>;
    /// Syncs the partition's files on this thread, which may hold its state lock.
    fn sync_now(&self, partition: &Arc<Syncer>) -> Result<(), LogError>;
    /// Runs one group commit, where there is no commit thread.
    fn commit_now(&self) -> Result<usize, LogError>;
    /// Writes a checkpoint. The caller holds no state lock.
    fn checkpoint(&self) -> Result<(), LogError>;
    /// Forgets the open partition, so that the next use reads its files again.
    fn reopen(&self, name: &str, repaired: bool);
    /// Takes the partition out and keeps its folder under another name.
    fn quarantine(&self, partition: Arc<PartitionLog>) -> Result<(), LogError>;
    /// Takes the partition out and removes its files.
    fn delete(&self, partition: Arc<PartitionLog>) -> Result<(), LogError>;
}

/// One partition's log. Calls block for microseconds, but the first one on a partition that has
/// files reads (after an unclean stop: recovers) them.
pub struct PartitionLog {
    folder: Arc<PartitionDir>,
    syncer: Arc<Syncer>,
    reader: LogReader,
    dir: Arc<dyn Directory>,
    /// One compaction at a time; retention waits for it too, so that segments do not go away under
    /// it. Taken before `state`.
    cleaning: Mutex<()>,
    /// How far the compaction runs of this process go, set before they change a segment.
    cleaning_end: AtomicI64,
    /// Held over one write. None: not loaded yet.
    state: Mutex<Option<Box<LogState>>>,
    loaded: AtomicBool,
    /// Where the log starts while it has no segment. Written under `state`.
    first_offset: AtomicI64,
    future_timestamp_warnings: WarnOnce,
    /// The last result of [`Self::erasures_from`], and the offsets that it has scanned.
    scanned_erasures: Mutex<(Range<i64>, Erasures)>,
    /// Passed to the directory on deletion.
    this: Weak<PartitionLog>,
}

impl PartitionLog {
    pub(crate) fn new(
        folder: PartitionDir,
        queue: Arc<CommitQueue<Arc<Syncer>>>,
        dir: Arc<dyn Directory>,
    ) -> Arc<Self> {
        let folder = Arc::new(folder);
        Arc::new_cyclic(|this| Self {
            syncer: Arc::new(Syncer::new(folder.clone(), queue)),
            reader: LogReader::new(folder.clone()),
            folder,
            dir,
            cleaning: Mutex::new(()),
            cleaning_end: AtomicI64::new(0),
            state: Mutex::new(None),
            loaded: AtomicBool::new(false),
            first_offset: AtomicI64::new(0),
            future_timestamp_warnings: WarnOnce::default(),
            scanned_erasures: Mutex::default(),
            this: this.clone(),
        })
    }

    pub fn topic(&self) -> &str {
        self.folder.topic()
    }
    pub fn partition(&self) -> i32 {
        self.folder.partition()
    }
    pub fn topic_id(&self) -> TopicId {
        self.folder.topic_id()
    }
    /// The partition's directory, which exists once something was appended.
    pub fn path(&self) -> &Path {
        self.folder.path()
    }
    pub fn config(&self) -> Arc<LogConfig> {
        self.folder.config()
    }
    /// Takes effect with the next append, roll, retention or compaction.
    pub fn set_config(&self, config: LogConfig) {
        let reclassified = self.config().durability != config.durability;
        self.folder.set_config(config);
        if reclassified && self.is_loaded() && self.log().is_ok_and(|log| log.has_files()) {
            // Under `fsync` replicas wait for what `page-cache` left unsynced.
            self.syncer.request_sync(false);
        }
    }
    /// Sets the hook that runs after the high watermark advances or the log fails. It is called
    /// with no lock held, from the commit thread or, under `page-cache`, the appending thread. It
    /// must not block, and may call this log.
    pub fn set_on_advance(&self, hook: OnAdvance) {
        self.syncer.set_hook(hook);
    }
    /// Reads the partition's files if that did not happen yet.
    pub fn load(&self) -> Result<(), LogError> {
        if self.folder.is_deleted() {
            return Err(LogError::Gone);
        }
        if !self.loaded.load(Ordering::Acquire) {
            drop(self.log()?);
        }
        Ok(())
    }
    pub fn is_loaded(&self) -> bool {
        self.loaded.load(Ordering::Acquire)
    }
    /// The error that blocks appends to the partition or its data directory, if any.
    pub fn failed(&self) -> Option<LogError> {
        self.folder.writable().err()
    }
    /// Reports a read or write failure to the operator. Duplicates are ignored.
    pub fn report(&self, e: &LogError) {
        if e.is_shortage() {
            self.folder.store.warn_of_shortage(e);
        } else {
            self.folder.report(e);
        }
    }
    /// As [`crate::LogDir::full`], of this partition's directory.
    pub fn full(&self) -> bool {
        self.folder.store.space.is_full()
    }

    /// The state, loaded. A partition that is damaged stays failed; other errors are tried again by
    /// the next call.
    fn log(&self) -> Result<MappedMutexGuard<'_, LogState>, LogError> {
        let mut state = self.state.lock();
        if self.folder.is_deleted() {
            return Err(LogError::Gone);
        }
        if state.is_none() {
            if let Some(e) = self.folder.damage() {
                return Err(e);
            }
            if let Some(e) = self.folder.store.damage(self.folder.dir_name()) {
                return Err(self.folder.fail(e));
            }
            let (log, view, durable) = if self.folder.was_on_disk() {
                load::load(&self.folder).map_err(|e| {
                    if matches!(e, LogError::Corrupt { .. }) { self.folder.fail(e) } else { e }
                })?
            } else if let Some(e) = load::missing_dir_error(&self.folder) {
                return Err(self.folder.fail(e));
            } else {
                (LogState::default(), self.syncer.view().clone(), 0)
            };
            self.syncer.loaded(view, durable);
            self.apply_first_offset(state.insert(Box::new(log)));
            self.loaded.store(true, Ordering::Release);
        }
        Ok(MutexGuard::map(state, |s| &mut **s.as_mut().expect("just loaded")))
    }

    fn snapshot_view(&self) -> Result<LogView, LogError> {
        self.load()?;
        Ok(self.syncer.view().clone())
    }

    /// Checks `batches` (one or more batches v2, nothing else), assigns their offsets and leader
    /// epoch in place, and writes them with one write. The records are visible and may be
    /// acknowledged (acks=all) once `high_watermark()` is past `last_offset`; under class `fsync`
    /// the commit thread does that, under `page-cache` it is so on return, unless a transactional
    /// batch awaits its sync.
    pub fn append(
        &self,
        batches: &mut [u8],
        info: AppendInfo,
    ) -> Result<AppendResult, AppendError> {
        self.folder.writable()?;
        let config = self.config();
        let mut prepared = append::prepare(batches, &info, &config)?;
        let mut replaced = prepared.replaced.take();
        let bytes: &mut [u8] = replaced.as_deref_mut().unwrap_or(batches);
        if let Some(placement) = config.key_placement
            && info.origin.is_client()
        {
            append::check_placement(bytes, placement, self.partition())?;
        }

        let mut log = self.log()?;
        self.folder.writable()?;
        let (appended, published) =
            log.append(&self.syncer, &config, info, bytes, &mut prepared)?;
        drop(log);
        if let Some(published) = published {
            self.syncer.notify(published);
        }
        Ok(appended)
    }

    /// The guard for a transaction's first batch, to be taken before the coordinator is asked. None
    /// if the transaction is already open here. `base_sequence` is -1 for offset commits.
    pub fn verification_guard(
        &self,
        producer_id: i64,
        producer_epoch: i16,
        base_sequence: i32,
    ) -> Result<Option<VerificationGuard>, AppendError> {
        self.log()?.verification_guard((producer_id, producer_epoch), base_sequence)
    }

    // ---- durability ----

    /// Blocks until everything appended before the call is durable, whatever the class.
    pub fn flush(&self) -> Result<(), LogError> {
        if !self.is_loaded() {
            return self.folder.writable();
        }
        let target = self.syncer.view().end.offset;
        self.flush_to(target)
    }

    fn flush_to(&self, target: i64) -> Result<(), LogError> {
        self.syncer.flush_to(target, || self.dir.commit_now())
    }

    /// Voids the journal entries before segments change; with `sync`, syncs the segments first. The
    /// caller holds the state lock to exclude appends.
    fn invalidate_journal(&self, sync: bool) -> Result<(), LogError> {
        self.dir.invalidate_journal(&self.syncer, sync)
    }

    /// Durably snapshots the producer state before batches needed to rebuild it are removed.
    fn take_durable_snapshot(&self) -> Result<(), LogError> {
        let mut log = self.log()?;
        let end = log.write_durable_snapshot(&self.syncer)?;
        drop(log);
        self.rely_on_snapshot(end)
    }

    fn rely_on_snapshot(&self, offset: i64) -> Result<(), LogError> {
        // The snapshot would be discarded if a power failure left a shorter log.
        self.flush_to(offset)?;
        self.log()?.rely_on_snapshot(offset);
        Ok(())
    }

    // ---- queries ----

    fn offset(&self, f: impl Fn(&LogView) -> i64) -> i64 {
        match self.load() {
            Ok(()) => f(&self.syncer.view()),
            Err(_) => 0,
        }
    }
    /// The offset below which records are visible. Loads the log; 0 when that fails (see
    /// `offsets`).
    pub fn high_watermark(&self) -> i64 {
        self.offset(|v| v.hw.offset)
    }
    /// The offset below which all transactions have ended; at most the high watermark.
    pub fn last_stable_offset(&self) -> i64 {
        self.offset(LogView::last_stable)
    }
    pub fn log_start_offset(&self) -> i64 {
        self.offset(|v| v.log_start)
    }
    /// The offset that the next record gets.
    pub fn log_end_offset(&self) -> i64 {
        self.offset(|v| v.end.offset)
    }
    /// All offsets at once, or why the log could not be loaded.
    pub fn offsets(&self) -> Result<LogOffsets, LogError> {
        self.load()?;
        let v = self.syncer.view();
        Ok(LogOffsets {
            log_start: v.log_start,
            last_stable: v.last_stable(),
            high_watermark: v.hw.offset,
            log_end: v.end.offset,
        })
    }
    /// The latest leader epoch in the log.
    pub fn latest_epoch(&self) -> Option<i32> {
        self.log().ok()?.epochs().latest()
    }
    /// The epoch in the log that holds `offset` (for ListOffsets answers); -1 where not known.
    pub fn epoch_of(&self, offset: i64) -> i32 {
        self.log().map_or(-1, |l| l.epochs().epoch_at(offset))
    }
    /// Where the largest epoch that is not above `epoch` ends, as Kafka's OffsetForLeaderEpoch
    /// answers.
    pub fn offset_for_leader_epoch(&self, epoch: i32) -> Result<EpochEnd, LogError> {
        let log = self.log()?;
        Ok(log.epochs().end_of(epoch, log.end()))
    }
    /// Bytes of all segments' log files. 0 for a partition never written.
    pub fn size_bytes(&self) -> u64 {
        self.load().map_or(0, |()| self.syncer.view().segments.iter().map(|s| s.size()).sum())
    }
    /// Bytes of the segments that start at or after `offset`.
    pub fn size_from(&self, offset: i64) -> u64 {
        let segments = self.syncer.view().segments.clone();
        segments.iter().filter(|s| s.base >= offset).map(|s| s.size()).sum()
    }
    /// The idempotent producers that the log remembers, by id.
    pub fn active_producers(&self) -> Result<Vec<ActiveProducer>, LogError> {
        Ok(self.log()?.producers().list())
    }
    /// The producers whose transaction has no marker yet, oldest first. Does not load the log.
    pub fn open_transactions(&self) -> Vec<ActiveProducer> {
        if self.syncer.view().first_unstable.is_none() {
            return Vec::new();
        }
        self.log().map_or_default(|log| log.producers().list_open())
    }

    // ---- truncation and removal ----

    /// Drops everything from `offset` on (a follower that diverged). Visible records may go; that
    /// is the caller's decision.
    pub fn truncate_to(&self, offset: i64) -> Result<(), LogError> {
        let _cleaning = self.cleaning.lock();
        self.folder.writable()?;
        let mut log = self.log()?;
        self.truncate(&mut log, offset)
    }
    fn truncate(&self, log: &mut LogState, offset: i64) -> Result<(), LogError> {
        let view = self.syncer.view().clone();
        if offset >= log.end() {
            return Ok(());
        }
        if offset < view.log_start {
            return Err(LogError::OutOfRange {
                offset,
                log_start: view.log_start,
                log_end: log.end(),
            });
        }
        self.invalidate_journal(true)?;
        if self.syncer.ends().durable < offset {
            // All that remains will count as durable, also earlier segments and a new folder.
            self.dir.sync_now(&self.syncer)?;
        }
        self.syncer.freeze(offset);
        *self.scanned_erasures.lock() = Default::default();
        log.truncate(&self.syncer, &view, offset).map_err(|e| self.folder.fail(e))
    }

    /// Takes the partition out of the data directory and removes its files. Every later call fails
    /// with `Gone`. The name is free for another partition on return, durably.
    pub fn delete(&self) -> Result<(), LogError> {
        self.this.upgrade().map_or(Ok(()), |this| self.dir.delete(this))
    }

    // ---- for the directory ----

    pub(crate) fn folder(&self) -> &PartitionDir {
        &self.folder
    }
    pub(crate) fn syncer(&self) -> &Arc<Syncer> {
        &self.syncer
    }
    #[cfg(test)]
    pub(crate) fn future_timestamp_warnings(&self) -> &WarnOnce {
        &self.future_timestamp_warnings
    }
    /// The partition's offsets for a checkpoint, if it has any. Does not take the state lock.
    pub(crate) fn checkpoint_entry(&self) -> Option<CheckpointEntry> {
        if !self.is_loaded() || self.folder.is_deleted() {
            return None;
        }
        self.syncer.checkpoint_entry()
    }

    /// Updates the derived files before a checkpoint advances the recovery point.
    pub(crate) fn write_derived(&self) -> Result<(), LogError> {
        if !self.is_loaded() || self.folder.is_deleted() {
            return Ok(());
        }
        let mut log = match self.log() {
            Ok(l) => l,
            Err(LogError::Gone) => return Ok(()),
            Err(e) => return Err(e),
        };
        log.write_derived(&self.syncer)
    }

    /// For a clean close: all durable, derived files complete.
    pub(crate) fn seal(&self) -> Result<(), LogError> {
        if self.folder.is_deleted() {
            return Ok(());
        }
        if !self.is_loaded() {
            return self.folder.damage().map_or(Ok(()), Err);
        }
        let end = {
            let mut log = match self.log() {
                Ok(l) => l,
                Err(LogError::Gone) => return Ok(()),
                Err(e) => return Err(e),
            };
            if !log.has_files() {
                return Ok(());
            }
            log.seal(&self.syncer)?
        };
        // The first segments may never have been written to; then there is nothing to flush.
        self.flush_to(end)?;
        self.flush_key_index();
        self.folder.damage().map_or(Ok(()), Err)
    }

    /// Excludes compaction, retention and truncation.
    pub(crate) fn lock_cleaning(&self) -> MutexGuard<'_, ()> {
        self.cleaning.lock()
    }
    /// Waits for the current writer and retires all segments. Returns whether the log has files.
    pub(crate) fn retire_segments(&self) -> bool {
        let state = self.state.lock();
        for s in self.syncer.view().segments.iter() {
            s.retire();
        }
        self.folder.was_on_disk() || state.as_ref().is_some_and(|l| l.has_files())
    }
}

impl std::fmt::Debug for PartitionLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let v = self.syncer.view();
        f.debug_struct("PartitionLog")
            .field("topic", &self.topic())
            .field("partition", &self.partition())
            .field("loaded", &self.is_loaded())
            .field("log_start", &v.log_start)
            .field("high_watermark", &v.hw.offset)
            .field("log_end", &v.end.offset)
            .finish_non_exhaustive()
    }
}
