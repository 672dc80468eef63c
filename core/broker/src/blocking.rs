//! Where work that blocks on the disk runs: on threads in production, in line in a simulation.

use tokio::runtime::Handle;
use tokio::task::JoinHandle;

/// Where work that blocks on the disk runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Blocking {
    /// On threads of the runtime's that may block.
    Threads,
    /// As a task among the others: with a runtime of one thread everything then happens in an order
    /// that repeats.
    Inline,
}

impl Blocking {
    /// Runs `f`, which blocks, where it may. It goes on when the handle is dropped.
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
    /// Runs `f`, which blocks, here; the runtime is told, so that the other tasks of this worker go
    /// on elsewhere.
    pub fn in_place<T>(self, f: impl FnOnce() -> T) -> T {
        match self {
            Blocking::Threads => tokio::task::block_in_place(f),
            Blocking::Inline => f(),
        }
    }
}
