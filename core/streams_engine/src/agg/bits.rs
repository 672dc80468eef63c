//! `bit_and`, `bit_or` and `bit_xor`. They count the values that have each bit, for retractions.

use super::column::AggregateFunction;
use crate::state::rows::{corrupt_row, put_len, take_i64, take_len};
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{ArrayRef, Int64Array};
use std::sync::Arc;
use wellhead_base::Result;

pub enum BitAggregate {
    And,
    Or,
    Xor,
}

#[derive(Default)]
pub struct BitCounts {
    values: i64,
    /// From the lowest bit up to the highest that any value has had.
    ones: Vec<i64>,
}

impl BitCounts {
    fn add(&mut self, values: i64, ones: impl ExactSizeIterator<Item = i64>) {
        self.values += values;
        self.ones.resize(self.ones.len().max(ones.len()), 0);
        self.ones.iter_mut().zip(ones).for_each(|(count, more)| *count += more);
    }
}

impl AggregateFunction for BitAggregate {
    type State = BitCounts;

    fn accumulate(
        &self,
        states: &mut [BitCounts],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        sign: i64,
    ) -> Result<()> {
        let values = arg.expect("the function has an argument").as_primitive::<Int64Type>();
        for (slot, value) in slots.iter().zip(values) {
            let Some(value) = value else { continue };
            let bits = 0..value.cast_unsigned().bit_width();
            states[*slot as usize].add(sign, bits.map(|bit| (value >> bit & 1) * sign));
        }
        Ok(())
    }

    fn merge(&self, into: &mut BitCounts, from: BitCounts) {
        into.add(from.values, from.ones.into_iter());
    }

    fn output<'a>(&self, states: impl Iterator<Item = &'a BitCounts> + Clone) -> Result<ArrayRef> {
        let result = |counts: &BitCounts| {
            let bits = counts.ones.iter().rev().map(|ones| match self {
                BitAggregate::And => *ones == counts.values,
                BitAggregate::Or => *ones > 0,
                BitAggregate::Xor => ones % 2 == 1,
            });
            (counts.values > 0).then(|| bits.fold(0, |all, bit| all << 1 | i64::from(bit)))
        };
        Ok(Arc::new(states.map(result).collect::<Int64Array>()))
    }

    fn write(&self, counts: &BitCounts, out: &mut Vec<u8>) {
        out.extend(counts.values.to_be_bytes());
        put_len(out, counts.ones.len());
        out.extend(counts.ones.iter().flat_map(|ones| ones.to_be_bytes()));
    }

    fn read(&self, from: &mut &[u8]) -> Result<BitCounts> {
        let (values, bits) = (take_i64(from)?, take_len(from)?);
        if bits > i64::BITS as usize {
            return Err(corrupt_row());
        }
        Ok(BitCounts { values, ones: (0..bits).map(|_| take_i64(from)).collect::<Result<_>>()? })
    }

    fn heap_bytes(&self, states: &[BitCounts]) -> usize {
        states.iter().map(|counts| counts.ones.capacity() * size_of::<i64>()).sum()
    }
}
