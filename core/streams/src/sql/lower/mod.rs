//! Lowers a continuous query to plan nodes, in the order JOIN, WHERE, GROUP BY, HAVING, SELECT.

mod aggregate;
mod join;
mod scope;
mod source;

use super::{Item, Query};
use crate::agg::aggregate_in;
use crate::expr::{Bound, Expr, col};
use crate::plan::{self, Node, NodeId, NodeOp, Plan, RENAMED_KEY};
use crate::types::Schema;
use aggregate::aggregate;
use join::join;
use scope::{Demand, Scope, unique, without_coalesce};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;
use wellhead_base::{Error, Result};

/// Extracts a node and its ancestors as a separate plan, and returns the node's new id. This keeps
/// the cost of checking one query independent of the others.
fn upstream(plan: &Plan, node: NodeId) -> (Plan, NodeId) {
    let (mut wanted, mut open) = (BTreeSet::new(), vec![node]);
    while let Some(n) = open.pop() {
        if wanted.insert(n) {
            open.extend(&plan.nodes[n].inputs);
        }
    }
    let position = |n: &NodeId| wanted.range(..n).count();
    let nodes = wanted.iter().map(|n| {
        let n = &plan.nodes[*n];
        Node { inputs: n.inputs.iter().map(position).collect(), ..n.clone() }
    });
    (Plan { nodes: nodes.collect() }, position(&node))
}
/// The output of a plan's node: its columns, and whether it is a table.
pub(super) fn output(plan: &Plan, node: NodeId) -> Result<(Arc<Schema>, bool)> {
    let (plan, node) = upstream(plan, node);
    let checked = plan.check()?;
    let n = &checked.nodes[checked.of_plan[node]];
    Ok((n.schema.clone(), n.shape != plan::Kind::Stream))
}

/// A stream or table that a query reads or produces.
#[derive(Clone)]
pub(super) struct Relation {
    pub node: NodeId,
    pub schema: Arc<Schema>,
    pub table: bool,
    pub global: bool,
    /// The event time column.
    pub time: Option<String>,
    pub grace_ms: i64,
}

pub(super) fn query(plan: &mut Plan, q: &Query, sources: &[Relation]) -> Result<Relation> {
    let (nodes, demands) = (plan.nodes.len(), RefCell::new(BTreeSet::new()));
    // Each repetition adds a demand, of which there is at most one per column and step.
    loop {
        let known = demands.borrow().len();
        let scope = Scope { columns: Vec::new(), places: &q.places, demands: &demands };
        let lowered = attempt(plan, q, sources, scope);
        if demands.borrow().len() == known {
            return lowered;
        }
        plan.nodes.truncate(nodes);
    }
}

fn attempt(
    plan: &mut Plan,
    q: &Query,
    sources: &[Relation],
    mut scope: Scope<'_>,
) -> Result<Relation> {
    let mut sources = sources.iter().cloned();
    let mut at = sources.next().expect("a query reads something");
    if at.global {
        return Err(Error::invalid_arg(format!(
            "{} is a global table: it can only be the right side of a join",
            q.from.name
        )));
    }
    at = source::enter(plan, q.from.qualifier(), at, &mut scope)?;
    for (i, (j, right)) in q.joins.iter().zip(sources).enumerate() {
        at = join(plan, (i, j), at, right, &mut scope)
            .map_err(|e| q.places.joins.get(i).copied().unwrap_or_default().annotate(&e))?;
    }
    if let Some(when) = &q.filter {
        at.node = plan.push(NodeOp::Filter { when: scope.resolve(when)? }, vec![at.node]);
        output(plan, at.node).map_err(|e| q.places.filter.annotate(&e))?;
    }
    let mut items = expand(q, &scope, &at.schema)?;
    let aggregated = items.iter().any(|(_, e)| aggregate_in(e).is_some()) || q.having.is_some();
    let node = if aggregated || !q.group_by.is_empty() || q.window.is_some() {
        aggregate(plan, q, &at, &scope, items)?
    } else {
        if q.emit == Some(plan::Emit::Final) {
            return Err(Error::invalid_arg(
                "EMIT FINAL needs a window: without one no result is ever final",
            ));
        }
        let all = matches!(q.items.as_slice(), [Item::All(None)])
            && q.joins.is_empty()
            && items.len() == at.schema.len();
        if !q.joins.is_empty() {
            free_key_names(plan, &mut at, &mut items)?;
        }
        select(plan, at.node, &at.schema, items, all)?
    };
    let (schema, table) = output(plan, node)?;
    Ok(Relation { node, schema, table, global: false, time: None, grace_ms: at.grace_ms })
}

