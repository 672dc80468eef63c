//! Cancellation checks in joins.
//!
//! DataFusion yields only when it reads input, and a join can take minutes for one input batch. So
//! ON begins with a function that is true, and fails once the query is cancelled. It reads a marker
//! column of each side, or the optimizer would push it below the join.
//!
//! In Python, DataFusion blocks the main thread, so another thread receives Ctrl-C through the
//! signal wakeup descriptor.

use super::Translator;
use super::rows::Rows;
use super::value::{Definition, Value};
use crate::function::Kernel;
use arrow_array::BooleanArray;
use arrow_array::builder::BooleanBufferBuilder;
use arrow_schema::DataType;
use std::sync::Arc;
use wellhead_expr::expr::Expr;
use wellhead_sql::plan::{ColumnId, Join, arguments};
use wellhead_sql::rules::SUBQUERY;

/// A nested loop evaluates ON for each row of one side, which is cheaper than a call into Python.
/// It checks only for this fraction of the rows.
const SAMPLED_FRACTION: f64 = 0.02;
/// This rule moves functions behind comparisons, where a batch without matches skips them. Its
/// purpose is to order joins, which `wellhead_sql::rules` has done.
const REORDERING_RULE: &str = "eliminate_cross_join";

impl Translator<'_> {
    /// Adds a column that has no buffer, so a join copies nothing for it.
    pub fn marker(&mut self, rows: &mut Rows) -> Value {
        self.add_column(rows, Value::new("NULL", DataType::Null))
    }

    /// The first conjunct of ON. None for an ASOF join or a scalar subquery, which has one match.
    pub fn cancellation_check(
        &mut self,
        left: &mut Rows,
        left_marker: &Value,
        right: &mut Rows,
        join: &Join,
    ) -> Option<String> {
        let is_scalar = join.right.qualifier.starts_with(SUBQUERY)
            && join.on.iter().all(|e| e.columns().is_empty());
        if is_scalar || join.nearest.is_some() {
            return None;
        }
        let (keys, residual): (Vec<_>, Vec<_>) =
            join.on.iter().filter(|e| sides(e, join) == [true; 2]).partition(|e| is_key(e, join));
        if !residual.is_empty() || join.within.is_some() {
            self.disabled_rule = Some(REORDERING_RULE);
        }
        if !keys.is_empty() {
            let markers = [left_marker.clone(), self.marker(right)];
            return Some(self.register(check(), &markers, false).sql);
        }
        let sample = Value::bool(format!("random() < {SAMPLED_FRACTION:e}"));
        let markers = [left, right].map(|rows| self.add_column(rows, sample.clone()));
        let call = self.register(check(), &markers, false);
        Some(format!("(NOT ({} AND {}) OR {})", markers[0].sql, markers[1].sql, call.sql))
    }
}

/// Every function checks for cancellation, so this one has nothing else to do.
fn check() -> Definition {
    let all_true: Kernel = Box::new(|args| {
        let mut values = BooleanBufferBuilder::new(args[0].len());
        values.append_n(args[0].len(), true);
        Ok(Arc::new(BooleanArray::from(values.finish())))
    });
    Definition::new("cancellation check", DataType::Boolean, all_true)
}

/// Whether an expression reads the left side, and whether it reads the right one.
fn sides(e: &Expr, join: &Join) -> [bool; 2] {
    let (read, right) = (ColumnId::all_in(e), super::from::columns_of(&join.right));
    [false, true].map(|is_right| read.iter().any(|id| right.contains(id) == is_right))
}

fn is_key(e: &Expr, join: &Join) -> bool {
    let null_safe = || arguments(arguments(e, "not")?.first()?, "is_distinct");
    let operands = arguments(e, "=").or_else(null_safe);
    operands.is_some_and(|all| all.iter().all(|operand| sides(operand, join) != [true; 2]))
}
