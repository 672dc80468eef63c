//! Operators, one file per kind, and the API for user-defined functions.
//!
//! An operator belongs to one task. It receives chunks on numbered input ports and emits through
//! its context, which also holds the task's tables. It reads no topic or clock, and has no thread.
//!
//! A new operator compiles without an arm in the following functions. They then assume that:
//! - `waits`, `restamps`, `discards_rows` (`event_time/timing.rs`): it emits each row at once, with
//!   its timestamp. One that waits also needs `output_watermark` in `event_time/hold_plan.rs`.
//! - `fans_out` (`engine/slicing.rs`): the data does not decide how many rows one row becomes.
//! - `has_timers` (`engine/planning.rs`): it has no wall-clock timers.
//! - `add_operator` (`engine/task.rs`): it calls the user's code only through expressions.
//! - `time_limits` (`evolve/edit.rs`): it has no TTL or grace period that an edit could change.
//! - `feeds_totals` (`run/worker/progress.rs`): an input that lost its history needs no warning.

#[doc(hidden)]
pub mod aggregate;
mod batched;
mod coerce;
mod functions;
mod grouping;
#[cfg(test)]
mod headers_tests;
pub(crate) mod join;
#[cfg(test)]
mod join_tests;
mod key_versions;
mod linking;
pub(crate) mod paging;
#[cfg(test)]
mod plan_tests;
mod process;
pub(crate) mod relational;
mod retention;
#[cfg(test)]
mod retention_tests;
mod sessions;
mod sliding;
#[cfg(test)]
mod standard_tests;
mod stateless;
mod table;
mod udf;
#[cfg(test)]
mod udf_tests;
mod window_slots;
#[cfg(test)]
mod window_tests;

pub use batched::{BatchedFn, CallReason, ProcessorOutput, batched};
pub use functions::{AnyError, ChunkFn, ForeachFn, Functions, MapFn};
pub(crate) use join::{AuditSummary, Lookahead, LookupInputs, SharedLookahead};
pub(crate) use key_versions::{AppliedRecords, KeyVersions, SharedKeyVersions, SourcePosition};
pub use linking::link;
pub use process::{Clock, ProcessFn, Processor, State};
#[doc(hidden)]
pub use table::{Materialize, TableCodec};
pub use udf::catch_panic;

use crate::advice::FrontEnd;
use crate::chunk::{Chunk, Op};
use crate::dropped::{self, DropReason, DroppedRecords, Example};
use crate::keys::KeyRange;
use crate::plan::{
    Aggregate, Checked, CheckedNode, Edge, Emit, Kind, Matches, NodeKind, NodeOp, Rules, Window,
};
use crate::state::{Store, TableStore};
use std::collections::HashMap;
use wellhead_base::{Code, Error, Result};

/// The context of an operator call.
#[doc(hidden)]
pub struct Cx<'a> {
    /// The task's materialized tables, by node.
    pub tables: &'a mut HashMap<usize, TableStore>,
    /// Global tables, by node.
    pub globals: &'a HashMap<usize, TableStore>,
    /// Emitted chunks with their output port: 0 for rows, 1 for the side output.
    pub out: Vec<(usize, Chunk)>,
    pub counters: &'a mut Counters,
    pub told: &'a mut DroppedRecords,
    /// The plan and the operator's node.
    pub at: (&'a Checked, usize),
}

