//! Runs blocking disk I/O: on a thread pool in production, inline in simulations.

use tokio::runtime::Handle;
use tokio::task::JoinHandle;

/// Where blocking work runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Blocking {
    /// On the runtime's blocking pool.
    Threads,
    /// As an ordinary task, which is deterministic on a single-threaded runtime.
    Inline,
}

impl Blocking {
    /// `f` keeps running if the handle is dropped.
    pub fn spawn<T: Send + 'static>(
        self,
        runtime: &Handle,
        f: impl FnOnce() -> T + Send + 'static,
    ) -> JoinHandle<T> {
        match self {
            Blocking::Threads => runtime.spawn_blocking(f),
            Blocking::Inline => runtime.spawn(async move { f() }),
        }
    }
    /// Runs `f` on this thread, while the runtime moves the worker's other tasks elsewhere.
    pub fn in_place<T>(self, f: impl FnOnce() -> T) -> T {
        match self {
            Blocking::Threads => tokio::task::block_in_place(f),
            Blocking::Inline => f(),
        }
    }
}
