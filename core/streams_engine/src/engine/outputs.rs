//! The records that wait for the producer.
//!
//! A window that closes, or a join with many matches, can emit more than the memory budget for one
//! row. The older records then wait on disk.

use super::blame::StepDeadline;
use crate::chunk::Origin;
use crate::format::NULL_KEY;
use crate::headers::Headers;
use crate::state::rows::{self, Rows, put_optional, take_optional};
use crate::state::spill::{MemoryBudget, QueueCharge, SpillQueue};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use wellhead_base::Result;

/// Records to be written to one topic, in order.
#[derive(Clone, Debug)]
pub struct OutputBatch {
    pub topic: Arc<str>,
    /// -1: the producer partitions by key.
    pub partition: i32,
    /// For the rows of a table: the partition number of their task.
    pub table_task: Option<i32>,
    /// The input records, for dead letters. It is not spilled.
    pub origin: Option<Arc<Origin>>,
    pub keys: Rows,
    pub null_keys: Vec<bool>,
    pub values: Rows,
    pub null_values: Vec<bool>,
    pub times: Vec<i64>,
    /// None: no record has any.
    pub headers: Option<Headers>,
}
impl OutputBatch {
    pub(crate) fn new(topic: &Arc<str>, partition: i32) -> OutputBatch {
        OutputBatch {
            topic: topic.clone(),
            partition,
            table_task: None,
            origin: None,
            keys: Rows::default(),
            null_keys: Vec::new(),
            values: Rows::default(),
            null_values: Vec::new(),
            times: Vec::new(),
            headers: None,
        }
    }
    pub fn len(&self) -> usize {
        self.times.len()
    }
    pub fn is_empty(&self) -> bool {
        self.times.is_empty()
    }
    pub fn memory_bytes(&self) -> usize {
        /// The offsets, null flags and timestamp of a record.
        const OVERHEAD_BYTES: usize = 26;
        let headers = self.headers.iter().flat_map(|h| (0..self.len()).flat_map(|i| h.get(i)));
        let headers: usize = headers.map(|(k, v)| k.len() + v.map_or(0, <[u8]>::len)).sum();
        self.keys.bytes.len() + self.values.bytes.len() + headers + self.len() * OVERHEAD_BYTES
    }
    /// The partition of a record, or -1. A table's empty and null keys go to the first, as in a
    /// repartition: the producer would spread the former over all.
    pub fn partition_of(&self, i: usize) -> i32 {
        let is_blank = self.table_task.is_some() && matches!(self.key(i), Some([] | NULL_KEY));
        if is_blank { 0 } else { self.partition }
    }
    pub(super) fn replace_null_keys(&mut self, with: &[u8]) {
        let mut keys = Rows::default();
        (0..self.null_keys.len()).for_each(|i| keys.push(self.key(i).unwrap_or(with)));
        self.keys = keys;
        self.null_keys.fill(false);
    }
    pub fn key(&self, i: usize) -> Option<&[u8]> {
        (!self.null_keys[i]).then(|| self.keys.get(i))
    }
    pub fn value(&self, i: usize) -> Option<&[u8]> {
        (!self.null_values[i]).then(|| self.values.get(i))
    }
}

/// The size of a step's work.
#[derive(Clone, Copy, Default)]
pub struct StepCost {
    /// Counted only under a limit.
    pub input_rows: usize,
    /// Its output, and an estimate of its changelog records.
    pub write_bytes: usize,
    /// Its output, and under a memory budget the rows that it has repartitioned.
    pub queued_bytes: usize,
}

/// Output batches in emission order.
#[derive(Default)]
pub struct Outputs {
    batches: VecDeque<OutputBatch>,
    overflow: Option<Overflow>,
    pub(super) cost: StepCost,
    pub(super) deadline: Option<StepDeadline>,
    /// See `StepLimit::may_suspend`.
    pub(super) may_suspend: bool,
    /// The node at which one row has exceeded the memory budget.
    pub(super) failed_row_at: Option<usize>,
}

struct Overflow {
    /// Its records precede `batches`.
    queue: SpillQueue,
    /// What was added to `batches` since it was empty.
    charge: QueueCharge,
    has_spilled: bool,
}

impl Outputs {
    pub(super) fn new(budget: Option<Arc<MemoryBudget>>) -> Outputs {
        let overflow = budget.map(|budget| Overflow {
            queue: SpillQueue::new(&budget),
            charge: QueueCharge::new(&budget, 0),
            has_spilled: false,
        });
        Outputs { overflow, ..Outputs::default() }
    }

