//! Moves between data directories, with a power failure or an I/O error at every step.

use super::util::*;
use crate::sim::{Fault, Op, SimDisk};
use crate::*;
use std::sync::Arc;

fn open(disk: &SimDisk, path: &str) -> LogDir {
    let options = LogDirOptions {
        commit: CommitMode::Manual,
        journal_bytes: 1 << 16,
        ..LogDirOptions::default()
    };
    Fixture::on(disk.disk(), path.into(), options, None).open()
}

fn partition(dir: &LogDir) -> Arc<PartitionLog> {
    log(dir, LogConfig { segment_bytes: 200, ..LogConfig::default() })
}

/// Durably appends a record whose value and sequence number are its offset.
fn append(log: &PartitionLog, acknowledged: &mut i64) -> Option<()> {
    log.append(&mut sequenced(1, 0, *acknowledged as i32, &[&acknowledged.to_string()]), info())
        .ok()?;
    log.flush().ok()?;
    *acknowledged += 1;
    Some(())
}

/// Moves a log while it grows, and verifies it after a power failure. Returns whether the move ran
/// to its end despite `inject`.
fn move_and_crash(seed: u64, inject: impl Fn(&SimDisk)) -> bool {
    let disk = SimDisk::new();
    let (a, b, mut end) = (open(&disk, "/a"), open(&disk, "/b"), 0);
    let source = partition(&a);
    (0..5).for_each(|_| append(&source, &mut end).unwrap());
    source.delete_records(3).unwrap();
    inject(&disk);
    let mut run = || {
        let mut future = FutureLog::create(source.clone(), &b).ok()?;
        while future.copy(150).ok()? == 150 {}
        append(&source, &mut end)?;
        append(&*future.promote().ok()??, &mut end)?;
        a.delete_moved("t", 0).ok()
    };
    let finished = run().is_some();
    // If the source still takes records, they must survive.
    append(&source, &mut end);
    disk.power_cut(seed);
    drop((source, a, b));

    let a = open(&disk, "/a");
    recover_moves(&[&a], false).unwrap();
    if a.has("t", 0)
        && let Ok(offsets) = partition(&a).offsets()
    {
        assert!(offsets.log_end >= end, "seed {seed}: a stale source is served");
    }
    disk.kill();
    drop(a);

    let (a, b) = (open(&disk, "/a"), open(&disk, "/b"));
    recover_moves(&[&a, &b], true).unwrap();
    assert_ne!(a.has("t", 0), b.has("t", 0), "seed {seed}");
    assert!(b.has("t", 0) || !finished, "seed {seed}");
    assert_eq!([a.partitions_missing(), b.partitions_missing()].concat(), [], "seed {seed}");
    assert!(!disk.files().iter().any(|f| f.to_string_lossy().contains("-moving")), "seed {seed}");
    let log = partition(if a.has("t", 0) { &a } else { &b });
    let expected: Vec<_> = (3..end).map(|offset| offset.to_string()).collect();
    assert!(values(&log).starts_with(&expected), "seed {seed}: {:?}", values(&log));
    assert!(
        log.append(&mut sequenced(1, 0, end as i32 - 1, &["retry"]), info()).unwrap().duplicate
    );
    finished
}

#[test]
fn a_move_survives_a_power_failure_at_every_step() {
    let steps =
        (0..1_000).position(|n| move_and_crash(n, |disk| disk.power_off_at(disk.changes() + n)));
    assert!(steps > Some(40), "{steps:?}");
}

#[test]
fn a_move_survives_an_io_error_at_every_step() {
    for op in [Op::Write, Op::Sync, Op::SyncDir, Op::Rename] {
        let failed =
            (1..30).filter(|n| !move_and_crash(*n, |disk| disk.inject(op, *n, Fault::Eio)));
        assert!(failed.count() > 3, "{op:?}");
    }
}

#[test]
fn a_copy_follows_truncation_and_retention() {
    let disk = SimDisk::new();
    let (a, b, mut end) = (open(&disk, "/a"), open(&disk, "/b"), 0);
    let source = partition(&a);
    (0..8).for_each(|_| append(&source, &mut end).unwrap());
    let mut future = FutureLog::create(source.clone(), &b).unwrap();
    future.copy(1 << 20).unwrap();
    assert_eq!((future.end_offset(), future.size_bytes()), (8, source.size_bytes()));
    source.truncate_to(5).unwrap();
    source.append(&mut batch(&["x"]), info()).unwrap();
    source.delete_records(3).unwrap();
    assert_eq!(values(&future.promote().unwrap().unwrap()), ["3", "4", "x"]);
    assert!(matches!(source.load(), Err(LogError::Gone)));
}
