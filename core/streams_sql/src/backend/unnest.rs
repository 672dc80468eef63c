//! Plans UNNEST in FROM, and unnest() or explode() in the select list.
//!
//! Every field is repeated for each element, so the list itself is dropped unless the query reads
//! it: the repetition would be quadratic in its length.

use super::block::{Block, Results};
use super::join_strategy::JoinClause;
use super::relation::unchanged;
use super::scope::{Scope, Step};
use super::{Items, Relation};
use crate::expr::{Expr, call, col, lit};
use crate::plan::{NodeOp, Plan, Unnest};
use wellhead_base::{Error, Result, SqlState};
use wellhead_sql::plan::{JoinKind, Select, Source, arguments, conjunction};

pub(super) fn in_from(
    plan: &mut Plan,
    clause: JoinClause<'_>,
    lists: &[Expr],
    mut at: Relation,
    scope: &mut Scope<'_>,
) -> Result<Relation> {
    let JoinClause { nth, join, .. } = clause;
    let (ordinality, members) = match &join.right.source {
        Source::Unnest { ordinality, members, .. } => (*ordinality, &members[..]),
        _ => (false, &[][..]),
    };
    let mut on: Vec<Expr> = join.on.iter().filter(|e| **e != lit(true)).cloned().collect();
    on.sort_by_key(|e| arguments(e, "=").is_none());
    let (condition, outer) = (conjunction(on), join.kind == JoinKind::Left);
    if join.nearest.is_some() || !(join.kind == JoinKind::Inner || (outer && condition.is_none())) {
        return Err(Error::sql(
            SqlState::FeatureNotSupported,
            "this kind of join with UNNEST is not supported: write JOIN or LEFT JOIN",
        ));
    }

    let lists = lists.iter().map(|e| scope.resolve(e)).collect::<Result<Vec<_>>>()?;
    let mut kept = Items::new();
    for (field, value) in unchanged(at.schema.value_fields()) {
        if at.time.as_ref() == Some(&field)
            || lists.iter().all(|e| !e.columns().contains(field.as_str()))
        {
            kept.push((field, value));
            continue;
        }
        for column in scope.held_by(&field, &scope.all()) {
            kept.extend(
                scope
                    .drop_or_keep(column, Step::Join(nth), &at.schema)
                    .map(|copy| (copy, value.clone())),
            );
        }
    }

    let position = ordinality.then(|| at.unused(&format!("_ordinality{nth}")));
    let op = Unnest { columns: Vec::new(), ordinality: position.clone(), outer };
    let mut fields = explode(plan, &mut at, kept, lists, op)?;
    if !members.is_empty() {
        let member = |name: &String| {
            let value = call("json_get", [col(&fields[0]), format!("$.\"{name}\"").into()]);
            (format!("{}_{name}", fields[0]), value)
        };
        let columns: Items = members.iter().map(member).collect();
        fields = columns.iter().map(|(field, _)| field.clone()).collect();
        at.push(plan, NodeOp::Select { columns, keep: true })?;
    }

    for (id, field) in join.right.columns.iter().zip(fields.iter().chain(&position)) {
        scope.add(*id, &join.right.qualifier, field);
    }
    if let Some(condition) = condition {
        at.push(plan, NodeOp::Filter { when: scope.resolve(&condition)? })?;
    }
    Ok(at)
}

/// Gives each distinct list of the select list a column that stands for its element.
pub(super) fn define(select: &Select, scope: &mut Scope<'_>) -> Result<Items> {
    let mut lists = Items::new();
    for call in &select.unnests {
        let list = scope.resolve(&call.list)?;
        let at = lists.iter().position(|(_, other)| *other == list).unwrap_or_else(|| {
            lists.push((call.id.to_string(), list));
            lists.len() - 1
        });
        scope.computed.push((call.id, col(&lists[at].0)));
    }
    Ok(lists)
}

/// Several calls advance together, and the shorter lists are padded with nulls.
pub(super) fn in_select_list(
    plan: &mut Plan,
    block: &Block<'_>,
    at: &mut Relation,
    results: &mut Results,
) -> Result<()> {
    let Some(position) = block.select.unnests.first().map(|call| call.position) else {
        return Ok(());
    };
    let (names, lists): (Vec<String>, Vec<Expr>) = results.unnests.drain(..).unzip();
    if lists.iter().any(|list| names.iter().any(|name| list.columns().contains(name.as_str()))) {
        let why = "unnest() inside unnest() is not supported: use a subquery";
        return Err(position.annotate(&Error::sql(SqlState::FeatureNotSupported, why)));
    }
    let mut kept = unchanged(at.schema.value_fields());
    if block.select.partition_by.is_none() {
        kept.retain(|(field, _)| results.reads(field));
    }
    let elements =
        explode(plan, at, kept, lists, Unnest::default()).map_err(|e| position.annotate(&e))?;
    names.iter().zip(&elements).for_each(|(name, field)| results.rename(name, field));
    Ok(())
}

/// Returns the field of each list's elements.
fn explode(
    plan: &mut Plan,
    at: &mut Relation,
    mut kept: Items,
    lists: Vec<Expr>,
    mut op: Unnest,
) -> Result<Vec<String>> {
    at.stream_if_finalized(plan)?;
    if at.table {
        // It completes the key.
        op.ordinality.get_or_insert_with(|| at.unused("_ordinality"));
    }
    for (i, list) in lists.into_iter().enumerate() {
        let field = at.unused(&format!("_element{i}"));
        op.columns.push(field.clone());
        kept.push((field, list));
    }
    let elements = op.columns.clone();
    at.push(plan, NodeOp::Select { columns: kept, keep: false })?;
    at.push(plan, NodeOp::Unnest(op))?;
    Ok(elements)
}
