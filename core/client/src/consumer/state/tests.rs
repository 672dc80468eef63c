//! Unit tests of the consumer state machine: delivery, leases and stored offsets.

use super::fetched::FetchActions;
use super::*;
use crate::cluster::{PartitionInfo, TopicInfo};
use crate::config::Config;
use crate::consumer::records::{AbortedTransactions, FetchedBatches, RecordSet, TransactionState};
use crate::consumer::{BorrowedBatch, Event};
use crate::types::{OFFSET_BEGINNING, OFFSET_END, OFFSET_STORED};
use std::sync::Arc;
use wellhead_base::TopicId;
use wellhead_record::{BatchBuilder, BuilderOptions};

mod history;
mod leaders;

fn cfg(pairs: &[(&str, &str)]) -> ConsumerConfig {
    Config::read(pairs.iter().copied()).expect("known names").consumer().expect("a configuration")
}
fn tp() -> TopicPartition {
    TopicPartition::new("t", 0)
}
fn answer(code: Code, base_offset: i64, n: usize) -> PartitionResponse {
    let mut b = BatchBuilder::new(BuilderOptions { base_offset, ..BuilderOptions::default() });
    for _ in 0..n {
        b.append(0, None, Some(b"v"), wellhead_record::NO_HEADERS).expect("a small record");
    }
    let records = if n == 0 { Vec::new() } else { b.finish().expect("a batch") };
    let fetched = FetchedBatches {
        topic: "t".into(),
        partition: 0,
        offset: base_offset,
        records: records.into(),
        aborted: AbortedTransactions::default(),
        check_crcs: true,
        transactions: TransactionState::default(),
    };
    let end = base_offset + n as i64;
    PartitionResponse {
        code,
        high: end,
        last_stable: end,
        low: 0,
        node: 1,
        leader_epoch: 0,
        preferred_read_replica: -1,
        fetched,
    }
}
fn poll(s: &mut ConsumerState, max: usize, cfg: &ConsumerConfig) -> Vec<(i64, usize)> {
    poll_until(s, max, Done::Given, cfg)
}
fn poll_until(
    s: &mut ConsumerState,
    max: usize,
    done: Done,
    cfg: &ConsumerConfig,
) -> Vec<(i64, usize)> {
    let mut out = Vec::new();
    let Some(QueueItem::CompletedFetch(mut l)) = s.pop() else { return Vec::new() };
    l.read();
    s.deliver(l, max, done, cfg, || 0, &mut out);
    out.iter()
        .filter_map(|e| {
            if let Event::Records(r) = e { Some((r.first_offset(), r.len())) } else { None }
        })
        .collect()
}

#[test]
fn positions_track_delivered_rather_than_queued_records() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[]));
    s.assign(&[tp().at(5)]);
    assert!(s.fetched(&tp(), 5, answer(Code::NO_ERROR, 5, 10), &cfg, 0).wake);
    assert_eq!(s.cursors[&tp()].fetch_position, FetchPosition::At(15));
    assert_eq!((s.cursors[&tp()].position, s.uncommitted().len()), (OFFSET_INVALID, 0));
    assert_eq!(poll(&mut s, 4, &cfg), [(5, 4)]);
    assert_eq!(s.uncommitted()[0].offset, 9);
    assert_eq!(poll(&mut s, 100, &cfg), [(9, 6)]);
    assert_eq!((s.cursors[&tp()].position, s.queue.bytes), (15, 0));
    assert!(s.received > 0 && s.stats()[0].record_bytes == s.received);
}

#[test]
fn seek_and_assign_discard_prefetched_records() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[]));
    s.assign(&[tp().at(0)]);
    s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 3), &cfg, 0);
    s.seek(&tp(), 1).expect("assigned");
    assert!(s.queue.is_empty() && s.queue.bytes == 0);
    assert!(
        !s.fetched(&tp(), 3, answer(Code::NO_ERROR, 3, 3), &cfg, 0).wake,
        "an answer to the request of before the seek"
    );
    s.fetched(&tp(), 1, answer(Code::NO_ERROR, 1, 3), &cfg, 0);
    s.assign(&[]);
    assert!(s.pop().is_none());
    assert_eq!(s.seek(&tp(), 0).expect_err("not assigned").code, Code::STATE);
}

#[test]
fn a_revoked_partition_stops_delivery_and_keeps_its_stored_offset() {
    let cfg = cfg(&[]);
    let mut s = ConsumerState::default();
    s.assign(&[tp().at(5)]);
    s.fetched(&tp(), 5, answer(Code::NO_ERROR, 5, 10), &cfg, 0);
    assert_eq!(poll(&mut s, 3, &cfg), [(5, 3)]);
    s.begin_revocation(vec![tp()], false, 0, &cfg);
    assert!(poll(&mut s, 100, &cfg).is_empty());
    s.fetched(&tp(), 15, answer(Code::NO_ERROR, 15, 1), &cfg, 0);
    assert!(poll(&mut s, 100, &cfg).is_empty());
    assert_eq!(s.uncommitted().iter().map(|o| o.offset).collect::<Vec<_>>(), [8]);
    assert_eq!(s.cursors[&tp()].position, 8);
}

