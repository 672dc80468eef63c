//! When a failed request is retried, after Standard Webhooks: exponential backoff with jitter.
//!
//! `Retry-After` is a lower bound. The statuses 429, 502 and 504 ask for fewer requests, and 410
//! for no more.

use super::delivery::Response;
use crate::policy::BACKOFF_MIN_MS;
use wellhead_base::env::Rng;

/// The first delay of an overloaded receiver.
const OVERLOAD_DELAY_MIN_MS: i64 = 1_000;
/// A receiver may delay the sink this long, whatever the sink's own maximum.
const REQUESTED_DELAY_MAX_MS: i64 = 300_000;

pub struct Backoff {
    rng: Rng,
    max_ms: i64,
    /// The last delay without its jitter, or 0 if the last request did not fail.
    delay_ms: i64,
}

impl Backoff {
    pub fn new(rng: Rng, max_ms: i64) -> Backoff {
        Backoff { rng, max_ms, delay_ms: 0 }
    }

    pub fn reset(&mut self) {
        self.delay_ms = 0;
    }

    /// The delay after a failure, which may have no response.
    pub fn next_delay_ms(&mut self, response: Option<&Response>) -> i64 {
        let requested_max_ms = self.max_ms.max(REQUESTED_DELAY_MAX_MS);
        let (min_ms, max_ms) = match response.map(|response| response.status) {
            Some(410) => return i64::MAX,
            Some(429) => (OVERLOAD_DELAY_MIN_MS, requested_max_ms),
            Some(502 | 504) => (OVERLOAD_DELAY_MIN_MS, self.max_ms),
            _ => (BACKOFF_MIN_MS, self.max_ms),
        };
        let requested_ms = response.map_or(0, |r| r.retry_after_ms.min(requested_max_ms));
        // A receiver that says when to return needs no longer delay.
        let max_ms = if requested_ms > 0 { self.max_ms } else { max_ms };
        self.delay_ms = (2 * self.delay_ms).max(min_ms).min(max_ms);
        let jitter_ms = self.rng.below(self.delay_ms as u64 / 2 + 1) as i64;
        (self.delay_ms - jitter_ms).max(requested_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn delays(max_ms: i64, status: u16, retry_after_ms: i64) -> Vec<i64> {
        let mut backoff = Backoff::new(Rng::seeded(1), max_ms);
        (0..30).map(|_| backoff.next_delay_ms(Some(&Response { status, retry_after_ms }))).collect()
    }

    #[test]
    fn delays_double_with_jitter_up_to_a_maximum() {
        for (max_ms, status, first_ms, last_ms) in [
            (5_000, 500, 100, 5_000),
            (86_400_000, 500, 100, 86_400_000),
            (5_000, 502, 1_000, 5_000),
            (5_000, 504, 1_000, 5_000),
            (5_000, 429, 1_000, 300_000),
        ] {
            let delays = delays(max_ms, status, 0);
            for (n, delay_ms) in delays.iter().enumerate() {
                let full_ms = i64::min(first_ms << n, last_ms);
                assert!((full_ms / 2..=full_ms).contains(delay_ms), "{status}: {delays:?}");
            }
            assert!(delays[25..].iter().collect::<BTreeSet<_>>().len() > 1, "no jitter");
        }
    }

    #[test]
    fn the_receiver_decides_with_retry_after_and_410() {
        assert_eq!(delays(5_000, 429, 7_000), [7_000; 30]);
        assert_eq!(delays(5_000, 503, i64::MAX), [300_000; 30]);
        assert_eq!(delays(3_600_000, 503, i64::MAX), [3_600_000; 30]);
        assert_eq!(delays(5_000, 410, 7_000), [i64::MAX; 30]);
    }
}
