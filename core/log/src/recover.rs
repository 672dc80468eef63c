//! Log recovery after an unclean shutdown: verifies the batches above the recovery point and
//! truncates at the first invalid one.
//!
//! - Below the recovery point all data was durable, so corruption takes the partition out of
//!   service.
//! - Above it, a torn tail or a hole of unwritten (zero) sectors was never acknowledged, and is
//!   truncated.
//! - Under `fsync`, a fully written invalid batch followed by valid ones was probably acknowledged
//!   and corrupted later. That is an error. Under `page-cache` it is truncated, as in Kafka.

use crate::batch::{BatchHeader, CrcScan, HeaderScan, ScanError};
use crate::config::{Durability, LogConfig};
use crate::error::LogError;
use crate::gap::keep_copy;
use crate::partition_dir::PartitionDir;
use crate::segment::{IndexEntries, Segment};
use crate::torn::damaged_not_torn;
use std::sync::Arc;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::DiskFile;

/// The result of recovering a log.
#[derive(Debug)]
pub(crate) struct RecoveryResult {
    pub end: i64,
    /// Everything from here on was read.
    pub from_offset: i64,
    /// The scan covered the whole log.
    pub from_start: bool,
    /// Epoch changes in what was read.
    pub epochs: Vec<(i32, i64)>,
    /// The last batch below what was read, to check the epoch checkpoint against.
    pub last_known: Option<BatchHeader>,
}

/// Bytes read at once.
const CHUNK: usize = 1 << 20;

/// The result of the recovery scan, and the cleanup that it requires.
struct RecoveryScan {
    found: RecoveryResult,
    /// The segment index and position at which to truncate.
    cut: Option<(usize, u64)>,
    /// Empty segments that were never used.
    orphans: Vec<Arc<Segment>>,
    /// Where in the first segment the reading began.
    suspect_from: u64,
    /// Something was read or trimmed, and may not be on the disk yet.
    unsynced: bool,
}

/// Makes `segments` valid and durable. `durable_below` is the recovery point.
pub(crate) fn recover(
    p: &PartitionDir,
    segments: &mut Vec<Arc<Segment>>,
    durable_below: i64,
) -> Result<RecoveryResult, LogError> {
    let config = p.config();
    let disk = &*p.store.disk;
    // The recovery point does not apply to older files, whose last segment may have been copied
    // during a write.
    let newest = segments.last().expect("a log that is recovered has a segment");
    let older = ends_below(newest, durable_below)?;
    let recovery_point = if older { newest.base } else { durable_below };
    let first = segments.partition_point(|s| s.base <= recovery_point).saturating_sub(1);
    let RecoveryScan { found, cut, orphans, suspect_from, unsynced } =
        scan(p, &config, segments, first, recovery_point, older)?;

    if let Some((i, pos)) = cut {
        truncate_tail(p, segments, i, pos, found.end, older)?;
    }
    for o in &orphans {
        o.retire();
        o.remove_files(disk)?;
    }

    if p.store.had_sync_failure() {
        for (i, s) in segments.iter().enumerate().skip(first) {
            rewrite_pages(s, if i == first { suspect_from } else { 0 })?;
        }
    }
    segments.retain(|s| !orphans.iter().any(|o| Arc::ptr_eq(o, s)));

    if unsynced || cut.is_some() {
        // The data may have come from the page cache; it becomes visible, so it must be durable.
        for s in &segments[first.min(segments.len() - 1)..] {
            s.log
                .open()?
                .sync_data()
                .map_err(|e| p.store.go_offline(&LogError::io("syncing", s.log.path(), e)))?;
        }
    }
    disk.sync_dir(p.path())
        .map_err(|e| p.store.go_offline(&LogError::io("syncing", p.path(), e)))?;
    Ok(found)
}

