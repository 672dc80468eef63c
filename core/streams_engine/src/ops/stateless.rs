//! Stateless operators: filter, select, select_key, explode, assign_windows, map, foreach, merge
//! and to_stream.

use super::{BATCH_ROWS, Cx, Functions, Operator, udf};
use crate::chunk::{Chunk, Op, kernel};
use crate::expr::Bound;
use crate::plan::{CheckedNode, NodeKind, NodeOp};
use crate::state::spill::value_bytes;
use crate::types::{Schema, Type, nearest};
use arrow_array::cast::AsArray;
use arrow_array::{
    Array, ArrayRef, BooleanArray, Int64Array, ListArray, TimestampMillisecondArray, UInt32Array,
};
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_expr::limits::{check_result, data_bytes, fit_rows};

/// Builds a node's operator, or returns None if the node is stateful.
pub fn build(
    node: &CheckedNode,
    input: &Arc<Schema>,
    functions: &Functions,
) -> Result<Option<Box<dyn Operator>>> {
    let NodeKind::Plan(op) = &node.kind else { return Ok(None) };
    let schema = node.schema.clone();

    Ok(Some(match op {
        NodeOp::Filter { when } => Box::new(Filter { when: Bound::new(when, input)? }),
        NodeOp::Select { columns, .. } => {
            let mut from = Vec::new();
            for (i, f) in schema.fields().iter().enumerate() {
                // Of columns with the same name the last one wins, as in the schema.
                match columns
                    .iter()
                    .rev()
                    .find(|(n, _)| *n == f.name)
                    .filter(|_| i >= schema.key_len())
                {
                    Some((_, e)) => from.push(ColumnSource::Expr(Bound::new(e, input)?)),
                    None => from.push(ColumnSource::Column(input.find(&f.name)?)),
                }
            }
            Box::new(Project { schema, from, rekeys: false })
        }
        NodeOp::SelectKey { columns } => {
            let mut from = columns
                .iter()
                .map(|(_, e)| Ok(ColumnSource::Expr(Bound::new(e, input)?)))
                .collect::<Result<Vec<_>>>()?;
            for f in schema.value_fields() {
                from.push(ColumnSource::Column(input.find(&f.name)?));
            }
            Box::new(Project { schema, from, rekeys: true })
        }
        NodeOp::Explode { column } => {
            Box::new(Explode { lists: vec![input.find(column)?], outer: false, schema, rest: None })
        }
        NodeOp::Unnest(unnest) => {
            let lists =
                unnest.columns.iter().map(|name| input.find(name)).collect::<Result<_>>()?;
            Box::new(Explode { lists, outer: unnest.outer, schema, rest: None })
        }

        NodeOp::Map { function, .. } => {
            let f = functions
                .map
                .get(function)
                .cloned()
                .ok_or_else(|| unknown_function(function, functions.map.keys()))?;
            Box::new(Map { name: function.clone(), f, schema })
        }
        NodeOp::Foreach { function } if functions.chunks.contains_key(function) => {
            Box::new(Tap { f: functions.chunks[function].clone() })
        }
        NodeOp::Foreach { function } => {
            let f = functions
                .foreach
                .get(function)
                .cloned()
                .ok_or_else(|| unknown_function(function, functions.foreach.keys()))?;
            Box::new(Foreach { name: function.clone(), f })
        }

        NodeOp::Merge | NodeOp::DeadLetters | NodeOp::Late | NodeOp::ToTable => {
            Box::new(PassThrough)
        }
        NodeOp::AssignWindows { window } => {
            let (size_ms, advance_ms) = window.grid().expect("the plan is checked");
            Box::new(AssignWindows { size_ms, advance_ms, schema, rest: None })
        }
        NodeOp::ToStream => Box::new(ToStream),
        _ => return Ok(None),
    }))
}

pub(super) fn unknown_function<'a>(name: &str, known: impl Iterator<Item = &'a String>) -> Error {
    let known: Vec<&str> = known.map(String::as_str).collect();
    let suggestion = nearest(name, &known).map_or_default(|n| format!("; did you mean \"{n}\"?"));
    Error::invalid_arg(format!(
        "no function \"{name}\" is registered with the application{suggestion}"
    ))
}

