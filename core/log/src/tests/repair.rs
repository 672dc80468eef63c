//! The scrub and the repair of a damaged replica.

use super::replica::{in_memory, led};
use super::util::*;
use crate::sim::SimDisk;
use crate::*;
use std::path::Path;
use std::sync::Arc;

const RECORDS: i64 = 30;

fn open(dir: &LogDir) -> Arc<PartitionLog> {
    log(dir, LogConfig { segment_bytes: 400, ..LogConfig::default() })
}

fn catch_up(p: &PartitionLog) {
    for offset in p.log_end_offset()..RECORDS {
        p.append_as_follower(&mut led(offset, 1, 1), 1).unwrap();
        p.flush().unwrap();
    }
}

/// Scrubs the log, and repairs it if that finds a defect.
fn heal(dir: &LogDir) -> Result<Option<i64>, LogError> {
    let (p, mut cursor) = (open(dir), ScrubCursor::default());
    while let Ok(Some(_)) = p.scrub(&mut cursor, 100) {}
    p.defect().map(|_| p.plan_repair()?.apply()).transpose()
}

/// A closed directory in which the segment with offset 12, or the last one, was changed.
fn damaged(last: bool, change: fn(&mut Vec<u8>)) -> SimDisk {
    let sim = SimDisk::new();
    let dir = in_memory(&sim).open();
    catch_up(&open(&dir));
    assert_eq!(heal(&dir).unwrap(), None);
    dir.close().unwrap();
    let mut segments = sim.files();
    segments.retain(|p| p.extension().is_some_and(|e| e == "log"));
    sim.damage(&segments[if last { segments.len() - 1 } else { 2 }], change);
    sim
}

#[test]
fn a_repair_survives_a_power_cut_at_every_step() {
    let expected: Vec<String> = (0..RECORDS).map(|n| format!("{n} of 1")).collect();
    let faults: [fn(&mut Vec<u8>); 3] = [|b| b[220] ^= 1, |b| b.truncate(200), Vec::clear];
    for (fault, last) in faults.into_iter().flat_map(|f| [(f, false), (f, true)]) {
        for steps in 0.. {
            let sim = damaged(last, fault);
            let dir = in_memory(&sim).open();
            sim.power_off_at(sim.changes() + steps);
            let repaired = heal(&dir);
            let finished = !sim.is_off();
            drop(dir);
            sim.power_cut(steps);
            let dir = in_memory(&sim).open();
            heal(&dir).unwrap();
            assert!((10..RECORDS).contains(&open(&dir).log_end_offset()), "after {steps} steps");
            catch_up(&open(&dir));
            assert_eq!(values(&open(&dir)), expected, "after {steps} steps");
            if finished {
                assert!(repaired.unwrap().is_some());
                break;
            }
        }
    }
}

#[test]
fn the_high_watermark_does_not_vouch_for_an_older_copy() {
    let (sim, segment) = (SimDisk::new(), Path::new("/data/t-0/00000000000000000000.log"));
    let dir = in_memory(&sim).open();
    let p = open(&dir);
    for (offset, epoch) in [(0, 1), (1, 2), (2, 2)] {
        p.append_as_follower(&mut led(offset, 1, epoch), epoch).unwrap();
    }
    p.flush().unwrap();
    p.set_high_watermark(3).unwrap();
    dir.close().unwrap();
    drop((p, dir));
    // Its second record is one that the leader of epoch 2 did not have.
    sim.damage(segment, |bytes| *bytes = [led(0, 1, 1), led(1, 1, 1)].concat());
    let dir = in_memory(&sim).open();
    assert_eq!(open(&dir).checkpointed_watermark(), 3);
    assert_eq!(heal(&dir).unwrap(), Some(2));
    assert_eq!(open(&dir).checkpointed_watermark(), 0);
}

#[test]
fn only_a_sole_replica_continues_after_a_gap() {
    let sim = damaged(true, |b| b.truncate(200));
    let dir = in_memory(&sim).open();
    assert!(matches!(open(&dir).load(), Err(LogError::Corrupt { .. })));
    assert!(open(&dir).accept_gaps().unwrap());
    assert_eq!(open(&dir).log_end_offset(), RECORDS);
}

