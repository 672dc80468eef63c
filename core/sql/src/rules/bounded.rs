//! Prepares a one-off query for the streams engine. Clauses that follow event time there become
//! plain joins and groups, whose final result does not depend on the order of the input.

use crate::SqlType;
use crate::plan::{
    AggregateCall, Body, BoundQuery, ColumnId, Columns, FromItem, GroupKey, Join, JoinKind,
    Located, Naming, Query, Select, SortKey, Source, TimeWindow, WindowFunction, conjunction,
};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Result;
use wellhead_expr::Type;
use wellhead_expr::expr::{Expr, call, col, lit};

const EVENT_TIME: &str = "_timestamp";

/// Returns whether the query still depends on the event time of its inputs.
pub fn bounded(bound: &mut BoundQuery) -> bool {
    let mut uses_time = query(&mut bound.query, &mut bound.columns);
    bound.query.visit_expressions(&mut |e| {
        uses_time |= bound.columns.named(e).columns().contains(EVENT_TIME);
    });
    uses_time
}

/// The indexes of the columns that the streams engine reads of each stream and table.
pub fn scanned_columns(mut bound: BoundQuery) -> Result<BTreeMap<String, BTreeSet<usize>>> {
    if let Body::Select(select) = &mut bound.query.body {
        // The caller sorts by the hidden items.
        select.items.iter_mut().for_each(|item| item.naming = Naming::Alias);
        bound.query.output = select.items.iter().map(|item| item.id).collect();
    }
    (bound.query.limit, bound.query.offset) = (None, 0);
    super::continuous(&mut bound)?;
    let (mut open, mut scans) = (vec![&mut bound.query], BTreeMap::<_, BTreeSet<_>>::new());
    while let Some(query) = open.pop() {
        if let Body::Select(select) = &mut query.body {
            let read = super::references::read_by(select.expressions_mut());
            for item in select.inputs() {
                let Source::Scan(scan) = &item.source else { continue };
                let is_read =
                    |at: &usize| item.window.is_some() || read.contains(&item.columns[*at]);
                scans
                    .entry(scan.name.clone())
                    .or_default()
                    .extend((0..item.columns.len()).filter(is_read));
            }
        }
        open.extend(query.children_mut());
    }
    Ok(scans)
}

fn query(q: &mut Query, columns: &mut Columns) -> bool {
    (q.emit, q.state_ttl_ms) = (None, None);
    let mut uses_time = false;
    for child in q.children_mut() {
        uses_time |= query(child, columns);
    }
    let Body::Select(select) = &mut q.body else { return uses_time };
    select.partition_by = None;
    let time = join_by_conditions(select);
    for e in select.expressions_mut() {
        crate::plan::rewrite(e, &mut |part| (*part == col(EVENT_TIME)).then(|| time.clone()));
    }
    order_by_default(select);
    group_by_bounds(select, time, columns);
    for window in &mut select.windows {
        if let WindowFunction::Aggregate(call) = &mut window.function {
            make_exact(call);
        }
    }
    if let Some(group_by) = &mut select.group_by {
        uses_time |= group_by.window.is_some();
        for aggregate in &mut group_by.aggregates {
            make_exact(&mut aggregate.call);
            uses_time |= matches!(&*aggregate.call.function, "first" | "last");
        }
    }
    uses_time || select.inputs().any(|item| item.window.is_some())
}

/// Turns WITHIN into conditions. Returns the event time of the joined rows.
fn join_by_conditions(select: &mut Select) -> Expr {
    let time_of = |item: &FromItem| {
        let found = item.metadata.iter().find(|(name, _)| *name == EVENT_TIME);
        found.map_or(col(EVENT_TIME), |(_, id)| id.expr())
    };
    let mut time = select.from.as_ref().map_or(col(EVENT_TIME), time_of);
    for join in &mut select.joins {
        (join.grace_ms, join.ttl_ms, join.as_of) = (None, None, None);
        if let Some((before_ms, after_ms)) = join.within.take() {
            let right = time_of(&join.right);
            let lead_ms = call("-", [right.clone(), time.clone()]);
            join.on.push(call("between", [lead_ms, lit(-before_ms), lit(after_ms)]));
            time = call("greatest", [time, right]);
        }
    }
    time
}

