//! Topologies, statuses and assignments. `simulation` covers concurrency and failover.

use super::fixture::{Coordinator, GROUP, Thread, topology};
use super::*;
use crate::group::{NewOffset, OffsetCommit, Reply};
use wellhead_base::env::Rng;
use wellhead_base::{Code, TopicId};
use wellhead_wire::messages::streams_group_heartbeat_request::CopartitionGroup;

/// One thread per process, on a source with `partitions`.
fn running(processes: u16, partitions: i32) -> (Coordinator, Vec<Thread>) {
    let mut c = Coordinator::new();
    c.create("in", partitions);
    c.configure("streams.num.standby.replicas", 1);
    let mut threads: Vec<_> = (0..processes).map(|p| Thread::new(p.into(), p)).collect();
    c.settle(&mut threads);
    (c, threads)
}

fn leave(c: &mut Coordinator, mut thread: Thread, shutdown_application: bool) {
    thread.epoch = -1;
    let mut request = thread.request();
    request.shutdown_application = shutdown_application;
    c.heartbeat(request).unwrap();
}

/// KAFKA-19978: each response has the status, so that a member sees it clear.
#[test]
fn the_status_explains_each_step_to_readiness() {
    let (mut c, mut threads) = (Coordinator::new(), [Thread::new(0, 0)]);
    c.configure("streams.initial.rebalance.delay.ms", 30_000);
    c.creates_topics = false;
    c.settle(&mut threads);
    assert_eq!((&threads[0].status[..], &*c.state()), (&[1, 5][..], "NotReady"));
    c.create("in", 2);
    c.settle(&mut threads);
    assert_eq!(threads[0].status, [3, 5]);
    c.creates_topics = true;
    c.settle(&mut threads);
    assert_eq!((&threads[0].status[..], threads[0].owned.len()), (&[5][..], 0));
    c.settle(&mut threads);
    assert_eq!((threads[0].status.len(), threads[0].owned.len()), (0, 4));
}

/// KAFKA-19661: a stable group was described as not ready until its next heartbeat.
#[test]
fn a_loaded_group_is_stable_without_a_heartbeat_or_a_new_epoch() {
    let (mut c, mut threads) = running(2, 2);
    let epoch = threads[0].epoch;
    c.fail_over();
    assert_eq!(c.state(), "Stable");
    c.settle(&mut threads);
    assert_eq!(threads[0].epoch, epoch);
}

/// apache/kafka#20854: a new member's endpoint was missing, and an emptied list was not sent.
#[test]
fn endpoints_include_a_new_member_and_can_become_empty() {
    let (mut c, mut plain, mut serving) =
        (Coordinator::new(), Thread::new(0, 0), Thread::new(1, 1));
    let response = c.heartbeat(serving.request()).unwrap();
    assert_eq!(response.partitions_by_user_endpoint.unwrap().len(), 1);
    let mut request = plain.request();
    request.user_endpoint = None;
    plain.receive(c.heartbeat(request));
    assert_eq!(c.heartbeat(plain.request()).unwrap().partitions_by_user_endpoint, None);
    leave(&mut c, serving, false);
    assert_eq!(c.heartbeat(plain.request()).unwrap().partitions_by_user_endpoint, Some(Vec::new()));
}

#[test]
fn a_standby_takes_over_and_other_tasks_stay() {
    let tasks: Vec<_> =
        tasks_of(Role::Active, "0", &[0, 1, 2, 3]).map(|(_, task)| (task, true)).collect();
    let had = |active: usize, standby: usize| {
        TaskSet::from([
            (Role::Active, tasks[active].0.clone()),
            (Role::Standby, tasks[standby].0.clone()),
        ])
    };
    let targets = assignor::assign(&[("a", &had(1, 3)), ("b", &had(0, 2))], &tasks, 1);
    let active = |member: usize| {
        task_lists(&targets[member], Role::Active, |_, partitions| partitions).concat()
    };
    assert_eq!([active(0), active(1)], [[1, 3], [0, 2]]);
    assert_eq!(assignor::assign(&[("a", &targets[0]), ("b", &targets[1])], &tasks, 1), targets);
}

#[test]
fn an_older_epoch_commits_only_for_tasks_that_the_member_has_kept() {
    let (mut c, mut threads) = running(1, 2);
    let generation = threads[0].epoch;
    threads.push(Thread::new(1, 1));
    c.settle(&mut threads);
    c.fail_over();
    for (partition, expected) in [(0, Code::NONE), (1, Code::ILLEGAL_GENERATION)] {
        let offset = NewOffset {
            topic: "words".into(),
            topic_id: TopicId::ZERO,
            partition,
            offset: 1,
            leader_epoch: -1,
            metadata: None,
        };
        let commit = OffsetCommit {
            group: GROUP,
            generation,
            member_id: "m0",
            instance_id: None,
            retention_ms: -1,
            version: 5,
            producer_id: Some(1),
            offsets: vec![offset],
        };
        let ((), replies) = c.run(|groups, now, fx| groups.commit(now, 1, &commit, fx));
        assert_eq!(replies, [(1, Reply::Commit(vec![expected]))]);
    }
}

