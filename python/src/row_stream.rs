//! The rows of a streamed cursor. Its query runs on a thread, at most two batches ahead.

use crate::connection::{Executed, STACK_BYTES, executed};
use crate::streams::raise;
use crate::wait::{FOREVER, ForkGuard, InterruptibleWait, lock};
use pyo3::prelude::*;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use wellhead_base::{Code, Error, Result};
use wellhead_session::{Connection, Parameters, Prepared};

/// Dropping it ends the query.
#[pyclass(name = "_RowStream", module = "wellhead._wellhead", frozen)]
pub struct RowStream(ForkGuard<Mutex<Option<Running>>>);

struct Running {
    /// The last part is an error, or has no rows.
    parts: Receiver<Result<Executed>>,
    thread: Option<JoinHandle<()>>,
    is_closed: Arc<AtomicBool>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.is_closed.store(true, Relaxed);
    }
}

impl RowStream {
    pub fn start(
        mut connection: Connection,
        query: Arc<Prepared>,
        values: Parameters,
    ) -> Result<Self> {
        let ((sender, parts), is_closed) = (sync_channel(1), Arc::new(AtomicBool::new(false)));
        let closed = is_closed.clone();
        let work = move || {
            let send = &mut |part| sender.send(Ok(executed(part)?)).map_err(|_| ended());
            let last = connection.stream(&query, &values, &mut || !closed.load(Relaxed), send);
            let _ = sender.send(last.and_then(executed));
        };

        let thread = std::thread::Builder::new().name("wellhead-cursor".into());
        let thread = thread.stack_size(STACK_BYTES).spawn(work).map_err(|e| {
            Error::new(Code::CRIT_SYS_RESOURCE, format!("cannot start a thread: {e}"))
        })?;
        let running = Running { parts, thread: Some(thread), is_closed };
        Ok(RowStream(ForkGuard::new(Mutex::new(Some(running)))))
    }

    /// None if no part arrives in time.
    fn receive(&self, timeout: std::time::Duration) -> Option<Result<Executed>> {
        let mut held = lock(self.0.get());
        let part = match held.as_ref().map(|running| running.parts.recv_timeout(timeout)) {
            Some(Ok(part)) => part,
            Some(Err(RecvTimeoutError::Timeout)) => return None,
            Some(Err(RecvTimeoutError::Disconnected)) | None => return Some(Err(ended())),
        };
        if !matches!(part, Ok((Some(_), ..))) {
            // As in `wait::run`, a fork after the query must not meet a thread that is ending.
            let _ = held.take().and_then(|mut running| running.thread.take()).map(JoinHandle::join);
        }
        Some(part)
    }
}

#[pymethods]
impl RowStream {
    /// The next batch. The part after the last has no rows, but their count and the warnings.
    fn next(&self, py: Python<'_>) -> PyResult<Executed> {
        self.0.check("cursor")?;
        let wait = InterruptibleWait::new(FOREVER);
        while let Some(slice) = wait.next(py)? {
            if let Some(part) = py.detach(|| self.receive(slice)) {
                return part.map_err(|e| raise(&e));
            }
        }
        Err(raise(&ended()))
    }

    fn close(&self, py: Python<'_>) {
        if self.0.in_owning_process() {
            py.detach(|| drop(lock(self.0.get()).take()));
        }
    }
}

fn ended() -> Error {
    Error::new(Code::INTR, "the query has ended before its last row")
}
