//! first, last, min and max where values are kept as bytes: first and last of a stream, and all
//! four of a table, whose rows may be taken back and which therefore keeps every value.

use super::column::Function;
use super::{Accumulator, encoded, no_retract};
use crate::state::rows::{self, Layout, damaged, put_len, take, take_len, take_u64};
use crate::types::Type;
use arrow_array::{Array, ArrayRef};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use wellhead_base::Result;

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_len(out, bytes.len());
    out.extend_from_slice(bytes);
}
fn take_bytes<'a>(from: &mut &'a [u8]) -> Result<&'a [u8]> {
    let n = take_len(from)?;
    take(from, n)
}
/// A count of things that each take a byte or more.
fn take_count(from: &mut &[u8]) -> Result<usize> {
    let n = take_len(from)?;
    if n > from.len() { Err(damaged()) } else { Ok(n) }
}

/// The value of the row with the least or greatest event time; among equal times that of the first
/// or last to arrive. Null is a value.
pub struct ByTime {
    ty: [Type; 1],
    last: bool,
    times: Vec<Option<i64>>,
    values: Vec<Vec<u8>>,
}
impl ByTime {
    pub fn new(ty: Type, last: bool) -> ByTime {
        ByTime { ty: [ty], last, times: Vec::new(), values: Vec::new() }
    }
    fn wins(&self, slot: usize, time: i64) -> bool {
        self.times[slot].is_none_or(|t| if self.last { time >= t } else { time < t })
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
            if self.wins(s, times[i]) {
                self.times[s] = Some(times[i]);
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
            self.times[slot as usize] = Some(take_u64(from)? as i64);
            self.values[slot as usize] = take_bytes(from)?.to_vec();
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
    pub last: bool,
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
        for (i, s) in slots.iter().enumerate() {
            let s = &mut states[*s as usize];
            if by > 0 {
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
            if self.last { s.values.last_key_value() } else { s.values.first_key_value() }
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
            s.put(place, take_bytes(from)?);
        }
        Ok(s)
    }
    fn more_bytes(&self, states: &[Timed]) -> usize {
        let one = |s: &Timed| {
            s.values.values().map(|v| v.len() + 80).sum::<usize>()
                + s.places.keys().map(|v| v.len() + 80).sum::<usize>()
        };
        states.iter().map(one).sum()
    }
}

/// min and max of a table: every value and how often it is there. Null counts for nothing.
pub struct ExtremeOfTable {
    pub ty: [Type; 1],
    pub max: bool,
}
type Values = BTreeMap<Box<[u8]>, i64>;
fn add_to(values: &mut Values, value: &[u8], by: i64) {
    match values.get_mut(value) {
        Some(n) => {
            *n += by;
            if *n == 0 {
                values.remove(value);
            }
        }
        None => {
            values.insert(value.into(), by);
        }
    }
}
impl Function for ExtremeOfTable {
    type State = Values;
    fn rows(
        &self,
        states: &mut [Values],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        by: i64,
    ) -> Result<()> {
        let values = encoded(&self.ty, arg, Layout::Ordered);
        let a = arg.expect("min and max have an argument");
        for (i, s) in slots.iter().enumerate().filter(|(i, _)| a.is_valid(*i)) {
            add_to(&mut states[*s as usize], values.get(i), by);
        }
        Ok(())
    }
    fn merge(&self, into: &mut Values, from: Values) {
        from.iter().for_each(|(v, n)| add_to(into, v, *n));
    }
    fn output<'a>(&self, states: impl Iterator<Item = &'a Values> + Clone) -> Result<ArrayRef> {
        let one = |s: &'a Values| {
            if self.max { s.last_key_value() } else { s.first_key_value() }.map(|(v, _)| &**v)
        };
        Ok(rows::decode(&self.ty, states.map(one), Layout::Ordered)?.remove(0))
    }
    fn write(&self, values: &Values, out: &mut Vec<u8>) {
        put_len(out, values.len());
        for (v, n) in values {
            put_bytes(out, v);
            out.extend_from_slice(&n.to_be_bytes());
        }
    }
    fn read(&self, from: &mut &[u8]) -> Result<Values> {
        let mut values = Values::new();
        for _ in 0..take_count(from)? {
            let v = take_bytes(from)?;
            values.insert(v.into(), take_u64(from)? as i64);
        }
        Ok(values)
    }
    fn more_bytes(&self, states: &[Values]) -> usize {
        states.iter().map(|s| s.keys().map(|v| v.len() + 48).sum::<usize>()).sum()
    }
}
