//! Aggregation over sliding windows (KIP-450): one window per distinct set of a group's rows.
//!
//! A row at time t creates the window [t - size, t] and, if later rows fall into it, the window
//! [t + 1, t + 1 + size]. Bounds are inclusive. As in Kafka Streams, no window starts before the
//! epoch: an early row creates [0, size]. Invariants:
//!
//! - An open window contains every row in its range that was not late, in any arrival order.
//! - A window closes when stream time exceeds its end plus the grace period.
//! - A row is late if all windows that could contain it are closed.
//!
//! The changelog holds only the rows (the aggregates' arguments), from which open windows are
//! rebuilt. A closed window stays queryable for a day, in memory only.

mod distinct;
mod size;

use super::grouping::{AggregateColumns, emit_late_rows, with_keys};
use super::paging::{EntryInfo, Pageable};
use super::retention::ClosedWindows;
use super::window_slots::{ResultValue, WindowResult, WindowSlots};
use super::{Cx, Operator, Readers, nth_deadline};
use crate::chunk::{Chunk, Op};
use crate::keys::KeyRange;
use crate::plan::{Aggregate, CheckedNode, Emit, Rules, Window};
use crate::state::rows::{self, Layout, Rows};
use crate::state::{DirtySlots, KeyIndex, Store};
use crate::types::{Schema, Type};
use arrow_array::ArrayRef;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::limits::check_result;

const NEVER: i64 = i64::MIN;

#[derive(Default)]
struct Group {
    /// By time and arrival.
    rows: BTreeMap<(i64, u64), Vec<u8>>,
    /// Open windows by their start.
    windows: BTreeMap<i64, u32>,
}

#[derive(Clone, Copy)]
struct SlidingWindow {
    group: u32,
    start: i64,
    /// The latest row's time, and the last one's arrival.
    time: i64,
    seq: u64,
    emitted: bool,
}

pub struct SlidingWindows {
    /// The argument types of the aggregates that have an argument.
    args: Vec<Type>,
    has_arg: Vec<bool>,
    /// By aggregate: see `AggregateColumns::deduplicated_type`.
    distinct_types: Vec<Option<[Type; 1]>>,
    emit: Emit,
    size: i64,
    grace: i64,
    emit_old_values: bool,
    accumulators: WindowSlots,
    groups: KeyIndex,
    group_states: Vec<Group>,
    windows: Vec<SlidingWindow>,
    /// Open windows by start, and rows by time, for expiry.
    starts: BTreeSet<(i64, u32)>,
    times: BTreeSet<(i64, u64, u32)>,
    closed_windows: ClosedWindows,
    seq: u64,
    stream_time: i64,
    hold: i64,
    pending: DirtySlots,
    /// Rows that the changelog does not have, by arrival.
    dirty: BTreeMap<u64, (u32, i64)>,
    /// Groups from which a restore removed rows. Their windows are made again before the next use.
    outdated: BTreeSet<u32>,
    /// An upper estimate of what rows have added to their windows since `take_fan_out_bytes`.
    added_bytes: usize,
    /// The arguments of `new`.
    definition: (CheckedNode, Aggregate, Arc<Schema>),
}

