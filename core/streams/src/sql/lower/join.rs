//! JOIN ... ON into nodes of a plan: by which keys the sides meet, and what the right side's
//! columns are called behind it.

use super::scope::Scope;
use super::{Relation, output};
use crate::expr::{Expr, col};
use crate::plan::{How, Join, NodeId, NodeOp, Plan};
use crate::sql;
use crate::types::Schema;
use wellhead_base::{Error, Result};

pub(super) fn join(
    plan: &mut Plan,
    j: &sql::Join,
    left: Relation,
    right: Relation,
    scope: &mut Scope<'_>,
) -> Result<Relation> {
    let name = j.with.shown();
    if j.on.is_empty() {
        return Err(Error::invalid_arg(format!("the join with {name} needs ON")));
    }
    let right_scope = Scope::of(name, &right.schema, scope.places);
    j.on.iter().try_for_each(|(l, _)| scope.all_known(l))?;
    let pairs =
        j.on.iter()
            .map(|(l, r)| Ok((scope.resolve(l)?, right_scope.resolve(r)?)))
            .collect::<Result<Vec<_>>>()?;
    sides_fit(j, &left, &right)?;
    let Keyed { nodes: [left_node, right_node], lookup, right_key, looks_up } = if right.table {
        by_table_key(plan, name, &left, &right, &pairs)?
    } else {
        by_pairs(plan, &left, &right, &pairs)
    };
    let on = looks_up.then(|| lookup.clone());
    let right_schema =
        if right_node == right.node { right.schema.clone() } else { output(plan, right_node)?.0 };
    let left_schema =
        if left_node == left.node { left.schema.clone() } else { output(plan, left_node)?.0 };
    let prefix = format!("{name}_");
    let (before_ms, after_ms) = j.within.unwrap_or((0, 0));
    let grace_ms = if right.table {
        j.grace_ms
    } else {
        Some(j.grace_ms.unwrap_or(left.grace_ms.max(right.grace_ms)))
    };
    if j.how == How::Outer && right.table && !left.table {
        return Err(Error::invalid_arg(format!(
            "a stream and a table are joined by JOIN or LEFT JOIN; {name} is a table"
        )));
    }
    let op = Join { how: j.how, on, before_ms, after_ms, grace_ms, prefix: prefix.clone() };
    let node = plan.push(NodeOp::Join(op), vec![left_node, right_node]);
    let (schema, table) = output(plan, node)?;
    // The right key is not among the joined columns: it is what it was found by.
    let key_columns = key_of(&left_schema);
    let mut columns = Vec::new();
    for f in right.schema.fields() {
        let to = if let Some(i) = right_key.iter().position(|k| *k == f.name) {
            let by = if looks_up { &lookup[i] } else { &key_columns[i] };
            match by {
                Expr::Col(c) => Some(c.clone()),
                _ => None,
            }
        } else {
            let prefixed = format!("{prefix}{}", f.name);
            let there = right_schema.index(&f.name).is_some();
            there.then(
                || if left_schema.index(&f.name).is_some() { prefixed } else { f.name.clone() },
            )
        };
        if let Some(to) = to.filter(|t| schema.index(t).is_some()) {
            columns.push((f.name.clone(), to));
        }
    }
    scope.streams.push((name.to_owned(), columns));
    Ok(Relation {
        node,
        schema,
        table,
        global: false,
        time: None,
        grace_ms: left.grace_ms.max(right.grace_ms),
    })
}

/// A stream comes first, and WITHIN is said exactly where both are streams.
fn sides_fit(j: &sql::Join, left: &Relation, right: &Relation) -> Result<()> {
    let name = j.with.shown();
    if (left.table || right.table) && j.within.is_some() {
        return Err(Error::invalid_arg(format!(
            "WITHIN is for two streams, and one side of the join with {name} is a table"
        )));
    }
    if left.table && !right.table {
        return Err(Error::invalid_arg(format!(
            "a table is not joined with the stream {name}: put the stream first"
        )));
    }
    if !right.table && j.within.is_none() {
        return Err(Error::invalid_arg(format!(
            "two streams are joined WITHIN a time: JOIN {name} WITHIN '10 seconds' ON ..."
        )));
    }
    Ok(())
}

/// The two sides under the keys by which they meet.
struct Keyed {
    nodes: [NodeId; 2],
    /// What the right key's columns are equal to on the left, in the key's order.
    lookup: Vec<Expr>,
    right_key: Vec<String>,
    /// The left side keeps its key, and looks the right one up.
    looks_up: bool,
}

fn key_of(s: &Schema) -> Vec<Expr> {
    s.key_fields().iter().map(|f| col(&f.name)).collect()
}

/// A table is met by its own key, which ON has to name whole.
fn by_table_key(
    plan: &mut Plan,
    name: &str,
    left: &Relation,
    right: &Relation,
    pairs: &[(Expr, Expr)],
) -> Result<Keyed> {
    let key = key_of(&right.schema);
    let mut lookup = Vec::new();
    for k in &key {
        let found = pairs.iter().find(|(_, r)| r == k).map(|(l, _)| l.clone());
        lookup.push(found.ok_or_else(|| {
            Error::invalid_arg(format!(
                "{name} is a table and is joined by its whole key: {k} is missing in ON"
            ))
        })?);
    }
    if pairs.len() != key.len() {
        return Err(Error::invalid_arg(format!(
            "{name} is a table and is joined by its key alone: {}",
            right.schema
        )));
    }
    let right_key: Vec<String> = right.schema.key_fields().iter().map(|f| f.name.clone()).collect();
    let other_key = key_of(&left.schema) != lookup;
    let looks_up = right.global || (left.table && other_key);
    let node = if other_key && !looks_up {
        rekey(plan, left.node, &lookup, &right_key)
    } else {
        left.node
    };
    Ok(Keyed { nodes: [node, right.node], lookup, right_key, looks_up })
}

/// Two streams get what ON compares as their keys.
fn by_pairs(plan: &mut Plan, left: &Relation, right: &Relation, pairs: &[(Expr, Expr)]) -> Keyed {
    let lookup: Vec<Expr> = pairs.iter().map(|(l, _)| l.clone()).collect();
    let rights: Vec<Expr> = pairs.iter().map(|(_, r)| r.clone()).collect();
    let names: Vec<String> = rights
        .iter()
        .enumerate()
        .map(|(i, e)| if let Expr::Col(c) = e { c.clone() } else { format!("on{i}") })
        .collect();
    let mut keyed = |side: &Relation, by: &[Expr]| {
        if key_of(&side.schema) == by { side.node } else { rekey(plan, side.node, by, &names) }
    };
    let nodes = [keyed(left, &lookup), keyed(right, &rights)];
    Keyed { nodes, lookup, right_key: names, looks_up: false }
}

/// Under another key; a column keeps its name, anything else takes that of the column it is
/// compared with.
fn rekey(plan: &mut Plan, node: NodeId, by: &[Expr], names: &[String]) -> NodeId {
    let columns = by
        .iter()
        .zip(names)
        .map(|(e, n)| (if let Expr::Col(c) = e { c.clone() } else { n.clone() }, e.clone()))
        .collect();
    plan.push(NodeOp::SelectKey { columns }, vec![node])
}