impl Cx<'_> {
    /// The operator's name in dropped-record reports.
    fn name(&self) -> String {
        let (plan, at) = self.at;
        let node = &plan.plan.nodes[plan.nodes[at].origin];
        format!(
            "the {}{}",
            node.op.word(),
            node.name.as_deref().map_or_else(String::new, |n| format!(" {n}"))
        )
    }
    /// Counts skipped rows.
    pub fn skip(&mut self, chunk: &Chunk, rows: SkippedRows, why: &str) {
        if rows.count > 0 {
            self.counters.skipped += rows.count as u64;
            let name = self.name();
            record_dropped(self.told, DropReason::Skipped, (chunk, rows), &name, || why.to_owned());
        }
    }
    /// Counts the rows that an inner join drops for their null keys. In SQL that is no loss,
    /// unless they are records without a key.
    fn skip_null_keys(&mut self, chunk: &Chunk, rows: SkippedRows) {
        let (plan, at) = self.at;
        let computes_key = |n: usize| {
            matches!(
                plan.nodes[n].kind,
                NodeKind::Plan(NodeOp::SelectKey { .. } | NodeOp::Aggregate(_))
            )
        };
        let is_loss = || {
            plan.rules(at) == Rules::KafkaStreams
                || table::null_key(chunk.key_columns(), rows.first)
                    && !plan.ancestors([at]).into_iter().any(computes_key)
        };
        if rows.count > 0 && is_loss() {
            self.skip(chunk, rows, NO_KEY);
        }
    }
    /// Counts late rows. `emit_late` forwards them.
    pub fn late(&mut self, rows: &Chunk, stream_time: i64) {
        self.counters.late += rows.len() as u64;
        let (plan, at) = self.at;
        let taken = plan.nodes.iter().any(|n| n.inputs.contains(&Edge { node: at, port: 1 }));
        self.record_late(
            if taken { DropReason::Aside } else { DropReason::Late },
            rows,
            stream_time,
            "its window was closed",
        );
    }
    /// Counts rows that missed some, but not all, of their windows.
    pub fn partly_late(&mut self, rows: &Chunk, stream_time: i64) {
        self.record_late(
            DropReason::PartlyLate,
            rows,
            stream_time,
            "one of its windows was closed",
        );
    }
    fn record_late(&mut self, fate: DropReason, rows: &Chunk, stream_time: i64, what: &str) {
        if rows.is_empty() {
            return;
        }
        let behind = stream_time.saturating_sub(rows.times[0]);
        let why = || {
            format!(
                "it is {} older than a row before it, and {what}",
                dropped::format_duration(behind)
            )
        };
        let name = self.name();
        let all = SkippedRows { first: 0, count: rows.len() };
        record_dropped(self.told, fate, (rows, all), &name, why);
    }
    pub fn emit(&mut self, chunk: Chunk) {
        if !chunk.is_empty() {
            self.out.push((0, chunk));
        }
    }
    /// Sends late rows to the side output.
    pub fn emit_late(&mut self, chunk: Chunk) {
        if !chunk.is_empty() {
            self.out.push((1, chunk));
        }
    }
}

/// Counts dropped rows under their source topic, or under `operator` if they have none.
pub(crate) fn record_dropped(
    dropped: &mut DroppedRecords,
    fate: DropReason,
    (chunk, rows): (&Chunk, SkippedRows),
    operator: &str,
    why: impl FnOnce() -> String,
) {
    let from = chunk.origin.as_ref();
    let first = || Example {
        partition: from.map(|o| o.partition).filter(|partition| *partition >= 0),
        offset: from.and_then(|o| o.offsets.get(rows.first).copied()),
        reason: why(),
        ..Example::default()
    };
    dropped.add(fate, from.map_or(operator, |o| &o.topic), rows.count as u64, first);
}

/// The number of rows of a chunk that an operator skips, and the first of them.
#[derive(Clone, Copy, Debug, Default)]
#[doc(hidden)]
pub struct SkippedRows {
    first: usize,
    pub(crate) count: usize,
}
impl SkippedRows {
    pub fn add(&mut self, row: usize) {
        if self.count == 0 {
            self.first = row;
        }
        self.count += 1;
    }
    /// The rows for which `keep` is false.
    fn not_in(keep: &arrow_array::BooleanArray) -> SkippedRows {
        let first = keep.values().iter().position(|k| !k).unwrap_or(0);
        SkippedRows { first, count: keep.len() - keep.true_count() }
    }
}

/// Record counts over a task's lifetime.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Counters {
    pub records_in: u64,
    pub records_out: u64,
    /// Records that could not be decoded.
    pub dead: u64,
    /// Rows that arrived after their window had closed.
    pub late: u64,
    /// Rows that lack a required key or value. Kafka Streams skips them too.
    pub skipped: u64,
}

