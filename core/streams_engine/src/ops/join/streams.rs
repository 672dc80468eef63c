//! The windowed stream-stream join: inner, left and outer (Kafka Streams' `KStreamKStreamJoin`).
//!
//! A left row at time t matches right rows from t - before to t + after, inclusive. Both sides
//! advance one stream time. Invariants:
//!
//! - A row is joined with earlier arrivals in order of time, then arrival.
//! - A row is emitted matched or unmatched, never both. It is emitted unmatched once stream time is
//!   strictly past its window and grace period, before the row that advanced the time is joined.
//! - A row older than the whole window plus the grace period is late and changes nothing.
//! - The output does not depend on chunk boundaries.

use super::sides::{self, SideBuilder};
use crate::chunk::{Chunk, Op};
use crate::headers::SparseHeaders;
use crate::ops::paging::{EntryInfo, Pageable, Partners, push_group};
use crate::ops::{Cx, NO_VALUE, Operator, SkippedRows, TableCodec, nth_deadline, slice_results};
use crate::plan::{CheckedNode, How, Join, Rules};
use crate::state::rows;
use crate::state::{KeyIndex, Rows, Store};
use crate::types::Schema;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use wellhead_base::Result;

/// Segments per retention period. Four keeps both the lookups per row and the expired rows few.
const SEGMENTS: i64 = 4;
/// Each part of one row's matches repeats the search, so it has at least this size.
const PART_BYTES_MIN: usize = 64 << 10;
const SEARCHED_ENTRIES_MAX: usize = 16;
const NONE: u32 = u32::MAX;
const NEVER: i64 = i64::MIN;
/// In the changelog, marks an unmatched row that is preceded by headers.
const HEADERS: u8 = 2;

#[derive(Clone, Copy)]
struct Entry {
    slot: u32,
    /// The entry of the same key before this one.
    previous: u32,
    time: i64,
    /// In the order of arrival, over both sides.
    seq: u64,
    at: usize,
    len: u32,
    /// The length of the headers after the row. They are stored only for unmatched rows.
    headers: u32,
    /// It has matched, or the join does not emit this side's unmatched rows.
    matched: bool,
    /// It was emitted unmatched, or replaced during a restore.
    removed: bool,
    dirty: bool,
}

/// The rows of one side in a span of time.
#[derive(Default)]
struct Segment {
    keys: KeyIndex,
    /// The last entry of each key, by slot.
    last: Vec<u32>,
    entries: Vec<Entry>,
    arena: Vec<u8>,
    dirty: Vec<u32>,
    max_seq: u64,
    /// Built by a restore: the first `indexed` entries, by slot, time and arrival.
    index: HashMap<(u32, RowOrder), u32>,
    indexed: usize,
}
impl Segment {
    fn push(
        &mut self,
        key: &[u8],
        (row, headers): (&[u8], &[u8]),
        time: i64,
        seq: u64,
        matched: bool,
    ) -> u32 {
        let (slot, _) = self.keys.insert(key);
        let n = self.entries.len() as u32;
        if slot as usize >= self.last.len() {
            self.last.resize(slot as usize + 1, NONE);
        }
        self.max_seq = self.max_seq.max(seq);
        let previous = std::mem::replace(&mut self.last[slot as usize], n);
        self.entries.push(Entry {
            slot,
            previous,
            time,
            seq,
            at: self.arena.len(),
            len: row.len() as u32,
            headers: headers.len() as u32,
            matched,
            removed: false,
            dirty: false,
        });
        self.arena.extend_from_slice(row);
        self.arena.extend_from_slice(headers);
        n
    }
    fn row(&self, e: &Entry) -> &[u8] {
        &self.arena[e.at..e.at + e.len as usize]
    }
    fn headers(&self, e: &Entry) -> &[u8] {
        &self.arena[e.at + e.len as usize..][..e.headers as usize]
    }
    /// The latest entry of a row. A search of its key would make a hot key's restore quadratic.
    fn find(&mut self, key: &[u8], order: RowOrder) -> Option<u32> {
        let slot = self.keys.find(key).filter(|_| order.1 <= self.max_seq)?;
        if self.entries_of(key).nth(SEARCHED_ENTRIES_MAX).is_none() {
            let order_of = |e: &Entry| (e.time, e.seq);
            return self.entries_of(key).find(|n| order_of(&self.entries[*n as usize]) == order);
        }
        for (n, e) in self.entries.iter().enumerate().skip(self.indexed) {
            self.index.insert((e.slot, (e.time, e.seq)), n as u32);
        }
        self.indexed = self.entries.len();
        self.index.get(&(slot, order)).copied()
    }
    fn mark(&mut self, entry: u32) {
        let e = &mut self.entries[entry as usize];
        if !e.dirty {
            e.dirty = true;
            self.dirty.push(entry);
        }
    }
    /// The entries of a key, the latest first.
    fn entries_of<'a>(&'a self, key: &[u8]) -> impl Iterator<Item = u32> + use<'a> {
        let mut at = self.keys.find(key).map_or(NONE, |s| self.last[s as usize]);
        std::iter::from_fn(move || {
            let found = (at != NONE).then_some(at)?;
            at = self.entries[found as usize].previous;
            Some(found)
        })
    }
}

