//! Converts the tree of a continuous query into a [`Query`], once `clauses` has accepted it.

use super::super::clauses::{Checked, Engine::Continuous, scalar_function};
use super::super::extensions::{
    Input, OVER, PROCTIME, PROCTIME_COLUMN, TableRef, UNNEST, arguments, calls,
    check_relation_count,
};
use super::super::{From, Item, Position, Query, QueryPositions, Windowed};
use super::cursor::{TokenCursor, to_position};
use super::scope::Scope;
use super::streaming::{Clause, StreamingClauses};
use super::top_n::limit_as_rank;
use crate::agg::aggregate_in;
use crate::expr::text::{DefaultResolver, ExprConverter, ParsedExpr, SourceText};
use crate::expr::{DEPTH_MAX, Expr, Scalar};
use sqlparser::ast::{self, SelectItem, SetExpr, SetQuantifier};
use sqlparser::tokenizer::{Location, Token};
use std::sync::Arc;
use wellhead_base::{Error, Result};

/// The nesting levels that the parser counts for the statement around an expression.
const STATEMENT_DEPTH: usize = 2;
/// The maximum number of brackets around a subquery. The conversion recurses with large frames.
const SUBQUERY_DEPTH_MAX: usize = 12;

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
        let (depth, at) = streaming.deepest_query;
        if depth > SUBQUERY_DEPTH_MAX {
            let why =
                format!("subqueries are nested more than {SUBQUERY_DEPTH_MAX} deep: use WITH");
            return Err(error(at, why));
        }
        let ast::Statement::Query(mut query) = tree else { return Err(unsupported(&tree)) };
        let mut statement =
            StatementConverter { source: self.source, streaming: &streaming, ctes: Vec::new() };
        limit_as_rank(&mut query);
        statement.check(Continuous.query(&query))?;
        let limit = query.limit_clause.take();
        let mut q = statement.query(*query, &[])?;
        if let Some(join) = streaming.joins.iter().find(|join| join.is_lost()) {
            let why = "WITHIN, GRACE, TTL and FOR SYSTEM_TIME need a name or a SELECT after JOIN";
            return Err(error(join.position, why));
        }
        q.emit = streaming.emit;
        q.places.extensions.state_ttl_ms = streaming.state_ttl_ms;
        if let Some(ast::LimitClause::LimitOffset { limit: Some(n), .. }) = limit {
            q.limit =
                Some(match ExprConverter::new(self.source, &DefaultResolver).subexpr(&n)? {
                    Expr::Lit(Scalar::Int(n)) if n >= 0 => n.unsigned_abs(),
                    _ => return Err(error(statement.position(&n), "LIMIT takes a whole number")),
                });
        }
        if is_extended(&q) {
            q.places.extensions.text = Some(self.text_since(start).to_owned());
        }
        Ok(q)
    }
}

fn is_extended(q: &Query) -> bool {
    let more = q.extensions();
    more.distinct
        || more.qualify.is_some()
        || more.partition_by.is_some()
        || more.state_ttl_ms.is_some()
        || more.tables.iter().any(|table| *table != TableRef::default())
        || q.joins.iter().any(|j| j.on.is_empty())
        || q.results().any(|e| calls(e, OVER))
}

/// Converts the queries of one statement.
pub(super) struct StatementConverter<'a> {
    pub source: SourceText<'a>,
    pub streaming: &'a StreamingClauses,
    /// The WITH queries in scope, innermost last.
    pub ctes: Vec<(String, TableRef)>,
}

impl StatementConverter<'_> {
    pub fn check(&self, checked: Checked) -> Result<()> {
        checked.map_err(|refusal| self.streaming.keywords.locate(&refusal))
    }

    pub fn position(&self, e: &ast::Expr) -> Position {
        self.source.start(e).map(to_position).unwrap_or_default()
    }

    /// `outer` has the qualifiers of the query around a correlated subquery.
    pub fn query(&mut self, mut query: ast::Query, outer: &[String]) -> Result<Query> {
        limit_as_rank(&mut query);
        self.check(Continuous.subquery(&query))?;
        let visible = self.ctes.len();
        for cte in query.with.into_iter().flat_map(|with| with.cte_tables) {
            let name = cte.alias.name;
            if self.ctes[visible..].iter().any(|(n, _)| *n == name.value) {
                return Err(error(
                    to_position(name.span.start),
                    format!("two WITH queries are called {name}"),
                ));
            }
            let columns = cte.alias.columns.into_iter().map(|c| c.name.value).collect();
            let input = Input::Subquery(Arc::new(self.query(*cte.query, &[])?));
            self.ctes.push((name.value, TableRef { input, columns, ..TableRef::default() }));
        }
        let converted = self.body(*query.body, outer);
        self.ctes.truncate(visible);
        converted
    }

    fn body(&mut self, body: SetExpr, outer: &[String]) -> Result<Query> {
        let q = match body {
            SetExpr::Select(select) => self.select(*select, outer),
            SetExpr::Query(query) => self.query(*query, outer),
            SetExpr::SetOperation { .. } => self.union(body),
            other => Err(unsupported(&other)),
        }?;
        let mut relations = 0;
        q.walk_tables(&mut |_, _| relations += 1);
        check_relation_count(relations)?;
        Ok(q)
    }

    /// Flattens a chain of UNION. The last one without ALL deduplicates everything before it.
    fn union(&mut self, mut body: SetExpr) -> Result<Query> {
        let mut rest = Vec::new();
        while let SetExpr::SetOperation { left, set_quantifier, right, .. } = body {
            rest.push((set_quantifier != SetQuantifier::All, right));
            body = *left;
        }
        let merge = |branches, distinct| {
            let table = TableRef { input: Input::UnionAll(branches), ..TableRef::default() };
            let mut q = Query::all_of(From { name: "UNION".to_owned(), alias: None }, table);
            q.places.extensions.distinct = distinct;
            q
        };
        let mut branches = vec![self.body(body, &[])?];
        while let Some((distinct, right)) = rest.pop() {
            branches.push(self.body(*right, &[])?);
            if rest.is_empty() || (distinct && rest.iter().all(|(distinct, _)| !distinct)) {
                branches = vec![merge(branches, distinct)];
            }
        }
        Ok(branches.remove(0))
    }

    fn select(&mut self, mut select: ast::Select, outer: &[String]) -> Result<Query> {
        self.check(Continuous.select(&select))?;
        let start = select.select_token.0.span.start;
        let tables = self.tables(std::mem::take(&mut select.from), to_position(start))?;
        let own: Vec<String> = tables.iter().map(|t| t.from.qualifier().to_owned()).collect();
        let subqueries = self.take_subqueries(&mut select.selection, &own)?;
        let windows = std::mem::take(&mut select.named_window);
        let scope =
            Scope { qualifiers: [&own, outer].concat(), windows: &windows, ..Scope::default() };
        let reader = ExprConverter::new(self.source, &scope);
        let places = QueryPositions::default();
        let mut converter = Converter { reader, statement: self, start, places };
        let mut q = Query::all_of(tables[0].from.clone(), TableRef::default());
        converter.select(select, &mut q)?;
        for table in tables {
            q.joins.extend(converter.table(table)?);
        }
        for subquery in subqueries {
            q.joins.push(converter.semi_join(subquery, &own)?);
        }
        q.places = converter.places;
        q.places.names.extend(scope.seen.take());
        Ok(q)
    }
}

