//! Log compaction (Kafka's `LogCleaner`). The last record of each key is kept, and offsets never
//! change. A tombstone stays for `delete.retention.ms` after its first compaction (the delete
//! horizon, KIP-534). An idempotent producer's last batch stays, if necessary empty, to preserve
//! its sequence. Aborted records are removed and supersede nothing. A transaction marker expires
//! like a tombstone once its transaction has no batches left.
//!
//! Only sealed, stable and durable segments are compacted. A group of them is written to
//! `.log.cleaned`, synced, and renamed to `.log.swap`, which is the commit point. After a crash,
//! [`crate::state::load`] completes the swap. The recovery point is checkpointed first, so recovery
//! never scans a compacted segment. Keys that do not fit the bounded map wait for the next run.

use super::PartitionLog;
use super::compact_producers::ProducerRetention;
use crate::append::options_of;
use crate::batch::{BatchHeader, CrcScan, HeaderScan, ScanError};
use crate::config::LogConfig;
use crate::error::LogError;
use crate::partition_dir::PartitionDir;
use crate::segment::{IndexEntries, Segment, SegmentTimestamps, file_name};
use crate::state::load::install_swap;
use crate::txn_index::AbortedTxn;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::{DiskFile, OpenMode};
use wellhead_base::limits::DECOMPRESSED_BATCH_BYTES_MAX;
use wellhead_record::{
    BatchBuilder, BatchError, BatchRef, BuilderOptions, Codec, set_max_timestamp,
};

/// The result of a compaction run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CompactionStats {
    /// False: the log was not due (or its policy does not compact).
    pub ran: bool,
    pub bytes_before: u64,
    pub bytes_after: u64,
    pub records_removed: u64,
    /// Those of them that had no key: they were written before the topic compacted.
    pub keyless_removed: u64,
    /// More is due than one run's memory could hold; call again.
    pub more: bool,
}

/// The size of one key in the map, including its share of free slots.
const ENTRY_BYTES: usize = 64;
/// Output is written in pieces of about this size.
const WRITE_BYTES: usize = 1 << 20;

/// The last offset of each key (Kafka's `OffsetMap`). Keys are stored as 128-bit randomly keyed
/// hashes, so collisions are negligible and cannot be crafted.
struct KeyOffsetMap {
    hashers: [RandomState; 2],
    last: HashMap<u128, i64>,
    max: usize,
    /// Everything below this offset is in the map.
    end: i64,
    /// Tombstones and markers from this offset on stay, since a replica may not have them yet.
    keep_tombstones_from: i64,
}
impl KeyOffsetMap {
    fn hash(&self, key: &[u8]) -> u128 {
        u128::from(self.hashers[0].hash_one(key)) << 64 | u128::from(self.hashers[1].hash_one(key))
    }
    fn last(&self, key: &[u8]) -> Option<i64> {
        self.last.get(&self.hash(key)).copied()
    }
}

/// The cleanable segments and the first dirty offset.
struct CompactionPlan {
    cleanable: Vec<Arc<Segment>>,
    /// The offset after the last of them.
    end: i64,
    first_dirty: i64,
}

impl PartitionLog {
    /// Compacts the log if its policy asks for it and it is due. Takes long; for a background
    /// thread.
    pub fn compact(&self, now_ms: i64) -> Result<CompactionStats, LogError> {
        self.compact_replica(now_ms, i64::MAX, i64::MAX)
    }

    /// The same, but no tombstone or marker at or above `keep_tombstones_from` expires, and no
    /// record at or above `keep_from` is removed.
    pub fn compact_replica(
        &self,
        now_ms: i64,
        keep_tombstones_from: i64,
        keep_from: i64,
    ) -> Result<CompactionStats, LogError> {
        let config = self.config();
        if !config.cleanup.compact {
            return Ok(CompactionStats::default());
        }

        self.load()?;
        let _cleaning = self.cleaning.lock();
        if let Some(e) = self.failed() {
            return Err(e);
        }

        self.roll_for_lag(&config, now_ms)?;
        let Some(plan) = self.plan(&config, now_ms, keep_from)? else {
            return Ok(CompactionStats::default());
        };

        self.flush_to(plan.end)?;
        self.take_durable_snapshot()?;
        self.dir.checkpoint()?;
        let last_records = self.log()?.producers().last_records();
        let mut producers = ProducerRetention::new(last_records, &self.snapshot_view()?.segments);
        let map = KeyOffsetMap { keep_tombstones_from, ..self.map_keys(&plan, &producers)? };

        self.cleaning_end.fetch_max(map.end, Ordering::SeqCst);

        let mut done =
            CompactionStats { ran: true, more: map.end < plan.end, ..CompactionStats::default() };
        let segments: Vec<_> =
            plan.cleanable.iter().filter(|s| s.base < map.end).cloned().collect();
        for group in groups(&segments, &config) {
            match self.clean_group(group, &map, &mut producers, &config, now_ms, &mut done) {
                Ok(removed) => done.records_removed += removed,
                // Already reported. Skip this group and compact the others.
                Err(LogError::Corrupt { .. }) if self.folder.writable().is_ok() => {
                    producers.saw_corruption = true;
                }
                Err(e) => return Err(e),
            }
        }

        self.folder.store.checkpoints.set_cleaner_offset(
            self.topic(),
            self.partition(),
            map.end,
        )?;
        if done.keyless_removed > 0 {
            tracing::warn!(
                "{}-{}: compaction removed {} records that have no key; they were written \
                 before cleanup.policy=compact was set",
                self.topic(),
                self.partition(),
                done.keyless_removed,
            );
        }
        Ok(done)
    }

