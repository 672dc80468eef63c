//! Scripted poll loops and worker pools against the model of a queue.

use super::pool::{ABANDONED_MAX, OUTAGE_GRACE_MS};
use super::process::DRAIN_WAIT_MS;
use super::queue_model::{Brokers, Record};
use super::requests::PARALLEL_FETCH_STREAK;
use super::tests::{LOCK_MS, assign_at, consumer};
use super::*;
use crate::share::AcknowledgeType::{Accept, Renew};
use crate::share::session::ShareRequest;
use crate::share::{Job, JobOutcome, PoolEvent, ShareBatch};

const MEMBER: u64 = 1;

/// One member, which is assigned partition 0.
struct Script {
    s: ShareState,
    brokers: Brokers,
    online: bool,
    pool: u64,
    started: Vec<Job>,
    cancelled: Vec<Code>,
    ended: Option<Result<()>>,
}

impl Script {
    fn new(is_queue: bool) -> Script {
        let (s, brokers) = (consumer("explicit", &[0]), Brokers::new(is_queue));
        let (pool, started, cancelled, ended) = Default::default();
        Script { s, brokers, online: true, pool, started, cancelled, ended }
    }
    fn with_pool(mut self, workers: usize, job_timeout_ms: i64) -> Script {
        self.pool = self.s.add_pool(workers, job_timeout_ms, Arc::default());
        self.pass(100);
        self
    }
    /// Leaves only the first `count` jobs.
    fn with_jobs(mut self, count: i64) -> Script {
        self.brokers.records.iter_mut().for_each(|(id, record)| record.finished = id.1 >= count);
        self
    }
    fn record(&mut self, offset: i64) -> &mut Record {
        self.brokers.record((0, offset))
    }
    fn locked(&self) -> usize {
        self.brokers.records.values().filter(|r| r.is_locked_by(MEMBER)).count()
    }
    fn offsets(&self) -> Vec<i64> {
        self.started.iter().map(|job| job.id().offset).collect()
    }

    fn pass(&mut self, ms: i64) {
        for _ in 0..ms / 25 {
            self.brokers.advance(25);
            let now = self.brokers.now;
            self.poll_pool();
            for node in 0..2 {
                let Some(request) = self.s.next_request(node, now) else { continue };
                let response = self.online.then(|| self.brokers.handle(MEMBER, node, &request));
                self.s.on_response(node, response.unwrap_or(Err(Code::TRANSPORT.into())), now);
            }
            if now % TICK_MS == 0 {
                self.s.on_tick(now);
            }
        }
    }
    fn poll_pool(&mut self) {
        let polled = self.s.with_pool(self.pool, self.brokers.now, Pool::poll);
        let polled = polled.map(|polled| polled.map_err(|e| self.ended = Some(Err(e))));
        for event in polled.into_iter().flatten().flatten() {
            match event {
                PoolEvent::Start(job) => self.started.push(job),
                PoolEvent::Cancel(_, cause) => self.cancelled.push(cause.code),
                PoolEvent::Stopped => self.ended = Some(Ok(())),
                PoolEvent::Consumer(_) => {}
            }
        }
    }
    fn succeed(&mut self, nth: usize) {
        let (id, now) = (self.started[nth].id(), self.brokers.now);
        self.record(id.offset).succeeded = true;
        self.s.with_pool(self.pool, now, |pool, cx| pool.finish(id, &JobOutcome::Accept, cx));
        self.pass(200);
    }
    fn poll(&mut self, max: usize, timeout_ms: i64) -> Option<ShareBatch> {
        let deadline = self.brokers.now + timeout_ms.max(self.s.take_poll_grace(self.brokers.now));
        loop {
            match self.s.poll(max, self.brokers.now).unwrap().pop() {
                Some(ShareEvent::Records(batch)) => return Some(batch),
                _ if self.brokers.now >= deadline => return None,
                _ => self.pass(25),
            }
        }
    }
    fn accept(&mut self, batch: &ShareBatch, offset: i64) {
        self.record(offset).succeeded = true;
        self.s.acknowledge(batch.id, offset, Accept, None, self.brokers.now).unwrap();
    }
    fn disconnect(&mut self) {
        self.brokers.disconnect(MEMBER, 0);
        self.s.on_disconnect(0, self.brokers.now);
    }
}

