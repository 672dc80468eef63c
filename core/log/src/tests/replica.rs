//! Replicated logs: the high watermark and its checkpoint, epoch fencing, epoch starts and resets.

use super::util::*;
use crate::sim::SimDisk;
use crate::*;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use wellhead_base::Code;
use wellhead_base::env::Rng;
use wellhead_record::{BatchBuilder, BuilderOptions, NO_HEADERS};

/// A leader's batch of records named after their offsets.
pub(super) fn led(base_offset: i64, records: i64, leader_epoch: i32) -> Vec<u8> {
    let mut b = BatchBuilder::new(BuilderOptions {
        base_offset,
        leader_epoch,
        ..BuilderOptions::default()
    });
    for offset in base_offset..base_offset + records {
        b.append(NOW, None, Some(format!("{offset} of {leader_epoch}").as_bytes()), NO_HEADERS)
            .unwrap();
    }
    b.finish().unwrap()
}
fn offsets(p: &PartitionLog) -> (i64, i64, i64) {
    let o = p.offsets().unwrap();
    (o.log_start, o.high_watermark, o.log_end)
}
pub(super) fn in_memory(sim: &SimDisk) -> Fixture {
    let options =
        LogDirOptions { commit: CommitMode::Manual, replicated: true, ..LogDirOptions::default() };
    Fixture::on(sim.disk(), PathBuf::from("/data"), options, None)
}

#[test]
fn reads_stop_at_the_high_watermark() {
    for durability in [Durability::Fsync, Durability::PageCache] {
        let f = Fixture::real_manual();
        let dir = f.open();
        // About 20 batches a segment.
        let p = log(
            &dir,
            LogConfig {
                durability,
                segment_bytes: 1_500,
                index_interval_bytes: 200,
                ..LogConfig::default()
            },
        );

        let called = Arc::new(AtomicUsize::new(0));
        let calls = called.clone();
        p.set_on_advance(Arc::new(move || {
            calls.fetch_add(1, Ordering::Relaxed);
        }));

        assert!(!p.set_high_watermark(0).unwrap());
        for i in 0..300 {
            p.append(&mut batch(&[&format!("{i}")]), info()).unwrap();
        }
        assert!(called.load(Ordering::Relaxed) >= 300, "followers hear of each append");
        assert_eq!((p.ends().unwrap().appended, offsets(&p)), (300, (0, 0, 300)));

        dir.commit_now().unwrap();
        assert_eq!((offsets(&p), scan(&p).len()), ((0, 0, 300), 0), "a sync alone shows nothing");
        if durability == Durability::Fsync {
            assert_eq!(
                p.ends().unwrap(),
                LogEnds { appended: 300, durable: 300, unsynced_transaction: None }
            );
        }

        // The first ones are looked up in the segments, the last ones are known.
        for cap in (0..=300).step_by(7).chain([250, 11, 300]) {
            p.set_high_watermark(cap).unwrap();
            assert!(!p.set_high_watermark(cap).unwrap(), "it is there");
            assert_eq!((offsets(&p), scan(&p).len() as i64), ((0, cap, 300), cap));
            assert_eq!(p.read(cap, 1 << 20, ReadUpTo::LogEnd, true).unwrap().high_watermark, cap);
        }
        assert!(!p.set_high_watermark(1_000).unwrap(), "there is no more");

        p.append(&mut batch(&["x"]), info()).unwrap();
        p.set_unreplicated();
        dir.commit_now().unwrap();
        assert_eq!(offsets(&p), (0, 301, 301));
        p.append(&mut batch(&["y"]), info()).unwrap();
        dir.commit_now().unwrap();
        assert_eq!(offsets(&p), (0, 302, 302), "as it was before");
    }
}

#[test]
fn the_high_watermark_rounds_down_to_a_batch_boundary() {
    let f = Fixture::real_manual();
    let dir = f.open();
    let p = log(&dir, LogConfig::default());
    p.set_high_watermark(0).unwrap();
    p.append(&mut batch(&["a", "b"]), info()).unwrap();
    p.append(&mut batch(&["c", "d"]), info()).unwrap();
    p.set_high_watermark(3).unwrap();
    assert_eq!((offsets(&p), values(&p)), ((0, 2, 4), vec!["a".to_owned(), "b".to_owned()]));
}

