//! Closes windows in slices when stream time rises far.
//!
//! The operator's hold rises by a bounded number of results at a time. A commit may follow any
//! slice, because it records the time that a held operator has yet to reach. No input is processed
//! until the hold is back at its place, so the same rows are late as without slices.

use super::inbox::NEVER;
use super::{Engine, TaskId};
use wellhead_base::Result;

/// The results of one task in a slice. Those that are due at the same time stay together.
const SLICE_RESULTS: usize = if cfg!(test) { 16 } else { 1024 };

impl Engine {
    /// Whether the last step stopped at its limit while results were due.
    pub(crate) fn is_closing(&self) -> bool {
        self.tasks.values().any(|task| task.is_closing)
    }

    /// Advances an operator of these tasks towards their new holds, as far as the step allows.
    pub(super) fn raise_holds(&mut self, node: usize, holds: &[(TaskId, i64)]) -> Result<()> {
        loop {
            // Each operator gets one slice per step, so that none starves those behind it.
            let is_over = self.slicer.closed.contains(&node) && self.used_share() >= 1.0;
            let mut stop = None;
            for &(id, hold) in holds {
                let deferred = self.tasks[&id].holds[&node].deferred.unwrap_or(NEVER);
                let until = deferred.min(hold).min(stop.unwrap_or(hold));
                stop = self.slice_end(id, node, until, is_over)?.or(stop);
            }
            let bound = stop.map_or(i64::MAX, |time| time.saturating_sub(is_over.into()));
            for &(id, hold) in holds {
                let task = self.task(id)?;
                task.set_hold(node, hold.min(bound));
                task.is_closing |= is_over && stop.is_some();
            }
            if stop.is_some() {
                self.slicer.closed.insert(node);
                self.lower_holds()?;
            }
            for &(id, _) in holds {
                self.with_task(id, |task, env| task.advance_to_hold(env, node))?;
                self.needs_flush.insert(id);
            }
            self.process_repartitioned()?;
            if is_over || stop.is_none() {
                return Ok(());
            }
        }
    }

    /// Holds the operators in which input up to `time` would close more than a slice. Returns
    /// whether there are any; `update_holds` then releases them.
    pub(super) fn defer_closings(&mut self, time: i64, is_minimal: bool) -> Result<bool> {
        let (shared, mut is_held) = (self.shared.clone(), false);
        for &node in shared.holds.operators.keys() {
            // Such a hold lets timing decide which rows are late, which only a failure justifies.
            if self.holds_other_processes(node) && !is_minimal {
                continue;
            }
            for id in self.tasks_in(shared.plan.nodes[node].subtopology) {
                let until = time.min(self.tasks[&id].holds[&node].time);
                if let Some(stop) = self.slice_end(id, node, until, false)? {
                    self.task(id)?.set_hold(node, stop.saturating_sub(1));
                    is_held = true;
                }
            }
        }
        if is_held { self.lower_holds().map(|()| true) } else { Ok(false) }
    }

    /// The time by which a slice of results is due, or with `first` any result.
    fn slice_end(
        &mut self,
        id: TaskId,
        node: usize,
        until: i64,
        first: bool,
    ) -> Result<Option<i64>> {
        let Some(limit) = self.slicer.limit() else { return Ok(None) };
        let results = if first || limit.is_minimal { 1 } else { SLICE_RESULTS };
        let operator = self.task(id)?.operators.get_mut(&node);
        operator.map_or(Ok(None), |operator| operator.closing_time(results, until))
    }
}
