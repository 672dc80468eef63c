//! Message decoding with arbitrary bytes, and a single voter on a real disk. tests/quorum covers
//! several voters and faults.

use super::message::{
    AppendResponse, Ballot, PeerStatus, Rejection, Request, RequestBody, Response, SnapshotChunk,
};
use super::types::{
    Entry, LogId, Membership, SnapshotMeta, StoredMembership, Vote, fit_one_log, log_id,
};
use crate::*;
use bytes::Bytes;
use openraft::EntryPayload;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteResponse};
use parking_lot::Mutex;
use proptest::collection::{btree_set, vec};
use proptest::option::of;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::TopicId;
use wellhead_base::env::SystemClock;
use wellhead_log::{AppendInfo, AppendOrigin, LogConfig, LogDir, LogDirOptions, real_disk};
use wellhead_record::{BatchBuilder, BatchRef, BuilderOptions, NO_HEADERS};

fn batch(values: &[&str]) -> MetadataBatch {
    let mut builder = BatchBuilder::new(BuilderOptions::default());
    for v in values {
        builder.append(1_000, None, Some(v.as_bytes()), NO_HEADERS).unwrap();
    }
    MetadataBatch::new(builder.finish().unwrap().into()).unwrap()
}

fn member(n: u8) -> Member {
    let address = Address { listener: "CONTROLLER".into(), host: format!("host-{n}"), port: 9092 };
    Member {
        node_id: i32::from(n),
        directory_id: directory(n),
        addresses: vec![address; usize::from(n % 3)],
    }
}

// ---- messages ----

fn ids() -> impl Strategy<Value = LogId> {
    (0..1_000u64, 0..1_000_000u64).prop_map(|(t, i)| log_id(t, i))
}
fn votes() -> impl Strategy<Value = Vote> {
    (0..2_000u64, any::<u64>(), any::<bool>())
        .prop_map(|(t, n, c)| if c { Vote::new_committed(t, n) } else { Vote::new(t, n) })
}
fn memberships() -> impl Strategy<Value = Membership> {
    btree_set(1..20u8, 1..6).prop_map(|members| {
        let nodes: BTreeMap<u64, Member> =
            members.iter().map(|n| (member(*n).number(), member(*n))).collect();
        let voters = nodes.keys().copied().take(3).collect();
        Membership::new(vec![voters], nodes).unwrap()
    })
}
fn payloads() -> impl Strategy<Value = EntryPayload<MetadataBatch, Membership>> {
    prop_oneof![
        Just(EntryPayload::Blank),
        vec("[a-z]{0,20}", 1..4).prop_map(|v| EntryPayload::Normal(batch(
            &v.iter().map(String::as_str).collect::<Vec<_>>()
        ))),
        memberships().prop_map(EntryPayload::Membership),
    ]
}
fn leaders() -> impl Strategy<Value = Vote> {
    (1_000..2_000u64, any::<u64>()).prop_map(|(t, n)| Vote::new_committed(t, n))
}

fn elections() -> impl Strategy<Value = Ballot> {
    let parts = (any::<u64>(), 1_000..2_000u64, of(ids()), any::<bool>());
    parts.prop_map(|(n, term, last_log_id, is_transfer)| Ballot {
        vote: Vote::new(term, n),
        last_log_id,
        is_transfer,
    })
}

