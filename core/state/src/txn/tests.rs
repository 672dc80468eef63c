//! Tests of the transaction state machine. Many reproduce the Kafka bug that they name.

use super::TransactionState::*;
use super::manager::{COMPLETION_LINGER_MS, HOLD_MS, REWRITE_BACKOFF_MS};
use super::*;
use crate::group::{KeyValue, Now};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::mem::take;
use wellhead_base::Code;

type Response = Result<Reply, Code>;

const TIMEOUT_MS: i32 = 60_000;
/// The last epoch that a client can have.
const LAST: i16 = i16::MAX - 1;
const FENCED: Response = Err(Code::PRODUCER_FENCED);
const INVALID_STATE: Response = Err(Code::INVALID_TXN_STATE);
const UNAVAILABLE: Response = Err(Code::COORDINATOR_NOT_AVAILABLE);
const COMMIT: bool = true;
const ABORT: bool = false;
const V1: bool = false;
const V2: bool = true;

/// Producer 7, which the id has at first.
fn p(epoch: i16) -> ProducerEpoch {
    ProducerEpoch { id: 7, epoch }
}
/// Its replacement.
const ROTATED: ProducerEpoch = ProducerEpoch { id: 8, epoch: 0 };

fn init(current: Option<ProducerEpoch>) -> Request {
    Request::Init { timeout_ms: TIMEOUT_MS, current, embedded_in: None, unused_id: None }
}
fn add(producer: ProducerEpoch, index: i32) -> Request {
    Request::Add { producer, partitions: vec![("t".into(), index)], v2: false }
}
fn verify(producer: ProducerEpoch) -> Request {
    Request::Verify { producer, partitions: vec![("t".into(), 0), ("t".into(), 1)] }
}
fn end(producer: ProducerEpoch, commit: bool, v2: bool) -> Request {
    Request::End { producer, commit, v2, unused_id: None }
}
#[expect(clippy::unnecessary_wraps)]
fn granted(producer: ProducerEpoch) -> Response {
    Ok(Reply::Producer(producer))
}
#[expect(clippy::unnecessary_wraps)]
fn enrolled(partitions: &[bool]) -> Response {
    Ok(Reply::Enrolled(partitions.to_vec()))
}

/// The coordinator of the transactional id "id". A request is its own token.
struct Coordinator {
    manager: TransactionManager<Request>,
    now: Now,
    log: Vec<KeyValue>,
    next_producer_id: i64,
}

