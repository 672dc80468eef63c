//! Outlasts outages of the cluster: the worker drops its uncommitted work, reports why it waits,
//! and starts again from the last commit.
//!
//! It reconnects through any broker that the cluster had at its start. If a broker does not know
//! one of the application's new topics yet, it retries for 5 seconds.
//!
//! A running application notices a recreated table sink within 5 minutes, and a deleted changelog
//! or commit topic at the latest when a write times out.

use super::{Worker, WorkerState};
use crate::run::commit_log::CommitLog;
use crate::run::{State, snapshot, topics};
use std::cell::Cell;
use wellhead_base::{Code, Error, Result};

/// The shortest time between two warnings about one outage.
const WARNING_INTERVAL_MS: i64 = 30_000;
/// How long a broker may take to learn of a new topic.
const PROPAGATION_MS: i64 = 5_000;
/// An unknown topic after this time is another incident.
const INCIDENT_MS: i64 = 60_000;

#[derive(Default)]
pub struct OutageState {
    /// Until a broker has responded, a wrong address is more likely than an outage.
    pub has_connected: bool,
    /// Likewise, a wrong name is more likely than a deleted source.
    pub has_started: bool,
    /// The error came from an operator or a user function, whatever its code.
    pub is_operator_error: Cell<bool>,
    /// The id under which this process last had an assignment.
    pub member_id: Option<String>,
    /// The sum of the committed source offsets at the last rejection, and the rejections there.
    pub rejections: (i64, u32),
    lacks_source: Cell<bool>,
    /// When a broker first did not know a topic other than the sources.
    unknown_topic_ms: Option<i64>,
    warned_ms: Option<i64>,
}

/// Whether the error can end without any change to the application.
pub fn is_outage(e: &Error) -> bool {
    match e.code {
        Code::DESTROY | Code::INTR | Code::INVALID_MSG | Code::UNKNOWN_TOPIC_OR_PART => false,
        Code::MSG_TIMED_OUT | Code::RESOLVE => true,
        code => code.retriable(),
    }
}

impl Worker {
    /// Whether the worker starts again after an error. With a fixed identity its supervisor decides
    /// that, because a start fences any successor.
    pub fn outlasts(&mut self, e: &Error, running: Option<&mut WorkerState>) -> bool {
        #[cfg(test)]
        if crate::run::sim::Bug::OutagesAreFatal.is_planted() {
            return false;
        }
        if self.outlasts_oversized_row(e) || self.outlasts_rejection(e, running.as_deref()) {
            return true;
        }
        let has_run_here = || {
            self.config
                .state_dir
                .as_ref()
                .is_some_and(|dir| snapshot::exists(dir, &self.config.application))
        };
        if !self.outage.has_connected && !has_run_here()
            || self.outage.is_operator_error.get()
            || self.settings.fixed_identity
            || self.status.shutdown.is_requested()
        {
            return false;
        }
        if e.code == Code::UNKNOWN_TOPIC_OR_PART {
            if self.awaits_source().unwrap_or_else(|e| is_outage(&e)) {
                self.report_outage(e);
                return true;
            }
            let restarts = running
                .is_some_and(|r| r.needs_restart || self.topics_changed(r) != Ok(false))
                || self.awaits_propagation();
            if restarts {
                tracing::warn!("{} restarts from its last commit: {e}", self.config.application);
            }
            return restarts;
        }
        if is_outage(e) {
            self.report_outage(e);
        }
        is_outage(e)
    }

    /// Whether sources are missing, all of which the application has had before.
    fn awaits_source(&self) -> Result<bool> {
        let mut missing: Vec<&String> = self.plan.sources().map(|(_, s)| &s.topic).collect();
        let existing = topics::existing_among(&*self.cluster, missing.iter().copied())?;
        missing.retain(|topic| !existing.contains_key(*topic));
        if missing.is_empty() {
            // It may have been created since the last attempt.
            return Ok(self.outage.lacks_source.take());
        }
        let committed = CommitLog::load(self.connection(), &self.config.application)?;
        let is_known = |topic: &&String| committed.keys().any(|tp| *tp.topic == **topic);
        self.outage.lacks_source.set(self.outage.has_started || missing.iter().all(is_known));
        Ok(self.outage.lacks_source.get())
    }

    /// Whether the unknown topic may be a new one of the application, which a broker lacks so far.
    fn awaits_propagation(&mut self) -> bool {
        let now = self.clock.mono_ms();
        self.outage.unknown_topic_ms.take_if(|first| now - *first >= INCIDENT_MS);
        let sources = || self.plan.sources().map(|(_, source)| &source.topic);
        topics::existing_among(&*self.cluster, sources())
            .is_ok_and(|existing| sources().all(|topic| existing.contains_key(topic)))
            && now - *self.outage.unknown_topic_ms.get_or_insert(now) < PROPAGATION_MS
    }

    fn report_outage(&mut self, cause: &Error) {
        let now = self.clock.mono_ms();
        if self.outage.warned_ms.is_none_or(|ms| now - ms >= WARNING_INTERVAL_MS) {
            self.outage.warned_ms = Some(now);
            // The producer's advice to repeat its call is meant for the worker.
            let cause = cause.to_string().replace(": call it again to resume", "");
            tracing::warn!(
                "{} is waiting for the cluster, and will resume from its last commit: {cause}",
                self.config.application
            );
        }
        *self.status.outage.lock() = Some(cause.clone());
        self.status.set(State::Restoring);
    }

    pub(super) fn end_outage(&mut self) {
        if self.status.outage.lock().take().is_some() {
            tracing::info!("{}: the cluster is available again", self.config.application);
        }
    }

    /// A restarted coordinator gives the id that this process has abandoned a new session, and
    /// the next rebalance would wait for its end.
    pub(super) fn remove_abandoned_member(&mut self) -> Result<()> {
        if let Some(id) = &self.outage.member_id {
            match self.cluster.remove_member(&self.config.application, id) {
                Err(e) if is_outage(&e) => return Err(e),
                // Then the session times out as usual.
                _ => self.outage.member_id = None,
            }
        }
        Ok(())
    }
}
