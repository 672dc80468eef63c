//! Loads a partition on first use (Kafka's `LogLoader`).
//!
//! After a clean shutdown it reads only file names, the last index entries and the headers after
//! them. Otherwise [`crate::recover`] runs first. Indexes, snapshots and epochs are rebuilt if they
//! disagree with the log.
//!
//! The unsynced writes of a killed process look durable to the next one, including file names and
//! topic ids. So recovery syncs everything that it exposes, and the parent directories.

use super::LogState;
use super::load_producers::load_producers;
use crate::batch::{BatchHeader, HeaderScan};
use crate::checkpoint as names;
use crate::epochs::{EPOCHS_BYTES_MAX, LeaderEpochCache};
use crate::error::LogError;
use crate::files::{LogFile, read_derived, remove_if_exists, replace};
use crate::gap::{self, advice};
use crate::key_index::{SegmentIndex, maintenance};
use crate::marker;
use crate::naming::{MOVE_MARKER, is_partition_file};
use crate::partition_dir::PartitionDir;
use crate::recover;
use crate::segment::{INDEX_SUFFIXES, Segment, file_name, parse_name};
use crate::view::{LogPos, LogView};
use std::io;
use std::sync::Arc;
use wellhead_base::env::OpenMode;

/// Loads the partition. Returns its state, its view and its durable offset.
pub(crate) fn load(p: &PartitionDir) -> Result<(LogState, LogView, i64), LogError> {
    let disk = &*p.store.disk;
    let entries = match disk.read_dir(p.path()) {
        Ok(e) => e,
        Err(e) if e.kind() == io::ErrorKind::NotFound => {
            return missing_dir_error(p).map_or_else(|| Ok(fresh()), Err);
        }
        Err(e) => return Err(LogError::io("listing", p.path(), e)),
    };
    if !topic_id_matches(p)? {
        return Ok(fresh());
    }

    let listing: Vec<String> = entries
        .into_iter()
        .filter(|e| !e.1)
        .filter_map(|e| e.0.to_str().map(str::to_owned))
        .collect();
    check_markers(p, &listing)?;
    let bases = segment_bases(p, &listing)?;
    maintenance::remove_orphans(p, &listing, &bases)?;

    let recovery_point = p.store.checkpoints.recovery_point(p.topic(), p.partition());
    let checkpointed_start = p.store.checkpoints.log_start(p.topic(), p.partition());
    if bases.is_empty() {
        if recovery_point > 0 {
            return Err(LogError::corrupt(
                p.path(),
                format!(
                    "it has no segments, though records below {recovery_point} were durable{}",
                    advice(p)
                ),
            ));
        }
        // A crash may have preceded the write of the topic id, so the first append repeats the
        // setup.
        let mut log = fresh();
        log.0.dir_checked = true;
        return Ok(log);
    }
    let now = p.store.clock.wall_ms();
    let mut segments = Vec::with_capacity(bases.len());
    for &base in &bases {
        segments.push(Arc::new(Segment::existing(&p.store.pool, p.path(), base, now)?));
    }

    let clean = if p.store.unclean() && !p.is_synced_copy {
        None
    } else {
        clean_end(p, &segments)?
            .filter(|c| c.0 == recovery_point || c.0 > recovery_point && !p.forbids_gaps())
    };
    let (mut end, last, recovered) = match clean {
        Some((end, last)) => (end, last, None),
        None => {
            let r = recover::recover(p, &mut segments, recovery_point)?;
            (r.end, r.last_known, Some(r))
        }
    };

    if recovered.is_none() && p.has_peers() && (1..end).contains(&recovery_point) {
        // No checksum covers the offset of the last batch.
        let what = format!("it ends at offset {end}, though it was closed at {recovery_point}");
        p.mark_defect(LogError::corrupt(p.path(), what), Some(recovery_point));
    }

    let mut log = LogState { end, dir_created: true, ..LogState::default() };
    let first_epoch_start = load_epochs(p, &mut log, &segments, last.as_ref(), recovered.as_ref())?;
    // Snapshots beyond this offset describe missing batches.
    let end_on_disk = end;
    if end < recovery_point {
        check_gap_is_fillable(p, segments[0].base, end, recovery_point)?;
        end =
            gap::fill_gap(p, &mut segments, end, recovery_point, log.epochs.latest().unwrap_or(0))?;
        log.end = end;
    }
    check_head(p, first_epoch_start, checkpointed_start, segments[0].base)?;

    let snapshots = snapshots_up_to(p, &listing, end_on_disk)?;
    // Perhaps the oldest is the one that a compaction relied on.
    log.snapshot_durable = snapshots.first().copied();
    log.snapshots = snapshots;
    load_producers(p, &mut log, &segments)?;
    if let Some(now_ms) = p.store.clock.expiry_ms() {
        log.producers.expire(now_ms, p.config().producer_id_expiration_ms);
    }

    let first = segments[0].base;
    let log_start = checkpointed_start.max(first).min(end);
    let active = segments.last().expect("at least one");
    maintenance::trim(SegmentIndex { folder: p, segment: active })?;
    let at = LogPos { offset: end, segment: active.base, pos: active.size() };
    let pending_erasures = log.load_erasures(p, &segments)?;
    let (segments, first_unstable) = (Arc::new(segments), log.producers.first_open_offset());
    let view = LogView { segments, log_start, first_unstable, hw: at, end: at, pending_erasures };
    Ok((log, view, end))
}

