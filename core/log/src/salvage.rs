//! Skips corrupt records at the operator's request (`wellhead doctor --skip-corrupt`), and keeps a
//! copy of their bytes. Never runs automatically.

use crate::batch::{BatchHeader, CrcScan};
use crate::config::{CommitMode, LogConfig, LogDirOptions};
use crate::damage::{CorruptRange, corrupt_ranges, intact_prefix};
use crate::dir::LogDir;
use crate::error::LogError;
use crate::files::remove_if_exists;
use crate::findings::METADATA;
use crate::gap::{copy_path, empty_batch, keep_copy};
use crate::marker;
use crate::overlay::OverlayDisk;
use crate::segment::{INDEX_SUFFIXES, Segment, file_name, parse_name};
use crate::txn_index::AbortedTxn;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use wellhead_base::TopicId;
use wellhead_base::env::{Clock, Disk, DiskFile, OpenMode};
use wellhead_record::{EndTxnMarker, NO_TIMESTAMP, set_base_offset, set_leader_epoch};

/// A range of offsets that was skipped as corrupt or missing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Passed {
    /// The first skipped offset.
    pub first: i64,
    /// The offset after the last skipped one.
    pub next: i64,
    /// The copy of the corrupt bytes, or None if the records were missing.
    pub kept: Option<PathBuf>,
}

/// Makes a partition with corrupt or missing files readable again, and returns the lost offsets.
/// Fails with `LogError::Locked` while the node runs. Reads the whole partition, and needs free
/// space for one segment.
///
/// **The records of every corrupt or missing batch are lost.** All others keep their offsets, and
/// consumers skip the gaps without an error. The corrupt bytes are saved as
/// `<segment>.log.damaged-<position>`.
///
/// A partition without a directory or records becomes an empty log that continues after its
/// previous offsets. An intact partition loses nothing.
pub fn skip_corrupt(
    path: &Path,
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    topic: &str,
    partition: i32,
) -> Result<Vec<Passed>, LogError> {
    salvage(path, disk, clock, topic, partition, true)
}

/// Returns what [`skip_corrupt`] would skip. Changes nothing and takes no lock.
pub fn skip_corrupt_dry_run(
    path: &Path,
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    topic: &str,
    partition: i32,
) -> Result<Vec<Passed>, LogError> {
    salvage(path, OverlayDisk::of(disk), clock, topic, partition, false)
}

fn salvage(
    path: &Path,
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    topic: &str,
    partition: i32,
    apply: bool,
) -> Result<Vec<Passed>, LogError> {
    let options = LogDirOptions {
        commit: CommitMode::Manual,
        recover_at_close_ms: 0,
        ..LogDirOptions::default()
    };
    if !disk.exists(path) {
        return Err(LogError::Invalid(format!("{} does not exist", path.display()).into()));
    }
    let dir = LogDir::open(path, disk, clock, options)?;
    let skipped = PartitionSalvage {
        dir: &dir,
        path: path.join(format!("{topic}-{partition}")),
        topic,
        partition,
        apply,
    }
    .salvage();
    let closed = dir.close();
    let skipped = skipped?;
    closed.map(|()| skipped)
}

struct PartitionSalvage<'a> {
    dir: &'a LogDir,
    path: PathBuf,
    topic: &'a str,
    partition: i32,
    /// False for a dry run.
    apply: bool,
}

