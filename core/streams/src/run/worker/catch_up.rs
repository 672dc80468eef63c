//! Completes `catch_up` calls once their input is processed and committed.
//!
//! Final results may then still wait for live partitions. Releasing that hold would make the next
//! rows of a trailing partition late, so a call waits for the partitions to become idle instead.
//! If more input arrives first, the call returns with what the watermark allows.
//!
//! A SELECT and the `catch_up` of stored queries wait for up to 8 seconds. A program's `catch_up`
//! emits them once all its input has been silent for a second, and its `stop` at once.

use super::outage::is_outage;
use super::phase::Phase;
use super::waiters::HoldAction;
use super::{Worker, WorkerState};
use wellhead_base::Result;

impl Worker {
    /// Replies to the `catch_up` calls whose input has been processed.
    pub(super) fn complete_catch_ups(&mut self, r: &mut WorkerState) -> Result<()> {
        r.catch_ups.forget_ended_hold(&self.cx, &r.active, &r.event_time);
        // During shutdown, waiters are released when the thread exits.
        if r.catch_ups.is_empty() || self.cx.status.shutdown.is_requested() {
            return Ok(());
        }
        match *r.active.assignment.phase() {
            Phase::Idle => return r.catch_ups.complete_idle(&self.cx, &r.active),
            Phase::Processing if !r.active.needs_restart => {}
            _ => return Ok(()),
        }

        // The group notices new partitions only with its next metadata refresh.
        if r.catch_ups.has_unstamped() && r.active.topics_changed(&self.cx)? {
            r.active.needs_restart = true;
            return Ok(());
        }
        r.catch_ups.stamp(&self.cx, &mut r.active);
        for at in 0..r.catch_ups.len() {
            self.advance_catch_up(at, r)?;
        }

        let ready = r.catch_ups.take_ready(&r.active.engine);
        if ready.is_empty() || r.inputs.delays_commit(&r.active.engine, self.cx.clock.mono_ms()) {
            r.catch_ups.put_back(ready);
            return Ok(());
        }

        let outcome = match self.audit_now(r).and_then(|done| Ok(done && self.commit(r)?.is_none()))
        {
            Ok(true) => Ok(()),
            Err(e) if !is_outage(&e) => Err(e),
            // Not committed. Keep waiting for the next assignment or the recovery.
            pending => {
                r.catch_ups.put_back(ready);
                return pending.map(drop);
            }
        };
        r.catch_ups.reply(&self.cx, ready, &outcome);
        outcome
    }

    fn advance_catch_up(&mut self, at: usize, r: &mut WorkerState) -> Result<()> {
        if r.catch_ups.has_reached_input(at, &r.active.engine) {
            r.event_time.refresh_writers(&self.cx, &mut r.active)?;
            self.process(r)?;
            r.catch_ups.await_holds(at, &r.active.engine);
        }
        match r.catch_ups.hold_action(at, &self.cx, &r.active, &r.event_time) {
            HoldAction::Wait => return Ok(()),
            HoldAction::Release => {
                r.event_time.release_holds(&self.cx, &mut r.active)?;
                self.process(r)?;
            }
            HoldAction::Proceed => {}
        }

        r.event_time.publish_at_next_commit(&self.cx, &mut r.active);
        r.catch_ups.await_commit(at, &self.cx, &mut r.active);
        Ok(())
    }

    /// A program that stops may never run again, so it emits what waits only for live inputs.
    pub(super) fn release_before_stop(&mut self, r: &mut WorkerState) -> Result<()> {
        if self.cx.settings.fixed_identity
            || r.active.needs_restart
            || !r.active.engine.delays_results()
        {
            return Ok(());
        }
        r.event_time.release_live_holds(&self.cx, &mut r.active, &mut r.inputs);
        self.process(r)?;
        while r.active.engine.is_closing()
            && r.active.engine.delays_results()
            && !r.active.assignment.phase().is_taking_over()
            && self.commit(r)?.is_none()
        {
            self.process(r)?;
        }
        Ok(())
    }
}
