//! Counts the lookups whose result depends on when their records were read.
//!
//! A replay orders a stream and a table by timestamps, but a running query meets their records as
//! they are written. The counts are upper bounds on the cases in which the two orders disagree.
//!
//! A warning needs only the lowest lookup time and the time of the table's last change. A refusal
//! needs more precision, so the greatest of both times is also kept per hash bucket of the key. A
//! commit keeps only the maxima, which then stand for all keys. It also keeps the number of records
//! read from the table, so an edit detects compaction by counting them again.

use std::collections::BTreeMap;
use std::hash::BuildHasher;

/// The lookup time of a row that meets the latest version of its key.
pub(super) const LATEST: i64 = i64::MAX;
const BUCKETS: usize = 1 << 14;

/// What one stream row has found.
pub(super) struct Probe {
    pub bucket: usize,
    /// The time as of which a replay looks it up.
    pub time: i64,
    pub outcome: Outcome,
}

#[derive(Clone, Copy)]
pub(super) enum Outcome {
    /// A row of the table's store, with its timestamp.
    Stored(i64),
    /// A version in the lookahead.
    Queued,
    Missing,
}

/// What a commit keeps of an audit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuditSummary {
    /// Above every lookup time, and the greatest time of `add_change`.
    joined_until: i64,
    changed_time: i64,
    /// Rows that met a later version, and versions that came after a row that should meet them.
    pub reordered: i64,
    /// The lowest lookup time, and the greatest time of any change of the table.
    first_lookup: i64,
    last_change: i64,
}

#[derive(Default)]
pub(crate) struct LookupAudit {
    pub summary: AuditSummary,
    /// The lowest timestamp of the table.
    pub first_time: Option<i64>,
    /// The greatest event time of the stream. The merge takes a row that is out of order then.
    pub stream_time: i64,
    /// By partition: the greatest timestamp that was applied to the table.
    pub applied_times: BTreeMap<i32, i64>,
    joined_until: MaxSketch,
    changed_times: MaxSketch,
}

/// An upper bound on the greatest value of each key, in constant space.
#[derive(Default)]
struct MaxSketch {
    /// The bound of all keys before a restart.
    floor: i64,
    buckets: Vec<i64>,
}

impl LookupAudit {
    pub fn restore(&mut self, committed: AuditSummary) {
        self.summary = self.summary.merge(committed);
        self.joined_until.floor = self.summary.joined_until;
        self.changed_times.floor = self.summary.changed_time;
    }

    pub(super) fn add_probes(&mut self, probes: &[Probe]) {
        let summary = &mut self.summary;
        for &Probe { bucket, time, outcome } in probes {
            match outcome {
                Outcome::Stored(version) => {
                    summary.reordered +=
                        i64::from(version.max(self.changed_times.get(bucket)) > time);
                }
                Outcome::Queued => {}
                Outcome::Missing => {
                    summary.reordered += i64::from(self.changed_times.get(bucket) > time);
                }
            }
            // A replay may find that a row is older than a table that is still empty.
            let until =
                self.first_time.map_or(LATEST, |_| time.max(self.stream_time).saturating_add(1));
            summary.joined_until = summary.joined_until.max(until);
            self.joined_until.raise(bucket, until);
        }
    }

    /// Notes a table record that is read for the first time. Without a key, it may affect any row.
    pub(super) fn add_version(&mut self, key: Option<&[u8]>, time: i64) {
        // A new oldest record changes which rows count as backdated.
        let key = key.filter(|_| self.first_time <= Some(time));
        let until = key.map_or(self.summary.joined_until, |k| self.joined_until.get(bucket_of(k)));
        self.summary.reordered += i64::from(time < until);
        self.note_time(time);
    }

    pub fn note_time(&mut self, time: i64) {
        self.first_time = Some(time.min(self.first_time.unwrap_or(time)));
    }

    /// Notes when a key changed, if the table does not show it, as after a tombstone.
    pub(super) fn add_change(&mut self, key: &[u8], time: i64) {
        self.summary.changed_time = self.summary.changed_time.max(time);
        self.changed_times.raise(bucket_of(key), time);
    }
}

impl Default for AuditSummary {
    fn default() -> AuditSummary {
        AuditSummary::from_values([0, 0, 0, i64::MAX, -1])
    }
}

impl AuditSummary {
    pub fn from_values(values: [i64; 5]) -> AuditSummary {
        let [joined_until, changed_time, reordered, first_lookup, last_change] = values;
        AuditSummary { joined_until, changed_time, reordered, first_lookup, last_change }
    }

    pub fn values(self) -> [i64; 5] {
        [self.joined_until, self.changed_time, self.reordered, self.first_lookup, self.last_change]
    }

    pub fn merge(self, other: AuditSummary) -> AuditSummary {
        let maxima = std::array::from_fn(|i| self.values()[i].max(other.values()[i]));
        let first_lookup = self.first_lookup.min(other.first_lookup);
        AuditSummary { first_lookup, ..AuditSummary::from_values(maxima) }
    }

    pub(super) fn add_lookup_times(&mut self, times: &[i64]) {
        let times = times.iter().map(|time| if *time == LATEST { 0 } else { *time });
        self.first_lookup = times.fold(self.first_lookup, i64::min);
    }

    pub(super) fn add_change_times(&mut self, times: &[i64]) {
        self.last_change = times.iter().copied().fold(self.last_change, i64::max);
    }

    /// Whether a row may have met another version than the last one of its key.
    pub fn is_interleaved(self) -> bool {
        self.first_lookup <= self.last_change
    }

    /// Whether a replay may join a processed row with a new version of this time.
    pub fn has_passed(self, time: i64) -> bool {
        time < self.joined_until
    }
}

impl MaxSketch {
    fn get(&self, bucket: usize) -> i64 {
        self.buckets.get(bucket).map_or(self.floor, |value| self.floor.max(*value))
    }

    fn raise(&mut self, bucket: usize, value: i64) {
        if self.buckets.is_empty() {
            self.buckets = vec![0; BUCKETS];
        }
        self.buckets[bucket] = self.buckets[bucket].max(value);
    }
}

pub(super) fn bucket_of(key: &[u8]) -> usize {
    foldhash::quality::FixedState::default().hash_one(key) as usize % BUCKETS
}
