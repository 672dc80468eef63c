//! The one runtime of a process: made when the first broker or client needs it, shared by all,
//! never shut down (its idle threads cost nothing). A fork copies the memory but not the threads,
//! so a child gets one of its own, and what was made before the fork is refused there instead of
//! hanging.

use crate::{NetError, fork, sigpipe};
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
    // First: whoever forks from here on has a child that knows it.
    fork::watch().map_err(|e| NetError::io(&e))?;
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
            .on_thread_start(sigpipe::block)
            .enable_all()
            .build()
            .map_err(|e| NetError::io(&e))?;
        let _ = shared.runtime.set(runtime);
    }
    shared.runtime.get().map(|r| r.handle().clone()).ok_or(NetError::Closed)
}

/// Awaits a call that blocks, on any runtime: it runs on a thread made for that, and goes on when
/// nobody awaits it any more. DESTROY where it panics.
pub async fn aside<T: Send + 'static>(
    call: impl FnOnce() -> T + Send + 'static,
) -> wellhead_base::Result<T> {
    spawn_blocking_on(&runtime()?, call).await
}

/// The same, by the threads of this runtime.
pub async fn spawn_blocking_on<T: Send + 'static>(
    runtime: &Handle,
    call: impl FnOnce() -> T + Send + 'static,
) -> wellhead_base::Result<T> {
    let done = runtime.spawn_blocking(call).await;
    done.map_err(|e| Error::new(Code::DESTROY, format!("the call did not end: {e}")))
}

/// Fails in a child of a fork that has not started a runtime of its own yet: whatever the program
/// has open is its parent's.
pub fn pid_check() -> Result<(), NetError> {
    let started = || SHARED.get().is_some_and(|s| s.runtime.get().is_some());
    if ForkGeneration::current().forks() == 0 || started() { Ok(()) } else { Err(NetError::Forked) }
}

/// Fails when something that was made at `birth` belongs to a parent of this process. Costs next to
/// nothing.
pub fn check_not_forked(generation: ForkGeneration) -> Result<(), NetError> {
    if generation.is_current() { Ok(()) } else { Err(NetError::Forked) }
}
