//! Input records that cannot be decoded, and rows of a stream that cannot be computed.
//!
//! A record is rejected when it is fetched, which may be long before earlier records have been
//! processed. It is held until then: a restart would fetch and reject it again.

use super::failed_values::FailurePolicy;
use super::io::{DecodedBatch, SinkWriter};
use super::{Engine, ExecutionPlan, InputBatch, OutputBatch};
use crate::chunk::Chunk;
use crate::dead_letters::{DeadLetter, RecordPosition, RejectionPolicy};
use crate::dropped::{DropReason, DroppedRecords};
use crate::format::Format;
use crate::ops::{self, Cx, Operator, SkippedRows};
use crate::plan::{Kind, NodeKind, NodeOp};
use crate::state::Store;
use crate::state::sorted::SortedStore;
use arrow_array::Array;
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use wellhead_base::{Code, Error, Result};
use wellhead_client::ProducerRecord;
use wellhead_expr::failures::FailureScope;

#[derive(Default)]
pub struct Rejected {
    /// Records that had no effect, so that they can be processed again. None: it is only counted.
    pub records: BTreeMap<RecordPosition, Option<Box<DeadLetter>>>,
    /// Rows whose record may have had other results.
    pub rows: Vec<DeadLetter>,
}

/// What a rebuild has rejected.
pub struct RebuildRejections {
    /// By record name: the letter of one that is excluded or does not fit an inferred schema, or
    /// else nothing.
    pub records: SortedStore,
    /// Otherwise it lacks some of the records without a letter.
    pub is_complete: bool,
    error: Option<Error>,
}

pub(crate) struct Rejections {
    pub policy: RejectionPolicy,
    /// None if nothing takes them, as in a rebuild.
    held: Option<Mutex<Rejected>>,
    of_rebuild: Mutex<Option<RebuildRejections>>,
    /// Rejections are likely, so a merge of partitions must keep the rows' offsets.
    pub needs_origins: AtomicBool,
    /// The rows in progress may be processed again, so a rejection is an error without any effect.
    pub is_speculating: AtomicBool,
}

impl Rejections {
    pub fn new(policy: RejectionPolicy, is_rebuild: bool) -> Arc<Rejections> {
        let held = (policy.has_queue && !is_rebuild).then(Mutex::default);
        Arc::new(Rejections {
            policy,
            held,
            of_rebuild: Mutex::default(),
            needs_origins: false.into(),
            is_speculating: false.into(),
        })
    }

    fn add_to_rebuild(&self, at: Option<&RecordPosition>, letter: Option<DeadLetter>) {
        let Some(all) = &mut *self.of_rebuild.lock() else { return };
        all.is_complete &= at.is_some();
        if let Some(at) = at.filter(|_| all.is_complete || letter.is_some()) {
            let json = letter.map_or_default(|letter| letter.to_json());
            if let Err(e) = all.records.apply(at.to_string().as_bytes(), Some(&json)) {
                all.error = Some(e);
            }
        }
    }

    pub fn add_unreadable(&self, topic: &str, partition: i32, read: &DecodedBatch) {
        // It has the columns of `plan::dead_letter_fields`.
        let dead = &read.dead_letters;
        let topic: Arc<str> = topic.into();
        for (row, &offset) in
            dead.columns[5].as_primitive::<Int64Type>().values().iter().enumerate()
        {
            let at = RecordPosition { topic: topic.clone(), partition, offset };
            let is_valid = read.misfits.binary_search(&offset).is_ok()
                || !self.policy.skipped.excluded(&topic, partition, &[offset], false).is_empty();
            let letter = || unreadable(dead, row).at(Some(at.clone()));
            let Some(held) = &self.held else {
                self.add_to_rebuild(Some(&at), is_valid.then(letter));
                continue;
            };
            let is_future = read.future.binary_search(&offset).is_ok();
            let keeps = self.policy.keeps_unreadable
                || is_valid
                || self.policy.keeps_future && is_future
                || self.policy.skipped.contains(&at.to_string());
            let letter = keeps.then(|| Box::new(letter()));
            held.lock().records.insert(at, letter);
        }
    }

