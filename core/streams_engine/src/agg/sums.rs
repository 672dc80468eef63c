//! `sum` and `mean`. Overflows, infinities and NaNs are tracked separately from the running sum, so
//! retracting such a row restores the correct result.
//!
//! The stored state is the sum and the count. A flag bit in the count announces that extra data.

use super::exact_sum::ExactSum;
use super::{Accumulator, floats};
use crate::decimal;
use crate::expr::decimal_column;
use crate::state::rows::{take, take_u64};
use crate::types::Type;
use arrow_array::cast::AsArray;
use arrow_array::types::{ArrowPrimitiveType, Decimal128Type, Int64Type};
use arrow_array::{Array, ArrayRef, Float64Array, Int64Array};
use arrow_buffer::i256;
use hashbrown::HashMap;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::failures::{self, FailureKind};

type SparseSlots<T> = HashMap<u32, T, foldhash::fast::RandomState>;

/// Flipped in a stored count that extra data follows. In a real count it equals the sign bit.
const EXTENSION_FLAG: i64 = 1 << 62;

fn put_count(out: &mut Vec<u8>, count: i64, extended: bool) {
    out.extend_from_slice(&(if extended { count ^ EXTENSION_FLAG } else { count }).to_be_bytes());
}
fn take_count(from: &mut &[u8]) -> Result<(i64, bool)> {
    let count = take_u64(from)? as i64;
    let extended = (count < 0) != (count & EXTENSION_FLAG != 0);
    Ok((if extended { count ^ EXTENSION_FLAG } else { count }, extended))
}
/// An integer type whose additions report overflow.
pub trait WrappingInteger: Copy + Default + Send + Sync + PartialOrd {
    type Arrow: ArrowPrimitiveType<Native = Self>;
    fn plus(self, v: Self) -> (Self, bool);
    fn minus(self, v: Self) -> (Self, bool);
    fn put(self, out: &mut Vec<u8>);
    fn take(from: &mut &[u8]) -> Result<Self>;
}
impl WrappingInteger for i64 {
    type Arrow = Int64Type;
    fn plus(self, v: i64) -> (i64, bool) {
        self.overflowing_add(v)
    }
    fn minus(self, v: i64) -> (i64, bool) {
        self.overflowing_sub(v)
    }
    fn put(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_be_bytes());
    }
    fn take(from: &mut &[u8]) -> Result<i64> {
        take_u64(from).map(|x| x as i64)
    }
}
impl WrappingInteger for i128 {
    type Arrow = Decimal128Type;
    fn plus(self, v: i128) -> (i128, bool) {
        self.overflowing_add(v)
    }
    fn minus(self, v: i128) -> (i128, bool) {
        self.overflowing_sub(v)
    }
    fn put(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_be_bytes());
    }
    fn take(from: &mut &[u8]) -> Result<i128> {
        Ok(i128::from_be_bytes(take(from, 16)?.try_into().expect("sixteen bytes were taken")))
    }
}

