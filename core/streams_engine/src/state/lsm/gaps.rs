//! Key ranges without a value. A table that serves as a queue has a growing stretch of tombstones
//! at its front, and reading them in each scan would take quadratic time.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

/// All gaps are forgotten when they need more memory.
const BYTES_MAX: usize = 32 << 10;

/// Disjoint ranges, from their first key to the key after them.
#[derive(Default)]
pub struct Gaps {
    ranges: BTreeMap<Vec<u8>, Vec<u8>>,
    bytes: usize,
}

impl Gaps {
    /// The bounds of the gap that has this key.
    pub fn around(&self, key: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
        if self.ranges.is_empty() {
            return None;
        }
        let (start, end) = self.ranges.range::<[u8], _>((Unbounded, Included(key))).next_back()?;
        (key < &end[..]).then(|| (start.clone(), end.clone()))
    }

    /// Adds a gap, and joins it with those that it overlaps.
    pub fn insert(&mut self, start: &[u8], mut end: Vec<u8>) {
        if *start >= *end {
            return;
        }
        let start = self.around(start).map_or_else(|| start.to_vec(), |(earlier, _)| earlier);
        while let Some((inner, _)) = self.ranges.range::<Vec<u8>, _>(&start..&end).next() {
            end = end.max(self.remove(&inner.clone()));
        }
        if self.bytes > BYTES_MAX {
            *self = Gaps::default();
        }
        self.bytes += memory(&start, &end);
        self.ranges.insert(start, end);
    }

    /// Splits the gap in which a key gets a value.
    pub fn exclude(&mut self, key: &[u8]) {
        if let Some((start, end)) = self.around(key) {
            self.remove(&start);
            self.insert(&start, key.to_vec());
            self.insert(&[key, &[0]].concat(), end);
        }
    }

    /// Returns the gap's end.
    fn remove(&mut self, start: &[u8]) -> Vec<u8> {
        let end = self.ranges.remove(start).expect("a gap starts there");
        self.bytes -= memory(start, &end);
        end
    }
}

fn memory(start: &[u8], end: &[u8]) -> usize {
    start.len() + end.len() + 96
}
