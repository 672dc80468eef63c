//! Lowers GROUP BY, its window and HAVING to plan nodes.

use super::scope::{Scope, rewrite, unique};
use super::{Relation, output, select, upstream};
use crate::agg::{self, aggregate_in};
use crate::expr::{Expr, Scalar, col};
use crate::plan::{self, Agg, Aggregate, NodeId, NodeOp, Plan, WINDOW_END, WINDOW_START};
use crate::sql::{Item, Position, Query, names};
use wellhead_base::{Error, Result};

pub(super) fn aggregate(
    plan: &mut Plan,
    q: &Query,
    from: &Relation,
    scope: &Scope<'_>,
    items: Vec<(String, Expr)>,
) -> Result<NodeId> {
    check_window_time(q, from)?;
    let groups = groups(q, scope, &items)?;
    let having = q.having.as_ref().map(|e| with_aliases(e, scope, &items)).transpose()?;
    let columns = aggregates(&items, having.as_ref())?;
    // After aggregation, only groups, window bounds and aggregate results are in scope.
    let after = |e: &Expr| {
        rewrite(e, &mut |part| {
            let result = columns
                .iter()
                .find(|(_, x)| x == part)
                .or_else(|| groups.iter().find(|(_, x)| x == part));
            if let Some((name, _)) = result {
                return Ok(Some(col(name)));
            }
            match part {
                Expr::Col(c) if q.window.is_some() && (c == WINDOW_START || c == WINDOW_END) => {
                    Ok(None)
                }
                Expr::Col(c) => Err(Error::invalid_arg(format!(
                    "the column \"{}\" is neither grouped by nor inside an aggregate",
                    label_of(c, scope)
                ))),
                _ => Ok(None),
            }
        })
    };
    let having =
        having.as_ref().map(after).transpose().map_err(|e| q.places.having.annotate(&e))?;
    let item_at = |name: &str| item_position(q, &items, name);
    let items: Vec<(String, Expr)> = items
        .iter()
        .map(|(n, e)| Ok((n.clone(), after(e).map_err(|e| item_at(n).annotate(&e))?)))
        .collect::<Result<_>>()?;
    let (mut node, columns) = compute_groups(plan, from, &groups, columns)?;
    let grace_ms = q.window.as_ref().map_or(0, |w| w.grace_ms.unwrap_or(from.grace_ms));
    let aggs = columns
        .iter()
        .map(|(n, e)| Ok((n.clone(), agg_of(e, q, from)?)))
        .collect::<Result<Vec<_>>>()?;
    let op = Aggregate {
        by: groups.iter().map(|(n, _)| n.clone()).collect(),
        window: q.window.as_ref().map(|w| w.window),
        grace_ms,
        columns: aggs,
        emit: q.emit.unwrap_or_default(),
    };
    // Check each aggregate alone to attribute errors to it. Any remaining error is in the window or
    // the groups.
    for c in &op.columns {
        let (mut alone, node) = upstream(plan, node);
        alone.push(
            NodeOp::Aggregate(Aggregate {
                columns: vec![c.clone()],
                window: None,
                grace_ms: 0,
                emit: plan::Emit::Changes,
                ..op.clone()
            }),
            vec![node],
        );
        alone.check().map_err(|e| item_at(&c.0).annotate(&e))?;
    }
    node = plan.push(NodeOp::Aggregate(op), vec![node]);
    output(plan, node).map_err(|e| q.places.window.annotate(&e))?;
    if let Some(when) = having {
        node = plan.push(NodeOp::Filter { when }, vec![node]);
    }
    let (schema, _) = output(plan, node).map_err(|e| q.places.having.annotate(&e))?;
    let key = |n: &str| schema.key_fields().iter().any(|f| f.name == n);
    let values: Vec<&(String, Expr)> =
        items.iter().filter(|(n, e)| !(key(n) && *e == col(n))).collect();
    let same = values.len() == schema.value_fields().len()
        && values.iter().zip(schema.value_fields()).all(|((n, e), f)| *n == f.name && *e == col(n));
    select(plan, node, &schema, items.clone(), same)
}

