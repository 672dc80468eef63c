//! Log compaction (Kafka's `LogCleaner`). The last record of each key is kept, and offsets never
//! change. A tombstone stays for `delete.retention.ms` after its first compaction (the delete
//! horizon, KIP-534). An idempotent producer's last batch stays, if necessary empty, to preserve
//! its sequence. Aborted records are removed and supersede nothing. A transaction marker expires
//! like a tombstone once its transaction has no batches left.
//!
//! Only sealed, stable and durable segments are compacted, by [`super::rewrite`]. Keys that do not
//! fit the bounded map wait for the next run. Erasure markers are never removed.

use super::PartitionLog;
use super::compact_producers::ProducerRetention;
use super::rewrite::{CleanedBatch, VerifiedBatches, groups};
use crate::append::options_of;
use crate::batch::BatchHeader;
use crate::config::LogConfig;
use crate::error::LogError;
use crate::segment::{Segment, SegmentTimestamps};
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use wellhead_base::bugs::{self, Bug};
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

        self.prepare_rewrite(plan.end)?;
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
        let (mut removed, mut scratch) = (0, Vec::new());
        let copy = self.write_cleaned(group, config, &mut |h, batch| {
            let Some(batch) = batch else {
                producers.saw_corruption = true;
                return Ok(CleanedBatch::Same);
            };
            let (retention_ms, mut keyless) = (config.delete_retention_ms, 0);
            let cleaned = clean_batch(
                (h, batch),
                map,
                producers,
                now_ms,
                retention_ms,
                &mut scratch,
                &mut keyless,
            )?;
            done.keyless_removed += keyless;
            removed += match &cleaned {
                CleanedBatch::Same => 0,
                CleanedBatch::Gone => h.record_count as u64,
                CleanedBatch::Rewritten(bytes) => {
                    (h.record_count - BatchRef::parse(bytes)?.record_count()) as u64
                }
            };
            Ok(cleaned)
        })?;

        done.bytes_before += group.iter().map(|s| s.size()).sum::<u64>();
        done.bytes_after += copy.bytes;
        self.swap(group, copy, producers.index_of(group), now_ms)?;
        Ok(removed)
    }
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
    if h.base_offset >= map.end || h.is_erasure() || h.is_control() && (needed || !obsolete_marker)
    {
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
    Ok(CleanedBatch::Rewritten(bytes))
}
