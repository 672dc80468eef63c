//! The Processor API: user-defined operators with per-key state and timers, both in a changelog.
//!
//! A timer fires once, after the batch that makes it due. One that a timer callback sets in the
//! past waits for the next batch, flush or time advance, so a processor cannot starve its task.

use super::{Cx, Operator, TableCodec, udf};
use crate::chunk::Chunk;
use crate::plan::CheckedNode;
use crate::state::rows::{self, Rows};
use crate::state::{Store, TableStore};
use crate::types::Schema;
use arrow_array::RecordBatch;
use std::collections::{BTreeSet, HashSet};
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

/// The clock, the time in milliseconds since the Unix epoch, the encoded key.
type Timer = (Clock, i64, Vec<u8>);

#[derive(Default)]
struct ProcessorStore {
    values: TableStore,
    timers: BTreeSet<Timer>,
    changed: HashSet<Timer>,
}
impl ProcessorStore {
    fn set(&mut self, timer: Timer) {
        if self.timers.insert(timer.clone()) {
            self.changed.insert(timer);
        }
    }
    fn cancel(&mut self, timer: Timer) {
        if self.timers.remove(&timer) {
            self.changed.insert(timer);
        }
    }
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
        self.store.set((clock, time, self.keys.get(row).to_vec()));
    }
    pub fn cancel_timer(&mut self, row: usize, clock: Clock, time: i64) {
        self.store.cancel((clock, time, self.keys.get(row).to_vec()));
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
        })
    }
    /// Fires the due timers. Timers that the callback sets wait for the next call.
    fn fire(&mut self, clock: Clock, now: i64, cx: &mut Cx<'_>) -> Result<()> {
        let from = (clock, i64::MIN, Vec::new());
        let due: Vec<Timer> = self
            .store
            .timers
            .range(from..)
            .take_while(|(c, t, _)| *c == clock && *t <= now)
            .cloned()
            .collect();
        if due.is_empty() {
            return Ok(());
        }
        let mut keys = Rows::default();
        for (_, _, key) in &due {
            keys.push(key);
        }
        let columns = self.codec.decode_keys(keys.iter().map(Some))?;
        let times: Vec<i64> = due.iter().map(|t| t.1).collect();
        for t in due {
            self.store.cancel(t);
        }
        let chunk = Chunk::new(self.timer_schema.clone(), columns, times);
        let mut state = State { keys: &keys, store: &mut self.store, event_time: self.event_time };
        let (rows, processor) = (chunk.to_record_batch()?, &mut self.processor);
        if let Some(out) = udf::invoke(&self.name, || processor.timers(&rows, clock, &mut state))? {
            cx.emit(udf::output_chunk(&self.name, &self.schema, &chunk, &out)?);
        }
        Ok(())
    }
}

impl Operator for Process {
    fn process(&mut self, _port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        let mut chunk = chunk;
        // The output consists of inserts, even for input tombstones.
        chunk.ops = None;
        let keys = self.codec.keys(chunk.key_columns(), chunk.len());
        let latest = chunk.times.iter().copied().max();
        self.event_time = self.event_time.max(latest);
        let mut state = State { keys: &keys, store: &mut self.store, event_time: self.event_time };
        let (rows, processor) = (chunk.to_record_batch()?, &mut self.processor);
        if let Some(out) = udf::invoke(&self.name, || processor.process(&rows, &mut state))? {
            cx.emit(udf::output_chunk(&self.name, &self.schema, &chunk, &out)?);
        }
        self.round(cx)
    }
    fn round(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        self.event_time.map_or(Ok(()), |now| self.fire(Clock::Event, now, cx))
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
fn timer_key(t: &Timer) -> Vec<u8> {
    [&[1, t.0 as u8][..], &t.1.to_be_bytes(), &t.2].concat()
}
fn value_key(key: &[u8]) -> Vec<u8> {
    [&[0][..], key].concat()
}
impl Store for Process {
    fn drain(&mut self, each: &mut crate::state::OnKey<'_>) {
        self.store.values.drain(&mut |k, v| each(&value_key(k), v));
        for t in std::mem::take(&mut self.store.changed) {
            each(&timer_key(&t), self.store.timers.contains(&t).then_some(&[][..]));
        }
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
        let timer = (clock, rows::take_u64(&mut key)? as i64, key.to_vec());
        if value.is_some() {
            self.store.timers.insert(timer)
        } else {
            self.store.timers.remove(&timer)
        };
        Ok(())
    }
    fn scan(&self, each: &mut dyn FnMut(&[u8], &[u8])) {
        self.store.values.scan(&mut |k, v| each(&value_key(k), v));
        self.store.timers.iter().for_each(|t| each(&timer_key(t), &[]));
    }
    fn clear(&mut self) {
        self.store = ProcessorStore::default();
        self.event_time = None;
    }
    fn bytes(&self) -> usize {
        self.store.values.bytes() + self.store.timers.iter().map(|t| t.2.len() + 64).sum::<usize>()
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
