//! What was said of a partition, so that a background task does not say it in every round.

use parking_lot::Mutex;

/// Offsets that were spoken of; the oldest is forgotten for a new one.
#[derive(Debug, Default)]
pub(crate) struct WarnOnce(Mutex<Vec<i64>>);

impl WarnOnce {
    const KEPT_MAX: usize = 64;

    /// Whether it has to be told: false from the second time on.
    pub(crate) fn is_first(&self, offset: i64) -> bool {
        let mut warned = self.0.lock();
        if warned.contains(&offset) {
            return false;
        }
        if warned.len() == Self::KEPT_MAX {
            warned.remove(0);
        }
        warned.push(offset);
        true
    }
}
