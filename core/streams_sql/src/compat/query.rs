//! Fills the public fields of a [`Query`] from its outermost SELECT.
//!
//! The fields are a view: the parsed tree is what runs. An expression that has no public form,
//! such as a subquery, appears as a call of `_expression`.

use super::{From, Item, Join, Query, QueryPositions, Windowed};
use crate::expr::text::{ExprConverter, SourceText};
use crate::expr::{Expr, PROCTIME, Scalar, call, col, lit};
use crate::plan::{Emit, How};
use sqlparser::ast::{self, JoinConstraint, JoinOperator as J, SelectItem, TableFactor};
use std::sync::Arc;
use wellhead_sql::plan::arguments;
use wellhead_sql::syntax::{self, UnboundNames, WindowTableCall};

/// The time column of `TUMBLE(PROCTIME(), ...)`.
pub(super) const PROCTIME_COLUMN: &str = "proctime()";

/// A query as it was parsed.
#[derive(Debug)]
pub(crate) struct ParsedQuery {
    pub(super) syntax: syntax::Query,
    /// The public fields before any edit.
    pub(super) fields: Query,
    is_basic: bool,
}

impl ParsedQuery {
    /// Its text, unless the public fields describe it.
    pub fn extended_text(&self) -> Option<&str> {
        (!self.is_basic).then_some(&self.syntax.text)
    }
}

impl Query {
    pub(crate) fn of(syntax: syntax::Query) -> Query {
        let mut reader = FieldReader::new(&syntax);
        let fields = reader.query();
        let is_basic = reader.is_basic && reader.has_plain_inputs;
        let mut query = fields.clone();
        query.places.parsed = Some(Arc::new(ParsedQuery { syntax, fields, is_basic }));
        query
    }

    /// Whether the public fields describe the whole query. They do not if it has a subquery,
    /// DISTINCT, OVER or another clause without a field.
    #[doc(hidden)]
    pub fn is_basic(&self) -> bool {
        self.places.text().is_none()
    }

    /// Reads the integers in GROUP BY as constants, as release 0.2.0 did. Returns whether there are
    /// any.
    #[doc(hidden)]
    pub fn group_by_constants(&mut self) -> bool {
        self.places.constant_groups = true;
        self.group_by.iter().any(|e| matches!(e, Expr::Lit(Scalar::Int(_))))
    }

    /// `SELECT * FROM name`.
    fn select_all(name: &str) -> Query {
        let (joins, filter, group_by, window, having, emit, limit) = Default::default();
        let (items, places) = (vec![Item::All(None)], QueryPositions::default());
        let from = From { name: name.to_owned(), alias: None };
        Query { items, from, joins, filter, group_by, window, having, emit, limit, places }
    }
}

/// Whether the public fields describe a whole query, which then has their releases' column names.
pub(crate) fn is_basic(query: &syntax::Query) -> bool {
    query.annotations.is_basic.unwrap_or_else(|| {
        let mut reader = FieldReader::new(query);
        reader.query();
        reader.is_basic && reader.has_plain_inputs
    })
}

pub(super) struct FieldReader<'a> {
    syntax: &'a syntax::Query,
    qualifiers: Vec<String>,
    /// Each expression of the fields, with its tree.
    pub expressions: Vec<(Expr, &'a ast::Expr)>,
    /// The fields describe FROM and its joins.
    pub has_plain_inputs: bool,
    /// They describe all other clauses.
    is_basic: bool,
}

