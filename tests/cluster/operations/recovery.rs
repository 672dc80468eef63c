//! Damaged metadata and disaster recovery.

use crate::harness::{Cluster, Node, Output, command, copy_dir, free_address, wait_for};
use serde_json::{Value, json};
use std::fs;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use wellhead_cluster_tests::nodes::{program, secret_of};

const CREATE: &str =
    "topic create t --partitions 1 --replication-factor 3 -c min.insync.replicas=2";

fn three_nodes() -> Cluster {
    let cluster = Cluster::start(3, "");
    cluster.run(CREATE);
    cluster.write("t", 0..50);
    cluster.wait_in_sync("t", 3);
    cluster
}

fn offline(node: &Node, line: &str) -> Output {
    command(&node.address, &format!("{line} --data {}", node.data.display()), "")
}

fn files(folder: &Path, suffix: &str) -> Vec<PathBuf> {
    let all = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    all.filter(|path| path.to_str().unwrap().ends_with(suffix)).collect()
}

fn flip_last_byte(path: &Path) {
    // In place, since a running node may append to the file.
    let bytes = fs::read(path).unwrap();
    let (file, last) = (fs::File::options().write(true).open(path).unwrap(), bytes.len() - 1);
    file.write_all_at(&[bytes[last] ^ 1], last as u64).unwrap();
}

fn rejoin(node: &Node, token: &str) {
    let mut rejoin = Command::new(program());
    rejoin.args(["cluster", "recover", "--rejoin", "--execute", "--data"]).arg(&node.data);
    assert!(rejoin.env("WELLHEAD_TOKEN", token).output().unwrap().status.success());
}

fn assert_start_fails(node: &mut Node, advice: &str) {
    let logged = node.log().len();
    node.start();
    wait_for("the node exits", || !node.runs());
    assert!(node.log()[logged..].contains(advice), "{advice}");
}

fn assert_records(cluster: &Cluster, topic: &str, count: u32) {
    wait_for("all records are read", || cluster.read(topic).into_iter().eq(0..count));
}

#[test]
fn damaged_metadata_is_fetched_again_and_partitions_stay() {
    let mut cluster = Cluster::start(3, "");
    // The replay meets the deletion of an earlier topic with the same name.
    for line in [CREATE, "topic delete t", CREATE] {
        cluster.run(line);
    }
    cluster.write("t", 0..50);

    for (id, folder, suffix) in [
        (1, "__cluster_quorum-0", ".log"),
        (2, "", "quorum.state"),
        (3, "__cluster_metadata-0", ".checkpoint"),
        (1, "__cluster_metadata-0", ".log"),
    ] {
        let node = cluster.node(id);
        node.stop();
        flip_last_byte(files(&node.data.join(folder), suffix).iter().max().unwrap());
        let canary = node.data.join("t-0/canary");
        fs::write(&canary, "").unwrap();

        let refused = offline(node, "doctor --skip-corrupt __cluster_quorum-0 --execute");
        assert!(!refused.ok && refused.stderr.contains("cluster recover"), "{refused:?}");
        let line = format!("doctor --data {}", node.data.display());
        let advice = cluster.try_run(&line).stdout;
        assert!(advice.contains("is damaged") && !advice.contains("--skip-corrupt"), "{advice}");

        let node = cluster.node(id);
        let logged = node.log().len();
        node.start();
        node.wait_ready();
        assert!(node.log()[logged..].contains("is damaged"));
        assert!(canary.exists() && !files(&node.data, "-stray").is_empty());
        cluster.wait_in_sync("t", 3);
    }

    // Without its topic id, the folder may belong to either topic.
    let node = cluster.node(2);
    node.stop();
    flip_last_byte(&node.data.join("cluster-quorum.state"));
    fs::remove_file(node.data.join("t-0/partition.metadata")).unwrap();
    node.start();
    node.wait_ready();
    cluster.wait_in_sync("t", 3);

    let data = &cluster.node(2).data;
    let mut kept = [files(data, "t-0"), files(data, "-stray")].concat();
    kept.retain(|folder| folder.join("canary").exists());
    assert_eq!(kept.len(), 1);
    assert_records(&cluster, "t", 50);
}

#[test]
fn a_corrupt_topic_id_of_the_metadata_log_is_repaired() {
    let mut cluster = three_nodes();
    let node = cluster.node(2);
    node.stop();
    let path = node.data.join("__cluster_metadata-0/partition.metadata");
    fs::write(&path, fs::read_to_string(&path).unwrap().replacen("AAA", "ACA", 1)).unwrap();
    node.start();
    node.wait_ready();
    assert!(node.log().contains("is damaged"));
    cluster.wait_in_sync("t", 3);
    assert_records(&cluster, "t", 50);
}

