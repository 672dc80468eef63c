//! The relational operators that keep rows in a sorted store: `rank` (Top-N), `over` (OVER windows
//! and deduplication), `join` (joins without a time window), `as_of` (ASOF JOIN) and
//! `clock_filter` (comparisons with the current time).
//!
//! They share `entries` (the store's layout), `expiry` (TTLs and closing windows), `functions`
//! (window functions) and `encoding` (sort keys and output rows). Between two chunks, all of their
//! state is in the store.

mod as_of;
mod clock_filter;
mod encoding;
pub(crate) mod entries;
mod expiry;
mod frames;
mod functions;
mod join;
mod join_layout;
mod over;
mod rank;
#[cfg(test)]
mod tests;

pub(super) use as_of::AsOfJoin;
pub(super) use clock_filter::ClockFilter;
pub(super) use join::SymmetricJoin;
pub(super) use over::OverWindow;
pub(super) use rank::TopN;