#[test]
fn only_a_revocation_that_the_application_missed_fences_its_transaction() {
    for (events, acknowledged) in [(false, false), (true, false), (true, true)] {
        let mut s = ConsumerState { rebalance_events: events, ..Default::default() };
        let cfg = cfg(&[]);
        s.assign(&[tp().at(0)]);
        s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 3), &cfg, 0);
        poll(&mut s, 3, &cfg);
        s.begin_revocation(vec![tp()], false, 0, &cfg);
        if acknowledged {
            s.take_events();
            s.unassign(&[tp()]);
            s.acknowledge_rebalance();
        }
        assert_eq!(s.next_step(cfg.max_poll_interval_ms, &cfg), RevocationStep::Done);
        s.clear_reported_fence();
        assert_eq!([s.check_stale(false), s.check_stale(false)], [!acknowledged; 2]);
        s.clear_reported_fence();
        assert!(!s.check_stale(false));
    }
}

#[test]
fn a_paused_partition_delivers_nothing_and_resumes_at_its_position() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[]));
    s.assign(&[tp().at(0)]);
    s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 10), &cfg, 0);
    assert_eq!(poll(&mut s, 4, &cfg), [(0, 4)]);
    s.pause(&[tp()]);
    assert!(s.pop().is_none());
    s.resume(&[tp()]);
    assert_eq!(s.cursors[&tp()].fetch_position, FetchPosition::At(4));
}

#[test]
fn out_of_range_follows_the_reset_policy() {
    for (policy, place) in [
        ("earliest", FetchPosition::Lookup(OffsetLookup::Earliest)),
        ("latest", FetchPosition::Lookup(OffsetLookup::Latest)),
        ("error", FetchPosition::Unset),
    ] {
        let (mut s, cfg) = (ConsumerState::default(), cfg(&[("auto.offset.reset", policy)]));
        s.assign(&[tp().at(50)]);
        s.fetched(&tp(), 50, answer(Code::OFFSET_OUT_OF_RANGE, 50, 0), &cfg, 0);
        assert_eq!(
            (s.cursors[&tp()].fetch_position, s.queue.items.len()),
            (place, usize::from(policy == "error")),
            "{policy}"
        );
    }
}

#[test]
fn the_end_is_reported_once_per_position() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[("enable.partition.eof", "true")]));
    s.assign(&[tp().at(5)]);
    for wake in [true, false] {
        assert_eq!(s.fetched(&tp(), 5, answer(Code::NO_ERROR, 5, 0), &cfg, 0).wake, wake);
    }
    assert!(matches!(s.pop(), Some(QueueItem::Eof { offset: 5, .. })));
}

/// A consumer that reads up to the end once heard nothing of it: the session left the unchanged
/// partition out of the next answer.
#[test]
fn the_end_is_reported_with_the_last_records() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[("enable.partition.eof", "true")]));
    s.assign(&[tp().at(0)]);
    s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 3), &cfg, 0);
    assert!(matches!(s.pop(), Some(QueueItem::CompletedFetch(_))));
    assert!(matches!(s.pop(), Some(QueueItem::Eof { offset: 3, .. })));
}

#[test]
fn errors_wait_and_ask_for_new_metadata() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[("fetch.error.backoff.ms", "300")]));
    s.assign(&[tp().at(5)]);
    assert_eq!(
        s.fetched(&tp(), 5, answer(Code::NOT_LEADER_FOR_PARTITION, 5, 0), &cfg, 1000),
        FetchActions { refresh_metadata: true, ..FetchActions::default() }
    );
    assert_eq!(s.next_retry(1000), Some(1300));
    s.seek(&tp(), 5).expect("assigned");
    assert!(s.fetched(&tp(), 5, answer(Code::TOPIC_AUTHORIZATION_FAILED, 5, 0), &cfg, 1000).wake);
}

#[test]
fn a_corrupt_batch_is_an_error_and_asked_for_again() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[]));
    s.assign(&[tp().at(0)]);
    let mut a = answer(Code::NO_ERROR, 0, 3);
    let mut bytes = a.fetched.records.to_vec();
    *bytes.last_mut().expect("bytes") ^= 1;
    a.fetched.records = bytes.into();
    s.fetched(&tp(), 0, a, &cfg, 0);
    assert_eq!(poll(&mut s, 9, &cfg), []);
    assert_eq!(
        (s.cursors[&tp()].fetch_position, s.next_retry(0)),
        (FetchPosition::At(0), Some(cfg.fetch_error_backoff_ms))
    );
}

/// Once the error went with the poll that met it, and when that poll had room for a part of the
/// good records only, the next ones went on behind the damage without a word.
#[test]
fn corruption_after_individually_polled_records_is_not_skipped() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[]));
    s.assign(&[tp().at(0)]);
    let mut a = answer(Code::NO_ERROR, 0, 2);
    let mut damaged = answer(Code::NO_ERROR, 2, 3).fetched.records.to_vec();
    *damaged.last_mut().expect("bytes") ^= 1;
    a.fetched.records = [&a.fetched.records[..], &damaged].concat().into();
    s.fetched(&tp(), 0, a, &cfg, 0);
    assert_eq!(poll(&mut s, 1, &cfg), [(0, 1)]);
    assert_eq!(poll(&mut s, 1, &cfg), [(1, 1)]);
    assert_eq!(s.cursors[&tp()].position, 2);
    assert_eq!(
        (s.cursors[&tp()].fetch_position, s.next_retry(0)),
        (FetchPosition::At(2), Some(cfg.fetch_error_backoff_ms))
    );
    assert_eq!(s.uncommitted()[0].offset, 2);
}