#[test]
fn a_restored_node_catches_up_under_the_same_controller() {
    let mut cluster = three_nodes();
    let id = cluster.status()["controller"].as_i64().unwrap() as i32 % 3 + 1;
    let backup = cluster.dir.path().join("backup");
    let node = cluster.node(id);
    node.stop();
    copy_dir(&node.data, &backup);
    node.start();
    node.wait_ready();
    cluster.run("topic create later --replication-factor 3");
    let node = cluster.node(id);
    node.stop();
    copy_dir(&backup, &node.data);
    node.start();
    node.wait_ready();
    cluster.wait_in_sync("later", 3);
}

#[test]
fn a_failed_write_in_the_first_join_loses_nothing() {
    // An obstacle fails one step before the quorum's commit point, and one after it.
    for obstacle in ["cluster-quorum.state.part", "old.checkpoint"] {
        let mut cluster = Cluster::start(1, "");
        cluster.run("topic create t");
        cluster.write("t", 0..50);
        let obstacle = cluster.node(1).data.join(obstacle);
        fs::create_dir(&obstacle).unwrap();
        let token = secret_of(&cluster.node(1).data);
        let second = cluster.define(&format!("--join {}", cluster.servers()));
        second.env.push(("WELLHEAD_TOKEN".to_owned(), token));
        second.start();
        wait_for("the join fails", || {
            cluster.nodes.iter().any(|n| n.log().contains("cannot be opened"))
        });
        cluster.node(2).kill();
        let acknowledged = cluster.try_run("--timeout 1 topic create after").ok;
        cluster.node(1).kill();
        fs::remove_dir(&obstacle).unwrap();
        cluster.node(1).start();
        cluster.node(1).wait_ready();
        cluster.join("");
        assert_records(&cluster, "t", 50);
        assert!(!acknowledged || cluster.run("topic list").contains("after"));
    }
}

#[test]
fn a_member_takes_snapshots_by_size() {
    let mut cluster = Cluster::start(2, "-c metadata.log.max.record.bytes.between.snapshots=5000");
    let folder = cluster.node(2).data.join("__cluster_metadata-0");
    let before = files(&folder, ".checkpoint");
    cluster.run("topic create t --partitions 150");
    wait_for("there is a new snapshot", || files(&folder, ".checkpoint") != before);
}

/// A proxy in front of `target`, and a switch that makes it drop everything.
fn firewall(target: String) -> (String, Arc<AtomicBool>) {
    let (address, switch) = (free_address(), Arc::new(AtomicBool::new(false)));
    let (listener, dropping) = (TcpListener::bind(&address).unwrap(), switch.clone());
    std::thread::spawn(move || {
        for outer in listener.incoming().flatten() {
            let Ok(inner) = TcpStream::connect(&target) else { continue };
            let back = (inner.try_clone().unwrap(), outer.try_clone().unwrap());
            for (mut from, mut to) in [(outer, inner), back] {
                let dropping = dropping.clone();
                std::thread::spawn(move || {
                    let (mut buffer, _) = ([0; 8192], to.set_nodelay(true));
                    while let Ok(n @ 1..) = from.read(&mut buffer) {
                        if !dropping.load(Ordering::Relaxed) && to.write_all(&buffer[..n]).is_err()
                        {
                            break;
                        }
                    }
                    let _ = to.shutdown(Shutdown::Both);
                });
            }
        }
    });
    (address, switch)
}

#[test]
fn nodes_that_accept_no_connections_give_up_their_roles() {
    let (mut cluster, mut firewalls) = (Cluster::empty(), Vec::new());
    for _ in 0..3 {
        let first = cluster.nodes.first().map(|n| (n.address.clone(), secret_of(&n.data)));
        let node = cluster.define("");
        let (address, switch) = firewall(node.address.clone());
        node.args.extend(["-c".into(), format!("advertised.listeners=PLAINTEXT://{address}")]);
        if let Some((address, token)) = first {
            node.args.extend(["--join".into(), address]);
            node.env.push(("WELLHEAD_TOKEN".into(), token));
        }
        node.start();
        node.wait_ready();
        firewalls.push(switch);
    }
    wait_for("three nodes vote", || !cluster.status()["voters"][2].is_null());
    cluster.run(CREATE);
    for (step, warning) in [(1, "receives no metadata"), (0, "resigns as the controller")] {
        cluster.wait_in_sync("t", 3);
        let at = (cluster.status()["controller"].as_u64().unwrap() as usize - 1 + step) % 3;
        firewalls[at].store(true, Ordering::Relaxed);
        wait_for("the node says why", || cluster.nodes[at].log().contains(warning));
        wait_for("the other two take over", || {
            let led = |isr: &[i32]| isr.len() == 2 && !isr.contains(&(at as i32 + 1));
            cluster.partitions("t").first().is_some_and(|p| led(&p.isr))
        });
        wait_for("it knows that it is fenced", || cluster.nodes[at].log().contains("stays fenced"));
        firewalls[at].store(false, Ordering::Relaxed);
    }
    cluster.wait_in_sync("t", 3);
}

