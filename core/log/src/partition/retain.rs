//! Retention by time and size, and DeleteRecords (KIP-107). Only whole segments are deleted; the
//! log start offset may lie within a segment.
//!
//! A durable producer snapshot precedes each deletion. If a full disk has no space for it, even in
//! the reserve, the deletion makes that space in steps, and tries the snapshot after each: first
//! the segments' indexes go, and then one segment at a time, oldest first. So a segment goes before
//! the snapshot only if nothing else can. [`crate::producers`] says what a crash then leaves.

use super::PartitionLog;
use crate::config::LogConfig;
use crate::error::LogError;
use crate::segment::Segment;
use crate::state::LogState;
use parking_lot::MappedMutexGuard;
use std::ops::Range;
use wellhead_base::bugs::{self, Bug};

/// Timestamps further in the future than this cause a warning.
const CLOCK_SKEW_MS: i64 = 3_600_000;

/// The result of a retention run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RetentionStats {
    pub segments_deleted: usize,
    pub bytes_deleted: u64,
}

/// What a retention run may delete, beyond the segments below the log start.
#[derive(Debug, Clone, Copy)]
pub struct RetentionScope {
    /// None while the clock cannot be trusted. Then nothing expires.
    pub now_ms: Option<i64>,
    /// Only the leader of an untiered partition applies the retention limits. Its followers adopt
    /// its log start.
    pub is_leader: bool,
    /// A replica's disk is full. Open transactions and uncommitted records may then wait for space,
    /// so they do not hold back the deletion of committed records.
    pub needs_space: bool,
    pub bounds: RetentionBounds,
}

/// The offsets from which `retention.ms` and `retention.bytes` delete nothing.
#[derive(Debug, Clone, Copy)]
pub struct RetentionBounds {
    pub by_time: i64,
    pub by_size: i64,
}

impl RetentionBounds {
    pub const NONE: Self = Self { by_time: i64::MAX, by_size: i64::MAX };
}

/// The limits of a tiered partition's local log. A negative one does not apply.
#[derive(Debug, Clone, Copy)]
pub struct LocalRetention {
    /// None while the clock cannot be trusted.
    pub now_ms: Option<i64>,
    pub retention_ms: i64,
    pub retention_bytes: i64,
    /// A segment stays this long after its last write.
    pub age_min_ms: i64,
    /// The records stay readable from the bucket.
    pub has_remote_reads: bool,
    pub bounds: RetentionBounds,
}

impl PartitionLog {
    /// The end of the segments that are past these limits. Deletes nothing, and blocks on the disk.
    pub fn local_retention_end(&self, limits: &LocalRetention) -> Result<i64, LogError> {
        let LocalRetention {
            now_ms,
            retention_ms,
            retention_bytes,
            age_min_ms,
            has_remote_reads,
            bounds,
        } = *limits;
        let view = self.snapshot_view()?;
        let mut total: u64 = view.segments.iter().map(|s| s.size()).sum();
        let age = |ms: i64| now_ms.map_or(-1, |now| now.saturating_sub(ms));
        let mut end = view.log_start;
        for (i, s) in view.segments.iter().enumerate() {
            let next = view.segments.get(i + 1).map_or(view.end.offset, |n| n.base);
            total = total.saturating_sub(s.size());
            let excess =
                next <= bounds.by_size && u64::try_from(retention_bytes).is_ok_and(|b| total >= b);
            let old = next <= bounds.by_time && retention_ms >= 0 && {
                // A future timestamp must not keep uploaded records on disk (KAFKA-20609).
                let by_records = age(self.newest_ms(s, i + 1 < view.segments.len())?);
                let is_ahead = by_records < 0 && has_remote_reads;
                (if is_ahead { age(s.written_ms()) } else { by_records }) > retention_ms
            };
            let is_recent = age_min_ms > 0 && age(s.written_ms()) < age_min_ms;
            if next > end && (is_recent || !old && !excess) {
                break;
            }
            end = end.max(next);
        }
        Ok(end)
    }

