//! Top-N over change rows (Flink's rank operator): also window Top-N, and deduplication that keeps
//! the last row.
//!
//! Rows are stored in rank order. The operator reads a partition's result before and after a
//! chunk's changes, and emits the positions that differ. A table needs all of its rows, because a
//! retraction promotes the next one. Append-only input needs only those of the result.

mod single_row;

use super::encoding::{ChunkBuilder, SortKeys};
use super::entries::{
    self, ARRIVALS, CLOSED, CLOSED_ROWS, DueEntries, ROW, StoredRow, TIMER, prefix, timed_key,
};
use super::expiry::{Expiry, watermark};
use super::frames::{PartitionFunction, SortedPartition};
use super::functions::{Run, WindowFunctions};
use crate::chunk::{Chunk, Op};
use crate::erasure::is_marker;
use crate::keys::{KeyRange, Smallest};
use crate::limits::PAST_MS;
use crate::ops::{Cx, NO_VALUE, Operator, Readers, SkippedRows, TableCodec};
use crate::plan::properties::{Lifetime, is_append_only, ranks_by_arrival};
use crate::plan::{Checked, Kind, Rank, RankFunction};
use crate::state::rows::{self, Layout, Rows, corrupt_row};
use crate::state::sorted::SortedStore;
use crate::state::{KeyIndex, Store};
use crate::types::{Schema, Type};
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::{Result, fnv};
use wellhead_expr::limits::check_result;

const RANKING: &str = "one group's ranking";
/// What a row of a ranking counts beside its key and value.
const RANKED_ROW_BYTES: usize = 96;
/// How much memory a ranking reserves before it knows its size.
const RESERVED_ROWS_MAX: usize = 16;
const RESERVED_ROW_BYTES_MAX: usize = 256;
/// The size of an int column.
const RANK_BYTES: usize = 9;
/// With more partitions, the rows of one slice rarely share one.
const MEASURED_PARTITIONS_MAX: usize = 1024;

pub(crate) struct TopN {
    spec: Rank,
    input: Arc<Schema>,
    schema: Arc<Schema>,
    codec: TableCodec,
    order: SortKeys,
    ties: TieBreak,
    append_only: bool,
    functions: WindowFunctions,
    /// The other window functions, with their positions among all.
    partition_functions: Vec<(usize, PartitionFunction)>,
    expiry: Expiry,
    closed_rows_max: usize,
    store: SortedStore,
    /// The rows whose partitions the last call had no room for, and its `bytes_max`.
    deferred: Option<(Chunk, usize)>,
    /// By hash: the size of each partition's result. None unless it `recomputes_partitions`, and
    /// has seen few.
    partition_bytes: Option<BTreeMap<u64, usize>>,
}

/// What orders rows with equal sort keys.
enum TieBreak {
    /// A stream that is ordered by time.
    Arrival { latest_first: bool },
    /// Any other stream: the earlier row, then a hash of the values.
    Time,
    /// A table's key, which may have duplicates after `select_key`.
    Key { table: Arc<Schema>, unique: bool },
}

/// A partition's result.
#[derive(Default)]
struct Ranking {
    /// For each row, its key and then a `StoredRow` with all value columns of the output.
    parts: Rows,
    /// The rank of the last row, and the length of its sort key.
    last_rank: usize,
    last_sort_key_len: usize,
}

/// A partition that the current chunk has rows for.
struct Touched {
    /// Its result as it was last emitted.
    result: Ranking,
    /// The last row of the chunk that changed it since.
    changed_by: Option<usize>,
}

impl Ranking {
    fn len(&self) -> usize {
        self.parts.len() / 2
    }

    fn key(&self, index: usize) -> &[u8] {
        self.parts.get(2 * index)
    }

    fn value(&self, index: usize) -> &[u8] {
        self.parts.get(2 * index + 1)
    }

