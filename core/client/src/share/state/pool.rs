//! The worker pool's state machine: which job starts, and what its end means for its record.
//!
//! Invariants:
//! - Jobs are fetched and started only by a poll, so a stalled runtime acquires none. Renewals and
//!   timeouts need no poll.
//! - A record whose handler never started is released as unprocessed.
//! - Apart from handlers that have timed out, a job never runs twice at once in a process, and a
//!   reported suspect runs alone.
//!
//! For a suspect, the pool reserves the process, and all pools stop fetching. When no job runs, it
//! renews the lock as `Isolated`, and starts the handler after the response. It frees the process
//! only when the acknowledgement is confirmed.
//!
//! A redelivery of a running job waits without occupying a worker. In the same pool, it receives
//! the running handler's outcome. In another pool of the process, it starts after that handler
//! ends.

use super::ShareState;
use super::delivery::Commit;
use super::locks::{Lock, LockLoss, Suspicion};
use super::process::{JobKey, ProcessJobs};
use crate::share::acknowledgements::bounded_reason;
use crate::share::{AcknowledgeType, Job, JobId, JobOutcome, PoolEvent, ShareBatch, ShareEvent};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use wellhead_base::lock::Mutex;
use wellhead_base::{Code, Error, Result};

/// A pool fails when more handlers have timed out and not returned than the larger of these.
pub(super) const ABANDONED_MAX: usize = 64;
const ABANDONED_PER_WORKER_MAX: usize = 4;
/// How long a job continues after its lock's expiry while its queue's leader is unreachable. A
/// restarted leader restores the lock.
pub(super) const OUTAGE_GRACE_MS: i64 = 10_000;

#[derive(Debug)]
pub(in crate::share) struct Pool {
    workers: usize,
    job_timeout_ms: i64,
    group: Arc<str>,
    /// Lock after the consumer's state.
    pub process: Arc<Mutex<ProcessJobs>>,
    /// Delivered and not started: a suspect, and redeliveries of jobs that still run.
    waiting: VecDeque<Delivery>,
    running: BTreeMap<JobId, RunningJob>,
    /// The handlers that have timed out and not returned.
    abandoned: BTreeSet<JobId>,
    /// Set while this pool has reserved the process.
    isolation: Option<Isolation>,
    /// The next poll would start a job.
    pub wants_jobs: bool,
    phase: Phase,
    /// Returned once the pool has drained.
    failure: Option<Error>,
    events: Vec<PoolEvent>,
}

#[derive(Debug)]
struct Delivery {
    job: Job,
    key: JobKey,
    is_suspect: bool,
}

#[derive(Debug)]
struct RunningJob {
    job: Job,
    key: JobKey,
    deadline_ms: i64,
    /// When the handler is cancelled, unless its lock is renewed.
    lock_lost_ms: i64,
}

#[derive(Clone, Copy, Debug)]
enum Isolation {
    /// The suspect waits for the process's running jobs, and then for the broker's confirmation.
    Preparing {
        suspect: JobId,
        give_up_ms: i64,
    },
    Running(JobId),
    /// Until the acknowledgement with this sequence number is confirmed, the broker would blame
    /// the suspect for another job's crash.
    Acknowledging(u64),
}

#[derive(Clone, Copy, Debug)]
enum Phase {
    Working,
    Draining { cancel_ms: i64 },
    Committing(Commit),
}

/// What a pool acts on during one call.
pub(in crate::share) struct Context<'a> {
    consumer: &'a mut ShareState,
    process: &'a mut ProcessJobs,
    now_ms: i64,
}

impl ShareState {
    pub fn add_pool(
        &mut self,
        workers: usize,
        job_timeout_ms: i64,
        process: Arc<Mutex<ProcessJobs>>,
    ) -> u64 {
        let pool = Pool {
            workers,
            job_timeout_ms,
            group: self.cfg.group_id.as_str().into(),
            process,
            waiting: VecDeque::new(),
            running: BTreeMap::new(),
            abandoned: BTreeSet::new(),
            isolation: None,
            wants_jobs: false,
            phase: Phase::Working,
            failure: None,
            events: Vec::new(),
        };
        self.sequence += 1;
        self.pools.insert(self.sequence, pool);
        self.sequence
    }

