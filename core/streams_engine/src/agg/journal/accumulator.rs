//! Keeps the large groups of an accumulator in step with their journals.

use super::{
    Journal, JournalId, JournalRef, JournalRow, JournalTail, Journals, REFERENCE, lost_segment,
    restore_error, take_reference,
};
use crate::agg::Accumulator;
use crate::agg::index::MergedGroup;
use crate::chunk::kernel;
use crate::state::rows::{self, Layout, Rows, put_len};
use crate::types::Type;
use arrow_array::{Array, ArrayRef, UInt32Array};
use parking_lot::Mutex;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::Result;

/// The largest state that is written inside its group's entry.
const INLINE_BYTES_MAX: usize = 4096;
/// What a segment costs beside its rows. It bounds the number of segments.
const SEGMENT_OVERHEAD_BYTES: usize = 64;

/// How much larger than its journal the `slot_bytes` of small values are.
const REPLAY_GROWTH_MAX: usize = 4;

/// The aggregate that a [`JournaledAccumulator`] computes.
pub struct JournaledColumn {
    pub index: usize,
    pub name: String,
    pub input: [Type; 1],
    /// The result depends on the rows' event times.
    pub timed: bool,
    pub age_ms_max: i64,
}

/// An accumulator whose large states are logged incrementally.
pub struct JournaledAccumulator {
    column: JournaledColumn,
    journals: Arc<Mutex<Journals>>,
    // Both are cells because a query, through `&self`, may be the first use of a restored group.
    inner: RefCell<Box<dyn Accumulator>>,
    references: RefCell<hashbrown::HashMap<u32, JournalRef, foldhash::fast::RandomState>>,
    has_indexed_groups: bool,
}

impl JournaledAccumulator {
    pub fn new(
        inner: Box<dyn Accumulator>,
        column: JournaledColumn,
        journals: Arc<Mutex<Journals>>,
    ) -> JournaledAccumulator {
        JournaledAccumulator {
            column,
            journals,
            inner: RefCell::new(inner),
            references: RefCell::default(),
            has_indexed_groups: false,
        }
    }

    /// Replays the journals of those slots that are restored but not loaded.
    fn load(&self, slots: &[u32]) -> Result<()> {
        let mut references = self.references.borrow_mut();
        for slot in slots {
            if let Some(reference @ JournalRef { tail: JournalTail::Unloaded, .. }) =
                references.get_mut(slot)
            {
                let mut journals = self.journals.lock();
                self.replay(*slot, &journals.all[&reference.id], reference.segments).map_err(
                    |e| restore_error(&journals.store, &self.column.name, e, &journals.front_end),
                )?;
                journals.open(reference.id).awaits_replay = false;
                reference.tail = JournalTail::Loaded;
            }
        }
        Ok(())
    }

    fn replay(&self, slot: u32, journal: &Journal, segments: usize) -> Result<()> {
        let segment =
            |index| journal.segments.get(&index).map(Vec::as_slice).ok_or_else(lost_segment);
        let mut inner = self.inner.borrow_mut();
        inner.read(slot, &mut segment(0)?)?;
        for index in 1..segments {
            for run in JournalRow::read_all(segment(index)?)?.chunk_by(|a, b| a.adds == b.adds) {
                let values = run.iter().map(|row| Some(row.value));
                let values = rows::decode(&self.column.input, values, Layout::Plain)?;
                let slots = vec![slot; run.len()];
                if run[0].adds {
                    let times: Vec<i64> = run.iter().map(|row| row.time.unwrap_or(0)).collect();
                    inner.update(&slots, values.first(), &times)?;
                } else {
                    inner.retract(&slots, values.first())?;
                }
            }
        }
        Ok(())
    }

    fn indexed_journal(&self, slot: u32) -> Option<JournalId> {
        let references = self.references.borrow();
        references.get(&slot).filter(|r| matches!(r.tail, JournalTail::Indexed)).map(|r| r.id)
    }

    /// Adds rows, or without times retracts them.
    fn change(
        &mut self,
        slots: &[u32],
        arg: Option<&ArrayRef>,
        times: Option<&[i64]>,
    ) -> Result<()> {
        let Some(arg) = arg.filter(|_| self.has_indexed_groups) else {
            return self.change_in_memory(slots, arg, times);
        };

        let mut by_slot = BTreeMap::<Option<u32>, Vec<u32>>::new();
        for (row, slot) in (0..).zip(slots) {
            by_slot.entry(self.indexed_journal(*slot).map(|_| *slot)).or_default().push(row);
        }

        for (indexed, rows) in by_slot {
            let rows = UInt32Array::from(rows);
            let arg = arrow_select::take::take(arg, &rows, None).map_err(kernel)?;
            if let Some(reference) = indexed.and_then(|s| self.references.get_mut().get_mut(&s)) {
                let mut journals = self.journals.lock();
                let age_ms_max = self.column.age_ms_max;
                if let Some(times) = times.filter(|_| age_ms_max < i64::MAX) {
                    let latest = rows.values().iter().map(|r| times[*r as usize]).fold(0, i64::max);
                    journals.shared_index().lock().renew(reference.id, latest, age_ms_max)?;
                }
                journals.shared_index().lock().update(
                    reference.id,
                    &arg,
                    times.is_some(),
                    &mut |row| {
                        journals.append_row(reference, row);
                        reference.segments
                    },
                )?;
            } else {
                let rows = rows.values().iter().map(|row| *row as usize);
                let slots: Vec<u32> = rows.clone().map(|row| slots[row]).collect();
                let times: Option<Vec<i64>> = times.map(|all| rows.map(|row| all[row]).collect());
                self.change_in_memory(&slots, Some(&arg), times.as_deref())?;
            }
        }
        Ok(())
    }