struct Side {
    codec: TableCodec,
    segments: BTreeMap<i64, Segment>,
}

/// Time and arrival.
type RowOrder = (i64, u64);
/// Side, segment and entry.
type RowLocation = (usize, i64, u32);

pub struct StreamStreamJoin {
    schema: Arc<Schema>,
    how: How,
    rules: Rules,
    sides: [Side; 2],
    before: i64,
    after: i64,
    grace: i64,
    segment_ms: i64,
    stream_time: i64,
    hold: i64,
    seq: u64,
    /// Ordered by the end of their window and grace period, then by arrival.
    unmatched: BTreeMap<(i64, u64), RowLocation>,
    /// Scratch space for a row's matches.
    found: Vec<(i64, u64, i64, u32)>,
    /// Where the next row continues, and whether it has had a match. An eviction keeps it.
    unfinished: Option<(RowOrder, bool)>,
    /// The first partner of the next row that is not in memory.
    unloaded: Option<RowOrder>,
    /// The stream time that `advance` has yet to reach.
    target: Option<i64>,
}

/// The output for one chunk.
#[derive(Default)]
struct JoinOutput {
    key: SideBuilder,
    sides: [SideBuilder; 2],
    times: Vec<i64>,
    headers: SparseHeaders,
    /// The estimated memory of the matches.
    matched_bytes: usize,
    bytes_max: usize,
}

impl StreamStreamJoin {
    pub fn new(
        node: &CheckedNode,
        left: &CheckedNode,
        right: &CheckedNode,
        j: &Join,
        rules: Rules,
    ) -> StreamStreamJoin {
        let [l, r] = sides::codecs(left, right);
        let side = |codec| Side { codec, segments: BTreeMap::new() };
        let grace = j.grace_ms.unwrap_or(0);
        let mut s = StreamStreamJoin {
            schema: node.schema.clone(),
            how: j.how,
            rules,
            sides: [side(l), side(r)],
            before: j.before_ms,
            after: j.after_ms,
            grace,
            segment_ms: 1,
            stream_time: NEVER,
            hold: i64::MAX,
            seq: 0,
            unmatched: BTreeMap::new(),
            found: Vec::new(),
            unfinished: None,
            unloaded: None,
            target: None,
        };
        s.segment_ms = (s.retention_ms() / SEGMENTS).max(1);
        s
    }
    /// How long a row can still match.
    fn retention_ms(&self) -> i64 {
        self.before.saturating_add(self.after).saturating_add(self.grace)
    }
    fn is_retained(&self, time: i64) -> bool {
        time.saturating_add(self.retention_ms()) >= self.stream_time
    }
    /// The time after which a row is emitted unmatched.
    fn end(&self, side: usize, time: i64) -> i64 {
        time.saturating_add(if side == 0 { self.after } else { self.before })
            .saturating_add(self.grace)
    }
    /// The time range of matching rows on the other side.
    fn window(&self, side: usize, time: i64) -> (i64, i64) {
        let (back, ahead) =
            if side == 0 { (self.before, self.after) } else { (self.after, self.before) };
        (time.saturating_sub(back), time.saturating_add(ahead))
    }