impl SlidingWindows {
    pub fn new(
        node: &CheckedNode,
        spec: &Aggregate,
        input: &Arc<Schema>,
        readers: Readers,
        rules: Rules,
    ) -> Result<SlidingWindows> {
        let Some(Window::Sliding { size_ms }) = spec.window else {
            unreachable!("the window is a sliding window")
        };
        let columns = AggregateColumns::new(node, spec, input, false)?.with_rules(rules);
        let types: Vec<Option<Type>> = columns.arg_types();
        Ok(SlidingWindows {
            distinct_types: (0..types.len())
                .map(|i| columns.deduplicated_type(i).map(|ty| [ty]))
                .collect(),
            has_arg: types.iter().map(Option::is_some).collect(),
            args: types.into_iter().flatten().collect(),
            emit: spec.emit,
            size: size_ms,
            grace: spec.grace_ms,
            emit_old_values: readers.before,
            accumulators: WindowSlots::new(columns, &node.schema)?,
            groups: KeyIndex::default(),
            group_states: Vec::new(),
            windows: Vec::new(),
            starts: BTreeSet::new(),
            times: BTreeSet::new(),
            closed_windows: ClosedWindows::new(readers.past),
            seq: 0,
            stream_time: NEVER,
            hold: i64::MAX,
            pending: DirtySlots::default(),
            dirty: BTreeMap::new(),
            outdated: BTreeSet::new(),
            added_bytes: 0,
            definition: (node.clone(), spec.clone(), input.clone()),
        })
    }
    fn end(&self, start: i64) -> i64 {
        start.saturating_add(self.size)
    }
    fn closed(&self, start: i64) -> bool {
        self.end(start).saturating_add(self.grace) < self.stream_time
    }
    /// Whether the window is past its retention.
    fn expired(&self, start: i64) -> bool {
        self.closed(start.saturating_add(self.closed_windows.retention.retention_ms(0)))
    }
    /// The last window that can contain a row starts at the row's time.
    fn late(&self, time: i64) -> bool {
        self.closed(time)
    }
    /// Whether no future window can contain a row of this time. The row outlives the window that
    /// starts after it, which a restore during an emission makes again.
    fn row_expired(&self, time: i64) -> bool {
        self.late(time.saturating_add(self.size.max(2)))
    }
    fn left_window_start(&self, time: i64) -> i64 {
        let start = time.saturating_sub(self.size);
        if time >= 0 { start.max(0) } else { start }
    }
    fn group(&mut self, key: &[u8]) -> u32 {
        let (g, new) = self.groups.insert(key);
        if g as usize >= self.group_states.len() {
            self.group_states.resize_with(g as usize + 1, Group::default);
        }
        if new {
            self.group_states[g as usize] = Group::default();
        }
        g
    }
    fn store_row(&mut self, group: u32, time: i64, seq: u64, args: &[u8]) {
        self.group_states[group as usize].rows.insert((time, seq), args.to_vec());
        self.times.insert((time, seq, group));
    }
    /// Decodes stored rows into one optional argument column per aggregate.
    fn decode<'a>(&self, stored: impl Iterator<Item = &'a [u8]>) -> Result<Vec<Option<ArrayRef>>> {
        let mut columns = rows::decode(&self.args, stored.map(Some), Layout::Plain)?.into_iter();
        Ok(self.has_arg.iter().map(|has| if *has { columns.next() } else { None }).collect())
    }

    /// Creates a window from the stored rows.
    fn create_window(&mut self, group: u32, start: i64) -> Result<u32> {
        let slot = self.accumulators.allocate();
        // Accumulate in arrival order, as if the window had always existed.
        let mut rows: Vec<(u64, i64, &[u8])> = self.group_states[group as usize]
            .rows
            .range((start, 0)..=(self.end(start), u64::MAX))
            .map(|((t, n), a)| (*n, *t, &a[..]))
            .collect();
        rows.sort_unstable_by_key(|r| r.0);
        let args = self.decode(rows.iter().map(|r| r.2))?;
        let times: Vec<i64> = rows.iter().map(|r| r.1).collect();
        let all: Vec<u32> = (0..rows.len() as u32).collect();
        let seq = rows.last().map_or(0, |r| r.0);
        let window = SlidingWindow {
            group,
            start,
            time: times.iter().copied().max().unwrap_or(start),
            seq,
            emitted: false,
        };
        let is_new = self.first_occurrences(&args);
        self.accumulators.update(&vec![slot; all.len()], &args, &all, &times, &is_new)?;
        if slot as usize == self.windows.len() {
            self.windows.push(window);
        } else {
            self.windows[slot as usize] = window;
        }
        self.group_states[group as usize].windows.insert(start, slot);
        self.starts.insert((start, slot));
        Ok(slot)
    }
    /// The starts of the windows that a new row requires: its own two, and its predecessor's right
    /// window.
    fn missing_windows(&self, group: u32, time: i64) -> Vec<i64> {
        let g = &self.group_states[group as usize];
        let mut starts = vec![self.left_window_start(time)];
        if let Some(((before, _), _)) = g.rows.range(..(time, 0)).next_back() {
            let start = before.saturating_add(1);
            starts.extend((time <= self.end(start)).then_some(start));
        }
        if let Some(((after, _), _)) = g.rows.range((time.saturating_add(1), 0)..).next() {
            let start = time.saturating_add(1);
            starts.extend((*after <= self.end(start)).then_some(start));
        }
        starts.retain(|s| !self.closed(*s) && !g.windows.contains_key(s));
        starts.sort_unstable();
        starts.dedup();
        starts
    }
    /// Removes a restored row, which an unfinished commit had written.
    fn remove(&mut self, group: u32, time: i64, seq: u64) {
        self.group_states[group as usize].rows.remove(&(time, seq));
        self.times.remove(&(time, seq, group));
        for (start, slot) in std::mem::take(&mut self.group_states[group as usize].windows) {
            self.starts.remove(&(start, slot));
            self.accumulators.release(slot);
        }
        self.outdated.insert(group);
    }
    fn rebuild_outdated(&mut self) -> Result<()> {
        while let Some(group) = self.outdated.pop_first() {
            let times: Vec<i64> =
                self.group_states[group as usize].rows.keys().map(|at| at.0).collect();
            for time in times {
                for start in self.missing_windows(group, time) {
                    let slot = self.create_window(group, start)?;
                    self.windows[slot as usize].emitted = true;
                }
            }
            self.remove_group_if_empty(group);
        }
        Ok(())
    }
    fn save_old_values(&mut self, slots: &[u32]) -> Result<()> {
        if !self.emit_old_values {
            return Ok(());
        }
        let fresh: Vec<u32> = slots
            .iter()
            .copied()
            .filter(|s| self.windows[*s as usize].emitted && !self.accumulators.has_old_value(*s))
            .collect();
        self.accumulators.save_old_values(&fresh)
    }
    /// Adds a row that is not stored yet to windows of its group.
    fn add_to_windows(
        &mut self,
        slots: &[u32],
        args: &[Option<ArrayRef>],
        row: usize,
        time: i64,
    ) -> Result<()> {
        let is_new = self.lacking_windows(slots, args, row, time)?;
        let (rows, times) = (vec![row as u32; slots.len()], vec![time; slots.len()]);
        self.accumulators.update(slots, args, &rows, &times, &is_new)
    }
    fn add_row(
        &mut self,
        i: usize,
        key: &[u8],
        time: i64,
        stored: &[u8],
        args: &[Option<ArrayRef>],
    ) -> Result<()> {
        let group = self.group(key);
        let from = self.left_window_start(time);
        let windows = &self.group_states[group as usize].windows;
        let mut slots: Vec<u32> = windows
            .range(from..=time)
            .filter(|(s, _)| !self.closed(**s))
            .map(|(_, slot)| *slot)
            .collect();
        check_result("one row's aggregation", slots.len() * stored.len())?;
        self.save_old_values(&slots)?;
        self.add_to_windows(&slots, args, i, time)?;
        self.seq += 1;
        for s in &slots {
            let p = &mut self.windows[*s as usize];
            p.time = p.time.max(time);
            p.seq = self.seq;
        }
        self.store_row(group, time, self.seq, stored);
        self.added_bytes =
            self.added_bytes.saturating_add((slots.len() + 1) * (2 * stored.len() + 16));
        self.dirty.insert(self.seq, (group, time));
        for start in self.missing_windows(group, time) {
            slots.push(self.create_window(group, start)?);
        }
        self.accumulators.record_headers(&slots, std::iter::repeat(i as u32));
        slots.sort_unstable_by_key(|s| self.windows[*s as usize].start);
        for s in slots {
            self.pending.mark(s);
        }
        Ok(())
    }

    /// A window's current result, as an insert.
    fn result(&self, slot: u32) -> WindowResult<'_> {
        let SlidingWindow { group, start, time, .. } = self.windows[slot as usize];
        let (key, value) = (self.groups.key(group), ResultValue::Slot(slot));
        WindowResult { key, start, end: self.end(start), op: Op::Insert, time, value }
    }

    fn emit_results(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        let slots = self.pending.take();
        let mut results = Vec::with_capacity(slots.len());
        for slot in &slots {
            let p = self.windows[*slot as usize];
            let old = self.accumulators.take_old(*slot);
            let (key, end) = (self.groups.key(p.group), self.end(p.start));
            let of = |op, value| WindowResult { key, start: p.start, end, op, time: p.time, value };
            let op = if old.is_some() { Op::After } else { Op::Insert };
            if old.is_some() {
                results.push(of(Op::Before, ResultValue::Old(old)));
            }
            results.push(of(op, ResultValue::Slot(*slot)));
        }
        self.accumulators.emit(&results, cx)?;
        for s in slots {
            self.windows[s as usize].emitted = true;
        }
        Ok(())
    }

    /// Closes the windows that are due, emits their results, and evicts expired windows and rows.
    fn close(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        let mut closed: Vec<u32> = Vec::new();
        while let Some((start, slot)) =
            self.starts.first().copied().filter(|(s, _)| self.closed(*s))
        {
            self.starts.remove(&(start, slot));
            closed.push(slot);
        }
        if !closed.is_empty() {
            if self.emit == Emit::Final {
                self.accumulators.emit_final(closed.iter().map(|slot| self.result(*slot)), cx)?;
            } else {
                self.emit_results(cx)?;
            }
        }
        for slot in closed {
            let p = self.windows[slot as usize];
            self.group_states[p.group as usize].windows.remove(&p.start);
            self.accumulators.take_old(slot);
            self.closed_windows.insert((p.group, p.start, self.end(p.start)), slot);
        }
        self.evict_closed(false);
        while let Some((time, seq, group)) =
            self.times.first().copied().filter(|(t, _, _)| self.row_expired(*t))
        {
            self.times.remove(&(time, seq, group));
            self.dirty.remove(&seq);
            self.group_states[group as usize].rows.remove(&(time, seq));
            self.remove_group_if_empty(group);
        }
        Ok(())
    }
    /// Drops the closed windows that are past their retention, or all of them.
    fn evict_closed(&mut self, all: bool) {
        while let Some((end, slot)) = self.closed_windows.oldest() {
            let SlidingWindow { group, start, .. } = self.windows[slot as usize];
            if !all && !self.expired(start) && !self.closed_windows.retention.over_capacity() {
                break;
            }
            self.closed_windows.remove((group, start, end), slot);
            self.accumulators.release(slot);
            self.remove_group_if_empty(group);
        }
    }
    /// Open windows need no check: a window closes before its last row expires.
    fn remove_group_if_empty(&mut self, group: u32) {
        if self.group_states[group as usize].rows.is_empty()
            && self.closed_windows.of_group(group).next().is_none()
        {
            self.groups.remove(group);
        }
    }
}

