//! The read position of a source partition, relative to the end offsets that `progress` probes.

use std::collections::VecDeque;

/// The most probes that a partition remembers.
const PROBES_MAX: usize = 64;

/// An end offset, with the first and the last stamp at which it was probed.
struct EndOffsetProbe {
    end: i64,
    first: i64,
    last: i64,
}

#[derive(Default)]
pub(super) struct SourceProgress {
    pub next_offset: i64,
    unreached: VecDeque<EndOffsetProbe>,
    pub fed_ms: Option<i64>,
}

impl SourceProgress {
    /// Records the end offset that was listed at `stamp`.
    pub fn record_probe(&mut self, end: i64, stamp: i64, now_ms: i64) {
        self.fed_ms.get_or_insert(now_ms);
        self.unreached.retain(|probe| probe.end <= end);
        self.unreached.truncate(PROBES_MAX);
        match self.unreached.back_mut() {
            Some(probe) if probe.end == end => probe.last = stamp,
            _ => self.unreached.push_back(EndOffsetProbe { end, first: stamp, last: stamp }),
        }
    }

    /// Removes the oldest probe if its end offset has been reached, and returns its last stamp.
    pub fn pop_reached(&mut self) -> Option<i64> {
        let stamp = self.unreached.front().filter(|probe| probe.end <= self.next_offset)?.last;
        self.unreached.pop_front();
        Some(stamp)
    }

    pub fn has_unread(&self) -> bool {
        !self.unreached.is_empty()
    }

    /// The first stamp at which the record was known to exist.
    pub fn known_since(&self, offset: i64) -> Option<i64> {
        self.unreached.iter().find(|probe| offset < probe.end).map(|probe| probe.first)
    }
}