/// Expands the select list into named expressions over the input's fields.
fn expand(q: &Query, scope: &Scope<'_>, schema: &Schema) -> Result<Vec<(String, Expr)>> {
    let mut out: Vec<(String, Expr)> = Vec::new();
    for (position, item) in q.items.iter().enumerate() {
        let at = q.places.items.get(position).copied().unwrap_or_default();
        match item {
            Item::All(of) => star(of.as_deref(), scope, &mut out)?,
            Item::Expr { expr, name } => {
                let resolved = scope.resolve(expr)?;
                let aggregated = aggregate_in(&resolved).is_some()
                    || resolved.columns().iter().any(|c| schema.index(c).is_none());
                if !aggregated {
                    Bound::new(&resolved, schema).map_err(|e| at.annotate(&e))?;
                }
                let name = match (name, scope.column_of(expr)) {
                    (Some(name), _) => name.clone(),
                    (None, Some(column)) if q.joins.is_empty() => {
                        scope.columns[column].label.clone()
                    }
                    (None, Some(column)) => label(column, scope, &out),
                    (None, None) => default_name(expr, &resolved, out.len()),
                };
                if out.iter().any(|(n, _)| *n == name) {
                    return Err(at.annotate(&Error::invalid_arg(format!(
                        "two columns of the query are called {name}: rename one with AS"
                    ))));
                }
                out.push((name, resolved));
            }
        }
    }
    Ok(out)
}

/// Appends the columns of `*` or `of.*`.
fn star(of: Option<&str>, scope: &Scope<'_>, out: &mut Vec<(String, Expr)>) -> Result<()> {
    let columns = &scope.columns;
    if let Some(of) = of.filter(|of| columns.iter().all(|c| c.stream != *of)) {
        return Err(Error::invalid_arg(format!("{of}.*: the query reads no such stream")));
    }
    let mut listed = BTreeSet::new();
    for (mut index, column) in columns.iter().enumerate() {
        if column.metadata || column.merges.is_some() || of.is_some_and(|of| of != column.stream) {
            continue;
        }
        while let Some(other) = columns[index].listed_as
            && (of.is_none() || columns[other].merges.is_none())
        {
            index = other;
        }
        if column.unlisted || !listed.insert(index) {
            continue;
        }
        let value = scope.read(index)?;
        let namesake = out.iter().find(|(name, _)| *name == columns[index].label);
        if namesake.is_none_or(|(_, e)| *e != value && scope.separate_keys()) {
            out.push((label(index, scope, out), value));
        }
    }
    Ok(())
}

/// The result's name for a column of a join. It is prefixed with its stream's alias if it is taken.
fn label(column: usize, scope: &Scope<'_>, taken: &[(String, Expr)]) -> String {
    let column = &scope.columns[column];
    if taken.iter().all(|(name, _)| *name != column.label) {
        return column.label.clone();
    }
    scope.demands.borrow_mut().insert(Demand::SeparateKeys);
    format!("{}_{}", column.stream, column.name)
}

/// Renames the fields of a join's key whose names the select list needs for other values. In
/// `SELECT a.id FROM a FULL JOIN b`, the column `id` can be null while the record key is not.
fn free_key_names(plan: &mut Plan, at: &mut Relation, items: &mut [(String, Expr)]) -> Result<()> {
    let mut key = Vec::new();
    for field in at.schema.key_fields() {
        let (old, mut name) = (col(&field.name), field.name.clone());
        match items.iter_mut().find(|(name, _)| *name == field.name) {
            None => {}
            Some((_, e)) if *without_coalesce(e) == old => *e = old.clone(),
            Some(_) => {
                name = unique(format!("{RENAMED_KEY}{name}"), |n| at.schema.index(n).is_some());
                for (_, e) in items.iter_mut() {
                    *e = scope::rewrite(e, &mut |e| Ok((*e == old).then(|| col(&name))))?;
                }
            }
        }
        key.push((name, old));
    }
    if key.iter().any(|(name, e)| *e != col(name)) {
        at.node = plan.push(NodeOp::SelectKey { columns: key }, vec![at.node]);
        at.schema = output(plan, at.node)?.0;
    }
    Ok(())
}

/// The name of an item without an alias: the column's name, `function_column` for an aggregate, or
/// else `colN`.
fn default_name(e: &Expr, resolved: &Expr, position: usize) -> String {
    match (e, resolved) {
        (Expr::Col(_), Expr::Col(to)) => to.clone(),
        (Expr::Call { name, args }, _) if aggregate_in(e) == Some(e) => {
            let name = crate::agg::family(name);
            match args.first().map(|arg| crate::agg::Modifiers::split(arg).0) {
                Some(Expr::Col(c)) => format!("{name}_{}", c.rsplit('.').next().unwrap_or(c)),
                _ => name.to_owned(),
            }
        }
        _ => format!("col{position}"),
    }
}

/// Projects the value columns. Key columns are always kept.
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
            "{n} is the name of a key column: give the expression another alias"
        )));
    }
    Ok(plan.push(NodeOp::Select { columns, keep: false }, vec![node]))
}