impl Operator for SlidingWindows {
    fn set_hold(&mut self, time: i64) {
        self.hold = time;
    }

    fn process(&mut self, _port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        self.rebuild_outdated()?;
        let chunk = with_keys(chunk, self.accumulators.args.rules, cx)?;
        let (keys, args) = self.accumulators.begin(&chunk)?;
        let mut stored = Rows::default();
        let columns: Vec<ArrayRef> = args.iter().flatten().cloned().collect();
        rows::encode(&self.args, &columns, chunk.len(), Layout::Plain, &mut stored);
        let mut late: Vec<u32> = Vec::new();
        for i in 0..chunk.len() {
            let time = chunk.times[i];
            self.stream_time = self.stream_time.max(time.min(self.hold));
            if self.late(time) {
                late.push(i as u32);
                continue;
            }
            self.add_row(i, keys.get(i), time, stored.get(i), &args)?;
            match self.emit {
                Emit::Every => self.emit_results(cx)?,
                Emit::Final => {
                    self.pending.take();
                }
                Emit::Changes => {}
            }
        }
        emit_late_rows(&chunk, &late, self.stream_time, cx)?;
        self.close(cx)
    }

    fn round(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        self.rebuild_outdated()?;
        self.emit_results(cx)?;
        self.close(cx)
    }

