//! A Bloom filter of the keys in the spill file, so that most new keys cost no read.
//!
//! Its size is fixed and it forgets no key. Once it is saturated, every lookup reads the file.

use foldhash::quality::FixedState;
use std::hash::BuildHasher;

/// A key sets two bits of one word.
pub(super) struct KeyFilter(Vec<u64>);

impl KeyFilter {
    pub fn new(bytes: usize) -> KeyFilter {
        KeyFilter(vec![0; bytes / 8 + 1])
    }

    pub fn insert(&mut self, table: u64, key: &[u8]) {
        let (word, bits) = self.locate(table, key);
        self.0[word] |= bits;
    }

    pub fn may_contain(&self, table: u64, key: &[u8]) -> bool {
        let (word, bits) = self.locate(table, key);
        self.0[word] & bits == bits
    }

    fn locate(&self, table: u64, key: &[u8]) -> (usize, u64) {
        let hash = FixedState::with_seed(table).hash_one(key);
        ((hash >> 12) as usize % self.0.len(), 1 << (hash & 63) | 1 << (hash >> 6 & 63))
    }
}
