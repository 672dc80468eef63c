//! The broker's deterministic state machines: cluster metadata (`image`), the `controller`,
//! partition replication (`replica`), delivery to share groups (`share`), and the coordinators of
//! groups (`group`) and transactions (`txn`).
//!
//! Each takes a request and the time, and returns records to append and responses to send. The
//! broker supplies the clock and does all I/O.

mod bugs;
pub mod controller;
pub mod group;
pub mod image;
pub mod placement;
pub mod replica;
pub mod share;
pub mod txn;

#[cfg(test)]
mod simulation;

/// Truncates `s` to at most `max` bytes, at a character boundary.
fn clip(s: &str, max: usize) -> &str {
    &s[..s.floor_char_boundary(max)]
}
