//! How a program hears that it is to end, whatever it waits for.
//!
//! Owns: the bell that `App` rings, and the waits that hear it. Does not own: what is still done
//! then (`worker`). A call to a cluster that is away blocks for a minute; it is made on a thread of
//! its own, which is left to itself when its time is over.

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, TryRecvError, bounded, select};
use parking_lot::Mutex;
use std::convert::Infallible;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};

/// How long a question to the cluster may take that is under way when the bell rings: one that is
/// there answers sooner.
pub const REQUEST_GRACE: Duration = Duration::from_secs(1);
/// The same of the last commit, from the last sign that it goes on.
pub const COMMIT_GRACE: Duration = Duration::from_secs(5);

/// Rings once, at the latest when it is dropped.
pub struct ShutdownTrigger(Mutex<Option<Sender<Infallible>>>);

/// Whether it rang. Nothing is ever sent: the channel's end is the sign.
#[derive(Clone)]
pub struct ShutdownSignal(Receiver<Infallible>);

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
    /// What comes within `timeout`; Disconnected once the bell rang and nothing is there. A channel
    /// alone would not tell of an answer that nobody gives any more: a question that lies in a
    /// queue when its reader goes keeps the way of its answer open.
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
    /// What a call gives. None: the bell rang, and the call had not come back `left` later.
    pub fn run_interruptible<T: Send + 'static>(
        &self,
        grace: Duration,
        call: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Option<Result<T>> {
        let (to, response) = bounded(1);
        let work = move || {
            let _ = to.send(call());
        };
        if let Err(e) = std::thread::Builder::new().name("wellhead-call".to_owned()).spawn(work) {
            return Some(Err(Error::new(Code::CRIT_SYS_RESOURCE, format!("a thread: {e}"))));
        }
        let panicked = || {
            Err(Error::new(Code::FAIL, "a call to the cluster panicked; its message is in the log"))
        };
        select! {
            recv(response) -> result => Some(result.unwrap_or_else(|_| panicked())),
            recv(self.0) -> _ => match response.recv_timeout(grace) {
                Ok(result) => Some(result),
                Err(e) if e.is_timeout() => None,
                Err(_) => Some(panicked()),
            },
        }
    }
}

/// The end of a program that had nothing to lose. `Worker::run` takes it for an end in order.
pub fn stopped() -> Error {
    Error::new(Code::DESTROY, "the program was stopped before it ran")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_that_does_not_come_back_is_left_when_the_bell_rings() {
        let (bell, ending) = shutdown_channel();
        assert_eq!(ending.run_interruptible(Duration::ZERO, || Ok(7)).map(Result::unwrap), Some(7));
        assert!(!ending.is_requested());
        let (never, stuck) = bounded::<()>(0);
        bell.trigger();
        assert!(ending.is_requested());
        assert!(
            ending.run_interruptible(Duration::ZERO, move || Ok(stuck.recv().is_ok())).is_none()
        );
        // One that answers in its time is heard.
        assert_eq!(ending.run_interruptible(Duration::MAX, || Ok(8)).map(Result::unwrap), Some(8));
        drop(never);
    }

    /// A commit with a time limit of for ever had not come back when its program was long over.
    #[test]
    fn a_question_that_nobody_reads_any_more_is_answered_by_the_end() {
        let ((asks, inbox), (bell, over)) = (bounded(4), shutdown_channel());
        let (to, from) = bounded::<u8>(1);
        asks.send(to).expect("there is room");
        assert_eq!(over.recv_timeout(&from, Duration::ZERO), Err(RecvTimeoutError::Timeout));
        drop((inbox, bell));
        assert_eq!(over.recv_timeout(&from, Duration::MAX), Err(RecvTimeoutError::Disconnected));
    }

    #[test]
    fn a_bell_that_is_dropped_rings() {
        let (bell, ending) = shutdown_channel();
        drop(bell);
        assert!(ending.is_requested());
    }
}
