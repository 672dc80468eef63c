//! Accumulator slots and result building, shared by session and sliding windows. The operators map
//! groups and windows to slots.

use super::Cx;
use super::grouping::{AggregateColumns, LatestHeaders};
use crate::agg::Accumulator;
use crate::chunk::{Chunk, Op, kernel};
use crate::headers::Headers;
use crate::keys::KeyRange;
use crate::state::KeyIndex;
use crate::state::rows::{self, Layout, Rows};
use crate::types::{Schema, Type};
use arrow_array::{ArrayRef, TimestampMillisecondArray, UInt32Array};
use std::collections::HashMap;
use std::sync::Arc;
use wellhead_base::Result;

pub(crate) struct WindowSlots {
    pub args: AggregateColumns,
    /// The output schema: group, window bounds, aggregates.
    schema: Arc<Schema>,
    group_types: Vec<Type>,
    pub columns: Vec<Box<dyn Accumulator>>,
    free: Vec<u32>,
    len: usize,
    capacity: usize,
    /// The headers of the current chunk.
    input_headers: Option<Headers>,
    headers: LatestHeaders,
    /// The last emitted results of slots that have changed since, encoded.
    old_values: HashMap<u32, Vec<u8>>,
}
impl WindowSlots {
    pub fn new(args: AggregateColumns, schema: &Arc<Schema>) -> Result<WindowSlots> {
        let group = &schema.key_fields()[..schema.key_len() - 2];
        let columns = args.new_accumulators()?;
        Ok(WindowSlots {
            args,
            schema: schema.clone(),
            group_types: group.iter().map(|f| f.ty.clone()).collect(),
            columns,
            free: Vec::new(),
            len: 0,
            capacity: 0,
            input_headers: None,
            headers: LatestHeaders::default(),
            old_values: HashMap::new(),
        })
    }
    /// Starts a chunk. Returns its encoded group keys and the aggregates' arguments.
    pub fn begin(&mut self, chunk: &Chunk) -> Result<(Rows, Vec<Option<ArrayRef>>)> {
        self.input_headers.clone_from(&chunk.headers);
        let mut keys = Rows::default();
        rows::encode(
            &self.group_types,
            chunk.key_columns(),
            chunk.len(),
            Layout::Ordered,
            &mut keys,
        );
        Ok((keys, self.args.eval(chunk)?))
    }
    /// Allocates an empty slot.
    pub fn allocate(&mut self) -> u32 {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.len += 1;
            if self.len > self.capacity {
                self.capacity = self.len.next_power_of_two().max(16);
                self.columns.iter_mut().for_each(|c| c.resize(self.capacity));
            }
            self.len as u32 - 1
        });
        self.columns.iter_mut().for_each(|c| c.reset(slot));
        self.headers.set(slot, None);
        slot
    }
    pub fn release(&mut self, slot: u32) {
        self.columns.iter_mut().for_each(|c| c.reset(slot));
        self.free.push(slot);
    }
    /// Row `rows[i]` of the arguments goes into `slots[i]`, except in the columns where
    /// `is_new[column][i]` exists and is false.
    pub fn update(
        &mut self,
        slots: &[u32],
        args: &[Option<ArrayRef>],
        rows: &[u32],
        times: &[i64],
        is_new: &[Option<Vec<bool>>],
    ) -> Result<()> {
        if slots.is_empty() {
            return Ok(());
        }
        let index = UInt32Array::from_iter_values(rows.iter().copied());
        for (column, (c, a)) in self.columns.iter_mut().zip(args).enumerate() {
            let nulls = is_new.get(column).and_then(Option::as_deref).map(Into::into);
            let index = UInt32Array::new(index.values().clone(), nulls);
            let part = a
                .as_ref()
                .map(|a| arrow_select::take::take(a, &index, None).map_err(kernel))
                .transpose()?;
            c.update(slots, part.as_ref(), times)?;
        }
        Ok(())
    }
    /// Gives the result of `slots[i]` the headers of row `rows[i]` of the current chunk.
    pub fn record_headers(&mut self, slots: &[u32], rows: impl Iterator<Item = u32>) {
        self.headers.record(self.input_headers.as_ref(), slots, rows.map(|r| r as usize));
    }
    pub fn merge(&mut self, into: u32, from: u32) -> Result<()> {
        self.columns.iter_mut().try_for_each(|c| c.merge(into, from))
    }
    pub fn output(&self, slots: &[u32]) -> Result<Vec<ArrayRef>> {
        self.columns.iter().map(|c| c.output(slots)).collect()
    }
    pub fn write(&self, slot: u32, out: &mut Vec<u8>) {
        self.columns.iter().for_each(|c| c.write(slot, out));
        out.extend_from_slice(self.headers.get(slot).unwrap_or_default());
    }
    /// Like `write`, for the changelog.
    pub fn commit(&mut self, slot: u32, out: &mut Vec<u8>) {
        self.columns.iter_mut().for_each(|c| c.commit(slot, out));
        out.extend_from_slice(self.headers.get(slot).unwrap_or_default());
    }
    pub fn read(&mut self, slot: u32, mut from: &[u8]) -> Result<()> {
        self.columns.iter_mut().try_for_each(|c| c.read(slot, &mut from))?;
        self.headers.restore(slot, from)
    }
    pub fn clear(&mut self) -> Result<()> {
        self.columns = self.args.new_accumulators()?;
        (self.free, self.len, self.capacity, self.headers) =
            (Vec::new(), 0, 0, LatestHeaders::default());
        self.old_values = HashMap::new();
        self.args.journals.lock().clear();
        Ok(())
    }
    pub fn bytes(&self) -> usize {
        self.columns.iter().map(|c| c.bytes()).sum::<usize>()
            + self.free.capacity() * 4
            + self.old_values.values().map(|old| old.len() + 80).sum::<usize>()
            + self.headers.bytes()
            + self.args.journals.lock().bytes()
    }
    /// Saves the current results of slots that are about to change.
    pub fn save_old_values(&mut self, slots: &[u32]) -> Result<()> {
        let types: Vec<Type> = self.schema.value_fields().iter().map(|f| f.ty.clone()).collect();
        let mut out = Rows::default();
        rows::encode(&types, &self.output(slots)?, slots.len(), Layout::Plain, &mut out);
        for (i, slot) in slots.iter().enumerate() {
            self.old_values.insert(*slot, out.get(i).to_vec());
        }
        Ok(())
    }
    pub fn has_old_value(&self, slot: u32) -> bool {
        self.old_values.contains_key(&slot)
    }
    /// Removes a slot's saved result, for `ResultValue::Old`.
    pub fn take_old(&mut self, slot: u32) -> Option<Vec<u8>> {
        self.old_values.remove(&slot)
    }

    pub fn emit(&self, results: &[WindowResult<'_>], cx: &mut Cx<'_>) -> Result<()> {
        if !results.is_empty() {
            cx.emit(self.to_chunk(results)?);
        }
        Ok(())
    }

    /// Emits the results of closed windows, ordered by window end and then by group.
    pub fn emit_final<'a>(
        &self,
        results: impl Iterator<Item = WindowResult<'a>>,
        cx: &mut Cx<'_>,
    ) -> Result<()> {
        let mut results: Vec<_> = results.collect();
        results.sort_unstable_by_key(|result| (result.end, result.key));
        self.emit(&results, cx)
    }

    /// Serves an interactive query. `windows_of` lists the current results of one group.
    pub fn find<'a, I: Iterator<Item = WindowResult<'a>>>(
        &self,
        groups: &KeyIndex,
        keys: &KeyRange,
        windows_of: impl Fn(u32) -> I,
    ) -> Result<Chunk> {
        let mut candidates: Vec<u32> = match keys.prefix(self.group_types.len()) {
            Some(group) => groups.find(group).into_iter().collect(),
            None => groups.iter().collect(),
        };
        candidates.sort_unstable_by_key(|group| groups.key(*group));
        let results: Vec<_> = candidates.into_iter().flat_map(windows_of).collect();
        keys.cut(&self.to_chunk(&results)?)
    }

    fn to_chunk(&self, results: &[WindowResult<'_>]) -> Result<Chunk> {
        let types: Vec<Type> = self.schema.fields().iter().map(|f| f.ty.clone()).collect();
        let key = self.schema.key_len();
        let mut columns =
            rows::decode(&self.group_types, results.iter().map(|g| Some(g.key)), Layout::Ordered)?;
        columns.push(Arc::new(TimestampMillisecondArray::from_iter_values(
            results.iter().map(|g| g.start),
        )));
        columns.push(Arc::new(TimestampMillisecondArray::from_iter_values(
            results.iter().map(|g| g.end),
        )));

        let (mut slots, mut olds, mut picks) =
            (Vec::new(), Vec::new(), Vec::with_capacity(results.len()));
        for g in results {
            match &g.value {
                ResultValue::Slot(s) => {
                    picks.push((0, slots.len()));
                    slots.push(*s);
                }
                ResultValue::Old(o) => {
                    picks.push((1, olds.len()));
                    olds.push(o.as_deref());
                }
            }
        }

        let now = self.output(&slots)?;
        if olds.is_empty() {
            columns.extend(now);
        } else {
            let old = rows::decode(&types[key..], olds.iter().copied(), Layout::Plain)?;
            for (n, o) in now.iter().zip(&old) {
                columns.push(rows::interleave(&[n, o], &picks)?);
            }
        }

        let times: Vec<i64> = results.iter().map(|g| g.time).collect();
        let headers = self.headers.pick(
            results.iter().map(|g| if let ResultValue::Slot(s) = g.value { Some(s) } else { None }),
        );
        Ok(Chunk::new(self.schema.clone(), columns, times)
            .with_ops(Some(results.iter().map(|g| g.op).collect()))
            .with_headers(headers))
    }
}

pub(crate) enum ResultValue {
    Slot(u32),
    /// The previous result. None if no reader needs it.
    Old(Option<Vec<u8>>),
}

/// One output row: an encoded group key, a window, and the change.
pub(crate) struct WindowResult<'a> {
    pub key: &'a [u8],
    pub start: i64,
    pub end: i64,
    pub op: Op,
    pub time: i64,
    pub value: ResultValue,
}
