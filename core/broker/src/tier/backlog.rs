//! The age of the oldest record that is not uploaded. Record timestamps cannot tell it: a backfill
//! writes old ones.
//!
//! So a leader measures how long it has seen each offset. It uploads the records of earlier leaders
//! at once. If that fails or takes over 10 seconds, their age counts from the first one's
//! timestamp, so that failovers do not reset it. Until the manifest is loaded, the age may be too
//! high.

use std::collections::VecDeque;

const SAMPLES_MAX: usize = 64;

/// When the log was first seen to have records below each offset.
#[derive(Default)]
pub(super) struct Backlog(VecDeque<(i64, i64)>);

impl Backlog {
    pub fn observe(&mut self, end: i64, now_ms: i64) {
        if self.0.back().is_some_and(|(last, _)| *last >= end) {
            return;
        }
        if self.0.len() == SAMPLES_MAX {
            // Each pair keeps its earlier time, so an age is never too low.
            let pairs = self.0.make_contiguous().chunks(2);
            self.0 = pairs.map(|pair| (pair[1].0, pair[0].1)).collect();
        }
        self.0.push_back((end, now_ms));
    }

    /// Forgets the records below `uploaded`, and returns when the next one was first seen.
    pub fn since(&mut self, uploaded: i64) -> Option<i64> {
        while self.0.front().is_some_and(|(end, _)| *end <= uploaded) {
            self.0.pop_front();
        }
        self.0.front().map(|(_, since_ms)| *since_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_age_is_never_below_that_of_the_oldest_record() {
        let mut backlog = Backlog::default();
        for second in 0..1000 {
            backlog.observe(10 * (second + 1), second);
        }
        assert!(backlog.0.len() <= SAMPLES_MAX);
        assert_eq!(backlog.since(0), Some(0));
        assert!(backlog.since(5000).unwrap() <= 500);
        assert_eq!(backlog.since(9995), Some(999));
        assert_eq!(backlog.since(10_000), None);
    }
}
