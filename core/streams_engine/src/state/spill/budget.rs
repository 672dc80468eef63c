//! The memory budget of an application (`state.max.bytes`).
//!
//! | share | use |
//! |---|---|
//! | 5/8; 1/4 after the first eviction | the stores, with room for the growing one to double its arrays or emit a window |
//! | 1/11 | the block cache, mostly for the runs' indexes |
//! | 1/32; 1/16 once the stores have shrunk | the write buffer |
//! | 1/16 | the runs' Bloom filters |
//! | 1/16; up to 1/4 beside small stores | rows that wait for a task, a repartition or the producer |
//! | 1/32 each | a batch of loaded entries, a consumer's queue, the producer's queue, output during a commit |
//! | 1/64 | the rows of one operator call |
//!
//! `run::client_config` applies the shares of the clients. The store that crosses the limit evicts.
//! If it had far less than an equal share, larger stores evict too. Sizes are estimates, which
//! `spill_tests` checks against the allocator. Until the first eviction, a loan from the node's
//! `pool` adds to the stores' share.
//!
//! Expressions, UNNEST, joins and repartitions work in steps, so a batch may expand to many times
//! the budget. What cannot be divided may take an eighth of the budget, but at least 2 MiB. That is
//! a row with its intermediate values and its copies in windows, and also:
//! - the result or the ranking of one group;
//! - the computed sort keys, lookup keys or OVER arguments of one step;
//! - in one partition of an OVER window, the rows that tie or leave a frame together, or the lists
//!   of eight rows.
//!
//! For one row, the functions of an expression may read 128 times that size, which bounds the CPU
//! time of nested lambdas. Waiting rows that cannot spill may take four times that size.
//!
//! Not counted are about 2 MiB for threads and connections and, after a crash under at-least-once
//! processing, the keys of the unfinished commit.

use super::disk::DiskBudget;
use super::file::{SpillFile, SpillTable};
use super::pool::{Loan, MemoryPool};
use crate::advice::FrontEnd;
use std::fmt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use wellhead_base::error::Budget;
use wellhead_base::{Error, Result};

/// The largest ordinary record must not fail under a small budget.
fn result_bytes_min() -> usize {
    crate::test_limits::choose(2 << 20, 256 << 10)
}

const STEP_BYTES_MIN: usize = 64 << 10;

/// Learns `MemoryBudget::demand_bytes` as the stores grow. It may block while its node is full.
#[doc(hidden)]
pub type GrowthGuard = Arc<dyn Fn(usize) -> Result<()> + Send + Sync>;

pub struct MemoryBudget {
    max_bytes: usize,
    can_spill: bool,
    pub(super) file: Arc<SpillFile>,
    used_bytes: AtomicUsize,
    queued_bytes: AtomicUsize,
    stores: AtomicUsize,
    pub(super) spilled_stores: AtomicUsize,
    /// How often a store had to evict although it used far less than an equal share.
    starvations: AtomicUsize,
    has_backlog: AtomicBool,
    /// The binary logarithm of the number of threads that run tasks now, rounded up.
    thread_shift: AtomicU32,
    loan: Option<Loan>,
    /// The pool has lent less than was asked, so only a store that must evict asks again.
    is_pool_short: AtomicBool,
    guard: OnceLock<GrowthGuard>,
    /// The least demand since the last call of the guard.
    guarded_bytes: AtomicUsize,
}

impl MemoryBudget {
    /// Without `dir`, state beyond the budget is an error.
    pub fn new(max_bytes: usize, dir: Option<PathBuf>) -> Arc<MemoryBudget> {
        MemoryBudget::with_disk(max_bytes, dir, DiskBudget::default())
    }

    pub fn with_disk(
        max_bytes: usize,
        dir: Option<PathBuf>,
        disk: DiskBudget,
    ) -> Arc<MemoryBudget> {
        MemoryBudget::with_pool(max_bytes, dir, disk, None)
    }