    /// The time from which a segment's retention counts.
    fn newest_ms(&self, segment: &Segment, is_sealed: bool) -> Result<i64, LogError> {
        let (disk, interval) = (&*self.folder.store.disk, self.config().index_interval_bytes);
        let max = match segment.times(disk, interval, is_sealed) {
            Ok(times) => times.max.0,
            // A corrupt segment has no timestamp, and must not block the deletion of later ones.
            Err(e @ LogError::Corrupt { .. }) => {
                drop(self.folder.damaged_in(segment, e));
                -1
            }
            Err(e) => return Err(e),
        };
        Ok(self.retention_start_ms(segment, max))
    }

    fn retention_start_ms(&self, segment: &Segment, max_timestamp: i64) -> i64 {
        if self.config().retains_from_arrival {
            max_timestamp.max(segment.arrival_ms())
        } else if max_timestamp >= 0 {
            max_timestamp
        } else {
            segment.written_ms()
        }
    }

    /// [`Self::retain_replica`] for a log without other replicas.
    pub fn retain(&self, now_ms: i64) -> Result<RetentionStats, LogError> {
        let (needs_space, bounds) = (self.full(), RetentionBounds::NONE);
        self.retain_replica(RetentionScope {
            now_ms: Some(now_ms),
            is_leader: true,
            needs_space,
            bounds,
        })
    }

    /// Deletes segments past `retention.ms` or `retention.bytes` and below the last stable offset,
    /// and expires producers. Skips an unloaded partition without retention limits. For a
    /// background thread.
    pub fn retain_replica(&self, scope: RetentionScope) -> Result<RetentionStats, LogError> {
        let RetentionScope { now_ms, is_leader, needs_space, bounds } = scope;
        let config = self.config();
        let by_policy = is_leader
            && config.cleanup.delete
            && (config.retention_ms >= 0 || config.retention_bytes >= 0);
        if !self.is_loaded() && !by_policy {
            return Ok(RetentionStats::default());
        }

        let cleaning = self.cleaning.lock();
        if let Some(e) = self.failed() {
            return Err(e);
        }
        self.retry_overdue_snapshot()?;
        let mut log = self.log()?;
        if let Some(now_ms) = now_ms {
            log.expire_producers(now_ms, config.producer_id_expiration_ms);
        }
        if !is_leader || needs_space {
            // Deleting the sealed segments makes space for the next attempt.
            self.roll_past_start(&mut log).or_else(|e| e.is_full().then_some(()).ok_or(e))?;
        }

        let view = self.syncer.view().clone();
        let passes_lso = needs_space && !bugs::on(Bug::TransactionPinsFullDisk);
        let limit = if passes_lso { view.hw.offset } else { view.last_stable() };
        let by_time = now_ms.filter(|_| by_policy && config.retention_ms >= 0);
        let mut total: u64 = view.segments.iter().map(|s| s.size()).sum();
        let mut drop_count = 0;

        for (i, s) in view.segments.iter().enumerate() {
            let sealed = i + 1 < view.segments.len();
            let next = view.segments.get(i + 1).map_or(log.end(), |n| n.base);
            if next > limit && !passes_lso || s.size() == 0 && !sealed {
                break;
            }

            let below_start = next <= view.log_start && sealed;
            let newest = self.newest_ms(s, sealed)?;
            let deleted_to = next.min(limit);
            let old = deleted_to <= bounds.by_time
                && by_time.is_some_and(|now| now.saturating_sub(newest) > config.retention_ms);
            let excess = by_policy
                && deleted_to <= bounds.by_size
                && config.retention_bytes >= 0
                && total - s.size() >= config.retention_bytes as u64;

            if !(below_start || old || excess) {
                if let Some(now_ms) = by_time
                    && newest.saturating_sub(now_ms) > CLOCK_SKEW_MS
                    && self.future_timestamp_warnings.is_first(s.base)
                {
                    self.warn_future_timestamp(newest, now_ms, s.base..next, &config);
                }
                break;
            }

            if next > limit {
                // The followers free their copies first, and can then commit the rest.
                if drop_count == 0 && limit > view.log_start {
                    drop((log, cleaning));
                    return self.delete_records(limit).map(|_| RetentionStats::default());
                }
                break;
            }
            total -= s.size();
            drop_count += 1;
        }

        if drop_count == 0 {
            return Ok(RetentionStats::default());
        }
        let end_before = log.end();
        drop(log);
        self.persist_producers()?;
        let mut log = self.log()?;
        // Nothing but an append can have come between, to the active segment or one behind it.
        if drop_count == view.segments.len() && log.end() != end_before {
            drop_count -= 1;
            if drop_count == 0 {
                return Ok(RetentionStats::default());
            }
        }

        if drop_count == self.syncer.view().segments.len() {
            // All segments have expired, so roll a new active one.
            log.roll_now(&self.syncer, self.folder.store.clock.wall_ms())?;
        }
        self.drop_segments(log, drop_count)
    }