#[test]
fn offsets_that_go_back_are_an_error_and_asked_for_after_a_pause() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[]));
    s.assign(&[tp().at(50)]);
    let mut a = answer(Code::NO_ERROR, 3, 4);
    a.fetched.offset = 50;
    assert!(s.fetched(&tp(), 50, a, &cfg, 0).wake);
    assert!(matches!(s.pop(), Some(QueueItem::Error(e)) if e.code == Code::BAD_MSG));
    assert_eq!(
        (s.cursors[&tp()].fetch_position, s.next_retry(0)),
        (FetchPosition::At(50), Some(cfg.fetch_error_backoff_ms))
    );
    assert_eq!(s.halted(), [tp().at(OFFSET_INVALID)]);
    // Within one answer too.
    s.assign(&[tp().at(0)]);
    let mut a = answer(Code::NO_ERROR, 10, 4);
    a.fetched.records =
        [&a.fetched.records[..], &answer(Code::NO_ERROR, 0, 4).fetched.records].concat().into();
    assert!(s.fetched(&tp(), 0, a, &cfg, 0).wake);
    assert!(matches!(s.pop(), Some(QueueItem::Error(_))));
    assert_eq!(s.cursors[&tp()].fetch_position, FetchPosition::At(0));
}

/// Once each attempt was reported, twice a second, for as long as the reader lived.
#[test]
fn corruption_on_the_brokers_disk_is_reported_once_and_asked_for_with_backoff() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[("fetch.error.backoff.ms", "500")]));
    s.assign(&[tp().at(5)]);
    let (mut now, mut pauses) = (0, Vec::new());
    for attempt in 0..9 {
        let todo = s.fetched(&tp(), 5, answer(Code::INVALID_MSG, 5, 0), &cfg, now);
        assert_eq!(todo, FetchActions { wake: attempt == 0, refresh_metadata: true, moved: false });
        let next = s.next_retry(now).expect("it is asked for again");
        pauses.push(next - now);
        now = next;
    }
    assert_eq!(pauses, [500, 1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000, 30_000]);
    let Some(QueueItem::Error(e)) = s.pop() else { panic!("no error waits") };
    assert!(e.code == Code::BAD_MSG && e.message().contains("offset 5 of t [0]"));
    assert!(s.pop().is_none());
    assert_eq!(s.halted(), [tp().at(OFFSET_INVALID)]);
    // The disk was repaired.
    s.fetched(&tp(), 5, answer(Code::NO_ERROR, 5, 2), &cfg, now);
    assert_eq!((poll(&mut s, 9, &cfg), s.halted().len()), (vec![(5, 2)], 0));
}

#[test]
fn corrupt_records_are_reported_once_and_a_seek_goes_past_them() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[]));
    s.assign(&[tp().at(0)]);
    let share = |offset| {
        let mut a = answer(Code::NO_ERROR, 0, 3);
        let mut bytes = a.fetched.records.to_vec();
        *bytes.last_mut().expect("bytes") ^= 1;
        (a.fetched.records, a.fetched.offset) = (bytes.into(), offset);
        a
    };
    let reported = |s: &mut ConsumerState| {
        let Some(QueueItem::CompletedFetch(mut l)) = s.pop() else { panic!("nothing was queued") };
        l.read();
        let mut out = Vec::new();
        s.deliver(l, 9, Done::Given, &cfg, || 0, &mut out);
        let errors = s.queue.errors;
        s.queue.retain(|i| !matches!(i, QueueItem::Error(_)));
        out.len() + errors
    };
    for news in [1, 0, 0] {
        s.fetched(&tp(), 0, share(0), &cfg, 0);
        assert_eq!((reported(&mut s), s.halted()), (news, vec![tp().at(3)]));
    }
    // Into the damaged batch again, which is reported, and behind it.
    s.seek(&tp(), 1).expect("assigned");
    assert!(s.halted().is_empty());
    s.fetched(&tp(), 1, share(1), &cfg, 0);
    assert_eq!((reported(&mut s), s.halted()), (1, vec![tp().at(3)]));
    s.seek(&tp(), 3).expect("assigned");
    s.fetched(&tp(), 3, answer(Code::NO_ERROR, 3, 2), &cfg, 0);
    assert_eq!((poll(&mut s, 9, &cfg), s.halted().len()), (vec![(3, 2)], 0));
    // Assigning it again reports the error again.
    s.seek(&tp(), 0).expect("assigned");
    for _ in 0..2 {
        s.fetched(&tp(), 0, share(0), &cfg, 0);
        assert_eq!(reported(&mut s), 1);
        s.assign(&[tp().at(OFFSET_INVALID)]);
    }
}

