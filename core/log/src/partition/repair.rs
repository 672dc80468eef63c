//! Truncates a damaged replica to its intact beginning, so that the rest can be fetched again.
//! Nothing is deleted: the segments from the damage on stay as `NAME.log.damaged-N`, and a folder
//! without any intact record is renamed.
//!
//! The caller has made sure that nothing is appended and that no election counts on this replica.
//! A crash at any step leaves a log that is still damaged, or a prefix of the old one.

use super::PartitionLog;
use crate::checkpoint::LEADER_EPOCHS;
use crate::damage::{IntactPrefix, intact_prefix};
use crate::epochs::{EPOCHS_BYTES_MAX, LeaderEpochCache};
use crate::error::LogError;
use crate::files::{quarantine_file, read_derived, remove_if_exists};
use crate::offset_checkpoints::CheckpointEntry;
use crate::partition_dir::ReplicaDefect;
use crate::segment::{INDEX_SUFFIXES, Segment, file_name, parse_name};
use crate::{ReadUpTo, marker};
use parking_lot::MutexGuard;
use std::path::PathBuf;
use wellhead_base::env::OpenMode;
use wellhead_record::BatchRef;

const COPY_BYTES: u64 = 1 << 20;

/// What a repair keeps. Retention and compaction wait for as long as it exists.
pub struct RepairPlan<'a> {
    log: &'a PartitionLog,
    segments: Vec<Segment>,
    prefix: Option<IntactPrefix>,
    cleaning: MutexGuard<'a, ()>,
}

impl PartitionLog {
    /// What was found damaged or missing, by loading, reading or scrubbing the log.
    pub fn defect(&self) -> Option<ReplicaDefect> {
        self.folder.defect()
    }

    /// Declares that the whole replica must be fetched again.
    pub fn distrust(&self, why: &str) {
        self.folder.mark_defect(LogError::corrupt(self.path(), why), Some(0));
    }

    /// Marks the last batch as damaged if it alone has a leader epoch above the partition's
    /// `current` one. No checksum covers that field.
    pub fn check_last_epoch(&self, current: i32) {
        let last = self.recent_epochs(1).ok().and_then(|mut epochs| epochs.pop());
        let Some((_, start)) = last.filter(|(epoch, _)| *epoch > current) else { return };
        let bytes =
            self.read(start, 1, ReadUpTo::LogEnd, true).ok().and_then(|s| s.to_bytes().ok());
        let end = bytes.and_then(|bytes| Some(BatchRef::parse(&bytes).ok()?.last_offset() + 1));
        if end == Some(self.log_end_offset()) {
            self.distrust_epoch(start);
        }
    }

    /// The leader's log diverges at `offset`. Marks the last batch as damaged, and returns true, if
    /// it begins there and its leader epoch also contradicted this replica's own checkpoint.
    pub fn confirm_suspect_epoch(&self, offset: i64) -> bool {
        let suspect = self.log().is_ok_and(|log| log.suspect_batch == Some(offset..log.end()));
        if suspect {
            self.distrust_epoch(offset);
        }
        suspect
    }

    fn distrust_epoch(&self, offset: i64) {
        let what = format!("the batch at offset {offset} has a wrong leader epoch");
        self.folder.mark_defect(LogError::corrupt(self.path(), what), Some(offset));
    }

    /// For a damaged log that a snapshot is about to replace: begins a new segment, so that
    /// [`Self::delete_records`] removes all current ones.
    pub fn roll_past_damage(&self) -> Result<(), LogError> {
        let _cleaning = self.cleaning.lock();
        self.folder.writable()?;
        let mut log = self.log()?;
        let in_use = self.syncer.view().segments.last().is_some_and(|active| active.size() > 0);
        if in_use {
            log.roll_now(&self.syncer, self.folder.store.clock.wall_ms())?;
        }
        self.folder.store.findings.forget(self.topic(), self.partition());
        self.folder.clear_defect();
        Ok(())
    }

    /// There is no other replica, so missing records are handled as on a single node. True when
    /// this object is closed and the partition must be opened again.
    pub fn accept_gaps(&self) -> Result<bool, LogError> {
        let (store, name) = (&self.folder.store, self.folder.dir_name());
        if self.is_loaded() {
            if self.defect().is_some_and(|d| d.distrust_from.is_some()) {
                marker::remove(&*store.disk, self.path())?;
                self.folder.clear_defect();
            }
            return Ok(false);
        }
        let first =
            store.sole_replicas.lock().insert(name.to_owned()) && self.folder.mark_deleted();
        if first {
            self.dir.reopen(name, false);
        }
        Ok(first)
    }

