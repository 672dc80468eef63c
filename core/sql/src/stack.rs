//! A large stack for recursive walks. A syntax tree can be 2,000 levels deep.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::limits::LimitScope;

/// Virtual memory, of which a plain query touches little.
const STACK_BYTES: usize = 64 << 20;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

thread_local! {
    static HAS_LARGE_STACK: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work` on a thread with such a stack, under the caller's expression limits.
pub fn with_large_stack<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    if HAS_LARGE_STACK.get() {
        return work();
    }
    let mut result = None;
    run(LimitScope::current().1, &mut || {}, Box::new(|| result = Some(work())))?;
    result.expect("the thread has run")
}

/// Like [`with_large_stack`], but planning fails with `INTR` once `keep_waiting` returns false.
pub fn with_large_stack_while<T: Send>(
    keep_waiting: &mut dyn FnMut() -> bool,
    work: impl FnOnce() -> Result<T> + Send,
) -> Result<T> {
    let cancelled = Arc::new(AtomicBool::new(false));
    let mut result = None;
    let poll = &mut || _ = cancelled.fetch_or(!keep_waiting(), Relaxed);
    run(Some(cancelled.clone()), poll, Box::new(|| result = Some(work())))?;

    if cancelled.load(Relaxed) {
        return Err(Error::new(Code::INTR, "the statement was interrupted"));
    }
    result.expect("the thread has run")
}

fn run(
    cancelled: Option<Arc<AtomicBool>>,
    poll: &mut dyn FnMut(),
    work: Box<dyn FnOnce() + Send + '_>,
) -> Result<()> {
    let result_bytes = LimitScope::current().0;
    let (running, ended) = channel::<()>();
    std::thread::scope(|scope| {
        let builder = std::thread::Builder::new().name("wellhead-sql-plan".to_owned());
        let thread = builder.stack_size(STACK_BYTES).spawn_scoped(scope, move || {
            let _running = running;
            let _limits = LimitScope::enter(result_bytes, cancelled);
            HAS_LARGE_STACK.set(true);
            work();
        });
        let thread = thread.map_err(|e| {
            Error::new(Code::CRIT_SYS_RESOURCE, format!("cannot start a thread for the query: {e}"))
        })?;

        while ended.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            poll();
        }
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        Ok(())
    })
}
