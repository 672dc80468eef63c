//! Reports the values that SQL's expressions and aggregates could not compute.

use super::ExecutionPlan;
use super::failed_row::{OperatorCall, describe};
use super::rejections::RowRejector;
use crate::agg::Argument;
use crate::chunk::Chunk;
use crate::dead_letters::{RecordPosition, content_name};
use crate::dropped::DroppedRecords;
use crate::expr::Bound;
use crate::plan::{Checked, NodeKind, NodeOp, OverFunction};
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
        if !plan.plan.follows_sql(plan.nodes[at].origin) {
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
        call: OperatorCall<'_>,
        report: &mut DroppedRecords,
    ) -> Result<()> {
        let Some(scope) = scope else { return Ok(()) };
        for failure in scope.take().iter() {
            if self == FailurePolicy::Fail {
                // A skipped value becomes null. Its name also covers the retraction of its row.
                let name = content_name("value", failure.example.as_bytes());
                let skipped = &shared.rejections.policy.skipped;
                if !skipped.contains(&name) {
                    let row = call.failed_row(&shared.plan, failure);
                    let at = row.as_ref().and_then(|r| RecordPosition::of(r.origin.as_deref(), 0));
                    let row = row.as_ref().and_then(describe).map_or(String::new(), |r| r + ": ");
                    skipped
                        .check(&name, format_args!("{row}{failure} (a source is strict)"))
                        .map_err(|e| at.iter().fold(e, |e, at| at.locate(e)))?;
                }
            }
            report.add_failure(failure);
        }
        Ok(())
    }
}

/// Evaluates the arguments of a strict aggregate or OVER before its state changes, so that a
/// failure belongs to one record.
pub(super) struct ArgumentGuard {
    arguments: Vec<Argument>,
    expressions: Vec<Bound>,
    rejector: RowRejector,
}

impl ArgumentGuard {
    pub fn new(shared: &ExecutionPlan, at: usize) -> Result<Option<ArgumentGuard>> {
        let node = &shared.plan.nodes[at];
        let (NodeKind::Plan(op), FailurePolicy::Fail, [input]) =
            (&node.kind, shared.failure_policies[at], &node.inputs[..])
        else {
            return Ok(None);
        };
        let schema = &shared.plan.nodes[input.node].schema;
        let (mut arguments, mut expressions) = (Vec::new(), Vec::new());
        match op {
            NodeOp::Aggregate(aggregate) => {
                for (_, column) in &aggregate.columns {
                    arguments.extend(Argument::new(column, schema)?);
                }
            }
            NodeOp::Over(over) => {
                for (_, function) in &over.columns {
                    match function {
                        OverFunction::Aggregate { agg, .. } => {
                            arguments.extend(Argument::new(agg, schema)?);
                        }
                        OverFunction::Lag { expr, default, .. } => {
                            for expr in default.iter().chain([expr]) {
                                expressions.push(Bound::new(expr, schema)?);
                            }
                        }
                        _ => {}
                    }
                }
            }
            _ => return Ok(None),
        }
        Ok(RowRejector::new(shared, input.node, at).map(|rejector| ArgumentGuard {
            arguments,
            expressions,
            rejector,
        }))
    }

    /// Rejects the rows that fail, which it finds by bisection, and returns the others.
    pub fn filter(&self, rows: &Chunk, report: &mut DroppedRecords) -> Result<Chunk> {
        if self.check(rows) == Ok(None) {
            return Ok(rows.clone());
        }
        let all: Vec<u32> = (0..rows.len() as u32).collect();
        let (mut open, mut kept) = (vec![&all[..]], Vec::new());
        while let Some(indices) = open.pop() {
            let part = rows.take(indices)?;
            match self.check(&part) {
                Ok(Some(_)) | Err(_) if indices.len() > 1 => {
                    let (first, second) = indices.split_at(indices.len() / 2);
                    open.extend([second, first]);
                }
                Ok(Some(reason)) => self.rejector.reject(&part, &reason, report)?,
                // The operator reports the error.
                Ok(None) | Err(_) => kept.extend_from_slice(indices),
            }
        }
        rows.take(&kept)
    }

    /// The first failure.
    fn check(&self, rows: &Chunk) -> Result<Option<String>> {
        let scope = FailureScope::enter();
        self.arguments.iter().try_for_each(|argument| argument.eval(rows).map(drop))?;
        self.expressions.iter().try_for_each(|expression| expression.eval(rows).map(drop))?;
        Ok(scope.take().iter().next().map(|failure| format!("{failure} (a source is strict)")))
    }
}
