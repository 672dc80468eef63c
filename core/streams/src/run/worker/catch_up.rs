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
use super::{Worker, WorkerState};
use crate::run::HeldResults;
use crossbeam_channel::Sender;
use std::collections::BTreeMap;
use wellhead_base::Result;
use wellhead_client::TopicPartition;
use wellhead_streams_engine::engine::RepartitionMode;

/// Partitions become idle after 5 s, and upstream writers then have to commit. A hold that lasts
/// longer has another cause, such as `idle_after` or a paused writer.
const HOLD_WAIT_MS: i64 = 8_000;

/// A pending `catch_up` call.
pub(super) struct CatchUpWaiter {
    /// The stamp that the engine must complete. None until partitions are assigned.
    stamp: Option<i64>,
    /// The offsets that the group must commit, for a member without partitions.
    pub(super) ends: Option<BTreeMap<TopicPartition, i64>>,
    held: HeldResults,
    stage: Stage,
    pub(super) reply: Sender<Result<()>>,
}

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    Input,
    /// Its input is processed. It has the time of the last live record until then.
    Holds(Option<i64>),
    Commit,
}

/// A hold that calls have waited for. A retry continues the wait.
#[derive(Clone, Copy)]
pub(super) struct AwaitedHold {
    last_input_ms: Option<i64>,
    since_ms: i64,
}

impl CatchUpWaiter {
    pub(super) fn new(held: HeldResults, reply: Sender<Result<()>>) -> CatchUpWaiter {
        CatchUpWaiter { stamp: None, ends: None, held, stage: Stage::Input, reply }
    }

    /// Starts over, for a new assignment.
    pub(super) fn restart(&mut self) {
        (self.stamp, self.ends, self.stage) = (None, None, Stage::Input);
    }
}

impl Worker {
    /// Replies to the `catch_up` calls whose input has been processed.
    pub(super) fn complete_catch_ups(&mut self, r: &mut WorkerState) -> Result<()> {
        if r.progress.awaited_hold.is_some() && !self.holds_results(r) {
            r.progress.awaited_hold = None;
        }
        // During shutdown, waiters are released when the thread exits.
        if r.phase == Phase::Idle
            && !r.catch_up_waiters.is_empty()
            && !self.status.shutdown.is_requested()
        {
            return self.complete_idle_catch_ups(r);
        }
        if r.catch_up_waiters.is_empty()
            || r.phase != Phase::Processing
            || r.needs_restart
            || self.status.shutdown.is_requested()
        {
            return Ok(());
        }
        // The group notices new partitions only with its next metadata refresh.
        if r.catch_up_waiters.iter().any(|b| b.stamp.is_none()) && self.topics_changed(r)? {
            r.needs_restart = true;
            return Ok(());
        }
        for waiter in r.catch_up_waiters.iter_mut().filter(|b| b.stamp.is_none()) {
            waiter.stamp = Some(r.engine.request_progress(self.clock.wall_ms()));
            r.eager = true;
        }
        for at in 0..r.catch_up_waiters.len() {
            self.advance_catch_up(at, r)?;
        }

        let done = |b: &CatchUpWaiter| {
            b.stage == Stage::Commit && b.stamp.is_some_and(|stamp| r.engine.is_complete(stamp))
        };
        let (ready, rest): (Vec<_>, Vec<_>) =
            std::mem::take(&mut r.catch_up_waiters).into_iter().partition(done);
        r.catch_up_waiters = rest;
        if ready.is_empty() {
            return Ok(());
        }

        let outcome = match self.audit_now(r).and_then(|done| Ok(done && self.commit(r)?.is_none()))
        {
            Ok(true) => Ok(()),
            Err(e) if !is_outage(&e) => Err(e),
            // Not committed. Keep waiting for the next assignment or the recovery.
            pending => {
                r.catch_up_waiters.extend(ready);
                return pending.map(drop);
            }
        };
        r.caught_up_ms = self.clock.mono_ms();
        for b in ready {
            let _ = b.reply.send(outcome.clone());
        }
        outcome
    }

    fn advance_catch_up(&mut self, at: usize, r: &mut WorkerState) -> Result<()> {
        let CatchUpWaiter { stamp, held, stage, .. } = r.catch_up_waiters[at];
        let last_input_ms = match stage {
            Stage::Input if stamp.is_some_and(|stamp| r.engine.is_complete(stamp)) => {
                r.progress.upstream.refresh(self.connection(), &mut r.engine)?;
                self.process(r)?;
                r.engine.last_input_ms()
            }
            Stage::Holds(last_input_ms) => last_input_ms,
            Stage::Input | Stage::Commit => return Ok(()),
        };
        if last_input_ms == r.engine.last_input_ms() && self.awaits_hold(held, r)? {
            r.catch_up_waiters[at].stage = Stage::Holds(last_input_ms);
            return Ok(());
        }

        self.publish_at_next_commit(r);
        r.catch_up_waiters[at].stage = Stage::Commit;
        // The rows of closed windows may have to pass other processes, which takes a second stamp.
        if !r.engine.is_idle()
            || r.engine.waits_for_writers()
                && r.engine.repartition_mode() == RepartitionMode::Topics
        {
            r.catch_up_waiters[at].stamp = Some(r.engine.request_progress(self.clock.wall_ms()));
            r.eager = true;
        }
        Ok(())
    }

    /// Returns whether a call must wait longer for held results. It flushes them when that is due.
    fn awaits_hold(&mut self, held: HeldResults, r: &mut WorkerState) -> Result<bool> {
        let last_input_ms = r.engine.last_input_ms();
        match held {
            HeldResults::Await if self.holds_results(r) => {
                let now_ms = self.clock.mono_ms();
                let awaited = &mut r.progress.awaited_hold;
                awaited.take_if(|hold| hold.last_input_ms != last_input_ms);
                let hold = awaited.get_or_insert(AwaitedHold { last_input_ms, since_ms: now_ms });
                Ok(now_ms - hold.since_ms < HOLD_WAIT_MS)
            }
            // This process's partitions also hold the operators of the others.
            HeldResults::FlushAfter(silence)
                if self.holds_results(r)
                    || r.engine.may_delay_results()
                        && r.engine.repartition_mode() == RepartitionMode::Topics =>
            {
                let silent_ms = last_input_ms.map(|ms| self.clock.wall_ms().abs_diff(ms));
                if silent_ms.is_some_and(|ms| u128::from(ms) < silence.as_millis()) {
                    return Ok(true);
                }
                self.release_holds(r).map(|()| false)
            }
            _ => Ok(false),
        }
    }

    /// Whether more results may follow without further input.
    fn holds_results(&self, r: &WorkerState) -> bool {
        r.engine.may_delay_results()
            && (r.engine.delays_results() || r.progress.upstream.may_advance(self.clock.wall_ms()))
    }
}