/// One node of a task.
#[doc(hidden)]
pub trait Operator: Send {
    /// Processes a chunk from input `port`. An operator implements either this or `process_some`.
    fn process(&mut self, port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        let rows = chunk.len();
        let used = self.process_some(port, chunk, usize::MAX, cx)?;
        debug_assert_eq!(used, rows, "this operator needs `process_some`");
        Ok(())
    }
    /// Like `process`, but it may stop early, as when it has loaded or emitted `bytes_max`. Returns
    /// the number of finished rows. The caller forwards the output, then offers the others again.
    fn process_some(
        &mut self,
        port: usize,
        chunk: Chunk,
        _bytes_max: usize,
        cx: &mut Cx<'_>,
    ) -> Result<usize> {
        let rows = chunk.len();
        self.process(port, chunk, cx).map(|()| rows)
    }
    /// Flushes buffered updates and closed windows. Called when no more input is queued.
    fn round(&mut self, _cx: &mut Cx<'_>) -> Result<()> {
        Ok(())
    }
    /// Emits the result of an aggregate without groups, unless it has had one.
    fn emit_if_empty(&mut self, _cx: &mut Cx<'_>) -> Result<()> {
        Ok(())
    }
    /// About how many rows `round` would emit. It decides whether tasks flush in parallel.
    fn pending_results(&self) -> usize {
        0
    }
    /// About what any number of rows make it emit, if even a few make it emit as much.
    fn output_bytes_max(&self) -> Option<usize> {
        None
    }
    /// Advances event time to at least `time` without a row.
    fn advance(&mut self, _time: i64, _cx: &mut Cx<'_>) -> Result<()> {
        Ok(())
    }
    /// The stream time by which about `results` buffered results are due, if at most `until`.
    fn closing_time(&mut self, _results: usize, _until: i64) -> Result<Option<i64>> {
        Ok(None)
    }
    /// Keeps rows from advancing event time beyond `time`. The task calls `advance` when it rises.
    fn set_hold(&mut self, _time: i64) {}
    /// Sets the partition of its task.
    fn set_partition(&mut self, _partition: i32) {}
    /// Sets the time of the next call.
    fn set_wall_clock(&mut self, _now_ms: i64) {}
    /// Sets whose remedies its errors name.
    fn set_front_end(&mut self, _front_end: &FrontEnd) {}
    /// Shows a lookup join the rows of its table that are still queued.
    fn set_lookahead(&mut self, _lookahead: &SharedLookahead) {}
    /// Like `advance`, on a standby task whose store has a retention. The output is discarded.
    fn advance_standby(&mut self, time: i64, cx: &mut Cx<'_>) -> Result<()> {
        self.advance(time, cx)
    }
    /// Fires the wall-clock timers that are due.
    fn wall(&mut self, _now_ms: i64, _cx: &mut Cx<'_>) -> Result<()> {
        Ok(())
    }
    /// Continues the work of the last call in a bounded step. The task calls it, and forwards the
    /// output, until it returns false.
    fn resume(&mut self, _cx: &mut Cx<'_>) -> Result<bool> {
        Ok(false)
    }
    /// The operator as one whose state can be paged to disk.
    fn into_pageable(self: Box<Self>) -> Option<Box<dyn paging::Pageable>> {
        None
    }
    /// The operator's own state store.
    fn store(&mut self) -> Option<&mut dyn Store> {
        None
    }
    /// The selected rows of the state, sorted by key. None if the operator is not queryable.
    fn find(&self, _keys: &KeyRange) -> Result<Option<Chunk>> {
        Ok(None)
    }
    /// Like `find`, for state in one of the task's tables.
    fn find_in(&self, _table: &TableStore, _keys: &KeyRange) -> Result<Option<Chunk>> {
        Ok(None)
    }
}

impl std::ops::Add for Counters {
    type Output = Counters;
    fn add(self, o: Counters) -> Counters {
        Counters {
            records_in: self.records_in + o.records_in,
            records_out: self.records_out + o.records_out,
            dead: self.dead + o.dead,
            late: self.late + o.late,
            skipped: self.skipped + o.skipped,
        }
    }
}

/// The requirements of an operator's downstream readers.
#[derive(Clone, Copy, Debug, Default)]
#[doc(hidden)]
pub struct Readers {
    /// They need the old value of each update.
    pub before: bool,
    /// How many closed-window results to retain for queries. 0 disables retention.
    pub past: usize,
}

/// Builds the operator of a checked node. `before`: its readers need old values.
#[doc(hidden)]
pub fn build(
    at: usize,
    plan: &Checked,
    functions: &Functions,
    before: bool,
) -> Result<Box<dyn Operator>> {
    let _linked = link(functions);
    build_operator(at, plan, functions, Readers { before, ..Readers::default() }, plan.rules(at))
}

