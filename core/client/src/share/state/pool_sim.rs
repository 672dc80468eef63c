//! A seeded simulation of two processes with two worker pools each, against a model of a queue on
//! two brokers. Every run has disconnects, lost responses, leader changes and stalled runtimes.
//!
//! Always: a job does not run twice at once in a process; a suspect runs alone; only a job that
//! succeeded is accepted; a handler whose lock is lost is cancelled; and the queue drains.

use super::pool::OUTAGE_GRACE_MS;
use super::queue_model::{ATTEMPTS, Brokers, PARTITIONS, RecordId, Response};
use super::tests::{LOCK_MS, assign_at, consumer};
use super::*;
use crate::share::session::ShareRequest;
use crate::share::{Job, JobOutcome, PoolEvent};
use wellhead_base::env::Rng;
use wellhead_base::lock::Mutex;

const STEP_MS: i64 = 25;
const FAULTY_MS: i64 = 12_000;
const JOB_TIMEOUT_MS: i64 = 16_000;
const FAILS: RecordId = (0, 1);
const HANGS: RecordId = (1, 2);
const POISON: RecordId = (0, 3);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scenario {
    /// No job runs again unless it failed, and no handler loses its lock.
    Planned,
    /// With a poison job and long network partitions. No healthy job becomes a dead letter.
    Crashes,
    /// The brokers lack the queue protocol.
    Kafka,
}

struct Handler {
    job: Job,
    record: RecordId,
    started_ms: i64,
    ends_ms: i64,
    /// When the broker last had the lock for this member.
    locked_ms: i64,
    is_suspect: bool,
}

struct Worker {
    member: u64,
    state: ShareState,
    pool: u64,
    workers: usize,
    requests: BTreeMap<i32, ShareRequest>,
    responses: BTreeMap<i32, Response>,
    handlers: Vec<Handler>,
    /// The runtime neither polls nor finishes jobs, as while a thread holds the GIL.
    stalled_until_ms: i64,
    offline_until_ms: i64,
}

fn start_process(brokers: &Brokers, rng: &mut Rng) -> [Worker; 2] {
    let process = Arc::<Mutex<ProcessJobs>>::default();
    [1, 3].map(|workers| {
        let mut state = consumer("explicit", &brokers.leaders);
        state.active_ms = brokers.now;
        let pool = state.add_pool(workers, JOB_TIMEOUT_MS, process.clone());
        let (requests, responses, handlers, stalled_until_ms, offline_until_ms) =
            Default::default();
        let member = rng.next_u64();
        Worker {
            member,
            state,
            pool,
            workers,
            requests,
            responses,
            handlers,
            stalled_until_ms,
            offline_until_ms,
        }
    })
}

impl Worker {
    /// The handlers that have not timed out.
    fn running(&self, now: i64) -> impl Iterator<Item = &Handler> {
        self.handlers.iter().filter(move |h| now < h.started_ms + JOB_TIMEOUT_MS)
    }

    /// Moves the session with one broker a step forward.
    fn exchange(&mut self, node: i32, brokers: &mut Brokers, disconnect: bool) {
        let now = brokers.now;
        if disconnect {
            brokers.disconnect(self.member, node);
            if self.requests.remove(&node).is_some() || self.responses.remove(&node).is_some() {
                self.state.on_response(node, Err(Code::TRANSPORT.into()), now);
            } else if self.state.sessions.contains_key(&node) {
                self.state.on_disconnect(node, now);
            }
        } else if let Some(request) = self.requests.remove(&node) {
            self.responses.insert(node, brokers.handle(self.member, node, &request));
        } else {
            if let Some(response) = self.responses.remove(&node) {
                assert!(self.state.on_response(node, response, now));
            }
            self.requests.extend(self.state.next_request(node, now).map(|r| (node, r)));
        }
    }

    /// What the native threads do, whatever the runtime does.
    fn step_client(&mut self, scenario: Scenario, brokers: &mut Brokers, rng: &mut Rng) {
        let (now, faulty) = (brokers.now, brokers.now < FAULTY_MS);
        match rng.below(600) {
            0..3 if faulty => self.stalled_until_ms = now + 2 * LOCK_MS,
            3 if faulty && scenario == Scenario::Crashes => {
                self.offline_until_ms = now + rng.below(15_000) as i64;
            }
            4..100 => assign_at(&mut self.state, &brokers.leaders, now),
            _ => {}
        }
        for node in 0..2 {
            let disconnect = now < self.offline_until_ms || faulty && rng.below(80) == 0;
            if disconnect || rng.below(5) > 0 {
                self.exchange(node, brokers, disconnect);
            }
        }
        if now % TICK_MS == 0 {
            self.state.on_tick(now);
        }
        for h in &mut self.handlers {
            if brokers.records[&h.record].is_locked_by(self.member) {
                h.locked_ms = now;
            }
            assert!(now < h.locked_ms + 2 * LOCK_MS + OUTAGE_GRACE_MS || h.job.is_cancelled());
        }
    }

