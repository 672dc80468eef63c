//! The limits on concurrent requests. Each kind has its own pool, so none can starve another.

use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use wellhead_base::lock::Mutex;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Pool {
    Requests,
    /// Searches, queries and downloads.
    Scans,
    LiveSearches,
    PushQueries,
}

/// In the order of [`Pool`].
const SLOTS_MAX: [u32; 4] = [32, 8, 32, 8];

#[derive(Clone)]
pub struct Pools([Arc<Semaphore>; 4]);

impl Pools {
    pub fn new() -> Pools {
        Pools(SLOTS_MAX.map(|slots| Arc::new(Semaphore::new(slots as usize))))
    }

    pub async fn acquire(&self, pool: Pool) -> Slot {
        let permit = self.0[pool as usize].clone().acquire_owned().await;
        let held = Mutex::new((pool, permit.expect("a pool is never closed")));
        Slot { pools: self.clone(), held }
    }

    pub async fn wait_for_queries(&self) {
        for pool in [Pool::Scans, Pool::PushQueries] {
            let _ = self.0[pool as usize].acquire_many(SLOTS_MAX[pool as usize]).await;
        }
    }
}

pub struct Slot {
    pools: Pools,
    held: Mutex<(Pool, OwnedSemaphorePermit)>,
}

impl Slot {
    pub fn pool(&self) -> Pool {
        self.held.lock().0
    }

    /// Does nothing if that pool is full.
    pub fn move_to(&self, pool: Pool) {
        if let Ok(permit) = self.pools.0[pool as usize].clone().try_acquire_owned() {
            *self.held.lock() = (pool, permit);
        }
    }
}
