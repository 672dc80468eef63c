//! Bounds a step by its output and its time.
//!
//! A row's fan-out is unknown before it is processed, so input is taken in slices that grow as in
//! TCP's slow start. During a slice, the rest of each queue looks as if it were not fetched yet.
//! The order of rows is therefore unchanged, and a commit could follow any slice. `atomic_writes`
//! adds slices until the step is also at the end of its input's transactions.
//!
//! A commit cannot divide the effects of one record: the state would match no offset, and a replay
//! need not emit the same rows in the same order. Such output waits in the spill file.

use super::atomic_writes::Remainder;
use super::blame::RecordCost;
use super::event_time::hold::NEVER;
use super::inbox::{InputQueue, QueueId, QueueItem};
use super::outputs::StepCost;
use super::queued_rows::QueuedRows;
use super::task_set::TaskSet;
use super::{Engine, RepartitionMode, TaskId};
use crate::chunk::{Chunk, Op};
use crate::dead_letters::RecordPosition;
use crate::plan::{NodeKind, NodeOp};
use crate::state::spill::MemoryBudget;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_base::env::Clock;

const STEP_MS_MAX: i64 = 500;
/// The output of a step without a memory budget.
const QUEUED_BYTES_MAX: usize = 32 << 20;
/// What a step may write beyond its limit, to finish a transaction or an append of its input.
const REMAINDER_BYTES_MAX: usize = 32 << 20;
const GROWTH_MAX: f64 = 4.0;
/// Under a memory budget, the rows per queue in a slice of a plan whose fan-out varies.
const FAN_OUT_ROWS_MAX: usize = 512;
/// The same while `Engine::has_constant_fan_out`.
const CONSTANT_FAN_OUT_ROWS_MAX: usize = 8192;

/// Where a step ends. Its last slice may exceed the limit.
pub struct StepLimit {
    pub clock: Arc<dyn Clock>,
    /// See `StepCost::write_bytes`.
    pub write_bytes: usize,
    /// Each slice has one record, or the results of one deadline.
    pub is_minimal: bool,
    /// The step may end within the results of one deadline. See `emission`.
    pub may_suspend: bool,
}

#[derive(Default)]
pub(super) struct Slicer {
    /// With the time at which the step began.
    limit: Option<(StepLimit, i64)>,
    /// By node: how many rows each of its queues gives to the next slice.
    rows: BTreeMap<usize, usize>,
    has_backlog: bool,
    /// The operators that have closed a slice of windows in this step.
    closed: BTreeSet<usize>,
    /// Of this step's records that were processed alone.
    largest: Option<RecordCost>,
}

impl Slicer {
    pub fn limit(&self) -> Option<&StepLimit> {
        self.limit.as_ref().map(|(limit, _)| limit)
    }

    /// Notes that an operator closes a slice of windows. Returns whether it is its first in this
    /// step.
    pub fn note_closing(&mut self, node: usize) -> bool {
        self.closed.insert(node)
    }

    pub fn has_closed(&self, node: usize) -> bool {
        self.closed.contains(&node)
    }

    pub fn note_record(&mut self, cost: Option<RecordCost>) {
        self.largest = self.largest.take().max(cost);
    }

    pub fn take_largest_record(&mut self) -> Option<RecordCost> {
        self.largest.take()
    }

    fn begin_step(&mut self, limit: Option<StepLimit>) {
        let now_ms = limit.as_ref().map(|limit| limit.clock.mono_ms());
        (self.limit, self.has_backlog) = (limit.zip(now_ms), false);
        self.closed.clear();
    }

    fn used_share(&self, cost: StepCost, budget: Option<&MemoryBudget>) -> f64 {
        let Some((limit, started_ms)) = &self.limit else { return 0.0 };
        let queued_max = budget.map_or(QUEUED_BYTES_MAX, |budget| 2 * budget.step_bytes());
        let time = (limit.clock.mono_ms() - started_ms) as f64 / STEP_MS_MAX as f64;
        let written = cost.write_bytes as f64 / limit.write_bytes.max(1) as f64;
        time.max(written).max(cost.queued_bytes as f64 / queued_max as f64)
    }

