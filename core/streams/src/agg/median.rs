//! median: exact, so that it keeps every value of its group, in order.

use super::column::Function;
use super::floats;
use crate::expr::decimal_column;
use crate::state::rows::{damaged, put_len, take, take_len, take_u64};
use crate::types::Type;
use arrow_array::cast::AsArray;
use arrow_array::types::Decimal128Type;
use arrow_array::{ArrayRef, Float64Array};
use std::cmp::Ordering;
use std::marker::PhantomData;
use std::sync::Arc;
use wellhead_base::Result;

/// A number of a group.
pub trait Number: Copy + Send + Sync + 'static {
    fn column(arg: Option<&ArrayRef>) -> Vec<Option<Self>>;
    fn order(&self, other: &Self) -> Ordering;
    /// In the middle between it and a greater one, cut towards it where there is none.
    fn middle(self, greater: Self) -> Self;
    fn output(values: Vec<Option<Self>>, ty: &Type) -> ArrayRef;
    fn put(self, out: &mut Vec<u8>);
    fn take(from: &mut &[u8]) -> Result<Self>;
}
impl Number for f64 {
    fn column(arg: Option<&ArrayRef>) -> Vec<Option<f64>> {
        floats(arg).iter().collect()
    }
    fn order(&self, other: &f64) -> Ordering {
        self.total_cmp(other)
    }
    fn middle(self, greater: f64) -> f64 {
        self + (greater - self) * 0.5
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
/// The units of a decimal.
impl Number for i128 {
    fn column(arg: Option<&ArrayRef>) -> Vec<Option<i128>> {
        arg.expect("the function has an argument").as_primitive::<Decimal128Type>().iter().collect()
    }
    fn order(&self, other: &i128) -> Ordering {
        self.cmp(other)
    }
    fn middle(self, greater: i128) -> i128 {
        // Of two that are far apart the difference has room without a sign alone.
        self.wrapping_add((greater.wrapping_sub(self) as u128 / 2) as i128)
    }
    fn output(values: Vec<Option<i128>>, ty: &Type) -> ArrayRef {
        decimal_column(values, None, ty)
    }
    fn put(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_be_bytes());
    }
    fn take(from: &mut &[u8]) -> Result<i128> {
        Ok(i128::from_be_bytes(take(from, 16)?.try_into().expect("sixteen bytes were taken")))
    }
}

pub struct Median<N> {
    /// That of the result.
    pub ty: Type,
    pub of: PhantomData<N>,
}
impl<N: Number> Function for Median<N> {
    type State = Vec<N>;
    fn rows(
        &self,
        states: &mut [Vec<N>],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        by: i64,
    ) -> Result<()> {
        let mut changed = Vec::new();
        for (s, v) in slots.iter().zip(N::column(arg)) {
            let Some(v) = v else { continue };
            let all = &mut states[*s as usize];
            if by < 0 {
                if let Ok(at) = all.binary_search_by(|x| x.order(&v)) {
                    all.remove(at);
                }
                continue;
            }
            all.push(v);
            if changed.last() != Some(s) {
                changed.push(*s);
            }
        }
        changed.sort_unstable();
        changed.dedup();
        // What was in order already costs one look.
        changed.into_iter().for_each(|s| states[s as usize].sort_by(N::order));
        Ok(())
    }
    fn merge(&self, into: &mut Vec<N>, from: Vec<N>) {
        into.extend(from);
        into.sort_by(N::order);
    }
    fn output<'a>(&self, states: impl Iterator<Item = &'a Vec<N>> + Clone) -> Result<ArrayRef> {
        let one = |all: &Vec<N>| {
            let half = all.len() / 2;
            match all.len() {
                0 => None,
                n if n % 2 == 1 => Some(all[half]),
                _ => Some(all[half - 1].middle(all[half])),
            }
        };
        Ok(N::output(states.map(one).collect(), &self.ty))
    }
    fn write(&self, all: &Vec<N>, out: &mut Vec<u8>) {
        put_len(out, all.len());
        all.iter().for_each(|v| v.put(out));
    }
    fn read(&self, from: &mut &[u8]) -> Result<Vec<N>> {
        let n = take_len(from)?;
        if n > from.len() {
            return Err(damaged());
        }
        let mut all = (0..n).map(|_| N::take(from)).collect::<Result<Vec<N>>>()?;
        all.sort_by(N::order);
        Ok(all)
    }
    fn more_bytes(&self, states: &[Vec<N>]) -> usize {
        states.iter().map(|s| s.capacity() * size_of::<N>()).sum()
    }
}
