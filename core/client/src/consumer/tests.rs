//! The consumer against a scripted broker over the in-process transport.

use super::*;
use crate::cluster::tests::{FakeBroker, answer};
use crate::consumer::records::AbortedTransactions;
use crate::types::OFFSET_INVALID;
use parking_lot::{Condvar, Mutex};
use rustix::event::{PollFd, PollFlags, Timespec};
use std::collections::BTreeMap;
use std::sync::atomic::AtomicUsize;
use std::time::Instant;
use wellhead_wire::Reader;
use wellhead_wire::messages::find_coordinator_response::Coordinator;
use wellhead_wire::messages::leave_group_response::MemberResponse;
use wellhead_wire::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use wellhead_wire::messages::offset_commit_request::OffsetCommitRequestPartition;
use wellhead_wire::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use wellhead_wire::messages::{
    FetchRequest, FindCoordinatorResponse, HeartbeatResponse, JoinGroupResponse,
    LeaveGroupResponse, ListOffsetsRequest, ListOffsetsResponse, OffsetCommitRequest,
    OffsetCommitResponse, OffsetFetchResponse, SyncGroupResponse,
};

pub(super) const LONG: Duration = Duration::from_secs(30);

/// A broker answers the requests of one connection one after the other, and a join waits for the
/// other members. The goodbye of a consumer that closed meanwhile waited behind it: `close` took
/// the five seconds that a leave may take, and the group did not hear of it at all.
#[test]
fn leave_group_does_not_wait_behind_a_join() {
    let left = Arc::new((Mutex::new(false), Condvar::new()));
    let joins = Arc::new(AtomicUsize::new(0));
    let (seen, counted) = (left.clone(), joins.clone());
    let broker = FakeBroker::start(
        "join",
        1,
        Arc::new(move |h, _| match h.api_key {
            10 => {
                let c = Coordinator {
                    key: "g".into(),
                    node_id: 1,
                    host: "h".into(),
                    port: 9,
                    ..Default::default()
                };
                Some(answer(
                    &h,
                    &FindCoordinatorResponse { coordinators: vec![c], ..Default::default() },
                ))
            }

            11 if counted.fetch_add(1, Ordering::SeqCst) == 0 => Some(answer(
                &h,
                &JoinGroupResponse {
                    error_code: Code::MEMBER_ID_REQUIRED.get(),
                    member_id: "m-1".into(),
                    ..Default::default()
                },
            )),
            11 => {
                // This holds the connection: nothing more is read of it before the member has left.
                let mut left = seen.0.lock();
                while !*left && !seen.1.wait_for(&mut left, LONG).timed_out() {}
                None
            }

            13 => {
                *seen.0.lock() = true;
                seen.1.notify_all();
                let m = MemberResponse { member_id: "m-1".into(), ..Default::default() };
                Some(answer(&h, &LeaveGroupResponse { members: vec![m], ..Default::default() }))
            }
            _ => None,
        }),
    );

    let c = Consumer::new([
        ("bootstrap.servers", broker.address().as_str()),
        ("group.id", "g"),
        ("enable.auto.commit", "false"),
    ])
    .unwrap();
    c.subscribe(&["t"]).unwrap();

    let until = Instant::now() + LONG;
    while joins.load(Ordering::SeqCst) < 2 {
        assert!(Instant::now() < until, "it never joined");
        c.poll(1, Duration::from_millis(10)).unwrap();
    }

    c.close(LONG).unwrap();
    assert!(*left.0.lock(), "no LeaveGroup was sent");
}

