//! AlterReplicaLogDirs, while clients produce, consume and commit.

use crate::harness::{Cluster, Node, wait_for};
use std::path::{Path, PathBuf};
use wellhead_cluster_tests::workload::{self, Group, PARTITIONS, Writer, ask};
use wellhead_wire::messages::AlterReplicaLogDirsRequest;
use wellhead_wire::messages::alter_replica_log_dirs_request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};

const TOPICS: [(&str, i32); 2] = [("t", PARTITIONS), ("__consumer_offsets", 2)];

fn disks(data: &Path) -> [PathBuf; 2] {
    [data.to_owned(), data.with_extension("second")]
}

fn request_moves(node: &Node, disk: usize) {
    let topics = TOPICS.map(|(name, count)| AlterReplicaLogDirTopic {
        name: name.into(),
        partitions: (0..count).collect(),
    });
    let dir = AlterReplicaLogDir {
        path: disks(&node.data)[disk].display().to_string(),
        topics: topics.into(),
    };
    let request = AlterReplicaLogDirsRequest { dirs: vec![dir] };
    wait_for("the node has all replicas", || {
        let results = ask(&node.address, &request, 2).unwrap().results;
        results.iter().flat_map(|topic| &topic.partitions).all(|p| p.error_code == 0)
    });
}

fn has_replicas(node: &Node, disk: usize) -> bool {
    let mut folders = std::fs::read_dir(&disks(&node.data)[disk]).unwrap().flatten();
    folders.any(|f| {
        TOPICS.iter().any(|t| f.file_name().to_string_lossy().starts_with(&format!("{}-", t.0)))
    })
}

fn move_under_load(size: usize) {
    let mut cluster = Cluster::empty();
    for id in 1..=size {
        let dirs =
            disks(&cluster.dir.path().join(format!("d{id}"))).map(|d| d.display().to_string());
        cluster.join(&format!("-c log.dirs={} -c offsets.topic.num.partitions=2", dirs.join(",")));
    }
    let (servers, admin) = (cluster.servers(), workload::admin(&cluster.servers()));
    workload::voters(&cluster.nodes[0].address, size);
    workload::create_on(&admin, "t", size as i32);
    let (writer, group) = (Writer::start(&servers, "t"), Group::start(&servers, "t", "g", 2));
    for (disk, is_interrupted) in [(1, false), (0, true), (1, false)] {
        writer.goes_on(500);
        cluster.nodes.iter().for_each(|node| request_moves(node, disk));
        if is_interrupted {
            let node = cluster.node(1);
            wait_for("a move has begun", || has_replicas(node, disk));
            node.kill();
            node.start();
            node.wait_ready();
            request_moves(node, disk);
        }
        wait_for("the other disks are empty", || {
            !cluster.nodes.iter().any(|n| has_replicas(n, 1 - disk))
        });
    }
    writer.goes_on(500);
    workload::in_sync(&admin, "t", size);
    let acknowledged = writer.finish();
    workload::check(&servers, "t", &acknowledged);
    group.reads(&acknowledged);
    group.finish();
    assert_eq!(workload::committed(&servers, "t", "g"), acknowledged.len() as i64);
    // Replica repair must not have concealed a bad copy.
    for log in cluster.nodes.iter().map(Node::log) {
        assert!(!["ERROR", "panicked", "fetched again"].iter().any(|sign| log.contains(sign)));
    }
}

#[test]
fn a_standalone_node_moves_its_replicas_between_disks_and_loses_nothing() {
    move_under_load(1);
}

#[test]
fn leaders_and_followers_move_between_disks_and_lose_nothing() {
    move_under_load(3);
}
