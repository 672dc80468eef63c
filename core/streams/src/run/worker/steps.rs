//! Runs the engine in bounded steps, and tells the pacer what they and their commits cost.

use super::drops::write_dead_letters;
use super::{Worker, WorkerState, whole_input};
use crate::run::manifest::{CommittedOffsets, checkpoint};
use crate::run::pacing::Work;
use crate::run::restore::StoreToRestore;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use wellhead_base::env::Clock;
use wellhead_base::{Code, Error, Result};
use wellhead_streams_engine::dead_letters::with_exclusion_advice;
use wellhead_streams_engine::engine::drive::{self, Driver, Step};
use wellhead_streams_engine::engine::{Checkpoint, Engine, OutputBatch, StepLimit};

/// A step of a stored query may compute for its transaction timeout, but at least this long.
const STEP_TIMEOUT_MS_MIN: i64 = 900_000;

impl Worker {
    /// Processes queued rows and produces the outputs.
    pub(super) fn process(&mut self, r: &mut WorkerState) -> Result<()> {
        if !r.active.assignment.phase().may_process() || r.active.writer.failure().is_some() {
            return r.active.writer.poll();
        }

        let now_ms = Some(self.cx.clock.wall_ms());
        let advances_idle = r.event_time.probe(&self.cx, &mut r.active, &mut r.inputs);
        let step =
            Step { limit: self.step_limit(), timeout: self.step_timeout(), now_ms, advances_idle };
        let mut driver = LiveDriver { worker: self, state: r, processed_ms: 0 };
        let divided = driver.engine().divided_writes();
        let cost = drive::step(&mut driver, step)?;
        let started_ms = driver.processed_ms;
        whole_input::count_divided(&self.cx, r.active.engine.divided_writes() - divided);
        self.poll_commit(r, false)?;
        write_dead_letters(&self.cx, &mut r.active, &r.transaction)?;
        r.active.writer.poll()?;

        let now_ms = self.cx.clock.mono_ms();
        let (rows, bytes) = (cost.input_rows, cost.write_bytes);
        let (write_ms, largest) = (now_ms - started_ms, r.active.engine.take_largest_record());
        self.pacer.on_step(Work { started_ms, rows, bytes, write_ms, largest });
        if r.active.engine.has_backlog() {
            r.active.eager = true;
            r.inputs.on_backlog(now_ms);
        }
        if let Some((node, budget)) =
            self.cx.cluster.supervision().zip(self.cx.options.budget.as_ref())
        {
            budget.settle_loan();
            // The stores evict when a commit drains them.
            r.active.dirty |= budget.must_repay();
            node.memory_bytes.store(budget.demand_bytes(), Relaxed);
            node.has_minimal_steps.store(self.pacer.is_minimal(), Relaxed);
        }
        Ok(())
    }

    fn step_limit(&self) -> Option<StepLimit> {
        let room_bytes = self.pacer.room_bytes();
        let is_bounded = room_bytes.is_some() || self.cx.options.budget.is_some();
        is_bounded.then(|| StepLimit {
            clock: self.cx.clock.clone(),
            write_bytes: room_bytes.unwrap_or(usize::MAX),
            is_minimal: self.pacer.is_minimal(),
            may_suspend: true,
        })
    }

    fn step_timeout(&self) -> Option<(Arc<dyn Clock>, i64)> {
        self.cx.cluster.supervision()?;
        Some((
            self.cx.clock.clone(),
            self.cx.cluster.transaction_timeout().ms().max(STEP_TIMEOUT_MS_MIN),
        ))
    }

    pub(super) fn resume_emissions(
        r: &mut WorkerState,
        stores: &[StoreToRestore],
        committed: &CommittedOffsets,
    ) -> Result<()> {
        for store in stores {
            let commit = committed.get(&store.changelog()).map(checkpoint);
            if let Some(emitted) = commit.and_then(|commit| commit.get(Checkpoint::EMITTED)) {
                r.active.engine.resume_emission(store.task, &store.spec.name, emitted)?;
            }
        }
        Ok(())
    }

    /// A rebuild may follow a stop, and it cannot continue an emission.
    pub(super) fn finish_emissions(&mut self, r: &mut WorkerState) -> Result<()> {
        while r.active.engine.has_window_emissions()
            && r.active.assignment.phase().may_process()
            && self.commit(r)?.is_none()
        {
            self.process(r)?;
        }
        Ok(())
    }

    /// After a transaction has timed out, the next has smaller steps or more time. Fails if neither
    /// is possible, or if a node decides that.
    pub(super) fn observe_transaction(&mut self, r: &WorkerState) -> Result<()> {
        if r.active.writer.failure().is_none() {
            if !r.transaction.is_committing() {
                self.pacer.on_commit();
            }
            return Ok(());
        }
        let timeout = self.cx.cluster.transaction_timeout();
        let has_expired = |work: &Work| self.cx.clock.mono_ms() - work.started_ms >= timeout.ms();
        let Some(work) = self.pacer.discard().filter(has_expired) else { return Ok(()) };
        let is_extended = self.pacer.is_minimal() && timeout.extend();
        let can_shrink = self.pacer.on_timeout(&work) && self.cx.cluster.supervision().is_none();
        if can_shrink || is_extended || !work.is_large() {
            return Ok(());
        }
        let what = format!("the output of one step, about {} KiB,", work.bytes >> 10);
        let e = timeout.exceeded_by(&what, &self.cx.cluster.front_end());
        Err(match work.largest.filter(|largest| largest.bytes > work.bytes / 2) {
            Some(largest) => {
                with_exclusion_advice(&e, &largest.record, &self.cx.cluster.front_end())
            }
            None => e,
        })
    }

    /// Whether the worker restarts to find a failing record, or to pass an oversized one.
    pub(super) fn outlasts_oversized_row(&mut self, e: &Error) -> bool {
        let oversized = self.cx.settings.dead_letters.skipped.oversized.as_ref();
        if self.cx.settings.fixed_identity || !oversized.is_some_and(|all| all.take_restart()) {
            return false;
        }
        tracing::warn!("{} restarts from its last commit: {e}", self.cx.config.application);
        self.cx.is_operator_error.set(false);
        self.pacer.discard();
        self.pacer.minimize();
        true
    }
}

/// Runs one step of the active tasks.
struct LiveDriver<'a> {
    worker: &'a Worker,
    state: &'a mut WorkerState,
    /// When the step began to write its outputs.
    processed_ms: i64,
}

impl Driver for LiveDriver<'_> {
    fn engine(&mut self) -> &mut Engine {
        &mut self.state.active.engine
    }

    fn emit(&mut self, batch: OutputBatch) -> Result<()> {
        let r = &mut *self.state;
        let is_full = r.transaction.produce(&self.worker.cx, &mut r.active, batch)?;
        if is_full { self.worker.poll_commit(r, true) } else { Ok(()) }
    }

    fn on_processed(&mut self) -> Result<()> {
        let r = &mut *self.state;
        r.active.dirty |= r.active.engine.take_progress();
        r.active.engine.keep_net_changes(&self.worker.cx.net_change_topics);
        r.event_time.update_warnings(&self.worker.cx, &r.active, &r.inputs);
        r.inputs.apply_backpressure(&r.active)?;
        self.processed_ms = self.worker.cx.clock.mono_ms();
        Ok(())
    }

    fn on_operator_error(&mut self, error: &Error) {
        // A sink's schema registry reports its outage as TRANSPORT.
        self.worker.cx.is_operator_error.set(error.code != Code::TRANSPORT);
    }
}
