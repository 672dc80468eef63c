//! The disk budget of a spill file (`state.disk.max.bytes`).

use crate::advice::FrontEnd;
use std::sync::Arc;
use wellhead_base::error::Budget;
use wellhead_base::{Error, Result};

/// Decides whether an application may write to volumes that it shares with a broker.
pub trait DiskGuard: Send + Sync {
    /// Called before the write. A refusal has the code FS.
    fn admit(&self, write: DiskWrite, bytes: u64) -> Result<()>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DiskWrite {
    /// Records for the application's topics.
    Log,
    /// Growth of the spill file, which is freed when the run ends.
    Spill,
    /// The application continues if it is refused.
    Snapshot,
}

#[derive(Clone, Default)]
pub struct DiskBudget {
    pub max_bytes: Option<u64>,
    pub guard: Option<Arc<dyn DiskGuard>>,
    /// It decides which settings the errors of this budget and of the memory budget name.
    pub front_end: FrontEnd,
}

impl DiskBudget {
    /// Checks that a file of `len` bytes may grow by `bytes`.
    pub fn check_growth(&self, len: u64, bytes: u64) -> Result<()> {
        if let Some(max_bytes) = self.max_bytes.filter(|max_bytes| len + bytes > *max_bytes) {
            let limit =
                self.front_end.choose("state.disk.max.bytes", "the query's option disk or memory");
            let text = format!(
                "spilled state and output exceed the disk budget of {max_bytes} bytes. Raise \
                 {limit}, or use more selective keys or shorter windows"
            );
            return Err(Error::over_budget(Budget::Disk, text));
        }
        self.guard.as_ref().map_or(Ok(()), |guard| guard.admit(DiskWrite::Spill, bytes))
    }
}
