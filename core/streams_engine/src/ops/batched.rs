//! Processors across an FFI boundary. State and timers travel with the rows, so each batch takes
//! one call and no callbacks.
//!
//! The input has two extra columns. `_key` numbers the distinct keys from 0 in order of appearance.
//! `_state` holds a key's state in its first row, and is null otherwise.
//!
//! The function returns rows and an ordered list of state changes, with the columns `_key`, `what`
//! (an operation code), `value` (for `PUT`) and `time` (milliseconds, for timers).

use super::process::{Clock, ProcessFn, Processor, State};
use crate::chunk::kernel;
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{Array, ArrayRef, BinaryArray, Int64Array, RecordBatch};
use arrow_schema::{DataType, Field, Schema};
use std::collections::HashMap;
use std::sync::Arc;
use wellhead_base::error::Cause;
use wellhead_base::{Error, Result};

/// The reason for a call of a batched processor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallReason {
    Rows = 0,
    /// Event-time timers are due. Each row has a timer's key, and its time in `_timestamp`.
    EventTimers = 1,
    WallTimers = 2,
}

/// The operation codes of state changes.
const PUT: i64 = 0;
const DELETE: i64 = 1;
const SET_EVENT: i64 = 2;
const SET_WALL: i64 = 3;
const CANCEL_EVENT: i64 = 4;
const CANCEL_WALL: i64 = 5;

/// The output rows and state changes that a batched processor returns.
#[derive(Default)]
pub struct ProcessorOutput {
    pub rows: Option<RecordBatch>,
    pub changes: Option<RecordBatch>,
}
/// Receives the reason, the event time (None before the first row) and the rows.
pub type BatchedFn =
    Arc<dyn Fn(CallReason, Option<i64>, &RecordBatch) -> Result<ProcessorOutput> + Send + Sync>;

/// A factory of processors that all call `f`.
pub fn batched(name: impl Into<String>, f: BatchedFn) -> ProcessFn {
    let name = name.into();
    Arc::new(move || Box::new(BatchedProcessor { name: name.clone(), f: f.clone() }))
}

