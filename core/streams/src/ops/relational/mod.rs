//! The relational operators that keep rows in a sorted store: `rank` (Top-N), `over` (OVER windows
//! and deduplication) and `join` (joins without a time window).
//!
//! They share `entries` (the store's layout), `expiry` (TTLs and closing windows), `functions`
//! (window functions) and `encoding` (sort keys and output rows). Between two chunks, all of their
//! state is in the store.

mod encoding;
pub(crate) mod entries;
mod expiry;
mod functions;
mod join;
mod over;
mod rank;
#[cfg(test)]
mod tests;

pub(super) use join::SymmetricJoin;
pub(super) use over::OverWindow;
pub(super) use rank::TopN;