/// Connection failures are reported once per address, and once when all brokers are down.
#[test]
fn an_unreachable_address_is_reported_once() {
    let c = Consumer::new([
        ("bootstrap.servers", "embedded:nobody-a,embedded:nobody-b"),
        ("group.id", "g"),
        ("reconnect.backoff.ms", "1"),
        ("reconnect.backoff.max.ms", "1"),
        ("retry.backoff.ms", "1"),
        ("retry.backoff.max.ms", "1"),
    ])
    .unwrap();
    c.subscribe(&["t"]).unwrap();
    let (mut reported, until) = (Vec::new(), Instant::now() + LONG);
    while reported.len() < 3 && Instant::now() < until {
        reported.extend(c.poll(10, Duration::from_millis(10)).unwrap());
    }
    // Many more attempts, and no further event.
    for _ in 0..10 {
        reported.extend(c.poll(10, Duration::from_millis(10)).unwrap());
    }
    let mut codes: Vec<Code> = reported
        .iter()
        .map(|e| if let Event::Error(e) = e { e.code } else { panic!("{e:?}") })
        .collect();
    codes.sort_by_key(|c| c.get());
    assert_eq!(codes, [Code::TRANSPORT, Code::TRANSPORT, Code::ALL_BROKERS_DOWN], "{reported:?}");
}

/// A thread that asks the cluster without a bound is let go when another one closes the consumer.
#[test]
fn closing_ends_the_requests_of_other_threads() {
    let c = Consumer::new([("bootstrap.servers", "embedded:nobody-to-ask"), ("group.id", "g")])
        .unwrap();
    let tp = TopicPartition::new("t", 0);
    let questions: [&(dyn Fn() -> Option<Error> + Sync); 5] = [
        &|| c.commit(Some(&[tp.at(1)]), Duration::MAX).err(),
        &|| c.committed(std::slice::from_ref(&tp), Duration::MAX).err(),
        &|| c.query_watermarks(&tp, Duration::MAX).err(),
        &|| c.offsets_for_times(&[tp.at(1)], Duration::MAX).err(),
        &|| c.metadata(None, Duration::MAX).err(),
    ];
    let asking = std::sync::Barrier::new(questions.len() + 1);
    std::thread::scope(|s| {
        let threads: Vec<_> =
            questions.iter().map(|q| s.spawn(|| (asking.wait(), q()).1)).collect();
        asking.wait();
        let _ = c.close(Duration::ZERO);
        for (i, t) in threads.into_iter().enumerate() {
            let e = t.join().unwrap().expect("nobody answers");
            assert!(matches!(e.code, Code::DESTROY | Code::STATE | Code::TRANSPORT), "{i}: {e:?}");
        }
    });
}

/// An unconnected consumer, with what a fetch brought: `batches` of two records of half of what
/// one call may open.
fn with_large_batches(name: &str, batches: i64) -> (FakeBroker, Consumer) {
    let broker = FakeBroker::start(name, 1, Arc::new(|_, _| None));
    let c = Consumer::new([("bootstrap.servers", broker.address().as_str())]).unwrap();
    let tp = TopicPartition::new("t", 0);
    c.assign(&[tp.at(0)]).unwrap();

    let value = vec![0; wellhead_base::limits::FETCH_DECOMPRESSED_BYTES / 4];
    let mut bytes = Vec::new();
    for base_offset in (0..batches).map(|i| 2 * i) {
        let codec = wellhead_record::Codec::Zstd;
        let mut b = wellhead_record::BatchBuilder::new(wellhead_record::BuilderOptions {
            base_offset,
            codec,
            ..Default::default()
        });
        for _ in 0..2 {
            b.append(0, None, Some(&value), wellhead_record::NO_HEADERS).unwrap();
        }
        bytes.extend(b.finish().unwrap());
    }

    let fetched = records::FetchedBatches {
        topic: tp.topic.clone(),
        partition: 0,
        offset: 0,
        records: bytes.into(),
        aborted: AbortedTransactions::default(),
        check_crcs: true,
        transactions: records::TransactionState::default(),
    };

    let end = 2 * batches;
    let response = state::PartitionResponse {
        code: Code::NO_ERROR,
        high: end,
        last_stable: end,
        low: 0,
        node: 1,
        leader_epoch: 0,
        preferred_read_replica: -1,
        fetched,
    };
    lock(c.inner()).fetched(&tp, 0, response, &c.inner().cfg, 0);
    (broker, c)
}

fn records_of(events: &[Event]) -> usize {
    events.iter().map(|e| if let Event::Records(r) = e { r.len() } else { 0 }).sum()
}

