//! Exact percentiles and the median. They keep every value of a group, in order.

use super::column::{AggregateFunction, reject_retraction};
use super::percentile_value::PercentileValue;
use super::ranked::RankedList;
use super::sketch::{ApproxQuantile, DdSketch};
use super::{Agg, is_percentile, take_count};
use crate::state::rows::put_len;
use crate::types::Type;
use arrow_array::{ArrayRef, Float64Array};
use std::marker::PhantomData;
use std::sync::Arc;
use wellhead_base::Result;

/// Scales a discrete percentile's position before it is rounded up: as floats, 0.07 * 100 > 7.
pub const RANK_TOLERANCE: f64 = 1.0 - 1e-14;

/// Selects SQL's `percentile_cont`, or without interpolation `percentile_disc`.
#[derive(Clone, Copy)]
pub struct Fraction {
    pub value: f64,
    interpolates: bool,
}

impl Fraction {
    pub fn of(a: &Agg) -> Fraction {
        let value = a.param.filter(|_| is_percentile(&a.function)).unwrap_or(0.5);
        Fraction { value, interpolates: a.function != "quantile_disc" }
    }

    /// The result's rank among this many values, and how far it lies towards the next one.
    pub fn position(self, len: usize) -> Option<(usize, f64)> {
        let last = len.checked_sub(1)?;
        if !self.interpolates {
            let count = (self.value * len as f64 * RANK_TOLERANCE).ceil() as usize;
            return Some((count.saturating_sub(1), 0.0));
        }
        let position = self.value * last as f64;
        Some((position as usize, position.fract()))
    }
}

pub struct Percentile<N> {
    result: Type,
    fraction: Fraction,
    marker: PhantomData<N>,
}
impl<N: PercentileValue> Percentile<N> {
    pub fn new(result: Type, fraction: Fraction) -> Self {
        Percentile { result, fraction, marker: PhantomData }
    }
    fn value(&self, all: &RankedList<N>) -> Option<N> {
        let (rank, rest) = self.fraction.position(all.len())?;
        let lower = all.get(rank);
        Some(if rest > 0.0 { lower.interpolate(all.get(rank + 1), rest) } else { lower })
    }
}
impl<N: PercentileValue> AggregateFunction for Percentile<N> {
    type State = RankedList<N>;
    fn accumulate(
        &self,
        states: &mut [RankedList<N>],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        sign: i64,
    ) -> Result<()> {
        for (s, value) in slots.iter().zip(N::column(arg)) {
            match value {
                Some(value) if sign > 0 => states[*s as usize].insert(value),
                Some(value) => states[*s as usize].remove(value),
                None => {}
            }
        }
        Ok(())
    }
    fn merge(&self, into: &mut RankedList<N>, mut from: RankedList<N>) {
        if from.len() > into.len() {
            std::mem::swap(into, &mut from);
        }
        from.iter().for_each(|value| into.insert(value));
    }
    fn output<'a>(
        &self,
        states: impl Iterator<Item = &'a RankedList<N>> + Clone,
    ) -> Result<ArrayRef> {
        Ok(N::output(states.map(|all| self.value(all)).collect(), &self.result))
    }
    fn write(&self, all: &RankedList<N>, out: &mut Vec<u8>) {
        put_len(out, all.len());
        all.iter().for_each(|v| v.put(out));
    }
    fn read(&self, from: &mut &[u8]) -> Result<RankedList<N>> {
        let mut all = RankedList::default();
        for _ in 0..take_count(from)? {
            all.insert(N::take(from)?);
        }
        Ok(all)
    }
    fn heap_bytes(&self, states: &[RankedList<N>]) -> usize {
        states.iter().map(|s| s.len() * size_of::<N>() * 2).sum()
    }
}

/// Begins an exact state. A sketch begins with the high byte of a count, which is zero.
pub(super) const EXACT: u8 = 1;

#[derive(Default)]
pub struct QuantileState {
    values: RankedList<f64>,
    /// The sketch of release 1 or 2. A group that has one adds all its values to it.
    inherited: Option<Box<DdSketch>>,
}

/// `quantile` over a stream: exact, except for groups that an earlier release began.
pub struct StreamQuantile(pub Percentile<f64>);

impl StreamQuantile {
    fn approximate(&self) -> ApproxQuantile {
        ApproxQuantile { q: self.0.fraction.value, interpolates: true }
    }
}
impl AggregateFunction for StreamQuantile {
    type State = QuantileState;
    fn accumulate(
        &self,
        states: &mut [QuantileState],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        sign: i64,
    ) -> Result<()> {
        reject_retraction(sign)?;
        for (s, value) in slots.iter().zip(f64::column(arg)) {
            let (state, Some(value)) = (&mut states[*s as usize], value) else { continue };
            match &mut state.inherited {
                Some(sketch) => sketch.add(value),
                None => state.values.insert(value),
            }
        }
        Ok(())
    }
    fn merge(&self, into: &mut QuantileState, from: QuantileState) {
        self.0.merge(&mut into.values, from.values);
        if let Some(sketch) = from.inherited {
            into.inherited.get_or_insert_default().merge(&sketch);
        }
        if let Some(sketch) = &mut into.inherited {
            std::mem::take(&mut into.values).iter().for_each(|value| sketch.add(value));
        }
    }
    fn output<'a>(
        &self,
        states: impl Iterator<Item = &'a QuantileState> + Clone,
    ) -> Result<ArrayRef> {
        let one = |state: &QuantileState| match &state.inherited {
            Some(sketch) => self.approximate().value(sketch),
            None => self.0.value(&state.values),
        };
        Ok(Arc::new(states.map(one).collect::<Float64Array>()))
    }
    fn write(&self, state: &QuantileState, out: &mut Vec<u8>) {
        if let Some(sketch) = &state.inherited {
            self.approximate().write(sketch, out);
        } else {
            out.push(EXACT);
            self.0.write(&state.values, out);
        }
    }
    fn read(&self, from: &mut &[u8]) -> Result<QuantileState> {
        if let Some(rest) = from.strip_prefix(&[EXACT]) {
            *from = rest;
            return Ok(QuantileState { values: self.0.read(from)?, inherited: None });
        }
        let sketch = self.approximate().read(from)?;
        let inherited = (sketch.count() > 0).then(|| Box::new(sketch));
        Ok(QuantileState { values: RankedList::default(), inherited })
    }
    fn inherited_estimate(&self, state: &QuantileState) -> bool {
        state.inherited.is_some()
    }
    fn heap_bytes(&self, states: &[QuantileState]) -> usize {
        states.iter().map(|s| self.0.heap_bytes(std::slice::from_ref(&s.values))).sum()
    }
}
