//! Rewrites a one-off query to standard SQL: joins WITHIN a time, aggregates, casts, windows,
//! wildcards, column names and the default row order. The rewrite needs no types, so an external
//! engine can run its text.

mod aggregates;
mod clauses;
mod from;
mod lateral;
mod lookup;
mod names;
mod subqueries;
mod table_functions;
mod views;
mod wildcards;
mod window;

pub use clauses::check_clauses;
pub use from::RelationInfo;
pub use lookup::{match_ignoring_case, named, position_of, relations_of, rename};
pub use names::NATIVE;
pub use views::expand_views;
pub use window::WINDOW;

use crate::dialects;
use crate::nodes::{args, binary, call, called, number, text, text_of};
use crate::using;
use crate::walk::{AstVisitor, ExprVisitor, walk, walk_expr, walk_items};
use from::{Relation, relation, relations};
use names::names;
use sqlparser::ast::{
    BinaryOperator, CeilFloorKind, DataType, DateTimeField, Expr, GroupByExpr, Ident,
    JoinConstraint, JoinOperator, OrderBy, OrderByExpr, OrderByKind, OrderByOptions, Query, Select,
    SelectItem, SetExpr, Statement, TableWithJoins, UnaryOperator,
};
use std::ops::ControlFlow;
use subqueries::Ctes;
use table_functions::FromRewriter;
use wellhead_base::{Error, Result};
use wellhead_streams::expr::{PSEUDO, functions};
use wellhead_streams::sql::names::ordinal;
use wellhead_streams::sql::{OneOffQuery, Position, WINDOWS, like_pattern, type_of};
use wildcards::WildcardExpander;

/// The function in `functions` that replaces CAST. Its second argument is the type name.
pub const CAST: &str = "wellhead_cast";

/// A tree that is ready to be planned.
#[derive(Debug)]
pub struct RewrittenQuery {
    pub tree: Statement,
    /// It names columns that every record has: `_timestamp` and so on.
    pub pseudo: bool,
    /// Rows must stay in log order, so they cannot be spread across threads.
    pub in_order: bool,
}

/// `known` resolves a name in FROM, and returns None if it is not a topic.
pub fn rewrite(
    q: &OneOffQuery,
    known: &dyn Fn(&str) -> Option<RelationInfo>,
) -> Result<RewrittenQuery> {
    let mut tree = match &*q.tree {
        Statement::Explain { statement, .. } => (**statement).clone(),
        other => other.clone(),
    };
    dialects::normalize(&mut tree).map_err(|e| q.place.annotate(&e))?;
    crate::limits::check_expansion(&mut tree).map_err(|e| q.place.annotate(&e))?;
    check_clauses(q, &mut tree, &|_| false, &|_| false)?;
    if let ControlFlow::Break(e) = walk(&mut tree, &mut FromRewriter { q, ctes: Ctes::new(known) })
    {
        return Err(q.place.annotate(&e));
    }
    let mut w = QueryRewriter {
        known,
        lineages: Ctes::new(known),
        within: q.within.clone(),
        ctes: Vec::new(),
        times: Vec::new(),
        depth: 0,
        in_order: false,
        pseudo: false,
    };
    if let ControlFlow::Break(e) = walk(&mut tree, &mut w) {
        return Err(q.place.annotate(&e));
    }
    if let Some((at, _)) = w.within.first() {
        return Err(at.annotate(&Error::invalid_arg(
            "WITHIN is not supported in this join: a one-off query needs JOIN name WITHIN '10s' ON \
             ..., without USING or parentheses; or compare the times in ON",
        )));
    }
    let (pseudo, in_order, ctes) = (w.pseudo, w.in_order, w.ctes);
    if pseudo {
        let _ = walk(&mut tree, &mut Ctes::new(known));
        // They are among the columns now, and `*` means the others.
        let _ = walk(&mut tree, &mut WildcardExpander { known, ctes: &ctes });
    }
    Ok(RewrittenQuery { tree, pseudo, in_order })
}

