//! Records that become dead letters before any operator sees them, because their effects exceed a
//! limit. `engine::blame` finds them.

use super::{RecordPosition, SkipList};
use crate::advice;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use wellhead_base::Error;
use wellhead_expr::calendar::DAY_MS;

/// Begins the name of such a record in `dead.letter.skip`.
pub const EXCLUSION_PREFIX: &str = "input/";
/// Each costs a restart, so a query that is too large for most of its records must fail.
const OVERSIZED_PER_DAY_MAX: usize = 100;

/// The records with a row beyond the memory budget. It outlives the restarts that they cause.
#[derive(Debug, Default)]
pub struct OversizedRecords {
    /// With the cause, and when it was found.
    records: Mutex<BTreeMap<RecordPosition, (String, i64)>>,
    needs_restart: AtomicBool,
    has_restarted: AtomicBool,
}

impl OversizedRecords {
    /// Excludes a record from the next run. Returns false if there were too many.
    pub fn exclude(&self, record: &RecordPosition, reason: &str, now_ms: i64) -> bool {
        let mut records = self.records.lock();
        let recent = records.values().filter(|(_, found_ms)| now_ms - found_ms < DAY_MS);
        let is_added = recent.count() < OVERSIZED_PER_DAY_MAX
            && records.insert(record.clone(), (reason.to_owned(), now_ms)).is_none();
        self.needs_restart.store(is_added, Relaxed);
        is_added
    }

    pub fn request_restart(&self) {
        self.needs_restart.store(true, Relaxed);
    }

    /// Whether a run with minimal slices gets further than the one that has just failed.
    pub fn take_restart(&self) -> bool {
        let restarts = self.needs_restart.swap(false, Relaxed);
        self.has_restarted.fetch_or(restarts, Relaxed);
        restarts
    }

    pub fn has_restarted(&self) -> bool {
        self.has_restarted.load(Relaxed)
    }
}

impl SkipList {
    /// The excluded records among ascending offsets: the index of each, and the cause.
    pub fn excluded(&self, topic: &str, partition: i32, offsets: &[i64]) -> Vec<(usize, String)> {
        let mut found = Vec::new();
        let mut add = |offset: i64, reason: &str| {
            found.extend(offsets.binary_search(&offset).map(|index| (index, reason.to_owned())));
        };
        for name in self.names_after(EXCLUSION_PREFIX) {
            let offset = name.strip_prefix(&format!("{topic}-{partition}@"));
            if let Some(offset) = offset.and_then(|offset| offset.parse().ok()) {
                add(offset, "it was skipped by its name");
            }
        }
        if let Some(oversized) = &self.oversized {
            for (at, (reason, _)) in &*oversized.records.lock() {
                if at.partition == partition && *at.topic == *topic {
                    add(at.offset, reason);
                }
            }
        }
        found
    }
}

/// Adds the record that has caused an error, and how to skip it.
pub fn with_exclusion_advice(e: &Error, record: &RecordPosition) -> Error {
    let RecordPosition { topic, partition, offset } = record;
    let problem = format!("{topic}-{partition} at offset {offset}: {}", e.message());
    advice::skippable(e.code, &problem, &format!("{EXCLUSION_PREFIX}{record}"))
}
