//! `count`, `min` and `max`, which keep one value per group.

use super::Accumulator;
use super::column::{AggregateFunction, PerGroupAccumulator, reject_retraction};
use crate::state::rows::{corrupt_row, put_bytes, take, take_bytes, take_f64, take_i64};
use crate::types::Type;
use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal128Type, Float64Type};
use arrow_array::{
    Array, ArrayRef, BinaryArray, BooleanArray, Decimal128Array, Float64Array, Int64Array,
    StringArray,
};
use std::marker::PhantomData;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::types::integers;

/// `count(*)`, or with an argument the number of non-null values.
pub struct Count {
    counts: Vec<i64>,
    skip_nulls: bool,
}
impl Count {
    pub fn new(skip_nulls: bool) -> Self {
        Count { counts: Vec::new(), skip_nulls }
    }
    fn add(&mut self, slots: &[u32], arg: Option<&ArrayRef>, sign: i64) {
        match arg.filter(|a| self.skip_nulls && a.null_count() > 0) {
            None => slots.iter().for_each(|s| self.counts[*s as usize] += sign),
            Some(a) => slots
                .iter()
                .enumerate()
                .filter(|(i, _)| a.is_valid(*i))
                .for_each(|(_, s)| self.counts[*s as usize] += sign),
        }
    }
}
impl Accumulator for Count {
    fn resize(&mut self, slots: usize) {
        self.counts.resize(slots, 0);
    }
    fn reset(&mut self, slot: u32) {
        self.counts[slot as usize] = 0;
    }
    fn update(&mut self, slots: &[u32], arg: Option<&ArrayRef>, _times: &[i64]) -> Result<()> {
        self.add(slots, arg, 1);
        Ok(())
    }
    fn retract(&mut self, slots: &[u32], arg: Option<&ArrayRef>) -> Result<()> {
        self.add(slots, arg, -1);
        Ok(())
    }
    fn merge(&mut self, into: u32, from: u32) -> Result<()> {
        self.counts[into as usize] += self.counts[from as usize];
        Ok(())
    }
    fn output(&self, slots: &[u32]) -> Result<ArrayRef> {
        Ok(Arc::new(Int64Array::from_iter_values(slots.iter().map(|s| self.counts[*s as usize]))))
    }
    fn write(&self, slot: u32, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.counts[slot as usize].to_be_bytes());
    }
    fn read(&mut self, slot: u32, from: &mut &[u8]) -> Result<()> {
        self.counts[slot as usize] = take_i64(from)?;
        Ok(())
    }
    fn bytes(&self) -> usize {
        self.counts.capacity() * 8
    }
}

/// `min` or `max` over an append-only input.
struct MinMax<T> {
    max: bool,
    ty: Type,
    marker: PhantomData<T>,
}

/// A type that `min` and `max` can compare and serialize.
trait MinMaxValue: Clone + Send + 'static {
    fn rows(a: &ArrayRef) -> impl Fn(usize) -> Self + '_;
    fn less(&self, other: &Self) -> bool;
    /// The heap memory of these values.
    fn heap_bytes(_values: &[Option<Self>]) -> usize {
        0
    }
    fn column(values: impl Iterator<Item = Option<Self>>, ty: &Type) -> ArrayRef;
    fn write(&self, out: &mut Vec<u8>);
    fn read(from: &mut &[u8]) -> Result<Self>;
}

