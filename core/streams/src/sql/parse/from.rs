//! Converts the FROM clause of a continuous query: its items, and the joins between them.

use super::super::clauses::Engine::Continuous;
use super::super::extensions::{Input, JoinKind, TableRef, arguments, conjuncts};
use super::super::{From, Join, Position, WindowTable, names};
use super::cursor::{not_a_file, to_position};
use super::query::{Converter, StatementConverter, error, identifier, unsupported};
use super::streaming::Clause;
use crate::expr::{Expr, col, lit};
use crate::plan::How;
use sqlparser::ast::{self, JoinConstraint, JoinOperator, SetExpr, TableFactor};
use std::sync::Arc;
use wellhead_base::Result;

/// An item of FROM whose expressions are not converted yet: they need the names of all items.
pub(super) struct FromItem {
    pub from: From,
    table: TableRef,
    position: Position,
    /// The arguments of UNNEST.
    lists: Vec<ast::Expr>,
    join: Option<(How, JoinConstraint)>,
}

/// The position of the first word of a name or subquery in FROM. It identifies the item's WITHIN.
pub fn table_position(table: &TableFactor) -> Position {
    fn of_query(query: &ast::Query) -> Option<sqlparser::tokenizer::Span> {
        let mut body = &*query.body;
        while let SetExpr::SetOperation { left, .. } = body {
            body = left;
        }
        match (&query.with, body) {
            (Some(with), _) => Some(with.with_token.0.span),
            (_, SetExpr::Select(select)) => Some(select.select_token.0.span),
            (_, SetExpr::Query(inner)) => of_query(inner),
            _ => None,
        }
    }
    let span = match table {
        TableFactor::Table { name, .. } => {
            name.0.first().and_then(|p| p.as_ident()).map(|i| i.span)
        }
        TableFactor::Derived { subquery, .. } => of_query(subquery),
        _ => None,
    };
    span.map(|span| to_position(span.start)).unwrap_or_default()
}

impl StatementConverter<'_> {
    /// The items of FROM, at least one, as a left-deep chain of joins.
    pub(super) fn tables(
        &mut self,
        from: Vec<ast::TableWithJoins>,
        select: Position,
    ) -> Result<Vec<FromItem>> {
        let mut items: Vec<FromItem> = Vec::new();
        for tables in from {
            let comma = (!items.is_empty()).then_some((How::Inner, JoinConstraint::None));
            let after_comma = comma.is_some();
            items.push(FromItem {
                join: comma,
                ..self.table(tables.relation, items.len(), select)?
            });
            for join in tables.joins {
                let mut item = self.table(join.relation, items.len(), select)?;
                let (how, on) = match join.join_operator {
                    JoinOperator::Join(on)
                    | JoinOperator::Inner(on)
                    | JoinOperator::CrossJoin(on) => (How::Inner, on),
                    JoinOperator::Left(on) | JoinOperator::LeftOuter(on) => (How::Left, on),
                    JoinOperator::FullOuter(on) => (How::Outer, on),
                    JoinOperator::Right(on) | JoinOperator::RightOuter(on) => {
                        item.table.kind = JoinKind::Right;
                        (How::Outer, on)
                    }
                    _ => return Err(item.position.annotate(&unsupported(&"this kind of join"))),
                };
                if after_comma && how == How::Outer {
                    let why = "RIGHT or FULL JOIN after a comma is not supported: use a subquery";
                    return Err(error(item.position, why));
                }
                items.push(FromItem { join: Some((how, on)), ..item });
            }
        }
        for (i, item) in items.iter().enumerate() {
            let name = item.from.qualifier();
            if items[..i].iter().any(|other| other.from.qualifier() == name) {
                let why = format!("two streams of the query are called {name}: give one an alias");
                return Err(error(item.position, why));
            }
        }
        if items.first().is_none_or(|first| matches!(first.table.input, Input::Unnest { .. })) {
            return Err(error(select, "expected FROM: a continuous query reads a stream or table"));
        }
        Ok(items)
    }

    fn table(&mut self, factor: TableFactor, nth: usize, select: Position) -> Result<FromItem> {
        self.check(Continuous.table(&factor))?;
        let mut item = FromItem {
            from: From { name: format!("subquery{nth}"), alias: None },
            table: TableRef::default(),
            position: table_position(&factor),
            lists: Vec::new(),
            join: None,
        };
        if let Some((window, input)) = WindowTable::of(&factor) {
            item = FromItem { position: item.position, ..self.table(input.clone(), nth, select)? };
            item.table.window = Some(window);
        }
        let alias = match factor {
            TableFactor::Derived { alias, .. } if item.table.window.is_some() => {
                if alias.as_ref().is_some_and(|alias| !alias.columns.is_empty()) {
                    let what = "AS with column names after a window function";
                    return Err(item.position.annotate(&unsupported(&what)));
                }
                alias
            }
            TableFactor::Derived { subquery, alias, .. } => {
                item.table.input = Input::Subquery(Arc::new(self.query(*subquery, &[])?));
                alias
            }
            TableFactor::Table { name, alias, .. } => {
                let name = identifier(&name).map_err(|e| item.position.annotate(&e))?;
                if name.quote_style == Some('\'') {
                    // sqlparser keeps no position for a name in apostrophes.
                    let clause = nth.checked_sub(1).map_or(Clause::From, Clause::Join);
                    let at = self.streaming.start_of(select, clause, 0).map_or(select, to_position);
                    return Err(error(at, not_a_file(&name.value, "a stream or table")));
                }
                let ctes = self.ctes.iter().map(|(name, _)| name.as_str());
                if let Some(cte) = names::matching(&name.value, ctes).last() {
                    item.table = self.ctes[*cte].1.clone();
                }
                item.from.name.clone_from(&name.value);
                alias
            }
            TableFactor::UNNEST { alias, array_exprs, with_ordinality, .. } => {
                item.position = array_exprs.first().map_or(select, |e| self.position(e));
                item.table.input = Input::Unnest { lists: Vec::new(), ordinality: with_ordinality };
                (item.from.name, item.lists) = ("unnest".to_owned(), array_exprs);
                alias
            }
            other => return Err(unsupported(&other)),
        };
        if let Some(alias) = alias {
            item.from.alias = Some(alias.name.value);
            if !alias.columns.is_empty() {
                item.table.columns = alias.columns.into_iter().map(|c| c.name.value).collect();
            }
        }
        Ok(item)
    }
}