    /// Leaves one slice in each chosen queue whose rows a committed offset would bring back, and
    /// nothing in the other such queues.
    fn hide_tails(
        &self,
        tasks: &mut TaskSet,
        mode: RepartitionMode,
        rows_max: usize,
        choice: Choice<'_>,
    ) -> Result<Vec<QueueSlice>> {
        let mut slices = Vec::new();
        for id in tasks.queued().clone() {
            let task = tasks.get_mut(id).expect("a queued task is open");
            for (&port, queue) in &mut task.inbox.queues {
                let is_source = task.time.reads_source(port.node);
                if queue.items.back().is_some_and(|item| !item.volatile)
                    && (is_source || mode == RepartitionMode::Topics)
                {
                    let rows = self.rows.get(&port.node).copied().unwrap_or(1);
                    let (rows, end) = match choice {
                        Choice::All => (rows, None),
                        Choice::Queue(task, queue) if (task, queue) == (id, port) => (rows, None),
                        Choice::Remainder(Remainder { ends, .. })
                            if ends.contains_key(&(id, port.node)) =>
                        {
                            (rows, Some(ends[&(id, port.node)]))
                        }
                        _ => (0, None),
                    };
                    let tail = queue.hide_tail(rows.min(rows_max), end, is_source)?;
                    slices.push(QueueSlice { task: id, queue: port, rows: queue.rows(), tail });
                }
            }
            tasks.update_run_queues(id);
        }
        Ok(slices)
    }

    /// Also sizes the next slice by the rows that were taken from this one.
    fn restore_tails(
        &mut self,
        tasks: &mut TaskSet,
        cost: &mut StepCost,
        slices: Vec<QueueSlice>,
        growth: f64,
    ) {
        let mut sizes = BTreeMap::new();
        for QueueSlice { task, queue: port, rows, tail } in slices {
            let queue = tasks.get_mut(task).expect("the task is open").inbox.queue(port);
            let taken = rows.saturating_sub(queue.rows());
            if taken > 0 {
                cost.input_rows += taken;
                let size = sizes.entry(port.node).or_insert(1);
                *size = ((taken as f64 * growth) as usize).max(*size);
            }
            if let Some(tail) = tail {
                queue.restore_tail(tail);
                tasks.update_run_queues(task);
            }
        }
        self.rows.extend(sizes);
    }
}

/// The queues that give rows to a slice.
#[derive(Clone, Copy)]
enum Choice<'a> {
    All,
    Queue(TaskId, QueueId),
    Remainder(&'a Remainder),
}

/// The part of a queue that follows the current slice.
struct HiddenTail {
    items: VecDeque<QueueItem>,
    frontier: i64,
    released: i64,
    has_unread: bool,
}

struct QueueSlice {
    task: TaskId,
    queue: QueueId,
    rows: usize,
    tail: Option<HiddenTail>,
}

impl Engine {
    /// Bounds all processing until `end_step`.
    pub fn begin_step(&mut self, limit: Option<StepLimit>) {
        self.outputs.may_suspend = limit.as_ref().is_some_and(|limit| limit.may_suspend);
        self.slicer.begin_step(limit);
        self.outputs.cost = StepCost::default();
        self.tasks.values_mut().for_each(|task| task.is_closing = false);
    }

    pub fn end_step(&mut self) -> StepCost {
        (self.slicer.limit, self.outputs.deadline) = (None, None);
        self.outputs.may_suspend = false;
        self.shared.budget.iter().for_each(|budget| budget.set_backlog(self.has_backlog()));
        self.outputs.cost
    }

    /// Whether the last step stopped at its limit, and left work for the next.
    pub fn has_backlog(&self) -> bool {
        self.slicer.has_backlog && !self.tasks.queued().is_empty() || self.is_closing()
    }

    pub fn has_joins(&self) -> bool {
        self.shared.plan.nodes.iter().any(|node| node.inputs.len() > 1 && fans_out(&node.kind))
    }

    /// How many records to feed before the next step. A pushed-down UNNEST expands them at once.
    pub fn feed_records_max(&self, is_minimal: bool) -> usize {
        let mut pushed_down = self.shared.timing.nodes.iter().flat_map(|node| &node.pushed_down);
        if self.has_backlog() {
            1
        } else if pushed_down.any(|at| fans_out(&self.shared.plan.nodes[*at].kind)) {
            self.slice_rows_max(is_minimal)
        } else {
            usize::MAX
        }
    }

