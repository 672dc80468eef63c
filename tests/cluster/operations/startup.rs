//! Starting and joining: seed lists, Kafka's configuration, replaced disks and copied directories.
//! Wildcard listeners and the files in packaging/ are tested in tests/interop/test_deployment.py.

use crate::harness::{Cluster, Node, command, copy_dir, free_address, wait_for};
use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use wellhead_cluster_tests::nodes::secret_of;

fn new_token() -> String {
    command(&free_address(), "cluster token --new", "").stdout
}

fn set(node: &mut Node, variable: &str, value: &str) {
    node.env.retain(|(name, _)| name != variable);
    node.env.push((variable.to_owned(), value.to_owned()));
}

/// Three nodes with one token and one seed list, not started yet.
fn seeds() -> Cluster {
    let (mut cluster, token) = (Cluster::empty(), new_token());
    let list = [(); 3].map(|()| cluster.define("").address.clone()).join(",");
    for node in &mut cluster.nodes {
        node.args.push(format!("--join={list}"));
        set(node, "WELLHEAD_TOKEN", &token);
    }
    cluster
}

fn start_all(cluster: &mut Cluster, voters: [i32; 3]) {
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.nodes.iter().for_each(Node::wait_ready);
    wait_voters(cluster, voters);
}

fn wait_voters(cluster: &Cluster, expected: [i32; 3]) {
    wait_for("the nodes vote", || {
        let mut voters: Vec<i32> =
            serde_json::from_value(cluster.status()["voters"].take()).unwrap_or_default();
        voters.sort_unstable();
        voters == expected
    });
}

fn wipe(node: &mut Node) {
    node.kill();
    fs::remove_dir_all(&node.data).unwrap();
}

fn wait_log(node: &Node, text: &str) {
    wait_for(text, || node.log().contains(text));
}

/// Starts the node, which has to exit with this text.
fn assert_refused(node: &mut Node, text: &str) {
    let before = node.log().len();
    node.start();
    wait_for("the node exits", || !node.runs());
    assert!(node.log()[before..].contains(text), "{text}");
}

#[test]
fn every_disk_is_replaced_in_turn_without_losing_records() {
    let mut cluster = seeds();
    start_all(&mut cluster, [1, 2, 3]);
    cluster.run("topic create orders --replication-factor 3");
    cluster.write("orders", 0..50);
    for id in 1..=3 {
        let node = cluster.node(id);
        wipe(node);
        // The others are recognized by their address.
        if id == 3 {
            node.address = free_address();
            set(node, "KAFKA_NODE_ID", "3");
        }
        node.start();
        node.wait_ready();
        wait_voters(&cluster, [1, 2, 3]);
        cluster.wait_in_sync("orders", 3);
    }
    assert_eq!(cluster.read("orders"), (0..50).collect::<Vec<_>>());
}

#[test]
fn a_wiped_majority_founds_no_second_cluster() {
    let mut cluster = seeds();
    start_all(&mut cluster, [1, 2, 3]);
    cluster.node(3).kill();
    cluster.nodes[..2].iter_mut().for_each(wipe);
    cluster.nodes[..2].iter_mut().for_each(Node::start);
    cluster.nodes[..2].iter().for_each(|node| wait_log(node, "waiting for the other seeds"));
    cluster.node(3).start();
    wait_log(cluster.node(1), "wellhead cluster recover");
    assert!(cluster.nodes[..2].iter().all(|node| !node.data.exists()));
}

#[test]
fn a_node_that_is_its_only_seed_founds_no_cluster() {
    let mut cluster = Cluster::empty();
    let node = cluster.define("");
    node.args.push(format!("--join={0},{0}", node.address));
    set(node, "WELLHEAD_TOKEN", &new_token());
    node.start();
    wait_log(node, "two or more nodes");
    node.stop();
    assert!(!node.data.exists());
}