/// The caller must `link` the functions first.
pub(crate) fn build_operator(
    at: usize,
    plan: &Checked,
    functions: &Functions,
    readers: Readers,
    rules: Rules,
) -> Result<Box<dyn Operator>> {
    let node = &plan.nodes[at];
    let input = &plan.nodes[node.inputs[0].node];
    if let Some(op) = stateless::build(node, &input.schema, functions)? {
        return Ok(op);
    }

    match &node.kind {
        NodeKind::Plan(NodeOp::Aggregate(a)) => {
            build_aggregate(node, a.clone(), input, readers, rules, plan.is_versioned_aggregate(at))
        }
        NodeKind::Plan(NodeOp::Process { function, .. }) => {
            let make = functions
                .process
                .get(function)
                .ok_or_else(|| stateless::unknown_function(function, functions.process.keys()))?;
            Ok(Box::new(process::Process::new(node, function, make)?))
        }
        NodeKind::Plan(NodeOp::Join(j)) => join::build(node, plan, j, rules),
        NodeKind::Plan(NodeOp::Rank(rank)) => {
            Ok(Box::new(relational::TopN::new(plan, at, rank, readers)?))
        }
        NodeKind::Plan(NodeOp::Over(over)) => {
            Ok(Box::new(relational::OverWindow::new(plan, at, over)?))
        }
        NodeKind::Plan(NodeOp::ClockFilter(filter)) => {
            Ok(Box::new(relational::ClockFilter::new(plan, at, filter)?))
        }
        NodeKind::Plan(NodeOp::UnboundedJoin(join)) => {
            match plan.plan.nodes[node.origin].join_rules.matches.clone() {
                Matches::AsOf { left, right, earlier, strict } => {
                    let columns = [left.as_str(), &right];
                    Ok(Box::new(relational::AsOfJoin::new(
                        plan, at, join.how, columns, earlier, strict,
                    )?))
                }
                _ => Ok(Box::new(relational::SymmetricJoin::new(plan, at, join)?)),
            }
        }
        NodeKind::ForeignLeft { on } => {
            Ok(Box::new(join::SubscriptionSender::new(at, node, input, on, rules)?))
        }
        NodeKind::ForeignRight { .. } => {
            Ok(Box::new(join::SubscriptionReceiver::new(node, &plan.nodes[node.inputs[1].node])))
        }
        NodeKind::ForeignResolve { left, how } => {
            let side = |at: usize, input: usize| plan.nodes[at].inputs[input].node;
            // Its input is the repartition of the responses.
            let answers = input.inputs[0].node;
            let sides = (&plan.nodes[side(*left, 0)], &plan.nodes[side(answers, 1)]);
            Ok(Box::new(join::ResponseResolver::new(
                node,
                *left,
                *how,
                input,
                sides.0,
                sides.1,
                readers.before,
            )))
        }
        _ => Err(Error::new(Code::NOT_IMPLEMENTED, format!("{node:?}"))),
    }
}

fn build_aggregate(
    node: &CheckedNode,
    mut spec: Aggregate,
    input: &CheckedNode,
    readers: Readers,
    rules: Rules,
    is_versioned: bool,
) -> Result<Box<dyn Operator>> {
    if is_versioned {
        spec.emit = Emit::Every;
    }
    for (_, agg) in &mut spec.columns {
        // It interpolates in SQL, as over a table. Both functions have the same state.
        if rules == Rules::Standard && agg.function == "approx_quantile" {
            "approx_percentile_cont".clone_into(&mut agg.function);
        }
    }
    let (schema, table) = (&input.schema, input.shape == Kind::Table);
    Ok(match spec.window {
        None | Some(Window::Tumbling { .. } | Window::Hopping { .. }) => Box::new(
            aggregate::GroupBy::new(node, &spec, schema, table, readers)?
                .with_rules(rules)
                .with_input_times(is_versioned),
        ),
        Some(Window::Session { .. }) => {
            Box::new(sessions::SessionWindows::new(node, &spec, schema, readers, rules)?)
        }
        Some(Window::Sliding { .. }) => {
            Box::new(sliding::SlidingWindows::new(node, &spec, schema, readers, rules)?)
        }
    })
}

/// `Operator::closing_time` for results with these ascending deadlines.
fn nth_deadline(deadlines: impl Iterator<Item = i64>, results: usize, until: i64) -> Option<i64> {
    deadlines.take_while(|deadline| *deadline <= until).nth(results - 1)
}

/// How many rows an operator collects before it emits them and lets the task `resume` it.
const BATCH_ROWS: usize = 8192;

/// How many results of one task may be due before they are emitted in slices, between commits.
pub(crate) fn slice_results() -> usize {
    crate::test_limits::choose(1024, 16)
}

/// Why rows are skipped.
pub(crate) const NO_VALUE: &str = "it has no value";
pub(crate) const NO_KEY: &str = "it has no key";

/// Drops and counts the rows without a value, which stateful stream operators ignore.
pub(crate) fn with_values(chunk: Chunk, cx: &mut Cx<'_>) -> Result<Chunk> {
    let Some(ops) = &chunk.ops else { return Ok(chunk) };
    let keep: arrow_array::BooleanArray = ops.iter().map(|o| Some(*o != Op::Delete)).collect();
    cx.skip(&chunk, SkippedRows::not_in(&keep), NO_VALUE);
    chunk.filter(&keep)
}