    /// Joins a row with the other side's stored rows, then stores it. Returns false if the output
    /// is full before the last match, or a partner is not loaded. The next call must then have the
    /// same row.
    fn join_row(
        &mut self,
        port: usize,
        i: usize,
        time: i64,
        key: &[u8],
        value: (&[u8], &[u8]),
        out: &mut JoinOutput,
    ) -> bool {
        let other = 1 - port;
        let (from, to) = self.window(port, time);
        let mut found = std::mem::take(&mut self.found);
        found.clear();
        for (s, segment) in self.sides[other]
            .segments
            .range(from.div_euclid(self.segment_ms)..=to.div_euclid(self.segment_ms))
        {
            for n in segment.entries_of(key) {
                let e = &segment.entries[n as usize];
                if !e.removed && (from..=to).contains(&e.time) && self.is_retained(e.time) {
                    found.push((e.time, e.seq, *s, n));
                }
            }
        }
        found.sort_unstable();

        let (first, mut matched) = self.unfinished.take().unwrap_or(((NEVER, 0), false));
        let mut next = self.unloaded;
        for (t, seq, s, n) in found.iter().skip_while(|(t, seq, ..)| (*t, *seq) < first) {
            if next.is_some_and(|unloaded| unloaded <= (*t, *seq)) {
                break;
            } else if out.matched_bytes > out.bytes_max {
                next = Some((*t, *seq));
                break;
            }
            matched = true;
            let segment = self.sides[other].segments.get_mut(s).expect("the row was found in it");
            let e = segment.entries[*n as usize];
            out.key.row(i);
            out.sides[port].row(i);
            out.sides[other].stored(Some(segment.row(&e)));
            out.headers.encode_header(out.times.len(), Some(value.1));
            out.times.push(time.max(*t));
            out.matched_bytes += key.len() + value.0.len() + value.1.len() + e.len as usize + 64;
            if !e.matched {
                segment.entries[*n as usize].matched = true;
                segment.mark(*n);
                self.unmatched.remove(&(self.end(other, *t), *seq));
            }
        }

        (self.found, self.unfinished) = (found, next.map(|next| (next, matched)));
        if next.is_some() {
            return false;
        }

        matched |= !self.how.emits_unmatched(port);
        self.seq += 1;
        let location = self.put(port, key, value, time, self.seq, matched);
        let segment =
            self.sides[port].segments.get_mut(&location.1).expect("the row was put into it");
        segment.mark(location.2);
        true
    }
    /// `value`: the row and its headers.
    fn put(
        &mut self,
        side: usize,
        key: &[u8],
        value: (&[u8], &[u8]),
        time: i64,
        seq: u64,
        matched: bool,
    ) -> RowLocation {
        let s = time.div_euclid(self.segment_ms);
        let value = (value.0, if matched { &[] } else { value.1 });
        let n =
            self.sides[side].segments.entry(s).or_default().push(key, value, time, seq, matched);
        let location = (side, s, n);
        if !matched {
            self.unmatched.insert((self.end(side, time), seq), location);
        }
        location
    }

