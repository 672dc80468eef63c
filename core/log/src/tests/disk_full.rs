//! The disk reserve, and freeing a full disk.

use super::util::*;
use crate::sim::{Chaos, Fault, Op, SimDisk};
use crate::*;
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_record::{BuilderOptions, EndTxnMarker};

const RESERVE_BYTES: u64 = 1 << 16;
const FULL_FOLLOWER: RetentionScope = RetentionScope {
    now_ms: None,
    is_leader: false,
    needs_space: true,
    bounds: RetentionBounds::NONE,
};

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
    begin_transaction(&p);
    for _ in 0..2 {
        append(&p, batch(&[&"x".repeat(600_000)]), AppendOrigin::Client).unwrap();
    }
    sim.set_chaos(Chaos { capacity: Some(sim.bytes()), ..Chaos::default() }, 0);
    assert_eq!(append(&p, batch(&["a"]), AppendOrigin::Client), Err(Code::POLICY_VIOLATION));
    (f, dir, p)
}

fn begin_transaction(p: &PartitionLog) {
    let options = BuilderOptions {
        producer_id: 1,
        producer_epoch: 0,
        base_sequence: 0,
        transactional: true,
        ..BuilderOptions::default()
    };
    let guard = p.verification_guard(1, 0, 0).unwrap();
    let origin = AppendOrigin::TransactionalClient { guard, v2: false };
    append(p, batch_of(options, NOW, &[(None, Some("v"))]), origin).unwrap();
}

fn append(p: &PartitionLog, mut batch: Vec<u8>, origin: AppendOrigin) -> Result<(), Code> {
    p.append(&mut batch, AppendInfo { origin, ..info() }).map_err(|e| e.code)?;
    p.flush().map_err(|e| e.code())
}

