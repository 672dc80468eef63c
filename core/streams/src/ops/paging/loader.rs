//! Loads key groups from the cold tier, and limits those that must be in memory whole.

use super::layout::{Pageable, changelog_key, disk_key, is_journal, journal_group};
use crate::agg::journal::{JournalHead, SegmentKey};
use crate::state::KeyIndex;
use crate::state::spill::ColdTier;
use wellhead_base::Result;

/// Loading a smaller group costs little more than finding it.
const LARGE_GROUP_BYTES_MIN: usize = 64 << 10;
/// How much of large groups one chunk may load, in multiples of the largest allowed group.
const LARGE_LOADS_MAX: usize = 256;

/// An upper estimate of the memory that an entry needs in a typical operator.
pub(super) fn decoded_bytes(encoded_bytes: usize) -> usize {
    2 * encoded_bytes + 200
}

/// Detects thrashing: large groups that evict each other, so that each row loads one again.
#[derive(Default)]
pub(super) struct LargeLoads {
    groups: KeyIndex,
    reloaded_bytes: usize,
}

impl LargeLoads {
    /// Records a load for the current chunk. Returns whether the group is large.
    pub fn record(&mut self, tier: &ColdTier, group: &[u8], bytes: usize) -> Result<bool> {
        let key_bytes_max = tier.budget().key_bytes_max();
        let is_large = bytes >= LARGE_GROUP_BYTES_MIN.max(key_bytes_max / 32);
        if is_large && !self.groups.insert(group).1 {
            self.reloaded_bytes += bytes;
        }
        if self.reloaded_bytes / LARGE_LOADS_MAX > key_bytes_max {
            return Err(tier.memory.exceeded("its large keys do not fit into memory together"));
        }
        Ok(is_large)
    }
}

/// Restores a group and what it needs, unless it is resident. Returns their estimated memory.
pub(super) fn load(
    tier: &ColdTier,
    operator: &mut dyn Pageable,
    resident: &mut KeyIndex,
    group: &[u8],
) -> Result<usize> {
    if !resident.insert(group).1 {
        return Ok(0);
    }
    let is_prefix = operator.groups_by_key() || is_journal(group);
    let (mut encoded, mut decoded) = (0, 0);
    let mut restore = |at: &[u8], value: &[u8]| {
        let key = changelog_key(at);
        let journals = operator.journals(&key, value)?;
        if (is_prefix || !journals.is_empty()) && operator.describe(&key, value)?.expired {
            for head in journals {
                resident.insert(&journal_group(head));
            }
            return Ok(());
        }
        encoded += key.len() + value.len();
        if encoded > tier.budget().key_bytes_max() {
            return Err(tier.memory.exceeded("a single key holds over an eighth of the budget"));
        }
        decoded += decoded_bytes(key.len() + value.len());
        for head in journals {
            if open_indexed(tier, operator, head)? {
                resident.insert(&journal_group(head));
            }
            decoded += load(tier, operator, resident, &journal_group(head))?;
        }
        for other in operator.dependencies(&key, value)?.iter() {
            decoded += load(tier, operator, resident, other)?;
        }
        operator.load(&key, value)
    };
    if is_prefix {
        tier.entries.scan_prefix(group, restore)?;
    } else if let Some(value) = tier.entries.get(group)? {
        restore(group, &value)?;
    }
    Ok(decoded.max(decoded_bytes(group.len())))
}

fn open_indexed(tier: &ColdTier, operator: &dyn Pageable, head: JournalHead) -> Result<bool> {
    let read = |segment: SegmentKey| tier.entries.get(&disk_key(operator, &segment.encode())?);
    operator.aggregates().map_or(Ok(false), |all| all.journals.lock().open_indexed(head, &read))
}