    /// The offset up to which this replica has compacted its log.
    pub fn cleaner_offset(&self) -> i64 {
        self.folder.store.checkpoints.cleaner_offset(self.topic(), self.partition())
    }

    /// [`Self::cleaner_offset`], or the end of a run that has begun to replace segments.
    pub fn compaction_end(&self) -> i64 {
        let end = self.cleaner_offset().max(self.cleaning_end.load(Ordering::SeqCst));
        // The log may have been truncated since.
        end.min(self.log_end_offset())
    }

    /// Seals the active segment when its oldest record has waited for compaction for long enough.
    fn roll_for_lag(&self, config: &LogConfig, now_ms: i64) -> Result<(), LogError> {
        if config.max_compaction_lag_ms == i64::MAX {
            return Ok(());
        }
        let mut log = self.log()?;
        let Some(active) = self.syncer.view().segments.last().cloned() else { return Ok(()) };
        let first =
            active.times(&*self.folder.store.disk, config.index_interval_bytes, false)?.first;
        let since = if first >= 0 { first } else { active.created_ms };
        if active.size() > 0 && now_ms.saturating_sub(since) > config.max_compaction_lag_ms {
            log.roll_now(&self.syncer, now_ms)?;
            drop(log);
            self.syncer.request_sync(true);
        }
        Ok(())
    }

    /// None: nothing is due.
    fn plan(
        &self,
        config: &LogConfig,
        now_ms: i64,
        keep_from: i64,
    ) -> Result<Option<CompactionPlan>, LogError> {
        let view = self.snapshot_view()?;
        let (disk, interval) = (&*self.folder.store.disk, config.index_interval_bytes);
        let mut first_dirty = self.cleaner_offset();
        if first_dirty < view.log_start || first_dirty > view.end.offset {
            first_dirty = view.log_start;
        }

        let (mut clean, mut dirty) = (0u64, 0u64);
        let mut plan = CompactionPlan { cleanable: Vec::new(), end: 0, first_dirty };
        let mut overdue = false;
        for pair in view.segments.windows(2) {
            let (s, next) = (&pair[0], pair[1].base);
            let times = match s.times(disk, interval, true) {
                Ok(times) => times,
                // The corrupt segment is skipped later; the others are compacted.
                Err(e @ LogError::Corrupt { .. }) => {
                    drop(self.folder.damaged_in(s, e));
                    SegmentTimestamps::NONE
                }
                Err(e) => return Err(e),
            };

            let young = config.min_compaction_lag_ms > 0
                && times.max.0 > now_ms.saturating_sub(config.min_compaction_lag_ms);
            if next > view.last_stable().min(keep_from) || young {
                break;
            }

            if next <= first_dirty {
                clean += s.size();
            } else {
                dirty += s.size();
                overdue |= config.max_compaction_lag_ms != i64::MAX
                    && times.first >= 0
                    && now_ms.saturating_sub(times.first) > config.max_compaction_lag_ms;
            }
            plan.cleanable.push(s.clone());
            plan.end = next;
        }

        let due = dirty > 0
            && (overdue
                || dirty as f64 / (clean + dirty) as f64 > config.min_cleanable_dirty_ratio);
        Ok(due.then_some(plan))
    }

