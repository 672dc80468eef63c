//! Aggregation over session windows (KIP-94).
//!
//! A session's inclusive bounds are the times of its first and last row. Invariants, as in Kafka
//! Streams:
//!
//! - The open sessions of a group are more than a gap apart.
//! - A session closes, and becomes immutable, when stream time exceeds its end plus gap and grace.
//! - A row is late if it touches no open session and its own session would be closed.
//! - A session that grows or merges gets a new key, and its old key is deleted first.
//! - With `Emit::Every` and `Emit::Final`, the output does not depend on chunk boundaries.
//!
//! A closed session stays queryable for a day. A row visits only its neighboring sessions.

use super::grouping::{AggregateColumns, emit_late_rows, slot_bytes, slot_bytes_max, with_keys};
use super::paging::{EntryInfo, Pageable};
use super::retention::ClosedWindows;
use super::window_slots::{ResultValue, WindowResult, WindowSlots};
use super::{Cx, Operator, Readers, nth_deadline};
use crate::advice::FrontEnd;
use crate::agg::journal::{JOURNAL_PREFIX, JournalHead};
use crate::chunk::{Chunk, Op};
use crate::keys::KeyRange;
use crate::plan::{Aggregate, CheckedNode, Emit, Rules, Window};
use crate::search_steps::record;
use crate::state::rows;
use crate::state::{DirtySlots, KeyIndex, Store};
use crate::types::Schema;
use arrow_array::ArrayRef;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::sync::Arc;
use wellhead_base::Result;

const NEVER: i64 = i64::MIN;
type Bounds = (i64, i64);

#[derive(Clone, Copy)]
struct Session {
    group: u32,
    start: i64,
    end: i64,
    /// Distinguishes the sessions that have used this slot.
    id: u64,
    live: bool,
    /// The bounds that were last emitted; `stored` has those in the changelog.
    emitted: Option<Bounds>,
    stored: Option<Bounds>,
}

/// The sessions of a group.
#[derive(Default)]
struct SessionList {
    /// Sorted by start, and therefore by end: they do not overlap.
    open: VecDeque<u32>,
    /// The number of open and closed sessions.
    all: u32,
}

/// A change that is still to be emitted.
enum SessionEvent {
    /// The session was merged with another.
    Merged {
        group: u32,
        bounds: Bounds,
        old: Option<Vec<u8>>,
    },
    Changed(u32),
}

/// Rows that are assigned to sessions but not yet accumulated.
#[derive(Default)]
struct PendingRows {
    slots: Vec<u32>,
    rows: Vec<u32>,
    times: Vec<i64>,
}

pub struct SessionWindows {
    emit: Emit,
    gap: i64,
    grace: i64,
    emit_old_values: bool,
    accumulators: WindowSlots,
    groups: KeyIndex,
    lists: Vec<SessionList>,
    sessions: Vec<Session>,
    /// A min-heap by end time. An entry is stale if its session has grown.
    ends: BinaryHeap<Reverse<(i64, u64, u32)>>,
    id: u64,
    stream_time: i64,
    hold: i64,
    events: Vec<SessionEvent>,
    pending: DirtySlots,
    dirty: DirtySlots,
    /// Changelog keys to delete.
    tombstones: Vec<Vec<u8>>,
    /// Slots of merged sessions that `events` may still refer to.
    merged: Vec<u32>,
    /// Sessions that the current chunk closed, and whose results are still to be emitted.
    shut: Vec<u32>,
    closed_windows: ClosedWindows,
}