#[test]
fn the_last_node_recovers_the_cluster() {
    let mut cluster = three_nodes();
    cluster.run("topic create single --partitions 3 --replication-factor 1");
    let node = cluster.node(3);
    wait_for("the survivor knows the topic", || {
        let log = &files(&node.data.join("__cluster_metadata-0"), ".log")[0];
        String::from_utf8_lossy(&fs::read(log).unwrap()).contains("single")
    });
    assert!(offline(node, "cluster recover").stderr.contains("in use"));
    cluster.nodes.iter().for_each(|node| node.signal("STOP"));
    cluster.nodes.iter_mut().for_each(Node::kill);
    let before = cluster.dir.path().join("before");
    let node = cluster.node(3);
    copy_dir(&node.data, &before);
    let plan: Value =
        serde_json::from_str(&offline(node, "--json cluster recover").stdout).unwrap();
    assert_eq!(plan["removed_nodes"], json!([1, 2]));
    assert_eq!(plan["lost"].as_array().unwrap().len(), 2, "{plan}");
    assert!(!offline(node, "cluster recover --keep 9 --execute").ok);
    assert!(Command::new("diff").arg("-r").args([&before, &node.data]).status().unwrap().success());

    // The first attempt fails after it has set the metadata aside.
    let obstacle = node.data.join("cluster-quorum.state.part");
    fs::create_dir(&obstacle).unwrap();
    assert!(!offline(node, "cluster recover --execute").ok);
    fs::remove_dir(&obstacle).unwrap();
    (node.args, node.env) = Default::default();
    node.start();
    wait_for("the node refuses to start", || !node.runs());
    assert!(node.log().contains("was interrupted"));

    assert!(offline(node, "cluster recover --execute").ok);
    assert_ne!(secret_of(&node.data), secret_of(&before));
    node.start();
    node.wait_ready();
    cluster.write("t", 50..60);
    cluster.wait_in_sync("single", 1);
    (0..2).for_each(|_| cluster.join(""));
    cluster.wait_in_sync("t", 3);
    assert_records(&cluster, "t", 60);
}

#[test]
fn copies_of_all_directories_become_a_separate_cluster() {
    let (mut original, mut copy) = (three_nodes(), Cluster::empty());
    original.run("topic create single --partitions 3 --replication-factor 1");
    original.write("single", 0..20);
    original.nodes.iter_mut().rev().for_each(Node::stop);
    original.nodes.iter().for_each(|node| copy_dir(&node.data, &copy.define("").data));
    original.nodes.iter_mut().for_each(Node::start);

    assert!(offline(copy.node(1), "cluster recover --new-cluster --keep 2,3 --execute").ok);
    let (token, first) = (secret_of(&copy.node(1).data), copy.node(1).address.clone());
    for node in &mut copy.nodes[1..] {
        rejoin(node, &token);
        node.args = vec!["--join".into(), first.clone()];
    }
    copy.nodes.iter_mut().for_each(Node::start);
    copy.wait_in_sync("t", 3);
    assert_records(&copy, "t", 50);
    assert_records(&copy, "single", 20);
    copy.run("topic delete t");
    assert_records(&original, "t", 50);
    assert_ne!(copy.status()["cluster"], original.status()["cluster"]);
}

fn two_nodes(args: &str) -> Cluster {
    let cluster = Cluster::start(2, args);
    cluster.run("topic create t -p 1 --replication-factor 2");
    cluster.write("t", 0..50);
    cluster.wait_in_sync("t", 2);
    cluster
}

