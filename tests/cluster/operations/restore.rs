//! Restores from the bucket of tiered storage, which is a folder here.

use crate::harness::{Cluster, Node, command, free_address, wait_for};
use serde_json::Value;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;

const TIERED: &str = "-c remote.storage.enable=true";

fn tiered(bucket: &Path) -> String {
    format!(
        "-c wellhead.connection.b.url=file://{} -c wellhead.tier.connection=b \
         -c wellhead.tier.interval.ms=1 -c wellhead.tier.chunk.bytes=300 \
         -c wellhead.tier.deleted.retention.ms=0",
        bucket.display()
    )
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut all: Vec<_> =
        entries.flat_map(|p| if p.is_dir() { files(&p) } else { vec![p] }).collect();
    all.sort();
    all
}

fn plan(cluster: &Cluster, line: &str) -> Value {
    serde_json::from_str(&cluster.try_run(&format!("--json {line}")).stdout).unwrap_or_default()
}

fn assert_records(cluster: &Cluster, topic: &str, count: u32) {
    wait_for("all records are read", || cluster.read(topic).into_iter().eq(0..count));
}

fn write_keyed(cluster: &Cluster, topic: &str, numbers: std::ops::Range<u32>) {
    let lines: Vec<String> = numbers.map(|n| format!("{n}:record-{n:05}\n")).collect();
    let line = format!("produce {topic} -p 0 -K : -X batch.num.messages=10");
    assert!(command(&cluster.servers(), &line, &lines.concat()).ok);
}