    pub fn clear(&self) {
        self.held.iter().for_each(|held| *held.lock() = Rejected::default());
    }
}

fn unreadable(dead: &Chunk, row: usize) -> DeadLetter {
    let [key, value] = [0, 2].map(|at| {
        let column = dead.columns[at].as_binary::<i32>();
        column.is_valid(row).then(|| column.value(row))
    });
    let headers = &dead.headers.iter().flat_map(|all| all.get(row)).collect::<Vec<_>>();
    let timestamp_ms = dead.times[row];
    let record = ProducerRecord { key, value, headers, timestamp_ms, ..ProducerRecord::to("") };
    DeadLetter::of_record(&record, dead.columns[1].as_string::<i32>().value(row))
}

/// Turns the failure of one row at one node into a dead letter.
pub struct RowRejector {
    rejections: Arc<Rejections>,
    is_strict: bool,
    is_only_result: bool,
}

impl RowRejector {
    /// None for a table, whose later changes would retract the missing row.
    pub(super) fn new(shared: &ExecutionPlan, input: usize, at: usize) -> Option<RowRejector> {
        (shared.plan.nodes[input].shape == Kind::Stream).then(|| Self::of(shared, input, at))
    }

    /// For the rows of full groups. None for a table whose record a restart can leave out instead.
    pub(super) fn of_groups(shared: &ExecutionPlan, input: usize, at: usize) -> Option<Self> {
        let derived = || (!shared.is_immediate(at)).then(|| Self::of(shared, input, at));
        Self::new(shared, input, at).or_else(derived)
    }

    fn of(shared: &ExecutionPlan, input: usize, at: usize) -> RowRejector {
        RowRejector {
            rejections: shared.rejections.clone(),
            is_strict: shared.plan.has_strict_source(at),
            is_only_result: is_only_result(shared, input),
        }
    }

    pub fn handles(&self, e: &Error) -> bool {
        e.exceeded_budget().is_some() && self.rejections.policy.has_queue
    }

    pub fn expect_rejections(&self) {
        self.rejections.needs_origins.store(true, Relaxed);
    }

    /// Rejects a row that exceeds the memory budget. Returns `e` instead if a restart can find the
    /// row's offset, without which its letter could not be replayed.
    pub fn reject_oversized(
        &self,
        row: &Chunk,
        e: &Error,
        report: &mut DroppedRecords,
    ) -> Result<()> {
        if self.rejections.is_speculating.load(Relaxed) {
            return Err(e.clone());
        }
        self.expect_rejections();
        if let Some(oversized) = &self.rejections.policy.skipped.oversized {
            let has_offset = RecordPosition::of(row.origin.as_deref(), 0).is_some();
            if !has_offset && self.is_only_result && !oversized.has_restarted() {
                oversized.request_restart();
                return Err(e.clone());
            }
            oversized.count_rejection();
        }
        self.reject(row, e.message(), report)
    }

    pub fn reject(&self, row: &Chunk, reason: &str, report: &mut DroppedRecords) -> Result<()> {
        if self.rejections.is_speculating.load(Relaxed) {
            return Err(Error::new(Code::BAD_MSG, reason.to_owned()));
        }
        let position = RecordPosition::of(row.origin.as_deref(), 0);
        let letter = DeadLetter::of_row(row, None, reason)?.at(position.clone());
        if self.is_strict {
            letter.check_skipped(&self.rejections.policy.skipped, false)?;
        }
        let (mut rows, reason) = (SkippedRows::default(), || letter.reason.clone());
        rows.add(0);
        ops::record_dropped(report, DropReason::Skipped, (row, rows), "a stream", reason);
        match (&self.rejections.held, position.filter(|_| self.is_only_result)) {
            (Some(held), Some(at)) => drop(held.lock().records.insert(at, Some(letter.into()))),
            (Some(held), None) => held.lock().rows.push(letter),
            (None, _) => self.rejections.add_to_rebuild(letter.position().as_ref(), None),
        }
        Ok(())
    }
}

