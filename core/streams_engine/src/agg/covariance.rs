//! The population covariance. Its sums are exact, so that neither large means nor retractions
//! cancel them.

use super::column::AggregateFunction;
use super::exact_sum::ExactSum;
use super::variance::{MAGNITUDE_MAX, halves};
use crate::state::rows::take_i64;
use arrow_array::cast::AsArray;
use arrow_array::types::Float64Type;
use arrow_array::{Array, ArrayRef, Float64Array};
use std::sync::Arc;
use wellhead_base::Result;

#[derive(Default)]
pub struct CoMoments {
    count: i64,
    /// The number of pairs with a NaN, an infinity or another value too large to multiply.
    out_of_range: i64,
    /// Of each variable, and of their products.
    sums: [ExactSum; 3],
}

/// `x * y` and its rounding error (Dekker's algorithm).
fn product(x: f64, y: f64) -> (f64, f64) {
    let (p, (x_high, x_low), (y_high, y_low)) = (x * y, halves(x), halves(y));
    (p, ((x_high * y_high - p) + x_high * y_low + x_low * y_high) + x_low * y_low)
}

impl CoMoments {
    fn add(&mut self, x: f64, y: f64, sign: i64) {
        self.count += sign;
        if [x, y].iter().any(|v| v.is_nan() || v.abs() >= MAGNITUDE_MAX) {
            self.out_of_range += sign;
            return;
        }
        let (p, rest) = product(x, y);
        for (at, value) in [(0, x), (1, y), (2, p), (2, rest)] {
            self.sums[at].add(value * sign as f64);
        }
    }

    fn covariance(&self) -> Option<f64> {
        if self.count < 1 || self.out_of_range > 0 {
            return (self.count > 0).then_some(f64::NAN);
        }
        let n = self.count as f64;
        let [(x, x_rest), (y, y_rest), (xy, xy_rest)] = self.sums.each_ref().map(ExactSum::parts);

        // The product of the sums, divided by n, with the rounding errors of both steps.
        let (p, p_rest) = product(x, y);
        let quotient = p / n;
        let (back, back_rest) = product(quotient, n);
        let quotient_rest = ((p - back) - back_rest + p_rest + x * y_rest + x_rest * y) / n;
        Some(((xy - quotient) + (xy_rest - quotient_rest)) / n)
    }
}

/// Its argument is a list of the two variables. A row with a null is skipped.
pub struct Covariance;

impl AggregateFunction for Covariance {
    type State = CoMoments;

    fn accumulate(
        &self,
        states: &mut [CoMoments],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        sign: i64,
    ) -> Result<()> {
        let pairs = arg.expect("the function has an argument").as_list::<i32>();
        let (values, offsets) =
            (pairs.values().as_primitive::<Float64Type>(), pairs.value_offsets());
        for (i, slot) in slots.iter().enumerate() {
            let at = offsets[i] as usize;
            let is_pair = pairs.is_valid(i) && pairs.value_length(i) == 2;
            if is_pair && values.is_valid(at) && values.is_valid(at + 1) {
                states[*slot as usize].add(values.value(at), values.value(at + 1), sign);
            }
        }
        Ok(())
    }

    fn merge(&self, into: &mut CoMoments, from: CoMoments) {
        into.count += from.count;
        into.out_of_range += from.out_of_range;
        into.sums.iter_mut().zip(&from.sums).for_each(|(into, from)| into.merge(from));
    }

    fn output<'a>(&self, states: impl Iterator<Item = &'a CoMoments> + Clone) -> Result<ArrayRef> {
        Ok(Arc::new(states.map(CoMoments::covariance).collect::<Float64Array>()))
    }

    fn write(&self, s: &CoMoments, out: &mut Vec<u8>) {
        [s.count, s.out_of_range].iter().for_each(|n| out.extend_from_slice(&n.to_be_bytes()));
        s.sums.iter().for_each(|sum| sum.put(out));
    }

    fn read(&self, from: &mut &[u8]) -> Result<CoMoments> {
        let mut s = CoMoments {
            count: take_i64(from)?,
            out_of_range: take_i64(from)?,
            ..CoMoments::default()
        };
        for sum in &mut s.sums {
            *sum = ExactSum::take(from)?;
        }
        Ok(s)
    }

    fn heap_bytes(&self, states: &[CoMoments]) -> usize {
        states.iter().flat_map(|s| &s.sums).map(ExactSum::heap_bytes).sum()
    }
}
