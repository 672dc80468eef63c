//! Incremental changelogs for aggregates whose state grows with their input.
//!
//! A small state is written whole, inside its group's changelog entry. A large one moves to a
//! *journal*, and the group's entry refers to it. Segment 0 of a journal is a checkpoint; each
//! later segment has the rows of one commit. When the rows outweigh the checkpoint, a new journal
//! replaces the old one, so the bytes written are linear in the input.
//!
//! Segments are ordinary entries of the store. Compaction and repair reorder entries, so a restore
//! only collects them, and a journal is replayed when its group is first used.

use super::Accumulator;
use crate::state::OnKey;
use crate::state::rows::{
    self, Layout, Rows, corrupt_row, put_bytes, put_len, take, take_bytes, take_len, take_u64,
};
use crate::types::Type;
use arrow_array::{Array, ArrayRef};
use parking_lot::Mutex;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};

/// The largest state that is written inside its group's entry.
const INLINE_BYTES_MAX: usize = 4096;
/// What a segment costs beside its rows. It bounds the number of segments.
const SEGMENT_OVERHEAD_BYTES: usize = 64;
/// A session can outlive its changelog's retention, so its journal is renewed after this much
/// event time.
pub const SESSION_JOURNAL_AGE_MS_MAX: i64 = 3_600_000;

/// Begins the key of every segment; no window starts then. Alone, it is the id counter's key.
pub const JOURNAL_PREFIX: [u8; 8] = i64::MIN.to_be_bytes();
/// Begins a reference to a journal. No inline state does: it is an overlong encoding of zero.
pub const REFERENCE: [u8; 2] = [0x80, 0];

const RETRACT: u8 = 0;
const ADD: u8 = 1;
const ADD_WITH_TIME: u8 = 2;

/// The changelog key of a segment.
#[derive(Clone, Copy)]
pub struct SegmentKey {
    pub journal: u64,
    /// The aggregate's position in its store, which tells a migration the segment's layout.
    pub column: usize,
    pub index: usize,
}

impl SegmentKey {
    /// Reads what follows [`JOURNAL_PREFIX`].
    pub fn decode(mut from: &[u8]) -> Result<SegmentKey> {
        let from = &mut from;
        Ok(SegmentKey { journal: take_u64(from)?, column: take_len(from)?, index: take_len(from)? })
    }
    pub fn encode(self) -> Vec<u8> {
        let mut key = [JOURNAL_PREFIX, self.journal.to_be_bytes()].concat();
        put_len(&mut key, self.column);
        put_len(&mut key, self.index);
        key
    }
}

/// A journal's id and column.
type JournalId = (u64, usize);

#[derive(Default)]
struct Journal {
    /// The bytes as written: snapshots and repairs must reproduce them.
    segments: BTreeMap<usize, Vec<u8>>,
    /// Every group that refers to the journal holds a clone.
    lease: Arc<()>,
    /// A newer state has replaced it.
    superseded: bool,
}

/// The journals of one store, shared by its accumulators.
#[derive(Default)]
pub struct Journals {
    store: String,
    windowed: bool,
    all: BTreeMap<JournalId, Journal>,
    last_id: u64,
    unwritten: Vec<SegmentKey>,
    /// Columns whose inherited estimates have been reported.
    warned: Vec<usize>,
}

impl Journals {
    pub fn new(store: &str, windowed: bool) -> Journals {
        Journals { store: store.to_owned(), windowed, ..Journals::default() }
    }

    /// Emits new segments, and deletes journals to which no group refers.
    pub fn drain(&mut self, each: &mut OnKey<'_>) {
        if self.unwritten.iter().any(|key| key.index == 0) {
            each(&JOURNAL_PREFIX, Some(&self.last_id.to_be_bytes()));
        }
        for key in self.unwritten.drain(..) {
            each(&key.encode(), Some(&self.all[&(key.journal, key.column)].segments[&key.index]));
        }
        self.all.retain(|&(journal, column), j| {
            let used = Arc::strong_count(&j.lease) > 1;
            // An expired window's entry stays until retention deletes it, and so does its journal.
            if !used && (j.superseded || !self.windowed) {
                for &index in j.segments.keys() {
                    each(&SegmentKey { journal, column, index }.encode(), None);
                }
            }
            used
        });
    }

    /// Restores an entry. `key` is what follows [`JOURNAL_PREFIX`].
    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        if key.is_empty() {
            self.last_id = self.last_id.max(value.map_or(Ok(0), |mut v| take_u64(&mut v))?);
            return Ok(());
        }
        let key = SegmentKey::decode(key)?;
        let segments = &mut self.open((key.journal, key.column)).segments;
        match value {
            Some(value) => segments.insert(key.index, value.to_vec()),
            None => segments.remove(&key.index),
        };
        // A restore would otherwise keep an empty journal for each one that was ever replaced.
        let id = (key.journal, key.column);
        if segments.is_empty() && Arc::strong_count(&self.all[&id].lease) == 1 {
            self.all.remove(&id);
        }
        Ok(())
    }

    pub fn scan(&self, each: &mut dyn FnMut(&[u8], &[u8])) {
        if self.last_id > 0 {
            each(&JOURNAL_PREFIX, &self.last_id.to_be_bytes());
        }
        for (&(journal, column), j) in &self.all {
            for (&index, bytes) in &j.segments {
                each(&SegmentKey { journal, column, index }.encode(), bytes);
            }
        }
    }

    /// Reserves the ids of journals that are not in memory. Returns the last id in use.
    pub fn raise_last_id(&mut self, at_least: u64) -> u64 {
        self.last_id = self.last_id.max(at_least);
        self.last_id
    }

    pub fn clear(&mut self) {
        *self = Journals::new(&self.store, self.windowed);
    }

    pub fn bytes(&self) -> usize {
        self.all.values().flat_map(|j| j.segments.values()).map(Vec::capacity).sum()
    }

    fn open(&mut self, id: JournalId) -> &mut Journal {
        self.last_id = self.last_id.max(id.0);
        self.all.entry(id).or_default()
    }

    fn reference(&mut self, id: JournalId, segments: usize, tail: JournalTail) -> JournalRef {
        JournalRef { id, segments, tail, _lease: self.open(id).lease.clone() }
    }

    fn append(&mut self, to: &mut JournalRef, segment: Vec<u8>) {
        self.open(to.id).segments.insert(to.segments, segment);
        self.unwritten.push(SegmentKey { journal: to.id.0, column: to.id.1, index: to.segments });
        to.segments += 1;
    }
}

