//! Turns subqueries and lateral items into joins.
//!
//! IN, EXISTS and NOT EXISTS as conjuncts of WHERE are semi-joins and anti-joins. Any other
//! subquery is a join with at most one match per row, from which its value is computed.

use super::blocks::{
    add_filters, block, conditions, from_item, is_scalar_aggregate, is_select_project_join,
    padding_joins,
};
use super::decorrelate::OuterRows;
use super::references::{
    ColumnSet, dependencies, offered, offered_by_first, outer_references, read_by, reads_any,
    reads_only, substitute, substitute_in_block, take_subqueries,
};
use super::{Rewriter, refusal};
use crate::aggregate::family;
use crate::plan::{
    Body, ColumnId, Distinct, Join, JoinKind, Query, Select, Source, Subquery, SubqueryKind,
    arguments, conjunction, rewrite,
};
use std::mem::take;
use wellhead_base::Result;
use wellhead_expr::expr::{Expr, Scalar, call, case, lit};

/// The prefix of the qualifier of a joined subquery.
pub const SUBQUERY: &str = "_subquery";

/// The place in a block's joins at which subqueries are inserted.
struct JoinCursor<'a> {
    select: &'a mut Select,
    next: usize,
}

impl JoinCursor<'_> {
    fn rows(&self) -> OuterRows<'_> {
        OuterRows { select: self.select, joins: self.next }
    }

    fn qualifier(&self) -> String {
        format!("{SUBQUERY}{}", self.select.joins.len())
    }
}

