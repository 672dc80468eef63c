//! The stream-table join with a grace period (KIP-923). Each stream row is buffered for the grace
//! period, then joined with the table as of the row's timestamp. Results are in time order.
//!
//! The operator stores the buffer and the table's recent versions; the task owns the table. As in
//! Kafka Streams, only the stream advances stream time. A row later than the grace period is joined
//! at once, with the oldest retained version.
//!
//! Invariant: a key without versions has not changed within the grace period.

use super::sides::{self, NullableRows};
use super::tables;
use crate::chunk::{Chunk, Op};
use crate::headers::SparseHeaders;
use crate::ops::paging::{EntryInfo, Pageable, push_group};
use crate::ops::{Cx, Operator, SkippedRows, TableCodec, nth_deadline, with_values};
use crate::plan::{CheckedNode, How, Join, Rules};
use crate::state::rows::{self, Layout, Rows};
use crate::state::{Store, TableStore};
use crate::types::{Schema, Type};
use arrow_array::ArrayRef;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::limits::check_result;

const NEVER: i64 = i64::MIN;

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

/// A table row and the time from which it is valid. None is a deletion.
type Version = (i64, Option<Vec<u8>>);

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
    /// In the order of their times.
    versions: HashMap<Vec<u8>, Vec<Version>>,
    /// The time and key of each version, for expiry.
    recent: BTreeSet<(i64, Vec<u8>)>,
    /// Includes the first byte of each changelog key.
    dirty_rows: BTreeSet<(u8, (i64, u64))>,
    dirty_keys: HashSet<Vec<u8>>,
}

#[derive(Default)]
struct JoinOutput {
    left: Rows,
    right: NullableRows,
    times: Vec<i64>,
    headers: SparseHeaders,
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
            versions: HashMap::new(),
            recent: BTreeSet::new(),
            dirty_rows: BTreeSet::new(),
            dirty_keys: HashSet::new(),
        }
    }
    fn horizon(&self) -> i64 {
        self.stream_time.saturating_sub(self.grace)
    }
    /// Joins one row with the table as of `at`.
    fn join(
        &self,
        key: &[u8],
        (row, headers): (&[u8], &[u8]),
        time: i64,
        at: i64,
        table: Option<&TableStore>,
        out: &mut JoinOutput,
    ) -> Result<()> {
        let mut buffer = None;
        let found = match self.versions.get(key) {
            _ if key.is_empty() => None,
            Some(v) => {
                v.iter().rev().find(|(from, _)| *from <= at).and_then(|(_, row)| row.as_deref())
            }
            None => sides::lookup(table, key, &mut buffer)?.map(|e| e.row),
        };
        if self.how.emits(true, found.is_some()) {
            out.left.push(row);
            out.right.push(found);
            check_result("the table side of a temporal join", out.right.bytes())?;
            out.headers.encode_header(out.times.len(), Some(headers));
            out.times.push(time);
        }
        Ok(())
    }
    fn join_due_rows(&mut self, table: Option<&TableStore>, out: &mut JoinOutput) -> Result<()> {
        while let Some(e) = self
            .buffer
            .first_entry()
            .filter(|e| e.key().0.saturating_add(self.grace) <= self.stream_time)
        {
            let at = *e.key();
            let w = e.remove();
            self.dirty_rows.insert((w.kind(), at));
            self.join(&w.key, (&w.row, &w.headers), at.0, at.0, table, out)?;
        }
        Ok(())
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
    fn table_changes(&mut self, chunk: &Chunk) {
        let keys = self.right.keys(chunk.key_columns(), chunk.len());
        let values = self.right.values(chunk.value_columns(), chunk.len());
        for (old, new) in tables::changes(chunk) {
            let at = new.or(old).expect("a change has a row") as usize;
            let (key, time) = (keys.get(at), chunk.times[at]);
            let versions = self.versions.entry(key.to_vec()).or_default();
            if let Some(o) = old.filter(|_| versions.is_empty()) {
                versions.push((NEVER, Some(values.get(o as usize).to_vec())));
            }
            let index = versions.partition_point(|(from, _)| *from <= time);
            let row = new.map(|n| values.get(n as usize));
            versions.insert(index, (time, row.map(<[u8]>::to_vec)));
            self.dirty_keys.insert(key.to_vec());
            if time <= self.horizon() {
                // Before the chunk's next change, or results would depend on where chunks end.
                self.prune(key, row);
            } else {
                self.recent.insert((time, key.to_vec()));
            }
        }
    }
    /// Drops versions that no row can look up any more.
    fn expire_versions(&mut self, table: Option<&TableStore>) -> Result<()> {
        let horizon = self.horizon();
        while self.recent.first().is_some_and(|(t, _)| *t <= horizon) {
            let (_, key) = self.recent.pop_first().expect("there is a first");
            self.prune(&key, sides::lookup(table, &key, &mut None)?.map(|e| e.row));
        }
        Ok(())
    }
    /// Drops a key's versions that were replaced before the horizon. `current` is the table's row.
    fn prune(&mut self, key: &[u8], current: Option<&[u8]>) {
        let horizon = self.horizon();
        let Some(versions) = self.versions.get_mut(key) else { return };
        let oldest_needed = versions.iter().rposition(|(from, _)| *from <= horizon).unwrap_or(0);
        versions.drain(..oldest_needed);
        self.dirty_keys.insert(key.to_vec());
        // Keep the last version only if it differs from the table, as after out-of-order updates.
        if let [(from, row)] = &versions[..]
            && *from <= horizon
            && row.as_deref() == current
        {
            self.versions.remove(key);
        }
    }
}

