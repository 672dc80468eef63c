//! The native part of an event store's follower. Python decodes a change before it takes it, so an
//! error or a cancellation does not move the position.

use crate::errors;
use crate::event_store::{WakeQueue, event_to_py};
use crate::wait::{ForkGuard, InterruptibleWait, lock, seconds};
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use std::sync::Mutex;
use std::task::{Context, Poll, Waker};
use wellhead::event_store::{self as engine, Change, block_on};
use wellhead_base::Result;

#[pyclass(name = "_Follower", module = "wellhead._wellhead", frozen)]
pub struct Follower(ForkGuard<Mutex<State>>);

enum State {
    /// With the waker of the last poll, which closing must wake.
    Open(engine::Follower, Waker),
    /// With the final position.
    Closed(String),
}

impl Follower {
    pub fn new(follower: engine::Follower) -> Self {
        Self(ForkGuard::new(Mutex::new(State::Open(follower, Waker::noop().clone()))))
    }

    fn state(&self) -> PyResult<&Mutex<State>> {
        self.0.check("follower").map(|()| self.0.get())
    }
}

/// Completes with false once the follower is closed.
fn poll_ready(state: &Mutex<State>, cx: &mut Context<'_>) -> Poll<Result<bool>> {
    let State::Open(follower, waker) = &mut *lock(state) else { return Poll::Ready(Ok(false)) };
    waker.clone_from(cx.waker());
    follower.poll_ready(cx).map_ok(|()| true)
}

#[pymethods]
impl Follower {
    /// Returns whether `peek` has a change.
    fn wait(&self, py: Python<'_>, timeout: Option<f64>) -> PyResult<bool> {
        let (state, slices) = (self.state()?, InterruptibleWait::new(seconds(timeout)));
        let mut ready = poll_ready(state, &mut Context::from_waker(Waker::noop()));
        while ready.is_pending()
            && let Some(slice) = slices.next(py)?
        {
            ready = py.detach(|| block_on(slice, &mut |cx| poll_ready(state, cx)));
        }
        let Poll::Ready(result) = ready else { return Ok(false) };
        result.map_err(|e| errors::raise(&e))
    }

    /// Returns the result of `wait`, or else None and later adds `token` to `queue`.
    fn poll(&self, queue: &WakeQueue, token: u64) -> PyResult<Option<bool>> {
        match poll_ready(self.state()?, &mut Context::from_waker(&queue.waker(token))) {
            Poll::Ready(result) => result.map(Some).map_err(|e| errors::raise(&e)),
            Poll::Pending => Ok(None),
        }
    }

    /// The key and the record of the next change. An erasure has no record.
    fn peek(&self, py: Python<'_>) -> PyResult<Option<Py<PyAny>>> {
        // Creating Python objects can run a finalizer, so the lock is released first.
        let change = match &*lock(self.state()?) {
            State::Open(follower, _) => follower.peek().cloned(),
            State::Closed(_) => None,
        };
        let parts = change.map(|change| match change {
            Change::Appended { key, event } => (key, Some(event_to_py(event))),
            Change::Erased { key } => (Some(key), None),
            _ => unreachable!("every kind of change has a class"),
        });
        parts.map(|parts| parts.into_py_any(py)).transpose()
    }

    /// Returns false if the follower was closed meanwhile.
    fn pop(&self) -> PyResult<bool> {
        let State::Open(follower, _) = &mut *lock(self.state()?) else { return Ok(false) };
        Ok(follower.pop().is_some())
    }

    fn rewind(&self) -> PyResult<()> {
        if let State::Open(follower, _) = &mut *lock(self.state()?) {
            follower.rewind();
        }
        Ok(())
    }

    fn position(&self) -> PyResult<String> {
        Ok(match &*lock(self.state()?) {
            State::Open(follower, _) => follower.position().to_string(),
            State::Closed(position) => position.clone(),
        })
    }

    fn close(&self) {
        let Ok(mut state) = self.state().map(lock) else { return };
        if let State::Open(follower, waker) = &*state {
            waker.wake_by_ref();
            *state = State::Closed(follower.position().to_string());
        }
    }
}
