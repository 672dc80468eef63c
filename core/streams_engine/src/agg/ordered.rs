//! Aggregates that depend on the order of rows: first and last by event time or by arrival, and
//! lists over tables. Over a table they keep every value, since any row may be retracted.

use super::column::AggregateFunction;
use super::lists::{Collect, list_column};
use super::{Accumulator, NULL, encoded, retraction_unsupported, take_count};
use crate::state::rows::{self, Layout, put_bytes, put_len, take, take_bytes, take_u64};
use crate::types::Type;
use arrow_array::ArrayRef;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use wellhead_base::Result;

/// Which row of a group `first`, `last` and their variants choose.
#[derive(Clone, Copy)]
pub struct FirstLastOptions {
    pub last: bool,
    /// Arrival alone orders the rows, as in ksqlDB's `latest_by_offset`.
    pub by_arrival: bool,
    pub ignore_nulls: bool,
}
impl FirstLastOptions {
    fn admits(self, value: &[u8]) -> bool {
        !self.ignore_nulls || value != NULL
    }
}

/// The value of the row with the least or greatest event time; among equal times that of the first
/// or last to arrive.
pub struct FirstLast {
    ty: [Type; 1],
    choice: FirstLastOptions,
    /// Stands in for the event time when rows are ordered by arrival. No stored time exceeds it.
    arrivals: i64,
    times: Vec<Option<i64>>,
    values: Vec<Vec<u8>>,
}
impl FirstLast {
    pub fn new(ty: Type, choice: FirstLastOptions) -> FirstLast {
        FirstLast { ty: [ty], choice, arrivals: 0, times: Vec::new(), values: Vec::new() }
    }
    fn wins(&self, slot: usize, time: i64) -> bool {
        self.times[slot].is_none_or(|t| if self.choice.last { time >= t } else { time < t })
    }
}
impl Accumulator for FirstLast {
    fn resize(&mut self, slots: usize) {
        self.times.resize(slots, None);
        self.values.resize_with(slots, Vec::new);
    }
    fn reset(&mut self, slot: u32) {
        self.times[slot as usize] = None;
        self.values[slot as usize].clear();
    }
    fn update(&mut self, slots: &[u32], arg: Option<&ArrayRef>, times: &[i64]) -> Result<()> {
        let values = encoded(&self.ty, arg, Layout::Plain);
        for (i, s) in slots.iter().enumerate() {
            let s = *s as usize;
            self.arrivals = self.arrivals.saturating_add(1);
            let time = if self.choice.by_arrival { self.arrivals } else { times[i] };
            if self.wins(s, time) && self.choice.admits(values.get(i)) {
                self.times[s] = Some(time);
                self.values[s].clear();
                self.values[s].extend_from_slice(values.get(i));
            }
        }
        Ok(())
    }
    fn retract(&mut self, _slots: &[u32], _arg: Option<&ArrayRef>) -> Result<()> {
        Err(retraction_unsupported())
    }
    fn merge(&mut self, into: u32, from: u32) -> Result<()> {
        let (into, from) = (into as usize, from as usize);
        if let Some(t) = self.times[from].filter(|t| self.wins(into, *t)) {
            self.times[into] = Some(t);
            self.values[into] = self.values[from].clone();
        }
        Ok(())
    }
    fn output(&self, slots: &[u32]) -> Result<ArrayRef> {
        let one = |s: &u32| self.times[*s as usize].map(|_| &self.values[*s as usize][..]);
        Ok(rows::decode(&self.ty, slots.iter().map(one), Layout::Plain)?.remove(0))
    }
    fn write(&self, slot: u32, out: &mut Vec<u8>) {
        let s = slot as usize;
        out.push(u8::from(self.times[s].is_some()));
        if let Some(t) = self.times[s] {
            out.extend_from_slice(&t.to_be_bytes());
            put_bytes(out, &self.values[s]);
        }
    }
    fn read(&mut self, slot: u32, from: &mut &[u8]) -> Result<()> {
        self.reset(slot);
        if take(from, 1)?[0] != 0 {
            let (time, value) = (take_u64(from)? as i64, take_bytes(from)?);
            self.arrivals = self.arrivals.max(time);
            // Releases 1 and 2 stored nulls that they should have ignored.
            if self.choice.admits(value) {
                self.times[slot as usize] = Some(time);
                self.values[slot as usize] = value.to_vec();
            }
        }
        Ok(())
    }
    fn bytes(&self) -> usize {
        self.times.capacity() * 40 + self.values.iter().map(Vec::capacity).sum::<usize>()
    }
}

/// A value's event time and arrival sequence number.
type OrderKey = (i64, u64);