#[test]
fn a_damaged_journal_marks_every_replica_until_it_is_repaired() {
    let sim = SimDisk::new();
    let dir = in_memory(&sim).open();
    catch_up(&open(&dir));
    drop(dir);
    sim.kill();
    let journal = Path::new("/data").join(naming::JOURNAL_FILES[0]);
    sim.damage(&journal, |b| b[1] ^= 1);
    for _ in 0..2 {
        assert!(open(&in_memory(&sim).open()).load().is_err());
    }
    let dir = in_memory(&sim).open();
    assert_eq!(heal(&dir).unwrap(), Some(RECORDS));
    assert_eq!(heal(&dir).unwrap(), None);
}

#[test]
fn a_lost_first_segment_is_noticed_after_a_crash_and_remembered() {
    let sim = damaged(true, |_| {});
    drop(in_memory(&sim).open());
    sim.kill();
    for lost in ["00000000000000000000.log", "leader-epoch-checkpoint"] {
        sim.disk().remove_file(&Path::new("/data/t-0").join(lost)).unwrap();
    }
    in_memory(&sim).open().close().unwrap();
    assert_eq!(heal(&in_memory(&sim).open()).unwrap(), Some(0));
}

#[test]
fn a_log_that_lost_both_ends_is_fetched_whole() {
    let sim = damaged(true, |b| b.truncate(200));
    sim.disk().remove_file(Path::new("/data/t-0/00000000000000000000.log")).unwrap();
    assert_eq!(heal(&in_memory(&sim).open()).unwrap(), Some(0));
}

#[test]
fn a_flipped_offset_or_epoch_of_the_last_batch_is_repaired() {
    fn flip<const AT: usize>(segment: &mut [u8]) {
        segment[segment.len() - led(RECORDS - 1, 1, 1).len() + AT] ^= 4;
    }
    let crashed = damaged(true, |b| flip::<6>(b));
    drop(in_memory(&crashed).open());
    crashed.kill();
    for sim in [crashed, damaged(true, |b| flip::<6>(b)), damaged(true, |b| flip::<14>(b))] {
        assert_eq!(heal(&in_memory(&sim).open()).unwrap(), Some(RECORDS - 1));
    }
}

#[test]
fn a_repair_that_races_with_the_deletion_leaves_no_files() {
    for deletion_first in [true, false] {
        let sim = damaged(false, |b| b[220] ^= 1);
        let dir = in_memory(&sim).open();
        let old = open(&dir);
        let plan = old.plan_repair().unwrap();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !deletion_first && !old.folder().is_deleted() {
                    std::thread::yield_now();
                }
                dir.delete(&[("t".into(), ID, 1)]).unwrap();
            });
            while deletion_first && !old.folder().is_deleted() {
                std::thread::yield_now();
            }
            assert_eq!(plan.apply().is_err(), deletion_first);
        });
        assert!(!sim.disk().exists(Path::new("/data/t-0")));
        // A late repair does not touch a new topic of the same name.
        catch_up(&open(&dir));
        assert!(matches!(old.plan_repair(), Err(LogError::Gone)));
        assert_eq!(values(&open(&dir)).len() as i64, RECORDS);
    }
}

#[test]
fn many_log_starts_cost_one_checkpoint_write() {
    let changes = |count: i32| {
        let sim = SimDisk::new();
        let open_all = |dir: &LogDir| -> Vec<_> {
            (0..count).map(|i| dir.partition("t", i, ID, LogConfig::default()).unwrap()).collect()
        };
        let dir = in_memory(&sim).open();
        let logs = open_all(&dir);
        logs.iter().for_each(|log| catch_up(log));
        let before = sim.changes();
        let starts: Vec<_> = logs.iter().map(|log| (&**log, 7)).collect();
        assert!(PartitionLog::raise_starts(&starts).iter().all(Result::is_ok));
        let changes = sim.changes() - before;
        drop((logs, dir));
        sim.power_cut(0);
        let dir = in_memory(&sim).open();
        assert!(open_all(&dir).iter().all(|log| log.offsets().unwrap().log_start == 7));
        changes
    };
    assert_eq!(changes(10), changes(1));
}