fn cache_of(id: u8) -> MetadataCache {
    let partitions = vec![PartitionInfo { leader: 1, leader_epoch: 0 }];
    let topic = TopicInfo {
        name: "t".into(),
        id: TopicId([id; 16]),
        error: Code::NO_ERROR,
        partitions,
        updated_ms: 0,
    };
    let mut cache = MetadataCache::default();
    cache.topics.insert("t".into(), Arc::new(topic));
    cache
}

/// Regression: a position in a deleted topic silently skipped records of the recreated one.
#[test]
fn a_recreated_topic_is_read_from_its_beginning() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[("auto.offset.reset", "latest")]));
    s.assign(&[tp().at(5)]);
    assert_eq!(s.fetch_targets(1, &cache_of(1), &cfg, 0)[&tp()].offset, 5);
    s.fetched(&tp(), 5, answer(Code::NO_ERROR, 5, 4), &cfg, 0);
    assert_eq!(poll(&mut s, 2, &cfg), [(5, 2)]);
    assert!(s.fetch_targets(1, &cache_of(2), &cfg, 0).is_empty());
    assert_eq!((s.lookups(0).len(), s.lookups(0)[0].2), (1, OffsetLookup::Earliest));
    assert!(
        s.uncommitted().is_empty() && s.queue.is_empty(),
        "what was read of the old one is no place in the new one"
    );
    let version = s.cursors[&tp()].version;
    s.lookup_succeeded(&tp(), version, FetchPosition::At(0), None);
    assert!(s.has_stale_topic_id(&cache_of(1)) && !s.has_stale_topic_id(&cache_of(2)));
    // A broker that is behind still tells the old one: nothing is asked of it, and nothing begins
    // again.
    assert!(s.fetch_targets(1, &cache_of(1), &cfg, 0).is_empty());
    assert_eq!(s.fetch_targets(1, &cache_of(2), &cfg, 0)[&tp()].offset, 0);
    assert_eq!(s.cursors[&tp()].version, version);
}

/// The deleted topic was reported after the new one, which was then taken for the old one for ever.
#[test]
fn a_former_topic_id_that_persists_is_accepted() {
    use crate::consumer::cursor::STALE_TOPIC_ID_MS;
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[]));
    s.assign(&[tp().at(0)]);
    let mut reads = |reported: u8, now_ms| {
        s.fetch_targets(1, &cache_of(reported), &cfg, now_ms);
        s.cursors[&tp()].topic_id.0[0]
    };
    assert_eq!([reads(2, 0), reads(1, 0), reads(2, 0), reads(1, 5)], [2, 1, 1, 1]);
    assert_eq!(
        [reads(2, 10), reads(2, 9 + STALE_TOPIC_ID_MS), reads(2, 10 + STALE_TOPIC_ID_MS)],
        [1, 1, 2]
    );
}

/// Regression: a lease on the old topic advanced the position in the new one.
#[test]
fn a_lease_on_a_deleted_topic_does_not_affect_the_recreated_one() {
    let (mut s, cfg) = (member(), cfg(&[]));
    s.assign(&[tp().at(5)]);
    s.fetch_targets(1, &cache_of(1), &cfg, 0);
    s.fetched(&tp(), 5, answer(Code::NO_ERROR, 5, 4), &cfg, 0);
    let batch = lend(&mut s, &cfg).expect("records");
    assert_eq!(batch.take(2), 0..2);
    s.fetch_targets(1, &cache_of(2), &cfg, 0);
    assert!(offsets(&mut s).is_empty() && s.queue.is_empty());
    assert_eq!((s.position(&tp()), s.lookups(0)[0].2), (OFFSET_INVALID, OffsetLookup::Earliest));
}

/// A megabyte of a fetch may hold batches of gigabytes: they are opened as they are read.
#[test]
fn batches_are_decompressed_incrementally() {
    use wellhead_base::limits::FETCH_DECOMPRESSED_BYTES;
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[]));
    s.assign(&[tp().at(0)]);
    let value = vec![0; FETCH_DECOMPRESSED_BYTES / 2];
    let mut records = Vec::new();
    for base_offset in (0..20).step_by(2) {
        let codec = wellhead_record::Codec::Zstd;
        let mut b =
            BatchBuilder::new(BuilderOptions { base_offset, codec, ..BuilderOptions::default() });
        for _ in 0..2 {
            b.append(0, None, Some(&value), wellhead_record::NO_HEADERS).expect("room");
        }
        records.extend(b.finish().expect("a batch"));
    }
    let mut a = answer(Code::NO_ERROR, 0, 0);
    a.fetched.records = records.into();
    s.fetched(&tp(), 0, a, &cfg, 0);
    for offset in 0..20 {
        assert_eq!(poll(&mut s, 1, &cfg), [(offset, 1)]);
        if let Some(QueueItem::CompletedFetch(l)) = s.queue.items.front() {
            assert!(
                l.sets.iter().map(RecordSet::len).sum::<usize>() <= 2,
                "more than one batch is open at offset {offset}"
            );
        }
        assert_eq!(s.cursors[&tp()].position, if offset == 19 { 20 } else { offset + 1 });
    }
    assert!(s.queue.is_empty() && s.queue.bytes == 0 && s.cursors[&tp()].queued_records == 0);
    // Going back in the middle begins at what was not given.
    s.seek(&tp(), 0).expect("assigned");
    s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 3), &cfg, 0);
    assert_eq!(poll(&mut s, 1, &cfg), [(0, 1)]);
}

