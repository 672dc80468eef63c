//! Lowers the select list and PARTITION BY: the names, values and key of a query's result.

use super::scope::{Demand, Scope, unique, without_coalesce};
use super::{Block, Items, Relation, sets};
use crate::agg::aggregate_in;
use crate::expr::{Bound, Expr, Scalar, col};
use crate::plan::{NodeOp, Plan, RENAMED_KEY};
use crate::sql::extensions::{OVER, UNNEST, arguments, calls, rewrite};
use crate::sql::{Item, Position, Query};
use crate::types::Schema;
use std::collections::BTreeSet;
use wellhead_base::{Error, Result};

/// Computes the result from the resolved select list.
pub(super) fn project(
    plan: &mut Plan,
    block: &Block,
    mut at: Relation,
    scope: &Scope<'_>,
    mut items: Items,
) -> Result<Relation> {
    let (q, more) = (&block.q, block.q.extensions());
    at.columns = Some(items.iter().map(|(name, _)| (name.clone(), name.clone())).collect());
    if let Some((keys, position)) = &more.partition_by {
        partition_by(plan, q, keys, &mut at, scope, items).map_err(|e| position.annotate(&e))?;
    } else if more.distinct && !sets::is_distinct(&at, &items) {
        sets::distinct(plan, &mut at, items, block.cx)?;
    } else if scope.nested {
        subquery_columns(plan, &mut at, items)?;
    } else {
        if scope.standard_names() || !(q.joins.is_empty() || q.is_aggregation()) {
            free_key_names(plan, &mut at, &mut items)?;
        }
        at.rename_times(plan, &items)?;
        items.retain(|(name, e)| !(at.is_key(name) && *e == col(name)));
        if let Some((name, _)) = items.iter().find(|(name, _)| at.is_key(name)) {
            return Err(Error::invalid_arg(format!(
                "{name} is the name of a key column: give the expression another alias"
            )));
        }
        // Released plans omit the projection in just these cases.
        let optional = q.is_aggregation() || (q.joins.is_empty() && q.items == [Item::All(None)]);
        if !(optional && items == unchanged(at.schema.value_fields())) {
            at.push(plan, NodeOp::Select { columns: items, keep: false })?;
        }
    }
    Ok(at)
}

pub(super) fn unchanged(fields: &[crate::types::Field]) -> Items {
    fields.iter().map(|f| (f.name.clone(), col(&f.name))).collect()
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
    q: &Query,
    keys: &[Expr],
    at: &mut Relation,
    scope: &Scope<'_>,
    mut items: Items,
) -> Result<()> {
    if !q.is_aggregation() {
        at.stream_if_finalized(plan)?;
    }
    if q.results().any(|e| calls(e, OVER)) {
        return Err(Error::invalid_arg("PARTITION BY after OVER is not supported: use a subquery"));
    }
    if at.table || q.is_aggregation() || q.extensions().distinct {
        return Err(Error::invalid_arg(
            "PARTITION BY is not supported for a table, GROUP BY or DISTINCT, whose key identifies \
             each row: GROUP BY the new key",
        ));
    }
    let mut key = Items::new();
    for (i, written) in keys.iter().enumerate().filter(|_| keys != [Expr::Lit(Scalar::Null)]) {
        let e = scope.resolve_with_aliases(written, &items)?;
        if key.iter().any(|(_, other)| *other == e) {
            return Err(Error::invalid_arg(format!("PARTITION BY has {written} twice")));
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

/// The position of the first select item that calls `function`.
pub(super) fn position_of_call(q: &Query, function: &str) -> Option<Position> {
    let has_call = |item: &Item| matches!(item, Item::Expr { expr, .. } if calls(expr, function));
    q.places.items.get(q.items.iter().position(has_call)?).copied()
}

/// Expands the select list into named expressions over the input's fields.
pub(super) fn expand(q: &Query, scope: &Scope<'_>, schema: &Schema) -> Result<Vec<(String, Expr)>> {
    // Record the demands of all items at once, since each round lowers the joins again.
    for item in &q.items {
        if let Item::Expr { expr, .. } = item {
            let _ = scope.resolve(expr);
        }
    }
    let mut out: Vec<(String, Expr)> = Vec::new();
    for (position, item) in q.items.iter().enumerate() {
        let at = q.places.items.get(position).copied().unwrap_or_default();
        match item {
            Item::All(of) => star(of.as_deref(), scope, &mut out)?,
            Item::Expr { expr, name } => {
                let resolved = scope.resolve(expr)?;
                let bound_later = aggregate_in(&resolved).is_some()
                    || calls(&resolved, OVER)
                    || calls(&resolved, UNNEST)
                    || resolved.columns().iter().any(|c| schema.index(c).is_none());
                if !bound_later {
                    Bound::new(&resolved, schema).map_err(|e| at.annotate(&e))?;
                }
                let name = match (name, scope.column_of(expr)) {
                    (Some(name), _) => name.clone(),
                    (None, Some(column)) if q.joins.is_empty() => {
                        scope.columns[column].label.clone()
                    }
                    (None, Some(column)) => label(column, scope, &out),
                    (None, None) => member_name(expr)
                        .filter(|name| scope.nested && out.iter().all(|(n, _)| n != name))
                        .unwrap_or_else(|| default_name(expr, &resolved, out.len())),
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
            && (of.is_none() || !(scope.standard_names() || columns[other].merges.is_some()))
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
    if scope.standard_names() && taken.iter().all(|(name, _)| *name != column.name) {
        return column.name.clone();
    }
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
                    *e = rewrite(e, &mut |e| Ok((*e == old).then(|| col(&name))))?;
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

/// The name of an item without an alias: the column's name, `function_column` for an aggregate, or
/// else `colN`.
fn default_name(e: &Expr, resolved: &Expr, position: usize) -> String {
    match (e, resolved) {
        (Expr::Col(_), Expr::Col(to)) => to.clone(),
        (Expr::Call { name, args }, _) if aggregate_in(e) == Some(e) || name == UNNEST => {
            let name = crate::agg::family(name);
            match args.first().map(|arg| crate::agg::Modifiers::split(arg).0) {
                Some(Expr::Col(c)) => format!("{name}_{}", c.rsplit('.').next().unwrap_or(c)),
                _ => name.to_owned(),
            }
        }
        _ => format!("col{position}"),
    }
}

/// The `id` of `person.id`.
fn member_name(e: &Expr) -> Option<String> {
    let [_, Expr::Lit(Scalar::String(path))] = arguments(e, "json_get")? else { return None };
    let name = path.rsplit_once('.')?.1;
    name.chars().all(|c| c.is_alphanumeric() || c == '_').then(|| name.to_owned())
}
