//! The LSM tree against a `BTreeMap`.

use super::*;
use crate::state::spill::{DiskBudget, FAULT, FAULT_DELAY, Fault};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use wellhead_base::env::Rng;

type Changes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

fn create() -> (Arc<ExtentFile>, LsmTree) {
    create_with(0, 256)
}

fn create_with(cache_bytes: usize, filter_bytes: usize) -> (Arc<ExtentFile>, LsmTree) {
    let dir = tempfile::tempdir().unwrap();
    let file =
        ExtentFile::with_budget(dir.path(), cache_bytes, filter_bytes, DiskBudget::default());
    (file.unwrap(), LsmTree::default())
}

/// Returns the bytes that reached the file.
fn write(file: &Arc<ExtentFile>, tree: &mut LsmTree, changes: &Changes) -> usize {
    tree.write(file, &mut changes.iter().map(|(k, v)| (&k[..], v.as_deref()))).unwrap();
    IO_BYTES.with(|[_, written]| written.take())
}

fn first(snapshot: &LsmSnapshot, from: &[u8], count: usize) -> Changes {
    let mut found = Changes::new();
    let scanned = snapshot.scan(from, &mut |key, value| {
        assert!(found.last_key_value().is_none_or(|(last, _)| **last < *key));
        found.insert(key.to_vec(), Some(value.to_vec()));
        Ok(found.len() < count)
    });
    scanned.unwrap().map(|()| found).unwrap()
}

#[test]
fn reads_equal_those_of_a_map() {
    // Long common prefixes make the index deep.
    for (prefix_bytes, mut tree) in
        [(0, LsmTree::default()), (1500, LsmTree::default()), (0, LsmTree::write_optimized())]
    {
        let ((file, _), mut model, mut rng) = (create(), Changes::new(), Rng::seeded(1));
        let key = |n: u64| format!("{}{n}", "k".repeat(prefix_bytes)).into_bytes();
        for round in 0..150 {
            let (mut changes, start) = (Changes::new(), rng.below(400));
            for _ in 0..rng.below(12) {
                let bytes = [0, 9, 9, 500, 500, 40_000][rng.below(6) as usize];
                changes.insert(key(rng.below(400)), Some(vec![round; bytes]));
            }
            changes.extend((start..start + 40).filter(|_| round % 4 == 0).map(|n| (key(n), None)));
            let (old, from) = (tree.snapshot(), key(start.saturating_sub(rng.below(9))));
            let before = first(&old, &from, 9);
            write(&file, &mut tree, &changes);
            assert_eq!(first(&old, &from, 9), before);
            model.extend(changes);
            let live = model.range(from.clone()..).filter(|(_, value)| value.is_some());
            assert!(live.take(9).eq(&first(&tree.snapshot(), &from, 9)), "round {round}");
            assert_eq!(tree.snapshot().get(&from).unwrap(), model.get(&from).cloned().flatten());
        }
    }
}

#[test]
fn scattered_writes_are_copied_a_few_times_in_bounded_steps_and_reuse_space() {
    let ((file, mut tree), mut rng) = (create(), Rng::seeded(1));
    let mut entry = |_| (rng.below(1 << 60).to_be_bytes().to_vec(), Some(vec![0; 392]));
    let written: Vec<usize> =
        (0..300).map(|_| write(&file, &mut tree, &(0..25).map(&mut entry).collect())).collect();
    let (batch_bytes, total_bytes) = (10_000, 3_000_000);
    assert!(written.iter().sum::<usize>() < 10 * total_bytes);
    assert!(written.iter().all(|bytes| *bytes < 40 * batch_bytes));
    assert!(file.bytes() < 3 * total_bytes as u64);
}

#[test]
fn filters_spare_most_reads_within_their_memory() {
    const KEYS: u64 = 6000;
    let key = |n: u64| n.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes().to_vec();
    let blocks_per_lookup = |filter_bytes: usize| {
        // The cache holds the index, and a few data blocks.
        let (file, mut tree) = create_with(100_000, filter_bytes);
        for first in (0..KEYS).step_by(30) {
            let changes = (first..first + 30).map(|n| (key(n), Some(vec![0; 100])));
            write(&file, &mut tree, &changes.collect());
            assert!(file.filter_bytes.load(Relaxed) <= filter_bytes);
        }
        IO_BYTES.with(|[read, _]| read.take());
        for n in 0..2 * KEYS {
            assert_eq!(tree.snapshot().get(&key(n)).unwrap().is_some(), n < KEYS);
        }
        drop(tree);
        assert_eq!(file.filter_bytes.load(Relaxed), filter_bytes);
        IO_BYTES.with(|[read, _]| read.take()) as f64 / 4096.0 / (2 * KEYS) as f64
    };
    let [none, scarce, ample] = [0, 3000, 100_000].map(blocks_per_lookup);
    // Half of the keys exist, and need one block each.
    assert!(ample < 0.7 && scarce < none / 2.0, "{none} {scarce} {ample}");
}

#[test]
fn a_scan_does_not_read_the_same_tombstones_again() {
    let ((file, mut tree), key) = (create(), |n: u32| n.to_be_bytes().to_vec());
    write(&file, &mut tree, &(0..2000).map(|n| (key(n), Some(vec![0; 500]))).collect());
    for head in (20..2000).step_by(20) {
        write(&file, &mut tree, &(head - 20..head).map(|n| (key(n), None)).collect());
        IO_BYTES.with(|[read, _]| read.take());
        assert!(first(&tree.snapshot(), &[], 1).contains_key(&key(head)));
        assert!(IO_BYTES.with(|[read, _]| read.get()) < 100_000, "at {head}");
    }
}

#[test]
fn a_failed_write_loses_no_earlier_entry() {
    let ((file, mut tree), mut model) = (create(), Changes::new());
    for key in 0..40 {
        FAULT.set(Some(Fault::DiskFull));
        // The write of the run fails, that of its merge, or none.
        FAULT_DELAY.set(usize::from(key % 4));
        match tree.write(&file, &mut [(&[key][..], Some(&[key][..]))].into_iter()) {
            Ok(()) => drop(model.insert(vec![key], Some(vec![key]))),
            Err(e) => assert_eq!(e.kind(), std::io::ErrorKind::StorageFull),
        }
        assert_eq!(first(&tree.snapshot(), &[], 40), model);
    }
    assert!((10..30).contains(&model.len()));
}

#[test]
fn a_stale_frame_in_a_reused_extent_fails_its_checksum() {
    let (file, _) = create();
    ExtentChain::new(&file).append(b"old").unwrap();
    FAULT.set(Some(Fault::LostWrites));
    let mut chain = ExtentChain::new(&file);
    let frame = chain.append(b"new").unwrap();
    assert_eq!(chain.read(frame).unwrap_err().kind(), std::io::ErrorKind::InvalidData);
}
