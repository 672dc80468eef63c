//! The worker pool's public API. `state/pool.rs` makes its decisions.
//!
//! Outside a queue, a disconnect or a leader change loses the locks. If a running job is delivered
//! to its pool again, the handler takes over the new lock. Otherwise it is cancelled when the old
//! one would expire. There are no suspects. Instead, no other job starts while a fifth or later
//! delivery runs.
//!
//! A binding has one dispatcher, which waits for the pool's descriptor and gets all new jobs in one
//! call. Each handler reports its outcome in one call, which neither blocks nor releases the GIL.
//! The next fetch carries the acknowledgements.

use super::driver::{PoolSignal, TICK};
use super::state::{Context, Pool, ProcessJobs};
use super::{Job, JobId, JobOutcome, PoolEvent, ShareConsumer};
use std::os::fd::RawFd;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use wellhead_base::lock::Mutex;
use wellhead_base::process::PerProcess;
use wellhead_base::{Code, Error, Result};

static PROCESS_JOBS: PerProcess<Arc<Mutex<ProcessJobs>>> = PerProcess::new();

type Handler = dyn Fn(&Job) -> JobOutcome + Send + Sync;

/// Runs a share consumer's records as jobs. It fetches only for idle workers, renews locks, retries
/// jobs that time out, and runs a job that is suspected of a crash alone in the process.
///
/// [`Self::run`] calls a handler on threads. For another executor, use [`Self::poll`] and
/// [`Self::finish`]. Clones share one pool, and dropping the last one closes it.
#[derive(Clone)]
pub struct WorkerPool(Arc<Handle>);

struct Handle {
    consumer: ShareConsumer,
    id: u64,
    signal: Arc<PoolSignal>,
}

impl WorkerPool {
    /// Creates a pool for up to `workers` concurrent jobs. The consumer needs
    /// `share.acknowledgement.mode=explicit`.
    pub fn new(consumer: &ShareConsumer, workers: usize, job_timeout: Duration) -> Result<Self> {
        if !consumer.is_explicit() {
            let message = "a worker pool needs share.acknowledgement.mode=explicit";
            return Err(Error::invalid_arg(message));
        }
        if workers == 0 || job_timeout.is_zero() {
            return Err(Error::invalid_arg("workers and job_timeout must be positive"));
        }
        let mut s = consumer.lock_open()?;
        let signal = consumer.shared().add_pool_signal()?;
        let process = PROCESS_JOBS.get_or_init(Arc::default).clone();
        let id = s.add_pool(workers, millis(job_timeout).max(1), process);
        Ok(WorkerPool(Arc::new(Handle { consumer: consumer.clone(), id, signal })))
    }

    /// Calls `handler` for each job until the pool has stopped, and fails as [`Self::poll`] does.
    /// A panic releases its job. The thread of a handler that times out is replaced.
    pub fn run(&self, handler: impl Fn(&Job) -> JobOutcome + Send + Sync + 'static) -> Result<()> {
        let result = self.dispatch(&(Arc::new(handler) as Arc<Handler>));
        self.close();
        result
    }

    /// Waits up to `timeout` for events. Call it from one thread at a time.
    ///
    /// The pool drains and then fails if the consumer cannot poll, an ACL is missing, or too many
    /// handlers have timed out and not returned: more than 64, and more than four per worker.
    pub fn poll(&self, timeout: Duration) -> Result<Vec<PoolEvent>> {
        let shared = self.0.consumer.shared();
        shared.cluster.check_not_forked()?;
        let (started, mut s) = (Instant::now(), shared.state.lock());
        loop {
            self.0.signal.clear();
            let polled = s.with_pool(self.0.id, shared.cluster.now_ms(), Pool::poll);
            shared.notify(&mut s);
            let events = polled.unwrap_or_else(|| Ok(vec![PoolEvent::Stopped]))?;
            let left = timeout.saturating_sub(started.elapsed());
            if !events.is_empty() || left.is_zero() {
                return Ok(events);
            }
            if !self.0.signal.is_raised() {
                self.0.signal.changed.wait_for(&mut s, left.min(TICK));
            }
        }
    }

    /// Reports that a job's handler has returned. Does not block. The outcome is ignored if the job
    /// has timed out, or if the handler has acknowledged its record.
    pub fn finish(&self, job: JobId, outcome: &JobOutcome) {
        self.update(|pool, cx| pool.finish(job, outcome, cx));
    }
    /// Starts no more jobs, and cancels those that still run after `grace`. Does not block.
    pub fn stop(&self, grace: Duration) {
        self.update(|pool, cx| pool.stop(millis(grace), cx));
    }
    /// Cancels and releases the running jobs without waiting. The consumer stays open.
    pub fn close(&self) {
        self.0.close();
    }

    /// The number of handlers that have not returned, including those that have timed out.
    pub fn handlers(&self) -> usize {
        self.update(|pool, _| pool.handlers()).unwrap_or(0)
    }
    /// Whether the pool holds no job.
    pub fn is_idle(&self) -> bool {
        self.update(|pool, _| pool.is_idle()).unwrap_or(true)
    }
    /// A descriptor that is readable when it is time to poll again. Do not read or close it. Also
    /// poll once a second, because a closed consumer signals no timeouts.
    pub fn event_fd(&self) -> RawFd {
        self.0.signal.fd.raw()
    }

    fn update<T>(&self, call: impl FnOnce(&mut Pool, &mut Context<'_>) -> T) -> Option<T> {
        self.0.consumer.cluster().check_not_forked().ok()?;
        self.0.consumer.shared().update(|s, now| s.with_pool(self.0.id, now, call))
    }

    fn dispatch(&self, handler: &Arc<Handler>) -> Result<()> {
        let (sender, receiver) = mpsc::channel();
        let (receiver, mut threads) = (Arc::new(Mutex::new(receiver)), 0);
        loop {
            for event in self.poll(Duration::MAX)? {
                match event {
                    PoolEvent::Start(job) => sender.send(job).expect("the receiver is alive"),
                    PoolEvent::Cancel(_, cause) => tracing::warn!("{cause}"),
                    // The consumer logs its own errors.
                    PoolEvent::Consumer(_) => {}
                    PoolEvent::Stopped => return Ok(()),
                }
            }
            while threads < self.handlers() {
                let (pool, jobs, handler) = (self.clone(), receiver.clone(), handler.clone());
                let thread = std::thread::Builder::new().name("wellhead-worker".into());
                thread.spawn(move || pool.work(&jobs, &*handler)).map_err(|e| {
                    Error::new(Code::CRIT_SYS_RESOURCE, format!("cannot start a worker: {e}"))
                })?;
                threads += 1;
            }
        }
    }

    fn work(&self, jobs: &Mutex<mpsc::Receiver<Job>>, handler: &Handler) {
        loop {
            let Ok(job) = jobs.lock().recv() else { return };
            let outcome = catch_unwind(AssertUnwindSafe(|| handler(&job)))
                .unwrap_or_else(|_| JobOutcome::Release("the handler panicked".into()));
            if let JobOutcome::Release(reason) | JobOutcome::Reject(reason) = &outcome {
                tracing::warn!("{job} failed: {reason}");
            }
            self.finish(job.id(), &outcome);
        }
    }
}

impl Handle {
    fn close(&self) {
        if self.consumer.cluster().check_not_forked().is_ok() {
            self.consumer.shared().update(|s, now| s.remove_pool(self.id, now));
        }
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.close();
    }
}

fn millis(duration: Duration) -> i64 {
    duration.as_millis().try_into().unwrap_or(i64::MAX)
}
