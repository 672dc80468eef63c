//! Restores the producer state and the transaction indexes, at load and after a truncation.
//!
//! The newest valid snapshot is the start, and the batches after it are replayed. If its checksums
//! do not confirm the transaction indexes, all transactions are rebuilt from the batch headers.

use super::LogState;
use crate::batch::HeaderScan;
use crate::error::LogError;
use crate::files::read_derived;
use crate::partition_dir::PartitionDir;
use crate::producers::{ProducerStateManager, TxnIndexChecksums};
use crate::segment::{Segment, file_name};
use crate::txn_index::{AbortedTxn, TxnIndexChecksum};
use std::sync::Arc;
use wellhead_base::bugs::{self, Bug};

/// A snapshot holds 46 bytes a producer; a larger one is damaged.
const SNAPSHOT_BYTES_MAX: u64 = 256 << 20;
/// How much of the log's tail is walked for the last batches of idempotent producers, which a
/// snapshot does not hold all of.
const REFILL_BYTES: u64 = 256 << 10;

/// Producer state at the log end: the newest good snapshot, and the batches after it.
pub(super) fn load_producers(
    p: &PartitionDir,
    log: &mut LogState,
    segments: &[Arc<Segment>],
) -> Result<(), LogError> {
    let disk = &*p.store.disk;
    let (mut at, mut producers) = (0, ProducerStateManager::default());
    let mut checksums = TxnIndexChecksums::new();
    for &offset in log.snapshots.iter().rev() {
        if let Some(found) = read_snapshot(p, offset)? {
            (at, (producers, checksums)) = (offset, found);
            break;
        }
    }

    if at < segments[0].base {
        producers.mark_outdated();
    }

    let in_files =
        segments.iter().map(|s| s.aborted.read_file(disk)).collect::<Result<Vec<_>, _>>()?;
    let mut aborted = in_files.clone();
    for entries in &mut aborted {
        entries.retain(|txn| (0..at).contains(&txn.last_offset));
    }

    // Kafka and earlier releases write no checksums.
    let foreign = checksums.is_empty() && producers.has_transactions();
    // Retention or compaction may have removed the marker of a transaction that was open then.
    let complete_from =
        segments[0].base.max(p.store.checkpoints.cleaner_offset(p.topic(), p.partition()));
    let stale = at < complete_from && producers.first_open_offset().is_some();
    let confirmed =
        indexes_match(segments, &aborted, checksums) || bugs::on(Bug::LostTxnIndexTrusted);

    replay(p, segments, at, &mut producers, &mut aborted)?;
    if foreign || stale || !confirmed {
        tracing::info!("rebuilding the transaction indexes of {}", p.path().display());
        let mut replayed = ProducerStateManager::default();
        aborted.fill(Vec::new());
        replay(p, segments, 0, &mut replayed, &mut aborted)?;
        producers.adopt_open_transactions(replayed);
        log.snapshot_outdated = true;
    }
    for ((segment, entries), in_file) in segments.iter().zip(aborted).zip(&in_files) {
        segment.aborted.install(disk, entries, in_file);
    }

    if !producers.is_empty() && at > 0 {
        // Walk the tail for the batches that the snapshot does not name, so that a retry from
        // before the stop is recognized.
        let active = segments.last().expect("at least one");
        let from = active.size().saturating_sub(REFILL_BYTES);
        let file = active.log.open()?;
        let boundary = active.boundary(&*file, 0, from, active.size())?.0;
        let mut tail = ProducerStateManager::default();
        let mut scan = HeaderScan::new(&*file, boundary, active.size(), active.base);
        while let Some((_, h)) = scan.next().map_err(|e| active.scan_error(e))? {
            tail.update(&h);
        }
        producers.refill(&tail);
    }

    log.producers =
        if bugs::on(Bug::ProducersForgotten) { ProducerStateManager::default() } else { producers };
    Ok(())
}

/// None, after a warning, if the snapshot at `offset` is damaged.
pub(super) fn read_snapshot(
    p: &PartitionDir,
    offset: i64,
) -> Result<Option<(ProducerStateManager, TxnIndexChecksums)>, LogError> {
    let path = p.path().join(file_name(offset, "snapshot"));
    let bytes = read_derived(&*p.store.disk, &path, SNAPSHOT_BYTES_MAX)?;
    let found = bytes.as_deref().and_then(ProducerStateManager::from_snapshot);
    if found.is_none() {
        tracing::warn!("{} is damaged and ignored", path.display());
    }
    Ok(found)
}

/// Whether the segments have exactly the aborted transactions that a snapshot recorded.
fn indexes_match(
    segments: &[Arc<Segment>],
    aborted: &[Vec<AbortedTxn>],
    mut recorded: TxnIndexChecksums,
) -> bool {
    recorded.retain(|base, checksum| *base >= segments[0].base && checksum.count > 0);
    let found = segments.iter().zip(aborted).filter(|(_, entries)| !entries.is_empty());
    found.map(|(segment, entries)| (segment.base, TxnIndexChecksum::of(entries))).eq(recorded)
        && aborted.iter().flatten().is_sorted_by_key(|txn| txn.last_offset)
}

/// Applies the batches at or after `offset`, and adds each segment's aborts to its list.
fn replay(
    p: &PartitionDir,
    segments: &[Arc<Segment>],
    offset: i64,
    producers: &mut ProducerStateManager,
    aborted: &mut [Vec<AbortedTxn>],
) -> Result<(), LogError> {
    let (disk, interval) = (&*p.store.disk, p.config().index_interval_bytes);
    for (i, s) in segments.iter().enumerate() {
        if segments.get(i + 1).is_some_and(|next| next.base <= offset) || s.size() == 0 {
            continue;
        }
        let file = s.log.open()?;
        let from = if offset <= s.base {
            0
        } else {
            match s.locate(disk, &*file, offset, s.size(), interval)? {
                Some((pos, _)) => pos,
                None => continue,
            }
        };
        let mut scan = HeaderScan::new(&*file, from, s.size(), s.base);
        while let Some((pos, h)) = scan.next().map_err(|e| s.scan_error(e))? {
            producers.update(&h);
            if let Some(marker) = scan.marker(pos, &h).map_err(|e| s.scan_error(e))? {
                aborted[i].extend(producers.end_transaction(&h, marker));
            }
        }
    }
    Ok(())
}
