//! Interruptible waits with the GIL released, and fork detection.
//!
//! Invariant: core threads never acquire the GIL, except to run a streams callback
//! (`streams::call`). Long blocking calls run on a helper thread that never touches Python, so it
//! can outlive the interpreter. The Python thread checks for Ctrl-C every `SIGNAL_CHECK_INTERVAL`.

use crate::{errors, exit};
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use pyo3::types::PyInt;
use std::cell::Cell;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError, mpsc};
use std::time::{Duration, Instant};
use wellhead_base::{Code, Result};

pub const SIGNAL_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// A finite stand-in for no timeout, so that deadline arithmetic cannot overflow.
pub const FOREVER: Duration = Duration::from_hours(8760);

static FORKS: AtomicU32 = AtomicU32::new(0);

/// Called in the child after a fork.
#[pyfunction]
pub fn _forked() {
    FORKS.fetch_add(1, Ordering::SeqCst);
}

/// The fork count when an object was created.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct ForkGeneration(u32);

impl ForkGeneration {
    pub fn current() -> Self {
        Self(FORKS.load(Ordering::Relaxed))
    }
    /// Whether this process is the one the object was made in.
    pub fn is_current(self) -> bool {
        self == Self::current()
    }
    pub fn check(self, what: &str) -> PyResult<()> {
        if self.is_current() {
            return Ok(());
        }
        Err(PyRuntimeError::new_err(format!(
            "this {what} was created before a fork and works only in the parent process; \
             create a new one in the child, or start child processes with the 'spawn' method"
        )))
    }
}

/// Guards a core handle against use after a fork. The child leaks it: dropping it would wait for
/// threads that exist only in the parent, and would close the parent's files.
pub struct ForkGuard<T>(Option<T>, ForkGeneration);

impl<T> ForkGuard<T> {
    pub fn new(handle: T) -> Self {
        Self(Some(handle), ForkGeneration::current())
    }
    pub fn get(&self) -> &T {
        self.0.as_ref().expect("taken only while it is dropped")
    }
    pub fn in_owning_process(&self) -> bool {
        self.1.is_current()
    }
    pub fn check(&self, what: &str) -> PyResult<()> {
        self.1.check(what)
    }
}

impl<T> Drop for ForkGuard<T> {
    fn drop(&mut self) {
        if !self.1.is_current() {
            std::mem::forget(self.0.take());
        }
    }
}

/// Locks a mutex, ignoring poisoning. The guarded data is valid after every step.
pub fn lock<T>(m: &Mutex<T>) -> MutexGuard<'_, T> {
    m.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A timeout in seconds. An int is extracted without allocating a Python float.
pub struct Seconds(pub f64);

impl<'py> FromPyObject<'_, 'py> for Seconds {
    type Error = PyErr;

    fn extract(given: Borrowed<'_, 'py, PyAny>) -> PyResult<Self> {
        if given.is_exact_instance_of::<PyInt>()
            && let Ok(whole) = given.extract::<i32>()
        {
            return Ok(Self(whole.into()));
        }
        given.extract().map(Self)
    }
}

/// Converts seconds to a duration. A negative value or `None` means no timeout.
pub fn seconds(timeout: Option<f64>) -> Duration {
    match timeout {
        Some(s) if s >= 0.0 => Duration::try_from_secs_f64(s).unwrap_or(FOREVER).min(FOREVER),
        _ => FOREVER,
    }
}

/// A wait that is split into slices, with a signal check between them.
pub struct InterruptibleWait {
    timeout: Duration,
    /// Set by the first slice, so that the fast path does not read the clock.
    end: Cell<Option<Instant>>,
}

impl InterruptibleWait {
    pub fn new(timeout: Duration) -> Self {
        Self { timeout, end: Cell::new(None) }
    }
    /// The next slice, or `None` on timeout. Propagates exceptions from signal handlers.
    pub fn next(&self, py: Python<'_>) -> PyResult<Option<Duration>> {
        py.check_signals()?;
        let now = Instant::now();
        let end = self.end.get().unwrap_or(now + self.timeout);
        self.end.set(Some(end));
        let left = end.saturating_duration_since(now);
        if exit::is_finalizing() {
            return Ok(None);
        }
        Ok((!left.is_zero()).then(|| left.min(SIGNAL_CHECK_INTERVAL)))
    }
}

/// Runs blocking work on a new thread and waits with the GIL released. If a signal handler raises,
/// the work continues detached.
///
/// The thread has ended when its result is returned. The destructors of its thread-local values
/// take locks of other libraries, such as OpenSSL's, which a fork would otherwise leave held.
pub fn run<T: Send + 'static>(
    py: Python<'_>,
    work: impl FnOnce() -> T + Send + 'static,
) -> PyResult<T> {
    run_with_stack(py, 512 * 1024, work)
}

pub fn run_with_stack<T: Send + 'static>(
    py: Python<'_>,
    stack_bytes: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> PyResult<T> {
    let (tx, rx) = mpsc::sync_channel(1);
    let thread = std::thread::Builder::new()
        .name("wellhead-call".into())
        .stack_size(stack_bytes)
        .spawn(move || {
            let _ = tx.send(work());
        })
        .map_err(|e| {
            errors::raise_code(Code::CRIT_SYS_RESOURCE, &format!("cannot start a thread: {e}"))
        })?;
    let mut rx = rx;
    loop {
        let (back, received) = py.detach(move || {
            let received = rx.recv_timeout(SIGNAL_CHECK_INTERVAL);
            (rx, received)
        });
        rx = back;
        match received {
            Ok(v) => {
                let _ = py.detach(|| thread.join());
                return Ok(v);
            }
            Err(mpsc::RecvTimeoutError::Disconnected) => {
                return Err(PyRuntimeError::new_err(
                    "wellhead: an internal error ended this call (a panic; please report it)",
                ));
            }
            Err(mpsc::RecvTimeoutError::Timeout) => py.check_signals()?,
        }
        if exit::is_finalizing() {
            return Err(PyRuntimeError::new_err("the interpreter is shutting down"));
        }
    }
}

/// Like `run`, for fallible work. `context` prefixes the error message.
pub fn run_result<T: Send + 'static>(
    py: Python<'_>,
    context: &str,
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> PyResult<T> {
    run(py, work)?.map_err(|e| errors::raise_with(&e, context))
}
