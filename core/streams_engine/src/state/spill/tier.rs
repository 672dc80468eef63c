//! The cold tier of one store: its changelog entries in the spill file.
//!
//! Invariants, once the store has spilled:
//!
//! - The table, overlaid with the undrained changes in memory, is the store's state.
//! - Every change reaches the changelog, in order: an eviction queues the changes that it drains.
//!
//! An eviction empties the store, and writes its changes to both the table and that queue. A commit
//! also writes the changes to the table, but leaves them cached. A restore writes directly to the
//! table.

use super::budget::{MemoryBudget, Reservation};
use super::file::{SpillQueue, SpillTable, put_change, take_change};
use crate::state::{OnKey, Store};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use wellhead_base::Result;

pub(crate) struct ColdTier {
    pub memory: Reservation,
    pub entries: SpillTable,
    pub spilled: bool,
    /// Evicted changes that the changelog does not have yet.
    unlogged: SpillQueue,
}

/// Writes a changelog entry to the table.
type Write<'a> = dyn FnMut(&mut SpillTable, &[u8], Option<&[u8]>) + 'a;

impl ColdTier {
    pub fn new(budget: &Arc<MemoryBudget>, store: &str) -> ColdTier {
        ColdTier {
            memory: Reservation::new(budget, store),
            entries: budget.table(),
            spilled: false,
            unlogged: SpillQueue::new(budget),
        }
    }

    pub fn budget(&self) -> &MemoryBudget {
        &self.memory.budget
    }

    /// Moves all entries of `hot` to disk. `changed`: it may have undrained changes.
    pub fn evict(&mut self, hot: &mut dyn Store, changed: bool, write: &mut Write<'_>) {
        let mut block = Vec::new();
        if changed {
            hot.drain(&mut |key, value| {
                if self.spilled {
                    write(&mut self.entries, key, value);
                }
                #[cfg(any(test, feature = "test-util"))]
                if super::FAULT.get() == Some(super::Fault::DirtyKeyEvicted) {
                    return;
                }
                put_change(&mut block, (key, value));
                if block.len() >= SpillQueue::BLOCK_BYTES {
                    self.unlogged.push(&block);
                    block.clear();
                }
            });
        }
        if !block.is_empty() {
            self.unlogged.push(&block);
        }
        if !self.spilled {
            tracing::info!(
                target: "wellhead_streams::state::spill::tier",
                "store {} spills to disk ({:?})", self.memory.store, self.budget()
            );
            hot.scan(&mut |key, value| write(&mut self.entries, key, Some(value)));
            self.spilled = true;
            self.budget().spilled_stores.fetch_add(1, Relaxed);
        }
        let time = (hot.time(), hot.retained_since());
        hot.reset_to(time);
        self.memory.release();
    }

    /// Reports the evicted changes, then those of `hot`, which are also written to disk.
    pub fn drain(&mut self, hot: &mut dyn Store, write: &mut Write<'_>, each: &mut OnKey<'_>) {
        if !self.spilled {
            return hot.drain(each);
        }
        let replayed = self.drain_unlogged(each);
        self.budget().latch(replayed);
        hot.drain(&mut |key, value| {
            write(&mut self.entries, key, value);
            each(key, value);
        });
    }

    /// `drain` for a store whose keys are those of the table. An idle store yields its memory here.
    pub fn drain_verbatim(&mut self, hot: &mut dyn Store, each: &mut OnKey<'_>) {
        self.drain(hot, &mut SpillTable::put, each);
        if self.memory.must_yield() {
            self.evict(hot, false, &mut SpillTable::put);
        }
    }

    /// Evicts the entries of such a store if the budget requires it.
    fn enforce_budget(&mut self, hot: &mut dyn Store) -> Result<()> {
        let bytes = hot.bytes();
        // The first eviction fills the file's buffers before it frees anything.
        if self.memory.resize(bytes, hot.headroom_bytes(bytes).max(bytes / 4))? {
            self.evict(hot, true, &mut SpillTable::put);
        }
        self.budget().check()
    }

    /// Restores an entry of such a store.
    pub fn apply(&mut self, hot: &mut dyn Store, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        if !self.spilled {
            hot.apply(key, value)?;
            return if self.is_stale(hot.bytes()) { self.enforce_budget(hot) } else { Ok(()) };
        }
        if hot.bytes() > 0 {
            self.evict(hot, true, &mut SpillTable::put);
        }
        self.entries.put(key, value);
        self.budget().check()
    }

    /// Whether a store of this size must call `enforce_budget`.
    fn is_stale(&self, bytes: usize) -> bool {
        bytes.abs_diff(self.memory.bytes()) > self.budget().batch_bytes() / 1024
    }

    pub fn clear(&mut self) {
        *self = ColdTier::new(&self.memory.budget, &self.memory.store);
    }

    fn drain_unlogged(&mut self, each: &mut OnKey<'_>) -> Result<()> {
        while let Some(block) = self.unlogged.pop()? {
            let mut rest = &block[..];
            while !rest.is_empty() {
                let (key, value) = take_change(&mut rest)?;
                each(key, value);
            }
        }
        Ok(())
    }
}

impl Drop for ColdTier {
    fn drop(&mut self) {
        self.budget().spilled_stores.fetch_sub(usize::from(self.spilled), Relaxed);
    }
}

/// A store that owns its cold tier, and whose reads fall through to it.
pub(crate) trait TieredStore: Store + Default {
    fn cold(&self) -> Option<&ColdTier>;
    fn cold_mut(&mut self) -> &mut Option<Box<ColdTier>>;

    fn spilled(&self) -> Option<&ColdTier> {
        self.cold().filter(|cold| cold.spilled)
    }

    /// Calls the cold tier, with the rest of the store as its hot tier.
    fn with_cold<T>(&mut self, act: impl FnOnce(&mut ColdTier, &mut Self) -> T) -> Option<T> {
        let mut cold = self.cold_mut().take()?;
        let result = act(&mut cold, self);
        *self.cold_mut() = Some(cold);
        Some(result)
    }

    /// Moves the entries to disk if the budget requires it. A writer calls it after each row or
    /// batch.
    #[inline]
    fn enforce_budget(&mut self) -> Result<()> {
        if self.cold().is_none_or(|cold| !cold.is_stale(self.bytes())) {
            return Ok(());
        }
        self.with_cold(|cold, hot| cold.enforce_budget(hot)).unwrap_or(Ok(()))
    }

    fn clear_tiers(&mut self) {
        *self.cold_mut() = std::mem::take(self).cold_mut().take();
        self.with_cold(|cold, _| cold.clear());
    }
}
