//! The size of one key's sliding windows, for `paging::admission`.

use super::SlidingWindows;
use crate::ops::grouping::slot_bytes;
use wellhead_base::Result;

/// The memory of a row and of a window beside their values.
const ENTRY_BYTES: usize = 160;
/// The time and the arrival number in a changelog key.
const HEADER_BYTES: usize = 16;
/// A key may take this much more memory than its rows may take on disk.
const MEMORY_FACTOR: usize = 4;

impl SlidingWindows {
    /// `Pageable::group_bytes`, without what has expired at stream time `now`.
    pub(super) fn live_bytes(&self, columns: &[usize], group: u32, now: i64) -> Result<usize> {
        let state = &self.group_states[group as usize];
        let first_open = now.saturating_sub(self.grace).saturating_sub(self.size);
        let (mut encoded, mut memory) = (0, 0);
        for (_, row) in state.rows.range((first_open.saturating_sub(self.size), 0)..) {
            encoded += HEADER_BYTES + self.groups.key(group).len() + row.len();
            memory += ENTRY_BYTES + row.len();
        }
        for (_, slot) in state.windows.range(first_open..) {
            memory += ENTRY_BYTES + slot_bytes(&self.accumulators.columns, columns, *slot)?;
        }
        Ok(encoded.max(memory / MEMORY_FACTOR))
    }
}
