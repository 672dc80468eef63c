//! Injected bugs that prove the simulations' sensitivity. This crate's tests enable them per
//! thread; other builds use [`wellhead_base::bugs`].

pub(crate) use wellhead_base::bugs::Bug;
#[cfg(test)]
pub(crate) use wellhead_base::bugs::CLUSTER as ALL;
#[cfg(not(test))]
pub(crate) use wellhead_base::bugs::on;

#[cfg(test)]
thread_local! {
    static ON: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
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
