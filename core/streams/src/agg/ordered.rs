//! Aggregates that depend on the order of rows: first and last by event time or by arrival, and
//! lists over tables. Over a table they keep every value, since any row may be retracted.

use super::column::Function;
use super::lists::{Collect, list_column};
use super::{Accumulator, NULL, encoded, no_retract, put_bytes, take_bytes, take_count};
use crate::state::rows::{self, Layout, put_len, take, take_u64};
use crate::types::Type;
use arrow_array::ArrayRef;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use wellhead_base::Result;

/// Which row of a group `first`, `last` and their variants choose.
#[derive(Clone, Copy)]
pub struct Choice {
    pub last: bool,
    /// Arrival alone orders the rows, as in ksqlDB's `latest_by_offset`.
    pub by_arrival: bool,
    pub ignore_nulls: bool,
}
impl Choice {
    fn admits(self, value: &[u8]) -> bool {
        !self.ignore_nulls || value != NULL
    }
}

/// The value of the row with the least or greatest event time; among equal times that of the first
/// or last to arrive.
pub struct ByTime {
    ty: [Type; 1],
    choice: Choice,
    /// Stands in for the event time when rows are ordered by arrival. No stored time exceeds it.
    arrivals: i64,
    times: Vec<Option<i64>>,
    values: Vec<Vec<u8>>,
}
impl ByTime {
    pub fn new(ty: Type, choice: Choice) -> ByTime {
        ByTime { ty: [ty], choice, arrivals: 0, times: Vec::new(), values: Vec::new() }
    }
    fn wins(&self, slot: usize, time: i64) -> bool {
        self.times[slot].is_none_or(|t| if self.choice.last { time >= t } else { time < t })
    }
}
impl Accumulator for ByTime {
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
        Err(no_retract())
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

/// When a value came: its event time, and its place in the order of arrival.
type Place = (i64, u64);

#[derive(Default)]
pub struct Timed {
    next: u64,
    values: BTreeMap<Place, Box<[u8]>>,
    places: HashMap<Box<[u8]>, BTreeSet<Place>>,
}
impl Timed {
    fn put(&mut self, place: Place, value: &[u8]) {
        self.values.insert(place, value.into());
        match self.places.get_mut(value) {
            Some(p) => p.insert(place),
            None => self.places.entry(value.into()).or_default().insert(place),
        };
        self.next = self.next.max(place.1 + 1);
    }
    /// Puts the value after all others.
    fn append(&mut self, value: &[u8]) {
        let time = self.values.last_key_value().map_or(0, |(place, _)| place.0);
        self.put((time, self.next), value);
    }
    fn bytes(&self) -> usize {
        (self.values.len() + self.places.len())
            * self.values.values().next().map_or(0, |v| v.len() + 80)
    }
    fn take_back(&mut self, value: &[u8]) {
        let Some(places) = self.places.get_mut(value) else { return };
        if let Some(first) = places.pop_first() {
            self.values.remove(&first);
        }
        if places.is_empty() {
            self.places.remove(value);
        }
    }
}

/// The same of a table. A row that is taken back is known by its value alone: of equal ones the
/// earliest goes.
pub struct ByTimeOfTable {
    pub ty: [Type; 1],
    pub choice: Choice,
}
impl Function for ByTimeOfTable {
    type State = Timed;
    fn rows(
        &self,
        states: &mut [Timed],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        times: &[i64],
        by: i64,
    ) -> Result<()> {
        let values = encoded(&self.ty, arg, Layout::Plain);
        for (i, s) in slots.iter().enumerate().filter(|(i, _)| self.choice.admits(values.get(*i))) {
            let s = &mut states[*s as usize];
            if by > 0 && self.choice.by_arrival {
                s.append(values.get(i));
            } else if by > 0 {
                s.put((times[i], s.next), values.get(i));
            } else {
                s.take_back(values.get(i));
            }
        }
        Ok(())
    }
    fn merge(&self, into: &mut Timed, from: Timed) {
        let behind = into.next;
        from.values.iter().for_each(|((t, n), v)| into.put((*t, behind + n), v));
    }
    fn output<'a>(&self, states: impl Iterator<Item = &'a Timed> + Clone) -> Result<ArrayRef> {
        let one = |s: &'a Timed| {
            if self.choice.last { s.values.last_key_value() } else { s.values.first_key_value() }
                .map(|(_, v)| &**v)
        };
        Ok(rows::decode(&self.ty, states.map(one), Layout::Plain)?.remove(0))
    }
    fn write(&self, s: &Timed, out: &mut Vec<u8>) {
        put_len(out, s.values.len());
        for ((time, n), v) in &s.values {
            out.extend_from_slice(&time.to_be_bytes());
            out.extend_from_slice(&n.to_be_bytes());
            put_bytes(out, v);
        }
    }
    fn read(&self, from: &mut &[u8]) -> Result<Timed> {
        let mut s = Timed::default();
        for _ in 0..take_count(from)? {
            let place = (take_u64(from)? as i64, take_u64(from)?);
            let value = take_bytes(from)?;
            if self.choice.admits(value) {
                s.put(place, value);
            }
        }
        Ok(s)
    }
    fn more_bytes(&self, states: &[Timed]) -> usize {
        states.iter().map(Timed::bytes).sum()
    }
}

/// A list over a table. It is stored like a stream's, and indexed so that a retraction is cheap.
pub struct CollectOfTable(pub Collect);

impl Function for CollectOfTable {
    type State = Timed;
    fn rows(
        &self,
        states: &mut [Timed],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        by: i64,
    ) -> Result<()> {
        let values = encoded(&self.0.ty, arg, Layout::Plain);
        for (value, s) in values.iter().zip(slots).filter(|(value, _)| self.0.admits(value)) {
            let list = &mut states[*s as usize];
            if by > 0 {
                list.append(value);
            } else {
                list.take_back(value);
            }
        }
        Ok(())
    }
    fn merge(&self, into: &mut Timed, from: Timed) {
        from.values.values().for_each(|value| into.append(value));
    }
    fn output<'a>(&self, states: impl Iterator<Item = &'a Timed> + Clone) -> Result<ArrayRef> {
        let lists = states.map(|list| list.values.values().map(|value| &**value));
        list_column(&self.0.ty, self.0.between.as_deref(), lists)
    }
    fn write(&self, list: &Timed, out: &mut Vec<u8>) {
        put_len(out, list.values.len());
        list.values.values().for_each(|value| put_bytes(out, value));
    }
    fn read(&self, from: &mut &[u8]) -> Result<Timed> {
        let mut list = Timed::default();
        self.0.read(from)?.iter().for_each(|value| list.append(value));
        Ok(list)
    }
    fn more_bytes(&self, states: &[Timed]) -> usize {
        states.iter().map(Timed::bytes).sum()
    }
}
