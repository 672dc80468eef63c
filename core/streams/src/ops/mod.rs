//! Operators: what a node of the plan does with a chunk. One file per kind.
//!
//! An operator belongs to one task. It takes chunks on numbered inputs and gives chunks through its
//! context; it knows no topic, clock or thread. Tables that are looked up belong to the task and
//! are reached through the context.

pub mod aggregate;
mod batched;
mod coerce;
mod functions;
mod grouping;
#[cfg(test)]
mod headers_tests;
mod join;
#[cfg(test)]
mod join_tests;
#[cfg(test)]
mod plan_tests;
mod process;
mod retention;
#[cfg(test)]
mod retention_tests;
mod sessions;
mod sliding;
mod stateless;
mod table;
mod udf;
#[cfg(test)]
mod udf_tests;
mod window_slots;
#[cfg(test)]
mod window_tests;

pub use batched::{BatchedFn, Gave, Why, batched};
pub use functions::{AnyError, ChunkFn, ForeachFn, Functions, MapFn};
pub use process::{Clock, ProcessFn, Processor, State};
pub use table::{Materialize, TableCodec};
pub(crate) use udf::catch_panic;

use crate::chunk::{Chunk, Op};
use crate::keys::KeyRange;
use crate::plan::{Checked, Edge, Kind, NodeKind, NodeOp, Window};
use crate::state::{Store, TableStore};
use crate::told::{self, Example, Fate, Told};
use std::collections::HashMap;
use wellhead_base::{Code, Error, Result};

/// What an operator may use while it works on a chunk.
pub struct Cx<'a> {
    /// The task's kept tables by the checked node that keeps them.
    pub tables: &'a mut HashMap<usize, TableStore>,
    /// Global tables, likewise.
    pub globals: &'a HashMap<usize, TableStore>,
    /// What the operator gives: the output (0: rows, 1: put aside) and the chunk.
    pub out: Vec<(usize, Chunk)>,
    pub counters: &'a mut Counters,
    pub told: &'a mut Told,
    /// The operator itself, for what is told of rows that it got from another operator.
    pub at: (&'a Checked, usize),
}

impl Cx<'_> {
    /// The operator as people know it, for rows that are no records of a topic.
    fn name(&self) -> String {
        let (plan, at) = self.at;
        let node = &plan.plan.nodes[plan.nodes[at].origin];
        format!(
            "the {}{}",
            node.op.word(),
            node.name.as_ref().map_or_else(String::new, |n| format!(" {n}"))
        )
    }
    /// Rows that are passed over.
    pub fn skip(&mut self, chunk: &Chunk, rows: Passed, why: &str) {
        if rows.count > 0 {
            self.counters.skipped += rows.count as u64;
            let name = self.name();
            record_dropped(self.told, Fate::Skipped, (chunk, rows), &name, || why.to_owned());
        }
    }
    /// These rows came when what they belong to was closed. Where they go is said by `aside`.
    pub fn late(&mut self, rows: &Chunk, stream_time: i64) {
        self.counters.late += rows.len() as u64;
        let (plan, at) = self.at;
        let taken = plan.nodes.iter().any(|n| n.inputs.contains(&Edge { node: at, port: 1 }));
        self.record_late(
            if taken { Fate::Aside } else { Fate::Late },
            rows,
            stream_time,
            "its window was closed",
        );
    }
    /// These rows came when some of what they belong to was closed.
    pub fn partly_late(&mut self, rows: &Chunk, stream_time: i64) {
        self.record_late(Fate::PartlyLate, rows, stream_time, "a window of it was closed");
    }
    fn record_late(&mut self, fate: Fate, rows: &Chunk, stream_time: i64, what: &str) {
        if rows.is_empty() {
            return;
        }
        let behind = stream_time.saturating_sub(rows.times[0]);
        let why = || {
            format!(
                "it is {} older than a row before it, and {what}",
                told::format_duration(behind)
            )
        };
        let name = self.name();
        let all = Passed { first: 0, count: rows.len() };
        record_dropped(self.told, fate, (rows, all), &name, why);
    }
    pub fn emit(&mut self, chunk: Chunk) {
        if !chunk.is_empty() {
            self.out.push((0, chunk));
        }
    }
    /// Late rows.
    pub fn aside(&mut self, chunk: Chunk) {
        if !chunk.is_empty() {
            self.out.push((1, chunk));
        }
    }
}

