//! Settings, shutdown, copies of a node, and deleted topics.

use super::fixture::*;
use crate::embedded::WAIT;
use std::path::Path;
use wellhead::admin::OffsetSpec::{Earliest, EarliestLocal, LatestTiered};
use wellhead::admin::{ConfigResource, NewTopic, ResourceType};
use wellhead::{Broker, Code};

const FAILING: &str = "wellhead_tier_partitions_failing";

fn cluster() -> ConfigResource {
    ConfigResource { kind: ResourceType::Broker, name: String::new() }
}

fn copy(from: &Path, to: &Path) {
    for file in files(from).into_iter().filter(|file| file.is_file()) {
        let target = to.join(file.strip_prefix(from).unwrap());
        std::fs::create_dir_all(target.parent().unwrap()).unwrap();
        std::fs::copy(file, target).unwrap();
    }
}

#[test]
fn a_shutdown_uploads_what_remains() {
    let node = Node::start(&[
        ("wellhead.tier.interval.ms", "3600000"),
        ("log.remote.storage.enable", "true"),
        // The records are of 1970, and would expire before their upload.
        ("log.retention.ms", "-1"),
    ]);
    let topic = NewTopic { name: "t".into(), partitions: 1, replication: 1, ..Default::default() };
    node.admin.create_topics(&[topic], WAIT, false).unwrap();
    node.produce("t", 0..30);
    let node = Node::open(node.stop(), &[("wellhead.tier.read.only", "true")]);
    // The lookup fails until the manifest is loaded.
    wait_until("the manifest", || {
        let latest = [(tp("t"), LatestTiered)];
        let listed = node.admin.list_offsets(&latest, false, WAIT).unwrap().remove(0).1;
        listed.is_ok_and(|listed| listed.offset == 29)
    });
}

#[test]
fn a_topic_stops_being_tiered_only_if_its_records_may_be_deleted() {
    let node = Node::start(&[]);
    node.create("t", COLD);
    node.produce("t", 0..20);
    node.wait_until_cold("t");
    for (config, advice) in [
        (("remote.storage.enable", "false"), "remote.log.delete.on.disable=true"),
        (("cleanup.policy", "compact"), "cannot become compacted"),
    ] {
        let error = node.alter("t", &[config]).unwrap_err();
        assert!(error.code == Code::INVALID_CONFIG && error.message().contains(advice), "{error}");
    }

    node.alter("t", &[("remote.log.copy.disable", "true")]).unwrap();
    node.produce("t", 20..40);
    let node = Node::open(node.stop(), &[]);
    assert_eq!(node.read("t", 0), rows(0..40));
    assert_eq!([LatestTiered, EarliestLocal].map(|spec| node.offset("t", spec)), [19, 20]);

    node.alter(
        "t",
        &[("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")],
    )
    .unwrap();
    wait_until("the archive is released", || !node.is_tiered("t"));
    assert_eq!(node.offset("t", Earliest), 20);

    node.alter("t", &[("remote.storage.enable", "true"), ("remote.log.copy.disable", "false")])
        .unwrap();
    node.wait_until_cold("t");
    assert_eq!(node.offset("t", Earliest), 20);
    assert_eq!(node.read("t", 20), rows(20..40));
}

#[test]
fn a_node_without_its_connection_or_with_an_empty_bucket_hides_no_record() {
    let node = Node::start(&[]);
    node.create("t", COLD);
    node.produce("t", 0..20);
    node.wait_until_cold("t");
    let other = tempfile::tempdir().unwrap();
    let other = format!("file://{}", other.path().display());
    let mut dir = node.stop();
    assert!(
        std::fs::read_to_string(dir.path().join("data/meta.properties"))
            .unwrap()
            .contains("wellhead.format=5")
    );
    for wrong in [("wellhead.tier.connection", ""), ("wellhead.connection.bucket.url", &other)] {
        let node = Node::open(dir, &[wrong]);
        wait_until("the failure", || node.metric(FAILING) == 1);
        let listed = node.admin.list_offsets(&[(tp("t"), Earliest)], false, WAIT / 40);
        assert!(listed.is_err() || listed.unwrap()[0].1.is_err());
        dir = node.stop();
    }
    assert_eq!(Node::open(dir, &[]).read("t", 0), rows(0..20));
}

#[test]
fn an_unknown_connection_is_refused_at_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let error = Broker::start(dir.path(), [("wellhead.tier.connection", "lake")]).unwrap_err();
    assert!(
        error.code == Code::INVALID_ARG && error.message().contains("connection.lake.url"),
        "{error}"
    );
}

