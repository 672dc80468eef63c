//! Injected bugs that prove the simulations' sensitivity. This crate's tests enable them per
//! thread; other builds use [`wellhead_base::bugs`].

pub(crate) use wellhead_base::bugs::Bug;
pub(crate) use wellhead_base::bugs::CLUSTER as ALL;
#[cfg(not(test))]
pub(crate) use wellhead_base::bugs::on;

#[cfg(test)]
thread_local! {
    static ON: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
    /// Keeps the invariant checks on while a bug is injected.
    pub(crate) static ALWAYS_CHECK: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

/// Whether the bug is switched on.
#[cfg(test)]
pub(crate) fn on(bug: Bug) -> bool {
    ON.get() == Some(bug)
}

/// Switches one on for this thread, or all off.
#[cfg(test)]
pub(crate) fn switch_on(bug: Option<Bug>) {
    ON.set(bug);
}

/// Whether to assert the replication invariants. They are off under an injected bug, which the
/// simulations' own checks must find.
pub(crate) fn check_invariants() -> bool {
    #[cfg(test)]
    if ALWAYS_CHECK.get() {
        return true;
    }
    cfg!(debug_assertions) && !ALL.iter().any(|(_, bug)| on(*bug))
}
