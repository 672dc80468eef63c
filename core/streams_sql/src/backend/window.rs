//! Plans the time of a window, and window table functions.
//!
//! A function whose query groups by its bounds becomes the window of that aggregate, whose state
//! ends with the window. Any other use adds the bounds to each row as columns. So does a window
//! over a table, which never closes.

use super::block::{Block, Input};
use super::relation::unchanged;
use super::scope::{Binding, Scope};
use super::{Items, Relation};
use crate::Position;
use crate::expr::{Expr, PROCTIME, call, col};
use crate::plan::{Emit, NodeOp, Plan, TimeAttribute, Unnest, WINDOW_END, WINDOW_START, Window};
use crate::types::Type;
use wellhead_base::{Error, Result, SqlState};
use wellhead_sql::plan::{
    ColumnId, Columns, FromItem, GroupWindow, Select, WindowTable, WindowTableKind, arguments,
};

/// The last millisecond of a window.
const WINDOW_TIME: &str = "window_time";
const BOUNDS: [&str; 3] = [WINDOW_START, WINDOW_END, WINDOW_TIME];
/// The end of a cumulating window, within the tumbling window of its largest size.
const CUMULATE_END: &str = "_cumulate_end";

/// Applies the window functions of FROM. Only one that becomes the query's window stays in it.
pub(super) fn table_functions(plan: &mut Plan, block: &mut Block<'_>) -> Result<()> {
    for (nth, item) in block.select.inputs().enumerate() {
        let Some(function) = &item.window else { continue };
        let grouped = nth == 0 && is_grouped(block, function);
        let Input::Rows(input) = &mut block.inputs[nth] else { continue };
        input.grace_ms = block.cx.grace_ms.unwrap_or(input.grace_ms);
        let located = |e: Error| function.position.annotate(&e);
        use_descriptor(plan, input, item, function, &block.bound.columns).map_err(located)?;
        if input.table {
            assign_to_table(plan, input, item, function).map_err(located)?;
        } else if grouped {
            block.grouped_window = Some(function);
        } else {
            assign(plan, input, function).map_err(located)?;
        }
    }
    Ok(())
}

fn window_of(function: &WindowTable) -> Window {
    let WindowTable { size_ms, step_ms: advance_ms, .. } = *function;
    match function.kind {
        WindowTableKind::Tumble | WindowTableKind::Cumulate => Window::Tumbling { size_ms },
        WindowTableKind::Hop => Window::Hopping { size_ms, advance_ms },
        WindowTableKind::Session => Window::Session { gap_ms: size_ms },
    }
}

/// The field of an input's column. None for metadata.
fn field_of(id: ColumnId, item: &FromItem, input: &Relation) -> Option<String> {
    input.outputs[item.columns.iter().position(|column| *column == id)?].clone()
}

fn use_descriptor(
    plan: &mut Plan,
    input: &mut Relation,
    item: &FromItem,
    function: &WindowTable,
    declared: &Columns,
) -> Result<()> {
    let name = &declared[function.time].name;
    let field = field_of(function.time, item, input).unwrap_or_else(|| name.clone());
    input.stream_if_finalized(plan)?;
    let (lengths_ms, fixed) =
        ([function.size_ms, function.step_ms], function.kind != WindowTableKind::Session);
    if !input.table && !use_time(plan, input, &field, &lengths_ms, fixed)? {
        return Err(not_event_time("its input", input, name));
    }
    // The new bounds hide those of the input.
    let mut columns = Vec::new();
    for (id, field) in item.columns.iter().zip(&mut input.outputs) {
        field.take_if(|_| BOUNDS.contains(&declared[*id].name.as_str()));
        columns.extend(field.clone().map(|field| (declared[*id].name.clone(), field)));
    }
    input.columns = Some(columns);
    Ok(())
}

fn use_clock(plan: &mut Plan, input: &mut Relation) -> Result<()> {
    (input.time, input.grace_ms) = (None, 0);
    input.push(plan, NodeOp::ProcessingTime { column: None })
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
    if holds(TimeAttribute::Processing)? {
        return use_clock(plan, input).map(|()| true);
    }
    match input.window_times.iter().find(|(f, _)| f == field) {
        None => holds(TimeAttribute::Event),
        Some((_, inner)) if fixed && lengths_ms.iter().all(|ms| ms % inner == 0) => Ok(true),
        Some((_, inner)) => Err(Error::sql(
            SqlState::FeatureNotSupported,
            format!(
                "a window over windows of {inner} ms is only supported if its size and slide are \
             multiples of that"
            ),
        )),
    }
}

