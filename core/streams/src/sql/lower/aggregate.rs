//! GROUP BY, its window and HAVING into nodes of a plan.

use super::scope::{Scope, rewrite};
use super::{Relation, output, select, upstream};
use crate::agg::{self, aggregate_in};
use crate::expr::{Expr, Scalar, col};
use crate::plan::{self, Agg, Aggregate, NodeId, NodeOp, Plan, WINDOW_END, WINDOW_START};
use crate::sql::{Item, Place, Query};
use crate::types::Schema;
use wellhead_base::{Error, Result};

pub(super) fn aggregate(
    plan: &mut Plan,
    q: &Query,
    from: &Relation,
    scope: &Scope<'_>,
    items: Vec<(String, Expr)>,
) -> Result<NodeId> {
    by_event_time(q, from)?;
    let mut node = from.node;
    let groups = groups(q, &from.schema, scope, &items)?;
    let made: Vec<(String, Expr)> = groups.iter().filter(|(n, e)| *e != col(n)).cloned().collect();
    if !made.is_empty() {
        node = plan.push(NodeOp::Select { columns: made, keep: true }, vec![node]);
    }
    let having = q
        .having
        .as_ref()
        .map(|h| scope.all_known(h).and_then(|()| scope.resolve(h)))
        .transpose()?;
    let columns = aggregates(&items, having.as_ref())?;
    // What comes behind sees groups, windows and results, and nothing else.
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
                    "the column \"{c}\" is neither grouped by nor inside an aggregate"
                ))),
                _ => Ok(None),
            }
        })
    };
    let having = having.as_ref().map(after).transpose().map_err(|e| q.places.having.of(&e))?;
    let item_at = |name: &str| place_of(q, &items, name);
    let items: Vec<(String, Expr)> = items
        .iter()
        .map(|(n, e)| Ok((n.clone(), after(e).map_err(|e| item_at(n).of(&e))?)))
        .collect::<Result<_>>()?;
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
    // Which column a mistake is in shows where each is alone; what is left is the window's or the
    // groups'.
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
        alone.check().map_err(|e| item_at(&c.0).of(&e))?;
    }
    node = plan.push(NodeOp::Aggregate(op), vec![node]);
    output(plan, node).map_err(|e| q.places.window.of(&e))?;
    if let Some(when) = having {
        node = plan.push(NodeOp::Filter { when }, vec![node]);
    }
    let (schema, _) = output(plan, node).map_err(|e| q.places.having.of(&e))?;
    let key = |n: &str| schema.key_fields().iter().any(|f| f.name == n);
    let values: Vec<&(String, Expr)> =
        items.iter().filter(|(n, e)| !(key(n) && *e == col(n))).collect();
    let same = values.len() == schema.value_fields().len()
        && values.iter().zip(schema.value_fields()).all(|((n, e), f)| *n == f.name && *e == col(n));
    select(plan, node, &schema, items.clone(), same)
}

/// A window that names a column for its time names the event time of what is read.
fn by_event_time(q: &Query, from: &Relation) -> Result<()> {
    if let Some(w) = &q.window
        && let (Some(said), true) = (&w.time, q.joins.is_empty())
        && !from.time.as_ref().is_some_and(|t| t.eq_ignore_ascii_case(said))
    {
        return Err(q.places.window.of(&Error::invalid_arg(format!(
            "a window goes by the event time of {}, which is {}: say timestamp = '{said}' where \
             the stream is created",
            q.from.name,
            from.time
                .as_deref()
                .map_or_else(|| "the record's own".to_owned(), |t| format!("\"{t}\""))
        ))));
    }
    Ok(())
}

/// The groups, by the names that SELECT gives them.
fn groups(
    q: &Query,
    schema: &Schema,
    scope: &Scope<'_>,
    items: &[(String, Expr)],
) -> Result<Vec<(String, Expr)>> {
    let mut groups: Vec<(String, Expr)> = Vec::new();
    for (i, g) in q.group_by.iter().enumerate() {
        let g = match g {
            Expr::Col(name)
                if schema.index(name).is_none() && items.iter().any(|(n, _)| n == name) =>
            {
                items
                    .iter()
                    .find(|(n, _)| n == name)
                    .map(|(_, e)| e.clone())
                    .expect("it was just found")
            }
            other => {
                scope.all_known(other)?;
                scope.resolve(other)?
            }
        };
        let name = items.iter().find(|(_, e)| *e == g).map(|(n, _)| n.clone());
        let name = name
            .unwrap_or_else(|| if let Expr::Col(c) = &g { c.clone() } else { format!("group{i}") });
        groups.push((name, g));
    }
    Ok(groups)
}

/// The aggregates of SELECT and HAVING, each once; one that is a column by itself has that name.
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

/// Where the column of SELECT stands that is called so.
fn place_of(q: &Query, items: &[(String, Expr)], name: &str) -> Place {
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
        return Err(Error::invalid_arg(format!("{e} is no aggregate")));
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