impl Operator for TemporalJoin {
    fn set_hold(&mut self, time: i64) {
        self.hold = time;
    }

    fn process(&mut self, port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        if port == 1 {
            self.table_changes(&chunk);
            self.expire_versions(cx.tables.get(&self.table))?;
            return Ok(());
        }
        let chunk = with_values(chunk, cx)?;
        let keys = self.right.keys(chunk.key_columns(), chunk.len());
        let mut whole = Rows::default();
        rows::encode(&self.left, &chunk.columns, chunk.len(), Layout::Plain, &mut whole);
        let (mut out, mut skipped) = (JoinOutput::default(), SkippedRows::default());
        let table = cx.tables.get(&self.table);
        for i in 0..chunk.len() {
            let time = chunk.times[i];
            // A row with a null key never matches, but is buffered to keep results in time order.
            let null = self.rules.never_matches(chunk.key_columns(), i);
            if null && !self.how.emits(true, false) {
                skipped.add(i);
                continue;
            }
            let key = if null { &[][..] } else { keys.get(i) };
            let headers = chunk.headers_of(i).unwrap_or_default();
            self.stream_time = self.stream_time.max(time.min(self.hold));
            if time < self.horizon() {
                self.join(key, (whole.get(i), headers), time, self.horizon(), table, &mut out)?;
            } else {
                self.seq += 1;
                let waiting = BufferedRow {
                    key: key.to_vec(),
                    row: whole.get(i).to_vec(),
                    headers: headers.to_vec(),
                };
                self.dirty_rows.insert((waiting.kind(), (time, self.seq)));
                self.buffer.insert((time, self.seq), waiting);
            }
            self.join_due_rows(table, &mut out)?;
        }
        self.expire_versions(table)?;
        cx.skip_null_keys(&chunk, skipped);
        self.emit_results(out, cx)
    }

