//! The exact distinct count of a stream.
//!
//! Releases 1 and 2 stored a sketch. Its list of hashes (up to 256 values) continues exactly: a
//! value replaces its hash when it recurs. Its HyperLogLog registers stay an estimate.

use super::column::{AggregateFunction, reject_retraction};
use super::sketch::{ApproxCountDistinct, HyperLogLog, hash};
use super::{encoded, take_count};
use crate::state::KeyIndex;
use crate::state::rows::{Layout, put_bytes, put_len, take_bytes};
use arrow_array::{Array, ArrayRef, Int64Array};
use std::sync::Arc;
use wellhead_base::Result;

/// Begins a state that has values. A sketch alone begins with 0 or 1.
pub(super) const WITH_VALUES: u8 = 2;

#[derive(Default)]
pub struct DistinctValues {
    /// None is ever removed, so their slots have no gaps.
    values: KeyIndex,
    /// Counts the values that are not in `values`.
    inherited: HyperLogLog,
}

impl DistinctValues {
    fn add(&mut self, value: &[u8]) {
        match &mut self.inherited {
            HyperLogLog::Estimate(_) => self.inherited.add(hash(value)),
            HyperLogLog::Exact(hashes) => {
                let (_, is_new) = self.values.insert(value);
                if is_new
                    && !hashes.is_empty()
                    && let Ok(at) = hashes.binary_search(&hash(value))
                {
                    hashes.remove(at);
                }
            }
        }
    }

    fn iter(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        (0..self.values.len() as u32).map(|slot| self.values.key(slot))
    }

    /// Every commit sorts each small set that has changed. So values are compared as integers,
    /// and as bytes only if their first 16 are equal.
    fn sorted(&self) -> impl Iterator<Item = &[u8]> {
        let prefix = |value: &[u8]| {
            let (mut bytes, len) = ([0; 16], value.len().min(16));
            bytes[..len].copy_from_slice(&value[..len]);
            u128::from_be_bytes(bytes)
        };
        let mut values: Vec<_> = self.iter().map(|value| (prefix(value), value)).collect();
        values.sort_unstable();
        values.into_iter().map(|(_, value)| value)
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
            for value in into.iter() {
                from.values.insert(value);
            }
            into.values = KeyIndex::default();
        }
        from.iter().for_each(|value| into.add(value));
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
            out.push(WITH_VALUES);
            put_len(out, state.values.len());
            // Sorted, so that equal states are equal bytes.
            state.sorted().for_each(|value| put_bytes(out, value));
        }
        self.0.write(&state.inherited, out);
    }
    fn read(&self, from: &mut &[u8]) -> Result<DistinctValues> {
        let mut state = DistinctValues::default();
        if let Some(rest) = from.strip_prefix(&[WITH_VALUES]) {
            *from = rest;
            for _ in 0..take_count(from)? {
                state.values.insert(take_bytes(from)?);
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
            super::column::collection_bytes(s.iter().map(<[u8]>::len)).max(s.values.bytes())
                + self.0.heap_bytes(std::slice::from_ref(&s.inherited))
        };
        states.iter().map(one).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_sorted_bytewise_also_beyond_their_prefix() {
        let long = |last: u8| [&[7; 16][..], &[last]].concat();
        let expected = [vec![], vec![0], vec![0, 0], vec![0, 1], vec![7; 16], long(0), long(9)];
        let mut set = DistinctValues::default();
        expected.iter().rev().chain(&expected).for_each(|value| set.add(value));
        assert_eq!(set.sorted().collect::<Vec<_>>(), expected);
    }
}
