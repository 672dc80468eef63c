//! A large stack for recursive walks. A syntax tree can be 2,000 levels deep.

use wellhead_base::{Code, Error, Result};
use wellhead_expr::limits::LimitScope;

/// Virtual memory, of which a plain query touches little.
const STACK_BYTES: usize = 64 << 20;

/// Runs `work` on a thread of its own, under the caller's expression limits.
pub fn with_large_stack<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    let mut result = None;
    run(Box::new(|| result = Some(work())))?;
    result.expect("the thread has run")
}

fn run(work: Box<dyn FnOnce() + Send + '_>) -> Result<()> {
    let (result_bytes, cancelled) = LimitScope::current();
    std::thread::scope(|scope| {
        let builder = std::thread::Builder::new().name("wellhead-sql-plan".to_owned());
        let thread = builder.stack_size(STACK_BYTES).spawn_scoped(scope, move || {
            let _limits = LimitScope::enter(result_bytes, cancelled);
            work();
        });
        let thread = thread.map_err(|e| {
            Error::new(Code::CRIT_SYS_RESOURCE, format!("cannot start a thread for the query: {e}"))
        })?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        Ok(())
    })
}