/// Applies the marker files of missing records and of a move to another log directory.
fn check_markers(p: &PartitionDir, listing: &[String]) -> Result<(), LogError> {
    if p.store.options.replicated
        && let Some(from) = marker::read(&*p.store.disk, p.path())?
    {
        let what = format!("records from offset {from} on are missing or were skipped");
        p.mark_defect(LogError::corrupt(p.path(), what), Some(from));
    }
    if listing.iter().any(|name| name == MOVE_MARKER) {
        let what = format!(
            "it was moved to a log directory that is missing now. Restore that directory, or \
             delete the file {MOVE_MARKER} to continue without the records written since the move"
        );
        return Err(LogError::corrupt(p.path(), what));
    }
    Ok(())
}

/// A log that ends below its recovery point continues only if it has records and no other replica.
fn check_gap_is_fillable(
    p: &PartitionDir,
    first_base: i64,
    end: i64,
    recovery_point: i64,
) -> Result<(), LogError> {
    if end == first_base {
        return Err(LogError::corrupt(
            p.path(),
            format!(
                "it has no records, though those below {recovery_point} were durable{}",
                advice(p)
            ),
        ));
    }
    if p.has_peers() {
        let what =
            format!("it ends at offset {end}, though records below {recovery_point} were durable");
        return Err(LogError::corrupt(p.path(), what));
    }
    Ok(())
}

/// Reports first segments that are missing. A replica would pass its start on to its followers.
fn check_head(
    p: &PartitionDir,
    first_epoch: Option<i64>,
    noted: i64,
    first: i64,
) -> Result<(), LogError> {
    let replica = p.is_data_replica();
    // Before a crash retention may have removed them; a replica records its new start first.
    let expected =
        if replica { first_epoch.or(Some(0)) } else { first_epoch.filter(|_| !p.store.unclean()) };
    let Some(start) = expected.map(|s| s.max(noted)).filter(|s| *s < first) else { return Ok(()) };
    gap::report_missing_head(p, start, first);
    if replica {
        // The next checkpoint replaces the evidence.
        marker::write(&*p.store.disk, p.path(), Some(start))?;
        let what = format!("the records before offset {first} are missing");
        p.mark_defect(LogError::corrupt(p.path(), what), Some(start));
    }
    Ok(())
}

/// Where the segments begin, in order, once what a compaction left half done is finished.
fn segment_bases(p: &PartitionDir, listing: &[String]) -> Result<Vec<i64>, LogError> {
    let removed = finish_swaps(p, listing)?;
    let mut bases: Vec<i64> = listing
        .iter()
        .filter_map(|n| parse_name(n, "log"))
        .filter(|b| !removed.contains(b))
        .collect();
    bases.extend(listing.iter().filter_map(|n| parse_name(n, "log.swap")));
    bases.sort_unstable();
    bases.dedup();
    Ok(bases)
}

/// The offsets of the producers' snapshots, in order. Those beyond `end` are removed.
fn snapshots_up_to(p: &PartitionDir, listing: &[String], end: i64) -> Result<Vec<i64>, LogError> {
    let disk = &*p.store.disk;
    let mut snapshots: Vec<i64> =
        listing.iter().filter_map(|n| parse_name(n, "snapshot")).collect();
    snapshots.sort_unstable();
    let cut_snapshots = snapshots.iter().any(|&s| s > end);
    for &s in snapshots.iter().filter(|&&s| s > end) {
        remove_if_exists(disk, &p.path().join(file_name(s, "snapshot")))?;
    }
    snapshots.retain(|&s| s <= end);
    if cut_snapshots {
        // Snapshots of truncated records must not reappear.
        disk.sync_dir(p.path()).map_err(|e| LogError::io("syncing", p.path(), e))?;
    }
    Ok(snapshots)
}

