//! A run's Bloom filter, so that a lookup reads few runs that lack its key.
//!
//! The filters of a file share a fixed amount of memory, and each takes at most a quarter of what
//! is left. Small runs therefore get precise filters, and the largest may get none. That minimizes
//! the reads, since a false positive costs the same in every run (Dayan et al., "Monkey", 2017).

use foldhash::quality::FixedState;
use std::hash::BuildHasher;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

const BITS_PER_KEY_MIN: usize = 2;
const BITS_PER_KEY_MAX: usize = 10;

#[derive(Clone, Copy)]
pub struct KeyHash(u64);

impl KeyHash {
    pub fn of(key: &[u8]) -> KeyHash {
        KeyHash(FixedState::with_seed(0).hash_one(key))
    }
}

/// A key sets a few bits of one word.
pub struct RunFilter {
    words: Box<[u64]>,
    probes: usize,
    free_bytes: Arc<AtomicUsize>,
}

impl RunFilter {
    /// Takes its memory from `free_bytes` until it is dropped. None if too little is left.
    pub fn new(keys_max: usize, free_bytes: &Arc<AtomicUsize>) -> Option<RunFilter> {
        let mut words = 0;
        let take = |free: usize| {
            words = keys_max.saturating_mul(BITS_PER_KEY_MAX).div_ceil(64).min(free / 4 / 8);
            (words > 0 && words * 64 / BITS_PER_KEY_MIN >= keys_max).then(|| free - words * 8)
        };
        free_bytes.try_update(Relaxed, Relaxed, take).ok()?;
        let probes = (words * 64 / keys_max).div_ceil(2).min(5);
        Some(RunFilter { words: vec![0; words].into(), probes, free_bytes: free_bytes.clone() })
    }

    pub fn insert(&mut self, key: KeyHash) {
        let (word, bits) = self.locate(key);
        self.words[word] |= bits;
    }

    pub fn may_contain(&self, key: KeyHash) -> bool {
        let (word, bits) = self.locate(key);
        self.words[word] & bits == bits
    }

    fn locate(&self, KeyHash(hash): KeyHash) -> (usize, u64) {
        let word = (u128::from(hash) * self.words.len() as u128) >> 64;
        (word as usize, (0..self.probes).fold(0, |bits, i| bits | 1 << (hash >> (6 * i) & 63)))
    }
}

impl Drop for RunFilter {
    fn drop(&mut self) {
        self.free_bytes.fetch_add(self.words.len() * 8, Relaxed);
    }
}
