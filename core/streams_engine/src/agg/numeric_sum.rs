//! `sum` of numerics. It is exact, and has the largest scale of the values that are in it.

use super::column::AggregateFunction;
use crate::state::rows::{put_len, take, take_i64, take_len};
use arrow_array::ArrayRef;
use arrow_buffer::i256;
use wellhead_base::Result;
use wellhead_expr::decimal::{DIGITS_MAX, pow10};
use wellhead_expr::failures::{self, FailureKind};
use wellhead_expr::{Decimal, numeric};

/// Each scale in ascending order, with the number of its values and the sum of their units.
#[derive(Default)]
pub struct SumsByScale(Vec<(u8, i64, i256)>);

impl SumsByScale {
    fn add(&mut self, scale: u8, count: i64, units: i256) {
        let at = self.0.binary_search_by_key(&scale, |sum| sum.0).unwrap_or_else(|at| {
            self.0.reserve_exact(1);
            self.0.insert(at, (scale, 0, i256::ZERO));
            at
        });

        let (_, all, sum) = &mut self.0[at];
        *all = all.wrapping_add(count);
        *sum = sum.wrapping_add(units);
        if *all == 0 {
            self.0.remove(at);
        }
    }

    /// None if it is empty or too large.
    fn total(&self) -> Option<Decimal> {
        let &(largest, ..) = self.0.last()?;
        let units = self.0.iter().try_fold(i256::ZERO, |total, (scale, _, sum)| {
            total.checked_add(sum.checked_mul(i256::from_i128(pow10(largest - scale)))?)
        });
        numeric::fitted(units?, largest, DIGITS_MAX)
    }
}

pub struct NumericSum;

impl AggregateFunction for NumericSum {
    type State = SumsByScale;

    fn accumulate(
        &self,
        states: &mut [SumsByScale],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        sign: i64,
    ) -> Result<()> {
        for (slot, value) in slots.iter().zip(numeric::values(arg.expect("sum has an argument"))) {
            if let Some(value) = value {
                let units = i256::from_i128(value.units() * i128::from(sign));
                states[*slot as usize].add(value.scale(), sign, units);
            }
        }
        Ok(())
    }

    fn merge(&self, into: &mut SumsByScale, from: SumsByScale) {
        from.0.into_iter().for_each(|(scale, count, units)| into.add(scale, count, units));
    }

    fn output<'a>(
        &self,
        states: impl Iterator<Item = &'a SumsByScale> + Clone,
    ) -> Result<ArrayRef> {
        let totals = numeric::column(states.clone().map(SumsByScale::total));
        let overflows = totals.null_count() - states.filter(|sums| sums.0.is_empty()).count();
        if overflows > 0 {
            let example = || "a sum that exceeds 38 digits".to_owned();
            failures::report(FailureKind::Overflow, overflows as u64, &example);
        }
        Ok(totals)
    }

    fn write(&self, sums: &SumsByScale, out: &mut Vec<u8>) {
        put_len(out, sums.0.len());
        for (scale, count, units) in &sums.0 {
            out.push(*scale);
            out.extend(count.to_be_bytes());
            out.extend(units.to_be_bytes());
        }
    }

    fn read(&self, from: &mut &[u8]) -> Result<SumsByScale> {
        let mut sums = SumsByScale::default();
        for _ in 0..take_len(from)? {
            let scale = take(from, 1)?[0];
            let count = take_i64(from)?;
            let units = take(from, 32)?.try_into().expect("32 bytes were taken");
            sums.add(scale, count, i256::from_be_bytes(units));
        }
        Ok(sums)
    }

    fn heap_bytes(&self, states: &[SumsByScale]) -> usize {
        states.iter().map(|sums| sums.0.capacity() * size_of::<(u8, i64, i256)>()).sum()
    }
}
