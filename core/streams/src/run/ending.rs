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
pub const ANSWER: Duration = Duration::from_secs(1);
/// The same of the last commit, from the last sign that it goes on.
pub const COMMIT: Duration = Duration::from_secs(5);

/// Rings once, at the latest when it is dropped.
pub struct Bell(Mutex<Option<Sender<Infallible>>>);

/// Whether it rang. Nothing is ever sent: the channel's end is the sign.
#[derive(Clone)]
pub struct Ending(Receiver<Infallible>);

pub fn bell() -> (Bell, Ending) {
    let (rings, heard) = bounded(0);
    (Bell(Mutex::new(Some(rings))), Ending(heard))
}

impl Bell {
    pub fn ring(&self) {
        self.0.lock().take();
    }
}

impl Ending {
    pub fn asked(&self) -> bool {
        self.0.try_recv() == Err(TryRecvError::Disconnected)
    }
    /// What comes within `timeout`; Disconnected once the bell rang and nothing is there. A channel
    /// alone would not tell of an answer that nobody gives any more: a question that lies in a
    /// queue when its reader goes keeps the way of its answer open.
    pub fn answer<T>(&self, from: &Receiver<T>, timeout: Duration) -> Result<T, RecvTimeoutError> {
        select! {
            recv(from) -> got => got.map_err(|_| RecvTimeoutError::Disconnected),
            recv(self.0) -> _ => from.try_recv().map_err(|_| RecvTimeoutError::Disconnected),
            default(timeout) => Err(RecvTimeoutError::Timeout),
        }
    }
    /// What a call gives. None: the bell rang, and the call had not come back `left` later.
    pub fn hearing<T: Send + 'static>(
        &self,
        left: Duration,
        call: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Option<Result<T>> {
        let (to, answer) = bounded(1);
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
            recv(answer) -> got => Some(got.unwrap_or_else(|_| panicked())),
            recv(self.0) -> _ => match answer.recv_timeout(left) {
                Ok(got) => Some(got),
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
        let (bell, ending) = bell();
        assert_eq!(ending.hearing(Duration::ZERO, || Ok(7)).map(Result::unwrap), Some(7));
        assert!(!ending.asked());
        let (never, stuck) = bounded::<()>(0);
        bell.ring();
        assert!(ending.asked());
        assert!(ending.hearing(Duration::ZERO, move || Ok(stuck.recv().is_ok())).is_none());
        // One that answers in its time is heard.
        assert_eq!(ending.hearing(Duration::MAX, || Ok(8)).map(Result::unwrap), Some(8));
        drop(never);
    }

    /// A commit with a time limit of for ever had not come back when its program was long over.
    #[test]
    fn a_question_that_nobody_reads_any_more_is_answered_by_the_end() {
        let ((asks, inbox), (bell, over)) = (bounded(4), bell());
        let (to, from) = bounded::<u8>(1);
        asks.send(to).expect("there is room");
        assert_eq!(over.answer(&from, Duration::ZERO), Err(RecvTimeoutError::Timeout));
        drop((inbox, bell));
        assert_eq!(over.answer(&from, Duration::MAX), Err(RecvTimeoutError::Disconnected));
    }

    #[test]
    fn a_bell_that_is_dropped_rings() {
        let (bell, ending) = bell();
        drop(bell);
        assert!(ending.asked());
    }
}
