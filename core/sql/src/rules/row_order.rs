//! The order of a one-off result without ORDER BY.

use crate::plan::{
    Body, BoundQuery, ColumnId, Distinct, GroupBy, Item, Naming, Query, SortKey, Source,
};

/// Orders groups by their columns and a table by its key, so that results are deterministic.
/// Returns whether the rows keep the order of their input instead.
pub fn choose_order(bound: &mut BoundQuery) -> bool {
    super::inherit_order(bound, true);
    let Query { body: Body::Select(select), order_by, .. } = &mut bound.query else { return false };
    if !order_by.is_empty() || select.distinct != Distinct::No {
        return false;
    }
    let is_plain =
        select.group_by.is_none() && select.joins.is_empty() && select.windows.is_empty();
    let keys = match (&select.group_by, select.from.as_ref().map(|item| (item, &item.source))) {
        _ if !select.unnests.is_empty() && is_plain => Vec::new(),
        (Some(group_by), _) if group_by.sets.is_none() => group_columns(group_by),
        (_, Some((item, Source::Scan(scan)))) if is_plain && scan.is_table => {
            item.columns[..scan.key_len].to_vec()
        }
        _ => Vec::new(),
    };
    for key in keys {
        let selected = select
            .items
            .iter()
            .find(|item| ColumnId::of(&item.expr) == Some(key))
            .map(|item| item.id);
        let id = selected.unwrap_or_else(|| {
            let id = bound.columns.add("key", bound.columns[key].ty.clone());
            let position = select.position;
            select.items.push(Item { id, expr: key.expr(), naming: Naming::Hidden, position });
            id
        });
        order_by.push(SortKey { expr: id.expr(), descending: false, nulls_first: false });
    }
    is_plain
}

/// In the order of the text.
fn group_columns(group_by: &GroupBy) -> Vec<ColumnId> {
    let mut columns: Vec<_> = group_by.keys.iter().map(|key| key.id).collect();
    if let Some(window) = &group_by.window {
        let at = (window.position.line, window.position.column);
        let keys = group_by.keys.iter().map(|key| (key.position.line, key.position.column));
        columns.insert(keys.take_while(|key| *key < at).count(), window.start);
    }
    columns
}
