//! Segment rolling by size, age and index size. The caller holds the state lock.

use super::LogState;
use crate::append::{self, AppendInfo};
use crate::checkpoint as names;
use crate::config::LogConfig;
use crate::disk_full::write_class;
use crate::error::LogError;
use crate::partition_dir::PartitionDir;
use crate::segment::{Segment, file_name};
use crate::sync::Syncer;
use std::sync::Arc;
use wellhead_base::TopicId;
use wellhead_base::env::OpenMode;

/// A segment to append to, with the new list of segments if it was just made.
type TargetSegment = (Arc<Segment>, Option<Arc<Vec<Arc<Segment>>>>);

/// A new segment starts at the log end, which recovery relies on. A gap from the leader's
/// compaction lies inside it, unless the gap overflows the relative offsets.
fn base_for(end: i64, first: i64, next: i64) -> i64 {
    if next - 1 - end > i64::from(i32::MAX) { first } else { end }
}

impl LogState {
    /// The segment that takes these batches.
    pub(super) fn segment_for(
        &mut self,
        syncer: &Syncer,
        config: &LogConfig,
        info: &AppendInfo,
        prepared: &append::PreparedAppend,
        next: i64,
    ) -> Result<TargetSegment, LogError> {
        let (space, topic) = (&syncer.folder().store.space, syncer.folder().topic());
        space.admit(topic, info.origin)?;
        let mut attempt = || self.active_or_new(syncer, config, info, prepared, next);
        attempt().or_else(|e| {
            let (class, mut target) = (write_class(topic, info.origin), None);
            space.retry(class, e, &mut || attempt().map(|made| target = Some(made)))?;
            Ok(target.expect("the retry has succeeded"))
        })
    }

    fn active_or_new(
        &mut self,
        syncer: &Syncer,
        config: &LogConfig,
        info: &AppendInfo,
        prepared: &append::PreparedAppend,
        next: i64,
    ) -> Result<TargetSegment, LogError> {
        let p = syncer.folder();
        let segments = syncer.view().segments.clone();
        let first = prepared.batches[0].header.base_offset;
        if let Some(active) = segments.last() {
            let bytes = prepared.batches.iter().map(|b| b.header.len).sum::<u64>();
            let newest =
                prepared.batches.iter().map(|b| b.header.max_timestamp).max().unwrap_or(-1);
            if !must_roll(p, active, config, bytes, newest, info.now_ms, next)? {
                return Ok((active.clone(), None));
            }
            let base = base_for(self.end, first, next);
            // An empty segment is never rolled.
            if base > active.base {
                let list = self.roll(syncer, base, info.now_ms)?;
                return Ok((list.last().expect("just rolled").clone(), Some(list)));
            }
            return Ok((active.clone(), None));
        }

        self.make_dir(syncer)?;
        let base = base_for(self.end, first, next);
        if self.has_first_offset {
            // Tells a restart that no earlier segment was lost. The folder is durable first, since
            // a start without a folder means that it was lost.
            let root = &p.store.path;
            let synced = p.store.disk.sync_dir(root);
            synced.map_err(|e| p.store.go_offline(&LogError::io("syncing", root, e)))?;
            p.store.checkpoints.set_log_start(p.topic(), p.partition(), base)?;
        }

        let segment = Segment::create(&p.store.pool, p.path(), base, info.now_ms)
            .map_err(|e| LogError::io("making", &p.path().join(file_name(base, "log")), e))?;
        let segment = Arc::new(segment);
        syncer.on_first_segment();
        Ok((segment.clone(), Some(Arc::new(vec![segment]))))
    }

