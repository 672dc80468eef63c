//! Waits for the empty group that a conversion of the state needs.

use super::assignment::Assignment;
use super::context::Context;
use crate::run::deploy::{Deployment, StartOutcome};
use crate::run::shutdown::stopped;
use crate::run::writer::RecordWriter;
use wellhead_base::{Code, Error, Result};
use wellhead_streams_engine::engine::Engine;

/// How long startup waits for the members of an earlier generation to leave.
const MEMBERS_WAIT_MS: i64 = 120_000;

#[derive(Default)]
pub struct ConversionWait {
    /// Since when the start waits for other members to leave.
    waiting_since: Option<i64>,
    /// An earlier deployment of this process became outdated.
    restarted: bool,
    has_left_to_convert: bool,
}

impl ConversionWait {
    pub fn on_restart(&mut self) {
        self.restarted = true;
    }

    /// None while other members use state that has to change.
    pub fn deploy(
        &mut self,
        cx: &mut Context,
        writer: &mut RecordWriter,
    ) -> Result<Option<(Deployment, Engine)>> {
        let members = loop {
            if cx.status.shutdown.is_requested() {
                return Err(stopped());
            }
            match cx.deployer().start(writer, self.waiting_since.is_some())? {
                StartOutcome::Ready(deployment, engine) => {
                    cx.clear_suspects();
                    self.waiting_since = None;
                    return Ok(Some((deployment, engine)));
                }
                StartOutcome::Retry => self.waiting_since = None,
                StartOutcome::Wait(members) => {
                    if !cx.cluster.remove_predecessor(&cx.config.application)? {
                        break members;
                    }
                }
            }
        };

        let text = format!(
            "{}: its state must be converted, but {members} process(es) still run the previous \
             plan. They have to stop first",
            cx.config.application
        );
        match self.waiting_since {
            Some(since) if cx.clock.mono_ms() - since > MEMBERS_WAIT_MS => {
                return Err(Error::new(Code::NON_EMPTY_GROUP, text));
            }
            Some(_) => {}
            None => {
                // After a new key placement the other members leave by themselves.
                if self.restarted {
                    tracing::info!(
                        target: "wellhead_streams::run::worker::startup",
                        "{text}"
                    );
                } else {
                    tracing::warn!(
                        target: "wellhead_streams::run::worker::startup",
                        "{text}"
                    );
                }
                self.waiting_since = Some(cx.clock.mono_ms());
            }
        }
        Ok(None)
    }

    /// A conversion needs an empty group, so the only member leaves it. It tries that once.
    pub fn restarts(
        &mut self,
        cx: &Context,
        assignment: &Assignment,
        is_needed: bool,
    ) -> Result<bool> {
        self.has_left_to_convert &= is_needed;
        let restarts = is_needed
            && !self.has_left_to_convert
            && !cx.settings.fixed_identity
            && assignment.is_whole()
            && cx.cluster.members(&cx.config.application)?.len() == 1;
        self.has_left_to_convert |= restarts;
        Ok(restarts)
    }
}
