//! A log-structured merge tree (O'Neil et al., 1996) for scratch data. It has no log, no threads
//! and no recovery, and its memory is that of its block cache and filters.
//!
//! The libraries do not fit this job. A B-tree such as redb rewrites a 4 KiB page for each
//! scattered update. The LSM tree fjall needs threads, and is fast only with its filters and
//! indexes in memory, where no budget bounds them.
//!
//! - `extent`: the unlinked file, and checksummed byte streams in it.
//! - `block`: sorted blocks, and their cache.
//! - `run`: an immutable sorted run with a multi-level index.
//! - `filter`: a run's Bloom filter.
//! - `tree`: a stack of runs, which are merged incrementally.
//! - `gaps`: the key ranges that scans have found to hold only tombstones.

mod block;
mod extent;
mod filter;
mod gaps;
mod run;
#[cfg(test)]
mod tests;
mod tree;

pub(crate) use block::compare;
pub(crate) use extent::ExtentChain;
pub use extent::ExtentFile;
#[cfg(test)]
pub(crate) use extent::IO_BYTES;
pub use tree::{LsmSnapshot, LsmTree};

/// Visits an entry. Returns whether the scan continues.
pub type OnEntry<'a> = dyn FnMut(&[u8], &[u8]) -> wellhead_base::Result<bool> + 'a;

/// A key with its value, or None for a tombstone.
pub type Change<'a> = (&'a [u8], Option<&'a [u8]>);
