//! The versions of a table that are read but not yet applied, as a lookup join sees them.
//!
//! A backlog is merged by event time, which is not always the order in which a running query has
//! met its rows. The join then takes its match from here. Nothing is stored: a restart reads these
//! records again.

use super::audit::{LATEST, LookupAudit};
use crate::chunk::{Chunk, Op, Origin};
use crate::ops::TableCodec;
use crate::state::Store;
use crate::state::sorted::SortedStore;
use crate::state::spill::MemoryBudget;
use crate::types::Schema;
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_client::TopicPartition;

/// A row that is older than the whole table by no more than this was simply written before it.
const BACKDATED_MS: i64 = 5_000;
/// Versions are counted per period, because the counts are outside the memory budget.
const PERIOD_MS: i64 = 10_000;

/// All tasks of a process share one.
pub type SharedLookahead = Arc<Mutex<Lookahead>>;

pub struct Lookahead {
    codec: TableCodec,
    /// By key and descending time: a presence byte, and the row.
    versions: SortedStore,
    /// The number of versions in each period.
    periods: BTreeMap<i64, usize>,
    /// By partition: the greatest timestamp among them.
    max_times: BTreeMap<i32, i64>,
    /// One of them is queued behind a later one.
    is_disordered: bool,
    /// The lowest timestamp that the table has ever had.
    pub(crate) first_time: Option<i64>,
    pub(crate) inputs: LookupInputs,
    /// By stream partition: the offsets at which the timestamp of its queued records changes.
    record_timestamps: BTreeMap<TopicPartition, VecDeque<(i64, i64)>>,
    /// Only SQL updates it.
    pub(crate) audit: LookupAudit,
    /// Since the start: the stream rows that had no match, and whose key the table got later.
    pub(crate) missed_rows: u64,
}

/// Why the merge by event time may not suffice.
#[derive(Clone, Copy, Default)]
pub(crate) struct LookupInputs {
    /// An application writes one of them, in any order.
    pub is_derived: bool,
    /// The table's writer may have left out a key's earlier versions.
    pub has_gaps: bool,
    /// Only the stream has a time column.
    pub has_two_clocks: bool,
}

pub(super) enum Version {
    /// The table's store has the version that the row meets.
    Applied,
    Deleted,
    Row(Vec<u8>),
}

