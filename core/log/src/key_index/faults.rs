//! Deliberate bugs and hash collisions. This crate's tests enable them per thread.

pub(crate) use wellhead_base::bugs::Bug;

#[cfg(test)]
thread_local! {
    pub(crate) static BUG: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
    pub(crate) static HASH_MASK: std::cell::Cell<u64> = const { std::cell::Cell::new(u64::MAX) };
}

pub(crate) fn on(bug: Bug) -> bool {
    #[cfg(test)]
    if BUG.get() == Some(bug) {
        return true;
    }
    wellhead_base::bugs::on(bug)
}
