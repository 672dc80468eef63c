//! Orders inner joins, pushes each condition down to the first join that has its columns, and
//! gives the operands of join keys one type.
//!
//! There are no statistics, so that a statement always gets the same plan. The order is that of the
//! text, except that an input waits until an equality connects it.

use super::Rewriter;
use super::blocks::{conditions, padding_joins, set_conditions};
use super::predicates::{is_movable, null_safe_operands};
use super::references::{ColumnSet, offered, offered_by_first, reads_any, reads_only};
use crate::plan::{ColumnId, Join, JoinKind, Select, Source, arguments};
use crate::typing::{self, Typed};
use std::mem::take;
use std::ops::Range;
use wellhead_expr::expr::{Expr, call, lit};

impl Rewriter<'_> {
    pub(super) fn order_joins(&self, select: &mut Select) {
        let mut filters = conditions(select.filter.as_ref());
        filters.retain(|e| *e != lit(true));
        let mut start = 0;
        while start < select.joins.len() {
            let end = start + select.joins[start..].iter().take_while(|j| commutes(j)).count();
            if start < padding_joins(select) {
                reorder(select, start..end, &mut Vec::new());
            } else {
                reorder(select, start..end, &mut filters);
            }
            start = end + 1;
        }
        set_conditions(&mut select.filter, filters, select.position);
        for nth in 0..select.joins.len() {
            let left = offered_by_first(select, nth + 1);
            let join = &mut select.joins[nth];
            let right = offered(&join.right);
            let keys = join.on.iter_mut().filter(|e| connects(e, &left, &right));
            keys.for_each(|e| self.coerce_operands(e));
            if let Some(Expr::Call { args, .. }) = &mut join.nearest
                && !self.have_one_type(&args[0], &args[1])
                && let Ok(common) = self.columns.type_of(&call("coalesce", args.clone()))
            {
                *args = take(args).into_iter().map(|e| e.cast(common.clone())).collect();
            }
        }
    }

    /// Gives both operands of an equality the same physical type, if there is such a type.
    pub(super) fn coerce_operands(&self, equality: &mut Expr) {
        let Expr::Call { args, .. } = equality else { return };
        let [a, b] = &mut args[..] else { return };
        let typed = |e: &Expr| Some(Typed::new(e.clone(), self.columns.type_of(e).ok()?.into()));
        if let Some((left, right)) = typed(a).zip(typed(b))
            && left.ty != right.ty
            && let Ok((left, right)) = typing::join_keys(left, right)
        {
            (*a, *b) = (left.expr, right.expr);
        }
    }
}

fn commutes(join: &Join) -> bool {
    matches!(
        join,
        Join { nearest: None, within: None, grace_ms: None, ttl_ms: None, as_of: None, .. }
    ) && join.kind == JoinKind::Inner
        && !matches!(join.right.source, Source::Unnest { .. })
        && join.on.iter().all(is_movable)
}

/// Orders consecutive inner joins, which take the conditions that they can evaluate.
fn reorder(select: &mut Select, joins: Range<usize>, conditions: &mut Vec<Expr>) {
    conditions.splice(..0, select.joins[joins.clone()].iter_mut().flat_map(|j| take(&mut j.on)));
    let mut left = offered_by_first(select, joins.start + 1);
    for nth in joins.clone() {
        let rest = &mut select.joins[nth..joins.end];
        let connected = rest.iter().position(|join| {
            let right = offered(&join.right);
            conditions.iter().any(|e| connects(e, &left, &right))
        });
        rest[..=connected.unwrap_or(0)].rotate_right(1);
        left.extend(offered(&rest[0].right));
        rest[0].on = conditions.extract_if(.., |e| is_movable(e) && reads_only(e, &left)).collect();
    }
}

/// Whether the condition is a key for a join of these columns.
fn connects(e: &Expr, left: &ColumnSet, right: &[ColumnId]) -> bool {
    let operands = if let Some([a, b]) = arguments(e, "=") { Some([a, b]) } else { None };
    let is_key = |l: &Expr, r: &Expr| {
        let ids = ColumnId::all_in(r);
        let reads_right = !ids.is_empty() && ids.iter().all(|id| right.contains(id));
        reads_right && reads_any(l, left) && reads_only(l, left)
    };
    operands.or_else(|| null_safe_operands(e)).is_some_and(|[a, b]| is_key(a, b) || is_key(b, a))
}
