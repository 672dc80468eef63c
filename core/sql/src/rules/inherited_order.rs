//! Passes the order of a sorted subquery, view or WITH query on to the SELECT that reads it.
//!
//! The standard gives a relation no order, but PostgreSQL and DuckDB keep it, and their users rely
//! on that. The order applies to the result, LIMIT, DISTINCT ON, and the aggregates and window
//! functions that have none of their own. A join, unnest, GROUP BY or DISTINCT ends it.

use crate::aggregate::family;
use crate::plan::{
    AggregateCall, Body, BoundQuery, ColumnId, Columns, Distinct, FrameUnits, FromItem, Item,
    Naming, Query, Select, SortKey, Source, WindowCall, WindowFunction,
};

/// `is_sorted`: the order of the result matters. Returns whether the query has changed.
pub fn inherit_order(bound: &mut BoundQuery, is_sorted: bool) -> bool {
    visit(&mut bound.query, is_sorted, &mut bound.columns)
}

fn visit(query: &mut Query, is_sorted: bool, columns: &mut Columns) -> bool {
    let is_sorted = is_sorted || query.limit.is_some() || query.offset > 0;
    let (mut sorts_rows, mut needs_order) = (false, false);
    if let Body::Select(select) = &mut query.body
        && select.joins.is_empty()
        && select.from.as_mut().and_then(subquery).is_some()
    {
        let keeps_rows = select.group_by.is_none() && select.unnests.is_empty();
        sorts_rows = keeps_rows
            && match &select.distinct {
                Distinct::No => is_sorted && query.order_by.is_empty(),
                // The order decides among the rows of a group, unless a further key does.
                Distinct::On(on) => query.order_by.len() <= on.len(),
                Distinct::Rows => false,
            };
        needs_order = sorts_rows || !unordered_calls(select).is_empty();
    }

    // The item of FROM is the first child.
    let mut has_changed = false;
    for (nth, child) in query.children_mut().into_iter().enumerate() {
        has_changed |= visit(child, needs_order && nth == 0, columns);
    }
    let (Body::Select(select), true) = (&mut query.body, needs_order) else { return has_changed };
    let keys = select.from.as_mut().map_or_default(|item| export_order(item, columns));

    for order in unordered_calls(select) {
        order.clone_from(&keys);
        has_changed |= !keys.is_empty();
    }
    for key in keys.iter().filter(|_| sorts_rows) {
        let selected = select.items.iter().find(|item| item.expr == key.expr).map(|item| item.id);
        let id = selected.unwrap_or_else(|| {
            let id = hidden_column(key, columns);
            let (expr, position) = (key.expr.clone(), select.position);
            select.items.push(Item { id, expr, naming: Naming::Hidden, position });
            id
        });
        if query.order_by.iter().all(|earlier| earlier.expr != id.expr()) {
            query.order_by.push(SortKey { expr: id.expr(), ..key.clone() });
            has_changed = true;
        }
    }
    has_changed
}

fn subquery(item: &mut FromItem) -> Option<&mut Query> {
    match (&mut item.source, &item.window) {
        (Source::Query(query) | Source::Definition { query, .. }, None) => Some(query),
        _ => None,
    }
}

/// The missing ORDER BY of each call whose result depends on the order of the input.
fn unordered_calls(select: &mut Select) -> Vec<&mut Vec<SortKey>> {
    let mut orders: Vec<_> = match &mut select.group_by {
        Some(group_by) => {
            let calls = group_by.aggregates.iter_mut().map(|aggregate| &mut aggregate.call);
            calls.filter(|call| follows_input(call)).map(|call| &mut call.order_by).collect()
        }
        None => {
            let calls = select.windows.iter_mut().filter(|call| window_follows_input(call));
            calls.map(|call| &mut call.order_by).collect()
        }
    };
    orders.retain(|order| order.is_empty());
    orders
}

fn follows_input(call: &AggregateCall) -> bool {
    matches!(family(&call.function), "first" | "last" | "collect" | "string_agg")
        && call.order_by.is_empty()
        && !(call.distinct || call.function.ends_with("_by_offset"))
}

fn window_follows_input(call: &WindowCall) -> bool {
    use WindowFunction::{Aggregate, Lag, NthValue, Ntile, RowNumber};
    match &call.function {
        RowNumber | Ntile(_) | Lag { .. } | NthValue { .. } => true,
        Aggregate(of) => call.frame.units == FrameUnits::Rows || follows_input(of),
        _ => false,
    }
}

/// The order of a subquery, over the columns of its item. Its hidden keys become such columns.
fn export_order(item: &mut FromItem, columns: &mut Columns) -> Vec<SortKey> {
    let mut outer = item.columns.clone();
    let Some(Query { body: Body::Select(select), output, order_by, .. }) = subquery(item) else {
        return Vec::new();
    };
    if order_by.is_empty() {
        return Vec::new();
    }
    for hidden in select.items.iter_mut().filter(|item| item.naming == Naming::Hidden) {
        hidden.naming = Naming::Alias;
        output.push(hidden.id);
        outer.push(columns.add(&columns[hidden.id].name.clone(), columns[hidden.id].ty.clone()));
    }

    let of_item = |key: &SortKey| {
        let at = output.iter().position(|id| id.expr() == key.expr).expect("a key is an item");
        SortKey { expr: outer[at].expr(), ..key.clone() }
    };
    let keys = order_by.iter().map(of_item).collect();
    item.columns = outer;
    keys
}

/// A new column with the type of a key.
fn hidden_column(key: &SortKey, columns: &mut Columns) -> ColumnId {
    let id = ColumnId::of(&key.expr).expect("a key is a column");
    columns.add(&format!("_order{}", columns.next_id().0), columns[id].ty.clone())
}
