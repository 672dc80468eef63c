//! The versions of a table that are read but not yet applied, as a lookup join sees them.
//!
//! A backlog is merged by event time, which is not always the order in which a running query has
//! met its rows. The join then takes its match from here. Nothing is stored: a restart reads these
//! records again.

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

/// All tasks of a process share one.
pub type SharedLookahead = Arc<Mutex<Lookahead>>;

pub struct Lookahead {
    codec: TableCodec,
    /// By key and descending time: a presence byte, and the row.
    versions: SortedStore,
    /// The number of versions with each timestamp.
    times: BTreeMap<i64, usize>,
    /// The lowest timestamp that the table has ever had.
    pub(crate) first_time: Option<i64>,
    inputs: LookupInputs,
    /// By stream partition: from which offset on its records were written after which version.
    written_after: BTreeMap<TopicPartition, VecDeque<(i64, i64)>>,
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
            times: BTreeMap::new(),
            first_time: None,
            inputs: LookupInputs::default(),
            written_after: BTreeMap::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.times.is_empty()
    }

    pub(crate) fn clear(&mut self) {
        self.versions.clear();
        self.times.clear();
        self.written_after.clear();
    }

    pub(crate) fn note_time(&mut self, time: i64) {
        self.first_time = Some(time.min(self.first_time.unwrap_or(time)));
    }

    pub(crate) fn insert(&mut self, rows: &Chunk, inputs: LookupInputs) -> Result<()> {
        let keys = self.codec.keys(rows.key_columns(), rows.len());
        let values = self.codec.values(rows.value_columns(), rows.len());
        self.inputs = inputs;
        for (i, &time) in rows.times.iter().enumerate() {
            let value = [&[u8::from(rows.op(i) != Op::Delete)], values.get(i)].concat();
            self.versions.apply(&version_key(keys.get(i), time), Some(&value))?;
            *self.times.entry(time).or_default() += 1;
            self.note_time(time);
        }
        Ok(())
    }

    /// Forgets rows that are applied to the table.
    pub(crate) fn remove(&mut self, rows: &Chunk) -> Result<()> {
        if self.is_empty() {
            return Ok(());
        }
        let keys = self.codec.keys(rows.key_columns(), rows.len());
        for (key, time) in keys.iter().zip(rows.times.iter()) {
            self.versions.apply(&version_key(key, *time), None)?;
            match self.times.get_mut(time) {
                Some(count @ 2..) => *count -= 1,
                _ => drop(self.times.remove(time)),
            }
        }
        Ok(())
    }

    pub(crate) fn note_stream_records(&mut self, of: &Origin, offsets: &[i64], timestamps: &[i64]) {
        let Some((&oldest, _)) = self.times.first_key_value() else {
            return self.written_after.clear();
        };
        let steps = self
            .written_after
            .entry(TopicPartition::new(of.topic.clone(), of.partition))
            .or_default();
        steps.drain(..steps.partition_point(|(_, time)| *time < oldest));
        for (&offset, timestamp) in offsets.iter().zip(timestamps) {
            if let Some((&time, _)) = self.times.range(..=timestamp).next_back()
                && steps.back().is_none_or(|(_, last)| *last < time)
            {
                steps.push_back((offset, time));
            }
        }
    }

    /// The version that a stream's row meets. `is_stored`: the table's store has the key.
    pub(super) fn find(
        &self,
        key: &[u8],
        (stream, row): (&Chunk, usize),
        is_stored: bool,
    ) -> Result<Version> {
        let time = stream.times[row].max(self.write_time(stream, row).unwrap_or(0));
        // A row that predates the whole table was backdated, as by a load of history.
        let margin_ms = if self.inputs.has_two_clocks { 0 } else { BACKDATED_MS };
        let time =
            if Some(time.saturating_add(margin_ms)) < self.first_time { i64::MAX } else { time };
        if time == stream.times[row] && !self.inputs.is_derived {
            return Ok(Version::Applied);
        }
        match self.as_of(key, time)? {
            Version::Applied if self.inputs.has_gaps && !is_stored => self.as_of(key, i64::MAX),
            version => Ok(version),
        }
    }

    /// The timestamp of the last version that was written before the row's record.
    fn write_time(&self, stream: &Chunk, row: usize) -> Option<i64> {
        let origin = stream.origin.as_ref().filter(|_| !self.written_after.is_empty())?;
        let steps =
            self.written_after.get(&TopicPartition::new(origin.topic.clone(), origin.partition))?;
        let offset = origin.offsets.get(row)?;
        Some(steps[steps.partition_point(|(from, _)| from <= offset).checked_sub(1)?].1)
    }

    fn as_of(&self, key: &[u8], time: i64) -> Result<Version> {
        let mut found = Version::Applied;
        if self.times.first_key_value().is_some_and(|(oldest, _)| *oldest <= time) {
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

/// Event times are not negative, and no encoded key is a prefix of another.
fn version_key(key: &[u8], time: i64) -> Vec<u8> {
    [key, &(!time).to_be_bytes()].concat()
}
