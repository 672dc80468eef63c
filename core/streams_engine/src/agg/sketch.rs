//! Approximate distinct counts (HyperLogLog) and percentiles (DDSketch), in bounded memory.

use super::column::{AggregateFunction, reject_retraction};
use super::percentile_value::PercentileValue;
use super::{encoded, floats};
use crate::state::rows::{Layout, corrupt_row, put_len, take, take_len, take_u64};
use crate::types::Type;
use arrow_array::{Array, ArrayRef, Float64Array, Int64Array};

use std::sync::Arc;
use wellhead_base::Result;

/// The number of distinct values up to which the count is exact.
const EXACT_VALUES_MAX: usize = 256;
/// HyperLogLog's registers: 2 to the power of this, one byte each. The standard error is 1.04 / 64
/// = 1.6 %.
const PRECISION: u32 = 12;
const REGISTERS: usize = 1 << PRECISION;

/// FNV-1a with a final mix. Changelogs store these hashes, so the function must never change.
pub fn hash(bytes: &[u8]) -> u64 {
    let mut h = wellhead_base::fnv::hash(&[bytes]);
    h = (h ^ (h >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    h = (h ^ (h >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    h ^ (h >> 33)
}

/// A HyperLogLog sketch: sorted hashes while it is small, then registers. The representation
/// depends only on the set of values, not on their order or on merges.
pub enum HyperLogLog {
    Exact(Vec<u64>),
    Estimate(Box<[u8; REGISTERS]>),
}
impl Default for HyperLogLog {
    fn default() -> HyperLogLog {
        HyperLogLog::Exact(Vec::new())
    }
}
impl HyperLogLog {
    pub fn add(&mut self, h: u64) {
        match self {
            HyperLogLog::Exact(v) => {
                if let Err(at) = v.binary_search(&h) {
                    v.insert(at, h);
                    if v.len() > EXACT_VALUES_MAX {
                        let all = std::mem::take(v);
                        *self = HyperLogLog::Estimate(Box::new([0; REGISTERS]));
                        for h in all {
                            self.add(h);
                        }
                    }
                }
            }
            HyperLogLog::Estimate(r) => {
                let at = (h >> (64 - PRECISION)) as usize;
                // The number of leading zeros of the remaining bits, plus one.
                let rank = ((h << PRECISION) | 1 << (PRECISION - 1)).leading_zeros() as u8 + 1;
                r[at] = r[at].max(rank);
            }
        }
    }
    pub fn merge(&mut self, other: &HyperLogLog) {
        match other {
            HyperLogLog::Exact(v) => v.iter().for_each(|h| self.add(*h)),
            HyperLogLog::Estimate(o) => {
                if let HyperLogLog::Exact(v) = self {
                    let mine = std::mem::take(v);
                    *self = HyperLogLog::Estimate(Box::new([0; REGISTERS]));
                    for h in mine {
                        self.add(h);
                    }
                }
                if let HyperLogLog::Estimate(r) = self {
                    r.iter_mut().zip(o.iter()).for_each(|(a, b)| *a = (*a).max(*b));
                }
            }
        }
    }
    pub fn count(&self) -> i64 {
        match self {
            HyperLogLog::Exact(v) => v.len() as i64,
            HyperLogLog::Estimate(r) => estimate(r).round() as i64,
        }
    }
}

/// Ertl's estimator ("New cardinality estimation algorithms for HyperLogLog sketches", 2017): it
/// needs no table of corrections and is good over the whole range.
fn estimate(registers: &[u8; REGISTERS]) -> f64 {
    const Q: usize = 64 - PRECISION as usize;
    let m = REGISTERS as f64;
    let mut counts = [0u32; Q + 2];
    for r in registers {
        counts[usize::from(*r).min(Q + 1)] += 1;
    }
    let mut z = m * tau(1.0 - f64::from(counts[Q + 1]) / m);
    for c in counts[1..=Q].iter().rev() {
        z = f64::midpoint(z, f64::from(*c));
    }
    z += m * sigma(f64::from(counts[0]) / m);
    m * m / (2.0 * std::f64::consts::LN_2 * z)
}
/// Sums the series until it converges. It is increasing and bounded, so the loop ends.
#[expect(clippy::float_cmp)]
fn sigma(mut x: f64) -> f64 {
    if x == 1.0 {
        return f64::INFINITY;
    }
    let (mut y, mut z) = (1.0, x);
    loop {
        x *= x;
        let before = z;
        z += x * y;
        y += y;
        if z == before {
            return z;
        }
    }
}
#[expect(clippy::float_cmp)]
fn tau(mut x: f64) -> f64 {
    if x == 0.0 || x == 1.0 {
        return 0.0;
    }
    let (mut y, mut z) = (1.0, 1.0 - x);
    loop {
        x = x.sqrt();
        let before = z;
        y *= 0.5;
        z -= (1.0 - x).powi(2) * y;
        if z == before {
            return z / 3.0;
        }
    }
}

/// `approx_count_distinct`: exact up to 256 non-null values, then an estimate with a standard error
/// of 1.6 % in 4 KiB per group.
pub struct ApproxCountDistinct {
    pub ty: [Type; 1],
}
impl AggregateFunction for ApproxCountDistinct {
    type State = HyperLogLog;
    fn accumulate(
        &self,
        states: &mut [HyperLogLog],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        sign: i64,
    ) -> Result<()> {
        reject_retraction(sign)?;
        let values = encoded(&self.ty, arg, Layout::Plain);
        let a = arg.expect("count_distinct has an argument");
        for (i, s) in slots.iter().enumerate().filter(|(i, _)| a.is_valid(*i)) {
            states[*s as usize].add(hash(values.get(i)));
        }
        Ok(())
    }
    fn merge(&self, into: &mut HyperLogLog, from: HyperLogLog) {
        into.merge(&from);
    }
    fn output<'a>(
        &self,
        states: impl Iterator<Item = &'a HyperLogLog> + Clone,
    ) -> Result<ArrayRef> {
        Ok(Arc::new(Int64Array::from_iter_values(states.map(HyperLogLog::count))))
    }
    fn write(&self, state: &HyperLogLog, out: &mut Vec<u8>) {
        match state {
            HyperLogLog::Exact(v) => {
                out.push(0);
                put_len(out, v.len());
                for h in v {
                    out.extend_from_slice(&h.to_be_bytes());
                }
            }
            HyperLogLog::Estimate(r) => {
                out.push(1);
                out.extend_from_slice(&r[..]);
            }
        }
    }
    fn read(&self, from: &mut &[u8]) -> Result<HyperLogLog> {
        Ok(match take(from, 1)?[0] {
            0 => {
                let n = take_len(from)?;
                if n > EXACT_VALUES_MAX {
                    return Err(corrupt_row());
                }
                HyperLogLog::Exact((0..n).map(|_| take_u64(from)).collect::<Result<_>>()?)
            }
            1 => HyperLogLog::Estimate(Box::new(
                take(from, REGISTERS)?.try_into().expect("so many were taken"),
            )),
            _ => return Err(corrupt_row()),
        })
    }
    fn heap_bytes(&self, states: &[HyperLogLog]) -> usize {
        let one = |d: &HyperLogLog| match d {
            HyperLogLog::Exact(v) => v.capacity() * 8,
            HyperLogLog::Estimate(_) => REGISTERS,
        };
        states.iter().map(one).sum()
    }
}

/// The sketch's relative accuracy, which is half the relative width of a bucket.
const RELATIVE_ERROR: f64 = 0.01;
const GAMMA: f64 = (1.0 + RELATIVE_ERROR) / (1.0 - RELATIVE_ERROR);

/// Sorted pairs of i and the number of magnitudes between gamma^(i-1) and gamma^i. Doubles need at
/// most 71,800 buckets.
#[derive(Clone, Default)]
struct Buckets(Vec<(i32, u64)>);
impl Buckets {
    fn add(&mut self, bucket: i32, n: u64) {
        match self.0.binary_search_by_key(&bucket, |b| b.0) {
            Ok(at) => self.0[at].1 += n,
            Err(at) => self.0.insert(at, (bucket, n)),
        }
    }
    fn total(&self) -> u64 {
        self.0.iter().map(|b| b.1).sum()
    }
}

#[derive(Clone)]
pub struct DdSketch {
    negative: Buckets,
    zeros: u64,
    positive: Buckets,
    /// Greater than all others, as in SQL's order.
    nans: u64,
    min: f64,
    max: f64,
    /// All values in order, while there are few. Otherwise it is empty.
    exact: Vec<f64>,
}
impl Default for DdSketch {
    fn default() -> Self {
        let none = Buckets::default;
        DdSketch {
            negative: none(),
            zeros: 0,
            positive: none(),
            nans: 0,
            min: f64::INFINITY,
            max: f64::NEG_INFINITY,
            exact: Vec::new(),
        }
    }
}
/// The number of values up to which an interpolated quantile is exact.
const EXACT_QUANTILE_VALUES_MAX: usize = 100;
/// The exact values are stored in the indexes of empty buckets, which release 0.3 ignores. Each has
/// a sequence number and 16 bits of a value, so they sort before all real buckets.
fn exact_buckets(values: &[f64]) -> impl Iterator<Item = (i32, u64)> {
    let parts =
        values.iter().flat_map(|v| [48, 32, 16, 0].map(|shift| (v.to_bits() >> shift) as u16));
    (0..).zip(parts).map(|(n, part)| (i32::MIN + (n << 16) + i32::from(part), 0))
}

fn exact_values(buckets: &[(i32, u64)]) -> Vec<f64> {
    let bits = |parts: &[(i32, u64)]| {
        parts.iter().fold(0, |all, part| all << 16 | u64::from(part.0 as u16))
    };
    buckets.chunks(4).map(|parts| f64::from_bits(bits(parts))).collect()
}

/// The bucket of infinity.
const INFINITE: i32 = i32::MAX;

fn bucket(v: f64) -> i32 {
    if v.is_infinite() { INFINITE } else { (v.ln() / GAMMA.ln()).ceil() as i32 }
}
/// The value whose relative distance to both ends of the bucket is the same.
fn bucket_value(bucket: i32) -> f64 {
    if bucket == INFINITE {
        f64::INFINITY
    } else {
        2.0 * (f64::from(bucket) * GAMMA.ln()).exp() / (GAMMA + 1.0)
    }
}
impl DdSketch {
    pub fn add(&mut self, v: f64) {
        if v.is_nan() {
            self.nans += 1;
            return;
        }
        self.min = self.min.min(v);
        self.max = self.max.max(v);
        if v > 0.0 {
            self.positive.add(bucket(v), 1);
        } else if v < 0.0 {
            self.negative.add(bucket(-v), 1);
        } else {
            self.zeros += 1;
        }
    }
    /// Records values that were just counted, if the sketch has all the others too.
    fn keep_exact(&mut self, values: &[f64]) {
        let len = self.exact.len() + values.len();
        if len > EXACT_QUANTILE_VALUES_MAX || self.nans > 0 || len as u64 != self.count() {
            self.exact = Vec::new();
            return;
        }
        for value in values {
            self.exact.insert(self.exact.partition_point(|v| v < value), *value);
        }
    }
    pub fn merge(&mut self, o: &DdSketch) {
        o.negative.0.iter().for_each(|(b, n)| self.negative.add(*b, *n));
        o.positive.0.iter().for_each(|(b, n)| self.positive.add(*b, *n));
        self.zeros += o.zeros;
        self.nans += o.nans;
        self.min = self.min.min(o.min);
        self.max = self.max.max(o.max);
        self.keep_exact(&o.exact);
    }
    pub fn count(&self) -> u64 {
        self.negative.total() + self.zeros + self.positive.total() + self.nans
    }
    fn at_rank(&self, mut rank: u64) -> f64 {
        if self.exact.len() as u64 == self.count() {
            return self.exact[rank as usize];
        }
        let below = self.negative.0.iter().rev().map(|(b, n)| (-bucket_value(*b), *n));
        let above = self.positive.0.iter().map(|(b, n)| (bucket_value(*b), *n));
        for (v, n) in below.chain([(0.0, self.zeros)]).chain(above) {
            if rank < n {
                return v.max(self.min).min(self.max);
            }
            rank -= n;
        }
        f64::NAN
    }
}

/// `approx_quantile`: within 1 % of the value at rank floor(q * (n - 1)) of n non-null values.
pub struct ApproxQuantile {
    pub q: f64,
    /// Interpolates between that rank and the next.
    pub interpolates: bool,
}
impl ApproxQuantile {
    pub fn value(&self, sketch: &DdSketch) -> Option<f64> {
        let position = self.q * sketch.count().checked_sub(1)? as f64;
        let (rank, rest) = (position as u64, position.fract());
        let lower = sketch.at_rank(rank);
        let between = self.interpolates && rest > 0.0;
        Some(if between { lower.interpolate(sketch.at_rank(rank + 1), rest) } else { lower })
    }
}
impl AggregateFunction for ApproxQuantile {
    type State = DdSketch;
    fn accumulate(
        &self,
        states: &mut [DdSketch],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        sign: i64,
    ) -> Result<()> {
        reject_retraction(sign)?;
        let a = floats(arg);
        for (i, s) in slots.iter().enumerate().filter(|(i, _)| a.is_valid(*i)) {
            let sketch = &mut states[*s as usize];
            let is_small = !sketch.exact.is_empty() || sketch.min > sketch.max;
            sketch.add(a.value(i));
            if self.interpolates && is_small {
                sketch.keep_exact(&[a.value(i)]);
            }
        }
        Ok(())
    }
    fn merge(&self, into: &mut DdSketch, from: DdSketch) {
        into.merge(&from);
    }
    fn output<'a>(&self, states: impl Iterator<Item = &'a DdSketch> + Clone) -> Result<ArrayRef> {
        Ok(Arc::new(states.map(|s| self.value(s)).collect::<Float64Array>()))
    }
    fn write(&self, s: &DdSketch, out: &mut Vec<u8>) {
        for n in [s.zeros, s.nans, s.min.to_bits(), s.max.to_bits()] {
            out.extend_from_slice(&n.to_be_bytes());
        }
        for (b, exact) in [(&s.negative, &s.exact[..]), (&s.positive, &[])] {
            put_len(out, 4 * exact.len() + b.0.len());
            for (at, n) in exact_buckets(exact).chain(b.0.iter().copied()) {
                out.extend_from_slice(&at.to_be_bytes());
                out.extend_from_slice(&n.to_be_bytes());
            }
        }
    }
    fn read(&self, from: &mut &[u8]) -> Result<DdSketch> {
        let mut s =
            DdSketch { zeros: take_u64(from)?, nans: take_u64(from)?, ..DdSketch::default() };
        s.min = f64::from_bits(take_u64(from)?);
        s.max = f64::from_bits(take_u64(from)?);
        for b in [&mut s.negative, &mut s.positive] {
            for _ in 0..take_len(from)? {
                let at =
                    i32::from_be_bytes(take(from, 4)?.try_into().expect("four bytes were taken"));
                b.0.push((at, take_u64(from)?));
            }
        }
        let empty: Vec<_> = s.negative.0.extract_if(.., |(_, count)| *count == 0).collect();
        if !empty.is_empty() {
            s.keep_exact(&exact_values(&empty));
        }
        Ok(s)
    }
    fn heap_bytes(&self, states: &[DdSketch]) -> usize {
        states
            .iter()
            .map(|s| {
                (s.negative.0.capacity() + s.positive.0.capacity()) * 16 + s.exact.capacity() * 8
            })
            .sum()
    }
}
