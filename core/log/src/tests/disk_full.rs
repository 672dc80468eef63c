//! The disk reserve, and freeing a full disk.

use super::util::*;
use crate::sim::{Chaos, Fault, Op, SimDisk};
use crate::*;
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_record::{BuilderOptions, EndTxnMarker};

const RESERVE_BYTES: u64 = 1 << 16;

/// A full disk with an open transaction at offset 0, and two large records behind it.
fn full_disk() -> (Fixture, LogDir, Arc<PartitionLog>) {
    let sim = SimDisk::new();
    let options = LogDirOptions {
        commit: CommitMode::Manual,
        reserve_bytes: RESERVE_BYTES,
        ..LogDirOptions::default()
    };
    let f = Fixture::on(sim.disk(), "/data".into(), options, None);
    let dir = f.open();
    dir.fill_reserve();
    let p = log(&dir, LogConfig::default());
    let options = BuilderOptions {
        producer_id: 1,
        producer_epoch: 0,
        base_sequence: 0,
        transactional: true,
        ..BuilderOptions::default()
    };
    let guard = p.verification_guard(1, 0, 0).unwrap();
    let origin = AppendOrigin::TransactionalClient { guard, v2: false };
    append(&p, batch_of(options, NOW, &[(None, Some("v"))]), origin).unwrap();
    for _ in 0..2 {
        append(&p, batch(&[&"x".repeat(600_000)]), AppendOrigin::Client).unwrap();
    }
    sim.set_chaos(Chaos { capacity: Some(sim.bytes()), ..Chaos::default() }, 0);
    assert_eq!(append(&p, batch(&["a"]), AppendOrigin::Client), Err(Code::POLICY_VIOLATION));
    (f, dir, p)
}

fn append(p: &PartitionLog, mut batch: Vec<u8>, origin: AppendOrigin) -> Result<(), Code> {
    p.append(&mut batch, AppendInfo { origin, ..info() }).map_err(|e| e.code)?;
    p.flush().map_err(|e| e.code())
}

#[test]
fn no_class_of_writes_exhausts_the_reserve_of_a_more_urgent_one() {
    let (f, dir, p) = full_disk();
    let exhaust = |topic| {
        let log = dir.partition(topic, 0, ID, LogConfig::default()).unwrap();
        let write = |bytes| append(&log, batch(&[&"x".repeat(bytes)]), AppendOrigin::Coordinator);
        while write(1_000).or_else(|_| write(1)).is_ok() {}
        assert_eq!(write(1), Err(Code::KAFKA_STORAGE_ERROR));
        assert_eq!((log.size_bytes() + 1_000) / (RESERVE_BYTES / 4), 1, "{topic} gets a quarter");
    };
    exhaust("__consumer_offsets");
    let marker = EndTxnMarker { commit: false, coordinator_epoch: 0 }.to_batch(1, 0, NOW);
    append(&p, marker, AppendOrigin::Marker { v2: false, only_if_open_at: None }).unwrap();
    assert_eq!(p.last_stable_offset(), 4);
    assert_eq!(append(&p, batch(&["a"]), AppendOrigin::Client), Err(Code::POLICY_VIOLATION));
    exhaust("__transaction_state");
    exhaust("__cluster_metadata");
    assert_eq!(p.delete_records(-1).unwrap(), 4);
    assert_eq!(p.retain(NOW).unwrap().segments_deleted, 1);
    f.clock.advance(1_000);
    assert_eq!(append(&p, batch(&["a"]), AppendOrigin::Client), Ok(()));
    assert!(dir.full().is_none() && dir.store().space.reserve.is_complete());
}

#[test]
fn sealed_segments_are_deleted_although_no_file_can_be_created() {
    let sim = SimDisk::new();
    let options = LogDirOptions { commit: CommitMode::Manual, ..LogDirOptions::default() };
    let f = Fixture::on(sim.disk(), "/data".into(), options, None);
    let dir = f.open();
    let p = log(&dir, LogConfig { segment_bytes: 1_000, ..LogConfig::default() });
    for _ in 0..3 {
        append(&p, batch(&[&"x".repeat(800)]), AppendOrigin::Client).unwrap();
    }
    PartitionLog::raise_starts(&[(&p, 3)]).remove(0).unwrap();
    sim.inject(Op::Create, 1, Fault::Enospc);
    let scope = RetentionScope {
        now_ms: None,
        is_leader: false,
        needs_space: true,
        bounds: RetentionBounds::NONE,
    };
    for deleted in [2, 1] {
        assert_eq!(p.retain_replica(scope).unwrap().segments_deleted, deleted);
    }
}

#[test]
fn an_open_transaction_does_not_keep_expired_records_on_a_full_disk() {
    let (f, dir, p) = full_disk();
    assert_eq!(p.retain(NOW).unwrap().segments_deleted, 0);
    assert_eq!(p.retain(2 * NOW).unwrap().segments_deleted, 1);
    dir.close().unwrap();
    assert_eq!(log(&f.open(), LogConfig::default()).log_start_offset(), 3);
}

#[test]
fn a_follower_without_a_reserve_frees_what_its_leader_has_deleted() {
    let sim = SimDisk::new();
    let options =
        LogDirOptions { commit: CommitMode::Manual, journal_bytes: 0, ..LogDirOptions::default() };
    let f = Fixture::on(sim.disk(), "/data".into(), options, None);
    let dir = f.open();
    let p = log(&dir, LogConfig { segment_bytes: 1_000, ..LogConfig::default() });
    for _ in 0..3 {
        append(&p, batch(&[&"x".repeat(800)]), AppendOrigin::Client).unwrap();
    }
    for start in [1, 3] {
        sim.set_chaos(Chaos { capacity: Some(sim.bytes()), ..Chaos::default() }, 0);
        PartitionLog::raise_starts(&[(&p, start)]).remove(0).unwrap();
        assert_eq!(p.log_start_offset(), start);
    }
    assert_eq!(p.size_bytes(), 0);
}

#[test]
fn a_full_disk_closes_cleanly() {
    let (f, dir, _) = full_disk();
    dir.close().unwrap();
    assert!(f.open().was_clean());
}

#[test]
fn the_reserve_occupies_real_blocks() {
    use std::os::unix::fs::MetadataExt;
    let mut f = Fixture::real_manual();
    for bytes in [RESERVE_BYTES, 3 * RESERVE_BYTES, RESERVE_BYTES] {
        f.options.reserve_bytes = bytes;
        f.open().fill_reserve();
        let file = std::fs::metadata(f.path.join("wellhead-reserve")).unwrap();
        assert!(file.len() == bytes && file.blocks() * 512 >= bytes, "{file:?}");
    }
}
