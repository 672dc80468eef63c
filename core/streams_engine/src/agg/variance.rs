//! `variance`, `stddev`, `bool_and` and `bool_or`. All support retraction, and the order of rows
//! affects at most the last digit.

use super::column::AggregateFunction;
use super::exact_sum::ExactSum;
use super::floats;
use crate::state::rows::take_i64;
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BooleanArray, Float64Array};
use std::sync::Arc;
use wellhead_base::Result;

#[derive(Default)]
pub struct Moments {
    count: i64,
    /// The number of NaNs, infinities and other values too large to square.
    out_of_range: i64,
    sum: ExactSum,
    squares: ExactSum,
}

/// The square of a larger value could overflow or lose its error term.
pub(super) const MAGNITUDE_MAX: f64 = 1e150;

/// `x * x` and its rounding error (Dekker's algorithm).
fn square(x: f64) -> (f64, f64) {
    let (p, (high, low)) = (x * x, halves(x));
    (p, ((high * high - p) + 2.0 * high * low) + low * low)
}
pub(super) fn halves(x: f64) -> (f64, f64) {
    let c = 134_217_729.0 * x;
    let high = c - (c - x);
    (high, x - high)
}

impl Moments {
    fn add(&mut self, x: f64, sign: i64) {
        self.count += sign;
        if x.is_nan() || x.abs() >= MAGNITUDE_MAX {
            self.out_of_range += sign;
            return;
        }
        let (square, rest) = square(x);
        self.sum.add(x * sign as f64);
        self.squares.add(square * sign as f64);
        self.squares.add(rest * sign as f64);
    }
    fn merge(&mut self, o: &Moments) {
        self.count += o.count;
        self.out_of_range += o.out_of_range;
        self.sum.merge(&o.sum);
        self.squares.merge(&o.squares);
    }
    /// The population variance, or the sample variance with Bessel's correction.
    fn variance(&self, sample: bool) -> Option<f64> {
        let degrees_of_freedom = self.count - i64::from(sample);
        if degrees_of_freedom < 1 {
            return None;
        }
        if self.out_of_range > 0 {
            return Some(f64::NAN);
        }
        let n = self.count as f64;
        let ((sum, sum_rest), (squares, squares_rest)) = (self.sum.parts(), self.squares.parts());
        // sum² / n, with the rounding error of the division.
        let (p, rest) = square(sum);
        let mean = p / n;
        let (high, low) = halves(mean);
        let (n_high, n_low) = halves(n);
        let back = mean * n;
        let back_rest = ((high * n_high - back) + high * n_low + low * n_high) + low * n_low;
        let mean_rest = ((p - back) - back_rest + rest + 2.0 * sum * sum_rest) / n;
        Some((((squares - mean) + (squares_rest - mean_rest)) / degrees_of_freedom as f64).max(0.0))
    }
}

/// The variance or the standard deviation.
pub struct Variance {
    pub sample: bool,
    pub sqrt: bool,
}
impl AggregateFunction for Variance {
    type State = Moments;
    fn accumulate(
        &self,
        states: &mut [Moments],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        sign: i64,
    ) -> Result<()> {
        let a = floats(arg);
        for (i, s) in slots.iter().enumerate().filter(|(i, _)| a.is_valid(*i)) {
            states[*s as usize].add(a.value(i), sign);
        }
        Ok(())
    }
    fn merge(&self, into: &mut Moments, from: Moments) {
        into.merge(&from);
    }
    fn output<'a>(&self, states: impl Iterator<Item = &'a Moments> + Clone) -> Result<ArrayRef> {
        let one =
            |s: &Moments| s.variance(self.sample).map(|v| if self.sqrt { v.sqrt() } else { v });
        Ok(Arc::new(states.map(one).collect::<Float64Array>()))
    }
    fn write(&self, s: &Moments, out: &mut Vec<u8>) {
        [s.count, s.out_of_range].iter().for_each(|n| out.extend_from_slice(&n.to_be_bytes()));
        s.sum.put(out);
        s.squares.put(out);
    }
    fn read(&self, from: &mut &[u8]) -> Result<Moments> {
        let (count, out_of_range) = (take_i64(from)?, take_i64(from)?);
        Ok(Moments {
            count,
            out_of_range,
            sum: ExactSum::take(from)?,
            squares: ExactSum::take(from)?,
        })
    }
    fn heap_bytes(&self, states: &[Moments]) -> usize {
        states.iter().map(|s| s.sum.heap_bytes() + s.squares.heap_bytes()).sum()
    }
}

/// `bool_and` or `bool_or`. The result is null without a non-null value.
pub struct BoolAggregate {
    pub and: bool,
}
impl AggregateFunction for BoolAggregate {
    /// How many are true, and how many false.
    type State = (i64, i64);
    fn accumulate(
        &self,
        states: &mut [(i64, i64)],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        sign: i64,
    ) -> Result<()> {
        let a = arg.expect("the function has an argument").as_boolean();
        for (i, s) in slots.iter().enumerate().filter(|(i, _)| a.is_valid(*i)) {
            let (yes, no) = &mut states[*s as usize];
            *if a.value(i) { yes } else { no } += sign;
        }
        Ok(())
    }
    fn merge(&self, into: &mut (i64, i64), (yes, no): (i64, i64)) {
        *into = (into.0 + yes, into.1 + no);
    }
    fn output<'a>(&self, states: impl Iterator<Item = &'a (i64, i64)> + Clone) -> Result<ArrayRef> {
        let one = |s: &(i64, i64)| match *s {
            (0, 0) => None,
            (yes, no) => Some(if self.and { no == 0 } else { yes > 0 }),
        };
        Ok(Arc::new(states.map(one).collect::<BooleanArray>()))
    }
    fn write(&self, (yes, no): &(i64, i64), out: &mut Vec<u8>) {
        [yes, no].iter().for_each(|n| out.extend_from_slice(&n.to_be_bytes()));
    }
    fn read(&self, from: &mut &[u8]) -> Result<(i64, i64)> {
        Ok((take_i64(from)?, take_i64(from)?))
    }
}
