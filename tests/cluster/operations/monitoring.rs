//! Metrics and health.

use crate::harness::{Cluster, Node, command, free_address, wait_for};
use crate::{metrics_reference, queues};
use std::io::{Read, Write};
use std::net::TcpStream;

const ALERTS: &str = include_str!("../../../packaging/monitoring/alerts.yml");
const DASHBOARD: &str = include_str!("../../../packaging/monitoring/dashboard.json");
const MANUAL: &str = include_str!("../../../docs/reference/metrics.md");

fn scrape(nodes: &[Node]) -> String {
    nodes.iter().map(|node| node.get("/metrics").1).collect()
}

/// The values of all series of a metric on these nodes.
fn values(nodes: &[Node], metric: &str) -> Vec<f64> {
    values_in(&scrape(nodes), metric)
}

fn values_in(pages: &str, metric: &str) -> Vec<f64> {
    let series = pages.lines().filter(|line| line.split(['{', ' ']).next() == Some(metric));
    series.map(|line| line.rsplit(' ').next().unwrap().parse().unwrap()).collect()
}

/// With `WELLHEAD_REGENERATE=1`, this writes the page. Delete a removed metric's row first, since
/// the test waits for every metric that the page names.
fn assert_the_reference_is_current(scrapes: &str) {
    let page = metrics_reference::render(scrapes);
    if std::env::var_os("WELLHEAD_REGENERATE").is_some() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/metrics.md");
        std::fs::write(path, page).unwrap();
    } else {
        assert_eq!(page, MANUAL, "the metrics page is outdated: set WELLHEAD_REGENERATE=1");
    }
}

/// A node with the series of HTTP ingest, a stored query and tiered storage.
fn node_with_a_pipeline(folder: &std::path::Path) -> Cluster {
    let ingest = free_address();
    let connection = |name| {
        std::fs::create_dir(folder.join(name)).unwrap();
        format!("-c wellhead.connection.{name}.url=file://{}", folder.join(name).display())
    };
    let (lake, tier) = (connection("lake"), connection("tier"));
    let args = format!("--ingest {ingest} {lake} {tier} -c wellhead.tier.connection=tier");
    let cluster = Cluster::start(1, &args);
    let script = "CREATE STREAM a (n int) WITH (partitions = 1);
        CREATE STREAM b AS SELECT n FROM a;
        CREATE SINK c FROM b WITH (connection = 'lake');";
    let created = command(&cluster.servers(), "shell", script);
    assert!(created.ok, "{created:?}");
    let request = "POST /topics/a HTTP/1.0\r\nContent-Type: application/x-ndjson\r\n\
                   Content-Length: 7\r\n\r\n{\"n\":1}";
    let (mut stream, mut response) = (TcpStream::connect(ingest).unwrap(), String::new());
    stream.write_all(request.as_bytes()).unwrap();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.contains(" 200 "), "{response}");
    cluster
}

fn wait_until_all_can_restart(cluster: &Cluster) {
    wait_for("all can restart", || cluster.nodes.iter().all(|n| n.get("/restartz").0 == 200));
}

#[test]
fn a_dead_node_shows_in_metrics_and_blocks_restarts_until_it_is_back() {
    let mut cluster = Cluster::start(3, "");
    cluster.run("topic create three -p 3 --replication-factor 3 -c min.insync.replicas=2");
    cluster.run("topic create two -p 3 --replication-factor 2");
    cluster.run("topic create one -p 3 --replication-factor 1");
    wait_until_all_can_restart(&cluster);

    cluster.node(3).kill();
    for (metric, expected) in [
        ("wellhead_cluster_brokers_down", 1.0),
        ("wellhead_cluster_voters", 3.0),
        ("wellhead_cluster_voters_down", 1.0),
        ("wellhead_cluster_partitions_offline", 1.0),
        ("wellhead_cluster_partitions_under_min_isr", 1.0),
        ("wellhead_cluster_partitions_under_replicated", 6.0),
    ] {
        wait_for(metric, || values(&cluster.nodes, metric) == [expected; 2]);
    }
    assert_eq!(values(&cluster.nodes[..1], "wellhead_topic_partitions_offline"), [1.0, 0.0, 0.0]);
    wait_for("one controller", || {
        let active = values(&cluster.nodes, "wellhead_controller_active");
        active == [1.0, 0.0] || active == [0.0, 1.0]
    });
    wait_for("the restart is refused", || {
        let (status, reasons) = cluster.nodes[0].get("/restartz");
        let expected =
            ["1 partition(s) would go offline", "3 partition(s) would be below", "quorum"];
        status == 503 && expected.iter().all(|reason| reasons.contains(reason))
    });

    cluster.node(3).start();
    wait_until_all_can_restart(&cluster);
    wait_for("leadership returns", || values(&cluster.nodes, "wellhead_node_leaders") == [3.0; 3]);

    cluster.node(2).kill();
    cluster.node(3).kill();
    wait_for("no controller", || values(&cluster.nodes, "wellhead_controller_reachable") == [0.0]);
    assert_eq!(cluster.nodes[0].get("/restartz").0, 503);
    for line in ["--timeout 1 cluster status", "--timeout 1 cluster leave --node 3"] {
        wait_for(line, || cluster.try_run(line).stderr.contains("wellhead cluster recover"));
    }
}

#[test]
fn lag_is_complete_and_every_documented_series_exists() {
    let mut cluster = Cluster::start(3, "-c offsets.topic.num.partitions=1");
    cluster.run("topic create t -p 3 --replication-factor 1 -c wellhead.key.index=true");
    for partition in 0..3 {
        let line = format!("produce t -p {partition}");
        assert!(command(&cluster.servers(), &line, &"x\n".repeat(30)).ok);
    }
    cluster.run("group reset billing --topic t --to-offset 10 --execute");
    wait_for("the lag is complete", || {
        let seconds = values(&cluster.nodes, "wellhead_group_lag_seconds");
        values(&cluster.nodes, "wellhead_group_lag_records") == [20.0; 3]
            && seconds.iter().filter(|age| **age > 0.0).count() == 3
    });

    serde_json::from_str::<serde_json::Value>(DASHBOARD).unwrap();
    let lake = tempfile::tempdir().unwrap();
    let pipeline = node_with_a_pipeline(lake.path());
    let worker = queues::worker(&pipeline, "a");
    wait_for("a job", || !queues::work(&worker).is_empty());
    // Some series come and go, so the reference is made from all scrapes.
    let mut scrapes = String::new();
    for text in [ALERTS, DASHBOARD, MANUAL] {
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let is_metric = |word: &&str| word.starts_with("wellhead_") || word.starts_with("process_");
        let metrics: Vec<&str> = words.filter(is_metric).collect();
        assert!(metrics.len() > 10);
        for metric in metrics {
            let is_pipeline = [
                "wellhead_ingest_",
                "wellhead_query_",
                "wellhead_share_",
                "wellhead_sink_",
                "wellhead_tier_",
            ]
            .iter()
            .any(|p| metric.starts_with(p));
            let nodes = if is_pipeline { &pipeline.nodes } else { &cluster.nodes };
            wait_for(metric, || {
                let pages = scrape(nodes);
                scrapes += &pages;
                !values_in(&pages, metric).is_empty()
            });
        }
    }

    assert_the_reference_is_current(&scrapes);

    cluster.node(3).kill();
    wait_for("the gap is reported", || {
        values(&cluster.nodes, "wellhead_group_lag_unknown_partitions") == [1.0]
    });
}