#[test]
fn a_standalone_node_keeps_its_topics_under_the_common_configuration() {
    let mut cluster = seeds();
    let first = cluster.node(1);
    let args = std::mem::take(&mut first.args);
    first.env.clear();
    first.start();
    first.wait_ready();
    cluster.write("orders", 0..10);
    let first = cluster.node(1);
    first.stop();
    first.args = args;
    let (token, backup) = (secret_of(&first.data), first.data.with_extension("backup"));
    copy_dir(&first.data, &backup);
    cluster.nodes.iter_mut().for_each(|node| set(node, "WELLHEAD_TOKEN", &token));
    start_all(&mut cluster, [1, 2, 3]);
    assert_eq!(cluster.read("orders"), (0..10).collect::<Vec<_>>());

    // Its backup from that time would be a second cluster with the same id.
    let first = cluster.node(1);
    first.kill();
    copy_dir(&backup, &first.data);
    assert_refused(first, "from before its cluster had other nodes");
    first.args.clear();
    assert_refused(first, "from before its cluster had other nodes");
}

#[test]
fn kafkas_quorum_properties_need_a_token_and_then_form_one_cluster() {
    for property in ["controller.quorum.voters", "controller.quorum.bootstrap.servers"] {
        let mut cluster = Cluster::empty();
        let token = cluster.dir.path().join("token");
        fs::write(&token, new_token()).unwrap();
        let controllers = [0, 5, 7].map(|id| (id, free_address()));
        let entry = |(id, address)| {
            if property.ends_with("voters") { format!("{id}@{address}") } else { address }
        };
        let list = controllers.clone().map(entry).join(",");
        for (id, controller) in &controllers {
            let file = cluster.dir.path().join(format!("{id}.properties"));
            let text =
                format!("node.id={id}\n{property}={list}\ncontroller.listener.names=CONTROLLER\n");
            fs::write(&file, text).unwrap();
            let node = cluster.define(&format!("--config {}", file.display()));
            let listeners = format!("PLAINTEXT://{},CONTROLLER://{controller}", node.address);
            node.address = listeners;
            assert_refused(node, &format!("{property} lists 3 nodes"));
            set(node, "WELLHEAD_TOKEN_FILE", token.to_str().unwrap());
            node.start();
            node.address.truncate(node.address.find(',').unwrap());
        }
        wait_voters(&cluster, [0, 5, 7]);
        assert!(!command(&controllers[0].1, "--timeout 1 topic list", "").ok);
        wait_log(cluster.node(1), "a controller listener serves joining nodes only");
    }
}

#[test]
fn kafka_variables_apply_or_are_named() {
    let mut cluster = Cluster::empty();
    let node = cluster.define("");
    set(node, "KAFKA_CONTROLLER_QUORUM_VOTERS", &format!("1@{}", free_address()));
    for (variable, value, text) in [
        ("KAFKA_NUM_PARTITIONS", "many", "KAFKA_NUM_PARTITIONS"),
        ("KAFKA_NUM_PARTITONS", "3", "KAFKA_NUM_PARTITONS"),
        ("KAFKA_SSL_KEYSTORE_FILENAME", "kafka.jks", "KAFKA_SSL_KEYSTORE_FILENAME"),
        ("KAFKA_PROCESS_ROLES", "broker", "controller.quorum.voters"),
    ] {
        set(node, variable, value);
        assert_refused(node, text);
        node.env.pop();
    }
    set(node, "KAFKA_CFG_NUM_PARTITIONS", "4");
    set(node, "KAFKA_HEAP_OPTS", "-Xmx1G");
    set(node, "KAFKA_UI_PORT_80_TCP_PROTO", "tcp");
    node.start();
    node.wait_ready();
    assert!(node.log().contains("not broker properties: KAFKA_HEAP_OPTS\n"));
    cluster.run("topic create orders");
    assert_eq!(cluster.partitions("orders").len(), 4);

    // Earlier releases ran alone with any voters, and their data still opens.
    let node = cluster.node(1);
    node.stop();
    set(
        node,
        "KAFKA_CONTROLLER_QUORUM_VOTERS",
        &format!("1@{},2@{}", free_address(), free_address()),
    );
    node.start();
    node.wait_ready();
    assert!(node.log().contains("already has data and runs alone"));

    // An application's variables in the same shell do not stop a node.
    let node = cluster.define("");
    set(node, "KAFKA_SASL_USERNAME", "app");
    node.start();
    node.wait_ready();
    assert!(node.log().contains("KAFKA_SASL_USERNAME"));
}