#[test]
fn an_occasional_poll_without_a_timeout_gets_jobs_and_wastes_no_attempt() {
    let mut q = Script::new(true).with_jobs(2);
    assert!(q.poll(10, 0).is_none());
    q.pass(300);
    assert_eq!((q.locked(), q.record(0).attempts), (0, 0));
    for offset in 0..2 {
        let batch = q.poll(1, 0).unwrap();
        q.accept(&batch, offset);
        q.pass(2 * LOCK_MS);
    }
    assert!(q.poll(1, 0).is_none());
    q.pass(LOCK_MS);
    assert_eq!(q.s.take_poll_grace(q.brokers.now), 0);
}

#[test]
fn a_poll_loop_keeps_a_queues_locks_while_it_makes_progress() {
    let mut q = Script::new(true).with_jobs(4);
    q.s.cfg.max_poll_interval_ms = 3 * LOCK_MS;
    let batch = q.poll(4, 100).unwrap();
    for offset in 0..3 {
        q.pass(2 * LOCK_MS);
        assert_eq!(q.locked() as i64, 4 - offset);
        q.accept(&batch, offset);
    }
    assert!(q.poll(1, 3 * LOCK_MS).is_none());
    assert!(q.poll(1, 2 * LOCK_MS).is_some(), "a skipped job is delivered again");

    let mut plain = Script::new(false);
    plain.poll(4, 100).unwrap();
    plain.pass(LOCK_MS);
    assert_eq!(plain.locked(), 0);
}

#[test]
fn a_successful_renewal_is_not_an_event() {
    let mut q = Script::new(true);
    q.s.reports.include_successes = true;
    let batch = q.poll(2, 100).unwrap();
    q.s.acknowledge(batch.id, 0, Renew, None, q.brokers.now).unwrap();
    q.accept(&batch, 1);
    q.pass(LOCK_MS);
    let events = q.s.take_events();
    assert!(
        matches!(&events[..], [ShareEvent::Acknowledged(r)] if r.offsets == std::slice::from_ref(&(1..=1)))
    );
}

#[test]
fn a_long_outage_fails_a_commit_but_its_acknowledgement_is_still_sent() {
    let mut q = Script::new(true);
    let batch = q.poll(1, 100).unwrap();
    q.online = false;
    q.disconnect();
    q.accept(&batch, 0);
    let commit = q.s.begin_commit(q.brokers.now);
    q.pass(29_000);
    assert!(q.s.finish_commit(commit).is_none());
    q.pass(2_000);
    let failure = q.s.finish_commit(commit).unwrap().remove(0).1.unwrap_err();
    assert_eq!(failure.code, Code::REQUEST_TIMED_OUT);
    q.online = true;
    q.pass(2_000);
    assert!(q.record(0).finished && q.s.reclaims.is_empty());
}

#[test]
fn a_full_pool_returns_the_surplus_of_another_leader() {
    let mut q = Script::new(true);
    assign_at(&mut q.s, &[0, 1], 0);
    q.s.sessions.values_mut().for_each(|session| session.is_queue = true);
    q.pool = q.s.add_pool(1, i64::MAX, Arc::default());
    q.poll_pool();
    for (node, request) in [0, 1].map(|node| (node, q.s.next_request(node, 0).unwrap())) {
        q.s.on_response(node, q.brokers.handle(MEMBER, node, &request), 0);
    }
    assert_eq!(q.locked(), 2);
    q.pass(75);
    assert_eq!((q.locked(), q.brokers.record((1, 0)).attempts), (1, 0));
}