impl Coordinator {
    fn new() -> Self {
        let now = Now { mono_ms: 0, wall_ms: 1_000_000 };
        Self { manager: TransactionManager::default(), now, log: Vec::new(), next_producer_id: 7 }
    }
    fn idle(epoch: i16) -> Self {
        let mut c = Self::new();
        assert_eq!(c.call(init(None)), granted(p(0)));
        c.restore(|m| m.producer.epoch = epoch);
        c
    }
    fn ongoing(epoch: i16) -> Self {
        let mut c = Self::idle(epoch);
        assert_eq!(c.call(add(p(epoch), 0)), enrolled(&[true]));
        c
    }
    fn restore(&mut self, change: impl FnOnce(&mut TransactionMetadata)) {
        let mut metadata = self.metadata().clone();
        change(&mut metadata);
        self.log.push(codec::encode("id", Some(&metadata)));
        self.fail_over();
    }
    fn metadata(&self) -> &TransactionMetadata {
        self.manager.get("id").unwrap()
    }
    fn send(&mut self, request: Request) {
        self.manager.handle(self.now, &"id".into(), request.clone(), request);
    }
    /// Returns the number of records in each write.
    fn sync(&mut self) -> Vec<usize> {
        let mut writes = Vec::new();
        while let Some((records, write)) = self.manager.poll_write() {
            let bytes =
                records.iter().map(|(k, v)| k.len() + v.as_deref().map_or(0, <[u8]>::len) + 20);
            assert!(bytes.sum::<usize>() + 61 <= BATCH_BYTES_MAX);
            writes.push(records.len());
            self.log.extend(records);
            self.manager.on_write_complete(self.now, write, Ok(()));
        }
        writes
    }
    fn fail_writes(&mut self) {
        while let Some((_, write)) = self.manager.poll_write() {
            self.manager.on_write_complete(self.now, write, Err(Code::KAFKA_STORAGE_ERROR));
        }
    }
    /// Repeats the requests that need a producer id.
    fn answered(&mut self) -> Vec<(Request, Response)> {
        let mut replies = take(&mut self.manager.effects.replies);
        for (mut request, _) in replies.extract_if(.., |(_, r)| *r == Ok(Reply::NeedsProducerId)) {
            if let Request::Init { unused_id, .. } | Request::End { unused_id, .. } = &mut request {
                assert_eq!(unused_id.replace(self.next_producer_id), None);
            }
            self.next_producer_id += 1;
            self.send(request);
        }
        replies
    }
    fn replies(&mut self) -> Vec<Response> {
        self.answered().into_iter().map(|(_, reply)| reply).collect()
    }
    fn write_markers(&mut self) -> Vec<Markers> {
        let markers = take(&mut self.manager.effects.markers);
        for m in &markers {
            self.manager.on_markers_written(self.now, m);
        }
        markers
    }
    /// Writes markers only if the request waits for them.
    fn call(&mut self, request: Request) -> Response {
        self.send(request);
        for _ in 0..4 {
            self.sync();
            if let Some(reply) = self.replies().pop() {
                return reply;
            }
            self.write_markers();
        }
        panic!("no reply")
    }
    fn advance(&mut self, ms: impl Into<i64>) {
        let ms = ms.into();
        self.now = Now { mono_ms: self.now.mono_ms + ms, wall_ms: self.now.wall_ms + ms };
        if self.manager.next_deadline().is_some_and(|at| at <= self.now.mono_ms) {
            self.manager.on_deadline(self.now);
        }
        assert!(self.manager.next_deadline().is_none_or(|at| at > self.now.mono_ms));
    }
    fn fail_over(&mut self) {
        self.manager = TransactionManager::default();
        for (key, value) in &self.log {
            self.manager.replay(key, value.as_deref()).unwrap();
        }
        self.manager.on_loaded(self.now);
    }
    /// Checks a response before and after the markers, and after a failover at each point.
    fn always(&mut self, request: &Request, expected: &Response) {
        for _ in 0..2 {
            assert_eq!(self.call(request.clone()), *expected);
            self.fail_over();
            assert_eq!(self.call(request.clone()), *expected);
            self.write_markers();
        }
    }
}

#[test]
fn replies_and_markers_wait_until_their_record_is_durable() {
    let mut c = Coordinator::idle(0);
    for request in [add(p(0), 0), verify(p(0)), add(p(0), 0), add(p(0), 1)] {
        c.send(request);
    }
    assert_eq!((c.replies(), c.sync()), (vec![], vec![2]));
    assert_eq!(c.replies()[..2], [enrolled(&[true]), enrolled(&[true, false])]);
    c.send(end(p(0), COMMIT, V2));
    assert_eq!((c.replies(), c.write_markers()), (vec![], vec![]));
    assert_eq!((c.sync(), c.replies()), (vec![1], vec![granted(p(1))]));
    let [markers] = &c.write_markers()[..] else { panic!() };
    // A v2 marker has the bumped epoch (KAFKA-19446).
    assert_eq!(
        (markers.producer, markers.commit, markers.v2, markers.partitions.len()),
        (p(1), COMMIT, V2, 2)
    );
}

#[test]
fn an_early_enrolment_is_held_and_shares_a_write_with_the_completion() {
    for (v2, next) in [(V1, p(0)), (V2, p(1))] {
        let mut c = Coordinator::ongoing(0);
        assert_eq!(c.call(end(p(0), COMMIT, v2)), granted(next));
        assert_eq!(c.call(verify(next)), enrolled(&[false, false]));
        c.send(add(next, 1));
        assert_eq!((c.sync(), c.replies()), (vec![], vec![]));
        c.write_markers();
        assert_eq!((c.sync(), c.replies()), (vec![2], vec![enrolled(&[true])]));
        assert_eq!(c.call(verify(next)), enrolled(&[false, true]));
    }
}