impl Converter<'_> {
    /// Adds an item of FROM, and returns its join.
    pub(super) fn table(&mut self, item: FromItem) -> Result<Option<Join>> {
        let FromItem { from, mut table, position, lists: written, join } = item;
        self.places.names.push((from.name.clone(), position));
        if let Input::Unnest { lists, .. } = &mut table.input {
            *lists = written.iter().map(|e| self.scalar(e)).collect::<Result<_>>()?;
        }
        let Some((how, constraint)) = join else {
            self.places.extensions.tables.push(table);
            return Ok(None);
        };
        let mut join = Join { how, with: from, within: None, grace_ms: None, on: Vec::new() };
        let right = join.with.qualifier();
        match constraint {
            JoinConstraint::On(e) => {
                for part in conjuncts(&self.scalar(&e)?).into_iter().filter(|e| **e != lit(true)) {
                    match arguments(part, "=") {
                        Some([a, b]) => join.on.push(equality(a, b, right)),
                        _ => table.residual.push(part.clone()),
                    }
                }
            }
            JoinConstraint::Using(names) => {
                for name in &names {
                    let name = &identifier(name)?.value;
                    join.on.push((col(name), col(format!("{right}.{name}"))));
                }
            }
            JoinConstraint::None => {}
            JoinConstraint::Natural => return Err(unsupported(&"NATURAL JOIN")),
        }
        if let Some(bounds) = self.statement.streaming.joins.iter().find(|b| b.position == position)
        {
            bounds.applied.set(true);
            (join.within, join.grace_ms, table.ttl_ms) =
                (bounds.within, bounds.grace_ms, bounds.ttl_ms);
            table.as_of = bounds.as_of.as_ref().map(|e| self.reader.expr(e)).transpose()?;
        }
        self.places.joins.push(position);
        self.places.extensions.tables.push(table);
        Ok(Some(join))
    }
}

/// An operand that is qualified by `right` comes second. Unqualified columns are assigned to their
/// sides when the schemas are known.
fn equality(a: &Expr, b: &Expr, right: &str) -> (Expr, Expr) {
    let of_right = |c: &&str| is_qualified_by(c, right);
    let ordered =
        |l: &Expr, r: &Expr| !l.columns().iter().any(of_right) && r.columns().iter().all(of_right);
    let (a, b) = (a.clone(), b.clone());
    if !ordered(&a, &b) && ordered(&b, &a) { (b, a) } else { (a, b) }
}

pub(super) fn is_qualified_by(column: &str, qualifier: &str) -> bool {
    column.strip_prefix(qualifier).is_some_and(|rest| rest.starts_with('.'))
}