/// An integer sum and a row count per slot.
#[derive(Default)]
struct WrappingSums<N> {
    sums: Vec<N>,
    counts: Vec<i64>,
    /// Overflows minus underflows, for the slots where that is not zero.
    wraps: SparseSlots<i64>,
}
impl<N: WrappingInteger> WrappingSums<N> {
    fn resize(&mut self, slots: usize) {
        self.sums.resize(slots, N::default());
        self.counts.resize(slots, 0);
    }
    fn reset(&mut self, slot: u32) {
        self.sums[slot as usize] = N::default();
        self.counts[slot as usize] = 0;
        if !self.wraps.is_empty() {
            self.wraps.remove(&slot);
        }
    }
    #[cold]
    fn add_wraps(&mut self, slot: u32, by: i64) {
        let wraps = self.wraps.entry(slot).or_insert(0);
        *wraps = wraps.wrapping_add(by);
        if *wraps == 0 {
            self.wraps.remove(&slot);
        }
    }
    fn update(&mut self, slots: &[u32], arg: Option<&ArrayRef>) {
        let a = arg.expect("sum has an argument").as_primitive::<N::Arrow>();
        for (i, s) in slots.iter().enumerate().filter(|(i, _)| a.is_valid(*i)) {
            let v = a.value(i);
            let (sum, overflowed) = self.sums[*s as usize].plus(v);
            self.sums[*s as usize] = sum;
            self.counts[*s as usize] += 1;
            if overflowed {
                self.add_wraps(*s, if v < N::default() { -1 } else { 1 });
            }
        }
    }
    fn retract(&mut self, slots: &[u32], arg: Option<&ArrayRef>) {
        let a = arg.expect("sum has an argument").as_primitive::<N::Arrow>();
        for (i, s) in slots.iter().enumerate().filter(|(i, _)| a.is_valid(*i)) {
            let v = a.value(i);
            let (sum, overflowed) = self.sums[*s as usize].minus(v);
            self.sums[*s as usize] = sum;
            self.counts[*s as usize] -= 1;
            if overflowed {
                self.add_wraps(*s, if v < N::default() { 1 } else { -1 });
            }
        }
    }
    fn merge(&mut self, into: u32, from: u32) {
        let v = self.sums[from as usize];
        let (sum, overflowed) = self.sums[into as usize].plus(v);
        self.sums[into as usize] = sum;
        self.counts[into as usize] += self.counts[from as usize];
        let wraps = self.wraps.get(&from).copied().unwrap_or(0)
            + if overflowed { if v < N::default() { -1 } else { 1 } } else { 0 };
        if wraps != 0 {
            self.add_wraps(into, wraps);
        }
    }
    /// None if the group is empty or its sum is out of range.
    fn get(&self, slot: u32) -> Option<N> {
        (self.counts[slot as usize] != 0 && !self.wraps.contains_key(&slot))
            .then(|| self.sums[slot as usize])
    }
    fn write(&self, slot: u32, out: &mut Vec<u8>) {
        let wraps = self.wraps.get(&slot);
        self.sums[slot as usize].put(out);
        put_count(out, self.counts[slot as usize], wraps.is_some());
        wraps.into_iter().for_each(|t| t.put(out));
    }
    fn read(&mut self, slot: u32, from: &mut &[u8]) -> Result<()> {
        self.reset(slot);
        self.sums[slot as usize] = N::take(from)?;
        let (count, extended) = take_count(from)?;
        self.counts[slot as usize] = count;
        if extended {
            self.add_wraps(slot, i64::take(from)?);
        }
        Ok(())
    }
    fn bytes(&self) -> usize {
        self.sums.capacity() * (size_of::<N>() + 8) + self.wraps.capacity() * 16
    }
}

/// The sum of integers or decimals, which is null on overflow, or the mean of decimals, which is
/// truncated as in DataFusion.
pub struct SumInteger<N> {
    all: WrappingSums<N>,
    /// The result type.
    ty: Type,
    /// None for a sum.
    mean_input_scale: Option<u8>,
}
impl<N: WrappingInteger> SumInteger<N> {
    pub fn new(ty: Type, mean_input_scale: Option<u8>) -> SumInteger<N> {
        SumInteger { all: WrappingSums::default(), ty, mean_input_scale }
    }
}
impl<N: WrappingInteger + Into<i128>> SumInteger<N> {
    /// The sum of 64-bit integers, with its overflows.
    fn wide_sum(&self, slot: u32) -> Option<i128> {
        let wraps = i128::from(self.all.wraps.get(&slot).copied().unwrap_or(0));
        let sum: i128 = self.all.sums[slot as usize].into();
        (wraps << 64).checked_add(sum).filter(|_| self.all.counts[slot as usize] != 0)
    }

