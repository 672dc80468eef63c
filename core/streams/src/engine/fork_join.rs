//! Fork-join on scoped threads, so that an idle application has no additional thread.

use parking_lot::Mutex;
use std::thread;

/// Operators and expressions recurse, and an overflow would abort the host process.
pub(crate) const STACK_BYTES: usize = 16 << 20;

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
            spawned.inspect_err(|e| tracing::debug!("continuing with fewer threads: {e}")).ok()
        };
        let spawned: Vec<_> = (1..threads).map_while(spawn).collect();
        #[cfg(test)]
        SPAWNED.set(SPAWNED.get() + spawned.len());
        drain();
        for handle in spawned {
            handle.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        }
    });
}

#[cfg(test)]
thread_local! {
    /// How many threads this thread has started.
    pub(crate) static SPAWNED: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}