    /// The changelog has a record for every row and version that expires.
    fn advance_standby(&mut self, _: i64, _: &mut Cx<'_>) -> Result<()> {
        Ok(())
    }
    fn advance(&mut self, time: i64, cx: &mut Cx<'_>) -> Result<()> {
        self.stream_time = self.stream_time.max(time);
        let mut out = JoinOutput::default();
        self.join_due_rows(cx.tables.get(&self.table), &mut out)?;
        self.expire_versions(cx.tables.get(&self.table))?;
        self.emit_results(out, cx)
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
/// - 1, table key: its versions, each as time, presence byte, row length and row.
/// - 2, time, sequence: like 0, preceded by the length of the headers and the headers.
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
fn versions_value(versions: &[Version]) -> Vec<u8> {
    let mut v = Vec::new();
    for (from, row) in versions {
        v.extend_from_slice(&from.to_be_bytes());
        v.push(u8::from(row.is_some()));
        if let Some(row) = row {
            rows::put_len(&mut v, row.len());
            v.extend_from_slice(row);
        }
    }
    v
}

impl Store for TemporalJoin {
    fn drain(&mut self, each: &mut crate::state::OnKey<'_>) {
        for (kind, at) in std::mem::take(&mut self.dirty_rows) {
            let value = self.buffer.get(&at).map(buffered_value);
            each(&buffered_key(kind, at), value.as_deref());
        }
        for key in std::mem::take(&mut self.dirty_keys) {
            let value = self.versions.get(&key).map(|v| versions_value(v));
            each(&[&[1][..], &key].concat(), value.as_deref());
        }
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
            1 => {
                for (from, _) in self.versions.remove(key).unwrap_or_default() {
                    self.recent.remove(&(from, key.to_vec()));
                }
                let Some(mut v) = value else { return Ok(()) };
                let mut versions = Vec::new();
                while !v.is_empty() {
                    let from = rows::take_u64(&mut v)? as i64;
                    let mut row = None;
                    if rows::take(&mut v, 1)?[0] != 0 {
                        let n = rows::take_len(&mut v)?;
                        row = Some(rows::take(&mut v, n)?.to_vec());
                    }
                    self.recent.insert((from, key.to_vec()));
                    versions.push((from, row));
                }
                self.versions.insert(key.to_vec(), versions);
            }
            _ => return Err(rows::corrupt_row()),
        }
        Ok(())
    }
    fn scan(&self, each: &mut dyn FnMut(&[u8], &[u8])) {
        for (at, w) in &self.buffer {
            each(&buffered_key(w.kind(), *at), &buffered_value(w));
        }
        for (key, v) in &self.versions {
            each(&[&[1][..], key].concat(), &versions_value(v));
        }
    }
    fn clear(&mut self) {
        self.buffer.clear();
        self.versions = HashMap::new();
        self.recent.clear();
        self.dirty_rows.clear();
        self.dirty_keys = HashSet::new();
        self.stream_time = NEVER;
        self.seq = 0;
    }
    fn bytes(&self) -> usize {
        let waiting: usize =
            self.buffer.values().map(|w| w.key.len() + w.row.len() + w.headers.len() + 208).sum();
        let one = |v: &Version| v.1.as_ref().map_or(0, Vec::len) + 112;
        waiting
            + self.dirty_rows.len() * 48
            + self.dirty_keys.len() * 80
            + self
                .versions
                .iter()
                .map(|(k, v)| k.len() * 2 + 256 + v.iter().map(one).sum::<usize>())
                .sum::<usize>()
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
        push_group(out, 0, &[1], key);
    }
    fn advances_time(&self, port: usize, chunk: &Chunk, row: usize) -> bool {
        port == 0
            && chunk.op(row) != Op::Delete
            && (self.how.emits(true, false) || !self.rules.never_matches(chunk.key_columns(), row))
    }
    fn describe(&self, mut key: &[u8], mut value: &[u8]) -> Result<EntryInfo> {
        let mut info = EntryInfo::default();
        if rows::take(&mut key, 1)?[0] == 1 {
            while !value.is_empty() {
                let due = (rows::take_u64(&mut value)? as i64).saturating_add(self.grace);
                rows::take_optional(&mut value)?;
                info.deadlines.extend((due > self.stream_time).then_some(due));
            }
        } else {
            info.deadlines.push((rows::take_u64(&mut key)? as i64).saturating_add(self.grace));
            info.sequence = rows::take_u64(&mut key)?;
        }
        Ok(info)
    }
    /// A buffered row needs the versions of its key.
    fn dependencies(&self, key: &[u8], mut value: &[u8]) -> Result<Rows> {
        let mut groups = Rows::default();
        if key.starts_with(&[2]) {
            rows::take_bytes(&mut value)?;
        }
        if !key.starts_with(&[1]) {
            self.groups_of_row(rows::take_bytes(&mut value)?, 0, &mut groups);
        }
        Ok(groups)
    }
    fn raise_sequence(&mut self, at_least: u64) -> u64 {
        self.seq = self.seq.max(at_least);
        self.seq
    }
}
