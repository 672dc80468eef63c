//! Read-only checks that the broker runs before it opens a data directory.

use crate::batch::{BatchHeader, HeaderScan};
use crate::checkpoint as names;
use crate::error::LogError;
use crate::files::read_small;
use crate::producers::ProducerStateManager;
use crate::segment::{file_name, parse_name};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use wellhead_base::TopicId;
use wellhead_base::env::{Disk, DiskFile, OpenMode};
use wellhead_record::{BatchRef, EndTxnMarker};

/// A producer snapshot of Kafka's holds 46 bytes a producer; a larger one is damaged.
const SNAPSHOT_BYTES_MAX: u64 = 256 << 20;
/// A marker has about 80 bytes.
const MARKER_BYTES_MAX: u64 = 4096;

/// Kafka's `meta.properties` of a data directory; empty where there is none.
pub fn meta_properties(disk: &dyn Disk, dir: &Path) -> Result<BTreeMap<String, String>, LogError> {
    names::read_properties(disk, &dir.join(names::META_PROPERTIES))
}

/// The topic id in a partition's `partition.metadata`, if any.
pub fn topic_id(disk: &dyn Disk, partition: &Path) -> Result<Option<TopicId>, LogError> {
    names::read_partition_metadata(disk, &partition.join(names::PARTITION_METADATA))
}

/// Whether a partition written by Kafka has records that `read_committed` must hide.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionScan {
    /// No aborted or open transaction.
    None,
    /// At least one transaction was aborted.
    Aborted,
    /// This producer has an open transaction.
    Open { producer_id: i64, first_offset: i64 },
}

/// Looks for transactions in a partition that Kafka wrote: at its transaction indexes, at the
/// newest snapshot of its producers, and at the headers of what was appended after that.
pub fn transactions(disk: &dyn Disk, partition: &Path) -> Result<TransactionScan, LogError> {
    let entries = disk.read_dir(partition).map_err(|e| LogError::io("listing", partition, e))?;
    let files: Vec<String> = entries
        .into_iter()
        .filter(|e| !e.1)
        .filter_map(|e| e.0.to_str().map(str::to_owned))
        .collect();
    let len = |name: &str| {
        let path = partition.join(name);
        disk.open(&path, OpenMode::Read)
            .and_then(|f| f.len())
            .map_err(|e| LogError::io("measuring", &path, e))
    };
    for index in files.iter().filter(|n| parse_name(n, "txnindex").is_some()) {
        if len(index)? > 0 {
            return Ok(TransactionScan::Aborted);
        }
    }
    let mut open: BTreeMap<i64, i64> = BTreeMap::new();
    let mut from = 0;
    let snapshots: BTreeSet<i64> = files.iter().filter_map(|n| parse_name(n, "snapshot")).collect();
    for offset in snapshots.into_iter().rev() {
        let path = partition.join(file_name(offset, "snapshot"));
        let bytes = match read_small(disk, &path, SNAPSHOT_BYTES_MAX) {
            Err(LogError::Corrupt { .. }) => None,
            other => other?,
        };
        if let Some(producers) = bytes.as_deref().and_then(ProducerStateManager::from_snapshot) {
            let unfinished =
                producers.list().into_iter().filter(|p| p.current_txn_start_offset >= 0);
            open = unfinished.map(|p| (p.producer_id, p.current_txn_start_offset)).collect();
            from = offset;
            break;
        }
    }
    let bases: BTreeSet<i64> = files.iter().filter_map(|n| parse_name(n, "log")).collect();
    // The segment that has the snapshot's offset begins at or before it.
    let first = bases.range(..=from).next_back().copied().unwrap_or(0);
    for &base in bases.range(first..) {
        let path = partition.join(file_name(base, "log"));
        let file =
            disk.open(&path, OpenMode::Read).map_err(|e| LogError::io("opening", &path, e))?;
        let end = file.len().map_err(|e| LogError::io("measuring", &path, e))?;
        let mut scan = HeaderScan::new(&*file, 0, end, base);
        // Stop at unreadable data; recovery decides whether it is corruption.
        while let Ok(Some((at, h))) = scan.next() {
            if h.base_offset < from || !h.is_transactional() {
                continue;
            }
            if !h.is_control() {
                open.entry(h.producer_id).or_insert(h.base_offset);
            } else if open.remove(&h.producer_id).is_some() && !is_commit_marker(&*file, at, &h) {
                return Ok(TransactionScan::Aborted);
            }
        }
    }
    Ok(open.into_iter().next().map_or(TransactionScan::None, |(producer_id, first_offset)| {
        TransactionScan::Open { producer_id, first_offset }
    }))
}

