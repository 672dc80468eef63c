//! Tracks a partition's log end, durable offset, high watermark and pending sync work. Only this
//! module changes the readers' view.
//!
//! Invariants:
//! - The high watermark of an unreplicated log decreases only by truncation. That of a replicated
//!   log changes only by truncation and [`Syncer::set_high_watermark`].
//! - A segment is pinned from its first unsynced byte until it is synced.
//! - A job's segments are either synced, or returned with their journaled bytes marked.
//! - `durable` never exceeds what is synced or journaled.
//! - The high watermark never passes an unsynced transactional batch, even under `page-cache`.
//! - Jobs are taken one at a time, under the journal's lock.

use crate::append::PreparedBatch;
use crate::config::{CommitMode, Durability, LogConfig};
use crate::erasure::Erasures;
use crate::error::LogError;
use crate::job::{DirtySegment, RecentWrites, SyncCost, SyncJob};
use crate::offset_checkpoints::CheckpointEntry;
use crate::partition_dir::PartitionDir;
use crate::queue::CommitQueue;
use crate::segment::Segment;
use crate::view::{BatchEnds, LogPos, LogView, visible_end};
use parking_lot::{RwLock, RwLockReadGuard};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::DiskFile;
use wellhead_base::lock::{Condvar, Mutex};

/// A log's appended and durable end offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LogEnds {
    /// The offset after the last record that is written.
    pub appended: i64,
    /// The offset after the last record that is synced.
    pub durable: i64,
    /// Set while a transactional batch or marker is unsynced. None lies below this offset.
    pub unsynced_transaction: Option<i64>,
}

/// Called when the high watermark advances or the log fails; for a replicated log, after each
/// append and sync.
pub type OnAdvance = Arc<dyn Fn() + Send + Sync>;

/// The retry limit for lookups that race with a segment replacement.
const ATTEMPTS: usize = 8;

/// A partition's durability state, shared with the commit thread and the journal.
pub(crate) struct Syncer {
    folder: Arc<PartitionDir>,
    queue: Arc<CommitQueue<Arc<Syncer>>>,
    /// Taken before `view`.
    sync: Mutex<SyncState>,
    synced: Condvar,
    /// Held for moments. Readers take nothing else, so that a slow write does not stop them.
    view: RwLock<LogView>,
    hook: RwLock<Option<OnAdvance>>,
    /// Something was appended since this object was made: the journal may have it. Set under the
    /// state lock.
    appended: AtomicBool,
}

/// One write at the end of a segment.
pub(crate) struct SegmentWrite<'a> {
    pub segment: &'a Arc<Segment>,
    /// The list with that segment, where the view does not have it yet.
    pub segments: Option<Arc<Vec<Arc<Segment>>>>,
    /// Where in the segment the bytes begin.
    pub at: u64,
    pub bytes: &'a [u8],
    pub batches: &'a [PreparedBatch],
    /// The offset after them.
    pub next: i64,
    /// Where the oldest open transaction starts after this write.
    pub first_open: Option<i64>,
}

/// The notifications that [`Syncer::notify`] must send after a write.
#[must_use]
pub(crate) struct PendingNotify {
    pub log_start: i64,
    queue: bool,
    at_once: bool,
    replicated: bool,
}

impl Syncer {
    pub(crate) fn new(folder: Arc<PartitionDir>, queue: Arc<CommitQueue<Arc<Self>>>) -> Self {
        Self {
            folder,
            queue,
            sync: Mutex::default(),
            synced: Condvar::new(),
            view: RwLock::new(LogView::empty()),
            hook: RwLock::new(None),
            appended: AtomicBool::new(false),
        }
    }
    /// The partition's files were read.
    pub(crate) fn loaded(&self, view: LogView, durable: i64) {
        let mut sync = self.sync.lock();
        (sync.durable, sync.first_open) = (durable, view.first_unstable);
        sync.assert_consistent(&view);
        *self.view.write() = view;
    }

    // ---- queries ----

