//! The Processor API: user-defined operators with per-key state and timers, both in a changelog.
//!
//! A timer fires once, after the batch that makes it due. One that a timer callback sets in the
//! past waits for the next batch, flush or time advance, so a processor cannot starve its task.

use super::{Cx, Operator, TableCodec, udf};
use crate::chunk::Chunk;
use crate::plan::CheckedNode;
use crate::state::rows::{self, Rows};
use crate::state::sorted::SortedStore;
use crate::state::spill::MemoryBudget;
use crate::state::spill::TieredStore;
use crate::state::{Store, TableStore};
use crate::types::Schema;
use arrow_array::RecordBatch;
use std::sync::Arc;
use wellhead_base::Result;

/// A user-defined stateful operator. Each task has its own instance. Only [`State`] survives a
/// restart; the fields of `self` do not.
pub trait Processor: Send {
    /// Processes a batch of key columns, value columns and `_timestamp`. Row n of the batch is row
    /// n of `state`. Returns the declared value columns and, if the row count changes, also the key
    /// columns and `_timestamp`.
    fn process(
        &mut self,
        batch: &RecordBatch,
        state: &mut State<'_>,
    ) -> Result<Option<RecordBatch>>;
    /// Handles due timers, in time order. `due` has the key columns, and each timer's time in
    /// `_timestamp`. Returns rows like `process`.
    fn timers(
        &mut self,
        _due: &RecordBatch,
        _clock: Clock,
        _state: &mut State<'_>,
    ) -> Result<Option<RecordBatch>> {
        Ok(None)
    }
}

/// Creates a task's processor.
pub type ProcessFn = Arc<dyn Fn() -> Box<dyn Processor> + Send + Sync>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Clock {
    /// The greatest event time of the task's input.
    Event,
    Wall,
}

/// The length of the clock and time with which a timer begins.
const TIMER_HEADER_BYTES: usize = 9;

/// Sorts by clock, time and key.
fn timer(clock: Clock, time: i64, key: &[u8]) -> Vec<u8> {
    [&[clock as u8][..], &rows::sortable_time(time), key].concat()
}

#[derive(Default)]
struct ProcessorStore {
    values: TableStore,
    timers: SortedStore,
}

/// The state and timers of a batch's keys, addressed by row. Rows with equal keys share them.
pub struct State<'a> {
    keys: &'a Rows,
    store: &'a mut ProcessorStore,
    event_time: Option<i64>,
}
impl State<'_> {
    pub(super) fn key(&self, row: usize) -> &[u8] {
        self.keys.get(row)
    }
    /// The state of this row's key.
    pub fn get(&self, row: usize) -> Option<&[u8]> {
        self.store.values.get(self.keys.get(row)).map(|e| e.row)
    }
    pub fn put(&mut self, row: usize, value: &[u8]) {
        self.store.values.put(self.keys.get(row), value, 0);
    }
    pub fn delete(&mut self, row: usize) {
        self.store.values.remove(self.keys.get(row));
    }
    /// Sets a timer for this row's key. Timers with the same key, clock and time fire once.
    pub fn set_timer(&mut self, row: usize, clock: Clock, time: i64) {
        let timer = timer(clock, time, self.keys.get(row));
        if !matches!(self.store.timers.get(&timer), Ok(Some(_))) {
            self.store.timers.put(&timer, &[]);
        }
    }
    pub fn cancel_timer(&mut self, row: usize, clock: Clock, time: i64) {
        self.store.timers.remove(&timer(clock, time, self.keys.get(row)));
    }
    /// None before the first row.
    pub fn event_time(&self) -> Option<i64> {
        self.event_time
    }
    /// How many rows the batch has.
    pub fn len(&self) -> usize {
        self.keys.len()
    }
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }
}

pub struct Process {
    name: String,
    schema: Arc<Schema>,
    /// The key columns only.
    timer_schema: Arc<Schema>,
    codec: TableCodec,
    processor: Box<dyn Processor>,
    store: ProcessorStore,
    event_time: Option<i64>,
    /// It delays only the timers.
    hold: i64,
    /// How many timers one callback gets. Only a memory budget limits it.
    timer_batch_max: usize,
    /// The first and the last of the due timers that have not fired yet.
    firing: Option<(Clock, Vec<u8>, Vec<u8>)>,
}