    /// The partition's directory and its `partition.metadata`, on the first append.
    fn make_dir(&mut self, syncer: &Syncer) -> Result<(), LogError> {
        let p = syncer.folder();
        if self.dir_created {
            return Ok(());
        }
        let disk = &*p.store.disk;
        // After a crash, stale checkpoints of a previous partition with this name would apply to
        // this one.
        p.store.checkpoints.forget(&[(p.topic().to_owned(), p.partition())])?;
        if !std::mem::replace(&mut self.dir_checked, true) && disk.exists(p.path()) {
            // Do not adopt the leftover segments of a deleted topic.
            let id =
                names::read_partition_metadata(disk, &p.path().join(names::PARTITION_METADATA))
                    .ok()
                    .flatten()
                    .unwrap_or(TopicId::ZERO);
            p.store.rename_stray(p.topic(), p.partition(), id, "an earlier deletion failed")?;
            disk.sync_dir(&p.store.path).map_err(|e| LogError::io("syncing", &p.store.path, e))?;
        }
        disk.create_dir_all(p.path()).map_err(|e| LogError::io("making", p.path(), e))?;
        let id = p.topic_id();
        if !id.is_zero() {
            let path = p.path().join(names::PARTITION_METADATA);
            let write = || {
                let f = disk.open(&path, OpenMode::Create)?;
                f.write_all_at(names::partition_metadata(id).as_bytes(), 0)?;
                Ok(f)
            };
            let file = write().map_err(|e| LogError::io("writing", &path, e))?;
            syncer.on_file_created(file);
        }
        syncer.on_dir_created();
        p.store.add_dir(p.dir_name());
        self.dir_created = true;
        Ok(())
    }

    /// Rolls a new segment at the log end, outside an append.
    pub(crate) fn roll_now(&mut self, syncer: &Syncer, now_ms: i64) -> Result<(), LogError> {
        syncer.folder().store.space.for_cleanup(&mut || {
            self.roll(syncer, self.end, now_ms).map(|list| syncer.set_segments(list))
        })
    }

    /// Seals the active segment and makes the next one. The list is not in the view yet.
    fn roll(
        &mut self,
        syncer: &Syncer,
        base: i64,
        now_ms: i64,
    ) -> Result<Arc<Vec<Arc<Segment>>>, LogError> {
        let p = syncer.folder();
        let disk = &*p.store.disk;
        let segments = syncer.view().segments.clone();
        let active = segments.last().expect("only a log with a segment is rolled");
        assert!(base > active.base, "segments are in offset order");
        let new = Segment::create(&p.store.pool, p.path(), base, now_ms)
            .map_err(|e| LogError::io("making", &p.path().join(file_name(base, "log")), e))?;
        if let Err(e) = active.write_indexes(disk, true) {
            tracing::warn!("{e}");
        }
        if p.store.options.mmap_indexes {
            active.index.map_sealed();
            active.time.map_sealed();
        }
        self.take_snapshot(syncer, base);
        let mut list = Vec::clone(&segments);
        list.push(Arc::new(new));
        syncer.on_roll();
        Ok(Arc::new(list))
    }
}

fn must_roll(
    p: &PartitionDir,
    active: &Segment,
    config: &LogConfig,
    bytes: u64,
    newest: i64,
    now_ms: i64,
    next: i64,
) -> Result<bool, LogError> {
    let size = active.size();
    if next - 1 - active.base > i64::from(i32::MAX) {
        return Ok(true);
    }
    if size == 0 {
        return Ok(false);
    }
    if size + bytes > config.segment_bytes.min(i32::MAX as u64) || active.log.is_read_only() {
        return Ok(true);
    }
    let index_bytes = config.segment_index_bytes;
    if active.index.len()? as u64 * 8 + 8 > index_bytes
        || active.time.len()? as u64 * 12 + 12 > index_bytes
    {
        return Ok(true);
    }
    past_segment_ms(p, active, config, newest, now_ms)
}

/// Whether the active segment is as old as a segment may get, measured in record time where there
/// is one.
fn past_segment_ms(
    p: &PartitionDir,
    active: &Segment,
    config: &LogConfig,
    newest: i64,
    now_ms: i64,
) -> Result<bool, LogError> {
    let first = active.times(&*p.store.disk, config.index_interval_bytes, false)?.first;
    let waited = if first >= 0 && newest >= 0 {
        newest.saturating_sub(first)
    } else {
        now_ms.saturating_sub(active.created_ms)
    };
    // A fixed share of the jitter for each partition, so that partitions made together do not roll
    // together.
    let share = p
        .topic()
        .bytes()
        .fold(p.partition() as u32, |h, b| h.wrapping_mul(31).wrapping_add(u32::from(b)))
        % 1000;
    let jitter =
        config.segment_jitter_ms.clamp(0, config.segment_ms.max(0)) / 1000 * i64::from(share);
    Ok(waited > config.segment_ms.saturating_sub(jitter))
}
