//! Lowers the time of a window, and window table functions.
//!
//! A function whose query groups by its bounds becomes the window of that aggregate, whose state
//! ends with the window. Any other use adds the bounds to each row as columns.

use super::scope::{Binding, Scope, rewrite};
use super::select::unchanged;
use super::{Block, Items, Relation};
use crate::agg::aggregate_in;
use crate::expr::{Expr, Scalar, call, col};
use crate::plan::{
    Emit, How, NodeOp, Plan, TimeAttribute, Unnest, WINDOW_END, WINDOW_START, Window,
};
use crate::sql::extensions::PROCTIME_COLUMN;
use crate::sql::{Item, Query, WindowFunction, WindowTable, Windowed, names};
use crate::types::Type;
use wellhead_base::{Error, Result};

/// The last millisecond of a window.
const WINDOW_TIME: &str = "window_time";
const BOUNDS: [&str; 3] = [WINDOW_START, WINDOW_END, WINDOW_TIME];
/// The end of a cumulating window, within the tumbling window of its largest size.
const CUMULATE_END: &str = "_cumulate_end";

/// Applies the window functions of FROM. Only one that becomes the query's window stays in it.
pub(super) fn table_functions(plan: &mut Plan, block: &mut Block) -> Result<()> {
    for nth in 0..block.q.extensions().tables.len() {
        let Some(function) = block.q.places.extensions.tables[nth].window.take() else { continue };
        let grouped = nth == 0 && is_grouped(block, &function);
        let input = block.inputs[nth].as_mut().expect("a window function reads a relation");
        input.grace_ms = block.cx.grace_ms.unwrap_or(input.grace_ms);
        let applied = use_descriptor(plan, input, &function).and_then(|()| {
            if grouped {
                group_by_window(&mut block.q, &function)
            } else {
                assign(plan, input, &function)
            }
        });
        applied.map_err(|e| function.position.annotate(&e))?;
    }
    Ok(())
}

fn window_of(function: &WindowTable) -> Window {
    let WindowTable { size_ms, step_ms: advance_ms, .. } = *function;
    match function.function {
        WindowFunction::Tumble | WindowFunction::Cumulate => Window::Tumbling { size_ms },
        WindowFunction::Hop => Window::Hopping { size_ms, advance_ms },
        WindowFunction::Session => Window::Session { gap_ms: size_ms },
    }
}

/// The window function that became the query's window.
fn function_of(q: &Query) -> Option<&WindowTable> {
    q.extensions().tables.first()?.window.as_ref()
}

fn use_descriptor(plan: &mut Plan, input: &mut Relation, function: &WindowTable) -> Result<()> {
    let mut columns = input.columns();
    let found = names::find(&function.time, columns.iter().map(|(name, _)| name.as_str()));
    let field = found.map_or(&function.time, |i| &columns[i].1);
    require_stream(plan, input)?;
    if !use_time(
        plan,
        input,
        field,
        &[function.size_ms, function.step_ms],
        function.function != WindowFunction::Session,
    )? {
        return Err(not_event_time("its input", input, &function.time));
    }
    // The new bounds hide those of the input.
    columns.retain(|(name, _)| !BOUNDS.contains(&name.as_str()));
    input.columns = Some(columns);
    Ok(())
}

fn require_stream(plan: &mut Plan, input: &mut Relation) -> Result<()> {
    input.stream_if_finalized(plan)?;
    if input.table {
        return Err(Error::invalid_arg(
            "a table cannot be windowed: turn its changes into a stream with CREATE STREAM ... AS",
        ));
    }
    Ok(())
}

/// Makes windows follow `field`, and returns whether that is possible. A time of an inner window
/// stands for the event time if the outer windows are `fixed` multiples of that window.
fn use_time(
    plan: &mut Plan,
    input: &mut Relation,
    field: &str,
    lengths_ms: &[i64],
    fixed: bool,
) -> Result<bool> {
    let holds = |time| input.time_fields(plan, time).map(|all| all.iter().any(|f| f == field));
    if field == PROCTIME_COLUMN || holds(TimeAttribute::Processing)? {
        (input.time, input.grace_ms) = (None, 0);
        input.push(plan, NodeOp::ProcessingTime { column: None })?;
        return Ok(true);
    }
    match input.window_times.iter().find(|(f, _)| f == field) {
        None => holds(TimeAttribute::Event),
        Some((_, inner)) if fixed && lengths_ms.iter().all(|ms| ms % inner == 0) => Ok(true),
        Some((_, inner)) => Err(Error::invalid_arg(format!(
            "a window over windows of {inner} ms is only supported if its size and slide are \
             multiples of that"
        ))),
    }
}

fn not_event_time(of: &str, input: &Relation, name: &str) -> Error {
    Error::invalid_arg(format!(
        "a window uses the event time of {of}, which is {}: name that column or _timestamp, or \
         declare the stream WITH (timestamp = '{name}')",
        input.time.as_ref().map_or("the record timestamp".to_owned(), |t| format!("\"{t}\""))
    ))
}