/// The bound held for each step and not for the call: some megabytes of a topic took gigabytes.
#[test]
fn decompression_per_call_is_bounded() {
    type Call = fn(&Consumer) -> usize;
    let calls: [(&str, Call); 3] = [
        ("poll", |c| records_of(&c.poll(1000, Duration::ZERO).unwrap())),
        ("take", |c| {
            assert_eq!(c.ready(4, Duration::ZERO).unwrap(), Ready::Records);
            records_of(&c.take(1000, Done::Given).unwrap())
        }),
        ("borrow_batches", |c| {
            c.borrow_batches(1000).unwrap().iter().map(|l| l.take(9).len()).sum()
        }),
    ];
    for (what, call) in calls {
        let (_broker, c) = with_large_batches(what, 6);
        assert_eq!(
            [(); 4].map(|()| if lock(c.inner()).idle() { 0 } else { call(&c) }),
            [4, 4, 4, 0],
            "{what}"
        );
    }
}

#[test]
fn a_program_that_waits_for_more_than_there_is_can_sleep_on_the_descriptor() {
    let (_broker, c) = with_large_batches("descriptor", 1);
    let readable = || {
        let mut fds = [PollFd::new(&c.inner().fd, PollFlags::IN)];
        rustix::event::poll(&mut fds, Some(&Timespec::default())).unwrap() == 1
    };
    c.inner().wake_application();
    assert!(readable());
    assert_eq!((c.ready(3, Duration::ZERO).unwrap(), readable()), (Ready::No, false));
    assert_eq!(c.ready(2, Duration::ZERO).unwrap(), Ready::Records);
    assert_eq!(c.next_event().unwrap().map(|_| ()), None);
    assert_eq!(records_of(&c.take(3, Done::Given).unwrap()), 2);
}

/// librdkafka's code, by which programs know that there is nothing to ask about.
#[test]
fn requests_about_partitions_that_are_not_there_fail() {
    let broker = FakeBroker::start("unknown", 1, Arc::new(|_, _| None));
    let c = Consumer::new([("bootstrap.servers", broker.address().as_str())]).unwrap();
    for tp in [TopicPartition::new("missing", 0), TopicPartition::new("t", 7)] {
        assert_eq!(
            c.offsets_for_times(&[tp.at(0)], LONG).unwrap_err().code,
            Code::UNKNOWN_PARTITION,
            "{tp}"
        );
        assert_eq!(
            c.query_watermarks(&tp, LONG).unwrap_err().code,
            Code::UNKNOWN_PARTITION,
            "{tp}"
        );
    }
    assert!(c.offsets_for_times(&[], LONG).unwrap().is_empty());
}

/// Programs compare with these codes.
#[test]
fn an_assignment_that_contradicts_itself_is_refused() {
    let c = Consumer::new([("bootstrap.servers", "embedded:nobody-to-assign")]).unwrap();
    let tp = TopicPartition::new("t", 0);
    c.incremental_assign(&[tp.at(0)]).unwrap();
    assert_eq!(c.incremental_assign(&[tp.at(0)]).unwrap_err().code, Code::CONFLICT);
    c.incremental_unassign(std::slice::from_ref(&tp)).unwrap();
    assert_eq!(
        c.incremental_unassign(std::slice::from_ref(&tp)).unwrap_err().code,
        Code::INVALID_ARG
    );
    assert_eq!(c.assign(&[tp.at(0), tp.at(5)]).unwrap_err().code, Code::INVALID_ARG);
    assert_eq!(c.assign(&[tp.at(-7)]).unwrap_err().code, Code::INVALID_ARG);
}

/// A program stores what it worked on, of which some went elsewhere meanwhile: the rest counts.
#[test]
fn storing_fails_when_nothing_could_be_stored() {
    let c = Consumer::new([
        ("bootstrap.servers", "127.0.0.1:1"),
        ("group.id", "g"),
        ("enable.auto.offset.store", "false"),
    ])
    .unwrap();
    let at = |partition| TopicPartition::new("t", partition).at(5);
    c.assign(&[TopicPartitionOffset::new("t", 0, 0)]).unwrap();
    for offsets in [&[at(0), at(1)][..], &[at(1), at(0)], &[]] {
        c.store_offsets(offsets).unwrap();
    }
    assert_eq!(c.store_offsets(&[at(1), at(2)]).unwrap_err().code, Code::UNKNOWN_PARTITION);
}