#[test]
fn markers_are_resumed_until_the_completion_is_durable() {
    let mut c = Coordinator::ongoing(0);
    c.call(end(p(0), COMMIT, V2)).unwrap();
    assert_eq!((c.write_markers().len(), c.sync()), (1, vec![]));
    c.fail_over();
    // The retry has the same epoch (KAFKA-19999).
    assert_eq!(c.write_markers()[0].producer, p(1));
    c.advance(COMPLETION_LINGER_MS);
    assert_eq!(c.sync(), [1]);
    c.fail_over();
    assert_eq!((c.write_markers(), c.metadata().state), (vec![], CompleteCommit));
}

#[test]
fn stalled_markers_stop_holding_requests_but_never_time_out() {
    let mut c = Coordinator::ongoing(0);
    c.call(end(p(0), COMMIT, V1)).unwrap();
    c.send(add(p(0), 0));
    c.manager.fail_pending(Code::NOT_COORDINATOR);
    assert_eq!(c.replies(), [Err(Code::NOT_COORDINATOR)]);
    c.send(add(p(0), 0));
    c.advance(HOLD_MS);
    c.send(init(None));
    assert_eq!(c.replies(), vec![Err(Code::CONCURRENT_TRANSACTIONS); 2]);
    c.advance(TIMEOUT_MS);
    c.manager.expire(c.now, 1);
    assert_eq!((c.sync(), c.metadata().state), (vec![], PrepareCommit));
}

/// Redpanda #3616, KAFKA-18660.
#[test]
fn a_repeated_end_succeeds_and_the_opposite_fails() {
    for (epoch, v2, next) in
        [(0, V1, p(0)), (0, V2, p(1)), (LAST, V1, p(LAST)), (LAST, V2, ROTATED)]
    {
        for commit in [COMMIT, ABORT] {
            let mut c = Coordinator::ongoing(epoch);
            c.always(&end(p(epoch), commit, v2), &granted(next));
            c.always(
                &end(p(epoch), !commit, v2),
                if v2 && !commit { &FENCED } else { &INVALID_STATE },
            );
            assert_eq!(c.call(add(next, 0)), enrolled(&[true]));
        }
    }
}

/// KAFKA-17754.
#[test]
fn a_late_end_does_not_end_the_next_transaction() {
    let mut c = Coordinator::ongoing(0);
    c.call(end(p(0), COMMIT, V2)).unwrap();
    assert_eq!(c.call(add(p(0), 0)), FENCED);
    c.call(add(p(1), 0)).unwrap();
    assert_eq!((c.call(end(p(0), COMMIT, V2)), c.metadata().state), (FENCED, Ongoing));

    // Holding must not widen v1's window.
    c.call(end(p(1), COMMIT, V1)).unwrap();
    c.send(add(p(1), 0));
    c.send(end(p(1), COMMIT, V1));
    c.write_markers();
    assert_eq!(c.metadata().state, Ongoing);
}

/// KAFKA-10080, KAFKA-16352.
#[test]
fn a_marker_result_counts_once() {
    let mut c = Coordinator::ongoing(0);
    c.call(end(p(0), COMMIT, V1)).unwrap();
    let first = c.write_markers().remove(0);
    for (request, state) in [(add(p(0), 0), Ongoing), (end(p(0), COMMIT, V1), PrepareCommit)] {
        c.call(request).unwrap();
        c.manager.on_markers_written(c.now, &first);
        assert_eq!(c.metadata().state, state);
    }
    c.fail_over();
    c.manager.on_markers_written(c.now, &first);
    assert_eq!(c.metadata().state, PrepareCommit);
}