    #[doc(hidden)]
    pub fn with_pool(
        max_bytes: usize,
        dir: Option<PathBuf>,
        disk: DiskBudget,
        pool: Option<Arc<MemoryPool>>,
    ) -> Arc<MemoryBudget> {
        debug_assert!(pool.is_none() || dir.is_some(), "a recalled loan is repaid by spilling");
        Arc::new(MemoryBudget {
            max_bytes,
            can_spill: dir.is_some(),
            file: SpillFile::new(dir.unwrap_or_default(), max_bytes, disk),
            used_bytes: AtomicUsize::new(0),
            queued_bytes: AtomicUsize::new(0),
            stores: AtomicUsize::new(0),
            spilled_stores: AtomicUsize::new(0),
            starvations: AtomicUsize::new(0),
            has_backlog: AtomicBool::new(false),
            thread_shift: AtomicU32::new(0),
            loan: pool.map(Loan::new),
            is_pool_short: AtomicBool::new(false),
            guard: OnceLock::new(),
            guarded_bytes: AtomicUsize::new(0),
        })
    }

    #[doc(hidden)]
    pub fn set_guard(&self, guard: GrowthGuard) {
        assert!(self.guard.set(guard).is_ok(), "a budget has one guard");
    }

    /// Calls the guard each time the demand has grown by a 64th of the budget.
    fn guard_growth(&self) -> Result<()> {
        let Some(guard) = self.guard.get() else { return Ok(()) };
        let (demand, guarded) = (self.demand_bytes(), self.guarded_bytes.load(Relaxed));
        if demand > guarded + self.max_bytes / 64 {
            self.guarded_bytes.store(demand, Relaxed);
            return guard(demand);
        }
        self.guarded_bytes.store(demand.min(guarded), Relaxed);
        Ok(())
    }

    pub(crate) fn front_end(&self) -> &FrontEnd {
        self.file.front_end()
    }

    /// How much an operator may load or add before the budget is checked again.
    pub fn batch_bytes(&self) -> usize {
        self.thread_share(self.max_bytes / 32)
    }

    /// The largest encoded state of one key that is loaded from disk.
    pub(crate) fn key_bytes_max(&self) -> usize {
        (self.max_bytes / 8).max(128 << 10)
    }

    /// How many bytes of rows an operator should receive or emit at once.
    pub(crate) fn step_bytes(&self) -> usize {
        self.thread_share(self.max_bytes / 64).max(STEP_BYTES_MIN)
    }

    /// How many threads may run tasks. Once the stores are nearly full, one is enough: spilled
    /// state is behind one lock.
    pub(crate) fn threads_max(&self) -> usize {
        let is_full =
            self.has_spilled() || self.used_bytes.load(Relaxed) > self.limit_bytes() / 4 * 3;
        if is_full { 1 } else { (self.max_bytes / 64 / STEP_BYTES_MIN).max(1) }
    }

    /// Divides the batches and steps among this many threads.
    pub(crate) fn set_running_threads(&self, threads: usize) {
        self.thread_shift.store(threads.next_power_of_two().ilog2(), Relaxed);
    }

    pub(crate) fn thread_share(&self, bytes: usize) -> usize {
        bytes >> self.thread_shift.load(Relaxed)
    }

    /// Lets one thread at a time go on, unless every thread's store could take this much more.
    fn await_room(&self, bytes: usize) {
        let taken = self.used_bytes.load(Relaxed) + self.queue_excess_bytes();
        let free = self.limit_bytes().saturating_sub(taken);
        if bytes >= self.thread_share(free) {
            wellhead_expr::limits::await_permit();
        }
    }

    /// The largest result that cannot be divided into steps. It is copied a few times.
    pub(crate) fn result_bytes_max(&self) -> usize {
        (self.max_bytes / 8).max(result_bytes_min())
    }

    /// Whether this many more bytes must wait on disk. Queues may borrow from small stores.
    pub(crate) fn must_spill_queued(&self, bytes: usize) -> bool {
        let unused = (self.max_bytes / 4).saturating_sub(self.used_bytes.load(Relaxed));
        self.can_spill && self.queued_bytes.load(Relaxed) + bytes > unused.max(self.queue_bytes())
    }