struct PassThrough;
impl Operator for PassThrough {
    fn process(&mut self, _port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        cx.emit(chunk);
        Ok(())
    }
}

struct Filter {
    when: Bound,
}
impl Operator for Filter {
    fn process(&mut self, _port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        cx.emit(filter_changes(&chunk, &self.when.filter(&chunk)?)?);
        Ok(())
    }
}

/// If only one half of an update is kept, it becomes an insert or a delete.
pub(super) fn filter_changes(chunk: &Chunk, keep: &BooleanArray) -> Result<Chunk> {
    let Some(ops) = &chunk.ops else { return chunk.filter(keep) };
    let passes = |i: usize| keep.is_valid(i) && keep.value(i);
    let mut out: Vec<Op> = ops.to_vec();
    for i in 0..chunk.len() {
        match ops[i] {
            Op::Before if i + 1 < chunk.len() && passes(i) && !passes(i + 1) => {
                out[i] = Op::Delete;
            }
            Op::After if i > 0 && ops[i - 1] == Op::Before && passes(i) && !passes(i - 1) => {
                out[i] = Op::Insert;
            }
            _ => {}
        }
    }
    let mut c = chunk.clone();
    c.ops = Some(out.into());
    let c = c.filter(keep)?;
    let ops = c.ops.clone();
    Ok(c.with_ops(ops))
}

enum ColumnSource {
    Column(usize),
    Expr(Bound),
}

struct Project {
    schema: Arc<Schema>,
    from: Vec<ColumnSource>,
    rekeys: bool,
}
impl Operator for Project {
    fn process_some(
        &mut self,
        _port: usize,
        chunk: Chunk,
        _: usize,
        cx: &mut Cx<'_>,
    ) -> Result<usize> {
        let mut out = fit_rows(&chunk, |rows| {
            let mut bytes = 0;
            let columns = self.from.iter().map(|f| match f {
                ColumnSource::Column(i) => Ok(rows.columns[*i].clone()),
                ColumnSource::Expr(e) => {
                    let column = e.eval(rows)?;
                    bytes += value_bytes(&column);
                    check_result("a row", bytes).map(|()| column)
                }
            });
            Ok(rows.replace(self.schema.clone(), columns.collect::<Result<_>>()?))
        })?;
        if self.rekeys
            && let Some(ops) = &out.ops
        {
            out.ops = Some(split_pairs(&out, ops)?);
        }
        let used = out.len();
        cx.emit(out);
        Ok(used)
    }
}

/// Turns each update whose key has changed into a delete and an insert.
fn split_pairs(chunk: &Chunk, ops: &Arc<[Op]>) -> Result<Arc<[Op]>> {
    let mut rows = crate::state::Rows::default();
    let types: Vec<Type> = chunk.schema.key_fields().iter().map(|f| f.ty.clone()).collect();
    crate::state::rows::encode(
        &types,
        chunk.key_columns(),
        chunk.len(),
        crate::state::Layout::Ordered,
        &mut rows,
    );
    let mut out = ops.to_vec();
    for i in 0..ops.len().saturating_sub(1) {
        if ops[i] == Op::Before && ops[i + 1] == Op::After && rows.get(i) != rows.get(i + 1) {
            out[i] = Op::Delete;
            out[i + 1] = Op::Insert;
        }
    }
    Ok(out.into())
}

/// How many copies of the widest row, without the columns `except`, make one batch.
fn copies_max(chunk: &Chunk, except: &[usize], bytes_max: usize) -> usize {
    if bytes_max == usize::MAX {
        return BATCH_ROWS;
    }
    let columns = chunk.columns.iter().enumerate().filter(|(at, _)| !except.contains(at));
    let width = |row: usize| {
        let values: usize = columns.clone().map(|(_, c)| data_bytes(c, row..row + 1)).sum();
        values + chunk.headers_of(row).map_or(0, <[u8]>::len)
    };
    (bytes_max / (0..chunk.len()).map(width).fold(32, usize::max)).clamp(1, BATCH_ROWS)
}