    /// Reads the keys of what was not compacted yet.
    fn map_keys(
        &self,
        plan: &CompactionPlan,
        producers: &ProducerRetention,
    ) -> Result<KeyOffsetMap, LogError> {
        let max = (self.folder.store.options.dedupe_buffer_bytes / ENTRY_BYTES).max(1_000);
        let mut map = KeyOffsetMap {
            hashers: [RandomState::new(), RandomState::new()],
            last: HashMap::new(),
            max,
            end: plan.first_dirty,
            keep_tombstones_from: i64::MAX,
        };

        let (mut scratch, mut keys) = (Vec::new(), Vec::new());
        for s in &plan.cleanable {
            let file = s.log.open()?;
            let mut batches = VerifiedBatches::new(&self.folder, s, &*file);
            loop {
                let (pos, h) = match batches.next() {
                    Ok(Some(found)) => found,
                    Ok(None) => break,
                    // Keys after the corruption are unknown, so their older records are kept.
                    Err(LogError::Corrupt { .. }) => break,
                    Err(e) => return Err(e),
                };

                let aborted = producers.is_aborted(&h) && !bugs::on(Bug::AbortedKeyCompacts);
                if h.last_offset() < plan.first_dirty || h.is_control() || aborted {
                    continue;
                }
                let Some(batch) = batches.intact(pos, &h) else { continue };
                if map.last.len() + h.record_count as usize > map.max && !map.last.is_empty() {
                    map.end = h.base_offset.max(map.end);
                    return Ok(map);
                }

                // All keys or none: an unreadable batch must not supersede older records.
                keys.clear();
                let read = batch.records(&mut scratch, DECOMPRESSED_BATCH_BYTES_MAX).and_then(
                    |mut records| {
                        records.try_for_each(|r| {
                            let r = r?;
                            keys.extend(
                                r.key
                                    .filter(|_| r.offset >= plan.first_dirty)
                                    .map(|key| (map.hash(key), r.offset)),
                            );
                            Ok(())
                        })
                    },
                );
                match read {
                    Ok(()) => map.last.extend(keys.drain(..)),
                    Err(e) => drop(self.folder.damaged_at(h.base_offset, s.bad_batch(pos, e))),
                }
                map.end = h.next_offset();
            }
        }

        map.end = plan.end;
        Ok(map)
    }

    /// Compacts the group and swaps it in. Returns the number of removed records.
    fn clean_group(
        &self,
        group: &[Arc<Segment>],
        map: &KeyOffsetMap,
        producers: &mut ProducerRetention,
        config: &LogConfig,
        now_ms: i64,
        done: &mut CompactionStats,
    ) -> Result<u64, LogError> {
        let disk = &*self.folder.store.disk;
        let base = group[0].base;
        let path = self.path().join(file_name(base, "log.cleaned"));
        let io = |e| LogError::io("writing", &path, e);
        let file = disk.open(&path, OpenMode::Create).map_err(io)?;
        file.set_len(0).map_err(io)?;
        let mut out = CleanedSegmentWriter {
            file: &*file,
            at: 0,
            buf: Vec::new(),
            entries: IndexEntries::new(config.index_interval_bytes),
        };

        let (mut removed, mut changed) = (0, false);
        let mut scratch = Vec::new();
        for s in group {
            let input = s.log.open()?;
            let mut batches = VerifiedBatches::new(&self.folder, s, &*input);
            while let Some((pos, h)) = batches.next()? {
                let Some(batch) = batches.intact(pos, &h) else {
                    producers.saw_corruption = true;
                    out.put(&batches.raw(pos, &h)?);
                    continue;
                };

                let mut keyless = 0;
                let cleaned = clean_batch(
                    (&h, &batch),
                    map,
                    producers,
                    now_ms,
                    config.delete_retention_ms,
                    &mut scratch,
                    &mut keyless,
                );
                let cleaned = cleaned.unwrap_or_else(|e| {
                    // Keep the unreadable batch for manual recovery.
                    drop(self.folder.damaged_at(h.base_offset, s.bad_batch(pos, e)));
                    keyless = 0;
                    CleanedBatch::Same
                });

                done.keyless_removed += keyless;
                changed |= !matches!(cleaned, CleanedBatch::Same);
                match cleaned {
                    CleanedBatch::Same => out.put(batch.bytes()),
                    CleanedBatch::Gone => removed += h.record_count as u64,
                    CleanedBatch::Rewritten(bytes, kept) => {
                        removed += h.record_count as u64 - kept;
                        out.put(&bytes);
                    }
                }
                if out.buf.len() >= WRITE_BYTES {
                    out.flush().map_err(io)?;
                }
            }
            done.bytes_before += s.size();
        }

        out.flush().map_err(io)?;
        let (bytes_after, mut entries) = (out.at, out.entries);
        done.bytes_after += bytes_after;
        if group.len() == 1 && !changed {
            drop(file);
            crate::files::remove_if_exists(disk, &path)?;
            return Ok(0);
        }

        entries.seal();
        file.sync_data()
            .map_err(|e| self.folder.store.go_offline(&LogError::io("syncing", &path, e)))?;
        drop(file);
        self.swap(group, entries, producers.index_of(group), now_ms)?;
        Ok(removed)
    }

