//! Moves the key groups of one operator between memory and its cold tier.
//!
//! Invariants, once the store has spilled:
//!
//! - A group is resident as a whole or not at all. For a resident group, memory is authoritative.
//!   The exception is a journal with an index, whose written segments are only on disk.
//! - Every deadline of an entry on disk is in the deadline index, which may also have stale ones.

use super::layout::{
    Pageable, changelog_key, disk_key, group_of, journal_group, segment_of, split,
};
use super::loader::{GroupSpec, LargeLoads, decoded_bytes, load, too_large};
use crate::agg::index::JournalIndex;
use crate::chunk::Chunk;
use crate::keys::KeyRange;
use crate::ops::grouping::AggregateColumns;
use crate::state::rows::{self, Rows};
use crate::state::spill::{ColdTier, MemoryBudget, SpillTable};
use crate::state::{KeyIndex, OnKey, Store};
use crate::types::Schema;
use parking_lot::Mutex;
use std::cell::RefCell;
use std::sync::Arc;
use wellhead_base::{Error, Result};

/// How much larger than its journal a set of small values is in memory.
const REPLAY_EXPANSION: usize = 6;

pub(super) struct Pager {
    pub operator: Box<dyn Pageable>,
    /// A second instance. It answers queries from disk, and describes entries during a drain.
    scratch: RefCell<Box<dyn Pageable>>,
    pub tier: ColdTier,
    pub groups: GroupSpec,
    /// An estimate of what was restored, loaded or added. `Admission` resets it.
    pub added_bytes: usize,
    pub resident: KeyIndex,
    /// The size and the key of the largest group that rows have loaded since the last eviction.
    largest_group: (usize, Vec<u8>),
    /// Shared with both instances.
    index: Arc<Mutex<JournalIndex>>,
    pub large_loads: LargeLoads,
    /// A row has loaded a group of more than a batch since the last eviction.
    holds_large_group: bool,
    /// The next measurement includes a large group, so it does not show what rows add.
    pub has_loaded_large_group: bool,
    deadlines: DeadlineIndex,
    /// The operator has run since the last drain. A drain during a restore would delete the
    /// journals whose groups are still to come.
    pub changed: bool,
    /// The operator holds results for its next `round`, so it cannot be evicted.
    pub buffering: bool,
    /// The estimated growth since the last measurement, which may have to visit every key.
    pub unmeasured_bytes: usize,
    /// How many entries the writes have paid to check for expiry.
    sweep_credit: usize,
    sweep_cursor: Vec<u8>,
}

/// Key groups by the time at which they are due. Rows that are groups follow in arrival order.
struct DeadlineIndex {
    table: SpillTable,
    /// A lower bound of the deadlines in the table. None if it is empty.
    earliest: Option<i64>,
}

/// The first keys of the deadline index.
#[derive(Default)]
pub(super) struct DueGroups {
    keys: Rows,
    /// The first deadline after them. Stream time must stay below it.
    pub horizon: Option<i64>,
}

impl DueGroups {
    pub fn first_deadline(&self) -> Option<i64> {
        self.keys.iter().next().map(rows::sortable_time_of)
    }
}

impl Pager {
    pub fn new(
        [mut operator, scratch]: [Box<dyn Pageable>; 2],
        input: &Arc<Schema>,
        budget: &Arc<MemoryBudget>,
        store: &str,
    ) -> Result<Pager> {
        operator.limit_keys(budget.key_bytes_max(), part_bytes(budget));
        let functions =
            operator.aggregates().map(AggregateColumns::indexed_functions).transpose()?;
        let index = JournalIndex::new(store, functions.unwrap_or_default(), budget);
        let index = Arc::new(Mutex::new(index));
        for columns in [&operator, &scratch].into_iter().filter_map(|op| op.aggregates()) {
            columns.journals.lock().index = Some(index.clone());
        }
        Ok(Pager {
            groups: GroupSpec { input: input.clone(), bytes_max: budget.key_bytes_max() },
            added_bytes: 0,
            largest_group: (0, Vec::new()),
            index,
            large_loads: LargeLoads::default(),
            holds_large_group: false,
            has_loaded_large_group: false,
            operator,
            scratch: RefCell::new(scratch),
            tier: ColdTier::new(budget, store),
            resident: KeyIndex::default(),
            deadlines: DeadlineIndex { table: budget.table(), earliest: None },
            changed: false,
            buffering: false,
            unmeasured_bytes: 0,
            sweep_credit: 0,
            sweep_cursor: Vec::new(),
        })
    }

