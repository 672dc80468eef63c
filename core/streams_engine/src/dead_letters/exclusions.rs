//! Records that become dead letters before any operator sees them, because their effects exceed a
//! limit. `engine::blame` finds them.

use super::{RecordPosition, SkipList};
use crate::advice::FrontEnd;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use wellhead_base::Error;

/// Begins the name of such a record in `dead.letter.skip`.
pub const EXCLUSION_PREFIX: &str = "input/";
/// From this many records on, the budget is more likely at fault than the records.
const WARNING_RECORDS: usize = 100;
/// How many exclusions outlast a commit. A replay or a rebuild finds the others again.
const EXCLUSIONS_MAX: usize = 10_000;

/// The records with a row beyond the memory budget. It outlives the restarts that they cause.
#[derive(Debug, Default)]
pub struct OversizedRecords {
    /// With the cause, and the value of `count` at that time.
    records: Mutex<BTreeMap<RecordPosition, (String, usize)>>,
    /// It includes the rows that were rejected without a restart.
    count: AtomicUsize,
    /// The records that are skipped by name, and whose replay has begun.
    replayed: Mutex<BTreeSet<RecordPosition>>,
    needs_restart: AtomicBool,
    has_restarted: AtomicBool,
}

impl OversizedRecords {
    /// Excludes a record from the next run. Returns false if it was excluded already.
    pub fn exclude(&self, record: &RecordPosition, reason: &str) -> bool {
        let entry = (reason.to_owned(), self.count_rejection());
        let is_added = self.records.lock().insert(record.clone(), entry).is_none();
        self.needs_restart.store(is_added, Relaxed);
        is_added
    }

    /// Returns the previous count.
    pub fn count_rejection(&self) -> usize {
        self.count.fetch_add(1, Relaxed)
    }

    /// Forgets the oldest exclusions if there are too many. Call it after a commit.
    pub fn trim(&self) {
        let mut records = self.records.lock();
        if records.len() > EXCLUSIONS_MAX {
            let first = self.count.load(Relaxed) - EXCLUSIONS_MAX / 2;
            records.retain(|_, (_, nth)| *nth >= first);
        }
    }

    pub fn warning(&self, front_end: &FrontEnd) -> Option<String> {
        (self.count.load(Relaxed) >= WARNING_RECORDS).then(|| {
            format!(
                "the memory budget is too small: {WARNING_RECORDS} or more records have exceeded \
                 it and are dead letters. Raise {}",
                front_end.choose(
                    "state.max.bytes, and set dead.letter.replay, or state.version if the rows are \
                     a table's",
                    "the query's option memory and run REPLAY, or raise it with backfill = true if \
                     the rows are a table's"
                )
            )
        })
    }

    pub fn replay_attempts(&self) -> usize {
        self.replayed.lock().len()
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
    pub fn excludes_by_name(&self, record: &RecordPosition) -> bool {
        self.contains(&format!("{EXCLUSION_PREFIX}{record}"))
    }

    /// Returns false for a record that is skipped by name, if an earlier attempt has not committed.
    pub fn begin_replay(&self, record: &RecordPosition) -> bool {
        !self.excludes_by_name(record)
            || self.oversized.as_ref().is_none_or(|all| all.replayed.lock().insert(record.clone()))
    }

    /// The excluded records among ascending offsets: the index of each, and the cause. A replay
    /// includes those that are skipped by name.
    pub fn excluded(
        &self,
        topic: &str,
        partition: i32,
        offsets: &[i64],
        is_replay: bool,
    ) -> Vec<(usize, String)> {
        let mut found = Vec::new();
        let mut add = |offset: i64, reason: &str| {
            found.extend(offsets.binary_search(&offset).map(|index| (index, reason.to_owned())));
        };
        for name in self.names_after(EXCLUSION_PREFIX).filter(|_| !is_replay) {
            let offset = name.strip_prefix(&format!("{topic}-{partition}@"));
            if let Some(offset) = offset.and_then(|offset| offset.parse().ok()) {
                add(offset, "it was skipped by its name");
            }
        }
        let records = self.oversized.as_ref().map(|all| all.records.lock());
        if let Some(records) = records.filter(|records| !records.is_empty())
            && let Some((first, last)) = offsets.first().zip(offsets.last())
        {
            let at = |offset| RecordPosition { topic: topic.into(), partition, offset };
            for (at, (reason, _)) in records.range(at(*first)..=at(*last.max(first))) {
                add(at.offset, reason);
            }
        }
        found
    }
}

/// Adds the record that has caused an error, and how to skip it.
pub fn with_exclusion_advice(e: &Error, record: &RecordPosition, front_end: &FrontEnd) -> Error {
    let RecordPosition { topic, partition, offset } = record;
    let problem = format!("{topic}-{partition} at offset {offset}: {}", e.message());
    e.reworded(front_end.skippable(&problem, &format!("{EXCLUSION_PREFIX}{record}")).to_string())
}