/// Reads the segments from `first` on, up to the first batch that is not whole. With `older` the
/// files are older than the noted recovery point.
fn scan(
    p: &PartitionDir,
    config: &LogConfig,
    segments: &[Arc<Segment>],
    first: usize,
    recovery_point: i64,
    older: bool,
) -> Result<RecoveryScan, LogError> {
    let disk = &*p.store.disk;
    let mut found = RecoveryResult {
        end: segments[first].base,
        from_offset: 0,
        from_start: first == 0,
        epochs: Vec::new(),
        last_known: None,
    };
    let mut cut: Option<(usize, u64)> = None;
    let mut read_any = false;
    let mut orphans: Vec<Arc<Segment>> = Vec::new();
    let mut suspect_from = 0;
    let mut trimmed = false;

    for i in first..segments.len() {
        let segment = segments[i].clone();
        let file = segment.log.open()?;
        if i > first && segment.base > found.end && segment.base >= recovery_point {
            // The end of the segment before it was never written: nothing from here on was visible.
            // (A segment begins where the one before it ended; compaction leaves gaps only below
            // the recovery point.)
            cut = Some((i - 1, segments[i - 1].size()));
            break;
        }
        if i > first && segment.base < found.end && segment.size() == 0 {
            // Created for a rejected batch; the log continued in the previous segment.
            orphans.push(segment);
            continue;
        }

        let mut entries = IndexEntries::new(config.index_interval_bytes);
        let mut pos = 0;
        if i == first {
            pos = begin(&segment, &*file, recovery_point, &mut entries, &mut found)?;
            suspect_from = pos;
        }
        read_any |= pos < segment.size();
        let bad = check_batches(p, &segment, &*file, pos, &mut entries, &mut found)?;
        if i + 1 < segments.len() && bad.is_none() {
            entries.seal();
        }
        segment.install_indexes(disk, entries);

        if let Some(pos) = bad
            && segments.get(i + 1).is_some_and(|next| next.base == found.end)
        {
            // The next segment continues the valid part, so no record is missing. A write failed
            // here on a full disk, and its truncation was not durable.
            tracing::warn!(
                "{}: truncating {} bytes of a failed write",
                segment.log.path().display(),
                segment.size() - pos
            );
            file.set_len(pos).map_err(|e| LogError::io("cutting", segment.log.path(), e))?;
            segment.set_size(pos);
            trimmed = true;
            continue;
        }

        if let Some(pos) = bad {
            if (config.durability == Durability::Fsync || older)
                && let Some(why) = damaged_not_torn(&segments[i..], &*file, pos, found.end)?
            {
                return Err(LogError::corrupt(
                    segment.log.path(),
                    format!("the batch at position {pos} (offset {}) {why}", found.end),
                ));
            }
            cut = Some((i, pos));
            break;
        }
        found.end = found.end.max(segment.base);
    }

    Ok(RecoveryScan { found, cut, orphans, suspect_from, unsynced: read_any || trimmed })
}

/// Where the reading begins in the segment that holds the recovery point.
fn begin(
    segment: &Segment,
    file: &dyn DiskFile,
    recovery_point: i64,
    entries: &mut IndexEntries,
    found: &mut RecoveryResult,
) -> Result<u64, LogError> {
    let pos = skip_durable(segment, file, recovery_point, entries, found)?;
    let reached = found.last_known.map_or(segment.base, |h| h.next_offset());
    if reached < recovery_point && pos >= segment.size() {
        // Compaction cannot explain this gap, because it first moves the recovery point past the
        // segment. Leave the files unchanged for investigation.
        return Err(LogError::corrupt(
            segment.log.path(),
            format!(
                "it ends at offset {reached}, though records below {recovery_point} were durable"
            ),
        ));
    }
    found.end = reached;
    found.from_offset = reached;
    found.from_start &= pos == 0;
    Ok(pos)
}