    /// The slow half of a repair: reads the log up to its first damage, and copies the intact part
    /// of that segment.
    pub fn plan_repair(&self) -> Result<RepairPlan<'_>, LogError> {
        let cleaning = self.cleaning.lock();
        // The folder may belong to a new topic of the same name by now.
        if self.folder.is_deleted() {
            return Err(LogError::Gone);
        }
        let store = &self.folder.store;
        let names = match store.disk.read_dir(self.path()) {
            Ok(names) => names,
            Err(e)
                if matches!(
                    e.kind(),
                    std::io::ErrorKind::NotFound | std::io::ErrorKind::NotADirectory
                ) =>
            {
                Vec::new()
            }
            Err(e) => return Err(LogError::io("listing", self.path(), e)),
        };
        let mut bases: Vec<i64> =
            names.iter().filter_map(|n| parse_name(n.0.to_str()?, "log")).collect();
        bases.sort_unstable();
        let open = |base: &i64| Segment::existing(&store.pool, self.path(), *base, 0);
        let segments = bases.iter().map(open).collect::<Result<Vec<_>, _>>()?;
        let compacted_below = store.checkpoints.cleaner_offset(self.topic(), self.partition());
        let limit = self.defect().and_then(|d| d.distrust_from).unwrap_or(i64::MAX);
        let start = store.checkpoints.log_start(self.topic(), self.partition());
        let loaded_start = self.syncer.view().segments.first().map(|s| s.base);
        let epochs =
            read_derived(&*store.disk, &self.path().join(LEADER_EPOCHS), EPOCHS_BYTES_MAX)?;
        let expected = loaded_start.or_else(|| LeaderEpochCache::parse(&epochs?)?.start());
        let head_missing = bases.first().is_some_and(|b| *b > expected.unwrap_or(0).max(start));
        let prefix = intact_prefix(&segments, compacted_below, limit)?;
        let prefix = prefix.filter(|p| p.end > start && !head_missing);
        let plan = RepairPlan { log: self, segments, prefix, cleaning };
        plan.copy_prefix()?;
        Ok(plan)
    }
}

impl RepairPlan<'_> {
    /// Changes the files, and returns the offset from which the replica fetches again. The log is
    /// closed afterwards, also after an error: open the partition again.
    pub fn apply(self) -> Result<i64, LogError> {
        let log = self.log;
        let Some(prefix) = self.prefix else {
            drop(self.cleaning);
            log.folder.store.findings.forget(log.topic(), log.partition());
            return log.dir.quarantine(log.this.upgrade().ok_or(LogError::Gone)?).map(|()| 0);
        };
        log.invalidate_journal(true)?;
        if !log.folder.mark_deleted() {
            return Err(LogError::Gone);
        }
        log.retire_segments();
        let done = self.truncate(prefix);
        log.dir.reopen(log.folder.dir_name(), done.is_ok());
        log.syncer.wake_all();
        done.map(|()| prefix.end)
    }

    fn copy_path(&self, segment: &Segment) -> PathBuf {
        self.log.path().join(file_name(segment.base, "log.tmp"))
    }

    fn copy_prefix(&self) -> Result<(), LogError> {
        let Some(IntactPrefix { segment, bytes, .. }) = self.prefix else { return Ok(()) };
        let segment = &self.segments[segment];
        if bytes == segment.size() {
            return Ok(());
        }
        let (input, path) = (segment.log.open()?, self.copy_path(segment));
        let copy = || {
            let output = self.log.folder.store.disk.open(&path, OpenMode::Create)?;
            output.set_len(0)?;
            let mut buffer = Vec::new();
            for at in (0..bytes).step_by(COPY_BYTES as usize) {
                buffer.resize((bytes - at).min(COPY_BYTES) as usize, 0);
                input.read_exact_at(&mut buffer, at)?;
                output.write_all_at(&buffer, at)?;
            }
            output.sync_data()
        };
        copy().map_err(|e| LogError::io("writing", &path, e))
    }

    fn truncate(&self, prefix: IntactPrefix) -> Result<(), LogError> {
        let (store, folder) = (&self.log.folder.store, self.log.path());
        let (disk, topic, partition) = (&*store.disk, self.log.topic(), self.log.partition());
        let sync = || disk.sync_dir(folder).map_err(|e| LogError::io("syncing", folder, e));

        // Loading takes the log for durable, also what `page-cache` had left unsynced.
        for s in &self.segments[..=prefix.segment] {
            let synced = s.log.open()?.sync_data();
            synced.map_err(|e| store.go_offline(&LogError::io("syncing", s.log.path(), e)))?;
        }

        for (i, s) in self.segments.iter().enumerate().skip(prefix.segment).rev() {
            s.retire();
            for suffix in INDEX_SUFFIXES {
                remove_if_exists(disk, &folder.join(file_name(s.base, suffix)))?;
            }
            if i > prefix.segment || prefix.bytes < s.size() {
                store.findings.forget(topic, partition);
                quarantine_file(disk, s.log.path())?;
                if i == prefix.segment {
                    let copy = self.copy_path(s);
                    disk.rename(&copy, s.log.path())
                        .map_err(|e| LogError::io("renaming", &copy, e))?;
                }
            }
            sync()?;
        }

        if store.checkpoints.cleaner_offset(topic, partition) > prefix.end {
            store.checkpoints.set_cleaner_offset(topic, partition, prefix.end)?;
        }
        // The files may be an older copy, which ends in records that were never committed.
        let watermark = Some(0);
        let mut checkpoint = store.checkpoints.begin();
        checkpoint.set(
            topic,
            partition,
            CheckpointEntry { durable: prefix.end, start: None, watermark },
        );
        checkpoint.write()?;

        self.log.record_start(self.segments[0].base)?;
        remove_if_exists(disk, &folder.join(LEADER_EPOCHS))?;
        marker::remove(disk, folder)?;
        sync()
    }
}