    fn row(&self, index: usize) -> Result<Option<StoredRow<'_>>> {
        (index < self.len()).then(|| StoredRow::decode(self.value(index))).transpose()
    }

    fn last_sort_key(&self) -> Option<&[u8]> {
        Some(&self.key(self.len().checked_sub(1)?)[..self.last_sort_key_len])
    }

    fn bytes(&self) -> usize {
        self.parts.bytes.len() + self.len() * RANKED_ROW_BYTES
    }
}

impl TopN {
    pub fn new(plan: &Checked, at: usize, spec: &Rank, readers: Readers) -> Result<TopN> {
        let (from, declared) = (plan.nodes[at].inputs[0].node, plan.declared_input(at));
        let input = &plan.nodes[from].schema;
        let ties = if declared.shape == Kind::Table {
            TieBreak::Key { table: declared.schema.clone(), unique: declared.located.is_some() }
        } else if ranks_by_arrival(&plan.nodes, at, spec) {
            TieBreak::Arrival { latest_first: spec.order.first().is_none_or(|key| key.descending) }
        } else {
            TieBreak::Time
        };
        let (mut incremental, mut partition_functions) = (Vec::new(), Vec::new());
        for (position, column) in spec.columns.iter().enumerate() {
            match PartitionFunction::new(&column.1, &spec.order, input)? {
                Some(function) => partition_functions.push((position, function)),
                None => incremental.push(column.clone()),
            }
        }
        let mut top = TopN {
            spec: spec.clone(),
            input: input.clone(),
            schema: plan.nodes[at].schema.clone(),
            codec: TableCodec::new(input),
            order: SortKeys::new(&spec.order, input)?,
            ties,
            append_only: is_append_only(&plan.nodes, from),
            functions: WindowFunctions::new(&incremental, input)?,
            partition_functions,
            expiry: Expiry::new(plan, at, spec.grace_ms),
            closed_rows_max: readers.past,
            store: SortedStore::default(),
            deferred: None,
            partition_bytes: None,
        };
        top.partition_bytes = top.recomputes_partitions().then(BTreeMap::new);
        Ok(top)
    }

    /// Whether one row may change a whole partition, in which the order of partitions is free.
    fn recomputes_partitions(&self) -> bool {
        self.spec.limit.is_none() && matches!(self.expiry.lifetime, Lifetime::Unbounded)
    }

    fn tie_keys(&mut self, chunk: &Chunk) -> Result<Rows> {
        let mut keys = Rows::default();
        match &self.ties {
            TieBreak::Arrival { latest_first } => {
                let first = entries::fetch_add(&mut self.store, ARRIVALS, chunk.len() as i64)?;
                for n in (first..).take(chunk.len()) {
                    keys.push(&if *latest_first { !n } else { n }.to_be_bytes());
                }
            }
            TieBreak::Time => chunk.times.iter().for_each(|t| keys.push(&entries::sortable(*t))),
            TieBreak::Key { table, .. } => {
                let columns = table.key_fields().iter().map(|f| chunk.column(&f.name).cloned());
                let columns = columns.collect::<Result<Vec<_>>>()?;
                keys = TableCodec::new(table).keys(&columns, chunk.len());
            }
        }
        Ok(keys)
    }

    /// The rank of a row that follows `result`, unless it is beyond the limit.
    fn next_rank(&self, result: &Ranking, sort_key: &[u8]) -> Option<usize> {
        let rank = match (self.spec.function, result.last_sort_key()) {
            (RankFunction::RowNumber, _) | (_, None) => result.len() + 1,
            (_, Some(last)) if last == sort_key => result.last_rank,
            (RankFunction::Rank, _) => result.len() + 1,
            (RankFunction::DenseRank, _) => result.last_rank + 1,
        };
        self.spec.limit.is_none_or(|limit| rank <= limit as usize).then_some(rank)
    }