    /// Returns None if the pool was removed.
    pub fn with_pool<T>(
        &mut self,
        id: u64,
        now_ms: i64,
        call: impl FnOnce(&mut Pool, &mut Context<'_>) -> T,
    ) -> Option<T> {
        let mut pools = std::mem::take(&mut self.pools);
        let result = pools.get_mut(&id).map(|pool| {
            let process = pool.process.clone();
            call(pool, &mut Context { consumer: self, process: &mut process.lock(), now_ms })
        });
        self.pools = pools;
        result
    }

    pub fn remove_pool(&mut self, id: u64, now_ms: i64) {
        self.with_pool(id, now_ms, Pool::abort);
        self.pools.remove(&id);
    }

    pub(super) fn stop_pools(&mut self, now_ms: i64) {
        for id in self.pools.keys().copied().collect::<Vec<_>>() {
            self.with_pool(id, now_ms, |pool, cx| {
                if matches!(pool.phase, Phase::Working) {
                    pool.failure = Some(super::closed());
                }
                pool.stop(0, cx);
            });
        }
    }

    pub(super) fn maintain_pools(&mut self, now_ms: i64) {
        for id in self.pools.keys().copied().collect::<Vec<_>>() {
            self.with_pool(id, now_ms, Pool::on_tick);
            // This also tells a pool of changes that another consumer's pool made to the process.
            self.wake.pools = true;
        }
    }
}

impl Pool {
    /// The handlers that have started and not returned.
    pub fn handlers(&self) -> usize {
        self.running.len() + self.abandoned.len()
    }
    pub fn is_idle(&self) -> bool {
        self.running.is_empty() && self.waiting.is_empty()
    }

    pub fn poll(&mut self, cx: &mut Context<'_>) -> Result<Vec<PoolEvent>> {
        if matches!(self.phase, Phase::Working)
            && let Err(e) = cx.consumer.begin_poll(cx.now_ms)
        {
            self.fail(e, cx);
        }
        if cx.consumer.closed {
            // A closed consumer has no timer.
            self.on_tick(cx);
        }
        self.start_jobs(cx);
        if matches!(self.phase, Phase::Draining { .. }) && self.running.is_empty() {
            self.phase = Phase::Committing(cx.consumer.begin_commit(cx.now_ms));
        }
        for event in cx.consumer.take_events() {
            match event {
                ShareEvent::Error(e) if super::is_denial(&e) => self.fail(e, cx),
                event => self.events.push(PoolEvent::Consumer(event)),
            }
        }
        if let Phase::Committing(commit) = self.phase
            && cx.consumer.finish_commit(commit).is_some()
        {
            if self.events.is_empty() {
                return self.failure.clone().map_or(Ok(vec![PoolEvent::Stopped]), Err);
            }
            cx.consumer.wake.pools = true;
        }
        Ok(std::mem::take(&mut self.events))
    }

    /// Records that a handler has returned.
    pub fn finish(&mut self, id: JobId, outcome: &JobOutcome, cx: &mut Context<'_>) {
        let Some(running) = self.running.remove(&id) else {
            cx.consumer.wake.pools |= self.abandoned.remove(&id);
            return;
        };
        if cx.now_ms >= running.deadline_ms {
            self.time_out(&running, cx);
        } else if running.job.was_interrupted(outcome) {
            cx.process.end(&running.key);
            cx.release_unprocessed(id);
        } else {
            self.acknowledge(&running, outcome, cx);
        }
        cx.consumer.wake.pools = true;
    }

    /// Starts no more jobs, and cancels the running ones after `grace_ms`.
    pub fn stop(&mut self, grace_ms: i64, cx: &mut Context<'_>) {
        let at_ms = cx.now_ms.saturating_add(grace_ms);
        match &mut self.phase {
            Phase::Working => self.phase = Phase::Draining { cancel_ms: at_ms },
            Phase::Draining { cancel_ms } => *cancel_ms = at_ms.min(*cancel_ms),
            Phase::Committing(_) => {}
        }
        self.waiting.drain(..).for_each(|delivery| cx.release_unprocessed(delivery.job.id()));
        self.set_demand(0, cx);
        cx.consumer.wake.pools = true;
    }

    fn fail(&mut self, error: Error, cx: &mut Context<'_>) {
        self.failure.get_or_insert(error);
        self.stop(i64::MAX, cx);
    }

    fn abort(&mut self, cx: &mut Context<'_>) {
        const REASON: &str = "the worker pool was closed";
        self.stop(0, cx);
        for running in std::mem::take(&mut self.running).into_values() {
            running.job.cancel();
            self.acknowledge(&running, &JobOutcome::Release(REASON.into()), cx);
        }
        cx.process.reserved &= self.isolation.is_none();
    }