impl Lookahead {
    pub(crate) fn new(schema: &Arc<Schema>, budget: Option<&Arc<MemoryBudget>>) -> Lookahead {
        let mut versions = SortedStore::default();
        if let Some(budget) = budget {
            versions.set_budget(budget, "the unprocessed rows of a table");
        }
        Lookahead {
            codec: TableCodec::new(schema),
            versions,
            periods: BTreeMap::new(),
            max_times: BTreeMap::new(),
            is_disordered: false,
            first_time: None,
            inputs: LookupInputs::default(),
            record_timestamps: BTreeMap::new(),
            audit: LookupAudit::default(),
            missed_rows: 0,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.periods.is_empty()
    }

    pub(crate) fn clear(&mut self) {
        self.clear_versions();
        self.record_timestamps.clear();
        self.audit = LookupAudit::default();
    }

    fn clear_versions(&mut self) {
        self.versions.clear();
        self.periods.clear();
        self.max_times.clear();
        self.is_disordered = false;
    }

    pub(crate) fn note_time(&mut self, time: i64) {
        self.first_time = Some(time.min(self.first_time.unwrap_or(time)));
    }

    pub(crate) fn insert(&mut self, rows: &Chunk) -> Result<()> {
        let keys = self.codec.keys(rows.key_columns(), rows.len());
        let values = self.codec.values(rows.value_columns(), rows.len());
        let partition = rows.origin.as_ref().map_or(0, |origin| origin.partition);
        for (i, &time) in rows.times.iter().enumerate() {
            let max_time = self.max_times.entry(partition).or_insert(time);
            *max_time = time.max(*max_time);
            if time < *max_time {
                self.is_disordered = true;
                self.remove_later_versions(keys.get(i), time)?;
            }
            let value = version_value(rows.op(i), values.get(i));
            self.versions.apply(&version_key(keys.get(i), time), Some(&value))?;
            *self.periods.entry(time / PERIOD_MS).or_default() += 1;
            self.note_time(time);
        }
        Ok(())
    }

    /// As in the table, a record replaces the earlier ones of its key, whatever their timestamps.
    fn remove_later_versions(&mut self, key: &[u8], time: i64) -> Result<()> {
        let (own, mut later) = (version_key(key, time), Vec::new());
        self.versions.scan_from(key, key, &mut |found, _| {
            let is_later = *found < *own;
            later.extend(is_later.then(|| found.to_vec()));
            Ok(is_later)
        })?;
        later.iter().try_for_each(|found| self.versions.apply(found, None))
    }

    /// Forgets rows that are applied to the table.
    pub(crate) fn remove(&mut self, rows: &Chunk) -> Result<()> {
        if self.is_empty() {
            return Ok(());
        }
        let keys = self.codec.keys(rows.key_columns(), rows.len());
        let values =
            self.is_disordered.then(|| self.codec.values(rows.value_columns(), rows.len()));
        for (i, &time) in rows.times.iter().enumerate() {
            // A record further back in the queue may have the same key and timestamp.
            let (key, mut is_own) = (version_key(keys.get(i), time), true);
            if let Some(values) = &values {
                self.versions.scan_from(&key, &key, &mut |_, value| {
                    is_own = *value == *version_value(rows.op(i), values.get(i));
                    Ok(false)
                })?;
            }
            if is_own {
                self.versions.apply(&key, None)?;
            }
            match self.periods.get_mut(&(time / PERIOD_MS)) {
                Some(count @ 2..) => *count -= 1,
                _ => drop(self.periods.remove(&(time / PERIOD_MS))),
            }
        }
        if self.is_empty() {
            self.clear_versions();
        }
        Ok(())
    }

    /// Audits new rows of a table source. `is_keyed`: they have the key that is looked up.
    pub(crate) fn audit_versions(&mut self, rows: &Chunk, is_keyed: bool) {
        let keys = is_keyed.then(|| self.codec.keys(rows.key_columns(), rows.len()));
        for (i, &time) in rows.times.iter().enumerate() {
            self.audit.add_version(keys.as_ref().map(|keys| keys.get(i)), time);
        }
    }

    /// Audits the rows that a task applies to the table. The merge takes one that is out of order
    /// at the greatest timestamp before it, which the table does not store.
    pub(crate) fn audit_applied(&mut self, rows: &Chunk, partition: i32) {
        let (mut keys, audit) = (None, &mut self.audit);
        let mut max_time = audit.applied_times.get(&partition).copied().unwrap_or(0);
        for (i, &time) in rows.times.iter().enumerate() {
            max_time = max_time.max(time);
            if time < max_time {
                let keys =
                    keys.get_or_insert_with(|| self.codec.keys(rows.key_columns(), rows.len()));
                audit.add_change(keys.get(i), max_time);
            }
        }
        audit.applied_times.insert(partition, max_time);
    }

    /// Also forgets the partition's records before `first_waiting`, or all without it.
    pub(crate) fn note_stream_records(
        &mut self,
        of: &Origin,
        (offsets, timestamps): (&[i64], &[i64]),
        first_waiting: Option<i64>,
    ) {
        let partition = TopicPartition::new(of.topic.clone(), of.partition);
        let steps = self.record_timestamps.entry(partition).or_default();
        steps
            .drain(..first_waiting.map_or(steps.len(), |first| step_of(steps, first).unwrap_or(0)));
        for (&offset, &timestamp) in offsets.iter().zip(timestamps) {
            if steps.back().is_none_or(|(_, last)| *last != timestamp) {
                steps.push_back((offset, timestamp));
            }
        }
    }

    /// The time as of which each row of a stream meets the table.
    pub(super) fn lookup_times(&self, stream: &Chunk) -> Vec<i64> {
        let mut times = stream.times.to_vec();
        if let Some(origin) = stream.origin.as_ref().filter(|_| self.inputs.has_two_clocks)
            && let Some(steps) = self
                .record_timestamps
                .get(&TopicPartition::new(origin.topic.clone(), origin.partition))
        {
            for (time, offset) in times.iter_mut().zip(origin.offsets.iter()) {
                *time = step_of(steps, *offset).map_or(*time, |step| steps[step].1.max(*time));
            }
        }
        // A row that predates the whole table was backdated, as by a load of history.
        let margin_ms = if self.inputs.has_two_clocks { 0 } else { BACKDATED_MS };
        let limit = self.first_time.map_or(i64::MIN, |first| first.saturating_sub(margin_ms));
        times.iter_mut().filter(|time| **time < limit).for_each(|time| *time = LATEST);
        times
    }

    /// The version that a row with this lookup time meets.
    pub(super) fn find(&self, key: &[u8], time: i64, event_time: i64) -> Result<Version> {
        if time == event_time && !self.inputs.is_derived {
            return Ok(Version::Applied);
        }
        let mut found = Version::Applied;
        if self.periods.first_key_value().is_some_and(|(oldest, _)| *oldest <= time / PERIOD_MS) {
            self.versions.scan_from(key, &version_key(key, time), &mut |_, value| {
                found = match value {
                    [1, row @ ..] => Version::Row(row.to_vec()),
                    _ => Version::Deleted,
                };
                Ok(false)
            })?;
        }
        Ok(found)
    }
}

fn version_value(op: Op, row: &[u8]) -> Vec<u8> {
    if op == Op::Delete { vec![0] } else { [&[1], row].concat() }
}

fn step_of(steps: &VecDeque<(i64, i64)>, offset: i64) -> Option<usize> {
    steps.partition_point(|(from, _)| *from <= offset).checked_sub(1)
}

/// Event times are not negative, and no encoded key is a prefix of another.
fn version_key(key: &[u8], time: i64) -> Vec<u8> {
    [key, &(!time).to_be_bytes()].concat()
}