    pub(crate) fn folder(&self) -> &PartitionDir {
        &self.folder
    }
    /// The state visible to readers. No other method is called while it is held.
    pub(crate) fn view(&self) -> RwLockReadGuard<'_, LogView> {
        self.view.read()
    }
    /// The view, and the producer id and first offset of each transaction whose marker is not
    /// below its high watermark.
    pub(crate) fn view_with_ending_transactions(&self) -> (LogView, Vec<(i64, i64)>) {
        let sync = self.sync.lock();
        let ending = sync.uncommitted_markers.iter().filter_map(|marker| marker.ended).collect();
        (self.view.read().clone(), ending)
    }
    pub(crate) fn ends(&self) -> LogEnds {
        let sync = self.sync.lock();
        let appended = self.view.read().end.offset;
        LogEnds {
            appended,
            durable: sync.durable,
            unsynced_transaction: sync.unsynced_transaction(),
        }
    }
    /// Whether the journal may have something of the partition.
    pub(crate) fn was_written(&self) -> bool {
        self.appended.load(Ordering::Acquire)
    }
    /// The offsets to checkpoint, or None without a segment. The caller holds the journal's lock,
    /// so no directory sync is in progress.
    pub(crate) fn checkpoint_entry(&self) -> Option<CheckpointEntry> {
        let sync = self.sync.lock();
        let view = self.view.read();
        sync.assert_consistent(&view);
        let first = view.segments.first()?;
        // While the removal of segments is not synced they may come back.
        let start_needed = view.log_start > first.base || (sync.dir_entries && view.log_start > 0);
        let durable =
            if bugs::on(Bug::RecoveryPointAhead) { view.end.offset } else { sync.durable };
        let watermark = sync.batch_ends.as_ref().map(|_| view.hw.offset);
        Some(CheckpointEntry { durable, start: start_needed.then_some(view.log_start), watermark })
    }

    // ---- append events; the caller holds the state lock ----

    /// The partition's folder was made.
    pub(crate) fn on_dir_created(&self) {
        let mut sync = self.sync.lock();
        sync.dir_entries = true;
        sync.root_entry = true;
    }
    /// A file was made that is no segment, to be synced once.
    pub(crate) fn on_file_created(&self, file: Arc<dyn DiskFile>) {
        self.sync.lock().files.push(file);
    }
    pub(crate) fn on_first_segment(&self) {
        self.sync.lock().dir_entries = true;
    }
    /// The active segment was sealed, and the next one made.
    pub(crate) fn on_roll(&self) {
        let mut sync = self.sync.lock();
        sync.dir_entries = true;
        // Also under class page-cache: a sealed segment is synced once, so that recovery need not
        // read it.
        sync.want_sync = true;
    }
    /// Readers see this list, whose new segment is empty and begins at the log's end.
    pub(crate) fn begin_segment(&self, segments: Arc<Vec<Arc<Segment>>>, base: i64) {
        let mut view = self.view.write();
        debug_assert_eq!(view.end.offset, base, "a new segment begins at the log end");
        view.end = LogPos { offset: base, segment: base, pos: 0 };
        view.segments = segments;
    }
    /// Before each write.
    pub(crate) fn will_write(&self) {
        self.appended.store(true, Ordering::Release);
    }
    /// A failed write was truncated at `at`. That must be durable before a later segment is, or
    /// recovery finds a partial batch inside the log.
    pub(crate) fn on_failed_write(self: &Arc<Self>, segment: &Arc<Segment>, at: u64) {
        self.sync.lock().mark_dirty(segment, at);
        self.request_sync(false);
    }
    /// A marker was written at `offset`, while the oldest open transaction started at `first_open`.
    pub(crate) fn on_marker(
        &self,
        offset: i64,
        first_open: Option<i64>,
        ended: Option<(i64, i64)>,
    ) {
        let marker = first_open.map(|first_open| UncommittedMarker { offset, first_open, ended });
        let markers = &mut self.sync.lock().uncommitted_markers;
        debug_assert!(markers.back().is_none_or(|m| m.offset < offset), "markers out of order");
        markers.extend(marker);
    }
    /// Moves the log's end behind a write, and the high watermark with it where no sync is waited
    /// for.
    pub(crate) fn publish(
        &self,
        written: SegmentWrite<'_>,
        config: &LogConfig,
        now_ms: i64,
    ) -> PendingNotify {
        let SegmentWrite { segment, segments, at, bytes, batches, next, first_open } = written;
        let (first, pos) = (batches[0].header.base_offset, at + bytes.len() as u64);

        let mut sync = self.sync.lock();
        sync.first_open = first_open;
        let transactional = batches.iter().any(|b| b.header.is_transactional());
        if transactional && !bugs::on(Bug::TransactionNotSynced) {
            sync.transactional = sync.unsynced_transaction().unwrap_or(first)..next;
        } else if bugs::on(Bug::PlainAppendPassesTransaction) {
            sync.transactional = 0..0;
        }

        // A later append cannot expose records that await a sync: it sees at least as many unsynced
        // ones.
        let at_once = (config.durability == Durability::PageCache
            && sync.unsynced_transaction().is_none()
            && next - sync.durable < config.flush_messages)
            || bugs::on(Bug::HighWatermarkAhead);
        sync.want_sync |=
            config.durability == Durability::PageCache && sync.overdue(now_ms, config.flush_ms);
        if !at_once && self.folder.store.options.journal_bytes > 0 {
            sync.recent.record(segment, at, bytes);
        }

        let mut view = self.view.write();
        if let Some(segments) = segments {
            view.segments = segments;
        }
        debug_assert!(!sync.frozen, "an append during a truncation");
        debug_assert!(view.end.offset <= first && first < next, "offsets are never reused");
        debug_assert!(
            view.segments.last().is_some_and(|active| Arc::ptr_eq(active, segment)),
            "only the active segment is written"
        );
        view.end = LogPos { offset: next, segment: segment.base, pos };
        if segment.base == first && view.segments.len() == 1 {
            // Also where a leader's gap was too wide for the segment to begin before it.
            view.log_start = view.log_start.max(first);
        }

        if !at_once {
            sync.want_sync = true;
        } else if sync.batch_ends.is_none() {
            view.hw = view.end;
        }
        sync.update_last_stable(&mut view);
        sync.assert_consistent(&view);
        let log_start = view.log_start;
        drop(view);

        let replicated = sync.batch_ends.is_some();
        if let Some(batch_ends) = &mut sync.batch_ends {
            let mut pos = at;
            for b in batches {
                pos += b.header.len;
                batch_ends.push(LogPos {
                    offset: b.header.next_offset(),
                    segment: segment.base,
                    pos,
                });
            }
        }

        sync.mark_dirty(segment, at);
        let queue = sync.want_sync && !std::mem::replace(&mut sync.queued, true);
        PendingNotify { log_start, queue, at_once, replicated }
    }
    /// After [`Self::publish`], with no lock held.
    pub(crate) fn notify(self: &Arc<Self>, published: PendingNotify) {
        if published.queue {
            self.queue.push(self.clone());
        }
        if published.at_once {
            self.queue.request_checkpoint();
        }
        if published.at_once || published.replicated {
            self.call_hook();
        }
    }

    // ---- retention, compaction and truncation; the caller holds the state lock ----

    /// Readers see the list of a roll that no append follows. The end keeps its place in the sealed
    /// segment.
    pub(crate) fn set_segments(&self, segments: Arc<Vec<Arc<Segment>>>) {
        self.view.write().segments = segments;
    }
    /// The caller holds the state lock.
    pub(crate) fn set_pending_erasures(&self, erasures: Erasures) {
        self.view.write().pending_erasures = erasures;
    }
    /// To an offset that is visible and durable.
    pub(crate) fn set_log_start(&self, offset: i64) {
        let mut view = self.view.write();
        debug_assert!(offset <= view.end.offset, "log start {offset} is above the end");
        view.log_start = offset;
    }
    /// Takes the first `count` segments out and retires them. Gives them and the log start.
    pub(crate) fn drop_first(&self, count: usize) -> (Vec<Arc<Segment>>, i64) {
        let mut view = self.view.write();
        let LogView { segments, log_start, .. } = &mut *view;
        assert!(count < segments.len(), "the active segment stays");
        for s in &segments[..count] {
            s.retire();
        }
        let dropped = segments[..count].to_vec();
        *segments = Arc::new(segments[count..].to_vec());
        *log_start = (*log_start).max(segments[0].base);
        (dropped, *log_start)
    }
    /// Puts a compacted segment in the place of a run of sealed ones.
    pub(crate) fn swap(&self, group: &[Arc<Segment>], segment: Segment) {
        let mut view = self.view.write();
        let LogView { segments, hw, end, .. } = &mut *view;
        let at = segments
            .iter()
            .position(|s| Arc::ptr_eq(s, &group[0]))
            .expect("only the cleaner removes segments while it runs");
        debug_assert!(at + group.len() < segments.len(), "the active segment is never compacted");
        debug_assert_eq!(segment.base, group[0].base, "compaction keeps the base offset");
        let mut list = Vec::clone(segments);
        list.splice(at..at + group.len(), [Arc::new(segment)]);
        // A mark at the end of the last old one is the beginning of the segment after it.
        for mark in [hw, end] {
            if group.iter().any(|s| s.base == mark.segment) {
                *mark = LogPos { offset: mark.offset, segment: list[at + 1].base, pos: 0 };
            }
        }
        *segments = Arc::new(list);
    }
    /// Replaces the sealed first segment by a copy without its first `removed` bytes.
    pub(crate) fn replace_first(&self, segment: Arc<Segment>, removed: u64) {
        let mut sync = self.sync.lock();
        // Their positions may be those of the old file.
        sync.batch_ends.iter_mut().for_each(|ends| *ends = BatchEnds::default());
        let mut view = self.view.write();
        let LogView { segments, hw, end, .. } = &mut *view;
        for mark in [hw, end].into_iter().filter(|mark| mark.segment == segments[0].base) {
            (mark.segment, mark.pos) = (segment.base, mark.pos.saturating_sub(removed));
        }
        Arc::make_mut(segments)[0] = segment;
    }
    /// Prepares a truncation at `offset`. Until it completes, no sync or checkpoint may use the old
    /// end.
    pub(crate) fn freeze(&self, offset: i64) {
        let mut sync = self.sync.lock();
        sync.frozen = true;
        sync.durable = sync.durable.min(offset);
    }
    /// Publishes the result of a truncation.
    pub(crate) fn install_truncated(
        &self,
        segments: Arc<Vec<Arc<Segment>>>,
        end: LogPos,
        first_open: Option<i64>,
    ) {
        let mut sync = self.sync.lock();
        debug_assert!(sync.frozen, "a truncation must exclude running syncs");
        sync.truncated(&segments, end.offset);
        let mut view = self.view.write();
        debug_assert!(end.offset < view.end.offset, "a truncation lowers the readers' log end");
        view.segments = segments;
        view.end = end;
        view.pending_erasures.retain(0..end.offset);
        if view.hw.offset >= end.offset {
            view.hw = end;
        }
        view.log_start = view.log_start.min(end.offset);
        if !bugs::on(Bug::LsoKeptAfterTruncation) {
            sync.first_open = first_open;
        }
        sync.update_last_stable(&mut view);
        sync.assert_consistent(&view);
    }
    /// Like [`Self::freeze`], for a reset of the whole log to `offset`.
    pub(crate) fn freeze_all(&self, offset: i64) {
        let mut sync = self.sync.lock();
        sync.frozen = true;
        sync.durable = 0;
        let mut view = self.view.write();
        view.log_start = view.log_start.min(offset);
    }
    /// The log is empty, and begins at `end`.
    pub(crate) fn install_empty(&self, segments: Arc<Vec<Arc<Segment>>>, end: LogPos) {
        let mut sync = self.sync.lock();
        debug_assert!(
            sync.frozen || self.view.read().segments.is_empty(),
            "a reset must exclude running syncs"
        );
        sync.truncated(&segments, end.offset);
        sync.first_open = None;
        sync.uncommitted_markers.clear();
        *self.view.write() =
            LogView { segments, log_start: end.offset, hw: end, end, ..LogView::empty() };
    }

    // ---- a log with other replicas ----

    /// Sets the high watermark and makes the log replicated. Returns whether the watermark changed.
    pub(crate) fn set_high_watermark(&self, offset: i64) -> Result<bool, LogError> {
        for _ in 0..ATTEMPTS {
            let (view, generation) = {
                let mut sync = self.sync.lock();
                let batch_ends = sync.batch_ends.get_or_insert_default();
                let mut view = self.view.write();
                let to = offset.clamp(view.log_start, view.end.offset);
                if to == view.hw.offset {
                    return Ok(false);
                }
                if let Some(position) =
                    if to == view.end.offset { Some(view.end) } else { batch_ends.at(to) }
                {
                    view.hw = position;
                    sync.update_last_stable(&mut view);
                    sync.assert_consistent(&view);
                    break;
                }
                (view.clone(), sync.generation)
            };
            let (segment, position) =
                self.position_of(&view, offset.clamp(view.log_start, view.end.offset))?;
            let mut sync = self.sync.lock();
            let mut now = self.view.write();
            if sync.generation == generation
                && now.segments.iter().any(|s| Arc::ptr_eq(s, &segment))
            {
                if now.hw.offset == position.offset {
                    return Ok(false);
                }
                now.hw = position;
                sync.update_last_stable(&mut now);
                sync.assert_consistent(&now);
                break;
            }
        }
        self.queue.request_checkpoint();
        Ok(true)
    }

    /// The last batch boundary at or before `offset`.
    fn position_of(&self, view: &LogView, offset: i64) -> Result<(Arc<Segment>, LogPos), LogError> {
        let i = view.segments.partition_point(|s| s.base < offset).saturating_sub(1);
        let segment = view.segments.get(i).ok_or(LogError::Gone)?;
        let end = visible_end(&view.segments, i, view.end);
        let found = segment.locate(
            &*self.folder.store.disk,
            &*segment.log.open()?,
            offset,
            end,
            self.folder.config().index_interval_bytes,
        )?;
        let (pos, offset) =
            found.map_or((end, offset), |(pos, h)| (pos, offset.min(h.base_offset)));
        Ok((segment.clone(), LogPos { offset, segment: segment.base, pos }))
    }

    /// Makes the high watermark follow the durable offset again, or the log end under `page-cache`.
    pub(crate) fn set_unreplicated(self: &Arc<Self>) {
        let written = self.folder.config().durability == Durability::PageCache;
        {
            let mut sync = self.sync.lock();
            if sync.batch_ends.take().is_none() {
                return;
            }
            let mut view = self.view.write();
            if written && sync.unsynced_transaction().is_none() || sync.durable >= view.end.offset {
                view.hw = view.end;
                sync.update_last_stable(&mut view);
            }
        }
        // Data that is not durable yet becomes visible when it is synced.
        self.request_sync(false);
        self.call_hook();
    }

    /// Moves the log start toward `offset`, as far as the log is visible and durable.
    pub(crate) fn raise_start(&self, offset: i64) {
        let sync = self.sync.lock();
        let mut view = self.view.write();
        // The log start must not exceed the durable offset.
        let offset = offset.min(view.hw.offset).min(sync.durable);
        view.log_start = view.log_start.max(offset);
        sync.assert_consistent(&view);
    }

    // ---- jobs ----

    /// The work pending for a job.
    pub(crate) fn sync_cost(&self) -> SyncCost {
        let fsync = self.folder.config().durability == Durability::Fsync;
        let sync = self.sync.lock();
        if !sync.want_sync || self.folder.is_deleted() {
            return SyncCost::default();
        }
        let upto = self.view.read().end;
        let end = |s: &Segment| if s.base == upto.segment { upto.pos } else { s.size() };
        let bytes = sync.dirty.iter().map(|d| end(&d.segment).saturating_sub(d.journaled_to)).sum();
        let files = sync.dirty.len()
            + sync.files.len()
            + usize::from(sync.dir_entries)
            + usize::from(sync.root_entry);
        let awaited = fsync || sync.unsynced_transaction().is_some();
        let awaited_records = if awaited { (upto.offset - sync.durable).max(0) } else { 0 };
        let can_journal = awaited && bytes > 0 && !sync.frozen;
        SyncCost { can_journal, bytes, awaited_records, files: files as u64 }
    }

    /// Takes the pending work if a sync was requested.
    pub(crate) fn take_job(&self) -> SyncJob {
        let mut sync = self.sync.lock();
        sync.queued = false;
        let wanted = sync.want_sync;
        self.take(&mut sync, wanted)
    }
    /// Takes everything that is not synced, wanted or not. The partition stays queued if it was.
    pub(crate) fn take_all(&self) -> SyncJob {
        let mut sync = self.sync.lock();
        self.take(&mut sync, true)
    }
    fn take(&self, sync: &mut SyncState, all: bool) -> SyncJob {
        let upto = self.view.read().end;
        let generation = sync.generation;
        let mut job = SyncJob {
            sync: all,
            dirty: Vec::new(),
            recent: RecentWrites::default(),
            files: Vec::new(),
            dir_entries: false,
            root_entry: false,
            upto,
            generation,
        };
        if all {
            sync.want_sync = false;
            job.dirty = std::mem::take(&mut sync.dirty);
            job.recent = std::mem::take(&mut sync.recent);
            job.files = std::mem::take(&mut sync.files);
            job.dir_entries = std::mem::take(&mut sync.dir_entries);
            job.root_entry = std::mem::take(&mut sync.root_entry);
        }
        job
    }

    /// The journal holds the job's bytes: they are durable, and the files are synced later.
    pub(crate) fn finish_journaled_job(&self, job: SyncJob) {
        self.finish_job(&job);
        let mut sync = self.sync.lock();
        for d in &job.dirty {
            let journaled_to = job.end(&d.segment);
            if let Some(again) = sync.dirty.iter_mut().find(|a| Arc::ptr_eq(&a.segment, &d.segment))
            {
                // Written to meanwhile, from where the job ends, and pinned for that.
                again.journaled_to = again.journaled_to.max(journaled_to);
                d.segment.log.unpin();
            } else {
                sync.dirty.push(DirtySegment { segment: d.segment.clone(), journaled_to });
            }
        }
        sync.files.extend(job.files);
        sync.dir_entries |= job.dir_entries;
        sync.root_entry |= job.root_entry;
    }

    /// Everything of the job is durable.
    pub(crate) fn finish_job(&self, job: &SyncJob) {
        let mut sync = self.sync.lock();
        if sync.generation == job.generation && !sync.frozen {
            debug_assert!(
                job.upto.offset <= self.view.read().end.offset,
                "a sync covers truncated records"
            );
            sync.durable = sync.durable.max(job.upto.offset);
            if sync.batch_ends.is_none() {
                let mut view = self.view.write();
                if view.hw.offset < job.upto.offset {
                    view.hw = job.upto;
                    sync.update_last_stable(&mut view);
                }
                sync.assert_consistent(&view);
            }
        }
        drop(sync);
        self.synced.notify_all();
    }

    // ---- waiting ----

    pub(crate) fn set_hook(&self, hook: OnAdvance) {
        *self.hook.write() = Some(hook);
    }
    pub(crate) fn call_hook(&self) {
        let hook = self.hook.read().clone();
        if let Some(hook) = hook {
            hook();
        }
    }
    /// Wakes all waiters.
    pub(crate) fn wake_all(&self) {
        drop(self.sync.lock());
        self.synced.notify_all();
        self.call_hook();
    }

    /// Blocks until the log is durable up to `target`. Where there is no commit thread `commit` is
    /// called in its place.
    pub(crate) fn flush_to(
        self: &Arc<Self>,
        target: i64,
        commit: impl Fn() -> Result<usize, LogError>,
    ) -> Result<(), LogError> {
        let manual = self.folder.store.options.commit == CommitMode::Manual;
        loop {
            let mut sync = self.sync.lock();
            let end = self.view.read().end.offset;
            if sync.durable >= target.min(end) {
                return Ok(());
            }
            if let Some(e) = self.folder.store.offline() {
                return Err(e);
            }
            if self.folder.is_deleted() {
                return Err(LogError::Gone);
            }
            sync.want_sync = true;
            let queue = !std::mem::replace(&mut sync.queued, true);
            if queue {
                // The queue's lock is a leaf; taking it here keeps the wake-up from being missed.
                self.queue.push(self.clone());
            }
            if manual {
                drop(sync);
                commit()?;
            } else {
                self.synced.wait(&mut sync);
            }
        }
    }

    /// Asks for a sync of the directory and of everything dirty.
    pub(crate) fn request_sync(self: &Arc<Self>, dir_entries: bool) {
        let mut sync = self.sync.lock();
        sync.want_sync = true;
        sync.dir_entries |= dir_entries;
        let queue = !std::mem::replace(&mut sync.queued, true);
        drop(sync);
        if queue {
            self.queue.push(self.clone());
        }
    }
}

