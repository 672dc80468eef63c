//! Scripted exchanges with the share consumer's state machine.

use super::*;
use crate::cluster::{PartitionInfo, TopicInfo};
use crate::config::Config;
use crate::share::AcknowledgeType::{Accept, Reject, Release, Renew};
use crate::share::ShareBatch;
use crate::share::acknowledgements::bounded_reason;
use crate::share::session::ShareRequest;
use wellhead_base::env::Rng;
use wellhead_record::{BatchBuilder, BuilderOptions};
use wellhead_wire::messages::ShareFetchResponse;
use wellhead_wire::messages::share_fetch_response::{
    AcquiredRecords, PartitionData, ShareFetchableTopicResponse,
};

const TOPIC: TopicId = TopicId([7; 16]);
pub(super) const LOCK_MS: i64 = 1_000;

/// A consumer that is assigned all partitions of topic `t`, which have these leaders.
pub(super) fn consumer(mode: &str, leaders: &[i32]) -> ShareState {
    let config = Config::read([("group.id", "g"), ("share.acknowledgement.mode", mode)]).unwrap();
    let mut s = ShareState::new(config.share().unwrap());
    s.subscribe(&["t"], 0).unwrap();
    assign(&mut s, leaders);
    s
}

pub(super) fn assign(s: &mut ShareState, leaders: &[i32]) {
    assign_at(s, leaders, 0);
}

pub(super) fn assign_at(s: &mut ShareState, leaders: &[i32], now_ms: i64) {
    let partitions =
        leaders.iter().map(|&leader| PartitionInfo { leader, leader_epoch: 0 }).collect();
    let topic =
        TopicInfo { name: "t".into(), id: TOPIC, error: Code::NO_ERROR, partitions, updated_ms: 0 };
    let mut cache = MetadataCache::default();
    cache.ids.insert(TOPIC, "t".into());
    cache.topics.insert("t".into(), Arc::new(topic));
    s.member.target = (0..leaders.len() as i32).map(|p| (TOPIC, p)).collect();
    s.route(&cache, now_ms);
}

/// A batch with records at these offsets.
pub(super) fn batch(offsets: &[i64]) -> Vec<u8> {
    let mut builder =
        BatchBuilder::new(BuilderOptions { base_offset: offsets[0], ..Default::default() });
    for offset in offsets {
        builder
            .append_at((offset - offsets[0]) as i32, 0, None, Some(b"job"), std::iter::empty())
            .unwrap();
    }
    let mut bytes = Vec::new();
    builder.finish_into(&mut bytes).unwrap();
    bytes
}

pub(super) fn response(partitions: Vec<PartitionData>) -> Result<(i16, ShareFetchResponse)> {
    let responses = vec![ShareFetchableTopicResponse { topic_id: TOPIC, partitions }];
    Ok((
        2,
        ShareFetchResponse {
            acquisition_lock_timeout_ms: LOCK_MS as i32,
            responses,
            ..Default::default()
        },
    ))
}

/// The first offset, last offset and type of each acknowledgement batch.
pub(super) type WireAcks = Vec<(i64, i64, i8)>;

/// A request's epoch, and the partitions that it lists.
pub(super) fn contents(request: &ShareRequest) -> (i32, BTreeMap<i32, WireAcks>) {
    macro_rules! read {
        ($request:expr) => {{
            let partitions = $request.topics.iter().flat_map(|t| &t.partitions).map(|p| {
                let batches = p.acknowledgement_batches.iter();
                let acks = batches.map(|b| (b.first_offset, b.last_offset, b.acknowledge_types[0]));
                (p.partition_index, acks.collect())
            });
            ($request.share_session_epoch, partitions.collect())
        }};
    }
    match request {
        ShareRequest::Fetch(r) => read!(r),
        ShareRequest::Acknowledge(r) => read!(r),
    }
}

fn acquired(
    records: Vec<u8>,
    first_offset: i64,
    last_offset: i64,
) -> Result<(i16, ShareFetchResponse)> {
    let acquired_records =
        vec![AcquiredRecords { first_offset, last_offset, delivery_count: 1, suspect: false }];
    response(vec![PartitionData {
        records: records.into(),
        acquired_records,
        ..Default::default()
    }])
}

