//! Three brokers in this process.

use std::time::{Duration, Instant};
use wellhead_broker::Broker;
use wellhead_client::admin::{AlterOp, ConfigChange, ConfigResource, NewTopic, ResourceType};
use wellhead_cluster_tests::nodes::{NODES, Nodes, RunningNode};
use wellhead_cluster_tests::workload::{self, Group, Writer};
use wellhead_cluster_tests::{STUCK, until};
use wellhead_wire::messages::{DescribeTopicPartitionsRequest, MetadataRequest, MetadataResponse};

/// The timeout for calls that get no response.
const ASKED: Duration = Duration::from_secs(6);
/// Enough to fill several batches of each partition.
const SOME: usize = 3_000;
/// How long a restarted node withholds its metadata while it waits for an update.
const RETURN: Duration = Duration::from_secs(2);

/// The metadata that this particular node returns to a Kafka client.
fn metadata_from(node: &Broker) -> MetadataResponse {
    let all = MetadataRequest { topics: None, ..MetadataRequest::default() };
    until("an answer", || workload::ask(&node.address(), &all, 12))
}

#[test]
fn a_restarted_node_serves_current_metadata() {
    let mut nodes: Nodes<Broker> = Nodes::start();
    let (_, admin) = workload::together_on_t(&nodes);
    for i in 0..NODES {
        nodes.take(i).stop();
        let name = format!("without-{i}");
        workload::create_on(&admin, &name, 2);
        let began = Instant::now();
        nodes.again(i);
        let names: Vec<Option<String>> = if i == 1 {
            // As Java's admin client asks.
            let all = DescribeTopicPartitionsRequest::default();
            let response = until("an answer", || workload::ask(&nodes.life(i).address(), &all, 0));
            response.topics.into_iter().map(|t| t.name).collect()
        } else {
            metadata_from(nodes.life(i)).topics.into_iter().map(|t| t.name).collect()
        };
        let knows = names.contains(&Some(name));
        assert!(knows || began.elapsed() >= RETURN, "needlessly stale metadata: {names:?}");
        let response = metadata_from(nodes.life(i));
        assert!(
            response.brokers.iter().any(|b| b.node_id == response.controller_id),
            "{response:?}"
        );
        workload::in_sync(&admin, "t", NODES);
    }
}

#[test]
fn each_node_is_stopped_in_turn_and_no_client_notices() {
    let mut nodes: Nodes<Broker> = Nodes::start();
    let (bootstrap, admin) = workload::together_on_t(&nodes);
    let writer = Writer::start(&bootstrap, "t");
    let group = Group::start(&bootstrap, "t", "g", 2);
    writer.goes_on(SOME);
    for i in 0..NODES {
        writer.gap();
        nodes.take(i).stop();
        writer.goes_on(SOME);
        eprintln!("node {i} stopped: nothing was acknowledged for {} ms", writer.gap().as_millis());
        nodes.again(i);
        workload::in_sync(&admin, "t", NODES);
    }
    let acknowledged = writer.finish();
    workload::check(&bootstrap, "t", &acknowledged);
    group.reads(&acknowledged);
    group.finish();
    assert_eq!(workload::committed(&bootstrap, "t", "g"), acknowledged.len() as i64);
}

#[test]
fn nodes_come_back_at_other_addresses() {
    let mut nodes: Nodes<Broker> = Nodes::start();
    workload::together_on_t(&nodes);
    for i in 0..NODES {
        nodes.take(i).stop();
        nodes.elsewhere(i);
        workload::in_sync(&workload::admin(&nodes.bootstrap()), "t", NODES);
    }
}

#[test]
fn each_node_decides_on_its_own_log() {
    wellhead_base::loggers::install_level_setter(|_, _| {});
    let nodes: Nodes<Broker> = Nodes::start();
    let (_, admin) = workload::together(&nodes);
    let of = |id: usize| ConfigResource { kind: ResourceType::BrokerLogger, name: id.to_string() };
    let change =
        ConfigChange { name: "wellhead_log".into(), op: AlterOp::Set, value: Some("DEBUG".into()) };
    let changes: Vec<_> = (1..=NODES).map(|id| (of(id), vec![change.clone()])).collect();
    // Tried only: the nodes of this test share a log.
    let done = admin.incremental_alter_configs(&changes, STUCK, true).expect("an answer");
    assert!(done.len() == NODES && done.iter().all(|(_, r)| r.is_ok()), "{done:?}");
}

#[test]
fn a_spare_node_replaces_a_lost_voter() {
    let mut nodes: Nodes<Broker> = Nodes::start();
    let admin = workload::admin(&nodes.bootstrap());
    workload::voters(&nodes.life(0).address(), NODES);
    nodes.add();
    workload::brokers(&admin, NODES + 1);
    nodes.take(1).stop();
    until("another one votes", || {
        admin.voters(STUCK).ok().filter(|v| v.len() == NODES && v.contains(&4) && !v.contains(&2))
    });
    // So any one of the three may go, and topics are made all the same.
    nodes.take(0).stop();
    let topic = NewTopic { name: "t".into(), partitions: 1, replication: 2, ..NewTopic::default() };
    let made = admin.create_topics(&[topic], STUCK, false).expect("an answer");
    assert!(made.iter().all(|t| t.1.is_ok()), "{made:?}");
}