    fn mean(&self, slot: u32, input_scale: u8) -> Option<i128> {
        let (count, sum) = (self.all.counts[slot as usize], self.all.sums[slot as usize].into());
        let wraps = i256::from_parts(0, self.all.wraps.get(&slot).copied().unwrap_or(0).into());
        let Type::Decimal { scale, .. } = self.ty else {
            unreachable!("the mean of decimals is a decimal")
        };
        let up = i256::from_i128(decimal::pow10(scale - input_scale));
        i256::from_i128(sum)
            .wrapping_add(wraps)
            .checked_mul(up)?
            .checked_div(i256::from_i128(count.into()))?
            .to_i128()
    }
}
impl<N: WrappingInteger + Into<i128>> Accumulator for SumInteger<N> {
    fn resize(&mut self, slots: usize) {
        self.all.resize(slots);
    }
    fn reset(&mut self, slot: u32) {
        self.all.reset(slot);
    }
    fn update(&mut self, slots: &[u32], arg: Option<&ArrayRef>, _times: &[i64]) -> Result<()> {
        self.all.update(slots, arg);
        Ok(())
    }
    fn retract(&mut self, slots: &[u32], arg: Option<&ArrayRef>) -> Result<()> {
        self.all.retract(slots, arg);
        Ok(())
    }
    fn merge(&mut self, into: u32, from: u32) -> Result<()> {
        self.all.merge(into, from);
        Ok(())
    }
    fn output(&self, slots: &[u32]) -> Result<ArrayRef> {
        let one = |s: &u32| match self.mean_input_scale {
            Some(input_scale) => self.mean(*s, input_scale),
            None if size_of::<N>() == 8 => self.wide_sum(*s),
            None => self.all.get(*s).map(Into::into),
        };
        let results = slots.iter().map(one);
        let column: ArrayRef = match self.ty {
            Type::Decimal { .. } => decimal_column(results.collect(), None, &self.ty),
            _ => Arc::new(results.map(|x| i64::try_from(x?).ok()).collect::<Int64Array>()),
        };
        if column.null_count() > 0 {
            let empty = slots.iter().filter(|s| self.all.counts[**s as usize] == 0).count();
            let example = || format!("an aggregate that exceeds {}", self.ty);
            failures::report(FailureKind::Overflow, (column.null_count() - empty) as u64, &example);
        }
        Ok(column)
    }
    fn write(&self, slot: u32, out: &mut Vec<u8>) {
        self.all.write(slot, out);
    }
    fn read(&mut self, slot: u32, from: &mut &[u8]) -> Result<()> {
        self.all.read(slot, from)
    }
    fn bytes(&self) -> usize {
        self.all.bytes()
    }
}

/// Values from this magnitude on are summed separately, in units of `HUGE_UNIT`, so that neither
/// sum can overflow.
const HUGE: f64 = f64::from_bits((1023 + 960) << 52);
const HUGE_UNIT: f64 = (1u128 << 64) as f64;

/// A slot's non-finite and huge values.
#[derive(Clone, Default, PartialEq)]
struct SpecialValues {
    infinite: i64,
    minus_infinite: i64,
    nans: i64,
    huge: ExactSum,
}

