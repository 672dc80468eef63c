//! A question's tree in the words that an engine of SQL knows.
//!
//! Owns: names that nobody gave (`sum(x)` is called `sum_x`, as in a query that goes on), what a window in GROUP BY is, WITHIN of a join,
//! aggregates that have another name or go by event time, CAST, and the order of rows where none was asked for. Does not own: what is
//! computed. Nothing here knows a type, so that whoever has an engine can ask it the tree's text.

use crate::habits;
use crate::using;
use crate::walk::{Each, Look, walk, walk_expr, walk_items};
use sqlparser::ast::{
    BinaryOperator, DataType, DuplicateTreatment, ExcludeSelectItem, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause,
    FunctionArgumentList, FunctionArguments, GroupByExpr, Ident, JoinConstraint, JoinOperator, NullTreatment, ObjectName, OrderBy, OrderByExpr,
    OrderByKind, OrderByOptions, OrderBySort, Query, Select, SelectItem, SelectItemQualifiedWildcardKind, SetExpr, Statement, TableFactor,
    UnaryOperator, Value, WildcardAdditionalOptions,
};
use std::ops::ControlFlow;
use wellhead_base::{Error, Result};
use wellhead_streams::agg;
use wellhead_streams::expr::{PSEUDO, functions};
use wellhead_streams::plan::Source;
use wellhead_streams::sql::{Catalog, Entry, Place, Question, WINDOWS, like_pattern, type_of};

/// What stands for CAST, by `functions`: its second argument is the name of the type.
pub const CAST: &str = "wellhead_cast";
/// The start of the window that a row is in: `wellhead_window('HOP', time, size, advance)`. An engine has to know which rows there are
/// beside it, so that this is no function of a row; `windows` puts something else in its place.
pub const WINDOW: &str = "wellhead_window";

/// A stream or table that a name stands for.
#[derive(Clone, Debug, Default)]
pub struct Known {
    /// It has a row for each key.
    pub table: bool,
    pub key: Vec<String>,
}

/// A tree that is ready to be planned.
#[derive(Debug)]
pub struct Ready {
    pub tree: Statement,
    /// It names columns that every record has: `_timestamp` and so on.
    pub pseudo: bool,
    /// Rows come as they lie in the log, so that they must not be dealt out to several threads.
    pub in_order: bool,
}

/// `known` says what a name in FROM is; None: no topic.
pub fn ready(q: &Question, known: &dyn Fn(&str) -> Option<Known>) -> Result<Ready> {
    let mut tree = match &*q.tree {
        Statement::Explain { statement, .. } => (**statement).clone(),
        other => other.clone(),
    };
    habits::settle(&mut tree).map_err(|e| q.place.of(&e))?;
    let mut w = Writer { known, within: &q.within, ctes: Vec::new(), times: Vec::new(), depth: 0, in_order: false, pseudo: false };
    if let ControlFlow::Break(e) = walk(&mut tree, &mut w) {
        return Err(q.place.of(&e));
    }
    let (pseudo, in_order, ctes) = (w.pseudo, w.in_order, w.ctes);
    if pseudo {
        // They are among the columns now, and `*` means the others.
        let _ = walk(&mut tree, &mut Stars { known, ctes: &ctes });
    }
    Ok(Ready { tree, pseudo, in_order })
}

/// What is read in a FROM, by the name that stands before the dot.
pub(crate) struct Relation {
    pub shown: Ident,
    known: Option<Known>,
    place: Place,
}

