//! Placement and decommissioning.

use crate::harness::{Cluster, command, wait_for};
use serde_json::json;
use std::time::Duration;
use wellhead_client::admin::{Admin, NewTopic};

fn wait_down(cluster: &Cluster, id: usize) {
    wait_for("the node is down", || {
        let status = cluster.status();
        status["voters"].is_array() && status["nodes"][id - 1]["address"].is_null()
    });
}

#[test]
fn a_replacement_node_restores_the_replication_factor() {
    let mut cluster = Cluster::start(3, "");
    cluster.run("topic create t lowered -p 3 --replication-factor 3 -c min.insync.replicas=2");
    cluster.write("t", 0..50);
    cluster.node(3).kill();
    wait_down(&cluster, 3);
    cluster.run("cluster leave --node 3");
    cluster.run("topic alter lowered --replicas 2");
    cluster.run("cluster rebalance --execute");
    assert_eq!(cluster.status()["missing_replicas"], 3);

    cluster.join("");
    cluster.wait_in_sync("t", 3);
    cluster.wait_in_sync("lowered", 2);
    wait_for("nothing is missing", || cluster.status()["missing_replicas"] == 0);
    assert_eq!(cluster.read("t"), (0..50).collect::<Vec<_>>());
}

#[test]
fn drained_nodes_receive_nothing_and_can_stop_together() {
    let mut cluster = Cluster::start(5, "-c default.replication.factor=1");
    cluster.run("topic create t -p 5 --replication-factor 3");
    assert!(cluster.try_run("topic create single -p 5").stderr.contains("has one replica"));
    cluster.write("single", 0..50);
    // The controller and another voter.
    cluster.run("cluster leave --node 1");
    cluster.run("cluster leave --node 2");
    cluster.run("topic create later -p 5 --replication-factor 2");
    cluster.run("topic alter later --replicas 3");
    cluster.run("cluster rebalance --execute");
    let refused = cluster.try_run("topic create wide --replication-factor 4");
    assert!(refused.stderr.contains("decommissioned"), "{refused:?}");
    for node in &cluster.status()["nodes"].as_array().unwrap()[..2] {
        assert_eq!((&node["replicas"], &node["decommissioning"]), (&json!(0), &json!(true)));
    }

    cluster.node(1).kill();
    cluster.node(2).kill();
    for id in [2, 1] {
        wait_down(&cluster, id);
        assert!(cluster.run(&format!("cluster leave --node {id}")).contains("no longer a member"));
    }
    cluster.wait_in_sync("t", 3);
    assert_eq!(cluster.read("single"), (0..50).collect::<Vec<_>>());
}

#[test]
fn cancelling_returns_the_replicas_and_the_vote() {
    let cluster = Cluster::start(3, "");
    cluster.run("topic create t -p 3 --replication-factor 3");
    assert!(!cluster.try_run("cluster leave --node 1 --cancel").ok);
    assert!(!cluster.try_run("cluster leave --node 9").ok);
    cluster.run("cluster leave --node 1");
    cluster.wait_in_sync("t", 2);
    assert!(cluster.run("cluster status").contains("broker, decommissioning"));
    cluster.run("cluster leave --node 1 --cancel");
    cluster.wait_in_sync("t", 3);
    wait_for("three nodes vote", || !cluster.status()["voters"][2].is_null());
}

#[test]
fn rebalance_repairs_and_keeps_the_spread_over_racks() {
    let mut cluster = Cluster::start(2, "-c broker.rack=a");
    cluster.join("-c broker.rack=b");
    cluster.run("topic create t -p 6 --replication-factor 3");
    cluster.join("-c broker.rack=c");
    wait_for("status reports the racks", || cluster.status()["rack_violations"] == 6);
    cluster.run("cluster rebalance --execute");
    cluster.wait_in_sync("t", 3);
    let status = cluster.status();
    assert_eq!([0, 1, 2, 3].map(|i| status["nodes"][i]["replicas"].clone()), [3, 3, 6, 6]);
    assert_eq!(status["nodes"][3]["rack"], "c");
    assert_eq!(cluster.run("--json cluster rebalance").trim(), "[]");
}

#[test]
fn leave_explains_and_recovers_partitions_whose_last_leader_is_lost() {
    // Node 1 alone votes, so that the two replicas can stop in any order.
    let mut cluster = Cluster::empty();
    (0..3).for_each(|_| cluster.join("-c wellhead.voters=1"));
    cluster.run("topic create single -p 3 --replication-factor 1");
    let admin = Admin::new([("bootstrap.servers", cluster.servers())]).unwrap();
    let topic = NewTopic {
        name: "t".into(),
        partitions: -1,
        replication: -1,
        assignment: vec![vec![2, 3]],
        configs: Vec::new(),
    };
    admin.create_topics(&[topic], Duration::from_secs(30), false).unwrap().remove(0).1.unwrap();
    cluster.write("t", 0..50);
    cluster.node(2).stop();
    cluster.node(3).stop();
    let refused = cluster.try_run("cluster leave --node 3 --accept-data-loss");
    assert!(!refused.ok && refused.stderr.contains("may be complete on node 2"), "{refused:?}");
    cluster.node(2).start();
    cluster.node(2).wait_ready();

    let status = cluster.try_run("cluster status");
    assert!(!status.ok && status.stderr.contains("t [0]"), "{status:?}");
    let refused = cluster.try_run("cluster leave --node 3");
    for advice in ["unclean election", "restarts them empty"] {
        assert!(!refused.ok && refused.stderr.contains(advice), "{refused:?}");
    }
    cluster.run("cluster leave --node 3 --accept-data-loss");
    cluster.wait_in_sync("t", 2);
    cluster.wait_in_sync("single", 1);
    assert_eq!(cluster.read("t"), (0..50).collect::<Vec<_>>());
}

#[test]
fn doctor_finds_addresses_of_different_clusters() {
    let (one, other) = (Cluster::start(1, ""), Cluster::start(1, ""));
    let report = command(&format!("{},{}", one.servers(), other.servers()), "doctor", "");
    assert!(!report.ok && report.stdout.contains("2 different clusters"), "{report:?}");
}
