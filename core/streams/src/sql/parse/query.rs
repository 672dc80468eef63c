//! Converts the tree of a continuous query into a [`Query`], once `clauses` has accepted it.

use super::super::clauses::{Checked, Engine::Continuous, scalar_function};
use super::super::{From, Item, Join, Position, Query, QueryPositions, Windowed};
use super::cursor::{TokenCursor, not_a_file, to_position};
use super::scope::Scope;
use super::streaming::{Clause, JoinBounds, StreamingClauses};
use crate::agg::aggregate_in;
use crate::expr::text::{ExprConverter, ParsedExpr};
use crate::expr::{DEPTH_MAX, Expr, Scalar, col};
use crate::plan::How;
use sqlparser::ast::{self, JoinConstraint, JoinOperator, SelectItem};
use sqlparser::tokenizer::{Location, Token};
use std::cell::RefCell;
use wellhead_base::{Error, Result};

/// The nesting levels that the parser counts for the statement around an expression.
const STATEMENT_DEPTH: usize = 2;

impl TokenCursor<'_> {
    pub fn at_query(&self) -> bool {
        ["SELECT", "WITH", "FROM"].iter().any(|w| self.at_word(w)) || *self.peek() == Token::LParen
    }

    pub fn query(&mut self) -> Result<Query> {
        if !self.at_query() {
            return Err(self.unexpected("expected SELECT"));
        }
        let start = self.location();
        let (tree, streaming) = self.query_tree(Vec::new(), DEPTH_MAX + STATEMENT_DEPTH)?;
        let ast::Statement::Query(query) = tree else { return Err(unsupported(&tree)) };
        check(&query).map_err(|refusal| streaming.keywords.locate(&refusal))?;
        let ast::SetExpr::Select(select) = *query.body else { return Err(unsupported(&query)) };
        let mut places = QueryPositions::default();
        let sources = sources(&select, &streaming, &mut places)?;
        let scope =
            Scope { sources: &sources.iter().collect::<Vec<_>>(), seen: RefCell::default() };
        let reader = ExprConverter::new(self.source, &scope);
        let mut converter = Converter { reader, streaming: &streaming, start, places };
        let mut converted = converter.select(*select, &sources)?;
        if let Some(ast::LimitClause::LimitOffset { limit: Some(n), .. }) = query.limit_clause {
            let at = self.source.start(&n).map(to_position).unwrap_or_default();
            converted.limit = Some(match converter.expr(Clause::Limit, 0, n)?.0 {
                Expr::Lit(Scalar::Int(n)) if n >= 0 => n.unsigned_abs(),
                _ => return Err(error(at, "LIMIT takes a whole number")),
            });
        }
        converted.places.names.extend(scope.seen.take());
        Ok(converted)
    }
}

fn check(query: &ast::Query) -> Checked {
    Continuous.query(query)?;
    let Some(select) = query.body.as_select() else { return Ok(()) };
    tables(select).try_for_each(|table| Continuous.table(table))?;
    Continuous.select(select)
}

fn tables(select: &ast::Select) -> impl Iterator<Item = &ast::TableFactor> {
    select.from.iter().flat_map(|from| {
        std::iter::once(&from.relation).chain(from.joins.iter().map(|j| &j.relation))
    })
}

/// The streams and tables of FROM and of each JOIN: at least one.
fn sources(
    select: &ast::Select,
    streaming: &StreamingClauses,
    places: &mut QueryPositions,
) -> Result<Vec<From>> {
    let mut sources: Vec<From> = Vec::new();
    for table in tables(select) {
        let ast::TableFactor::Table { name, alias, .. } = table else {
            return Err(unsupported(table));
        };
        let name = identifier(name)?;
        let at = to_position(name.span.start);
        if name.quote_style == Some('\'') {
            // sqlparser keeps no position for a name in apostrophes.
            let clause = sources.len().checked_sub(1).map_or(Clause::From, Clause::Join);
            let at = streaming.start_of(clause, 0).map_or(at, to_position);
            return Err(error(at, not_a_file(&name.value, "a stream or table")));
        }
        let alias = alias.as_ref().map(|a| a.name.value.clone());
        let from = From { name: name.value.clone(), alias };
        let shown = from.qualifier();
        if sources.iter().any(|s| s.qualifier() == shown) {
            let why = format!("two streams of the query are called {shown}: give one an alias");
            return Err(error(at, why));
        }
        places.names.push((from.name.clone(), at));
        sources.push(from);
    }
    if sources.is_empty() {
        return Err(Error::invalid_arg(
            "expected FROM: a continuous query reads a stream or table",
        ));
    }
    Ok(sources)
}