impl SessionWindows {
    pub fn new(
        node: &CheckedNode,
        spec: &Aggregate,
        input: &Arc<Schema>,
        readers: Readers,
        rules: Rules,
    ) -> Result<SessionWindows> {
        let Some(Window::Session { gap_ms }) = spec.window else {
            unreachable!("the window is a session window")
        };
        Ok(SessionWindows {
            emit: spec.emit,
            gap: gap_ms,
            grace: spec.grace_ms,
            emit_old_values: readers.before,
            accumulators: WindowSlots::new(
                AggregateColumns::new(node, spec, input, false)?.with_rules(rules),
                &node.schema,
            )?,
            groups: KeyIndex::default(),
            lists: Vec::new(),
            sessions: Vec::new(),
            ends: BinaryHeap::new(),
            id: 0,
            stream_time: NEVER,
            hold: i64::MAX,
            events: Vec::new(),
            pending: DirtySlots::default(),
            dirty: DirtySlots::default(),
            tombstones: Vec::new(),
            merged: Vec::new(),
            shut: Vec::new(),
            closed_windows: ClosedWindows::new(readers.past),
        })
    }
    fn closed(&self, end: i64) -> bool {
        end.saturating_add(self.gap).saturating_add(self.grace) < self.stream_time
    }
    /// Whether the session is past its retention.
    fn expired(&self, end: i64) -> bool {
        self.closed(end.saturating_add(self.closed_windows.retention.retention_ms(0)))
    }
    fn allocate(&mut self, key: &[u8], start: i64, end: i64) -> u32 {
        let (group, _) = self.groups.insert(key);
        if group as usize >= self.lists.len() {
            self.lists.resize_with(group as usize + 1, SessionList::default);
        }
        self.lists[group as usize].all += 1;
        let slot = self.accumulators.allocate();
        self.id += 1;
        let s = Session { group, start, end, id: self.id, live: true, emitted: None, stored: None };
        if slot as usize == self.sessions.len() {
            self.sessions.push(s);
        } else {
            self.sessions[slot as usize] = s;
        }
        slot
    }
    fn open_session(&mut self, key: &[u8], start: i64, end: i64) -> u32 {
        let slot = self.allocate(key, start, end);
        let list = &mut self.lists[self.sessions[slot as usize].group as usize].open;
        let at = list.partition_point(|o| self.sessions[*o as usize].start < start);
        list.insert(at, slot);
        self.ends.push(Reverse((end, self.id, slot)));
        slot
    }
    /// The index of an open session in its group's list. During a restore two sessions may share a
    /// start: a crashed process wrote one, and its tombstone has not been read yet.
    fn position(&self, group: u32, start: i64, is: impl Fn(u32) -> bool) -> Option<usize> {
        let (list, of) =
            (&self.lists[group as usize].open, |slot: u32| &self.sessions[slot as usize]);
        let first = list.partition_point(|o| of(*o).start < start);
        (first..list.len()).take_while(|at| of(list[*at]).start == start).find(|at| is(list[*at]))
    }
    /// Removes a session from its group's open sessions.
    fn unlist(&mut self, slot: u32) {
        let s = self.sessions[slot as usize];
        let at = self.position(s.group, s.start, |o| o == slot).expect("an open session is listed");
        self.lists[s.group as usize].open.remove(at);
    }
    fn remove(&mut self, slot: u32) {
        let s = &mut self.sessions[slot as usize];
        s.live = false;
        let group = s.group;
        let list = &mut self.lists[group as usize];
        list.all -= 1;
        if list.all == 0 {
            self.groups.remove(group);
        }
        self.accumulators.take_old(slot);
    }
    /// Moves the sessions that stream time has closed out of the open lists.
    fn shut(&mut self) {
        while let Some(Reverse((end, id, slot))) =
            self.ends.peek().copied().filter(|Reverse((end, _, _))| self.closed(*end))
        {
            self.ends.pop();
            let s = self.sessions[slot as usize];
            if !s.live || s.id != id {
                continue;
            }
            if s.end == end {
                self.unlist(slot);
                self.shut.push(slot);
            } else {
                self.ends.push(Reverse((s.end, id, slot)));
            }
        }
    }
    /// Retains a closed session for queries, unless it has expired.
    fn retain_closed(&mut self, slot: u32) {
        let s = self.sessions[slot as usize];
        if self.expired(s.end) {
            self.remove(slot);
            self.accumulators.release(slot);
            return;
        }
        self.closed_windows.insert((s.group, s.start, s.end), slot);
    }
    fn evict(&mut self, slot: u32) {
        let s = self.sessions[slot as usize];
        self.closed_windows.remove((s.group, s.start, s.end), slot);
        self.remove(slot);
        self.accumulators.release(slot);
    }
    /// Evicts closed sessions that have expired or exceed the capacity.
    fn expire(&mut self) {
        while let Some((end, slot)) = self.closed_windows.oldest() {
            if !self.expired(end) {
                // A snapshot during an emission needs those that have just closed.
                let is_needed = self.dirty.marked(slot) || !self.closed(end.saturating_add(1));
                if is_needed || !self.closed_windows.retention.over_capacity() {
                    return;
                }
                self.closed_windows.retention.since = self.closed_windows.retention.since.max(end);
            }
            self.evict(slot);
        }
    }

