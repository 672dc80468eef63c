//! Rewrites a window in GROUP BY to standard grouping expressions.

use super::from::Relation;
use super::names::names;
use crate::nodes::{args, binary, call, called, ident, text};
use crate::walk::{ExprVisitor, walk_expr, walk_items};
use sqlparser::ast::{
    BinaryOperator, Expr, GroupByExpr, Ident, OrderBy, OrderByKind, Select, SelectItem, Value,
};
use wellhead_base::{Error, Result};
use wellhead_streams::sql::names::ordinal;

/// The start of a row's window: `wellhead_window('HOP', time, size, advance)`. It depends on other
/// rows, so it is a placeholder that `windows` replaces.
pub const WINDOW: &str = "wellhead_window";

const BOUNDS: [&str; 2] = ["window_start", "window_end"];

/// Takes the window out of GROUP BY and puts the start of each row's windows there.
pub fn window(
    s: &mut Select,
    at: usize,
    event_time: Option<Expr>,
    order: &mut Option<OrderBy>,
    relations: &[Relation],
    outermost: bool,
) -> Result<()> {
    let GroupByExpr::Expressions(groups, _) = &mut s.group_by else { return Ok(()) };
    let Expr::Function(f) = groups[at].clone() else { return Ok(()) };
    let kind = called(&f).unwrap_or_default().to_ascii_uppercase();
    let mut given: Vec<Expr> = args(&f).into_iter().cloned().collect();
    if given.len() == if kind == "HOP" { 2 } else { 1 } {
        let Some(event_time) = event_time else {
            return Err(Error::invalid_arg(format!(
                "{kind} needs a time: name its column, as {kind}(at, '10 seconds')"
            )));
        };
        given.insert(0, event_time);
    }
    let (time, size) = (given[0].clone(), given[1].clone());
    let start = if kind == "TUMBLE" {
        call("time_bucket", vec![size.clone(), time.clone()])
    } else {
        call(WINDOW, std::iter::once(text(&kind)).chain(given).collect())
    };
    let end = if kind == "SESSION" {
        call("max", vec![time])
    } else {
        binary(start.clone(), BinaryOperator::Plus, size)
    };
    // Ordinals refer to the select list as it was written, and `whole_key` reorders it.
    for group in groups.iter_mut() {
        resolve_ordinal(group, &s.projection)?;
    }
    if let Some(OrderBy { kind: OrderByKind::Expressions(list), .. }) = order {
        for key in list {
            // A position beyond the list refers to a column that `whole_key` adds.
            let _ = resolve_ordinal(&mut key.expr, &s.projection);
        }
    }
    groups[at] = start.clone();
    groups.retain(|g| !BOUNDS.map(ident).contains(g));
    let keys: Vec<Expr> = groups.iter().filter(|g| **g != start).cloned().collect();
    // A selected integer does not split groups, and the engine would read it as an ordinal again.
    groups.retain(|g| integer(g).is_none());
    if outermost
        && !s
            .projection
            .iter()
            .any(|i| matches!(i, SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..)))
    {
        whole_key(s, keys.into_iter());
    }
    names(s, relations);
    bounds(s, order, &start, &end);
    Ok(())
}

pub fn integer(e: &Expr) -> Option<i64> {
    let Expr::Value(v) = e else { return None };
    if let Value::Number(n, _) = &v.value { n.parse().ok() } else { None }
}

fn resolve_ordinal(e: &mut Expr, items: &[SelectItem]) -> Result<()> {
    let Some(position) = integer(e) else { return Ok(()) };
    let expr = |item: &SelectItem| match item {
        SelectItem::UnnamedExpr(e) | SelectItem::ExprWithAlias { expr: e, .. } => Ok(e.clone()),
        _ => Err(Error::invalid_arg("GROUP BY a position is not supported with * and a window")),
    };
    *e = ordinal(position, &items.iter().map(expr).collect::<Result<Vec<_>>>()?)?.clone();
    Ok(())
}

/// Replaces `window_start` and `window_end` with their expressions.
fn bounds(s: &mut Select, order: &mut Option<OrderBy>, start: &Expr, end: &Expr) {
    let mut bounds = ExprVisitor(|e: &mut Expr| {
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
}

/// A windowed aggregate implicitly selects its grouping columns and window bounds.
fn whole_key(s: &mut Select, groups: impl Iterator<Item = Expr>) {
    let mut rest = std::mem::take(&mut s.projection);
    let mut key = Vec::new();
    let bounds = BOUNDS.map(ident);
    for (i, g) in groups.chain(bounds).enumerate() {
        let same = |item: &SelectItem| match item {
            SelectItem::UnnamedExpr(e) => *e == g,
            SelectItem::ExprWithAlias { expr, alias } => {
                *expr == g || matches!(&g, Expr::Identifier(i) if i.value == alias.value)
            }
            _ => false,
        };
        key.push(match rest.iter().position(same) {
            Some(at) => rest.remove(at),
            None if matches!(g, Expr::Identifier(_) | Expr::CompoundIdentifier(_)) => {
                SelectItem::UnnamedExpr(g)
            }
            None => SelectItem::ExprWithAlias { expr: g, alias: Ident::new(format!("group{i}")) },
        });
    }
    key.extend(rest);
    s.projection = key;
}
