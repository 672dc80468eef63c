//! State stores: the interface between operators and changelogs, and shared data structures.
//!
//! Whatever its in-memory form, a store is a map of byte keys to byte values. Invariant: applying
//! all drained changes in order to an empty store reproduces the original, except for expired
//! entries.
//!
//! `SortedStore` spills by itself. The owner of a [`TableStore`] must call `enforce_budget` as it
//! writes, and read with `lookup`, because `get` misses spilled entries. `ops/paging` pages any
//! other store. `rows` encodes columns as keys and values.

pub mod lsm;
pub mod packed;
pub mod rows;
pub mod snapshot;
pub mod sorted;
pub mod spill;
pub mod table;

pub use rows::{Layout, Rows};
use spill::MemoryBudget;
use std::sync::Arc;
pub use table::{DirtySlots, KeyIndex, TableStore};
use wellhead_base::Result;

/// Receives a changed key with its value, or None for a tombstone.
pub type OnKey<'a> = dyn FnMut(&[u8], Option<&[u8]>) + 'a;

/// A state store that can be logged to a changelog and restored from it.
pub trait Store: Send {
    /// Reports each key that changed since the last call, with its current value. A store that has
    /// spilled may report earlier values first.
    fn drain(&mut self, each: &mut OnKey<'_>);
    /// Restores a drained or scanned entry, without marking it as changed.
    fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()>;
    /// Visits every entry.
    fn scan(&self, each: &mut dyn FnMut(&[u8], &[u8]));
    fn clear(&mut self);
    /// The estimated memory usage.
    fn bytes(&self) -> usize;
    /// How much more a store of size `bytes` may need at once, to double its arrays or to emit.
    fn headroom_bytes(&self, bytes: usize) -> usize {
        bytes
    }
    /// The stream time in milliseconds, if the store has one. `set_time` restores it before any
    /// input.
    fn time(&self) -> Option<i64> {
        None
    }
    fn set_time(&mut self, _time: i64) {}
    /// The bound from which closed windows are complete in the changelog. Earlier ones are not
    /// restored. None if the store logs no closed windows.
    fn retained_since(&self) -> Option<i64> {
        None
    }
    /// Called after `set_time` and before any input. None: an earlier release, with a shorter
    /// retention, wrote the changelog.
    fn set_retained_since(&mut self, _since: Option<i64>) {}
    /// Clears the store and sets its `time` and `retained_since`.
    fn reset_to(&mut self, (time, since): (Option<i64>, Option<i64>)) {
        self.clear();
        time.inspect(|time| self.set_time(*time));
        self.set_retained_since(since);
    }
    /// Makes an empty store spill beyond the budget. Returns false if it cannot do so by itself.
    fn set_budget(&mut self, _budget: &Arc<MemoryBudget>, _name: &str) -> bool {
        false
    }
}