/// A consumer that has fetched these offsets of partition 0 from broker 1.
fn fetched(mode: &str, records: Vec<u8>, first: i64, last: i64) -> ShareState {
    let mut s = consumer(mode, &[1]);
    assert!(s.next_request(1, 0).is_none(), "nothing is prefetched");
    assert!(poll(&mut s, 10, 0).is_empty());
    s.next_request(1, 0).unwrap();
    s.on_response(1, acquired(records, first, last), 0);
    s
}

/// A consumer that has polled offsets 0 to 3.
fn polled(mode: &str) -> (ShareState, ShareBatch) {
    let mut s = fetched(mode, batch(&[0, 1, 2, 3]), 0, 3);
    let batch = poll(&mut s, 10, 0).remove(0);
    (s, batch)
}

fn poll(s: &mut ShareState, max: usize, now_ms: i64) -> Vec<ShareBatch> {
    let records = |event| if let ShareEvent::Records(batch) = event { Some(batch) } else { None };
    s.poll(max, now_ms).unwrap().into_iter().filter_map(records).collect()
}

/// Completes the next request to broker 1, and returns its acknowledgements of partition 0.
fn flush(s: &mut ShareState, now_ms: i64) -> WireAcks {
    let (_, mut partitions) = contents(&s.next_request(1, now_ms + LINGER_MS).unwrap());
    s.on_response(1, response(vec![PartitionData::default()]), now_ms + LINGER_MS);
    partitions.remove(&0).unwrap_or_default()
}

fn commit_error(s: &mut ShareState) -> Code {
    let commit = s.begin_commit(0);
    s.finish_commit(commit).unwrap().remove(0).1.unwrap_err().code
}

#[test]
fn acknowledgements_are_sorted_and_replace_renewals() {
    let (mut s, batch) = polled("explicit");
    for (offset, kind) in [(3, Release), (0, Renew), (1, Renew), (2, Renew), (1, Reject)] {
        s.acknowledge(batch.id, offset, kind, None, 0).unwrap();
    }
    for offset in [1, 4, -1, i64::MIN] {
        assert_eq!(s.acknowledge(batch.id, offset, Accept, None, 0).unwrap_err().code, Code::STATE);
    }
    assert_eq!(flush(&mut s, 0), [(0, 0, 4), (1, 1, 3), (2, 2, 4), (3, 3, 2)]);
    assert_eq!(bounded_reason(&"€".repeat(200)).unwrap().len(), 510);
}

#[test]
fn a_corrupt_batch_is_released_and_its_neighbours_are_delivered() {
    let mut corrupt = batch(&[4, 5]);
    *corrupt.last_mut().unwrap() ^= 1;
    let mut s = fetched("implicit", [batch(&[0, 1, 3]), corrupt, batch(&[6])].concat(), 1, 8);
    let offsets: Vec<_> =
        poll(&mut s, 10, 0).iter().flat_map(|b| b.records.offsets().to_vec()).collect();
    assert_eq!(offsets, [1, 3, 6]);
    assert!(matches!(&s.take_events()[0], ShareEvent::Error(e) if e.message().contains("4 to 5")));
    s.acknowledge_implicitly(0);
    assert_eq!(
        flush(&mut s, 0),
        [(1, 1, 1), (2, 2, 0), (3, 3, 1), (4, 5, 2), (6, 6, 1), (7, 8, 2)]
    );
}

#[test]
fn each_acquired_offset_of_damaged_batches_is_acknowledged_once() {
    let valid = [batch(&[0, 1, 3]), batch(&[4, 5]), batch(&[8])].concat();
    for seed in 0..1_000 {
        let (mut rng, mut bytes) = (Rng::seeded(seed), valid.clone());
        for _ in 0..=rng.below(3) {
            bytes[rng.below(valid.len() as u64) as usize] = rng.next_u64() as u8;
        }
        let last = [8, 5, i64::MAX - 1][rng.below(3) as usize];
        let mut s = fetched("implicit", bytes, 1, last);
        poll(&mut s, 100, 0);
        s.acknowledge_implicitly(0);
        let end = flush(&mut s, 0).iter().try_fold(1, |next, r| (r.0 == next).then_some(r.1 + 1));
        assert_eq!(end, Some(last + 1), "seed {seed}");
    }
}

