//! Pipelined Fetch requests to one leader.

use crate::inter_broker::links::LinkError;
use bytes::BytesMut;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

/// A response frame and the offset of its body.
pub(super) type FetchResult = Result<(BytesMut, usize), LinkError>;
pub(super) type FetchFuture = Pin<Box<dyn Future<Output = FetchResult> + Send>>;

enum State {
    Pending(FetchFuture),
    Done(FetchResult),
}

/// Returns responses in request order. Dropping it abandons them.
#[derive(Default)]
pub(super) struct InFlightRequests(VecDeque<(u64, State)>);

impl InFlightRequests {
    pub fn add(&mut self, number: u64, future: FetchFuture) {
        self.0.push_back((number, State::Pending(future)));
    }
    pub fn len(&self) -> usize {
        self.0.len()
    }
    pub fn clear(&mut self) {
        self.0.clear();
    }
    /// The oldest request's number and response; pending while there is none. Polls oldest first,
    /// so that requests are sent in order. Cancellation-safe.
    pub async fn next(&mut self) -> (u64, FetchResult) {
        poll_fn(|context| {
            for (_, state) in &mut self.0 {
                if let State::Pending(future) = state
                    && let Poll::Ready(result) = future.as_mut().poll(context)
                {
                    *state = State::Done(result);
                }
            }
            match self.0.pop_front() {
                Some((number, State::Done(result))) => Poll::Ready((number, result)),
                Some(first) => {
                    self.0.push_front(first);
                    Poll::Pending
                }
                None => Poll::Pending,
            }
        })
        .await
    }
}