/// A group's reference to its journal.
struct JournalRef {
    id: JournalId,
    segments: usize,
    tail: JournalTail,
    _lease: Arc<()>,
}

/// How a group's state in memory relates to its journal.
enum JournalTail {
    /// The journal has not been replayed.
    Unloaded,
    /// They are equal. The journal's age is unknown, so the next change replaces it.
    Loaded,
    /// The state is the journal plus `rows`.
    Open { rows: Vec<u8>, budget_bytes: usize, first_time: Option<i64> },
    /// The next commit writes a checkpoint.
    Outdated,
}

/// Reads a reference (journal id, segment count), if the state is one.
pub fn take_reference(from: &mut &[u8]) -> Result<Option<(u64, usize)>> {
    let Some(rest) = from.strip_prefix(&REFERENCE) else { return Ok(None) };
    *from = rest;
    Ok(Some((take_u64(from)?, take_len(from)?)))
}

/// One input row in a segment.
pub(super) struct JournalRow<'a> {
    pub adds: bool,
    pub time: Option<i64>,
    pub value: &'a [u8],
}

impl<'a> JournalRow<'a> {
    pub fn write(&self, out: &mut Vec<u8>) {
        match self.time {
            Some(time) => {
                out.push(ADD_WITH_TIME);
                out.extend_from_slice(&time.to_be_bytes());
            }
            None => out.push(if self.adds { ADD } else { RETRACT }),
        }
        put_bytes(out, self.value);
    }

    pub fn read_all(mut segment: &'a [u8]) -> Result<Vec<JournalRow<'a>>> {
        let (from, mut all) = (&mut segment, Vec::new());
        while !from.is_empty() {
            let (adds, time) = match take(from, 1)?[0] {
                RETRACT => (false, None),
                ADD => (true, None),
                ADD_WITH_TIME => (true, Some(take_u64(from)? as i64)),
                _ => return Err(corrupt_row()),
            };
            all.push(JournalRow { adds, time, value: take_bytes(from)? });
        }
        Ok(all)
    }
}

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
        }
    }

    /// Replays the journals of those slots that are restored but not loaded.
    fn load(&self, slots: &[u32]) -> Result<()> {
        let mut references = self.references.borrow_mut();
        for slot in slots {
            if let Some(reference @ JournalRef { tail: JournalTail::Unloaded, .. }) =
                references.get_mut(slot)
            {
                let journals = self.journals.lock();
                self.replay(*slot, &journals.all[&reference.id], reference.segments).map_err(|e| {
                    Error::new(e.code, format!(
                        "store {}: cannot restore a group of \"{}\": {}. Run `wellhead streams \
                         reset` to compute the state again",
                        journals.store, self.column.name, e.message()
                    ))
                })?;
                reference.tail = JournalTail::Loaded;
            }
        }
        Ok(())
    }

    fn replay(&self, slot: u32, journal: &Journal, segments: usize) -> Result<()> {
        let segment = |index| {
            let missing = || Error::new(Code::BAD_MSG, "the changelog has lost a part of it");
            journal.segments.get(&index).map(Vec::as_slice).ok_or_else(missing)
        };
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
        self.record(slots, arg, Some(times))?;
        self.inner.get_mut().update(slots, arg, times)
    }
    fn retract(&mut self, slots: &[u32], arg: Option<&ArrayRef>) -> Result<()> {
        self.record(slots, arg, None)?;
        self.inner.get_mut().retract(slots, arg)
    }
    fn merge(&mut self, into: u32, from: u32) -> Result<()> {
        self.load(&[into, from])?;
        self.supersede(into);
        self.supersede(from);
        self.inner.get_mut().merge(into, from)?;
        self.warn_of_estimate(into);
        Ok(())
    }
    fn output(&self, slots: &[u32]) -> Result<ArrayRef> {
        self.load(slots)?;
        self.inner.borrow().output(slots)
    }
    fn write(&self, slot: u32, out: &mut Vec<u8>) {
        let current = |reference: &&JournalRef| match &reference.tail {
            JournalTail::Unloaded | JournalTail::Loaded => true,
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
            let reference = self.journals.lock().reference(id, segments, JournalTail::Unloaded);
            self.references.get_mut().insert(slot, reference);
        } else {
            self.inner.get_mut().read(slot, from)?;
            self.warn_of_estimate(slot);
        }
        Ok(())
    }
    fn bytes(&self) -> usize {
        self.inner.borrow().bytes()
    }
}