    /// Returns false if a handler crashes the process.
    fn finish_jobs(&mut self, scenario: Scenario, brokers: &mut Brokers) -> bool {
        let now = brokers.now;
        while let Some(index) = self.handlers.iter().position(|h| h.ends_ms <= now) {
            let Handler { job, record, .. } = self.handlers.swap_remove(index);
            let outcome = match record {
                POISON if scenario == Scenario::Crashes => return false,
                FAILS => JobOutcome::Release("failed".into()),
                _ => JobOutcome::Accept,
            };
            brokers.record(record).succeeded |= outcome == JobOutcome::Accept;
            self.state.with_pool(self.pool, now, |pool, cx| pool.finish(job.id(), &outcome, cx));
        }
        true
    }

    fn poll(&mut self, scenario: Scenario, brokers: &mut Brokers, rng: &mut Rng) {
        let now = brokers.now;
        for event in self.state.with_pool(self.pool, now, Pool::poll).unwrap().unwrap() {
            match event {
                PoolEvent::Start(job) => {
                    let record = (job.record().partition(), job.record().offset);
                    let stored = brokers.record(record);
                    stored.runs += 1;
                    let is_suspect = stored.suspect && stored.is_locked_by(self.member);
                    assert!(!is_suspect || stored.isolated, "{job} is not confirmed");
                    let ends_ms = match rng.below(4) {
                        _ if record == HANGS && stored.runs == 1 => i64::MAX,
                        0 => now + rng.below(4 * LOCK_MS as u64) as i64,
                        _ => now + rng.below(300) as i64,
                    };
                    let (started_ms, locked_ms) = (now, now);
                    self.handlers.push(Handler {
                        job,
                        record,
                        started_ms,
                        ends_ms,
                        locked_ms,
                        is_suspect,
                    });
                }
                PoolEvent::Cancel(_, cause) if cause.code == Code::TIMED_OUT => {}
                PoolEvent::Cancel(..) | PoolEvent::Consumer(ShareEvent::Acknowledged(_))
                    if scenario != Scenario::Planned => {}
                other => panic!("{other:?}"),
            }
        }
        assert!(self.running(now).count() <= self.workers);
    }
}

fn step_process(
    process: &mut [Worker; 2],
    scenario: Scenario,
    brokers: &mut Brokers,
    rng: &mut Rng,
) {
    let mut alive = true;
    for worker in process.iter_mut() {
        worker.step_client(scenario, brokers, rng);
        if brokers.now >= worker.stalled_until_ms {
            alive &= worker.finish_jobs(scenario, brokers);
            worker.poll(scenario, brokers, rng);
        }
    }
    let running: Vec<_> = process.iter().flat_map(|w| w.running(brokers.now)).collect();
    for (i, h) in running.iter().enumerate() {
        assert!(running[..i].iter().all(|other| other.record != h.record), "{} twice", h.job);
        assert!(!h.is_suspect || running.len() == 1, "{} is not alone", h.job);
    }
    if !alive {
        for worker in std::mem::replace(process, start_process(brokers, rng)) {
            (0..2).for_each(|node| brokers.disconnect(worker.member, node));
        }
    }
}

fn run(seed: u64, scenario: Scenario) {
    let (mut rng, mut brokers) = (Rng::seeded(seed), Brokers::new(scenario != Scenario::Kafka));
    let mut processes = [(); 2].map(|()| start_process(&brokers, &mut rng));
    while brokers.records.values().any(|record| !record.finished) {
        assert!(brokers.now < 300_000, "the queue does not drain: {:#?}", brokers.records);
        brokers.advance(STEP_MS);
        if brokers.now < FAULTY_MS && rng.below(60) == 0 {
            brokers.move_leader(rng.below(PARTITIONS as u64) as i32);
        }
        processes.iter_mut().for_each(|p| step_process(p, scenario, &mut brokers, &mut rng));
    }
    for (id, r) in &brokers.records {
        match (scenario, *id) {
            (Scenario::Planned, FAILS) => assert_eq!((r.runs, r.attempts), (ATTEMPTS, ATTEMPTS)),
            (Scenario::Planned, HANGS) => assert_eq!((r.runs, r.attempts), (2, 1)),
            (Scenario::Planned, _) => assert_eq!((r.runs, r.attempts), (1, 0), "{id:?}"),
            (Scenario::Crashes, FAILS | POISON) => assert_eq!(r.attempts, ATTEMPTS),
            (Scenario::Crashes, _) => assert!(r.succeeded && r.attempts < ATTEMPTS, "{id:?} {r:?}"),
            (Scenario::Kafka, _) => {}
        }
    }
}

#[test]
fn pools_keep_their_invariants_and_the_queue_drains() {
    for seed in wellhead_base::testing::seeds(0..10) {
        for scenario in [Scenario::Planned, Scenario::Crashes, Scenario::Kafka] {
            println!("seed {seed}, {scenario:?}");
            run(seed, scenario);
        }
    }
}