struct Converter<'a> {
    reader: ExprConverter<'a>,
    streaming: &'a StreamingClauses,
    /// The start of the query.
    start: Location,
    places: QueryPositions,
}

impl Converter<'_> {
    fn select(&mut self, select: ast::Select, sources: &[From]) -> Result<Query> {
        let mut items: Vec<Item> =
            select.projection.into_iter().map(|item| self.item(item)).collect::<Result<_>>()?;
        if items.is_empty() {
            items.push(Item::All(None));
        }
        let joins = select.from.into_iter().flat_map(|from| from.joins).zip(&sources[1..]);
        let joins = joins.map(|(join, with)| self.join(join, with)).collect::<Result<_>>()?;
        let (mut filter, mut having) = (None, None);
        if let Some(e) = select.selection {
            let (e, at) = self.expr(Clause::Where, 0, e)?;
            if let Some(e) = aggregate_in(&e) {
                return Err(error(at, format!("{e} is an aggregate: use HAVING, not WHERE")));
            }
            (filter, self.places.filter) = (Some(e), at);
        }
        let (group_by, window) = self.groups(select.group_by)?;
        if let Some(e) = select.having {
            let (e, at) = self.expr(Clause::Having, 0, e)?;
            (having, self.places.having) = (Some(e), at);
        }
        let (from, emit) = (sources[0].clone(), self.streaming.emit);
        let places = std::mem::take(&mut self.places);
        Ok(Query {
            items,
            from,
            joins,
            filter,
            group_by,
            window,
            having,
            emit,
            limit: None,
            places,
        })
    }

    fn item(&mut self, item: SelectItem) -> Result<Item> {
        let nth = self.places.items.len();
        self.places.items.push(to_position(self.start_of(Clause::Select, nth)));
        let (e, name) = match item {
            SelectItem::UnnamedExpr(e) => (e, None),
            SelectItem::ExprWithAlias { expr, alias } => (expr, Some(alias.value)),
            SelectItem::Wildcard(_) => return Ok(Item::All(None)),
            SelectItem::QualifiedWildcard(
                ast::SelectItemQualifiedWildcardKind::ObjectName(of),
                _,
            ) => {
                return Ok(Item::All(Some(identifier(&of)?.value.clone())));
            }
            other => return Err(unsupported(&other)),
        };
        Ok(Item::Expr { expr: self.expr(Clause::Select, nth, e)?.0, name })
    }

    fn join(&mut self, join: ast::Join, with: &From) -> Result<Join> {
        let nth = self.places.joins.len();
        let position = self.places.names[nth + 1].1;
        self.places.joins.push(position);
        let (how, constraint) = match join.join_operator {
            JoinOperator::Join(on) | JoinOperator::Inner(on) => (How::Inner, on),
            JoinOperator::Left(on) | JoinOperator::LeftOuter(on) => (How::Left, on),
            JoinOperator::FullOuter(on) => (How::Outer, on),
            _ => return Err(unsupported(&join)),
        };
        let mut on = Vec::new();
        match constraint {
            JoinConstraint::On(e) => {
                let (e, at) = self.expr(Clause::On, nth, e)?;
                equalities(&e, with.qualifier(), &mut on).map_err(|e| at.annotate(&e))?;
            }
            JoinConstraint::Using(names) => {
                for name in &names {
                    let name = &identifier(name)?.value;
                    on.push((col(name), Expr::Col(format!("{}.{name}", with.qualifier()))));
                }
            }
            JoinConstraint::Natural | JoinConstraint::None => {
                return Err(unsupported(&"JOIN without ON"));
            }
        }
        let bounds = self.streaming.joins.iter().find(|bounds| bounds.position == position);
        let &JoinBounds { within, grace_ms, .. } =
            bounds.ok_or_else(|| unsupported(&"JOIN with a name in parentheses"))?;
        Ok(Join { how, with: with.clone(), within, grace_ms, on })
    }

    fn groups(&mut self, group_by: ast::GroupByExpr) -> Result<(Vec<Expr>, Option<Windowed>)> {
        let ast::GroupByExpr::Expressions(written, _) = group_by else {
            return Err(unsupported(&group_by));
        };
        let (mut groups, mut window) = (Vec::new(), None);
        for e in written {
            if let (ast::Expr::Function(call), Some((at, windowed))) = (&e, &self.streaming.window)
                && identifier(&call.name).is_ok_and(|name| to_position(name.span.start) == *at)
            {
                self.places.window = *at;
                let time = self.window_time(call).map_err(|e| at.annotate(&e))?;
                window = Some(Windowed { time, ..windowed.clone() });
                continue;
            }
            let (e, at) = self.expr(Clause::GroupBy, groups.len(), e)?;
            if let Some(e) = aggregate_in(&e) {
                return Err(error(at, format!("{e} is an aggregate and cannot be grouped by")));
            }
            self.places.groups.push(at);
            groups.push(e);
        }
        Ok((groups, window))
    }

    /// The column of `TUMBLE(column, ...)`.
    fn window_time(&self, call: &ast::Function) -> Result<Option<String>> {
        scalar_function(call).map_err(|r| Error::invalid_arg(r.to_string()))?;
        let ast::FunctionArguments::List(list) = &call.args else { return Err(unsupported(call)) };
        let Some(ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(first))) = list.args.first()
        else {
            return Err(unsupported(call));
        };
        match first {
            ast::Expr::Value(v) if matches!(v.value, ast::Value::Number(..)) => Ok(None),
            time => match self.reader.subexpr(time)? {
                Expr::Col(name) => Ok(Some(name)),
                other => Err(Error::invalid_arg(format!(
                    "a continuous window uses the event time, not the expression {other}: name \
                     the stream's timestamp column, or omit the argument"
                ))),
            },
        }
    }

    /// Converts the `nth` expression of a clause.
    fn expr(&self, clause: Clause, nth: usize, e: ast::Expr) -> Result<(Expr, Position)> {
        let at = self.start_of(clause, nth);
        Ok((self.reader.expr(&ParsedExpr { e, at })?, to_position(at)))
    }

    fn start_of(&self, clause: Clause, nth: usize) -> Location {
        self.streaming.start_of(clause, nth).unwrap_or(self.start)
    }
}

