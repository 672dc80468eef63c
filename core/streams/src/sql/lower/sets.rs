//! Lowers DISTINCT and UNION ALL.

use super::{Context, Items, Relation, output};
use crate::expr::{Expr, Scalar, call, col, lit};
use crate::plan::{Aggregate, Emit, NodeOp, Over, Plan};
use crate::sql::{Item, Query};
use crate::types::{Field, Schema, Type};
use wellhead_base::{Error, Result};

/// A table's rows differ in their key.
pub(super) fn is_distinct(at: &Relation, items: &Items) -> bool {
    at.table && at.schema.key_fields().iter().all(|f| items.iter().any(|(_, e)| *e == col(&f.name)))
}

/// Keys the rows by all of `items`. A stream keeps the first row of each key, and a table groups.
pub(super) fn distinct(
    plan: &mut Plan,
    at: &mut Relation,
    mut items: Items,
    cx: Context,
) -> Result<()> {
    if (at.table || cx.creates_table) && cx.depth > 0 {
        // An aggregate skips a key of only nulls.
        items.push(("_distinct".to_owned(), lit(true)));
    }
    at.reshape(plan, &items, &[])?;
    at.derived = true;
    let by = items.into_iter().map(|(name, _)| name).collect();
    let op = if at.table || cx.creates_table {
        NodeOp::Aggregate(Aggregate {
            by,
            window: None,
            grace_ms: 0,
            columns: Vec::new(),
            emit: Emit::Changes,
        })
    } else {
        NodeOp::Over(Over { by, limit: Some(1), ttl_ms: cx.ttl_ms, ..Over::default() })
    };
    at.push(plan, op)
}

/// Merges the results of `queries` by the position of their columns.
pub(super) fn union_all(
    plan: &mut Plan,
    queries: &[Query],
    mut branches: Vec<Relation>,
) -> Result<Relation> {
    if branches.iter().all(|b| b.is_append_only(plan)) {
        branches.iter_mut().try_for_each(|b| b.stream_if_finalized(plan))?;
    }
    let (table, mut rows) = (branches[0].table, aligned(queries, &branches)?);
    let columns = rows[0].iter().map(|(name, _)| (name.clone(), name.clone())).collect();
    let keys = if table { disjoint_keys(&branches) } else { common_key(&branches, &mut rows) };
    for ((branch, key), values) in branches.iter_mut().zip(&keys).zip(&rows) {
        if table {
            branch.push(plan, NodeOp::ToStream)?;
        }
        branch.reshape(plan, key, values)?;
    }
    let node = plan.push(NodeOp::Merge, branches.iter().map(|b| b.node).collect());
    let mut merged = Relation {
        time: branches[0]
            .time
            .clone()
            .filter(|_| branches.iter().all(|b| b.time == branches[0].time)),
        grace_ms: branches.iter().map(|b| b.grace_ms).max().unwrap_or(0),
        columns: Some(columns),
        derived: true,
        windowed: branches.iter().any(|b| b.windowed),

        ..Relation::stream(node, output(plan, node)?.0)
    };
    if table {
        merged.push(plan, NodeOp::ToTable)?;
    }
    Ok(merged)
}

/// Each branch's columns, with the first one's names and cast to common types.
fn aligned(queries: &[Query], branches: &[Relation]) -> Result<Vec<Items>> {
    let names = branches[0].columns();
    let mut types: Vec<Option<Type>> = vec![None; names.len()];
    let mut rows = Vec::new();
    for (q, branch) in queries.iter().zip(branches) {
        let fail = |why: String| {
            q.places.items.first().copied().unwrap_or_default().annotate(&Error::invalid_arg(why))
        };
        let columns = branch.columns();
        if branch.table != branches[0].table {
            return Err(fail(
                "UNION of a stream and a table is not supported: turn the table's changes into a \
                 stream with CREATE STREAM ... AS SELECT"
                    .to_owned(),
            ));
        }
        if columns.len() != names.len() {
            return Err(fail(format!(
                "the queries of a UNION have {} and {} columns",
                names.len(),
                columns.len()
            )));
        }
        let mut row = Vec::new();
        for (i, (_, field)) in columns.iter().enumerate() {
            let name = &names[i].0;
            if q.items.len() == names.len()
                && let Item::Expr { expr: null @ Expr::Lit(Scalar::Null), .. } = &q.items[i]
            {
                row.push((null.clone(), None));
                continue;
            }
            let own = col(field).ty(&branch.schema)?;
            let so_far = types[i].as_ref().unwrap_or(&own);
            let mismatch = |_| {
                fail(format!("the column {name} of a UNION is both {so_far} and {own}: add a CAST"))
            };
            types[i] = Some(common_type(so_far, &own).map_err(mismatch)?);
            row.push((col(field), Some(own)));
        }
        rows.push(row);
    }
    let cast = |(i, (e, own)): (usize, (Expr, Option<Type>))| match &types[i] {
        Some(ty) if own.as_ref() != Some(ty) => (names[i].0.clone(), e.cast(ty.clone())),
        _ => (names[i].0.clone(), e),
    };
    Ok(rows.into_iter().map(|row| row.into_iter().enumerate().map(cast).collect()).collect())
}

fn common_type(a: &Type, b: &Type) -> Result<Type> {
    if a == b {
        return Ok(a.clone());
    }
    let schema = Schema::new(vec![Field::new("a", a.clone()), Field::new("b", b.clone())], 0)?;
    call("coalesce", [col("a"), col("b")]).ty(&schema)
}

/// Streams keep their key if they all select it in the same columns, which leave `rows`.
fn common_key(branches: &[Relation], rows: &mut [Items]) -> Vec<Items> {
    let positions = |(branch, row): (&Relation, &Items)| -> Option<Vec<usize>> {
        branch
            .schema
            .key_fields()
            .iter()
            .map(|f| row.iter().position(|(_, e)| *e == col(&f.name)))
            .collect()
    };
    let common =
        branches.iter().zip(&*rows).map(positions).reduce(|a, b| if a == b { a } else { None });
    let common = common.flatten().unwrap_or_default();
    let split = |row: &mut Items| {
        let key: Items = common.iter().map(|i| row[*i].clone()).collect();
        row.retain(|item| !key.contains(item));
        key
    };
    rows.iter_mut().map(split).collect()
}

/// Tables may have equal keys, so a row's key is its branch and the key that it has there.
fn disjoint_keys(branches: &[Relation]) -> Vec<Items> {
    let mut slots: Vec<(usize, &Type)> = Vec::new();
    for (i, field) in branches.iter().flat_map(|b| b.schema.key_fields().iter().enumerate()) {
        if !slots.contains(&(i, &field.ty)) {
            slots.push((i, &field.ty));
        }
    }
    let key = |(nth, branch): (usize, &Relation)| {
        let parts = slots.iter().enumerate().map(|(slot, (i, ty))| {
            let field = branch.schema.key_fields().get(*i).filter(|f| f.ty == **ty);
            (
                format!("_key{slot}"),
                field.map_or_else(|| lit(Scalar::Null).cast((*ty).clone()), |f| col(&f.name)),
            )
        });
        std::iter::once(("_branch".to_owned(), lit(nth as i64))).chain(parts).collect()
    };
    branches.iter().enumerate().map(key).collect()
}
