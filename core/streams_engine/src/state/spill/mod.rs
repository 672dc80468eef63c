//! State beyond the memory budget.
//!
//! The spill file is scratch space, like swap. It has no name and ends with its process, so it may
//! hold uncommitted state. Changelogs and snapshots remain the only durable state.
//!
//! A store can therefore evict in the middle of a batch, where no commit is possible. The price is
//! that a restart loads the snapshot into a new file.
//!
//! Reads of a `TableStore` or `SortedStore` fall through to the file. Aggregates, windows, and
//! windowed and temporal joins have their own data structures, and use `ops::paging` instead.
//!
//! - `budget`: the accounting that decides which store evicts its entries.
//! - `pool`: the memory that a node lends to its queries.
//! - `disk`: the limits on the file's size.
//! - `tier`: the part of one store that is on disk.
//! - `file`: ordered tables and queues with a shared write buffer.
//! - `cached`: such a table with a write-back cache.

mod budget;
mod cached;
mod disk;
mod file;
mod pool;
mod size;
mod tier;

use super::lsm::Change;
pub(crate) use super::lsm::OnEntry;
#[doc(hidden)]
pub use budget::GrowthGuard;
pub use budget::MemoryBudget;
pub(crate) use budget::QueueCharge;
pub(crate) use cached::CachedTable;
pub use disk::DiskBudget;
pub use disk::{DiskGuard, DiskWrite};
pub(crate) use file::{SpillQueue, SpillTable};
#[doc(hidden)]
pub use pool::MemoryPool;
pub use size::{chunk_bytes, next_rows, value_bytes};
pub(crate) use tier::{ColdTier, TieredStore};

#[cfg(any(test, feature = "test-util"))]
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fault {
    /// The next block that is read from the file has a flipped bit.
    BitFlip,
    DiskFull,
    LostWrites,
    /// A planted bug: evicted changes never reach the changelog.
    DirtyKeyEvicted,
    /// A planted bug: a row reaches a group's index, but not its journal.
    IndexedRowUnlogged,
}

#[cfg(any(test, feature = "test-util"))]
thread_local!(pub static FAULT: std::cell::Cell<Option<Fault>> = const {
    std::cell::Cell::new(None)
});

#[cfg(any(test, feature = "test-util"))]
thread_local! {
    /// How many reads or writes succeed before `FAULT` strikes.
    pub(crate) static FAULT_DELAY: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

#[cfg(any(test, feature = "test-util"))]
impl Fault {
    pub(crate) fn strikes(self) -> bool {
        FAULT.get() == Some(self) && FAULT_DELAY.replace(FAULT_DELAY.get().saturating_sub(1)) == 0
    }
}
