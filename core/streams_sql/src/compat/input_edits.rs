//! Applies a program's edits of `from` and `joins` to a FROM clause that these fields describe only
//! in part. Each input keeps the rest, such as its subquery, its window or its inequalities.

use super::{From, Join, Query};
use crate::plan::How;
use sqlparser::ast::{
    self, BinaryOperator, JoinConstraint, JoinOperator as J, TableFactor, TableWithJoins,
};
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_sql::parse_query;
use wellhead_sql::syntax::{self, Annotations, WindowTableCall};

/// `query` already has the joins that `new` appends.
pub(super) fn apply(mut query: syntax::Query, old: &Query, new: &Query) -> Result<syntax::Query> {
    if (&old.from, &old.joins) == (&new.from, &new.joins) {
        return Ok(query);
    }
    let tables = from_clause(&mut query.tree)?;
    let TableWithJoins { relation, joins } = flatten(tables);
    rename(relation, &old.from, &new.from);
    joins.truncate(new.joins.len());
    for (written, (old, new)) in joins.iter_mut().zip(old.joins.iter().zip(&new.joins)) {
        rename(&mut written.relation, &old.with, &new.with);
        if (old.within, old.grace_ms) != (new.within, new.grace_ms) {
            set_time_bounds(&mut query.annotations, &written.relation, new);
        }
        if (old.how, &old.on) != (new.how, &new.on) {
            set_condition(&mut written.join_operator, old, new)?;
        }
    }
    query.with_relations()
}

/// That of the outermost SELECT. It is not empty.
fn from_clause(tree: &mut Arc<ast::Statement>) -> Result<&mut Vec<TableWithJoins>> {
    let tables = match Arc::make_mut(tree) {
        ast::Statement::Query(query) => tables_of(query).filter(|tables| !tables.is_empty()),
        _ => None,
    };
    tables.ok_or_else(|| Error::invalid_arg("the query has no FROM to edit"))
}

fn tables_of(query: &mut ast::Query) -> Option<&mut Vec<TableWithJoins>> {
    match &mut *query.body {
        ast::SetExpr::Query(inner) => tables_of(inner),
        ast::SetExpr::Select(select) => Some(&mut select.from),
        _ => None,
    }
}

/// Turns commas into joins, as the public fields list them.
fn flatten(tables: &mut Vec<TableWithJoins>) -> &mut TableWithJoins {
    for TableWithJoins { relation, joins } in tables.split_off(1) {
        let join_operator = J::CrossJoin(JoinConstraint::None);
        tables[0].joins.push(ast::Join { relation, global: false, join_operator });
        tables[0].joins.extend(joins);
    }
    &mut tables[0]
}

fn rename(table: &mut TableFactor, old: &From, new: &From) {
    if old == new {
        return;
    }
    let is_window = WindowTableCall::of(table).is_some();
    let alias = match table {
        TableFactor::Table { name, alias, .. } => {
            // Its position identifies the streaming clauses of its join.
            name.0.truncate(1);
            if let [ast::ObjectNamePart::Identifier(word)] = &mut name.0[..] {
                word.value.clone_from(&new.name);
            }
            alias
        }
        TableFactor::Derived { subquery, alias, .. } => {
            for input in tables_of(subquery).filter(|_| is_window).into_iter().flatten() {
                rename(&mut input.relation, old, new);
            }
            alias
        }
        TableFactor::UNNEST { alias, .. } => alias,
        _ => return,
    };
    let columns = alias.take().map_or_default(|alias| alias.columns);
    *alias =
        Some(ast::TableAlias { explicit: true, name: new.qualifier().into(), columns, at: None });
}

fn set_time_bounds(annotations: &mut Annotations, right: &TableFactor, new: &Join) {
    let position = annotations.join_at(syntax::table_position(right)).map(|join| join.position);
    for join in annotations.joins.iter_mut().filter(|join| Some(join.position) == position) {
        (join.within, join.grace_ms) = (new.within, new.grace_ms);
    }
}

/// Replaces the kind and the equalities.
fn set_condition(operator: &mut J, old: &Join, new: &Join) -> Result<()> {
    let is_right = matches!(operator, J::Right(_) | J::RightOuter(_));
    let mut on = constraint(operator)?.clone();
    if old.on != new.on {
        let mut parts: Vec<_> =
            new.on.iter().map(|(a, b)| a.clone().eq(b.clone()).to_string()).collect();
        if let JoinConstraint::On(written) = &on {
            let is_other =
                |e: &&ast::Expr| !matches!(e, ast::Expr::BinaryOp { op: BinaryOperator::Eq, .. });
            parts.extend(
                syntax::conjuncts(written).into_iter().filter(is_other).map(|e| format!("({e})")),
            );
        }
        let condition = if parts.is_empty() { "TRUE".to_owned() } else { parts.join(" AND ") };
        let mut parsed = parse_query(&format!("SELECT * FROM a JOIN b ON {condition}"))?;
        on = constraint(&from_clause(&mut parsed.tree)?[0].joins[0].join_operator)?.clone();
    }
    *operator = match new.how {
        How::Inner => J::Inner(on),
        How::Left => J::Left(on),
        How::Outer if is_right => J::Right(on),
        How::Outer => J::FullOuter(on),
    };
    Ok(())
}

fn constraint(operator: &J) -> Result<&JoinConstraint> {
    match operator {
        J::Join(on)
        | J::Inner(on)
        | J::CrossJoin(on)
        | J::Left(on)
        | J::LeftOuter(on)
        | J::Right(on)
        | J::RightOuter(on)
        | J::FullOuter(on) => Ok(on),
        _ => Err(Error::invalid_arg(
            "`how` and `on` do not describe this join: edit the query's text",
        )),
    }
}