/// KAFKA-19367.
#[test]
fn a_new_producer_aborts_and_fences_its_predecessor() {
    for (epoch, next) in [(0, p(2)), (LAST - 1, ROTATED), (LAST, ROTATED)] {
        let (mut c, old) = (Coordinator::ongoing(epoch), p(epoch));
        let zombie =
            [add(old, 1), verify(old), init(Some(old)), end(old, ABORT, V2), end(old, COMMIT, V1)];
        c.send(init(None));
        assert_eq!((c.sync(), c.replies()), (vec![1], vec![]));
        let markers = &c.manager.effects.markers[0];
        assert_eq!((markers.producer, markers.commit), (p(epoch + 1), ABORT));
        c.fail_over();
        for request in &zombie {
            c.always(request, &FENCED);
        }
        assert_eq!(c.call(init(None)), granted(next));
        for request in &zombie {
            c.always(request, &FENCED);
        }
        c.call(add(next, 0)).unwrap();
        assert_eq!((c.call(init(Some(old))), c.metadata().state), (FENCED, Ongoing));
    }
    let mut c = Coordinator::idle(0);
    assert_eq!(c.call(init(None)), granted(p(1)));
    c.always(&init(Some(p(0))), &FENCED);
}

/// KIP-360.
#[test]
fn a_producer_bumps_its_own_epoch_once_however_often_it_retries() {
    for (epoch, next) in [(0, p(1)), (LAST - 1, p(LAST)), (LAST, ROTATED)] {
        for mut c in [Coordinator::idle(epoch), Coordinator::ongoing(epoch)] {
            c.always(&init(Some(p(epoch))), &granted(next));
            assert_eq!(c.call(end(p(epoch), COMMIT, V1)), FENCED);
            assert_eq!(c.call(verify(next)), enrolled(&[false, false]));
        }
    }
}

/// KAFKA-20785, KAFKA-19690, KAFKA-20090.
#[test]
fn a_timeout_fences_the_transaction_and_lets_its_producer_recover() {
    for (old, next) in [(p(0), p(1)), (p(LAST), ROTATED)] {
        let timed_out = || {
            let mut c = Coordinator::ongoing(old.epoch);
            c.advance(TIMEOUT_MS - 1);
            c.call(add(old, 1)).unwrap();
            c.advance(1);
            assert_eq!((c.metadata().state, c.manager.effects.timed_out.len()), (PrepareAbort, 1));
            c
        };
        for late in [end(old, COMMIT, V1), end(old, COMMIT, V2), add(old, 2), verify(old)] {
            timed_out().always(&late, &FENCED);
        }
        for recovery in [end(old, ABORT, V2), init(Some(old))] {
            let mut c = timed_out();
            c.always(&recovery, &granted(next));
            assert_eq!(c.call(add(next, 0)), enrolled(&[true]));
        }
    }
}

/// KAFKA-20090 can leave this state in a directory of Kafka.
#[test]
fn a_transaction_at_the_reserved_epoch_is_aborted() {
    let mut c = Coordinator::ongoing(0);
    c.restore(|m| m.producer.epoch = i16::MAX);
    assert_eq!(c.call(add(p(i16::MAX), 1)), FENCED);
    assert_eq!(c.call(init(None)), granted(ROTATED));
}

#[test]
fn a_failover_keeps_the_timeout_even_if_the_clocks_differ() {
    for (skew_ms, left_ms) in [(0, 50_000), (-3_600_000, 60_000), (3_600_000, 0)] {
        let mut c = Coordinator::ongoing(0);
        c.advance(10_000);
        c.now.wall_ms += skew_ms;
        c.fail_over();
        assert_eq!(c.manager.next_deadline(), Some(c.now.mono_ms + left_ms));
    }
}

/// KAFKA-18464.
#[test]
fn an_empty_abort_right_after_a_commit_bumps_the_epoch() {
    for (epoch, next) in [(0, p(2)), (LAST - 1, ROTATED)] {
        let mut c = Coordinator::ongoing(epoch);
        c.call(end(p(epoch), COMMIT, V2)).unwrap();
        c.always(&end(p(epoch + 1), ABORT, V2), &granted(next));
        assert_eq!(c.call(end(next, COMMIT, V2)), INVALID_STATE);
    }
    assert_eq!(Coordinator::idle(0).call(end(p(0), ABORT, V1)), INVALID_STATE);
}

