//! Builds, nests and splits query blocks.

use super::Rewriter;
use super::references::{
    dependencies, grouped_ids, offered_by_first, read_by, results_mut, take_subqueries,
};
use crate::plan::{
    Aggregate, AggregateCall, Body, ColumnId, FromItem, GroupBy, GroupKey, Item, Join, JoinKind,
    Located, Naming, Query, Select, Source, conjunction, conjuncts,
};
use crate::{Position, SqlType};
use std::mem::{replace, take};
use wellhead_base::Result;
use wellhead_expr::expr::{Expr, Scalar, lit};

impl Rewriter<'_> {
    /// A new column for the value of `e`.
    pub(super) fn column_for(&mut self, name: &str, e: &Expr) -> Result<ColumnId> {
        let ty = match ColumnId::of(e) {
            Some(id) => self.columns[id].ty.clone(),
            None => self.columns.type_of(e)?.into(),
        };
        Ok(self.columns.add(name, ty))
    }

    pub(super) fn null_like(&self, id: ColumnId) -> Expr {
        lit(Scalar::Null).cast(self.columns[id].ty.physical())
    }

    /// The query as an item of FROM.
    pub(super) fn derived_table(&mut self, qualifier: &str, query: Query) -> FromItem {
        let columns = query.output.iter().map(|id| self.column_like(*id)).collect();
        from_item(qualifier, query.position, Source::Query(Box::new(query)), columns)
    }

    /// Makes the query `SELECT * FROM (query)`. Its output, order and limit stay outside.
    pub(super) fn nest<'q>(&mut self, query: &'q mut Query) -> Result<&'q mut Select> {
        let (mut ids, position) = (query.output.clone(), query.position);
        let mut body = replace(&mut query.body, Body::Values(Vec::new()));
        if let Body::Select(select) = &mut body {
            for item in select.items.iter_mut().filter(|item| item.naming == Naming::Hidden) {
                item.naming = Naming::Alias;
                ids.push(item.id);
            }
        }
        let inner = self.renumber(Query::new(body, ids.clone(), position))?;
        let from = self.derived_table("subquery", inner);
        let mut items: Vec<_> =
            ids.iter().zip(&from.columns).map(|(id, of)| item(*id, of.expr(), position)).collect();
        items[query.output.len()..].iter_mut().for_each(|item| item.naming = Naming::Hidden);
        let select = Select { from: Some(from), items, position, ..Select::default() };
        query.body = Body::Select(Box::new(select));
        Ok(block(query))
    }

    /// The query's SELECT, which is added if it has another body.
    pub(super) fn ensure_select<'q>(&mut self, query: &'q mut Query) -> Result<&'q mut Select> {
        if matches!(query.body, Body::Select(_)) { Ok(block(query)) } else { self.nest(query) }
    }

    /// Appends a column to the result of a SELECT.
    pub(super) fn export(&mut self, query: &mut Query, name: &str, e: Expr) -> Result<ColumnId> {
        let (id, position) = (self.column_for(name, &e)?, query.position);
        block(query).items.push(item(id, e, position));
        query.output.push(id);
        Ok(id)
    }

    /// Gives the block these columns as its select list.
    pub(super) fn selecting(&mut self, mut select: Select, ids: &[ColumnId]) -> Result<Query> {
        let position = select.position;
        select.items =
            ids.iter().map(|id| item(self.column_like(*id), id.expr(), position)).collect();
        self.renumber(Query::of_select(select))
    }

    /// Groups by `expr` too, and returns its value after the grouping.
    pub(super) fn group_key(&mut self, select: &mut Select, expr: Expr) -> Result<Expr> {
        let keys = &mut select.group_by.get_or_insert_default().keys;
        if let Some(key) = keys.iter().find(|key| key.expr == expr) {
            return Ok(key.id.expr());
        }
        let id = self.column_for("_group", &expr)?;
        keys.push(GroupKey { id, expr, index: keys.len(), position: select.position });
        Ok(id.expr())
    }

    /// Adds an aggregate whose result has the type of its argument.
    pub(super) fn aggregate(&mut self, select: &mut Select, name: &str, of: Expr) -> Result<Expr> {
        let id = self.column_for(name, &of)?;
        let call =
            AggregateCall { function: name.to_owned(), args: vec![of], ..AggregateCall::default() };
        let aggregate = Aggregate { id, call, position: select.position };
        select.group_by.get_or_insert_default().aggregates.push(aggregate);
        Ok(id.expr())
    }

    /// Moves FROM, WHERE and GROUP BY into a subquery. HAVING becomes WHERE.
    pub(super) fn separate_grouping(&mut self, select: &mut Select) -> Result<()> {
        let ids = grouped_ids(select).into_iter().map(|id| *id).collect();
        let inner = Select { group_by: select.group_by.take(), ..Select::default() };
        self.separate(select, inner, ids)?;
        select.filter = select.having.take();
        Ok(())
    }

    /// Moves FROM, WHERE and the window functions into a subquery. QUALIFY becomes WHERE.
    fn separate_windows(&mut self, select: &mut Select) -> Result<()> {
        let inner = Select { windows: take(&mut select.windows), ..Select::default() };
        let (mut ids, mut read) =
            (offered_by_first(select, usize::MAX), read_by(results_mut(select)));
        read.extend(select.subqueries.iter_mut().flat_map(dependencies));
        ids.extend(inner.windows.iter().map(|call| call.id));
        self.separate(select, inner, ids.intersection(&read).copied().collect())?;
        select.filter = select.qualify.take();
        Ok(())
    }

    /// Moves FROM and WHERE to `inner`, from which the block then reads `ids`.
    fn separate(&mut self, select: &mut Select, inner: Select, ids: Vec<ColumnId>) -> Result<()> {
        let (subqueries, mut read) = (select.subqueries.clone(), read_by(results_mut(select)));
        select.subqueries = take_subqueries(select, &mut read);
        let (from, joins, filter) =
            (select.from.take(), take(&mut select.joins), select.filter.take());
        let mut inner = Select { from, joins, filter, position: select.position, ..inner };
        read = read_by(inner.expressions_mut());
        inner.subqueries = subqueries;
        inner.subqueries = take_subqueries(&mut inner, &mut read);
        let source = Source::Query(Box::new(self.selecting(inner, &ids)?));
        select.from = Some(from_item("subquery", select.position, source, ids));
        Ok(())
    }

    /// A subquery in HAVING or the select list has to be joined with the groups, and one that
    /// reads a window function with its result.
    pub(super) fn separate_late_subqueries(&mut self, query: &mut Query) -> Result<()> {
        let Body::Select(select) = &mut query.body else { return Ok(()) };
        let read = read_by(results_mut(select));
        if select.group_by.is_some() && select.subqueries.iter().any(|s| read.contains(&s.id)) {
            self.separate_grouping(select)?;
        }
        let read: Vec<_> = select.subqueries.iter_mut().flat_map(dependencies).collect();
        if select.windows.iter().any(|call| read.contains(&call.id)) {
            self.separate_windows(select)?;
        }
        Ok(())
    }

    /// Gives one row to a block that has no FROM, or whose FROM begins with UNNEST.
    pub(super) fn ensure_input(&mut self, select: &mut Select) {
        if select.from.as_ref().is_none_or(|item| matches!(item.source, Source::Unnest { .. })) {
            let output = vec![self.columns.add("_row", SqlType::Bool)];
            let row = Query::new(Body::Values(vec![vec![lit(true)]]), output, select.position);
            prepend_input(select, self.derived_table("_row", row));
        }
    }
}