fn relation(t: &TableFactor, known: &dyn Fn(&str) -> Option<Known>, ctes: &[String]) -> Option<Relation> {
    match t {
        TableFactor::Table { name, alias, args: None, .. } => {
            let last = name.0.last()?.as_ident()?.clone();
            let at = last.span.start;
            let known = if name.0.len() == 1 && !ctes.contains(&last.value) { known(&last.value) } else { None };
            let shown = alias.as_ref().map_or(last, |a| a.name.clone());
            Some(Relation { shown, known, place: Place { line: at.line, column: at.column } })
        }
        TableFactor::Derived { alias: Some(a), .. } => Some(Relation { shown: a.name.clone(), known: None, place: Place::default() }),
        _ => None,
    }
}
fn relations(s: &Select, known: &dyn Fn(&str) -> Option<Known>, ctes: &[String]) -> Vec<Relation> {
    let factors = s.from.iter().flat_map(|f| std::iter::once(&f.relation).chain(f.joins.iter().map(|j| &j.relation)));
    factors.filter_map(|t| relation(t, known, ctes)).collect()
}

fn ident(name: &str) -> Expr {
    Expr::Identifier(Ident::new(name))
}
fn number(n: i64) -> Expr {
    Expr::Value(Value::Number(n.to_string(), false).into())
}
fn text(s: &str) -> Expr {
    Expr::Value(Value::SingleQuotedString(s.to_owned()).into())
}
pub(crate) fn binary(left: Expr, op: BinaryOperator, right: Expr) -> Expr {
    Expr::BinaryOp { left: Box::new(left), op, right: Box::new(right) }
}
pub(crate) fn call(name: &str, args: Vec<Expr>) -> Expr {
    let args = args.into_iter().map(|e| FunctionArg::Unnamed(FunctionArgExpr::Expr(e))).collect();
    Expr::Function(Function {
        name: ObjectName::from(vec![Ident::new(name)]),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList { duplicate_treatment: None, args, clauses: Vec::new() }),
        within_group: Vec::new(),
        filter: None,
        null_treatment: None,
        over: None,
    })
}
/// The function's name in lower case, where it is one word.
pub(crate) fn called(f: &Function) -> Option<String> {
    if let [part] = f.name.0.as_slice() { Some(part.as_ident()?.value.to_ascii_lowercase()) } else { None }
}
pub(crate) fn args(f: &Function) -> Vec<&Expr> {
    let FunctionArguments::List(l) = &f.args else { return Vec::new() };
    l.args.iter().filter_map(|a| if let FunctionArg::Unnamed(FunctionArgExpr::Expr(e)) = a { Some(e) } else { None }).collect()
}

/// What a column is called that nobody named. A column is called as it is.
fn default_name(e: &Expr, place: usize, relations: &[Relation]) -> Option<String> {
    match e {
        Expr::Identifier(_) => None,
        Expr::CompoundIdentifier(parts) if parts.len() == 2 && relations.iter().any(|r| r.shown.value == parts[0].value) => None,
        Expr::Function(f) => {
            let name = called(f)?;
            if agg::named(&name).is_none() && functions::lookup(&name).is_some() {
                return Some(format!("col{place}"));
            }
            let distinct = matches!(&f.args, FunctionArguments::List(l) if matches!(l.duplicate_treatment, Some(DuplicateTreatment::Distinct)));
            let name = match agg::named(&name) {
                Some("count") if distinct => "count_distinct",
                Some(known) => known,
                None => &name,
            };
            Some(match args(f).first() {
                Some(Expr::Identifier(c)) => format!("{name}_{}", c.value),
                Some(Expr::CompoundIdentifier(parts)) => format!("{name}_{}", parts.last()?.value),
                _ => name.to_owned(),
            })
        }
        _ => Some(format!("col{place}")),
    }
}

struct Writer<'a> {
    known: &'a dyn Fn(&str) -> Option<Known>,
    within: &'a [(Place, (i64, i64))],
    ctes: Vec<String>,
    /// Of the queries around: the event time of what they read, where that is a stream.
    times: Vec<Option<Ident>>,
    depth: usize,
    in_order: bool,
    pseudo: bool,
}