#[test]
fn members_stop_a_wiped_first_node_but_not_an_established_foreign_one() {
    let mut cluster = Cluster::start(3, "");
    let mut other = Cluster::start(1, "");
    other.write("orders", 0..10);
    let first = cluster.node(1);
    wipe(first);
    assert_refused(first, "expects a member of its cluster");
    assert_refused(first, "cluster.conflict:");

    let foreign_node = other.node(1);
    foreign_node.stop();
    foreign_node.address.clone_from(&first.address);
    foreign_node.start();
    wait_log(foreign_node, "expects a member of its cluster");
    assert_eq!(other.read("orders"), (0..10).collect::<Vec<_>>());
    assert!(other.node(1).runs());
}

#[test]
fn a_node_that_left_joins_again_and_reports_settings_that_differ() {
    let mut cluster = Cluster::start(3, "");
    cluster.node(3).stop();
    cluster.run("cluster leave --node 3");
    let line = format!("doctor --data {}", cluster.node(3).data.display());
    let report = cluster.try_run(&line).stdout;
    assert!(report.contains("data directory") && !report.contains("belongs to node"), "{report}");
    let node = cluster.node(3);
    set(node, "KAFKA_DEFAULT_REPLICATION_FACTOR", "2");
    node.start();
    node.wait_ready();
    assert!(node.log().contains("default.replication.factor is 2 on node 3 and 1 on node"));
    wait_voters(&cluster, [1, 2, 3]);
}

#[test]
fn a_running_member_is_not_displaced() {
    let mut cluster = Cluster::start(3, "");
    let original = cluster.node(3);
    let (data, args, env) = (original.data.clone(), original.args.clone(), original.env.clone());
    original.stop();
    copy_dir(&data, &cluster.define("").data);
    cluster.node(3).start();
    cluster.node(3).wait_ready();

    let copy = cluster.node(4);
    assert_refused(copy, "a copy of node 3");
    assert!(!copy.log().contains("listens on"));
    // A backup of release 2 lacks this file, so the cluster has to refuse it.
    fs::remove_file(copy.data.join("node.addresses")).unwrap();
    assert_refused(copy, "a copy of node 3");
    wipe(copy);
    (copy.args, copy.env) = (args, env);
    set(copy, "KAFKA_NODE_ID", "3");
    assert_refused(copy, "node 3 is running");
    assert_eq!(cluster.status()["nodes"][2]["address"], cluster.nodes[2].address);
}

#[test]
fn a_secret_made_by_root_belongs_to_the_user_of_the_node() {
    let mut cluster = Cluster::start(1, "");
    let data = &cluster.node(1).data;
    // Only root can; for other users the owner stays the same.
    let _ = chown(data.join("meta.properties"), Some(65534), None);
    secret_of(data);
    let owner = |name| fs::metadata(data.join(name)).unwrap().uid();
    assert_eq!(owner("cluster.secret"), owner("meta.properties"));
}

#[test]
fn client_properties_count_before_between_and_after_subcommands() {
    let cluster = Cluster::start(1, "");
    for line in [
        "-X no.such=1 topic list -X client.id=a",
        "-X no.such=1 topic -X client.id=a list",
        "-X client.id=a topic -X no.such=1 list -X client.id=b",
    ] {
        let refused = cluster.try_run(line);
        assert!(!refused.ok && refused.stderr.contains("no.such"), "{line}: {refused:?}");
    }
    cluster.run("-X security.protocol=ssl topic list -X security.protocol=plaintext");
}