/// The column of `TUMBLE(column, ...)` must be the event time, by which windows are assigned.
fn check_window_time(q: &Query, from: &Relation) -> Result<()> {
    let Some(written) = q.window.as_ref().and_then(|w| w.time.as_deref()) else { return Ok(()) };
    let name = written.strip_prefix(&format!("{}.", q.from.qualifier())).unwrap_or(written);
    let why = if written == "_timestamp" {
        return Ok(());
    } else if q.joins.iter().any(|j| j.within.is_some()) {
        format!(
            "a window by the column {written} is not supported after a join of two streams: omit \
             the column to use the event time of the joined row, the later one of its two sides"
        )
    } else if name == "_timestamp" || names::find(name, from.time.as_deref().into_iter()).is_some()
    {
        return Ok(());
    } else {
        format!(
            "a window uses the event time of {}, which is {}: omit the column, or declare the \
             stream WITH (timestamp = '{name}')",
            q.from.name,
            from.time.as_ref().map_or("the record timestamp".to_owned(), |t| format!("\"{t}\""))
        )
    };
    Err(q.places.window.annotate(&Error::invalid_arg(why)))
}

/// Resolves an expression of GROUP BY or HAVING, which may use the select list's aliases. An input
/// column hides an alias of the same name.
fn with_aliases(e: &Expr, scope: &Scope<'_>, items: &[(String, Expr)]) -> Result<Expr> {
    let alias = |name: &str| {
        let (alias, value) = &items[names::find(name, items.iter().map(|(n, _)| n.as_str()))?];
        let input = scope.column_of(&col(name)).map(|c| &scope.columns[c].name);
        input.is_none_or(|input| input != name && alias == name).then_some(value)
    };
    rewrite(e, &mut |part| {
        let aggregate = aggregate_in(part) == Some(part);
        if aggregate || part.columns().iter().all(|c| alias(c).is_none()) {
            return scope.resolve(part).map(Some);
        }
        Ok(if let Expr::Col(name) = part { alias(name).cloned() } else { None })
    })
}

/// The groups, by the names that SELECT gives them.
fn groups(q: &Query, scope: &Scope<'_>, items: &[(String, Expr)]) -> Result<Vec<(String, Expr)>> {
    let mut groups: Vec<(String, Expr)> = Vec::new();
    for (i, written) in q.group_by.iter().enumerate() {
        let at = q.places.groups.get(i).copied().unwrap_or_default();
        let group = match written {
            // Releases 1 and 2, like ksqlDB, read `SELECT count(*) ... GROUP BY 1` as one group.
            Expr::Lit(Scalar::Int(1)) if items.iter().all(|(_, e)| aggregate_in(e).is_some()) => {
                written.clone()
            }
            Expr::Lit(Scalar::Int(n)) => {
                names::ordinal(*n, items).map_err(|e| at.annotate(&e))?.1.clone()
            }
            other => with_aliases(other, scope, items)?,
        };
        if let Some(e) = aggregate_in(&group) {
            return Err(at.annotate(&Error::invalid_arg(format!(
                "GROUP BY {written} refers to the aggregate {e}, which cannot be grouped by"
            ))));
        }
        let bound = q.window.is_some() && [col(WINDOW_START), col(WINDOW_END)].contains(&group);
        let name = match (items.iter().find(|(_, e)| *e == group), &group) {
            (_, Expr::Col(field)) if bound && scope.held_by(field, &scope.all()).is_empty() => {
                continue;
            }
            _ if groups.iter().any(|(_, e)| *e == group) => continue,
            (Some((name, _)), _) => name.clone(),
            (None, Expr::Col(field)) => label_of(field, scope).to_owned(),
            (None, _) => format!("group{i}"),
        };
        let taken = |n: &str| groups.iter().chain(items).any(|(name, e)| name == n && *e != group);
        groups.push((unique(name, taken), group));
    }
    Ok(groups)
}

/// The SQL name of a field.
fn label_of<'a>(field: &'a str, scope: &'a Scope<'_>) -> &'a str {
    scope.held_by(field, &scope.all()).first().map_or(field, |c| &scope.columns[*c].label)
}

