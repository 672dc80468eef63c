//! Delays the markers of new decisions while a restore point is cut, so that each transaction has
//! all of its markers below the point or none. Writes and decisions go on meanwhile.

use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};

const POLL_INTERVAL: Duration = Duration::from_millis(1);

#[derive(Default)]
pub(crate) struct MarkerGate {
    state: Mutex<State>,
    opened: Notify,
}

#[derive(Default)]
struct State {
    next_ticket: u64,
    /// The tickets of the decisions that still lack a marker.
    outstanding: BTreeSet<u64>,
    /// The first ticket that waits, and when the gate opens by itself.
    closed: Option<(u64, Instant)>,
}

/// Lives until the markers of some decisions are durable, or their coordinator has resigned.
pub(super) struct Ticket {
    gate: Arc<MarkerGate>,
    number: u64,
}

impl MarkerGate {
    pub(super) fn ticket(self: &Arc<Self>) -> Ticket {
        let state = &mut *self.state.lock();
        let number = state.next_ticket;
        state.outstanding.insert(number);
        state.next_ticket += 1;
        Ticket { gate: self.clone(), number }
    }

    /// Delays later decisions until [`Self::open`], or at most until `deadline`.
    pub fn close(&self, deadline: Instant) {
        let state = &mut *self.state.lock();
        state.closed = Some((state.next_ticket, deadline));
    }

    /// Returns whether it was still closed.
    pub fn open(&self) -> bool {
        let closed = self.state.lock().closed.take();
        self.opened.notify_one();
        closed.is_some_and(|(_, deadline)| Instant::now() < deadline)
    }

    /// Waits for the markers of all decisions that it does not delay. False after `deadline`.
    pub async fn drain(&self, deadline: Instant) -> bool {
        let end = {
            let state = self.state.lock();
            state.closed.map_or(state.next_ticket, |(first, _)| first)
        };
        while self.state.lock().outstanding.first().is_some_and(|first| *first < end) {
            if Instant::now() >= deadline {
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }
        true
    }

    /// Returns when a delayed ticket may have been let through. For the one marker sender.
    pub(super) async fn changed(&self) {
        let closed = self.state.lock().closed;
        if let Some((_, deadline)) = closed {
            let _ = timeout_at(deadline, self.opened.notified()).await;
        }
    }
}

impl Ticket {
    pub fn is_delayed(&self) -> bool {
        let closed = self.gate.state.lock().closed;
        closed.is_some_and(|(first, deadline)| self.number >= first && Instant::now() < deadline)
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.gate.state.lock().outstanding.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn it_awaits_earlier_decisions_and_delays_later_ones_until_its_deadline() {
        let (gate, second) = (Arc::<MarkerGate>::default(), Duration::from_secs(1));
        let earlier = gate.ticket();
        gate.close(Instant::now() + 2 * second);
        let later = gate.ticket();
        assert!(!earlier.is_delayed() && later.is_delayed());
        assert!(!gate.drain(Instant::now() + second).await);

        drop(earlier);
        assert!(gate.drain(Instant::now()).await);
        gate.changed().await;
        assert!(!later.is_delayed() && !gate.open());
    }
}
