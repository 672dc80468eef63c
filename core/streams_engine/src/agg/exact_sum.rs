//! A sum of floats without any rounding, so that subtracting a value undoes its addition.
//!
//! It is an expansion: several floats whose sum is exact (Shewchuk, "Adaptive Precision
//! Floating-Point Arithmetic", 1997). Two of them suffice unless the values span more than 106
//! bits.
//!
//! Its state is those two. With more, it is `LONG`, their number as a u64, and all of them.

use crate::state::rows::{corrupt_row, take_f64, take_u64};
use wellhead_base::Result;

/// A NaN that no arithmetic gives.
const LONG: u64 = 0x7ff4_0000_0000_0001;
/// The parts do not overlap, so each bit of a float's range is in at most one.
const PARTS_MAX: u64 = 2100;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct ExactSum {
    sum: f64,
    /// What the additions to `sum` have lost.
    error: f64,
    /// What those to `error` have lost, the smallest part first.
    #[allow(clippy::box_collection, reason = "most sums have none, and a group has one sum")]
    rest: Option<Box<Vec<f64>>>,
}

/// The rounded sum and its error.
#[inline]
fn two_sum(a: f64, b: f64) -> (f64, f64) {
    let sum = a + b;
    let of_b = sum - a;
    (sum, (a - (sum - of_b)) + (b - of_b))
}

/// Adds a value to parts that do not overlap, and keeps them so.
fn grow(parts: &mut Vec<f64>, mut value: f64) {
    parts.retain_mut(|part| {
        (value, *part) = two_sum(value, *part);
        *part != 0.0
    });
    if value != 0.0 {
        parts.push(value);
    }
}

impl ExactSum {
    pub fn of_integer(n: i128) -> ExactSum {
        let sum = n as f64;
        ExactSum { sum, error: (n - sum as i128) as f64, rest: None }
    }

    #[inline]
    pub fn add(&mut self, value: f64) {
        let (sum, error) = two_sum(self.sum, value);
        let (error, lost) = two_sum(self.error, error);
        self.sum = sum;
        self.error = error;
        // Only an earlier release's state has infinities, whose errors are NaN.
        if lost != 0.0 && lost.is_finite() {
            self.keep(lost);
        }
    }

    #[cold]
    fn keep(&mut self, lost: f64) {
        let rest = self.rest.get_or_insert_default();
        grow(rest, lost);
        if rest.is_empty() {
            self.rest = None;
        }
    }

    pub fn merge(&mut self, other: &ExactSum) {
        other.all().for_each(|part| self.add(part));
    }

    fn all(&self) -> impl Iterator<Item = f64> {
        let error = Some(self.error).filter(|error| error.is_finite());
        [self.sum].into_iter().chain(error).chain(self.rest.iter().flat_map(|r| r.iter().copied()))
    }

    /// The rounded sum, and its error within a float's digits.
    pub fn parts(&self) -> (f64, f64) {
        let Some(rest) = &self.rest else {
            let is_finite = self.error.is_finite();
            return if is_finite { two_sum(self.sum, self.error) } else { (self.sum, 0.0) };
        };

        let mut parts = Vec::clone(rest);
        grow(&mut parts, self.error);
        grow(&mut parts, self.sum);
        let rounded: f64 = parts.iter().sum();
        grow(&mut parts, -rounded);
        two_sum(rounded, parts.iter().sum())
    }

    pub fn total(&self) -> f64 {
        self.parts().0
    }

    pub fn heap_bytes(&self) -> usize {
        self.rest.as_ref().map_or(0, |rest| size_of::<Vec<f64>>() + 8 * rest.capacity())
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        let rest = self.rest.as_deref().map_or(&[][..], Vec::as_slice);
        if !rest.is_empty() {
            out.extend_from_slice(&LONG.to_be_bytes());
            out.extend_from_slice(&(2 + rest.len() as u64).to_be_bytes());
        }
        for part in [self.sum, self.error].iter().chain(rest) {
            out.extend_from_slice(&part.to_bits().to_be_bytes());
        }
    }

    pub fn take(from: &mut &[u8]) -> Result<ExactSum> {
        let first = take_u64(from)?;
        if first != LONG {
            return Ok(ExactSum { sum: f64::from_bits(first), error: take_f64(from)?, rest: None });
        }

        let count = take_u64(from)?;
        if !(3..=PARTS_MAX).contains(&count) {
            return Err(corrupt_row());
        }
        let sum = take_f64(from)?;
        let error = take_f64(from)?;
        let rest = (2..count).map(|_| take_f64(from)).collect::<Result<_>>()?;
        Ok(ExactSum { sum, error, rest: Some(Box::new(rest)) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    fn of_any_magnitude() -> impl Strategy<Value = f64> {
        (-1.0..1.0, -300..280)
            .prop_map(|(digits, exponent): (f64, i32)| digits * 10f64.powi(exponent))
    }

    proptest! {
        #[test]
        fn values_that_leave_change_nothing(
            kept in -1_000_000..1_000_000i32,
            leaving in vec(of_any_magnitude(), 0..40),
        ) {
            let kept = f64::from(kept) / 10.0;
            let mut sum = ExactSum::default();
            leaving.iter().for_each(|value| sum.add(*value));
            sum.add(kept);

            let mut state = Vec::new();
            sum.put(&mut state);
            let mut from = &state[..];
            let mut restored = ExactSum::take(&mut from).unwrap();
            prop_assert!(from.is_empty());

            leaving.iter().for_each(|value| restored.add(-value));
            prop_assert_eq!(restored.parts(), (kept, 0.0));
        }
    }

    #[test]
    fn an_ordinary_sum_has_the_state_of_earlier_releases() {
        let mut sum = ExactSum::default();
        [0.1, 0.2].into_iter().for_each(|value| sum.add(value));
        let mut state = Vec::new();
        sum.put(&mut state);
        let parts = [0.1 + 0.2, -2.775_557_561_562_891_4e-17].map(f64::to_be_bytes);
        assert_eq!(state, parts.concat());
    }
}