/// Whether the control batch at this position is a commit marker.
fn is_commit_marker(file: &dyn DiskFile, at: u64, h: &BatchHeader) -> bool {
    let mut bytes = vec![0; h.len.min(MARKER_BYTES_MAX) as usize];
    if file.read_exact_at(&mut bytes, at).is_err() {
        return false;
    }
    let Ok(batch) = BatchRef::parse(&bytes) else { return false };
    let mut scratch = Vec::new();
    let Ok(mut records) = batch.records(&mut scratch, 0) else { return false };
    records
        .next()
        .and_then(Result::ok)
        .is_some_and(|r| matches!(EndTxnMarker::parse(r.key, r.value), Ok(Some(m)) if m.commit))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::real_disk;
    use std::fs;
    use wellhead_record::{BatchBuilder, BuilderOptions, NO_HEADERS};

    fn data(offset: i64, producer_id: i64, transactional: bool) -> Vec<u8> {
        let options = BuilderOptions {
            base_offset: offset,
            producer_id,
            producer_epoch: 0,
            base_sequence: 0,
            transactional,
            ..BuilderOptions::default()
        };
        let mut b = BatchBuilder::new(options);
        b.append(5, None, Some(b"v"), NO_HEADERS).unwrap();
        b.finish().unwrap()
    }
    fn marker(offset: i64, producer_id: i64, commit: bool) -> Vec<u8> {
        let mut batch = EndTxnMarker { commit, coordinator_epoch: 0 }.to_batch(producer_id, 0, 5);
        batch[..8].copy_from_slice(&offset.to_be_bytes());
        batch
    }

    #[test]
    fn transaction_remnants_are_detected_in_log_snapshot_and_index() {
        let dir = tempfile::tempdir().unwrap();
        let look = |batches: &[Vec<u8>]| {
            fs::write(dir.path().join(file_name(0, "log")), batches.concat()).unwrap();
            transactions(&*real_disk(), dir.path()).unwrap()
        };
        let open = |producer_id, first_offset| TransactionScan::Open { producer_id, first_offset };
        assert_eq!(look(&[]), TransactionScan::None);
        assert_eq!(look(&[data(0, 7, false)]), TransactionScan::None);
        assert_eq!(look(&[data(0, 7, true), data(1, 7, true)]), open(7, 0));
        assert_eq!(look(&[data(0, 7, true), marker(1, 7, true)]), TransactionScan::None);
        assert_eq!(look(&[data(0, 7, true), marker(1, 7, false)]), TransactionScan::Aborted);
        assert_eq!(look(&[data(0, 7, true), data(1, 8, true), marker(2, 7, true)]), open(8, 1));
        // A snapshot covers the earlier state; only later batches are read.
        let log = [data(0, 7, true), data(1, 9, false), marker(2, 7, true)];
        let snapshot = |txn: i64| {
            let mut entry = Vec::new();
            entry.extend_from_slice(&7i64.to_be_bytes());
            entry.extend_from_slice(&[0; 2]);
            entry.extend_from_slice(&0i32.to_be_bytes());
            entry.extend_from_slice(&0i64.to_be_bytes());
            entry.extend_from_slice(&0i32.to_be_bytes());
            entry.extend_from_slice(&5i64.to_be_bytes());
            entry.extend_from_slice(&(-1i32).to_be_bytes());
            entry.extend_from_slice(&txn.to_be_bytes());
            let body = [&1i32.to_be_bytes()[..], &entry].concat();
            [&1i16.to_be_bytes()[..], &wellhead_record::crc32c(&body).to_be_bytes(), &body].concat()
        };
        fs::write(dir.path().join(file_name(2, "snapshot")), snapshot(0)).unwrap();
        assert_eq!(look(&log[..2]), open(7, 0));
        assert_eq!(look(&log), TransactionScan::None);
        fs::write(dir.path().join(file_name(3, "snapshot")), snapshot(-1)).unwrap();
        assert_eq!(look(&log[..2]), TransactionScan::None, "the newest snapshot is believed");
        fs::write(dir.path().join(file_name(0, "txnindex")), [0; 34]).unwrap();
        assert_eq!(look(&log), TransactionScan::Aborted);
    }
}
