//! How often a search looks at something, counted in tests: what costs more the more there is shows
//! there without a clock.

#[cfg(test)]
thread_local! {
    static STEPS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// Nothing outside of tests.
#[inline]
pub(crate) fn record() {
    #[cfg(test)]
    STEPS.set(STEPS.get() + 1);
}

/// The looks during some work.
#[cfg(test)]
pub(crate) fn count_during(work: impl FnOnce()) -> usize {
    let before = STEPS.get();
    work();
    STEPS.get() - before
}
