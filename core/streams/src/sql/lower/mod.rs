//! A query into nodes of a plan: join, filter, aggregate, filter, select, in this order.

mod aggregate;
mod join;
mod scope;

use super::{Item, Query};
use crate::agg::aggregate_in;
use crate::expr::{Bound, Expr, col};
use crate::plan::{self, Node, NodeId, NodeOp, Plan};
use crate::types::Schema;
use aggregate::aggregate;
use join::join;
use scope::Scope;
use std::collections::BTreeSet;
use std::sync::Arc;
use wellhead_base::{Error, Result};

/// The nodes that a node's rows come from, as a plan of their own, and where the node is in it:
/// what is asked of one query costs the same however many there are.
fn upstream(plan: &Plan, node: NodeId) -> (Plan, NodeId) {
    let (mut wanted, mut open) = (BTreeSet::new(), vec![node]);
    while let Some(n) = open.pop() {
        if wanted.insert(n) {
            open.extend(&plan.nodes[n].inputs);
        }
    }
    let place = |n: &NodeId| wanted.range(..n).count();
    let nodes = wanted.iter().map(|n| {
        let n = &plan.nodes[*n];
        Node { inputs: n.inputs.iter().map(place).collect(), ..n.clone() }
    });
    (Plan { nodes: nodes.collect() }, place(&node))
}
/// The output of a plan's node: its columns, and whether it is a table.
fn output(plan: &Plan, node: NodeId) -> Result<(Arc<Schema>, bool)> {
    let (plan, node) = upstream(plan, node);
    let checked = plan.check()?;
    let n = &checked.nodes[checked.of_plan[node]];
    Ok((n.schema.clone(), n.shape != plan::Kind::Stream))
}

/// Something that rows come from.
pub(super) struct Relation {
    pub node: NodeId,
    pub schema: Arc<Schema>,
    pub table: bool,
    pub global: bool,
    /// The column that is its event time.
    pub time: Option<String>,
    pub grace_ms: i64,
}

pub(super) fn query(plan: &mut Plan, q: &Query, sources: Vec<Relation>) -> Result<Relation> {
    let mut sources = sources.into_iter();
    let mut at = sources.next().expect("a query reads something");
    if at.global {
        return Err(Error::invalid_arg(format!(
            "{} is a global table: it can only be joined with",
            q.from.name
        )));
    }
    let mut scope = Scope::of(q.from.shown(), &at.schema, &q.places);
    for (i, (j, right)) in q.joins.iter().zip(sources).enumerate() {
        at = join(plan, j, at, right, &mut scope)
            .map_err(|e| q.places.joins.get(i).copied().unwrap_or_default().of(&e))?;
    }
    if let Some(when) = &q.filter {
        scope.all_known(when)?;
        at.node = plan.push(NodeOp::Filter { when: scope.resolve(when)? }, vec![at.node]);
        output(plan, at.node).map_err(|e| q.places.filter.of(&e))?;
    }
    let items = expand(q, &scope, &at.schema)?;
    let aggregated = items.iter().any(|(_, e)| aggregate_in(e).is_some()) || q.having.is_some();
    let node = if aggregated || !q.group_by.is_empty() || q.window.is_some() {
        aggregate(plan, q, &at, &scope, items)?
    } else {
        if q.emit == Some(plan::Emit::Final) {
            return Err(Error::invalid_arg(
                "EMIT FINAL needs a window: without one no result is ever final",
            ));
        }
        select(
            plan,
            at.node,
            &at.schema,
            items,
            matches!(q.items.as_slice(), [Item::All(None)]) && q.joins.is_empty(),
        )?
    };
    let (schema, table) = output(plan, node)?;
    Ok(Relation { node, schema, table, global: false, time: None, grace_ms: at.grace_ms })
}

/// The columns of SELECT by name, over the rows' own columns.
fn expand(q: &Query, scope: &Scope<'_>, schema: &Schema) -> Result<Vec<(String, Expr)>> {
    let mut out: Vec<(String, Expr)> = Vec::new();
    for (place, item) in q.items.iter().enumerate() {
        let at = q.places.items.get(place).copied().unwrap_or_default();
        match item {
            Item::All(of) => {
                if of.as_ref().is_some_and(|of| scope.streams.iter().all(|(n, _)| n != of)) {
                    return Err(Error::invalid_arg(format!(
                        "{}.*: the query reads no such stream",
                        of.as_deref().unwrap_or_default()
                    )));
                }
                for (_, columns) in
                    scope.streams.iter().filter(|(n, _)| of.as_ref().is_none_or(|of| of == n))
                {
                    for (_, to) in columns {
                        if !out.iter().any(|(n, _)| n == to) {
                            out.push((to.clone(), col(to)));
                        }
                    }
                }
            }
            Item::Expr { expr, name } => {
                scope.all_known(expr)?;
                let resolved = scope.resolve(expr)?;
                let aggregated = aggregate_in(&resolved).is_some()
                    || resolved.columns().iter().any(|c| schema.index(c).is_none());
                if !aggregated {
                    Bound::new(&resolved, schema).map_err(|e| at.of(&e))?;
                }
                let name = name.clone().unwrap_or_else(|| default_name(expr, &resolved, out.len()));
                if out.iter().any(|(n, _)| *n == name) {
                    return Err(at.of(&Error::invalid_arg(format!(
                        "two columns of the query are called {name}: rename one by AS"
                    ))));
                }
                out.push((name, resolved));
            }
        }
    }
    Ok(out)
}
/// A column is called as it is; an aggregate after what it does; anything else by its place.
fn default_name(e: &Expr, resolved: &Expr, place: usize) -> String {
    match (e, resolved) {
        (Expr::Col(_), Expr::Col(to)) => to.clone(),
        (Expr::Call { name, args }, _) if aggregate_in(e) == Some(e) => {
            let name = crate::agg::family(name);
            match args.first().map(|arg| crate::agg::Modifiers::split(arg).0) {
                Some(Expr::Col(c)) => format!("{name}_{}", c.rsplit('.').next().unwrap_or(c)),
                _ => name.to_owned(),
            }
        }
        _ => format!("col{place}"),
    }
}

/// Value columns; those of the key are there without being asked for.
fn select(
    plan: &mut Plan,
    node: NodeId,
    schema: &Schema,
    items: Vec<(String, Expr)>,
    all: bool,
) -> Result<NodeId> {
    if all {
        return Ok(node);
    }
    let key = |n: &str| schema.key_fields().iter().any(|f| f.name == n);
    let columns: Vec<(String, Expr)> =
        items.into_iter().filter(|(n, e)| !(key(n) && *e == col(n))).collect();
    if let Some((n, _)) = columns.iter().find(|(n, _)| key(n)) {
        return Err(Error::invalid_arg(format!(
            "{n} is the name of a key column, and something else is called so here"
        )));
    }
    if columns.is_empty() {
        return Err(Error::invalid_arg("the query has no column beside the key: select one more"));
    }
    Ok(plan.push(NodeOp::Select { columns, keep: false }, vec![node]))
}
