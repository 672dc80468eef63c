//! The foreign-key table join (KIP-213). It has three operators, because matching rows are in
//! different partitions.
//!
//! 1. `SubscriptionSender` (left partition) stores each left row and subscribes to its foreign key.
//! 2. `SubscriptionReceiver` (right partition) stores the subscriptions, and responds to each of
//!    them and to each change of a right row.
//! 3. `ResponseResolver` (left partition) drops stale responses and emits the join's changes.
//!
//! Sender and resolver share the left rows through the task. A row's version is a hash of its
//! foreign key and content, so equal versions mean equal rows, even across restarts. Every change
//! of a left row gets one response, including deletions and null foreign keys, so results follow
//! the order of responses.
//!
//! A response goes to the partition that the partitioner selects, so a row in another partition is
//! not found.

use super::sides::{self, NullableRows};
use super::tables;
use crate::chunk::{Chunk, Op};
use crate::expr::Bound;
use crate::headers::SparseHeaders;
use crate::keys::KeyRange;
use crate::ops::{Cx, NO_KEY, Operator, SkippedRows, TableCodec, table::null_key};
use crate::plan::{CheckedNode, How, Rules};
use crate::state::rows::{self, Rows};
use crate::state::sorted::SortedStore;
use crate::state::spill::TieredStore;
use crate::state::{Store, TableStore};
use crate::types::Schema;
use arrow_array::builder::{BooleanBuilder, Int64Builder};
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{Array, ArrayRef, BinaryArray};
use std::sync::Arc;
use wellhead_base::Result;

/// The left row and the right row of a result.
type JoinedRows<'a> = (Option<&'a [u8]>, Option<&'a [u8]>);

/// The stored state of a left key, including its last emitted result.
#[derive(Default)]
struct LeftEntry<'a> {
    version: i64,
    /// The key had a row before, so a tombstone may be needed even without a stored result.
    had_previous: bool,
    /// None if it is null.
    foreign_key: Option<&'a [u8]>,
    /// None: the row was deleted, and the response that retracts the result is in flight.
    row: Option<&'a [u8]>,
    /// The last result's left row (None: the current row) and right row.
    result: Option<JoinedRows<'a>>,
}

