//! Consumer groups (KIP-848).

use super::heartbeats::*;
use super::*;
use crate::group::assignor::Assignment;
use crate::image::{GroupDefaults, MetadataImage, Record};
use wellhead_wire::messages::ConsumerGroupHeartbeatRequest as Request;

impl World {
    #[track_caller]
    pub fn expect(&mut self, request: Request, epoch: i32, assignment: Option<Assignment>) {
        let beat = self.consumer_beat(request).unwrap();
        assert_eq!((beat.epoch, beat.assignment), (epoch, assignment));
    }

    fn commit_code(&mut self, id: &str, epoch: i32, index: i32) -> Code {
        let token = self.commit_partition(id, epoch, (topic_id("t"), index));
        self.committed(token)
    }
}

/// `a` is in epoch 2, and must revoke partitions 2 and 3 for `b`, which is in epoch 3.
fn revoking() -> World {
    let mut w = World::with_topic(4);
    w.expect(joining("a"), 2, Some(of_t(0..4)));
    w.expect(joining("b"), 3, Some(of_t([])));
    w.expect(partial("a", 2, None), 2, Some(of_t(0..2)));
    w
}

fn stable() -> World {
    let mut w = revoking();
    w.expect(partial("a", 2, Some(&of_t(0..2))), 3, None);
    w.expect(partial("b", 3, None), 3, Some(of_t(2..4)));
    w
}

#[test]
fn a_partition_moves_only_after_it_is_revoked() {
    let mut w = revoking();
    w.expect(partial("a", 2, Some(&of_t(0..3))), 2, None);
    let described = w.groups.describe_consumer_group(G).unwrap();
    assert_eq!(described.members[0].assignment.topic_partitions[0].partitions, [0, 1, 2, 3]);
    let waiting = Beat { epoch: 3, interval_ms: 50, assignment: None };
    assert_eq!(w.consumer_beat(partial("b", 3, None)), Ok(waiting));
    assert_eq!(w.type_and_state(), (GroupType::Consumer, "Reconciling"));
    assert_eq!(stable().type_and_state(), (GroupType::Consumer, "Stable"));
}

#[test]
fn a_stable_group_writes_nothing_and_slows_its_heartbeats() {
    let mut w = stable();
    let written = w.log.len();
    assert_eq!(w.consumer_beat(partial("a", 3, None)).unwrap().interval_ms, 100);
    w.pass(30_000);
    w.grow("u", 1);
    assert_eq!(w.consumer_beat(partial("a", 3, None)).unwrap().interval_ms, 1_000);
    w.configure("consumer.heartbeat.interval.ms", 700);
    assert_eq!(w.consumer_beat(partial("a", 3, None)).unwrap().interval_ms, 700);
    assert_eq!(w.log.len(), written);
}

#[test]
fn heartbeats_during_a_rebalance_respect_the_minimum_interval() {
    let mut w = revoking();
    let mut settings = w.groups.snapshot.image.settings().clone();
    settings.groups = GroupDefaults::new([("group.consumer.min.heartbeat.interval.ms", "400")]);
    w.groups.snapshot.image = MetadataImage::new(settings).into();
    w.grow("t", 4);
    assert_eq!(w.consumer_beat(partial("a", 2, None)).unwrap().interval_ms, 400);
    assert_eq!(w.consumer_beat(partial("b", 3, None)).unwrap().interval_ms, 400);
}

/// KAFKA-19233 and KAFKA-16367.
#[test]
fn lost_responses_neither_fence_nor_lose_the_assignment() {
    let mut w = World::with_topic(1);
    w.expect(joining("a"), 2, Some(of_t([0])));
    w.expect(joining("a"), 2, Some(of_t([0])));
    w.expect(full("a", 2, &of_t([0])), 2, Some(of_t([0])));
    for epoch in 3..6 {
        w.grow("t", 1);
        w.expect(partial("a", 2, None), epoch, Some(of_t(0..epoch - 1)));
    }
    for stale in [partial("a", 1, None), partial("a", 6, None), full("a", 2, &of_t([9]))] {
        assert_eq!(w.consumer_beat(stale), Err(Code::FENCED_MEMBER_EPOCH));
    }
}

/// KAFKA-16973.
#[test]
fn a_heartbeat_that_writes_nothing_waits_for_earlier_records() {
    for (result, code) in
        [(Ok(()), Code::NONE), (Err(Code::KAFKA_STORAGE_ERROR), Code::NOT_COORDINATOR)]
    {
        let mut w = World { auto: false, ..World::with_topic(1) };
        let tokens = [(); 2].map(|()| w.consumer_beat(joining("a")).map(|_| w.barrier()).unwrap());
        assert!(w.waiting.len() == 1 && w.replies.is_empty());
        w.durable(result);
        for token in tokens.into_iter().chain([w.barrier()]) {
            assert_eq!(w.replies[&token], Reply::Done(code));
        }
    }
}