    fn on_tick(&mut self, cx: &mut Context<'_>) {
        self.release_stale_deliveries(cx);
        for (id, mut running) in std::mem::take(&mut self.running) {
            cx.consumer.active_ms = cx.now_ms;
            if cx.now_ms >= running.deadline_ms {
                self.time_out(&running, cx);
                self.abandoned.insert(id);
                continue;
            }
            let redelivery = self.waiting.iter().find(|d| d.key == running.key);
            let lost_ms = cx.lock_lost_ms(redelivery.map_or(id, |d| d.job.id()));
            running.lock_lost_ms = lost_ms.unwrap_or(running.lock_lost_ms);
            if cx.now_ms >= running.lock_lost_ms {
                let cause = "its lock was lost, so another worker may run it";
                self.cancel(&running.job, Code::INVALID_RECORD_STATE, cause);
            } else if matches!(self.phase, Phase::Draining { cancel_ms } if cx.now_ms >= cancel_ms)
            {
                self.cancel(&running.job, Code::DESTROY, "the worker pool is shutting down");
            }
            self.running.insert(id, running);
        }
        self.advance_isolation(cx);
        let limit = ABANDONED_MAX.max(self.workers.saturating_mul(ABANDONED_PER_WORKER_MAX));
        if self.abandoned.len() > limit && self.failure.is_none() {
            let message = format!(
                "more than {limit} handlers have timed out and not returned: restart the process, \
                 and give the handler's blocking calls a timeout"
            );
            self.fail(Error::new(Code::CRIT_SYS_RESOURCE, message), cx);
        }
    }

    fn start_jobs(&mut self, cx: &mut Context<'_>) {
        self.release_stale_deliveries(cx);
        loop {
            if let Some(suspect) = self.advance_isolation(cx) {
                self.isolation = Some(Isolation::Running(self.waiting[suspect].job.id()));
                self.start(suspect, cx);
            }
            let free = self.workers - self.running.len();
            if free == 0 || cx.process.reserved || !matches!(self.phase, Phase::Working) {
                return self.set_demand(0, cx);
            }
            match self.waiting.iter().position(|d| !cx.process.is_running(&d.key)) {
                Some(next) if self.waiting[next].is_suspect => {
                    let suspect = self.waiting[next].job.id();
                    let give_up_ms = cx.process.reserve(cx.now_ms);
                    self.isolation = Some(Isolation::Preparing { suspect, give_up_ms });
                }
                Some(next) => self.start(next, cx),
                None => {
                    let batches = cx.consumer.deliver(free, true, cx.now_ms);
                    if batches.is_empty() {
                        return self.set_demand(free, cx);
                    }
                    batches.into_iter().for_each(|batch| self.receive(batch, cx));
                }
            }
        }
    }

    fn set_demand(&mut self, jobs: usize, cx: &mut Context<'_>) {
        let wanted_jobs = std::mem::replace(&mut self.wants_jobs, jobs > 0);
        if jobs > 0 {
            cx.consumer.request_records(jobs);
        } else if wanted_jobs {
            // Other pollers renew their own demand, and the sessions return any surplus.
            cx.consumer.wake.application |= cx.consumer.demand.take().is_some();
            cx.consumer.wake.sessions |= !cx.consumer.buffered.is_empty();
        }
    }

    fn receive(&mut self, mut batch: ShareBatch, cx: &Context<'_>) {
        let delivered = &cx.consumer.delivered[&batch.id];
        let (partition, is_suspect) = (delivered.partition, delivered.suspicion != Suspicion::None);
        while !batch.is_empty() {
            let job = Job::split_from(&mut batch);
            let key = JobKey { offset: job.id().offset, partition, group: self.group.clone() };
            self.waiting.push_back(Delivery { job, key, is_suspect });
        }
    }

    fn start(&mut self, index: usize, cx: &mut Context<'_>) {
        let Delivery { job, key, .. } = self.waiting.remove(index).expect("the job is waiting");
        cx.process.start(key.clone());
        self.events.push(PoolEvent::Start(job.clone()));
        let deadline_ms = cx.now_ms.saturating_add(self.job_timeout_ms);
        let lock_lost_ms = cx.lock_lost_ms(job.id()).unwrap_or(cx.now_ms);
        self.running.insert(job.id(), RunningJob { job, key, deadline_ms, lock_lost_ms });
    }

