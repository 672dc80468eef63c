//! Share group membership (KIP-932).

use super::heartbeats::*;
use super::*;

#[test]
fn members_share_a_partition_up_to_the_size_limit() {
    let mut w = World::with_topic(1);
    for member in 0..w.groups.snapshot.image.group_settings(G).share.session.size_max {
        w.pass(50);
        let beat = w.share_beat(&member.to_string(), 0, Some("t")).unwrap();
        assert_eq!(beat.assignment, Some(of_t([0])));
    }
    assert_eq!(w.share_beat("last", 0, Some("t")), Err(Code::GROUP_MAX_SIZE_REACHED));
}

#[test]
fn a_group_with_delivery_state_never_expires() {
    let mut w = World::with_topic(1);
    w.share_beat("a", 0, Some("tu")).unwrap();
    assert_eq!(w.groups.share_topics(G, true), Err(Code::NON_EMPTY_GROUP));
    w.pass(GroupConfig::default().retention_ms * 2);
    w.fail_over();
    w.run(GroupMetadataManager::expire);
    assert_eq!(w.groups.share_topics(G, true), Ok(vec![topic_id("t")]));
    w.run(|groups, now, fx| groups.remove_share_topics(now, G, &[topic_id("t")], fx)).unwrap();
    w.run(GroupMetadataManager::expire);
    assert!(w.live_record_types().is_empty());
}

#[test]
fn a_share_group_never_changes_its_type() {
    let mut w = World::with_topic(1);
    w.run(|groups, now, fx| groups.add_share_topics(now, G, &[topic_id("t")], fx)).unwrap();
    assert_eq!(w.consumer_beat(joining("a")), Err(Code::GROUP_ID_NOT_FOUND));
    let (join, commit) = (w.join(Join::default()), w.commit("", -1, "t", 1));
    assert_eq!(Code(w.joined(join).error_code), Code::INCONSISTENT_GROUP_PROTOCOL);
    assert_eq!(w.committed(commit), Code::GROUP_ID_NOT_FOUND);
    assert_eq!(w.delete(), Code::NONE);
    w.commit("", -1, "t", 1);
    assert_eq!(w.share_beat("a", 0, Some("t")), Err(Code::GROUP_ID_NOT_FOUND));
}

fn make_queue(w: &mut World) {
    let resource = crate::image::Resource::Group(G.into());
    let (name, value) = (crate::image::QUEUE_TOPICS.into(), Some("t".into()));
    w.update_image(&crate::image::Record::Config { resource, name, value });
}

#[test]
fn a_queue_exists_and_keeps_its_id_without_any_member() {
    let mut w = World::with_topic(1);
    make_queue(&mut w);
    w.pass(GroupConfig::default().retention_ms * 5);
    w.fail_over();
    w.run(GroupMetadataManager::expire);
    assert_eq!(w.consumer_beat(joining("a")), Err(Code::GROUP_ID_NOT_FOUND));
    let (join, commit) = (w.join(Join::default()), w.commit("", -1, "t", 1));
    assert_eq!(Code(w.joined(join).error_code), Code::INCONSISTENT_GROUP_PROTOCOL);
    assert_eq!(w.committed(commit), Code::GROUP_ID_NOT_FOUND);
    assert_eq!(w.groups.describe_share_group(G).unwrap().group_state, "Empty");
    assert_eq!(w.groups.share_topics(G, true), Ok(vec![topic_id("t")]));
}

#[test]
fn only_another_group_is_warned_about_a_queues_topic() {
    let mut w = World::with_topic(1);
    let topics = ["missing".to_owned(), "t".to_owned()];
    assert_eq!(w.groups.snapshot.image.queue_mismatch("other", &topics), None);
    make_queue(&mut w);
    assert_eq!(w.groups.snapshot.image.queue_mismatch(G, &topics), None);
    let warning = w.groups.snapshot.image.queue_mismatch("other", &topics).unwrap();
    assert!(warning.starts_with(&format!("the topic t is a queue of the group {G}, ")));
}

#[test]
fn every_worker_of_a_queue_gets_every_partition() {
    let mut w = World::with_topic(2);
    w.share_beat("a", 0, Some("t")).unwrap();
    w.pass(50);
    let plain = w.share_beat("b", 0, Some("t")).unwrap();
    assert_eq!(plain.assignment.unwrap().len(), 1);
    make_queue(&mut w);
    w.pass(50);
    assert_eq!(w.share_beat("b", plain.epoch, None).unwrap().assignment, Some(of_t(0..2)));
    for member in 0..201 {
        w.pass(50);
        let beat = w.share_beat(&member.to_string(), 0, Some("t")).unwrap();
        assert_eq!(beat.assignment, Some(of_t(0..2)));
    }
}