impl Look for Writer<'_> {
    fn pre_visit_query(&mut self, q: &mut Query) -> ControlFlow<Error> {
        if let Some(with) = &q.with {
            self.ctes.extend(with.cte_tables.iter().map(|c| c.alias.name.value.clone()));
        }
        let outermost = self.depth == 0;
        self.depth += 1;
        let mut time = None;
        if let SetExpr::Select(s) = &mut *q.body {
            let relations = relations(s, self.known, &self.ctes);
            time = relations.first().filter(|r| r.known.as_ref().is_some_and(|k| !k.table)).map(|r| r.shown.clone());
            if let Err(e) = self.select(s, &mut q.order_by, &relations, outermost) {
                return ControlFlow::Break(e);
            }
            if outermost {
                self.in_order = plain(s) && q.order_by.is_none();
                if q.order_by.is_none() {
                    q.order_by = Self::order(s, &relations);
                }
            }
        } else {
            self.sets(&mut q.body);
        }
        self.times.push(time);
        ControlFlow::Continue(())
    }
    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<Error> {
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

impl Writer<'_> {
    /// The sides of UNION and the like: the first names the columns.
    fn sets(&mut self, body: &mut SetExpr) {
        match body {
            SetExpr::SetOperation { left, .. } => self.sets(left),
            SetExpr::Select(s) => {
                let relations = relations(s, self.known, &self.ctes);
                names(s, &relations);
            }
            _ => {}
        }
    }

    fn select(&mut self, s: &mut Select, order: &mut Option<OrderBy>, relations: &[Relation], outermost: bool) -> Result<()> {
        self.joins(s, relations);
        using::settle(s, order, relations)?;
        let GroupByExpr::Expressions(groups, _) = &s.group_by else {
            names(s, relations);
            return Ok(());
        };
        let window = |e: &Expr| matches!(e, Expr::Function(f) if called(f).is_some_and(|n| WINDOWS.iter().any(|w| w.eq_ignore_ascii_case(&n))));
        let found: Vec<usize> = (0..groups.len()).filter(|i| window(&groups[*i])).collect();
        let at = match found.as_slice() {
            [] => {
                names(s, relations);
                return Ok(());
            }
            [at] => *at,
            _ => return Err(Error::invalid_arg("a query has one window")),
        };
        Self::window(s, at, order, relations, outermost)
    }

    /// Takes the window out of GROUP BY and puts the start of each row's windows there.
    fn window(s: &mut Select, at: usize, order: &mut Option<OrderBy>, relations: &[Relation], outermost: bool) -> Result<()> {
        let GroupByExpr::Expressions(groups, _) = &mut s.group_by else { return Ok(()) };
        let Expr::Function(f) = groups[at].clone() else { return Ok(()) };
        let kind = called(&f).unwrap_or_default().to_ascii_uppercase();
        let mut given: Vec<Expr> = args(&f).into_iter().cloned().collect();
        if given.len() == if kind == "HOP" { 2 } else { 1 } {
            let Some(first) = relations.first() else { return Err(Error::invalid_arg(format!("{kind} wants a stream to read"))) };
            if first.known.is_none() {
                return Err(Error::invalid_arg(format!("{kind} goes by a time: name its column, as {kind}(at, '10 seconds')")));
            }
            given.insert(0, Expr::CompoundIdentifier(vec![first.shown.clone(), Ident::new(PSEUDO[0].0)]));
        }
        let (time, size) = (given[0].clone(), given[1].clone());
        let start = if kind == "TUMBLE" {
            call("time_bucket", vec![size.clone(), time.clone()])
        } else {
            call(WINDOW, std::iter::once(text(&kind)).chain(given).collect())
        };
        let end = if kind == "SESSION" { call("max", vec![time]) } else { binary(start.clone(), BinaryOperator::Plus, size) };
        groups[at] = start.clone();
        let groups: Vec<Expr> = groups.iter().enumerate().filter(|(i, _)| *i != at).map(|(_, e)| e.clone()).collect();
        // An ordinal means a column as it was written.
        let items = s.projection.clone();
        let ordinal = |e: &Expr| -> Option<Expr> {
            let Expr::Value(v) = e else { return None };
            let Value::Number(n, _) = &v.value else { return None };
            match items.get(n.parse::<usize>().ok()?.checked_sub(1)?)? {
                SelectItem::UnnamedExpr(e) | SelectItem::ExprWithAlias { expr: e, .. } => Some(e.clone()),
                _ => None,
            }
        };
        if let Some(OrderBy { kind: OrderByKind::Expressions(list), .. }) = order {
            list.iter_mut().for_each(|o| o.expr = ordinal(&o.expr).unwrap_or_else(|| o.expr.clone()));
        }
        if outermost && !s.projection.iter().any(|i| matches!(i, SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..))) {
            whole_key(s, groups.iter().map(|g| ordinal(g).unwrap_or_else(|| g.clone())));
        }
        names(s, relations);
        let mut bounds = Each(|e: &mut Expr| {
            let name = match e {
                Expr::Identifier(i) => i.value.as_str(),
                Expr::CompoundIdentifier(parts) => parts.last().map_or("", |p| p.value.as_str()),
                _ => "",
            };
            match name {
                "window_start" => *e = start.clone(),
                "window_end" => *e = Expr::Nested(Box::new(end.clone())),
                _ => {}
            }
        });
        for i in &mut s.projection {
            if let SelectItem::UnnamedExpr(Expr::Identifier(n)) = i
                && (n.value == "window_start" || n.value == "window_end")
            {
                *i = SelectItem::ExprWithAlias { expr: Expr::Identifier(n.clone()), alias: n.clone() };
            }
        }
        let _ = walk_items(&mut s.projection, &mut bounds);
        let mut others: Vec<&mut Expr> = s.having.iter_mut().collect();
        if let Some(OrderBy { kind: OrderByKind::Expressions(list), .. }) = order {
            others.extend(list.iter_mut().map(|o| &mut o.expr));
        }
        for e in others {
            let _ = walk_expr(e, &mut bounds);
        }
        Ok(())
    }

    /// `JOIN b WITHIN '10s' ON ...`: the right row's time is so near to the left one's.
    fn joins(&mut self, s: &mut Select, relations: &[Relation]) {
        let Some(left) = relations.first().map(|r| r.shown.clone()) else { return };
        for j in s.from.iter_mut().flat_map(|f| &mut f.joins) {
            let Some(right) = relation(&j.relation, self.known, &self.ctes) else { continue };
            let Some((_, (before, after))) = self.within.iter().find(|(at, _)| *at == right.place && at.line > 0) else { continue };
            let time = |of: &Ident| Expr::CompoundIdentifier(vec![of.clone(), Ident::new(PSEUDO[0].0)]);
            let near = Expr::Between {
                expr: Box::new(time(&right.shown)),
                negated: false,
                low: Box::new(binary(time(&left), BinaryOperator::Minus, number(*before))),
                high: Box::new(binary(time(&left), BinaryOperator::Plus, number(*after))),
            };
            if let JoinOperator::Join(c)
            | JoinOperator::Inner(c)
            | JoinOperator::Left(c)
            | JoinOperator::LeftOuter(c)
            | JoinOperator::Right(c)
            | JoinOperator::RightOuter(c)
            | JoinOperator::FullOuter(c) = &mut j.join_operator
                && let JoinConstraint::On(on) = c
            {
                *on = binary(Expr::Nested(Box::new(on.clone())), BinaryOperator::And, near);
            }
        }
    }

    /// Groups come by their columns, and rows of a table by its key: the same question has the same answer.
    fn order(s: &Select, relations: &[Relation]) -> Option<OrderBy> {
        let by = |list: Vec<Expr>| {
            let one = |expr| OrderByExpr { expr, options: OrderByOptions { sort: None, nulls_first: None }, with_fill: None };
            (!list.is_empty()).then(|| OrderBy { kind: OrderByKind::Expressions(list.into_iter().map(one).collect()), interpolate: None })
        };
        if s.distinct.is_some() {
            return None;
        }
        match &s.group_by {
            GroupByExpr::Expressions(groups, more) if !groups.is_empty() => {
                let simple =
                    more.is_empty() && !groups.iter().any(|g| matches!(g, Expr::GroupingSets(_) | Expr::Cube(_) | Expr::Rollup(_) | Expr::Tuple(_)));
                // In ORDER BY a column's name means the one that is selected.
                let taken = |i: &Ident| {
                    s.projection.iter().any(|p| {
                        matches!(p, SelectItem::ExprWithAlias { expr, alias }
                        if alias.value == i.value && !matches!(expr, Expr::Identifier(x) if x.value == i.value))
                    })
                };
                let (mut named, mut other) = (groups.clone(), false);
                let mut look = Each(|e: &mut Expr| other |= matches!(e, Expr::Identifier(i) if taken(i)));
                for e in &mut named {
                    let _ = walk_expr(e, &mut look);
                }
                let alone = groups.iter().all(|g| matches!(g, Expr::Identifier(_)));
                if simple && (alone || !other) { by(groups.clone()) } else { None }
            }
            _ => match relations {
                [Relation { shown, known: Some(k), .. }] if k.table && plain(s) => {
                    by(k.key.iter().map(|c| Expr::CompoundIdentifier(vec![shown.clone(), Ident::with_quote('"', c)])).collect())
                }
                _ => None,
            },
        }
    }

    /// What an expression is called here and by others.
    fn expression(&mut self, e: &mut Expr) -> Result<()> {
        match e {
            Expr::Identifier(i) => self.pseudo |= is_pseudo(i),
            Expr::CompoundIdentifier(parts) => self.pseudo |= parts.iter().any(is_pseudo),
            Expr::Cast { expr, data_type, format: None, .. } => {
                if let Ok(ty) = type_of(data_type) {
                    let day = *data_type == DataType::Date;
                    *e = call(CAST, vec![(**expr).clone(), text(&ty.to_string())]);
                    if day {
                        *e = call("date_trunc", vec![text("day"), e.clone()]);
                    }
                }
            }
            // As two comparisons, which say what stands beside a time, a decimal or JSON.
            Expr::Between { expr, negated, low, high } if same_each_time(expr) => {
                let side = |op, with: &Expr| binary((**expr).clone(), op, with.clone());
                let within = binary(side(BinaryOperator::GtEq, low), BinaryOperator::And, side(BinaryOperator::LtEq, high));
                let within = Expr::Nested(Box::new(within));
                *e = if *negated { Expr::UnaryOp { op: UnaryOperator::Not, expr: Box::new(within) } } else { within };
            }
            Expr::Like { pattern, escape_char, .. } | Expr::ILike { pattern, escape_char, .. } => {
                if let Some(by) = escape_char.take() {
                    **pattern = text(&like_pattern(pattern, &by)?);
                }
            }
            Expr::Function(f) => return self.function(f),
            _ => {}
        }
        Ok(())
    }
    /// `arg_max(item, price)` is the first value by the price, the greatest first. Who has no price is not asked.
    fn by_another(f: &mut Function, last: bool) -> Result<()> {
        let name = f.name.to_string();
        let FunctionArguments::List(list) = &mut f.args else { return Ok(()) };
        let (2, Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(by)))) = (list.args.len(), list.args.pop()) else {
            return Err(Error::invalid_arg(format!("{name} takes two columns: what is shown, and by what")));
        };
        let options = OrderByOptions { sort: last.then_some(OrderBySort::Desc), nulls_first: Some(false) };
        list.clauses.push(FunctionArgumentClause::OrderBy(vec![OrderByExpr { expr: by, options, with_fill: None }]));
        f.name = ObjectName::from(vec![Ident::new("first_value")]);
        f.null_treatment = Some(NullTreatment::IgnoreNulls);
        Ok(())
    }
    fn function(&mut self, f: &mut Function) -> Result<()> {
        let Some(name) = called(f) else { return Ok(()) };
        if name == "reduce" {
            return Err(Error::invalid_arg("reduce() is of queries that go on: write EMIT CHANGES behind the query"));
        }
        if let Some(last) = by_another(&name) {
            return Self::by_another(f, last);
        }
        let Some(known) = agg::named(&name) else { return Ok(()) };
        let windowed = f.over.is_some();
        let named = match known {
            "mean" => "avg",
            "first" => "first_value",
            "last" => "last_value",
            "collect" => "array_agg",
            "count_distinct" => "count",
            "quantile" => "percentile_cont",
            "variance" => "var",
            other => other,
        };
        f.name = ObjectName::from(vec![Ident::new(named)]);
        let FunctionArguments::List(list) = &mut f.args else { return Ok(()) };
        if known == "count_distinct" {
            list.duplicate_treatment = Some(DuplicateTreatment::Distinct);
        }
        if known == "string_agg" && list.args.len() == 1 {
            list.args.push(FunctionArg::Unnamed(FunctionArgExpr::Expr(text(","))));
        }
        let ordered = !f.within_group.is_empty() || list.clauses.iter().any(|c| matches!(c, FunctionArgumentClause::OrderBy(_)));
        // By event time, and among equal times as they were written.
        if matches!(known, "first" | "last" | "collect" | "string_agg")
            && !windowed
            && !ordered
            && list.duplicate_treatment.is_none()
            && let Some(Some(of)) = self.times.last()
        {
            let by = |c: usize| OrderByExpr {
                expr: Expr::CompoundIdentifier(vec![of.clone(), Ident::new(PSEUDO[c].0)]),
                options: OrderByOptions { sort: None, nulls_first: None },
                with_fill: None,
            };
            list.clauses.push(FunctionArgumentClause::OrderBy(vec![by(0), by(3)]));
            self.pseudo = true;
        }
        Ok(())
    }
}