/// A member that did not even answer that its partitions go joined again by itself, and held a
/// share that nobody read.
#[test]
fn a_stuck_member_does_not_join_again_by_itself() {
    let left = Arc::new((Mutex::new(false), Condvar::new()));
    let joins = Arc::new(AtomicUsize::new(0));
    let (seen, counted) = (left.clone(), joins.clone());
    let broker = FakeBroker::start(
        "stuck",
        1,
        Arc::new(move |h, body| match h.api_key {
            8 => coordinates(&h, &body),
            9 => Some(answer(&h, &OffsetFetchResponse::default())),
            10 => {
                let c = Coordinator {
                    key: "g".into(),
                    node_id: 1,
                    host: "h".into(),
                    port: 9,
                    ..Default::default()
                };
                Some(answer(
                    &h,
                    &FindCoordinatorResponse { coordinators: vec![c], ..Default::default() },
                ))
            }

            11 => {
                counted.fetch_add(1, Ordering::SeqCst);
                let protocol_name = Some("range".into());
                let r = JoinGroupResponse {
                    member_id: "m-1".into(),
                    leader: "other".into(),
                    generation_id: 1,
                    protocol_name,
                    ..Default::default()
                };
                Some(answer(&h, &r))
            }

            12 => Some(answer(
                &h,
                &HeartbeatResponse {
                    error_code: Code::REBALANCE_IN_PROGRESS.get(),
                    ..Default::default()
                },
            )),
            13 => {
                *seen.0.lock() = true;
                seen.1.notify_all();
                let m = MemberResponse { member_id: "m-1".into(), ..Default::default() };
                Some(answer(&h, &LeaveGroupResponse { members: vec![m], ..Default::default() }))
            }
            14 => {
                let assignment = crate::assignor::encode_assignment(&[("t".into(), 0)]);
                Some(answer(&h, &SyncGroupResponse { assignment, ..Default::default() }))
            }
            _ => None,
        }),
    );

    let address = broker.address();
    let pairs = [
        ("bootstrap.servers", address.as_str()),
        ("group.id", "g"),
        ("session.timeout.ms", "300"),
        ("max.poll.interval.ms", "300"),
        ("heartbeat.interval.ms", "10"),
    ];
    let c = Consumer::new(pairs).unwrap();
    c.set_rebalance_events(true);
    c.subscribe(&["t"]).unwrap();
    let Some(Event::Assign(given)) = c.poll(1, LONG).unwrap().pop() else {
        panic!("it is given a partition")
    };
    c.assign(&given).unwrap();

    {
        // From here on it does nothing.
        let (left, left_told) = &*left;
        let mut left = left.lock();
        while !*left {
            assert!(!left_told.wait_for(&mut left, LONG).timed_out(), "it never left");
        }
    }
    assert_eq!(joins.load(Ordering::SeqCst), 1);

    // The group is empty, so it would accept this consumer's commits for others' partitions.
    for offsets in [Some(&[TopicPartition::new("t", 0).at(1)][..]), None] {
        assert_eq!(c.commit(offsets, LONG).unwrap_err().code, Code::UNKNOWN_MEMBER_ID);
    }
    let reported = [c.next_event().unwrap(), c.next_event().unwrap()];
    assert!(matches!(&reported[0], Some(Event::Revoke { lost: false, .. })), "{reported:?}");
    assert!(
        matches!(&reported[1], Some(Event::Error(e)) if e.code == Code::MAX_POLL_EXCEEDED),
        "{reported:?}"
    );

    let until = Instant::now() + LONG;
    while joins.load(Ordering::SeqCst) < 2 {
        assert!(Instant::now() < until, "the next poll rejoins");
        c.poll(1, Duration::from_millis(10)).unwrap();
    }
}