fn is_row_wise(kind: &NodeKind) -> bool {
    use NodeOp::{Filter, Select, SelectKey};
    matches!(kind, NodeKind::Plan(Filter { .. } | Select { .. } | SelectKey { .. }))
}

/// Whether a row that leaves this node is all that has become of its source record.
fn is_only_result(shared: &ExecutionPlan, at: usize) -> bool {
    let node = &shared.plan.nodes[at];
    let passes_on = is_row_wise(&node.kind)
        || matches!(node.kind, NodeKind::Move { .. } | NodeKind::Plan(NodeOp::Merge));
    shared.readers[at][0].len() == 1
        && node.inputs.iter().all(|input| passes_on && is_only_result(shared, input.node))
}

/// A filter or projection that finds the row on which it fails, by bisection.
pub(super) struct GuardedOperator {
    inner: Box<dyn Operator>,
    rejector: RowRejector,
    fails_on_values: bool,
}

impl GuardedOperator {
    pub fn wrap(inner: Box<dyn Operator>, shared: &ExecutionPlan, at: usize) -> Box<dyn Operator> {
        let fails_on_values = shared.failure_policies[at] == FailurePolicy::Fail;
        if is_row_wise(&shared.plan.nodes[at].kind)
            && (fails_on_values || shared.budget.is_some())
            && let Some(rejector) =
                RowRejector::new(shared, shared.plan.nodes[at].inputs[0].node, at)
        {
            return Box::new(GuardedOperator { inner, rejector, fails_on_values });
        }
        inner
    }

    /// Processes or rejects the first rows, and returns their number.
    fn advance(&mut self, mut rows: Chunk, bytes_max: usize, cx: &mut Cx<'_>) -> Result<usize> {
        loop {
            let (emitted, scope) = (cx.out.len(), self.fails_on_values.then(FailureScope::enter));
            let used = self.inner.process_some(0, rows.clone(), bytes_max, cx);
            let failure = scope.and_then(|scope| scope.take().iter().next().cloned());
            let cause = match (used, failure) {
                (Err(e), _) if self.rejector.handles(&e) => e,
                (Ok(_), Some(failure)) => {
                    Error::new(Code::BAD_MSG, format!("{failure} (a source is strict)"))
                }
                (used, _) => return used,
            };
            cx.out.truncate(emitted);
            if rows.len() == 1 {
                match cause.exceeded_budget() {
                    Some(_) => self.rejector.reject_oversized(&rows, &cause, cx.told)?,
                    None => self.rejector.reject(&rows, cause.message(), cx.told)?,
                }
                return Ok(1);
            }
            // A slice would keep the list elements of all rows.
            rows = rows.take(&(0..rows.len() as u32 / 2).collect::<Vec<_>>())?;
        }
    }
}

impl Operator for GuardedOperator {
    fn process_some(
        &mut self,
        _port: usize,
        chunk: Chunk,
        bytes_max: usize,
        cx: &mut Cx<'_>,
    ) -> Result<usize> {
        let mut used =
            if chunk.is_empty() { 0 } else { self.advance(chunk.clone(), bytes_max, cx)? };
        while used < chunk.len() && bytes_max == usize::MAX {
            used += self.advance(chunk.slice(used, chunk.len() - used), bytes_max, cx)?;
        }
        Ok(used)
    }
}

impl Engine {
    /// Takes what the next commit covers.
    pub fn take_rejected(&mut self) -> Rejected {
        let Some(held) = &self.shared.rejections.held else { return Rejected::default() };
        let held = &mut *held.lock();
        let mut taken = std::mem::take(held);
        (held.records, taken.records) = taken.records.into_iter().partition(|(at, _)| {
            self.first_waiting(&at.topic, at.partition).is_some_and(|first| first <= at.offset)
        });
        taken
    }

