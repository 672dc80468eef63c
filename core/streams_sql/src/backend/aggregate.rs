//! Plans GROUP BY and HAVING.

use super::block::{Block, Results};
use super::relation::{unique, upstream};
use super::scope::{Scope, rename, try_rewrite};
use super::window_functions::agg_of;
use super::{Items, Relation, clock, output, window};
use crate::Position;
use crate::expr::{Expr, call, col};
use crate::plan::agg::{self, aggregate_in};
use crate::plan::{Agg, Aggregate, Emit, NodeId, NodeOp, Plan};
use wellhead_base::{Error, Result};
use wellhead_sql::plan::{ColumnId, GroupBy};

/// Defines groups and aggregates by their expressions over the input's fields. After a join, two
/// of them can turn out to be the same.
pub(super) fn define(block: &Block<'_>, scope: &mut Scope<'_>) -> Result<()> {
    let Some(group_by) = &block.select.group_by else { return Ok(()) };
    window::define_bounds(block, scope);
    let keys = group_by.keys.iter().map(|key| (key.id, Ok(key.expr.clone()), key.position));
    let calls = group_by.aggregates.iter().map(|a| (a.id, a.call.to_expr(), a.position));
    for (id, value, position) in keys.chain(calls) {
        let value = value.and_then(|e| scope.resolve(&e)).map_err(|e| position.annotate(&e))?;
        scope.computed.push((id, value));
    }
    Ok(())
}

/// Makes `results` read the fields of the aggregate.
pub(super) fn aggregate(
    plan: &mut Plan,
    block: &Block<'_>,
    group_by: &GroupBy,
    mut from: Relation,
    scope: &mut Scope<'_>,
    results: &mut Results,
) -> Result<Relation> {
    let mut groups = groups(block, group_by, scope, &results.items)?;
    let mut having = block.select.having.as_ref().map(|e| scope.resolve(&e.expr)).transpose()?;
    let (mut columns, positions) = aggregates(group_by, scope, &results.items)?;
    let at_window = |e: Error| window::position(block).annotate(&e);
    let window =
        window::before_aggregate(plan, block, &mut from, scope, &mut groups).map_err(at_window)?;

    for e in results.expressions_mut().into_iter().chain(&mut having) {
        *e = try_rewrite(
            e,
            &mut |part| match columns.iter().chain(&groups).find(|(_, e)| e == part) {
                None if scope.proctime.as_ref().is_some_and(|clock| *part == col(clock)) => {
                    Err(Error::invalid_arg(
                        "the result of this aggregate does not follow the clock. To compare it \
                         with now() in HAVING, create a materialized view through a connection; \
                         max(now()) is only the time at which a group's last row arrived",
                    ))
                }
                found => Ok(found.map(|(name, _)| col(name))),
            },
        )?;
    }
    if columns.is_empty() && groups.is_empty() && window.is_none() {
        columns.push(("_rows".to_owned(), call("count", [])));
    }

    scope.live.clear();
    let read: Vec<Expr> = columns.iter().chain(&groups).map(|(_, e)| e.clone()).collect();
    scope.prune(plan, &mut from, &scope.all(), &read)?;
    let (node, columns) = compute_groups(plan, &from, &groups, columns);

    let written_grace_ms = group_by.window.as_ref().and_then(|w| w.grace_ms).or(block.cx.grace_ms);
    let op = Aggregate {
        by: groups.into_iter().map(|(name, _)| name).collect(),
        window,
        grace_ms: window.map_or(0, |_| written_grace_ms.unwrap_or(from.grace_ms)),
        columns: columns
            .into_iter()
            .map(|(name, e)| (name, in_default_order(agg_of(&e), block, &from)))
            .collect(),
        emit: window::emit(block, window),
    };
    // The rewritten subqueries rely on the null group and on the row of an empty aggregate.
    let added = plan.push_required(NodeOp::Aggregate(op.clone()), vec![node]);
    let (schema, table) = output(plan, added)
        .map_err(|e| invalid_column(plan, node, &op, &positions).unwrap_or_else(|| at_window(e)))?;

    let mut at = Relation {
        table,
        grace_ms: from.grace_ms,
        derived: true,
        windowed: window.is_some() || (from.windowed && from.table),
        ..Relation::stream(added, schema)
    };
    window::after_aggregate(plan, block, window, &mut at, &mut results.items)?;
    if let Some((when, clause)) = having.zip(block.select.having.as_ref()) {
        clock::filter(plan, &mut at, when).map_err(|e| clause.position.annotate(&e))?;
    }
    Ok(at)
}