/// KAFKA-18164, KAFKA-19485 and KAFKA-20330.
#[test]
fn a_lost_session_fails_its_acknowledgements_and_the_next_starts_without_any() {
    let (mut s, batch) = polled("explicit");
    s.acknowledge(batch.id, 0, Accept, None, 0).unwrap();
    s.next_request(1, LINGER_MS).unwrap();
    s.acknowledge(batch.id, 1, Accept, None, 0).unwrap();
    assert!(!s.on_response(1, Err(Code::SHARE_SESSION_NOT_FOUND.into()), 0));
    s.acknowledge(batch.id, 2, Accept, None, 0).unwrap();
    assert_eq!(s.take_events().len(), 3);
    assert_eq!(commit_error(&mut s), Code::SHARE_SESSION_NOT_FOUND);
    poll(&mut s, 1, 200);
    assert_eq!(contents(&s.next_request(1, 200).unwrap()), (0, [(0, Vec::new())].into()));
}

/// KAFKA-20736.
#[test]
fn a_former_leader_gets_its_acknowledgements_and_its_session_is_closed() {
    let (mut s, _batch) = polled("implicit");
    assign(&mut s, &[2]);
    assert!(s.next_request(1, 0).is_none(), "closing would release the records");
    s.acknowledge_implicitly(0);
    poll(&mut s, 1, 0);
    assert_eq!(contents(&s.next_request(1, 0).unwrap()), (-1, [(0, vec![(0, 3, 1)])].into()));
    assert_eq!(contents(&s.next_request(2, 0).unwrap()), (0, [(0, Vec::new())].into()));
}

#[test]
fn a_late_acknowledgement_does_not_apply_to_a_redelivery() {
    let (mut s, old) = polled("explicit");
    poll(&mut s, 10, 0);
    s.next_request(1, 0).unwrap();
    s.acknowledge(old.id, 0, Reject, None, 0).unwrap();
    s.on_response(1, acquired(batch(&[0, 1]), 0, 1), 0);
    s.acknowledge(old.id, 1, Reject, None, 0).unwrap();
    assert_eq!(commit_error(&mut s), Code::INVALID_RECORD_STATE);
    s.acknowledge(old.id, 2, Accept, None, 0).unwrap();
    assert_eq!(flush(&mut s, 0), [(2, 2, 1)]);
}

#[test]
fn buffered_records_are_renewed_for_a_busy_application_and_released_for_an_idle_one() {
    let mut s = fetched("explicit", batch(&[0, 1, 2]), 0, 2);
    assert_eq!(poll(&mut s, 1, 0)[0].len(), 1);
    s.on_tick(600);
    assert_eq!(flush(&mut s, 600), [(1, 2, 4)]);
    s.on_tick(1_200);
    assert_eq!(flush(&mut s, 1_200), [(1, 2, 2)]);
}

#[test]
fn the_demand_is_divided_among_brokers_or_they_take_turns() {
    let mut s = consumer("explicit", &[1, 2]);
    let mut requested = |max| {
        poll(&mut s, max, 0);
        let limits = [1, 2].map(|node| match s.next_request(node, 0) {
            Some(ShareRequest::Fetch(r)) => r.max_records,
            _ => 0,
        });
        for node in [1, 2] {
            s.on_response(node, response(Vec::new()), 0);
        }
        limits
    };
    assert_eq!([10, 1, 1, 1].map(&mut requested), [[5, 5], [1, 0], [0, 1], [1, 0]]);
    s.on_tick(TICK_MS);
    assert!(s.next_request(2, TICK_MS).is_none(), "a cancelled poll stops fetching");
}