struct Explode {
    lists: Vec<usize>,
    outer: bool,
    schema: Arc<Schema>,
    /// The rest of the current chunk, the next position in the lists of its first row, and the
    /// number of rows to emit at once.
    rest: Option<(Chunk, i32, usize)>,
}
impl Operator for Explode {
    fn process_some(
        &mut self,
        _port: usize,
        chunk: Chunk,
        bytes_max: usize,
        _cx: &mut Cx<'_>,
    ) -> Result<usize> {
        let used = chunk.len();
        let rows_max = copies_max(&chunk, &self.lists, bytes_max);
        self.rest = Some((chunk, 0, rows_max));
        Ok(used)
    }
    fn resume(&mut self, cx: &mut Cx<'_>) -> Result<bool> {
        let Some((chunk, mut first, rows_max)) = self.rest.take() else { return Ok(false) };
        let len =
            |list: &ListArray, row| if list.is_valid(row) { list.value_length(row) } else { 0 };
        let lists: Vec<&ListArray> =
            self.lists.iter().map(|at| chunk.columns[*at].as_list()).collect();
        let (mut rows, mut positions) = (Vec::new(), Vec::new());
        let count = |row: usize| lists.iter().map(|list| len(list, row)).max().unwrap_or(0);
        let is_update = |row: usize| {
            chunk.op(row) == Op::Before && row + 1 < chunk.len() && chunk.op(row + 1) == Op::After
        };

        let mut next = 0;
        while next < chunk.len() {
            let row = next;
            next += 1 + usize::from(is_update(row));
            let longest = (row..next).map(count).max().unwrap_or(0);
            let end = longest.min(first.saturating_add(rows_max.saturating_sub(rows.len()) as i32));
            let range = std::mem::take(&mut first)..end;
            if next - row == 1 {
                positions.extend(range.map(Some));
                rows.resize(positions.len(), row as u32);
            } else {
                // The old and the new element of a position are adjacent.
                for (position, of) in range.flat_map(|p| [(p, row), (p, row + 1)]) {
                    positions.extend((position < count(of)).then_some(Some(position)));
                    rows.resize(positions.len(), of as u32);
                }
            }

            if end < longest {
                self.rest = Some((chunk.split_at(row).1, end, rows_max));
                break;
            }
            for empty in (row..next).filter(|row| self.outer && count(*row) == 0) {
                positions.push(None);
                rows.push(empty as u32);
            }
        }

        let repeated = UInt32Array::from(rows.clone());
        let mut columns: Vec<ArrayRef> = Vec::new();
        for (at, column) in chunk.columns.iter().enumerate() {
            let taken = if self.lists.contains(&at) {
                let list = column.as_list::<i32>();
                let element = |(row, position): (&u32, &Option<i32>)| {
                    let position = position.filter(|p| *p < len(list, *row as usize))?;
                    Some((list.value_offsets()[*row as usize] + position) as u32)
                };
                let elements: UInt32Array = rows.iter().zip(&positions).map(element).collect();
                arrow_select::take::take(list.values(), &elements, None)
            } else {
                arrow_select::take::take(column, &repeated, None)
            };
            columns.push(taken.map_err(kernel)?);
        }

        let is_table = self.schema.key_len() > chunk.schema.key_len();
        if columns.len() < self.schema.len() {
            let ordinality = positions.iter().map(|p| p.map(|p| i64::from(p) + 1));
            let at = if is_table { chunk.schema.key_len() } else { columns.len() };
            columns.insert(at, Arc::new(ordinality.collect::<Int64Array>()));
        }

        // Only the metadata is repeated here: a copy of each list per element would be quadratic.
        let mut metadata = chunk.replace(Schema::new(Vec::new(), 0)?, Vec::new()).take(&rows)?;
        if is_table {
            metadata.ops = metadata.ops.map(|ops| element_changes(&ops, &rows, &positions));
        }
        cx.emit(metadata.replace(self.schema.clone(), columns));
        Ok(self.rest.is_some())
    }
}

/// An element that only the old list or only the new list has is deleted or inserted.
fn element_changes(ops: &[Op], rows: &[u32], positions: &[Option<i32>]) -> Arc<[Op]> {
    let is_update = |i: usize| {
        ops[i..].starts_with(&[Op::Before, Op::After])
            && (rows[i] + 1, positions[i]) == (rows[i + 1], positions[i + 1])
    };
    let change = |i: usize| match ops[i] {
        Op::Before if !is_update(i) => Op::Delete,
        Op::After if i == 0 || !is_update(i - 1) => Op::Insert,
        op => op,
    };
    (0..ops.len()).map(change).collect()
}