/// The body of a query that is known to be a SELECT.
pub(super) fn block(query: &mut Query) -> &mut Select {
    let Body::Select(select) = &mut query.body else { unreachable!("the query is a SELECT") };
    select
}

pub(super) fn item(id: ColumnId, expr: Expr, position: Position) -> Item {
    Item { id, expr, naming: Naming::Alias, position }
}

pub(super) fn from_item(
    qualifier: &str,
    position: Position,
    source: Source,
    columns: Vec<ColumnId>,
) -> FromItem {
    let qualifier = qualifier.to_owned();
    FromItem { source, qualifier, columns, metadata: Vec::new(), window: None, position }
}

pub(super) fn inputs_mut(select: &mut Select) -> impl Iterator<Item = &mut FromItem> {
    select.from.iter_mut().chain(select.joins.iter_mut().map(|join| &mut join.right))
}

pub(super) fn prepend_input(select: &mut Select, item: FromItem) {
    if let Some(first) = select.from.replace(item) {
        select.joins.insert(0, Join::new(JoinKind::Inner, first, Vec::new()));
    }
}

/// Repeats each row for every element of `list`.
pub(super) fn join_unnest(select: &mut Select, list: Expr, element: ColumnId) {
    let source = Source::Unnest { lists: vec![list], ordinality: false, members: Vec::new() };
    let item = from_item("_unnest", select.position, source, vec![element]);
    select.joins.push(Join::new(JoinKind::Inner, item, Vec::new()));
}

pub(super) fn conditions(clause: Option<&Located>) -> Vec<Expr> {
    clause.iter().flat_map(|clause| conjuncts(&clause.expr)).cloned().collect()
}

/// Replaces a clause's conjuncts. `position` is for a clause that is new.
pub(super) fn set_conditions(clause: &mut Option<Located>, parts: Vec<Expr>, position: Position) {
    let position = clause.as_ref().map_or(position, |clause| clause.position);
    *clause = conjunction(parts).map(|expr| Located { expr, position });
}

pub(super) fn add_filters(select: &mut Select, parts: Vec<Expr>) {
    let all = [conditions(select.filter.as_ref()), parts].concat();
    set_conditions(&mut select.filter, all, select.position);
}

/// Whether it has one group, even of no rows.
pub(super) fn is_scalar_aggregate(select: &Select) -> bool {
    matches!(&select.group_by, Some(GroupBy { keys, sets: None, window: None, .. })
        if keys.is_empty())
}

/// Whether it only joins, filters and projects, apart from DISTINCT.
pub(super) fn is_select_project_join(select: &Select) -> bool {
    select.group_by.is_none() && select.windows.is_empty() && select.unnests.is_empty()
}

/// The number of joins up to the last one that pads its left side with nulls. No condition can
/// move between these and WHERE.
pub(super) fn padding_joins(select: &Select) -> usize {
    let pads = |join: &Join| matches!(join.kind, JoinKind::Right | JoinKind::Full);
    select.joins.iter().rposition(pads).map_or(0, |at| at + 1)
}
