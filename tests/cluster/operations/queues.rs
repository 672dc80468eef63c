//! A share group while its partition leader, its coordinators and its dead-letter leader fail.

use crate::harness::{Cluster, wait_for};
use std::collections::BTreeSet;
use std::time::Duration;
use wellhead_base::Code;
use wellhead_client::{ShareConsumer, ShareEvent};
use wellhead_cluster_tests::workload::ask;
use wellhead_wire::messages::MetadataRequest;
use wellhead_wire::messages::share_fetch_request::{FetchPartition, FetchTopic, ShareFetchRequest};

const POLL: Duration = Duration::from_millis(50);
const COMMIT: Duration = Duration::from_secs(20);
const SMALL: &str =
    "-c offsets.topic.num.partitions=1 -c share.coordinator.state.topic.num.partitions=1";

/// A member of the share group `jobs`, which is created with a dead-letter topic.
pub fn worker(cluster: &Cluster, topic: &str) -> ShareConsumer {
    let replicas = cluster.nodes.len();
    cluster.run(&format!(
        "topic create dlq.jobs --replication-factor {replicas} \
         -c errors.deadletterqueue.group.enable=true"
    ));
    cluster.run(
        "group config jobs -c share.auto.offset.reset=earliest \
         -c errors.deadletterqueue.topic.name=dlq.jobs \
         -c errors.deadletterqueue.copy.record.enable=true",
    );
    member(cluster, topic)
}

fn member(cluster: &Cluster, topic: &str) -> ShareConsumer {
    let servers = cluster.servers();
    let properties = [
        ("bootstrap.servers", &*servers),
        ("group.id", "jobs"),
        ("share.acknowledgement.mode", "explicit"),
        ("share.acquire.mode", "record_limit"),
        ("max.poll.records", "7"),
    ];
    let consumer = ShareConsumer::new(properties).unwrap();
    consumer.subscribe(&[topic]).unwrap();
    consumer
}

/// Rejects every tenth record and accepts the others. Returns their offsets.
pub fn work(worker: &ShareConsumer) -> Vec<i64> {
    let mut offsets = Vec::new();
    for event in worker.poll(7, POLL).unwrap() {
        let ShareEvent::Records(batch) = event else { continue };
        for record in batch.iter() {
            let is_poison = record.offset % 10 == 0;
            if is_poison { worker.reject(&record, "poison") } else { worker.accept(&record) }
                .unwrap();
            offsets.push(record.offset);
        }
    }
    offsets
}

