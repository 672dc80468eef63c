//! The stream-table join with a grace period (KIP-923). Each stream row is buffered for the grace
//! period, then joined with the table as of the row's timestamp. Results are in time order.
//!
//! The operator stores the buffer and the table's recent versions; the task owns the table. As in
//! Kafka Streams, only the stream advances stream time. A row later than the grace period is joined
//! at once, with the oldest retained version.
//!
//! Invariant: a key without versions has not changed within the grace period.
//!
//! A replay uses event time too, so table rows that are dated today match no older stream row. The
//! table's `timestamp` option sets the time of its rows.

use super::sides::{self, NullableRows};
use super::tables;
use super::versions::{
    KEY_ENTRY, SEGMENT_ENTRY, TableVersions, Unloaded, VersionLimits, segment_key,
};
use crate::chunk::{Chunk, Op};
use crate::headers::SparseHeaders;
use crate::ops::paging::{EntryInfo, Pageable, push_group};
use crate::ops::{Cx, NO_VALUE, Operator, SkippedRows, TableCodec, nth_deadline, slice_results};
use crate::plan::{CheckedNode, How, Join, Rules};
use crate::state::rows::{self, Layout, Rows};
use crate::state::{Store, TableStore};
use crate::types::{Schema, Type};
use arrow_array::ArrayRef;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::limits::check_result;

const NEVER: i64 = i64::MIN;
/// The size at which a slice of wide results ends before `slice_results`.
const SLICE_BYTES: usize = 128 << 10;

/// A buffered stream row.
struct BufferedRow {
    /// Encoded; empty for a null key.
    key: Vec<u8>,
    row: Vec<u8>,
    headers: Vec<u8>,
}
impl BufferedRow {
    /// The first byte of its changelog key.
    fn kind(&self) -> u8 {
        if self.headers.is_empty() { 0 } else { 2 }
    }
}

pub struct TemporalJoin {
    schema: Arc<Schema>,
    how: How,
    rules: Rules,
    grace: i64,
    table: usize,
    right: TableCodec,
    left: Vec<Type>,
    stream_time: i64,
    hold: i64,
    seq: u64,
    /// By time and arrival.
    buffer: BTreeMap<(i64, u64), BufferedRow>,
    versions: TableVersions,
    /// Includes the first byte of each changelog key.
    dirty_rows: BTreeSet<(u8, (i64, u64))>,
    /// The stream time that `advance` has yet to reach.
    target: Option<i64>,
    /// The segment of versions at which the last call has stopped.
    unloaded: Option<Unloaded>,
}

#[derive(Default)]
struct JoinOutput {
    left: Rows,
    right: NullableRows,
    times: Vec<i64>,
    headers: SparseHeaders,
}

impl JoinOutput {
    fn bytes(&self) -> usize {
        self.left.bytes.len() + self.right.bytes()
    }
}

