//! Requests under way to one leader. Their answers are taken in the order in which they were asked
//! for.

use crate::contact::links::LinkError;
use bytes::BytesMut;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

/// A response as it came, and where its body begins.
pub(super) type Answered = Result<(BytesMut, usize), LinkError>;
pub(super) type Answering = Pin<Box<dyn Future<Output = Answered> + Send>>;

enum State {
    Asked(Answering),
    Answered(Answered),
}

/// See the module. Dropping it gives up on the answers.
#[derive(Default)]
pub(super) struct Flight(VecDeque<(u64, State)>);

impl Flight {
    pub fn add(&mut self, number: u64, answering: Answering) {
        self.0.push_back((number, State::Asked(answering)));
    }
    pub fn len(&self) -> usize {
        self.0.len()
    }
    pub fn clear(&mut self) {
        self.0.clear();
    }
    /// The answer to the oldest request, with its number; never while there is none. All are
    /// driven, oldest first, so that they are sent in their order. May be dropped and called again.
    pub async fn next(&mut self) -> (u64, Answered) {
        poll_fn(|context| {
            for (_, state) in &mut self.0 {
                if let State::Asked(answering) = state
                    && let Poll::Ready(answered) = answering.as_mut().poll(context)
                {
                    *state = State::Answered(answered);
                }
            }
            match self.0.pop_front() {
                Some((number, State::Answered(answered))) => Poll::Ready((number, answered)),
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