#[test]
fn a_deposed_leader_is_fenced() {
    let f = Fixture::real_manual();
    let dir = f.open();
    let p = log(&dir, LogConfig::default());
    let as_leader =
        |epoch| p.append(&mut batch(&["x"]), AppendInfo { leader_epoch: epoch, ..info() });
    assert_eq!(as_leader(3).unwrap().leader_epoch, 3);
    p.fence(5).unwrap();
    p.fence(4).unwrap();
    assert_eq!(as_leader(3).unwrap_err().code, Code::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(
        p.append_as_follower(&mut led(1, 1, 4), 4).unwrap_err().code,
        Code::NOT_LEADER_OR_FOLLOWER
    );
    assert_eq!(p.truncate_as_follower(0, 4).unwrap_err().code, Code::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(p.truncate_fully_and_start_at(7, 4).unwrap_err().code, Code::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(p.offsets().unwrap().log_end, 1);
    assert_eq!(
        p.append_as_follower(&mut led(1, 2, 4), 5).unwrap().last_offset,
        2,
        "an earlier epoch's records from the leader of now"
    );
    assert_eq!(as_leader(5).unwrap().base_offset, 3);
}

#[test]
fn an_epoch_begins_where_its_leader_took_over() {
    let f = Fixture::real_manual();
    let dir = f.open();
    let p = log(&dir, LogConfig::default());
    p.append(&mut batch(&["a", "b"]), info()).unwrap();
    p.begin_epoch(4).unwrap();
    let end_of = |epoch| p.offset_for_leader_epoch(epoch).map(|e| (e.epoch, e.end_offset)).unwrap();
    assert_eq!((end_of(0), end_of(3), end_of(4), end_of(5)), ((0, 2), (0, 2), (4, 2), (-1, -1)));
    p.append(&mut batch(&["c"]), AppendInfo { leader_epoch: 4, ..info() }).unwrap();
    assert_eq!((end_of(3), end_of(4), p.epoch_of(1), p.epoch_of(2)), ((0, 2), (4, 3), 0, 4));
}

/// The first records of a compacted topic are gone, and its log starts at 0 all the same.
#[test]
fn a_follower_starts_where_its_leader_does_whatever_record_comes_first() {
    let far = i64::from(i32::MAX) + 10;
    for (first, start) in [(500, 0), (far, far)] {
        let f = Fixture::real_manual();
        let dir = f.open();
        let p = log(&dir, LogConfig::default());
        p.append_as_follower(&mut led(first, 2, 1), 1).unwrap();
        dir.commit_now().unwrap();
        assert_eq!(offsets(&p), (start, first + 2, first + 2));
        let want = vec![format!("{first} of 1"), format!("{} of 1", first + 1)];
        assert_eq!(values(&p), want);
        dir.close().unwrap();
        drop((p, dir));
        let dir = f.open();
        let p = log(&dir, LogConfig::default());
        assert_eq!((offsets(&p), values(&p)), ((start, first + 2, first + 2), want));
    }
}

#[test]
fn a_follower_restarts_at_the_leaders_log_start() {
    for written in [0, 1, 40] {
        let f = Fixture::real_manual();
        let config = LogConfig { segment_bytes: 500, ..LogConfig::default() };
        let dir = f.open();
        let p = log(&dir, config.clone());
        p.set_high_watermark(0).unwrap();
        for i in 0..written {
            p.append_as_follower(&mut led(i, 1, 1), 1).unwrap();
        }
        dir.commit_now().unwrap();
        p.set_high_watermark(written).unwrap();

        p.truncate_fully_and_start_at(1_000, 2).unwrap();
        assert_eq!(
            (offsets(&p), p.ends().unwrap()),
            (
                (1_000, 1_000, 1_000),
                LogEnds { appended: 1_000, durable: 1_000, unsynced_transaction: None }
            )
        );
        assert_eq!(
            (p.latest_epoch(), p.read(1_000, 100, ReadUpTo::LogEnd, true).unwrap().len()),
            (None, 0)
        );

        p.append_as_follower(&mut led(1_000, 3, 2), 2).unwrap();
        p.append_as_follower(&mut led(1_003, 1, 2), 2).unwrap();
        dir.commit_now().unwrap();
        p.set_high_watermark(1_003).unwrap();
        assert_eq!(
            (offsets(&p), values(&p)),
            (
                (1_000, 1_003, 1_004),
                ["1000 of 2", "1001 of 2", "1002 of 2"].map(String::from).to_vec()
            )
        );

        PartitionLog::raise_starts(&[(&p, 1_002)]).remove(0).unwrap();
        assert_eq!(offsets(&p).0, 1_002);
        PartitionLog::raise_starts(&[(&p, 5_000)]).remove(0).unwrap();
        assert_eq!(offsets(&p).0, 1_003, "only what is visible goes");

        dir.close().unwrap();
        drop((p, dir));
        let dir = f.open();
        let p = log(&dir, config);
        assert_eq!((offsets(&p), p.checkpointed_watermark()), ((1_003, 1_004, 1_004), 1_003));
        assert_eq!(p.epoch_of(1_003), 2);

        // A cut below the log's start leaves nothing either.
        p.truncate_as_follower(700, 3).unwrap();
        assert_eq!(offsets(&p), (700, 700, 700));
    }
}

#[test]
fn a_node_without_replicas_notes_no_watermark() {
    let f = Fixture::real_manual();
    let dir = f.open();
    let p = log(&dir, LogConfig::default());
    p.append(&mut batch(&["a"]), info()).unwrap();
    dir.close().unwrap();
    assert!(!listing(&*f.disk, &f.path).iter().any(|n| n == "replication-offset-checkpoint"));
}

/// Replicates to a follower step by step, with a power failure at every disk change.
#[derive(Default)]
struct FollowerModel {
    /// The epoch of each record, from the first offset on.
    records: Vec<i32>,
    first: i64,
    /// Up to here it was synced when the leader heard of it.
    held: i64,
    epoch: i32,
}

fn follow(
    sim: &SimDisk,
    rng: &mut Rng,
    m: &mut FollowerModel,
    steps: usize,
) -> Result<(), AppendError> {
    let f = in_memory(sim);
    let dir = f.try_open()?;
    let p = dir.partition(
        "t",
        0,
        ID,
        LogConfig {
            segment_bytes: 700,
            index_interval_bytes: 100,
            retention_ms: -1,
            ..LogConfig::default()
        },
    )?;

    let o = p.offsets()?;
    // After a restart the follower's log has everything that it acknowledged. Records from before a
    // truncation may follow; the leader detects them by their epoch.
    assert!(o.log_end >= m.held, "it said that it holds {}, and ends at {}", m.held, o.log_end);
    assert!(o.log_end == o.log_start || o.log_start >= m.first, "{o:?} from {}", m.first);
    for offset in o.log_start..m.held {
        assert_eq!(p.epoch_of(offset), m.records[(offset - m.first) as usize], "offset {offset}");
    }
    assert!(p.checkpointed_watermark() <= o.log_end);

    m.records = (m.first..o.log_end).map(|offset| p.epoch_of(offset)).collect();
    if o.log_end == o.log_start {
        // The log may have been reset, or the reset may have been interrupted.
        (m.first, m.records) = (o.log_end, Vec::new());
    }
    p.set_high_watermark(p.checkpointed_watermark())?;

    for _ in 0..steps {
        let end = p.ends()?.appended;
        match rng.below(12) {
            0..=5 => {
                let n = 1 + rng.below(4) as i64;
                // Noted first: when the machine stops under the write, they may be there.
                m.records.extend((0..n).map(|_| m.epoch));
                p.append_as_follower(&mut led(end, n, m.epoch), m.epoch)?;
            }

            6..=8 => {
                dir.commit_now()?;
                let ends = p.ends()?;
                assert_eq!(ends.appended, ends.durable);
                m.held = ends.durable;
                p.set_high_watermark(m.first.max(m.held - rng.below(5) as i64))?;
            }

            9 => dir.checkpoint()?,
            10 => {
                m.epoch += 1;
                let to = end - rng.below((end - p.offsets()?.log_start) as u64 / 3 + 1) as i64;
                // Batches are removed whole, and none here has more than 4 records.
                let held = m.held;
                m.held = held.min(to - 3);
                p.truncate_as_follower(to, m.epoch)?;
                m.held = held.min(p.ends()?.appended);
                m.records.truncate((p.ends()?.appended - m.first) as usize);
            }

            _ if rng.below(4) == 0 => {
                m.held = 0;
                let at = end + rng.below(50) as i64 + 1;
                p.truncate_fully_and_start_at(at, m.epoch)?;
                (m.first, m.held, m.records) = (at, 0, Vec::new());
            }
            _ => {}
        }
    }
    Ok(())
}

#[test]
fn a_follower_keeps_acknowledged_records_across_power_failures() {
    for seed in 0..3 {
        let mut changes = 1;
        let mut at = 0;
        while at < changes {
            let sim = SimDisk::new();
            let mut rng = Rng::seeded(seed);
            let mut m = FollowerModel::default();
            // The first run is for counting.
            sim.power_off_at(if changes == 1 { u64::MAX } else { at });
            let done = follow(&sim, &mut rng, &mut m, 60);
            assert!(done.is_ok() || sim.is_off(), "seed {seed} off at {at}: {done:?}");
            if changes == 1 {
                changes = sim.changes();
            }
            for round in 0..2 {
                sim.power_cut(seed << 32 | at << 4 | round);
                follow(&sim, &mut rng, &mut m, 10)
                    .unwrap_or_else(|e| panic!("seed {seed} off at {at}, round {round}: {e}"));
            }
            at += 1;
        }
    }
}

#[test]
fn what_a_truncation_keeps_survives_a_power_failure() {
    for seed in 0..20 {
        let sim = SimDisk::new();
        let f = in_memory(&sim);
        let config = LogConfig { segment_bytes: 100, ..LogConfig::default() };
        let dir = f.open();
        let p = log(&dir, config.clone());
        for offset in 0..4 {
            p.append_as_follower(&mut led(offset, 1, 0), 0).unwrap();
        }
        p.truncate_as_follower(3, 1).unwrap();
        assert_eq!(p.ends().unwrap().durable, 3);
        sim.power_cut(seed);
        let dir = f.open();
        assert_eq!(values(&log(&dir, config)), ["0 of 0", "1 of 0", "2 of 0"], "seed {seed}");
    }
}
