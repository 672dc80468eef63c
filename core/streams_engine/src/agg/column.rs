//! Adapts a function over per-group states to the [`Accumulator`] interface.
//!
//! Each slot starts with the default state, and returns to it when it is merged into another.

use super::{Accumulator, retraction_unsupported};
use arrow_array::ArrayRef;
use wellhead_base::Result;

pub trait AggregateFunction: Send {
    type State: Default + Send + 'static;
    /// Adds row i to `states[slots[i]]`, or retracts it if `sign` is -1. Retractions have no times.
    fn accumulate(
        &self,
        states: &mut [Self::State],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        times: &[i64],
        by: i64,
    ) -> Result<()>;
    /// `from` holds the later rows.
    fn merge(&self, into: &mut Self::State, from: Self::State);
    fn output<'a>(&self, states: impl Iterator<Item = &'a Self::State> + Clone)
    -> Result<ArrayRef>;
    fn write(&self, state: &Self::State, out: &mut Vec<u8>);
    fn read(&self, from: &mut &[u8]) -> Result<Self::State>;
    /// See [`Accumulator::inherited_estimate`].
    fn inherited_estimate(&self, _: &Self::State) -> bool {
        false
    }
    /// See [`Accumulator::slot_bytes`].
    fn state_bytes(&self, state: &Self::State) -> usize {
        self.heap_bytes(std::slice::from_ref(state))
    }
    /// The estimated heap usage of the states.
    fn heap_bytes(&self, _: &[Self::State]) -> usize {
        0
    }
}

pub struct PerGroupAccumulator<F: AggregateFunction> {
    function: F,
    states: Vec<F::State>,
}
impl<F: AggregateFunction> PerGroupAccumulator<F> {
    pub fn new(function: F) -> PerGroupAccumulator<F> {
        PerGroupAccumulator { function, states: Vec::new() }
    }
}
impl<F: AggregateFunction> Accumulator for PerGroupAccumulator<F> {
    fn resize(&mut self, slots: usize) {
        self.states.resize_with(slots, F::State::default);
    }
    fn reset(&mut self, slot: u32) {
        self.states[slot as usize] = F::State::default();
    }
    fn update(&mut self, slots: &[u32], arg: Option<&ArrayRef>, times: &[i64]) -> Result<()> {
        self.function.accumulate(&mut self.states, slots, arg, times, 1)
    }
    fn retract(&mut self, slots: &[u32], arg: Option<&ArrayRef>) -> Result<()> {
        self.function.accumulate(&mut self.states, slots, arg, &[], -1)
    }
    fn merge(&mut self, into: u32, from: u32) -> Result<()> {
        let from = std::mem::take(&mut self.states[from as usize]);
        self.function.merge(&mut self.states[into as usize], from);
        Ok(())
    }
    fn output(&self, slots: &[u32]) -> Result<ArrayRef> {
        self.function.output(slots.iter().map(|s| &self.states[*s as usize]))
    }
    fn write(&self, slot: u32, out: &mut Vec<u8>) {
        self.function.write(&self.states[slot as usize], out);
    }
    fn read(&mut self, slot: u32, from: &mut &[u8]) -> Result<()> {
        self.states[slot as usize] = self.function.read(from)?;
        Ok(())
    }
    fn inherited_estimate(&self, slot: u32) -> bool {
        self.function.inherited_estimate(&self.states[slot as usize])
    }
    fn slot_bytes(&self, slot: u32) -> Result<usize> {
        Ok(self.function.state_bytes(&self.states[slot as usize]))
    }
    fn slot_bytes_max(&self) -> usize {
        self.states.iter().map(|state| self.function.state_bytes(state)).fold(0, usize::max)
    }
    fn bytes(&self) -> usize {
        self.states.capacity() * size_of::<F::State>() + self.function.heap_bytes(&self.states)
    }
}

/// Fails on a retraction, for append-only functions.
pub fn reject_retraction(sign: i64) -> Result<()> {
    if sign > 0 { Ok(()) } else { Err(retraction_unsupported()) }
}

/// How much less than its `collection_bytes` a value counts in `state_bytes`.
pub(super) const INDEX_ENTRY_BYTES: usize = 48;

/// Estimates the memory of a collection from the sizes of its first values.
pub(super) fn collection_bytes(sizes: impl ExactSizeIterator<Item = usize>) -> usize {
    const SAMPLE: usize = 32;
    const FIRST_NODE_BYTES: usize = 320;
    const ENTRY_BYTES: usize = 64;
    let len = sizes.len();
    let mean = sizes.take(SAMPLE).sum::<usize>().checked_div(len.min(SAMPLE));
    mean.map_or(0, |mean| FIRST_NODE_BYTES + len * (mean + ENTRY_BYTES))
}
