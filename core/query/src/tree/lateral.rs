//! Rewrites UNNEST of a column in FROM, which DataFusion cannot execute, to `unnest()` in a
//! subquery of the relation that has the column.

use super::from::{alias, factors, factors_mut, name_subqueries, qualifier, wrap};
use super::subqueries::output_name;
use super::wildcards::{exclude_from, expand_wildcards, wildcard_qualifier};
use crate::nodes::{binary, call, number, text};
use crate::walk::{ExprVisitor, visit_own_expressions, walk_expr};
use sqlparser::ast::{
    AccessExpr, BinaryOperator, Expr, Ident, JoinConstraint, JoinOperator, OrderBy, OrderByKind,
    Select, SelectItem, Subscript, TableFactor, Value,
};
use wellhead_base::{Error, Result};
use wellhead_streams::sql::{Position, names};

pub fn rewrite(s: &mut Select, order: &mut Option<OrderBy>) -> Result<()> {
    loop {
        let found = factors(s)
            .enumerate()
            .skip(1)
            .find_map(|(nth, table)| Some((nth, first_column(table)?)));
        let Some((nth, column)) = found else { return Ok(()) };
        let at = Position { line: column.span.start.line, column: column.span.start.column };
        fold(s, order, nth, &column).map_err(|e| at.annotate(&e))?;
    }
}

/// The first name in the arguments of an UNNEST: a qualifier or a column.
fn first_column(table: &TableFactor) -> Option<Ident> {
    let TableFactor::UNNEST { array_exprs, with_ordinality, .. } = table else { return None };
    let mut found = None;
    let mut each = ExprVisitor(|e: &mut Expr| found = found.take().or(parts(e).first().cloned()));
    array_exprs.clone().iter_mut().for_each(|e| drop(walk_expr(e, &mut each)));
    found.or(with_ordinality.then(|| Ident::new("")))
}

fn parts(e: &Expr) -> &[Ident] {
    match e {
        Expr::Identifier(name) => std::slice::from_ref(name),
        Expr::CompoundIdentifier(parts) => parts,
        _ => &[],
    }
}

fn unsupported(what: &str) -> Error {
    Error::invalid_arg(format!(
        "UNNEST {what} is not supported in a one-off query: use unnest(list) in the select list \
         of a subquery"
    ))
}

fn fold(s: &mut Select, order: &mut Option<OrderBy>, nth: usize, column: &Ident) -> Result<()> {
    name_subqueries(s);
    for table in factors_mut(s) {
        if let TableFactor::UNNEST { alias: name @ None, .. } = table {
            *name = Some(alias(Ident::new("unnest")));
        }
    }
    expand_wildcards(s);
    let is_named = |table| qualifier(table).is_some_and(|q| q.value == column.value);
    let owner_at = factors(s).take(nth).position(is_named).unwrap_or(0);
    let (table, outer) = remove(s, nth, owner_at)?;
    let TableFactor::UNNEST { alias: Some(given), array_exprs: mut lists, with_ordinality, .. } =
        table
    else {
        unreachable!("it is an UNNEST with an alias")
    };
    let mut names: Vec<Ident> = given.columns.iter().map(|c| c.name.clone()).collect();
    if names.is_empty() {
        names.push(given.name.clone());
        names.extend(with_ordinality.then(|| Ident::new("ordinality")));
    }
    if with_ordinality {
        let length = |list: &Expr| {
            call("arrow_cast", vec![call("array_length", vec![list.clone()]), text("Int64")])
        };
        let longest = call("greatest", lists.iter().map(length).chain([number(0)]).collect());
        lists
            .push(call("range", vec![number(1), binary(longest, BinaryOperator::Plus, number(1))]));
    }
    if names.len() != lists.len() {
        return Err(unsupported("with other than one name per list"));
    }
    // Lists advance together, so one more with one element keeps a row whose lists are empty.
    lists.extend(outer.then(|| call("make_array", vec![number(0)])));
    let fields: Vec<Ident> = (0..lists.len())
        .map(|i| Ident::with_quote('"', format!("_{}_{i}", given.name.value)))
        .collect();

    let table = factors_mut(s).nth(owner_at).expect("it precedes the UNNEST");
    let owner = alias(qualifier(table).ok_or_else(|| unsupported("of this relation"))?).name;
    let element = |(list, field): (Expr, &Ident)| SelectItem::ExprWithAlias {
        expr: call("unnest", vec![list]),
        alias: field.clone(),
    };
    wrap(table, "*", "")?.projection.extend(lists.into_iter().zip(&fields).map(element));
    exclude_from(s, Some(&owner), &fields);
    let values =
        fields.into_iter().map(|field| Expr::CompoundIdentifier(vec![owner.clone(), field]));
    Elements { qualifier: given.name, columns: names.into_iter().zip(values).collect() }
        .bind(s, order);
    Ok(())
}

