//! The marks that the program is over and that the interpreter is ending. Does not own: what
//! becomes of the clients then (`end`).

use pyo3::prelude::*;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::ThreadId;

static FINALIZING: AtomicBool = AtomicBool::new(false);

/// The interpreter begins to end: whoever waits for the engine gives up.
pub fn begin_finalizing() {
    FINALIZING.store(true, Ordering::SeqCst);
}

/// The thread that ends everything, once the program is over.
static SHUTDOWN_THREAD: OnceLock<ThreadId> = OnceLock::new();

/// Called before the program's clients are closed at its end.
#[pyfunction]
pub fn _leaving() {
    let _ = SHUTDOWN_THREAD.set(std::thread::current().id());
}

/// Does not come back when the program is over: a daemon thread that still polls is not told that
/// its client was closed, since nobody closed it. Python itself stops such threads in the same way,
/// a moment later.
pub fn park_if_exiting() {
    if SHUTDOWN_THREAD.get().is_some_and(|thread| *thread != std::thread::current().id()) {
        Python::attach(|py| {
            py.detach(|| {
                loop {
                    std::thread::park();
                }
            });
        });
    }
}

/// Whether the interpreter has begun to end.
pub fn is_finalizing() -> bool {
    FINALIZING.load(Ordering::Relaxed)
}