    fn advance(&mut self, time: i64, cx: &mut Cx<'_>) -> Result<()> {
        self.set_time(time);
        self.round(cx)
    }
    fn advance_standby(&mut self, time: i64, cx: &mut Cx<'_>) -> Result<()> {
        self.advance(time, cx)?;
        // A row that expires before its commit is not logged, so closed windows may be incomplete.
        self.evict_closed(true);
        Ok(())
    }

    fn closing_time(&mut self, results: usize, until: i64) -> Result<Option<i64>> {
        let starts = self.starts.iter().take_while(|_| self.emit == Emit::Final);
        let closes = |start| self.end(start).saturating_add(self.grace).saturating_add(1);
        Ok(nth_deadline(starts.map(|(start, _)| closes(*start)), results, until))
    }

    fn store(&mut self) -> Option<&mut dyn Store> {
        Some(self)
    }

    fn into_pageable(self: Box<Self>) -> Option<Box<dyn Pageable>> {
        Some(self)
    }

    fn find(&self, keys: &KeyRange) -> Result<Option<Chunk>> {
        if !self.outdated.is_empty() {
            // A query directly after a restore is answered by a copy with current windows.
            let (node, spec, input) = &self.definition;
            let rules = self.accumulators.args.rules;
            let mut copy = SlidingWindows::new(node, spec, input, Readers::default(), rules)?;
            copy.set_time(self.stream_time);
            let mut outcome = Ok(());
            self.scan(&mut |key, row| {
                if outcome.is_ok() {
                    outcome = copy.apply(key, Some(row));
                }
            });
            return outcome.and_then(|()| copy.find(keys));
        }
        let windows_of = |group: u32| {
            let open = self.group_states[group as usize].windows.values().copied();
            self.closed_windows.of_group(group).chain(open).map(|slot| self.result(slot))
        };
        self.accumulators.find(&self.groups, keys, windows_of).map(Some)
    }
}

