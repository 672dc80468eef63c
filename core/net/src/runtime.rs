//! The process-wide Tokio runtime. It starts with the first broker or client and is never shut
//! down.
//!
//! A forked child gets its own runtime. Objects created before the fork return an error there
//! instead of hanging.

use crate::NetError;
use crate::task::Task;
use parking_lot::Mutex;
use std::sync::OnceLock;
use tokio::runtime::{Builder, Handle, Runtime};
use wellhead_base::process::{ForkGeneration, PerProcess};
use wellhead_base::{Code, Error};

#[derive(Default)]
struct Shared {
    runtime: OnceLock<Runtime>,
    starting: Mutex<()>,
}

static SHARED: PerProcess<Shared> = PerProcess::new();

/// The handle of the process's runtime, which is started on the first call. Fails when threads
/// cannot be started.
pub fn runtime() -> Result<Handle, NetError> {
    // Install the fork handler before any thread starts.
    wellhead_sys::install_fork_handler().map_err(|e| NetError::io(&e))?;
    let shared = SHARED.get_or_init(Shared::default);
    if let Some(r) = shared.runtime.get() {
        return Ok(r.handle().clone());
    }
    let _one = shared.starting.lock();
    if shared.runtime.get().is_none() {
        let workers = std::thread::available_parallelism().map_or(2, usize::from).clamp(2, 8);
        let runtime = Builder::new_multi_thread()
            .worker_threads(workers)
            .thread_name("wellhead")
            .thread_stack_size(1024 * 1024)
            .on_thread_start(wellhead_sys::block_sigpipe)
            .enable_all()
            .build()
            .map_err(|e| NetError::io(&e))?;
        let _ = shared.runtime.set(runtime);
    }
    shared.runtime.get().map(|r| r.handle().clone()).ok_or(NetError::Closed)
}

/// Runs a blocking function on a thread pool and awaits its result, from any async runtime.
///
/// Dropping the future does not stop the function. Returns `DESTROY` if it panics.
pub async fn spawn_blocking<T: Send + 'static>(
    call: impl FnOnce() -> T + Send + 'static,
) -> wellhead_base::Result<T> {
    spawn_blocking_on(&runtime()?, call).await
}

/// Like [`spawn_blocking`], on the thread pool of `runtime`.
pub async fn spawn_blocking_on<T: Send + 'static>(
    runtime: &Handle,
    call: impl FnOnce() -> T + Send + 'static,
) -> wellhead_base::Result<T> {
    let done = Task::spawn_blocking(runtime, call).await;
    done.map_err(|e| Error::new(Code::DESTROY, format!("the blocking call did not complete: {e}")))
}

/// Fails in a forked child that has not started its own runtime: all open clients belong to its
/// parent.
pub fn pid_check() -> Result<(), NetError> {
    let started = || SHARED.get().is_some_and(|s| s.runtime.get().is_some());
    if ForkGeneration::current().forks() == 0 || started() { Ok(()) } else { Err(NetError::Forked) }
}

/// Fails if an object of this generation belongs to a parent process. Costs one atomic load.
pub fn check_not_forked(generation: ForkGeneration) -> Result<(), NetError> {
    if generation.is_current() { Ok(()) } else { Err(NetError::Forked) }
}