/// Whether an expression may be written twice.
fn same_each_time(e: &Expr) -> bool {
    let mut draws = false;
    let one = |e: &mut Expr| draws |= matches!(e, Expr::Function(f) if called(f).is_some_and(|n| functions::of_questions(&n).is_some()));
    let _ = walk_expr(&mut e.clone(), &mut Each(one));
    !draws
}

/// Whether an aggregate gives one column where another is greatest, or least.
fn by_another(name: &str) -> Option<bool> {
    match name {
        "arg_max" | "argmax" | "max_by" => Some(true),
        "arg_min" | "argmin" | "min_by" => Some(false),
        _ => None,
    }
}

fn is_pseudo(i: &Ident) -> bool {
    PSEUDO.iter().any(|(n, _)| *n == i.value)
}

/// Whether each row of the answer is one that is read.
fn plain(s: &Select) -> bool {
    let grouped = !matches!(&s.group_by, GroupByExpr::Expressions(g, _) if g.is_empty());
    let mut items = s.projection.clone();
    let mut aggregated = false;
    let one = |e: &mut Expr| {
        if let Expr::Function(f) = e {
            aggregated |= called(f).is_none_or(|n| functions::lookup(&n).is_none() && n != CAST);
        }
    };
    let _ = walk_items(&mut items, &mut Each(one));
    !grouped && !aggregated && s.distinct.is_none() && s.from.len() == 1 && s.from[0].joins.is_empty()
}

