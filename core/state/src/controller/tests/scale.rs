//! The controller's limits with many partitions.

use super::*;

/// Creates a topic with `count` partitions on these brokers, bypassing the limits of a request.
fn fill(c: &mut Cluster, name: &str, brokers: &[i32], count: i32) -> TopicId {
    c.topic(name, brokers, &[]);
    let (topic, state) = (c.image.topic(name).unwrap().id, c.p(name).clone());
    let record = |partition| Record::Partition { topic, partition, state: state.clone() };
    c.run(|_, _, _| Decision { records: (0..count).map(record).collect(), response: topic })
}

#[test]
fn a_failover_that_exceeds_one_batch_takes_several_ticks() {
    let mut c = Cluster::of(3);
    fill(&mut c, "large", &[2, 1], FAILOVER_PARTITIONS_MAX as i32 + 1);
    c.topic("small", &[3, 1], &[]);
    let mut leaders = Vec::new();
    while c.now < 2 * SESSION_MS {
        c.now = c.controller.wake_at();
        c.beat(1, false);
        c.run(Controller::on_time);
        leaders.push((c.p("large").leader, c.p("small").leader));
    }
    leaders.dedup();
    assert_eq!(leaders, [(2, 3), (1, 3), (1, 1)]);
}

#[test]
fn a_full_broker_gets_no_replica_until_a_topic_is_deleted() {
    let create = |c: &mut Cluster, name: &str| {
        let name = name.to_owned();
        let new =
            NewTopic { name, num_partitions: 1, replication_factor: 2, ..NewTopic::default() };
        let request = CreateTopics { topics: vec![new], validate_only: false };
        let created = c.run(|_, _, image| image.create_topics(&request, &mut Rng::seeded(1)));
        created[0].result.as_ref().err().map(|e| e.code)
    };
    let mut c = Cluster::of(2);
    let id = fill(&mut c, "large", &[2], 19_999);
    assert_eq!(create(&mut c, "last"), None);
    assert_eq!(create(&mut c, "excess"), Some(Code::POLICY_VIOLATION));
    c.run(|_, _, _| Decision { records: vec![Record::RemoveTopic { id }], response: () });
    assert_eq!(create(&mut c, "excess"), None);
}