    pub fn is_resident(&self, group: &[u8]) -> bool {
        self.resident.find(group).is_some()
    }

    fn is_indexed_segment(&self, disk_key: &[u8]) -> bool {
        let segment = segment_of(disk_key).zip(self.operator.aggregates());
        segment.is_some_and(|(key, all)| all.journals.lock().is_indexed((key.journal, key.column)))
    }

    /// Makes a group resident. Returns an estimate of the memory that this took.
    pub fn load(&mut self, group: &[u8]) -> Result<usize> {
        let bytes = load(&self.tier, &self.groups, &mut *self.operator, &mut self.resident, group)
            .map_err(|e| self.latched(e))?;
        self.unmeasured_bytes += bytes;
        self.added_bytes += bytes;
        if bytes > self.largest_group.0 {
            self.largest_group = (bytes, group.to_vec());
        }
        if self.large_loads.record(&self.tier, group, bytes) {
            if self.large_loads.is_thrashing(&self.tier) {
                return Err(self.too_large("its large keys do not fit into memory together"));
            }
            self.holds_large_group |= bytes > self.tier.budget().batch_bytes();
            self.has_loaded_large_group = true;
        }
        Ok(bytes)
    }

    /// Loads `Pageable::unloaded_group`. Returns whether there was one.
    pub fn load_unloaded_group(&mut self) -> Result<bool> {
        let Some(group) = self.operator.unloaded_group() else { return Ok(false) };
        if self.is_resident(&group) || self.tier.entries.get(&group)?.is_none() {
            return Err(rows::corrupt_row());
        }
        self.load(&group).map(|_| true)
    }

    /// Loads at most one batch of the groups that are due at `time`.
    pub fn load_due(&mut self, time: i64) -> Result<DueGroups> {
        let mut bytes = 0;
        let due = self.deadlines.due(time, self.tier.budget(), |group| {
            let loaded =
                load(&self.tier, &self.groups, &mut *self.operator, &mut self.resident, group)?;
            bytes += loaded;
            Ok(loaded)
        });
        self.unmeasured_bytes += bytes;
        self.added_bytes += bytes;
        due.map_err(|e| self.latched(e))
    }

    /// Marks an error as that of the store, and not of the current row.
    fn latched(&self, e: Error) -> Error {
        self.tier.budget().latch(Err(e.clone()));
        e
    }

    fn too_large(&self, reason: &str) -> Error {
        let (_, group) = &self.largest_group;
        self.latched(too_large(&self.tier, &self.groups, &*self.operator, group, reason))
    }

    pub fn is_due(&self, time: i64) -> bool {
        self.deadlines.earliest.is_some_and(|earliest| earliest <= time)
    }

    /// `Operator::closing_time` for the groups on disk.
    pub fn nth_deadline(&self, mut results: usize, until: i64) -> Result<Option<i64>> {
        let mut deadline = until;
        if self.is_due(until) {
            self.deadlines.table.scan(&[], &mut |key, _| {
                (deadline, results) = (rows::sortable_time_of(key), results - 1);
                Ok(results > 0 && deadline <= until)
            })?;
        }
        Ok((results == 0 && deadline <= until).then_some(deadline))
    }

    /// Forgets the deadlines that stream time has reached.
    pub fn retire(&mut self, due: &DueGroups) {
        let now = self.time().unwrap_or(i64::MIN);
        self.deadlines.earliest = due.horizon;
        for key in due.keys.iter() {
            let deadline = rows::sortable_time_of(key);
            if deadline > now {
                self.deadlines.earliest = Some(deadline);
                break;
            }
            self.deadlines.table.put(key, None);
        }
    }

