//! Tests the final commit of a consumer that closes during a rebalance.

use super::tests::{LONG, coordinates};
use super::*;
use crate::assignor::encode_assignment;
use crate::cluster::tests::{FakeBroker, answer};
use bytes::Bytes;
use parking_lot::{Condvar, Mutex};
use wellhead_net::Frame;
use wellhead_wire::messages::join_group_response::JoinGroupResponseMember;
use wellhead_wire::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use wellhead_wire::messages::{
    HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupResponse,
    OffsetCommitRequest, OffsetCommitResponse, OffsetFetchResponse, SyncGroupResponse,
};
use wellhead_wire::{ApiKey, Reader, RequestHeader};

/// A group of one member, which validates commits as Kafka's coordinator does.
#[derive(Default)]
struct Group {
    generation: i32,
    /// The state CompletingRebalance.
    awaits_sync: bool,
    rejected_commits: usize,
    committed: Option<i64>,
    left: bool,
}

#[derive(Default)]
struct Coordinator {
    group: Mutex<Group>,
    changed: Condvar,
}

impl Coordinator {
    fn wait(&self, done: impl Fn(&Group) -> bool) {
        let mut group = self.group.lock();
        assert!(!self.changed.wait_while_for(&mut group, |g| !done(g), LONG).timed_out());
    }

    fn handle(&self, h: &RequestHeader, body: &Bytes) -> Option<Frame> {
        let (mut r, mut group) = (Reader::new(body), self.group.lock());
        self.changed.notify_all();

        Some(match ApiKey::from_i16(h.api_key)? {
            ApiKey::JoinGroup => {
                let request = JoinGroupRequest::decode(&mut r, h.api_version).unwrap();
                (group.generation, group.awaits_sync) = (group.generation + 1, true);
                if group.generation > 1 {
                    // The response to a rejoin arrives after two commits with the old generation.
                    let early = |g: &mut Group| g.rejected_commits < 2 && !g.left;
                    tokio::task::block_in_place(|| {
                        self.changed.wait_while_for(&mut group, early, LONG)
                    });
                }

                let member = JoinGroupResponseMember {
                    member_id: "m".into(),
                    metadata: request.protocols[0].metadata.clone(),
                    ..Default::default()
                };
                let joined = JoinGroupResponse {
                    member_id: "m".into(),
                    leader: "m".into(),
                    generation_id: group.generation,
                    protocol_name: Some(request.protocols[0].name.clone()),
                    members: vec![member],
                    ..Default::default()
                };
                answer(h, &joined)
            }

            ApiKey::SyncGroup => {
                group.awaits_sync = false;
                let assignment = encode_assignment(&[("t".into(), 0)]);
                answer(h, &SyncGroupResponse { assignment, ..Default::default() })
            }

            ApiKey::OffsetCommit => {
                let request = OffsetCommitRequest::decode(&mut r, h.api_version).unwrap();
                let error_code = group.commit(&request).get();
                let partitions =
                    vec![OffsetCommitResponsePartition { partition_index: 0, error_code }];
                let (name, topic_id) = (request.topics[0].name.clone(), request.topics[0].topic_id);
                let topics = vec![OffsetCommitResponseTopic { name, topic_id, partitions }];
                answer(h, &OffsetCommitResponse { topics, ..Default::default() })
            }

            ApiKey::LeaveGroup => {
                group.left = true;
                answer(h, &LeaveGroupResponse::default())
            }
            ApiKey::Heartbeat => answer(h, &HeartbeatResponse::default()),
            ApiKey::OffsetFetch => answer(h, &OffsetFetchResponse::default()),
            _ => return coordinates(h, body),
        })
    }
}

impl Group {
    fn commit(&mut self, request: &OffsetCommitRequest) -> Code {
        let code = if self.left {
            Code::UNKNOWN_MEMBER_ID
        } else if request.generation_id_or_member_epoch != self.generation {
            Code::ILLEGAL_GENERATION
        } else if self.awaits_sync {
            Code::REBALANCE_IN_PROGRESS
        } else {
            self.committed = Some(request.topics[0].partitions[0].committed_offset);
            return Code::NO_ERROR;
        };
        self.rejected_commits += 1;
        code
    }
}