struct BatchedProcessor {
    name: String,
    f: BatchedFn,
}
impl BatchedProcessor {
    fn call(
        &self,
        reason: CallReason,
        batch: &RecordBatch,
        state: &mut State<'_>,
    ) -> Result<Option<RecordBatch>> {
        let mut numbers: HashMap<Vec<u8>, i64> = HashMap::new();
        // The first row of each key, by its number.
        let mut first: Vec<usize> = Vec::new();
        let mut key: Vec<i64> = Vec::with_capacity(state.len());
        let mut states: Vec<Option<&[u8]>> = Vec::with_capacity(state.len());
        for row in 0..state.len() {
            let next = first.len() as i64;
            let n = *numbers.entry(state.key(row).to_vec()).or_insert(next);
            key.push(n);
            if n == next {
                first.push(row);
                states.push(state.get(row));
            } else {
                states.push(None);
            }
        }
        let mut fields: Vec<Arc<Field>> = batch.schema().fields().iter().cloned().collect();
        fields.push(Arc::new(Field::new("_key", DataType::Int64, false)));
        fields.push(Arc::new(Field::new("_state", DataType::Binary, true)));
        let mut columns: Vec<ArrayRef> = batch.columns().to_vec();
        columns.push(Arc::new(Int64Array::from(key)));
        columns.push(Arc::new(BinaryArray::from_iter(states)));
        let rows = RecordBatch::try_new(Arc::new(Schema::new(fields)), columns).map_err(kernel)?;
        let output = (self.f)(reason, state.event_time(), &rows)?;
        if let Some(changes) = output.changes {
            self.apply(&changes, &first, state)?;
        }
        Ok(output.rows)
    }
    fn apply(&self, changes: &RecordBatch, first: &[usize], state: &mut State<'_>) -> Result<()> {
        let invalid = |what: String| {
            Error::invalid_arg(format!(
                "the function \"{}\" returned state changes that {what}",
                self.name
            ))
            .with_cause(Cause::UserFunction)
        };
        let column = |name: &str, ty: &DataType| {
            let c = changes
                .column_by_name(name)
                .ok_or_else(|| invalid(format!("have no column {name}")))?;
            if c.data_type() == ty {
                Ok(c)
            } else {
                Err(invalid(format!("have a column {name} of type {}, not {ty}", c.data_type())))
            }
        };

        let key = column("_key", &DataType::Int64)?.as_primitive::<Int64Type>();
        let what = column("what", &DataType::Int64)?.as_primitive::<Int64Type>();
        let value = column("value", &DataType::Binary)?.as_binary::<i32>();
        let time = column("time", &DataType::Int64)?.as_primitive::<Int64Type>();

        for i in 0..changes.num_rows() {
            let n = key.value(i);
            let row =
                usize::try_from(n).ok().and_then(|n| first.get(n)).filter(|_| key.is_valid(i));
            let row = *row.ok_or_else(|| {
                invalid(format!("refer to key {n}, but the batch has {} keys", first.len()))
            })?;
            let at = || {
                if time.is_valid(i) {
                    Ok(time.value(i))
                } else {
                    Err(invalid("have a timer without a time".to_owned()))
                }
            };

            match what.value(i) {
                PUT if value.is_valid(i) => state.put(row, value.value(i)),
                PUT => return Err(invalid("put a null value".to_owned())),
                DELETE => state.delete(row),
                SET_EVENT => state.set_timer(row, Clock::Event, at()?),
                SET_WALL => state.set_timer(row, Clock::Wall, at()?),
                CANCEL_EVENT => state.cancel_timer(row, Clock::Event, at()?),
                CANCEL_WALL => state.cancel_timer(row, Clock::Wall, at()?),
                other => return Err(invalid(format!("have the unknown operation {other}"))),
            }
        }
        Ok(())
    }
}
impl Processor for BatchedProcessor {
    fn process(
        &mut self,
        batch: &RecordBatch,
        state: &mut State<'_>,
    ) -> Result<Option<RecordBatch>> {
        self.call(CallReason::Rows, batch, state)
    }
    fn timers(
        &mut self,
        due: &RecordBatch,
        clock: Clock,
        state: &mut State<'_>,
    ) -> Result<Option<RecordBatch>> {
        self.call(
            if clock == Clock::Event { CallReason::EventTimers } else { CallReason::WallTimers },
            due,
            state,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::build::{Builder, Source};
    use crate::driver::TestDriver;
    use crate::ops::Functions;
    use crate::types::Type;

    fn changes(key: i64, what: i64, value: Option<&[u8]>, time: Option<i64>) -> RecordBatch {
        let columns: Vec<(&str, ArrayRef)> = vec![
            ("_key", Arc::new(Int64Array::from(vec![key]))),
            ("what", Arc::new(Int64Array::from(vec![what]))),
            ("value", Arc::new(BinaryArray::from_iter([value]))),
            ("time", Arc::new(Int64Array::from(vec![time]))),
        ];
        RecordBatch::try_from_iter(columns).unwrap()
    }
    /// Two rows of one key and one of another, with what the function gives.
    fn run(
        f: impl Fn(&RecordBatch) -> Result<ProcessorOutput> + Send + Sync + 'static,
    ) -> Result<()> {
        let b = Builder::new();
        b.stream(Source::json("in", &[("n", Type::Int)]).key("k", Type::String))
            .process("mine", &[("n", Type::Int)])
            .to("out");
        let mut functions = Functions::default();
        functions
            .process
            .insert("mine".to_owned(), batched("mine", Arc::new(move |_, _, rows| f(rows))));
        let mut d = TestDriver::new(&b.plan().unwrap(), functions).unwrap();
        let one = |k: &'static str, t| (Some(k.as_bytes()), Some(&b"{\"n\":1}"[..]), t);
        d.pipe_batch("in", 0, &[one("a", 1), one("b", 2), one("a", 3)])?;
        d.pipe_batch("in", 0, &[one("b", 4), one("a", 5)])
    }

    #[test]
    fn keys_have_numbers_and_the_first_row_the_state() {
        let turn = std::sync::atomic::AtomicUsize::new(0);
        run(move |rows| {
            let key: Vec<i64> =
                rows.column_by_name("_key").unwrap().as_primitive::<Int64Type>().values().to_vec();
            let state: Vec<Option<&[u8]>> =
                rows.column_by_name("_state").unwrap().as_binary::<i32>().iter().collect();
            if turn.fetch_add(1, std::sync::atomic::Ordering::Relaxed) == 0 {
                assert_eq!((key, state), (vec![0, 1, 0], vec![None, None, None]));
                return Ok(ProcessorOutput {
                    rows: None,
                    changes: Some(changes(0, PUT, Some(b"kept"), None)),
                });
            }
            assert_eq!((key, state), (vec![0, 1], vec![None, Some(&b"kept"[..])]));
            Ok(ProcessorOutput::default())
        })
        .unwrap();
    }

    #[test]
    fn invalid_state_changes_are_rejected() {
        for (batch, part) in [
            (changes(2, PUT, Some(b"x"), None), "refer to key 2, but the batch has 2"),
            (changes(-1, DELETE, None, None), "refer to key -1"),
            (changes(0, PUT, None, None), "put a null value"),
            (changes(0, SET_WALL, None, None), "a timer without a time"),
            (changes(0, 9, None, None), "unknown operation 9"),
            (changes(0, PUT, Some(b"x"), None).project(&[0, 1, 2]).unwrap(), "no column time"),
        ] {
            let e = run(move |_| Ok(ProcessorOutput { rows: None, changes: Some(batch.clone()) }))
                .unwrap_err();
            assert!(
                e.message().contains(part) && e.message().contains("\"mine\""),
                "{}",
                e.message()
            );
        }
    }
}
