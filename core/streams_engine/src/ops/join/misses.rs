//! Finds the stream rows that had no match because their table row came after them.

use std::hash::BuildHasher;

/// Beyond this, the earlier keys are forgotten, so the count is a lower bound.
const KEYS_MAX: usize = 4096;

/// The number of rows that have missed each key, by the key's hash. It is not stored.
#[derive(Default)]
pub(super) struct RecentMisses(foldhash::HashMap<u64, u64>);

impl RecentMisses {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn add(&mut self, key: &[u8]) {
        if self.0.len() == KEYS_MAX {
            self.0.clear();
        }
        *self.0.entry(hash(key)).or_default() += 1;
    }

    /// The rows that have missed a key which the table now has.
    pub fn take(&mut self, key: &[u8]) -> u64 {
        self.0.remove(&hash(key)).unwrap_or(0)
    }
}

fn hash(key: &[u8]) -> u64 {
    foldhash::quality::FixedState::default().hash_one(key)
}