impl PartitionSalvage<'_> {
    fn salvage(&self) -> Result<Vec<Passed>, LogError> {
        if self.topic == METADATA {
            let what = format!(
                "cannot skip records in {}: the metadata log defines all topics. Restore it \
                 from a backup",
                self.path.display()
            );
            return Err(LogError::Invalid(what.into()));
        }
        let store = self.dir.store();
        if let Some(twin) = store.twin(self.topic, self.partition) {
            return Err(crate::case_folding::conflict(&self.path, &twin));
        }

        let disk = &*store.disk;
        let key = (self.topic.to_owned(), self.partition);
        if disk.exists(&self.path)
            && disk.read_dir(&self.path).is_err_and(|e| {
                [io::ErrorKind::NotADirectory, io::ErrorKind::NotFound].contains(&e.kind())
            })
        {
            // A file, or a link that leads nowhere.
            store.rename_stray(
                self.topic,
                self.partition,
                TopicId::ZERO,
                "it occupies the path of the partition directory",
            )?;
            self.dir.shared().remove(&format!("{}-{}", self.topic, self.partition));
        }

        let durable = store
            .checkpoints
            .recovery_point(&key.0, key.1)
            .max(store.checkpoints.log_start(&key.0, key.1));
        let bases = match disk.read_dir(&self.path) {
            Ok(names) => {
                let mut bases: Vec<i64> =
                    names.iter().filter_map(|n| parse_name(n.0.to_str()?, "log")).collect();
                bases.sort_unstable();
                bases
            }
            Err(e)
                if e.kind() == io::ErrorKind::NotFound
                    && durable > 0
                    && !disk.exists(&self.path) =>
            {
                Vec::new()
            }
            Err(e) => return Err(LogError::io("listing", &self.path, e)),
        };

        let mut segments = Vec::with_capacity(bases.len());
        for base in bases {
            segments.push(Segment::existing(&store.pool, &self.path, base, 0)?);
        }

        // A cluster member fetches the skipped records from another replica if it can.
        let member = self
            .dir
            .meta_properties()?
            .get("wellhead.format")
            .is_some_and(|f| matches!(f.as_str(), "2" | "4" | "6" | "8"));
        if member && self.apply {
            disk.create_dir_all(&self.path).map_err(|e| LogError::io("making", &self.path, e))?;
            let earlier = marker::read(disk, &self.path).ok().flatten();
            let intact = intact_prefix(&segments, 0, i64::MAX)?.map_or(0, |prefix| prefix.end);
            marker::write(disk, &self.path, Some(earlier.map_or(intact, |e| e.min(intact))))?;
        }
        if segments.iter().all(|s| s.size() == 0) {
            return self.begin_at(durable, &segments);
        }

        let mut skipped = Vec::new();
        for (i, s) in segments.iter().enumerate() {
            let compacted = s.base < store.checkpoints.cleaner_offset(&key.0, key.1);
            let (found, _) = corrupt_ranges(s, segments.get(i + 1).map(|n| n.base), compacted)?;
            if !self.apply {
                let kept =
                    |d: &CorruptRange| (d.to > d.from).then(|| copy_path(&s.log, s.base, d.from));
                skipped.extend(found.iter().map(|d| Passed {
                    first: d.first,
                    next: d.next,
                    kept: kept(d),
                }));
            } else if !found.is_empty() {
                skipped.extend(self.rewrite_segment(s, &found)?);
            }
        }

        if !self.apply {
            return Ok(skipped);
        }
        // Report remaining problems now instead of at the next start.
        self.dir
            .partition(self.topic, self.partition, TopicId::ZERO, LogConfig::default())?
            .load()?;
        Ok(skipped)
    }

    /// Creates an empty log that starts at `offset`.
    fn begin_at(&self, offset: i64, empty: &[Segment]) -> Result<Vec<Passed>, LogError> {
        let store = self.dir.store();
        let disk = &*store.disk;
        let first = empty.first().map_or(0, |s| s.base);
        if offset <= first {
            return Ok(Vec::new());
        }
        disk.create_dir_all(&self.path).map_err(|e| LogError::io("making", &self.path, e))?;
        let path = self.path.join(file_name(offset, "log"));
        let made = disk.open(&path, OpenMode::Create).and_then(|f| f.sync_data());
        made.map_err(|e| LogError::io("making", &path, e))?;
        let sync = |path: &Path| disk.sync_dir(path).map_err(|e| LogError::io("syncing", path, e));
        sync(&self.path)?;
        for path in empty.iter().filter(|s| s.base != offset).flat_map(Segment::paths) {
            remove_if_exists(disk, &path)?;
        }
        sync(&self.path)?;
        sync(&store.path)?;
        Ok(vec![Passed { first, next: offset, kept: None }])
    }

    /// Replaces a segment's corrupt ranges with empty batches, after saving their bytes.
    fn rewrite_segment(
        &self,
        s: &Segment,
        found: &[CorruptRange],
    ) -> Result<Vec<Passed>, LogError> {
        let disk = &*self.dir.store().disk;
        let input = s.log.open()?;
        let path = self.path.join(file_name(s.base, "log.tmp"));
        let io = |e| LogError::io("writing", &path, e);
        let output = disk.open(&path, OpenMode::Create).map_err(io)?;
        output.set_len(0).map_err(io)?;

        let aborted = s.aborted.read_file(disk)?;
        let (mut at, mut from, mut epoch) = (0, 0, 0);
        let mut skipped = Vec::new();
        for d in found {
            at = copy_intact(s, &*input, from..d.from, &*output, at, &mut epoch)?;
            let mut first = d.first;
            while first < d.next {
                let (batch, next) = filler(first, d.next, epoch, &aborted);
                output.write_all_at(&batch, at).map_err(io)?;
                at += batch.len() as u64;
                first = next;
            }

            let kept = if d.to > d.from {
                Some(keep_copy(disk, &s.log, s.base, d.from, d.to)?)
            } else {
                None
            };
            skipped.push(Passed { first: d.first, next: d.next, kept });
            from = d.to;
        }

        copy_intact(s, &*input, from..s.size(), &*output, at, &mut epoch)?;
        output.sync_data().map_err(io)?;
        drop((input, output));

        s.retire();
        disk.rename(&path, s.log.path()).map_err(|e| LogError::io("renaming", &path, e))?;
        // The transaction index holds no positions, so it stays valid.
        for suffix in INDEX_SUFFIXES.into_iter().filter(|suffix| *suffix != "txnindex") {
            remove_if_exists(disk, &self.path.join(file_name(s.base, suffix)))?;
        }
        disk.sync_dir(&self.path).map_err(|e| LogError::io("syncing", &self.path, e))?;
        Ok(skipped)
    }
}