/// KAFKA-20066.
#[test]
fn an_older_epoch_commits_only_partitions_that_were_kept() {
    assert_eq!(revoking().commit_code("a", 2, 3), Code::NONE);
    for (producer_id, stale) in
        [(None, Code::STALE_MEMBER_EPOCH), (Some(7), Code::ILLEGAL_GENERATION)]
    {
        let mut w = World { producer_id, ..stable() };
        w.fail_over();
        assert_eq!(w.commit_code("a", 2, 0), Code::NONE);
        for (id, epoch, index) in [("a", 2, 3), ("a", 1, 0), ("a", 4, 0), ("b", 2, 3)] {
            assert_eq!(w.commit_code(id, epoch, index), stale);
        }
        assert_eq!(w.commit_code("c", 3, 0), Code::UNKNOWN_MEMBER_ID);
        assert_eq!(w.commit_code("", -1, 0).is_ok(), producer_id.is_some());
    }
}

#[test]
fn timeouts_fence_members_also_after_a_failover() {
    let mut w = revoking();
    w.fail_over();
    w.pass(9_999);
    w.expect(partial("a", 2, None), 2, None);
    w.pass(1);
    assert_eq!(w.consumer_beat(partial("a", 2, None)), Err(Code::UNKNOWN_MEMBER_ID));
    w.configure("consumer.session.timeout.ms", 2_000);
    w.expect(partial("b", 3, None), 4, Some(of_t(0..4)));
    w.pass(2_000);
    assert_eq!(w.type_and_state().1, "Empty");
}

#[test]
fn a_static_member_returns_without_a_rebalance() {
    let with_id = |request| Request { instance_id: Some("i".into()), ..request };
    let mut w = World::with_topic(2);
    w.expect(with_id(joining("a")), 2, Some(of_t(0..2)));
    assert_eq!(w.consumer_beat(with_id(joining("b"))), Err(Code::UNRELEASED_INSTANCE_ID));
    w.expect(with_id(partial("a", -2, None)), -2, None);
    w.fail_over();
    w.expect(with_id(joining("b")), 2, Some(of_t(0..2)));
    assert_eq!(w.consumer_beat(with_id(partial("a", 2, None))), Err(Code::FENCED_INSTANCE_ID));
    assert_eq!(w.leave(&[("", Some("i"))]), [Code::NONE]);
    assert_eq!(w.live_record_types(), [3, 6]);
}

#[test]
fn a_pattern_follows_topics_as_they_come_and_go() {
    let mut w = World::new();
    let subscribed_topic_regex = Some("[tu]".into());
    let join = Request { subscribed_topic_names: None, subscribed_topic_regex, ..joining("a") };
    w.expect(join, 2, Some(of_t([])));
    w.grow("t", 2);
    w.grow("v", 2);
    w.expect(partial("a", 2, None), 3, Some(of_t(0..2)));
    w.fail_over();
    w.expect(partial("a", 3, None), 3, None);
    w.update_image(&Record::RemoveTopic { id: topic_id("t") });
    w.expect(partial("a", 3, None), 3, Some(of_t([])));
    w.expect(partial("a", -1, None), -1, None);
    assert_eq!(w.live_record_types(), [3, 6]);
}

#[test]
fn a_new_topic_is_divided_at_once_among_the_members_with_its_pattern() {
    let mut w = World::new();
    for (id, epoch) in [("a", 2), ("b", 3)] {
        let subscribed_topic_regex = Some("t".into());
        let join = Request { subscribed_topic_names: None, subscribed_topic_regex, ..joining(id) };
        w.expect(join, epoch, Some(of_t([])));
    }
    w.grow("t", 2);
    w.expect(partial("a", 2, None), 4, Some(of_t([0])));
    w.expect(partial("b", 3, None), 4, Some(of_t([1])));
}

#[test]
fn the_assignment_interval_batches_joins() {
    let mut w = World::with_topic(2);
    w.configure("consumer.assignment.interval.ms", 500);
    w.expect(joining("a"), 2, Some(of_t(0..2)));
    w.expect(joining("b"), 2, Some(of_t([])));
    assert_eq!(w.type_and_state().1, "Assigning");
    w.pass(500);
    w.expect(partial("a", 2, None), 2, Some(of_t([0])));
}