/// Gives each column a name of its own.
fn names(s: &mut Select, relations: &[Relation]) {
    let mut taken: Vec<String> = Vec::new();
    for (place, item) in s.projection.iter_mut().enumerate() {
        let SelectItem::UnnamedExpr(e) = item else {
            if let SelectItem::ExprWithAlias { alias, .. } = item {
                taken.push(alias.value.clone());
            }
            continue;
        };
        let given = default_name(e, place, relations);
        let own = match e {
            Expr::Identifier(i) => i.value.clone(),
            Expr::CompoundIdentifier(parts) => parts.last().map(|p| p.value.clone()).unwrap_or_default(),
            _ => String::new(),
        };
        let wanted = given.clone().unwrap_or_else(|| own.clone());
        let mut name = wanted.clone();
        if taken.contains(&name)
            && let Expr::CompoundIdentifier(parts) = e
            && given.is_none()
        {
            name = format!("{}_{own}", parts[0].value);
        }
        let mut n = 1;
        while taken.contains(&name) {
            name = format!("{wanted}_{n}");
            n += 1;
        }
        taken.push(name.clone());
        if given.is_some() || name != own {
            *item = SelectItem::ExprWithAlias { expr: e.clone(), alias: Ident::with_quote('"', name) };
        }
    }
}

