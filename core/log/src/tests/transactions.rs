//! Transactions: fencing, the last stable offset, the index of aborts, durability and compaction.

use super::util::*;
use crate::sim::SimDisk;
use crate::*;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use wellhead_base::Code;
use wellhead_base::env::Rng;
use wellhead_record::{Batches, BuilderOptions, EndTxnMarker};

const DAY: i64 = 86_400_000;
const COMMIT: bool = true;
const ABORT: bool = false;

/// A producer id and epoch.
type Producer = (i64, i16);

fn fixture() -> (SimDisk, Fixture) {
    let sim = SimDisk::new();
    let options = LogDirOptions {
        commit: CommitMode::Manual,
        dedupe_buffer_bytes: 0,
        ..LogDirOptions::default()
    };
    let fixture = Fixture::on(sim.disk(), PathBuf::from("/data"), options, None);
    (sim, fixture)
}

/// Two batches fill a segment.
fn small() -> LogConfig {
    LogConfig { segment_bytes: 200, ..LogConfig::default() }
}
fn compacted() -> LogConfig {
    let cleanup = CleanupPolicy { delete: false, compact: true };
    LogConfig { cleanup, min_cleanable_dirty_ratio: 0.0, ..small() }
}

fn append(p: &PartitionLog, mut batch: Vec<u8>, origin: AppendOrigin) -> Result<i64, Code> {
    p.append(&mut batch, AppendInfo { origin, ..info() }).map(|a| a.base_offset).map_err(|e| e.code)
}
fn data((producer_id, producer_epoch): Producer, sequence: i32, key: &str) -> Vec<u8> {
    let options = BuilderOptions {
        producer_id,
        producer_epoch,
        base_sequence: sequence,
        transactional: true,
        ..BuilderOptions::default()
    };
    batch_of(options, NOW, &[(Some(key), Some("v"))])
}
fn marker((id, epoch): Producer, commit: bool, coordinator_epoch: i32) -> Vec<u8> {
    EndTxnMarker { commit, coordinator_epoch }.to_batch(id, epoch, NOW)
}
const V1: AppendOrigin = AppendOrigin::Marker { v2: false, only_if_open_at: None };
const V2: AppendOrigin = AppendOrigin::Marker { v2: true, only_if_open_at: None };

fn verify(p: &PartitionLog, (id, epoch): Producer, sequence: i32, v2: bool) -> AppendOrigin {
    AppendOrigin::TransactionalClient {
        guard: p.verification_guard(id, epoch, sequence).unwrap(),
        v2,
    }
}
/// Appends the producer's next record in epoch 0.
fn send(p: &PartitionLog, id: i64, key: &str) -> i64 {
    let known = p.active_producers().unwrap().into_iter().find(|a| a.producer_id == id);
    let sequence = known.map_or(0, |a| a.last_sequence + 1);
    append(p, data((id, 0), sequence, key), verify(p, (id, 0), sequence, false)).unwrap()
}
fn end(p: &PartitionLog, id: i64, commit: bool) -> i64 {
    append(p, marker((id, 0), commit, 0), V1).unwrap()
}
fn plain(p: &PartitionLog, key: &str) -> i64 {
    let batch = batch_of(BuilderOptions::default(), NOW, &[(Some(key), Some("v"))]);
    append(p, batch, AppendOrigin::Client).unwrap()
}
/// Seals all earlier batches and compacts them.
fn compact(p: &PartitionLog, now_ms: i64, keep_from: i64) {
    for _ in 0..2 {
        plain(p, &"f".repeat(100));
    }
    p.flush().unwrap();
    assert!(p.compact_replica(now_ms, keep_from, i64::MAX).unwrap().ran);
}