    fn change_in_memory(
        &mut self,
        slots: &[u32],
        arg: Option<&ArrayRef>,
        times: Option<&[i64]>,
    ) -> Result<()> {
        self.record(slots, arg, times)?;
        match times {
            Some(times) => self.inner.get_mut().update(slots, arg, times),
            None => self.inner.get_mut().retract(slots, arg),
        }
    }

    /// Adds the smaller group to the index of the larger. Returns false if both are in memory
    /// instead.
    fn merge_indexed(&mut self, into: u32, from: u32) -> Result<bool> {
        let index = self.journals.lock().shared_index();
        let bytes =
            |slot| self.indexed_journal(slot).map(|id| index.lock().journal_bytes(id)).transpose();
        let (kept, ended) = if bytes(into)? < bytes(from)? { (from, into) } else { (into, from) };
        let Some(id) = self.indexed_journal(kept) else { return Ok(false) };
        let mut state = Vec::new();
        self.inner.get_mut().write(ended, &mut state);
        let merged =
            self.indexed_journal(ended).map_or(MergedGroup::State(state), MergedGroup::Indexed);
        let mut reference = self.references.get_mut().remove(&kept).expect("it has a journal");
        let log = &mut |row: &JournalRow<'_>| {
            self.journals.lock().append_row(&mut reference, row);
            reference.segments
        };
        if !self.inner.borrow().inherited_estimate(ended) && index.lock().merge(id, &merged, log)? {
            self.supersede(ended);
            self.inner.get_mut().reset(ended);
            self.references.get_mut().insert(into, reference);
            return Ok(true);
        }
        self.references.get_mut().insert(kept, reference);
        for slot in [into, from] {
            if let Some(id) = self.indexed_journal(slot) {
                index.lock().load(id, &mut **self.inner.get_mut(), slot)?;
            }
        }
        Ok(false)
    }

    /// Replaces the results of the indexed groups among these.
    fn with_indexed_results(&self, slots: &[u32], in_memory: ArrayRef) -> Result<ArrayRef> {
        let index = self.journals.lock().shared_index();
        let (mut parts, mut picks) = (vec![in_memory], Vec::with_capacity(slots.len()));
        for (row, slot) in slots.iter().enumerate() {
            let result =
                self.indexed_journal(*slot).map(|id| index.lock().result(id)).transpose()?;
            picks.push(if result.is_some() { (parts.len(), 0) } else { (0, row) });
            parts.extend(result);
        }
        rows::interleave(&Vec::from_iter(&parts), &picks)
    }

    /// Records the rows of groups that have a journal. Retractions have no times.
    fn record(
        &mut self,
        slots: &[u32],
        arg: Option<&ArrayRef>,
        times: Option<&[i64]>,
    ) -> Result<()> {
        if self.references.get_mut().is_empty() {
            return Ok(());
        }
        self.load(slots)?;
        let arg = arg.expect("a growing aggregate has an argument");
        let mut values = Rows::default();
        for (i, slot) in slots.iter().enumerate() {
            let Some(reference) = self.references.get_mut().get_mut(slot) else { continue };
            if let JournalTail::Open { rows: tail, budget_bytes, first_time } = &mut reference.tail
            {
                if values.is_empty() {
                    let columns = std::slice::from_ref(arg);
                    rows::encode(
                        &self.column.input,
                        columns,
                        arg.len(),
                        Layout::Plain,
                        &mut values,
                    );
                }
                let time = times.map(|times| times[i]);
                let age_ms = time.map_or(0, |t| t.saturating_sub(*first_time.get_or_insert(t)));
                let time = time.filter(|_| self.column.timed);
                JournalRow { adds: times.is_some(), time, value: values.get(i) }.write(tail);
                if tail.len() <= *budget_bytes && age_ms <= self.column.age_ms_max {
                    continue;
                }
            }
            reference.tail = JournalTail::Outdated;
        }
        Ok(())
    }

    fn supersede(&mut self, slot: u32) {
        if let Some(reference) = self.references.get_mut().remove(&slot) {
            self.journals.lock().open(reference.id).superseded = true;
        }
    }

    fn warn_of_estimate(&self, slot: u32) {
        if !self.inner.borrow().inherited_estimate(slot) {
            return;
        }
        let mut journals = self.journals.lock();
        if !journals.warned.contains(&self.column.index) {
            journals.warned.push(self.column.index);
            tracing::warn!(
                target: "wellhead_streams::agg::journal::accumulator",
                "store {}: an earlier release kept only a sketch for some keys of \"{}\". Those \
                 keys stay estimates; new keys and windows are exact. Run `wellhead streams \
                 reset` to compute all of them again",
                journals.store,
                self.column.name
            );
        }
    }
}