/// A member that has stored offset 7, and has begun to rebalance.
fn rebalancing(strategy: &str) -> (FakeBroker, Arc<Coordinator>, Consumer) {
    let coordinator = Arc::new(Coordinator::default());
    let shared = coordinator.clone();
    let broker = FakeBroker::start("close", 1, Arc::new(move |h, body| shared.handle(&h, &body)));
    let c = Consumer::new([
        ("bootstrap.servers", broker.address().as_str()),
        ("group.id", "g"),
        ("partition.assignment.strategy", strategy),
        ("auto.commit.interval.ms", "3600000"),
        ("enable.auto.offset.store", "false"),
        ("retry.backoff.ms", "1"),
    ])
    .unwrap();
    c.set_rebalance_events(true);
    c.subscribe(&["t"]).unwrap();
    let events = c.poll(1, LONG).unwrap();
    let [Event::Assign(partitions)] = &events[..] else { panic!("{events:?}") };
    c.assign(partitions).unwrap();
    c.store_offsets(&[TopicPartitionOffset::new("t", 0, 7)]).unwrap();
    c.enforce_rebalance().unwrap();
    (broker, coordinator, c)
}

fn commit_results(c: &Consumer) -> Vec<Option<Code>> {
    let result = |event| match event {
        Event::Committed { error, .. } => Some(error.map(|e| e.code)),
        _ => None,
    };
    c.last_events().into_iter().filter_map(result).collect()
}

#[test]
fn the_final_commit_waits_for_a_join_in_flight() {
    let (_broker, coordinator, c) = rebalancing("cooperative-sticky");
    coordinator.wait(|g| g.generation == 2);
    c.close(LONG).unwrap();
    assert_eq!(commit_results(&c), [None]);
    let group = coordinator.group.lock();
    assert_eq!((group.committed, group.generation, group.left), (Some(7), 2, true));
}

#[test]
fn a_manual_commit_waits_for_a_join_in_flight() {
    let (_broker, coordinator, c) = rebalancing("cooperative-sticky");
    coordinator.wait(|g| g.generation == 2);
    c.commit_async(None).unwrap();
    c.close_without_commit(LONG).unwrap();
    assert_eq!(commit_results(&c), [None]);
    assert_eq!(coordinator.group.lock().committed, Some(7));
}

#[test]
fn after_its_deadline_a_close_reports_the_failed_commit_and_leaves() {
    let (_broker, coordinator, c) = rebalancing("cooperative-sticky");
    coordinator.wait(|g| g.generation == 2);
    c.inner().set_close_deadline(Duration::ZERO);
    c.close(LONG).unwrap();
    assert_eq!(commit_results(&c), [Some(Code::ILLEGAL_GENERATION)]);
    assert!(coordinator.group.lock().left);
}

/// The revocation must not take the offsets from a close, which would then leave without them.
#[test]
fn a_close_takes_over_the_commit_of_a_revocation() {
    for commits in [true, false] {
        let (_broker, coordinator, c) = rebalancing("range");
        let events = c.poll(1, LONG).unwrap();
        assert!(matches!(events[..], [Event::Revoke { lost: false, .. }]), "{events:?}");
        // The steps of `close`, with the group task's next step between them.
        let inner = c.inner().clone();
        lock(&inner).closed = true;
        let step = lock(&inner).next_step(inner.cluster.now_ms(), &inner.cfg);
        assert_eq!(step, state::RevocationStep::Wait);
        let close = async move {
            commit_and_leave(&inner, commits, LONG).await;
            Ok(())
        };
        c.cluster().block_on(LONG, close).unwrap();
        let group = coordinator.group.lock();
        assert_eq!((group.committed, group.left), (commits.then_some(7), true));
    }
}
