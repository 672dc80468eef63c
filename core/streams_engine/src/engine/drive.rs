//! The cycle in which every caller runs an engine: it feeds records, steps, and drains the outputs.
//!
//! The worker, a rebuild, transient queries and the test driver differ in where records come from,
//! and in their [`Driver`]. When a function of this module succeeds, no step is open and the driver
//! has received every output, in order.
//!
//! ```text
//! for each poll:            engine.feed(..), then drive::step(driver, ..)
//! after a bounded input:    drive::finish(driver, ..)
//! ```

use super::Engine;
use super::outputs::{OutputBatch, StepCost};
use super::slicing::StepLimit;
use std::sync::Arc;
use wellhead_base::env::Clock;
use wellhead_base::{Error, Result};

/// The owner of an engine, which decides what becomes of its results.
pub trait Driver {
    fn engine(&mut self) -> &mut Engine;

    fn emit(&mut self, batch: OutputBatch) -> Result<()>;

    /// Runs after the processing of a [`step`], before its outputs are emitted.
    fn on_processed(&mut self) -> Result<()> {
        Ok(())
    }

    /// Learns that the error of a [`step`] came from processing, and not from this driver.
    fn on_operator_error(&mut self, _error: &Error) {}
}

/// An engine by itself discards the output of its sinks.
impl Driver for Engine {
    fn engine(&mut self) -> &mut Engine {
        self
    }

    fn emit(&mut self, _batch: OutputBatch) -> Result<()> {
        Ok(())
    }
}

/// The bounds of one step. By default it has none, and the wall clock stands still.
#[derive(Default)]
pub struct Step {
    /// What exceeds it is left for the next step: see `Engine::has_backlog`.
    pub limit: Option<StepLimit>,
    /// The step fails after this many milliseconds on this clock.
    pub timeout: Option<(Arc<dyn Clock>, i64)>,
    /// The wall clock, which fires timers.
    pub now_ms: Option<i64>,
    /// Idle partitions advance to `now_ms` first. The caller has just listed their end offsets.
    pub advances_idle: bool,
}

/// Processes the rows that need not wait for other partitions.
pub fn step(driver: &mut dyn Driver, step: Step) -> Result<StepCost> {
    let engine = driver.engine();
    engine.begin_step(step.limit);
    if let Some((clock, timeout_ms)) = step.timeout {
        engine.time_out_step(clock, timeout_ms);
    }
    if step.advances_idle
        && let Some(now_ms) = step.now_ms
    {
        engine.advance_idle(now_ms)?;
    }
    engine.step(false, step.now_ms).inspect_err(|e| driver.on_operator_error(e))?;
    let cost = driver.engine().end_step();

    driver.on_processed()?;
    drain(driver).map(|()| cost)
}

/// Processes all rows that were fed, without a limit.
pub fn flush(driver: &mut dyn Driver) -> Result<()> {
    driver.engine().step(true, None)?;
    drain(driver)
}

/// Ends a bounded input: processes its rows, and then emits the results that holds have delayed.
/// `release` removes the holds that the caller has set.
pub fn finish(driver: &mut dyn Driver, release: &dyn Fn(&mut Engine)) -> Result<()> {
    flush(driver)?;
    release(driver.engine());
    driver.engine().release_live_holds();
    flush(driver)
}

/// Emits the outputs one batch at a time, because together they may exceed the memory budget.
pub fn drain(driver: &mut dyn Driver) -> Result<()> {
    while let Some(batch) = driver.engine().next_output() {
        driver.emit(batch)?;
    }
    Ok(())
}
