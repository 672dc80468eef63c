//! Who a log line is about. A process may have several clients, each with a logger of its own, and
//! a broker, while the engine says what it has to say to one listener for all of them. So the tasks
//! of a client speak in its name, and the listener asks who speaks.

use std::cell::Cell;
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

/// A client of this process; `NOBODY` is a broker and everything else.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Speaker(u64);

pub const NO_CLIENT: Speaker = Speaker(0);

thread_local! {
    static CURRENT: Cell<Speaker> = const { Cell::new(NO_CLIENT) };
}

impl Speaker {
    /// One that there was not before.
    pub fn new() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }
    /// Who speaks on this thread now.
    pub fn current() -> Self {
        CURRENT.get()
    }
    /// `work`, in whose turns this one speaks.
    pub fn scope<T>(self, work: impl Future<Output = T> + Send + 'static) -> Scoped<T> {
        Scoped { context: self, work: Box::pin(work) }
    }
}

impl Default for Speaker {
    fn default() -> Self {
        Self::new()
    }
}

/// See [`Speaker::says`].
pub struct Scoped<T> {
    context: Speaker,
    work: Pin<Box<dyn Future<Output = T> + Send>>,
}

/// Gives the word back, also after a panic.
struct RestoreGuard(Speaker);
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
        let (a, b) = (Speaker::new(), Speaker::new());
        let inner = b.scope(async { Speaker::current() });
        let outer =
            pin!(a.scope(async move { (Speaker::current(), inner.await, Speaker::current()) }));
        let done = outer.poll(&mut Context::from_waker(Waker::noop()));
        assert_eq!(done, Poll::Ready((a, b, a)));
        assert_eq!(Speaker::current(), NO_CLIENT);
    }
}
