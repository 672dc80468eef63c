//! Small limits, with which a few rows of a test reach slicing, threads and full buffers.

#[cfg(feature = "test-util")]
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

#[cfg(feature = "test-util")]
static IS_ENABLED: AtomicBool = AtomicBool::new(false);

/// Gives this process the small limits, which this crate's own tests always have. The feature
/// alone must not do so, because Cargo enables it for every binary of the test build.
#[cfg(feature = "test-util")]
pub fn enable() {
    IS_ENABLED.store(true, Relaxed);
}

#[inline]
pub(crate) fn choose(real: usize, in_tests: usize) -> usize {
    #[cfg(feature = "test-util")]
    if IS_ENABLED.load(Relaxed) {
        return in_tests;
    }
    if cfg!(test) { in_tests } else { real }
}