/// The node to which this one redirects a share fetch of `t` (KIP-951).
fn leader_hint(address: &str) -> Option<i32> {
    let metadata = ask(address, &MetadataRequest { topics: None, ..Default::default() }, 12)?;
    let topic_id = metadata.topics.iter().find(|t| t.name.as_deref() == Some("t"))?.topic_id;
    let request = ShareFetchRequest {
        group_id: Some("jobs".into()),
        member_id: Some("probe".into()),
        max_records: 1,
        max_bytes: 0,
        topics: vec![FetchTopic { topic_id, partitions: vec![FetchPartition::default()] }],
        ..Default::default()
    };
    let response = ask(address, &request, 1)?;
    let (data, node) =
        (&response.responses.first()?.partitions[0], response.node_endpoints.first()?);
    assert_eq!(Code(data.error_code), Code::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(data.current_leader.leader_id, node.node_id);
    Some(node.node_id)
}

#[test]
fn no_job_is_lost_or_repeated_after_its_commit_when_each_node_is_killed() {
    let mut cluster = Cluster::start(3, SMALL);
    cluster.run("topic create t --replication-factor 3");
    cluster.write("t", 0..120);
    let worker = worker(&cluster, "t");
    let (mut delivered, mut confirmed) = (BTreeSet::new(), BTreeSet::new());
    let mut step = || {
        let offsets = work(&worker);
        assert!(offsets.iter().all(|offset| !confirmed.contains(offset)), "{offsets:?}");
        delivered.extend(offsets.clone());
        if worker.commit_all(COMMIT).is_ok() {
            confirmed.extend(offsets);
        }
        delivered.len()
    };
    wait_for("the first jobs", || step() >= 20);
    wait_for("both followers name the leader", || {
        let hints: Vec<_> = cluster.nodes.iter().filter_map(|n| leader_hint(&n.address)).collect();
        hints == [cluster.partitions("t")[0].leader; 2]
    });
    for id in 1..=3 {
        for topic in ["t", "dlq.jobs", "__share_group_state", "__consumer_offsets"] {
            cluster.wait_in_sync(topic, 3);
        }
        let before = step();
        cluster.node(id).kill();
        wait_for("jobs after the failover", || step() >= before + 14);
        cluster.node(id).start();
    }
    wait_for("all jobs and dead letters", || {
        step() == 120
            && BTreeSet::from_iter(cluster.read("dlq.jobs")).into_iter().eq((0..120).step_by(10))
    });

    worker.close(COMMIT).unwrap();
    wait_for("the group is empty", || {
        cluster.try_run("group reset jobs --topic t --to-offset 117 --execute").ok
    });
    let admin = wellhead_client::Admin::new([("bootstrap.servers", cluster.servers())]).unwrap();
    wait_for("the leader reports the reset", || {
        admin.list_share_group_offsets("jobs", COMMIT).unwrap()[0].lag == Some(3)
    });
    cluster.run("group delete jobs");
}

/// Works until these offsets, and no others, are confirmed.
fn finish(worker: &ShareConsumer, offsets: std::ops::Range<i64>) {
    let mut delivered = BTreeSet::new();
    wait_for("the jobs", || {
        delivered.extend(work(worker));
        worker.commit_all(COMMIT).is_ok() && delivered.len() >= offsets.clone().count()
    });
    assert_eq!(delivered, offsets.collect());
}

#[test]
fn jobs_that_reuse_offsets_after_an_unclean_election_are_delivered() {
    let mut cluster = Cluster::start(3, SMALL);
    cluster.run(
        "topic create t --replication-factor 2 -c unclean.leader.election.enable=true \
         -c min.insync.replicas=1",
    );
    cluster.wait_in_sync("t", 2);
    let worker = worker(&cluster, "t");
    cluster.write("t", 0..10);
    finish(&worker, 0..10);
    let replicas = cluster.partitions("t").remove(0).replicas;
    cluster.node(replicas[1]).stop();
    cluster.write("t", 10..30);
    finish(&worker, 10..30);
    let admin = wellhead_client::Admin::new([("bootstrap.servers", cluster.servers())]).unwrap();
    wait_for("the dead letters", || {
        admin.list_share_group_offsets("jobs", COMMIT).unwrap()[0].lag == Some(0)
    });
    cluster.node(replicas[0]).kill();
    cluster.node(replicas[1]).start();
    cluster.node(replicas[1]).wait_ready();
    cluster.write("t", 100..130);
    finish(&worker, 10..40);
}

fn is_empty(cluster: &Cluster) -> bool {
    let read = cluster.try_run("consume jobs -o beginning -e");
    read.ok && read.stdout.is_empty()
}

/// The lag metrics of the running nodes.
fn lags(cluster: &mut Cluster) -> Vec<i64> {
    let pages = cluster.nodes.iter_mut().filter_map(|n| n.runs().then(|| n.get("/metrics").1));
    let text: String = pages.collect();
    let samples = text.lines().filter(|line| line.starts_with("wellhead_share_lag_records{"));
    samples
        .map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().expect(line) as i64)
        .collect()
}

#[test]
fn a_queue_without_workers_outlasts_retention_a_failover_and_a_reused_name() {
    let retention = "-c log.retention.ms=1 -c log.retention.check.interval.ms=100";
    let mut cluster = Cluster::start(3, &format!("{SMALL} {retention}"));
    cluster.run("group create-queue jobs -p 1");
    cluster.write("jobs", 1..6);
    assert_eq!(cluster.run("group list --type share").matches("jobs").count(), 1);
    wait_for("the backlog", || lags(&mut cluster) == [5]);
    for topic in ["jobs", "__share_group_state", "__consumer_offsets"] {
        cluster.wait_in_sync(topic, 3);
    }
    let leader = cluster.partitions("jobs")[0].leader;
    cluster.node(leader).kill();
    wait_for("the backlog on the next leader", || lags(&mut cluster) == [5]);
    cluster.node(leader).start();
    cluster.node(leader).wait_ready();
    let worker = member(&cluster, "jobs");
    finish(&worker, 0..5);
    wait_for("retention deletes the finished jobs", || {
        work(&worker);
        is_empty(&cluster)
    });
    worker.close(COMMIT).unwrap();

    cluster.run("topic delete jobs");
    wait_for("the topic is gone", || lags(&mut cluster).is_empty());
    cluster.run("topic create jobs --replication-factor 3");
    cluster.write("jobs", 1..3);
    wait_for("the new topic's backlog", || lags(&mut cluster) == [2]);
    wait_for("the group is empty", || cluster.try_run("group delete jobs").ok);
    wait_for("the queue is gone", || lags(&mut cluster).is_empty() && is_empty(&cluster));
}
