//! The schema registry of brokers in this process: all nodes are one registry.

use std::collections::BTreeSet;
use wellhead_broker::Broker;
use wellhead_cluster_tests::nodes::{NODES, Nodes, RunningNode};
use wellhead_cluster_tests::schemas::{ask, in_sync, knows, register};
use wellhead_cluster_tests::{until, workload};

fn url(node: &Broker) -> String {
    node.registry_url().expect("a registry")
}
fn registered(url: &str, name: &str) -> i32 {
    until(name, || register(url, name).inspect_err(|reply| eprintln!("{name}: {reply}")).ok())
}

#[test]
fn an_acknowledged_schema_is_visible_on_every_node() {
    let mut nodes: Nodes<Broker> = Nodes::start();
    let (_, admin) = workload::together(&nodes);
    // One of four has no replica.
    nodes.add();
    workload::brokers(&admin, NODES + 1);
    let urls: Vec<String> = (0..=NODES).map(|i| url(nodes.life(i))).collect();
    for at in &urls {
        let subjects =
            until("an answer", || ask(at, "GET", "/subjects", "").filter(|s| s.0 != 500));
        assert_eq!(subjects, (200, "[]".into()));
    }
    assert!((0..=NODES).all(|i| nodes.life(i).node().topic("_schemas").is_none()), "nobody wrote");
    let client = |(i, at): (usize, &String)| {
        let one = |n: usize| {
            let name = format!("s{i}_{n}");
            let id = registered(at, &name);
            knows(&urls[(i + 1 + n) % urls.len()], &name, id);
            id
        };
        (registered(at, "shared"), (0..12).map(one).collect::<Vec<_>>())
    };
    let reply: Vec<_> = std::thread::scope(|s| {
        let clients: Vec<_> = urls.iter().enumerate().map(|u| s.spawn(move || client(u))).collect();
        clients.into_iter().map(|c| c.join().expect("no panic")).collect()
    });
    assert!(reply.iter().all(|(shared, _)| *shared == reply[0].0), "{reply:?}");
    let ids: BTreeSet<i32> = reply.iter().flat_map(|s| s.1.iter().copied().chain([s.0])).collect();
    assert_eq!(ids, (1..=49).collect());
    assert_eq!(in_sync(&admin, 3).replicas.len(), 3);
    // Refusals are passed back as they are.
    for at in &urls {
        let (status, why) = ask(at, "GET", "/subjects/none/versions", "").expect("an answer");
        assert!(status == 404 && why.contains("40401"), "{status} {why}");
    }
}

#[test]
fn the_schemas_of_a_first_node_outlive_it() {
    let dirs = tempfile::tempdir().expect("a directory");
    let dir = |id: usize| dirs.path().join(id.to_string());
    let first = Broker::begin(&dir(1), 1, "127.0.0.1:0", None, None);
    let early = registered(&url(&first), "early");
    let (address, token) = (first.address(), first.secret(&dir(1)));
    let others =
        [2, 3].map(|id| Broker::begin(&dir(id), id, "127.0.0.1:0", Some(&address), Some(&token)));
    workload::voters(&address, NODES);
    in_sync(&workload::admin(&address), NODES);
    first.stop();
    for node in &others {
        knows(&url(node), "early", early);
    }
    assert_eq!(registered(&url(&others[1]), "late"), early + 1);
}

#[test]
fn a_node_that_is_left_alone_still_knows_the_schema_of_an_id() {
    let mut nodes: Nodes<Broker> = Nodes::start();
    let (_, admin) = workload::together(&nodes);
    let id = registered(&url(nodes.life(0)), "kept");
    let leader = in_sync(&admin, NODES).leader as usize - 1;
    let (left, other) = ((leader + 1) % NODES, (leader + 2) % NODES);
    until("its replica shows the record", || {
        let replica = nodes.life(left).node().partition("_schemas", 0).ok()?;
        (replica.log.high_watermark() > 0).then_some(())
    });
    nodes.take(other).stop();
    nodes.take(leader).stop();
    let reply = ask(&url(nodes.life(left)), "GET", &format!("/schemas/ids/{id}/schema"), "");
    assert!(reply.as_ref().is_some_and(|s| s.0 == 200 && s.1.contains("kept")), "{reply:?}");
}

/// The leader declines it with the small budget, and the node that has the client asks again.
#[test]
fn a_large_request_is_answered_through_every_node() {
    let nodes: Nodes<Broker> = Nodes::start();
    workload::together(&nodes);
    let schema = format!(r#"{{"type":"int","note":"{}"}}"#, "x".repeat(600_000));
    let body = format!("{{\"schema\":{schema:?}}}");
    for i in 0..NODES {
        let post = || ask(&url(nodes.life(i)), "POST", &format!("/subjects/s{i}/versions"), &body);
        let (status, answer) = until("an answer", || post().filter(|answer| answer.0 != 500));
        assert!(status == 200 && answer.starts_with("{\"id\":1,"), "{answer:.200}");
    }
}