/// Converts the expressions of one SELECT.
pub(super) struct Converter<'a> {
    pub reader: ExprConverter<'a>,
    pub statement: &'a StatementConverter<'a>,
    /// The position of the SELECT.
    start: Location,
    pub places: QueryPositions,
}

impl Converter<'_> {
    fn select(&mut self, select: ast::Select, q: &mut Query) -> Result<()> {
        if !select.projection.is_empty() {
            q.items =
                select.projection.into_iter().map(|item| self.item(item)).collect::<Result<_>>()?;
        }
        if let Some(e) = select.selection {
            let (e, at) = self.expr(Clause::Where, 0, e)?;
            if let Some(e) = aggregate_in(&e) {
                return Err(error(at, format!("{e} is an aggregate: use HAVING, not WHERE")));
            }
            (q.filter, self.places.filter) = (Some(e), at);
        }
        (q.group_by, q.window) = self.groups(select.group_by)?;
        if let Some(e) = select.having {
            let (e, at) = self.expr(Clause::Having, 0, e)?;
            (q.having, self.places.having) = (Some(e), at);
        }
        if let Some(e) = select.qualify {
            self.places.extensions.qualify =
                Some((self.reader.subexpr(&e)?, self.statement.position(&e)));
        }
        if let Some(first) = select.distribute_by.first() {
            let keys =
                select.distribute_by.iter().map(|e| self.scalar(e)).collect::<Result<_>>()?;
            self.places.extensions.partition_by = Some((keys, self.statement.position(first)));
        }
        self.places.extensions.distinct = select.distinct == Some(ast::Distinct::Distinct);
        Ok(())
    }

    /// Converts an expression outside the select list.
    pub fn scalar(&self, e: &ast::Expr) -> Result<Expr> {
        check_scalar(self.reader.subexpr(e)?).map_err(|x| self.statement.position(e).annotate(&x))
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

    fn groups(&mut self, group_by: ast::GroupByExpr) -> Result<(Vec<Expr>, Option<Windowed>)> {
        let ast::GroupByExpr::Expressions(written, _) = group_by else {
            return Err(unsupported(&group_by));
        };
        let (mut groups, mut window) = (Vec::new(), None);
        for e in written {
            if let ast::Expr::Function(call) = &e
                && let Ok(start) = identifier(&call.name).map(|name| to_position(name.span.start))
                && let Some((at, windowed)) =
                    self.statement.streaming.windows.iter().find(|w| w.0 == start)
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
                e if arguments(&e, PROCTIME).is_some() => Ok(Some(PROCTIME_COLUMN.to_owned())),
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
        let (e, at) = (self.reader.expr(&ParsedExpr { e, at })?, to_position(at));
        let e = if clause == Clause::Select {
            e
        } else {
            check_scalar(e).map_err(|e| at.annotate(&e))?
        };
        Ok((e, at))
    }

    fn start_of(&self, clause: Clause, nth: usize) -> Location {
        self.statement
            .streaming
            .start_of(to_position(self.start), clause, nth)
            .unwrap_or(self.start)
    }
}

fn check_scalar(e: Expr) -> Result<Expr> {
    let why = if calls(&e, OVER) {
        "OVER is only allowed in the select list and in QUALIFY"
    } else if calls(&e, UNNEST) {
        "unnest() is only allowed in the select list and in FROM"
    } else {
        return Ok(e);
    };
    Err(Error::invalid_arg(why))
}

pub(super) fn identifier(name: &ast::ObjectName) -> Result<&ast::Ident> {
    match name.0.as_slice() {
        [ast::ObjectNamePart::Identifier(name)] => Ok(name),
        _ => Err(Error::invalid_arg(format!("a name with dots needs quotes: \"{name}\""))),
    }
}

pub(super) fn unsupported(what: &dyn std::fmt::Display) -> Error {
    Error::invalid_arg(format!("{what} is not supported in a continuous query"))
}

pub(super) fn error(at: Position, message: impl Into<String>) -> Error {
    at.annotate(&Error::invalid_arg(message.into()))
}
