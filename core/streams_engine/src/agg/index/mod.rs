//! Large groups of a spilled store, with one entry on disk per value (like Flink's `MapView`).
//!
//! The index is scratch data. It is built from a group's journal at the group's first use, and the
//! journal then only grows by rows. So the changelog has the same format with and without it.
//!
//! The journal gets only the rows that changed the multiset. When a quarter of it is retractions,
//! or repeated values of `mode`, one commit rewrites it from the index.
//!
//! - `function`: which aggregates have an index, and how their values are encoded.
//! - `group`: the updates and results of one group.
//! - `merge`: the union of two sessions.

mod function;
mod group;
mod merge;

pub use function::IndexedFunction;
pub(super) use merge::MergedGroup;

use super::journal::{JournalHead, JournalId, JournalRow, SegmentKey, lost_segment, restore_error};
use crate::state::rows::{self, Layout, Rows};
use crate::state::spill::{CachedTable, MemoryBudget, SpillQueue};
use arrow_array::{Array, ArrayRef};
use function::{CountedState, Query};
use group::{IndexedGroup, Order, Summary};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::limits::check_cancelled;

/// The size at which a segment of an indexed journal ends.
pub const SEGMENT_BYTES: usize = SpillQueue::BLOCK_BYTES;
/// Less is not worth a rewrite.
const REDUNDANT_BYTES_MIN: usize = 2048;

/// Reads a segment from the cold tier.
pub type ReadSegment<'a> = dyn Fn(SegmentKey) -> Result<Option<Vec<u8>>> + 'a;

/// Appends a row to a journal, and returns its number of segments.
type LogRow<'a> = dyn FnMut(&JournalRow<'_>) -> usize + 'a;

/// The indexes of one store's journals.
pub struct JournalIndex {
    store: String,
    pub budget: Arc<MemoryBudget>,
    /// By column.
    functions: Vec<Option<IndexedFunction>>,
    pub table: CachedTable,
    last_multiset: usize,
}

/// The segments of a journal without retractions.
pub struct RewrittenJournal {
    pub checkpoint: Vec<u8>,
    pub rows: SpillQueue,
    pub segments: usize,
}

impl JournalIndex {
    pub fn new(
        store: &str,
        functions: Vec<Option<IndexedFunction>>,
        budget: &Arc<MemoryBudget>,
    ) -> JournalIndex {
        let (store, table) = (store.to_owned(), CachedTable::new(budget));
        JournalIndex { store, budget: budget.clone(), functions, table, last_multiset: 0 }
    }

    pub fn covers(&self, column: usize) -> bool {
        matches!(self.functions.get(column), Some(Some(_)))
    }

    /// Adds the segments that a journal's index lacks.
    pub fn catch_up(&mut self, head: JournalHead, read: &ReadSegment<'_>) -> Result<()> {
        let ((journal, column), store) = (head.id, self.store.clone());
        let front_end = self.budget.front_end().clone();
        self.invalidate(SegmentKey { journal, column, index: head.segments })?;
        let summary = self.summary(journal)?.unwrap_or_else(|| {
            self.last_multiset += 1;
            Summary::new(self.last_multiset)
        });
        let mut group = self.group(column, summary)?;
        let is_blind = group.function.is_set && group.summary.segments == 0;
        for index in group.summary.segments..head.segments {
            let segment = read(SegmentKey { journal, column, index })?.ok_or_else(lost_segment);
            let replayed = segment.and_then(|segment| replay(&mut group, &segment, is_blind));
            replayed.map_err(|e| restore_error(&store, &group.function.name, e, &front_end))?;
        }
        if is_blind {
            group.summarize()?;
        }
        save(group, journal)
    }

    /// Drops a journal's index if it includes this segment.
    pub fn invalidate(&mut self, segment: SegmentKey) -> Result<()> {
        let summary = self.summary(segment.journal)?;
        let Some(summary) = summary.filter(|s| segment.index < s.segments) else { return Ok(()) };
        for order in [Order::Ascending, Order::Descending] {
            self.table.discard(summary.prefix(order));
        }
        self.table.put(&summary_key(segment.journal), None)
    }

    pub fn remove(&mut self, (journal, column): JournalId) -> Result<()> {
        self.invalidate(SegmentKey { journal, column, index: 0 })
    }

    /// Adds or retracts rows.
    pub(super) fn update(
        &mut self,
        id: JournalId,
        arg: &ArrayRef,
        adds: bool,
        log: &mut LogRow<'_>,
    ) -> Result<()> {
        let mut group = self.open(id)?;
        let (elements, values) = (group.function.elements(arg), plain_values(group.function, arg));
        for i in (0..arg.len()).filter(|i| arg.is_valid(*i)) {
            let distinct = group.summary.distinct;
            if group.add(elements.get(i), if adds { 1 } else { -1 })? {
                let row = JournalRow { adds, time: None, value: values.get(i) };
                group.summary.segments = log(&row);
                count_row(&mut group, &row, distinct);
            }
        }
        save(group, id.0)
    }

    /// Has the next commit rewrite a journal that is too old at this event time.
    pub(super) fn renew(&mut self, id: JournalId, time: i64, age_ms_max: i64) -> Result<()> {
        let mut group = self.open(id)?;
        if time.saturating_sub(group.summary.renewed_time as i64) > age_ms_max {
            group.summary.renewed_time = time as usize;
            force_rewrite(&mut group.summary);
        }
        save(group, id.0)
    }

