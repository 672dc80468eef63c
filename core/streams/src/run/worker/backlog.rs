//! Tells a stored query's node whether the query keeps up with its input.

use super::phase::Phase;
use super::{Worker, WorkerState};
use std::sync::atomic::Ordering::Relaxed;

/// A query is behind if its input waits this long. It is also the interval of the checks.
const LAG_MAX_MS: i64 = 5_000;

/// Measures how long the query takes to process what its sources held at one moment.
pub(super) struct BacklogCheck {
    /// None once that input is processed.
    stamp: Option<i64>,
    started_ms: i64,
    last_input_ms: Option<i64>,
}

impl Worker {
    pub(super) fn report_backlog(&self, r: &mut WorkerState) {
        let Some(node) = self.cluster.supervision() else { return };
        let verdict = match r.phase {
            Phase::Idle => Some(false),
            Phase::Processing => self.check_backlog(r),
            _ => None,
        };
        if verdict.is_some_and(|is_behind| node.is_behind.swap(is_behind, Relaxed) != is_behind) {
            self.status.record_activity();
        }
    }

    /// Whether the query is behind. None leaves the last verdict in effect.
    fn check_backlog(&self, r: &mut WorkerState) -> Option<bool> {
        let (now_ms, last_input_ms) = (self.clock.mono_ms(), r.engine.last_input_ms());
        if let Some(check) = &mut r.progress.backlog_check {
            let is_overdue = now_ms - check.started_ms >= LAG_MAX_MS;
            check.stamp.take_if(|stamp| r.engine.is_complete(*stamp));
            if check.stamp.is_some() {
                return is_overdue.then_some(true);
            } else if !is_overdue || check.last_input_ms == last_input_ms {
                return Some(false);
            }
        }

        let stamp = Some(r.engine.request_progress(self.clock.wall_ms()));
        r.progress.backlog_check = Some(BacklogCheck { stamp, started_ms: now_ms, last_input_ms });
        r.eager = true;
        None
    }
}