    /// Limits the queued rows that cannot spill, and the index of those that have.
    pub(crate) fn check_queues(&self, topic: &str) -> Result<()> {
        if self.queued_bytes.load(Relaxed) <= 4 * self.result_bytes_max() {
            return Ok(());
        }
        let remedy = if self.can_spill { "lower poll.records" } else { "set state.dir" };
        let budget = self.front_end().choose(&format!("budget, {remedy}"), "query's option memory");
        let text = format!(
            "the rows that wait for {topic} exceed the memory budget ({self:?}). Raise the \
             {budget}, or use more selective keys or shorter windows"
        );
        Err(Error::over_budget(Budget::Memory, text))
    }

    /// Whether the stores may keep a key group that would be loaded again at once.
    pub(crate) fn has_room_for_large_group(&self) -> bool {
        self.used_bytes.load(Relaxed) <= self.max_bytes / 2
    }

    /// The memory of stores and queues, or the whole budget once a store has spilled.
    pub fn demand_bytes(&self) -> usize {
        let used = self.used_bytes.load(Relaxed) + self.queued_bytes.load(Relaxed);
        if self.has_spilled() { self.max_bytes } else { used }
    }

    /// Whether the last step left a part of its input, so that the next continues the same batch.
    pub(crate) fn has_backlog(&self) -> bool {
        self.has_backlog.load(Relaxed)
    }

    pub(crate) fn set_backlog(&self, has_backlog: bool) {
        self.has_backlog.store(has_backlog, Relaxed);
    }

    pub fn has_spilled(&self) -> bool {
        self.spilled_stores() > 0
    }

    pub fn spilled_stores(&self) -> usize {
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

    /// Whether a block of the spill file failed its checksum. A restore repairs that.
    pub fn is_damaged(&self) -> bool {
        self.file.is_damaged()
    }

    fn queue_bytes(&self) -> usize {
        self.max_bytes / 16
    }

    /// What the queues take from the share of the stores.
    fn queue_excess_bytes(&self) -> usize {
        self.queued_bytes.load(Relaxed).saturating_sub(self.queue_bytes())
    }

    /// The share of all stores.
    fn limit_bytes(&self) -> usize {
        self.own_limit_bytes() + self.usable_loan_bytes()
    }

    /// Once the stores spill, the rest is needed for the file's buffers and merges, and for the
    /// fragmentation that evictions cause.
    fn own_limit_bytes(&self) -> usize {
        self.max_bytes / 8 * if self.has_spilled() { 2 } else { 5 }
    }

    fn share_bytes(&self) -> usize {
        self.limit_bytes() / self.stores.load(Relaxed)
    }
}

/// The loan.
impl MemoryBudget {
    #[doc(hidden)]
    pub fn has_loan(&self) -> bool {
        self.loan.as_ref().is_some_and(|loan| loan.bytes() > 0)
    }

    /// Whether the stores occupy a loan that they may no longer use. They evict in the next drain.
    #[doc(hidden)]
    pub fn must_repay(&self) -> bool {
        self.has_loan()
            && self.usable_loan_bytes() == 0
            && self.used_bytes.load(Relaxed) > self.own_limit_bytes()
    }

    /// Repays what the stores no longer need, if that is at least half of the loan.
    #[doc(hidden)]
    pub fn settle_loan(&self) {
        let Some(loan) = self.loan.as_ref().filter(|loan| loan.bytes() > 0) else { return };
        // A store that stays in memory needs its headroom, and the margin of `borrow`.
        let factor = if self.usable_loan_bytes() > 0 { 4 } else { 1 };
        let needed =
            (factor * self.used_bytes.load(Relaxed)).saturating_sub(self.own_limit_bytes());
        if needed <= loan.bytes() / 2 {
            loan.lower_to(needed);
            self.is_pool_short.store(false, Relaxed);
        }
    }