/// The first batch that replaces the lost offsets `first..end`, and the offset after it. Abort
/// markers are restored from the index: without one, consumers would also skip the producer's
/// later transactions.
fn filler(first: i64, end: i64, leader_epoch: i32, aborted: &[AbortedTxn]) -> (Vec<u8>, i64) {
    let abort = aborted.iter().find(|txn| (first..end).contains(&txn.last_offset));
    if let Some(txn) = abort.filter(|txn| txn.last_offset == first) {
        let marker = EndTxnMarker { commit: false, coordinator_epoch: -1 };
        let mut batch = marker.to_batch(txn.producer_id, 0, NO_TIMESTAMP);
        set_base_offset(&mut batch, first);
        set_leader_epoch(&mut batch, leader_epoch);
        return (batch, first + 1);
    }
    // One batch spans at most `i32::MAX` offsets.
    let next = abort.map_or(end, |txn| txn.last_offset).min(first.saturating_add(i32::MAX.into()));
    (empty_batch(first, next, leader_epoch).expect("offsets that rise, and not too many"), next)
}

/// Copies the batches between two positions; gives where the output ends. `epoch` becomes the last
/// one's.
fn copy_intact(
    s: &Segment,
    input: &dyn DiskFile,
    range: std::ops::Range<u64>,
    output: &dyn DiskFile,
    mut at: u64,
    epoch: &mut i32,
) -> Result<u64, LogError> {
    let mut scan = CrcScan::new(input, range.start, range.end);
    while let Some((pos, h)) = scan.next(s.base).map_err(|e| s.scan_error(e))? {
        let h: BatchHeader = h;
        output
            .write_all_at(scan.batch(pos, &h), at)
            .map_err(|e| LogError::io("copying", s.log.path(), e))?;
        at += h.len;
        *epoch = h.leader_epoch.max(*epoch);
    }
    Ok(at)
}