impl TemporalJoin {
    pub fn new(
        node: &CheckedNode,
        left: &CheckedNode,
        right: &CheckedNode,
        j: &Join,
        rules: Rules,
    ) -> TemporalJoin {
        TemporalJoin {
            schema: node.schema.clone(),
            how: j.how,
            rules,
            grace: j.grace_ms.unwrap_or(0),
            table: node.inputs[1].node,
            right: TableCodec::new(&right.schema),
            left: left.schema.fields().iter().map(|f| f.ty.clone()).collect(),
            stream_time: NEVER,
            hold: i64::MAX,
            seq: 0,
            buffer: BTreeMap::new(),
            versions: TableVersions::default(),
            dirty_rows: BTreeSet::new(),
            target: None,
            unloaded: None,
        }
    }
    fn horizon(&self) -> i64 {
        self.stream_time.saturating_sub(self.grace)
    }
    /// Joins one row with the table as of `at`. Returns the segment that it needs first, if any.
    fn join(
        &self,
        key: &[u8],
        (row, headers): (&[u8], &[u8]),
        time: i64,
        at: i64,
        table: Option<&TableStore>,
        out: &mut JoinOutput,
    ) -> Result<Option<Unloaded>> {
        let mut buffer = None;
        let found = match self.versions.row_at(key, at) {
            _ if key.is_empty() => None,
            Some(Ok(version)) => version,
            Some(Err(segment)) => return Ok(Some(segment)),
            None => sides::lookup(table, key, &mut buffer)?.map(|e| e.row),
        };
        if self.how.emits(true, found.is_some()) {
            out.left.push(row);
            out.right.push(found);
            check_result("the table side of a temporal join", out.right.bytes())?;
            out.headers.encode_header(out.times.len(), Some(headers));
            out.times.push(time);
        }
        Ok(None)
    }
    /// Raises stream time to `time`, and joins the rows that are due, within a number and a size.
    /// If it stops at one, stream time stays below that row's deadline, and it returns false.
    fn join_due_rows(
        &mut self,
        time: i64,
        (mut rows_max, bytes_max): (usize, usize),
        table: Option<&TableStore>,
        out: &mut JoinOutput,
    ) -> Result<bool> {
        let time = time.max(self.stream_time);
        while let Some((&at, w)) = self.buffer.first_key_value()
            && at.0.saturating_add(self.grace) <= time
        {
            let is_full = rows_max == 0 || out.bytes() > bytes_max;
            if !is_full {
                self.unloaded = self.join(&w.key, (&w.row, &w.headers), at.0, at.0, table, out)?;
            }
            if is_full || self.unloaded.is_some() {
                self.set_time(at.0.saturating_add(self.grace).saturating_sub(1));
                return Ok(false);
            }
            self.dirty_rows.insert((w.kind(), at));
            self.buffer.pop_first();
            rows_max -= 1;
        }
        self.stream_time = time;
        Ok(true)
    }
    fn emit_results(&mut self, out: JoinOutput, cx: &mut Cx<'_>) -> Result<()> {
        let mut columns: Vec<ArrayRef> =
            rows::decode(&self.left, out.left.iter().map(Some), Layout::Plain)?;
        columns.extend(self.right.decode_values(out.right.iter())?);
        sides::mark_sides(&self.schema, &mut columns, |i| [true, out.right.has(i)]);
        let headers = out.headers.finish(out.times.len());
        cx.emit(Chunk::new(self.schema.clone(), columns, out.times).with_headers(headers));
        Ok(())
    }
    /// Returns the number of finished rows.
    fn table_changes(&mut self, chunk: &Chunk) -> usize {
        let keys = self.right.keys(chunk.key_columns(), chunk.len());
        let values = self.right.values(chunk.value_columns(), chunk.len());
        for (old, new) in tables::changes(chunk) {
            let at = new.or(old).expect("a change has a row") as usize;
            let (key, time) = (keys.get(at), chunk.times[at]);
            let [old_row, row] = [old, new].map(|at| at.map(|at| values.get(at as usize)));
            let first = old_row.filter(|_| !self.versions.contains(key));
            let mut versions = first.map(|row| (NEVER, Some(row))).into_iter().chain([(time, row)]);
            self.unloaded =
                versions.try_for_each(|new| self.versions.insert(key, new, &mut self.seq)).err();
            if self.unloaded.is_some() {
                return old.map_or(at, |old| old as usize);
            } else if time <= self.horizon() {
                // Before the chunk's next change, or results would depend on where chunks end.
                self.versions.prune(key, self.horizon(), row);
            } else {
                self.versions.watch(key, time);
            }
        }
        chunk.len()
    }
    /// Joins or buffers rows of the stream. Returns the number of finished rows.
    fn stream_rows(&mut self, chunk: &Chunk, bytes_max: usize, cx: &mut Cx<'_>) -> Result<usize> {
        let keys = self.right.keys(chunk.key_columns(), chunk.len());
        let mut whole = Rows::default();
        rows::encode(&self.left, &chunk.columns, chunk.len(), Layout::Plain, &mut whole);
        let (mut no_key, mut no_value) = (SkippedRows::default(), SkippedRows::default());
        let (table, mut out) = (cx.tables.get(&self.table), JoinOutput::default());
        let mut rows = chunk.len();

        for (i, &time) in chunk.times.iter().enumerate() {
            // A row with a null key never matches, but is buffered to keep results in time order.
            let null = self.rules.never_matches(chunk.key_columns(), i);
            if chunk.op(i) == Op::Delete {
                no_value.add(i);
                continue;
            } else if null && !self.how.emits(true, false) {
                no_key.add(i);
                continue;
            }

            let limits = (usize::MAX, bytes_max);
            if !self.join_due_rows(time.min(self.hold), limits, table, &mut out)?
                || out.bytes() > bytes_max
            {
                rows = i;
                break;
            }

            let key = if null { &[][..] } else { keys.get(i) };
            let (row, headers) = (whole.get(i), chunk.headers_of(i).unwrap_or_default());
            if time.saturating_add(self.grace) > self.stream_time {
                self.seq += 1;
                let waiting =
                    BufferedRow { key: key.to_vec(), row: row.to_vec(), headers: headers.to_vec() };
                self.dirty_rows.insert((waiting.kind(), (time, self.seq)));
                self.buffer.insert((time, self.seq), waiting);
                continue;
            }

            self.unloaded =
                self.join(key, (row, headers), time, self.horizon(), table, &mut out)?;
            if self.unloaded.is_some() {
                rows = i;
                break;
            }
        }

        cx.skip(chunk, no_value, NO_VALUE);
        cx.skip_null_keys(chunk, no_key);
        self.emit_results(out, cx).map(|()| rows)
    }
    /// Ends a call, and drops the versions that no row can look up any more.
    fn expire_versions(&mut self, table: Option<&TableStore>) -> Result<()> {
        // Without paging, every segment is in memory.
        if self.unloaded.is_some() && self.versions.limits.is_none() {
            return Err(rows::corrupt_row());
        }
        while let Some(key) = self.versions.pop_expired(self.horizon()) {
            let mut buffer = None;
            let current = sides::lookup(table, &key, &mut buffer)?.map(|e| e.row);
            self.versions.prune(&key, self.horizon(), current);
        }
        Ok(())
    }
}

