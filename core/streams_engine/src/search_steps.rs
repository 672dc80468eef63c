//! Counts search steps, so that tests can check algorithmic complexity without a clock.

#[cfg(test)]
thread_local! {
    static STEPS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// Counts one step. Does nothing outside tests.
#[inline]
pub(crate) fn record() {
    #[cfg(test)]
    STEPS.set(STEPS.get() + 1);
}

/// The number of steps that `work` takes.
#[cfg(test)]
pub(crate) fn count_during(work: impl FnOnce()) -> usize {
    let before = STEPS.get();
    work();
    STEPS.get() - before
}
