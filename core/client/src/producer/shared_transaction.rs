//! Shares the transaction state machine between application threads and the driver, and lets
//! blocking and async calls wait for it. Only the driver does I/O, so a timeout or a dropped future
//! interrupts nothing.

use super::transaction::{Call, TransactionManager};
use crate::cluster::Cluster;
use crate::config::TransactionConfig;
use crate::stats::TransactionStats;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use wellhead_base::lock::{Condvar, Mutex};
use wellhead_base::{Code, Error, Result};

pub(crate) struct SharedTransaction {
    cluster: Arc<Cluster>,
    locked: Mutex<Locked>,
    /// Mirrors `TransactionManager::is_open`, so that `send` takes no lock.
    open: AtomicBool,
    changed: Condvar,
    changed_async: Notify,
    driver: Arc<Notify>,
}

struct Locked {
    manager: TransactionManager,
    /// The call that a thread or task is in. A second waiter could miss its result, and then end
    /// the next transaction.
    active_call: Option<&'static str>,
    state_since_us: i64,
}

/// Clears `active_call` when dropped.
struct ActiveCall<'a>(&'a SharedTransaction);

impl Drop for ActiveCall<'_> {
    fn drop(&mut self) {
        self.0.locked.lock().active_call = None;
    }
}

impl SharedTransaction {
    pub fn new(cfg: TransactionConfig, cluster: Arc<Cluster>, driver: Arc<Notify>) -> Self {
        Self {
            locked: Mutex::new(Locked {
                manager: TransactionManager::new(cfg, cluster.retry_backoff()),
                active_call: None,
                state_since_us: cluster.clock.mono_us(),
            }),
            open: AtomicBool::new(false),
            changed: Condvar::new(),
            changed_async: Notify::new(),
            driver,
            cluster,
        }
    }

    /// Runs `f` under the lock, and wakes the callers and the driver if it changes the state.
    pub fn with<T>(&self, f: impl FnOnce(&mut TransactionManager) -> T) -> T {
        self.apply(&mut self.locked.lock(), f)
    }

    fn apply<T>(&self, locked: &mut Locked, f: impl FnOnce(&mut TransactionManager) -> T) -> T {
        let manager = &mut locked.manager;
        let (state, offsets) = (manager.state_name(), manager.has_pending_offsets());
        let result = f(manager);
        if state != manager.state_name() {
            locked.state_since_us = self.cluster.clock.mono_us();
            self.open.store(manager.is_open(), Ordering::SeqCst);
        } else if offsets == manager.has_pending_offsets() {
            return result;
        }
        self.changed.notify_all();
        self.changed_async.notify_waiters();
        if !manager.is_idle() {
            self.driver.notify_one();
        }
        result
    }

    /// Fails unless the producer accepts records.
    #[inline]
    pub fn check_open(&self) -> Result<()> {
        self.cluster.check_not_forked()?;
        if self.open.load(Ordering::SeqCst) { Ok(()) } else { self.with(|m| m.check_open()) }
    }

    /// Starts or resumes `call`, and blocks up to `timeout` for its result.
    pub fn call(&self, call: &Call, timeout: Duration) -> Result<()> {
        let _active = self.enter(call)?;
        match self.wait(timeout, |m| m.call(call)) {
            Poll::Ready(result) => result,
            Poll::Pending => Err(self.with(|m| m.timeout_error(call))),
        }
    }

    /// Like `call`, on any runtime. Cancel-safe.
    pub async fn call_async(&self, call: &Call, timeout: Duration) -> Result<()> {
        let _active = self.enter(call)?;
        let mut expired = pin!({
            let _runtime = self.cluster.handle.enter();
            tokio::time::sleep(timeout)
        });
        loop {
            // Created before the check, so that no notification is lost.
            let changed = self.changed_async.notified();
            if let Poll::Ready(result) = self.with(|m| m.call(call)) {
                return result;
            }
            tokio::select! {
                biased;
                () = changed => {}
                () = &mut expired => return Err(self.with(|m| m.timeout_error(call))),
            }
        }
    }

    /// Aborts an open transaction unless its commit was requested, and waits up to `timeout` for
    /// either to finish. Returns whether it has. A forked child leaves its parent's alone.
    pub fn abandon(&self, timeout: Duration) -> bool {
        let ended = |m: &mut TransactionManager| {
            m.abandon();
            if m.is_ending() { Poll::Pending } else { Poll::Ready(()) }
        };
        self.cluster.check_not_forked().is_err() || self.wait(timeout, ended).is_ready()
    }

    pub fn stats(&self) -> TransactionStats {
        let locked = self.locked.lock();
        let age_us = self.cluster.clock.mono_us() - locked.state_since_us;
        TransactionStats {
            state: locked.manager.state_name(),
            state_age: Duration::from_micros(age_us.max(0) as u64),
            open: locked.manager.is_open(),
        }
    }

    fn enter(&self, call: &Call) -> Result<ActiveCall<'_>> {
        let mut locked = self.locked.lock();
        if let Some(active) = locked.active_call {
            let code = if active == call.name() { Code::PREV_IN_PROGRESS } else { Code::CONFLICT };
            let message = format!("another thread or task is in {active}: wait until it returns");
            return Err(Error::new(code, message).into_retriable());
        }
        locked.active_call = Some(call.name());
        Ok(ActiveCall(self))
    }

    fn wait<T>(
        &self,
        timeout: Duration,
        attempt: impl Fn(&mut TransactionManager) -> Poll<T>,
    ) -> Poll<T> {
        // An overflowing timeout means no timeout.
        let (deadline, mut expired) = (Instant::now().checked_add(timeout), timeout.is_zero());
        let mut locked = self.locked.lock();
        loop {
            let result = self.apply(&mut locked, &attempt);
            match deadline {
                _ if result.is_ready() || expired => return result,
                Some(at) => expired = self.changed.wait_until(&mut locked, at).timed_out(),
                None => self.changed.wait(&mut locked),
            }
        }
    }
}
