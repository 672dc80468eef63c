//! Fork-join on scoped threads, so that an idle application has no additional thread.

use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;

/// Operators and expressions recurse, and an overflow would abort the host process.
pub const STACK_BYTES: usize = 16 << 20;

/// How many additional threads the engines that share it may run at once.
#[doc(hidden)]
pub struct ThreadAllowance(AtomicUsize);

impl ThreadAllowance {
    pub fn new(threads: usize) -> Arc<ThreadAllowance> {
        Arc::new(ThreadAllowance(threads.into()))
    }
}

/// The threads of one fork. Dropping it returns the additional ones to their allowance.
pub(super) struct ThreadLease {
    /// It includes the caller's.
    pub threads: usize,
    allowance: Option<Arc<ThreadAllowance>>,
}

impl ThreadLease {
    /// Takes as many of the wanted threads as are free, and never waits.
    pub fn take(wanted: usize, allowance: Option<&Arc<ThreadAllowance>>) -> ThreadLease {
        let Some(allowance) = allowance.filter(|_| wanted > 1) else {
            return ThreadLease { threads: wanted, allowance: None };
        };
        let free = allowance.0.update(Relaxed, Relaxed, |n| n.saturating_sub(wanted - 1));
        ThreadLease { threads: wanted.min(1 + free), allowance: Some(allowance.clone()) }
    }
}

impl Drop for ThreadLease {
    fn drop(&mut self) {
        if let Some(allowance) = &self.allowance {
            allowance.0.fetch_add(self.threads - 1, Relaxed);
        }
    }
}

/// Runs the jobs on up to `threads` threads, including the caller's. Returns the results in the
/// order of the jobs. A panic resumes in the caller, after all threads have ended.
pub(super) fn map<J: Send, T: Send>(
    threads: usize,
    jobs: Vec<J>,
    work: impl Fn(J) -> T + Sync,
) -> Vec<T> {
    let mut results: Vec<Option<T>> = jobs.iter().map(|_| None).collect();
    let threads = threads.min(jobs.len());
    let queue = Mutex::new(jobs.into_iter().zip(&mut results));
    run_on(threads, &|| {
        for (job, result) in std::iter::from_fn(|| queue.lock().next()) {
            *result = Some(work(job));
        }
    });
    results.into_iter().map(|result| result.expect("every job has run")).collect()
}

fn run_on(threads: usize, drain: &(dyn Fn() + Sync)) {
    thread::scope(|scope| {
        let spawn = |_| {
            let builder = thread::Builder::new().name("wellhead-task".to_owned());
            let spawned = builder.stack_size(STACK_BYTES).spawn_scoped(scope, drain);
            if let Err(e) = &spawned {
                tracing::debug!(
                    target: "wellhead_streams::engine::fork_join",
                    "continuing with fewer threads: {e}"
                );
            }
            spawned.ok()
        };
        let spawned: Vec<_> = (1..threads).map_while(spawn).collect();
        #[cfg(any(test, feature = "test-util"))]
        SPAWNED.set(SPAWNED.get() + spawned.len());
        drain();
        for handle in spawned {
            handle.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        }
    });
}

#[cfg(any(test, feature = "test-util"))]
thread_local! {
    /// How many threads this thread has started.
    pub static SPAWNED: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}