#[test]
fn special_offsets_are_positions_to_find_and_others_are_refused() {
    for (offset, start) in [
        (OFFSET_BEGINNING, OffsetLookup::Earliest),
        (OFFSET_END, OffsetLookup::Latest),
        (crate::offset_tail(7), OffsetLookup::Tail(7)),
        (OFFSET_STORED, OffsetLookup::Committed),
        (OFFSET_INVALID, OffsetLookup::Committed),
    ] {
        assert!(check_offset(offset).is_ok());
        assert_eq!(position_of(offset), FetchPosition::Lookup(start));
    }
    assert!(check_offset(-3).is_err());
}

/// What `Consumer::poll_borrowed` does of it.
fn lend(s: &mut ConsumerState, cfg: &ConsumerConfig) -> Option<BorrowedBatch> {
    let Some(QueueItem::CompletedFetch(mut l)) = s.pop() else { return None };
    l.read();
    s.lease(l, cfg)
}

#[test]
fn a_lease_counts_what_was_taken_and_gives_back_the_rest() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[]));
    s.assign(&[tp().at(5)]);
    s.fetched(&tp(), 5, answer(Code::NO_ERROR, 5, 10), &cfg, 0);
    let batch = lend(&mut s, &cfg).expect("records");
    assert!(!s.idle(), "what is leased still waits for the application");
    assert_eq!((batch.take(1), batch.take(3), batch.records().len()), (0..1, 1..4, 10));
    assert_eq!((s.uncommitted()[0].offset, s.position(&tp())), (9, 9));
    assert_eq!(batch.take(1), 0..0, "a commit ends the lease");
    let batch = lend(&mut s, &cfg).expect("the rest");
    assert_eq!((batch.records().first_offset(), batch.take(100)), (9, 0..6));
    assert_eq!(batch.take(1), 6..6);
    assert!(s.pop().is_none());
    assert_eq!((s.position(&tp()), s.delivered, s.queue.bytes), (15, 10, 0));
}

#[test]
fn a_lease_ends_when_its_partition_changes() {
    type Change = fn(&mut ConsumerState);
    let changes: [(&str, Change, i64); 5] = [
        ("seek", |s| s.seek(&tp(), 7).expect("assigned"), 7),
        ("pause", |s| s.pause(&[tp()]), 2),
        ("freeze", |s| s.begin_revocation(vec![tp()], false, 0, &cfg(&[])), 2),
        ("remove", |s| s.unassign(&[tp()]), OFFSET_INVALID),
        ("assign", |s| s.assign(&[]), OFFSET_INVALID),
    ];
    for (what, change, position) in changes {
        let (mut s, cfg) = (ConsumerState::default(), cfg(&[]));
        s.assign(&[tp().at(0)]);
        s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 10), &cfg, 0);
        let batch = lend(&mut s, &cfg).expect("records");
        assert_eq!(batch.take(2), 0..2);
        change(&mut s);
        assert_eq!(
            (batch.take(1), s.position(&tp()), s.queue.items.len(), s.queue.bytes),
            (0..0, position, 0, 0),
            "{what}"
        );
    }
}

#[test]
fn taking_from_a_lease_is_polling() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[]));
    s.assign(&[tp().at(0)]);
    s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 10), &cfg, 0);
    let batch = lend(&mut s, &cfg).expect("records");
    assert_eq!(batch.take(1), 0..1);
    assert!(s.overdue(101, 100), "that was the poll itself");
    assert_eq!(batch.take(1), 1..2);
    assert!(!s.overdue(200, 100) && !s.overdue(300, 100) && s.overdue(301, 100));
}

/// One thread takes records while another looks at the position all the time: each comes once, and
/// in order.
#[test]
fn no_record_is_lost_between_a_reader_and_a_commit() {
    const RECORDS: i64 = 20_000;
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[]));
    s.assign(&[tp().at(0)]);
    s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, RECORDS as usize), &cfg, 0);
    let state = parking_lot::Mutex::new(s);
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let mut next = 0;
            while next < RECORDS {
                let Some(batch) = lend(&mut state.lock(), &cfg) else {
                    panic!("{next} of {RECORDS} came")
                };
                for at in std::iter::from_fn(|| Some(batch.take(1)).filter(|r| !r.is_empty())) {
                    assert_eq!(batch.records().get(at.start).expect("taken").offset, next);
                    next += 1;
                }
            }
        });
        let mut before = OFFSET_INVALID;
        while !reader.is_finished() {
            let now = state.lock().position(&tp());
            assert!(now >= before, "from {before} back to {now}");
            before = now;
        }
    });
    assert_eq!(state.lock().position(&tp()), RECORDS);
}

#[test]
fn fetchers_wake_at_half_the_prefetch_limit() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[("queued.min.messages", "10")]));
    let cache = cache_of(0);
    s.assign(&[tp().at(0)]);
    for requested in [0, 6] {
        assert_eq!(s.fetch_targets(1, &cache, &cfg, 0)[&tp()].offset, requested);
        s.fetched(&tp(), requested, answer(Code::NO_ERROR, requested, 6), &cfg, 0);
    }
    assert!(s.fetch_targets(1, &cache, &cfg, 0).is_empty(), "12 of 10 are there");
    s.capacity_freed = false;
    for (taken, room) in [(6, false), (1, false), (1, true), (4, false)] {
        let mut left = taken;
        while left > 0 {
            left -= poll(&mut s, left, &cfg).iter().map(|(_, n)| n).sum::<usize>();
        }
        assert_eq!(std::mem::take(&mut s.capacity_freed), room, "{taken}");
    }
}

