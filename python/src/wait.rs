//! How Python waits for the engine. Owns: the length of one wait with the GIL released, so that
//! Ctrl-C is seen soon; the count of forks, so that an object made before a fork says so instead of
//! hanging.
//!
//! Invariant: no thread of the engine ever takes the GIL, but for one that calls a Python function
//! of a streams program (`streams::call`). What blocks long runs on a thread of its own that knows
//! nothing of Python, and the Python thread looks in every `SLICE`; if the interpreter ends
//! meanwhile, that thread touches nothing of it.

use crate::{errors, exit};
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use pyo3::types::PyInt;
use std::cell::Cell;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError, mpsc};
use std::time::{Duration, Instant};
use wellhead_base::{Code, Result};

/// The longest wait without a look at signals.
pub const SIGNAL_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// What "for ever" means, so that deadlines can be added up.
pub const FOREVER: Duration = Duration::from_secs(365 * 24 * 3600);

static FORKS: AtomicU32 = AtomicU32::new(0);

/// Called in the child after a fork.
#[pyfunction]
pub fn _forked() {
    FORKS.fetch_add(1, Ordering::SeqCst);
}

/// Which side of a fork an object was made on.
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
            "this {what} was made before a fork and works only in the parent process; make a new \
             one in the child, or start child processes with the 'spawn' method"
        )))
    }
}

/// A handle of the engine. After a fork it is refused, and never dropped: the threads that its end
/// would wait for live in the parent only, and files of the parent would be closed as if this were
/// it.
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

/// The mutex, also after a panic of another holder: each holds plain data that is whole at every
/// step.
pub fn lock<T>(m: &Mutex<T>) -> MutexGuard<'_, T> {
    m.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A number of seconds from the caller. A whole one makes no float object on the way.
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

/// The caller's seconds; negative (or None) is for ever.
pub fn seconds(timeout: Option<f64>) -> Duration {
    match timeout {
        Some(s) if s >= 0.0 => Duration::try_from_secs_f64(s).unwrap_or(FOREVER).min(FOREVER),
        _ => FOREVER,
    }
}

/// A wait in slices.
pub struct InterruptibleWait {
    timeout: Duration,
    /// Known from the first slice on: who finds something at once asks no clock.
    end: Cell<Option<Instant>>,
}

impl InterruptibleWait {
    pub fn new(timeout: Duration) -> Self {
        Self { timeout, end: Cell::new(None) }
    }
    /// The next slice, or None when the time is over. Raises what a signal handler raised.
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

/// Runs what may block long on a thread of its own and waits for it, with the GIL released and an
/// eye on signals. When a signal handler raises, the work is left to itself.
pub fn run<T: Send + 'static>(
    py: Python<'_>,
    work: impl FnOnce() -> T + Send + 'static,
) -> PyResult<T> {
    let (tx, rx) = mpsc::sync_channel(1);
    std::thread::Builder::new()
        .name("wellhead-call".into())
        .stack_size(512 * 1024)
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
            Ok(v) => return Ok(v),
            Err(mpsc::RecvTimeoutError::Disconnected) => {
                return Err(PyRuntimeError::new_err(
                    "wellhead: an internal error ended this call (a panic; please report it)",
                ));
            }
            Err(mpsc::RecvTimeoutError::Timeout) => py.check_signals()?,
        }
        if exit::is_finalizing() {
            return Err(PyRuntimeError::new_err("the interpreter is ending"));
        }
    }
}

/// `run` for what returns the engine's result; `doing` begins the text of its error.
pub fn run_result<T: Send + 'static>(
    py: Python<'_>,
    context: &str,
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> PyResult<T> {
    run(py, work)?.map_err(|e| errors::raise_with(&e, context))
}
