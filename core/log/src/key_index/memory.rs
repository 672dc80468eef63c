//! The memory budget that all key indexes of a node share.
//!
//! The larger tables are flushed once all tables use a quarter of it. Outside the budget are 72
//! bytes per run, and the buffers of the current flush and of running searches.

use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::sync::Arc;

/// A cached block, with its allocation's header and its slots in the map and the queue.
const CACHED_BLOCK_BYTES: usize = super::run::BLOCK_BYTES + 192;

/// A run's id and a block's number.
type BlockId = (u64, u64);

/// `wellhead.key.index.memory.bytes`. Memory tables may use half, and a FIFO cache of directory
/// blocks uses what they leave. Clones share the budget.
#[derive(Clone)]
pub struct KeyIndexMemory {
    limit_bytes: usize,
    usage: Arc<Mutex<Usage>>,
}

#[derive(Default)]
struct Usage {
    table_bytes: usize,
    /// The number of tables that hold memory.
    tables: usize,
    blocks: HashMap<BlockId, Arc<[u8]>>,
    eviction_order: VecDeque<BlockId>,
}

impl KeyIndexMemory {
    pub fn new(limit_bytes: usize) -> Self {
        Self { limit_bytes, usage: Arc::default() }
    }

    pub fn used_bytes(&self) -> usize {
        self.usage.lock().bytes()
    }

    /// Changes a table's reservation, and returns whether the budget allowed it.
    pub(super) fn resize_table(&self, old_bytes: usize, new_bytes: usize) -> bool {
        let mut usage = self.usage.lock();
        let table_bytes = usage.table_bytes - old_bytes + new_bytes;
        if table_bytes > self.limit_bytes / 2 {
            return false;
        }
        usage.table_bytes = table_bytes;
        usage.tables = usage.tables + usize::from(new_bytes > 0) - usize::from(old_bytes > 0);
        usage.evict(self.limit_bytes);
        true
    }

    /// Whether the tables have used half of their share, and this one is at least of average size.
    pub(super) fn should_release(&self, table_bytes: usize) -> bool {
        let usage = self.usage.lock();
        usage.table_bytes > self.limit_bytes / 4 && table_bytes >= usage.table_bytes / usage.tables
    }

    pub(super) fn cached_block(&self, id: BlockId) -> Option<Arc<[u8]>> {
        self.usage.lock().blocks.get(&id).cloned()
    }

    pub(super) fn cache_block(&self, id: BlockId, block: Arc<[u8]>) {
        let mut usage = self.usage.lock();
        if usage.blocks.insert(id, block).is_none() {
            usage.eviction_order.push_back(id);
            usage.evict(self.limit_bytes);
        }
    }
}

impl Usage {
    fn bytes(&self) -> usize {
        self.table_bytes + self.blocks.len() * CACHED_BLOCK_BYTES
    }

    fn evict(&mut self, limit_bytes: usize) {
        while self.bytes() > limit_bytes
            && let Some(oldest) = self.eviction_order.pop_front()
        {
            self.blocks.remove(&oldest);
        }
    }
}

impl Default for KeyIndexMemory {
    fn default() -> Self {
        Self::new(256 << 20)
    }
}

/// Compares the setting, not the usage.
impl PartialEq for KeyIndexMemory {
    fn eq(&self, other: &Self) -> bool {
        self.limit_bytes == other.limit_bytes
    }
}
impl Eq for KeyIndexMemory {}

impl fmt::Debug for KeyIndexMemory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyIndexMemory({} of {} bytes)", self.used_bytes(), self.limit_bytes)
    }
}