/// Adds the groups that are not fields yet. A group may take the name of a field that an aggregate
/// reads, as in `SELECT n % 10 AS n, sum(n)`; that aggregate is returned reading a copy.
fn compute_groups(
    plan: &mut Plan,
    from: &Relation,
    groups: &[(String, Expr)],
    mut aggregates: Vec<(String, Expr)>,
) -> Result<(NodeId, Vec<(String, Expr)>)> {
    let schema = &from.schema;
    let is_key = |name: &str| schema.index(name).is_some_and(|i| i < schema.key_len());
    let new = |(name, e): &&(String, Expr)| *e != col(name) || schema.index(name).is_none();
    let computed: Vec<(String, Expr)> = groups.iter().filter(new).cloned().collect();
    // Only SelectKey can replace a key field, and it drops the rest of the old key.
    let rekeys = computed.iter().any(|(name, _)| is_key(name));
    let mut columns = if rekeys { Vec::new() } else { computed.clone() };
    for name in schema.fields().iter().map(|f| f.name.as_str()) {
        let lost = computed.iter().any(|(n, _)| n == name) || (rekeys && is_key(name));
        if lost && aggregates.iter().any(|(_, e)| e.columns().contains(name)) {
            let copy = unique(format!("_input_{name}"), |n| schema.index(n).is_some());
            for (_, e) in &mut aggregates {
                *e = rewrite(e, &mut |e| Ok((*e == col(name)).then(|| col(&copy))))?;
            }
            columns.push((copy, col(name)));
        }
    }
    let mut node = from.node;
    if !columns.is_empty() {
        node = plan.push(NodeOp::Select { columns, keep: true }, vec![node]);
    }
    if rekeys {
        node = plan.push(NodeOp::SelectKey { columns: groups.to_vec() }, vec![node]);
    }
    Ok((node, aggregates))
}

/// The distinct aggregates of SELECT and HAVING. One that is a whole select item takes its name.
fn aggregates(items: &[(String, Expr)], having: Option<&Expr>) -> Result<Vec<(String, Expr)>> {
    let mut columns: Vec<(String, Expr)> = Vec::new();
    for (name, e) in items {
        if aggregate_in(e) == Some(e) && !columns.iter().any(|(_, x)| x == e) {
            columns.push((name.clone(), e.clone()));
        }
    }
    for e in items.iter().map(|(_, e)| e).chain(having) {
        e.walk(&mut |part| {
            if aggregate_in(part) == Some(part) && !columns.iter().any(|(_, x)| x == part) {
                columns.push((format!("_agg{}", columns.len()), part.clone()));
            }
        });
    }
    if columns.is_empty() {
        return Err(Error::invalid_arg(
            "GROUP BY without an aggregate: select count(*) or another one",
        ));
    }
    Ok(columns)
}

/// The source position of the select item with this name.
fn item_position(q: &Query, items: &[(String, Expr)], name: &str) -> Position {
    let called = |i: &Item| matches!(i, Item::Expr { name: Some(n), .. } if n == name);
    let column = |i: &Item| match i {
        Item::Expr { expr: Expr::Col(c), name: None } => c.rsplit('.').next() == Some(name),
        _ => false,
    };
    let one_for_one = q.items.len() == items.len();
    let at = q.items.iter().position(called).or_else(|| q.items.iter().position(column));
    at.or_else(|| items.iter().position(|(n, _)| n == name).filter(|_| one_for_one))
        .and_then(|i| q.places.items.get(i).copied())
        .unwrap_or_default()
}

fn agg_of(e: &Expr, q: &Query, from: &Relation) -> Result<Agg> {
    let Expr::Call { name, args } = e else {
        return Err(Error::invalid_arg(format!("{e} is not an aggregate")));
    };
    debug_assert!(agg::FUNCTIONS.contains(&name.as_str()));
    let param = match (agg::is_percentile(name), args.get(1)) {
        (true, Some(Expr::Lit(Scalar::Float(p)))) => Some(*p),
        (true, Some(Expr::Lit(Scalar::Int(p)))) => Some(*p as f64),
        _ => None,
    };
    let reduce =
        if matches!(name.as_str(), "reduce" | "string_agg") { args.get(1).cloned() } else { None };
    let event_time = |key: &agg::SortKey| {
        let declared = from.time.as_ref().filter(|_| q.joins.is_empty());
        !key.descending
            && (key.expr == col("_timestamp") || declared.is_some_and(|t| key.expr == col(t)))
    };
    let arg = args.first().map(agg::Modifiers::split).map(|(value, mut modifiers)| {
        // Event time is the default order, so these keep the state of releases 1 and 2.
        if !from.table
            && matches!(agg::family(name), "first" | "last")
            && modifiers.order_by.iter().all(event_time)
        {
            modifiers.order_by.clear();
        }
        modifiers.wrap(value.clone())
    });
    Ok(Agg { function: name.clone(), arg, param, reduce })
}
