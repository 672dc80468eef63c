//! The calls of other threads. They are served in order, except that queries may overtake others.

use crate::run::WorkerRequest;
use crossbeam_channel::Receiver;
use std::collections::VecDeque;
use wellhead_base::env::Clock;

/// Up to this long after a query, a commit waits in slices and serves queries between them.
const RECENT_QUERY_MS: i64 = 2_000;

pub struct Requests {
    inbox: Receiver<WorkerRequest>,
    /// Requests that were taken from `inbox` and are not served yet.
    deferred: VecDeque<WorkerRequest>,
    /// When the last interactive query arrived.
    queried_ms: Option<i64>,
}

impl Requests {
    pub fn new(inbox: Receiver<WorkerRequest>) -> Requests {
        Requests { inbox, deferred: VecDeque::new(), queried_ms: None }
    }

    /// Admits only those that wait now, so that a stream of queries cannot starve processing.
    pub fn receive(&mut self) {
        self.deferred.extend(self.inbox.try_iter().take(self.inbox.len()));
    }

    pub fn pop(&mut self, clock: &dyn Clock) -> Option<WorkerRequest> {
        let request = self.deferred.pop_front()?;
        if matches!(request, WorkerRequest::Find(..)) {
            self.queried_ms = Some(clock.mono_ms());
        }
        Some(request)
    }

    /// Whether a commit should look for queries while it waits.
    pub fn expects_queries(&self, now_ms: i64) -> bool {
        self.queried_ms.is_some_and(|ms| now_ms < ms + RECENT_QUERY_MS)
            && Some(self.deferred.len()) < self.inbox.capacity()
    }

    /// Returns the queries that wait now, and defers the other requests.
    pub fn take_queries(&mut self) -> Vec<WorkerRequest> {
        let waiting = self.inbox.try_iter().take(self.inbox.len());
        let (queries, others): (Vec<_>, Vec<_>) =
            waiting.partition(|request| matches!(request, WorkerRequest::Find(..)));
        self.deferred.extend(others);
        queries
    }
}
