//! Reduces LIMIT, OFFSET and DISTINCT ON to bounds on `row_number()`, and moves such bounds to the
//! block that ranks, where they make a Top-N.

use super::blocks::{block, conditions, inputs_mut, set_conditions};
use super::references::substitute;
use super::{Rewriter, refusal};
use crate::SqlType;
use crate::plan::{
    Body, ColumnId, Distinct, Frame, FrameBound, FrameUnits, JoinKind, Naming, Query, Select,
    SortKey, Source, WindowCall, WindowFunction, arguments,
};
use std::mem::take;
use wellhead_base::Result;
use wellhead_expr::expr::Expr;

impl Rewriter<'_> {
    /// Also removes the order, which a relation does not have.
    pub(super) fn rank_limits(&mut self, query: &mut Query) -> Result<()> {
        let Body::Select(select) = &mut query.body else { return Ok(()) };
        if let Distinct::On(keys) = select.distinct.clone() {
            select.distinct = Distinct::No;
            let first = self.row_number(query, &keys)?.le(1);
            let select = block(query);
            set_conditions(&mut select.qualify, vec![first], select.position);
        }
        let (limit, offset) = (query.limit.take(), take(&mut query.offset));
        if offset > 0 && query.order_by.is_empty() && self.continuous {
            let why = "OFFSET without ORDER BY is not supported in a continuous query, whose rows \
                       have no order: add ORDER BY";
            return Err(refusal(query.limit_position, why));
        }
        if limit.is_some() || offset > 0 {
            let (number, position) = (self.row_number(query, &[])?, query.limit_position);
            let int = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
            let last = limit.map(|n| number.clone().le(int(n.saturating_add(offset))));
            let bounds = last.into_iter().chain((offset > 0).then(|| number.gt(int(offset))));
            set_conditions(&mut block(query).qualify, bounds.collect(), position);
        }
        query.order_by.clear();
        block(query).items.retain(|item| item.naming != Naming::Hidden);
        Ok(())
    }

    /// Numbers the result's rows in the query's order, for each value of some items.
    fn row_number(&mut self, query: &mut Query, partition: &[ColumnId]) -> Result<Expr> {
        let (mut order_by, position) = (query.order_by.clone(), query.limit_position);
        let mut partition_by: Vec<Expr> = partition.iter().map(|id| id.expr()).collect();
        order_by.retain(|key| !partition_by.contains(&key.expr));
        if order_by.is_empty() {
            // Any rows would do. These do not depend on the order of arrival.
            let ordered = query.output.iter().filter(|id| {
                let ty = &self.columns[**id].ty;
                !matches!(ty, SqlType::List(_) | SqlType::Map(..) | SqlType::Struct(_))
            });
            let key =
                |id: &ColumnId| SortKey { expr: id.expr(), descending: false, nulls_first: false };
            order_by.extend(ordered.map(key));
        }
        let id = self.columns.add("row_number", SqlType::Int);
        let (start, end) = (FrameBound::Unbounded, FrameBound::CurrentRow);
        let mut keys: Vec<&mut Expr> = partition_by.iter_mut().collect();
        keys.extend(order_by.iter_mut().map(|key| &mut key.expr));
        if !can_rank_in_place(block(query), &keys) {
            self.nest(query)?;
        }
        let select = block(query);
        let items: Vec<_> = select.items.iter().map(|item| (item.id, item.expr.clone())).collect();
        keys.into_iter().for_each(|key| substitute(key, &items));
        let (function, frame) =
            (WindowFunction::RowNumber, Frame { units: FrameUnits::Range, start, end });
        select.windows.push(WindowCall { id, function, partition_by, order_by, frame, position });
        Ok(id.expr())
    }

    /// Copies a reader's `WHERE rn <= 3` into QUALIFY. `bounds` read the query's output.
    pub(super) fn push_rank_bounds(query: &mut Query, bounds: &[Expr]) {
        let Body::Select(select) = &mut query.body else {
            return query.children_mut().into_iter().for_each(|q| Self::push_rank_bounds(q, &[]));
        };
        let filters = [conditions(select.filter.as_ref()), Self::qualify(select, bounds)].concat();
        let mut of_inputs = vec![filters.clone()];
        for join in &select.joins {
            let mut on = join.on.clone();
            on.retain(|_| !matches!(join.kind, JoinKind::Right | JoinKind::Full));
            on.sort_by_key(|e| arguments(e, "=").is_none());
            if join.kind == JoinKind::Inner {
                of_inputs[0].extend(on.clone());
            }
            // Without some of its right rows, an ASOF JOIN would match others.
            of_inputs.push(if join.nearest.is_some() { on } else { [&filters[..], &on].concat() });
        }
        for (item, mut bounds) in inputs_mut(select).zip(of_inputs) {
            let (Source::Query(query) | Source::Definition { query, .. }) = &mut item.source else {
                continue;
            };
            let pairs = item.columns.iter().zip(&query.output);
            let passes = item.window.is_none();
            bounds.retain(|e| passes && bounded(e).is_some_and(|id| item.columns.contains(&id)));
            let outputs: Vec<_> = pairs.map(|(outer, inner)| (*outer, inner.expr())).collect();
            bounds.iter_mut().for_each(|e| substitute(e, &outputs));
            Self::push_rank_bounds(query, &bounds);
        }
    }

    /// Adds the bounds on ranks to QUALIFY. Returns those on columns that the block only copies.
    fn qualify(select: &mut Select, bounds: &[Expr]) -> Vec<Expr> {
        use WindowFunction::{DenseRank, Rank, RowNumber};
        let (mut limits, mut passed_on) = (Vec::new(), Vec::new());
        let copies = select.group_by.is_none() && select.windows.is_empty();
        for mut bound in bounds.iter().cloned() {
            let Some(item) = select.items.iter().find(|item| Some(item.id) == bounded(&bound))
            else {
                continue;
            };
            let Some(id) = ColumnId::of(&item.expr) else { continue };
            substitute(&mut bound, &[(item.id, id.expr())]);
            let ranks = |call: &WindowCall| matches!(call.function, RowNumber | Rank | DenseRank);
            if select.windows.iter().any(|call| call.id == id && ranks(call)) {
                limits.push(bound);
            } else if copies {
                passed_on.push(bound);
            }
        }
        limits.extend(select.qualify.iter().map(|written| written.expr.clone()));
        set_conditions(&mut select.qualify, limits, select.position);
        passed_on
    }
}

/// Whether the block's window functions see the rows of its result, and these items.
fn can_rank_in_place(select: &Select, keys: &[&mut Expr]) -> bool {
    let items = select.items.iter().filter(|item| keys.iter().any(|key| **key == item.id.expr()));
    let read: Vec<_> = items.flat_map(|item| ColumnId::all_in(&item.expr)).collect();
    select.distinct == Distinct::No
        && select.qualify.is_none()
        && select.unnests.is_empty()
        && select.windows.iter().all(|call| !read.contains(&call.id))
}

/// The column that a condition compares with constants. Such a condition rejects nulls, so applying
/// it early does not change an outer join.
fn bounded(e: &Expr) -> Option<ColumnId> {
    let args = ["<", "<=", "=", ">", ">=", "between", "in"].iter().find_map(|f| arguments(e, f))?;
    let mut variables = args.iter().filter(|arg| !matches!(arg, Expr::Lit(_)));
    ColumnId::of(variables.next()?).filter(|_| variables.next().is_none())
}