/// Removes the `nth` item of FROM, and returns it with whether it had a LEFT JOIN.
fn remove(s: &mut Select, nth: usize, owner: usize) -> Result<(TableFactor, bool)> {
    use JoinOperator as J;
    let places = s
        .from
        .iter()
        .enumerate()
        .flat_map(|(f, from)| (0..=from.joins.len()).map(move |j| (f, j.checked_sub(1))));
    let places: Vec<(usize, Option<usize>)> = places.take(nth + 1).collect();
    let (mut condition, mut outer, mut padded) = (None, false, false);
    for (i, (from, join)) in places.iter().enumerate().skip(owner) {
        let (on, left) = match join.map(|join| &s.from[*from].joins[join].join_operator) {
            None => (&JoinConstraint::None, false),
            Some(J::Join(on) | J::Inner(on) | J::CrossJoin(on)) => (on, false),
            Some(J::Left(on) | J::LeftOuter(on)) => (on, true),
            Some(_) => return Err(unsupported("in or after a RIGHT or FULL JOIN")),
        };
        (condition, outer, padded) = (Some(on.clone()), left, padded || (left && i == owner));
    }
    if padded && !outer {
        return Err(unsupported("of the right side of a LEFT JOIN"));
    }
    let pads_left = |join: &sqlparser::ast::Join| {
        matches!(join.join_operator, J::Right(_) | J::RightOuter(_) | J::FullOuter(_))
    };
    match condition {
        None | Some(JoinConstraint::None) => {}
        Some(JoinConstraint::On(Expr::Value(v))) if v.value == Value::Boolean(true) => {}
        Some(JoinConstraint::On(on))
            if !outer && !s.from.iter().flat_map(|f| &f.joins).any(pads_left) =>
        {
            let all = s.selection.take().into_iter().chain([on]).map(|e| Expr::Nested(Box::new(e)));
            s.selection = all.reduce(|a, b| binary(a, BinaryOperator::And, b));
        }
        Some(_) => return Err(unsupported("with this join condition")),
    }
    Ok(match places[nth] {
        (from, Some(join)) => (s.from[from].joins.remove(join).relation, outer),
        (from, None) => {
            let removed = s.from.remove(from);
            s.from[from - 1].joins.extend(removed.joins);
            (removed.relation, outer)
        }
    })
}

/// The columns of an UNNEST, each with the expression that now holds it.
struct Elements {
    qualifier: Ident,
    columns: Vec<(Ident, Expr)>,
}

impl Elements {
    fn bind(&self, s: &mut Select, order: &mut Option<OrderBy>) {
        let named = |alias: &Ident, expr: &Expr| SelectItem::ExprWithAlias {
            expr: expr.clone(),
            alias: alias.clone(),
        };
        for item in std::mem::take(&mut s.projection) {
            let is_all = matches!(item, SelectItem::Wildcard(_));
            let is_own = wildcard_qualifier(&item) == Some(&self.qualifier.value);
            match (&item, output_name(&item)) {
                (SelectItem::UnnamedExpr(e), Some(name)) if self.value(e).is_some() => {
                    s.projection.push(named(name, e));
                }
                _ if is_own => {}
                _ => s.projection.push(item),
            }
            if is_all || is_own {
                s.projection.extend(self.columns.iter().map(|(name, value)| named(name, value)));
            }
        }
        let mut replace = |e: &mut Expr| {
            if let Some(value) = self.value(e) {
                *e = value;
            }
        };
        visit_own_expressions(s, &mut None, &mut replace);
        if let Some(OrderBy { kind: OrderByKind::Expressions(keys), .. }) = order {
            let is_selected = |e: &Expr| {
                s.projection.iter().filter_map(output_name).any(|name| parts(e) == [name.clone()])
            };
            for key in keys.iter_mut().filter(|key| !is_selected(&key.expr)) {
                let _ = walk_expr(&mut key.expr, &mut ExprVisitor(&mut replace));
            }
        }
    }

    /// The value of `[qualifier.]column[.member ...]`.
    fn value(&self, e: &Expr) -> Option<Expr> {
        let find = |name: &Ident| {
            names::find(&name.value, self.columns.iter().map(|(n, _)| n.value.as_str()))
        };
        let (column, members) = match parts(e) {
            [of, name, rest @ ..] if of.value == self.qualifier.value && find(name).is_some() => {
                (find(name)?, rest)
            }
            [name, rest @ ..] => (find(name)?, rest),
            [] => return None,
        };
        let value = self.columns[column].1.clone();
        if members.is_empty() {
            return Some(value);
        }
        let member =
            |name: &Ident| AccessExpr::Subscript(Subscript::Index { index: text(&name.value) });
        Some(Expr::CompoundFieldAccess {
            root: Box::new(value),
            access_chain: members.iter().map(member).collect(),
        })
    }
}