    /// Measures the store if it may have grown enough. Returns whether it must be evicted.
    pub fn is_over_budget(&mut self) -> Result<bool> {
        if self.unmeasured_bytes <= self.tier.memory.slack_bytes() {
            return Ok(false);
        }
        self.unmeasured_bytes = 0;
        let bytes = self.bytes();
        // Sliding windows can be far larger than the entries from which they are computed.
        if self.tier.spilled && bytes / 8 > self.groups.bytes_max {
            return Err(self.too_large("a single key needs more than the budget"));
        }
        let columns = self.operator.aggregates();
        let headroom_bytes = self.operator.headroom_bytes(bytes)
            + self.resident.growth_bytes(0)
            + columns.map_or(0, |all| all.journals.lock().indexable_bytes()) * REPLAY_EXPANSION;
        let is_first_step = self.tier.memory.bytes() == 0;
        let is_over =
            self.tier.memory.resize(bytes, headroom_bytes).map_err(|e| self.latched(e))?;
        if !self.holds_large_group {
            return Ok(is_over);
        } else if is_first_step && bytes / 4 > self.groups.bytes_max {
            return Err(self.too_large("a single key needs over half of the budget"));
        }
        Ok(is_over && !self.tier.budget().has_room_for_large_group())
    }

    /// Moves all resident groups to disk.
    pub fn evict(&mut self) -> Result<()> {
        debug_assert!(!self.buffering, "buffered results would be lost");
        let mut sequence = self.operator.raise_sequence(0);
        let (time, budget) = (self.clock(), self.tier.memory.budget.clone());
        let scratch = &mut **self.scratch.get_mut();
        scratch.reset_to(time);
        (self.resident, self.unmeasured_bytes) = (KeyIndex::default(), 0);
        // From now on, keys of any considerable size would evict each other.
        self.operator.limit_keys(2 * part_bytes(&budget), part_bytes(&budget));
        let changed = std::mem::take(&mut self.changed);
        self.tier.evict(&mut *self.operator, changed, &mut |table, key, value| {
            self.sweep_credit += sweep_credit(value);
            // The drain itself may start new journals.
            let written = write(scratch, table, &mut self.deadlines, key, value);
            budget.latch(written.map(|(_, used)| sequence = sequence.max(used)));
        });
        self.operator.raise_sequence(sequence);
        (self.holds_large_group, self.largest_group) = Default::default();
        self.index.lock().table.flush().and(budget.check())
    }

    /// Sets stream time back, directly after an eviction.
    pub fn rewind(&mut self, time: Option<i64>) {
        let (sequence, since) = (self.operator.raise_sequence(0), self.retained_since());
        self.operator.reset_to((time, since));
        self.operator.raise_sequence(sequence);
    }

    fn clock(&self) -> (Option<i64>, Option<i64>) {
        (self.time(), self.retained_since())
    }

    /// Deletes expired entries, which operators drop without a tombstone. During a restore, a later
    /// entry may still need the journal of an expired one.
    fn sweep(&mut self, restoring: bool) -> Result<()> {
        let batch_bytes = self.tier.budget().batch_bytes();
        while self.time().is_some() && self.sweep_credit > (batch_bytes / 32).max(16) {
            let (entries, mut expired) = (&self.tier.entries, Rows::default());
            // Journals sort before their groups, and do not expire by themselves.
            let first = vec![self.operator.header_bytes() as u8];
            entries.scan(
                &std::mem::take(&mut self.sweep_cursor).max(first),
                &mut |at, value| {
                    if self.sweep_credit == 0 || expired.bytes.len() > batch_bytes / 4 {
                        self.sweep_cursor = at.to_vec();
                        return Ok(false);
                    }
                    self.sweep_credit -= 1;
                    let key = changelog_key(at);
                    if self.operator.describe(&key, value)?.expired {
                        let journals = self.operator.journals(&key, value)?;
                        if restoring && !journals.is_empty() {
                            return Ok(true);
                        }
                        expired.push(at);
                        for head in journals {
                            self.index.lock().remove(head.id)?;
                            entries.scan_prefix(&journal_group(head), |at, _| {
                                expired.push(at);
                                Ok(())
                            })?;
                        }
                    }
                    Ok(true)
                },
            )?;
            expired.iter().for_each(|at| self.tier.entries.put(at, None));
            if self.sweep_cursor.is_empty() {
                self.sweep_credit = 0;
            }
        }
        Ok(())
    }

