//! Outlasts outages of the cluster: the worker drops its uncommitted work, reports why it waits,
//! and starts again from the last commit.
//!
//! It reconnects through any broker that the cluster had at its start. If a broker does not know
//! one of the application's new topics yet, it retries for 5 seconds.
//!
//! A running application notices a recreated table sink within 5 minutes, and a deleted changelog
//! or commit topic at the latest when a write times out.

use super::active_tasks::ActiveTasks;
use super::context::Context;
use crate::run::commit_log::CommitLog;
use crate::run::{State, snapshot, topics};
use std::cell::Cell;
use wellhead_base::{Code, Error, Result};
use wellhead_client::GroupMetadata;

/// The shortest time between two warnings about one outage.
const WARNING_INTERVAL_MS: i64 = 30_000;
/// How long a broker may take to learn of a new topic.
const PROPAGATION_MS: i64 = 5_000;
/// An unknown topic after this time is another incident.
const INCIDENT_MS: i64 = 60_000;
/// The application fails after this many rejections without a commit of new input.
const REJECTIONS_MAX: u32 = 100;

#[derive(Default)]
pub struct Outages {
    /// Until a broker has responded, a wrong address is more likely than an outage.
    has_connected: bool,
    /// Likewise, a wrong name is more likely than a deleted source.
    has_started: bool,
    /// The id under which this process last had an assignment.
    member_id: Option<String>,
    /// The sum of the committed source offsets at the last rejection, and the rejections there.
    rejections: (i64, u32),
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

impl Outages {
    pub fn on_connected(&mut self) {
        self.has_connected = true;
    }

    pub fn on_started(&mut self) {
        self.has_started = true;
    }

    pub fn on_assigned(&mut self, group: Option<&GroupMetadata>) {
        self.member_id = group.map(|group| group.member_id.clone());
    }

    /// Whether the worker starts again after an error. With a fixed identity its supervisor decides
    /// that, because a start fences any successor.
    pub fn outlasts(&mut self, cx: &Context, e: &Error, running: Option<&mut ActiveTasks>) -> bool {
        let has_run_here = || {
            cx.config
                .state_dir
                .as_ref()
                .is_some_and(|dir| snapshot::exists(dir, &cx.config.application))
        };
        if (!self.has_connected && !has_run_here())
            || cx.is_operator_error.get()
            || cx.settings.fixed_identity
            || cx.status.shutdown.is_requested()
        {
            return false;
        }
        if e.code == Code::UNKNOWN_TOPIC_OR_PART {
            if self.awaits_source(cx).unwrap_or_else(|e| is_outage(&e)) {
                self.report_outage(cx, e);
                return true;
            }
            let restarts = running.is_some_and(|active| {
                active.needs_restart || active.topics_changed(cx) != Ok(false)
            }) || self.awaits_propagation(cx);
            if restarts {
                tracing::warn!("{} restarts from its last commit: {e}", cx.config.application);
            }
            return restarts;
        }
        if is_outage(e) {
            self.report_outage(cx, e);
        }
        is_outage(e)
    }

    /// Whether the worker restarts because a broker has rejected a record that passed the check.
    /// `progress` is the sum of the committed source offsets.
    pub fn outlasts_rejection(&mut self, cx: &Context, e: &Error, progress: i64) -> bool {
        let adapted = cx.dead_letters.limits.borrow_mut().adapt(cx.connection());
        if !adapted.unwrap_or_else(|e| is_outage(&e)) {
            return false;
        }
        let (before, count) = self.rejections;
        self.rejections = (progress, if progress == before { count + 1 } else { 1 });
        let restarts = self.rejections.1 < REJECTIONS_MAX && !cx.settings.fixed_identity;
        if restarts {
            tracing::warn!(
                target: "wellhead_streams::run::worker::dead_letters",
                "{} restarts from its last commit: {e}", cx.config.application
            );
        }
        restarts
    }

    /// Whether sources are missing, all of which the application has had before.
    fn awaits_source(&self, cx: &Context) -> Result<bool> {
        let mut missing: Vec<&String> = cx.plan.sources().map(|(_, s)| &s.topic).collect();
        let existing = topics::existing_among(&*cx.cluster, missing.iter().copied())?;
        missing.retain(|topic| !existing.contains_key(*topic));
        if missing.is_empty() {
            // It may have been created since the last attempt.
            return Ok(self.lacks_source.take());
        }
        let committed = CommitLog::load(cx.connection(), &cx.config.application)?;
        let is_known = |topic: &&String| committed.keys().any(|tp| *tp.topic == **topic);
        self.lacks_source.set(self.has_started || missing.iter().all(is_known));
        Ok(self.lacks_source.get())
    }

    /// Whether the unknown topic may be a new one of the application, which a broker lacks so far.
    fn awaits_propagation(&mut self, cx: &Context) -> bool {
        let now = cx.clock.mono_ms();
        self.unknown_topic_ms.take_if(|first| now - *first >= INCIDENT_MS);
        let sources = || cx.plan.sources().map(|(_, source)| &source.topic);
        topics::existing_among(&*cx.cluster, sources())
            .is_ok_and(|existing| sources().all(|topic| existing.contains_key(topic)))
            && now - *self.unknown_topic_ms.get_or_insert(now) < PROPAGATION_MS
    }

    fn report_outage(&mut self, cx: &Context, cause: &Error) {
        let now = cx.clock.mono_ms();
        if self.warned_ms.is_none_or(|ms| now - ms >= WARNING_INTERVAL_MS) {
            self.warned_ms = Some(now);
            let cause = without_retry_advice(cause);
            tracing::warn!(
                "{} is waiting for the cluster, and will resume from its last commit: {cause}",
                cx.config.application
            );
        }
        *cx.status.outage.lock() = Some(cause.clone());
        cx.status.set(State::Restoring);
    }

    /// A restarted coordinator gives the id that this process has abandoned a new session, and
    /// the next rebalance would wait for its end.
    pub fn remove_abandoned_member(&mut self, cx: &Context) -> Result<()> {
        if let Some(id) = &self.member_id {
            match cx.cluster.remove_member(&cx.config.application, id) {
                Err(e) if is_outage(&e) => return Err(e),
                // Then the session times out as usual.
                _ => self.member_id = None,
            }
        }
        Ok(())
    }
}

pub fn end_outage(cx: &Context) {
    if cx.status.outage.lock().take().is_some() {
        tracing::info!("{}: the cluster is available again", cx.config.application);
    }
}

/// The producer's advice to repeat its call is meant for the worker, not for the log's reader.
fn without_retry_advice(cause: &Error) -> String {
    cause.to_string().replace(": call it again to resume", "")
}