#[test]
fn leaders_with_a_backlog_take_turns_unless_the_jobs_are_quick() {
    let cases = [(0, 1, &[1, 1][..]), (25, 1, &[1]), (0, 8, &[8, 8]), (25, 8, &[4, 4])];
    for (job_ms, demand, fetches) in cases {
        let mut q = Script::new(true);
        for offset in 0..PARALLEL_FETCH_STREAK {
            let batch = q.poll(1, 100).unwrap();
            q.pass(job_ms);
            q.accept(&batch, offset.into());
        }
        q.pass(25);
        assign_at(&mut q.s, &[0, 1], q.brokers.now);
        q.s.sessions.values_mut().for_each(|s| (s.is_queue, s.had_records) = (true, true));
        q.poll(demand, 0);
        let sizes = (0..2).filter_map(|node| match q.s.next_request(node, q.brokers.now)? {
            ShareRequest::Fetch(fetch) => Some(fetch.max_records),
            ShareRequest::Acknowledge(other) => panic!("{other:?}"),
        });
        assert_eq!(sizes.collect::<Vec<_>>(), fetches);
    }
}

#[test]
fn a_suspect_does_not_stall_a_pool_behind_a_long_job_and_does_not_starve() {
    let mut q = Script::new(true);
    q.record(1).suspect = true;
    q = q.with_jobs(2).with_pool(3, i64::MAX);
    q.record(2).finished = false;
    q.pass(DRAIN_WAIT_MS / 2);
    assert_eq!(q.offsets(), [0]);
    q.pass(DRAIN_WAIT_MS);
    assert_eq!((q.offsets(), q.locked()), (vec![0, 2], 2));
    q.succeed(0);
    q.record(3).finished = false;
    q.pass(2 * DRAIN_WAIT_MS);
    q.succeed(1);
    assert_eq!(q.offsets(), [0, 2, 1]);
    q.succeed(2);
    assert_eq!((q.offsets(), q.record(1).attempts), (vec![0, 2, 1, 3], 0));
}

#[test]
fn outside_a_queue_a_redelivery_goes_to_the_running_handler() {
    let mut q = Script::new(false).with_jobs(1).with_pool(2, i64::MAX);
    q.disconnect();
    q.pass(3 * LOCK_MS);
    q.succeed(0);
    assert!(q.record(0).finished && q.cancelled.is_empty() && q.started.len() == 1);
}

#[test]
fn outside_a_queue_no_job_starts_beside_a_fifth_delivery() {
    let mut q = Script::new(false).with_jobs(2);
    (q.record(0).runs, q.record(1).runs) = (4, 4);
    q = q.with_pool(2, i64::MAX);
    q.pass(2 * LOCK_MS);
    assert_eq!(q.offsets(), [0]);
    q.succeed(0);
    assert_eq!(q.offsets(), [0, 1]);
}

#[test]
fn a_handler_is_cancelled_when_its_renewal_is_refused_or_overdue() {
    let mut q = Script::new(true).with_pool(2, i64::MAX);
    q.record(0).finished = true;
    q.pass(LOCK_MS);
    assert_eq!(q.cancelled, [Code::INVALID_RECORD_STATE]);
    q.online = false;
    q.pass(OUTAGE_GRACE_MS);
    assert!(!q.started[1].is_cancelled());
    q.pass(LOCK_MS + TICK_MS);
    assert!(q.started[1].is_cancelled());
}

#[test]
fn a_job_that_shutdown_interrupts_is_not_accepted_and_costs_no_attempt() {
    let mut q = Script::new(true).with_pool(2, i64::MAX);
    q.s.with_pool(q.pool, q.brokers.now, |pool, cx| pool.stop(2 * LOCK_MS, cx));
    q.pass(3 * LOCK_MS);
    assert!(q.cancelled == [Code::DESTROY; 2] && q.ended.is_none() && q.started[0].is_cancelled());
    q.succeed(0);
    q.succeed(1);
    assert_eq!(
        (q.record(0).finished, q.record(0).attempts, q.record(1).finished),
        (false, 0, true)
    );
    assert_eq!((q.locked(), q.ended), (0, Some(Ok(()))));
}

#[test]
fn timeouts_restore_capacity_until_too_many_handlers_hang() {
    let mut q = Script::new(true).with_pool(1, 10);
    assign_at(&mut q.s, &[0, 1], q.brokers.now);
    q.pass(30_000);
    assert_eq!(q.cancelled, [Code::TIMED_OUT; ABANDONED_MAX + 1]);
    assert_eq!(q.ended.unwrap().unwrap_err().code, Code::CRIT_SYS_RESOURCE);
}