/// Splits `a.x = b.y AND ...` into pairs. An operand that is qualified by `right` comes second;
/// unqualified columns are assigned to their sides when the schemas are known.
fn equalities(on: &Expr, right: &str, pairs: &mut Vec<(Expr, Expr)>) -> Result<()> {
    let of_right = |c: &&str| c.strip_prefix(right).is_some_and(|rest| rest.starts_with('.'));
    let ordered =
        |l: &Expr, r: &Expr| !l.columns().iter().any(of_right) && r.columns().iter().all(of_right);
    match on {
        Expr::Call { name, args } if name == "and" => {
            args.iter().try_for_each(|e| equalities(e, right, pairs))
        }
        Expr::Call { name, args } if name == "=" && args.len() == 2 => {
            let (a, b) = (args[0].clone(), args[1].clone());
            pairs.push(if !ordered(&a, &b) && ordered(&b, &a) { (b, a) } else { (a, b) });
            Ok(())
        }
        other => Err(Error::invalid_arg(format!(
            "{other} is not supported in ON: in a continuous query a join is ON a.x = b.y, with \
             AND between several; use WITHIN for a time range and WHERE for other conditions"
        ))),
    }
}

fn identifier(name: &ast::ObjectName) -> Result<&ast::Ident> {
    match name.0.as_slice() {
        [ast::ObjectNamePart::Identifier(name)] => Ok(name),
        _ => Err(Error::invalid_arg(format!("a name with dots needs quotes: \"{name}\""))),
    }
}

fn unsupported(what: &dyn std::fmt::Display) -> Error {
    Error::invalid_arg(format!("{what} is not supported in a continuous query"))
}

fn error(at: Position, message: impl Into<String>) -> Error {
    at.annotate(&Error::invalid_arg(message.into()))
}
