//! Loads key groups from the cold tier, and limits those that must be in memory whole.
//!
//! A group that exceeds a batch stays resident while the stores use at most half of the budget,
//! because the next step would load it again.

use super::layout::{Pageable, changelog_key, disk_key, is_journal, journal_group, split};
use crate::agg::journal::{JournalHead, SegmentKey};
use crate::dead_letters::key_excerpt;
use crate::ops::TableCodec;
use crate::state::KeyIndex;
use crate::state::spill::ColdTier;
use crate::types::Schema;
use std::sync::Arc;
use wellhead_base::error::Budget;
use wellhead_base::{Error, Result};

/// Loading a smaller group costs little more than finding it.
const LARGE_GROUP_BYTES_MIN: usize = 64 << 10;
/// How much of large groups one batch of input may load, in multiples of the largest allowed group.
const LARGE_LOADS_MAX: usize = 256;

/// An upper estimate of the memory that an entry needs in a typical operator.
pub(super) fn decoded_bytes(encoded_bytes: usize) -> usize {
    2 * encoded_bytes + 200
}

/// What the key groups of a store have in common.
pub(super) struct GroupSpec {
    /// It has the columns of their keys.
    pub input: Arc<Schema>,
    /// The largest encoded state of one key that is loaded.
    pub bytes_max: usize,
}

/// Detects thrashing: large groups that evict each other, so that each row loads one again.
#[derive(Default)]
pub(super) struct LargeLoads {
    groups: KeyIndex,
    reloaded_bytes: usize,
}

impl LargeLoads {
    /// Records a load for the current batch. Returns whether the group is large.
    pub fn record(&mut self, tier: &ColdTier, group: &[u8], bytes: usize) -> bool {
        let is_large = bytes >= LARGE_GROUP_BYTES_MIN.max(tier.budget().key_bytes_max() / 32);
        if is_large && !self.groups.insert(group).1 {
            self.reloaded_bytes += bytes;
        }
        is_large
    }

    pub fn is_thrashing(&self, tier: &ColdTier) -> bool {
        self.groups.len() > 1
            && self.reloaded_bytes / LARGE_LOADS_MAX > tier.budget().key_bytes_max()
    }
}

/// The error for a group that does not fit into memory.
pub(super) fn too_large(
    tier: &ColdTier,
    spec: &GroupSpec,
    operator: &dyn Pageable,
    group: &[u8],
    reason: &str,
) -> Error {
    let key = match group {
        // A temporal join has no header, and its keys begin with the kind of the entry.
        [0, _, key @ ..] => key,
        [_, key @ ..] if operator.groups_by_key() => key,
        [] => group,
        _ => split(group).0,
    };
    let columns = TableCodec::new(&spec.input).decode_keys([Some(key)]);
    let key = columns.and_then(|columns| key_excerpt(spec.input.key_fields(), &columns));
    let reason = key.map_or_else(|_| reason.to_owned(), |key| format!("{reason}: the group {key}"));
    let remedy = "Raise the budget (state.max.bytes, or a stored query's option memory), or use \
                  more selective keys or shorter windows";
    tier.memory.exceeded(Budget::Key, &reason, remedy)
}

/// Restores a group and what it needs, unless it is resident. Returns their estimated memory.
pub(super) fn load(
    tier: &ColdTier,
    spec: &GroupSpec,
    operator: &mut dyn Pageable,
    resident: &mut KeyIndex,
    group: &[u8],
) -> Result<usize> {
    load_for(tier, (spec, group), operator, resident, group)
}

/// An error names `owner`, since a journal has no key.
fn load_for(
    tier: &ColdTier,
    (spec, owner): (&GroupSpec, &[u8]),
    operator: &mut dyn Pageable,
    resident: &mut KeyIndex,
    group: &[u8],
) -> Result<usize> {
    if !resident.insert(group).1 {
        return Ok(0);
    }

    let is_prefix = operator.groups_by_key() || is_journal(group);
    // One entry may be as large as the row from which it came.
    let budget = tier.budget();
    let bytes_max = if is_prefix { spec.bytes_max } else { 2 * budget.result_bytes_max() };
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
        if encoded > bytes_max {
            let reason = "a single key holds over an eighth of the budget";
            return Err(too_large(tier, spec, operator, owner, reason));
        }
        decoded += decoded_bytes(key.len() + value.len());
        for head in journals {
            if open_indexed(tier, operator, head)? {
                resident.insert(&journal_group(head));
            }
            decoded += load_for(tier, (spec, owner), operator, resident, &journal_group(head))?;
        }
        for other in operator.dependencies(&key, value)?.iter() {
            decoded += load(tier, spec, operator, resident, other)?;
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