    /// Saves the last emitted results of sessions that are about to change.
    fn save_old_values(&mut self, slots: &[u32]) -> Result<()> {
        if !self.emit_old_values {
            return Ok(());
        }
        let mut fresh: Vec<u32> = slots
            .iter()
            .copied()
            .filter(|s| {
                self.sessions[*s as usize].emitted.is_some() && !self.accumulators.has_old_value(*s)
            })
            .collect();
        fresh.sort_unstable();
        fresh.dedup();
        self.accumulators.save_old_values(&fresh)
    }
    fn flush(&mut self, batch: &mut PendingRows, args: &[Option<ArrayRef>]) -> Result<()> {
        self.save_old_values(&batch.slots)?;
        self.accumulators.update(&batch.slots, args, &batch.rows, &batch.times, &[])?;
        self.accumulators.record_headers(&batch.slots, batch.rows.iter().copied());
        *batch = PendingRows::default();
        Ok(())
    }
    /// Merges the sessions that a row connects into the first of them.
    fn merge(&mut self, slots: &[u32]) -> Result<()> {
        self.save_old_values(slots)?;
        let first = &mut self.sessions[slots[0] as usize];
        if let Some(bounds) = first.emitted.take() {
            let old = self.accumulators.take_old(slots[0]);
            self.events.push(SessionEvent::Merged { group: first.group, bounds, old });
        }
        for other in &slots[1..] {
            self.accumulators.merge(slots[0], *other)?;
            let o = self.sessions[*other as usize];
            let first = &mut self.sessions[slots[0] as usize];
            first.end = first.end.max(o.end);
            let old = self.accumulators.take_old(*other);
            if let Some(bounds) = o.emitted {
                self.events.push(SessionEvent::Merged { group: o.group, bounds, old });
            }
            if let Some((start, end)) = o.stored {
                self.tombstones.push(changelog_key(start, end, self.groups.key(o.group)));
            }
            self.unlist(*other);
            self.remove(*other);
            self.merged.push(*other);
        }
        Ok(())
    }

    /// A window's current result, as an insert.
    fn result(&self, slot: u32) -> WindowResult<'_> {
        let Session { group, start, end, .. } = self.sessions[slot as usize];
        let (key, value) = (self.groups.key(group), ResultValue::Slot(slot));
        WindowResult { key, start, end, op: Op::Insert, time: end, value }
    }

    fn emit_results(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        self.pending.take();
        let events = std::mem::take(&mut self.events);
        let mut results: Vec<WindowResult<'_>> = Vec::with_capacity(events.len());
        let mut emitted = Vec::new();

        for e in events {
            match e {
                SessionEvent::Merged { group, bounds: (start, end), old } => {
                    results.push(WindowResult {
                        key: self.groups.key(group),
                        start,
                        end,
                        op: Op::Delete,
                        time: end,
                        value: ResultValue::Old(old),
                    });
                }

                SessionEvent::Changed(slot) => {
                    let s = self.sessions[slot as usize];
                    if !s.live {
                        continue;
                    }
                    let key = self.groups.key(s.group);
                    let old = self.accumulators.take_old(slot);
                    let now = |op| WindowResult {
                        key,
                        start: s.start,
                        end: s.end,
                        op,
                        time: s.end,
                        value: ResultValue::Slot(slot),
                    };
                    match s.emitted {
                        Some((start, end)) if (start, end) != (s.start, s.end) => {
                            results.push(WindowResult {
                                key,
                                start,
                                end,
                                op: Op::Delete,
                                time: end,
                                value: ResultValue::Old(old),
                            });
                            results.push(now(Op::Insert));
                        }
                        Some((start, end)) if old.is_some() => {
                            results.push(WindowResult {
                                key,
                                start,
                                end,
                                op: Op::Before,
                                time: end,
                                value: ResultValue::Old(old),
                            });
                            results.push(now(Op::After));
                        }
                        _ => results.push(now(Op::Insert)),
                    }
                    emitted.push(slot);
                }
            }
        }

        self.accumulators.emit(&results, cx)?;
        for slot in emitted {
            let s = &mut self.sessions[slot as usize];
            s.emitted = Some((s.start, s.end));
        }
        self.release();
        Ok(())
    }
    fn release(&mut self) {
        for slot in std::mem::take(&mut self.merged) {
            self.accumulators.release(slot);
        }
    }

    /// Closes the sessions that are due and emits their outstanding results.
    fn close(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        self.shut();
        let closed = std::mem::take(&mut self.shut);
        if closed.is_empty() {
            self.expire();
            return Ok(());
        }
        if self.emit == Emit::Final {
            self.accumulators.emit_final(closed.iter().map(|slot| self.result(*slot)), cx)?;
        } else {
            self.emit_results(cx)?;
        }
        closed.into_iter().for_each(|slot| self.retain_closed(slot));
        self.expire();
        Ok(())
    }
}