    pub(super) fn run_in_slices(&mut self, force: bool) -> Result<()> {
        let Some((limit, _)) = self.slicer.limit.as_ref().filter(|_| !force) else {
            return self.blame(None, &mut |engine| engine.run_queued(force));
        };

        let (is_minimal, mut is_blocked) = (limit.is_minimal, false);
        let rows_max = self.slice_rows_max(is_minimal);
        loop {
            let (used, rows) = (self.used_share(), self.outputs.cost.input_rows);
            // Rows that were repartitioned in memory are processed even beyond the limit.
            let is_over = used >= 1.0 && rows > 0 || self.is_closing();
            let only =
                if is_minimal && !is_blocked && !is_over { self.first_queue() } else { None };
            let choice = only.map_or(Choice::All, |(id, queue)| Choice::Queue(id, queue));
            let mut slices = self.hide_tails(if is_over { 0 } else { rows_max }, choice)?;

            let time = self.deferrable_time(&slices, is_minimal && (is_over || only.is_some()));
            let is_held = match time {
                Some(time) => self.defer_closings(time, is_minimal)?,
                None => self.defer_large_windows(&mut slices, choice)?,
            };

            let has_more = slices.iter().any(|slice| slice.tail.is_some());
            let record = only.and_then(|(id, queue)| self.first_record(id, queue));
            self.blame(record, &mut |engine| engine.run_queued(false))?;

            // The next slice should take half of a step.
            let growth = (0.5 / (self.used_share() - used)).min(GROWTH_MAX);
            let growth = if self.has_constant_fan_out() { GROWTH_MAX } else { growth };
            self.slicer.restore_tails(&mut self.tasks, &mut self.outputs.cost, slices, growth);
            if is_held {
                self.update_holds()?;
            }

            is_blocked = self.outputs.cost.input_rows == rows;
            if !has_more || is_blocked && only.is_none() {
                self.slicer.has_backlog = has_more && is_over;
                return Ok(());
            }
        }
    }