/// The error for a partition that has no directory although it had durable records.
pub(crate) fn missing_dir_error(p: &PartitionDir) -> Option<LogError> {
    let below = p
        .store
        .checkpoints
        .recovery_point(p.topic(), p.partition())
        .max(p.store.checkpoints.log_start(p.topic(), p.partition()));
    (below > 0).then(|| {
        LogError::corrupt(
            p.path(),
            format!(
                "the directory is missing, though records below {below} were durable{}",
                advice(p)
            ),
        )
    })
}

fn fresh() -> (LogState, LogView, i64) {
    (LogState::default(), LogView::empty(), 0)
}

/// Compares `partition.metadata` with the id the partition was asked for under. False: the files
/// are another topic's and were put aside.
fn topic_id_matches(p: &PartitionDir) -> Result<bool, LogError> {
    let disk = &*p.store.disk;
    let path = p.path().join(names::PARTITION_METADATA);
    let mine = p.topic_id();
    match names::read_partition_metadata(disk, &path)? {
        Some(id) if mine.is_zero() => p.set_topic_id(id),
        Some(id) if id != mine => {
            // Checkpoints go first: without the directory they would indicate data loss.
            p.store.checkpoints.forget(&[(p.topic().to_owned(), p.partition())])?;
            p.store.rename_stray(
                p.topic(),
                p.partition(),
                id,
                &format!("the topic of this name has the id {mine} now"),
            )?;
            disk.sync_dir(&p.store.path).map_err(|e| LogError::io("syncing", &p.store.path, e))?;
            return Ok(false);
        }
        Some(_) => {}
        None if mine.is_zero() => {}
        None => {
            replace(disk, &path, names::partition_metadata(mine).as_bytes(), true)?;
            return Ok(true);
        }
    }
    if p.store.unclean() && !p.topic_id().is_zero() {
        // The file may never have been synced. Without it, the directory would match any topic id.
        if p.store.had_sync_failure() {
            replace(disk, &path, names::partition_metadata(p.topic_id()).as_bytes(), true)?;
        } else {
            let synced = disk.open(&path, OpenMode::ReadWrite).and_then(|f| f.sync_data());
            synced.map_err(|e| p.store.go_offline(&LogError::io("syncing", &path, e)))?;
        }
    }
    Ok(true)
}

/// Removes what an interrupted operation left, and finishes a compaction that had come to its
/// commit point (a `.log.swap`). Returns the segments that it replaced.
fn finish_swaps(p: &PartitionDir, listing: &[String]) -> Result<Vec<i64>, LogError> {
    let disk = &*p.store.disk;
    let gone = |n: &str| {
        [".cleaned", ".deleted", ".tmp"].iter().any(|s| n.ends_with(s))
            || (n.ends_with(".swap") && !n.ends_with(".log.swap"))
    };
    for n in listing.iter().filter(|n| gone(n) && is_partition_file(n)) {
        remove_if_exists(disk, &p.path().join(n))?;
    }
    let mut removed = Vec::new();
    for base in listing.iter().filter_map(|n| parse_name(n, "log.swap")) {
        let path = p.path().join(file_name(base, "log.swap"));
        let file = LogFile::existing(&p.store.pool, path.clone());
        let handle = file.open()?;
        let len = handle.len().map_err(|e| LogError::io("measuring", &path, e))?;
        let mut end = base;
        let mut scan = HeaderScan::new(&*handle, 0, len, base);
        // It was synced before it got this name: damage here is damage below the recovery point.
        while let Some((_, h)) = scan
            .next()
            .map_err(|_| LogError::corrupt(&path, "a compacted segment cannot be read"))?
        {
            end = h.next_offset();
        }
        // A trimmed copy replaces the segment before it, and begins at or below the log start.
        let is_first = base <= p.store.checkpoints.log_start(p.topic(), p.partition());
        let replaced: Vec<i64> = listing
            .iter()
            .filter_map(|n| parse_name(n, "log"))
            .filter(|&b| b > base && b < end || b < base && is_first)
            .collect();
        install_swap(p, base, &replaced)?;
        removed.extend(replaced);
    }
    Ok(removed)
}

/// The second half of a compaction: `<base>.log.swap` takes the place of `<base>.log` and of the
/// segments `replaced`. Their removal is durable before the new name is, so that old and new never
/// stand side by side.
pub(crate) fn install_swap(p: &PartitionDir, base: i64, replaced: &[i64]) -> Result<(), LogError> {
    let disk = &*p.store.disk;
    let dir = p.path();
    for &b in replaced {
        for suffix in ["log"].into_iter().chain(INDEX_SUFFIXES) {
            remove_if_exists(disk, &dir.join(file_name(b, suffix)))?;
        }
    }
    // A trimmed copy has a new name, and comes with its transaction index.
    let is_renamed = !disk.exists(&dir.join(file_name(base, "log")));
    for suffix in INDEX_SUFFIXES.into_iter().filter(|s| !is_renamed || *s != "txnindex") {
        remove_if_exists(disk, &dir.join(file_name(base, suffix)))?;
    }
    let sync = || disk.sync_dir(dir).map_err(|e| LogError::io("syncing", dir, e));
    sync()?;
    let (from, to) = (dir.join(file_name(base, "log.swap")), dir.join(file_name(base, "log")));
    disk.rename(&from, &to).map_err(|e| LogError::io("renaming", &from, e))?;
    sync()
}

