//! Removes the outer references of a query (Neumann and Kemper, "Unnesting Arbitrary Queries").
//!
//! The query is evaluated once for all outer rows, and gains columns that say to which outer rows
//! each result belongs. If it only equates outer columns with its own, those own columns serve.
//! Otherwise it is joined with the *domain*, the distinct values of its outer references.
//!
//! The domain is joined back by IS NOT DISTINCT FROM. The select list of a scalar aggregate moves
//! above a left join, so that an empty group counts 0.

use super::blocks::{
    block, conditions, is_scalar_aggregate, padding_joins, prepend_input, set_conditions,
};
use super::predicates::{is_movable, normalize_block};
use super::references::{
    ColumnSet, offered, offered_by_first, outer_references, reads_any, reads_only, results_mut,
    substitute, substitute_in_block,
};
use super::{Rewriter, refusal};
use crate::plan::{
    Body, ColumnId, Distinct, FromItem, Join, JoinKind, Query, Select, SetOperator, Source,
    arguments,
};
use wellhead_base::Result;
use wellhead_expr::expr::Expr;

/// The rows for which a subquery is evaluated: those of a block's first joins.
#[derive(Clone, Copy)]
pub(super) struct OuterRows<'a> {
    pub select: &'a Select,
    pub joins: usize,
}