/// Returns the id of an Avro schema of this type, which is registered under its name.
fn register(registry: &str, name: &str) -> Value {
    let (body, mut text) = (format!(r#"{{"schema":"\"{name}\""}}"#), String::new());
    let head = format!("POST /subjects/{name}/versions HTTP/1.0\r\nContent-Type: application/json");
    let mut stream = TcpStream::connect(registry).unwrap();
    write!(stream, "{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
    stream.read_to_string(&mut text).unwrap();
    serde_json::from_str::<Value>(text.split_once("\r\n\r\n").unwrap().1).unwrap()["id"].clone()
}

#[test]
fn offsets_and_schemas_of_a_single_node_are_restored_into_three() {
    let (bucket, registry) = (tempfile::tempdir().unwrap(), free_address());
    let args = format!("{} -c offsets.topic.num.partitions=3", tiered(bucket.path()));
    let with_registry = format!("{args} --registry {registry}");
    let mut source = Cluster::start(1, &with_registry);
    source.run(&format!("topic create t {TIERED}"));
    source.write("t", 0..20);
    source.run("group reset g --topic t --to-offset 19 --execute");
    assert_eq!(["int", "long"].map(|name| register(&registry, name)), [1, 2]);
    source.node(1).stop();

    let mut cluster = Cluster::start(1, &with_registry);
    (0..2).for_each(|_| cluster.join(&args));
    cluster.run("cluster restore --execute");
    assert_eq!(["long", "string"].map(|name| register(&registry, name)), [2, 3]);
    for topic in ["_schemas", "__consumer_offsets"] {
        cluster.wait_in_sync(topic, 3);
    }
    assert_eq!(cluster.run("consume t -G g -e"), "record-00019\n");
}

#[test]
fn a_restore_survives_the_loss_of_its_controller_and_of_a_downloading_leader() {
    let (bucket, wrong) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut source = Cluster::start(1, &tiered(bucket.path()));
    source.run(&format!("topic create t {TIERED}"));
    source.run(&format!("topic create c -p 3 {TIERED} -c cleanup.policy=compact"));
    source.write("t", 0..50);
    write_keyed(&source, "c", 0..50);
    (1..3).for_each(|p| {
        assert!(command(&source.servers(), &format!("produce c -p {p} -K :"), "k:v\n").ok);
    });
    source.node(1).stop();

    let mut cluster = Cluster::start(3, &tiered(bucket.path()));
    let restore = "cluster restore --replication-factor 3 --execute";
    let planned = plan(&cluster, "cluster restore");
    let (from, archive) = (&planned["cluster"], &planned["topics"][1]["archive"]);
    let archive = bucket.path().join(from.as_str().unwrap()).join(archive.as_str().unwrap());
    let own = bucket.path().join(cluster.status()["cluster"].as_str().unwrap());
    // The copy waits for ever at a pipe.
    let chunk = files(&archive.join("0/data")).pop().unwrap();
    let content = fs::read(&chunk).unwrap();
    fs::remove_file(&chunk).unwrap();
    assert!(Command::new("mkfifo").arg(&chunk).status().unwrap().success());
    let servers = cluster.servers();
    let running =
        std::thread::spawn(move || command(&servers, &format!("{restore} --timeout 60"), ""));
    let copies = || {
        let all = files(&own).into_iter();
        all.filter(|file| file.parent().unwrap().ends_with("data")).collect::<Vec<_>>()
    };
    wait_for("the copy has begun", || !copies().is_empty());
    // A kill during a write leaves such a file.
    fs::write(copies()[0].with_file_name("chunk#1"), "").unwrap();
    let controller = cluster.status()["controller"].as_i64().unwrap() as i32;
    cluster.node(controller).kill();
    let (done, partial) = (running.join().unwrap(), copies());
    assert!(!done.ok && done.stderr.contains("was interrupted"), "{done:?}");
    assert_eq!(cluster.run("topic list"), "");
    fs::remove_file(&chunk).unwrap();
    fs::write(&chunk, content).unwrap();

    // That node returns with the wrong folder, so its download makes no progress.
    let node = cluster.node(controller);
    node.args.extend([
        "-c".into(),
        format!("wellhead.connection.b.url=file://{}", wrong.path().display()),
    ]);
    node.start();
    node.wait_ready();
    let servers = cluster.servers();
    let running = std::thread::spawn(move || command(&servers, restore, ""));
    wait_for("the download fails", || cluster.node(controller).log().contains("are downloaded"));
    assert!(cluster.partitions("c").iter().all(|p| p.replicas.len() == 3));
    cluster.node(controller).kill();
    let done = running.join().unwrap();
    assert!(done.ok, "{done:?}");
    cluster.write("t", 50..60);
    write_keyed(&cluster, "c", 50..60);
    let node = cluster.node(controller);
    node.args.truncate(node.args.len() - 2);
    node.start();
    for topic in ["t", "c"] {
        cluster.wait_in_sync(topic, 3);
    }

    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes.iter_mut().for_each(Node::start);
    for topic in ["t", "c"] {
        cluster.wait_in_sync(topic, 3);
        assert_records(&cluster, topic, 60);
    }
    for node in &cluster.nodes {
        assert!(!node.log().contains("are missing"));
    }
    wait_for("the partial copy is removed", || partial.iter().all(|file| !file.exists()));
}

#[test]
fn archives_keep_their_folder_when_a_node_becomes_a_cluster_and_after_a_recovery() {
    let bucket = tempfile::tempdir().unwrap();
    let args = tiered(bucket.path());
    let uploaded = |cluster: &Cluster, end: u32| {
        let partition = |plan: Value| plan["topics"][0]["partitions"][0].clone();
        wait_for("the upload", || {
            partition(plan(cluster, "topic restore t --as u"))["end_offset"] == end
        });
    };
    let mut cluster = Cluster::start(1, &args);
    cluster.run(&format!("topic create t {TIERED}"));
    cluster.write("t", 0..10);
    uploaded(&cluster, 10);
    cluster.join(&args);
    cluster.run("topic alter t --replicas 2");
    cluster.wait_in_sync("t", 2);
    cluster.write("t", 10..20);
    uploaded(&cluster, 20);
    cluster.nodes.iter_mut().for_each(Node::kill);

    let node = cluster.node(2);
    let line = format!("cluster recover --new-cluster --execute --data {}", node.data.display());
    assert!(command(&node.address, &line, "").stdout.contains("wellhead cluster claim"));
    let before = files(bucket.path());
    node.args.truncate(node.args.len() - 2);
    node.env.clear();
    node.start();
    node.wait_ready();
    cluster.write("t", 20..30);
    assert!(cluster.try_run("topic restore t --as u").stderr.contains("wellhead cluster claim"));
    assert_eq!(files(bucket.path()), before);
    assert!(cluster.run("cluster claim --execute").contains("Claimed"));
    uploaded(&cluster, 30);
    assert_eq!(fs::read_dir(bucket.path()).unwrap().count(), 1);

    // A smaller cluster gets fewer replicas.
    cluster.join(&args);
    cluster.wait_in_sync("t", 2);
    cluster.run("topic alter t -c retention.ms=-1");
    let single = Cluster::start(1, &args);
    wait_for("the snapshot", || {
        single.run("cluster restore").contains("fewer replicas than they had: t.")
    });
    single.run("cluster restore --execute");
    assert_records(&single, "t", 30);
}

#[test]
fn nodes_that_stop_together_upload_everything() {
    let bucket = tempfile::tempdir().unwrap();
    let args = tiered(bucket.path()).replace("chunk.bytes=300", "chunk.bytes=1000000");
    let mut source = Cluster::start(3, &args);
    source.run(&format!(
        "topic create t -p 3 --replication-factor 3 {TIERED} -c wellhead.tier.interval.ms=3600000"
    ));
    wait_for("the archive", || plan(&source, "topic restore t --as u")["topics"].is_array());
    source.write("t", 0..300);
    source.nodes.iter().for_each(|node| node.signal("TERM"));
    wait_for("all stop", || source.nodes.iter_mut().all(|node| !node.runs()));

    let target = Cluster::start(1, &args);
    target.run("topic restore t --execute");
    assert_eq!(target.read("t").len(), 300);
}