/// The offsets that a `read_committed` consumer delivers, by the algorithm of Kafka's clients.
fn consume(p: &PartitionLog, max_bytes: usize) -> Vec<i64> {
    let (mut out, mut next) = (Vec::new(), p.log_start_offset());
    loop {
        let mut slice = p.read(next, max_bytes, ReadUpTo::LastStable, true).unwrap();
        if slice.is_empty() {
            return out;
        }
        let mut aborting = BTreeSet::new();
        for batch in Batches::new(&slice.to_bytes().unwrap()).map(Result::unwrap) {
            next = batch.last_offset() + 1;
            aborting.extend(slice.aborted.extract_if(.., |a| a.1 < next).map(|a| a.0));
            for r in batch.records(&mut Vec::new(), 1 << 20).unwrap().map(Result::unwrap) {
                if !batch.is_control() {
                    out.extend((!aborting.contains(&batch.producer_id())).then_some(r.offset));
                } else if !EndTxnMarker::parse(r.key, r.value).unwrap().unwrap().commit {
                    aborting.remove(&batch.producer_id());
                }
            }
        }
    }
}
fn committed(p: &PartitionLog) -> Vec<i64> {
    let all = consume(p, 1 << 20);
    assert_eq!(all, consume(p, 170), "the fetch size must not matter");
    all
}
/// The offsets of the records and markers below `end`.
fn stored(p: &PartitionLog, end: i64) -> Vec<i64> {
    scan(p).iter().map(|r| r.0).filter(|offset| *offset < end).collect()
}
fn files(sim: &SimDisk, extension: &str) -> Vec<PathBuf> {
    sim.files().into_iter().filter(|f| f.extension().is_some_and(|e| e == extension)).collect()
}

