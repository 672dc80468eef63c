//! A log-linear histogram, with a quantile error of at most about 3%.

use std::fmt::Write as _;

/// Smaller values have one bucket each. Each power of two above has this many buckets.
const STEPS: u64 = 32;
const STEPS_BITS: u32 = STEPS.trailing_zeros();

/// The distribution of a value since the previous snapshot. Its memory grows with the largest
/// value, typically to a few kilobytes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Window {
    pub count: u64,
    pub sum: u64,
    pub min: u64,
    pub max: u64,
    squares: f64,
    buckets: Vec<u32>,
}

fn bucket(value: u64) -> usize {
    if value < STEPS {
        return value as usize;
    }
    let doublings = value.ilog2() - STEPS_BITS;
    (STEPS * (u64::from(doublings) + 1) + (value >> doublings) - STEPS) as usize
}
/// The largest value in a bucket.
fn upper(bucket: usize) -> u64 {
    let bucket = bucket as u64;
    let doublings = (bucket / STEPS).saturating_sub(1);
    let first = if bucket < STEPS { bucket } else { STEPS + bucket % STEPS };
    (((u128::from(first) + 1) << doublings) - 1) as u64
}

impl Window {
    pub fn add(&mut self, value: u64) {
        self.min = if self.count == 0 { value } else { self.min.min(value) };
        self.max = self.max.max(value);
        self.count += 1;
        self.sum = self.sum.saturating_add(value);
        self.squares += value as f64 * value as f64;
        let at = bucket(value);
        if at >= self.buckets.len() {
            self.buckets.resize(at + 1, 0);
        }
        self.buckets[at] = self.buckets[at].saturating_add(1);
    }
    pub fn mean(&self) -> u64 {
        self.sum.checked_div(self.count).unwrap_or(0)
    }
    /// The quantile for `share`, from 0 to 1. Returns 0 if the window is empty.
    pub fn quantile(&self, share: f64) -> u64 {
        let rank = (share * self.count as f64).ceil().max(1.0) as u64;
        let mut seen = 0;
        for (at, n) in self.buckets.iter().enumerate() {
            seen += u64::from(*n);
            if seen >= rank {
                return upper(at).clamp(self.min, self.max);
            }
        }
        self.max
    }
    fn deviation(&self) -> u64 {
        if self.count == 0 {
            return 0;
        }
        let (n, sum) = (self.count as f64, self.sum as f64);
        (self.squares / n - (sum / n).powi(2)).max(0.0).sqrt() as u64
    }

    /// `"name":{..}` with librdkafka's keys.
    pub(super) fn json(&self, name: &str, out: &mut String) {
        let _ = write!(
            out,
            "\"{name}\":{{\"min\":{},\"max\":{},\"avg\":{},\"sum\":{},\"stddev\":{}",
            self.min,
            self.max,
            self.mean(),
            self.sum,
            self.deviation()
        );
        for (key, share) in [
            ("p50", 0.5),
            ("p75", 0.75),
            ("p90", 0.9),
            ("p95", 0.95),
            ("p99", 0.99),
            ("p99_99", 0.9999),
        ] {
            let _ = write!(out, ",\"{key}\":{}", self.quantile(share));
        }
        let _ = write!(
            out,
            ",\"outofrange\":0,\"hdrsize\":{},\"cnt\":{}}}",
            size_of_val(&self.buckets[..]),
            self.count
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_value_is_in_a_bucket_that_ends_soon_behind_it() {
        let values = (0..64)
            .flat_map(|e| [(1u64 << e) - 1, 1 << e, (1 << e) + 1, (1 << e) | (1 << (e / 2))])
            .chain([u64::MAX, 1000, 999_999]);
        for v in values {
            let end = upper(bucket(v));
            assert!(end >= v && end - v <= v / 16, "{v} ends at {end}");
            assert!(v == 0 || bucket(v - 1) <= bucket(v), "{v}");
        }
    }

    #[test]
    fn quantiles_are_within_tolerance() {
        let mut w = Window::default();
        assert_eq!((w.quantile(0.5), w.mean(), w.deviation()), (0, 0, 0));
        (1..=1000).for_each(|v| w.add(v));
        assert_eq!((w.count, w.sum, w.min, w.max, w.mean()), (1000, 500_500, 1, 1000, 500));
        for (share, truth) in [(0.5, 500), (0.75, 750), (0.99, 990), (0.9999, 1000)] {
            let near = w.quantile(share);
            assert!(near >= truth && near - truth <= truth / 16, "{share}: {near}");
        }
        assert!((288..=289).contains(&w.deviation()), "{}", w.deviation());
    }
}
