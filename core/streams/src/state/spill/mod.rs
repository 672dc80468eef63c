//! State beyond the memory budget; docs/internals/spilling.md has the design.
//!
//! The spill file is scratch space, like swap. It has no name and ends with its process, so it may
//! hold uncommitted state. Changelogs and snapshots remain the only durable state.
//!
//! - `budget`: the accounting that decides which store evicts its entries.
//! - `tier`: the part of one store that is on disk.
//! - `file`: ordered tables and queues with a shared write buffer.
//! - `filter`: a Bloom filter of their keys.
//! - `btree`: redb, with page checksums.

#[cfg_attr(not(feature = "spill"), path = "disabled.rs")]
mod btree;
mod budget;
mod file;
mod filter;
mod size;
mod tier;

pub use budget::MemoryBudget;
pub(crate) use budget::QueueCharge;
pub(crate) use file::{SpillQueue, SpillTable};
pub(crate) use size::{chunk_bytes, next_rows, value_bytes};
pub(crate) use tier::{ColdTier, TieredStore};

/// Visits an entry. Returns whether the scan continues.
pub(crate) type OnEntry<'a> = dyn FnMut(&[u8], &[u8]) -> wellhead_base::Result<bool> + 'a;

/// A key with its value, or None for a tombstone.
type Change<'a> = (&'a [u8], Option<&'a [u8]>);

#[cfg(all(test, feature = "spill"))]
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Fault {
    /// The next page that is read from the file has a flipped bit.
    BitFlip,
    DiskFull,
    /// A planted bug: evicted changes never reach the changelog.
    DirtyKeyEvicted,
}

#[cfg(all(test, feature = "spill"))]
thread_local!(pub(crate) static FAULT: std::cell::Cell<Option<Fault>> = const {
    std::cell::Cell::new(None)
});