    /// Answers a query from both tiers, loading one batch at a time into the scratch instance.
    pub fn find(&self, keys: &KeyRange) -> Result<Option<Chunk>> {
        let in_memory = self.operator.find(keys)?;
        if !self.tier.spilled || in_memory.is_none() {
            return Ok(in_memory);
        }
        let scratch = &mut **self.scratch.borrow_mut();
        let mut parts: Vec<Chunk> = in_memory.into_iter().collect();
        let (mut loaded, mut bytes, mut found) = (KeyIndex::default(), 0, 0);
        let (tag, mut previous) = (scratch.header_bytes() as u8, Vec::new());
        scratch.reset_to(self.clock());
        let start = [&[tag], keys.start(self.groups.input.key_len())].concat();
        self.tier.entries.scan(&start, &mut |at, _| {
            let (key, group) = (split(at).0, group_of(scratch, at));
            // The windows of one key are not in time order, so a page ends only between keys.
            if keys.ends_before(key) || found >= keys.limit && key != previous {
                return Ok(false);
            }
            if self.is_resident(group) || loaded.find(group).is_some() {
                return Ok(true);
            }
            key.clone_into(&mut previous);
            bytes += load(&self.tier, &self.groups, scratch, &mut loaded, group)?;
            if bytes > self.tier.budget().batch_bytes() || loaded.len() > keys.limit {
                parts.extend(
                    scratch
                        .find(keys)?
                        .filter(|rows| !rows.is_empty())
                        .inspect(|rows| found += rows.len()),
                );
                scratch.reset_to(self.clock());
                (loaded, bytes) = (KeyIndex::default(), 0);
                loaded.insert(group);
            }
            Ok(true)
        })?;
        parts.extend(scratch.find(keys)?);
        scratch.clear();
        Chunk::concat(&parts)?.map(|all| keys.cut(&all)).transpose()
    }
}

