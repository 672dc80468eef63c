//! The memory budget that all stores of an application share (`state.max.bytes`).
//!
//! Stores may use three quarters of it, including the room that the growing store needs to double
//! its arrays. The rest is for the page cache, the write buffer and one batch of loaded entries.

use super::file::{SpillFile, SpillTable};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use wellhead_base::{Code, Error, Result};

/// The output of an ordinary poll must not fail under a small budget.
const OUTPUT_BYTES_MIN: usize = if cfg!(test) { 1 << 20 } else { 64 << 20 };

pub struct MemoryBudget {
    max_bytes: usize,
    can_spill: bool,
    file: Arc<SpillFile>,
    used_bytes: AtomicUsize,
    stores: AtomicUsize,
    pub(super) spilled_stores: AtomicUsize,
    /// How often a store had to evict although it used far less than an equal share.
    starvations: AtomicUsize,
}

impl MemoryBudget {
    /// Without `dir`, state beyond the budget is an error.
    pub(crate) fn new(max_bytes: usize, dir: Option<PathBuf>) -> Arc<MemoryBudget> {
        Arc::new(MemoryBudget {
            max_bytes,
            can_spill: cfg!(feature = "spill") && dir.is_some(),
            file: SpillFile::new(
                dir.unwrap_or_default(),
                max_bytes / 16,
                (max_bytes / 32).max(8192),
            ),
            used_bytes: AtomicUsize::new(0),
            stores: AtomicUsize::new(0),
            spilled_stores: AtomicUsize::new(0),
            starvations: AtomicUsize::new(0),
        })
    }

    /// How much an operator may load or add before the budget is checked again.
    pub(crate) fn batch_bytes(&self) -> usize {
        self.max_bytes / 32
    }

    /// The largest encoded state of one key that is loaded from disk.
    pub(crate) fn key_bytes_max(&self) -> usize {
        (self.max_bytes / 8).max(128 << 10)
    }

    /// How much output may wait in memory before it spills.
    pub(crate) fn output_bytes_max(&self) -> Option<usize> {
        self.can_spill
            .then(|| if self.has_spilled() { self.batch_bytes() } else { self.max_bytes / 4 })
    }

    /// Limits output that cannot spill. `of` names its store or destination.
    pub(crate) fn check_output(&self, of: &str, bytes: usize) -> Result<()> {
        if bytes <= self.max_bytes.max(OUTPUT_BYTES_MIN) {
            return Ok(());
        }
        let text = format!(
            "{of}: the results of one batch exceed the memory budget ({self:?}). Raise the \
             budget, lower poll.records, or use more selective keys or shorter windows"
        );
        Err(Error::new(Code::CRIT_SYS_RESOURCE, text))
    }

    pub(crate) fn has_spilled(&self) -> bool {
        self.spilled_stores() > 0
    }

    pub(crate) fn spilled_stores(&self) -> usize {
        self.spilled_stores.load(Relaxed)
    }

    pub(crate) fn table(&self) -> SpillTable {
        self.file.table()
    }

    /// Returns the first error of a call that could not return it. After one, the state is
    /// incomplete and must not be committed.
    pub(crate) fn check(&self) -> Result<()> {
        self.file.check()
    }

    /// Keeps an error for `check`.
    pub(crate) fn latch(&self, result: Result<()>) {
        result.unwrap_or_else(|e| self.file.latch(e));
    }

    /// Whether a page of the spill file failed its checksum. A restore repairs that.
    pub(crate) fn is_damaged(&self) -> bool {
        self.file.is_damaged()
    }

    fn limit_bytes(&self) -> usize {
        self.max_bytes / 4 * 3
    }

    fn share_bytes(&self) -> usize {
        self.limit_bytes() / self.stores.load(Relaxed)
    }
}

impl fmt::Debug for MemoryBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "state.max.bytes={}", self.max_bytes)
    }
}

/// The memory that one store of one task has charged to the budget.
pub(crate) struct Reservation {
    pub budget: Arc<MemoryBudget>,
    pub store: String,
    bytes: usize,
    starvations_seen: usize,
}

impl Reservation {
    pub fn new(budget: &Arc<MemoryBudget>, store: &str) -> Reservation {
        budget.stores.fetch_add(1, Relaxed);
        let starvations_seen = budget.starvations.load(Relaxed);
        Reservation { budget: budget.clone(), store: store.to_owned(), bytes: 0, starvations_seen }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// How much the store may grow before it must call `resize`.
    pub fn slack_bytes(&self) -> usize {
        (self.budget.share_bytes() / 32).max(self.bytes / 16)
    }

    /// Records the store's size. Returns whether the store must evict its entries.
    pub fn resize(&mut self, bytes: usize) -> Result<bool> {
        self.release();
        self.bytes = bytes;
        let budget = &self.budget;
        let used = budget.used_bytes.fetch_add(bytes, Relaxed) + bytes;
        if used + bytes <= budget.limit_bytes() || bytes <= budget.share_bytes() / 16 {
            return Ok(self.must_yield());
        }
        if !budget.can_spill && used > budget.max_bytes {
            return Err(self.exceeded(if cfg!(feature = "spill") {
                "state.dir is not set"
            } else {
                "this build lacks the Cargo feature `spill`"
            }));
        }
        if budget.can_spill && bytes < budget.share_bytes() / 4 {
            self.starvations_seen = budget.starvations.fetch_add(1, Relaxed) + 1;
        }
        Ok(budget.can_spill)
    }

    /// Whether the store must evict its entries for the sake of a smaller one.
    pub fn must_yield(&mut self) -> bool {
        let starvations = self.budget.starvations.load(Relaxed);
        std::mem::replace(&mut self.starvations_seen, starvations) != starvations
            && self.bytes > self.budget.share_bytes() / 2
    }

    pub fn release(&mut self) {
        self.budget.used_bytes.fetch_sub(std::mem::take(&mut self.bytes), Relaxed);
    }

    pub fn exceeded(&self, reason: &str) -> Error {
        let text = format!(
            "store {} exceeds the memory budget (state.max.bytes={}) and cannot spill to disk, \
             because {reason}. Change that, or raise the budget",
            self.store, self.budget.max_bytes
        );
        Error::new(Code::CRIT_SYS_RESOURCE, text)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.release();
        self.budget.stores.fetch_sub(1, Relaxed);
    }
}
