//! Which columns a query defines and reads, and copies of it with new ids.

use super::blocks::inputs_mut;
use super::{Rewriter, refusal};
use crate::plan::{
    Body, ColumnId, Distinct, FromItem, Query, Select, Source, Subquery, SubqueryKind, WindowCall,
    rewrite,
};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Result;
use wellhead_expr::expr::Expr;

/// The maximum number of column ids. Copies of nested queries multiply.
const COLUMNS_MAX: usize = 200_000;

pub(super) type ColumnSet = BTreeSet<ColumnId>;

impl Rewriter<'_> {
    /// A new column with the same name and type.
    pub(super) fn column_like(&mut self, id: ColumnId) -> ColumnId {
        let column = self.columns[id].clone();
        self.columns.add(&column.name, column.ty)
    }

    /// Gives the query's own columns new ids. Its outer references stay.
    pub(super) fn renumber(&mut self, mut query: Query) -> Result<Query> {
        let mut new = BTreeMap::new();
        visit_ids(&mut query, &mut |id| {
            *id = *new.entry(*id).or_insert_with(|| self.column_like(*id));
        });
        if new.values().any(|id| id.0 > COLUMNS_MAX) {
            let why = "the query has too many nested subqueries, grouping sets and set \
                       operations: compute a part with CREATE ... AS SELECT";
            return Err(refusal(query.position, why));
        }
        query.visit_expressions(&mut |e| {
            rewrite(e, &mut |part| Some(new.get(&ColumnId::of(part)?)?.expr()));
        });
        Ok(query)
    }
}

/// Visits the ids outside expressions, all of which the query defines.
fn visit_ids(query: &mut Query, visit: &mut dyn FnMut(&mut ColumnId)) {
    query.output.iter_mut().for_each(&mut *visit);
    query.children_mut().into_iter().for_each(|child| visit_ids(child, visit));
    let Body::Select(select) = &mut query.body else { return };
    for item in inputs_mut(select) {
        item.columns.iter_mut().for_each(&mut *visit);
        item.metadata.iter_mut().for_each(|(_, id)| visit(id));
        if let Some(window) = &mut item.window {
            visit(&mut window.time);
            window.bounds.iter_mut().chain(&mut window.partition_by).for_each(&mut *visit);
        }
    }
    grouped_ids(select).into_iter().for_each(&mut *visit);
    select.windows.iter_mut().for_each(|call| visit(&mut call.id));
    select.unnests.iter_mut().for_each(|call| visit(&mut call.id));
    select.subqueries.iter_mut().for_each(|subquery| visit(&mut subquery.id));
    select.items.iter_mut().for_each(|item| visit(&mut item.id));
    if let Distinct::On(ids) = &mut select.distinct {
        ids.iter_mut().for_each(visit);
    }
}

/// The columns that GROUP BY defines.
pub(super) fn grouped_ids(select: &mut Select) -> Vec<&mut ColumnId> {
    let Some(group_by) = &mut select.group_by else { return Vec::new() };
    let mut ids: Vec<_> = group_by.keys.iter_mut().map(|key| &mut key.id).collect();
    ids.extend(group_by.groupings.iter_mut().map(|(id, _)| id));
    ids.extend(group_by.window.iter_mut().flat_map(|w| [&mut w.start, &mut w.end]));
    ids.extend(group_by.aggregates.iter_mut().map(|aggregate| &mut aggregate.id));
    ids
}

/// The expressions that are evaluated after GROUP BY.
pub(super) fn results_mut(select: &mut Select) -> Vec<&mut Expr> {
    let mut all: Vec<_> = select.items.iter_mut().map(|item| &mut item.expr).collect();
    all.extend(select.having.iter_mut().chain(&mut select.qualify).map(|c| &mut c.expr));
    all.extend(select.windows.iter_mut().flat_map(WindowCall::expressions_mut));
    all.extend(select.unnests.iter_mut().map(|call| &mut call.list));
    all.extend(select.partition_by.iter_mut().flat_map(|(keys, _)| keys));
    all
}

/// The columns that an item of FROM offers.
pub(super) fn offered(item: &FromItem) -> Vec<ColumnId> {
    let mut ids = item.columns.clone();
    ids.extend(item.metadata.iter().map(|(_, id)| id));
    ids.extend(item.window.iter().flat_map(|window| window.bounds));
    ids
}

/// The columns that the first `items` of FROM offer.
pub(super) fn offered_by_first(select: &Select, items: usize) -> ColumnSet {
    let mut ids = ColumnSet::new();
    ids.extend(select.inputs().take(items).flat_map(offered));
    ids
}

pub(super) fn read_by(expressions: Vec<&mut Expr>) -> ColumnSet {
    let mut ids = ColumnSet::new();
    ids.extend(expressions.into_iter().flat_map(|e| ColumnId::all_in(e)));
    ids
}

pub(super) fn outer_references(query: &mut Query) -> ColumnSet {
    let mut ids = ColumnSet::new();
    query.visit_expressions(&mut |e| ids.extend(ColumnId::all_in(e)));
    visit_ids(query, &mut |id| {
        ids.remove(id);
    });
    ids
}

/// Removes the subqueries that `read` has, with those that they read. Adds what these read.
pub(super) fn take_subqueries(select: &mut Select, read: &mut ColumnSet) -> Vec<Subquery> {
    let mut taken = Vec::new();
    while let Some(at) = select.subqueries.iter().rposition(|s| read.contains(&s.id)) {
        let mut subquery = select.subqueries.remove(at);
        read.remove(&subquery.id);
        read.extend(dependencies(&mut subquery));
        taken.insert(0, subquery);
    }
    taken
}

/// The columns of enclosing blocks on which a subquery's value depends.
pub(super) fn dependencies(subquery: &mut Subquery) -> ColumnSet {
    let mut ids = outer_references(&mut subquery.query);
    if let SubqueryKind::Any(comparisons) = &subquery.kind {
        let operands = comparisons.iter().flat_map(ColumnId::all_in);
        ids.extend(operands.filter(|id| !subquery.query.output.contains(id)));
    }
    ids
}

pub(super) fn reads_any(e: &Expr, ids: &ColumnSet) -> bool {
    ColumnId::all_in(e).iter().any(|id| ids.contains(id))
}

pub(super) fn reads_only(e: &Expr, ids: &ColumnSet) -> bool {
    e.columns().iter().all(|name| ColumnId::parse(name).is_some_and(|id| ids.contains(&id)))
}

pub(super) fn substitute(e: &mut Expr, values: &[(ColumnId, Expr)]) {
    rewrite(e, &mut |part| {
        let id = ColumnId::of(part)?;
        values.iter().find(|(other, _)| *other == id).map(|(_, value)| value.clone())
    });
}

/// Replaces columns in a block and in the queries inside it.
pub(super) fn substitute_in_block(select: &mut Select, values: &[(ColumnId, Expr)]) {
    let replace = &mut |e: &mut Expr| substitute(e, values);
    select.expressions_mut().into_iter().for_each(&mut *replace);
    select.subqueries.iter_mut().for_each(|subquery| subquery.query.visit_expressions(replace));
    for item in inputs_mut(select) {
        if let Source::Query(query) = &mut item.source {
            query.visit_expressions(replace);
        }
    }
}