#[test]
fn manually_stored_offsets_are_kept() {
    for (auto, next) in [("true", 0..0), ("false", 3..4)] {
        let (mut s, cfg) = (ConsumerState::default(), cfg(&[("enable.auto.offset.store", auto)]));
        s.assign(&[tp().at(0)]);
        s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 10), &cfg, 0);
        let batch = lend(&mut s, &cfg).expect("records");
        assert_eq!(batch.take(3), 0..3);
        s.store(&tp().at(2)).expect("assigned");
        assert_eq!(batch.take(1), next, "a lease goes on unless it stores offsets itself");
        assert_eq!(s.uncommitted()[0].offset, 2);
    }
}

/// A consumer of a group that commits by itself.
fn member() -> ConsumerState {
    ConsumerState { grouped: true, auto_commit: true, ..ConsumerState::default() }
}
fn offsets(s: &mut ConsumerState) -> Vec<i64> {
    s.uncommitted().iter().map(|o| o.offset).collect()
}

/// `unassign()` in a rebalance callback, as the manuals show it, left everything since the last
/// interval to be read again.
#[test]
fn every_revocation_path_commits_consumed_offsets() {
    type Way = fn(&mut ConsumerState);
    let ways: [(&str, Way); 3] = [
        ("unassign", |s| s.assign(&[])),
        ("incremental_unassign", |s| s.unassign(&[tp()])),
        ("assign others", |s| s.assign(&[TopicPartition::new("t", 1).at(0)])),
    ];

    for (what, way) in ways {
        let cfg = cfg(&[]);
        for (auto_commit, want) in [(true, vec![3]), (false, vec![])] {
            let mut s = ConsumerState { auto_commit, ..member() };
            s.assign(&[tp().at(0)]);
            s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 10), &cfg, 0);
            assert_eq!(poll(&mut s, 3, &cfg), [(0, 3)]);
            way(&mut s);
            assert_eq!(
                (offsets(&mut s), !s.unassigned.is_empty()),
                (want.clone(), auto_commit),
                "{what}"
            );

            // Assigned again before the commit was answered, it goes on there.
            let mut again = ConsumerState { auto_commit, ..member() };
            std::mem::swap(&mut again, &mut s);
            again.assign(&[tp().at(OFFSET_INVALID)]);
            let place = if auto_commit {
                FetchPosition::At(3)
            } else {
                FetchPosition::Lookup(OffsetLookup::Committed)
            };
            assert_eq!(
                (again.cursors[&tp()].fetch_position, offsets(&mut again)),
                (place, want),
                "{what}"
            );
            again.committed(&[tp().at(3)]);
            assert!(offsets(&mut again).is_empty() && again.unassigned.is_empty(), "{what}");
        }
    }

    // What the group took, or gave to others, is not committed afterwards.
    let (mut s, cfg) = (member(), cfg(&[]));
    s.assign(&[tp().at(0)]);
    s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 10), &cfg, 0);
    poll(&mut s, 3, &cfg);
    s.begin_revocation(vec![tp()], true, 0, &cfg);
    assert_eq!(s.next_step(0, &cfg), RevocationStep::Done);
    assert!(offsets(&mut s).is_empty() && s.cursors.is_empty());
}

/// A program returns to its last commit by assigning the same partitions again.
#[test]
fn a_new_assignment_of_a_group_begins_where_it_committed() {
    for (grouped, place) in
        [(true, FetchPosition::Lookup(OffsetLookup::Committed)), (false, FetchPosition::At(10))]
    {
        let (mut s, cfg) = (ConsumerState { grouped, ..ConsumerState::default() }, cfg(&[]));
        s.assign(&[tp().at(0)]);
        s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 10), &cfg, 0);
        assert_eq!(poll(&mut s, 5, &cfg), [(0, 5)]);
        s.assign(&[tp().at(OFFSET_INVALID)]);
        assert_eq!(s.cursors[&tp()].fetch_position, place);
    }
}

/// 10,000 records counted as done before the first was touched.
#[test]
fn held_offsets_are_stored_on_the_next_poll() {
    let cfg = cfg(&[]);
    for (done, at_end) in [(Done::Back, 9), (Done::Asked, 6)] {
        let mut s = member();
        s.assign(&[tp().at(0)]);
        s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 10), &cfg, 0);
        for n in [4, 2] {
            poll_until(&mut s, n, done, &cfg);
            assert!(offsets(&mut s).is_empty());
        }
        assert_eq!(s.position(&tp()), 6);
        s.mark_processed();
        assert_eq!(offsets(&mut s), [6]);
        poll_until(&mut s, 3, done, &cfg);
        assert_eq!(offsets(&mut s), [6]);
        // Given back in the middle of the work: what may have failed is read again.
        s.assign(&[]);
        assert_eq!(offsets(&mut s), [at_end], "{done:?}");
    }
}