    /// Call it before a rebuild. `is_complete`: also for the records that need no letter.
    pub fn track_rebuild_rejections(&mut self, is_complete: bool) {
        let records = self.scratch_store("of the rejected records");
        *self.shared.rejections.of_rebuild.lock() =
            Some(RebuildRejections { records, is_complete, error: None });
    }

    pub fn take_rebuild_rejections(&mut self) -> Result<RebuildRejections> {
        let mut all = self.shared.rejections.of_rebuild.lock().take().expect("they are tracked");
        all.error.take().map_or(Ok(all), Err)
    }

    /// Returns whether the record was rejected.
    pub fn forget_rejection(&mut self, at: &RecordPosition) -> bool {
        let held = self.shared.rejections.held.as_ref();
        held.is_some_and(|held| held.lock().records.remove(at).is_some())
    }

    /// Encodes a dead letter's row for a sink. None if that fails, or if its columns have changed.
    pub fn encode_row(&self, topic: &str, json: &str) -> Result<Option<OutputBatch>> {
        for (at, node) in self.plan().nodes.iter().enumerate() {
            let NodeKind::Plan(NodeOp::Sink(sink)) = &node.kind else { continue };
            let decoded =
                Format::Json.decoder(node.schema.fields())?.decode(&[Some(json.as_bytes())]);
            let row = Chunk::new(node.schema.clone(), decoded.columns, vec![0]);
            if sink.topic == topic
                && DeadLetter::of_row(&row, None, "")?.row.as_deref() == Some(json)
            {
                return Ok(SinkWriter::new(sink, self.plan(), at, 0)?.encode(&row).ok());
            }
        }
        Ok(None)
    }

    /// The dropped records, without those that `take_rejected` has left.
    pub fn settled_drops(&self) -> DroppedRecords {
        let mut report = self.dropped_records();
        if let Some(held) = &self.shared.rejections.held {
            held.lock().records.keys().for_each(|at| report.retract(&at.topic));
        }
        report
    }

    pub fn reset_drops(&mut self, to: DroppedRecords) {
        self.tasks.reset_drops(to);
    }

    /// Processes one earlier record of a stream, ahead of the queued ones and without moving the
    /// offset. Returns false if it is still excluded, or cannot be decoded.
    pub fn reprocess(
        &mut self,
        at: &RecordPosition,
        input: &InputBatch<'_>,
        now_ms: i64,
    ) -> Result<bool> {
        if !self.shared.rejections.policy.skipped.begin_replay(at) {
            return Ok(false);
        }
        self.time.set_wall_clock(now_ms);
        let node = self.shared.node_of(&at.topic)?;
        let (id, bound) = (self.shared.task_of(node, at.partition), self.time.outlier_bound(node));
        let bound = bound.map(|mut bound| {
            // Alone, a future record would pass for the start of a topic that lies in the future.
            bound.latest = bound.latest.max(0);
            bound
        });
        let task = self.tasks.assigned(id)?;
        task.readers.values_mut().for_each(|reader| reader.set_replay(true));
        let decoded = task.decode(node, &at.topic, input, bound);
        task.readers.values_mut().for_each(|reader| reader.set_replay(false));
        let rows = match decoded {
            Ok(batch) if !batch.rows.is_empty() => batch.rows,
            Err(e) if e.code != Code::BAD_MSG => return Err(e),
            _ => return Ok(false),
        };
        self.time.note_replayed_row(&mut self.tasks, (id, node), &rows, input);
        // After a start, no step has set the holds yet.
        self.update_holds()?;
        self.blame(Some(at.clone()), &mut |engine| {
            engine.with_task(id, |task, env| task.forward(env, node, 0, rows.clone()))?;
            engine.process_repartitioned()
        })?;
        self.tasks.request_flush(id);
        Ok(true)
    }
}