fn not_event_time(of: &str, input: &Relation, name: &str) -> Error {
    Error::invalid_arg(format!(
        "a window uses the event time of {of}, which is {}: name that column or _timestamp, or \
         declare the stream WITH (timestamp = '{name}')",
        input.time.as_ref().map_or("the record timestamp".to_owned(), |t| format!("\"{t}\""))
    ))
}

/// Whether the query groups by the window, and nothing before its aggregate reads the bounds.
fn is_grouped(block: &Block<'_>, function: &WindowTable) -> bool {
    let Select { joins, filter, group_by: Some(mut group_by), .. } = block.select.clone() else {
        return false;
    };
    let bounds = function.bounds.map(ColumnId::expr);
    let identifying = &bounds[usize::from(function.kind == WindowTableKind::Cumulate)..];
    if group_by.window.is_some() || !group_by.keys.iter().any(|key| identifying.contains(&key.expr))
    {
        return false;
    }
    group_by.keys.retain(|key| !bounds.contains(&key.expr));
    let mut before = Select { joins, filter, group_by: Some(group_by), ..Select::default() };
    let mut read = before.expressions_mut().into_iter().flat_map(|e| ColumnId::all_in(e));
    let is_lookup = |input: &Input| !matches!(input, Input::Rows(r) if !r.table || r.derived);
    !block.pads_left_side(0)
        && block.inputs[1..].iter().all(is_lookup)
        && !read.any(|id| function.bounds.contains(&id))
}

fn group_window<'a>(block: &Block<'a>) -> Option<&'a GroupWindow> {
    block.select.group_by.as_ref()?.window.as_ref()
}

/// The position of the aggregate's window.
pub(super) fn position(block: &Block<'_>) -> Position {
    let of_function = block.grouped_window.map(|function| function.position);
    of_function.or(group_window(block).map(|window| window.position)).unwrap_or_default()
}

/// Defines the bounds of the aggregate's window by the fields of its result.
pub(super) fn define_bounds(block: &Block<'_>, scope: &mut Scope<'_>) {
    let ids = block.grouped_window.iter().flat_map(|function| function.bounds);
    let ids = ids.chain(group_window(block).into_iter().flat_map(|w| [w.start, w.end]));
    scope.computed.extend(ids.zip([col(WINDOW_START), col(WINDOW_END), col(WINDOW_END) - 1]));
}

/// Adds the bounds to each row, once for each of its windows.
fn assign(plan: &mut Plan, input: &mut Relation, function: &WindowTable) -> Result<()> {
    if function.kind == WindowTableKind::Session {
        return Err(Error::sql(
            SqlState::FeatureNotSupported,
            "SESSION without an aggregation is not supported in a continuous query: GROUP BY its \
             PARTITION BY columns, window_start and window_end",
        ));
    }
    if BOUNDS.iter().any(|name| input.schema.index(name).is_some()) {
        let values: Items =
            input.columns().into_iter().map(|(name, field)| (name, col(field))).collect();
        input.reshape(plan, &[], &values)?;
        input.outputs.iter_mut().flatten().zip(values).for_each(|(field, (name, _))| *field = name);
    }
    input.push(plan, NodeOp::AssignWindows { window: window_of(function) })?;
    input.windowed = true;
    complete_bounds(plan, input, function, "_timestamp")
}

fn assign_to_table(
    plan: &mut Plan,
    input: &mut Relation,
    item: &FromItem,
    function: &WindowTable,
) -> Result<()> {
    let field = |id: &ColumnId| field_of(*id, item, input).ok_or_else(needs_time_column);
    let by = function.partition_by.iter().map(field).collect::<Result<Vec<_>>>()?;
    let time = field(&function.time)?;
    add_table_windows(plan, input, &time, window_of(function), &by)?;
    complete_bounds(plan, input, function, &time)
}