impl Process {
    pub fn new(node: &CheckedNode, function: &str, make: &ProcessFn) -> Result<Process> {
        let key = node.schema.key_fields().to_vec();
        let timer_schema = Schema::new(key.clone(), key.len())?;
        Ok(Process {
            name: function.to_owned(),
            schema: node.schema.clone(),
            codec: TableCodec::new(&timer_schema),
            timer_schema,
            processor: make(),
            store: ProcessorStore::default(),
            event_time: None,
            hold: i64::MAX,
            timer_batch_max: usize::MAX,
            firing: None,
        })
    }
    /// Fires the due timers. Timers that the callback sets wait for the next call.
    fn fire(&mut self, clock: Clock, now: i64, cx: &mut Cx<'_>) -> Result<()> {
        let mut last = Vec::new();
        self.store.timers.scan_from(&[clock as u8], &[], &mut |timer, _| {
            let due = rows::sortable_time_of(&timer[1..]) <= now;
            if due {
                timer.clone_into(&mut last);
            }
            Ok(due)
        })?;
        self.firing = (!last.is_empty()).then_some((clock, Vec::new(), last));
        self.fire_batch(cx)
    }
    fn fire_batch(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        let Some((clock, from, last)) = self.firing.take() else { return Ok(()) };
        let mut due = Rows::default();
        self.store.timers.scan_from(&[clock as u8], &from, &mut |timer, _| {
            if *timer <= *last {
                due.push(timer);
            }
            Ok(*timer < *last && due.len() < self.timer_batch_max)
        })?;
        let count =
            self.store.values.load((0..due.len()).map(|i| &due.get(i)[TIMER_HEADER_BYTES..]))?;
        let Some(end) = count.checked_sub(1).map(|i| due.get(i)) else { return Ok(()) };
        self.firing = (*end < *last).then(|| (clock, [end, &[0]].concat(), last));
        let (mut keys, mut times) = (Rows::default(), Vec::with_capacity(count));
        for timer in due.iter().take(count) {
            keys.push(&timer[TIMER_HEADER_BYTES..]);
            times.push(rows::sortable_time_of(&timer[1..]));
            self.store.timers.remove(timer);
        }
        let columns = self.codec.decode_keys(keys.iter().map(Some))?;
        let chunk = Chunk::new(self.timer_schema.clone(), columns, times);
        let mut state = State { keys: &keys, store: &mut self.store, event_time: self.event_time };
        let (rows, processor) = (chunk.to_record_batch()?, &mut self.processor);
        if let Some(out) = udf::invoke(&self.name, || processor.timers(&rows, clock, &mut state))? {
            cx.emit(udf::output_chunk(&self.name, &self.schema, &chunk, &out)?);
        }
        self.store.values.enforce_budget()
    }
    /// Calls the processor with rows whose state is in memory.
    fn process_batch(&mut self, chunk: &Chunk, keys: &Rows, cx: &mut Cx<'_>) -> Result<()> {
        let mut state = State { keys, store: &mut self.store, event_time: self.event_time };
        let (rows, processor) = (chunk.to_record_batch()?, &mut self.processor);
        if let Some(out) = udf::invoke(&self.name, || processor.process(&rows, &mut state))? {
            cx.emit(udf::output_chunk(&self.name, &self.schema, chunk, &out)?);
        }
        self.store.values.enforce_budget()
    }
}

impl Operator for Process {
    fn set_hold(&mut self, time: i64) {
        self.hold = time;
    }

    fn process(&mut self, _port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        let mut chunk = chunk;
        // The output consists of inserts, even for input tombstones.
        chunk.ops = None;
        let keys = self.codec.keys(chunk.key_columns(), chunk.len());
        let latest = chunk.times.iter().copied().max();
        self.event_time = self.event_time.max(latest);
        let mut from = 0;
        while from < chunk.len() {
            let count = self.store.values.load((from..chunk.len()).map(|i| keys.get(i)))?;
            if count == chunk.len() {
                self.process_batch(&chunk, &keys, cx)?;
            } else {
                let part = chunk.slice(from, count);
                self.process_batch(&part, &self.codec.keys(part.key_columns(), count), cx)?;
            }
            from += count;
        }
        self.round(cx)
    }
    fn resume(&mut self, cx: &mut Cx<'_>) -> Result<bool> {
        self.fire_batch(cx).map(|()| self.firing.is_some())
    }
    fn round(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        self.event_time.map_or(Ok(()), |now| self.fire(Clock::Event, now.min(self.hold), cx))
    }
    fn advance(&mut self, time: i64, cx: &mut Cx<'_>) -> Result<()> {
        self.event_time = self.event_time.max(Some(time));
        self.round(cx)
    }
    fn wall(&mut self, now_ms: i64, cx: &mut Cx<'_>) -> Result<()> {
        self.fire(Clock::Wall, now_ms, cx)
    }
    fn store(&mut self) -> Option<&mut dyn Store> {
        Some(self)
    }
}

/// Key 0 and the row's key: its value, as a table has it. Key 1, clock (a byte), time (8 bytes,
/// big-endian) and the row's key: a timer.
fn timer_key(timer: &[u8]) -> Vec<u8> {
    let time = rows::sortable_time_of(&timer[1..]);
    [&[1, timer[0]][..], &time.to_be_bytes(), &timer[TIMER_HEADER_BYTES..]].concat()
}
fn value_key(key: &[u8]) -> Vec<u8> {
    [&[0][..], key].concat()
}
impl Store for Process {
    fn drain(&mut self, each: &mut crate::state::OnKey<'_>) {
        self.store.values.drain(&mut |k, v| each(&value_key(k), v));
        self.store.timers.drain(&mut |k, v| each(&timer_key(k), v));
    }
    fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        let mut key = key;
        if rows::take(&mut key, 1)?[0] == 0 {
            return self.store.values.apply(key, value);
        }
        let clock = match rows::take(&mut key, 1)?[0] {
            0 => Clock::Event,
            1 => Clock::Wall,
            _ => return Err(rows::corrupt_row()),
        };
        let time = rows::take_u64(&mut key)? as i64;
        self.store.timers.apply(&timer(clock, time, key), value)
    }
    fn scan(&self, each: &mut dyn FnMut(&[u8], &[u8])) {
        self.store.values.scan(&mut |k, v| each(&value_key(k), v));
        self.store.timers.scan(&mut |k, v| each(&timer_key(k), v));
    }
    fn clear(&mut self) {
        self.store.values.clear();
        self.store.timers.clear();
        self.event_time = None;
    }
    fn bytes(&self) -> usize {
        self.store.values.bytes() + self.store.timers.bytes()
    }
    fn set_budget(&mut self, budget: &Arc<MemoryBudget>, name: &str) -> bool {
        self.timer_batch_max = 1 + budget.batch_bytes() / 256;
        self.store.values.set_budget(budget, name) && self.store.timers.set_budget(budget, name)
    }
    fn time(&self) -> Option<i64> {
        self.event_time
    }
    fn set_time(&mut self, time: i64) {
        self.event_time = self.event_time.max(Some(time));
    }
}

#[cfg(test)]
#[path = "process_tests.rs"]
mod tests;
