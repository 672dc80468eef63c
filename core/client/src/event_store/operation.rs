//! A call in progress, which async code awaits and a thread blocks on.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};
use wellhead_base::{Code, Error, Result};
use wellhead_net::task::Task;

/// For the bindings; not a stable interface. Dropping it cancels the call.
pub struct Operation<T: Send + 'static> {
    task: Task<Result<T>>,
    /// The error if the task ends without a result.
    lost: Code,
}

impl<T: Send + 'static> Operation<T> {
    pub(super) fn new(task: Task<Result<T>>, lost: Code) -> Self {
        Self { task, lost }
    }

    #[doc(hidden)]
    pub fn wait(mut self) -> Result<T> {
        loop {
            if let Poll::Ready(result) = poll_from_thread(&mut |cx| Pin::new(&mut self).poll(cx)) {
                return result;
            }
            thread::park();
        }
    }

    /// Blocks for at most `timeout`.
    pub fn wait_timeout(&mut self, timeout: Duration) -> Poll<Result<T>> {
        block_on(timeout, &mut |cx| Pin::new(&mut *self).poll(cx))
    }
}

impl<T: Send + 'static> Future for Operation<T> {
    type Output = Result<T>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<T>> {
        Pin::new(&mut self.task).poll(cx).map(|joined| {
            joined.map_err(|e| Error::new(self.lost, format!("the call did not complete: {e}")))?
        })
    }
}

impl<T: Send + 'static> Drop for Operation<T> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Blocks the thread until `poll` is ready, for at most `timeout`.
pub fn block_on<T>(
    timeout: Duration,
    poll: &mut dyn FnMut(&mut Context<'_>) -> Poll<T>,
) -> Poll<T> {
    let began = Instant::now();
    loop {
        let state = poll_from_thread(poll);
        let remaining = timeout.saturating_sub(began.elapsed());
        if state.is_ready() || remaining.is_zero() {
            return state;
        }
        thread::park_timeout(remaining);
    }
}

fn poll_from_thread<T>(poll: &mut dyn FnMut(&mut Context<'_>) -> Poll<T>) -> Poll<T> {
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    // The caller may be a Tokio task, whose budget is not renewed while it blocks.
    pin!(tokio::task::unconstrained(poll_fn(poll))).poll(&mut Context::from_waker(&waker))
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}