#[test]
fn the_journal_does_not_take_the_space_that_is_freed() {
    let (f, dir, p) = full_disk();
    let marker = EndTxnMarker { commit: false, coordinator_epoch: 0 }.to_batch(1, 0, NOW);
    append(&p, marker, AppendOrigin::Marker { v2: false, only_if_open_at: None }).unwrap();
    p.delete_records(-1).unwrap();
    assert_eq!(p.retain(NOW).unwrap().segments_deleted, 1);

    // Each of these groups would take a page of the journal.
    let logs = [0, 1].map(|i| dir.partition("__consumer_offsets", i, ID, LogConfig::default()));
    let info = AppendInfo { origin: AppendOrigin::Coordinator, ..info() };
    for _ in 0..100 {
        for log in &logs {
            log.as_ref().unwrap().append(&mut batch(&["a"]), info).unwrap();
        }
        dir.commit_now().unwrap();
    }
    f.clock.advance(1_000);
    assert_eq!(dir.full(), None);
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
    for deleted in [2, 1] {
        assert_eq!(p.retain_replica(FULL_FOLLOWER).unwrap().segments_deleted, deleted);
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
fn a_producer_keeps_its_sequence_if_its_segments_go_without_space_for_a_snapshot() {
    let send = |p: &PartitionLog, base_sequence| {
        let options = BuilderOptions {
            producer_id: 1,
            producer_epoch: 0,
            base_sequence,
            ..Default::default()
        };
        let batch = batch_of(options, NOW, &[(None, Some(&"x".repeat(800)))]);
        append(p, batch, AppendOrigin::Client)
    };
    let config = || LogConfig { segment_bytes: 1_000, ..LogConfig::default() };
    for seed in 0..20 {
        let sim = SimDisk::new();
        let options =
            LogDirOptions { commit: CommitMode::Manual, journal_bytes: 0, ..Default::default() };
        let f = Fixture::on(sim.disk(), "/data".into(), options, None);
        let dir = f.open();
        let p = log(&dir, config());
        for sequence in 0..4 {
            send(&p, sequence).unwrap();
            if sequence == 1 {
                p.delete_records(1).unwrap(); // syncs a snapshot, which then becomes outdated
            }
        }
        append(&p, batch(&[&"x".repeat(800)]), AppendOrigin::Client).unwrap();

        sim.set_chaos(Chaos { capacity: Some(sim.bytes()), ..Chaos::default() }, 0);
        PartitionLog::raise_starts(&[(&p, 4)]).remove(0).unwrap();
        p.flush().unwrap();
        sim.power_cut(seed);
        drop((p, dir));

        let dir = f.open();
        let p = log(&dir, config());
        assert_eq!((send(&p, 3), p.log_end_offset()), (Ok(()), 5), "a retry; seed {seed}");
        assert_eq!((send(&p, 4), p.log_end_offset()), (Ok(()), 6), "seed {seed}");
    }
}

/// What a deletion can free before the segment with a producer's last batch.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Spare {
    Indexes,
    OlderSegment,
    Nothing,
}

fn small_segments() -> LogConfig {
    LogConfig { segment_bytes: 10_000, index_interval_bytes: 1, ..LogConfig::default() }
}

/// Returns whether the batch was appended, and was no duplicate.
fn send(p: &PartitionLog, base_sequence: i32) -> Result<bool, Code> {
    let options =
        BuilderOptions { producer_id: 1, producer_epoch: 0, base_sequence, ..Default::default() };
    let end = p.log_end_offset();
    append(p, batch_of(options, NOW, &[(None, Some("v"))]), AppendOrigin::Client)?;
    Ok(p.log_end_offset() > end)
}

/// A full disk without a reserve. The snapshots have sequence 0, and the last sealed segment has
/// sequence 1, since its roll could not write one. The active segment has one record.
fn rolled_without_snapshot(spare: Spare) -> (SimDisk, Fixture, LogDir, Arc<PartitionLog>) {
    let sim = SimDisk::new();
    let options =
        LogDirOptions { commit: CommitMode::Manual, journal_bytes: 0, ..Default::default() };
    let f = Fixture::on(sim.disk(), "/data".into(), options, None);
    let dir = f.open();
    let p = log(&dir, small_segments());
    let append_plain = |bytes| append(&p, batch(&[&"x".repeat(bytes)]), AppendOrigin::Client);
    send(&p, 0).unwrap();
    for _ in 0..2 {
        append_plain(6_000).unwrap();
    }
    if spare != Spare::OlderSegment {
        p.delete_records(2).unwrap();
    }

    send(&p, 1).unwrap();
    for _ in 0..if spare == Spare::Indexes { 30 } else { 0 } {
        append_plain(1).unwrap();
    }
    sim.inject(Op::Rename, 1, Fault::Enospc);
    append_plain(6_000).unwrap();
    sim.set_chaos(Chaos { capacity: Some(sim.bytes()), ..Chaos::default() }, 0);
    (sim, f, dir, p)
}

#[test]
fn a_power_failure_at_any_step_of_freeing_a_full_disk_sets_no_sequence_back() {
    for spare in [Spare::Indexes, Spare::OlderSegment, Spare::Nothing] {
        for step in 0.. {
            let mut is_complete = false;
            for seed in 0..6 {
                let (sim, f, dir, p) = rolled_without_snapshot(spare);
                sim.power_off_at(sim.changes() + step);
                let freed = PartitionLog::raise_starts(&[(&p, p.log_end_offset() - 1)]).remove(0);
                is_complete = !sim.is_off();
                assert!(!is_complete || freed.is_ok() && p.size_bytes() < 7_000, "{freed:?}");
                if seed == 0 {
                    sim.kill();
                } else {
                    sim.power_cut(seed + 6 * step);
                }
                drop((p, dir));
                sim.set_chaos(Chaos::default(), 0);

                let (dir, case) = (f.open(), format!("{spare:?}, step {step}, seed {seed}"));
                let p = log(&dir, small_segments());
                assert_eq!(send(&p, 0), Ok(false), "{case}");
                // Without any space, the batch has to go before its snapshot can be written.
                if spare != Spare::Nothing || is_complete {
                    assert_eq!(send(&p, 1), Ok(false), "{case}");
                }
                assert_eq!(send(&p, 2), Ok(true), "{case}");
                assert_eq!(send(&p, 4), Err(Code::OUT_OF_ORDER_SEQUENCE_NUMBER), "{case}");
            }
            if is_complete {
                break;
            }
        }
    }
}

#[test]
fn retention_writes_the_snapshot_later_if_others_take_the_freed_space() {
    let (sim, f, dir, p) = rolled_without_snapshot(Spare::Nothing);
    sim.set_chaos(Chaos { capacity: Some(0), ..Chaos::default() }, 0);
    p.set_config(LogConfig { retention_bytes: 1, ..small_segments() });
    assert_eq!(p.retain(NOW).unwrap().segments_deleted, 1);
    sim.set_chaos(Chaos::default(), 0);
    assert_eq!(p.retain(NOW).unwrap().segments_deleted, 0);

    sim.power_cut(1);
    drop((p, dir));
    assert_eq!(send(&log(&f.open(), small_segments()), 1), Ok(false));
}

#[test]
fn segments_stay_while_their_snapshot_fails_for_another_reason_than_space() {
    let (sim, _f, _dir, p) = rolled_without_snapshot(Spare::Nothing);
    sim.set_chaos(Chaos::default(), 0);
    p.set_config(LogConfig { retention_bytes: 1, ..small_segments() });
    sim.inject(Op::Rename, 1, Fault::Eio);
    let error = p.retain(NOW).unwrap_err();
    assert!(error.to_string().contains(".snapshot"), "{error}");
    assert_eq!(p.retain(NOW).unwrap().segments_deleted, 1);
}

/// A replica's full disk. Its only segment has two large records below the log start, an aborted
/// transaction from offset 2 to 3, and two records above the high watermark.
fn pinned_segment(tail_bytes: usize) -> (SimDisk, Fixture, LogDir, Arc<PartitionLog>) {
    let sim = SimDisk::new();
    let options = LogDirOptions {
        commit: CommitMode::Manual,
        reserve_bytes: RESERVE_BYTES,
        replicated: true,
        ..LogDirOptions::default()
    };
    let f = Fixture::on(sim.disk(), "/data".into(), options, None);
    let dir = f.open();
    dir.fill_reserve();
    let p = log(&dir, LogConfig::default());
    p.set_high_watermark(0).unwrap();
    for _ in 0..2 {
        append(&p, batch(&[&"x".repeat(600_000)]), AppendOrigin::Client).unwrap();
    }
    begin_transaction(&p);
    let marker = EndTxnMarker { commit: false, coordinator_epoch: 0 }.to_batch(1, 0, NOW);
    append(&p, marker, AppendOrigin::Marker { v2: false, only_if_open_at: None }).unwrap();
    for value in ["y".repeat(tail_bytes), "last".to_owned()] {
        append(&p, batch(&[&value]), AppendOrigin::Client).unwrap();
    }
    p.set_high_watermark(3).unwrap();
    sim.set_chaos(Chaos { capacity: Some(sim.bytes()), ..Chaos::default() }, 0);
    assert_eq!(append(&p, batch(&["a"]), AppendOrigin::Client), Err(Code::POLICY_VIOLATION));
    PartitionLog::raise_starts(&[(&p, 2)]).remove(0).unwrap();
    assert_eq!(p.retain_replica(FULL_FOLLOWER).unwrap().segments_deleted, 0);
    (sim, f, dir, p)
}

#[track_caller]
fn assert_has_tail(p: &PartitionLog) {
    p.set_high_watermark(6).unwrap();
    let offsets: Vec<_> = scan_from(p, 2, 1 << 20).iter().map(|record| record.0).collect();
    assert_eq!((p.log_start_offset(), offsets), (2, vec![2, 3, 4, 5]));
    assert_eq!(p.read(2, 1 << 20, ReadUpTo::LastStable, true).unwrap().aborted, [(1, 2)]);
    let mut cursor = ScrubCursor::default();
    while p.scrub(&mut cursor, u64::MAX).unwrap().is_some() {}
    assert!(p.defect().is_none());
}

#[test]
fn uncommitted_records_do_not_keep_the_rest_of_their_segment() {
    let (_, f, dir, p) = pinned_segment(10_000);
    f.clock.advance(1_000);
    assert!(p.full());
    p.trim_first_segment().unwrap();
    f.clock.advance(1_000);
    assert!(!p.full() && dir.store().space.reserve.is_complete());
    for watermark in [3, 5] {
        p.set_high_watermark(watermark).unwrap();
        assert_eq!(scan_from(&p, 2, 1 << 20).last().unwrap().0, watermark - 1);
    }
    assert_has_tail(&p);
    // A new leader may lack the uncommitted records.
    p.set_high_watermark(4).unwrap();
    p.truncate_as_follower(5, 1).unwrap();
    p.append(&mut batch(&["other"]), AppendInfo { leader_epoch: 1, ..info() }).unwrap();
    dir.close().unwrap();
    let dir = f.open();
    assert_has_tail(&log(&dir, LogConfig::default()));
}

#[test]
fn a_segment_stays_if_the_reserve_has_no_room_for_its_copy() {
    let (sim, _f, dir, p) = pinned_segment(2 * RESERVE_BYTES as usize);
    assert!(p.trim_first_segment().unwrap_err().is_full());
    assert!(sim.files().iter().all(|file| file.extension().is_none_or(|e| e != "cleaned")));
    assert!(dir.offline().is_none());
    assert_has_tail(&p);
}

#[test]
fn a_power_failure_at_any_step_of_a_trim_loses_nothing() {
    for step in 0.. {
        let mut is_complete = false;
        for seed in 0..4 {
            let (sim, f, dir, p) = pinned_segment(10_000);
            sim.power_off_at(sim.changes() + step);
            is_complete = p.trim_first_segment().is_ok() && !sim.is_off();
            if seed == 0 {
                sim.kill();
            } else {
                sim.power_cut(seed + 4 * step);
            }
            drop((p, dir));
            let dir = f.open();
            let p = log(&dir, LogConfig::default());
            assert_has_tail(&p);
            p.retain_replica(FULL_FOLLOWER).unwrap();
            p.trim_first_segment().unwrap();
            assert!(p.size_bytes() < 20_000, "step {step}");
        }
        if is_complete {
            break;
        }
    }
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