    /// Raises stream time to `time`, and emits the unmatched rows whose window has closed. If `out`
    /// reaches `rows_max`, stream time stays below the next row's deadline, and it returns false.
    fn close(&mut self, time: i64, rows_max: usize, out: &mut JoinOutput) -> bool {
        let time = time.max(self.stream_time);
        while let Some(first) = self.unmatched.first_entry().filter(|e| e.key().0 < time) {
            if out.times.len() >= rows_max {
                self.stream_time = self.stream_time.max(first.key().0);
                return false;
            }
            let (side, s, n) = first.remove();
            let segment = self.sides[side]
                .segments
                .get_mut(&s)
                .expect("a segment outlives its unmatched rows");
            let e = segment.entries[n as usize];
            debug_assert!(!e.matched && !e.removed, "a row is emitted unmatched at most once");
            out.key.stored(Some(segment.keys.key(e.slot)));
            out.sides[side].stored(Some(segment.row(&e)));
            out.sides[1 - side].stored(None);
            out.headers.encode_header(out.times.len(), Some(segment.headers(&e)));
            out.times.push(e.time);
            segment.entries[n as usize].removed = true;
            segment.mark(n);
        }
        self.stream_time = time;
        true
    }
    fn expire(&mut self) {
        // Between two batches of one deadline, a commit has the millisecond before it.
        let time = self.stream_time.saturating_sub(1);
        let first = time.saturating_sub(self.retention_ms()).div_euclid(self.segment_ms);
        for side in &mut self.sides {
            while let Some(e) = side.segments.first_entry().filter(|e| *e.key() < first) {
                e.remove();
            }
        }
    }
    /// `chunk` is the current input with its port. Without it, all rows come from the state.
    fn emit_results(
        &self,
        chunk: Option<(usize, &Chunk)>,
        out: JoinOutput,
        cx: &mut Cx<'_>,
    ) -> Result<()> {
        if out.times.is_empty() {
            return Ok(());
        }
        let here = |port: usize| {
            chunk.filter(|(p, _)| *p == port).map_or(&[][..], |(_, c)| c.value_columns())
        };
        let mut columns =
            out.key.columns(chunk.map_or(&[][..], |(_, c)| c.key_columns()), |p| {
                self.sides[0].codec.decode_keys(p.iter())
            })?;
        for (port, part) in out.sides.iter().enumerate() {
            columns.extend(
                part.columns(here(port), |p| self.sides[port].codec.decode_values(p.iter()))?,
            );
        }
        sides::mark_sides(&self.schema, &mut columns, |i| out.sides.each_ref().map(|s| s.has(i)));
        let headers = out.headers.finish(out.times.len());
        cx.emit(Chunk::new(self.schema.clone(), columns, out.times).with_headers(headers));
        Ok(())
    }
    /// Restores a changelog entry.
    fn restore(&mut self, key: &[u8], value: Option<&[u8]>, may_exist: bool) -> Result<()> {
        let mut key = key;
        let side = usize::from(rows::take(&mut key, 1)?[0]);
        let time = rows::take_u64(&mut key)? as i64;
        let seq = rows::take_u64(&mut key)?;
        if side > 1 {
            return Err(rows::corrupt_row());
        }

        self.seq = self.seq.max(seq);
        if !self.is_retained(time) {
            return Ok(());
        }

        let s = time.div_euclid(self.segment_ms);
        let end = self.end(side, time);
        // An updated row occurs several times in the changelog.
        let segment = self.sides[side].segments.entry(s).or_default();
        if may_exist && let Some(n) = segment.find(key, (time, seq)) {
            segment.entries[n as usize].removed = true;
            self.unmatched.remove(&(end, seq));
        }

        if let Some(mut value) = value {
            // An inner join stores all rows as matched, so an edit to an outer join affects only
            // new rows.
            let mut headers = &[][..];
            let waits = match rows::take(&mut value, 1)?[0] {
                HEADERS => {
                    let n = rows::take_len(&mut value)?;
                    headers = rows::take(&mut value, n)?;
                    true
                }
                matched => matched == 0,
            };
            self.put(
                side,
                key,
                (value, headers),
                time,
                seq,
                !waits || !self.how.emits_unmatched(side),
            );
        }
        Ok(())
    }
    /// Converts rows of one side to unmatched output rows.
    fn pad_with_nulls(&self, port: usize, rows: &Chunk) -> Result<Chunk> {
        let nulls = self.sides[1 - port].codec.decode_values((0..rows.len()).map(|_| None))?;
        let (left, right) = if port == 0 {
            (rows.value_columns(), &nulls[..])
        } else {
            (&nulls[..], rows.value_columns())
        };
        let mut columns = [rows.key_columns(), left, right].concat();
        sides::mark_sides(&self.schema, &mut columns, |_| [port == 0, port == 1]);
        Ok(Chunk::new(self.schema.clone(), columns, rows.times.clone())
            .with_headers(rows.headers.clone()))
    }
}

impl Operator for StreamStreamJoin {
    fn set_hold(&mut self, time: i64) {
        self.hold = time;
    }

