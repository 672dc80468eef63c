//! Reports the values that SQL's expressions and aggregates could not compute.

use super::ExecutionPlan;
use crate::dead_letters::digest;
use crate::dropped::DroppedRecords;
use crate::plan::Checked;
use wellhead_base::Result;
use wellhead_expr::failures::FailureScope;

/// What a node does about an overflow, a division by zero or a failed conversion.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FailurePolicy {
    /// In the builder APIs, null is the defined result.
    Ignore,
    Report,
    /// The node reads a strict source.
    Fail,
}

impl FailurePolicy {
    pub fn of(plan: &Checked, at: usize) -> FailurePolicy {
        if !plan.plan.follows_marker(plan.nodes[at].origin) {
            FailurePolicy::Ignore
        } else if plan.has_strict_source(at) {
            FailurePolicy::Fail
        } else {
            FailurePolicy::Report
        }
    }

    /// Call it before an operator, and `finish` before its output is forwarded.
    pub fn begin(self) -> Option<FailureScope> {
        (self != FailurePolicy::Ignore).then(FailureScope::enter)
    }

    pub fn finish(
        self,
        scope: Option<FailureScope>,
        shared: &ExecutionPlan,
        report: &mut DroppedRecords,
    ) -> Result<()> {
        let Some(scope) = scope else { return Ok(()) };
        for failure in scope.take().iter() {
            if self == FailurePolicy::Fail {
                // State has no single input record. A value that is skipped becomes null.
                let name = format!("value/{}", digest(failure.example.as_bytes()));
                let problem = format_args!("{failure} (a source is strict)");
                shared.rejections.policy.skipped.check(&name, problem)?;
            }
            report.add_failure(failure);
        }
        Ok(())
    }
}
