//! Erasure markers in a stream, and how far they travel.
//!
//! A marker is a tombstone with [`HEADER`]: an event store has erased its key. It stays a marker
//! only as long as the stream keeps that key, and takes no part in computations:
//!
//! | Operator | The marker |
//! |---|---|
//! | Aggregation or Top-N by the key, without a window | deletes the key's state and its result |
//! | Filter, projection, UNNEST, lookup, map | passes with null values, whatever the condition |
//! | Repartition, sink, table, processor | is a tombstone, so a query that reads the sink has it too |
//! | Another key, a window, a join of streams | ends: no operator can find the key's rows there |

use crate::chunk::{Chunk, Op};
use crate::expr::Expr;
use crate::headers::Headers;
use crate::plan::{Checked, Kind, NodeKind, NodeOp};
use arrow_array::new_null_array;
use wellhead_record::ERASURE_HEADER;

/// Replaces the broker's header, which only an erasure may write to an event store.
const HEADER: &str = "wellhead.erased";

/// What a node does with markers.
pub(crate) enum Route {
    /// The node itself takes them.
    Offer,
    /// They are the node's output, in this form.
    Bypass(Chunk),
    End,
}

pub(crate) fn is_marker(rows: &Chunk, row: usize) -> bool {
    let has_header = |headers: &Headers| headers.get(row).any(|(name, _)| name == HEADER);
    rows.op(row) == Op::Delete && rows.headers.as_ref().is_some_and(has_header)
}

/// The indexes of the markers among records: a store's own, and those that a sink has passed on.
pub(crate) fn find_markers(values: &[Option<&[u8]>], headers: Option<&Headers>) -> Vec<usize> {
    let Some(headers) = headers else { return Vec::new() };
    let has_header =
        |row| headers.get(row).any(|(name, _)| matches!(name, ERASURE_HEADER | HEADER));
    (0..values.len()).filter(|row| values[*row].is_none() && has_header(*row)).collect()
}

/// The records' headers, with only [`HEADER`] for each of the `markers`.
pub(crate) fn with_markers(headers: Option<&Headers>, markers: &[usize]) -> Option<Headers> {
    let headers = headers?;
    if markers.is_empty() {
        return Some(headers.clone());
    }
    Headers::of((0..headers.len()).map(|row| {
        let marker = markers.binary_search(&row).is_ok().then_some((HEADER, None));
        headers.get(row).filter(move |_| marker.is_none()).chain(marker)
    }))
}

/// Takes the first rows for an input of node `at`: only markers, or none. Returns their route.
pub(crate) fn first_run(
    plan: &Checked,
    (at, input): (usize, usize),
    rows: Chunk,
) -> (Chunk, Route) {
    let is_stream = || plan.nodes[plan.nodes[at].inputs[input].node].shape == Kind::Stream;
    if rows.ops.is_none() || rows.headers.is_none() || !is_stream() {
        return (rows, Route::Offer);
    }

    let rows = rows.slice(0, first_run_length(&rows));
    let route = if is_marker(&rows, 0) { route(plan, at, &rows) } else { Route::Offer };
    (rows, route)
}

/// How many of the first rows are all markers, or all no markers.
pub(crate) fn first_run_length(rows: &Chunk) -> usize {
    if rows.ops.is_none() || rows.headers.is_none() {
        return rows.len();
    }
    (0..rows.len()).take_while(|row| is_marker(rows, *row) == is_marker(rows, 0)).count()
}

fn route(plan: &Checked, at: usize, markers: &Chunk) -> Route {
    let node = &plan.nodes[at];
    let NodeKind::Plan(op) = &node.kind else { return Route::Offer };
    let key = markers.schema.key_fields();
    let bypass = |key_columns: Vec<_>| {
        let nulls =
            node.schema.value_fields().iter().map(|f| new_null_array(&f.ty.arrow(), markers.len()));
        let columns = key_columns.into_iter().chain(nulls).collect();
        Route::Bypass(markers.replace(node.schema.clone(), columns))
    };

    match op {
        NodeOp::SelectKey { columns } => {
            let position = |(_, expr): &(String, Expr)| key_column(plan, node.inputs[0].node, expr);
            let picked: Option<Vec<usize>> = columns.iter().map(position).collect();
            match picked.filter(|picked| (0..key.len()).all(|column| picked.contains(&column))) {
                Some(picked) => {
                    bypass(picked.iter().map(|c| markers.columns[*c].clone()).collect())
                }
                None => Route::End,
            }
        }
        NodeOp::Aggregate(aggregate) if aggregate.window.is_none() => Route::Offer,
        NodeOp::Rank(_)
        | NodeOp::ToTable
        | NodeOp::Process { .. }
        | NodeOp::Foreach { .. }
        | NodeOp::ProcessingTime { .. }
        | NodeOp::Sink(_) => Route::Offer,
        _ if node.shape == Kind::Stream
            && node.store.is_none()
            && node.schema.key_fields() == key =>
        {
            bypass(markers.key_columns().to_vec())
        }
        _ => Route::End,
    }
}

/// The key column that an expression over the output of node `at` is, under any name.
fn key_column(plan: &Checked, at: usize, expr: &Expr) -> Option<usize> {
    let (Expr::Col(name), node) = (expr, &plan.nodes[at]) else { return None };
    if let Some(column) = node.schema.key_fields().iter().position(|field| field.name == *name) {
        return Some(column);
    }
    let origin = match &node.kind {
        NodeKind::Plan(NodeOp::Select { columns, .. }) => {
            columns.iter().find(|(column, _)| column == name).map_or(expr, |(_, origin)| origin)
        }
        NodeKind::Plan(NodeOp::Filter { .. }) => expr,
        _ => return None,
    };
    key_column(plan, node.inputs[0].node, origin)
}
