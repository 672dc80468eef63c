//! The shutdown signal, and blocking calls that it can interrupt.
//!
//! A request to an unreachable cluster blocks for a minute. It therefore runs on its own thread,
//! which is abandoned after a grace period once shutdown is requested.

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, TryRecvError, bounded, select};
use parking_lot::Mutex;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};

/// How long an in-flight request may take after shutdown is requested.
pub const REQUEST_GRACE: Duration = Duration::from_secs(1);
/// How long the final commit may go without progress.
pub const COMMIT_GRACE: Duration = Duration::from_secs(5);

/// Requests shutdown, at the latest when it is dropped.
pub struct ShutdownTrigger(Mutex<Option<Sender<!>>>);

/// Observes a [`ShutdownTrigger`]. No message is sent: closing the channel is the signal.
#[derive(Clone)]
pub struct ShutdownSignal(Receiver<!>);

pub fn shutdown_channel() -> (ShutdownTrigger, ShutdownSignal) {
    let (sender, receiver) = bounded(0);
    (ShutdownTrigger(Mutex::new(Some(sender))), ShutdownSignal(receiver))
}

impl ShutdownTrigger {
    pub fn trigger(&self) {
        self.0.lock().take();
    }
}

impl ShutdownSignal {
    pub fn is_requested(&self) -> bool {
        self.0.try_recv() == Err(TryRecvError::Disconnected)
    }
    /// Receives a reply, or fails with `Disconnected` after the signal. The reply channel alone
    /// cannot detect a dead worker, because a request left in its queue keeps the sender alive.
    pub fn recv_timeout<T>(
        &self,
        from: &Receiver<T>,
        timeout: Duration,
    ) -> Result<T, RecvTimeoutError> {
        select! {
            recv(from) -> result => result.map_err(|_| RecvTimeoutError::Disconnected),
            recv(self.0) -> _ => from.try_recv().map_err(|_| RecvTimeoutError::Disconnected),
            default(timeout) => Err(RecvTimeoutError::Timeout),
        }
    }
    /// Runs a blocking call. None if it has not returned within `grace` after the signal.
    pub fn run_interruptible<T: Send + 'static>(
        &self,
        grace: Duration,
        call: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Option<Result<T>> {
        match BackgroundCall::spawn(call) {
            Ok(call) => call.join(self, grace),
            Err(e) => Some(Err(e)),
        }
    }
}

/// A blocking call on its own thread.
pub struct BackgroundCall<T>(Receiver<Result<T>>);

impl<T: Send + 'static> BackgroundCall<T> {
    pub fn spawn(call: impl FnOnce() -> Result<T> + Send + 'static) -> Result<Self> {
        let (to, response) = bounded(1);
        let work = move || {
            let _ = to.send(call());
        };
        match std::thread::Builder::new().name("wellhead-call".to_owned()).spawn(work) {
            Ok(_) => Ok(BackgroundCall(response)),
            Err(e) => {
                Err(Error::new(Code::CRIT_SYS_RESOURCE, format!("cannot spawn a thread: {e}")))
            }
        }
    }
    #[cfg(test)]
    pub fn finished(value: T) -> Self {
        let (to, response) = bounded(1);
        let _ = to.send(Ok(value));
        BackgroundCall(response)
    }
    pub fn finishes_within(&self, wait: Duration) -> bool {
        let mut select = crossbeam_channel::Select::new();
        select.recv(&self.0);
        select.ready_timeout(wait).is_ok()
    }
    pub fn is_finished(&self) -> bool {
        !self.0.is_empty()
    }
    /// Waits for the result. None if there is none within `grace` after the signal.
    pub fn join(self, shutdown: &ShutdownSignal, grace: Duration) -> Option<Result<T>> {
        let response = self.0;
        let panicked = || {
            Err(Error::new(Code::FAIL, "a call to the cluster panicked; its message is in the log"))
        };
        select! {
            recv(response) -> result => Some(result.unwrap_or_else(|_| panicked())),
            recv(shutdown.0) -> _ => match response.recv_timeout(grace) {
                Ok(result) => Some(result),
                Err(e) if e.is_timeout() => None,
                Err(_) => Some(panicked()),
            },
        }
    }
}

/// Shutdown interrupted startup or a restore. `Worker::run` treats it as a clean stop.
pub fn stopped() -> Error {
    Error::new(Code::DESTROY, "the application was stopped during startup")
}

/// The final commit got no response.
pub fn unanswered() -> Error {
    let seconds = COMMIT_GRACE.as_secs();
    Error::new(
        Code::TIMED_OUT,
        format!("the cluster did not respond within {seconds} s of shutdown"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shutdown_abandons_a_blocked_call() {
        let (trigger, signal) = shutdown_channel();
        assert_eq!(signal.run_interruptible(Duration::ZERO, || Ok(7)).map(Result::unwrap), Some(7));
        assert!(!signal.is_requested());
        let (never, stuck) = bounded::<()>(0);
        trigger.trigger();
        assert!(signal.is_requested());
        assert!(
            signal.run_interruptible(Duration::ZERO, move || Ok(stuck.recv().is_ok())).is_none()
        );
        // A call that finishes within the grace period returns its result.
        assert_eq!(signal.run_interruptible(Duration::MAX, || Ok(8)).map(Result::unwrap), Some(8));
        drop(never);
    }

    /// A commit without a timeout must return once the application has stopped.
    #[test]
    fn shutdown_fails_a_queued_request() {
        let ((asks, inbox), (trigger, over)) = (bounded(4), shutdown_channel());
        let (to, from) = bounded::<u8>(1);
        asks.send(to).expect("there is room");
        assert_eq!(over.recv_timeout(&from, Duration::ZERO), Err(RecvTimeoutError::Timeout));
        drop((inbox, trigger));
        assert_eq!(over.recv_timeout(&from, Duration::MAX), Err(RecvTimeoutError::Disconnected));
    }

    #[test]
    fn dropping_the_trigger_requests_shutdown() {
        let (trigger, signal) = shutdown_channel();
        drop(trigger);
        assert!(signal.is_requested());
    }
}
