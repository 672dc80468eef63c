//! The exact distinct count of a stream.
//!
//! Releases 1 and 2 stored a sketch. Its list of hashes (up to 256 values) continues exactly: a
//! value replaces its hash when it recurs. Its HyperLogLog registers stay an estimate.

use super::column::{AggregateFunction, reject_retraction};
use super::sketch::{ApproxCountDistinct, HyperLogLog, hash};
use super::{encoded, take_count};
use crate::state::rows::{Layout, put_bytes, put_len, take_bytes};
use arrow_array::{Array, ArrayRef, Int64Array};
use std::sync::Arc;
use wellhead_base::Result;

/// Begins a state that has values. A sketch alone begins with 0 or 1.
pub(super) const WITH_VALUES: u8 = 2;

#[derive(Default)]
pub struct DistinctValues {
    values: hashbrown::HashSet<Box<[u8]>, foldhash::fast::RandomState>,
    /// Counts the values that are not in `values`.
    inherited: HyperLogLog,
}

impl DistinctValues {
    fn add(&mut self, value: &[u8]) {
        match &mut self.inherited {
            HyperLogLog::Estimate(_) => self.inherited.add(hash(value)),
            HyperLogLog::Exact(_) if self.values.contains(value) => {}
            HyperLogLog::Exact(hashes) => {
                if !hashes.is_empty()
                    && let Ok(at) = hashes.binary_search(&hash(value))
                {
                    hashes.remove(at);
                }
                self.values.insert(value.into());
            }
        }
    }
}

/// Wraps the approximate function, which reads and writes the inherited sketch.
pub struct ExactDistinct(pub ApproxCountDistinct);

impl AggregateFunction for ExactDistinct {
    type State = DistinctValues;
    fn accumulate(
        &self,
        states: &mut [DistinctValues],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        sign: i64,
    ) -> Result<()> {
        reject_retraction(sign)?;
        let values = encoded(&self.0.ty, arg, Layout::Plain);
        let column = arg.expect("count_distinct has an argument");
        for (i, s) in slots.iter().enumerate().filter(|(i, _)| column.is_valid(*i)) {
            states[*s as usize].add(values.get(i));
        }
        Ok(())
    }
    fn merge(&self, into: &mut DistinctValues, mut from: DistinctValues) {
        if from.values.len() > into.values.len() {
            std::mem::swap(into, &mut from);
        }
        if from.inherited.count() > 0 {
            into.inherited.merge(&from.inherited);
            from.values.extend(into.values.drain());
        }
        from.values.iter().for_each(|value| into.add(value));
    }
    fn output<'a>(
        &self,
        states: impl Iterator<Item = &'a DistinctValues> + Clone,
    ) -> Result<ArrayRef> {
        let counts = states.map(|s| s.values.len() as i64 + s.inherited.count());
        Ok(Arc::new(Int64Array::from_iter_values(counts)))
    }
    fn write(&self, state: &DistinctValues, out: &mut Vec<u8>) {
        if !state.values.is_empty() {
            // Sorted, so that equal states are equal bytes.
            let mut values: Vec<_> = state.values.iter().collect();
            values.sort_unstable();
            out.push(WITH_VALUES);
            put_len(out, values.len());
            values.into_iter().for_each(|value| put_bytes(out, value));
        }
        self.0.write(&state.inherited, out);
    }
    fn read(&self, from: &mut &[u8]) -> Result<DistinctValues> {
        let mut state = DistinctValues::default();
        if let Some(rest) = from.strip_prefix(&[WITH_VALUES]) {
            *from = rest;
            for _ in 0..take_count(from)? {
                state.values.insert(take_bytes(from)?.into());
            }
        }
        state.inherited = self.0.read(from)?;
        Ok(state)
    }
    fn inherited_estimate(&self, state: &DistinctValues) -> bool {
        matches!(state.inherited, HyperLogLog::Estimate(_))
    }
    fn heap_bytes(&self, states: &[DistinctValues]) -> usize {
        let one = |s: &DistinctValues| {
            super::column::collection_bytes(s.values.iter().map(|v| v.len()))
                + self.0.heap_bytes(std::slice::from_ref(&s.inherited))
        };
        states.iter().map(one).sum()
    }
}