/// Changelog: key = time and arrival (8 bytes each, big-endian), group; value = the aggregates'
/// arguments.
fn changelog_key(time: i64, seq: u64, group: &[u8]) -> Vec<u8> {
    [&time.to_be_bytes()[..], &seq.to_be_bytes(), group].concat()
}
impl Store for SlidingWindows {
    fn drain(&mut self, each: &mut crate::state::OnKey<'_>) {
        for (seq, (group, time)) in std::mem::take(&mut self.dirty) {
            let row = &self.group_states[group as usize].rows[&(time, seq)];
            each(&changelog_key(time, seq, self.groups.key(group)), Some(row));
        }
    }
    fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        let mut key = key;
        let (time, seq) = (rows::take_u64(&mut key)? as i64, rows::take_u64(&mut key)?);
        if let Some(group) = self.groups.find(key)
            && let Some(row) = self.group_states[group as usize].rows.get(&(time, seq))
        {
            if value == Some(row) {
                return Ok(());
            }
            self.remove(group, time, seq);
        }

        let Some(value) = value else { return Ok(()) };
        self.seq = self.seq.max(seq);
        if self.row_expired(time) {
            return Ok(());
        }
        let args = self.decode([value].into_iter())?;
        let group = self.group(key);
        if self.outdated.contains(&group) {
            self.store_row(group, time, seq, value);
            return Ok(());
        }

        // Rows are normally restored in arrival order. Otherwise the affected windows are rebuilt.
        let from = self.left_window_start(time);
        let windows: Vec<(i64, u32)> = self.group_states[group as usize]
            .windows
            .range(from..=time)
            .map(|(s, w)| (*s, *w))
            .collect();
        let (behind, before): (Vec<_>, Vec<_>) =
            windows.into_iter().partition(|(_, w)| self.windows[*w as usize].seq < seq);
        let slots: Vec<u32> = behind.iter().map(|w| w.1).collect();
        self.add_to_windows(&slots, &args, 0, time)?;
        for s in slots {
            let p = &mut self.windows[s as usize];
            p.time = p.time.max(time);
            p.seq = seq;
        }

