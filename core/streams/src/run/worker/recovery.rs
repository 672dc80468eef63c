//! What the worker does after a failure: its own, its transaction's, or a predecessor's.

use super::outage::is_outage;
use super::{Worker, WorkerState};
use crate::run::transactions::is_group_error;
use wellhead_base::{Code, Error, Result};

/// How long a member whose commit the group rejected waits for a revocation before it rejoins.
const REVOCATION_WAIT_MS: i64 = 5_000;

impl Worker {
    /// Whether the worker starts again after an error.
    pub fn outlasts(&mut self, e: &Error, running: Option<&mut WorkerState>) -> bool {
        #[cfg(test)]
        if crate::run::planted::Bug::OutagesAreFatal.is_planted() {
            return false;
        }
        let sources = running.iter().flat_map(|r| {
            r.commits
                .last()
                .values()
                .filter(|o| r.active.topics.deployment().counts.contains_key(&*o.topic))
        });
        let progress = sources.map(|o| o.offset).sum();
        self.outlasts_oversized_row(e)
            || self.outages.outlasts_rejection(&self.cx, e, progress)
            || self.outages.outlasts(&self.cx, e, running.map(|r| &mut r.active))
    }

    /// Restores the assigned tasks if their transaction has failed.
    pub(super) fn recover(&mut self, r: &mut WorkerState) -> Result<()> {
        let Some(e) = r.active.writer.failure().filter(|_| !r.active.needs_restart) else {
            return Ok(());
        };
        self.check_may_recover(r)?;
        if is_group_error(e) {
            r.active.needs_restart =
                self.cx.clock.mono_ms() - r.commits.started_ms() >= REVOCATION_WAIT_MS;
            return Ok(());
        }
        if is_outage(e) {
            return Err(e.clone());
        }
        r.transaction.count_failure(&self.cx, e)?;
        let assigned = r.active.assignment.partitions().clone();
        self.release_tasks(r, true)?;
        self.assign(r, assigned)
    }

    /// Fails if the process has a fixed identity. Call it after a failed transaction or an
    /// eviction: a successor may be the cause, and a new producer or a rejoin would fence it.
    /// The rebalance of a sibling causes neither, because it waits for this member's commit.
    pub(super) fn check_may_recover(&self, r: &WorkerState) -> Result<()> {
        if !self.cx.settings.fixed_identity {
            return Ok(());
        }
        let fenced = [Code::FENCED, Code::PRODUCER_FENCED, Code::INVALID_PRODUCER_EPOCH];
        let failure = r.active.writer.failure();
        Err(match failure.filter(|e| !is_group_error(e) && !fenced.contains(&e.code)) {
            Some(e) => Error::new(e.code, format!("a transaction failed: {}", e.message())),
            None => Error::new(
                Code::FENCED_INSTANCE_ID,
                "this instance was fenced: another one has its transactional.id, or its session \
                 or transaction timed out. Start it again unless it was replaced",
            ),
        })
    }

    /// Ends an open or failed transaction by initializing a new producer with the same id. The
    /// coordinator aborts it, or completes it if its commit has arrived.
    pub(super) fn abandon_transaction(&self, r: &mut WorkerState) -> Result<()> {
        self.poll_commit(r, true)?;
        if r.active.writer.in_transaction() {
            r.active.engine.take_outputs();
            r.active.writer.close();
            r.active.writer = self.cx.deployer().transactional_writer()?;
        }
        Ok(())
    }

    pub(super) fn audit_if_due(&mut self, r: &mut WorkerState) -> Result<()> {
        if r.audit.is_due(&self.cx, &r.active, &r.inputs) {
            self.audit(r, false)?;
        }
        Ok(())
    }

    /// Like `audit`, but a sink that was deleted does not hold it up.
    pub(super) fn audit_now(&mut self, r: &mut WorkerState) -> Result<bool> {
        let is_done = self.audit(r, true)?;
        if !is_done {
            r.audit.forget_deleted_sinks(&self.cx)?;
        }
        Ok(is_done)
    }

    /// Call it after `process`. Returns false if it has to be repeated.
    fn audit(&mut self, r: &mut WorkerState, waits: bool) -> Result<bool> {
        if !r.audit.begin(&self.cx, &r.active.writer) {
            return Ok(true);
        }
        // The open transaction would block the read.
        if r.active.writer.is_transactional() && self.commit(r)?.is_some() {
            return Ok(false);
        }
        match r.audit.run(&self.cx, &mut r.active, waits) {
            // The final commit must follow. The next owner repeats the audit.
            Err(e) if self.ended_early(&e) => Ok(false),
            result => result,
        }
    }
}