#[test]
fn invalid_joins_create_nothing() {
    let mut w = World::with_topic(1);
    let huge = Some(vec!["x".repeat(30_000); 20]);
    for request in [
        joining(" "),
        full("a", 0, &of_t([0])),
        partial("a", -2, None),
        partial("a", -3, None),
        Request { group_id: String::new(), ..joining("a") },
        Request { instance_id: Some(String::new()), ..joining("a") },
        Request { rebalance_timeout_ms: -1, ..joining("a") },
        Request { subscribed_topic_names: None, ..joining("a") },
        Request { subscribed_topic_names: huge, ..joining("a") },
    ] {
        assert_eq!(w.consumer_beat(request), Err(Code::INVALID_REQUEST));
    }
    let unknown = Request { server_assignor: Some("sticky".into()), ..joining("a") };
    assert_eq!(w.consumer_beat(unknown), Err(Code::UNSUPPORTED_ASSIGNOR));
    assert_eq!(w.consumer_beat(partial("a", 5, None)), Err(Code::UNKNOWN_MEMBER_ID));
    assert!(w.groups.is_empty() && w.log.is_empty());
}

#[test]
fn offsets_are_kept_while_subscribed_and_for_the_retention_afterwards() {
    let (mut w, retention_ms) = (stable(), GroupConfig::default().retention_ms);
    assert_eq!(w.commit_code("a", 3, 0), Code::NONE);
    let deleted = w.run(|groups, _, fx| groups.delete_offsets(0, G, &[("t", 0)], fx));
    assert_eq!(deleted, Ok((vec![Code::GROUP_SUBSCRIBED_TO_TOPIC], false)));
    assert_eq!(w.delete(), Code::NON_EMPTY_GROUP);
    w.now.wall_ms += retention_ms;
    w.run(GroupMetadataManager::expire);
    w.run(|groups, now, fx| groups.evict_hosts(&|host| host == "/127.0.0.1", now, fx));
    w.fail_over();
    w.run(GroupMetadataManager::expire);
    assert_eq!((w.type_and_state().1, w.offset("t")), ("Empty", Some(1)));
    w.now.wall_ms += retention_ms;
    w.run(GroupMetadataManager::expire);
    assert!(w.groups.is_empty() && w.live_record_types().is_empty());
}

/// Compaction can remove the record in which the first owner gave a partition up (KAFKA-19862).
#[test]
fn any_compaction_loads_the_same_group() {
    for seed in 0..50 {
        let (mut w, mut rng) = (stable(), Rng::seeded(seed));
        w.grow("t", 2);
        w.consumer_beat(Request { rack_id: Some("r".into()), ..partial("a", 3, None) }).unwrap();
        let before = w.groups.describe_consumer_group(G);
        w.compact(|| rng.below(2) == 0);
        let written = w.log.len();
        w.fail_over();
        assert_eq!((w.groups.describe_consumer_group(G), w.log.len()), (before, written));
    }
}

#[test]
fn a_group_recovers_from_any_lost_or_undecodable_record() {
    for (index, is_lost) in (0..stable().log.len()).flat_map(|i| [(i, true), (i, false)]) {
        let mut w = stable();
        if is_lost {
            w.log.remove(index);
        } else {
            w.log[index].1 = Some(Bytes::from_static(&[0, 9]));
        }
        let snapshot = w.groups.snapshot.clone();
        w.groups = w.restarted();
        w.groups.set_image(snapshot);
        w.run(GroupMetadataManager::loaded);
        let beats = ["a", "b", "a", "b"].map(|id| w.consumer_beat(joining(id)).unwrap());
        let [.., a, b] = beats.map(|beat| beat.assignment.unwrap());
        assert_eq!((a.len(), b.len(), &a | &b), (2, 2, of_t(0..4)), "record {index}");
        w.fail_over();
    }
}

#[test]
fn a_position_in_a_deleted_topic_is_not_committed_to_its_successor() {
    let (mut w, id) = (World::with_topic(1), TopicId([1; 16]));
    let commit = |w: &mut World, epoch| {
        let token = w.commit_to("a", epoch, "t", (id, 0), 100);
        w.committed(token)
    };
    w.expect(joining("a"), 2, Some(of_t([0])));
    w.update_image(&Record::RemoveTopic { id: topic_id("t") });
    w.update_image(&Record::Topic { name: "t".into(), id });
    w.update_image(&Record::Partition {
        topic: id,
        partition: 0,
        state: crate::image::Partition::default(),
    });
    assert_eq!(commit(&mut w, 2), Code::UNKNOWN_TOPIC_OR_PARTITION);
    w.expect(partial("a", 2, None), 2, Some(of_t([])));
    w.fail_over();
    assert_eq!(commit(&mut w, 2), Code::UNKNOWN_TOPIC_OR_PARTITION);
    w.expect(partial("a", 2, Some(&of_t([]))), 3, Some([(id, 0)].into()));
    assert_eq!([2, 3].map(|epoch| commit(&mut w, epoch)), [Code::STALE_MEMBER_EPOCH, Code::NONE]);
}