/// The sum of floats, or their mean.
#[derive(Default)]
pub struct SumFloat {
    mean: bool,
    sums: Vec<ExactSum>,
    counts: Vec<i64>,
    special: SparseSlots<SpecialValues>,
}
impl SumFloat {
    pub fn new(mean: bool) -> SumFloat {
        SumFloat { mean, ..SumFloat::default() }
    }
    #[cold]
    fn add_special(&mut self, slot: u32, v: f64, sign: i64) {
        let special = self.special.entry(slot).or_default();
        if v.is_nan() {
            special.nans += sign;
        } else if v == f64::INFINITY {
            special.infinite += sign;
        } else if v == f64::NEG_INFINITY {
            special.minus_infinite += sign;
        } else {
            special.huge.add(v / HUGE_UNIT * sign as f64);
        }
        if *special == SpecialValues::default() {
            self.special.remove(&slot);
        }
    }
    fn add(&mut self, slots: &[u32], a: &Float64Array, sign: i64) {
        for (i, s) in slots.iter().enumerate().filter(|(i, _)| a.is_valid(*i)) {
            let v = a.value(i);
            if v.abs() < HUGE {
                self.sums[*s as usize].add(v * sign as f64);
            } else {
                self.add_special(*s, v, sign);
            }
            self.counts[*s as usize] += sign;
        }
    }
    /// The sum divided by `n`. It can be finite even if the sum is not.
    fn divided_by(&self, slot: u32, n: i64) -> f64 {
        let (common, n) = (self.sums[slot as usize].total(), n as f64);
        match self.special.get(&slot) {
            None => common / n,
            Some(o) if o.nans > 0 || (o.infinite > 0 && o.minus_infinite > 0) => f64::NAN,
            Some(o) if o.infinite > 0 => f64::INFINITY,
            Some(o) if o.minus_infinite > 0 => f64::NEG_INFINITY,
            Some(o) => (o.huge.total() + common / HUGE_UNIT) / n * HUGE_UNIT,
        }
    }
}
impl Accumulator for SumFloat {
    fn resize(&mut self, slots: usize) {
        self.sums.resize(slots, ExactSum::default());
        self.counts.resize(slots, 0);
    }
    fn reset(&mut self, slot: u32) {
        self.sums[slot as usize] = ExactSum::default();
        self.counts[slot as usize] = 0;
        if !self.special.is_empty() {
            self.special.remove(&slot);
        }
    }
    fn update(&mut self, slots: &[u32], arg: Option<&ArrayRef>, _times: &[i64]) -> Result<()> {
        self.add(slots, &floats(arg), 1);
        Ok(())
    }
    fn retract(&mut self, slots: &[u32], arg: Option<&ArrayRef>) -> Result<()> {
        self.add(slots, &floats(arg), -1);
        Ok(())
    }
    fn merge(&mut self, into: u32, from: u32) -> Result<()> {
        let sum = self.sums[from as usize].clone();
        self.sums[into as usize].merge(&sum);
        self.counts[into as usize] += self.counts[from as usize];
        if let Some(o) = self.special.get(&from).cloned() {
            let to = self.special.entry(into).or_default();
            to.infinite += o.infinite;
            to.minus_infinite += o.minus_infinite;
            to.nans += o.nans;
            to.huge.merge(&o.huge);
        }
        Ok(())
    }
    fn output(&self, slots: &[u32]) -> Result<ArrayRef> {
        let one = |s: &u32| {
            let n = self.counts[*s as usize];
            (n != 0).then(|| self.divided_by(*s, if self.mean { n } else { 1 }))
        };
        Ok(Arc::new(slots.iter().map(one).collect::<Float64Array>()))
    }
    fn write(&self, slot: u32, out: &mut Vec<u8>) {
        let special = self.special.get(&slot);
        self.sums[slot as usize].put(out);
        put_count(out, self.counts[slot as usize], special.is_some());
        if let Some(o) = special {
            [o.infinite, o.minus_infinite, o.nans].iter().for_each(|n| n.put(out));
            o.huge.put(out);
        }
    }
    fn read(&mut self, slot: u32, from: &mut &[u8]) -> Result<()> {
        self.reset(slot);
        self.sums[slot as usize] = ExactSum::take(from)?;
        let (count, extended) = take_count(from)?;
        self.counts[slot as usize] = count;
        if extended {
            let (infinite, minus_infinite, nans) =
                (i64::take(from)?, i64::take(from)?, i64::take(from)?);
            let huge = ExactSum::take(from)?;
            self.special.insert(slot, SpecialValues { infinite, minus_infinite, nans, huge });
        }
        Ok(())
    }
    fn bytes(&self) -> usize {
        self.sums.capacity() * (size_of::<ExactSum>() + 8)
            + self.special.capacity() * size_of::<(u32, SpecialValues)>()
    }
}

/// Converts the state of a sum of integers or decimals to that of a wider type, which has `factor`
/// units for each of the old ones.
pub(super) fn widen(
    state: &mut &[u8],
    from: &Type,
    to: &Type,
    factor: i128,
    out: &mut Vec<u8>,
) -> Result<()> {
    let (sum, bits) = if *from == Type::Int {
        (i64::take(state)?.into(), 64u8)
    } else {
        (i128::take(state)?, 128)
    };
    let (count, wrapped) = take_count(state)?;
    let wraps = i256::from(if wrapped { i64::take(state)? } else { 0 });
    let sum = i256::from_i128(sum).wrapping_add(wraps << bits).to_i128();
    let sum = sum.and_then(|sum| sum.checked_mul(factor)).ok_or_else(|| {
        Error::new(Code::STATE, format!("a sum is too large to be converted to {to}"))
    })?;
    if *to == Type::Float {
        ExactSum::of_integer(sum).put(out);
    } else {
        sum.put(out);
    }
    put_count(out, count, false);
    Ok(())
}