#[test]
fn a_deposed_coordinator_rejects_nobody() {
    for (mut c, request, rejection) in [
        (Coordinator::new(), add(p(0), 0), Err(Code::INVALID_PRODUCER_ID_MAPPING)),
        (Coordinator::ongoing(0), add(p(5), 0), FENCED),
        (Coordinator::ongoing(0), verify(p(0)), enrolled(&[true, false])),
        (Coordinator::idle(0), end(p(0), COMMIT, V1), INVALID_STATE),
    ] {
        c.manager.in_cluster = true;
        assert_eq!(c.call(request.clone()), rejection);
        c.send(request);
        c.fail_writes();
        assert_eq!(c.replies(), [UNAVAILABLE]);
    }
    let mut c = Coordinator::ongoing(0);
    c.manager.in_cluster = true;
    c.call(end(p(0), COMMIT, V2)).unwrap();
    assert_eq!(c.call(add(p(5), 0)), Err(Code::CONCURRENT_TRANSACTIONS));
}

/// Under v1, the producer's next transaction at the new coordinator has the same epoch.
#[test]
fn a_deposed_coordinator_does_not_acknowledge_a_later_v1_transaction() {
    let mut c = Coordinator::ongoing(0);
    c.manager.in_cluster = true;
    c.send(add(p(0), 0));
    c.fail_writes();
    assert_eq!(c.replies(), [UNAVAILABLE]);

    let (mut c, commit) = (Coordinator::ongoing(0), || end(p(0), COMMIT, V1));
    c.manager.in_cluster = true;
    assert_eq!(c.call(commit()), granted(p(0)));
    assert_eq!(c.call(commit()), Err(Code::CONCURRENT_TRANSACTIONS));
    c.write_markers();
    assert_eq!(c.call(commit()), granted(p(0)));
    c.send(commit());
    c.fail_writes();
    assert_eq!(c.replies(), [UNAVAILABLE]);
}

/// KAFKA-9666.
#[test]
fn a_failed_write_is_repeated_without_using_up_epochs() {
    let mut c = Coordinator::ongoing(0);
    for _ in 0..3 {
        c.send(init(None));
        c.fail_writes();
        assert_eq!((c.replies(), c.write_markers()), (vec![UNAVAILABLE], vec![]));
    }
    c.advance(REWRITE_BACKOFF_MS);
    assert_eq!((c.sync(), c.write_markers()[0].producer), (vec![1], p(1)));
    assert_eq!(c.call(init(None)), granted(p(2)));

    c.send(add(p(2), 0));
    c.fail_writes();
    assert_eq!(c.replies(), [UNAVAILABLE]);
    assert_eq!(c.call(verify(p(2))), UNAVAILABLE);
    c.always(&verify(p(2)), &enrolled(&[true, false]));
}

#[test]
fn an_idle_id_expires_and_its_producer_gets_a_new_id() {
    let mut c = Coordinator::idle(0);
    c.advance(999);
    c.manager.expire(c.now, 1_000);
    assert!(c.sync().is_empty());
    c.manager.expire(c.now, 999);
    c.always(&add(p(0), 0), &Err(Code::INVALID_PRODUCER_ID_MAPPING));
    assert_eq!(c.call(init(Some(p(0)))), granted(ROTATED));
}

/// KAFKA-13099: too many tombstones for one batch kept all ids from expiring.
#[test]
fn no_write_exceeds_the_batch_limit() {
    let mut c = Coordinator::idle(0);
    for (count, accepted) in [(3_800, true), (3_900, false)] {
        let partitions = (0..count).map(|i| (format!("{i:0249}").into(), 0)).collect();
        assert_eq!(c.call(Request::Add { producer: p(0), partitions, v2: true }).is_ok(), accepted);
    }
    for i in 0..100 {
        let request = Request::Init {
            timeout_ms: 1,
            current: None,
            embedded_in: None,
            unused_id: Some(100 + i),
        };
        c.manager.handle(c.now, &format!("{i:032767}").into(), request.clone(), request);
    }
    c.sync();
    c.manager.expire(c.now, 0);
    assert_eq!(c.sync(), [30, 30, 30, 10]);
    c.fail_over();
    assert_eq!((c.manager.iter().count(), c.metadata().partitions.len()), (1, 3_800));
}

