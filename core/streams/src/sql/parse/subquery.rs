//! Decorrelates IN, EXISTS and NOT EXISTS in WHERE into semi-joins and anti-joins.
//!
//! The conjuncts of the subquery's WHERE that read the outer query become the join condition, and
//! the subquery selects what they read of its own rows.

use super::super::extensions::{
    Input, JoinKind, OVER, TableRef, UNNEST, arguments, calls, conjunction, conjuncts, rewrite,
};
use super::super::{From, Item, Join, Position, Query};
use super::from::is_qualified_by;
use super::query::{Converter, StatementConverter, error};
use crate::expr::{Expr, col, lit};
use crate::plan::How;
use sqlparser::ast::{self, BinaryOperator::And};
use std::sync::Arc;
use wellhead_base::Result;

pub(super) struct SubqueryPredicate {
    /// The values before IN; empty for EXISTS.
    operands: Vec<ast::Expr>,
    query: Query,
    negated: bool,
    position: Position,
}

impl StatementConverter<'_> {
    /// Removes the conjuncts of WHERE that are subqueries.
    pub(super) fn take_subqueries(
        &mut self,
        filter: &mut Option<ast::Expr>,
        outer: &[String],
    ) -> Result<Vec<SubqueryPredicate>> {
        let (mut open, mut found): (Vec<&mut ast::Expr>, _) =
            (filter.iter_mut().collect(), Vec::new());
        while let Some(e) = open.pop() {
            match e {
                ast::Expr::BinaryOp { left, op: And, right } => open.extend([&mut **right, left]),
                ast::Expr::Nested(inner) => open.push(inner),
                ast::Expr::InSubquery { .. } | ast::Expr::Exists { .. } => {
                    let taken = std::mem::replace(e, ast::Expr::value(ast::Value::Boolean(true)));
                    found.push(self.predicate(taken, outer)?);
                }
                _ => {}
            }
        }
        Ok(found)
    }

    fn predicate(&mut self, e: ast::Expr, outer: &[String]) -> Result<SubqueryPredicate> {
        let position = self.position(&e);
        let (operands, subquery, negated) = match e {
            ast::Expr::Exists { subquery, negated } => (Vec::new(), subquery, negated),
            ast::Expr::InSubquery { expr, subquery, negated: false } => match *expr {
                ast::Expr::Tuple(operands) => (operands, subquery, false),
                operand => (vec![operand], subquery, false),
            },
            _ => {
                let why = "NOT IN with a subquery is not supported in a continuous query, since \
                           one null would retract every row: use NOT EXISTS";
                return Err(error(position, why));
            }
        };
        Ok(SubqueryPredicate { operands, query: self.query(*subquery, outer)?, negated, position })
    }
}

impl Converter<'_> {
    /// `outer` has the qualifiers of the query whose WHERE has the predicate.
    pub(super) fn semi_join(
        &mut self,
        predicate: SubqueryPredicate,
        outer: &[String],
    ) -> Result<Join> {
        let SubqueryPredicate { operands, mut query, negated, position } = predicate;
        let refuse = |what: &str| {
            error(position, format!("{what} is not supported in a continuous query: use JOIN"))
        };
        let name = format!("_subquery{}", self.places.joins.len());
        let column = |i: usize| format!("{name}_{i}");
        let outer: Vec<&String> = outer
            .iter()
            .filter(|o| query.tables().all(|(from, _)| from.qualifier() != *o))
            .collect();
        let is_outer = |c: &&str| outer.iter().any(|o| is_qualified_by(c, o));
        let reads_outer = |e: &Expr| e.columns().iter().any(is_outer);
        let only_outer = |e: &Expr| e.columns().iter().all(is_outer);
        let (correlated, local): (Vec<Expr>, _) =
            query.filter.iter().flat_map(conjuncts).cloned().partition(reads_outer);
        query.filter = conjunction(local);
        if (operands.is_empty() || !correlated.is_empty())
            && (query.is_aggregation()
                || query.results().any(|e| calls(e, OVER) || calls(e, UNNEST)))
        {
            return Err(refuse(
                "an aggregate, OVER or unnest() in EXISTS or a correlated subquery",
            ));
        }
        if operands.is_empty() {
            query.items.clear();
        }
        if query.expressions_mut().iter().any(|e| reads_outer(e)) {
            return Err(refuse("a column of the outer query outside a subquery's WHERE"));
        }

        let (mut on, mut residual, mut selected) = (Vec::new(), Vec::new(), Vec::new());
        for (i, operand) in operands.iter().enumerate() {
            on.push((self.scalar(operand)?, col(column(i))));
        }
        let mut select = |e: &Expr| {
            let at = selected.iter().position(|s| s == e).unwrap_or_else(|| {
                selected.push(e.clone());
                selected.len() - 1
            });
            col(column(operands.len() + at))
        };
        for e in &correlated {
            match arguments(e, "=") {
                Some([a, b] | [b, a]) if only_outer(a) && !reads_outer(b) => {
                    on.push((a.clone(), select(b)));
                }
                // An inner join would repeat the row for each match.
                _ if !negated && !only_outer(e) => {
                    return Err(refuse(
                        "IN or EXISTS that is correlated by other than an equality",
                    ));
                }
                _ => residual.push(rewrite(e, &mut |e| {
                    Ok((matches!(e, Expr::Col(_)) && !reads_outer(e)).then(|| select(e)))
                })?),
            }
        }
        if query.items.is_empty() && selected.is_empty() {
            selected.push(lit(true));
        }
        let columns: Vec<String> = (0..operands.len() + selected.len()).map(column).collect();
        for (expr, name) in selected.into_iter().zip(&columns[operands.len()..]) {
            query.items.push(Item::Expr { expr, name: Some(name.clone()) });
        }
        let (how, kind) =
            if negated { (How::Left, JoinKind::Anti) } else { (How::Inner, JoinKind::Semi) };
        query.places.extensions.distinct = !negated;
        let input = Input::Subquery(Arc::new(query));
        self.places.joins.push(position);
        self.places.names.push((name.clone(), position));
        self.places.extensions.tables.push(TableRef {
            input,
            columns,
            kind,
            residual,
            ..TableRef::default()
        });
        Ok(Join { how, with: From { name, alias: None }, within: None, grace_ms: None, on })
    }
}