/// A partition's pending sync work.
#[derive(Default)]
struct SyncState {
    queued: bool,
    dirty: Vec<DirtySegment>,
    recent: RecentWrites,
    /// Other new files, to be synced once.
    files: Vec<Arc<dyn DiskFile>>,
    dir_entries: bool,
    root_entry: bool,
    /// Something has to be synced (under class page-cache most appends only notify).
    want_sync: bool,
    durable: i64,
    /// When `flush.ms` last asked for a sync, by the wall clock; 0: never.
    flushed_ms: i64,
    /// Counts truncations: a sync that began before one says nothing of what came after.
    generation: u64,
    /// A truncation is under way.
    frozen: bool,
    /// Some for a replicated log, whose appends and syncs do not advance the high watermark.
    batch_ends: Option<BatchEnds>,
    /// Offsets that include every unsynced transactional batch.
    transactional: Range<i64>,
    /// Where the oldest open transaction starts.
    first_open: Option<i64>,
    uncommitted_markers: VecDeque<UncommittedMarker>,
}

/// A transaction marker at or above the high watermark.
struct UncommittedMarker {
    offset: i64,
    /// Where the oldest open transaction started just before it.
    first_open: i64,
    /// The producer id and first offset of the transaction that it ends.
    ended: Option<(i64, i64)>,
}

