//! Attributes log lines to clients. Each client of a process may have its own logger, but all lines
//! go to one `tracing` subscriber. A client's tasks set a thread-local context, by which the
//! subscriber routes their lines.

use std::cell::Cell;
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

/// Identifies the client that a log line belongs to. `NO_CLIENT` covers the broker and all else.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogContext(u64);

pub const NO_CLIENT: LogContext = LogContext(0);

thread_local! {
    static CURRENT: Cell<LogContext> = const { Cell::new(NO_CLIENT) };
}

impl LogContext {
    /// A new, unique context.
    pub fn new() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }
    /// The context of the task that is running on this thread.
    pub fn current() -> Self {
        CURRENT.get()
    }
    /// Makes this context current whenever `work` is polled.
    pub fn scope<T>(self, work: impl Future<Output = T> + Send + 'static) -> Scoped<T> {
        Scoped { context: self, work: Box::pin(work) }
    }
}

impl Default for LogContext {
    fn default() -> Self {
        Self::new()
    }
}

/// See [`LogContext::scope`].
pub struct Scoped<T> {
    context: LogContext,
    work: Pin<Box<dyn Future<Output = T> + Send>>,
}

/// Restores the previous context, also after a panic.
struct RestoreGuard(LogContext);
impl Drop for RestoreGuard {
    fn drop(&mut self) {
        CURRENT.set(self.0);
    }
}

impl<T> Future for Scoped<T> {
    type Output = T;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        let _turn = RestoreGuard(CURRENT.replace(self.context));
        self.work.as_mut().poll(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;
    use std::task::Waker;

    #[test]
    fn a_task_speaks_for_its_client_and_only_in_its_turns() {
        let (a, b) = (LogContext::new(), LogContext::new());
        let inner = b.scope(async { LogContext::current() });
        let outer = pin!(
            a.scope(async move { (LogContext::current(), inner.await, LogContext::current()) })
        );
        let done = outer.poll(&mut Context::from_waker(Waker::noop()));
        assert_eq!(done, Poll::Ready((a, b, a)));
        assert_eq!(LogContext::current(), NO_CLIENT);
    }
}
