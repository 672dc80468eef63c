//! Follows log files through rotation, like `tail -F` with stored positions.
//!
//! In each poll, the `tracker` lists the files (`listing`, `search`), finds the file of each
//! position by inode and `content` (`rotation`, `copies`), and reads whole lines (`position`). It
//! compares states instead of watching events, so a rotation while the follower was stopped is no
//! special case.

mod content;
mod copies;
mod follower;
mod listing;
mod names;
mod open_files;
mod pattern;
mod position;
mod rotation;
mod search;
#[cfg(test)]
mod tests;
mod tracker;

pub use follower::{Batch, Follower};
