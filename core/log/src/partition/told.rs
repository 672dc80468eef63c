//! What was said of a partition, so that a background task does not say it in every round.

use parking_lot::Mutex;

/// Offsets that were spoken of; the oldest is forgotten for a new one.
#[derive(Debug, Default)]
pub(crate) struct Told(Mutex<Vec<i64>>);

impl Told {
    const KEPT_MAX: usize = 64;

    /// Whether it has to be told: false from the second time on.
    pub(crate) fn first(&self, offset: i64) -> bool {
        let mut told = self.0.lock();
        if told.contains(&offset) {
            return false;
        }
        if told.len() == Self::KEPT_MAX {
            told.remove(0);
        }
        told.push(offset);
        true
    }
}