#[test]
fn unknown_record_types_are_skipped_and_unreadable_values_are_errors() {
    let mut c = Coordinator::ongoing(0);
    let (key, Some(value)) = c.log.pop().unwrap() else { panic!() };
    assert_eq!(key[..], *b"\0\0\0\x02id");
    assert_eq!(c.manager.replay(&[0, 9], Some(&[1])), Ok(()));
    assert!((0..value.len()).all(|len| c.manager.replay(&key, Some(&value[..len])).is_err()));
}

proptest! {
    /// Requests of any epoch that was ever granted, between syncs, failures and failovers.
    #[test]
    fn a_v2_transaction_has_one_outcome_on_all_its_partitions(
        epoch in prop_oneof![Just(0), Just(LAST - 2)],
        in_cluster in any::<bool>(),
        steps in prop::collection::vec((0..16, 0..8usize), 0..200),
    ) {
        let (mut c, mut producers) = (Coordinator::idle(epoch), vec![p(epoch)]);
        let (mut outcomes, mut unmarked) = (BTreeMap::new(), Vec::<(ProducerEpoch, _)>::new());
        let settle = [(0, 0), (15, 0)].repeat(3).into_iter().chain([(1, 0)]);

        for (step, n) in steps.into_iter().chain(settle) {
            let producer = producers[producers.len().saturating_sub(1 + n.saturating_sub(5))];
            let mut markers = Vec::new();
            c.manager.in_cluster = in_cluster;
            match step {
                0 => c.advance(TIMEOUT_MS),
                1 | 2 => markers = c.write_markers(),
                3 => c.fail_writes(),
                4 => c.fail_over(),
                5 => c.send(init((n > 3).then_some(producer))),
                6..=8 => c.send(add(producer, n as i32)),
                9 | 10 => c.send(end(producer, step == 9, V2)),
                _ => drop(c.sync()),
            }

            let mut decide = |ProducerEpoch { id, epoch }, commit| {
                assert_eq!(*outcomes.entry((id, epoch)).or_insert(commit), commit);
            };
            for m in markers {
                let ended = ProducerEpoch { epoch: m.producer.epoch - 1, ..m.producer };
                decide(ended, m.commit);
                unmarked.retain(|(owner, at)| *owner != ended || !m.partitions.contains(at));
            }

            for (request, reply) in c.answered() {
                match (request, &reply) {
                    (Request::End { producer, commit, .. }, Ok(_)) => decide(producer, commit),
                    (Request::Add { producer, partitions, .. }, Ok(_)) => {
                        unmarked.push((producer, partitions[0].clone()));
                    }
                    _ => {}
                }
                if let Ok(Reply::Producer(next)) = reply {
                    prop_assert!(next.epoch <= LAST);
                    producers.push(next);
                }
            }
        }

        prop_assert_eq!(unmarked, []);
    }
}

#[test]
fn only_undecided_transactions_of_another_process_are_orphans() {
    for (embedded_in, commits, expected) in [
        (Some(1), false, PrepareAbort),
        (Some(1), true, PrepareCommit),
        (Some(2), false, Ongoing),
        (None, false, Ongoing),
    ] {
        let mut c = Coordinator::idle(LAST);
        c.restore(|m| m.embedded_in = Some(3));
        let init =
            Request::Init { timeout_ms: TIMEOUT_MS, current: None, embedded_in, unused_id: None };
        assert_eq!(c.call(init), granted(ROTATED));
        assert_eq!(c.call(add(ROTATED, 0)), enrolled(&[true]));
        if commits {
            c.call(end(ROTATED, COMMIT, V2)).unwrap();
        }
        let stored = c.metadata().clone();
        c.fail_over();
        assert_eq!(*c.metadata(), stored);
        c.manager.abort_orphans(c.now, &[2, 3]);
        assert_eq!(c.metadata().state, expected);
    }
}