impl<'a> LeftEntry<'a> {
    /// Writes the version (8 bytes, big-endian) and `had_previous`, then the foreign key, row and
    /// result, each after a presence byte.
    fn write(&self, out: &mut Vec<u8>) {
        out.clear();
        out.extend_from_slice(&self.version.to_be_bytes());
        out.push(u8::from(self.had_previous));
        rows::put_optional(out, self.foreign_key);
        rows::put_optional(out, self.row);
        out.push(u8::from(self.result.is_some()));
        if let Some((left, right)) = self.result {
            rows::put_optional(out, left);
            rows::put_optional(out, right);
        }
    }
    fn read(mut from: &'a [u8]) -> Result<LeftEntry<'a>> {
        let version = rows::take_u64(&mut from)? as i64;
        let had_previous = rows::take(&mut from, 1)?[0] != 0;
        let (foreign_key, row) = (rows::take_optional(&mut from)?, rows::take_optional(&mut from)?);
        let result = if rows::take(&mut from, 1)?[0] == 0 {
            None
        } else {
            Some((rows::take_optional(&mut from)?, rows::take_optional(&mut from)?))
        };
        if from.is_empty() {
            Ok(LeftEntry { version, had_previous, foreign_key, row, result })
        } else {
            Err(rows::corrupt_row())
        }
    }
}

/// FNV-1a. Changelogs store the version, so the function must never change.
fn version(wants: Option<&[u8]>, row: &[u8]) -> i64 {
    // The key's encoding is self-delimiting.
    wellhead_base::fnv::hash(&[&[u8::from(wants.is_some())], wants.unwrap_or_default(), row]) as i64
}
const DELETED_VERSION: i64 = 0;

/// `NodeKind::ForeignLeft`.
pub struct SubscriptionSender {
    schema: Arc<Schema>,
    node: usize,
    on: Vec<Bound>,
    left: TableCodec,
    foreign_key: TableCodec,
    rules: Rules,
}
impl SubscriptionSender {
    pub fn new(
        at: usize,
        node: &CheckedNode,
        left: &CheckedNode,
        on: &[crate::expr::Expr],
        rules: Rules,
    ) -> Result<SubscriptionSender> {
        let on = on.iter().map(|e| Bound::new(e, &left.schema)).collect::<Result<_>>()?;
        Ok(SubscriptionSender {
            schema: node.schema.clone(),
            node: at,
            rules,
            on,
            left: TableCodec::new(&left.schema),
            foreign_key: TableCodec::new(&node.schema),
        })
    }
}

#[derive(Default)]
struct SubscriptionBatch {
    key: NullableRows,
    left: Vec<Vec<u8>>,
    version: Int64Builder,
    subscribe: BooleanBuilder,
    times: Vec<i64>,
    headers: SparseHeaders,
}
impl SubscriptionBatch {
    /// A message without a version needs no response.
    fn push(
        &mut self,
        key: Option<&[u8]>,
        left: &[u8],
        version: Option<i64>,
        wants: bool,
        time: i64,
    ) {
        self.key.push(key);
        self.left.push(left.to_vec());
        self.version.append_option(version);
        self.subscribe.append_value(wants);
        self.times.push(time);
    }
}

impl Operator for SubscriptionSender {
    fn process(&mut self, _port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        let on: Vec<ArrayRef> = self.on.iter().map(|e| e.eval(&chunk)).collect::<Result<_>>()?;
        let foreign = self.foreign_key.keys(&on, chunk.len());
        let keys = self.left.keys(chunk.key_columns(), chunk.len());
        let values = self.left.values(chunk.value_columns(), chunk.len());
        let table = cx.tables.entry(self.node).or_default();
        let (mut subscriptions, mut skipped) =
            (SubscriptionBatch::default(), SkippedRows::default());
        let mut entry = Vec::new();

        for i in 0..chunk.len() {
            let (op, time, key) = (chunk.op(i), chunk.times[i], keys.get(i));
            if op == Op::Before {
                continue;
            }
            if self.rules.skips(chunk.key_columns(), i) {
                skipped.add(i);
                continue;
            }

            table.enforce_budget()?;
            let bytes = table.lookup(key, &mut None)?.map(|e| e.row.to_vec());
            let old = bytes.as_deref().map(LeftEntry::read).transpose()?;
            let old_row = old.as_ref().and_then(|o| o.row);
            if op == Op::Delete && old_row.is_none() {
                continue;
            }

            let wanted = old.as_ref().and_then(|o| o.foreign_key);
            let row = (op != Op::Delete).then(|| values.get(i));
            let foreign_key =
                row.and_then(|_| (!self.rules.never_matches(&on, i)).then(|| foreign.get(i)));
            // The emitted result came from the old row, so store that row with it.
            let result =
                old.as_ref().and_then(|o| o.result).map(|(left, right)| (left.or(old_row), right));
            let version = row.map_or(DELETED_VERSION, |r| version(foreign_key, r));
            LeftEntry { version, had_previous: old_row.is_some(), foreign_key, row, result }
                .write(&mut entry);
            table.put(key, &entry, time);

            let (headers, first) = (chunk.headers_of(i), subscriptions.times.len());
            match foreign_key {
                // An unsubscribe needs a response only if no new subscription follows.
                None => subscriptions.push(wanted, key, Some(version), false, time),
                Some(w) => {
                    if wanted.is_some_and(|old| old != w) {
                        subscriptions.push(wanted, key, None, false, time);
                    }
                    subscriptions.push(Some(w), key, Some(version), true, time);
                }
            }
            (first..subscriptions.times.len())
                .for_each(|at| subscriptions.headers.encode_header(at, headers));
        }

        cx.skip(&chunk, skipped, NO_KEY);
        let mut columns = self.foreign_key.decode_keys(subscriptions.key.iter())?;
        columns.push(Arc::new(BinaryArray::from_iter_values(&subscriptions.left)));
        columns.push(Arc::new(subscriptions.version.finish()));
        columns.push(Arc::new(subscriptions.subscribe.finish()));
        let headers = subscriptions.headers.finish(subscriptions.times.len());
        cx.emit(
            Chunk::new(self.schema.clone(), columns, subscriptions.times).with_headers(headers),
        );
        Ok(())
    }
}

/// `NodeKind::ForeignRight`.
pub struct SubscriptionReceiver {
    schema: Arc<Schema>,
    right: TableCodec,
    left: TableCodec,
    table: usize,
    /// Maps the concatenated foreign key and left key to version and time,
    /// 8 bytes each, big-endian.
    subscriptions: SortedStore,
    responses: ResponseBatch,
    /// The subscription at which the responses to the next table change continue.
    resume_from: Vec<u8>,
}
#[derive(Default)]
struct ResponseBatch {
    left: Rows,
    version: Int64Builder,
    row: Vec<Option<Vec<u8>>>,
    times: Vec<i64>,
    headers: SparseHeaders,
    bytes: usize,
}
impl ResponseBatch {
    fn push(
        &mut self,
        left: &[u8],
        version: i64,
        row: Option<&[u8]>,
        time: i64,
        headers: Option<&[u8]>,
    ) {
        self.headers.encode_header(self.times.len(), headers);
        self.left.push(left);
        self.bytes += left.len() + row.map_or(0, <[u8]>::len) + 64;
        self.version.append_value(version);
        self.row.push(row.map(<[u8]>::to_vec));
        self.times.push(time);
    }
}
impl SubscriptionReceiver {
    pub fn new(node: &CheckedNode, right: &CheckedNode) -> SubscriptionReceiver {
        SubscriptionReceiver {
            schema: node.schema.clone(),
            right: TableCodec::new(&right.schema),
            left: TableCodec::new(&node.schema),
            table: node.inputs[1].node,
            subscriptions: SortedStore::default(),
            responses: ResponseBatch::default(),
            resume_from: Vec::new(),
        }
    }
    fn process_subscriptions(
        &mut self,
        chunk: &Chunk,
        table: Option<&TableStore>,
        bytes_max: usize,
    ) -> Result<usize> {
        let key = chunk.schema.key_len();
        let keys = self.right.keys(chunk.key_columns(), chunk.len());
        let left = chunk.columns[key].as_binary::<i32>();
        let version = chunk.columns[key + 1].as_primitive::<Int64Type>();
        let wants = chunk.columns[key + 2].as_boolean();

        for i in 0..chunk.len() {
            let null = null_key(chunk.key_columns(), i);
            let mut buffer = None;
            let entry = sides::lookup(table.filter(|_| !null), keys.get(i), &mut buffer)?;
            if !null {
                let name = [keys.get(i), left.value(i)].concat();
                if wants.value(i) {
                    let value = [version.value(i), chunk.times[i]].map(i64::to_be_bytes);
                    self.subscriptions.put(&name, value.as_flattened());
                } else {
                    self.subscriptions.remove(&name);
                }
            }

            if version.is_valid(i) {
                let row = entry.filter(|_| wants.value(i));
                let time = row.map_or(chunk.times[i], |e| e.time.max(chunk.times[i]));
                let headers = chunk.headers_of(i);
                self.responses.push(
                    left.value(i),
                    version.value(i),
                    row.map(|e| e.row),
                    time,
                    headers,
                );
                if self.responses.bytes > bytes_max {
                    return Ok(i + 1);
                }
            }
        }
        Ok(chunk.len())
    }
    fn process_table_changes(&mut self, chunk: &Chunk, bytes_max: usize) -> Result<usize> {
        let keys = self.right.keys(chunk.key_columns(), chunk.len());
        let values = self.right.values(chunk.value_columns(), chunk.len());
        for (old, new) in tables::changes(chunk) {
            let at = new.or(old).expect("a change has a row") as usize;
            let key = keys.get(at);
            let headers = chunk.headers_of(at);
            let row = new.map(|n| values.get(n as usize));
            let from = std::mem::take(&mut self.resume_from);
            self.subscriptions.scan_from(key, &from, &mut |name, mut value| {
                if self.responses.bytes > bytes_max {
                    self.resume_from = name.to_vec();
                    return Ok(false);
                }
                let version = rows::take_u64(&mut value)? as i64;
                let time = chunk.times[at].max(rows::take_u64(&mut value)? as i64);
                self.responses.push(&name[key.len()..], version, row, time, headers);
                Ok(true)
            })?;
            if !self.resume_from.is_empty() {
                return Ok(old.map_or(at, |old| old as usize));
            }
        }
        Ok(chunk.len())
    }
}
impl Operator for SubscriptionReceiver {
    fn process_some(
        &mut self,
        port: usize,
        chunk: Chunk,
        bytes_max: usize,
        cx: &mut Cx<'_>,
    ) -> Result<usize> {
        let used = if port == 0 {
            self.process_subscriptions(&chunk, cx.tables.get(&self.table), bytes_max)?
        } else {
            self.process_table_changes(&chunk, bytes_max)?
        };
        let mut a = std::mem::take(&mut self.responses);
        let mut columns = self.left.decode_keys(a.left.iter().map(Some))?;
        columns.push(Arc::new(a.version.finish()));
        columns.push(Arc::new(a.row.iter().map(|r| r.as_deref()).collect::<BinaryArray>()));
        let headers = a.headers.finish(a.times.len());
        cx.emit(Chunk::new(self.schema.clone(), columns, a.times).with_headers(headers));
        Ok(used)
    }
    fn store(&mut self) -> Option<&mut dyn Store> {
        Some(&mut self.subscriptions)
    }
}

/// `NodeKind::ForeignResolve`.
pub struct ResponseResolver {
    schema: Arc<Schema>,
    how: How,
    node: usize,
    responses: TableCodec,
    left: TableCodec,
    right: TableCodec,
    emit_old_values: bool,
}
impl ResponseResolver {
    /// `wants` is the node of the `SubscriptionSender`; `left` and `right` are the joined tables.
    pub fn new(
        node: &CheckedNode,
        wants: usize,
        how: How,
        responses: &CheckedNode,
        left: &CheckedNode,
        right: &CheckedNode,
        emit_old_values: bool,
    ) -> ResponseResolver {
        ResponseResolver {
            schema: node.schema.clone(),
            how,
            node: wants,
            responses: TableCodec::new(&responses.schema),
            left: TableCodec::new(&left.schema),
            right: TableCodec::new(&right.schema),
            emit_old_values,
        }
    }
}

impl Operator for ResponseResolver {
    fn process_some(
        &mut self,
        _port: usize,
        chunk: Chunk,
        bytes_max: usize,
        cx: &mut Cx<'_>,
    ) -> Result<usize> {
        let key = chunk.schema.key_len();
        let keys = self.responses.keys(chunk.key_columns(), chunk.len());
        let versions = chunk.columns[key].as_primitive::<Int64Type>();
        let rights = chunk.columns[key + 1].as_binary::<i32>();
        let table = cx.tables.entry(self.node).or_default();
        let (mut key_rows, mut left, mut right, mut ops) =
            (Vec::new(), NullableRows::default(), NullableRows::default(), Vec::new());
        let mut entry = Vec::new();
        let mut used = chunk.len();

        for i in 0..chunk.len() {
            if left.bytes() + right.bytes() > bytes_max {
                used = i;
                break;
            }
            table.enforce_budget()?;
            // Drop responses for rows that have been changed or deleted since.
            let Some(bytes) =
                table.lookup(keys.get(i), &mut None)?.map(|e| (e.row.to_vec(), e.time))
            else {
                continue;
            };
            let (bytes, time) = bytes;
            let stored = LeftEntry::read(&bytes)?;
            if stored.version != versions.value(i) {
                continue;
            }

            let response = rights.is_valid(i).then(|| rights.value(i));
            let now = stored.row.filter(|_| self.how.emits(true, response.is_some()));
            let mut emit = |op: Op, l: Option<&[u8]>, r: Option<&[u8]>| {
                key_rows.push(i as u32);
                left.push(l);
                right.push(r);
                ops.push(op);
            };
            match (stored.result, now) {
                // Like Kafka Streams, emit a tombstone for an updated key even if it had no result.
                // Readers that apply retractions get only real ones.
                (None, None) if stored.had_previous && !self.emit_old_values => {
                    emit(Op::Delete, None, None);
                }
                (None, None) => {}
                (None, Some(l)) => emit(Op::Insert, Some(l), response),
                (Some((l, r)), None) => emit(Op::Delete, l.or(stored.row), r),
                (Some((l, r)), Some(n)) => {
                    if self.emit_old_values {
                        emit(Op::Before, l.or(stored.row), r);
                        emit(Op::After, Some(n), response);
                    } else {
                        emit(Op::Insert, Some(n), response);
                    }
                }
            }

            if stored.row.is_none() {
                table.remove(keys.get(i));
            } else {
                LeftEntry { result: now.map(|_| (None, response)), had_previous: false, ..stored }
                    .write(&mut entry);
                table.put(keys.get(i), &entry, time);
            }
        }

        let rows = chunk.take(&key_rows)?;
        let mut columns = rows.key_columns().to_vec();
        columns.extend(self.left.decode_values(left.iter())?);
        columns.extend(self.right.decode_values(right.iter())?);
        sides::mark_sides(&self.schema, &mut columns, |i| [true, right.has(i)]);
        cx.emit(
            Chunk::new(self.schema.clone(), columns, rows.times.clone())
                .with_ops(Some(ops.into()))
                .with_headers(rows.headers),
        );
        Ok(used)
    }
    fn find_in(&self, table: &TableStore, keys: &KeyRange) -> Result<Option<Chunk>> {
        let has_result = |row: &[u8]| Ok(LeftEntry::read(row)?.result.is_some());
        let (mut found, mut left, mut right, mut times) =
            (Vec::new(), NullableRows::default(), NullableRows::default(), Vec::new());
        for (key, (row, time)) in keys.select(table, self.schema.key_len(), has_result)? {
            let stored = LeftEntry::read(&row)?;
            if let Some((l, r)) = stored.result {
                left.push(l.or(stored.row));
                right.push(r);
                found.push(key);
                times.push(time);
            }
        }
        let mut columns = self.left.decode_keys(found.iter().map(|k| Some(k.as_slice())))?;
        columns.extend(self.left.decode_values(left.iter())?);
        columns.extend(self.right.decode_values(right.iter())?);
        sides::mark_sides(&self.schema, &mut columns, |i| [true, right.has(i)]);
        Ok(Some(Chunk::new(self.schema.clone(), columns, times)))
    }
}
