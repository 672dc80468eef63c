//! The memory and CPU limits of the expressions that a thread evaluates, and their cancellation.
//!
//! Kernels have no context argument, so the limits are thread-local. Rows that exceed a budget
//! together are evaluated again in smaller batches. Only a row that exceeds it alone is an error.

use crate::chunk::{Chunk, Op};
use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use wellhead_base::error::Budget;
use wellhead_base::lock::{Condvar, Mutex};
use wellhead_base::{Code, Error, Result};

pub use crate::expr::eval::data_bytes;

/// The largest result of a function for one batch, with or without a budget.
const RESULT_BYTES_MAX: usize = 256 << 20;
/// Work is measured in the bytes that functions read. A row may take this many largest results.
const WORK_FACTOR: usize = 128;

thread_local! {
    static RESULT_BYTES: Cell<Option<usize>> = const { Cell::new(None) };
    static CANCELLED: RefCell<Option<Arc<AtomicBool>>> = const { RefCell::new(None) };
    static HELD_BYTES: Cell<usize> = const { Cell::new(0) };
    static WORK: Cell<usize> = const { Cell::new(0) };
    /// It is `usize::MAX` while the thread holds `PERMIT`, or has none to wait for.
    static SHARE_BYTES: Cell<usize> = const { Cell::new(usize::MAX) };
    static PERMIT: RefCell<Option<Arc<MemoryPermit>>> = const { RefCell::new(None) };
}

/// Applies limits to this thread until it is dropped. It holds the previous ones.
#[must_use]
pub struct LimitScope(Option<usize>, Option<Arc<AtomicBool>>);

impl LimitScope {
    /// The arguments of `enter` that give another thread the limits of this one.
    pub fn current() -> (Option<usize>, Option<Arc<AtomicBool>>) {
        (RESULT_BYTES.get(), CANCELLED.with_borrow(Option::clone))
    }

    /// `result_bytes` is the share of a memory budget for one result. Evaluation fails once
    /// `cancelled` is set.
    pub fn enter(result_bytes: Option<usize>, cancelled: Option<Arc<AtomicBool>>) -> LimitScope {
        LimitScope(RESULT_BYTES.replace(result_bytes), CANCELLED.replace(cancelled))
    }
}

impl Drop for LimitScope {
    fn drop(&mut self) {
        RESULT_BYTES.set(self.0);
        CANCELLED.set(self.1.take());
    }
}

/// Threads that share a budget have the limits of one thread, and so its results. Only the holder
/// of this permit exceeds its share of them.
#[derive(Default)]
pub struct MemoryPermit {
    is_taken: Mutex<bool>,
    released: Condvar,
}

/// While it lives, a result above this thread's share waits for the permit. Its drop releases that.
#[must_use]
pub struct ShareScope(());

impl ShareScope {
    pub fn enter(share_bytes: usize, permit: &Arc<MemoryPermit>) -> ShareScope {
        SHARE_BYTES.set(share_bytes.min(usize::MAX - 1));
        PERMIT.set(Some(permit.clone()));
        ShareScope(())
    }
}

impl Drop for ShareScope {
    fn drop(&mut self) {
        let is_held = SHARE_BYTES.replace(usize::MAX) == usize::MAX;
        if let Some(permit) = PERMIT.take().filter(|_| is_held) {
            *permit.is_taken.lock() = false;
            permit.released.notify_one();
        }
    }
}

/// Waits for the permit of this thread's `ShareScope`, if it has one. The caller must hold no lock
/// that the other threads take.
#[cold]
pub fn await_permit() {
    if SHARE_BYTES.replace(usize::MAX) != usize::MAX
        && let Some(permit) = PERMIT.with_borrow(Option::clone)
    {
        let mut is_taken = permit.is_taken.lock();
        while std::mem::replace(&mut *is_taken, true) {
            permit.released.wait(&mut is_taken);
        }
    }
}

#[inline]
pub(crate) fn check_share(bytes: usize) {
    if bytes > SHARE_BYTES.get() {
        await_permit();
    }
}