/// Verifies and indexes the batches from `pos`. Returns the position of the first invalid one.
fn check_batches(
    p: &PartitionDir,
    segment: &Segment,
    file: &dyn DiskFile,
    pos: u64,
    entries: &mut IndexEntries,
    found: &mut RecoveryResult,
) -> Result<Option<u64>, LogError> {
    let mut scan = CrcScan::new(file, pos, segment.size());
    let mut before = (0, 0);
    let mut checked_at = pos;
    loop {
        if scan.pos() - checked_at >= CHUNK as u64 {
            checked_at = scan.pos();
            if p.store.recovery_cancelled() || p.is_deleted() {
                return Err(LogError::Gone);
            }
        }

        match scan.next(found.end.max(segment.base)) {
            Ok(Some((pos, h)))
                if h.base_offset > found.end.max(segment.base) && p.forbids_gaps() =>
            {
                let what = format!("the batch at position {pos} is not at offset {}", found.end);
                let error = LogError::corrupt(segment.log.path(), what);
                p.mark_defect(error.clone(), Some(found.end));
                return Err(error);
            }
            Ok(Some((pos, h))) => {
                before = (pos, h.base_offset);
                entries.add_batch(pos, &h);
                if h.leader_epoch >= 0 && found.epochs.last().is_none_or(|l| h.leader_epoch > l.0) {
                    found.epochs.push((h.leader_epoch, h.base_offset));
                }
                found.end = h.next_offset();
            }
            Ok(None) => return Ok(None),
            Err(ScanError::Corrupt(_)) if bugs::on(Bug::CutsOneBatchMore) && before.0 > 0 => {
                found.end = before.1;
                return Ok(Some(before.0));
            }
            Err(ScanError::Corrupt(pos)) => return Ok(Some(pos)),
            Err(ScanError::Io(e)) => return Err(LogError::io("reading", segment.log.path(), e)),
        }
    }
}

/// Truncates the log at `pos` of segment `i`, which is offset `end`. For `older` files, keeps a
/// copy.
fn truncate_tail(
    p: &PartitionDir,
    segments: &mut Vec<Arc<Segment>>,
    i: usize,
    pos: u64,
    end: i64,
    older: bool,
) -> Result<(), LogError> {
    let disk = &*p.store.disk;
    let lost: u64 = segments[i..].iter().map(|s| s.size()).sum::<u64>() - pos;
    let path = p.path().display();
    if older {
        let kept = keep_copy(disk, &segments[i].log, segments[i].base, pos, segments[i].size())?;
        tracing::warn!(
            "{path}: truncated {lost} invalid bytes at offset {end} and saved them as {}",
            kept.display()
        );
    } else {
        tracing::warn!(
            "{path} was not closed cleanly: truncated {lost} bytes from a torn or corrupt \
             batch at offset {end}"
        );
    }
    for s in segments.drain(i + 1..) {
        s.retire();
        s.remove_files(disk)?;
    }
    // The removed segments must not reappear after the truncated one.
    disk.sync_dir(p.path())
        .map_err(|e| p.store.go_offline(&LogError::io("syncing", p.path(), e)))?;
    let s = &segments[i];
    let pos = if bugs::on(Bug::TornTailKept) { s.size() } else { pos };
    s.log.open()?.set_len(pos).map_err(|e| LogError::io("cutting", s.log.path(), e))?;
    s.set_size(pos);
    Ok(())
}

/// Whether the last whole batch that can be seen without reading records lies below `offset`.
fn ends_below(s: &Segment, offset: i64) -> Result<bool, LogError> {
    if offset <= s.base {
        return Ok(false);
    }
    let file = s.log.open()?;
    let from = match s.index.last() {
        Ok(Some(e)) if s.entry_is_valid(&*file, e)? => e.1 as u64,
        _ => 0,
    };
    let mut scan = HeaderScan::new(&*file, from, s.size(), s.base);
    loop {
        match scan.next() {
            Ok(Some((_, h))) if h.next_offset() >= offset => return Ok(false),
            Ok(Some(_)) => {}
            Ok(None) | Err(ScanError::Corrupt(_)) => return Ok(true),
            Err(ScanError::Io(e)) => return Err(LogError::io("reading", s.log.path(), e)),
        }
    }
}

