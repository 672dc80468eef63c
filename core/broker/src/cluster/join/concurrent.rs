//! Requests to a few nodes at once, so that an unreachable one does not delay the others.

use futures_core::future::BoxFuture;
use std::future::poll_fn;
use std::task::Poll;

/// A small set of futures that may borrow; they are polled in a fixed order.
pub(crate) struct Concurrent<'a, T>(Vec<BoxFuture<'a, T>>);

impl<'a, T> Concurrent<'a, T> {
    pub fn new() -> Self {
        Self(Vec::new())
    }

    pub fn push(&mut self, future: impl Future<Output = T> + Send + 'a) {
        self.0.push(Box::pin(future));
    }

    /// The next result; None once all are done.
    pub async fn next(&mut self) -> Option<T> {
        poll_fn(|context| {
            for index in 0..self.0.len() {
                if let Poll::Ready(result) = self.0[index].as_mut().poll(context) {
                    drop(self.0.remove(index));
                    return Poll::Ready(Some(result));
                }
            }
            if self.0.is_empty() { Poll::Ready(None) } else { Poll::Pending }
        })
        .await
    }
}