struct AssignWindows {
    size_ms: i64,
    advance_ms: i64,
    schema: Arc<Schema>,
    /// The rest of the current chunk, the next window of its first row, and the number of rows to
    /// emit at once.
    rest: Option<(Chunk, i64, usize)>,
}
impl Operator for AssignWindows {
    fn process_some(
        &mut self,
        _port: usize,
        chunk: Chunk,
        bytes_max: usize,
        _cx: &mut Cx<'_>,
    ) -> Result<usize> {
        let (used, rows_max) = (chunk.len(), copies_max(&chunk, &[], bytes_max));
        self.rest = Some((chunk, i64::MIN, rows_max));
        Ok(used)
    }
    fn resume(&mut self, cx: &mut Cx<'_>) -> Result<bool> {
        let Some((chunk, mut next, rows_max)) = self.rest.take() else { return Ok(false) };
        let (mut rows, mut starts) = (Vec::new(), Vec::new());
        for (row, time) in chunk.times.iter().enumerate() {
            // As in an aggregation, no window starts before the epoch.
            let last = time.div_euclid(self.advance_ms);
            let first = time.saturating_sub(self.size_ms).div_euclid(self.advance_ms) + 1;
            let mut windows =
                first.max(0).min(last).max(std::mem::replace(&mut next, i64::MIN))..=last;
            let fitting = windows.by_ref().take(rows_max - rows.len());
            starts.extend(fitting.map(|n| n.saturating_mul(self.advance_ms)));
            rows.resize(starts.len(), row as u32);
            if let Some(next) = windows.next() {
                self.rest = Some((chunk.split_at(row).1, next, rows_max));
                break;
            }
        }
        let wide = if self.size_ms == self.advance_ms {
            chunk.slice(0, rows.len())
        } else {
            chunk.take(&rows)?
        };
        let ends = starts.iter().map(|start| start.saturating_add(self.size_ms)).collect();
        let mut columns = wide.columns.clone();
        for bounds in [starts, ends] {
            columns.push(Arc::new(TimestampMillisecondArray::from(bounds)));
        }
        cx.emit(wide.replace(self.schema.clone(), columns));
        Ok(self.rest.is_some())
    }
}

struct Map {
    name: String,
    f: super::MapFn,
    schema: Arc<Schema>,
}

impl Operator for Map {
    fn process(&mut self, _port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        let rows = chunk.to_record_batch()?;
        let batch = udf::invoke(&self.name, || (self.f)(&rows))?;
        cx.emit(udf::output_chunk(&self.name, &self.schema, &chunk, &batch)?);
        Ok(())
    }
}

struct Foreach {
    name: String,
    f: super::ForeachFn,
}
impl Operator for Foreach {
    fn process(&mut self, _port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        let rows = chunk.to_record_batch()?;
        udf::invoke(&self.name, || (self.f)(&rows))?;
        cx.emit(chunk);
        Ok(())
    }
}

struct Tap {
    f: super::ChunkFn,
}
impl Operator for Tap {
    fn process(&mut self, _port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        (self.f)(&chunk)?;
        cx.emit(chunk);
        Ok(())
    }
}

struct ToStream;
impl Operator for ToStream {
    fn process(&mut self, _port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        let Some(ops) = &chunk.ops else {
            cx.emit(chunk);
            return Ok(());
        };
        let keep: BooleanArray = ops.iter().map(|o| Some(*o != Op::Before)).collect();
        let mut c = chunk.filter(&keep)?;
        if let Some(ops) = c.ops.clone() {
            let deleted: BooleanArray = ops.iter().map(|o| Some(*o == Op::Delete)).collect();
            if deleted.true_count() > 0 {
                // A tombstone carries only its key.
                for i in c.schema.key_len()..c.columns.len() {
                    c.columns[i] =
                        arrow_select::nullif::nullif(&c.columns[i], &deleted).map_err(kernel)?;
                }
            }
            let plain: Arc<[Op]> = ops
                .iter()
                .map(|o| if *o == Op::Delete { Op::Delete } else { Op::Insert })
                .collect();
            c = c.with_ops(Some(plain));
        }
        cx.emit(c);
        Ok(())
    }
}
