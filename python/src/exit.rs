//! Tracks application exit and interpreter finalization. `shutdown` closes the clients.
//!
//! Python stops a thread that requests the GIL during finalization, even inside Rust code. So
//! blocking work runs on threads that do not use Python, and `atexit` cancels the waiters first.

use pyo3::prelude::*;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::ThreadId;

static FINALIZING: AtomicBool = AtomicBool::new(false);

/// Makes all threads that wait for the core stop waiting.
pub fn begin_finalizing() {
    FINALIZING.store(true, Ordering::SeqCst);
}

/// The thread that closes the clients at exit.
static SHUTDOWN_THREAD: OnceLock<ThreadId> = OnceLock::new();

/// Called at exit, before the clients are closed.
#[pyfunction]
pub fn _leaving() {
    let _ = SHUTDOWN_THREAD.set(std::thread::current().id());
}

/// Parks this thread forever during exit, so that a polling daemon thread gets no error about a
/// client that the application never closed. Python stops such threads the same way soon after.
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

pub fn is_finalizing() -> bool {
    FINALIZING.load(Ordering::Relaxed)
}