impl Operator for TemporalJoin {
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
        (self.target, self.unloaded) = (None, None);
        let rows = match port {
            0 => self.stream_rows(&chunk, bytes_max, cx)?,
            _ => self.table_changes(&chunk),
        };
        self.expire_versions(cx.tables.get(&self.table)).map(|()| rows)
    }

    /// The changelog has a record for every row and version that expires.
    fn advance_standby(&mut self, _: i64, _: &mut Cx<'_>) -> Result<()> {
        Ok(())
    }
    fn advance(&mut self, time: i64, cx: &mut Cx<'_>) -> Result<()> {
        let (table, mut out) = (cx.tables.get(&self.table), JoinOutput::default());
        self.unloaded = None;
        let is_done = self.join_due_rows(time, (slice_results(), SLICE_BYTES), table, &mut out)?;
        self.target = (!is_done).then_some(time);
        self.expire_versions(table)?;
        self.emit_results(out, cx)
    }
    fn resume(&mut self, cx: &mut Cx<'_>) -> Result<bool> {
        self.target.map_or(Ok(()), |time| self.advance(time, cx))?;
        Ok(self.target.is_some())
    }

    fn closing_time(&mut self, results: usize, until: i64) -> Result<Option<i64>> {
        let deadlines = self.buffer.keys().map(|(time, _)| time.saturating_add(self.grace));
        Ok(nth_deadline(deadlines, results, until))
    }

    fn store(&mut self) -> Option<&mut dyn Store> {
        Some(self)
    }

    fn into_pageable(self: Box<Self>) -> Option<Box<dyn Pageable>> {
        Some(self)
    }
}

/// Changelog entries by their first key byte. Numbers have 8 bytes, big-endian.
///
/// - 0, time, sequence: a buffered row, as key length, key and row.
/// - 2, time, sequence: like 0, preceded by the length of the headers and the headers.
/// - 1 and 3: see `versions`.
fn buffered_key(kind: u8, at: (i64, u64)) -> Vec<u8> {
    [&[kind][..], &at.0.to_be_bytes(), &at.1.to_be_bytes()].concat()
}
fn buffered_value(w: &BufferedRow) -> Vec<u8> {
    let mut v = Vec::with_capacity(w.headers.len() + w.key.len() + w.row.len() + 10);
    if w.kind() == 2 {
        rows::put_len(&mut v, w.headers.len());
        v.extend_from_slice(&w.headers);
    }
    rows::put_len(&mut v, w.key.len());
    v.extend_from_slice(&w.key);
    v.extend_from_slice(&w.row);
    v
}

