//! Lowers UNNEST in FROM, and unnest() or explode() in the select list.
//!
//! Every field is repeated for each element, so the list itself is dropped unless the query reads
//! it: the repetition would be quadratic in its length.

use super::join_strategy::JoinClause;
use super::scope::{Binding, Column, Scope, Step, rewrite, unique};
use super::select::{position_of_call, unchanged};
use super::{Items, Relation};
use crate::expr::{Expr, call, col};
use crate::plan::{How, NodeOp, Plan, Unnest};
use crate::sql::Query;
use crate::sql::extensions::{UNNEST, arguments, calls, conjunction};
use crate::types::Type;
use wellhead_base::{Error, Result};

pub(super) fn in_from(
    plan: &mut Plan,
    clause: JoinClause<'_>,
    (lists, ordinality): (&[Expr], bool),
    mut at: Relation,
    scope: &mut Scope<'_>,
) -> Result<Relation> {
    let JoinClause { nth, join, table, .. } = clause;
    let on = join.on.iter().map(|(a, b)| a.clone().eq(b.clone()));
    let condition = conjunction(on.chain(table.residual.clone()).collect());
    if join.how == How::Outer || (join.how == How::Left && condition.is_some()) {
        return Err(Error::invalid_arg(
            "this outer join with UNNEST is not supported: write LEFT JOIN UNNEST(...) ON TRUE",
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
    let position =
        ordinality.then(|| unique(format!("_ordinality{nth}"), |n| at.schema.index(n).is_some()));
    let op =
        Unnest { columns: Vec::new(), ordinality: position.clone(), outer: join.how == How::Left };
    let elements = explode(plan, &mut at, kept, &lists, op)?;

    let alias = join.with.qualifier();
    let mut columns: Vec<(String, String)> =
        elements.iter().map(|field| (alias.to_owned(), field.clone())).collect();
    // A struct has a column per member, unless AS gives the element a single name.
    if let [element] = &elements[..]
        && let Type::Struct(members) = col(element).ty(&at.schema)?
        && table.columns.len() != 1 + usize::from(ordinality)
    {
        columns = members
            .into_iter()
            .map(|m| (m.name.clone(), format!("{element}_{}", m.name)))
            .collect();
        let member = |(name, field): &(String, String)| {
            (field.clone(), call("json_get", [col(element), format!("$.\"{name}\"").into()]))
        };
        at.push(
            plan,
            NodeOp::Select { columns: columns.iter().map(member).collect(), keep: true },
        )?;
    }
    columns.extend(position.map(|field| ("ordinality".to_owned(), field)));
    if table.columns.len() != columns.len() && !(table.columns.is_empty() && lists.len() == 1) {
        return Err(Error::invalid_arg(format!(
            "this UNNEST has {} column(s): name each, as in AS {alias} (a, b)",
            columns.len()
        )));
    }
    for (i, (name, field)) in columns.into_iter().enumerate() {
        let name = table.columns.get(i).unwrap_or(&name);
        scope.columns.push(Column { binding: Binding::Field(field), ..Column::new(alias, name) });
    }
    if let Some(condition) = condition {
        at.push(plan, NodeOp::Filter { when: scope.resolve(&condition)? })?;
    }
    Ok(at)
}

/// Several calls advance together, and the shorter lists are padded with nulls.
pub(super) fn in_select_list(
    plan: &mut Plan,
    q: &Query,
    at: &mut Relation,
    items: &mut Items,
) -> Result<()> {
    let mut lists: Vec<Expr> = Vec::new();
    for (_, e) in &*items {
        e.walk(&mut |part| match arguments(part, UNNEST) {
            Some([list]) if !lists.contains(list) => lists.push(list.clone()),
            _ => {}
        });
    }
    if lists.is_empty() {
        return Ok(());
    }
    let position = position_of_call(q, UNNEST).unwrap_or_default();
    if q.extensions().qualify.is_some() {
        let why = "unnest() in the select list of a Top-N is not supported: use UNNEST in FROM";
        return Err(position.annotate(&Error::invalid_arg(why)));
    }
    let rest =
        |(_, e): &(String, Expr)| rewrite(e, &mut |e| Ok(arguments(e, UNNEST).map(|_| 0.into())));
    let rest = items.iter().map(rest).collect::<Result<Vec<_>>>()?;
    let mut kept = unchanged(at.schema.value_fields());
    if q.extensions().partition_by.is_none() {
        kept.retain(|(field, _)| rest.iter().any(|e| e.columns().contains(field.as_str())));
    }
    let elements =
        explode(plan, at, kept, &lists, Unnest::default()).map_err(|e| position.annotate(&e))?;
    let element = |e: &Expr| {
        let list = arguments(e, UNNEST)?.first()?;
        Some(col(&elements[lists.iter().position(|other| other == list)?]))
    };
    for (_, e) in items {
        *e = rewrite(e, &mut |e| Ok(element(e)))?;
    }
    Ok(())
}

/// Returns the field of each list's elements.
fn explode(
    plan: &mut Plan,
    at: &mut Relation,
    mut kept: Items,
    lists: &[Expr],
    mut op: Unnest,
) -> Result<Vec<String>> {
    at.stream_if_finalized(plan)?;
    if at.table {
        return Err(Error::invalid_arg(
            "UNNEST of a table is not supported in a continuous query: unnest a stream",
        ));
    }
    for (i, e) in lists.iter().enumerate() {
        if calls(e, UNNEST) {
            return Err(Error::invalid_arg(
                "unnest() inside unnest() is not supported: use a subquery",
            ));
        }
        let list = match e.ty(&at.schema)? {
            Type::List(_) => e.clone(),
            Type::Json => e.clone().cast(Type::List(Box::new(Type::Json))),
            Type::Map(..) => call("map_entries", [e.clone()]),
            other => {
                return Err(Error::invalid_arg(format!(
                    "UNNEST needs a list or a map, but {e} is {other}"
                )));
            }
        };
        let field = unique(format!("_element{i}"), |n| at.schema.index(n).is_some());
        op.columns.push(field.clone());
        kept.push((field, list));
    }
    let elements = op.columns.clone();
    at.push(plan, NodeOp::Select { columns: kept, keep: false })?;
    at.push(plan, NodeOp::Unnest(op))?;
    Ok(elements)
}
