//! Deliberate bugs of the machines of a cluster, which show that the simulations would find such
//! ones. In this crate's tests one is switched on for the thread that runs a seed; everywhere else
//! as the others are ([`wellhead_base::bugs`]).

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