/// The columns of groups by windows are there without being asked for: the groups, and the windows' bounds.
fn whole_key(s: &mut Select, groups: impl Iterator<Item = Expr>) {
    let mut rest = std::mem::take(&mut s.projection);
    let mut key = Vec::new();
    let bounds = ["window_start", "window_end"].map(ident);
    for (i, g) in groups.chain(bounds).enumerate() {
        let same = |item: &SelectItem| match item {
            SelectItem::UnnamedExpr(e) => *e == g,
            SelectItem::ExprWithAlias { expr, alias } => *expr == g || matches!(&g, Expr::Identifier(i) if i.value == alias.value),
            _ => false,
        };
        key.push(match rest.iter().position(same) {
            Some(at) => rest.remove(at),
            None if matches!(g, Expr::Identifier(_) | Expr::CompoundIdentifier(_)) => SelectItem::UnnamedExpr(g),
            None => SelectItem::ExprWithAlias { expr: g, alias: Ident::new(format!("group{i}")) },
        });
    }
    key.extend(rest);
    s.projection = key;
}

/// Makes `*` mean the declared columns, where those of every record are there too.
struct Stars<'a> {
    known: &'a dyn Fn(&str) -> Option<Known>,
    ctes: &'a [String],
}
impl Look for Stars<'_> {
    fn pre_visit_select(&mut self, s: &mut Select) -> ControlFlow<Error> {
        let relations = relations(s, self.known, self.ctes);
        let but = || ExcludeSelectItem::Multiple(PSEUDO.iter().map(|(n, _)| ObjectName::from(vec![Ident::new(*n)])).collect());
        let of = |r: &Relation| {
            let opt_exclude = r.known.is_some().then(but);
            let name = ObjectName::from(vec![r.shown.clone()]);
            SelectItem::QualifiedWildcard(
                SelectItemQualifiedWildcardKind::ObjectName(name),
                WildcardAdditionalOptions { opt_exclude, ..WildcardAdditionalOptions::default() },
            )
        };
        let mut items = Vec::new();
        for item in std::mem::take(&mut s.projection) {
            match item {
                SelectItem::Wildcard(o) if o.opt_exclude.is_none() && o.opt_except.is_none() => items.extend(relations.iter().map(of)),
                // What USING put there leaves out more than those of every record.
                SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(n), mut o) if o.opt_exclude.is_some() => {
                    let topic = relations
                        .iter()
                        .any(|r| r.known.is_some() && n.0.last().and_then(|p| p.as_ident()).is_some_and(|i| i.value == r.shown.value));
                    if let (true, Some(ExcludeSelectItem::Multiple(names)), ExcludeSelectItem::Multiple(more)) = (topic, &mut o.opt_exclude, but()) {
                        names.extend(more);
                    }
                    items.push(SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(n), o));
                }
                SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(n), o) if o.opt_exclude.is_none() => {
                    match relations.iter().find(|r| n.0.last().and_then(|p| p.as_ident()).is_some_and(|i| i.value == r.shown.value)) {
                        Some(r) => items.push(of(r)),
                        None => items.push(SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(n), o)),
                    }
                }
                other => items.push(other),
            }
        }
        s.projection = items;
        ControlFlow::Continue(())
    }
}

