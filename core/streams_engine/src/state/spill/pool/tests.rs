//! Loans from a pool: their limits, and their repayment.

use super::MemoryPool;
use crate::state::Store;
use crate::state::sorted::SortedStore;
use crate::state::spill::{DiskBudget, MemoryBudget};
use parking_lot::Mutex;
use std::cell::Cell;
use std::path::Path;
use std::sync::Arc;

const BUDGET_BYTES: usize = 64 << 10;
const VALUE: [u8; 1000] = [7; 1000];

thread_local!(static AVAILABLE_BYTES: Cell<usize> = const { Cell::new(usize::MAX) });

fn pool(unreserved_bytes: usize) -> Arc<MemoryPool> {
    let pool = MemoryPool::new(|| AVAILABLE_BYTES.get());
    pool.update(unreserved_bytes);
    pool
}

struct Query {
    budget: Arc<MemoryBudget>,
    store: SortedStore,
    keys: u32,
}

impl Query {
    fn new(pool: &Arc<MemoryPool>, dir: &Path) -> Query {
        let (dir, disk) = (Some(dir.to_owned()), DiskBudget::default());
        let budget = MemoryBudget::with_pool(BUDGET_BYTES, dir, disk, Some(pool.clone()));
        let mut store = SortedStore::default();
        store.set_budget(&budget, "s");
        Query { budget, store, keys: 0 }
    }

    fn grow(mut self, keys: u32) -> Query {
        for key in self.keys..self.keys + keys {
            self.store.put(&key.to_be_bytes(), &VALUE);
        }
        self.keys += keys;
        self.commit();
        self
    }

    fn commit(&mut self) {
        self.store.drain(&mut |_, _| {});
        self.budget.settle_loan();
    }

    fn assert_complete(&self) {
        for key in 0..self.keys {
            assert_eq!(self.store.get(&key.to_be_bytes()).unwrap().as_deref(), Some(&VALUE[..]));
        }
    }
}

#[test]
fn a_store_borrows_until_the_pool_is_empty_and_its_limits_stay() {
    let (dir, pool) = (tempfile::tempdir().unwrap(), pool(4 << 20));
    let limits = |b: &MemoryBudget| (b.result_bytes_max(), b.key_bytes_max(), b.step_bytes());
    let query = Query::new(&pool, dir.path()).grow(500);
    assert!(!query.budget.has_spilled());
    assert!((500_000..=2 << 20).contains(&pool.lent_bytes()));
    assert_eq!(limits(&query.budget), limits(&MemoryBudget::new(BUDGET_BYTES, None)));

    let query = query.grow(2000);
    assert!(query.budget.has_spilled());
    assert_eq!(pool.lent_bytes(), 0);
    query.assert_complete();
}

#[test]
fn the_largest_loan_is_recalled_for_new_budgets_or_for_the_system() {
    for is_system in [false, true] {
        AVAILABLE_BYTES.set(usize::MAX);
        let (dir, pool) = (tempfile::tempdir().unwrap(), pool(64 << 20));
        let mut queries = [100, 1000].map(|keys| Query::new(&pool, dir.path()).grow(keys));
        let lent_bytes = pool.lent_bytes();
        pool.update(2 * lent_bytes);
        assert!(queries.iter().all(|query| !query.budget.must_repay()));

        AVAILABLE_BYTES.set(if is_system { 0 } else { usize::MAX });
        pool.update(if is_system { 64 << 20 } else { lent_bytes });
        assert_eq!(queries.each_ref().map(|query| query.budget.must_repay()), [false, true]);
        queries.iter_mut().for_each(Query::commit);
        assert_eq!(queries.each_ref().map(|query| query.budget.has_spilled()), [false, true]);
        assert!(pool.lent_bytes() < lent_bytes / 4);
        queries.iter().for_each(Query::assert_complete);
    }
}

#[test]
fn a_store_that_shrinks_or_ends_repays_its_loan() {
    let (dir, pool) = (tempfile::tempdir().unwrap(), pool(64 << 20));
    let mut query = Query::new(&pool, dir.path()).grow(1000);
    query.store.clear();
    query.commit();
    assert_eq!(pool.lent_bytes(), 0);

    let query = query.grow(1000);
    assert!(!query.budget.has_spilled() && pool.lent_bytes() > 0);
    drop(query);
    assert_eq!(pool.lent_bytes(), 0);
}

#[test]
fn a_hundred_growing_queries_stay_within_the_limit() {
    let limit_bytes = 200 * BUDGET_BYTES;
    let (dir, pool) = (tempfile::tempdir().unwrap(), pool(limit_bytes - 100 * BUDGET_BYTES));
    let mut queries: Vec<_> = (0..100).map(|_| Query::new(&pool, dir.path())).collect();
    let mut peak_lent_bytes = 0;
    for _ in 0..20 {
        queries = queries.into_iter().map(|query| query.grow(10)).collect();
        let resident_bytes: usize = queries.iter().map(|query| query.store.bytes()).sum();
        assert!(resident_bytes <= limit_bytes, "{resident_bytes}");
        peak_lent_bytes = peak_lent_bytes.max(pool.lent_bytes());
    }
    assert_eq!(peak_lent_bytes, 50 * BUDGET_BYTES);
    queries.iter().for_each(Query::assert_complete);
}

#[test]
fn the_guard_sees_the_stores_grow_in_small_steps() {
    let (dir, pool) = (tempfile::tempdir().unwrap(), pool(0));
    let (query, demands) = (Query::new(&pool, dir.path()), Arc::new(Mutex::new(vec![0])));
    let seen = demands.clone();
    query.budget.set_guard(Arc::new(move |bytes| {
        seen.lock().push(bytes);
        Ok(())
    }));
    let query = query.grow(12);
    assert!(!query.budget.has_spilled());

    let demands = demands.lock();
    assert!(demands.windows(2).all(|pair| pair[1] - pair[0] > BUDGET_BYTES / 64), "{demands:?}");
    assert!(demands.len() > 2, "{demands:?}");
    assert!(query.budget.demand_bytes() <= demands[demands.len() - 1] + BUDGET_BYTES / 64);
}
