//! Finds the row of a value that a strict query could not compute, for the error message.

use crate::agg::Argument;
use crate::chunk::Chunk;
use crate::dead_letters::{RecordPosition, key_excerpt};
use crate::expr::{Bound, Expr};
use crate::plan::{Checked, NodeKind, NodeOp};
use arrow_array::Array;
use wellhead_base::Result;
use wellhead_expr::failures::{Failure, FailureScope};

#[derive(Clone, Copy)]
pub(super) struct OperatorCall<'a> {
    pub node: usize,
    /// None for a flush or a timer.
    pub input: Option<&'a Chunk>,
    pub output: &'a [(usize, Chunk)],
}

impl OperatorCall<'_> {
    pub fn failed_row(self, plan: &Checked, failure: &Failure) -> Option<Chunk> {
        let NodeKind::Plan(op) = &plan.nodes[self.node].kind else { return None };
        self.failed_input(op, failure).or_else(|| self.failed_group(op, failure))
    }

    /// Evaluates the operator's expressions again, one row at a time.
    fn failed_input(self, op: &NodeOp, failure: &Failure) -> Option<Chunk> {
        let (rows, scope) = (self.input?, FailureScope::enter());
        (0..rows.len() as u32).filter_map(|at| rows.take(&[at]).ok()).find(|row| {
            evaluate(op, row).is_ok() && scope.take().iter().any(|f| f.example == failure.example)
        })
    }

    /// A result that fails is null. That identifies its group unless other results are null too.
    fn failed_group(self, op: &NodeOp, failure: &Failure) -> Option<Chunk> {
        let results = self.output.iter().filter(|(port, _)| *port == 0);
        let mut nulls = results.flat_map(|(_, rows)| {
            let values = rows.columns.iter().skip(rows.schema.key_len());
            let has_null = move |at: &usize| values.clone().any(|column| column.is_null(*at));
            (0..rows.len()).filter(has_null).map(|at| rows.slice(at, 1))
        });
        let first = nulls.next().filter(|_| matches!(op, NodeOp::Aggregate(_) | NodeOp::Over(_)));
        first.filter(|_| (nulls.count() as u64) < failure.count)
    }
}

/// Describes a row by its record if that is known, and otherwise by its key or its columns.
pub(super) fn describe(row: &Chunk) -> Option<String> {
    if let Some(at) = RecordPosition::of(row.origin.as_deref(), 0) {
        return Some(format!("{}-{} at offset {}", at.topic, at.partition, at.offset));
    }
    Some(match row.schema.key_fields() {
        [] => format!("the row {}", key_excerpt(row.schema.fields(), &row.columns).ok()?),
        key => format!("the row with the key {}", key_excerpt(key, row.key_columns()).ok()?),
    })
}

fn evaluate(op: &NodeOp, row: &Chunk) -> Result<()> {
    let one = |expr: &Expr| Bound::new(expr, &row.schema)?.eval(row).map(drop);
    match op {
        NodeOp::Filter { when } => one(when),
        NodeOp::Select { columns, .. } | NodeOp::SelectKey { columns } => {
            columns.iter().try_for_each(|(_, expr)| one(expr))
        }
        NodeOp::Aggregate(aggregate) => aggregate.columns.iter().try_for_each(|(_, column)| {
            Argument::new(column, &row.schema)?.iter().try_for_each(|a| a.eval(row).map(drop))
        }),
        _ => Ok(()),
    }
}