#[test]
fn a_lost_identity_and_secret_are_restored() {
    let mut cluster = two_nodes("");
    let faults: [fn(&Path); 3] = [
        |path| fs::remove_file(path).unwrap(),
        |path| fs::write(path, &fs::read(path).unwrap()[..20]).unwrap(),
        |path| fs::write(path, [0xff; 50]).unwrap(),
    ];
    let node = cluster.node(2);
    let paths = ["meta.properties", "cluster.secret"].map(|name| node.data.join(name));
    let contents = || paths.each_ref().map(|path| fs::read(path).unwrap());
    let intact = contents();
    for fault in faults {
        node.kill();
        paths.iter().for_each(|path| fault(path));
        node.start();
        node.wait_ready();
        assert_eq!(contents(), intact);
    }

    // The first node has no token in its configuration.
    let node = cluster.node(1);
    node.kill();
    fs::remove_file(node.data.join("meta.properties")).unwrap();
    fs::remove_file(node.data.join("cluster.secret")).unwrap();
    assert!(offline(node, "cluster token").stderr.contains("copy it from another node"));
    assert_start_fails(node, "copy it from another node");
    fs::copy(&paths[1], node.data.join("cluster.secret")).unwrap();
    node.start();
    node.wait_ready();
    assert_records(&cluster, "t", 50);

    let node = cluster.node(2);
    node.kill();
    fs::remove_file(&paths[0]).unwrap();
    fs::remove_file(node.data.join("node.identity")).unwrap();
    assert_start_fails(node, "Restore that file");
}

#[test]
fn the_scrub_repairs_the_metadata_of_the_only_voter() {
    let mut cluster = two_nodes("-c wellhead.scrub.interval.ms=100");
    let snapshot = ("__cluster_metadata-0", ".checkpoint");
    // The second fault finds no new entry to take a snapshot of.
    for faults in [
        [("__cluster_quorum-0", ".log"), snapshot],
        [("__cluster_metadata-0", ".log"), ("", "quorum.state")],
    ] {
        let node = cluster.node(1);
        for (folder, suffix) in faults {
            let logged = node.log().len();
            flip_last_byte(files(&node.data.join(folder), suffix).iter().max().unwrap());
            wait_for(suffix, || node.log()[logged..].contains("replaced by a new snapshot"));
        }
        node.kill();
        node.start();
        node.wait_ready();
        assert!(files(&node.data, "-stray").is_empty());
    }
    cluster.wait_in_sync("t", 2);
    assert_records(&cluster, "t", 50);
}

#[test]
fn the_only_voter_that_starts_damaged_says_how_to_recover() {
    let mut cluster = two_nodes("");
    let node = cluster.node(1);
    node.stop();
    flip_last_byte(&node.data.join("cluster-quorum.state"));
    node.start();
    wait_for("the advice", || node.log().contains("`wellhead cluster recover --keep`"));
    cluster.nodes.iter_mut().for_each(Node::kill);
    let [damaged, intact] = &mut cluster.nodes[..] else { unreachable!() };
    assert!(offline(intact, "cluster recover --keep 1 --execute").ok);
    rejoin(damaged, &secret_of(&intact.data));

    // The retired token must not replace a lost secret.
    fs::remove_file(intact.data.join("cluster.secret")).unwrap();
    assert_start_fails(intact, "has retired this token");
    intact.env = vec![("WELLHEAD_TOKEN".into(), secret_of(&damaged.data))];
    damaged.args = vec!["--join".into(), intact.address.clone()];
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.wait_in_sync("t", 2);
    assert_records(&cluster, "t", 50);
}

#[test]
fn a_node_with_several_directories_recovers_the_cluster() {
    let mut cluster = Cluster::start(1, "");
    let [first, second, config] = ["d2", "more", "config"].map(|n| cluster.dir.path().join(n));
    fs::write(&config, format!("log.dirs={},{}", first.display(), second.display())).unwrap();
    let config = format!("--config {}", config.display());
    cluster.join(&config);
    cluster.run("topic create t -p 2 --replication-factor 2");
    cluster.write("t", 0..50);
    assert!(command(&cluster.servers(), "produce t -p 1", "record-00050\n").ok);
    assert_ne!(second.join("t-0").exists(), second.join("t-1").exists());
    cluster.nodes.iter_mut().for_each(Node::kill);
    let node = cluster.node(2);
    let recovered = offline(node, &format!("cluster recover --new-cluster --execute {config}"));
    assert!(recovered.ok, "{recovered:?}");
    node.args.truncate(2);
    node.env.clear();
    node.start();
    node.wait_ready();
    cluster.join("");
    cluster.wait_in_sync("t", 2);
    let mut records = cluster.read("t");
    records.sort_unstable();
    assert!(records.into_iter().eq(0..51));
}