/// What a group coordinator and a leader answer in the tests below.
pub(super) fn coordinates(
    h: &wellhead_wire::RequestHeader,
    body: &bytes::Bytes,
) -> Option<wellhead_net::Frame> {
    let mut r = Reader::new(body);
    match h.api_key {
        2 => {
            let r = ListOffsetsRequest::decode(&mut r, h.api_version).unwrap();
            let topics = r.topics.into_iter().map(|t| {
                // One answer for a partition, as a broker gives it.
                let rows: BTreeMap<i32, i64> =
                    t.partitions.iter().map(|p| (p.partition_index, p.timestamp)).collect();
                let row = |(partition_index, time): (i32, i64)| ListOffsetsPartitionResponse {
                    partition_index,
                    offset: time / 1000,
                    ..Default::default()
                };
                ListOffsetsTopicResponse {
                    name: t.name,
                    partitions: rows.into_iter().map(row).collect(),
                }
            });
            Some(answer(h, &ListOffsetsResponse { topics: topics.collect(), ..Default::default() }))
        }

        8 => {
            let r = OffsetCommitRequest::decode(&mut r, h.api_version).unwrap();
            let row = |p: &OffsetCommitRequestPartition| OffsetCommitResponsePartition {
                partition_index: p.partition_index,
                error_code: 0,
            };
            let topics = r.topics.iter().map(|t| OffsetCommitResponseTopic {
                name: t.name.clone(),
                partitions: t.partitions.iter().map(row).collect(),
                ..Default::default()
            });
            Some(answer(
                h,
                &OffsetCommitResponse { topics: topics.collect(), ..Default::default() },
            ))
        }

        10 => {
            let c = Coordinator {
                key: "g".into(),
                node_id: 1,
                host: "h".into(),
                port: 9,
                ..Default::default()
            };
            Some(answer(
                h,
                &FindCoordinatorResponse { coordinators: vec![c], ..Default::default() },
            ))
        }
        _ => None,
    }
}

/// A time range needs two lookups on the same partition.
#[test]
fn a_partition_may_be_asked_for_several_times_at_once() {
    let broker = FakeBroker::start("times", 2, Arc::new(|h, body| coordinates(&h, &body)));
    let c = Consumer::new([("bootstrap.servers", broker.address().as_str())]).unwrap();
    let at = |partition, time| TopicPartitionOffset::new("t", partition, time);
    let rows = c
        .offsets_for_times(&[at(0, 2000), at(1, 3000), at(0, 7000), at(9, 1), at(0, 4000)], LONG)
        .unwrap();
    let reported: Vec<_> =
        rows.iter().map(|r| (r.partition, r.offset, r.error.as_ref().map(|e| e.code))).collect();
    let missing = (9, OFFSET_INVALID, Some(Code::UNKNOWN_PARTITION));
    assert_eq!(reported, [(0, 2, None), (1, 3, None), (0, 7, None), missing, (0, 4, None)]);
}

#[test]
fn async_commits_report_results_and_sync_commits_cause_no_wakeup() {
    let broker = FakeBroker::start("outcomes", 1, Arc::new(|h, body| coordinates(&h, &body)));
    let c = Consumer::new([("bootstrap.servers", broker.address().as_str()), ("group.id", "g")])
        .unwrap();
    let readable = || {
        let mut fds = [PollFd::new(&c.inner().fd, PollFlags::IN)];
        rustix::event::poll(&mut fds, Some(&Timespec::default())).unwrap() == 1
    };
    c.commit_all(Some(&[TopicPartitionOffset::new("t", 0, 5)]), LONG).unwrap();
    assert!(!readable());
    assert_eq!(c.commit_async(None).unwrap_err().code, Code::NO_OFFSET);
    c.commit_async_with_event(None).unwrap();
    c.commit_async_with_event(Some(&[TopicPartitionOffset::new("t", 0, OFFSET_INVALID)])).unwrap();
    assert!(readable());
    let reported = c.poll_events().unwrap().into_iter().map(|e| match e {
        Event::Committed { error, offsets } => (error.map(|e| e.code), offsets.len()),
        e => panic!("{e:?}"),
    });
    assert_eq!(
        reported.collect::<Vec<_>>(),
        [(Some(Code::NO_OFFSET), 0), (Some(Code::NO_OFFSET), 1)]
    );
}