/// The settings of DataFusion with which a question means what it means in streams; whoever has one of his own sets them too.
pub const SETTINGS: [(&str, &str); 4] = [
    ("datafusion.sql_parser.enable_ident_normalization", "false"),
    ("datafusion.sql_parser.map_string_types_to_utf8view", "false"),
    ("datafusion.execution.parquet.schema_force_view_types", "false"),
    ("datafusion.catalog.information_schema", "false"),
];

/// What a name stands for in a catalog: as it is written, else the only one that is equal but for case.
pub fn named(catalog: &Catalog, name: &str) -> Option<(String, Source)> {
    let source = |e: &Entry| e.source.clone().map(|s| (e.name.clone(), s));
    if let Some(e) = catalog.entries().find(|e| e.name == name) {
        return source(e);
    }
    let meant = but_for_case(name, catalog.entries().map(|e| e.name.as_str()))?;
    catalog.entries().find(|e| e.name == meant).and_then(source)
}
/// The only one of `names` that is equal but for case.
pub fn but_for_case<'a>(name: &str, names: impl Iterator<Item = &'a str>) -> Option<String> {
    let mut found: Vec<&str> = names.filter(|n| *n != name && n.eq_ignore_ascii_case(name)).collect();
    found.dedup();
    if let [one] = found.as_slice() { Some((*one).to_owned()) } else { None }
}