    /// Seals an active segment that begins with deleted records, so that it can be deleted too.
    fn roll_past_start(&self, log: &mut LogState) -> Result<(), LogError> {
        let view = self.syncer.view().clone();
        if view.segments.last().is_some_and(|active| active.base < view.log_start) {
            log.roll_now(&self.syncer, self.folder.store.clock.wall_ms())?;
            self.syncer.request_sync(true);
        }
        Ok(())
    }

    /// Whether all records are past `retention.ms`, including the uncommitted ones.
    pub fn is_expired(&self) -> bool {
        let (config, store) = (self.config(), &self.folder.store);
        let by_time = config.cleanup.delete && config.retention_ms >= 0;
        let Some(now_ms) = store.clock.expiry_ms().filter(|_| by_time) else { return false };
        let Ok(_log) = self.log() else { return false };
        let segments = self.syncer.view().segments.clone();
        segments.iter().enumerate().filter(|(_, s)| s.size() > 0).all(|(i, s)| {
            let times = s.times(&*store.disk, config.index_interval_bytes, i + 1 < segments.len());
            let newest = times.map(|t| self.retention_start_ms(s, t.max.0));
            newest.is_ok_and(|newest| now_ms.saturating_sub(newest) > config.retention_ms)
        })
    }

    /// As in Kafka, a future timestamp retains its segment and all later ones.
    fn warn_future_timestamp(
        &self,
        newest: i64,
        now_ms: i64,
        offsets: Range<i64>,
        config: &LogConfig,
    ) {
        let days = |ms: i64| ms as f64 / 86_400_000.0;
        tracing::warn!(
            "{}-{}: a record in offsets {} to {} is dated {:.1} days ahead (timestamp \
             {newest}), so retention.ms deletes neither it nor later records for {:.1} days. \
             To free space sooner, set retention.bytes or delete the records before offset \
             {}. Lower message.timestamp.after.max.ms (now {}) to reject such records. This \
             is logged once",
            self.topic(),
            self.partition(),
            offsets.start,
            offsets.end - 1,
            days(newest.saturating_sub(now_ms)),
            days(newest.saturating_sub(now_ms).saturating_add(config.retention_ms)),
            offsets.end,
            config.timestamp_after_max_ms,
        );
    }

    /// Moves the log start to `before` (-1: the high watermark) durably, and drops whole segments
    /// below. Returns the new log start.
    pub fn delete_records(&self, before: i64) -> Result<i64, LogError> {
        let _cleaning = self.cleaning.lock();
        if let Some(e) = self.failed() {
            return Err(e);
        }
        // The log start must not exceed the durable offset.
        self.flush_to(self.offsets()?.high_watermark)?;
        let log = self.log()?;
        let view = self.syncer.view().clone();
        let before = if before == -1 { view.hw.offset } else { before };
        if before < 0 || before > view.hw.offset {
            return Err(LogError::OutOfRange {
                offset: before,
                log_start: view.log_start,
                log_end: view.hw.offset,
            });
        }
        if before <= view.log_start {
            // Retention may have moved it here, and that its segments are gone may not be durable
            // yet.
            self.record_start(before)?;
            return Ok(view.log_start);
        }
        // Persist before responding, so that deleted records never reappear. Persist before
        // updating the view, so that a retry after a failed write does not skip it.
        if !bugs::on(Bug::LogStartNotKept) {
            self.folder.store.checkpoints.set_log_start(self.topic(), self.partition(), before)?;
        }
        self.syncer.set_log_start(before);
        let whole = view.segments.windows(2).take_while(|w| w[1].base <= before).count();
        drop(log);
        if whole > 0 {
            self.persist_producers()?;
        }
        self.drop_segments(self.log()?, whole)?;
        Ok(before)
    }