/// An application that committed each message ran into a rebalance, and got an
/// exception though nothing of its own went.
#[test]
fn a_commit_waits_for_the_rebalance() {
    let requested = Arc::new(AtomicUsize::new(0));
    let counted = requested.clone();
    let broker = FakeBroker::start(
        "sharing",
        1,
        Arc::new(move |h, body| {
            if h.api_key == 8 && counted.fetch_add(1, Ordering::SeqCst) < 2 {
                let partitions = vec![OffsetCommitResponsePartition {
                    partition_index: 0,
                    error_code: Code::REBALANCE_IN_PROGRESS.get(),
                }];
                let topics = vec![OffsetCommitResponseTopic {
                    name: "t".into(),
                    partitions,
                    ..Default::default()
                }];
                return Some(answer(&h, &OffsetCommitResponse { topics, ..Default::default() }));
            }
            coordinates(&h, &body)
        }),
    );
    let pairs = [
        ("bootstrap.servers", broker.address()),
        ("group.id", "g".to_owned()),
        ("retry.backoff.ms", "1".to_owned()),
    ];
    let c = Consumer::new(pairs).unwrap();
    assert!(c.commit(Some(&[TopicPartition::new("t", 0).at(1)]), LONG).unwrap()[0].error.is_none());
    assert_eq!(requested.load(Ordering::SeqCst), 3);
}

/// Committing each message creates more commits than a broker answers in that time.
#[test]
fn async_commits_share_a_request() {
    const COMMITS: i64 = 1_000;
    let all_asked = Arc::new((Mutex::new(false), Condvar::new()));
    let (go, requests) = (all_asked.clone(), Arc::new(Mutex::new(Vec::new())));
    let seen = requests.clone();
    let broker = FakeBroker::start(
        "together",
        1,
        Arc::new(move |h, body| {
            if h.api_key == 8 {
                let r =
                    OffsetCommitRequest::decode(&mut Reader::new(&body), h.api_version).unwrap();
                seen.lock().push(r.topics[0].partitions[0].committed_offset);
                let mut all = go.0.lock();
                while !*all && !go.1.wait_for(&mut all, LONG).timed_out() {}
            }
            coordinates(&h, &body)
        }),
    );
    let c = Consumer::new([("bootstrap.servers", broker.address().as_str()), ("group.id", "g")])
        .unwrap();
    for offset in 1..=COMMITS {
        c.commit_async(Some(&[TopicPartitionOffset::new("t", 0, offset)])).unwrap();
    }
    *all_asked.0.lock() = true;
    all_asked.1.notify_all();
    c.close(LONG).unwrap();
    let reported = c.last_events().into_iter().map(|e| match e {
        Event::Committed { error: None, offsets } => offsets[0].offset,
        e => panic!("{e:?}"),
    });
    assert_eq!(reported.collect::<Vec<_>>(), (1..=COMMITS).collect::<Vec<_>>());
    let requests = requests.lock();
    assert!(requests.len() <= 2 && requests.last() == Some(&COMMITS), "{requests:?}");
}

/// An answer stays in memory until its last record is given out; one of fifty partitions took three
/// times the limit.
#[test]
fn fetch_size_is_a_fraction_of_the_queue_limit() {
    let requested = Arc::new(Mutex::new(None));
    let seen = requested.clone();
    let broker = FakeBroker::start(
        "share",
        1,
        Arc::new(move |h, body| {
            if h.api_key == 1 {
                seen.lock().get_or_insert(
                    FetchRequest::decode(&mut Reader::new(&body), h.api_version).unwrap().max_bytes,
                );
            }
            None
        }),
    );
    let c = Consumer::new([
        ("bootstrap.servers", broker.address().as_str()),
        ("queued.max.messages.kbytes", "8192"),
    ])
    .unwrap();
    c.assign(&[TopicPartitionOffset::new("t", 0, 0)]).unwrap();
    let until = Instant::now() + LONG;
    while requested.lock().is_none() && Instant::now() < until {
        c.poll(1, Duration::from_millis(5)).unwrap();
    }
    assert_eq!(*requested.lock(), Some(2 << 20));
}