/// A paused consumer that polled to stay in the group got records after a rebalance.
#[test]
fn a_pause_belongs_to_the_partition() {
    let (mut s, cfg) = (member(), cfg(&[]));
    s.pause(&[tp(), TopicPartition::new("elsewhere", 3)]);
    for way in 0..3 {
        match way {
            0 => s.assign(&[tp().at(0)]),
            1 => s.assign(&[tp().at(0), TopicPartition::new("t", 1).at(0)]),
            _ => {
                s.unassign(&[tp()]);
                s.add(&[tp().at(0)]).expect("it went");
            }
        }
        assert_eq!(s.paused(), [tp()], "{way}");
        assert!(
            !s.fetch_targets(1, &cache_of(0), &cfg, 0).contains_key(&tp())
                && !s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 3), &cfg, 0).wake
        );
    }
    s.resume(&[tp()]);
    s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 3), &cfg, 0);
    assert_eq!((poll(&mut s, 9, &cfg), s.paused().len()), (vec![(0, 3)], 0));
}

/// A batch that one thread is opening is not in the queue when another pauses: its records were
/// skipped.
#[test]
fn pause_rewinds_to_the_first_undelivered_record() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[]));
    s.assign(&[tp().at(0)]);
    s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 10), &cfg, 0);
    poll(&mut s, 4, &cfg);
    let Some(QueueItem::CompletedFetch(load)) = s.pop() else { panic!("six are left") };
    s.pause(&[tp()]);
    s.resume(&[tp()]);
    assert_eq!(
        (
            s.deliver(load, 9, Done::Given, &cfg, || 0, &mut Vec::new()),
            s.cursors[&tp()].fetch_position
        ),
        (0, FetchPosition::At(4))
    );
}

#[test]
fn a_new_subscription_outdates_what_was_fetched_of_former_topics() {
    let (mut s, cfg) = (member(), cfg(&[]));
    let other = TopicPartition::new("u", 0);
    s.subscribe(&["t", "u"]).expect("names");
    s.assign(&[tp().at(0), other.at(0)]);
    s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 10), &cfg, 0);
    poll(&mut s, 2, &cfg);
    s.subscribe(&["^u"]).expect("a pattern");
    assert!(
        s.queue.is_empty() && !s.cursors[&tp()].is_fetchable() && s.cursors[&other].is_fetchable()
    );
    assert_eq!(offsets(&mut s), [2], "what was read stays read");
    s.subscribe(&[]).expect("nothing");
    assert!(s.cursors.values().all(|c| !c.is_fetchable()));
}

/// A program that unsubscribes and subscribes, to return to its last commit, went on behind what it
/// had read and not committed.
#[test]
fn resubscribing_goes_through_the_group() {
    let (mut s, cfg) = (member(), cfg(&[("partition.assignment.strategy", "cooperative-sticky")]));
    let other = TopicPartition::new("u", 0);
    s.subscribe(&["t", "u"]).expect("names");
    s.assign(&[tp().at(0), other.at(0)]);
    s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 10), &cfg, 0);
    poll(&mut s, 2, &cfg);
    s.subscribe(&["t", "u"]).expect("the same");
    assert!(s.unsubscribed().is_empty(), "the cooperative group takes nothing that is wanted");
    s.subscribe(&["u"]).expect("a name");
    s.subscribe(&["t", "u"]).expect("names");
    assert_eq!(s.unsubscribed(), [tp()]);
    assert!(s.fetch_targets(1, &cache_of(0), &cfg, 0).is_empty());
    // The eager one takes everything, whatever is subscribed to.
    s.eager = true;
    s.subscribe(&["t", "u"]).expect("the same");
    assert_eq!(s.unsubscribed(), [tp(), other]);
}

/// `unsubscribe()` and `assign()` at once: the group took what the program had just assigned, and
/// it read nothing, without a word.
#[test]
fn an_assignment_after_unsubscribe_is_kept() {
    for taken_before in [false, true] {
        let (mut s, cfg) = (member(), cfg(&[]));
        s.subscribe(&["t"]).expect("a name");
        assert!(!s.offer(&[tp()], false));
        s.subscribe(&[]).expect("nothing");
        let leaving = s.unsubscribed();
        assert_eq!(leaving, [tp()]);
        if taken_before {
            s.begin_revocation(leaving, false, 0, &cfg);
            s.assign(&[tp().at(20)]);
        } else {
            s.assign(&[tp().at(20)]);
            assert!(s.unsubscribed().is_empty());
            s.begin_revocation(Vec::new(), false, 0, &cfg);
        }
        assert_eq!(s.next_step(0, &cfg), RevocationStep::Done);
        assert!(
            s.cursors[&tp()].is_fetchable()
                && s.cursors[&tp()].fetch_position == FetchPosition::At(20),
            "{taken_before}"
        );
    }
}

fn ready(s: &mut ConsumerState, records: usize, cfg: &ConsumerConfig) -> Ready {
    loop {
        match s.readiness(records, cfg) {
            Readiness::Known(r) => return r,
            Readiness::NeedsDecoding(at, mut l) => {
                l.read();
                s.put_in(at, l);
            }
        }
    }
}

