//! The values and the key of a query's result: its select list, DISTINCT and PARTITION BY.

use super::block::Block;
use super::relation::{unchanged, unique};
use super::scope::{Scope, rename, stored_uuid, without_coalesce};
use super::{Items, Relation, sets};
use crate::expr::{Expr, Scalar, col};
use crate::plan::{NodeOp, Plan, RENAMED_KEY};
use wellhead_base::{Error, Result, SqlState};
use wellhead_sql::plan::{Distinct, Item, Naming, Select, arguments};

/// Computes the result from the resolved select list.
pub(super) fn project(
    plan: &mut Plan,
    block: &Block<'_>,
    mut at: Relation,
    scope: &Scope<'_>,
    mut items: Items,
) -> Result<Relation> {
    let q = block.select;
    at.columns = Some(items.iter().map(|(name, _)| (name.clone(), name.clone())).collect());
    if let Some((keys, position)) = &q.partition_by {
        partition_by(plan, q, keys, &mut at, scope, items).map_err(|e| position.annotate(&e))?;
    } else if q.distinct == Distinct::Rows && !sets::is_distinct(&at, &items) {
        sets::distinct(plan, &mut at, items, block.cx)?;
    } else if block.cx.nested {
        subquery_columns(plan, &mut at, items)?;
    } else {
        free_key_names(plan, &mut at, &mut items)?;
        at.rename_times(plan, &items)?;
        items.retain(|(name, e)| !(at.is_key(name) && *e == col(name)));
        if let Some((name, _)) = items.iter().find(|(name, _)| at.is_key(name)) {
            return Err(Error::invalid_arg(format!(
                "{name} is the name of a key column: give the expression another alias"
            )));
        }
        // Released plans omit the projection in just these cases.
        let optional = q.group_by.is_some()
            || (q.joins.is_empty()
                && q.items.iter().all(|item| item.naming == Naming::Wildcard(None)));
        if !(optional && items == unchanged(at.schema.value_fields())) {
            at.push(plan, NodeOp::Select { columns: items, keep: false })?;
        }
    }
    Ok(at)
}

/// A key column stays in its field whatever its alias, so that a join can recognize the key.
fn subquery_columns(plan: &mut Plan, at: &mut Relation, items: Items) -> Result<()> {
    let (mut columns, mut values) = (Vec::new(), Vec::new());
    for (name, e) in &items {
        let field = match e {
            Expr::Col(field) if at.is_key(field) => field.clone(),
            _ => {
                let taken = |n: &str| {
                    at.is_key(n) || (n != name && items.iter().any(|(other, _)| other == n))
                };
                let field = unique(name.clone(), taken);
                values.push((field.clone(), e.clone()));
                field
            }
        };
        columns.push((name.clone(), field));
    }
    at.columns = Some(columns);
    at.rename_times(plan, &[values.clone(), unchanged(at.schema.key_fields())].concat())?;
    if values == unchanged(at.schema.value_fields()) {
        return Ok(());
    }
    at.push(plan, NodeOp::Select { columns: values, keep: false })
}

/// ksqlDB's PARTITION BY, which replaces the key of a stream. NULL removes it.
fn partition_by(
    plan: &mut Plan,
    q: &Select,
    keys: &[Expr],
    at: &mut Relation,
    scope: &Scope<'_>,
    mut items: Items,
) -> Result<()> {
    if q.group_by.is_none() {
        at.stream_if_finalized(plan)?;
    }
    if !q.windows.is_empty() {
        return Err(Error::sql(
            SqlState::FeatureNotSupported,
            "PARTITION BY after OVER is not supported: use a subquery",
        ));
    }
    if at.table || q.group_by.is_some() || q.distinct != Distinct::No {
        return Err(Error::sql(
            SqlState::FeatureNotSupported,
            "PARTITION BY is not supported for a table, GROUP BY or DISTINCT, whose key identifies \
             each row: GROUP BY the new key",
        ));
    }

    let mut key = Items::new();
    for (i, written) in keys.iter().enumerate() {
        // An item may be an element of `unnest()`, which has a field by now.
        let unnested = q.items.iter().find(|item| item.expr == *written && !q.unnests.is_empty());
        let named =
            |item: &Item| items.iter().find(|(name, _)| *name == scope.declared[item.id].name);
        let e = unnested
            .and_then(named)
            .map_or_else(|| scope.resolve(written), |(_, e)| Ok(e.clone()))?;
        if key.iter().any(|(_, other)| *other == e) {
            return Err(Error::invalid_arg(format!("PARTITION BY has {e} twice")));
        }
        let selected = items.iter().find(|(_, item)| *item == e).map(|(name, _)| name.clone());
        let name = selected.unwrap_or_else(|| {
            let column = scope.column_of(written).map(|c| scope.columns[c].label.clone());
            let taken = |n: &str| items.iter().chain(&key).any(|(name, _)| name == n);
            unique(column.or_else(|| member_name(&e)).unwrap_or(format!("key{i}")), taken)
        });
        key.push((name, e));
    }

    items.retain(|item| !key.contains(item));
    at.reshape(plan, &key, &items)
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
            // Each reader normalizes a UUID again.
            Some((_, e)) if stored_uuid(e) == Some(&old) => *e = old.clone(),
            Some(_) => {
                name = unique(format!("{RENAMED_KEY}{name}"), |n| at.schema.index(n).is_some());
                for (_, e) in items.iter_mut() {
                    rename(e, &field.name, &name);
                }
            }
        }
        key.push((name, old));
    }
    if key.iter().any(|(name, e)| *e != col(name)) {
        at.push(plan, NodeOp::SelectKey { columns: key })?;
    }
    Ok(())
}

/// The `id` of `person.id`.
fn member_name(e: &Expr) -> Option<String> {
    let [_, Expr::Lit(Scalar::String(path))] = arguments(e, "json_get")? else { return None };
    let name = path.rsplit_once('.')?.1;
    name.chars().all(|c| c.is_alphanumeric() || c == '_').then(|| name.to_owned())
}