impl SyncState {
    fn unsynced_transaction(&self) -> Option<i64> {
        (self.durable < self.transactional.end).then(|| self.transactional.start.max(self.durable))
    }

    /// Follows each change of the high watermark under the same lock, so that readers get both from
    /// one view (KAFKA-9807).
    fn update_last_stable(&mut self, view: &mut LogView) {
        while self.uncommitted_markers.front().is_some_and(|marker| marker.offset < view.hw.offset)
        {
            self.uncommitted_markers.pop_front();
        }
        view.first_unstable =
            self.uncommitted_markers.front().map(|m| m.first_open).or(self.first_open);
    }

    /// The order of a log's offsets, which holds whenever the locks are free. The log start may be
    /// above the high watermark, if a follower's first batch lies after a gap.
    fn assert_consistent(&self, view: &LogView) {
        let end = view.end.offset;
        debug_assert!(view.log_start <= end, "log start {} is above the end {end}", view.log_start);
        debug_assert!(view.hw.offset <= end, "watermark {} is above the end {end}", view.hw.offset);
        debug_assert!(
            self.durable <= end,
            "durable offset {} is above the end {end}",
            self.durable
        );
    }

    /// Whether `flush.ms` asks for a sync with this append. The first append of all begins the
    /// count.
    fn overdue(&mut self, now_ms: i64, flush_ms: i64) -> bool {
        if flush_ms == i64::MAX {
            return false;
        }
        let due = self.flushed_ms != 0 && now_ms.saturating_sub(self.flushed_ms) >= flush_ms;
        if due || self.flushed_ms == 0 {
            self.flushed_ms = now_ms;
        }
        due
    }
    /// Bytes were written at `at`, the end of the segment until then.
    fn mark_dirty(&mut self, segment: &Arc<Segment>, at: u64) {
        if !self.dirty.iter().any(|d| Arc::ptr_eq(&d.segment, segment)) {
            segment.log.pin();
            self.dirty.push(DirtySegment { segment: segment.clone(), journaled_to: at });
        }
    }
    /// Records a truncation to `end`, which synced the segments in `left`.
    fn truncated(&mut self, left: &[Arc<Segment>], end: i64) {
        self.generation += 1;
        self.frozen = false;
        self.recent = RecentWrites::default();
        self.durable = end;
        self.transactional = 0..0;
        self.uncommitted_markers.retain(|marker| marker.offset < end);
        if let Some(batch_ends) = &mut self.batch_ends {
            batch_ends.truncate(end);
        }
        let (keep, gone): (Vec<_>, Vec<_>) = std::mem::take(&mut self.dirty)
            .into_iter()
            .partition(|d| left.iter().any(|s| Arc::ptr_eq(s, &d.segment)));
        self.dirty = keep;
        for d in gone {
            d.segment.log.unpin();
        }
    }
}
