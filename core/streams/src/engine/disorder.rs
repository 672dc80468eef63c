//! Measures how far rows are out of order where no operator counts them as late.
//!
//! A temporal join emits a row beyond its grace period with another version. And the reader of a
//! derived topic cannot tell a row that was late at its origin from one that the writer has
//! reordered, so it accepts that row if its window is still open.

use super::hold_plan::TimeInputs;
use super::task::Task;
use super::timing::op;
use super::{Engine, ExecutionPlan, Warnings};
use crate::plan::{NodeOp, Rules};
use std::collections::BTreeSet;

/// How far a row is behind the greatest time before it, at most. That begins at `watermark`, and
/// rows raise it up to `hold`.
pub(super) fn disorder_ms(mut watermark: i64, times: &[i64], hold: i64) -> i64 {
    let mut disorder_ms = 0;
    for &time in times {
        watermark = watermark.max(time.min(hold));
        disorder_ms = disorder_ms.max(watermark.saturating_sub(time));
    }
    disorder_ms
}

impl Task {
    /// Call it before a temporal join receives rows on one input.
    pub(super) fn measure_join_disorder(
        &mut self,
        shared: &ExecutionPlan,
        (join, input): (usize, usize),
        times: &[i64],
    ) {
        let Some(hold) = self.holds.get_mut(&join) else { return };
        let time = self.operators.get_mut(&join).and_then(|op| op.store()?.time()).unwrap_or(-1);
        let needed_ms = match input {
            0 => disorder_ms(time, times, hold.time),
            // A version must precede the rows of its own time.
            _ => disorder_ms(time.saturating_add(1), times, 0),
        };
        if shared.plan.rules(join) == Rules::Standard {
            hold.disorder_ms = hold.disorder_ms.max(needed_ms);
        }
    }
}

impl Engine {
    /// See `SinkWatermark::disorder_ms`.
    pub(super) fn sink_disorder_ms(&self, inputs: &TimeInputs) -> i64 {
        inputs.unsorted_sources.iter().map(|at| self.sources[at].disorder_ms).fold(0, i64::max)
    }

    /// Whether the task's operators have a warning in `disorder_warnings`.
    pub(super) fn exceeds_grace(&self, task: &Task) -> bool {
        self.uncovered_inputs(task).next().is_some()
    }

    /// About the operators whose grace period has not covered their input.
    pub(crate) fn disorder_warnings(&self) -> Warnings {
        let inputs: BTreeSet<_> =
            self.tasks.values().flat_map(|t| self.uncovered_inputs(t)).collect();
        let warning = |(source, disorder_ms)| {
            let text = format!(
                "a window or join over {} may give other rows in another run, because records came \
                 out of order beyond its grace period. Raise the grace period",
                self.topic_by_node[&source]
            );
            (text, Some(format!("needed: {disorder_ms} ms")))
        };
        inputs.into_iter().map(warning).collect()
    }

    /// The sources whose disorder exceeds the grace period of an operator, each with that disorder.
    fn uncovered_inputs(&self, task: &Task) -> impl Iterator<Item = (usize, i64)> {
        task.holds.iter().flat_map(move |(node, hold)| {
            let (shared, inputs) = (&self.shared, &self.shared.holds.operators[node]);
            let has_grace = !matches!(op(&shared.plan, *node), Some(NodeOp::Process { .. }));
            let lateness = shared.timing.nodes[*node].lateness.filter(|_| has_grace);
            let sources = inputs.unsorted_sources.iter();
            let derived = sources.map(move |at| (*at, self.sources[at].writers.disorder_ms));
            let joined = inputs.table_sources.first().map(|table| (*table, hold.disorder_ms));
            let unheld = self.source_without_live_hold(*node);
            let unheld = unheld.map(|at| (at, self.sources[&at].disorder_ms));
            derived
                .chain(joined)
                .chain(unheld)
                .filter(move |(_, ms)| lateness.is_some_and(|l| *ms > l.grace))
        })
    }
}
