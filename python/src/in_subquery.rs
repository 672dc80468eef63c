//! Works around the null handling of `IN (SELECT ...)` in the `datafusion` Python package (55).
//!
//! Inside OR and NOT, that engine yields false where SQL requires null, so `x NOT IN (...) OR y`
//! returns extra rows. It is correct at the top level and under AND. The standalone command is not
//! affected.

use sqlparser::ast::{BinaryOperator, Expr, Query, Select, TableFactor, UnaryOperator};
use sqlparser::dialect::GenericDialect;
use sqlparser::parser::Parser;
use std::ops::ControlFlow;
use wellhead_base::Error;
use wellhead_query::walk::{AstVisitor, walk_expr};

/// Rewrites the IN subqueries of a WHERE clause with explicit three-valued logic.
pub fn rewrite_nulls(s: &mut Select) {
    let factors = s
        .from
        .iter()
        .flat_map(|f| std::iter::once(&f.relation).chain(f.joins.iter().map(|j| &j.relation)));
    let outer_tables: Vec<String> = factors.filter_map(table_qualifier).collect();
    if let Some(e) = &mut s.selection {
        rewrite_expr(e, true, &outer_tables);
    }
}

/// The alias or name that qualifies a table's columns.
fn table_qualifier(t: &TableFactor) -> Option<String> {
    match t {
        TableFactor::Table { name, alias, .. } => alias
            .as_ref()
            .map(|a| a.name.value.clone())
            .or_else(|| Some(name.0.last()?.as_ident()?.value.clone())),
        TableFactor::Derived { alias, .. } => alias.as_ref().map(|a| a.name.value.clone()),
        _ => None,
    }
}

fn rewrite_expr(e: &mut Expr, top_level: bool, outer_tables: &[String]) {
    match e {
        Expr::Nested(inner) => rewrite_expr(inner, top_level, outer_tables),
        Expr::BinaryOp { left, op, right } => {
            let top_level = top_level && *op == BinaryOperator::And;
            rewrite_expr(left, top_level, outer_tables);
            rewrite_expr(right, top_level, outer_tables);
        }
        Expr::UnaryOp { op: UnaryOperator::Not, expr } => {
            let one = matches!(&**expr, Expr::InSubquery { .. })
                || matches!(&**expr, Expr::Nested(n) if matches!(**n, Expr::InSubquery { .. }));
            rewrite_expr(expr, top_level && one, outer_tables);
        }
        Expr::InSubquery { expr, subquery, negated }
            if !top_level && !is_correlated(subquery, outer_tables) =>
        {
            let not = if *negated { "NOT " } else { "" };
            let text = format!(
                "({not}CASE WHEN (SELECT count(*) FROM ({subquery}) AS wellhead_rows) = 0 THEN \
                 false WHEN {expr} IS NULL THEN NULL WHEN {expr} IN ({subquery}) THEN true WHEN \
                 (SELECT count(*) FROM ({subquery}) AS wellhead_rows(x) WHERE x IS NULL) > 0 THEN \
                 NULL ELSE false END)"
            );
            if let Ok(spelt) =
                Parser::new(&GenericDialect {}).try_with_sql(&text).and_then(|mut p| p.parse_expr())
            {
                *e = spelt;
            }
        }
        _ => {}
    }
}

/// Whether a subquery refers to outer tables, in which case it cannot be counted separately.
fn is_correlated(q: &Query, outer_tables: &[String]) -> bool {
    struct CorrelationFinder<'a>(&'a [String], Vec<String>, Vec<String>);
    impl AstVisitor for CorrelationFinder<'_> {
        fn pre_visit_table_factor(&mut self, t: &mut TableFactor) -> ControlFlow<Error> {
            self.2.extend(table_qualifier(t));
            ControlFlow::Continue(())
        }
        fn pre_visit_expr(&mut self, e: &mut Expr) -> ControlFlow<Error> {
            if let Expr::CompoundIdentifier(parts) = e
                && self.0.contains(&parts[0].value)
            {
                self.1.push(parts[0].value.clone());
            }
            ControlFlow::Continue(())
        }
    }
    let mut finder = CorrelationFinder(outer_tables, Vec::new(), Vec::new());
    let _ = walk_expr(&mut Expr::Subquery(Box::new(q.clone())), &mut finder);
    finder.1.iter().any(|name| !finder.2.contains(name))
}
