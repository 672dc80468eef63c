//! A fork-safe mutex and condition variable, for long waits.
//!
//! Their waiters are kept in the kernel, so a forked child does not see the parent's threads.
//! `parking_lot` keeps waiters in a process-wide table that is invalid in a child; use it only for
//! short critical sections.
//!
//! As in `parking_lot`, a panic does not poison the lock: protected data is consistent at every
//! step.

use std::ops::{Deref, DerefMut};
use std::sync::{self, PoisonError, TryLockError};
use std::time::{Duration, Instant};

#[derive(Debug, Default)]
pub struct Mutex<T>(sync::Mutex<T>);

/// The lock is free when this is dropped.
#[derive(Debug)]
pub struct MutexGuard<'a, T> {
    lock: &'a Mutex<T>,
    held: Option<sync::MutexGuard<'a, T>>,
}

/// Wakes threads that wait for a change of what one mutex holds.
#[derive(Debug, Default)]
pub struct Condvar(sync::Condvar);

/// Whether a wait timed out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WaitTimeoutResult(bool);

impl WaitTimeoutResult {
    pub fn timed_out(self) -> bool {
        self.0
    }
}

impl<T> Mutex<T> {
    pub const fn new(value: T) -> Self {
        Self(sync::Mutex::new(value))
    }
    pub fn lock(&self) -> MutexGuard<'_, T> {
        MutexGuard { lock: self, held: Some(self.take()) }
    }
    fn take(&self) -> sync::MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
    pub fn into_inner(self) -> T {
        self.0.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
    pub fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        let held = match self.0.try_lock() {
            Ok(guard) => guard,
            Err(TryLockError::Poisoned(guard)) => guard.into_inner(),
            Err(TryLockError::WouldBlock) => return None,
        };
        Some(MutexGuard { lock: self, held: Some(held) })
    }
}

const HELD: &str = "a guard releases its lock only during a wait, which borrows it exclusively";

impl<T> MutexGuard<'_, T> {
    /// Runs `work` unlocked, and relocks afterwards, even after a panic.
    pub fn unlocked<U>(guard: &mut Self, work: impl FnOnce() -> U) -> U {
        struct Again<'a, 'b, T>(&'a mut MutexGuard<'b, T>);
        impl<T> Drop for Again<'_, '_, T> {
            fn drop(&mut self) {
                self.0.held = Some(self.0.lock.take());
            }
        }
        guard.held = None;
        let _again = Again(guard);
        work()
    }
}

impl<T> Deref for MutexGuard<'_, T> {
    type Target = T;
    fn deref(&self) -> &T {
        self.held.as_ref().expect(HELD)
    }
}
impl<T> DerefMut for MutexGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        self.held.as_mut().expect(HELD)
    }
}

impl Condvar {
    pub const fn new() -> Self {
        Self(sync::Condvar::new())
    }
    pub fn notify_one(&self) {
        self.0.notify_one();
    }
    pub fn notify_all(&self) {
        self.0.notify_all();
    }
    /// Releases the lock, waits and relocks. Spurious wakeups are possible.
    pub fn wait<T>(&self, guard: &mut MutexGuard<'_, T>) {
        let lock = guard.held.take().expect(HELD);
        guard.held = Some(self.0.wait(lock).unwrap_or_else(PoisonError::into_inner));
    }
    pub fn wait_for<T>(
        &self,
        guard: &mut MutexGuard<'_, T>,
        timeout: Duration,
    ) -> WaitTimeoutResult {
        let lock = guard.held.take().expect(HELD);
        let (lock, over) =
            self.0.wait_timeout(lock, timeout).unwrap_or_else(PoisonError::into_inner);
        guard.held = Some(lock);
        WaitTimeoutResult(over.timed_out())
    }
    pub fn wait_until<T>(
        &self,
        guard: &mut MutexGuard<'_, T>,
        until: Instant,
    ) -> WaitTimeoutResult {
        self.wait_for(guard, until.saturating_duration_since(Instant::now()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[test]
    fn a_waiting_thread_is_woken_and_a_panic_leaves_the_lock_usable() {
        let pair = Arc::new((Mutex::new(0), Condvar::new()));
        let other = pair.clone();
        let thread = std::thread::spawn(move || {
            let mut n = other.0.lock();
            while *n == 0 {
                other.1.wait(&mut n);
            }
            assert!(other.0.try_lock().is_none());
            panic!("with the lock held");
        });
        *pair.0.lock() = 1;
        pair.1.notify_all();
        assert!(thread.join().is_err());
        let mut n = pair.0.lock();
        assert_eq!(*n, 1);
        assert!(
            MutexGuard::unlocked(&mut n, || pair.0.try_lock().is_some())
                && pair.0.try_lock().is_none()
        );
        drop(n);
        assert!(pair.1.wait_until(&mut pair.0.lock(), Instant::now()).timed_out());
    }
}
