//! Tests of replica selection and position validation.

use super::*;
use crate::consumer::state::PositionValidation;

/// A cache in which broker `leader` leads, of two brokers that have an address.
fn led_by(leader: i32, leader_epoch: i32) -> MetadataCache {
    let mut cache = cache_of(1);
    let broker =
        |id| crate::types::BrokerMetadata { id, host: format!("h{id}"), port: 9, rack: None };
    let from = wellhead_net::Address::Tcp { host: "h1".into(), port: 9 };
    cache.update_brokers(&from, &[broker(1), broker(2)], 1, None);
    let partitions = vec![PartitionInfo { leader, leader_epoch }];
    let topic = TopicInfo { partitions, ..TopicInfo::clone(&cache.topics["t"]) };
    cache.topics.insert("t".into(), Arc::new(topic));
    cache
}
/// Records of this leader epoch, as the leader of this epoch answers.
fn answer_of(epoch: i32, base_offset: i64, n: usize) -> PartitionResponse {
    let mut a = answer(Code::NO_ERROR, base_offset, n);
    let mut bytes = a.fetched.records.to_vec();
    if !bytes.is_empty() {
        bytes[12..16].copy_from_slice(&epoch.to_be_bytes()); // The checksum begins behind it.
    }
    (a.fetched.records, a.leader_epoch) = (bytes.into(), epoch);
    a
}
/// Has read 0..10 of epoch 1 and 10..20 of epoch 2, of which `given` went to the application.
fn reader(pairs: &[(&str, &str)], given: usize) -> (ConsumerState, ConsumerConfig) {
    let cfg = cfg(pairs);
    let mut s = ConsumerState::new(&cfg, 0);
    s.assign(&[tp().at(0)]);
    for (epoch, from) in [(1, 0), (2, 10)] {
        assert_eq!(s.fetch_targets(1, &led_by(1, epoch), &cfg, 0).len(), usize::from(epoch == 1));
        for (tp, doubt) in s.pending_validations(1, &led_by(1, epoch), 0) {
            assert!(!s.complete_validation(&tp, doubt, (1, 10), &cfg));
        }
        assert_eq!(s.fetch_targets(1, &led_by(1, epoch), &cfg, 0)[&tp()].offset, from);
        s.fetched(&tp(), from, answer_of(epoch, from, 10), &cfg, 0);
    }
    let mut left = given;
    while left > 0 {
        left -= poll(&mut s, left, &cfg).iter().map(|g| g.1).sum::<usize>();
    }
    (s, cfg)
}

#[test]
fn positions_are_validated_before_fetching_from_a_new_leader() {
    let (mut s, cfg) = reader(&[], 20);
    assert!(
        s.pending_validations(1, &led_by(1, 2), 0).is_empty(),
        "the leader has written it itself"
    );
    assert!(s.fetch_targets(2, &led_by(2, 3), &cfg, 0).is_empty());
    let doubts = s.pending_validations(2, &led_by(2, 3), 0);
    assert_eq!(doubts, [(tp(), PositionValidation { offset: 20, epoch: 2, leader_epoch: 3 })]);
    // It does not know yet that it leads.
    s.retry_validation(&tp(), doubts[0].1, 100);
    assert!(
        s.pending_validations(2, &led_by(2, 3), 99).is_empty()
            && s.fetch_targets(2, &led_by(2, 3), &cfg, 99).is_empty()
    );
    assert_eq!(
        s.pending_validations(1, &led_by(1, 4), 99).len(),
        1,
        "another one is asked at once"
    );
    assert!(!s.complete_validation(&tp(), doubts[0].1, (2, 25), &cfg));
    let want = s.fetch_targets(2, &led_by(2, 3), &cfg, 100)[&tp()];
    assert_eq!((want.offset, want.leader_epoch), (20, 3));
    // In-flight responses from the previous leader are ignored.
    s.fetched(&tp(), 20, answer_of(2, 20, 5), &cfg, 100);
    assert_eq!(s.cursors[&tp()].fetch_position, FetchPosition::At(20));
}

/// Regression: after truncation, reading silently resumed past it or at `auto.offset.reset`.
#[test]
fn truncation_resumes_at_the_divergence_offset() {
    // The leader has epoch 1 up to 15, where epoch 3 begins: what was read from 10 on is not there.
    for (given, response, next, stored) in [
        (20, (1, 15), 10, Some(10)),
        (20, (2, 17), 17, Some(17)),
        (12, (2, 17), 12, Some(12)),
        (5, (1, 15), 5, Some(5)),
    ] {
        let (mut s, cfg) = reader(&[("group.id", "g")], given);
        let (tp, doubt) = s.pending_validations(2, &led_by(2, 3), 0).remove(0);
        assert!(!s.complete_validation(&tp, doubt, response, &cfg));
        let c = &s.cursors[&tp];
        assert_eq!(
            (c.fetch_position, c.next, c.position),
            (FetchPosition::At(next), next, next),
            "{given} {response:?}"
        );
        assert_eq!(s.uncommitted().first().map(|o| o.offset), stored, "{given} {response:?}");
        assert!(s.queue.is_empty() && s.queue.bytes == 0);
        assert_eq!(
            s.fetch_targets(2, &led_by(2, 3), &cfg, 0)[&tp].offset,
            next,
            "it is proven with that"
        );
        s.fetched(&tp, next, answer_of(3, next, 3), &cfg, 0);
        assert_eq!(poll(&mut s, 9, &cfg), [(next, 3)]);
    }
}