    /// Returns the suspect's index in `waiting` once it may start.
    fn advance_isolation(&mut self, cx: &mut Context<'_>) -> Option<usize> {
        match self.isolation? {
            Isolation::Preparing { suspect, give_up_ms } => {
                if let Some(index) = self.waiting.iter().position(|d| d.job.id() == suspect) {
                    if cx.isolate(suspect) {
                        return Some(index);
                    }
                    if cx.process.is_idle() || cx.now_ms < give_up_ms {
                        return None;
                    }
                    self.waiting.remove(index);
                    cx.release_unprocessed(suspect);
                    cx.process.defer_suspects();
                }
            }
            Isolation::Running(suspect) if self.running.contains_key(&suspect) => return None,
            Isolation::Running(_) => {
                self.isolation = Some(Isolation::Acknowledging(cx.consumer.flush(cx.now_ms)));
                return self.advance_isolation(cx);
            }
            Isolation::Acknowledging(sequence) if cx.consumer.awaits(sequence) => return None,
            Isolation::Acknowledging(_) => {}
        }
        (self.isolation, cx.process.reserved) = (None, false);
        None
    }

    /// Gives up waiting jobs whose locks are gone, and all of them if the pool is not polled.
    fn release_stale_deliveries(&mut self, cx: &mut Context<'_>) {
        self.waiting.retain(|delivery| {
            let id = delivery.job.id();
            let is_locked = matches!(cx.lock(id), Lock::Until(ms) if ms > cx.now_ms);
            let keep = is_locked && !cx.consumer.poll_timed_out;
            if !keep {
                cx.release_unprocessed(id);
            }
            keep
        });
    }

    fn time_out(&mut self, running: &RunningJob, cx: &mut Context<'_>) {
        let seconds = self.job_timeout_ms as f64 / 1e3;
        let reason = format!("the job did not finish within {seconds} s");
        self.cancel(&running.job, Code::TIMED_OUT, &reason);
        self.acknowledge(running, &JobOutcome::Release(reason), cx);
    }

    fn cancel(&mut self, job: &Job, code: Code, cause: &str) {
        if job.cancel() {
            let error = Error::new(code, format!("{job} is cancelled: {cause}"));
            self.events.push(PoolEvent::Cancel(job.id(), error));
        }
    }

    /// Applies an outcome to the job's latest delivery, unless its handler has acknowledged it.
    fn acknowledge(&mut self, running: &RunningJob, outcome: &JobOutcome, cx: &mut Context<'_>) {
        cx.process.end(&running.key);
        let mut id = running.job.id();
        if let Some(index) = self.waiting.iter().rposition(|d| d.key == running.key)
            && cx.lock(id) != Lock::Acknowledged
            && let Some(redelivery) = self.waiting.remove(index)
        {
            cx.release_unprocessed(std::mem::replace(&mut id, redelivery.job.id()));
        }
        let (kind, reason) = match outcome {
            JobOutcome::Accept => (AcknowledgeType::Accept, None),
            JobOutcome::Release(reason) => (AcknowledgeType::Release, bounded_reason(reason)),
            JobOutcome::Reject(reason) => (AcknowledgeType::Reject, bounded_reason(reason)),
        };
        // This fails only for a record that is already acknowledged.
        let _ = cx.consumer.acknowledge(id.batch_id, id.offset, kind, reason.as_ref(), cx.now_ms);
    }
}

impl Context<'_> {
    fn lock(&self, id: JobId) -> Lock {
        let batch = self.consumer.delivered.get(&id.batch_id);
        batch.and_then(|b| Some(b.locks[b.index_of(id.offset)?])).unwrap_or(Lock::Acknowledged)
    }

    /// When a job must count as lost. None if a redelivery may still replace its lock.
    fn lock_lost_ms(&self, id: JobId) -> Option<i64> {
        match self.lock(id) {
            Lock::Until(ms) if self.consumer.delivered[&id.batch_id].is_queue => {
                Some(ms + OUTAGE_GRACE_MS)
            }
            Lock::Until(ms) => Some(ms),
            Lock::Lost(LockLoss::Refused) => Some(self.now_ms),
            Lock::Lost(_) => None,
            Lock::Acknowledged => Some(i64::MAX),
        }
    }

    fn release_unprocessed(&mut self, id: JobId) {
        self.consumer.release_unprocessed(id.batch_id, id.offset, self.now_ms);
    }

    /// Tells the broker once the process is idle. Returns whether the suspect may start. An
    /// inferred one does not wait, because it has more likely failed than crashed.
    fn isolate(&mut self, suspect: JobId) -> bool {
        let Some(batch) = self.consumer.delivered.get_mut(&suspect.batch_id) else { return false };
        let suspicion = batch.suspicion;
        if suspicion == Suspicion::Reported && self.process.is_idle() {
            batch.suspicion = Suspicion::Isolating;
            self.consumer.renew_batch(suspect.batch_id, self.now_ms);
            self.consumer.flush(self.now_ms);
        }
        matches!(suspicion, Suspicion::Inferred | Suspicion::Isolated)
    }
}
