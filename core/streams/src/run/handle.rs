//! Sends requests to the worker from other threads.
//!
//! A bounded crossbeam channel keeps its messages after the receiver is dropped. A queued request
//! would then never complete, so every wait also ends with the worker's termination.

use super::shutdown::ShutdownSignal;
use super::{SharedStatus, State, WorkerRequest};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded, never};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};

#[derive(Clone)]
pub struct WorkerHandle {
    pub requests: Sender<WorkerRequest>,
    pub status: Arc<SharedStatus>,
    /// Signals that the worker thread has exited.
    pub terminated: ShutdownSignal,
}

impl WorkerHandle {
    pub fn request<T>(
        &self,
        make: impl FnOnce(Sender<T>) -> WorkerRequest,
        timeout: Duration,
    ) -> Result<T> {
        self.request_while(make, timeout, &mut || false)
    }

    /// Each time that `timeout` passes, `keep_waiting` may grant another one.
    pub fn request_while<T>(
        &self,
        make: impl FnOnce(Sender<T>) -> WorkerRequest,
        timeout: Duration,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<T> {
        let (to, from) = bounded(1);
        let response = self.send(make(to), timeout).and_then(|()| {
            loop {
                match self.receive(&from, timeout) {
                    Err(RecvTimeoutError::Timeout) if keep_waiting() => {}
                    response => return response,
                }
            }
        });
        response.map_err(|e| {
            if e.is_timeout() {
                let state = self.status.describe(&self.status.state.lock());
                let text = format!("the application did not respond in time: {state}");
                return Error::new(Code::TIMED_OUT, text);
            }
            // The worker drops its request queue shortly before it publishes its final state.
            self.wait_terminated(Duration::from_secs(1));
            match &*self.status.state.lock() {
                State::Failed(e) => e.clone(),
                _ => Error::new(Code::STATE, "the application is stopped"),
            }
        })
    }

    pub fn send(&self, request: WorkerRequest, timeout: Duration) -> Result<(), RecvTimeoutError> {
        self.requests.send_timeout(request, timeout).map_err(|e| {
            if e.is_timeout() { RecvTimeoutError::Timeout } else { RecvTimeoutError::Disconnected }
        })?;
        self.status.wake_worker();
        Ok(())
    }

    pub fn receive<T>(&self, from: &Receiver<T>, timeout: Duration) -> Result<T, RecvTimeoutError> {
        self.terminated.recv_timeout(from, timeout)
    }

    /// Returns whether the worker has exited within `timeout`.
    pub fn wait_terminated(&self, timeout: Duration) -> bool {
        self.receive(&never::<()>(), timeout) == Err(RecvTimeoutError::Disconnected)
    }
}

#[cfg(test)]
mod tests {
    use super::super::shutdown::shutdown_channel;
    use super::*;

    #[test]
    fn a_request_is_sent_once_and_awaited_while_the_caller_allows() {
        let (_running, terminated) = shutdown_channel();
        let (requests, queue) = bounded(8);
        let status = SharedStatus::new(terminated.clone());
        let handle = WorkerHandle { requests, status, terminated };

        let mut timeouts = 0;
        let response = handle.request_while(WorkerRequest::Commit, Duration::ZERO, &mut || {
            timeouts += 1;
            if timeouts == 3 {
                let Ok(WorkerRequest::Commit(reply)) = queue.try_recv() else { panic!() };
                reply.send(Ok(())).unwrap();
            }
            true
        });
        assert!(matches!(response, Ok(Ok(()))));
        assert_eq!((timeouts, queue.len()), (3, 0));

        let error = handle.request(WorkerRequest::Commit, Duration::ZERO).unwrap_err();
        assert_eq!(error.code, Code::TIMED_OUT);
    }
}