impl Rewriter<'_> {
    /// Returns the join conditions, which read the columns that it appends to the output.
    ///
    /// The query's clauses are reduced. If it is a scalar aggregate, it loses the rows of empty
    /// groups (the count bug): the caller restores them, or first calls [`Self::keep_empty_group`].
    pub(super) fn decorrelate(
        &mut self,
        query: &mut Query,
        outer: OuterRows<'_>,
    ) -> Result<Vec<Expr>> {
        let references = outer_references(query);
        if references.is_empty() {
            return Ok(Vec::new());
        }
        if let Some((mut local, correlated)) = Self::pull_up_filters(query) {
            let pairs = correlated.iter().map(|e| self.correlation_key(e, &references));
            if let Some(pairs) = pairs.collect::<Option<Vec<_>>>() {
                let mut on = Vec::new();
                for (outer, inner) in pairs {
                    on.push(outer.eq(self.partition_by(&mut local, inner)?.expr()));
                }
                *query = local;
                return Ok(on);
            }
        }
        let (width, references) = (query.output.len(), Vec::from_iter(references));
        let domain = self.domain(outer, &references, query)?;
        self.join_domain(query, &domain, &references)?;
        let pairs = references.iter().zip(&query.output[width..]);
        Ok(pairs.map(|(outer, inner)| outer.expr().is_distinct(inner.expr()).not()).collect())
    }

    /// Nests a scalar aggregate. It becomes a lateral join, which restores empty groups.
    pub(super) fn keep_empty_group(&mut self, query: &mut Query) -> Result<()> {
        match &mut query.body {
            Body::Select(select) if is_scalar_aggregate(select) => self.separate_grouping(select),
            _ => Ok(()),
        }
    }

    /// The query without the correlated conjuncts of WHERE, and these. None if others remain.
    pub(super) fn pull_up_filters(query: &Query) -> Option<(Query, Vec<Expr>)> {
        let mut query = query.clone();
        let references = outer_references(&mut query);
        let Body::Select(select) = &mut query.body else { return None };
        normalize_block(select);
        let all = conditions(select.filter.as_ref()).into_iter();
        let (correlated, local) = all.partition(|e| reads_any(e, &references));
        set_conditions(&mut select.filter, local, select.position);
        outer_references(&mut query).is_empty().then_some((query, correlated))
    }

    /// The outer and the inner operand of an equality. They have one type, so an outer value
    /// equals at most one distinct inner value.
    pub(super) fn correlation_key(&self, e: &Expr, outer: &ColumnSet) -> Option<(Expr, Expr)> {
        let mut e = e.clone();
        self.coerce_operands(&mut e);
        match arguments(&e, "=")? {
            [a, b] | [b, a] if reads_only(a, outer) && !reads_any(b, outer) => {
                self.have_one_type(a, b).then(|| (a.clone(), b.clone()))
            }
            _ => None,
        }
    }

    pub(super) fn have_one_type(&self, a: &Expr, b: &Expr) -> bool {
        self.columns.type_of(a).ok() == self.columns.type_of(b).ok()
    }

    /// Evaluates a SELECT separately for each value of `key`, which it also returns as a column.
    fn partition_by(&mut self, query: &mut Query, mut key: Expr) -> Result<ColumnId> {
        let select = block(query);
        if select.group_by.is_some() {
            key = self.group_key(select, key)?;
        }
        select.windows.iter_mut().for_each(|call| call.partition_by.push(key.clone()));
        self.export(query, &format!("_outer{}", query.output.len()), key)
    }

    /// A query for the distinct values of `ids` in the outer rows, or for a superset of them.
    fn domain(&mut self, outer: OuterRows<'_>, ids: &[ColumnId], of: &Query) -> Result<Query> {
        let OuterRows { select, joins } = outer;
        let has_all = |n: &usize| {
            let available = offered_by_first(select, n + 1);
            ids.iter().all(|id| available.contains(id))
        };
        let joins = (padding_joins(select).min(joins)..joins).find(has_all).unwrap_or(joins);
        let mut rows =
            Select { distinct: Distinct::Rows, position: of.position, ..Select::default() };
        // A stream's lookups may have found rows that the table no longer has.
        let is_table =
            |item: &FromItem| matches!(&item.source, Source::Scan(scan) if scan.is_table);
        match select.joins[..joins].last() {
            Some(Join { kind: JoinKind::Inner, right, .. })
                if select.inputs().take(joins + 1).all(is_table)
                    && ids.iter().all(|id| offered(right).contains(id)) =>
            {
                rows.from = Some(right.clone());
            }
            _ => (rows.from, rows.joins) = (select.from.clone(), select.joins[..joins].to_vec()),
        }
        if padding_joins(select) <= joins {
            let available = offered_by_first(&rows, usize::MAX);
            let mut filters = conditions(select.filter.as_ref());
            filters.retain(|e| is_movable(e) && reads_only(e, &available));
            set_conditions(&mut rows.filter, filters, of.position);
        }
        self.selecting(rows, ids)
    }

    /// Makes the query read `ids` from the domain, and return them. The queries inside it then
    /// refer to this block, and are decorrelated in their turn.
    fn join_domain(&mut self, query: &mut Query, domain: &Query, ids: &[ColumnId]) -> Result<()> {
        let is_correlated = !outer_references(query).is_empty();
        match &mut query.body {
            Body::Select(_) => {}
            _ if !is_correlated => {}
            Body::SetOperation(set) if set.operator == SetOperator::Union => {
                for (input, row) in &mut set.inputs {
                    let width = input.output.len();
                    self.reduce_clauses(input)?;
                    self.keep_empty_group(input)?;
                    self.join_domain(input, domain, ids)?;
                    row.extend(input.output[width..].iter().map(|id| id.expr()));
                }
                for id in ids {
                    let name = format!("_outer{}", query.output.len());
                    query.output.push(self.column_for(&name, &id.expr())?);
                }
                return Ok(());
            }
            _ => {
                let why = "a column of the outer query in VALUES or WITH RECURSIVE is not \
                           supported: use SELECT ... UNION ALL";
                return Err(refusal(query.position, why));
            }
        }

        let domain = self.renumber(domain.clone())?;
        let domain = self.derived_table("_domain", domain);
        let (select, keys) = (self.ensure_select(query)?, domain.columns.clone());
        if select.from.is_some() && !has_correlated_input(select) {
            select.joins.push(Join::new(JoinKind::Inner, domain, Vec::new()));
        } else if padding_joins(select) == 0 {
            prepend_input(select, domain);
        } else {
            let why = "a column of the outer query inside a RIGHT or FULL JOIN is not supported: \
                       move the condition to WHERE";
            return Err(refusal(select.position, why));
        }

        for (id, key) in ids.iter().zip(keys) {
            self.partition_by(query, key.expr())?;
            let select = block(query);
            let grouped = [(*id, select.items[select.items.len() - 1].expr.clone())];
            results_mut(select).into_iter().for_each(|e| substitute(e, &grouped));
            substitute_in_block(select, &[(*id, key.expr())]);
        }
        Ok(())
    }
}

fn has_correlated_input(select: &Select) -> bool {
    let (from, joins) = (select.from.clone(), select.joins.clone());
    !outer_references(&mut Query::of_select(Select { from, joins, ..Select::default() })).is_empty()
}