/// The error of the first aggregate that is invalid by itself.
fn invalid_column(
    plan: &Plan,
    input: NodeId,
    op: &Aggregate,
    positions: &[Position],
) -> Option<Error> {
    op.columns.iter().zip(positions).find_map(|(column, position)| {
        let (mut plan, input) = upstream(plan, input);
        let (by, columns) = (op.by.clone(), vec![column.clone()]);
        let alone = Aggregate { by, columns, window: None, grace_ms: 0, emit: Emit::Changes };
        plan.push(NodeOp::Aggregate(alone), vec![input]);
        plan.check().err().map(|e| position.annotate(&e))
    })
}

/// The groups, by the names that SELECT gives them.
fn groups(
    block: &Block<'_>,
    group_by: &GroupBy,
    scope: &Scope<'_>,
    items: &Items,
) -> Result<Items> {
    let mut groups = Items::new();
    let bounds = block.grouped_window.map(|window| window.bounds.map(ColumnId::expr));
    for key in
        group_by.keys.iter().filter(|key| bounds.as_ref().is_none_or(|b| !b.contains(&key.expr)))
    {
        let group = scope.resolve(&key.expr)?;
        let name = match (items.iter().find(|(_, e)| *e == group), &group) {
            _ if groups.iter().any(|(_, e)| *e == group) => continue,
            (Some((name, _)), _) => name.clone(),
            (None, Expr::Col(field)) => label_of(field, scope).to_owned(),
            (None, _) => format!("group{}", key.index),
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
) -> (NodeId, Items) {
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
                rename(e, name, &copy);
            }
            columns.push((copy, col(name)));
        }
    }
    let mut node = from.node;
    if !columns.is_empty() {
        node = plan.push_standard(NodeOp::Select { columns, keep: true }, vec![node]);
    }
    if rekeys {
        node = plan.push_standard(NodeOp::SelectKey { columns: groups.to_vec() }, vec![node]);
    }
    (node, aggregates)
}

/// The distinct aggregates and their positions. One that is a whole select item takes its name.
fn aggregates(
    group_by: &GroupBy,
    scope: &Scope<'_>,
    items: &Items,
) -> Result<(Items, Vec<Position>)> {
    let mut calls = Vec::new();
    for aggregate in &group_by.aggregates {
        let value = scope.resolve(&aggregate.id.expr())?;
        calls.extend(aggregate_in(&value).map(|call| (call.clone(), aggregate.position)));
    }
    let selected = items
        .iter()
        .filter_map(|(name, e)| Some((Some(name), calls.iter().find(|(call, _)| call == e)?)));
    let (mut columns, mut positions) = (Items::new(), Vec::new());
    for (name, (call, position)) in selected.chain(calls.iter().map(|call| (None, call))) {
        if columns.iter().all(|(_, other)| other != call) {
            columns.push((
                name.cloned().unwrap_or_else(|| format!("_agg{}", columns.len())),
                call.clone(),
            ));
            positions.push(*position);
        }
    }
    Ok((columns, positions))
}

/// Removes an ORDER BY the event time, which is the default. That keeps the state of release 0.2.0.
fn in_default_order(agg: Agg, block: &Block<'_>, from: &Relation) -> Agg {
    let declared = from.time.as_ref().filter(|_| block.select.joins.is_empty());
    let event_time = |key: &agg::SortKey| {
        !key.descending
            && (key.expr == col("_timestamp") || declared.is_some_and(|t| key.expr == col(t)))
    };
    let is_positional = !from.table && matches!(agg::family(&agg.function), "first" | "last");
    let arg = agg.arg.as_ref().map(agg::Modifiers::split).map(|(value, mut modifiers)| {
        if is_positional && modifiers.order_by.iter().all(event_time) {
            modifiers.order_by.clear();
        }
        modifiers.wrap(value.clone())
    });
    Agg { arg, ..agg }
}