    /// A partition's result, and the key of the first stored row beyond it.
    fn result(&self, partition: &[u8]) -> Result<(Ranking, Option<Vec<u8>>)> {
        let (prefix, mut result, mut beyond) = (prefix(ROW, partition), Ranking::default(), None);
        let has_rank_column = self.spec.column.is_some() && !self.spec.rank_is_key();
        let mut bytes = 0;
        self.store.scan_from(&prefix, &prefix, &mut |key, value| {
            bytes += key.len() + value.len() + RANKED_ROW_BYTES;
            check_result(RANKING, bytes)?;
            let sort_key = key.get(..StoredRow::decode(value)?.mark).ok_or_else(corrupt_row)?;
            let Some(rank) = self.next_rank(&result, sort_key) else {
                beyond = Some(key.to_vec());
                return Ok(false);
            };

            if result.len() == 0 {
                let rows =
                    self.spec.limit.map_or(1, |limit| (limit as usize).min(RESERVED_ROWS_MAX));
                result.parts.bytes.reserve(rows * bytes.min(RESERVED_ROW_BYTES_MAX));
                result.parts.ends.reserve(2 * rows);
            }
            (result.last_rank, result.last_sort_key_len) = (rank, sort_key.len());
            result.parts.push(key);
            result.parts.bytes.extend_from_slice(value);
            if has_rank_column {
                put_int(rank, &mut result.parts.bytes);
            }
            result.parts.push(&[]);
            Ok(true)
        })?;

        if !self.spec.columns.is_empty() && result.len() > 0 {
            result.parts = self.with_window_functions(partition, &result, has_rank_column)?;
        }
        Ok((result, beyond))
    }

    /// Like `result`. With `prune`, it also removes the rows beyond the result.
    fn pruned_result(&mut self, partition: &[u8], prune: bool) -> Result<Ranking> {
        let (result, beyond) = self.result(partition)?;
        if let Some(from) = beyond.filter(|_| prune) {
            entries::remove_from(&mut self.store, &prefix(ROW, partition), &from)?;
        }
        Ok(result)
    }

    /// The parts of a result, with the window functions appended to each value.
    fn with_window_functions(
        &self,
        partition: &[u8],
        result: &Ranking,
        has_rank_column: bool,
    ) -> Result<Rows> {
        let (mut input, mut sort_keys) = (ChunkBuilder::default(), Rows::default());
        for index in 0..result.len() {
            let value = result.value(index);
            let rank_bytes = usize::from(has_rank_column) * RANK_BYTES;
            let row = StoredRow::decode(&value[..value.len() - rank_bytes])?;
            input.push(Op::Insert, &[partition], row, &[]);
            sort_keys.push(&result.key(index)[..row.mark]);
        }

        let run = Run { partition: Vec::new(), preceding: 0, rows: (0..result.len()).collect() };
        let (input, scratch) = (input.finish(&self.input)?, &mut SortedStore::default());
        let mut columns = self.functions.evaluate(scratch, &input, Some(&sort_keys), &[run])?;
        for (position, function) in &self.partition_functions {
            columns
                .insert(*position, function.evaluate(&SortedPartition::new(&input, &sort_keys))?);
        }

        let (mut encoded, mut parts) = (Rows::default(), Rows::default());
        let fields = &self.schema.fields()[self.schema.len() - columns.len()..];
        let types: Vec<Type> = fields.iter().map(|field| field.ty.clone()).collect();
        rows::encode(&types, &columns, result.len(), Layout::Plain, &mut encoded);
        for (index, computed) in encoded.iter().enumerate() {
            parts.push(result.key(index));
            parts.bytes.extend_from_slice(result.value(index));
            parts.push(computed);
        }
        Ok(parts)
    }

    /// Whether results are read before their window closes, to emit or to prune.
    fn tracks_results(&self) -> bool {
        !self.spec.emit_final || self.append_only && self.spec.limit.is_some()
    }

    fn set_output_key(&self, key: &mut Vec<u8>, partition: &[u8], index: usize) {
        key.clear();
        key.extend_from_slice(partition);
        if !self.spec.is_single_row() {
            put_int(index + 1, key);
        }
    }

    /// Reads the result of the partition of row `i`.
    fn load_partition(&mut self, partition: &[u8], chunk: &Chunk, i: usize) -> Result<Touched> {
        let result =
            if self.tracks_results() { self.result(partition)?.0 } else { Ranking::default() };
        self.set_window_timer(partition, result.len() == 0, chunk, i);
        Ok(Touched { result, changed_by: None })
    }