struct QueryRewriter<'a> {
    known: &'a dyn Fn(&str) -> Option<RelationInfo>,
    /// The WITHIN clauses that have not been applied yet.
    within: Vec<(Position, (i64, i64))>,
    ctes: Vec<String>,
    lineages: Ctes<'a>,
    /// Of the queries around: the event time of what they read, where that is a stream.
    times: Vec<Option<Ident>>,
    depth: usize,
    in_order: bool,
    pseudo: bool,
}

impl AstVisitor for QueryRewriter<'_> {
    fn pre_visit_query(&mut self, q: &mut Query) -> ControlFlow<Error> {
        if let Some(with) = &q.with {
            self.ctes.extend(with.cte_tables.iter().map(|c| c.alias.name.value.clone()));
        }
        self.lineages.enter(q);
        let outermost = self.depth == 0;
        self.depth += 1;
        if let SetExpr::Select(s) = &mut *q.body {
            let relations = relations(s, self.known, &self.ctes);
            if let Err(e) = self.select(s, &mut q.order_by, &relations, outermost) {
                return ControlFlow::Break(e);
            }
            if outermost {
                self.in_order = plain(s) && q.order_by.is_none();
                if q.order_by.is_none() {
                    q.order_by = Self::order(s, &relations);
                }
            }
        } else if let Err(e) = self.sets(&mut q.body) {
            return ControlFlow::Break(e);
        }
        self.times.push(None);
        ControlFlow::Continue(())
    }
    fn pre_visit_select(&mut self, s: &mut Select) -> ControlFlow<Error> {
        let first = s.from.first().map(|from| &from.relation).filter(|table| {
            let lineage = self.lineages.lineage(table);
            lineage.has_metadata && lineage.in_time_order
        });
        if let Some(time) = self.times.last_mut() {
            *time = first.and_then(from::qualifier);
        }
        ControlFlow::Continue(())
    }
    fn post_visit_query(&mut self, q: &mut Query) -> ControlFlow<Error> {
        self.lineages.leave(q);
        self.times.pop();
        self.depth -= 1;
        ControlFlow::Continue(())
    }
    fn post_visit_expr(&mut self, e: &mut Expr) -> ControlFlow<Error> {
        match self.expression(e) {
            Ok(()) => ControlFlow::Continue(()),
            Err(e) => ControlFlow::Break(e),
        }
    }
}