fn add_table_windows(
    plan: &mut Plan,
    table: &mut Relation,
    time: &str,
    window: Window,
    by: &[String],
) -> Result<()> {
    if col(time).ty(&table.schema)? != Type::Timestamp {
        return Err(needs_time_column());
    }
    if table.schema.key_fields().iter().any(|key| BOUNDS[..2].contains(&key.name.as_str())) {
        return Err(Error::sql(
            SqlState::FeatureNotSupported,
            "a window over a table with window bounds in its key is not supported: GROUP BY \
             time_bucket(INTERVAL '1' HOUR, window_start), or window a subquery",
        ));
    }
    table.node = plan.push_table_windows(table.node, time, window, by)?;
    (table.schema, table.derived) = (super::output(plan, table.node)?.0, true);
    Ok(())
}

fn needs_time_column() -> Error {
    Error::invalid_arg(
        "a table cannot be windowed by event time, since its rows change: name one of its \
         timestamp columns, or turn its changes into a stream with CREATE STREAM ... AS",
    )
}

/// Gives the rows the window end that the function defines, and `window_time`.
fn complete_bounds(
    plan: &mut Plan,
    input: &mut Relation,
    function: &WindowTable,
    time: &str,
) -> Result<()> {
    let end = match function.kind {
        WindowTableKind::Cumulate => {
            cumulate(plan, input, function, time)?;
            col(CUMULATE_END).cast(Type::Timestamp)
        }
        WindowTableKind::Session => col(WINDOW_END) + function.size_ms,
        WindowTableKind::Tumble | WindowTableKind::Hop => col(WINDOW_END),
    };
    let mut columns = vec![(WINDOW_END.to_owned(), end.clone()), (WINDOW_TIME.to_owned(), end - 1)];
    columns.retain(|(name, value)| *value != col(name));
    input.outputs.extend(BOUNDS.map(|name| Some(name.to_owned())));
    input.push(plan, NodeOp::Select { columns, keep: true })
}

/// Repeats each row with the end of each cumulating window that contains it.
fn cumulate(
    plan: &mut Plan,
    input: &mut Relation,
    function: &WindowTable,
    time: &str,
) -> Result<()> {
    let end = |ms: i64| call("time_bucket", [ms.into(), col(time)]).cast(Type::Int) + ms;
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
        NodeOp::Unnest(Unnest {
            columns: vec![CUMULATE_END.to_owned()],
            ordinality: input.table.then(|| input.unused("_step")),
            outer: false,
        }),
    )
}

/// The emit policy of a query's aggregate. As in Flink, a window function emits final results.
pub(super) fn emit(block: &Block<'_>, window: Option<Window>) -> Emit {
    let is_final = block.grouped_window.is_some_and(|f| f.kind != WindowTableKind::Cumulate);
    match block.cx.emit {
        None | Some(Emit::Final) if window.is_none() => Emit::Changes,
        None if is_final => Emit::Final,
        emit => emit.unwrap_or_default(),
    }
}

/// Prepares the input and the groups of an aggregate, and returns its window.
pub(super) fn before_aggregate(
    plan: &mut Plan,
    block: &Block<'_>,
    from: &mut Relation,
    scope: &Scope<'_>,
    groups: &mut Items,
) -> Result<Option<Window>> {
    let (window, time) = match (block.grouped_window, group_window(block)) {
        (Some(function), _) => (window_of(function), Some(function.time.expr())),
        (_, Some(written)) => (written.window.into(), written.time.clone()),
        (None, None) => return Ok(None),
    };
    from.stream_if_finalized(plan)?;
    match block.grouped_window {
        Some(f) if f.kind == WindowTableKind::Session => {
            check_session(block.select, f, scope, groups)?;
        }
        Some(f) if f.kind == WindowTableKind::Cumulate => {
            groups.push((CUMULATE_END.to_owned(), col(CUMULATE_END)));
            cumulate(plan, from, f, "_timestamp")?;
        }
        _ if from.table => {
            let time = time.map(|e| scope.resolve(&e)).transpose()?;
            return group_table(plan, from, time, window, groups).map(|()| None);
        }
        Some(_) => {}
        None => time.map_or(Ok(()), |time| use_column(plan, &time, window, from, scope))?,
    }
    Ok(Some(window))
}