        let again: Vec<i64> = before.iter().map(|w| w.0).collect();
        for (start, slot) in before {
            self.group_states[group as usize].windows.remove(&start);
            self.starts.remove(&(start, slot));
            self.accumulators.release(slot);
        }

        self.store_row(group, time, seq, value);
        let mut starts = [again, self.missing_windows(group, time)].concat();
        starts.sort_unstable();
        starts.dedup();
        for start in starts {
            let slot = self.create_window(group, start)?;
            self.windows[slot as usize].emitted = true;
        }
        Ok(())
    }
    fn scan(&self, each: &mut dyn FnMut(&[u8], &[u8])) {
        let groups =
            self.groups.iter().map(|g| (self.groups.key(g), &self.group_states[g as usize].rows));
        let mut all: Vec<_> = groups
            .flat_map(|(key, rows)| {
                rows.iter().map(move |((time, seq), row)| (*seq, *time, key, row))
            })
            .collect();
        all.sort_unstable_by_key(|r| r.0);
        for (seq, time, key, row) in all {
            each(&changelog_key(time, seq, key), row);
        }
    }
    fn clear(&mut self) {
        self.accumulators.clear().expect("these accumulators were created before");
        (self.groups, self.group_states, self.windows) =
            (KeyIndex::default(), Vec::new(), Vec::new());
        self.starts.clear();
        self.times.clear();
        self.closed_windows.clear();
        self.dirty.clear();
        self.outdated.clear();
        self.pending = DirtySlots::default();
        (self.seq, self.stream_time) = (0, NEVER);
    }
    fn bytes(&self) -> usize {
        let rows: usize = self
            .group_states
            .iter()
            .flat_map(|g| g.rows.values())
            .map(|r| r.capacity() + 160)
            .sum();
        self.accumulators.bytes()
            + self.groups.bytes()
            + rows
// The first nodes of each group's two B-trees.
+ self.groups.len() * 700 + self.dirty.len() * 48 + self.closed_windows.bytes()
            + self.windows.capacity() * (size_of::<SlidingWindow>() + 60)
    }
    fn time(&self) -> Option<i64> {
        (self.stream_time != NEVER).then_some(self.stream_time)
    }
    fn set_time(&mut self, time: i64) {
        // First, or a window that this time closes would never be made. `apply` checked the rows.
        self.rebuild_outdated().expect("the restored rows can be decoded");
        self.stream_time = self.stream_time.max(time);
    }
}

impl Pageable for SlidingWindows {
    fn header_bytes(&self) -> usize {
        16
    }
    fn aggregates(&self) -> Option<&AggregateColumns> {
        Some(&self.accumulators.args)
    }
    fn take_fan_out_bytes(&mut self) -> usize {
        std::mem::take(&mut self.added_bytes)
    }
    fn group_bytes(&self, columns: &[usize], key: &[u8], time: i64) -> Result<usize> {
        let now = self.stream_time.max(time.min(self.hold));
        self.groups.find(key).map_or(Ok(0), |group| self.live_bytes(columns, group, now))
    }
    fn group_bytes_max(&self, columns: &[usize]) -> Result<usize> {
        self.groups.iter().try_fold(0, |max, group| {
            Ok(self.live_bytes(columns, group, self.stream_time)?.max(max))
        })
    }
    fn describe(&self, mut key: &[u8], _value: &[u8]) -> Result<EntryInfo> {
        let (time, sequence) = (rows::take_u64(&mut key)? as i64, rows::take_u64(&mut key)?);
        let starts = [self.left_window_start(time), time.saturating_add(1)].into_iter();
        let open = starts.filter(|start| self.emit == Emit::Final && !self.closed(*start));
        let deadlines = open
            .map(|start| self.end(start).saturating_add(self.grace).saturating_add(1))
            .collect();
        Ok(EntryInfo { deadlines, expired: self.row_expired(time), sequence })
    }
    fn raise_sequence(&mut self, at_least: u64) -> u64 {
        self.seq = self.seq.max(at_least);
        self.seq
    }
}