impl Operator for SessionWindows {
    fn set_front_end(&mut self, front_end: &FrontEnd) {
        self.accumulators.args.journals.lock().front_end = front_end.clone();
    }

    fn set_hold(&mut self, time: i64) {
        self.hold = time;
    }

    fn process(&mut self, _port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        let chunk = with_keys(chunk, self.accumulators.args.rules, cx)?;
        let (keys, args) = self.accumulators.begin(&chunk)?;
        let mut batch = PendingRows::default();
        let mut seen = DirtySlots::default();
        let mut late: Vec<u32> = Vec::new();
        let mut overlapping: Vec<u32> = Vec::new();

        // The watermark may have advanced since the last chunk.
        self.shut();
        for i in 0..chunk.len() {
            let (key, time) = (keys.get(i), chunk.times[i]);
            if time.min(self.hold) > self.stream_time {
                self.stream_time = time.min(self.hold);
                self.shut();
            }

            overlapping.clear();
            let group = self.groups.find(key);
            if let Some(g) = group {
                let (open, of) =
                    (&self.lists[g as usize].open, |slot: &u32| &self.sessions[*slot as usize]);
                // Sessions are sorted and disjoint, so the matches are contiguous.
                let behind = open.partition_point(|s| of(s).start <= time.saturating_add(self.gap));
                overlapping.extend(
                    open.range(..behind)
                        .rev()
                        .inspect(|_| record())
                        .take_while(|s| of(s).end >= time.saturating_sub(self.gap)),
                );
                overlapping.reverse();
            }
            if overlapping.is_empty() && self.closed(time) {
                late.push(i as u32);
                continue;
            }

            // With `Emit::Every`, emit a group's result before its next row changes it.
            if self.emit == Emit::Every && group.is_some_and(|g| seen.marked(g)) {
                self.flush(&mut batch, &args)?;
                self.emit_results(cx)?;
                seen.take();
            }
            if overlapping.len() > 1 {
                self.flush(&mut batch, &args)?;
                self.merge(&overlapping)?;
            }

            let slot = match overlapping.first() {
                Some(s) => *s,
                None => self.open_session(key, time, time),
            };
            let s = &mut self.sessions[slot as usize];
            s.start = s.start.min(time);
            s.end = s.end.max(time);
            seen.mark(s.group);
            self.dirty.mark(slot);
            if self.emit != Emit::Final && !self.pending.marked(slot) {
                self.pending.mark(slot);
                self.events.push(SessionEvent::Changed(slot));
            }
            batch.slots.push(slot);
            batch.rows.push(i as u32);
            batch.times.push(time);
        }

        self.flush(&mut batch, &args)?;
        match self.emit {
            Emit::Every => self.emit_results(cx)?,
            Emit::Final => {
                self.events.clear();
                self.release();
            }
            Emit::Changes => {}
        }
        emit_late_rows(&chunk, &late, self.stream_time, cx)?;
        self.close(cx)
    }

    fn pending_results(&self) -> usize {
        self.events.len()
    }

    fn round(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        self.emit_results(cx)?;
        self.close(cx)
    }

    fn advance(&mut self, time: i64, cx: &mut Cx<'_>) -> Result<()> {
        self.stream_time = self.stream_time.max(time);
        self.round(cx)
    }

    fn closing_time(&mut self, results: usize, until: i64) -> Result<Option<i64>> {
        if self.emit != Emit::Final || self.ends.len() < results {
            return Ok(None);
        }
        let (delay, mut popped) = (self.gap.saturating_add(self.grace).saturating_add(1), vec![]);
        let ends = std::iter::from_fn(|| self.ends.pop().inspect(|entry| popped.push(*entry)));
        let deadlines = ends.map(|Reverse((end, ..))| end.saturating_add(delay));
        let time = nth_deadline(deadlines, results, until);
        self.ends.extend(popped);
        Ok(time)
    }

    fn store(&mut self) -> Option<&mut dyn Store> {
        Some(self)
    }

    fn into_pageable(self: Box<Self>) -> Option<Box<dyn Pageable>> {
        Some(self)
    }

    fn find(&self, keys: &KeyRange) -> Result<Option<Chunk>> {
        let windows_of = |group: u32| {
            let open = self.lists[group as usize].open.iter().copied();
            self.closed_windows.of_group(group).chain(open).map(|slot| self.result(slot))
        };
        self.accumulators.find(&self.groups, keys, windows_of).map(Some)
    }
}

