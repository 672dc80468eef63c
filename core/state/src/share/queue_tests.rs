//! The delivery rules that only queues have, and large numbers of waiting jobs.

use super::AcknowledgeType::{Accept, Release, Renew};
use super::partition::locks::RECONNECT_GRACE_MS;
use super::tests::{Queue, acknowledgements, key};
use super::*;
use crate::group::KeyValue;
use crate::image::ShareSettings;
use std::ops::Range;
use wellhead_base::Code;

const LOCK_MS: i64 = 30_000;

fn queue(change: impl FnOnce(&mut ShareSettings)) -> Queue {
    let mut q = Queue::new(|s| {
        s.is_queue = true;
        change(s);
    });
    (q.holder.scope, q.suspects) = (LockScope::Member, SuspectMode::Confirm);
    q
}

impl Queue {
    /// Returns the lost offsets, and whether they are finished.
    fn send(
        &mut self,
        offsets: Range<i64>,
        kind: AcknowledgeType,
        change: fn(&mut Acknowledgements),
    ) -> Vec<(Range<i64>, bool)> {
        let mut all = acknowledgements(offsets, kind);
        change(&mut all);
        let lost = self.machine.acknowledge(self.now, &self.holder, all).unwrap().lost;
        lost.iter().map(|l| (l.first_offset..l.last_offset + 1, l.finished)).collect()
    }

    fn crash(&mut self) {
        self.machine.release_member(self.now, &self.holder.member, SessionEnd::Disconnected);
        self.pass(RECONNECT_GRACE_MS);
    }
}

#[test]
fn an_unprocessed_job_costs_no_attempt_and_no_back_off() {
    let mut q = queue(|s| (s.delivery_count_limit, s.retry_backoff_ms) = (2, 100));
    q.fetch(0..1);
    q.acknowledge(0..1, Release);
    q.pass(125);
    for round in 0..6 {
        assert_eq!(q.fetch(0..2), [(0..1, 2), (1..2, 1)]);
        q.pass(if round % 3 == 0 { LOCK_MS } else { 0 });
        assert_eq!(q.send(0..2, Release, |a| a.ranges[0].flags.unprocessed = true), []);
        if round % 2 == 0 {
            q.reload();
            q.pass(0);
        }
    }
}

#[test]
fn only_a_crash_in_isolation_counts_against_the_limit() {
    for limit in [1, 2, 5] {
        let mut q = queue(|s| s.delivery_count_limit = limit);
        assert_eq!(q.fetch(0..2), [(0..2, 1)]);
        for count in 2..=limit.max(2) {
            q.crash();
            q.reload();
            assert_eq!([q.fetch(0..2), q.fetch(0..2)], [[(0..1, count)], [(1..2, 2)]]);
            q.send(0..1, Renew, |a| a.ranges[0].flags.isolated = true);
        }
        q.crash();
        q.suspects = SuspectMode::Skip;
        assert_eq!(q.fetch(0..3), [(2..3, 1)]);
        q.suspects = SuspectMode::Run;
        for count in 2..=limit + 1 {
            assert_eq!((q.fetch(0..2), q.machine.totals().discarded), (vec![(1..2, count)], 1));
            q.acknowledge(1..2, Release);
        }
        assert_eq!(q.machine.totals().discarded, 2);
    }
}

#[test]
fn late_acknowledgements_count_unless_another_member_has_the_job() {
    for (backoff_ms, scope) in [(0, LockScope::Session), (100, LockScope::Member)] {
        let mut q = queue(|s| (s.delivery_count_limit, s.retry_backoff_ms) = (1, backoff_ms));
        q.holder.scope = scope;
        q.fetch(0..4);
        q.pass(LOCK_MS);
        assert_eq!([q.acknowledge(0..1, Accept), q.acknowledge(1..2, Renew)], [Code::NONE; 2]);
        q.pass(125);
        q.holder.member = "other".into();
        assert_eq!(q.fetch(0..4), [(2..3, 2)]);
        q.holder = Holder { member: "m".into(), scope: LockScope::Member };
        assert_eq!(q.send(0..5, Accept, |_| {}), [(0..1, true), (2..3, false), (4..5, false)]);
        assert_eq!((q.machine.stats(5).lag, q.machine.totals().discarded), (2, 0));
    }
}

#[test]
fn loads_keep_a_lock_but_do_not_extend_it() {
    let mut q = queue(|_| {});
    q.fetch(0..2);
    q.holder.member = "crashed".into();
    q.fetch(0..3);
    q.holder.member = "m".into();
    q.reload();
    q.pass(LOCK_MS - 1);
    assert_eq!(q.send(0..1, Renew, |a| a.reclaim = true), []);
    assert_eq!(q.fetch(0..4), [(1..2, 1), (3..4, 1)]);
    q.reload();
    q.pass(1);
    assert_eq!([q.fetch(0..4), q.fetch(0..4)], [vec![(2..3, 2)], vec![]]);
}

#[test]
fn a_job_that_crashes_an_embedded_broker_is_a_suspect_at_once() {
    let mut q = queue(|_| {});
    q.fetch(0..1);
    q.holder.scope = LockScope::Process;
    q.fetch(0..3);
    q.reload();
    q.machine.expire_in_process_locks(q.now);
    assert_eq!(q.fetch(0..3), [(1..2, 2)]);
}