impl Store for TemporalJoin {
    fn drain(&mut self, each: &mut crate::state::OnKey<'_>) {
        for (kind, at) in std::mem::take(&mut self.dirty_rows) {
            let value = self.buffer.get(&at).map(buffered_value);
            each(&buffered_key(kind, at), value.as_deref());
        }
        self.versions.drain(each);
    }
    fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        let mut key = key;
        match rows::take(&mut key, 1)?[0] {
            kind @ (0 | 2) => {
                let at = (rows::take_u64(&mut key)? as i64, rows::take_u64(&mut key)?);
                self.seq = self.seq.max(at.1);
                self.buffer.remove(&at);
                if let Some(mut v) = value {
                    let mut part = || {
                        let n = rows::take_len(&mut v)?;
                        rows::take(&mut v, n).map(<[u8]>::to_vec)
                    };
                    let headers = if kind == 2 { part()? } else { Vec::new() };
                    let key = part()?;
                    self.buffer.insert(at, BufferedRow { key, row: v.to_vec(), headers });
                }
            }
            KEY_ENTRY => self.versions.restore_key(key, value)?,
            SEGMENT_ENTRY => {
                let id = rows::take_u64(&mut key)?;
                self.seq = self.seq.max(id);
                self.versions.restore_segment(id, value)?;
            }
            _ => return Err(rows::corrupt_row()),
        }
        Ok(())
    }
    fn scan(&self, each: &mut dyn FnMut(&[u8], &[u8])) {
        for (at, w) in &self.buffer {
            each(&buffered_key(w.kind(), *at), &buffered_value(w));
        }
        self.versions.scan(each);
    }
    fn clear(&mut self) {
        self.buffer.clear();
        self.versions.clear();
        self.dirty_rows.clear();
        (self.target, self.unloaded) = (None, None);
        self.stream_time = NEVER;
        self.seq = 0;
    }
    fn bytes(&self) -> usize {
        let waiting: usize =
            self.buffer.values().map(|w| w.key.len() + w.row.len() + w.headers.len() + 208).sum();
        waiting + self.dirty_rows.len() * 48 + self.versions.bytes()
    }
    fn time(&self) -> Option<i64> {
        (self.stream_time != NEVER).then_some(self.stream_time)
    }
    fn set_time(&mut self, time: i64) {
        self.stream_time = self.stream_time.max(time);
    }
}

impl Pageable for TemporalJoin {
    fn header_bytes(&self) -> usize {
        0
    }
    fn groups_by_key(&self) -> bool {
        false
    }
    fn groups_of_row(&self, key: &[u8], _time: i64, out: &mut Rows) {
        push_group(out, 0, &[KEY_ENTRY], key);
    }
    fn advances_time(&self, port: usize, chunk: &Chunk, row: usize) -> bool {
        port == 0
            && chunk.op(row) != Op::Delete
            && (self.how.emits(true, false) || !self.rules.never_matches(chunk.key_columns(), row))
    }
    fn limit_keys(&mut self, key_bytes_max: usize, segment_bytes: usize) {
        self.versions.limits = Some(VersionLimits { key_bytes_max, segment_bytes });
    }
    fn unloaded_group(&self) -> Option<Vec<u8>> {
        self.unloaded.as_ref().map(|Unloaded(id)| [&[0][..], &segment_key(*id)].concat())
    }
    fn describe(&self, mut key: &[u8], mut value: &[u8]) -> Result<EntryInfo> {
        let mut info = EntryInfo::default();
        match rows::take(&mut key, 1)?[0] {
            KEY_ENTRY => {
                while !value.is_empty() {
                    let due = rows::take_i64(&mut value)?.saturating_add(self.grace);
                    rows::take_optional(&mut value)?;
                    // At its first deadline the entry is written again. A standby may miss that.
                    info.deadlines.truncate(1);
                    info.deadlines.extend((due > self.stream_time).then_some(due));
                }
            }
            SEGMENT_ENTRY => info.sequence = rows::take_u64(&mut key)?,
            _ => {
                info.deadlines.push(rows::take_i64(&mut key)?.saturating_add(self.grace));
                info.sequence = rows::take_u64(&mut key)?;
            }
        }
        Ok(info)
    }
    /// A buffered row needs the versions of its key.
    fn dependencies(&self, key: &[u8], mut value: &[u8]) -> Result<Rows> {
        let mut groups = Rows::default();
        if key.starts_with(&[2]) {
            rows::take_bytes(&mut value)?;
        }
        if matches!(key, [0 | 2, ..]) {
            self.groups_of_row(rows::take_bytes(&mut value)?, 0, &mut groups);
        }
        Ok(groups)
    }
    fn raise_sequence(&mut self, at_least: u64) -> u64 {
        self.seq = self.seq.max(at_least);
        self.seq
    }
}
