//! Finds the bounds of an interval join in its condition.

use super::join_strategy::JoinPlanner;
use super::scope::Scope;
use crate::expr::{Expr, Scalar};

impl JoinPlanner<'_> {
    /// What a condition implies for the right row's event time minus the left row's.
    pub fn time_range(&self, e: &Expr, scope: &Scope<'_>) -> Option<TimeRange> {
        let Expr::Call { name, args } = e else { return None };
        let at_most = |a, b, margin_ms| self.at_most(a, b, margin_ms, scope);
        match (name.as_str(), &args[..]) {
            ("between", [e, low, high]) => {
                let (a, b) = (at_most(low, e, 0)?, at_most(e, high, 0)?);
                Some(TimeRange {
                    low: a.low.max(b.low),
                    high: a.high.min(b.high),
                    exact: a.exact && b.exact,
                })
            }
            ("<=", [a, b]) | (">=", [b, a]) => at_most(a, b, 0),
            ("<", [a, b]) | (">", [b, a]) => at_most(a, b, 1),
            _ => None,
        }
    }

    /// The range of `a + margin_ms <= b`.
    fn at_most(&self, a: &Expr, b: &Expr, margin_ms: i64, scope: &Scope<'_>) -> Option<TimeRange> {
        let (mut open, mut columns, mut constant) = (vec![(a, 1), (b, -1)], Vec::new(), margin_ms);
        while let Some((e, sign)) = open.pop() {
            match e {
                Expr::Lit(Scalar::Int(ms)) => {
                    constant = constant.checked_add(ms.checked_mul(sign)?)?;
                }
                Expr::Call { name, args } if args.len() == 2 && (name == "+" || name == "-") => {
                    open.extend([
                        (&args[0], sign),
                        (&args[1], if name == "+" { sign } else { -sign }),
                    ]);
                }
                column => columns.push((scope.column_of(column)?, sign)),
            }
        }
        columns.sort_unstable();
        let [(left, left_sign), (right, sign)] = columns[..] else { return None };
        let lag_ms = scope.columns[left].time_lag_ms?;
        let spans_sides = self.left.columns.contains(&left) && self.right.columns.contains(&right);
        if !spans_sides || left_sign == sign || scope.columns[right].time_lag_ms != Some(0) {
            return None;
        }
        let (low, high) = if sign > 0 {
            (i64::MIN, constant.checked_neg()?)
        } else {
            (constant.saturating_sub(lag_ms), i64::MAX)
        };
        Some(TimeRange { low, high, exact: lag_ms == 0 })
    }
}

/// Inclusive bounds in milliseconds.
pub(super) struct TimeRange {
    pub low: i64,
    pub high: i64,
    /// The range also implies its condition.
    pub exact: bool,
}
