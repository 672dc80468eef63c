//! Wake-ups for delayed operations (Kafka's purgatory).
//!
//! A waiter registers before it checks its condition, and a writer changes the state before it
//! wakes, so no wake-up is lost.

use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The operations that wait for one event source.
#[derive(Debug, Default)]
pub struct Waiters {
    list: Mutex<Vec<Arc<Notify>>>,
}

impl Waiters {
    pub fn wake(&self) {
        for n in self.list.lock().iter() {
            n.notify_one();
        }
    }
    fn add(&self, n: &Arc<Notify>) {
        self.list.lock().push(n.clone());
    }
    fn remove(&self, n: &Arc<Notify>) {
        let mut list = self.list.lock();
        if let Some(at) = list.iter().position(|x| Arc::ptr_eq(x, n)) {
            list.swap_remove(at);
        }
    }
}

/// Waits for any of several sources. Dropping it unregisters from all of them.
#[derive(Debug, Default)]
pub struct Wait {
    notify: Arc<Notify>,
    on: Vec<Arc<Waiters>>,
}

impl Wait {
    pub fn new() -> Wait {
        Wait::default()
    }
    pub fn on(&mut self, waiters: &Arc<Waiters>) {
        waiters.add(&self.notify);
        self.on.push(waiters.clone());
    }
    /// Returns false on timeout.
    pub async fn woken(&self, deadline: Instant) -> bool {
        tokio::time::timeout_at(deadline, self.notify.notified()).await.is_ok()
    }
}

impl Drop for Wait {
    fn drop(&mut self) {
        for w in &self.on {
            w.remove(&self.notify);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[tokio::test(start_paused = true)]
    async fn a_wait_is_woken_by_any_of_its_lists_and_leaves_them_when_dropped() {
        let lists: Vec<Arc<Waiters>> = (0..3).map(|_| Arc::default()).collect();
        let soon = || Instant::now() + Duration::from_millis(10);
        for woken in &lists {
            let mut wait = Wait::new();
            for l in &lists {
                wait.on(l);
            }
            assert!(!wait.woken(soon()).await);
            woken.wake();
            woken.wake();
            assert!(wait.woken(soon()).await);
            assert!(!wait.woken(soon()).await, "several wakes before it looks are one");
            // A wake between registering and waiting is kept.
            woken.wake();
            tokio::task::yield_now().await;
            assert!(wait.woken(soon()).await);
            drop(wait);
            assert!(lists.iter().all(|l| l.list.lock().is_empty()));
        }
    }
}