/// Changelog: key = start, end (8 bytes each, big-endian), group; value = each accumulator.
fn changelog_key(start: i64, end: i64, group: &[u8]) -> Vec<u8> {
    [&start.to_be_bytes()[..], &end.to_be_bytes(), group].concat()
}
impl Store for SessionWindows {
    fn drain(&mut self, each: &mut crate::state::OnKey<'_>) {
        for key in std::mem::take(&mut self.tombstones) {
            each(&key, None);
        }
        let mut value = Vec::new();
        for slot in self.dirty.take() {
            let s = self.sessions[slot as usize];
            if !s.live {
                continue;
            }
            let group = self.groups.key(s.group);
            if let Some((start, end)) = s.stored.filter(|b| *b != (s.start, s.end)) {
                each(&changelog_key(start, end, group), None);
            }
            value.clear();
            self.accumulators.commit(slot, &mut value);
            each(&changelog_key(s.start, s.end, group), Some(&value));
            self.sessions[slot as usize].stored = Some((s.start, s.end));
        }
        self.accumulators.args.journals.lock().drain(each);
    }
    fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        if let Some(key) = key.strip_prefix(&JOURNAL_PREFIX) {
            return self.accumulators.args.journals.lock().apply(key, value);
        }

        let mut key = key;
        let (start, end) = (rows::take_u64(&mut key)? as i64, rows::take_u64(&mut key)? as i64);
        if start > end {
            return Err(rows::corrupt_row());
        }

        let group = self.groups.find(key);
        let (open, past) = group.map_or((None, None), |g| {
            let at = self.position(g, start, |slot| self.sessions[slot as usize].end == end);
            (at.map(|at| self.lists[g as usize].open[at]), self.closed_windows.get((g, start, end)))
        });

        let Some(value) = value else {
            if let Some(slot) = open {
                self.unlist(slot);
                self.remove(slot);
                self.accumulators.release(slot);
            }
            past.into_iter().for_each(|slot| self.evict(slot));
            return Ok(());
        };

        let closed = self.closed(end);
        if closed && (self.expired(end) || end < self.closed_windows.retention.since) {
            return Ok(());
        }
        let slot = match open.or(past) {
            Some(slot) => slot,
            None if closed => {
                let slot = self.allocate(key, start, end);
                self.retain_closed(slot);
                slot
            }
            None => self.open_session(key, start, end),
        };

        let s = &mut self.sessions[slot as usize];
        s.emitted = Some((start, end));
        s.stored = s.emitted;
        self.accumulators.read(slot, value)?;
        self.expire();
        Ok(())
    }
    fn scan(&self, each: &mut dyn FnMut(&[u8], &[u8])) {
        self.accumulators.args.journals.lock().scan(each);
        let mut value = Vec::new();
        for (slot, s) in self.sessions.iter().enumerate().filter(|(_, s)| s.live) {
            value.clear();
            self.accumulators.write(slot as u32, &mut value);
            each(&changelog_key(s.start, s.end, self.groups.key(s.group)), &value);
        }
    }
    fn clear(&mut self) {
        self.accumulators.clear().expect("these accumulators were created before");
        (self.groups, self.lists, self.sessions) = (KeyIndex::default(), Vec::new(), Vec::new());
        (self.ends, self.events) = Default::default();
        self.tombstones.clear();
        self.merged.clear();
        self.shut.clear();
        self.closed_windows.clear();
        (self.pending, self.dirty) = (DirtySlots::default(), DirtySlots::default());
        self.stream_time = NEVER;
    }
    fn bytes(&self) -> usize {
        let lists: usize =
            self.lists.iter().map(|l| l.open.capacity() * 4 + size_of::<SessionList>()).sum();
        self.accumulators.bytes()
            + self.groups.bytes()
            + lists
            + self.sessions.capacity() * size_of::<Session>()
            + self.ends.capacity() * 24
            + self.events.capacity() * size_of::<SessionEvent>()
            + self.tombstones.len() * 80
            + self.pending.bytes()
            + self.dirty.bytes()
            + self.closed_windows.bytes()
    }
    fn time(&self) -> Option<i64> {
        (self.stream_time != NEVER).then_some(self.stream_time)
    }
    fn set_time(&mut self, time: i64) {
        self.stream_time = self.stream_time.max(time);
    }
    fn retained_since(&self) -> Option<i64> {
        Some(self.closed_windows.retention.since)
    }
    fn set_retained_since(&mut self, since: Option<i64>) {
        // An earlier release kept no closed session, and did not write its last changes.
        self.closed_windows.retention.since =
            since.unwrap_or(self.stream_time.saturating_sub(self.gap).saturating_sub(self.grace));
    }
}