/// Rewrites the data from `pos`. After a failed sync in an earlier run, the kernel considers these
/// pages clean, and another sync would skip them.
fn rewrite_pages(s: &Segment, mut pos: u64) -> Result<(), LogError> {
    let file = s.log.open()?;
    let mut buf = vec![0; CHUNK];
    while pos < s.size() {
        let n = (s.size() - pos).min(CHUNK as u64) as usize;
        file.read_exact_at(&mut buf[..n], pos)
            .map_err(|e| LogError::io("reading", s.log.path(), e))?;
        file.write_all_at(&buf[..n], pos).map_err(|e| LogError::io("writing", s.log.path(), e))?;
        pos += n as u64;
    }
    Ok(())
}

/// The position of the first batch that reaches past the recovery point. The batches before it are
/// walked from the last index entry that can be trusted, so that the index and the times go on from
/// there.
fn skip_durable(
    segment: &Segment,
    file: &dyn DiskFile,
    recovery_point: i64,
    entries: &mut IndexEntries,
    found: &mut RecoveryResult,
) -> Result<u64, LogError> {
    let size = segment.size();
    if recovery_point <= segment.base {
        return Ok(0);
    }

    let mut from = 0;
    if !segment.index.needs_rebuild()?
        && let Some(e) = segment.index.floor_key(recovery_point - 1)?
        && segment.entry_is_valid(file, e)?
    {
        // Skipped batches must be indexed by offset and by time. A power failure may truncate
        // either index: the time index is complete up to the last entry that the log confirms.
        let times = if segment.time.needs_rebuild()? {
            Vec::new()
        } else {
            segment.time.prefix(|t| t.1 <= e.0)?
        };
        if let Some(last) = times.last()
            && let Some(e) = segment.index.floor_key(last.1)?
            && segment.entry_is_valid(file, e)?
            && confirms(segment, file, e.1 as u64, *last)?
        {
            from = e.1 as u64;
            entries.keep(
                segment.index.prefix(|k| k.0 <= e.0)?,
                times.into_iter().filter(|t| t.1 <= e.0).collect(),
            );
        }
        if let Ok(Some((_, h))) = HeaderScan::new(file, 0, size, segment.base).next() {
            entries.seen.first = h.max_timestamp;
        }
    }

    let mut scan = HeaderScan::new(file, from, size, segment.base);
    loop {
        match scan.next() {
            Ok(Some((pos, h))) if h.last_offset() >= recovery_point => return Ok(pos),
            Ok(Some((pos, h))) => {
                entries.add_batch(pos, &h);
                found.last_known = Some(h);
            }
            Ok(None) => return Ok(size),
            Err(ScanError::Corrupt(pos)) => {
                let reached = found.last_known.map_or(segment.base, |h| h.next_offset());
                if reached >= recovery_point {
                    return Ok(pos);
                }
                return Err(LogError::corrupt(
                    segment.log.path(),
                    format!(
                        "no batch begins at position {pos} (offset {reached}), though records \
                         below {recovery_point} were durable"
                    ),
                ));
            }
            Err(ScanError::Io(e)) => return Err(LogError::io("reading", segment.log.path(), e)),
        }
    }
}

/// Whether a time index entry matches its batch, searching from `pos`.
fn confirms(
    segment: &Segment,
    file: &dyn DiskFile,
    pos: u64,
    entry: (i64, i64),
) -> Result<bool, LogError> {
    let mut scan = HeaderScan::new(file, pos, segment.size(), segment.base);
    loop {
        match scan.next() {
            Ok(Some((_, h))) if h.last_offset() < entry.1 => {}
            Ok(Some((_, h))) => return Ok((h.max_timestamp, h.last_offset()) == entry),
            Ok(None) | Err(ScanError::Corrupt(_)) => return Ok(false),
            Err(ScanError::Io(e)) => return Err(LogError::io("reading", segment.log.path(), e)),
        }
    }
}