impl<'a> FieldReader<'a> {
    pub fn new(syntax: &'a syntax::Query) -> FieldReader<'a> {
        let (qualifiers, expressions) = Default::default();
        let is_basic = syntax.annotations.state_ttl_ms.is_none();
        let has_plain_inputs = syntax.annotations.versions.is_empty();
        FieldReader { syntax, qualifiers, expressions, has_plain_inputs, is_basic }
    }

    pub fn query(&mut self) -> Query {
        let mut q = Query::select_all("UNION");
        q.emit = self.syntax.annotations.emit.map(Emit::from);
        let ast::Statement::Query(outermost) = &*self.syntax.tree else { return q };
        q.limit = self.syntax.written_row_limit();
        let (mut query, mut may_limit) = (outermost, q.limit.is_some());
        loop {
            self.is_basic &= query.order_by.is_none() && query.fetch.is_none();
            self.is_basic &= std::mem::take(&mut may_limit) || query.limit_clause.is_none();
            let mut ctes = query.with.iter().flat_map(|with| &with.cte_tables);
            self.is_basic &=
                ctes.all(|c| self.syntax.annotations.mentions(&c.alias.name.value) == 1);
            match &*query.body {
                ast::SetExpr::Query(inner) => query = inner,
                ast::SetExpr::Select(select) => break self.select(select, &mut q),
                _ => break self.has_plain_inputs = false,
            }
        }
        q
    }

    fn select(&mut self, select: &'a ast::Select, q: &mut Query) {
        self.is_basic &= matches!(select.distinct, None | Some(ast::Distinct::All))
            && select.top.is_none()
            && select.qualify.is_none()
            && select.distribute_by.is_empty();
        self.inputs(&select.from, q);
        if !select.projection.is_empty() {
            q.items = select.projection.iter().map(|item| self.item(item)).collect();
        }
        q.filter = select.selection.as_ref().map(|e| self.expr(e));
        q.having = select.having.as_ref().map(|e| self.expr(e));
        let ast::GroupByExpr::Expressions(groups, _) = &select.group_by else {
            self.is_basic = false;
            return;
        };
        for e in groups {
            match self.syntax.annotations.window_of(e) {
                Some((call, w)) => {
                    let time = self.window_time(call);
                    q.window =
                        Some(Windowed { window: w.window.into(), time, grace_ms: w.grace_ms });
                }
                None => q.group_by.push(self.expr(e)),
            }
        }
    }

    fn window_time(&mut self, call: &'a ast::Function) -> Option<String> {
        match self.expr(syntax::arguments_of(call).ok()?.first()?) {
            Expr::Lit(Scalar::Int(_)) => None,
            Expr::Col(name) => Some(name),
            other => {
                self.is_basic &= arguments(&other, PROCTIME).is_some();
                Some(other.to_string())
            }
        }
    }

    fn item(&mut self, item: &'a SelectItem) -> Item {
        let (of, options) = match item {
            SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAliases { expr, .. } => {
                return Item::Expr { expr: self.expr(expr), name: None };
            }
            SelectItem::ExprWithAlias { expr, alias } => {
                return Item::Expr { expr: self.expr(expr), name: Some(alias.value.clone()) };
            }
            SelectItem::QualifiedWildcard(
                ast::SelectItemQualifiedWildcardKind::ObjectName(of),
                options,
            ) => (Some(syntax::dotted(of)), options),
            SelectItem::Wildcard(options) | SelectItem::QualifiedWildcard(_, options) => {
                (None, options)
            }
        };
        self.is_basic &= *options == ast::WildcardAdditionalOptions::default();
        Item::All(of)
    }

    fn inputs(&mut self, from: &'a [ast::TableWithJoins], q: &mut Query) {
        let mut all = Vec::new();
        for tables in from {
            all.push((self.table(&tables.relation), None));
            all.extend(tables.joins.iter().map(|join| (self.table(&join.relation), Some(join))));
        }
        self.has_plain_inputs &= from.len() == 1;
        let mut all = all.into_iter();
        q.from = all.next().map_or(From { name: String::new(), alias: None }, |(first, _)| first);
        for (with, written) in all {
            let mut join =
                Join { how: How::Inner, with, within: None, grace_ms: None, on: Vec::new() };
            written.into_iter().for_each(|written| self.join(written, &mut join));
            self.has_plain_inputs &= !join.on.is_empty();
            q.joins.push(join);
        }
    }

    fn table(&mut self, factor: &TableFactor) -> From {
        let alias = match factor {
            TableFactor::Table { alias, .. }
            | TableFactor::Derived { alias, .. }
            | TableFactor::UNNEST { alias, .. } => alias.as_ref(),
            _ => None,
        };
        self.has_plain_inputs &= matches!(factor, TableFactor::Table { name, args: None, .. } if name.0.len() == 1)
            && alias.is_none_or(|alias| alias.columns.is_empty());
        let name = match WindowTableCall::of(factor).map_or(factor, |(_, rows)| rows) {
            TableFactor::Table { name, .. } => syntax::dotted(name),
            TableFactor::UNNEST { .. } => "unnest".to_owned(),
            _ => format!("subquery{}", self.qualifiers.len()),
        };
        let from = From { name, alias: alias.map(|alias| alias.name.value.clone()) };
        self.qualifiers.push(from.qualifier().to_owned());
        from
    }

    fn join(&mut self, written: &'a ast::Join, join: &mut Join) {
        let (how, constraint, is_plain) = match &written.join_operator {
            J::Join(on) | J::Inner(on) | J::CrossJoin(on) => (How::Inner, on, true),
            J::Left(on) | J::LeftOuter(on) => (How::Left, on, true),
            J::FullOuter(on) => (How::Outer, on, true),
            J::Right(on) | J::RightOuter(on) => (How::Outer, on, false),
            _ => return,
        };
        let more = self.syntax.annotations.join_at(syntax::table_position(&written.relation));
        let more = more.cloned().unwrap_or_default();
        (join.how, join.within, join.grace_ms) = (how, more.within, more.grace_ms);
        self.has_plain_inputs &= is_plain && more.ttl_ms.is_none() && !more.is_asof;
        let right = join.with.qualifier();
        if let JoinConstraint::Using(names) = constraint {
            let names = names.iter().map(syntax::dotted);
            join.on.extend(names.map(|name| (col(&name), col(format!("{right}.{name}")))));
        }
        let JoinConstraint::On(on) = constraint else { return };
        for part in syntax::conjuncts(on) {
            if let ast::Expr::BinaryOp { left, op: ast::BinaryOperator::Eq, right: other } = part {
                let (a, b) = (self.expr(left), self.expr(other));
                join.on.push(if syntax::is_reversed(&a, &b, right) { (b, a) } else { (a, b) });
            } else {
                self.has_plain_inputs &= self.expr(part) == lit(true);
            }
        }
    }

    /// If the expression is invalid, the binder says why.
    fn expr(&mut self, tree: &'a ast::Expr) -> Expr {
        let converted =
            ExprConverter::new(SourceText(""), &UnboundNames(&self.qualifiers)).subexpr(tree);
        self.is_basic &= converted.is_ok();
        let e =
            converted.unwrap_or_else(|_| call("_expression", [lit(self.expressions.len() as i64)]));
        self.expressions.push((e.clone(), tree));
        e
    }
}