    fn process_some(
        &mut self,
        port: usize,
        chunk: Chunk,
        bytes_max: usize,
        cx: &mut Cx<'_>,
    ) -> Result<usize> {
        let keys = self.sides[port].codec.keys(chunk.key_columns(), chunk.len());
        let values = self.sides[port].codec.values(chunk.value_columns(), chunk.len());
        let mut out =
            JoinOutput { bytes_max: bytes_max.max(PART_BYTES_MIN), ..JoinOutput::default() };
        let mut late: Vec<u32> = Vec::new();
        let (mut no_key, mut no_value) = (SkippedRows::default(), SkippedRows::default());
        let mut rows = chunk.len();

        for i in 0..chunk.len() {
            if out.matched_bytes > bytes_max {
                rows = i;
                break;
            }
            let time = chunk.times[i];
            if time.min(self.hold) > self.stream_time {
                self.close(time.min(self.hold), usize::MAX, &mut out);
            }

            if chunk.op(i) == Op::Delete {
                no_value.add(i);
            } else if self.rules.never_matches(chunk.key_columns(), i) {
                // A null key never matches, so there is no reason to wait.
                if self.how.emits_unmatched(port) {
                    out.key.row(i);
                    out.sides[port].row(i);
                    out.sides[1 - port].stored(None);
                    out.headers.encode_header(out.times.len(), chunk.headers_of(i));
                    out.times.push(time);
                } else {
                    no_key.add(i);
                }
            } else if !self.is_retained(time) {
                late.push(i as u32);
            } else {
                let value = (values.get(i), chunk.headers_of(i).unwrap_or_default());
                if !self.join_row(port, i, time, keys.get(i), value, &mut out) {
                    rows = i;
                    break;
                }
                // Its own window may be over already.
                self.close(NEVER, usize::MAX, &mut out);
            }
        }

        self.expire();
        self.unloaded = None;
        cx.skip_null_keys(&chunk, no_key);
        cx.skip(&chunk, no_value, NO_VALUE);
        if !late.is_empty() {
            let late = chunk.take(&late)?;
            cx.late(&late, self.stream_time);
            cx.emit_late(self.pad_with_nulls(port, &late)?);
        }
        self.emit_results(Some((port, &chunk)), out, cx).map(|()| rows)
    }

    fn advance(&mut self, time: i64, cx: &mut Cx<'_>) -> Result<()> {
        let mut out = JoinOutput::default();
        self.target = (!self.close(time, slice_results(), &mut out)).then_some(time);
        if self.target.is_none() {
            self.expire();
        }
        self.emit_results(None, out, cx)
    }
    fn advance_standby(&mut self, time: i64, _: &mut Cx<'_>) -> Result<()> {
        self.close(time, usize::MAX, &mut JoinOutput::default());
        self.expire();
        Ok(())
    }
    fn resume(&mut self, cx: &mut Cx<'_>) -> Result<bool> {
        self.target.map_or(Ok(()), |time| self.advance(time, cx))?;
        Ok(self.target.is_some())
    }

    fn closing_time(&mut self, results: usize, until: i64) -> Result<Option<i64>> {
        let deadlines = self.unmatched.keys().map(|(end, _)| end.saturating_add(1));
        Ok(nth_deadline(deadlines, results, until))
    }

    fn store(&mut self) -> Option<&mut dyn Store> {
        Some(self)
    }

    fn into_pageable(self: Box<Self>) -> Option<Box<dyn Pageable>> {
        Some(self)
    }
}

impl Segment {
    /// An entry's key in the changelog: the side, time and arrival (8 bytes each, big-endian), the
    /// row's key.
    fn changelog_key(&self, side: usize, e: &Entry, key: &mut Vec<u8>) {
        key.clear();
        key.push(side as u8);
        key.extend_from_slice(&e.time.to_be_bytes());
        key.extend_from_slice(&e.seq.to_be_bytes());
        key.extend_from_slice(self.keys.key(e.slot));
    }
    /// An entry's changelog value: the matched flag and the row. An unmatched row with headers has
    /// `HEADERS`, their length, the headers and the row.
    fn changelog_value(&self, e: &Entry, value: &mut Vec<u8>) {
        value.clear();
        if !e.matched && e.headers > 0 {
            value.push(HEADERS);
            rows::put_len(value, e.headers as usize);
            value.extend_from_slice(self.headers(e));
        } else {
            value.push(u8::from(e.matched));
        }
        value.extend_from_slice(self.row(e));
    }
}