impl Accumulator for JournaledAccumulator {
    fn resize(&mut self, slots: usize) {
        self.inner.get_mut().resize(slots);
    }
    fn reset(&mut self, slot: u32) {
        self.references.get_mut().remove(&slot);
        self.inner.get_mut().reset(slot);
    }
    fn update(&mut self, slots: &[u32], arg: Option<&ArrayRef>, times: &[i64]) -> Result<()> {
        self.change(slots, arg, Some(times))
    }
    fn retract(&mut self, slots: &[u32], arg: Option<&ArrayRef>) -> Result<()> {
        self.change(slots, arg, None)
    }
    fn merge(&mut self, into: u32, from: u32) -> Result<()> {
        self.load(&[into, from])?;
        if self.has_indexed_groups && self.merge_indexed(into, from)? {
            return Ok(());
        }
        self.supersede(into);
        self.supersede(from);
        self.inner.get_mut().merge(into, from)?;
        self.warn_of_estimate(into);
        Ok(())
    }
    fn output(&self, slots: &[u32]) -> Result<ArrayRef> {
        self.load(slots)?;
        let results = self.inner.borrow().output(slots)?;
        if self.has_indexed_groups {
            self.with_indexed_results(slots, results)
        } else {
            Ok(results)
        }
    }
    fn write(&self, slot: u32, out: &mut Vec<u8>) {
        let current = |reference: &&JournalRef| match &reference.tail {
            JournalTail::Unloaded | JournalTail::Loaded | JournalTail::Indexed => true,
            JournalTail::Open { rows, .. } => rows.is_empty(),
            JournalTail::Outdated => false,
        };
        match self.references.borrow().get(&slot).filter(current) {
            Some(reference) => {
                out.extend_from_slice(&REFERENCE);
                out.extend_from_slice(&reference.id.0.to_be_bytes());
                put_len(out, reference.segments);
            }
            None => self.inner.borrow().write(slot, out),
        }
    }
    fn commit(&mut self, slot: u32, out: &mut Vec<u8>) {
        match self.references.get_mut().get_mut(&slot) {
            None | Some(JournalRef { tail: JournalTail::Outdated, .. }) => {
                self.supersede(slot);
                let (inner, start) = (self.inner.get_mut(), out.len());
                inner.write(slot, out);
                let budget_bytes = out.len() - start;
                if budget_bytes <= INLINE_BYTES_MAX || inner.inherited_estimate(slot) {
                    return;
                }
                let mut journals = self.journals.lock();
                let id = (journals.last_id.wrapping_add(1), self.column.index);
                let tail = JournalTail::Open { rows: Vec::new(), budget_bytes, first_time: None };
                let mut reference = journals.reference(id, 0, tail);
                journals.append(&mut reference, out.split_off(start));
                self.references.get_mut().insert(slot, reference);
            }
            Some(reference @ JournalRef { tail: JournalTail::Indexed, .. }) => {
                self.journals.lock().compact(reference);
            }
            Some(reference) => {
                if let JournalTail::Open { rows, budget_bytes, .. } = &mut reference.tail
                    && !rows.is_empty()
                {
                    *budget_bytes =
                        budget_bytes.saturating_sub(rows.len() + SEGMENT_OVERHEAD_BYTES);
                    let segment = std::mem::take(rows);
                    self.journals.lock().append(reference, segment);
                }
            }
        }
        self.write(slot, out);
    }
    fn read(&mut self, slot: u32, from: &mut &[u8]) -> Result<()> {
        self.reset(slot);
        if let Some((journal, segments)) = take_reference(from)? {
            let id = (journal, self.column.index);
            let is_indexed = self.journals.lock().is_indexed(id);
            self.has_indexed_groups |= is_indexed;
            let tail = if is_indexed { JournalTail::Indexed } else { JournalTail::Unloaded };
            let reference = self.journals.lock().reference(id, segments, tail);
            self.references.get_mut().insert(slot, reference);
        } else {
            self.inner.get_mut().read(slot, from)?;
            self.warn_of_estimate(slot);
        }
        Ok(())
    }
    fn slot_bytes(&self, slot: u32) -> Result<usize> {
        self.load(&[slot])?;
        self.inner.borrow().slot_bytes(slot)
    }
    fn slot_bytes_max(&self) -> usize {
        let (references, journals) = (self.references.borrow(), self.journals.lock());
        let unloaded = references.values().filter(|r| matches!(r.tail, JournalTail::Unloaded));
        let sizes = unloaded.map(|r| journals.all[&r.id].segments.values().map(Vec::len).sum());
        (REPLAY_GROWTH_MAX * sizes.fold(0, usize::max)).max(self.inner.borrow().slot_bytes_max())
    }
    fn bytes(&self) -> usize {
        self.inner.borrow().bytes()
    }
}
