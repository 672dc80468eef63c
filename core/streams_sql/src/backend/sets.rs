//! Plans DISTINCT and UNION ALL.

use super::relation::unchanged;
use super::{Context, Items, Relation, output};
use crate::expr::{Scalar, col, lit};
use crate::plan::{Aggregate, Emit, NodeOp, Over, OverFunction, Plan};
use crate::types::Type;
use wellhead_base::Result;
use wellhead_sql::plan::{SetOperation, rewrite};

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
    if (at.table || cx.creates_table()) && cx.nested {
        // In release 0.3.0 an aggregate skipped a key of only nulls.
        items.push(("_distinct".to_owned(), lit(true)));
    }
    at.reshape(plan, &items, &[])?;
    at.derived = true;
    let by = items.into_iter().map(|(name, _)| name).collect();
    let op = if at.table || cx.creates_table() {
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

/// Merges the planned inputs of `set` by the position of their columns.
pub(super) fn union_all(
    plan: &mut Plan,
    set: &SetOperation,
    names: &[String],
    mut branches: Vec<Relation>,
) -> Result<Relation> {
    if branches.iter().all(|b| b.is_append_only(plan)) {
        branches.iter_mut().try_for_each(|b| b.stream_if_finalized(plan))?;
    }
    let (table, mut rows) = (branches.iter().any(|b| b.table), aligned(set, names, &branches));
    for (branch, row) in branches.iter_mut().zip(&mut rows).filter(|(b, _)| table && !b.table) {
        identify_rows(plan, branch, row)?;
    }
    let keys = if table { disjoint_keys(&branches) } else { common_key(&branches, &mut rows) };
    for ((branch, key), values) in branches.iter_mut().zip(&keys).zip(&rows) {
        if branch.table {
            branch.push(plan, NodeOp::ToStream)?;
        }
        branch.reshape(plan, key, values)?;
    }
    let node = plan.push_standard(NodeOp::Merge, branches.iter().map(|b| b.node).collect());
    let mut merged = Relation {
        time: branches[0]
            .time
            .clone()
            .filter(|_| branches.iter().all(|b| b.time == branches[0].time)),
        grace_ms: branches.iter().map(|b| b.grace_ms).max().unwrap_or(0),
        derived: true,
        windowed: branches.iter().any(|b| b.windowed),

        ..Relation::stream(node, output(plan, node)?.0)
    };
    if table {
        merged.push(plan, NodeOp::ToTable)?;
    }
    Ok(merged.with_columns(names))
}

/// Each branch's columns, with the union's names and types.
fn aligned(set: &SetOperation, names: &[String], branches: &[Relation]) -> Vec<Items> {
    let mut rows = Vec::new();
    for ((query, values), branch) in set.inputs.iter().zip(branches) {
        let mut row: Items = names.iter().cloned().zip(values.clone()).collect();
        for (_, value) in &mut row {
            rewrite(value, &mut |e| {
                let at = query.output.iter().position(|id| id.expr() == *e)?;
                branch.outputs[at].as_ref().map(col)
            });
        }
        rows.push(row);
    }
    rows
}

/// Keys a stream by all of `row` and a number among equal rows, so that a table can hold it.
fn identify_rows(plan: &mut Plan, stream: &mut Relation, row: &mut Items) -> Result<()> {
    stream.reshape(plan, row, &[])?;
    *row = unchanged(stream.schema.fields());
    let by = row.iter().map(|(name, _)| name.clone()).collect();
    let columns = vec![(stream.unused("_copy"), OverFunction::RowNumber)];
    stream.push(plan, NodeOp::Over(Over { by, columns, ..Over::default() }))?;
    stream.push(plan, NodeOp::SelectKey { columns: unchanged(stream.schema.fields()) })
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