impl MinMaxValue for i64 {
    fn rows(a: &ArrayRef) -> impl Fn(usize) -> i64 + '_ {
        let values = integers::values(a);
        |i| values[i]
    }
    fn less(&self, other: &Self) -> bool {
        self < other
    }
    fn column(values: impl Iterator<Item = Option<Self>>, ty: &Type) -> ArrayRef {
        integers::typed(values.collect(), ty)
    }
    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_be_bytes());
    }
    fn read(from: &mut &[u8]) -> Result<Self> {
        take_i64(from)
    }
}
/// NaN is the greatest, as in SQL's order of floats.
impl MinMaxValue for f64 {
    fn rows(a: &ArrayRef) -> impl Fn(usize) -> f64 + '_ {
        let a = a.as_primitive::<Float64Type>();
        |i| a.value(i)
    }
    fn less(&self, other: &Self) -> bool {
        self.partial_cmp(other).map_or_else(|| !self.is_nan() && other.is_nan(), |o| o.is_lt())
    }
    fn column(values: impl Iterator<Item = Option<Self>>, _: &Type) -> ArrayRef {
        Arc::new(values.collect::<Float64Array>())
    }
    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_bits().to_be_bytes());
    }
    fn read(from: &mut &[u8]) -> Result<Self> {
        take_f64(from)
    }
}
impl MinMaxValue for i128 {
    fn rows(a: &ArrayRef) -> impl Fn(usize) -> i128 + '_ {
        let a = a.as_primitive::<Decimal128Type>();
        |i| a.value(i)
    }
    fn less(&self, other: &Self) -> bool {
        self < other
    }
    fn column(values: impl Iterator<Item = Option<Self>>, ty: &Type) -> ArrayRef {
        Arc::new(values.collect::<Decimal128Array>().with_data_type(ty.arrow()))
    }
    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_be_bytes());
    }
    fn read(from: &mut &[u8]) -> Result<Self> {
        Ok(i128::from_be_bytes(take(from, 16)?.try_into().expect("sixteen bytes were taken")))
    }
}
impl MinMaxValue for bool {
    fn rows(a: &ArrayRef) -> impl Fn(usize) -> bool + '_ {
        let a = a.as_boolean();
        |i| a.value(i)
    }
    fn less(&self, other: &Self) -> bool {
        !*self && *other
    }
    fn column(values: impl Iterator<Item = Option<Self>>, _: &Type) -> ArrayRef {
        Arc::new(values.collect::<BooleanArray>())
    }
    fn write(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }
    fn read(from: &mut &[u8]) -> Result<Self> {
        Ok(take(from, 1)?[0] != 0)
    }
}
impl MinMaxValue for String {
    fn heap_bytes(values: &[Option<Self>]) -> usize {
        values.iter().flatten().map(|v| v.capacity() + 16).sum()
    }
    fn rows(a: &ArrayRef) -> impl Fn(usize) -> String + '_ {
        let a = a.as_string::<i32>();
        |i| a.value(i).to_owned()
    }
    fn less(&self, other: &Self) -> bool {
        self < other
    }
    fn column(values: impl Iterator<Item = Option<Self>>, _: &Type) -> ArrayRef {
        Arc::new(values.collect::<StringArray>())
    }
    fn write(&self, out: &mut Vec<u8>) {
        put_bytes(out, self.as_bytes());
    }
    fn read(from: &mut &[u8]) -> Result<Self> {
        String::from_utf8(take_bytes(from)?.to_vec()).map_err(|_| corrupt_row())
    }
}
impl MinMaxValue for Vec<u8> {
    fn heap_bytes(values: &[Option<Self>]) -> usize {
        values.iter().flatten().map(|v| v.capacity() + 16).sum()
    }
    fn rows(a: &ArrayRef) -> impl Fn(usize) -> Vec<u8> + '_ {
        let a = a.as_binary::<i32>();
        |i| a.value(i).to_vec()
    }
    fn less(&self, other: &Self) -> bool {
        self < other
    }
    fn column(values: impl Iterator<Item = Option<Self>>, _: &Type) -> ArrayRef {
        Arc::new(values.collect::<Vec<_>>().iter().map(|v| v.as_deref()).collect::<BinaryArray>())
    }
    fn write(&self, out: &mut Vec<u8>) {
        put_bytes(out, self);
    }
    fn read(from: &mut &[u8]) -> Result<Self> {
        Ok(take_bytes(from)?.to_vec())
    }
}

impl<T: MinMaxValue> MinMax<T> {
    fn offer(&self, best: &mut Option<T>, v: T) {
        if best.as_ref().is_none_or(|b| if self.max { b.less(&v) } else { v.less(b) }) {
            *best = Some(v);
        }
    }
}
impl<T: MinMaxValue> AggregateFunction for MinMax<T> {
    type State = Option<T>;
    fn accumulate(
        &self,
        states: &mut [Option<T>],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        sign: i64,
    ) -> Result<()> {
        reject_retraction(sign)?;
        let a = arg.expect("min and max have an argument");
        let row = T::rows(a);
        for (i, s) in slots.iter().enumerate() {
            if a.is_valid(i) {
                self.offer(&mut states[*s as usize], row(i));
            }
        }
        Ok(())
    }
    fn merge(&self, into: &mut Option<T>, from: Option<T>) {
        if let Some(v) = from {
            self.offer(into, v);
        }
    }
    fn output<'a>(&self, states: impl Iterator<Item = &'a Option<T>> + Clone) -> Result<ArrayRef> {
        Ok(T::column(states.cloned(), &self.ty))
    }
    fn write(&self, best: &Option<T>, out: &mut Vec<u8>) {
        match best {
            None => out.push(0),
            Some(v) => {
                out.push(1);
                v.write(out);
            }
        }
    }
    fn read(&self, from: &mut &[u8]) -> Result<Option<T>> {
        Ok(if take(from, 1)?[0] == 0 { None } else { Some(T::read(from)?) })
    }
    fn heap_bytes(&self, states: &[Option<T>]) -> usize {
        T::heap_bytes(states)
    }
}

/// min or max of a type.
pub fn min_max(t: &Type, max: bool) -> Box<dyn Accumulator> {
    fn of<T: MinMaxValue>(t: &Type, max: bool) -> Box<dyn Accumulator> {
        Box::new(PerGroupAccumulator::new(MinMax::<T> { max, ty: t.clone(), marker: PhantomData }))
    }
    match t {
        Type::Float => of::<f64>(t, max),
        Type::Decimal { .. } => of::<i128>(t, max),
        Type::Bool => of::<bool>(t, max),
        Type::String | Type::Json => of::<String>(t, max),
        Type::Bytes | Type::Numeric => of::<Vec<u8>>(t, max),
        _ => of::<i64>(t, max),
    }
}