#[test]
fn jitter_separates_jobs_that_failed_together() {
    let mut q = queue(|s| (s.retry_backoff_ms, s.retry_backoff_max_ms) = (1_000, 2_000));
    for (shortest_ms, spread_ms) in [(1_000, 250), (1_600, 400)] {
        q.fetch(0..40);
        q.acknowledge(0..40, Release);
        let waiting = [shortest_ms - 1, spread_ms / 2, spread_ms / 2 + 1].map(|ms| {
            q.pass(ms);
            q.machine.stats(40).waiting
        });
        assert!(matches!(waiting, [40, 10..30, 0]), "{waiting:?}");
    }
}

#[test]
fn waiting_jobs_hold_back_no_ready_job() {
    check_waiting_jobs(52_000);
}

#[test]
#[ignore = "slow; `make test-release` runs it"]
fn a_million_waiting_jobs_hold_back_no_ready_job() {
    check_waiting_jobs(1_200_000);
}

const DAY_MS: i64 = 86_400_000;
const BATCH: i64 = 400;

/// Odd offsets are ready. Even ones wait for one or two days: a tenth of them fail once, and the
/// others have distinct, shuffled due times.
struct Workload {
    q: Queue,
    end: i64,
    headers_read: i64,
    accepted: Vec<bool>,
}

impl Workload {
    fn due_ms(offset: i64) -> i64 {
        if offset % 2 == 1 || offset % 20 == 0 { 0 } else { DAY_MS + offset * 7_368_787 % DAY_MS }
    }

    /// Fetches and acknowledges up to the end of the log, without a refill.
    fn sweep(&mut self) {
        let q = &mut self.q;
        while let Some(next) = q.machine.next_fetch_offset(q.suspects).filter(|o| *o < self.end) {
            let batch = next / BATCH * BATCH..(next / BATCH + 1) * BATCH;
            if q.machine.unread_delay_header(batch.clone()).is_some() {
                let due: Vec<_> = batch.clone().map(|o| (o, Self::due_ms(o))).collect();
                q.machine.schedule(q.now, batch.clone(), &due);
                self.headers_read += BATCH;
            }
            for (offsets, count) in q.fetch(batch) {
                for offset in offsets {
                    let due_ms = if count == 1 { Self::due_ms(offset) } else { DAY_MS };
                    assert!(due_ms <= q.now.wall_ms && !self.accepted[offset as usize], "{offset}");
                    let fails = offset % 20 == 0 && count == 1;
                    self.accepted[offset as usize] = !fails;
                    q.acknowledge(offset..offset + 1, if fails { Release } else { Accept });
                }
            }
            q.flush();
        }
    }

    fn drain(&mut self, after_ms: i64) {
        self.q.pass(after_ms);
        while self.q.machine.next_fetch_offset(self.q.suspects) < Some(self.end) {
            let (ranges, bytes) = self.q.machine.footprint();
            assert!(ranges < 6_000 && bytes < 3 * self.end as usize, "{ranges}, {bytes}");
            self.sweep();
            self.q.pass(0);
        }
    }
}

fn replay(log: &[KeyValue]) -> ShareStateManager<()> {
    let mut coordinator = ShareStateManager::default();
    for (key, value) in log {
        assert!(value.as_ref().unwrap().len() < 1_000_000);
        coordinator.replay(key, value.as_deref()).unwrap();
    }
    coordinator
}

fn check_waiting_jobs(jobs: i64) {
    let q = queue(|s| {
        (s.retry_backoff_ms, s.retry_backoff_max_ms) = (DAY_MS, 2 * DAY_MS);
        s.delay_header = Some("due".into());
    });
    let accepted = vec![false; (2 * jobs + BATCH) as usize];
    let mut w = Workload { q, end: 2 * jobs, headers_read: 0, accepted };
    w.drain(0);
    let stats = w.q.machine.stats(w.end);
    assert_eq!((stats.lag, stats.waiting), (jobs, jobs));

    // The coordinator prunes its log, and crashes in the middle of the next snapshot.
    w.q.coordinator.checkpoint(w.q.now, ());
    let mut log: Vec<_> = std::iter::from_fn(|| w.q.coordinator.poll_write()).collect();
    assert!(log.len() > 1);
    log.push(log[0].clone());
    w.q.coordinator = replay(&log);
    w.q.reload();

    // Release 0.3 reads only the first record's batches, and must not lose a job.
    let mut previous = replay(&log[..1]);
    previous.handle(w.q.now, &key(), (), StateRequest::Read { leader_epoch: -1 });
    let state = previous.replies.remove(0).1.unwrap();
    let finished = state.batches.iter().filter(|b| b.1.is_finished()).flat_map(|b| b.0);
    assert!((0..state.start_offset).chain(finished).all(|offset| w.accepted[offset as usize]));

    (w.end, w.headers_read) = (w.end + BATCH, 0);
    w.sweep();
    assert!(w.accepted[w.end as usize - 1] && w.headers_read < 12_000, "{}", w.headers_read);
    for pause_ms in [0, DAY_MS + DAY_MS / 8, DAY_MS] {
        w.drain(pause_ms);
    }
    assert!(w.accepted.iter().all(|accepted| *accepted));
    assert!(w.headers_read < w.end + w.end / 10, "each header is read once per load");
    assert_eq!((w.q.reload().start_offset, w.q.machine.footprint()), (w.end, (1, 0)));
}