/// Makes the bounds further groups.
fn group_table(
    plan: &mut Plan,
    table: &mut Relation,
    time: Option<Expr>,
    window: Window,
    groups: &mut Items,
) -> Result<()> {
    let is_stored = |e: &Expr| e.columns().iter().all(|name| table.schema.index(name).is_some());
    let time =
        time.or(table.time.as_ref().map(col)).filter(is_stored).ok_or_else(needs_time_column)?;
    let (time, mut by) = (table.add_field(plan, "_time", time)?, Vec::new());
    for (_, group) in groups.iter().filter(|_| matches!(window, Window::Session { .. })) {
        by.push(table.add_field(plan, "_by", group.clone())?);
    }
    groups.extend([WINDOW_START, WINDOW_END].map(|name| (name.to_owned(), col(name))));
    add_table_windows(plan, table, &time, window, &by)
}

fn check_session(
    select: &Select,
    function: &WindowTable,
    scope: &Scope<'_>,
    groups: &Items,
) -> Result<()> {
    let keys = function.partition_by.iter().map(|id| scope.resolve(&id.expr()));
    let keys = keys.collect::<Result<Vec<_>>>()?;
    let same = keys.len() == groups.len() && groups.iter().all(|(_, e)| keys.contains(e));
    // Rows that WHERE removes would still have to extend their sessions.
    if same && select.filter.is_none() && select.joins.is_empty() {
        return Ok(());
    }
    Err(Error::sql(
        SqlState::FeatureNotSupported,
        "SESSION with WHERE, JOIN or other groups than its PARTITION BY is not supported in a \
         continuous query: filter and join in a subquery, and pass that to SESSION",
    ))
}

/// Checks the column of `GROUP BY TUMBLE(column, ...)`.
fn use_column(
    plan: &mut Plan,
    time: &Expr,
    window: Window,
    from: &mut Relation,
    scope: &Scope<'_>,
) -> Result<()> {
    if *time == col("_timestamp") {
        return Ok(());
    } else if arguments(time, PROCTIME).is_some() {
        return use_clock(plan, from);
    }

    // An event time may be declared as an int.
    let time = if let Expr::Cast { expr, to: Type::Timestamp } = time { expr } else { time };
    let Some(column) = scope.column_of(time).map(|c| &scope.columns[c]) else {
        return Err(Error::invalid_arg(format!(
            "a continuous window uses the event time, not the expression {}: name the stream's \
             timestamp column, or omit the argument",
            scope.declared.named(time)
        )));
    };

    let written = &column.name;
    let field = match (column.time_lag_ms, &column.binding) {
        (Some(0), _) => return Ok(()),
        (Some(_), _) => {
            return Err(Error::sql(
                SqlState::FeatureNotSupported,
                format!(
                    "a window by the column {written} is not supported after a join of two streams: \
                 omit the column to use the event time of the joined row, the later of the two"
                ),
            ));
        }
        (None, Binding::Field(field)) => field,
        _ => written,
    };

    let lengths_ms = match window {
        Window::Tumbling { size_ms } => vec![size_ms],
        Window::Hopping { size_ms, advance_ms } => vec![size_ms, advance_ms],
        Window::Sliding { .. } | Window::Session { .. } => Vec::new(),
    };
    if use_time(plan, from, field, &lengths_ms, !lengths_ms.is_empty())? {
        return Ok(());
    }
    Err(not_event_time(&scope.columns[0].stream, from, written))
}

/// Gives the result the window end that its function defines, and notes its window times.
pub(super) fn after_aggregate(
    plan: &mut Plan,
    block: &Block<'_>,
    window: Option<Window>,
    at: &mut Relation,
    items: &mut Items,
) -> Result<()> {
    let end = match (block.grouped_window.map(|f| f.kind), window) {
        (Some(WindowTableKind::Cumulate), _) => col(CUMULATE_END).cast(Type::Timestamp),
        (Some(_), Some(Window::Session { gap_ms })) => col(WINDOW_END) + gap_ms,
        (_, Some(Window::Tumbling { size_ms })) if block.cx.nested => {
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
