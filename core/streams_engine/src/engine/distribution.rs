//! Which plans give the results of one process when several share their tasks.

use super::event_time::timing::Timing;
use super::event_time::{HoldPlan, Lookup};
use crate::plan::Checked;

/// Why the results could depend on the timing of the processes, and what to write instead.
pub fn timing_dependence(plan: &Checked) -> Option<&'static str> {
    let timing = Timing::new(plan, &vec![2; plan.subtopologies.len()]);
    let is_exposed = |l: &Lookup| l.needs_one_process(plan) && !plan.is_proctime(l.join);
    if timing.components.iter().any(|component| component.cyclic) {
        Some(
            "its rows return to a step that they have passed, as in a second lookup in one table. \
             Store the first part by CREATE STREAM ... AS, and read that in a second query",
        )
    } else if HoldPlan::new(&timing).groups.values().any(|group| group.repartitions_buffers) {
        Some(
            "it repartitions the output of a final window or an outer join for another window or \
             join. Store that output by CREATE STREAM ... AS, and read it in a second query",
        )
    } else if Lookup::all(plan, None).iter().any(is_exposed) {
        Some(
            "its lookup repartitions the table, or a stream with a time column that the table \
             lacks. Use a temporal or regular join, or FOR SYSTEM_TIME AS OF PROCTIME()",
        )
    } else {
        None
    }
}