impl Pageable for SessionWindows {
    fn header_bytes(&self) -> usize {
        16
    }
    fn aggregates(&self) -> Option<&AggregateColumns> {
        Some(&self.accumulators.args)
    }
    fn group_bytes(&self, columns: &[usize], key: &[u8], time: i64) -> Result<usize> {
        let Some(group) = self.groups.find(key) else { return Ok(0) };
        let (open, of) = (&self.lists[group as usize].open, |s: &u32| self.sessions[*s as usize]);
        let first = open.partition_point(|s| of(s).end < time.saturating_sub(self.gap));
        let joined =
            open.range(first..).take_while(|s| of(s).start <= time.saturating_add(self.gap));
        joined.map(|slot| slot_bytes(&self.accumulators.columns, columns, *slot)).sum()
    }
    fn group_bytes_max(&self, columns: &[usize]) -> Result<usize> {
        // A row may merge two sessions.
        Ok(2 * slot_bytes_max(&self.accumulators.columns, columns))
    }
    fn describe(&self, mut key: &[u8], value: &[u8]) -> Result<EntryInfo> {
        if rows::take(&mut key, 8)? == JOURNAL_PREFIX {
            return EntryInfo::of_journal(key, value);
        }
        let end = rows::take_u64(&mut key)? as i64;
        let closes = end.saturating_add(self.gap).saturating_add(self.grace).saturating_add(1);
        let waits = self.emit == Emit::Final && !self.closed(end);
        let expired =
            self.expired(end) || self.closed(end) && end < self.closed_windows.retention.since;
        Ok(EntryInfo { deadlines: Vec::from_iter(waits.then_some(closes)), expired, sequence: 0 })
    }
    fn journals(&self, key: &[u8], value: &[u8]) -> Result<Vec<JournalHead>> {
        self.accumulators.args.journal_heads(key, value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;
    use crate::plan::{Agg, NodeOp, Plan, Source, SourceKind};
    use crate::types::Field;
    use crate::types::Type;

    /// A crash leaves an uncommitted, longer session in the changelog. Until its tombstone is read,
    /// a restore holds two sessions with the same start.
    #[test]
    fn uncommitted_session_growth_is_discarded() {
        let mut p = Plan::default();
        let (key, fields) = (vec![Field::new("k", Type::String)], vec![Field::new("v", Type::Int)]);
        let source = Source {
            topic: "in".to_owned(),
            kind: SourceKind::Stream,
            key,
            key_format: Format::Text,
            fields,
            format: Format::Json,
            time: None,
            idle_after_ms: None,
            from_latest: false,
            strict: true,
            defaults: Vec::new(),
        };

        let from = p.push(NodeOp::Source(source), vec![]);
        let count = (
            "n".to_owned(),
            Agg { function: "count".to_owned(), arg: None, param: None, reduce: None },
        );
        let window = Some(Window::Session { gap_ms: 10 });
        let spec = Aggregate {
            by: vec!["k".to_owned()],
            window,
            grace_ms: 0,
            columns: vec![count],
            emit: Emit::Changes,
        };
        let at = p.push(NodeOp::Aggregate(spec.clone()), vec![from]);

        let plan = p.check().expect("a plan");
        let (node, input) = (&plan.nodes[at], &plan.nodes[from].schema);
        let made = || {
            SessionWindows::new(node, &spec, input, Readers::default(), Rules::KafkaStreams)
                .expect("an operator")
        };

        let mut first = made();
        let slot = first.open_session(b"a", 5, 9);
        first.dirty.mark(slot);
        let mut value = Vec::new();
        first.drain(&mut |_, v| value = v.expect("a value").to_vec());

        for order in [[9, 30], [30, 9]] {
            let mut state = made();
            for end in order {
                state.apply(&changelog_key(5, end, b"a"), Some(&value)).expect("applied");
            }
            state.apply(&changelog_key(5, 30, b"a"), None).expect("applied");
            let mut left = Vec::new();
            state.scan(&mut |k, _| left.push(k.to_vec()));
            assert_eq!(left, [changelog_key(5, 9, b"a")], "{order:?}");
            assert_eq!(state.lists[0].open.len(), 1);
        }
    }
}
