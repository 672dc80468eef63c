//! Incremental changelogs for aggregates whose state grows with their input.
//!
//! A small state is written whole, inside its group's changelog entry. A large one moves to a
//! *journal*, and the group's entry refers to it. Segment 0 of a journal is a checkpoint; each
//! later segment has the rows of one commit. When the rows outweigh the checkpoint, a new journal
//! replaces the old one, so the bytes written are linear in the input.
//!
//! Segments are ordinary entries of the store. Compaction and repair reorder entries, so a restore
//! only collects them, and a journal is replayed when its group is first used. In a spilled store,
//! it may be replayed into a [`JournalIndex`] instead, and then its segments stay on disk.
//!
//! A state is large from 4 KiB. It is also written whole at its first change after a restore, when
//! sessions merge, and once per hour of event time in a session. The logged bytes also stay in
//! memory, which adds up to twice the state's encoded size.
//!
//! After a restart, the first row of such an aggregate's group waits until the group is indexed
//! again. Once the distinct values of `mode` exceed a thirty-second of the budget, the rarer ones
//! take disk space for each row. The application fails if several large groups evict each other so
//! often that one batch loads 32 times the budget.

mod accumulator;

pub use accumulator::{JournaledAccumulator, JournaledColumn};

use super::index::{JournalIndex, ReadSegment, RewrittenJournal, SEGMENT_BYTES};
use crate::advice::FrontEnd;
use crate::state::OnKey;
use crate::state::rows::{corrupt_row, put_bytes, put_len, take, take_bytes, take_len, take_u64};
use crate::state::spill::SpillQueue;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};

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
pub type JournalId = (u64, usize);

/// What a group's entry says about one of its journals.
#[derive(Clone, Copy)]
pub struct JournalHead {
    pub id: JournalId,
    pub segments: usize,
}

#[derive(Default)]
struct Journal {
    /// The bytes as written: snapshots and repairs must reproduce them.
    segments: BTreeMap<usize, Vec<u8>>,
    /// Every group that refers to the journal holds a clone.
    lease: Arc<()>,
    /// A newer state has replaced it.
    superseded: bool,
    /// It was restored, and its group has not been used since.
    awaits_replay: bool,
    /// The number of segments, if it has an index. `segments` then has only the unwritten ones.
    indexed_segments: Option<usize>,
}

/// The journals of one store, shared by its accumulators.
#[derive(Default)]
pub struct Journals {
    store: String,
    windowed: bool,
    pub front_end: FrontEnd,
    all: BTreeMap<JournalId, Journal>,
    last_id: u64,
    unwritten: Vec<SegmentKey>,
    /// The unwritten segments of rewritten journals, from segment 1 on.
    rewritten: Vec<(JournalId, SpillQueue)>,
    /// Set under a memory budget. It outlives `clear`.
    pub index: Option<Arc<Mutex<JournalIndex>>>,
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
        for ((journal, column), mut queue) in self.rewritten.drain(..) {
            // The spill file latches a failed read, so no commit follows it.
            for (index, segment) in (1..).zip(std::iter::from_fn(|| queue.pop().ok()?)) {
                each(&SegmentKey { journal, column, index }.encode(), Some(&segment));
            }
        }
        self.all.retain(|&(journal, column), j| {
            let used = Arc::strong_count(&j.lease) > 1;
            if let Some(index) = self.index.as_ref().filter(|_| j.indexed_segments.is_some()) {
                j.segments.clear();
                if !used {
                    let removed = index.lock().remove((journal, column));
                    index.lock().budget.latch(removed);
                }
            }
            // An expired window's entry stays until retention deletes it, and so does its journal.
            if !used && (j.superseded || !self.windowed) {
                for index in j.segments.keys().copied().chain(0..j.indexed_segments.unwrap_or(0)) {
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
        let Journal { segments, awaits_replay, .. } = self.open((key.journal, key.column));
        *awaits_replay = true;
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
        *self = Journals {
            index: self.index.take(),
            front_end: self.front_end.clone(),
            ..Journals::new(&self.store, self.windowed)
        };
    }

    pub fn bytes(&self) -> usize {
        self.all.values().flat_map(|j| j.segments.values()).map(Vec::capacity).sum()
    }

    /// The size of the restored journals that need not be replayed in memory if the store spills.
    pub fn indexable_bytes(&self) -> usize {
        let Some(index) = self.index.as_ref().map(|index| index.lock()) else { return 0 };
        let waiting = self.all.iter().filter(|(id, j)| j.awaits_replay && index.covers(id.1));
        waiting.flat_map(|(_, j)| j.segments.values()).map(Vec::len).sum()
    }

    /// Prepares a journal on disk for its group, which is restored next. Returns false if its
    /// aggregate has no index, so that its segments must be restored.
    pub fn open_indexed(&mut self, head: JournalHead, read: &ReadSegment<'_>) -> Result<bool> {
        let index = self.index.as_ref().filter(|index| index.lock().covers(head.id.1));
        let Some(index) = index else { return Ok(false) };
        index.lock().catch_up(head, read)?;
        self.open(head.id).indexed_segments = Some(head.segments);
        Ok(true)
    }

    pub fn is_indexed(&self, id: JournalId) -> bool {
        self.all.get(&id).is_some_and(|journal| journal.indexed_segments.is_some())
    }

    fn shared_index(&self) -> Arc<Mutex<JournalIndex>> {
        self.index.clone().expect("a journal of the store is indexed")
    }

    /// Adds a row to the last segment of an indexed journal, or to a new one.
    fn append_row(&mut self, to: &mut JournalRef, row: &JournalRow<'_>) {
        let last = self.open(to.id).segments.last_key_value();
        if last.is_none_or(|(_, segment)| segment.len() >= SEGMENT_BYTES) {
            self.append(to, Vec::new());
        }
        let journal = self.open(to.id);
        journal.indexed_segments = Some(to.segments);
        #[cfg(any(test, feature = "test-util"))]
        if crate::state::spill::Fault::IndexedRowUnlogged.strikes() {
            return;
        }
        row.write(journal.segments.entry(to.segments - 1).or_default());
    }

    /// Replaces an indexed journal that is old, incomplete or partly redundant.
    fn compact(&mut self, reference: &mut JournalRef) {
        let (index, id) = (self.shared_index(), (self.last_id.wrapping_add(1), reference.id.1));
        let rewritten = index.lock().rewrite(reference.id, id.0);
        let Ok(Some(RewrittenJournal { checkpoint, rows, segments })) = rewritten else {
            return index.lock().budget.latch(rewritten.map(drop));
        };
        self.open(reference.id).superseded = true;
        *reference = self.reference(id, 0, JournalTail::Indexed);
        self.append(reference, checkpoint);
        (reference.segments, self.open(id).indexed_segments) = (segments, Some(segments));
        self.rewritten.push((id, rows));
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
    /// The state is in the journal's index, and that in memory is empty.
    Indexed,
}

pub(super) fn lost_segment() -> Error {
    Error::new(Code::BAD_MSG, "the changelog has lost a part of it")
}

/// Adds the remedy to an error that a journal's contents have caused.
pub(super) fn restore_error(
    store: &str,
    column: &str,
    cause: Error,
    front_end: &FrontEnd,
) -> Error {
    if matches!(cause.code, Code::FS | Code::TIMED_OUT | Code::CRIT_SYS_RESOURCE) {
        return cause;
    }
    let text = format!(
        "store {store}: cannot restore a group of \"{column}\": {}. {}",
        cause.message(),
        front_end.start_over("Run `wellhead streams reset` to compute the state again")
    );
    cause.reworded(text)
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