    /// Puts `<base>.log.cleaned` in the place of the group.
    fn swap(
        &self,
        group: &[Arc<Segment>],
        entries: IndexEntries,
        aborted: Vec<AbortedTxn>,
        now_ms: i64,
    ) -> Result<(), LogError> {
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
fn groups<'s>(segments: &'s [Arc<Segment>], config: &LogConfig) -> Vec<&'s [Arc<Segment>]> {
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
struct VerifiedBatches<'a> {
    folder: &'a PartitionDir,
    segment: &'a Segment,
    file: &'a dyn DiskFile,
    scan: CrcScan<'a>,
    /// Where the batch that was given last is damaged.
    damaged: Option<u64>,
}
impl<'a> VerifiedBatches<'a> {
    fn new(folder: &'a PartitionDir, segment: &'a Segment, file: &'a dyn DiskFile) -> Self {
        Self { folder, segment, file, scan: CrcScan::new(file, 0, segment.size()), damaged: None }
    }

    /// The next batch, valid or not. Returns `Corrupt` if its end cannot be determined.
    fn next(&mut self) -> Result<Option<(u64, BatchHeader)>, LogError> {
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
    fn intact(&self, pos: u64, h: &BatchHeader) -> Option<BatchRef<'_>> {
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

enum CleanedBatch {
    Same,
    Gone,
    /// With the number of records that stayed.
    Rewritten(Vec<u8>, u64),
}

fn clean_batch(
    (h, batch): (&BatchHeader, &BatchRef<'_>),
    map: &KeyOffsetMap,
    producers: &mut ProducerRetention,
    now_ms: i64,
    delete_retention_ms: i64,
    scratch: &mut Vec<u8>,
    keyless: &mut u64,
) -> Result<CleanedBatch, BatchError> {
    let obsolete_marker =
        producers.observe(h) || h.is_marker() && bugs::on(Bug::MarkerExpiresEarly);
    // Readers need the run's last batch to reach its end (KAFKA-17076).
    let needed = producers.is_last_of_producer(h) || h.next_offset() == map.end;
    if h.base_offset >= map.end || h.is_control() && (needed || !obsolete_marker) {
        return Ok(CleanedBatch::Same);
    }

    let aborted = producers.is_aborted(h);
    let horizon = batch.delete_horizon_ms();
    let expired =
        horizon.is_some_and(|h| now_ms >= h) && batch.last_offset() < map.keep_tombstones_from;
    let (mut kept, mut tombstones) = (0u64, false);
    let keep = |key: Option<&[u8]>, has_value: bool, offset: i64| {
        if h.is_marker() {
            return !expired;
        }
        offset >= map.end
            || !aborted
                && key.is_some_and(|k| {
                    let newest = |last| {
                        if bugs::on(Bug::CompactionDropsNewest) && offset == batch.last_offset() {
                            offset > last
                        } else {
                            offset >= last
                        }
                    };
                    map.last(k).is_none_or(newest) && (has_value || !expired)
                })
    };

    for r in batch.records(scratch, DECOMPRESSED_BATCH_BYTES_MAX)? {
        let r = r?;
        if keep(r.key, r.value.is_some(), r.offset) {
            kept += 1;
            tombstones |= r.value.is_none() || h.is_marker();
        } else {
            *keyless += u64::from(r.key.is_none());
        }
    }

    let set_horizon = tombstones && horizon.is_none();
    if kept == batch.record_count() as u64 && !set_horizon {
        // An empty batch from an earlier run is dropped once its producer has written a newer one.
        return Ok(if kept > 0 || needed { CleanedBatch::Same } else { CleanedBatch::Gone });
    }
    if kept == 0 && !needed {
        return Ok(CleanedBatch::Gone);
    }

    let mut options = options_of(batch);
    if kept == 0 {
        options = BuilderOptions { codec: Codec::None, delete_horizon_ms: None, ..options };
    } else if set_horizon {
        options.delete_horizon_ms = Some(now_ms.saturating_add(delete_retention_ms));
    }

    let mut builder = BatchBuilder::new(options);
    if kept > 0 {
        for r in batch.records(scratch, DECOMPRESSED_BATCH_BYTES_MAX)? {
            let r = r?;
            if keep(r.key, r.value.is_some(), r.offset) {
                builder.append_record(&r)?;
            }
        }
    }
    builder.set_last_offset_delta(batch.last_offset_delta())?;
    let mut bytes = builder.finish()?;
    if kept == 0 {
        // The empty batch preserves its producer's last timestamp.
        set_max_timestamp(&mut bytes, batch.timestamp_type(), batch.max_timestamp());
    }
    Ok(CleanedBatch::Rewritten(bytes, kept))
}