impl QueryRewriter<'_> {
    /// The operands of UNION, INTERSECT and EXCEPT.
    fn sets(&mut self, body: &mut SetExpr) -> Result<()> {
        match body {
            SetExpr::SetOperation { left, right, .. } => {
                self.sets(left)?;
                self.sets(right)
            }
            SetExpr::Select(s) => {
                let relations = relations(s, self.known, &self.ctes);
                self.select(s, &mut None, &relations, false)
            }
            _ => Ok(()),
        }
    }

    fn select(
        &mut self,
        s: &mut Select,
        order: &mut Option<OrderBy>,
        relations: &[Relation],
        outermost: bool,
    ) -> Result<()> {
        let times: Vec<_> = s.from.iter_mut().map(|from| self.joins(from)).collect();
        let sides: Vec<Ident> = relations.iter().map(|r| r.qualifier.clone()).collect();
        using::merge_columns(s, order, &sides)?;
        let GroupByExpr::Expressions(groups, _) = &s.group_by else {
            names(s, relations);
            return Ok(());
        };
        if s.projection
            .iter()
            .all(|i| matches!(i, SelectItem::UnnamedExpr(_) | SelectItem::ExprWithAlias { .. }))
        {
            for position in groups.iter().filter_map(window::integer) {
                ordinal(position, &s.projection)?;
            }
        }
        let is_window = |e: &Expr| {
            let Expr::Function(f) = e else { return false };
            called(f).is_some_and(|n| WINDOWS.iter().any(|w| w.eq_ignore_ascii_case(&n)))
        };
        let found: Vec<usize> = (0..groups.len()).filter(|i| is_window(&groups[*i])).collect();
        let at = match found.as_slice() {
            [] => {
                names(s, relations);
                return Ok(());
            }
            [at] => *at,
            _ => return Err(Error::invalid_arg("a query can have only one window")),
        };
        let timed =
            s.from.first().is_some_and(|from| self.lineages.lineage(&from.relation).has_metadata);
        window::window(
            s,
            at,
            times.into_iter().next().flatten().filter(|_| timed),
            order,
            relations,
            outermost,
        )
    }

    /// Adds each WITHIN to its ON as a range of event times. Returns the event time of the joined
    /// rows which, as in a continuous query, is the latest of the streams joined WITHIN a time.
    fn joins(&mut self, from: &mut TableWithJoins) -> Option<Expr> {
        let time_of =
            |r: Relation| Expr::CompoundIdentifier(vec![r.qualifier, Ident::new(PSEUDO[0].0)]);
        let mut time = time_of(relation(&from.relation, self.known, &self.ctes)?);
        for j in &mut from.joins {
            if let JoinOperator::Join(c)
            | JoinOperator::Inner(c)
            | JoinOperator::Left(c)
            | JoinOperator::LeftOuter(c)
            | JoinOperator::Right(c)
            | JoinOperator::RightOuter(c)
            | JoinOperator::FullOuter(c) = &mut j.join_operator
                && let JoinConstraint::On(on) = c
                && let Some(right) = relation(&j.relation, self.known, &self.ctes)
                && let Some(at) = self.within.iter().position(|(at, _)| *at == right.place)
            {
                let (right, (_, (before, after))) = (time_of(right), self.within.remove(at));
                let near = Expr::Between {
                    expr: Box::new(right.clone()),
                    negated: false,
                    low: Box::new(binary(time.clone(), BinaryOperator::Minus, number(before))),
                    high: Box::new(binary(time.clone(), BinaryOperator::Plus, number(after))),
                };
                *on = binary(Expr::Nested(Box::new(on.clone())), BinaryOperator::And, near);
                time = call("greatest", vec![time, right]);
            }
        }
        Some(time)
    }

    /// Orders groups by their columns and table rows by key, so that results are deterministic.
    fn order(s: &Select, relations: &[Relation]) -> Option<OrderBy> {
        let by = |list: Vec<Expr>| {
            let one = |expr| OrderByExpr {
                expr,
                options: OrderByOptions { sort: None, nulls_first: None },
                with_fill: None,
            };
            (!list.is_empty()).then(|| OrderBy {
                kind: OrderByKind::Expressions(list.into_iter().map(one).collect()),
                interpolate: None,
            })
        };
        if s.distinct.is_some() {
            return None;
        }
        match &s.group_by {
            GroupByExpr::Expressions(groups, more) if !groups.is_empty() => {
                let simple = more.is_empty()
                    && !groups.iter().any(|g| {
                        matches!(
                            g,
                            Expr::GroupingSets(_)
                                | Expr::Cube(_)
                                | Expr::Rollup(_)
                                | Expr::Tuple(_)
                        )
                    });
                // In ORDER BY a column's name means the one that is selected.
                let taken = |i: &Ident| {
                    s.projection.iter().any(|p| {
                        matches!(p, SelectItem::ExprWithAlias { expr, alias }
                        if alias.value == i.value
                            && !matches!(expr, Expr::Identifier(x) if x.value == i.value))
                    })
                };
                let (mut named, mut other) = (groups.clone(), false);
                let mut look = ExprVisitor(|e: &mut Expr| {
                    other |= matches!(e, Expr::Identifier(i) if taken(i));
                });
                for e in &mut named {
                    let _ = walk_expr(e, &mut look);
                }
                let alone = groups.iter().all(|g| matches!(g, Expr::Identifier(_)));
                if simple && (alone || !other) { by(groups.clone()) } else { None }
            }
            _ => match relations {
                [Relation { qualifier, known: Some(k), .. }] if k.table && plain(s) => by(k
                    .key
                    .iter()
                    .map(|c| {
                        Expr::CompoundIdentifier(vec![qualifier.clone(), Ident::with_quote('"', c)])
                    })
                    .collect()),
                _ => None,
            },
        }
    }

    /// Translates an expression from our dialect and others.
    fn expression(&mut self, e: &mut Expr) -> Result<()> {
        match e {
            Expr::Identifier(i) => self.pseudo |= is_pseudo(i),
            Expr::CompoundIdentifier(parts) => self.pseudo |= parts.iter().any(is_pseudo),
            // After a subscript DataFusion accepts `['name']`, but not `.name`.
            Expr::CompoundFieldAccess { root, access_chain } => {
                use sqlparser::ast::{AccessExpr, Subscript};
                let in_name = matches!(**root, Expr::Identifier(_) | Expr::CompoundIdentifier(_));
                for step in access_chain
                    .iter_mut()
                    .skip_while(|s| in_name && matches!(s, AccessExpr::Dot(_)))
                {
                    if let AccessExpr::Dot(Expr::Identifier(name)) = step {
                        *step =
                            AccessExpr::Subscript(Subscript::Index { index: text(&name.value) });
                    }
                }
            }
            Expr::Cast { expr, data_type, format: None, .. } => {
                if let Ok(ty) = type_of(data_type) {
                    let day = *data_type == DataType::Date;
                    *e = call(CAST, vec![(**expr).clone(), text(&ty.to_string())]);
                    if day {
                        *e = call("date_trunc", vec![text("day"), e.clone()]);
                    }
                }
            }
            // Rewrite as two comparisons, which coerce the operand of a timestamp, decimal or JSON
            // value.
            Expr::Between { expr, negated, low, high } if is_deterministic(expr) => {
                let side = |op, with: &Expr| binary((**expr).clone(), op, with.clone());
                let within = binary(
                    side(BinaryOperator::GtEq, low),
                    BinaryOperator::And,
                    side(BinaryOperator::LtEq, high),
                );
                let within = Expr::Nested(Box::new(within));
                *e = if *negated {
                    Expr::UnaryOp { op: UnaryOperator::Not, expr: Box::new(within) }
                } else {
                    within
                };
            }
            Expr::Like { pattern, escape_char, .. } | Expr::ILike { pattern, escape_char, .. } => {
                if let Some(by) = escape_char.take() {
                    **pattern = text(&like_pattern(pattern, &by)?);
                }
            }
            Expr::Floor { expr, field: CeilFloorKind::DateTimeField(unit) }
                if *unit != DateTimeField::NoDateTime =>
            {
                *e = call("date_trunc", vec![text(&unit.to_string()), (**expr).clone()]);
            }
            // DataFusion's has no Java patterns or zones.
            Expr::Function(f)
                if called(f).is_some_and(|name| name == "date_format")
                    && !matches!(args(f)[..], [_, p] if text_of(p).is_some_and(|p| p.contains('%'))) =>
            {
                f.name = vec![Ident::new("format_timestamp")].into();
            }
            Expr::Function(_) => {
                self.pseudo |= aggregates::rewrite(e, self.times.last().and_then(Option::as_ref))?;
            }
            _ => {}
        }
        Ok(())
    }
}