impl Store for StreamStreamJoin {
    fn drain(&mut self, each: &mut crate::state::OnKey<'_>) {
        let (mut key, mut value) = (Vec::new(), Vec::new());
        for (side, s) in self.sides.iter_mut().enumerate() {
            for segment in s.segments.values_mut() {
                for n in std::mem::take(&mut segment.dirty) {
                    segment.entries[n as usize].dirty = false;
                    let e = segment.entries[n as usize];
                    segment.changelog_key(side, &e, &mut key);
                    if e.removed {
                        each(&key, None);
                    } else {
                        segment.changelog_value(&e, &mut value);
                        each(&key, Some(&value));
                    }
                }
            }
        }
    }
    fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        self.restore(key, value, true)
    }
    fn scan(&self, each: &mut dyn FnMut(&[u8], &[u8])) {
        let (mut key, mut value) = (Vec::new(), Vec::new());
        for (side, s) in self.sides.iter().enumerate() {
            for segment in s.segments.values() {
                for e in segment.entries.iter().filter(|e| !e.removed) {
                    segment.changelog_key(side, e, &mut key);
                    segment.changelog_value(e, &mut value);
                    each(&key, &value);
                }
            }
        }
    }
    fn clear(&mut self) {
        self.sides.iter_mut().for_each(|s| s.segments.clear());
        self.unmatched.clear();
        (self.stream_time, self.seq, self.target) = (NEVER, 0, None);
    }
    fn bytes(&self) -> usize {
        let one = |s: &Segment| {
            s.keys.bytes()
                + (s.last.capacity() + s.dirty.capacity()) * 4
                + s.entries.capacity() * size_of::<Entry>()
                + s.arena.capacity()
                + s.index.capacity() * 40
        };
        let waiting =
            self.unmatched.len() * (size_of::<(i64, u64)>() + size_of::<RowLocation>()) * 2;
        self.sides.iter().flat_map(|s| s.segments.values()).map(one).sum::<usize>() + waiting
    }
    fn time(&self) -> Option<i64> {
        (self.stream_time != NEVER).then_some(self.stream_time)
    }
    fn set_time(&mut self, time: i64) {
        self.stream_time = self.stream_time.max(time);
    }
}

impl Pageable for StreamStreamJoin {
    fn header_bytes(&self) -> usize {
        17
    }
    fn groups_by_key(&self) -> bool {
        false
    }
    fn groups_of_row(&self, _: &[u8], _: i64, _: &mut Rows) {}
    fn partners(&self, port: usize, key: &[u8], time: i64, resumes: bool) -> Option<Partners> {
        let ((from, to), mut prefix) = (self.window(port, time), Rows::default());
        push_group(&mut prefix, self.header_bytes(), key, &[1 - port as u8]);
        let first = self.unfinished.filter(|_| resumes).map_or((from, 0), |(next, _)| next);
        let header = |(time, seq): RowOrder| [time.to_be_bytes(), seq.to_be_bytes()].concat();
        // On disk, times before the epoch follow all others.
        let ranges = [(first, to.min(-1)), (first.max((0, 0)), to)].into_iter();
        let ranges = ranges.filter(|(first, to)| first.0 <= *to);
        let ranges = ranges.map(|(first, to)| header(first)..=header((to, u64::MAX))).collect();
        Some(Partners { prefix: prefix.bytes, ranges })
    }
    fn stop_at_partner(&mut self, mut key: &[u8]) -> Result<()> {
        rows::take(&mut key, 1)?;
        self.unloaded = Some((rows::take_i64(&mut key)?, rows::take_u64(&mut key)?));
        Ok(())
    }
    fn advances_time(&self, _: usize, _: &Chunk, _: usize) -> bool {
        true
    }
    fn load(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        self.restore(key, Some(value), false)
    }
    fn describe(&self, mut key: &[u8], value: &[u8]) -> Result<EntryInfo> {
        let side = usize::from(rows::take(&mut key, 1)?[0]);
        let (time, sequence) = (rows::take_u64(&mut key)? as i64, rows::take_u64(&mut key)?);
        let expired = !self.is_retained(time);
        let waits = !expired && !value.starts_with(&[1]) && self.how.emits_unmatched(side);
        let deadlines = Vec::from_iter(waits.then(|| self.end(side, time).saturating_add(1)));
        Ok(EntryInfo { deadlines, expired, sequence })
    }
    fn raise_sequence(&mut self, at_least: u64) -> u64 {
        self.seq = self.seq.max(at_least);
        self.seq
    }
}