    fn set_window_timer(&mut self, partition: &[u8], is_new: bool, chunk: &Chunk, i: usize) {
        if is_new && matches!(self.expiry.lifetime, Lifetime::Window { .. }) {
            self.store.put(&timed_key(TIMER, self.expiry.time_of(chunk, i), partition), &[]);
        }
    }

    /// Counts a row of a partition. Returns whether it is the first within the TTL, so that the
    /// earlier ones must be removed.
    fn starts_over(&mut self, partition: &[u8], time: i64) -> Result<bool> {
        Ok(self.expiry.ttl_ms().is_some()
            && self.expiry.count_row(&mut self.store, partition, time, None)? == Some(1))
    }

    /// Deletes the partition of the first erasure marker, and retracts its result.
    fn erase_first(&mut self, markers: &Chunk, cx: &mut Cx<'_>) -> Result<()> {
        if matches!(self.expiry.lifetime, Lifetime::Window { .. }) {
            return Ok(());
        }
        let (keys, mut out) =
            (self.codec.keys(markers.slice(0, 1).key_columns(), 1), ChunkBuilder::default());
        let mut touched = self.load_partition(keys.get(0), markers, 0)?;
        entries::remove_partition(&mut self.store, ROW, keys.get(0))?;
        touched.changed_by = Some(0);
        self.flush(keys.get(0), &mut touched, markers, &mut out)?;
        out.take(&self.schema)?.into_iter().for_each(|rows| cx.emit(rows));
        Ok(())
    }

    fn flush_all(
        &mut self,
        mut all: Vec<Touched>,
        partitions: &Rows,
        chunk: &Chunk,
        out: &mut ChunkBuilder,
    ) -> Result<()> {
        // In the order of the input, so that no result is late downstream.
        all.sort_unstable_by_key(|touched| touched.changed_by);
        for touched in &mut all {
            if let Some(row) = touched.changed_by {
                self.flush(partitions.get(row), touched, chunk, out)?;
            }
        }
        Ok(())
    }

    /// Brings a partition's result up to date.
    fn flush(
        &mut self,
        partition: &[u8],
        touched: &mut Touched,
        chunk: &Chunk,
        out: &mut ChunkBuilder,
    ) -> Result<()> {
        if let Some(row) = touched.changed_by.take().filter(|_| self.tracks_results()) {
            let new = self.pruned_result(partition, self.append_only)?;
            if !self.spec.emit_final {
                self.emit_changes(partition, [&touched.result, &new], chunk.times[row], out)?;
            }
            touched.result = new;
            if let Some(sizes) = &mut self.partition_bytes {
                sizes.insert(fnv::hash(&[partition]), touched.result.bytes());
            }
            self.partition_bytes.take_if(|sizes| sizes.len() > MEASURED_PARTITIONS_MAX);
        }
        Ok(())
    }

    fn emit_changes(
        &self,
        partition: &[u8],
        [old, new]: [&Ranking; 2],
        time: i64,
        out: &mut ChunkBuilder,
    ) -> Result<()> {
        let mut key = Vec::new();
        for index in 0..old.len().max(new.len()) {
            let mut push = |op, row| {
                self.set_output_key(&mut key, partition, index);
                out.push(op, &[&key], StoredRow { time, ..row }, &[]);
            };
            match (old.row(index)?, new.row(index)?) {
                (Some(old), Some(new)) if old.values != new.values => {
                    push(Op::Before, old);
                    push(Op::After, new);
                }
                (Some(old), None) => push(Op::Delete, old),
                (None, Some(new)) => push(Op::Insert, new),
                _ => {}
            }
            check_result(RANKING, out.bytes())?;
        }
        Ok(())
    }