    /// Borrows for stores that need this much. It does so early, because stores near their limit
    /// get only one thread.
    fn borrow(&self, needed_bytes: usize) {
        let Some(loan) = &self.loan else { return };
        let quarters = if self.is_pool_short.load(Relaxed) { 4 } else { 3 };
        if needed_bytes > self.limit_bytes() / 4 * quarters && !self.has_spilled() {
            let wanted = needed_bytes.saturating_mul(2).saturating_sub(self.own_limit_bytes());
            self.is_pool_short.store(!loan.raise_to(wanted), Relaxed);
        }
    }

    fn usable_loan_bytes(&self) -> usize {
        match &self.loan {
            Some(loan) if !self.has_spilled() => loan.usable_bytes(),
            _ => 0,
        }
    }
}

impl fmt::Debug for MemoryBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "state.max.bytes={}", self.max_bytes)
    }
}

/// The memory of rows or records that wait in a queue.
pub(crate) struct QueueCharge {
    pub budget: Arc<MemoryBudget>,
    bytes: usize,
}

impl QueueCharge {
    pub fn new(budget: &Arc<MemoryBudget>, bytes: usize) -> QueueCharge {
        budget.queued_bytes.fetch_add(bytes, Relaxed);
        QueueCharge { budget: budget.clone(), bytes }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn resize(&mut self, bytes: usize) {
        // In one step, so that no other thread sees both sizes.
        let growth = bytes.wrapping_sub(std::mem::replace(&mut self.bytes, bytes));
        self.budget.queued_bytes.fetch_add(growth, Relaxed);
    }
}

impl Drop for QueueCharge {
    fn drop(&mut self) {
        self.budget.queued_bytes.fetch_sub(self.bytes, Relaxed);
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

    /// Records the store's size. Returns whether the store must evict its entries, because it or
    /// its `Store::headroom_bytes` do not fit.
    pub fn resize(&mut self, bytes: usize, headroom_bytes: usize) -> Result<bool> {
        self.budget.await_room(bytes.saturating_sub(self.bytes) + headroom_bytes);
        self.release();
        self.bytes = bytes;
        let budget = &self.budget;
        let used = budget.used_bytes.fetch_add(bytes, Relaxed) + bytes;
        budget.file.enlarge_buffer(budget.has_spilled() && used <= budget.limit_bytes());
        budget.guard_growth()?;

        let needed = used + budget.queue_excess_bytes() + headroom_bytes;
        budget.borrow(needed);
        if needed <= budget.limit_bytes() || bytes <= budget.share_bytes() / 16 {
            return Ok(self.must_yield());
        }

        if !budget.can_spill && used > budget.max_bytes / 4 * 3 {
            let remedy = "Change that, or raise the budget";
            return Err(self.exceeded(Budget::Memory, "state.dir is not set", remedy));
        }
        if budget.can_spill && bytes < budget.share_bytes() / 4 {
            self.starvations_seen = budget.starvations.fetch_add(1, Relaxed) + 1;
        }
        Ok(budget.can_spill)
    }

    /// Whether the store must evict its entries for a smaller one's sake, or to repay the loan.
    pub fn must_yield(&mut self) -> bool {
        let budget = &self.budget;
        let starvations = budget.starvations.load(Relaxed);
        let has_starved = std::mem::replace(&mut self.starvations_seen, starvations) != starvations;
        (has_starved || budget.must_repay()) && self.bytes > budget.share_bytes() / 2
    }

    pub fn release(&mut self) {
        self.budget.used_bytes.fetch_sub(std::mem::take(&mut self.bytes), Relaxed);
    }

    pub fn exceeded(&self, budget: Budget, reason: &str, remedy: &str) -> Error {
        let text = format!(
            "store {} exceeds the memory budget (state.max.bytes={}) and cannot spill to disk, \
             because {reason}. {remedy}",
            self.store, self.budget.max_bytes
        );
        Error::over_budget(budget, text)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.release();
        self.budget.stores.fetch_sub(1, Relaxed);
    }
}