impl Rewriter<'_> {
    pub(super) fn join_subqueries(&mut self, select: &mut Select) -> Result<()> {
        if !select.subqueries.is_empty() {
            self.ensure_input(select);
        }
        let at = &mut JoinCursor { select, next: 0 };
        while at.next < at.select.joins.len() {
            self.subqueries_of_join(at)?;
            self.lateral(at)?;
            at.next += 1;
        }
        let mut read = read_by(at.select.expressions_mut());
        let subqueries = take_subqueries(at.select, &mut read);
        at.select.subqueries.clear();
        self.join_each(at, subqueries)
    }

    /// A subquery's operands may read those before it.
    fn join_each(&mut self, at: &mut JoinCursor<'_>, subqueries: Vec<Subquery>) -> Result<()> {
        let count = subqueries.len();
        at.select.subqueries.splice(..0, subqueries);
        for _ in 0..count {
            let mut subquery = at.select.subqueries.remove(0);
            if !dependencies(&mut subquery).is_subset(&offered_by_first(at.select, at.next + 1)) {
                let why = "a subquery that reads the result of unnest(), or both sides of \
                           an outer join, is not supported: compute these in a subquery in FROM";
                return Err(refusal(subquery.position, why));
            }
            subquery.query.position = subquery.position;
            self.subquery(at, subquery)?;
        }
        Ok(())
    }

    /// Moves the subqueries of the next join to WHERE, or to the side that they read.
    fn subqueries_of_join(&mut self, at: &mut JoinCursor<'_>) -> Result<()> {
        let mut ids = ColumnSet::new();
        ids.extend(at.select.subqueries.iter().map(|subquery| subquery.id));
        let is_last = padding_joins(at.select) <= at.next;
        let join = &mut at.select.joins[at.next];
        if join.kind == JoinKind::Inner && join.nearest.is_none() && is_last {
            let moved: Vec<_> = join.on.extract_if(.., |e| reads_any(e, &ids)).collect();
            if !moved.is_empty() {
                add_filters(at.select, moved);
            }
        }
        let join = at.select.joins[at.next].clone();
        let right = offered(&join.right);
        let mut read = read_by(Select { joins: vec![join], ..Select::default() }.expressions_mut());
        let mut subqueries = take_subqueries(at.select, &mut read);
        let of_right = subqueries.extract_if(.., |subquery| {
            let ids = dependencies(subquery);
            !ids.is_empty() && ids.iter().all(|id| right.contains(id))
        });
        let of_right: Vec<_> = of_right.collect();
        if !of_right.is_empty() {
            let read = read_by(at.select.expressions_mut());
            let item = &mut at.select.joins[at.next].right;
            let mut ids = right;
            ids.retain(|id| read.contains(id) || item.metadata.iter().all(|(_, m)| m != id));
            ids.extend(of_right.iter().map(|subquery| subquery.id));
            let (from, position) = (Some(item.clone()), item.position);
            let select = Select { from, subqueries: of_right, position, ..Select::default() };
            let source = Source::Query(Box::new(self.selecting(select, &ids)?));
            *item = from_item(&item.qualifier, position, source, ids);
        }
        self.join_each(at, subqueries)
    }

    /// Decorrelates the next join's right side.
    fn lateral(&mut self, at: &mut JoinCursor<'_>) -> Result<()> {
        let is_last = padding_joins(at.select) <= at.next;
        let join = &mut at.select.joins[at.next];
        let Source::Query(query) = &mut join.right.source else { return Ok(()) };
        if outer_references(query).is_empty() {
            return Ok(());
        }
        if matches!(join.kind, JoinKind::Right | JoinKind::Full) {
            let why = "LATERAL is not supported in a RIGHT or FULL JOIN: use JOIN or LEFT JOIN";
            return Err(refusal(join.right.position, why));
        }

        let mut query = (**query).clone();
        self.reduce_clauses(&mut query)?;
        let always_matches = matches!(join.kind, JoinKind::Inner | JoinKind::Left)
            && join.on.is_empty()
            && is_last
            && has_one_row(&query);
        let mut values = query.output.iter().map(|id| id.expr()).collect();
        if always_matches {
            join.kind = JoinKind::Left;
            values = self.values_with_empty_group(&mut query)?;
        } else {
            self.keep_empty_group(&mut query)?;
        }

        let mut on = self.decorrelate(&mut query, at.rows())?;
        let (output, item) = (query.output.clone(), self.derived_table(&at.qualifier(), query));
        let columns = renaming(&output, &item.columns);
        on.iter_mut().chain(&mut values).for_each(|e| substitute(e, &columns));

        let join = &mut at.select.joins[at.next];
        if join.right.window.is_some() {
            let why = "a column of the outer query inside a window table function is not \
                       supported: move the condition to WHERE";
            return Err(refusal(join.right.position, why));
        }

        let values: Vec<_> = take(&mut join.right.columns).into_iter().zip(values).collect();
        join.right.qualifier = format!("{SUBQUERY}_{}", join.right.qualifier);
        (join.right.source, join.right.columns) = (item.source, item.columns);
        join.on.extend(on);
        substitute_in_block(at.select, &values);
        Ok(())
    }

    fn subquery(&mut self, at: &mut JoinCursor<'_>, subquery: Subquery) -> Result<()> {
        let Subquery { id, kind, mut query, .. } = subquery;
        let at_most_one = query.limit.is_some_and(|n| n <= 1);
        if kind == SubqueryKind::Exists && query.offset == 0 && query.limit != Some(0) {
            query.limit = None;
        }
        self.reduce_clauses(&mut query)?;
        let filters = conditions(at.select.filter.as_ref());
        let (holds, fails) = (filters.contains(&id.expr()), filters.contains(&id.expr().not()));
        let value = match kind {
            SubqueryKind::Exists if holds || fails => {
                self.semi_join(at, query, Vec::new(), !holds)?;
                lit(holds)
            }
            SubqueryKind::Any(comparisons) if holds => {
                self.semi_join(at, query, comparisons, false)?;
                lit(true)
            }
            SubqueryKind::Scalar => self.scalar(at, query, at_most_one)?,
            SubqueryKind::Exists => self.exists(at, query)?,
            SubqueryKind::Any(comparisons) => self.any(at, &query, comparisons)?,
        };
        if let (Some(filter), true) = (&mut at.select.filter, value == lit(false)) {
            rewrite(&mut filter.expr, &mut |e| (*e == id.expr().not()).then(|| lit(true)));
        }
        substitute_in_block(at.select, &[(id, value)]);
        Ok(())
    }

    /// Adds the join. `on` and `value` read the query's output. Returns `value` for the block.
    fn join(
        &mut self,
        at: &mut JoinCursor<'_>,
        kind: JoinKind,
        query: Query,
        mut on: Vec<Expr>,
        mut value: Expr,
    ) -> Expr {
        let (output, item) = (query.output.clone(), self.derived_table(&at.qualifier(), query));
        for (i, id) in item.columns.iter().enumerate() {
            self.columns[*id].name = format!("{}_{i}", item.qualifier);
        }
        let columns = renaming(&output, &item.columns);
        on.iter_mut().chain([&mut value]).for_each(|e| substitute(e, &columns));
        at.select.joins.insert(at.next, Join::new(kind, item, on));
        at.next += 1;
        value
    }

    /// Keeps the rows for which the query has a row that satisfies `on`, or with `anti` the others.
    fn semi_join(
        &mut self,
        at: &mut JoinCursor<'_>,
        mut query: Query,
        mut on: Vec<Expr>,
        anti: bool,
    ) -> Result<()> {
        let is_plain = is_select_project_join(self.ensure_select(&mut query)?);
        if on.is_empty() {
            clear_output(&mut query);
        }
        let mut by_equalities = on.iter().zip(&query.output).all(|(e, id)| {
            matches!(arguments(e, "="), Some([a, b]) if *b == id.expr() && self.have_one_type(a, b))
        });
        let (outer, name) = (outer_references(&mut query), at.qualifier());
        match Self::pull_up_filters(&query).filter(|_| is_plain || outer.is_empty()) {
            Some((local, correlated)) => {
                query = local;
                by_equalities &=
                    self.export_operands(&mut query, &name, correlated, &outer, &mut on)?;
            }
            None => {
                self.keep_empty_group(&mut query)?;
                on.extend(self.decorrelate(&mut query, at.rows())?);
            }
        }
        if query.output.is_empty() {
            self.export(&mut query, &format!("{name}_0"), lit(true))?;
        }
        let kind = match (anti, by_equalities) {
            (true, _) => JoinKind::Anti,
            // A row equals at most one of the distinct rows.
            (false, true) => JoinKind::Inner,
            (false, false) => JoinKind::Semi,
        };
        block(&mut query).distinct = if by_equalities { Distinct::Rows } else { Distinct::No };
        self.join(at, kind, query, on, lit(true));
        Ok(())
    }

    /// Selects what the correlated conditions read of the query's rows, and adds them to `on`.
    /// Returns whether only equalities read the query.
    fn export_operands(
        &mut self,
        query: &mut Query,
        name: &str,
        correlated: Vec<Expr>,
        outer: &ColumnSet,
        on: &mut Vec<Expr>,
    ) -> Result<bool> {
        let (mut exported, mut by_equalities): (Vec<(Expr, Expr)>, _) = (Vec::new(), true);
        for mut condition in correlated {
            let (key, mut operands) = (self.correlation_key(&condition, outer), Vec::new());
            match &key {
                Some((_, inner)) => operands.push(inner.clone()),
                None => condition.walk(&mut |e| {
                    if matches!(e, Expr::Col(_)) && !reads_only(e, outer) {
                        operands.push(e.clone());
                        by_equalities = false;
                    }
                }),
            }
            for operand in operands {
                if exported.iter().all(|(e, _)| *e != operand) {
                    let name = format!("{name}_{}", query.output.len());
                    exported.push((operand.clone(), self.export(query, &name, operand)?.expr()));
                }
            }
            let column = |e: &Expr| exported.iter().find(|(of, _)| of == e).map(|(_, c)| c.clone());
            match key {
                Some((outer, inner)) => {
                    condition = outer.eq(column(&inner).expect("it is exported"));
                }
                None => rewrite(&mut condition, &mut |e| {
                    column(e).filter(|_| matches!(e, Expr::Col(_)))
                }),
            }
            on.push(condition);
        }
        Ok(by_equalities)
    }

    fn scalar(
        &mut self,
        at: &mut JoinCursor<'_>,
        mut query: Query,
        at_most_one: bool,
    ) -> Result<Expr> {
        let (one_row, mut value) = (has_one_row(&query), query.output[0].expr());
        if !outer_references(&mut query).is_empty() {
            if one_row {
                value = self.values_with_empty_group(&mut query)?.remove(0);
            } else {
                self.keep_empty_group(&mut query)?;
            }
        }
        let on = self.decorrelate(&mut query, at.rows())?;
        if !one_row && !at_most_one {
            self.aggregate_first_column(&mut query, "single_value")?;
            // The check follows the join, because a group that no outer row reads is no error.
            let count = self.aggregate(block(&mut query), "count", lit(1))?;
            let count = call("_single_row", [self.export(&mut query, "_rows", count)?.expr()]);
            value = Expr::Case { when: vec![(count.eq(1), value)], otherwise: None };
        }
        // An inner join can take a comparison with the value as its key.
        let kind = if has_one_row(&query) { JoinKind::Inner } else { JoinKind::Left };
        Ok(self.join(at, kind, query, on, value))
    }

    /// Groups the result by all other columns.
    fn aggregate_first_column(&mut self, query: &mut Query, function: &str) -> Result<()> {
        let select = self.nest(query)?;
        select.items[0].expr = self.aggregate(select, function, select.items[0].expr.clone())?;
        for i in 1..select.items.len() {
            select.items[i].expr = self.group_key(select, select.items[i].expr.clone())?;
        }
        Ok(())
    }

    /// Makes a scalar aggregate return its aggregates. Returns its select list over these, for a
    /// left join in which a row without a match stands for an empty group.
    fn values_with_empty_group(&mut self, query: &mut Query) -> Result<Vec<Expr>> {
        let mut values: Vec<Expr> = block(query).items.iter().map(|i| i.expr.clone()).collect();
        clear_output(query);
        let mut results = Vec::new();
        for aggregate in block(query).group_by.clone().unwrap_or_default().aggregates {
            let name = format!("_value{}", results.len());
            let mut value = self.export(query, &name, aggregate.id.expr())?.expr();
            if matches!(family(&aggregate.call.function), "count" | "count_distinct" | "regr_count")
            {
                value = call("coalesce", [value, lit(0)]);
            }
            results.push((aggregate.id, value));
        }
        values.iter_mut().for_each(|e| substitute(e, &results));
        Ok(values)
    }

    fn exists(&mut self, at: &mut JoinCursor<'_>, mut query: Query) -> Result<Expr> {
        self.ensure_select(&mut query)?;
        Ok(self.any_row(at, query, lit(true))?.is_not_null())
    }

    /// Whether `test`, which is never null, holds for a row of a SELECT. Null if it has no rows.
    fn any_row(&mut self, at: &mut JoinCursor<'_>, mut query: Query, test: Expr) -> Result<Expr> {
        clear_output(&mut query);
        block(&mut query).distinct = Distinct::No;
        self.export(&mut query, "_found", test)?;
        let mut query = self.renumber(query)?;
        self.keep_empty_group(&mut query)?;
        let on = self.decorrelate(&mut query, at.rows())?;
        self.aggregate_first_column(&mut query, "bool_or")?;
        let value = query.output[0].expr();
        Ok(self.join(at, JoinKind::Left, query, on, value))
    }

    /// IN and ANY are true if a row matches, else null if a comparison is null, else false.
    fn any(
        &mut self,
        at: &mut JoinCursor<'_>,
        query: &Query,
        mut tests: Vec<Expr>,
    ) -> Result<Expr> {
        if tests.iter().flat_map(Expr::columns).any(|name| ColumnId::parse(name).is_none()) {
            let why = "an unqualified _timestamp or _headers before IN, ANY or ALL is not \
                       supported here: qualify it";
            return Err(refusal(query.position, why));
        }
        let mut query = query.clone();
        if !is_select_project_join(self.ensure_select(&mut query)?) {
            self.nest(&mut query)?;
        }
        let items: Vec<_> =
            block(&mut query).items.iter().map(|i| (i.id, i.expr.clone())).collect();
        tests.iter_mut().for_each(|e| substitute(e, &items));
        let test = conjunction(tests).expect("there is an operand");
        let filtered = |condition: Expr| {
            let mut query = query.clone();
            add_filters(block(&mut query), vec![condition]);
            query
        };
        let matches = self.exists(at, filtered(test.clone()))?;
        let unknown = match arguments(&test, "=") {
            // This needs no comparison of all pairs.
            Some([operand, column]) => {
                let has_null = self.any_row(at, query, column.clone().is_null())?;
                has_null.clone().or(has_null.is_not_null().and(operand.clone().is_null()))
            }
            _ => self.exists(at, filtered(test.is_null()))?,
        };
        Ok(case().when(matches, true).when(unknown, Scalar::Null).otherwise(false))
    }
}

fn has_one_row(query: &Query) -> bool {
    matches!(&query.body, Body::Select(select) if is_scalar_aggregate(select)
        && select.having.is_none()
        && select.windows.is_empty()
        && select.unnests.is_empty())
}

fn clear_output(query: &mut Query) {
    block(query).items.clear();
    query.output.clear();
}

fn renaming(old: &[ColumnId], new: &[ColumnId]) -> Vec<(ColumnId, Expr)> {
    old.iter().zip(new).map(|(old, new)| (*old, new.expr())).collect()
}