#[test]
fn a_node_whose_disk_is_gone_ends_and_others_take_over() {
    let nodes: Nodes<Broker> = Nodes::start();
    let (bootstrap, admin) = workload::together_on_t(&nodes);
    let writer = Writer::start(&bootstrap, "t");
    writer.goes_on(SOME);
    let leads = |i: &usize| nodes.life(*i).node().cluster().expect("a member").is_controller();
    let controller = until("a controller", || (0..NODES).find(leads));
    let lost = (controller + 1) % NODES;
    std::fs::rename(nodes.dir(lost), nodes.dir(lost).with_extension("gone"))
        .expect("its directory");
    // An election is the next thing that every node has to keep.
    let quorum = nodes.life(controller).node().cluster().expect("a member").quorum.clone();
    wellhead_net::runtime()
        .expect("a runtime")
        .block_on(quorum.transfer_leadership())
        .expect("another one leads");
    let why = until("the end of the node", || nodes.life(lost).failure());
    assert!(why.message().contains("cluster leave --node"), "{why}");
    workload::in_sync(&admin, "t", NODES - 1);
    writer.goes_on(SOME);
    workload::check(&bootstrap, "t", &writer.finish());
}

#[test]
fn all_nodes_come_back_at_other_addresses() {
    let mut nodes: Nodes<Broker> = Nodes::start();
    workload::together_on_t(&nodes);
    (0..NODES).for_each(|i| nodes.take(i).stop());
    // None of them finds another one where it was.
    (0..NODES).for_each(|i| nodes.elsewhere(i));
    workload::in_sync(&workload::admin(&nodes.bootstrap()), "t", NODES);
}

#[test]
fn a_change_rejected_without_a_quorum_is_not_applied_later() {
    let mut nodes: Nodes<Broker> = Nodes::start();
    workload::together_on_t(&nodes);
    let leads = |i: &usize| nodes.life(*i).node().cluster().expect("a member").is_controller();
    let left = until("a controller", || (0..NODES).find(leads));
    let others: Vec<usize> = (0..NODES).filter(|i| *i != left).collect();
    others.iter().for_each(|i| nodes.take(*i).stop());
    let alone = workload::admin(&nodes.life(left).address());
    until("it knows that nobody follows", || {
        alone.metadata(None, STUCK).ok().filter(|m| m.controller_id < 0)
    });
    let named = metadata_from(nodes.life(left)).controller_id;
    assert!(named >= 0, "Kafka's clients still get a controller id");
    assert!(alone.voters(ASKED).is_err(), "listing voters needs a leader");
    // If the deadline interrupts the last attempt, the call reports an unknown outcome.
    let refused = |n: u32| {
        let name = format!("late-{n}");
        let late =
            NewTopic { name: name.clone(), partitions: 1, replication: 1, ..NewTopic::default() };
        let within = ASKED + Duration::from_millis(330) * n;
        let why = alone.create_topics(&[late], within, false).expect_err("there is no controller");
        eprintln!("{name}: {why}");
        why.message().contains("takes no changes").then_some(name)
    };
    let late = (0..20).find_map(refused).expect("a refusal that says why");
    others.iter().for_each(|i| nodes.again(*i));
    let admin = workload::admin(&nodes.bootstrap());
    workload::in_sync(&admin, "t", NODES);
    // Had it been kept, it would stand before this one.
    workload::create(&admin, "after");
    let known = admin.metadata(None, STUCK).expect("an answer");
    assert!(known.topics.iter().all(|t| *t.name != *late), "a topic whose creation was rejected");
}

#[test]
fn a_directory_joins_the_cluster_of_its_token_or_is_unchanged() {
    let mut nodes: Nodes<Broker> = Nodes::start();
    workload::together(&nodes);
    let other = tempfile::tempdir().expect("a directory");
    let first = Broker::begin(other.path(), 1, "127.0.0.1:0", None, None);
    let token = first.secret(other.path());
    nodes.take(2).stop();
    let join = [
        ("listeners", "127.0.0.1:0"),
        ("wellhead.join", &*first.address()),
        ("wellhead.cluster.token", &*token),
    ];
    let why = Broker::start(nodes.dir(2), join).expect_err("it is a member elsewhere");
    assert!(why.message().contains("belongs to the cluster"), "{why}");
    // A disk of its own is empty but for this.
    let disk = tempfile::tempdir().expect("a directory");
    std::fs::create_dir(disk.path().join("lost+found")).expect("a folder");
    let node = Broker::start(disk.path(), join).expect("an empty directory");
    let known = workload::admin(&first.address()).metadata(None, STUCK).expect("an answer");
    assert_eq!(known.brokers.len(), 2, "who has started counts");
    // It knows the others by itself when it comes again.
    node.stop();
    let node = Broker::start(disk.path(), [("listeners", "127.0.0.1:0")]).expect("a member");
    until("it takes part", || node.node().cluster().filter(|c| c.broker_epoch() >= 0));
}