    /// Closes the windows that are due. Their results stay queryable, like an aggregate's.
    /// Stops when `out` is full.
    fn close_windows(&mut self, out: &mut ChunkBuilder) -> Result<()> {
        let (mut timers, mut closed) = (DueEntries::new(TIMER), DueEntries::new(CLOSED));
        let through = self.expiry.expired_through(&self.store);
        while !out.is_full(&self.store)
            && let Some((timer, _)) = timers.pop(&mut self.store, through)?
        {
            let (end, partition) = entries::split_timed_key(&timer)?;
            let result = self.pruned_result(partition, true)?;
            if self.spec.emit_final {
                self.emit_changes(
                    partition,
                    [&Ranking::default(), &result],
                    end.saturating_sub(1),
                    out,
                )?;
            }
            let rows = result.len() as i64;
            self.store.put(&timed_key(CLOSED, end, partition), &rows.to_be_bytes());
            entries::fetch_add(&mut self.store, CLOSED_ROWS, rows)?;
        }
        loop {
            let store = &mut self.store;
            let full = entries::fetch_add(store, CLOSED_ROWS, 0)? as usize > self.closed_rows_max;
            let evicted = if full { i64::MAX } else { through.saturating_sub(PAST_MS) };
            let Some((key, rows)) = closed.pop(store, evicted)? else {
                return Ok(());
            };
            entries::remove_partition(store, ROW, entries::split_timed_key(&key)?.1)?;
            entries::fetch_add(store, CLOSED_ROWS, rows::take_i64(&mut &rows[..])?.wrapping_neg())?;
        }
    }
}

impl Operator for TopN {
    fn set_hold(&mut self, time: i64) {
        self.expiry.hold = time;
    }

    fn process_some(
        &mut self,
        _port: usize,
        chunk: Chunk,
        bytes_max: usize,
        cx: &mut Cx<'_>,
    ) -> Result<usize> {
        if self.append_only && !chunk.is_empty() && is_marker(&chunk, 0) {
            return self.erase_first(&chunk, cx).map(|()| 1);
        } else if self.keeps_single_rows() {
            return self.process_single_rows(&chunk, bytes_max, cx);
        }

        let partitions = self.codec.keys(chunk.key_columns(), chunk.len());
        let values = self.codec.values(chunk.value_columns(), chunk.len());
        let (sort_keys, tie_keys) = (self.order.encode(&chunk)?, self.tie_keys(&chunk)?);
        let (mut slots, mut all) = (KeyIndex::default(), Vec::new());
        let (mut out, mut late) = (ChunkBuilder::default(), Vec::new());
        let (mut deferred, mut key, mut value) = (Vec::new(), Vec::new(), Vec::new());
        let (mut used, mut loaded_bytes, mut no_value) = (chunk.len(), 0, SkippedRows::default());

        for (i, partition) in partitions.iter().enumerate() {
            if loaded_bytes > bytes_max && slots.find(partition).is_none() {
                if self.recomputes_partitions() {
                    // The loaded ones take all their rows first, so that each is emitted once.
                    deferred.push(i as u32);
                    continue;
                } else if chunk.op(i) != Op::After {
                    used = i;
                    break;
                }
            }
            if self.append_only && chunk.op(i) == Op::Delete {
                no_value.add(i);
                continue;
            }

            let (time, adds) = (chunk.times[i], chunk.op(i).adds());
            self.expiry.advance(&mut self.store, time);
            if self.expiry.is_late(&self.store, &chunk, i) {
                late.push(i as u32);
                continue;
            }

            let (slot, new) = slots.insert(partition);
            if new {
                all.push(self.load_partition(partition, &chunk, i)?);
                loaded_bytes += all[slot as usize].result.bytes();
            }
            let touched = &mut all[slot as usize];
            if self.starts_over(partition, time)? {
                self.flush(partition, touched, &chunk, &mut out)?;
                entries::remove_partition(&mut self.store, ROW, partition)?;
                touched.result = Ranking::default();
            }

            let key = &mut key;
            entries::set_prefix(key, ROW, partition);
            key.extend_from_slice(sort_keys.get(i));
            let behind = touched.result.last_sort_key().is_some_and(|last| **key > *last);
            if self.append_only && behind && self.next_rank(&touched.result, key).is_none() {
                continue;
            }
            let row = StoredRow::new(&chunk, i, values.get(i), key.len());
            key.extend_from_slice(tie_keys.get(i));
            if matches!(self.ties, TieBreak::Time | TieBreak::Key { unique: false, .. }) {
                entries::identify(&self.store, key, row.values, adds)?;
            }

            if adds {
                row.encode_into(&mut value);
                self.store.put(key, &value);
            } else {
                self.store.remove(key);
            }
            touched.changed_by = Some(i);
            // A temporal join with the latest row per key needs every version.
            if self.append_only && self.spec.is_single_row() {
                self.flush(partition, touched, &chunk, &mut out)?;
            }
        }

        self.flush_all(all, &partitions, &chunk, &mut out)?;
        cx.skip(&chunk, no_value, NO_VALUE);
        if !deferred.is_empty() {
            self.deferred = Some((chunk.take(&deferred)?, bytes_max));
        }
        if !late.is_empty() {
            cx.late(&chunk.take(&late)?, watermark(&self.store));
        }
        out.take(&self.schema)?.into_iter().for_each(|rows| cx.emit(rows));
        Ok(used)
    }