#[test]
fn a_copy_of_the_data_directory_only_reads_the_bucket() {
    let node = Node::start(&[]);
    node.create("t", COLD);
    node.produce("t", 0..20);
    node.wait_until_cold("t");
    let (bucket, original, staging) = (node.bucket(), node.stop(), tempfile::tempdir().unwrap());
    copy(&original.path().join("data"), &staging.path().join("data"));
    let (url, before) = (format!("file://{}", bucket.display()), files(&bucket));
    let shared = [("wellhead.connection.bucket.url", &*url)];

    let staging = Node::open(staging, &shared);
    staging.produce("t", 20..30);
    assert_eq!(staging.read("t", 0), rows(0..30));
    let deleted = staging.admin.delete_records(&[tp("t").at(10)], WAIT).unwrap().remove(0);
    assert_eq!(deleted.error.unwrap().code, Code::POLICY_VIOLATION);
    let staging = Node::open(staging.stop(), &shared);
    assert_eq!(files(&bucket), before);

    // Once it is claimed, the original notices, and keeps its records.
    let original = Node::open(original, &[]);
    // This returns once the original has claimed the archive.
    assert_eq!(original.admin.delete_records(&[tp("t").at(0)], WAIT).unwrap()[0].error, None);
    staging.alter_resource(cluster(), &[("wellhead.tier.read.only", "false")]).unwrap();
    staging.wait_until_cold("t");
    original.produce("t", 20..25);
    wait_until("the failure", || original.metric(FAILING) == 1);
    assert_eq!(original.offset("t", EarliestLocal), 20);
    assert_eq!(staging.read("t", 0), rows(0..30));
}

#[test]
fn a_disk_from_a_backup_does_not_overwrite_the_archive() {
    let node = Node::start(&[]);
    node.create("t", WARM);
    node.produce("t", 0..20);
    let (dir, backup) = (node.stop(), tempfile::tempdir().unwrap());
    copy(&dir.path().join("data"), backup.path());
    let node = Node::open(dir, &[]);
    node.produce("t", 20..40);
    let dir = node.stop();
    std::fs::remove_dir_all(dir.path().join("data")).unwrap();
    copy(backup.path(), &dir.path().join("data"));

    // The same offsets in the same leader epoch, with other records.
    let node = Node::open(dir, &[("wellhead.tier.read.only", "true")]);
    node.produce("t", 120..140);
    node.alter("t", &[("local.retention.ms", "0")]).unwrap();
    let node = Node::open(node.stop(), &[]);
    let (chunks, expected) = (node.chunks(), node.read("t", 0));
    let deleted = node.admin.delete_records(&[tp("t").at(10)], WAIT).unwrap().remove(0);
    assert_eq!(deleted.error.unwrap().code, Code::POLICY_VIOLATION);
    node.alter_resource(cluster(), &[("wellhead.tier.read.only", "false")]).unwrap();
    wait_until("the failure", || node.metric(FAILING) == 1);
    assert_eq!(node.offset("t", EarliestLocal), 0);

    node.alter("t", &[("unclean.leader.election.enable", "true")]).unwrap();
    node.wait_until_cold("t");
    assert_eq!(node.read("t", 0), expected);
    assert!(chunks.iter().all(|chunk| chunk.exists()));
}

#[test]
fn a_deleted_topic_stays_in_the_bucket_for_its_period() {
    let node = Node::start(&[]);
    node.create("t", COLD);
    node.produce("t", 0..20);
    node.wait_until_cold("t");
    let old = node.chunks();
    node.admin.delete_topics(&["t"], WAIT).unwrap().remove(0).1.unwrap();
    node.create("t", COLD);
    node.produce("t", 0..10);
    node.wait_until_cold("t");
    assert!(old.iter().all(|chunk| chunk.exists()));

    node.alter_resource(cluster(), &[("wellhead.tier.deleted.retention.ms", "0")]).unwrap();
    wait_until("the purge", || old.iter().all(|chunk| !chunk.exists()));
    assert_eq!(node.read("t", 0), rows(0..10));
}

#[test]
fn a_future_timestamp_does_not_keep_records_on_disk() {
    let node = Node::start(&[]);
    node.create("t", &[COLD, &[("message.timestamp.after.max.ms", "9000000000000000")]].concat());
    node.produce("t", 1 << 50..(1 << 50) + 1);
    node.wait_until_cold("t");
}
