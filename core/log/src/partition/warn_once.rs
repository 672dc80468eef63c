//! Suppresses repeated warnings from a partition's background tasks.

use parking_lot::Mutex;

/// The most recent offsets that caused a warning.
#[derive(Debug, Default)]
pub(crate) struct WarnOnce(Mutex<Vec<i64>>);

impl WarnOnce {
    const KEPT_MAX: usize = 64;

    /// Returns true only the first time for an offset.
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
