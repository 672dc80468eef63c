//! What paging must know about an operator's changelog entries, and their keys on disk.
//!
//! A changelog key is a header, such as a window's bounds, and the row's key. The key on disk is
//! the header's length, the row's key, then the header. A key group is a prefix of it.

use crate::agg::journal::{JOURNAL_PREFIX, JournalHead, SegmentKey};
use crate::chunk::{Chunk, Op};
use crate::ops::grouping::AggregateColumns;
use crate::ops::{Cx, Operator};
use crate::plan::Rules;
use crate::state::Store;
use crate::state::rows::{self, Rows};
use std::ops::RangeInclusive;
use wellhead_base::Result;

/// An operator whose state can be unloaded, and loaded again one key group at a time.
pub trait Pageable: Operator + Store {
    fn header_bytes(&self) -> usize;
    /// Whether all entries of a row key are one group. Otherwise each entry is its own.
    fn groups_by_key(&self) -> bool {
        true
    }
    /// Adds the groups that a row with this key and time reads or changes.
    fn groups_of_row(&self, key: &[u8], _time: i64, out: &mut Rows) {
        push_group(out, self.header_bytes(), key, &[]);
    }
    /// The entries that a row of a join reads, in its order. `resumes`: the last call may have
    /// stopped within this row.
    fn partners(&self, _port: usize, _key: &[u8], _time: i64, _resumes: bool) -> Option<Partners> {
        None
    }
    /// Stops the next row before the partner with this changelog key, which is not loaded.
    fn stop_at_partner(&mut self, _key: &[u8]) -> Result<()> {
        Ok(())
    }
    /// Has a key beyond `key_bytes_max` divide its state into groups of about `part_bytes`, if the
    /// operator can do that.
    fn limit_keys(&mut self, _key_bytes_max: usize, _part_bytes: usize) {}
    /// The group at which the last call has stopped, because it is not in memory.
    fn unloaded_group(&self) -> Option<Vec<u8>> {
        None
    }
    /// Processes a table's change, but leaves its new row out of these aggregates.
    fn process_without(&mut self, _: &[usize], _change: Chunk, _: &mut Cx<'_>) -> Result<()> {
        unreachable!("the operator aggregates no table")
    }
    /// Whether a row advances stream time.
    fn advances_time(&self, _port: usize, chunk: &Chunk, row: usize) -> bool {
        let rules = self.aggregates().map_or(Rules::KafkaStreams, |columns| columns.rules);
        chunk.op(row) != Op::Delete && !rules.skips(chunk.key_columns(), row)
    }
    /// The aggregate functions, if the operator has any.
    fn aggregates(&self) -> Option<&AggregateColumns> {
        None
    }
    /// How much the last rows may have grown the state beyond their size and their arguments.
    fn take_fan_out_bytes(&mut self) -> usize {
        0
    }
    /// The size of the largest resident group to which a row would add. Of its accumulators, only
    /// these columns count.
    fn group_bytes(&self, _columns: &[usize], _key: &[u8], _time: i64) -> Result<usize> {
        Ok(0)
    }
    /// An upper bound of `group_bytes` for all rows.
    fn group_bytes_max(&self, _columns: &[usize]) -> Result<usize> {
        Ok(0)
    }
    /// `Store::apply` for an entry that is not in memory.
    fn load(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        self.apply(key, Some(value))
    }
    /// Describes an entry as of the current stream time.
    fn describe(&self, key: &[u8], value: &[u8]) -> Result<EntryInfo>;
    /// The other groups that must be loaded with an entry.
    fn dependencies(&self, _key: &[u8], _value: &[u8]) -> Result<Rows> {
        Ok(Rows::default())
    }
    /// The journals that an entry needs. They expire with it.
    fn journals(&self, _key: &[u8], _value: &[u8]) -> Result<Vec<JournalHead>> {
        Ok(Vec::new())
    }
    /// Raises the counter from which the operator numbers new entries, and returns it. By default
    /// it is that of the aggregates' journals.
    fn raise_sequence(&mut self, at_least: u64) -> u64 {
        self.aggregates().map_or(0, |columns| columns.journals.lock().raise_last_id(at_least))
    }
}

/// Entries that an operator can take in parts. Each is a group of its own.
pub struct Partners {
    /// Begins the keys on disk of all entries that rows with this key and port may read.
    pub prefix: Vec<u8>,
    /// What follows the prefix in those that this row reads.
    pub ranges: Vec<RangeInclusive<Vec<u8>>>,
}

#[derive(Default)]
pub struct EntryInfo {
    /// The stream times at which the operator acts on the entry without a row.
    pub deadlines: Vec<i64>,
    /// A restore would ignore it.
    pub expired: bool,
    /// See `Pageable::raise_sequence`.
    pub sequence: u64,
}

impl EntryInfo {
    /// Describes a segment or the id counter. `key` is what follows `JOURNAL_PREFIX`.
    pub(crate) fn of_journal(key: &[u8], value: &[u8]) -> Result<EntryInfo> {
        let sequence = rows::take_u64(&mut if key.is_empty() { value } else { key })?;
        Ok(EntryInfo { sequence, ..EntryInfo::default() })
    }
}

/// `header` is empty for a group with all entries of the key.
pub(crate) fn push_group(out: &mut Rows, header_bytes: usize, key: &[u8], header: &[u8]) {
    out.bytes.push(header_bytes as u8);
    out.bytes.extend_from_slice(key);
    out.push(header);
}

/// The group of a journal's segments. Their keys have no header.
pub(super) fn journal_group(head: JournalHead) -> Vec<u8> {
    [&[0][..], &JOURNAL_PREFIX, &head.id.0.to_be_bytes()].concat()
}

pub(super) fn segment_of(disk_key: &[u8]) -> Option<SegmentKey> {
    SegmentKey::decode(disk_key.strip_prefix(&[0])?.strip_prefix(&JOURNAL_PREFIX)?).ok()
}

pub(super) fn is_journal(disk_key: &[u8]) -> bool {
    disk_key[0] == 0 && disk_key[1..].starts_with(&JOURNAL_PREFIX)
}

pub(super) fn disk_key(operator: &dyn Pageable, mut key: &[u8]) -> Result<Vec<u8>> {
    let bytes = if key.starts_with(&JOURNAL_PREFIX) { 0 } else { operator.header_bytes() };
    let header = rows::take(&mut key, bytes)?;
    Ok([&[bytes as u8], key, header].concat())
}

/// The row's key and the header.
pub(super) fn split(disk_key: &[u8]) -> (&[u8], &[u8]) {
    disk_key[1..].split_at(disk_key.len() - 1 - usize::from(disk_key[0]))
}

pub(super) fn changelog_key(disk_key: &[u8]) -> Vec<u8> {
    let (key, header) = split(disk_key);
    [header, key].concat()
}

pub(super) fn group_of<'a>(operator: &dyn Pageable, disk_key: &'a [u8]) -> &'a [u8] {
    if is_journal(disk_key) {
        disk_key.get(..1 + JOURNAL_PREFIX.len() + 8).unwrap_or(disk_key)
    } else if operator.groups_by_key() {
        &disk_key[..=split(disk_key).0.len()]
    } else {
        disk_key
    }
}