    /// Empty outputs with the same budget and limits, for a task on another thread.
    pub(super) fn fork(&self) -> Outputs {
        let budget = self.overflow.as_ref().map(|overflow| overflow.charge.budget.clone());
        let (deadline, may_suspend) = (self.deadline.clone(), self.may_suspend);
        Outputs { deadline, may_suspend, ..Outputs::new(budget) }
    }

    /// Appends the outputs of a fork. Its records on disk must follow those in memory here, so they
    /// are queued again.
    pub(super) fn append(&mut self, mut fork: Outputs) {
        let mut cost = self.cost;
        cost.write_bytes += fork.cost.write_bytes;
        cost.queued_bytes += fork.cost.queued_bytes;
        if let Some((own, other)) = self.overflow.as_mut().zip(fork.overflow.as_mut()) {
            if other.has_spilled {
                std::iter::from_fn(|| fork.pop()).for_each(|batch| self.push(batch));
            } else {
                let bytes = other.charge.bytes();
                other.charge.resize(0);
                own.charge.resize(own.charge.bytes() + bytes);
            }
        }
        self.batches.append(&mut fork.batches);
        (self.cost, self.failed_row_at) = (cost, fork.failed_row_at.or(self.failed_row_at));
    }

    /// Moves the batches to disk if the queues have no room for this many more bytes.
    pub(super) fn make_room(&mut self, bytes: usize) {
        if let Some(Overflow { queue, charge, has_spilled }) = &mut self.overflow
            && charge.budget.must_spill_queued(bytes)
        {
            *has_spilled |= !self.batches.is_empty();
            self.batches.drain(..).for_each(|batch| encode(&batch, queue));
            charge.resize(0);
        }
    }

    pub fn push(&mut self, batch: OutputBatch) {
        if batch.is_empty() {
            return;
        }
        let bytes = batch.memory_bytes();
        self.cost.write_bytes += bytes;
        self.cost.queued_bytes += bytes;
        // The batch's arrays have grown by doubling.
        let bytes = 2 * (bytes + size_of::<OutputBatch>());
        self.make_room(bytes);
        if let Some(Overflow { charge, .. }) = &mut self.overflow {
            charge.budget.latch(charge.budget.check_queues(&batch.topic));
            charge.resize(charge.bytes() + bytes);
        }
        self.batches.push_back(batch);
    }

    /// See `Engine::keep_net_changes`.
    pub(super) fn keep_last(&mut self, topics: &BTreeSet<String>) {
        super::net_changes::keep_last(&mut self.batches, topics);
    }

    /// After a disk error it returns None, and `MemoryBudget::check` has the error.
    pub fn pop(&mut self) -> Option<OutputBatch> {
        if let Some(Overflow { queue, charge, .. }) = &mut self.overflow {
            if self.batches.is_empty() {
                charge.resize(0);
            }
            let budget = &charge.budget;
            budget.check().ok()?;
            if let Some(block) = queue.pop().transpose() {
                return block.and_then(|b| decode(&b)).map_err(|e| budget.latch(Err(e))).ok();
            }
        }
        self.batches.pop_front()
    }
}

fn encode(batch: &OutputBatch, queue: &mut SpillQueue) {
    let mut block = Vec::new();
    rows::put_bytes(&mut block, batch.topic.as_bytes());
    block.extend(i64::from(batch.partition).to_be_bytes());
    block.extend(i64::from(batch.table_task.unwrap_or(-1)).to_be_bytes());
    let header_bytes = block.len();
    for i in 0..batch.len() {
        block.extend(batch.times[i].to_be_bytes());
        put_optional(&mut block, batch.key(i));
        put_optional(&mut block, batch.value(i));
        put_optional(&mut block, batch.headers.as_ref().and_then(|headers| headers.bytes(i)));
        if block.len() >= SpillQueue::BLOCK_BYTES || i + 1 == batch.len() {
            queue.push(&block);
            block.truncate(header_bytes);
        }
    }
}

fn decode(mut block: &[u8]) -> Result<OutputBatch> {
    let (from, mut headers) = (&mut block, Vec::new());
    let topic = String::from_utf8_lossy(rows::take_bytes(from)?).into();
    let mut batch = OutputBatch::new(&topic, rows::take_u64(from)? as i32);
    batch.table_task = Some(rows::take_u64(from)? as i32).filter(|task| *task >= 0);
    while !from.is_empty() {
        batch.times.push(rows::take_u64(from)? as i64);
        let (key, value) = (take_optional(from)?, take_optional(from)?);
        batch.keys.push(key.unwrap_or_default());
        batch.null_keys.push(key.is_none());
        batch.values.push(value.unwrap_or_default());
        batch.null_values.push(value.is_none());
        headers.push(take_optional(from)?);
    }
    batch.headers = Headers::from_encoded(headers);
    Ok(batch)
}
