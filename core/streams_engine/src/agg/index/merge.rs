//! Merges a session into one that has an index.

use super::function::CountedState;
use super::group::{IndexedGroup, Order};
use super::{JournalIndex, LogRow, SEGMENT_BYTES, count_row, force_rewrite, plain_values, save};
use crate::agg::Accumulator;
use crate::agg::journal::{JournalId, JournalRow};
use crate::state::Rows;
use wellhead_base::Result;
use wellhead_expr::limits::check_cancelled;

/// The group that a merge ends.
pub enum MergedGroup {
    Indexed(JournalId),
    /// As its accumulator writes it.
    State(Vec<u8>),
}

impl JournalIndex {
    pub(in crate::agg) fn journal_bytes(&mut self, id: JournalId) -> Result<usize> {
        Ok(self.open(id)?.summary.journal_bytes)
    }

    /// Returns false, without any change, if `from` has the hashes of an earlier release.
    pub(in crate::agg) fn merge(
        &mut self,
        into: JournalId,
        from: &MergedGroup,
        log: &mut LogRow<'_>,
    ) -> Result<bool> {
        let state = match from {
            MergedGroup::Indexed(from) => return self.merge_indexed(into, *from, log),
            MergedGroup::State(state) => state,
        };
        let mut group = self.open(into)?;
        let function = group.function;
        if !function.read_checkpoint(state, &mut |_, _| Ok(()))?.is_empty() {
            return Ok(false);
        }
        function.read_checkpoint(state, &mut |e, count| add_logged(&mut group, e, count, log))?;
        save(group, into.0).map(|()| true)
    }

    /// Copies a group into an accumulator, which alone can merge it with a sketch.
    pub(in crate::agg) fn load(
        &mut self,
        id: JournalId,
        into: &mut dyn Accumulator,
        slot: u32,
    ) -> Result<()> {
        let mut group = self.open(id)?;
        let function = group.function;
        let empty = function.checkpoint(CountedState::default(), &group.summary.inherited);
        into.read(slot, &mut &empty[..])?;
        group.scan(&mut |element, count| {
            let value = function.input_of(element)?;
            (0..count).try_for_each(|_| into.update(&[slot], Some(&value), &[0])).map(|()| true)
        })
    }

    fn merge_indexed(
        &mut self,
        into: JournalId,
        from: JournalId,
        log: &mut LogRow<'_>,
    ) -> Result<bool> {
        let summary = self.open(from)?.summary;
        if !summary.inherited.is_empty() {
            return Ok(false);
        }
        // Logged rows stay in memory until the commit, while a rewrite passes through the disk.
        let (is_large, mut next) = (summary.journal_bytes > self.budget.step_bytes(), Vec::new());
        loop {
            check_cancelled()?;
            let (mut elements, mut counts) = (Rows::default(), Vec::new());
            self.open(from)?.scan_from(Order::Ascending, &next, &mut |element, count| {
                elements.push(element);
                counts.push(count);
                Ok(elements.bytes.len() < SEGMENT_BYTES)
            })?;
            let Some(last) = elements.iter().last() else { return Ok(true) };
            next = [last, &[0]].concat();
            let mut group = self.open(into)?;
            for (element, count) in elements.iter().zip(counts) {
                if is_large {
                    add_unlogged(&mut group, element, count)?;
                } else {
                    add_logged(&mut group, element, count, log)?;
                }
            }
            save(group, into.0)?;
        }
    }
}

/// A journal has a row for each occurrence, so a frequent element needs a checkpoint instead.
const LOGGED_COUNT_MAX: i64 = 16;

fn add_logged(
    group: &mut IndexedGroup<'_>,
    element: &[u8],
    count: i64,
    log: &mut LogRow<'_>,
) -> Result<()> {
    let (function, distinct) = (group.function, group.summary.distinct);
    let count = if function.is_set { 1 } else { count };
    if count > LOGGED_COUNT_MAX {
        return add_unlogged(group, element, count);
    }
    if group.add(element, count)? {
        let value = &plain_values(function, &function.input_of(element)?).bytes;
        let row = JournalRow { adds: true, time: None, value };
        for _ in 0..count {
            group.summary.segments = log(&row);
            count_row(group, &row, distinct);
        }
    }
    Ok(())
}

fn add_unlogged(group: &mut IndexedGroup<'_>, element: &[u8], count: i64) -> Result<()> {
    force_rewrite(&mut group.summary);
    group.add(element, count).map(drop)
}