#[test]
fn a_lost_revocation_of_an_unopened_task_is_repeated_and_opening_it_fences() {
    let (mut c, mut threads) = running(1, 2);
    c.configure("streams.num.standby.replicas", 0);
    c.heartbeat(Thread::new(1, 1).request()).unwrap();
    let slow = &mut threads[0];
    slow.owned.retain(|(_, task)| task.partition == 0);
    let report = slow.request();
    let lost = c.heartbeat(report.clone()).unwrap();
    assert!(lost.active_tasks.is_some());
    assert_eq!(c.heartbeat(report).unwrap().active_tasks, lost.active_tasks);
    slow.reconcile();
    assert_eq!(c.heartbeat(slow.request()).unwrap_err().code, Code::FENCED_MEMBER_EPOCH);
}

#[test]
fn a_shutdown_request_and_the_topology_last_until_the_group_is_empty() {
    let (mut c, mut threads) = running(2, 2);
    let mut changed = [Thread::new(2, 2)];
    changed[0].topology = topology(&["in"]);
    assert_eq!(
        c.heartbeat(changed[0].request()).unwrap_err().code,
        Code::STREAMS_INVALID_TOPOLOGY_EPOCH
    );
    leave(&mut c, threads.remove(0), true);
    c.settle(&mut threads);
    assert_eq!(threads[0].status, [4]);
    leave(&mut c, threads.remove(0), false);
    c.settle(&mut changed);
    assert_eq!((changed[0].status.len(), changed[0].owned.len()), (0, 2));

    c.advance(60_000);
    c.run(|groups, _, fx| groups.delete_group(1, GROUP, fx));
    assert_eq!(c.log, []);
}

#[test]
fn partition_counts_flow_through_repartitions_joins_and_cycles() {
    let mut c = Coordinator::new();
    c.create("two", 2);
    c.create("five", 5);
    let counts = |subtopologies: &[&str], joined: bool| {
        let mut request = topology(subtopologies);
        for s in request.subtopologies.iter_mut().filter(|_| joined) {
            let [source_topics, repartition_source_topics] =
                [s.source_topics.len(), s.repartition_source_topics.len()]
                    .map(|n| (0..n as i16).collect());
            s.copartition_groups.push(CopartitionGroup {
                source_topics,
                repartition_source_topics,
                ..Default::default()
            });
        }
        let layout = Layout::new(&Topology::from_request(request).unwrap(), c.image());
        (
            layout.problem.map(|s| s.status_code),
            layout.missing.iter().map(|t| t.num_partitions).collect::<Vec<_>>(),
        )
    };
    assert_eq!(counts(&["<b +c", "two >a", "five >a", "<a >b"], false), (Some(3), vec![5, 5, 5]));
    assert_eq!(counts(&["two <a >b +c", "five <b >a"], true), (Some(3), vec![2, 5, 2]));
    assert_eq!(counts(&["two five"], true), (Some(2), vec![]));
    assert_eq!(counts(&["two +five"], false), (Some(2), vec![]));
    assert_eq!(counts(&["two five +two"], false), (None, vec![]));
}

#[test]
fn invalid_topologies_are_rejected_and_random_ones_do_not_panic() {
    for invalid in [&["in", "in"][..], &["+a"], &["<a >a"], &["in +__wellhead_catalog"], &["a/b"]] {
        assert_eq!(
            Topology::from_request(topology(invalid)).unwrap_err().code,
            Code::STREAMS_INVALID_TOPOLOGY
        );
    }
    let (mut c, mut rng, mut valid) = (Coordinator::new(), Rng::seeded(1), 0);
    ["a", "b", "c"].into_iter().zip(1..).for_each(|(name, count)| c.create(name, count));
    for _ in 0..3_000 {
        let mut pick = |from: [&'static str; 4]| from[rng.below(4) as usize];
        let mut word = |()| [pick(["", "<", ">", "+"]), pick(["a", "b", "c", "d"])].concat();
        let texts = [(); 2].map(|()| [(); 3].map(&mut word).join(" "));
        let mut request = topology(&[&texts[0], &texts[1]]);
        let mut indexes = || (0..rng.below(2)).map(|_| rng.below(3) as i16 - 1).collect();
        let group = CopartitionGroup {
            source_topics: indexes(),
            repartition_source_topics: indexes(),
            ..Default::default()
        };
        request.subtopologies[0].copartition_groups.push(group);
        if let Ok(topology) = Topology::from_request(request) {
            assert!(Layout::new(&topology, c.image()).tasks(&topology).len() <= 6);
            valid += 1;
        }
    }
    assert!(valid > 30, "{valid}");
}