/// The window column of the first FROM item that `e` is.
fn bound(qualifier: &str, e: &Expr) -> Option<&'static str> {
    let Expr::Col(written) = e else { return None };
    let name = written.strip_prefix(&format!("{qualifier}.")).unwrap_or(written);
    BOUNDS.into_iter().find(|bound| bound.eq_ignore_ascii_case(name))
}

/// The window column that an item of GROUP BY names, also by position or alias.
fn grouped_bound(q: &Query, group: &Expr) -> Option<&'static str> {
    let selected = q.items.iter().zip(1..).find_map(|(item, position)| match (item, group) {
        (Item::Expr { expr, .. }, Expr::Lit(Scalar::Int(n))) if *n == position => Some(expr),
        (Item::Expr { expr, name: Some(alias) }, Expr::Col(name)) if alias == name => Some(expr),
        _ => None,
    });
    bound(q.from.qualifier(), group).or_else(|| bound(q.from.qualifier(), selected?))
}

/// Whether the query groups by the window, and nothing before its aggregate reads the bounds.
fn is_grouped(block: &Block, function: &WindowTable) -> bool {
    let q = &block.q;
    let cumulates = function.function == WindowFunction::Cumulate;
    let identifies = |g| grouped_bound(q, g).is_some_and(|b| !cumulates || b != WINDOW_START);
    let mut before = Query { items: Vec::new(), having: None, ..q.clone() };
    before.places.extensions.qualify = None;
    before.group_by.retain(|g| grouped_bound(q, g).is_none());
    for e in q.results() {
        e.walk(&mut |part| {
            before.group_by.extend(aggregate_in(part).filter(|a| *a == part).cloned());
        });
    }
    let reads_bound =
        |e: &&mut Expr| e.columns().iter().any(|c| bound(q.from.qualifier(), &col(*c)).is_some());
    let only_lookups = q.joins.iter().zip(&block.inputs[1..]).all(|(join, right)| {
        join.how != How::Outer && right.as_ref().is_none_or(|r| r.table && !r.derived)
    });
    q.window.is_none()
        && only_lookups
        && q.group_by.iter().any(identifies)
        && !before.expressions_mut().iter().any(reads_bound)
}

fn group_by_window(q: &mut Query, function: &WindowTable) -> Result<()> {
    let groups = q
        .group_by
        .iter()
        .map(|g| if grouped_bound(q, g).is_some() { col(WINDOW_END) } else { g.clone() });
    q.group_by = groups.collect();
    let qualifier = q.from.qualifier().to_owned();
    for item in &mut q.items {
        if let Item::Expr { expr, name: name @ None } = item {
            *name = bound(&qualifier, expr).map(str::to_owned);
        }
    }
    let value = |name| if name == WINDOW_TIME { col(WINDOW_END) - 1 } else { col(name) };
    for e in q.expressions_mut() {
        *e = rewrite(e, &mut |e| Ok(bound(&qualifier, e).map(value)))?;
    }
    q.window = Some(Windowed { window: window_of(function), time: None, grace_ms: None });
    q.places.window = function.position;
    q.places.extensions.tables[0].window = Some(function.clone());
    Ok(())
}

/// Adds the bounds to each row, once for each of its windows.
fn assign(plan: &mut Plan, input: &mut Relation, function: &WindowTable) -> Result<()> {
    if function.function == WindowFunction::Session {
        return Err(Error::invalid_arg(
            "SESSION without an aggregation is not supported in a continuous query: GROUP BY its \
             PARTITION BY columns, window_start and window_end",
        ));
    }
    let mut columns = input.columns();
    if BOUNDS.iter().any(|name| input.schema.index(name).is_some()) {
        let values: Items =
            columns.iter().map(|(name, field)| (name.clone(), col(field))).collect();
        input.reshape(plan, &[], &values)?;
        columns.iter_mut().for_each(|(name, field)| field.clone_from(name));
    }
    input.push(plan, NodeOp::AssignWindows { window: window_of(function) })?;
    let mut computed = vec![(WINDOW_TIME.to_owned(), col(WINDOW_END) - 1)];
    if function.function == WindowFunction::Cumulate {
        cumulate(plan, input, function)?;
        let end = col(CUMULATE_END).cast(Type::Timestamp);
        computed = vec![(WINDOW_END.to_owned(), end.clone()), (WINDOW_TIME.to_owned(), end - 1)];
    }
    columns.extend(BOUNDS.map(|name| (name.to_owned(), name.to_owned())));
    (input.columns, input.windowed) = (Some(columns), true);
    input.push(plan, NodeOp::Select { columns: computed, keep: true })
}

/// Repeats each row with the end of each cumulating window that contains it.
fn cumulate(plan: &mut Plan, input: &mut Relation, function: &WindowTable) -> Result<()> {
    let end = |ms: i64| call("time_bucket", [ms.into(), col("_timestamp")]).cast(Type::Int) + ms;
    let ends = call(
        "generate_series",
        [end(function.step_ms), end(function.size_ms), function.step_ms.into()],
    );
    input.push(
        plan,
        NodeOp::Select { columns: vec![(CUMULATE_END.to_owned(), ends)], keep: true },
    )?;
    input.push(
        plan,
        NodeOp::Unnest(Unnest { columns: vec![CUMULATE_END.to_owned()], ..Unnest::default() }),
    )
}