#[test]
fn as_many_as_were_asked_for_are_ready_or_as_many_as_come() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[("queued.min.messages", "20")]));
    let other = TopicPartition::new("t", 1);
    s.assign(&[tp().at(0), other.at(0)]);
    assert_eq!(ready(&mut s, 1, &cfg), Ready::No);
    s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 10), &cfg, 0);
    assert_eq!((ready(&mut s, 10, &cfg), ready(&mut s, 11, &cfg)), (Ready::Records, Ready::No));
    // Asked from the middle of a batch: its header promises more than there is.
    let mut a = answer(Code::NO_ERROR, 0, 5);
    a.fetched.offset = 3;
    s.seek(&other, 3).expect("assigned");
    s.fetched(&other, 3, a, &cfg, 0);
    assert_eq!(
        (s.queue.records, ready(&mut s, 13, &cfg), s.queue.records, ready(&mut s, 12, &cfg)),
        (15, Ready::No, 12, Ready::Records)
    );
    // No more is fetched of a partition of which this much is there.
    s.fetched(&tp(), 10, answer(Code::NO_ERROR, 10, 10), &cfg, 0);
    assert_eq!(ready(&mut s, 1000, &cfg), Ready::Records);
    // An event comes before them, an error behind what was read before it.
    s.queue.push(QueueItem::Error(Error::code(Code::BAD_MSG)));
    s.queue.events.push_back(Event::Committed { error: None, offsets: Vec::new() });
    assert_eq!(ready(&mut s, 1, &cfg), Ready::Event);
    assert!(matches!(s.next_event(), Some(Event::Committed { .. })) && s.next_event().is_none());
    assert_eq!(ready(&mut s, 1000, &cfg), Ready::Records);
    for _ in 0..3 {
        poll(&mut s, 99, &cfg);
    }
    assert_eq!(ready(&mut s, 1000, &cfg), Ready::Event);
    assert!(matches!(s.next_event(), Some(Event::Error(_))) && s.idle());
}

#[test]
fn unconsumed_leased_records_are_redelivered_in_order() {
    let (mut s, cfg) = (member(), cfg(&[]));
    s.assign(&[tp().at(0)]);
    for at in [0, 10, 20] {
        s.fetched(&tp(), at, answer(Code::NO_ERROR, at, 10), &cfg, 0);
    }
    let mut batches = Vec::new();
    for _ in 0..3 {
        let mut l = s.pop_fetch().expect("three");
        l.read();
        batches.extend(s.lease_more(l, 5, &cfg));
    }
    let mut l = s.pop_fetch();
    assert!(
        l.is_none() && batches.iter().map(|l| l.records().first_offset()).eq([0, 10, 20]),
        "{l:?}"
    );
    assert_eq!((batches[0].take(9), batches[1].take(0)), (0..5, 0..0));
    s.end_leases();
    assert_eq!((offsets(&mut s), batches[1].take(1)), (vec![5], 0..0));
    let mut given = Vec::new();
    while !s.queue.items.is_empty() {
        given.extend(poll(&mut s, 99, &cfg));
    }
    assert_eq!(given, [(5, 5), (10, 5), (15, 5), (20, 5), (25, 5)]);
    l = s.pop_fetch();
    assert!(l.is_none() && s.queue.bytes == 0);
}

/// Each step of a farewell waits for the one before.
#[test]
fn a_partition_goes_when_everything_about_it_is_finished() {
    let cfg = cfg(&[("max.poll.interval.ms", "60000")]);
    let mut s = ConsumerState { rebalance_events: true, ..member() };
    s.assign(&[tp().at(0)]);
    s.fetched(&tp(), 0, answer(Code::NO_ERROR, 0, 10), &cfg, 0);
    poll(&mut s, 3, &cfg);
    s.begin_revocation(vec![tp()], false, 0, &cfg);
    assert_eq!(s.next_step(0, &cfg), RevocationStep::Wait, "the application is notified");
    assert!(matches!(s.next_event(), Some(Event::Revoke { lost: false, .. })));
    s.commit_begins(&[tp().at(2)]); // By the callback.
    s.unassign(&[tp()]);
    s.rebalance_pending = false;
    assert_eq!(
        (s.next_step(0, &cfg), s.cursors.len()),
        (RevocationStep::Wait, 1),
        "its commit has no outcome"
    );
    s.commit_ends(&[tp().at(2)]);
    assert!(matches!(s.next_step(0, &cfg), RevocationStep::Commit(o) if o[0].offset == 3));
    s.committed(&[tp().at(3)]);
    assert_eq!((s.next_step(0, &cfg), s.cursors.len()), (RevocationStep::Done, 0));
    // An unresponsive application is not waited for longer than it may go without polling, and a
    // session that ended meanwhile commits nothing.
    s.assign(&[tp().at(0)]);
    s.begin_revocation(vec![tp()], false, 50_000, &cfg);
    assert_eq!(s.next_step(60_000, &cfg), RevocationStep::Wait);
    s.store(&tp().at(7)).expect("assigned");
    s.lost_meanwhile();
    assert_eq!((s.next_step(60_001, &cfg), s.poll_timed_out), (RevocationStep::Done, true));
}