/// KAFKA-14884.
#[test]
fn a_marker_between_verification_and_append_rejects_the_batch() {
    let dir = fixture().1.open();
    let p = log(&dir, small());
    let late = verify(&p, (1, 0), 0, false);
    let offsets =
        AppendOrigin::TransactionalCoordinator { guard: p.verification_guard(1, 0, -1).unwrap() };
    end(&p, 1, ABORT);
    for origin in [late, offsets, verify(&p, (2, 0), 0, false), AppendOrigin::Client] {
        assert_eq!(append(&p, data((1, 0), 0, "k"), origin), Err(Code::INVALID_TXN_STATE));
    }
    assert_eq!(send(&p, 1, "k"), 1);
    assert_eq!(p.verification_guard(1, 0, 1), Ok(None));
    assert_eq!(
        append(&p, sequenced(1, 0, 1, &["v"]), AppendOrigin::Client),
        Err(Code::INVALID_TXN_STATE)
    );
    let late = verify(&p, (1, 0), 1, false);
    end(&p, 1, COMMIT);
    assert_eq!(append(&p, data((1, 0), 1, "k"), late), Err(Code::INVALID_TXN_STATE));
    assert_eq!(append(&p, data((1, 0), 0, "k"), late), Err(Code::UNKNOWN_PRODUCER_ID));

    let origin = verify(&p, (1, 0), 1, false);
    p.fence(1).unwrap();
    let deposed =
        p.append(&mut data((1, 0), 1, "k"), AppendInfo { origin, leader_epoch: 1, ..info() });
    assert_eq!(deposed.unwrap_err().code, Code::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(p.open_transactions(), []);
}

#[test]
fn the_sequences_of_an_aborted_transaction_are_rejected_on_every_replica() {
    let try_send = |p: &PartitionLog, producer_epoch, base_sequence, count| {
        let options = BuilderOptions {
            producer_id: 1,
            producer_epoch,
            base_sequence,
            transactional: true,
            ..BuilderOptions::default()
        };
        let batch = batch_of(options, NOW, &vec![(Some("k"), Some("v")); count]);
        append(p, batch, verify(p, (1, producer_epoch), base_sequence, false))
    };
    let assert_rejected = |p: &PartitionLog| {
        for (sequence, count) in [(0, 1), (1, 2), (1, 1), (1, 5), (2, 1)] {
            assert_eq!(try_send(p, 0, sequence, count), Err(Code::UNKNOWN_PRODUCER_ID));
        }
    };
    let (_sim, leader) = fixture();
    let dir = leader.open();
    let p = log(&dir, small());
    assert_eq!((try_send(&p, 0, 0, 1), try_send(&p, 0, 1, 2)), (Ok(0), Ok(1)));
    end(&p, 1, ABORT);
    assert_rejected(&p);

    let follower_dir = fixture().1.open();
    let follower = log(&follower_dir, small());
    while follower.log_end_offset() < p.log_end_offset() {
        let slice = p.read(follower.log_end_offset(), 1, ReadUpTo::LogEnd, true).unwrap();
        append(&follower, slice.to_bytes().unwrap().to_vec(), AppendOrigin::Replication).unwrap();
    }
    dir.close().unwrap();
    drop((p, dir));
    let dir = leader.open();
    for p in [follower, log(&dir, small())] {
        assert_rejected(&p);
        assert_eq!(try_send(&p, 0, 3, 1), Ok(4));
        assert_eq!(try_send(&p, 0, 3, 1), Ok(4), "a retry in the open transaction");
        assert_rejected(&p);
        end(&p, 1, ABORT);
        assert_eq!(try_send(&p, 1, 0, 1), Ok(6));
    }
}

/// KAFKA-14920 and KAFKA-18202.
#[test]
fn an_unknown_producers_second_batch_does_not_overtake_its_first() {
    let dir = fixture().1.open();
    let p = log(&dir, small());
    let (first, second) = (verify(&p, (1, 0), 7, false), verify(&p, (1, 0), 8, false));
    let out_of_order = Err(Code::OUT_OF_ORDER_SEQUENCE_NUMBER);
    assert_eq!(append(&p, data((1, 0), 8, "k"), second), out_of_order);
    assert_eq!(append(&p, data((1, 0), 7, "k"), first), Ok(0));
    assert_eq!(append(&p, data((1, 0), 8, "k"), second), Ok(1));
    assert_eq!(append(&p, data((2, 0), 1, "k"), verify(&p, (2, 0), 1, true)), out_of_order);
}

/// KAFKA-19446 and KAFKA-19999.
#[test]
fn stale_markers_do_not_end_the_next_transaction() {
    let dir = fixture().1.open();
    let p = log(&dir, small());
    let (old, new, fenced) = ((1, 32_765), (1, 32_766), Err(Code::INVALID_PRODUCER_EPOCH));
    let first = verify(&p, old, 0, true);
    assert_eq!(append(&p, data(old, 0, "k"), first), Ok(0));
    // The next transaction's enrolment waits for this marker, which is then retried.
    let early = verify(&p, new, 0, true);
    assert_eq!(append(&p, marker(new, COMMIT, 5), V2), Ok(1));
    assert_eq!(append(&p, marker(new, COMMIT, 5), V2), Ok(2));
    assert_eq!(append(&p, data(old, 1, "k"), first), fenced);
    assert_eq!(append(&p, data(new, 0, "k"), early), Ok(3));
    assert_eq!(append(&p, marker(new, COMMIT, 5), V2), fenced);
    assert_eq!(append(&p, marker(old, COMMIT, 5), V1), fenced);
    assert_eq!(append(&p, marker(new, COMMIT, 4), V1), Err(Code::TRANSACTION_COORDINATOR_FENCED));
    let abort_at = |offset| {
        append(
            &p,
            marker(new, ABORT, -1),
            AppendOrigin::Marker { v2: false, only_if_open_at: Some(offset) },
        )
    };
    assert_eq!((abort_at(0), abort_at(3)), (Err(Code::INVALID_TXN_STATE), Ok(4)));
    assert_eq!(p.active_producers().unwrap()[0].coordinator_epoch, 5);
    assert_eq!(append(&p, marker((1, i16::MAX), ABORT, 5), V2), Ok(5));
    p.flush().unwrap();
    assert_eq!(committed(&p), [0]);
    assert_eq!((p.time_at(0).unwrap(), p.time_at(1).unwrap()), (Some(NOW), None));
}

/// KAFKA-9807, KAFKA-12153 and Redpanda #3036.
#[test]
fn the_last_stable_offset_waits_for_the_marker_and_follows_truncation() {
    let dir = fixture().1.open();
    let p = log(&dir, small());
    p.set_high_watermark(0).unwrap();
    plain(&p, "k");
    send(&p, 1, "k");
    send(&p, 2, "k");
    end(&p, 1, ABORT);
    end(&p, 2, COMMIT);
    for (watermark, stable) in [(0, 0), (1, 1), (2, 1), (3, 1), (4, 2), (5, 5)] {
        p.set_high_watermark(watermark).unwrap();
        assert_eq!(p.last_stable_offset(), stable);
        assert_eq!(committed(&p), [0, 2].into_iter().filter(|o| *o < stable).collect::<Vec<_>>());
    }
    p.truncate_to(3).unwrap();
    assert_eq!((p.last_stable_offset(), p.open_transactions().len()), (1, 2));
    end(&p, 1, COMMIT);
    p.set_high_watermark(4).unwrap();
    assert_eq!(committed(&p), [0, 1]);
    p.truncate_fully_and_start_at(9, 0).unwrap();
    plain(&p, "k");
    p.set_high_watermark(10).unwrap();
    assert_eq!(committed(&p), [9]);
}

#[test]
fn page_cache_topics_sync_transactions_and_nothing_else() {
    for seed in 0..10 {
        let (sim, f) = fixture();
        let config = LogConfig { durability: Durability::PageCache, ..LogConfig::default() };
        let dir = f.open();
        let p = log(&dir, config.clone());
        plain(&p, "k");
        send(&p, 1, "k");
        plain(&p, "k");
        assert_eq!((p.high_watermark(), p.ends().unwrap().unsynced_transaction), (1, Some(1)));
        dir.commit_now().unwrap();
        end(&p, 1, COMMIT);
        assert_eq!((p.high_watermark(), p.last_stable_offset()), (3, 1));
        dir.commit_now().unwrap();
        plain(&p, "k");
        assert_eq!((p.last_stable_offset(), dir.commit_now().unwrap()), (5, 0));
        sim.power_cut(seed);
        drop((p, dir));
        assert_eq!(committed(&log(&f.open(), config))[..3], [0, 1, 2]);
    }
}

#[test]
fn an_open_transaction_outlives_retention_and_producer_expiry() {
    let (_, f) = fixture();
    let dir = f.open();
    let p = log(&dir, small());
    for offset in 0..8 {
        if offset == 3 {
            send(&p, 1, "k")
        } else {
            plain(&p, "k")
        };
    }
    p.flush().unwrap();
    for days in [100, 200] {
        p.retain(NOW + days * DAY).unwrap();
    }
    assert_eq!((p.log_start_offset(), committed(&p)), (2, vec![2]));
    p.delete_records(7).unwrap();
    dir.close().unwrap();
    let dir = f.open();
    let p = log(&dir, small());
    assert_eq!((p.last_stable_offset(), committed(&p)), (7, vec![]));
    assert_eq!(p.open_transactions()[0].current_txn_start_offset, 3);
    end(&p, 1, ABORT);
    p.flush().unwrap();
    assert_eq!(committed(&p), [7]);
}

#[test]
fn a_lost_or_damaged_index_is_rebuilt_and_an_intact_one_is_not() {
    let (sim, f) = fixture();
    let dir = f.open();
    let p = log(&dir, small());
    for commit in [ABORT, COMMIT, ABORT] {
        send(&p, 7, "k");
        end(&p, 7, commit);
    }
    // No producer is left to hint at transactions.
    for days in [1, 3] {
        p.retain(NOW + days * DAY).unwrap();
    }
    assert_eq!(p.active_producers().unwrap(), []);
    dir.close().unwrap();
    let index = &files(&sim, "txnindex")[0];
    let kafka_format = [&[0, 0], [7i64, 0, 1, 2].map(i64::to_be_bytes).as_flattened()].concat();
    let replays = || {
        let (dir, before) = (f.open(), sim.reads("00.log"));
        let p = log(&dir, small());
        p.load().unwrap();
        let replayed = sim.reads("00.log") > before;
        assert_eq!(committed(&p), [2]);
        assert_eq!(sim.content(index).unwrap(), kafka_format);
        dir.close().unwrap();
        replayed
    };
    assert!(!replays());
    f.disk.remove_file(index).unwrap();
    assert!(replays());
    for at in 2..34 {
        sim.damage(index, |bytes| bytes[at] ^= 0x81);
        assert!(replays());
        sim.damage(index, |bytes| bytes.truncate(at));
        assert!(replays());
    }
    assert!(!replays());
}

#[test]
fn skipping_a_corrupt_abort_marker_keeps_the_outcomes() {
    let (sim, f) = fixture();
    let dir = f.open();
    let p = log(&dir, small());
    for commit in [ABORT, COMMIT] {
        send(&p, 1, "k");
        end(&p, 1, commit);
    }
    dir.close().unwrap();
    sim.damage(&files(&sim, "log")[0], |bytes| *bytes.last_mut().unwrap() ^= 1);
    assert_eq!(skip_corrupt(&f.path, sim.disk(), f.clock.clone(), "t", 0).unwrap().len(), 1);
    assert_eq!(committed(&log(&f.open(), small())), [2]);
    f.disk.remove_file(&files(&sim, "txnindex")[0]).unwrap();
    assert_eq!(committed(&log(&f.open(), small())), [2]);
}

/// KAFKA-8351 and KAFKA-14055.
#[test]
fn a_marker_expires_after_its_data_and_only_when_all_replicas_have_it() {
    let (sim, f) = fixture();
    let dir = f.open();
    let p = log(&dir, compacted());
    let commit_marker_key = "\0\0\0\x01";
    send(&p, 1, commit_marker_key);
    send(&p, 2, commit_marker_key);
    end(&p, 1, COMMIT);
    end(&p, 2, ABORT);
    for days in [0, 2, 4] {
        compact(&p, NOW + days * DAY, i64::MAX);
    }
    assert_eq!(stored(&p, 4), [0, 2, 3], "an empty batch keeps the sequence of producer 2");
    plain(&p, commit_marker_key);
    for days in [4, 6] {
        p.retain(NOW + days * DAY).unwrap();
    }
    for (days, keep_from) in [(6, i64::MAX), (6, i64::MAX), (6, i64::MAX), (8, 0)] {
        compact(&p, NOW + days * DAY, keep_from);
        assert_eq!(stored(&p, 4), [2, 3]);
    }
    compact(&p, NOW + 8 * DAY, i64::MAX);
    assert_eq!((stored(&p, 4), files(&sim, "txnindex")), (vec![], vec![]));
}

/// KAFKA-13727.
#[test]
fn a_partly_compacted_segment_keeps_its_aborts() {
    let dir = fixture().1.open();
    let p = log(&dir, LogConfig { segment_bytes: 1 << 20, ..compacted() });
    send(&p, 1, "0");
    let mut expected: Vec<i64> = (0..1_100).map(|key| plain(&p, &key.to_string())).collect();
    send(&p, 1, "1");
    end(&p, 1, ABORT);
    p.set_config(compacted());
    expected.push(plain(&p, "last"));
    p.flush().unwrap();
    for more in [true, false] {
        assert_eq!(p.compact(NOW).unwrap().more, more);
        assert_eq!(committed(&p), expected);
    }
}

/// The batch at one offset. Producer -1 is not transactional.
#[derive(Clone, Copy)]
enum Event {
    Data { producer: i64, key: u64 },
    Marker { producer: i64, commit: bool },
}

/// The last stable offset, and the key of each committed offset below it.
fn model(events: &[Event]) -> (i64, BTreeMap<i64, u64>) {
    let mut keys = BTreeMap::new();
    for (at, event) in events.iter().enumerate() {
        let Event::Data { producer: id, key } = *event else { continue };
        let outcome = events[at..].iter().find_map(|later| match *later {
            Event::Marker { producer, commit } if producer == id => Some(commit),
            _ => (id < 0).then_some(COMMIT),
        });
        let Some(commit) = outcome else { return (at as i64, keys) };
        keys.extend(commit.then_some((at as i64, key)));
    }
    (events.len() as i64, keys)
}

#[test]
fn random_histories_match_a_model() {
    for seed in 0..150 {
        let ((sim, f), mut rng) = (fixture(), Rng::seeded(seed));
        let compacts = seed % 2 == 0;
        let config =
            LogConfig { segment_bytes: 500, ..if compacts { compacted() } else { small() } };
        let (mut events, mut cleaned, mut now) = (Vec::new(), 0, NOW);
        for _ in 0..10 {
            let dir = f.open();
            let p = log(&dir, config.clone());

            let check = |events: &[Event]| {
                let ((stable, keys), read) = (model(events), committed(&p));
                assert_eq!(p.last_stable_offset(), stable, "seed {seed}");
                assert!(read.iter().all(|offset| keys.contains_key(offset)), "seed {seed}");
                for (offset, key) in keys.range(p.log_start_offset()..) {
                    let superseded = compacts && keys.range(offset + 1..).any(|k| k.1 == key);
                    assert!(superseded || read.contains(offset), "seed {seed}: {offset} is lost");
                }
            };
            check(&events);

            for _ in 0..25 {
                let (producer, key) = (rng.below(3) as i64, rng.below(6));
                match rng.below(25) {
                    0 => {
                        let to = (p.log_end_offset() - rng.below(9) as i64).max(cleaned);
                        p.truncate_to(to).unwrap();
                        events.truncate(to as usize);
                    }
                    1..4 => {
                        plain(&p, &key.to_string());
                        events.push(Event::Data { producer: -1, key });
                    }
                    4..15 => {
                        send(&p, producer, &key.to_string());
                        events.push(Event::Data { producer, key });
                    }
                    _ => {
                        end(&p, producer, key < 3);
                        events.push(Event::Marker { producer, commit: key < 3 });
                    }
                }
            }

            dir.commit_now().unwrap();
            check(&events);

            (cleaned, now) = (p.log_end_offset(), now + 5 * DAY);
            sim.power_off_at(sim.changes() + rng.below(200));
            let done = if compacts { p.compact(now).map(drop) } else { p.retain(now).map(drop) };
            if !sim.is_off() {
                done.unwrap();
                check(&events);
            }

            assert!(dir.close().is_ok() || sim.is_off());
            sim.power_cut(seed);
            for file in [files(&sim, "txnindex"), files(&sim, "snapshot")].concat() {
                if rng.below(10) == 0 {
                    f.disk.remove_file(&file).unwrap();
                }
            }
        }
    }
}

#[test]
fn lookups_by_time_match_no_markers() {
    for seed in 0..12 {
        let (mut rng, dir) = (Rng::seeded(seed), fixture().1.open());
        let p = log(&dir, LogConfig { segment_bytes: 1_500, index_interval_bytes: 100, ..small() });
        // The offset and timestamp of each record, and whether it is committed.
        let mut records = Vec::new();
        let age_ms = [0, 40, DAY][seed as usize % 3];
        for base_sequence in 0..30 {
            let now_ms = NOW + 10 * i64::from(base_sequence);
            let (timestamp, commit) =
                (now_ms - age_ms - 10 * rng.below(6) as i64, rng.below(3) > 0);
            let options = BuilderOptions {
                producer_id: 1,
                producer_epoch: 0,
                base_sequence,
                transactional: true,
                ..BuilderOptions::default()
            };
            let batch = batch_of(options, timestamp, &[(None, Some("v"))]);
            let offset = append(&p, batch, verify(&p, (1, 0), base_sequence, false)).unwrap();
            records.push((offset, timestamp, commit));
            for retry in 0..=rng.below(4) as i64 {
                let marker = EndTxnMarker { commit, coordinator_epoch: 0 };
                append(&p, marker.to_batch(1, 0, now_ms + retry), V1).unwrap();
            }
            p.flush().unwrap();
            let newest = records.iter().min_by_key(|r| -r.1).map(|r| r.0);
            assert_eq!(p.max_timestamp_offset().unwrap().map(|t| t.offset), newest, "seed {seed}");
        }
        for time in records.iter().flat_map(|r| [r.1, r.1 + 1]) {
            let first =
                |any: bool| records.iter().find(|r| r.1 >= time && (any || r.2)).map(|r| r.0);
            let found = [p.offset_for_timestamp(time), p.unaborted_offset_for_timestamp(time)];
            let found = found.map(|found| found.unwrap().map(|t| t.offset));
            assert_eq!(found, [first(true), first(false)], "seed {seed}");
        }
    }
}