fn asks() -> impl Strategy<Value = RequestBody> {
    let appends = (leaders(), of(ids()), of(ids()), vec(payloads(), 0..5)).prop_map(
        |(vote, prev_log_id, leader_commit, payloads)| {
            let (term, first) = prev_log_id.map_or((0, 0), |p| (p.leader_id.term, p.index + 1));
            let entry = |(n, payload)| Entry { log_id: log_id(term, first + n as u64), payload };
            let entries: Vec<Entry> = payloads.into_iter().enumerate().map(entry).collect();
            let ids: Vec<LogId> =
                prev_log_id.into_iter().chain(entries.iter().map(|e| e.log_id)).collect();
            let leader_commit = leader_commit.filter(|c| ids.iter().all(|id| fit_one_log(id, c)));
            RequestBody::Append(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
        },
    );

    let pieces = (leaders(), ids(), memberships(), vec(any::<u8>(), 1..50), 0..100u64).prop_map(
        |(vote, last, members, bytes, position)| {
            let meta = SnapshotMeta {
                last_log_id: Some(last),
                last_membership: StoredMembership::new(Some(last), members),
            };
            RequestBody::SnapshotChunk(SnapshotChunk {
                vote,
                meta,
                offset: 7,
                epoch: 3,
                total: position + 60,
                position,
                bytes: bytes.into(),
            })
        },
    );

    prop_oneof![
        appends,
        elections().prop_map(RequestBody::Vote),
        elections().prop_map(RequestBody::PreVote),
        pieces,
        (votes(), of(ids()), memberships())
            .prop_map(|(v, at, m)| RequestBody::Members(v, StoredMembership::new(at, m))),
        (leaders(), any::<u64>(), of(ids())).prop_map(|(v, to, last)| RequestBody::TransferLeader(
            TransferLeaderRequest::new(v, to, last)
        )),
    ]
}

fn answers() -> impl Strategy<Value = Response> {
    prop_oneof![
        Just(Response::Append(AppendResponse::Success)),
        Just(Response::Append(AppendResponse::Conflict)),
        votes().prop_map(|v| Response::Append(AppendResponse::HigherVote(v))),
        (votes(), any::<bool>(), of(ids())).prop_map(|(vote, vote_granted, last_log_id)| {
            Response::Vote(VoteResponse { vote, vote_granted, last_log_id })
        }),
        votes().prop_map(Response::Installed),
        any::<u64>().prop_map(Response::Next),
        Just(Response::TransferLeader(Ok(()))),
        (votes(), of(ids()), of(ids()), memberships()).prop_map(|(vote, last, committed, m)| {
            let (members, fingerprints) = (StoredMembership::new(last, m), [(3, 7), (4, 9)].into());
            Response::PeerStatus(PeerStatus {
                vote,
                last,
                committed,
                leads: true,
                members,
                fingerprints,
            })
        }),
        Just(Response::Rejected(Rejection::NeedsMembers)),
        Just(Response::Rejected(Rejection::WrongRecipient)),
        Just(Response::Rejected(Rejection::Version(7))),
    ]
}

proptest! {
    #[test]
    fn messages_are_read_as_they_were_written(
        to in any::<u64>(),
        body in asks(),
        answer in answers(),
    ) {
        let request = Request { from: body.vote().leader_id.voted_for, to, body };
        prop_assert_eq!(Request::decode(request.encode()).unwrap(), request);
        prop_assert_eq!(Response::decode(answer.encode()).unwrap(), answer);
    }

    /// Whatever becomes of a message, it is refused or it is one that openraft can be given.
    #[test]
    fn damaged_messages_do_no_harm(
        body in asks(),
        at in any::<prop::sample::Index>(),
        byte in any::<u8>(),
        cut in any::<prop::sample::Index>(),
    ) {
        let whole = Request { from: body.vote().leader_id.voted_for, to: 2, body }.encode();
        prop_assert!(Request::decode(whole.slice(..cut.index(whole.len()))).is_err());
        let mut bytes = whole.to_vec();
        let at = at.index(bytes.len());
        bytes[at] = byte;
        if let Ok(Request { body: RequestBody::Append(a), .. }) = Request::decode(bytes.into()) {
            let first = a.prev_log_id.map_or(0, |p| p.index + 1);
            for (next, e) in (first..).zip(&a.entries) {
                prop_assert_eq!(e.log_id.index, next);
                prop_assert!(e.log_id.leader_id.term <= a.vote.leader_id.term);
            }
        }
    }

    #[test]
    fn random_bytes_are_refused(bytes in vec(any::<u8>(), 0..200)) {
        let _ = Response::decode(bytes.clone().into());
        let mut known = bytes;
        known.insert(0, VERSION);
        let _ = Request::decode(known.into());
    }
}

/// Voters of different versions interoperate, so the encoding must not change.
#[test]
fn a_request_for_votes_in_bytes() {
    let ask = Ballot { vote: Vote::new(5, 1), last_log_id: Some(log_id(4, 9)), is_transfer: false };
    let number = |n: u8| [0, 0, 0, 0, 0, 0, 0, n];
    let expected = [
        &[1, 1][..],
        &number(1),
        &number(2),
        &number(5),
        &number(1),
        &[0, 1],
        &number(4),
        &number(9),
        &[0],
    ]
    .concat();
    assert_eq!(Request { from: 1, to: 2, body: RequestBody::Vote(ask) }.encode(), expected);
}

#[test]
fn answers_to_appends_in_bytes() {
    let number = |n: u8| [0, 0, 0, 0, 0, 0, 0, n];
    let higher_vote = [&[1, 3][..], &number(5), &number(1), &[1]].concat();
    for (response, expected) in [
        (AppendResponse::Success, vec![1, 0]),
        (AppendResponse::Conflict, vec![1, 2]),
        (AppendResponse::HigherVote(Vote::new_committed(5, 1)), higher_vote),
    ] {
        assert_eq!(Response::Append(response).encode(), expected);
    }
}

#[test]
fn a_transfer_waives_only_the_lease_of_the_previous_term() {
    let transfer = Ballot { vote: Vote::new(5, 2), last_log_id: None, is_transfer: true };
    let waived = |ballot: Ballot, mine| ballot.into_request(mine).leadership_transfer_from;
    let leader = Vote::new_committed(4, 1);

    assert_eq!(waived(transfer, leader), Some(leader));
    assert_eq!(Ballot::from(transfer.into_request(leader)), transfer);
    assert_eq!(waived(Ballot { is_transfer: false, ..transfer }, leader), None);
    for other in [Vote::new_committed(3, 1), Vote::new_committed(5, 3), Vote::new(4, 1)] {
        assert_eq!(waived(transfer, other), None, "{other}");
    }
}

#[test]
fn lengths_are_not_trusted() {
    let vote = Vote::new_committed(5, 1);
    let empty =
        AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
    let mut bytes = Request { from: 1, to: 2, body: RequestBody::Append(empty) }.encode().to_vec();
    let n = bytes.len();
    for count in [1, 4_000, 4_097, u32::MAX] {
        bytes[n - 4..].copy_from_slice(&count.to_be_bytes());
        assert_eq!(
            Request::decode(bytes.clone().into()),
            Err(Rejection::Malformed),
            "{count} entries"
        );
    }
    assert_eq!(Request::decode(Bytes::from_static(&[9, 0, 0])), Err(Rejection::Version(VERSION)));
    // The required part of a later version's response can be decoded.
    assert_eq!(
        Response::decode(Bytes::from_static(&[9, 255, 1, 3, 77])),
        Ok(Response::Rejected(Rejection::Version(3)))
    );
}

#[test]
fn a_batch_is_one_whole_batch() {
    let good = batch(&["a", "b"]);
    assert_eq!(good.records(), 2);
    let twice = [&good.bytes()[..], &good.bytes()[..]].concat();
    let mut damaged = good.bytes().to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    for bad in [twice, damaged, Vec::new(), good.bytes()[..30].to_vec()] {
        assert!(MetadataBatch::new(bad.into()).is_err());
    }
}

// ---- one voter ----

/// The values that were replayed, with their offsets.
#[derive(Default)]
struct Values(Mutex<Vec<(i64, String)>>);

impl ReplicatedState for Values {
    fn restore(&self, _offset: i64, snapshot: &[u8]) -> Result<(), String> {
        let text = String::from_utf8(snapshot.to_vec()).map_err(|e| e.to_string())?;
        let lines = text.lines().filter_map(|l| {
            l.split_once(' ').and_then(|(o, v)| Some((o.parse().ok()?, v.to_owned())))
        });
        *self.0.lock() = lines.collect();
        Ok(())
    }
    fn replay(&self, batch: &BatchRef<'_>) -> Result<(), String> {
        let mut scratch = Vec::new();
        for (n, r) in batch.records(&mut scratch, 1 << 20).map_err(|e| e.to_string())?.enumerate() {
            let value = r.map_err(|e| e.to_string())?.value.unwrap_or_default().to_vec();
            self.0.lock().push((
                batch.base_offset() + n as i64,
                String::from_utf8(value).map_err(|e| e.to_string())?,
            ));
        }
        Ok(())
    }
    fn snapshot(&self) -> Result<Vec<u8>, String> {
        Ok(self.0.lock().iter().flat_map(|(o, v)| format!("{o} {v}\n").into_bytes()).collect())
    }
}

struct NoPeers;
impl Peers for NoPeers {
    fn send(
        &self,
        _: &Member,
        _: Bytes,
        _: bool,
        _: Duration,
    ) -> BoxFuture<'static, io::Result<Bytes>> {
        Box::pin(async { Err(io::ErrorKind::NotConnected.into()) })
    }
}

