//! Groups while their coordinators are missing or move.

use crate::harness::{Cluster, Node, wait_for};
use std::collections::BTreeSet;
use wellhead_base::Code;
use wellhead_cluster_tests::{until, workload};
use wellhead_wire::messages::consumer_group_heartbeat_request::TopicPartitions;
use wellhead_wire::messages::{ConsumerGroupHeartbeatRequest, ListGroupsRequest};

fn list(node: &Node) -> Result<Vec<String>, Code> {
    let request = ListGroupsRequest::default();
    let response = until("a response", || workload::ask(&node.address, &request, 4));
    match Code(response.error_code) {
        Code::NO_ERROR => Ok(response.groups.into_iter().map(|g| g.group_id).collect()),
        code => Err(code),
    }
}

#[test]
fn a_broker_reports_an_error_rather_than_a_partial_list() {
    let args = "-c offsets.topic.num.partitions=2 -c offsets.topic.replication.factor=1";
    let mut cluster = Cluster::start(2, args);
    cluster.run("topic create t");
    // One group in each partition.
    for group in ["a", "b"] {
        cluster.run(&format!("group reset {group} --topic t --to-earliest --execute"));
    }
    cluster.node(2).stop();
    assert_eq!(list(cluster.node(1)), Err(Code::COORDINATOR_LOAD_IN_PROGRESS));

    // Without a controller, a restarted node does not know what it leads.
    cluster.node(1).stop();
    cluster.node(2).start();
    assert_eq!(list(cluster.node(2)), Err(Code::COORDINATOR_LOAD_IN_PROGRESS));

    cluster.node(1).start();
    wait_for("both brokers list their groups", || {
        let lists: Result<Vec<_>, _> = cluster.nodes.iter().map(list).collect();
        let groups = lists.map(|lists| BTreeSet::from_iter(lists.concat()));
        groups.inspect(|groups| assert_eq!(groups.len(), 2, "{groups:?}")).is_ok()
    });
}

/// Returns the coordinator's node id, the member epoch and the assigned partitions.
fn heartbeat(
    cluster: &Cluster,
    member: &str,
    epoch: i32,
    owned: &[TopicPartitions],
) -> (i32, i32, Vec<TopicPartitions>) {
    let request = ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: member.into(),
        member_epoch: epoch,
        rebalance_timeout_ms: 300_000,
        subscribed_topic_regex: Some("t.*".into()),
        topic_partitions: Some(owned.to_vec()),
        ..Default::default()
    };
    let ask = |(id, node): (i32, &Node)| {
        let response = workload::ask(&node.address, &request, 1)?;
        let retriable = [
            Code::NOT_COORDINATOR,
            Code::COORDINATOR_NOT_AVAILABLE,
            Code::COORDINATOR_LOAD_IN_PROGRESS,
        ];
        (!retriable.contains(&Code(response.error_code))).then_some((id, response))
    };
    let (id, response) = until("a coordinator", || (1..).zip(&cluster.nodes).find_map(ask));
    assert_eq!(response.error_code, 0, "{response:?}");
    let topics = response.assignment.expect("an assignment").topic_partitions.into_iter();
    let topics = topics.map(|t| TopicPartitions { topic_id: t.topic_id, partitions: t.partitions });
    (id, response.member_epoch, topics.collect())
}

#[test]
fn a_reconciliation_continues_after_its_coordinator_is_killed() {
    let mut cluster = Cluster::start(3, "-c offsets.topic.num.partitions=1");
    cluster.run("topic create t --partitions 4");
    let (_, epoch_a, all) = until("the coordinator knows the topic", || {
        Some(heartbeat(&cluster, "a", 0, &[])).filter(|(.., topics)| !topics.is_empty())
    });
    cluster.wait_in_sync("__consumer_offsets", 3);
    let (_, epoch_b, _) = heartbeat(&cluster, "b", 0, &[]);
    let (coordinator, _, kept) = heartbeat(&cluster, "a", epoch_a, &all);
    assert_eq!(kept[0].partitions, [0, 1]);
    cluster.node(coordinator).kill();

    // The new coordinator still waits for the revocation.
    assert_eq!(heartbeat(&cluster, "b", epoch_b, &[]).2, []);
    assert_eq!(heartbeat(&cluster, "a", epoch_a, &kept).2, kept);
    let (_, epoch, moved) = heartbeat(&cluster, "b", epoch_b, &[]);
    assert_eq!((epoch, &moved[0].partitions[..]), (epoch_b, &[2, 3][..]));
}
