//! The names of a select list's fields.
//!
//! They are the binder's, except for joins under rule version 1. There a name depends on the join's
//! physical key, and both the stores and the readers of released programs depend on the name.

use super::Items;
use super::block::Block;
use super::relation::unique;
use super::scope::{Column, Demand, Scope};
use crate::expr::Expr;
use std::collections::BTreeSet;
use wellhead_base::Result;
use wellhead_sql::plan::{Item, Naming};
use wellhead_sql::rules::RuleVersion;

/// Returns the named values, and the index among them of each item.
pub(super) fn select_list(
    block: &Block<'_>,
    scope: &Scope<'_>,
) -> Result<(Items, Vec<Option<usize>>)> {
    let (select, mut out, mut indexes) = (block.select, Items::new(), Vec::new());
    let has_join =
        !select.joins.is_empty() || scope.columns.iter().any(|c| c.id.is_none() || c.unlisted);
    let by_key = block.cx.version == RuleVersion::V1 && has_join;

    // Record the demands of all items at once, since each round plans the joins again.
    for item in select.items.iter().filter(|item| !matches!(item.naming, Naming::Wildcard(_))) {
        let _ = scope.resolve(&item.expr);
    }

    for run in select.items.chunk_by(|a, b| (&a.naming, a.position) == (&b.naming, b.position)) {
        let mut listed = false;
        if let Naming::Wildcard(of) = &run[0].naming
            && by_key
            && lists_all(block, run, of.as_deref(), scope)
        {
            star(of.as_deref(), scope, &mut out)?;
            listed = true;
        }
        for item in run {
            if listed {
                let value = peek(&item.expr, scope);
                let same = || (0..out.len()).filter(|i| Some(&out[*i].1) == value.as_ref());
                let index = same().find(|i| !indexes.contains(&Some(*i))).or(same().next());
                if index.is_some() || !block.cx.nested {
                    indexes.push(index);
                    continue;
                }
            }

            let declared = &scope.declared[item.id].name;
            let name = match (&item.naming, input_column(block, item, scope)) {
                (Naming::Column, Some(column)) if by_key => label(column, scope, &out),
                (Naming::Positional, _) if by_key => format!("col{}", out.len()),
                _ => declared.clone(),
            };
            let is_taken = |name: &str| out.iter().any(|(other, _)| other == name);
            if is_taken(&name) {
                block.cx.version.require(RuleVersion::V2)?;
            }
            indexes.push(Some(out.len()));
            out.push((unique(name, is_taken), scope.resolve(&item.expr)?));
        }
    }
    Ok((out, indexes))
}

/// Resolves an expression without demanding its columns.
fn peek(e: &Expr, scope: &Scope<'_>) -> Option<Expr> {
    let demands = scope.demands.borrow().clone();
    let value = scope.resolve(e).ok();
    scope.demands.replace(demands);
    value
}

/// The input column that an item selects, directly or as a group.
fn input_column(block: &Block<'_>, item: &Item, scope: &Scope<'_>) -> Option<usize> {
    let mut keys = block.select.group_by.iter().flat_map(|group_by| &group_by.keys);
    scope.column_of(keys.find(|key| key.id.expr() == item.expr).map_or(&item.expr, |key| &key.expr))
}

fn is_covered(column: &Column, of: Option<&str>) -> bool {
    !column.metadata && column.merges.is_none() && of.is_none_or(|of| of == column.stream)
}

/// Whether the items are a whole `*`, without EXCLUDE or the like.
fn lists_all(block: &Block<'_>, items: &[Item], of: Option<&str>, scope: &Scope<'_>) -> bool {
    let listed: Vec<usize> = items.iter().filter_map(|i| input_column(block, i, scope)).collect();
    let mut covered =
        scope.columns.iter().filter(|c| is_covered(c, of) && !c.unlisted && c.id.is_some());
    let is_listed = |column: &Column| listed.iter().any(|c| scope.columns[*c].name == column.name);
    covered.all(is_listed)
}

/// Appends the columns of `*` or `of.*`.
fn star(of: Option<&str>, scope: &Scope<'_>, out: &mut Vec<(String, Expr)>) -> Result<()> {
    let columns = &scope.columns;
    let mut listed = BTreeSet::new();
    for (mut index, column) in columns.iter().enumerate() {
        if !is_covered(column, of) {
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
