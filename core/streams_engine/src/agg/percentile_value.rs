//! The numeric types that exact and approximate percentiles operate on.

use super::floats;
use crate::expr::decimal_column;
use crate::state::rows::{take, take_u64};
use crate::types::Type;
use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal128Type, Int64Type};
use arrow_array::{ArrayRef, Float64Array, Int64Array};
use std::cmp::Ordering;
use std::sync::Arc;
use wellhead_base::Result;

/// A numeric type that percentiles can order, interpolate and serialize.
pub trait PercentileValue: Copy + Default + Send + Sync + 'static {
    fn column(arg: Option<&ArrayRef>) -> Vec<Option<Self>>;
    fn order(&self, other: &Self) -> Ordering;
    /// Interpolates towards a greater number.
    fn interpolate(self, greater: Self, fraction: f64) -> Self;
    fn output(values: Vec<Option<Self>>, ty: &Type) -> ArrayRef;
    fn put(self, out: &mut Vec<u8>);
    fn take(from: &mut &[u8]) -> Result<Self>;
}
impl PercentileValue for f64 {
    fn column(arg: Option<&ArrayRef>) -> Vec<Option<f64>> {
        // A NaN with its sign bit set would sort first.
        floats(arg).iter().map(|x| x.map(|x| if x.is_nan() { f64::NAN } else { x })).collect()
    }
    fn order(&self, other: &f64) -> Ordering {
        self.total_cmp(other)
    }
    fn interpolate(self, greater: f64, fraction: f64) -> f64 {
        interpolate(self, greater, fraction)
    }
    fn output(values: Vec<Option<f64>>, _: &Type) -> ArrayRef {
        Arc::new(Float64Array::from(values))
    }
    fn put(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_bits().to_be_bytes());
    }
    fn take(from: &mut &[u8]) -> Result<f64> {
        take_u64(from).map(f64::from_bits)
    }
}
/// An integer, or the units of a decimal.
impl PercentileValue for i128 {
    fn column(arg: Option<&ArrayRef>) -> Vec<Option<i128>> {
        let arg = arg.expect("the function has an argument");
        match arg.as_primitive_opt::<Int64Type>() {
            Some(ints) => ints.iter().map(|x| x.map(i128::from)).collect(),
            None => arg.as_primitive::<Decimal128Type>().iter().collect(),
        }
    }
    fn order(&self, other: &i128) -> Ordering {
        self.cmp(other)
    }
    /// Only the median interpolates decimals, so this is the midpoint, rounded down.
    fn interpolate(self, greater: i128, _: f64) -> i128 {
        // The difference may only fit in an unsigned integer.
        self.wrapping_add((greater.wrapping_sub(self) as u128 / 2) as i128)
    }
    fn output(values: Vec<Option<i128>>, ty: &Type) -> ArrayRef {
        if *ty == Type::Int {
            return Arc::new(
                values.into_iter().map(|x| x?.try_into().ok()).collect::<Int64Array>(),
            );
        }
        decimal_column(values, None, ty)
    }
    fn put(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_be_bytes());
    }
    fn take(from: &mut &[u8]) -> Result<i128> {
        Ok(i128::from_be_bytes(take(from, 16)?.try_into().expect("sixteen bytes were taken")))
    }
}

/// Linear interpolation that also holds for infinite and very distant values.
pub fn interpolate(from: f64, to: f64, fraction: f64) -> f64 {
    let distance = to - from;
    if distance.is_finite() {
        from + distance * fraction
    } else {
        from * (1.0 - fraction) + to * fraction
    }
}
