//! Conversions between classic and consumer groups. The simulation covers their races.

use super::heartbeats::*;
use super::*;
use wellhead_wire::messages::ConsumerGroupHeartbeatRequest as Request;

/// The encoded assignments of partitions 0 and 1 of `t`, without and with user data.
const BOTH: &str = "\0\0\0\0\0\x01\0\x01t\0\0\0\x02\0\0\0\0\0\0\0\x01\0\0\0\0";
const CUSTOM: &str = "\0\0\0\0\0\x01\0\x01t\0\0\0\x02\0\0\0\0\0\0\0\x01\0\0\0\x01x";

/// A stable classic group of one static member, in generation 1.
fn classic_group(protocol: &str, assignment: &str) -> (World, String) {
    let mut w = World::with_topic(2);
    let token = w.join(Join { instance: Some("i"), protocols: &[protocol], ..Join::default() });
    let id = w.joined(token).member_id;
    w.sync(&id, 1, &[(&id, assignment)]);
    (w, id)
}

#[test]
fn a_classic_member_keeps_its_partitions_until_it_rejoins() {
    let (mut w, id) = classic_group("range", BOTH);
    w.expect(joining("new"), 2, Some(of_t([])));
    w.fail_over();
    assert_eq!(w.beat(&id, 1), Code::REBALANCE_IN_PROGRESS);
    let token = w.commit(&id, 1, "t", 5);
    assert_eq!(w.committed(token), Code::NONE);
    let token = w.join(Join { member: &id, instance: Some("i"), ..Join::default() });
    assert_eq!(w.joined(token).generation_id, 2);
    w.expect(partial("new", 2, None), 2, Some(of_t([1])));

    // Partition 1 has no owner after the downgrade, so the rebalance must survive a failover.
    w.expect(partial("new", -1, None), -1, None);
    w.fail_over();
    assert_eq!(w.type_and_state(), (GroupType::Classic, "PreparingRebalance"));
    assert_eq!((w.beat(&id, 2), w.offset("t")), (Code::REBALANCE_IN_PROGRESS, Some(5)));
    assert_eq!(w.live_record_types(), [1, 2]);
}

#[test]
fn a_classic_static_member_that_returns_with_other_topics_starts_a_rebalance() {
    for (topics, generation) in [(&["t"][..], 1), (&["t", "u"], 2)] {
        let (mut w, _) = classic_group("range", BOTH);
        let token = w.join(Join { instance: Some("i"), topics, ..Join::default() });
        assert_eq!(w.joined(token).generation_id, generation);
    }
}

/// KAFKA-17228.
#[test]
fn a_static_member_changes_its_protocol_in_both_directions() {
    let (mut w, _) = classic_group("range", BOTH);
    w.expect(Request { instance_id: Some("i".into()), ..joining("a") }, 2, Some(of_t(0..2)));
    let token = w.join(Join { instance: Some("i"), ..Join::default() });
    let id = w.joined(token).member_id;
    assert_eq!(w.groups.get(G).unwrap().classic().member_ids().collect::<Vec<_>>(), [id]);
}

#[test]
fn a_group_with_a_custom_assignor_is_converted_only_when_empty() {
    let (mut w, id) = classic_group("custom", CUSTOM);
    w.commit(&id, 1, "t", 5);
    assert_eq!(w.consumer_beat(joining("a")), Err(Code::GROUP_ID_NOT_FOUND));
    assert_eq!(w.beat(&id, 1), Code::NONE);
    w.leave(&[(&id, None)]);
    w.expect(joining("a"), 3, Some(of_t(0..2)));
    w.expect(partial("a", -1, None), -1, None);
    w.stable(1);
    assert_eq!((w.offset("t"), w.live_record_types()), (Some(5), vec![1, 2]));
    assert!(classic_group("cooperative-sticky", CUSTOM).0.consumer_beat(joining("a")).is_ok());
}

/// An earlier release ignores a consumer group's records, and may add a classic group's.
#[test]
fn the_newest_record_decides_the_type() {
    let (classic, mut consumer) = (classic_group("range", BOTH).0.log, World::with_topic(2));
    consumer.consumer_beat(joining("a")).unwrap();
    for (logs, kept) in
        [([&consumer.log[..], &classic], &[2][..]), ([&classic, &consumer.log], &[3, 5, 6, 7, 8])]
    {
        let mut w = World { log: logs.concat(), ..World::with_topic(2) };
        w.fail_over();
        assert_eq!(w.live_record_types(), kept);
    }
}