/// The emit policy of a query's aggregate. As in Flink, a window function emits final results.
pub(super) fn emit(block: &Block) -> Emit {
    let is_final = function_of(&block.q).is_some_and(|f| f.function != WindowFunction::Cumulate);
    match block.cx.emit {
        None if is_final => Emit::Final,
        Some(Emit::Final) if block.q.window.is_none() => Emit::Changes,
        emit => emit.unwrap_or_default(),
    }
}

/// Prepares the input and the groups of an aggregate for its window.
pub(super) fn before_aggregate(
    plan: &mut Plan,
    q: &Query,
    from: &mut Relation,
    scope: &Scope<'_>,
    groups: &mut Items,
) -> Result<()> {
    let Some(windowed) = &q.window else { return Ok(()) };
    require_stream(plan, from)?;
    match function_of(q) {
        Some(f) if f.function == WindowFunction::Cumulate => {
            groups.push((CUMULATE_END.to_owned(), col(CUMULATE_END)));
            cumulate(plan, from, f)
        }
        Some(f) if f.function == WindowFunction::Session => {
            let keys = f
                .partition_by
                .iter()
                .map(|c| scope.resolve(&col(c)))
                .collect::<Result<Vec<_>>>()?;
            let same = keys.len() == groups.len() && groups.iter().all(|(_, e)| keys.contains(e));
            // Rows that WHERE removes would still have to extend their sessions.
            if same && q.filter.is_none() && q.joins.is_empty() {
                return Ok(());
            }
            Err(Error::invalid_arg(
                "SESSION with WHERE, JOIN or other groups than its PARTITION BY is not supported \
                 in a continuous query: filter and join in a subquery, and pass that to SESSION",
            ))
        }
        _ => use_column(plan, q, windowed, from, scope),
    }
}

/// Checks the column of `GROUP BY TUMBLE(column, ...)`.
fn use_column(
    plan: &mut Plan,
    q: &Query,
    windowed: &Windowed,
    from: &mut Relation,
    scope: &Scope<'_>,
) -> Result<()> {
    let Some(written) = windowed.time.as_deref().filter(|t| *t != "_timestamp") else {
        return Ok(());
    };
    let of_first = col(format!("{}.{written}", q.from.qualifier()));
    let column = scope
        .column_of(&of_first)
        .or_else(|| scope.column_of(&col(written)))
        .map(|c| &scope.columns[c]);
    let field = match column.map(|c| (c.time_lag_ms, &c.binding)) {
        Some((Some(0), _)) => return Ok(()),
        Some((Some(_), _)) => {
            return Err(Error::invalid_arg(format!(
                "a window by the column {written} is not supported after a join of two streams: \
                 omit the column to use the event time of the joined row, the later of the two"
            )));
        }
        Some((None, Binding::Field(field))) => field,
        _ => written,
    };
    let lengths_ms = match windowed.window {
        Window::Tumbling { size_ms } => vec![size_ms],
        Window::Hopping { size_ms, advance_ms } => vec![size_ms, advance_ms],
        Window::Sliding { .. } | Window::Session { .. } => Vec::new(),
    };
    if use_time(plan, from, field, &lengths_ms, !lengths_ms.is_empty())? {
        return Ok(());
    }
    Err(not_event_time(&q.from.name, from, column.map_or(written, |c| &c.name)))
}

/// Gives the result the window end that its function defines, and notes its window times.
pub(super) fn after_aggregate(
    plan: &mut Plan,
    block: &Block,
    at: &mut Relation,
    items: &mut Items,
) -> Result<()> {
    let end = match (
        function_of(&block.q).map(|f| f.function),
        block.q.window.as_ref().map(|w| w.window),
    ) {
        (Some(WindowFunction::Cumulate), _) => col(CUMULATE_END).cast(Type::Timestamp),
        (Some(_), Some(Window::Session { gap_ms })) => col(WINDOW_END) + gap_ms,
        (_, Some(Window::Tumbling { size_ms })) if block.cx.depth > 0 => {
            at.window_times.push((WINDOW_START.to_owned(), size_ms));
            let Some((_, e)) = items.iter_mut().find(|(_, e)| *e == col(WINDOW_END) - 1) else {
                return Ok(());
            };
            let field = format!("_{WINDOW_TIME}");
            at.window_times.push((field.clone(), size_ms));
            let value = std::mem::replace(e, col(&field));
            return at.push(plan, NodeOp::Select { columns: vec![(field, value)], keep: true });
        }
        _ => return Ok(()),
    };
    let mut key = unchanged(at.schema.key_fields());
    key.retain(|(name, _)| name != CUMULATE_END && name != WINDOW_END);
    key.push((WINDOW_END.to_owned(), end));
    at.push(plan, NodeOp::SelectKey { columns: key })
}