/// Replaces a tumbling or hopping window by two more group keys.
fn group_by_bounds(select: &mut Select, event_time: Expr, columns: &mut Columns) {
    let Some(group_by) = &mut select.group_by else { return };
    let Some(mut window) = group_by.window.take() else { return };
    let (size_ms, advance_ms) = match window.window {
        TimeWindow::Tumbling { size_ms } => (size_ms, size_ms),
        TimeWindow::Hopping { size_ms, advance_ms } => (size_ms, advance_ms),
        TimeWindow::Sliding { .. } | TimeWindow::Session { .. } => {
            window.grace_ms = None;
            group_by.window = Some(window);
            return;
        }
    };
    let (time_ms, position) = (window.time.unwrap_or(event_time).cast(Type::Int), window.position);
    let remainder = |of: Expr| call("%", [of, lit(advance_ms)]);
    let mut start =
        call("-", [time_ms.clone(), remainder(remainder(time_ms.clone()) + advance_ms)]);
    if size_ms != advance_ms {
        let starts =
            call("generate_series", [start, time_ms.clone() - (size_ms - 1), lit(-advance_ms)]);
        let source = Source::Unnest { lists: vec![starts], ordinality: false, members: Vec::new() };
        let id: ColumnId = columns.add("hop_start", SqlType::Int);
        let (qualifier, metadata) = ("hop".to_owned(), Vec::new());
        let item =
            FromItem { source, qualifier, columns: vec![id], metadata, window: None, position };
        select.joins.push(Join::new(JoinKind::Inner, item, Vec::new()));
        start = id.expr();
        // As in Kafka Streams, the windows of a row since 1970 do not start before then.
        let kept = call("or", [call(">=", [id.expr(), lit(0)]), call("<", [time_ms, lit(0)])]);
        let conditions = select.filter.take().map(|f| f.expr).into_iter().chain([kept]);
        select.filter = conjunction(conditions.collect()).map(|expr| Located { expr, position });
    }
    for (id, bound) in [(window.start, start.clone()), (window.end, start + size_ms)] {
        let index = group_by.keys.len();
        group_by.sets.iter_mut().flatten().for_each(|set| set.push(index));
        group_by.keys.push(GroupKey { id, expr: bound.cast(Type::Timestamp), index, position });
    }
}

/// Without ORDER BY, lists of a stream follow event time, and its row numbers follow the log.
fn order_by_default(select: &mut Select) {
    let is_stream = |item: &&FromItem| matches!(&item.source, Source::Scan(scan) if !scan.is_table);
    let Some(stream) = select.from.as_ref().filter(is_stream) else { return };
    let by = |names: &[&str]| -> Vec<SortKey> {
        let ids = names.iter().filter_map(|name| stream.metadata.iter().find(|m| m.0 == *name));
        ids.map(|m| SortKey { expr: m.1.expr(), descending: false, nulls_first: false }).collect()
    };
    if let Some(group_by) = &mut select.group_by {
        for call in group_by.aggregates.iter_mut().map(|aggregate| &mut aggregate.call) {
            let is_list = matches!(&*call.function, "collect" | "string_agg");
            if is_list && call.order_by.is_empty() && !call.distinct {
                call.order_by = by(&[EVENT_TIME, "_partition", "_offset"]);
            }
        }
        return;
    }
    for window in select.windows.iter_mut().filter(|window| window.order_by.is_empty()) {
        if matches!(window.function, WindowFunction::RowNumber | WindowFunction::Lag { .. }) {
            window.order_by = by(&["_partition", "_offset"]);
        }
    }
}

fn make_exact(aggregate: &mut AggregateCall) {
    match &*aggregate.function {
        "approx_count_distinct" => "count_distinct".clone_into(&mut aggregate.function),
        "approx_quantile" | "approx_percentile_cont" => {
            "quantile".clone_into(&mut aggregate.function);
            aggregate.args[0] = aggregate.args[0].clone().cast(Type::Float);
        }
        _ => {}
    }
}
