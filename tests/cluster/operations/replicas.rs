//! Damaged and restored replicas, deletions on every replica, and the sources of topic settings.

use crate::harness::{Cluster, command, copy_dir, wait_for};
use std::fs;
use std::path::{Path, PathBuf};

/// Three nodes and the topic `t` with 300 records; returns its preferred leader too.
fn filled(node_args: &str) -> (Cluster, i32) {
    let c = Cluster::start(3, node_args);
    c.run("topic create t -p 1 --replication-factor 3 -c segment.bytes=2000");
    c.wait_in_sync("t", 3);
    c.write("t", 0..300);
    let first = c.partitions("t")[0].replicas[0];
    (c, first)
}

fn segments(folder: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(folder).into_iter().flatten().flatten().map(|e| e.path());
    let mut all: Vec<_> = files.filter(|p| p.extension().is_some_and(|e| e == "log")).collect();
    all.sort();
    all
}

fn content(folder: &Path) -> Vec<u8> {
    segments(folder).iter().flat_map(|p| fs::read(p).unwrap_or_default()).collect()
}

fn edit(folder: &Path, segment: usize, change: impl FnOnce(&mut Vec<u8>)) {
    let all = segments(folder);
    let path = &all[segment.min(all.len() - 1)];
    let mut bytes = fs::read(path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
}

fn wait_leads(c: &Cluster, id: i32) {
    wait_for("the node leads", || c.partitions("t").first().is_some_and(|p| p.leader == id));
}

#[test]
fn a_damaged_replica_is_fetched_again_without_a_reader() {
    let (mut c, id) = filled("-c wellhead.scrub.interval.ms=100");
    let (data, backup) = (c.node(id).data.clone(), c.dir.path().join("backup"));
    let (folder, servers) = (data.join("t-0"), c.servers());
    copy_dir(&folder, &backup);
    c.write("t", 300..400);
    let intact = content(&folder);
    let give_up = format!("doctor --data {} --skip-corrupt t-0 --execute", data.display());
    let faults: [(&str, &dyn Fn()); 8] = [
        ("a short log", &|| edit(&folder, usize::MAX, |b| b.truncate(b.len() / 2))),
        ("a flipped record", &|| edit(&folder, 1, |b| b[70] ^= 1)),
        ("a flipped base offset", &|| edit(&folder, 1, |b| b[5] ^= 1)),
        ("a lost middle segment", &|| fs::remove_file(&segments(&folder)[1]).unwrap()),
        ("a lost first segment", &|| fs::remove_file(&segments(&folder)[0]).unwrap()),
        ("a lost folder", &|| fs::remove_dir_all(&folder).unwrap()),
        ("a restored folder", &|| copy_dir(&backup, &folder)),
        ("--skip-corrupt", &|| {
            edit(&folder, 1, |b| b[70] ^= 1);
            assert!(command(&servers, &give_up, "").ok);
        }),
    ];
    for (what, fault) in faults {
        c.node(id).stop();
        fault();
        assert_ne!(content(&folder), intact);
        c.node(id).start();
        wait_for(what, || content(&folder) == intact);
        c.wait_in_sync("t", 3);
    }
    wait_leads(&c, id);
    edit(&folder, 0, |b| b[70] ^= 1);
    wait_for("bit rot on the running leader", || content(&folder) == intact);
    assert!(c.node(id).log().contains("t-0 is fetched again from offset"));
    assert_eq!(c.read("t"), (0..400).collect::<Vec<_>>());
}

#[test]
fn a_reader_gets_past_a_damaged_leader_whose_bytes_are_kept() {
    let (mut c, id) = filled("-c wellhead.scrub.bytes.per.second=0");
    let folder = c.node(id).data.join("t-0");
    c.node(id).stop();
    edit(&folder, 1, |b| b[70] ^= 1);
    let segment = segments(&folder).remove(1);
    let damaged = fs::read(&segment).unwrap();
    c.node(id).start();
    wait_leads(&c, id);
    assert_eq!(c.read("t"), (0..300).collect::<Vec<_>>());
    let kept = segment.with_extension("log.damaged-0");
    wait_for("the segment is set aside", || fs::read(&kept).is_ok_and(|b| b == damaged));
    c.wait_in_sync("t", 3);
}

#[test]
fn the_last_leader_comes_back_from_a_backup_and_loses_the_election() {
    let (mut c, _) = filled("");
    let (data, backup) = (c.node(3).data.clone(), c.dir.path().join("backup"));
    for (from, clean) in [(300, true), (400, false)] {
        if clean {
            c.node(3).stop();
        } else {
            c.node(3).kill();
        }
        copy_dir(&data, &backup);
        c.node(3).start();
        c.node(3).wait_ready();
        c.wait_in_sync("t", 3);
        c.write("t", from..from + 100);
        (1..=3).for_each(|id| c.node(id).stop());
        copy_dir(&backup, &data);
        (1..=3).rev().for_each(|id| c.node(id).start());
        (1..=3).for_each(|id| c.node(id).wait_ready());
        c.wait_in_sync("t", 3);
        assert_eq!(c.read("t"), (0..from + 100).collect::<Vec<_>>());
    }
}

#[test]
fn replication_follows_the_nodes_properties() {
    let mut c = Cluster::start(3, "-c min.insync.replicas=2 -c wellhead.durability=page-cache");
    c.run("topic create t -p 1 --replication-factor 2");
    c.wait_in_sync("t", 2);
    c.write("t", 0..10);
    assert!(c.run("topic describe t").contains("durability page-cache"));
    c.run("topic alter t -c wellhead.durability=fsync");
    c.write("t", 10..20);
    let follower = c.partitions("t")[0].replicas[1];
    c.node(follower).stop();
    let produce = "produce t -X acks=all -X enable.idempotence=false -X retries=0";
    let refused = command(&c.servers(), produce, "x\n");
    assert!(!refused.ok && refused.stderr.contains("sync"), "{refused:?}");
    c.run("topic alter t -c min.insync.replicas=1");
    c.write("t", 20..30);
    assert_eq!(c.read("t"), (0..30).collect::<Vec<_>>());
}

#[test]
fn an_unclean_election_is_logged_with_the_number_of_lost_records() {
    let mut c = Cluster::start(3, "-c unclean.leader.election.enable=true");
    c.run("topic create t -p 1 --replication-factor 2");
    c.wait_in_sync("t", 2);
    c.write("t", 0..10);
    let replicas = c.partitions("t").remove(0).replicas;
    c.node(replicas[1]).stop();
    c.write("t", 10..30);
    c.node(replicas[0]).stop();
    c.node(replicas[1]).start();
    c.node(replicas[1]).wait_ready();
    wait_leads(&c, replicas[1]);
    c.node(replicas[0]).start();
    let line = "20 committed record(s) from offset 10 on are truncated";
    wait_for(line, || c.node(replicas[0]).log().contains(line));
    assert_eq!(c.read("t"), (0..10).collect::<Vec<_>>());
}

#[test]
fn a_deleted_key_stays_deleted_on_an_absent_and_on_a_restored_replica() {
    let mut c = Cluster::start(3, "-c log.cleaner.backoff.ms=50");
    c.run(
        "topic create t -p 1 --replication-factor 3 -c cleanup.policy=compact \
         -c delete.retention.ms=0 -c segment.bytes=200 -c min.cleanable.dirty.ratio=0.01",
    );
    c.wait_in_sync("t", 3);
    let put =
        |c: &Cluster, line: &str| assert!(command(&c.servers(), "produce t -K : -Z", line).ok);
    let pad = format!("pad:{}\n", "x".repeat(100));
    let rows = |c: &Cluster| {
        put(c, &pad);
        c.run("consume t -o beginning -e -K : -Z")
    };
    put(&c, "gone:old\nstays:kept\n");
    let id = c.partitions("t")[0].replicas[0];
    let (folder, backup) = (c.node(id).data.join("t-0"), c.dir.path().join("backup"));
    c.node(id).stop();
    copy_dir(&folder, &backup);
    put(&c, "gone:\n");
    // Each of these keys shows one more run of the cleaner.
    for key in ["a", "b", "c"] {
        put(&c, &format!("{key}:old\n{key}:new\n"));
        wait_for("a compaction", || !rows(&c).contains(":old"));
    }
    assert!(rows(&c).contains("gone:NULL"));
    c.node(id).start();
    let folders: Vec<_> = c.nodes.iter().map(|n| n.data.join("t-0")).collect();
    wait_for("the tombstone expires everywhere", || {
        put(&c, &pad);
        folders.iter().all(|f| !content(f).windows(4).any(|w| w == b"gone"))
    });
    c.node(id).stop();
    copy_dir(&backup, &folder);
    c.node(id).start();
    c.node(id).wait_ready();
    wait_leads(&c, id);
    let rows = rows(&c);
    assert!(rows.contains("stays:kept") && !rows.contains("gone"), "{rows}");
}

#[test]
fn a_wrong_epoch_in_the_last_batch_is_repaired_after_a_crash() {
    let (mut c, id) = filled("-c wellhead.scrub.bytes.per.second=0");
    let data = c.node(id).data.clone();
    let folder = data.join("t-0");
    // An epoch from the future, and then that of the batch before.
    for (record, epoch) in [(300, 1 << 20), (301, 0i32)] {
        wait_leads(&c, id);
        let before = content(&folder).len();
        c.write("t", record..record + 1);
        let intact = content(&folder);
        c.node(id).stop();
        fs::remove_file(data.join(".kafka_cleanshutdown")).unwrap();
        edit(&folder, usize::MAX, |bytes| {
            let batch = bytes.len() - (intact.len() - before);
            bytes[batch + 12..batch + 16].copy_from_slice(&epoch.to_be_bytes());
        });
        assert_ne!(content(&folder), intact);
        c.node(id).start();
        wait_for("the batch is fetched again", || content(&folder) == intact);
        c.wait_in_sync("t", 3);
    }
}