/// Whether an expression may be written twice.
fn is_deterministic(e: &Expr) -> bool {
    let mut draws = false;
    let one = |e: &mut Expr| {
        if let Expr::Function(f) = e {
            draws |= called(f).is_some_and(|n| functions::deterministic_alternative(&n).is_some());
        }
    };
    let _ = walk_expr(&mut e.clone(), &mut ExprVisitor(one));
    !draws
}

fn is_pseudo(i: &Ident) -> bool {
    PSEUDO.iter().any(|(n, _)| *n == i.value)
}

/// Whether each result row corresponds to one input row.
fn plain(s: &Select) -> bool {
    let grouped = !matches!(&s.group_by, GroupByExpr::Expressions(g, _) if g.is_empty());
    let mut items = s.projection.clone();
    let mut aggregated = false;
    let one = |e: &mut Expr| {
        if let Expr::Function(f) = e {
            aggregated |= called(f).is_none_or(|n| functions::lookup(&n).is_none() && n != CAST);
        }
    };
    let _ = walk_items(&mut items, &mut ExprVisitor(one));
    !grouped
        && !aggregated
        && s.distinct.is_none()
        && s.from.len() == 1
        && s.from[0].joins.is_empty()
}

/// The DataFusion settings that match the stream engine's semantics. An external engine needs them
/// too.
pub const SETTINGS: [(&str, &str); 4] = [
    ("datafusion.sql_parser.enable_ident_normalization", "false"),
    ("datafusion.sql_parser.map_string_types_to_utf8view", "false"),
    ("datafusion.execution.parquet.schema_force_view_types", "false"),
    ("datafusion.catalog.information_schema", "false"),
];