impl Store for Pager {
    fn drain(&mut self, each: &mut OnKey<'_>) {
        let (time, budget) = (self.clock(), self.tier.memory.budget.clone());
        let scratch = &mut **self.scratch.get_mut();
        if self.tier.spilled {
            scratch.reset_to(time);
        }
        let mut write_through = |table: &mut SpillTable, key: &[u8], value: Option<&[u8]>| {
            self.sweep_credit += sweep_credit(value);
            budget.latch(write(scratch, table, &mut self.deadlines, key, value).map(|(at, _)| {
                self.resident.insert(group_of(scratch, &at));
            }));
        };
        self.tier.drain(&mut *self.operator, &mut write_through, each);
        self.changed = false;
        if !self.buffering && self.tier.memory.must_yield() {
            budget.latch(self.evict());
        }
        budget.latch(self.sweep(false));
    }
    fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        // A task is flushed and drained before it is restored.
        (self.changed, self.buffering) = (false, false);
        if !self.tier.spilled {
            self.operator.apply(key, value)?;
            let bytes = decoded_bytes(key.len() + value.map_or(0, <[u8]>::len));
            self.unmeasured_bytes += bytes;
            self.added_bytes += bytes;
            return if self.is_over_budget()? { self.evict() } else { Ok(()) };
        }
        if !self.resident.is_empty() {
            self.evict()?;
        }
        let (at, sequence) =
            write(&*self.operator, &mut self.tier.entries, &mut self.deadlines, key, value)?;
        segment_of(&at).map_or(Ok(()), |segment| self.index.lock().invalidate(segment))?;
        self.operator.raise_sequence(sequence);
        self.sweep_credit += sweep_credit(value);
        self.sweep(true).and(self.tier.budget().check())
    }
    fn scan(&self, each: &mut dyn FnMut(&[u8], &[u8])) {
        self.tier.budget().latch(self.tier.entries.scan(&[], &mut |at, value| {
            if !self.is_resident(group_of(&*self.operator, at)) || self.is_indexed_segment(at) {
                each(&changelog_key(at), value);
            }
            Ok(true)
        }));
        self.operator.scan(each);
    }
    fn clear(&mut self) {
        self.operator.clear();
        self.tier.clear();
        self.index.lock().clear();
        (self.holds_large_group, self.largest_group) = Default::default();
        self.deadlines.table.clear();
        (self.resident, self.deadlines.earliest) = (KeyIndex::default(), None);
    }
    fn bytes(&self) -> usize {
        self.operator.bytes() + self.resident.bytes() + self.index.lock().table.bytes()
    }
    fn time(&self) -> Option<i64> {
        self.operator.time()
    }
    fn set_time(&mut self, time: i64) {
        if self.time() >= Some(time) {
            return;
        }
        self.operator.set_time(time);
        // Only a standby passes deadlines this way. The active task has acted on them.
        while self.is_due(time) {
            match self.deadlines.due(time, self.tier.budget(), |_| Ok(0)) {
                Ok(due) => self.retire(&due),
                Err(e) => return self.tier.budget().latch(Err(e)),
            }
        }
    }
    fn retained_since(&self) -> Option<i64> {
        self.operator.retained_since()
    }
    fn set_retained_since(&mut self, since: Option<i64>) {
        self.operator.set_retained_since(since);
    }
}

impl DeadlineIndex {
    /// Reads one batch of the groups that are due. `load` returns the memory that a group takes.
    fn due(
        &self,
        time: i64,
        budget: &MemoryBudget,
        mut load: impl FnMut(&[u8]) -> Result<usize>,
    ) -> Result<DueGroups> {
        let (mut due, mut bytes) = (DueGroups::default(), 0);
        if self.earliest.is_none_or(|earliest| earliest > time) {
            return Ok(DueGroups { horizon: self.earliest, ..due });
        }
        self.table.scan(&[], &mut |key, _| {
            let deadline = rows::sortable_time_of(key);
            if deadline > time || bytes > budget.batch_bytes() {
                due.horizon = Some(deadline);
                return Ok(false);
            }
            bytes += 2 * key.len() + load(&key[16..])?;
            due.keys.push(key);
            Ok(true)
        })?;
        Ok(due)
    }
}

/// Well below the size of a large group.
fn part_bytes(budget: &MemoryBudget) -> usize {
    budget.key_bytes_max() / 256
}

/// A large value pays more, so that a store with few large groups is swept too.
fn sweep_credit(value: Option<&[u8]>) -> usize {
    2 + value.map_or(0, <[u8]>::len) / 1024
}

/// Writes an entry and its deadlines. Returns its key on disk and its sequence number.
fn write(
    operator: &dyn Pageable,
    table: &mut SpillTable,
    index: &mut DeadlineIndex,
    key: &[u8],
    value: Option<&[u8]>,
) -> Result<(Vec<u8>, u64)> {
    let at = disk_key(operator, key)?;
    let info = value.map(|value| operator.describe(key, value)).transpose()?.unwrap_or_default();
    table.put(&at, value);
    let arrival = if operator.groups_by_key() { 0 } else { info.sequence }.to_be_bytes();
    for deadline in info.deadlines {
        let key = [&rows::sortable_time(deadline), &arrival, group_of(operator, &at)].concat();
        index.table.put(&key, Some(&[]));
        index.earliest = Some(index.earliest.map_or(deadline, |earliest| earliest.min(deadline)));
    }
    Ok((at, info.sequence))
}