/// Finds the log end and last header after a clean shutdown. Returns None if the last segment is
/// invalid despite the marker.
fn clean_end(
    p: &PartitionDir,
    segments: &[Arc<Segment>],
) -> Result<Option<(i64, Option<BatchHeader>)>, LogError> {
    let active = segments.last().expect("at least one");
    let file = active.log.open()?;
    let disk = &*p.store.disk;
    let interval = p.config().index_interval_bytes;

    let from = if active.index.needs_rebuild()? {
        0
    } else {
        match active.index.last()? {
            Some(e) if active.entry_is_valid(&*file, e)? => e.1 as u64,
            Some(_) => {
                active.index.mark_damaged();
                0
            }
            None => 0,
        }
    };

    let (mut end, mut last) = (active.base, None);
    let mut scan = HeaderScan::new(&*file, from, active.size(), active.base);
    loop {
        match scan.next() {
            Ok(Some((_, h))) => (end, last) = (h.next_offset(), Some(h)),
            Ok(None) => break,
            Err(crate::batch::ScanError::Corrupt(pos)) => {
                tracing::warn!(
                    "{} is invalid at position {pos} after a clean shutdown; recovering it",
                    active.log.path().display()
                );
                return Ok(None);
            }
            Err(e) => return Err(active.scan_error(e)),
        }
    }

    active.since_index.store(active.size() - from, std::sync::atomic::Ordering::Relaxed);
    // Load the timestamps, which appends update.
    active.times(disk, interval, false)?;
    Ok(Some((end, last)))
}

/// The epochs in the checkpoint if they fit the log, else those in the batches. Returns where the
/// checkpoint says that the log begins.
fn load_epochs(
    p: &PartitionDir,
    log: &mut LogState,
    segments: &[Arc<Segment>],
    last: Option<&BatchHeader>,
    recovered: Option<&recover::RecoveryResult>,
) -> Result<Option<i64>, LogError> {
    let all = || -> Result<LeaderEpochCache, LogError> {
        let mut e = LeaderEpochCache::default();
        for s in segments {
            let file = s.log.open()?;
            let mut scan = HeaderScan::new(&*file, 0, s.size(), s.base);
            while let Some((_, h)) = scan.next().map_err(|e| s.scan_error(e))? {
                e.assign(h.leader_epoch, h.base_offset);
            }
        }
        Ok(e)
    };

    let path = p.path().join(names::LEADER_EPOCHS);
    let bytes = read_derived(&*p.store.disk, &path, EPOCHS_BYTES_MAX)?;
    let mut epochs = bytes.as_deref().and_then(LeaderEpochCache::parse);
    let start = epochs.as_ref().map(|e| e.start().unwrap_or(segments[0].base));
    if let (Some(e), Some(h)) = (&epochs, last)
        && e.epoch_at(h.last_offset()) != h.leader_epoch
    {
        if recovered.is_none() && p.has_peers() {
            // After a clean stop one of the two is damaged, and no checksum says which.
            let error = LogError::corrupt(&path, "it disagrees with the last batch's leader epoch");
            p.mark_defect(error, Some(h.base_offset));
        }
        log.suspect_batch = Some(h.base_offset..h.next_offset());
        epochs = None;
    }

    let scanned_all = recovered.is_some_and(|r| r.from_start);
    log.epochs = match epochs {
        Some(mut e) => {
            if let Some(r) = recovered {
                log.epochs_dirty |= e.truncate_end(r.from_offset);
                for &(epoch, offset) in &r.epochs {
                    log.epochs_dirty |= e.assign(epoch, offset);
                }
                // A power failure may leave a stale checkpoint that describes truncated records.
                // Replicas need exact epochs to detect divergence; a standalone node does not.
                if log.end > segments[0].base && p.store.options.replicated {
                    (e, log.epochs_dirty) = (all()?, true);
                }
            }
            e
        }

        None => {
            let mut e = LeaderEpochCache::default();
            if scanned_all {
                for &(epoch, offset) in &recovered.expect("just looked").epochs {
                    e.assign(epoch, offset);
                }
            } else if log.end > segments[0].base {
                e = all()?;
            }
            log.epochs_dirty = true;
            e
        }
    };
    Ok(start)
}
