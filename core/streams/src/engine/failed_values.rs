//! Reports the values that SQL's expressions and aggregates could not compute.

use crate::dropped::DroppedRecords;
use crate::plan::Checked;
use wellhead_base::{Code, Error, Result};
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
        } else if plan.sources().any(|(n, s)| s.strict && plan.ancestors([at]).contains(&n)) {
            FailurePolicy::Fail
        } else {
            FailurePolicy::Report
        }
    }

    /// Call it before an operator, and `finish` before its output is forwarded.
    pub fn begin(self) -> Option<FailureScope> {
        (self != FailurePolicy::Ignore).then(FailureScope::enter)
    }

    pub fn finish(self, scope: Option<FailureScope>, report: &mut DroppedRecords) -> Result<()> {
        let Some(scope) = scope else { return Ok(()) };
        for failure in scope.take().iter() {
            if self == FailurePolicy::Fail {
                return Err(Error::new(Code::BAD_MSG, format!("{failure} (a source is strict)")));
            }
            report.add_failure(failure);
        }
        Ok(())
    }
}
