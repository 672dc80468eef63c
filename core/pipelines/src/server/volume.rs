//! How much of a node's volume stored queries may use.
//!
//! Above the low watermark, queries write freely. Below it each has one share, so that the query
//! that fills the volume stops long before the others. No query writes into the log's reserve.
//!
//! The low watermark is 1 GiB, a share is 64 MiB of records and 64 MiB of spills without snapshots,
//! and the reserve is 256 MiB. They shrink in proportion on a volume under 5 GiB. For records, the
//! log directories of every node with a replica count.

use serde::{Deserialize, Serialize};
use std::path::Path;
use wellhead_base::{Code, Error, Result};

/// Or 5 % of a smaller volume.
const RESERVE_BYTES: u64 = 256 << 20;
/// The space above the low watermark is measured again when a query has used this part of it.
const CREDIT_DIVISOR: u64 = 64;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Volume {
    pub free_bytes: u64,
    pub total_bytes: u64,
}

impl Volume {
    pub fn of(directory: &Path) -> Option<Volume> {
        let wellhead_sys::DiskSpace { free_bytes, total_bytes } =
            wellhead_sys::disk_space(directory).ok()?;
        #[cfg(test)]
        if let Some(simulated) = crate::tests::simulated_volume(directory) {
            return Some(simulated);
        }
        Some(Volume { free_bytes, total_bytes })
    }

    pub fn reserve_bytes(self) -> u64 {
        RESERVE_BYTES.min(self.total_bytes / 20)
    }

    fn low_bytes(self) -> u64 {
        4 * self.reserve_bytes()
    }

    fn share_bytes(self) -> u64 {
        self.reserve_bytes() / 4
    }

    /// Whether a write would end below the low watermark.
    pub fn is_low_after(self, bytes: u64) -> bool {
        self.free_bytes < self.low_bytes().saturating_add(bytes)
    }

    /// Admits a write by a query that has used a part of its share. Returns how much more it may
    /// write before the volume is measured again.
    pub fn admit(self, node: i32, bytes: u64, used_bytes: u64) -> Result<u64> {
        let (free, low, reserve) = (self.free_bytes, self.low_bytes(), self.reserve_bytes());
        let above = free.saturating_sub(low);
        let allowed = above + self.share_bytes().saturating_sub(used_bytes);
        if let Some(left) = allowed.min(free.saturating_sub(reserve)).checked_sub(bytes) {
            return Ok(left.min((above / CREDIT_DIVISOR).max(self.share_bytes() / 4)));
        }
        let text = format!(
            "the disk of node {node} has {} MiB free. The query needs {} MiB beyond the {} MiB \
             that are kept for the log and for other queries. It continues when there is space: \
             delete topics, shorten their retention, enlarge the disk, or reduce its output",
            free >> 20,
            bytes.div_ceil(1 << 20),
            low >> 20
        );
        Err(Error::new(Code::FS, text))
    }
}
