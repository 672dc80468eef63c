//! ListGroups while coordinators are missing or move.

use crate::harness::{Cluster, Node, wait_for};
use std::collections::BTreeSet;
use wellhead_base::Code;
use wellhead_cluster_tests::{until, workload};
use wellhead_wire::messages::ListGroupsRequest;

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