    pub(super) fn result(&mut self, id: JournalId) -> Result<ArrayRef> {
        let mut group = self.open(id)?;
        let result = group.result()?;
        save(group, id.0).map(|()| result)
    }

    /// If a quarter of a journal is redundant, writes its live rows and
    /// moves its index to the journal `new`.
    pub(super) fn rewrite(&mut self, id: JournalId, new: u64) -> Result<Option<RewrittenJournal>> {
        let (mut rows, bytes_max) = (SpillQueue::new(&self.budget), 2 * self.budget.step_bytes());
        let mut group = self.open(id)?;
        let (function, Summary { redundant_bytes, journal_bytes, .. }) =
            (group.function, &group.summary);
        if *redundant_bytes < REDUNDANT_BYTES_MIN.max(journal_bytes / 4) {
            return Ok(None);
        }
        let (mut repeated, mut segment) = (CountedState::default(), Vec::new());
        let (mut segments, mut bytes) = (2, 0);
        group.scan(&mut |element, count| {
            if count != 1 && function.stores_counts() && repeated.bytes.len() < bytes_max {
                repeated.push(element, count);
                return Ok(true);
            }
            let value = &plain_values(function, &function.input_of(element)?).bytes;
            for _ in 0..count.unsigned_abs() {
                if segment.len() >= SEGMENT_BYTES {
                    (segments, bytes) = (segments + 1, bytes + segment.len());
                    rows.push(&std::mem::take(&mut segment));
                }
                JournalRow { adds: count > 0, time: None, value }.write(&mut segment);
            }
            Ok(true)
        })?;
        rows.push(&segment);
        let summary = &mut group.summary;
        let checkpoint = function.checkpoint(repeated, &summary.inherited);
        (summary.segments, summary.redundant_bytes) = (segments, 0);
        summary.journal_bytes = checkpoint.len() + bytes + segment.len();
        group.table.put(&summary_key(id.0), None)?;
        save(group, new).map(|()| Some(RewrittenJournal { checkpoint, rows, segments }))
    }

    pub fn clear(&mut self) {
        self.table = CachedTable::new(&self.budget);
    }

    fn open(&mut self, (journal, column): JournalId) -> Result<IndexedGroup<'_>> {
        let summary = self.summary(journal)?.ok_or_else(rows::corrupt_row)?;
        self.group(column, summary)
    }

    fn group(&mut self, column: usize, summary: Summary) -> Result<IndexedGroup<'_>> {
        let function = self.functions.get(column).and_then(Option::as_ref);
        let function = function.ok_or_else(rows::corrupt_row)?;
        Ok(IndexedGroup { table: &mut self.table, function, summary })
    }

    fn summary(&mut self, journal: u64) -> Result<Option<Summary>> {
        self.table.get(&summary_key(journal))?.as_deref().map(Summary::decode).transpose()
    }
}

/// Applies the next segment of a group's journal.
fn replay(group: &mut IndexedGroup<'_>, segment: &[u8], is_blind: bool) -> Result<()> {
    check_cancelled()?;
    let (function, index) = (group.function, group.summary.segments);
    let add = |group: &mut IndexedGroup<'_>, element: &[u8], by| {
        if is_blind { group.insert_blindly(element) } else { group.add(element, by).map(drop) }
    };
    group.summary.segments += 1;
    if index == 0 {
        let inherited = function.read_checkpoint(segment, &mut |e, count| add(group, e, count))?;
        (group.summary.inherited, group.summary.journal_bytes) = (inherited.into(), segment.len());
        return Ok(());
    }
    for batch in JournalRow::read_all(segment)?.chunks(1024) {
        let values = batch.iter().map(|row| Some(row.value));
        let arg = rows::decode(&function.input, values, Layout::Plain)?.remove(0);
        let elements = function.elements(&arg);
        for (i, row) in batch.iter().enumerate().filter(|(i, _)| arg.is_valid(*i)) {
            let distinct = group.summary.distinct;
            add(group, elements.get(i), if row.adds { 1 } else { -1 })?;
            count_row(group, row, distinct);
        }
    }
    Ok(())
}

/// Accounts for a row in the journal. The group had `distinct` elements before it.
fn count_row(group: &mut IndexedGroup<'_>, row: &JournalRow<'_>, distinct: usize) {
    let (summary, bytes) = (&mut group.summary, 2 + row.value.len());
    let repeats =
        matches!(group.function.query, Query::MostFrequent) && summary.distinct == distinct;
    summary.journal_bytes += bytes;
    summary.redundant_bytes += if row.adds && !repeats { 0 } else { bytes };
}

fn force_rewrite(summary: &mut Summary) {
    summary.redundant_bytes = usize::MAX / 2;
}

fn plain_values(function: &IndexedFunction, arg: &ArrayRef) -> Rows {
    let mut values = Rows::default();
    rows::encode(&function.input, std::slice::from_ref(arg), arg.len(), Layout::Plain, &mut values);
    values
}

fn save(group: IndexedGroup<'_>, journal: u64) -> Result<()> {
    group.table.put(&summary_key(journal), Some(&group.summary.encode()))
}

fn summary_key(journal: u64) -> Vec<u8> {
    [&[0][..], &journal.to_be_bytes()].concat()
}