fn options(path: &Path, me: Member) -> (QuorumOptions, Arc<Values>) {
    let clock = Arc::new(SystemClock::default());
    let dir = LogDir::open(path, real_disk(), clock.clone(), LogDirOptions::default()).unwrap();
    let metadata =
        dir.partition("__cluster_metadata", 0, TopicId::METADATA, LogConfig::default()).unwrap();
    let image = Arc::new(Values::default());
    let (disk, peers, times) = (
        real_disk(),
        Arc::new(NoPeers),
        QuorumTiming { snapshot_entries: 5, ..QuorumTiming::default() },
    );
    (
        QuorumOptions {
            me,
            disk,
            clock,
            blocking: Blocking::Threads,
            seed: 1,
            dir,
            metadata,
            image: image.clone(),
            peers,
            times,
        },
        image,
    )
}

async fn leads(quorum: &Quorum) {
    let mut status = quorum.status();
    while !status.is_leader {
        status = quorum.changed(&status).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_alone_becomes_the_first_voter() {
    let dir = tempfile::tempdir().unwrap();
    // As released: the metadata log is written with a sync, and no quorum is there.
    {
        let (o, _) = options(dir.path(), member(1));
        for (values, last) in [(&["a", "b"][..], 1), (&["c"], 2)] {
            let info = AppendInfo {
                leader_epoch: 0,
                origin: AppendOrigin::Coordinator,
                now_ms: o.clock.wall_ms(),
            };
            assert_eq!(
                o.metadata.append(&mut batch(values).bytes().to_vec(), info).unwrap().last_offset,
                last
            );
        }
        o.metadata.flush().unwrap();
        // It is no voter's directory, and nothing is taken from it unasked.
        let refused = Quorum::open(o).await.err().unwrap().to_string();
        assert!(refused.contains("metadata of its own"), "{refused}");
    }

    let mut expected: Vec<_> =
        ["a", "b", "c"].iter().enumerate().map(|(n, v)| (n as i64, (*v).to_owned())).collect();
    for life in 0..3 {
        let (o, image) = options(dir.path(), member(1));
        if life == 0 {
            *image.0.lock() = expected.clone();
        }
        Quorum::begin(&o, None).unwrap();
        let log_dir = o.dir.clone();
        let quorum = Quorum::open(o).await.unwrap();
        leads(&quorum).await;
        assert_eq!(*image.0.lock(), expected, "life {life}");

        for n in 0..8 {
            let value = format!("{life}-{n}");
            let committed = quorum.propose(batch(&[&value])).await.unwrap();
            assert_eq!(committed.offset, expected.len() as i64);
            expected.push((committed.offset, value));
        }
        assert_eq!(*image.0.lock(), expected);
        let status = quorum.status();
        assert_eq!((status.leader, status.voters), (Some(member(1)), vec![member(1)]));

        quorum.close().await;
        assert!(matches!(quorum.propose(batch(&["late"])).await, Err(QuorumError::Stopped(_))));
        drop(quorum);
        log_dir.close().unwrap();
    }
}

/// A re-elected leader rejects decisions from its earlier term.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_decision_belongs_to_its_term() {
    let dir = tempfile::tempdir().unwrap();
    let mut before = None;
    for life in 0..2 {
        let (o, image) = options(dir.path(), member(1));
        Quorum::begin(&o, None).unwrap();
        let log_dir = o.dir.clone();
        let quorum = Quorum::open(o).await.unwrap();
        let term = quorum.leader_term_changed(None).await.unwrap().unwrap();
        assert_eq!(image.0.lock().len(), life, "all that was committed is here");
        if let Some(before) = before {
            assert!(before < term);
            let refused = quorum.propose_in(before, batch(&["old"])).await;
            assert_eq!(refused, Err(QuorumError::NotLeader(Some(member(1)))));
        }
        assert!(quorum.propose_in(term + 1, batch(&["early"])).await.is_err());
        assert_eq!(quorum.propose_in(term, batch(&["new"])).await.unwrap().offset, life as i64);
        before = Some(term);
        quorum.close().await;
        assert_eq!(quorum.leader_term(), None);
        drop(quorum);
        log_dir.close().unwrap();
    }
}

/// Directory ids are random; a voter's number is derived from the whole id.
fn directory(n: u8) -> TopicId {
    let mut id = [0; 16];
    id[0] = n;
    TopicId::from_random(id)
}

/// The status reflects a commit shortly afterwards.
async fn learns(quorum: &Quorum, learners: &[Member]) {
    let mut now = quorum.status();
    while now.learners != learners {
        let next = tokio::time::timeout(Duration::from_secs(30), quorum.changed(&now)).await;
        now =
            next.unwrap_or_else(|_| panic!("{:?} learn, not {learners:?}", now.learners)).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_are_added_changed_and_removed() {
    let dir = tempfile::tempdir().unwrap();
    let (o, _) = options(dir.path(), member(1));
    Quorum::begin(&o, None).unwrap();
    let _log_dir = o.dir.clone();
    let quorum = Quorum::open(o).await.unwrap();
    leads(&quorum).await;
    quorum.add(member(2)).await.unwrap();
    quorum.add(member(2)).await.unwrap();
    learns(&quorum, &[member(2)]).await;
    let moved = Member { addresses: member(1).addresses, ..member(2) };
    quorum.add(moved.clone()).await.unwrap();
    learns(&quorum, &[moved]).await;
    // Its directory was wiped, so it is a new member that replaces the old one.
    let replacement = Member { directory_id: directory(77), ..member(2) };
    quorum.add(replacement.clone()).await.unwrap();
    learns(&quorum, std::slice::from_ref(&replacement)).await;
    for (refused, expected) in [
        (quorum.set_voters(Vec::new()).await, "needs a voter"),
        (quorum.set_voters(vec![member(5)]).await, "is not in this cluster yet"),
        (quorum.remove(&member(1)).await, "the only voter cannot leave"),
    ] {
        let refused = refused.unwrap_err().to_string();
        assert!(refused.contains(expected), "{refused}");
    }
    quorum.remove(&replacement).await.unwrap();
    quorum.remove(&replacement).await.unwrap();
    learns(&quorum, &[]).await;
    assert_eq!(quorum.status().members().collect::<Vec<_>>(), [&member(1)]);
}

// ---- peer messages ----

/// Log ids as they are near the log of a young voter.
fn near() -> impl Strategy<Value = LogId> {
    (0..5u64, 0..14u64).prop_map(|(t, i)| log_id(t, i))
}

/// Other nodes, and the voter itself, which no peer may impersonate.
fn speakers() -> impl Strategy<Value = u64> {
    prop_oneof![5 => 7..9u64, 1 => Just(member(1).number())]
}

/// Requests of every kind that contradict the log that they meet, or each other.
fn odd_asks() -> impl Strategy<Value = RequestBody> {
    let leader = || (0..6u64, speakers()).prop_map(|(t, n)| Vote::new_committed(t, n));
    let entries = vec((near(), payloads()), 0..4).prop_map(|all| {
        all.into_iter().map(|(log_id, payload)| Entry { log_id, payload }).collect()
    });
    let appends = (leader(), of(near()), of(near()), entries, any::<bool>()).prop_map(
        |(vote, prev_log_id, leader_commit, entries, follow)| {
            let mut entries: Vec<Entry> = entries;
            if follow {
                let (term, first) = prev_log_id.map_or((0, 0), |p| (p.leader_id.term, p.index + 1));
                entries.iter_mut().zip(first..).for_each(|(e, index)| {
                    e.log_id = log_id(term.max(e.log_id.leader_id.term), index);
                });
                entries.sort_by_key(|e| e.log_id.index);
            }
            RequestBody::Append(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
        },
    );

    let pieces = (leader(), of(near()), of(near()), memberships()).prop_map(
        |(vote, last_log_id, members_at, members)| {
            let meta = SnapshotMeta {
                last_log_id,
                last_membership: StoredMembership::new(members_at, members),
            };
            let (offset, epoch) =
                last_log_id.map_or((0, 0), |l| (l.index as i64, l.leader_id.term as i32));
            RequestBody::SnapshotChunk(SnapshotChunk {
                vote,
                meta,
                offset,
                epoch,
                total: 4,
                position: 0,
                bytes: Bytes::from_static(b"1 a\n"),
            })
        },
    );

    let votes = (0..6u64, speakers(), of(near()), any::<[bool; 2]>()).prop_map(
        |(t, n, last_log_id, [is_transfer, pre])| {
            let request = Ballot { vote: Vote::new(t, n), last_log_id, is_transfer };
            if pre { RequestBody::PreVote(request) } else { RequestBody::Vote(request) }
        },
    );

    let transfers = (leader(), 1..9u64, of(near())).prop_map(|(v, to, last)| {
        RequestBody::TransferLeader(TransferLeaderRequest::new(v, to, last))
    });

    prop_oneof![
        6 => appends,
        2 => pieces,
        2 => votes,
        1 => transfers,
    ]
}

/// Invalid peer messages are rejected before they can stop openraft.
#[test]
fn no_peer_message_crashes_a_voter() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let config = ProptestConfig { cases: 60, ..ProptestConfig::default() };
    proptest!(config, |(asks in vec(odd_asks(), 1..40))| {
        let dir = tempfile::tempdir().unwrap();
        runtime.block_on(async {
            let (o, _) = options(dir.path(), member(1));
            Quorum::begin(&o, None).unwrap();
            let log_dir = o.dir.clone();
            let options = QuorumOptions { blocking: Blocking::Inline, ..o };
            let quorum = Quorum::open(options).await.unwrap();
            leads(&quorum).await;
            for value in ["a", "b", "c"] {
                quorum.propose(batch(&[value])).await.unwrap();
            }
            let me = member(1).number();
            for body in asks {
                let from = Some(body.vote().leader_id.voted_for).filter(|n| *n != me).unwrap_or(7);
                let request = Request { from, to: me, body };
                let description = format!("{request:?}");
                quorum.receive(request.encode()).await;
                assert_eq!(quorum.status().failed, None, "after {description}");
            }
            quorum.close().await;
            drop(quorum);
            log_dir.close().unwrap();
        });
    });
}