#[derive(Default)]
pub struct OrderedValues {
    next: u64,
    values: BTreeMap<OrderKey, Box<[u8]>>,
    positions: HashMap<Box<[u8]>, BTreeSet<OrderKey>>,
}
impl OrderedValues {
    fn put(&mut self, position: OrderKey, value: &[u8]) {
        self.values.insert(position, value.into());
        match self.positions.get_mut(value) {
            Some(p) => p.insert(position),
            None => self.positions.entry(value.into()).or_default().insert(position),
        };
        self.next = self.next.max(position.1 + 1);
    }
    /// Puts the value after all others.
    fn append(&mut self, value: &[u8]) {
        let time = self.values.last_key_value().map_or(0, |(position, _)| position.0);
        self.put((time, self.next), value);
    }
    fn bytes(&self) -> usize {
        // `positions` has a second copy of each value.
        2 * super::column::collection_bytes(self.values.values().map(|v| v.len()))
    }
    fn value_bytes(&self) -> usize {
        self.bytes() / 2 - self.values.len() * super::column::INDEX_ENTRY_BYTES
    }
    fn retract(&mut self, value: &[u8]) {
        let Some(positions) = self.positions.get_mut(value) else { return };
        if let Some(first) = positions.pop_first() {
            self.values.remove(&first);
        }
        if positions.is_empty() {
            self.positions.remove(value);
        }
    }
}

/// `first` and `last` over a table. A retraction carries only the value, and removes its earliest
/// occurrence.
pub struct RetractableFirstLast {
    pub ty: [Type; 1],
    pub choice: FirstLastOptions,
}
impl AggregateFunction for RetractableFirstLast {
    type State = OrderedValues;
    fn accumulate(
        &self,
        states: &mut [OrderedValues],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        times: &[i64],
        sign: i64,
    ) -> Result<()> {
        let values = encoded(&self.ty, arg, Layout::Plain);
        for (i, s) in slots.iter().enumerate().filter(|(i, _)| self.choice.admits(values.get(*i))) {
            let s = &mut states[*s as usize];
            if sign > 0 && self.choice.by_arrival {
                s.append(values.get(i));
            } else if sign > 0 {
                s.put((times[i], s.next), values.get(i));
            } else {
                s.retract(values.get(i));
            }
        }
        Ok(())
    }
    fn merge(&self, into: &mut OrderedValues, from: OrderedValues) {
        let base_sequence = into.next;
        from.values.iter().for_each(|((t, n), v)| into.put((*t, base_sequence + n), v));
    }
    fn output<'a>(
        &self,
        states: impl Iterator<Item = &'a OrderedValues> + Clone,
    ) -> Result<ArrayRef> {
        let one = |s: &'a OrderedValues| {
            if self.choice.last { s.values.last_key_value() } else { s.values.first_key_value() }
                .map(|(_, v)| &**v)
        };
        Ok(rows::decode(&self.ty, states.map(one), Layout::Plain)?.remove(0))
    }
    fn write(&self, s: &OrderedValues, out: &mut Vec<u8>) {
        put_len(out, s.values.len());
        for ((time, n), v) in &s.values {
            out.extend_from_slice(&time.to_be_bytes());
            out.extend_from_slice(&n.to_be_bytes());
            put_bytes(out, v);
        }
    }
    fn read(&self, from: &mut &[u8]) -> Result<OrderedValues> {
        let mut s = OrderedValues::default();
        for _ in 0..take_count(from)? {
            let position = (take_u64(from)? as i64, take_u64(from)?);
            let value = take_bytes(from)?;
            if self.choice.admits(value) {
                s.put(position, value);
            }
        }
        Ok(s)
    }
    fn state_bytes(&self, state: &OrderedValues) -> usize {
        state.value_bytes()
    }
    fn heap_bytes(&self, states: &[OrderedValues]) -> usize {
        states.iter().map(OrderedValues::bytes).sum()
    }
}

/// A list over a table. It is stored like a stream's, and indexed so that a retraction is cheap.
pub struct RetractableCollect(pub Collect);

impl AggregateFunction for RetractableCollect {
    type State = OrderedValues;
    fn accumulate(
        &self,
        states: &mut [OrderedValues],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        sign: i64,
    ) -> Result<()> {
        let values = encoded(&self.0.ty, arg, Layout::Plain);
        for (value, s) in values.iter().zip(slots).filter(|(value, _)| self.0.admits(value)) {
            let list = &mut states[*s as usize];
            if sign > 0 {
                list.append(value);
            } else {
                list.retract(value);
            }
        }
        Ok(())
    }
    fn merge(&self, into: &mut OrderedValues, from: OrderedValues) {
        from.values.values().for_each(|value| into.append(value));
    }
    fn output<'a>(
        &self,
        states: impl Iterator<Item = &'a OrderedValues> + Clone,
    ) -> Result<ArrayRef> {
        let lists = states.map(|list| list.values.values().map(|value| &**value));
        list_column(&self.0.ty, self.0.separator.as_deref(), lists)
    }
    fn write(&self, list: &OrderedValues, out: &mut Vec<u8>) {
        put_len(out, list.values.len());
        list.values.values().for_each(|value| put_bytes(out, value));
    }
    fn read(&self, from: &mut &[u8]) -> Result<OrderedValues> {
        let mut list = OrderedValues::default();
        self.0.read(from)?.iter().for_each(|value| list.append(value));
        Ok(list)
    }
    fn state_bytes(&self, state: &OrderedValues) -> usize {
        state.value_bytes()
    }
    fn heap_bytes(&self, states: &[OrderedValues]) -> usize {
        states.iter().map(OrderedValues::bytes).sum()
    }
}
