//! Lets a search for a key continue where an interrupted one has stopped.

use parking_lot::Mutex;
use std::collections::VecDeque;
use std::ops::Range;

/// The unfinished conditions that a partition remembers, and the size of their keys.
const UNFINISHED_MAX: usize = 256;

const UNFINISHED_KEY_BYTES_MAX: usize = 256 << 10;

/// The offsets in which interrupted conditions have found no record of their keys, oldest first.
#[derive(Default)]
pub(crate) struct UnfinishedSearches(Mutex<VecDeque<(Vec<u8>, Range<i64>)>>);

impl UnfinishedSearches {
    /// Where a search from `start` continues.
    pub(crate) fn resume(&self, key: &[u8], start: i64) -> i64 {
        let all = self.0.lock();
        let found = all.iter().find(|(known, absent)| known == key && absent.contains(&start));
        found.map_or(start, |(_, absent)| absent.end)
    }

    pub(crate) fn save(&self, key: &[u8], absent: Range<i64>) {
        let mut all = self.0.lock();
        all.retain(|(known, earlier)| known != key || earlier.start != absent.start);
        while all.len() >= UNFINISHED_MAX
            || all.iter().map(|(key, _)| key.len()).sum::<usize>() > UNFINISHED_KEY_BYTES_MAX
        {
            all.pop_front();
        }
        all.push_back((key.to_vec(), absent));
    }
}