    /// Processes the rest of some writes beyond the step's limit. Returns false if it is too large.
    pub(super) fn run_remainder(&mut self, remainder: &Remainder) -> Result<bool> {
        if self.slicer.limit().is_some_and(|limit| limit.is_minimal) {
            return Ok(false);
        }

        let (choice, rows_max) = (Choice::Remainder(remainder), self.slice_rows_max(false));
        let write_bytes_max = self.outputs.cost.write_bytes + REMAINDER_BYTES_MAX;
        while !self.is_closing() {
            let rows = self.outputs.cost.input_rows;
            let mut slices = self.hide_tails(rows_max, choice)?;
            let is_held = self.defer_large_windows(&mut slices, choice)?;
            self.blame(None, &mut |engine| engine.run_queued(remainder.is_forced))?;

            // A short remainder must not shrink the next slices.
            let sizes = self.slicer.rows.clone();
            self.slicer.restore_tails(&mut self.tasks, &mut self.outputs.cost, slices, GROWTH_MAX);
            for (node, size) in sizes {
                self.slicer.rows.entry(node).and_modify(|rows| *rows = size.max(*rows));
            }
            if is_held {
                self.update_holds()?;
            }

            if self.outputs.cost.input_rows == rows {
                break;
            } else if self.outputs.cost.write_bytes > write_bytes_max {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn hide_tails(&mut self, rows_max: usize, choice: Choice<'_>) -> Result<Vec<QueueSlice>> {
        self.slicer.hide_tails(&mut self.tasks, self.time.repartition_mode(), rows_max, choice)
    }

    /// The queue with the earliest item.
    fn first_queue(&self) -> Option<(TaskId, QueueId)> {
        let heads = self.tasks.queued().iter().flat_map(|id| {
            let queues = self.tasks[id].inbox.queues.iter();
            queues.filter_map(|(port, queue)| {
                Some((queue.items.front().filter(|item| !item.volatile)?.key(), *port, *id))
            })
        });
        heads.min().map(|(_, port, id)| (id, port))
    }

    /// None unless the queue is that of a source.
    fn first_record(&self, id: TaskId, port: QueueId) -> Option<RecordPosition> {
        let task = self.tasks.get(id).filter(|task| task.time.reads_source(port.node))?;
        let offset = task.inbox.queues[&port].items.front()?.rows.as_ref()?.first_offset()?;
        let topic = self.shared.topic_by_node[&port.node].as_str().into();
        Some(RecordPosition { topic, partition: id.partition, offset })
    }

    /// The time that a slice reaches, unless that can make one of its own rows late.
    fn deferrable_time(&self, slices: &[QueueSlice], is_one_record: bool) -> Option<i64> {
        let mut items = slices.iter().flat_map(|s| &self.queue_of(s).items);
        // Repartitions may advance to the hidden rows, which a minimal slice must allow for.
        items.try_fold(is_one_record.then_some(i64::MAX), |time, item| {
            let is_timely = |rows: &QueuedRows| is_one_record && rows.first_time() == item.key();
            item.rows.as_ref().is_none_or(is_timely).then(|| time.max(Some(item.key())))
        })?
    }

    /// Like `defer_closings`, for the large windows that a slice of several rows closes. It ends
    /// the slice before the first row that the hold could keep from being late.
    fn defer_large_windows(
        &mut self,
        slices: &mut Vec<QueueSlice>,
        choice: Choice<'_>,
    ) -> Result<bool> {
        if slices.is_empty() || !self.outputs.may_suspend {
            return Ok(false);
        }

        let rows = slices.iter().map(|slice| slice.rows).sum();
        let windows = self.large_windows(rows, &|engine| {
            slices.iter().map(|slice| engine.queue_of(slice).frontier).fold(NEVER, i64::max)
        })?;
        let Some(deadline) = windows.iter().map(|window| window.2).min() else { return Ok(false) };

        let groups = self.shared.holds.groups.values();
        let is_late = |time, watermark| {
            let mut all = groups.clone().flat_map(|group| &group.lateness);
            watermark >= deadline && all.any(|lateness| lateness.deadline(time) <= watermark)
        };
        match slices.iter().filter_map(|slice| self.queue_of(slice).first_late_row(&is_late)).min()
        {
            Some(0) => return Ok(false),
            Some(rows) => {
                self.slicer.restore_tails(
                    &mut self.tasks,
                    &mut self.outputs.cost,
                    std::mem::take(slices),
                    1.0,
                );
                *slices = self.hide_tails(rows, choice)?;
            }
            None => {}
        }

        for (node, id, deadline) in windows {
            self.tasks.assigned(id)?.set_hold(node, deadline.saturating_sub(1));
        }
        self.time.lower_holds(&mut self.tasks);
        Ok(true)
    }

    fn queue_of(&self, slice: &QueueSlice) -> &InputQueue {
        &self.tasks[&slice.task].inbox.queues[&slice.queue]
    }

    fn slice_rows_max(&self, is_minimal: bool) -> usize {
        let nodes = &self.shared.plan.nodes;
        if is_minimal {
            1
        } else if self.shared.budget.is_some() && nodes.iter().any(|n| fans_out(&n.kind)) {
            if self.has_constant_fan_out() { CONSTANT_FAN_OUT_ROWS_MAX } else { FAN_OUT_ROWS_MAX }
        } else {
            usize::MAX
        }
    }

    /// Whether the only fan-out is that of a few partitions that are emitted again for any change,
    /// and they fit one step. A smaller slice would then multiply the output.
    fn has_constant_fan_out(&self) -> bool {
        let nodes = self.shared.plan.nodes.iter().enumerate();
        let mut nodes = nodes.filter(|(_, node)| fans_out(&node.kind)).peekable();
        let has_fan_out = nodes.peek().is_some();
        let sizes = nodes.flat_map(|(at, _)| {
            let tasks = self.tasks.range(self.shared.tasks_of(at));
            tasks.map(move |(_, task)| task.operators.get(&at)?.output_bytes_max())
        });
        has_fan_out && sizes.sum::<Option<usize>>().is_some_and(|bytes| bytes <= QUEUED_BYTES_MAX)
    }

    /// How much of its limit the step has used.
    pub(super) fn used_share(&self) -> f64 {
        self.slicer.used_share(self.outputs.cost, self.shared.budget.as_deref())
    }
}

impl InputQueue {
    fn rows(&self) -> usize {
        self.items.iter().map(item_rows).sum()
    }

    /// The index of the first row that is late at its watermark, or whose time is on disk.
    fn first_late_row(&self, is_late: &dyn Fn(i64, i64) -> bool) -> Option<usize> {
        let (mut index, mut watermark) = (0, NEVER);
        for item in &self.items {
            watermark = watermark.max(item.watermark);
            let times = item.rows.as_ref().map_or(&[][..], QueuedRows::known_times);
            for (row, &time) in times.iter().enumerate() {
                if time < watermark && is_late(time, watermark) {
                    return Some(index + row);
                }
                watermark = watermark.max(time);
            }
            if item.rows.as_ref().is_some_and(|rows| times.len() < rows.len()) {
                return Some(index + times.len());
            }
            index += item_rows(item);
        }
        None
    }

    /// Keeps about `rows` rows, before the offset `end`. A source's offset cannot point between the
    /// rows of one record.
    fn hide_tail(
        &mut self,
        mut rows: usize,
        end: Option<i64>,
        is_source: bool,
    ) -> Result<Option<HiddenTail>> {
        let mut sizes = self.items.iter().map(item_rows);
        if end.is_none() && sizes.try_fold(rows, usize::checked_sub).is_some() {
            return Ok(None);
        }
        let end = end.unwrap_or(i64::MAX);
        let (mut head, mut record) = (VecDeque::new(), None);
        while let Some(next) = self.items.front() {
            let offset = next.rows.as_ref().and_then(QueuedRows::first_offset);
            if rows == 0 && (record.is_none() || offset != record) || offset >= Some(end) {
                break;
            }
            let mut item = self.pop()?;
            if let Some(chunk) = item.rows.as_ref().map(QueuedRows::loaded) {
                let offsets = chunk.origin.as_ref().filter(|_| is_source);
                let offsets = offsets.map_or(&[][..], |origin| &origin.offsets[..]);
                let before_end = offsets.partition_point(|offset| *offset < end);
                let wanted = if before_end < offsets.len() { rows.min(before_end) } else { rows };
                let count = whole_records(chunk, offsets, wanted);
                record = offsets.get(count - 1).copied();
                if let Some(rest) = split_off(&mut item, count) {
                    self.items.push_front(rest);
                }
            }
            rows = rows.saturating_sub(item_rows(&item));
            head.push_back(item);
        }
        let items = std::mem::replace(&mut self.items, head);
        let Some(first_key) = items.front().map(QueueItem::key) else { return Ok(None) };
        Ok(Some(HiddenTail {
            items,
            frontier: std::mem::replace(&mut self.frontier, first_key),
            released: std::mem::replace(&mut self.released, NEVER),
            has_unread: std::mem::replace(&mut self.has_unread, true),
        }))
    }

    fn restore_tail(&mut self, tail: HiddenTail) {
        let HiddenTail { items, frontier, released, has_unread } = tail;
        (self.frontier, self.released, self.has_unread) = (frontier, released, has_unread);
        for item in std::mem::replace(&mut self.items, items).into_iter().rev() {
            self.items.push_front(item);
        }
    }
}

/// A watermark counts as one row.
fn item_rows(item: &QueueItem) -> usize {
    item.rows.as_ref().map_or(1, QueuedRows::len)
}

/// Rounds a number of rows up to the end of a record and of an update.
fn whole_records(chunk: &Chunk, offsets: &[i64], rows: usize) -> usize {
    let is_inside = |at: usize| {
        chunk.op(at - 1) == Op::Before || offsets.get(at).is_some_and(|o| *o == offsets[at - 1])
    };
    (rows.max(1)..chunk.len()).find(|at| !is_inside(*at)).unwrap_or(chunk.len())
}

/// Returns what follows the first rows of a loaded item. It keeps the charge for their memory.
fn split_off(item: &mut QueueItem, count: usize) -> Option<QueueItem> {
    let mut rest = item.rows.take_if(|rows| count < rows.len())?;
    let first = item.rows.insert(QueuedRows::new(rest.loaded().slice(0, count), None));
    rest.skip(count);
    Some(QueueItem {
        rows: Some(rest),
        watermark: item.watermark.max(first.max_time()),
        position: item.position.map(|position| position + count as i64),
        complete: std::mem::replace(&mut item.complete, NEVER),
        ..*item
    })
}

/// Whether the data decides how many rows one row becomes.
fn fans_out(kind: &NodeKind) -> bool {
    matches!(
        kind,
        NodeKind::ForeignRight { .. }
            | NodeKind::Plan(
                NodeOp::Join(_)
                    | NodeOp::UnboundedJoin(_)
                    | NodeOp::Explode { .. }
                    | NodeOp::Unnest(_)
                    | NodeOp::Rank(_)
            )
    )
}