/// The names in FROM that are no subquery's, each once, and where they stand.
pub fn relations_of(tree: &Statement) -> Vec<(String, Place)> {
    struct Names(Vec<String>, Vec<(String, Place)>);
    impl Look for Names {
        fn pre_visit_query(&mut self, q: &mut Query) -> ControlFlow<Error> {
            self.0.extend(q.with.iter().flat_map(|w| w.cte_tables.iter().map(|c| c.alias.name.value.clone())));
            ControlFlow::Continue(())
        }
        fn pre_visit_table_factor(&mut self, t: &mut TableFactor) -> ControlFlow<Error> {
            if let TableFactor::Table { name, args: None, .. } = t
                && let [part] = name.0.as_slice()
                && let Some(i) = part.as_ident()
                && !self.0.contains(&i.value)
                && !self.1.iter().any(|(n, _)| *n == i.value)
            {
                self.1.push((i.value.clone(), Place { line: i.span.start.line, column: i.span.start.column }));
            }
            ControlFlow::Continue(())
        }
    }
    let mut names = Names(Vec::new(), Vec::new());
    let _ = walk(&mut tree.clone(), &mut names);
    names.1
}

/// Writes a name without quotes otherwise; whether there was one.
pub fn rename(tree: &mut Statement, name: &str, to: &str) -> bool {
    let mut found = false;
    let mut one = |i: &mut Ident| {
        if i.value == name && i.quote_style.is_none() {
            *i = Ident { value: to.to_owned(), quote_style: None, span: i.span };
            found = true;
        }
    };
    let each = |e: &mut Expr| match e {
        Expr::Identifier(i) => one(i),
        Expr::CompoundIdentifier(parts) => parts.iter_mut().for_each(&mut one),
        _ => {}
    };
    let _ = walk(tree, &mut Each(each));
    found
}

/// Where the name of a column or function stands in a question.
pub fn place(q: &Question, name: &str) -> Place {
    let mut at = None;
    let one = |e: &mut Expr| {
        let part = match e {
            Expr::Identifier(i) => Some(&*i).filter(|i| i.value == name),
            Expr::CompoundIdentifier(parts) => parts.iter().find(|i| i.value == name),
            Expr::Function(f) => f.name.0.iter().filter_map(|p| p.as_ident()).find(|i| i.value.eq_ignore_ascii_case(name)),
            _ => None,
        };
        if let Some(i) = part.filter(|i| i.span.start.line > 0) {
            at.get_or_insert(Place { line: i.span.start.line, column: i.span.start.column });
        }
    };
    let _ = walk(&mut (*q.tree).clone(), &mut Each(one));
    at.unwrap_or(q.place)
}