    /// Deletes the segments below the committed offset `start`, and then checkpoints it. Returns
    /// `full` if there are none.
    pub(super) fn delete_then_record_start(
        &self,
        start: i64,
        full: LogError,
    ) -> Result<(), LogError> {
        let _cleaning = self.cleaning.lock();
        self.folder.writable()?;
        let mut log = self.log()?;
        let has_records = self.syncer.view().segments.last().is_some_and(|s| s.base < start);
        if has_records && start == log.end() {
            // If this fails, the sealed segments are still deleted.
            let _ = log.roll_now(&self.syncer, self.folder.store.clock.wall_ms());
        }
        drop(log);
        let whole =
            self.syncer.view().segments.windows(2).take_while(|w| w[1].base <= start).count();
        if whole == 0 {
            return Err(full);
        }
        self.persist_producers()?;
        self.drop_segments(self.log()?, whole)?;
        self.record_start(start)
    }

    /// Snapshots the producer state before segments are deleted. A lack of space is no error, since
    /// the deletion frees space. The snapshot is then overdue.
    pub(super) fn persist_producers(&self) -> Result<(), LogError> {
        let has_producers = !self.log()?.producers().is_empty();
        let is_overdue = match if has_producers { self.take_durable_snapshot() } else { Ok(()) } {
            Ok(()) => false,
            Err(e) if e.is_full() => {
                if !self.log()?.is_snapshot_overdue {
                    let path = self.path().display();
                    tracing::warn!("the producer snapshot of {path} waits for space: {e}");
                }
                self.rely_on_newest_snapshot().or_else(|e| e.is_full().then_some(()).ok_or(e))?;
                true
            }
            Err(e) => return Err(e),
        };
        self.log()?.is_snapshot_overdue = is_overdue;
        Ok(())
    }

    fn retry_overdue_snapshot(&self) -> Result<(), LogError> {
        if self.log()?.is_snapshot_overdue {
            self.persist_producers()?;
        }
        Ok(())
    }

    /// The snapshot of the last roll covers the sealed segments, but is not synced.
    fn rely_on_newest_snapshot(&self) -> Result<(), LogError> {
        let synced = self.log()?.sync_newest_snapshot(&self.folder)?;
        synced.map_or(Ok(()), |offset| self.rely_on_snapshot(offset))
    }

    /// Deletes the first `count` segments, removing their files after the lock is released. Failed
    /// removals are retried oldest first, because recovery would treat a hole as data loss.
    fn drop_segments(
        &self,
        mut log: MappedMutexGuard<'_, LogState>,
        count: usize,
    ) -> Result<RetentionStats, LogError> {
        if count > 0 {
            self.invalidate_journal(true)?;
            let start = self.syncer.view().segments.get(count).map(|s| s.base);
            // Records for a restart that they were not lost. On a full disk they are deleted
            // anyway.
            if let Some(start) = start.filter(|_| self.folder.has_peers()) {
                let _ = self.record_start(start);
            }
        }
        let (dropped, needs_space) =
            (log.drop_first(&self.syncer, count)?, log.is_snapshot_overdue);
        drop(log);
        let (disk, mut done) = (&*self.folder.store.disk, RetentionStats::default());
        let mut remove = || {
            if needs_space {
                // A file with unsynced bytes cannot be closed.
                self.dir.sync_now(&self.syncer)?;
                dropped.iter().try_for_each(|s| s.release_space(disk))?;
                self.retry_overdue_snapshot()?;
            }
            for s in &dropped {
                s.remove_files(disk)?;
                done.segments_deleted += 1;
                done.bytes_deleted += s.size();
                if needs_space {
                    self.retry_overdue_snapshot()?;
                }
            }
            Ok(())
        };
        if let Err(e) = remove() {
            self.log()?.keep_leftovers(&dropped[done.segments_deleted..]);
            return Err(e);
        }
        if done.segments_deleted > 0 {
            self.syncer.request_sync(true);
        }
        Ok(done)
    }
}