#[test]
fn truncation_without_a_reset_policy_reports_the_divergence_offset() {
    let (mut s, cfg) = reader(&[("auto.offset.reset", "error")], 20);
    let (tp, doubt) = s.pending_validations(2, &led_by(2, 3), 0).remove(0);
    assert!(s.complete_validation(&tp, doubt, (2, 17), &cfg));
    let Some(QueueItem::Error(e)) = s.pop() else { panic!("it is reported") };
    assert!(
        e.code == Code::LOG_TRUNCATION
            && ["t [0]", "17 to 19", "3 consumed records", "seek to 17"]
                .iter()
                .all(|w| e.message().contains(w)),
        "{e}"
    );
    assert_eq!(s.halted(), [tp.at(17)]);
    assert!(
        s.pending_validations(2, &led_by(2, 3), 0).is_empty()
            && s.fetch_targets(2, &led_by(2, 3), &cfg, 0).is_empty()
            && s.pop().is_none()
    );
    s.seek(&tp, 17).expect("assigned");
    assert_eq!((s.fetch_targets(2, &led_by(2, 3), &cfg, 0)[&tp].offset, s.halted().len()), (17, 0));
}

#[test]
fn an_unknown_epoch_falls_back_to_the_reset_policy() {
    let (mut s, cfg) = reader(&[("auto.offset.reset", "earliest")], 20);
    let (tp, doubt) = s.pending_validations(2, &led_by(2, 3), 0).remove(0);
    assert!(!s.complete_validation(&tp, doubt, (-1, -1), &cfg));
    assert_eq!(s.cursors[&tp].fetch_position, FetchPosition::Lookup(OffsetLookup::Earliest));
}

#[test]
fn a_committed_offset_is_validated_with_its_leader_epoch() {
    let (mut s, cfg) = (ConsumerState::default(), cfg(&[]));
    for (epoch, doubts) in [(2, 1), (3, 0), (-1, 0)] {
        s.assign(&[tp().at(OFFSET_STORED)]);
        let version = s.cursors[&tp()].version;
        s.lookup_succeeded(&tp(), version, FetchPosition::At(20), Some((20, epoch)));
        assert_eq!(
            (
                s.pending_validations(1, &led_by(1, 3), 0).len(),
                s.fetch_targets(1, &led_by(1, 3), &cfg, 0).len()
            ),
            (doubts, 1 - doubts),
            "{epoch}"
        );
    }
}

#[test]
fn a_nearer_replica_is_read_until_it_fails_or_the_leader_is_asked_again() {
    let (mut s, cfg) = (
        ConsumerState::default(),
        cfg(&[("metadata.max.age.ms", "1000"), ("fetch.error.backoff.ms", "10")]),
    );
    s.assign(&[tp().at(5)]);

    let requested = |s: &mut ConsumerState, now| {
        [1, 2].map(|node| s.fetch_targets(node, &led_by(1, 0), &cfg, now).len())
    };
    let named = |s: &mut ConsumerState, now| {
        let todo = s.fetched(
            &tp(),
            5,
            PartitionResponse { preferred_read_replica: 2, ..answer(Code::NO_ERROR, 5, 0) },
            &cfg,
            now,
        );
        assert!(todo.moved && !todo.wake);
    };

    assert_eq!(requested(&mut s, 0), [1, 0]);
    named(&mut s, 0);
    assert_eq!(
        (requested(&mut s, 0), s.fetch_nodes(&led_by(1, 0), 0), s.next_retry(0)),
        ([0, 1], [2].into(), Some(1000))
    );
    assert_eq!(requested(&mut s, 1000), [1, 0], "its time is over");

    for code in [
        Code::OFFSET_OUT_OF_RANGE,
        Code::OFFSET_NOT_AVAILABLE,
        Code::NOT_LEADER_FOR_PARTITION,
        Code::INVALID_MSG,
    ] {
        named(&mut s, 1000);
        let todo =
            s.fetched(&tp(), 5, PartitionResponse { node: 2, ..answer(code, 5, 0) }, &cfg, 1000);
        assert!(todo.moved && s.queue.is_empty(), "{code}: the leader may have it");
        assert_eq!(
            (requested(&mut s, 1000), s.cursors[&tp()].fetch_position),
            ([1, 0], FetchPosition::At(5)),
            "{code}"
        );
        assert!(
            s.hides_rack([tp()].iter(), 1099) && !s.hides_rack([tp()].iter(), 1100),
            "it would be named again"
        );
    }

    named(&mut s, 1100);
    assert!(s.on_unreachable(2, &cfg, 1100) && !s.on_unreachable(2, &cfg, 1100));
    assert_eq!(requested(&mut s, 1100), [1, 0]);
}