/// `made_by`: whose rows they are where they are no records of a topic.
pub(crate) fn record_dropped(
    dropped: &mut Told,
    fate: Fate,
    (chunk, rows): (&Chunk, Passed),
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

/// Rows of a chunk that an operator passes over: how many, and the first of them.
#[derive(Clone, Copy, Debug, Default)]
pub struct Passed {
    first: usize,
    count: usize,
}
impl Passed {
    pub fn over(&mut self, row: usize) {
        if self.count == 0 {
            self.first = row;
        }
        self.count += 1;
    }
    /// Those that are not kept.
    fn not_in(keep: &arrow_array::BooleanArray) -> Passed {
        let first = keep.values().iter().position(|k| !k).unwrap_or(0);
        Passed { first, count: keep.len() - keep.true_count() }
    }
}

/// What happened, summed over a task's life.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Counters {
    pub records_in: u64,
    pub records_out: u64,
    /// Records that could not be read.
    pub dead: u64,
    /// Rows that came after their window was closed.
    pub late: u64,
    /// Rows without a key or without a value where one is needed, which Kafka Streams skips as
    /// well.
    pub skipped: u64,
}

pub trait Operator: Send {
    /// A chunk on input `port`.
    fn process(&mut self, port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()>;
    /// All input that there was has been processed: give what is due (changes that were gathered,
    /// windows that are closed).
    fn round(&mut self, _cx: &mut Cx<'_>) -> Result<()> {
        Ok(())
    }
    /// Event time is at least `time` although no row says so (idle input, or the end of a test).
    fn advance(&mut self, _time: i64, _cx: &mut Cx<'_>) -> Result<()> {
        Ok(())
    }
    /// The wall clock, milliseconds, for timers that run on it.
    fn wall(&mut self, _now_ms: i64, _cx: &mut Cx<'_>) -> Result<()> {
        Ok(())
    }
    /// What it keeps, apart from kept tables.
    fn store(&mut self) -> Option<&mut dyn Store> {
        None
    }
    /// The wanted rows of its state (key columns, value columns), sorted by key; None where there
    /// is nothing to ask.
    fn find(&self, _keys: &KeyRange) -> Result<Option<Chunk>> {
        Ok(None)
    }
    /// The same where what it keeps lies in a table of the task's.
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

/// What an operator is to do for its readers.
#[derive(Clone, Copy, Debug, Default)]
pub struct Readers {
    /// They need to know what a change replaces.
    pub before: bool,
    /// So many results of closed windows are kept for those who ask; 0: nobody will.
    pub past: usize,
}

/// The operator of a checked node. `before`: its readers need to know what a change replaces.
pub fn build(
    at: usize,
    plan: &Checked,
    functions: &Functions,
    before: bool,
) -> Result<Box<dyn Operator>> {
    build_operator(at, plan, functions, Readers { before, ..Readers::default() })
}
pub(crate) fn build_operator(
    at: usize,
    plan: &Checked,
    functions: &Functions,
    readers: Readers,
) -> Result<Box<dyn Operator>> {
    let node = &plan.nodes[at];
    let input = &plan.nodes[node.inputs[0].node];
    if let Some(op) = stateless::build(node, &input.schema, functions)? {
        return Ok(op);
    }
    let table = input.shape == Kind::Table;
    match &node.kind {
        NodeKind::Plan(NodeOp::Aggregate(a)) => match a.window {
            None | Some(Window::Tumbling { .. } | Window::Hopping { .. }) => {
                Ok(Box::new(aggregate::GroupBy::new(node, a, &input.schema, table, readers)?))
            }
            Some(Window::Session { .. }) => {
                Ok(Box::new(sessions::SessionWindows::new(node, a, &input.schema, readers)?))
            }
            Some(Window::Sliding { .. }) => {
                Ok(Box::new(sliding::SlidingWindows::new(node, a, &input.schema, readers)?))
            }
        },
        NodeKind::Plan(NodeOp::Process { function, .. }) => {
            let make = functions
                .process
                .get(function)
                .ok_or_else(|| stateless::unknown_function(function, functions.process.keys()))?;
            Ok(Box::new(process::Process::new(node, function, make)?))
        }
        NodeKind::Plan(NodeOp::Join(j)) => join::build(node, plan, j),
        NodeKind::ForeignLeft { on } => {
            Ok(Box::new(join::SubscriptionSender::new(at, node, input, on)?))
        }
        NodeKind::ForeignRight { .. } => {
            Ok(Box::new(join::SubscriptionReceiver::new(node, &plan.nodes[node.inputs[1].node])))
        }
        NodeKind::ForeignResolve { left, how } => {
            let side = |at: usize, input: usize| plan.nodes[at].inputs[input].node;
            // Its input is the move behind the answers.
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

/// Why rows are skipped.
pub(crate) const NO_VALUE: &str = "it has no value";
pub(crate) const NO_KEY: &str = "it has no key";

/// The rows of a chunk that a stream operator with a memory works on: those with a value. The
/// others are counted as skipped.
pub(crate) fn with_values(chunk: Chunk, cx: &mut Cx<'_>) -> Result<Chunk> {
    let Some(ops) = &chunk.ops else { return Ok(chunk) };
    let keep: arrow_array::BooleanArray = ops.iter().map(|o| Some(*o != Op::Delete)).collect();
    cx.skip(&chunk, Passed::not_in(&keep), NO_VALUE);
    chunk.filter(&keep)
}