    fn advance(&mut self, time: i64, _cx: &mut Cx<'_>) -> Result<()> {
        self.expiry.advance(&mut self.store, time);
        Ok(())
    }

    fn resume(&mut self, cx: &mut Cx<'_>) -> Result<bool> {
        // The output so far is forwarded first.
        if let Some((rows, bytes_max)) = self.deferred.take_if(|_| cx.out.is_empty()) {
            self.process_some(0, rows, bytes_max, cx)?;
        }
        let mut out = ChunkBuilder::default();
        match self.expiry.lifetime {
            Lifetime::Unbounded => {}
            Lifetime::Ttl { .. } => self.expiry.remove_idle_partitions(&mut self.store, ROW)?,
            Lifetime::Window { .. } => self.close_windows(&mut out)?,
        }
        let unfinished = out.is_full(&self.store) || self.deferred.is_some();
        out.take(&self.schema)?.into_iter().for_each(|rows| cx.emit(rows));
        Ok(unfinished)
    }

    fn output_bytes_max(&self) -> Option<usize> {
        self.partition_bytes.as_ref().map(|sizes| sizes.values().sum())
    }

    fn closing_time(&mut self, results: usize, until: i64) -> Result<Option<i64>> {
        if !self.spec.emit_final {
            return Ok(None);
        }
        DueEntries::new(TIMER).nth_deadline(&self.store, self.spec.grace_ms, results, until)
    }

    fn store(&mut self) -> Option<&mut dyn Store> {
        Some(&mut self.store)
    }

    fn find(&self, keys: &KeyRange) -> Result<Option<Chunk>> {
        let scope = keys.prefix(self.input.key_len()).map_or(vec![ROW], |one| prefix(ROW, one));
        let (mut from, mut found) = (scope.clone(), Smallest::new(keys));
        loop {
            let mut next = None;
            self.store.scan_from(&scope, &from, &mut |key, _| {
                next = Some(entries::partition_of(key)?.to_vec());
                Ok(false)
            })?;
            let Some(partition) = next else { break };
            let (result, mut key) = (self.result(&partition)?.0, Vec::new());
            for index in 0..result.len() {
                self.set_output_key(&mut key, &partition, index);
                found.offer(&key, result.value(index).to_vec());
            }
            // What follows a partition in a key is a column, or eight bytes of an arrival number.
            from = [&prefix(ROW, &partition)[..], &[0xff; 9]].concat();
        }
        let mut out = ChunkBuilder::default();
        for (key, value) in found.sorted() {
            out.push(Op::Insert, &[&key], StoredRow::decode(&value)?, &[]);
        }
        out.finish(&self.schema).map(Some)
    }
}

/// Appends an int column, which has the encoding of a timestamp.
fn put_int(n: usize, out: &mut Vec<u8>) {
    rows::put_time(n as i64, out);
}
