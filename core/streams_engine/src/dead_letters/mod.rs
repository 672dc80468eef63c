//! What happens to a record that cannot be read, computed or written. No I/O: `run::dead_letters`
//! stores and replays such records. See docs/guides/dead-letters.md.

mod exclusions;
mod letter;
mod policy;
mod position;
mod sink_rules;
mod skip_list;
#[cfg(test)]
mod tests;

pub use exclusions::{EXCLUSION_PREFIX, OversizedRecords, with_exclusion_advice};
pub use letter::{DeadLetter, count_unwritable, key_excerpt};
pub use policy::RejectionPolicy;
pub use position::RecordPosition;
pub use sink_rules::{SinkRules, TopicLimits};
pub use skip_list::{SkipList, content_name, digest};

use crate::dropped::DroppedRecords;

/// The sum of a report's counts.
pub fn total_dropped(report: &DroppedRecords) -> u64 {
    report.entries().iter().map(|entry| entry.count).sum()
}
