//! Tells a stored query's node whether the query keeps up with its input.

use super::active_tasks::ActiveTasks;
use super::context::Context;
use super::phase::Phase;
use std::sync::atomic::Ordering::Relaxed;

/// A query is behind if its input waits this long. It is also the interval of the checks.
const LAG_MAX_MS: i64 = 5_000;

#[derive(Default)]
pub struct BacklogMonitor {
    check: Option<BacklogCheck>,
}

/// Measures how long the query takes to process what its sources held at one moment.
struct BacklogCheck {
    /// None once that input is processed.
    stamp: Option<i64>,
    started_ms: i64,
    last_input_ms: Option<i64>,
}

impl BacklogMonitor {
    pub fn report(&mut self, cx: &Context, active: &mut ActiveTasks) {
        let Some(node) = cx.cluster.supervision() else { return };
        let verdict = match *active.assignment.phase() {
            Phase::Idle => Some(false),
            Phase::Processing => self.check_backlog(cx, active),
            _ => None,
        };
        if verdict.is_some_and(|is_behind| node.is_behind.swap(is_behind, Relaxed) != is_behind) {
            cx.status.record_activity();
        }
    }

    /// Whether the query is behind. None leaves the last verdict in effect.
    fn check_backlog(&mut self, cx: &Context, active: &mut ActiveTasks) -> Option<bool> {
        let (now_ms, last_input_ms) = (cx.clock.mono_ms(), active.engine.last_input_ms());
        if let Some(check) = &mut self.check {
            let is_overdue = now_ms - check.started_ms >= LAG_MAX_MS;
            check.stamp.take_if(|stamp| active.engine.is_complete(*stamp));
            if check.stamp.is_some() {
                return is_overdue.then_some(true);
            } else if !is_overdue || check.last_input_ms == last_input_ms {
                return Some(false);
            }
        }

        let stamp = Some(active.engine.request_progress(cx.clock.wall_ms()));
        self.check = Some(BacklogCheck { stamp, started_ms: now_ms, last_input_ms });
        active.eager = true;
        None
    }
}
