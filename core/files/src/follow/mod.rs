//! Follows log files through rotation, like `tail -F` with stored positions.
//!
//! Each poll lists the directories (`listing`), finds the file of each position by inode and
//! `content` (`rotation`), and reads whole lines (`position`). It compares states instead of
//! watching events, so a rotation while the follower was stopped is no special case.

mod content;
mod follower;
mod listing;
mod position;
mod rotation;
#[cfg(test)]
mod tests;

pub use follower::{Batch, Follower};