pub fn check_cancelled() -> Result<()> {
    if CANCELLED.with_borrow(|flag| flag.as_ref().is_some_and(|f| f.load(Ordering::Relaxed))) {
        let text = "stop timed out, so the uncommitted work was discarded";
        return Err(Error::new(Code::TIMED_OUT, text));
    }
    Ok(())
}

/// Fails if there is a budget, and a result of this size exceeds its share.
#[inline]
pub fn check_result(what: &str, bytes: usize) -> Result<()> {
    check_share(bytes);
    match RESULT_BYTES.get() {
        Some(max) if bytes > max => Err(too_large(what, max)),
        _ => Ok(()),
    }
}

/// Calls `attempt`, which has no side effects, with ever fewer of the first rows until they fit the
/// budget. The two rows of an update stay together.
pub fn fit_rows<T>(chunk: &Chunk, attempt: impl Fn(&Chunk) -> Result<T>) -> Result<T> {
    let (mut result, mut rows) = (attempt(chunk), chunk.len());
    while rows > 1 && is_over_budget(&result) {
        rows = rows.div_ceil(8);
        let end = rows + usize::from(chunk.op(rows - 1) == Op::Before);
        // A slice would keep the list elements of all rows.
        result = attempt(&chunk.take(&(0..end as u32).collect::<Vec<_>>())?);
    }
    result
}

pub(crate) fn is_over_budget<T>(result: &Result<T>) -> bool {
    matches!(result, Err(e) if e.code == Code::CRIT_SYS_RESOURCE && RESULT_BYTES.get().is_some())
}

pub(crate) fn result_bytes_max() -> usize {
    RESULT_BYTES.get().map_or(RESULT_BYTES_MAX, |bytes| bytes.min(RESULT_BYTES_MAX))
}

/// Like `check_result`, for a function, which is limited without a budget too.
pub(crate) fn check_size(function: &str, bytes: usize) -> Result<()> {
    check_share(bytes);
    match result_bytes_max() {
        max if bytes <= max => Ok(()),
        max if RESULT_BYTES.get().is_some() => Err(too_large(function, max)),
        max => Err(Error::invalid_arg(format!(
            "{function} produces more than {} MiB for one batch of rows: use shorter strings or \
             lists",
            max >> 20
        ))),
    }
}

/// Starts to count the work of an evaluation.
pub(crate) fn reset_work() {
    WORK.set(0);
}

/// Counts work that is about to be done. It is also where a long evaluation is cancelled.
pub(crate) fn charge_work(bytes: impl FnOnce() -> usize) -> Result<()> {
    if let Some(max) = RESULT_BYTES.get() {
        WORK.set(WORK.get().saturating_add(bytes()));
        if WORK.get() / WORK_FACTOR > max {
            return Err(over_budget(format_args!(
                "an expression processes more than {} MiB for one row",
                (max * WORK_FACTOR) >> 20
            )));
        }
    }
    check_cancelled()
}

/// Intermediate results that stay in memory while further ones are computed.
#[derive(Default)]
pub(crate) struct HeldBytes(usize);

impl HeldBytes {
    /// The results of all nesting levels share twice the limit of one.
    pub fn add(&mut self, what: &str, bytes: usize) -> Result<()> {
        self.0 += bytes;
        HELD_BYTES.set(HELD_BYTES.get() + bytes);
        check_size(what, self.0).and(check_result(what, HELD_BYTES.get() / 2))
    }
}

impl Drop for HeldBytes {
    fn drop(&mut self) {
        HELD_BYTES.set(HELD_BYTES.get() - self.0);
    }
}

#[cold]
fn too_large(what: &str, max: usize) -> Error {
    over_budget(format_args!("{what} needs more than {} KiB at once", max >> 10))
}

fn over_budget(what: std::fmt::Arguments<'_>) -> Error {
    let text = format!(
        "{what}, which is the limit under this memory budget. Raise the budget (state.max.bytes, \
         or a stored query's option memory), or use smaller values, lists or groups"
    );
    Error::over_budget(Budget::Row, text)
}
