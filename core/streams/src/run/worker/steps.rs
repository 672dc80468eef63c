//! Runs the engine in bounded steps, and tells the pacer what they and their commits cost.

use super::{Worker, WorkerState};
use crate::run::input::pause_waiting;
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
        if !r.phase.may_process() || r.writer.failure().is_some() {
            return r.writer.poll();
        }

        let now_ms = Some(self.clock.wall_ms());
        let advances_idle = self.probe(r);
        let step =
            Step { limit: self.step_limit(), timeout: self.step_timeout(), now_ms, advances_idle };
        let mut driver = LiveDriver { worker: self, state: r, processed_ms: 0 };
        let cost = drive::step(&mut driver, step)?;
        let started_ms = driver.processed_ms;
        self.poll_commit(r, false)?;
        self.write_dead_letters(r)?;
        r.writer.poll()?;

        let now_ms = self.clock.mono_ms();
        let (rows, bytes) = (cost.input_rows, cost.write_bytes);
        let (write_ms, largest) = (now_ms - started_ms, r.engine.take_largest_record());
        self.pacer.on_step(Work { started_ms, rows, bytes, write_ms, largest });
        if r.engine.has_backlog() {
            (r.eager, r.times.fed_ms) = (true, now_ms);
        }
        if let Some((node, budget)) = self.cluster.supervision().zip(self.options.budget.as_ref()) {
            node.memory_bytes.store(budget.demand_bytes(), Relaxed);
            node.has_minimal_steps.store(self.pacer.is_minimal(), Relaxed);
        }
        Ok(())
    }

    fn step_limit(&self) -> Option<StepLimit> {
        let room_bytes = self.pacer.room_bytes();
        let is_bounded = room_bytes.is_some() || self.options.budget.is_some();
        is_bounded.then(|| StepLimit {
            clock: self.clock.clone(),
            write_bytes: room_bytes.unwrap_or(usize::MAX),
            is_minimal: self.pacer.is_minimal(),
            may_suspend: !self
                .cluster
                .supervision()
                .is_some_and(|n| n.has_earlier_nodes.load(Relaxed)),
        })
    }

    fn step_timeout(&self) -> Option<(Arc<dyn Clock>, i64)> {
        self.cluster.supervision()?;
        Some((self.clock.clone(), self.cluster.transaction_timeout().ms().max(STEP_TIMEOUT_MS_MIN)))
    }

    pub(super) fn resume_emissions(
        r: &mut WorkerState,
        stores: &[StoreToRestore],
        committed: &CommittedOffsets,
    ) -> Result<()> {
        for store in stores {
            let commit = committed.get(&store.changelog()).map(checkpoint);
            if let Some(emitted) = commit.and_then(|commit| commit.get(Checkpoint::EMITTED)) {
                r.engine.resume_emission(store.task, &store.spec.name, emitted)?;
            }
        }
        Ok(())
    }

    /// A rebuild or release 0.3 may follow a stop, and neither can continue an emission.
    pub(super) fn finish_emissions(&mut self, r: &mut WorkerState) -> Result<()> {
        while r.engine.has_window_emissions() && r.phase.may_process() && self.commit(r)?.is_none()
        {
            self.process(r)?;
        }
        Ok(())
    }

    /// After a transaction has timed out, the next has smaller steps or more time. Fails if neither
    /// is possible, or if a node decides that.
    pub(super) fn observe_transaction(&mut self, r: &WorkerState) -> Result<()> {
        if r.writer.failure().is_none() {
            if !r.transaction.is_committing() {
                self.pacer.on_commit();
            }
            return Ok(());
        }
        let timeout = self.cluster.transaction_timeout();
        let has_expired = |work: &Work| self.clock.mono_ms() - work.started_ms >= timeout.ms();
        let Some(work) = self.pacer.discard().filter(has_expired) else { return Ok(()) };
        let is_extended = self.pacer.is_minimal() && timeout.extend();
        let can_shrink = self.pacer.on_timeout(&work) && self.cluster.supervision().is_none();
        if can_shrink || is_extended || !work.is_large() {
            return Ok(());
        }
        let what = format!("the output of one step, about {} KiB,", work.bytes >> 10);
        let e = timeout.exceeded_by(&what, &self.cluster.front_end());
        Err(match work.largest.filter(|largest| largest.bytes > work.bytes / 2) {
            Some(largest) => with_exclusion_advice(&e, &largest.record, &self.cluster.front_end()),
            None => e,
        })
    }

    /// Whether the worker restarts to find a failing record, or to pass an oversized one.
    pub(super) fn outlasts_oversized_row(&mut self, e: &Error) -> bool {
        let oversized = self.settings.dead_letters.skipped.oversized.as_ref();
        if self.settings.fixed_identity || !oversized.is_some_and(|all| all.take_restart()) {
            return false;
        }
        tracing::warn!("{} restarts from its last commit: {e}", self.config.application);
        self.outage.is_operator_error.set(false);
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
        &mut self.state.engine
    }

    fn emit(&mut self, batch: OutputBatch) -> Result<()> {
        self.worker.produce(self.state, batch)
    }

    fn on_processed(&mut self) -> Result<()> {
        let r = &mut *self.state;
        r.dirty |= r.engine.take_progress();
        self.worker.update_warnings(r);
        if !r.phase.must_drain() {
            pause_waiting(&r.engine, &*r.consumer, &r.assigned, &mut r.input.paused)?;
        }
        self.processed_ms = self.worker.clock.mono_ms();
        Ok(())
    }

    fn on_operator_error(&mut self, error: &Error) {
        // A sink's schema registry reports its outage as TRANSPORT.
        self.worker.outage.is_operator_error.set(error.code != Code::TRANSPORT);
    }
}
