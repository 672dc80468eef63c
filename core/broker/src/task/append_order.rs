//! Keeps a connection's transactional appends in arrival order while their verifications run
//! concurrently. Otherwise a producer's second batch could overtake its first (KAFKA-14920).

use parking_lot::Mutex;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use tokio::sync::oneshot;

/// The requests that wait to append, by connection id.
#[derive(Default, Clone)]
pub(crate) struct AppendOrder(Arc<Mutex<HashMap<u64, Queue>>>);

#[derive(Default)]
struct Queue {
    /// Closed when the newest ticket is dropped.
    last: Option<oneshot::Receiver<()>>,
    requests: usize,
    bytes: usize,
}

/// A request's place in its connection's queue. Dropping it admits the next request.
pub(crate) struct Ticket {
    order: AppendOrder,
    connection: u64,
    bytes: usize,
    previous: Option<oneshot::Receiver<()>>,
    _next: oneshot::Sender<()>,
}

impl AppendOrder {
    /// Also returns the size of the connection's queued requests, including this one.
    pub fn enqueue(&self, connection: u64, bytes: usize) -> (Ticket, usize) {
        let (sender, receiver) = oneshot::channel();
        let mut queues = self.0.lock();
        let queue = queues.entry(connection).or_default();
        queue.requests += 1;
        queue.bytes += bytes;
        let previous = queue.last.replace(receiver);
        (Ticket { order: self.clone(), connection, bytes, previous, _next: sender }, queue.bytes)
    }
}

impl Ticket {
    /// Calls `append` once the connection's earlier requests have appended.
    pub async fn run<T>(mut self, append: impl FnOnce() -> T) -> T {
        if let Some(previous) = self.previous.take() {
            let _closed = previous.await;
        }
        append()
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        if let Entry::Occupied(mut entry) = self.order.0.lock().entry(self.connection) {
            let queue = entry.get_mut();
            queue.requests -= 1;
            queue.bytes -= self.bytes;
            if queue.requests == 0 {
                entry.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;
    use std::task::{Context, Waker};

    #[test]
    fn a_request_waits_only_for_earlier_ones_of_its_connection() {
        let (order, cx) = (AppendOrder::default(), &mut Context::from_waker(Waker::noop()));
        let [first, second, other] = [1, 1, 2].map(|connection| order.enqueue(connection, 10));
        assert_eq!([first.1, second.1, other.1], [10, 20, 10]);
        let mut second = pin!(second.0.run(|| ()));
        assert!(second.as_mut().poll(cx).is_pending());
        assert!(pin!(other.0.run(|| ())).poll(cx).is_ready());
        assert!(pin!(first.0.run(|| ())).poll(cx).is_ready());
        assert!(second.poll(cx).is_ready());
        assert!(order.0.lock().is_empty());
    }
}
