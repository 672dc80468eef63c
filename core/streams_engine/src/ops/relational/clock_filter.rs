//! Filters rows by a comparison with the wall clock, and revises the result as time passes.
//!
//! Rows are sorted by their value, so the result is one range of the store. When the bound moves,
//! in either direction, the differences of the old and the new range are emitted. The stored bound
//! always describes the stored rows, but is written only when a row is affected: an idle query
//! commits nothing.
//!
//! A row that the bound has passed for good is *settled*, and is not stored. The retraction of a
//! row that is not in the store is that of a settled one, even if the clock has been set back.

use super::encoding::{ChunkBuilder, SortKeys};
use super::entries::{self, ARRIVALS, BOUND, ROW, StoredRow};
use crate::chunk::{Chunk, Op};
use crate::expr::{Bound, Expr};
use crate::ops::stateless::filter_changes;
use crate::ops::{BATCH_ROWS, Cx, Operator, TableCodec, with_values};
use crate::plan::{self, Checked, Comparison, Kind, OrderBy};
use crate::state::rows::corrupt_row;
use crate::state::sorted::SortedStore;
use crate::state::{Rows, Store};
use crate::types::Schema;
use arrow_array::{Array, BooleanArray, StringArray, TimestampMillisecondArray};
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::Result;

/// What `entries::put_identified` appends to a key.
const IDENTITY_BYTES: usize = 12;
/// The sort key of a null, which no comparison holds for.
const NULL: u8 = 0;

/// Keys of the store.
type Keys = Range<Vec<u8>>;

pub(crate) struct ClockFilter {
    schema: Arc<Schema>,
    codec: TableCodec,
    reads_stream: bool,
    value: SortKeys,
    comparison: Comparison,
    bound: SortKeys,
    exempt: Option<Bound>,
    setback_ms: Option<i64>,
    store: SortedStore,
    partition: i32,
    now_ms: i64,
    advance: Option<Advance>,
}

/// A move of the bound to the current time, and the rows that follow it.
struct Advance {
    bound: Vec<u8>,
    /// The rows before this key are settled.
    settled: Vec<u8>,
    /// The rows that have yet to leave or to enter the result.
    changes: Vec<(Op, Keys)>,
    has_effect: bool,
    input: Option<Chunk>,
}

impl ClockFilter {
    pub fn new(plan: &Checked, at: usize, filter: &plan::ClockFilter) -> Result<ClockFilter> {
        let (node, input) = (&plan.nodes[at], &plan.nodes[plan.nodes[at].inputs[0].node]);
        let sorted = |expr: &Expr, schema: &Schema| {
            let key = OrderBy { expr: expr.clone(), descending: false, nulls_first: true };
            SortKeys::new(&[key], schema)
        };
        Ok(ClockFilter {
            schema: node.schema.clone(),
            codec: TableCodec::new(&node.schema),
            reads_stream: input.shape == Kind::Stream,
            value: sorted(&filter.value, &input.schema)?,
            comparison: filter.comparison,
            bound: sorted(&filter.bound, &plan::ClockFilter::clock_schema())?,
            exempt: filter.exempt.as_ref().map(|e| Bound::new(e, &input.schema)).transpose()?,
            setback_ms: filter.setback_ms,
            store: SortedStore::default(),
            partition: 0,
            now_ms: 0,
            advance: None,
        })
    }

    /// The rows that pass with this bound.
    fn passing(&self, bound: &[u8]) -> Keys {
        let [before, behind] = [0, 1].map(|side| [&[ROW], bound, &[side]].concat());
        match self.comparison {
            _ if bound[0] == NULL => vec![ROW]..vec![ROW],
            Comparison::Less => vec![ROW]..before,
            Comparison::AtMost => vec![ROW]..behind,
            Comparison::Equal => before..behind,
            Comparison::AtLeast => before..vec![ROW + 1],
            Comparison::Greater => behind..vec![ROW + 1],
        }
    }

    fn begin_advance(&mut self, input: Option<Chunk>) -> Result<()> {
        let times = [self.now_ms, self.now_ms - self.setback_ms.unwrap_or(0)];
        let clock = Arc::new(TimestampMillisecondArray::from_iter_values(times));
        let clock = Chunk::new(plan::ClockFilter::clock_schema(), vec![clock], vec![0; 2]);
        let bounds = self.bound.encode(&clock)?;
        let settled = if self.setback_ms.is_some() { bounds.get(1) } else { &[] };

        let old = self.store.get(&[BOUND])?.filter(|bound| !bound.is_empty());
        let old = self.passing(old.as_deref().unwrap_or(&[NULL]));
        let new = self.passing(bounds.get(0));
        let entering = difference(&new, &old).map(|keys| (Op::Insert, keys));
        let leaving = difference(&old, &new).map(|keys| (Op::Delete, keys));
        self.advance = Some(Advance {
            bound: bounds.get(0).to_vec(),
            settled: [&[ROW], settled].concat(),
            changes: entering.into_iter().chain(leaving).filter(|c| !c.1.is_empty()).collect(),
            has_effect: input.is_some(),
            input,
        });
        Ok(())
    }

    /// Emits the rows of a range until `out` is full. Returns the rest of the range.
    fn emit_range(&self, op: Op, keys: Keys, out: &mut ChunkBuilder) -> Result<Option<Keys>> {
        let mut rest = None;
        self.store.scan_from(&[ROW], &keys.start, &mut |key, value| {
            if *key >= *keys.end {
                return Ok(false);
            } else if out.is_full(&self.store) {
                rest = Some(key.to_vec());
                return Ok(false);
            }
            let row = StoredRow::decode(value)?;
            let own_key = key.get(row.mark..key.len().saturating_sub(IDENTITY_BYTES));
            out.push(op, &[own_key.ok_or_else(corrupt_row)?], row, &[]);
            Ok(true)
        })?;
        Ok(rest.map(|start| start..keys.end))
    }

    /// Returns whether there were any.
    fn remove_settled(&mut self, settled: &[u8]) -> Result<bool> {
        let mut has_removed = false;
        loop {
            let mut keys = Rows::default();
            self.store.scan_from(&[ROW], &[], &mut |key, _| {
                if key < settled {
                    keys.push(key);
                }
                Ok(key < settled && keys.len() < BATCH_ROWS)
            })?;
            keys.iter().for_each(|key| self.store.remove(key));
            has_removed |= !keys.is_empty();
            if keys.len() < BATCH_ROWS {
                return Ok(has_removed);
            }
        }
    }

    /// Stores or removes the rows of the input, and returns those that pass.
    fn apply(&mut self, input: &Chunk, advance: &Advance) -> Result<Chunk> {
        let sort_keys = self.value.encode(input)?;
        let exempt = self.exempt.as_ref().map(|exempt| exempt.filter(input)).transpose()?;
        let rows = if self.reads_stream { self.with_ids(input)? } else { input.clone() };
        let keys = self.codec.keys(rows.key_columns(), rows.len());
        let values = self.codec.values(rows.value_columns(), rows.len());
        let passing = self.passing(&advance.bound);

        let mut passes = Vec::with_capacity(rows.len());
        for (i, hash) in entries::hashes(&values).into_iter().enumerate() {
            let is_exempt = exempt.as_ref().is_some_and(|all| all.is_valid(i) && all.value(i));
            if is_exempt || sort_keys.get(i)[0] == NULL {
                passes.push(is_exempt);
                continue;
            }
            let mut key = [&[ROW], sort_keys.get(i), &[0]].concat();
            let row = StoredRow::new(&rows, i, values.get(i), key.len());
            key.extend_from_slice(keys.get(i));

            let is_stored = if !rows.op(i).adds() {
                entries::remove_identified(&mut self.store, &mut key, hash)?.is_some()
            } else if key >= advance.settled {
                entries::put_identified(&mut self.store, &mut key, hash, &row.encode())?;
                true
            } else {
                false
            };
            let settles_inside = self.comparison.passes_lower_values();
            passes.push(if is_stored { passing.contains(&key) } else { settles_inside });
        }
        filter_changes(&rows, &BooleanArray::from(passes))
    }

    /// Numbers the rows of a stream. Each task has its own numbers.
    fn with_ids(&mut self, rows: &Chunk) -> Result<Chunk> {
        let first = entries::fetch_add(&mut self.store, ARRIVALS, rows.len() as i64)?;
        let ids = (first..).take(rows.len()).map(|n| format!("{n:012x}-{}", self.partition));
        let mut columns = rows.columns.clone();
        columns.insert(rows.schema.key_len(), Arc::new(StringArray::from_iter_values(ids)));
        Ok(rows.replace(self.schema.clone(), columns))
    }
}

impl Operator for ClockFilter {
    fn set_partition(&mut self, partition: i32) {
        self.partition = partition;
    }

    fn set_wall_clock(&mut self, now_ms: i64) {
        self.now_ms = now_ms;
    }

    fn process(&mut self, _port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        let chunk = if self.reads_stream { with_values(chunk, cx)? } else { chunk };
        self.begin_advance(Some(chunk))
    }

    fn round(&mut self, _cx: &mut Cx<'_>) -> Result<()> {
        // An engine that has not run a step does not know the time.
        if self.now_ms > 0 { self.begin_advance(None) } else { Ok(()) }
    }

    fn resume(&mut self, cx: &mut Cx<'_>) -> Result<bool> {
        let Some(mut advance) = self.advance.take() else { return Ok(false) };
        while let Some((op, keys)) = advance.changes.pop() {
            let mut out = ChunkBuilder::default();
            advance.changes.extend(self.emit_range(op, keys, &mut out)?.map(|rest| (op, rest)));
            if let Some(rows) = out.take(&self.schema)? {
                cx.emit(rows);
                self.advance = Some(Advance { has_effect: true, ..advance });
                return Ok(true);
            }
        }

        if self.remove_settled(&advance.settled)? || advance.has_effect {
            self.store.put(&[BOUND], &advance.bound);
        }
        if let Some(input) = &advance.input {
            cx.emit(self.apply(input, &advance)?);
        }
        Ok(false)
    }

    fn store(&mut self) -> Option<&mut dyn Store> {
        Some(&mut self.store)
    }
}

/// The parts of `a` before and behind `b`. Either may be empty.
fn difference(a: &Keys, b: &Keys) -> [Keys; 2] {
    [a.start.clone()..(&a.end).min(&b.start).clone(), (&a.start).max(&b.end).clone()..a.end.clone()]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::expr::col;
    use crate::plan::{NodeOp, Plan};
    use serde_json::json;
    use std::collections::HashMap;

    /// Runs a table's changes, each at its own wall-clock time. Returns the size of the result and
    /// the number of stored rows after each.
    fn run(comparison: Comparison, steps: &[(i64, Option<Op>)]) -> Vec<(i64, usize)> {
        let field = |name| json!([{"name": name, "type": "timestamp"}]);
        let source =
            json!({"topic": "t", "kind": "table", "key": field("k"), "fields": field("v")});
        let (value, bound) = (col("v"), col(plan::ClockFilter::NOW));
        let filter =
            plan::ClockFilter { value, comparison, bound, exempt: None, setback_ms: Some(0) };
        let mut plan = Plan::default();
        let source = plan.push_source(serde_json::from_value(source).unwrap(), &[]);
        plan.push(NodeOp::ClockFilter(filter.clone()), vec![source]);
        let plan = plan.check().unwrap();
        let at = plan.nodes.len() - 1;

        let (mut operator, mut size) = (ClockFilter::new(&plan, at, &filter).unwrap(), 0);
        let step = |(now_ms, op): &(i64, Option<Op>)| {
            let (mut tables, globals, mut counters, mut dropped) = Default::default();
            let globals: HashMap<_, _> = globals;
            let mut cx = Cx {
                tables: &mut tables,
                globals: &globals,
                out: Vec::new(),
                counters: &mut counters,
                told: &mut dropped,
                at: (&plan, at),
            };
            let time = Arc::new(TimestampMillisecondArray::from_iter_values([10]));
            let row = Chunk::new(operator.schema.clone(), vec![time.clone(), time], vec![0]);
            operator.set_wall_clock(*now_ms);
            match op {
                Some(op) => operator.process(0, row.with_ops(Some([*op].into())), &mut cx).unwrap(),
                None => operator.round(&mut cx).unwrap(),
            }
            while operator.resume(&mut cx).unwrap() {}

            size +=
                cx.out.iter().map(|(_, row)| if row.op(0).adds() { 1 } else { -1 }).sum::<i64>();
            let mut stored = 0;
            operator.store.scan(&mut |key, _| stored += usize::from(key[0] == ROW));
            (size, stored)
        };
        steps.iter().map(step).collect()
    }

    #[test]
    fn a_settled_row_is_retracted_once_although_the_clock_is_set_back() {
        let steps = [(5, Some(Op::Insert)), (20, None), (5, None), (5, Some(Op::Delete))];
        assert_eq!(run(Comparison::Greater, &steps), [(1, 1), (0, 0), (0, 0), (0, 0)]);
        assert_eq!(run(Comparison::Less, &steps), [(0, 1), (1, 0), (1, 0), (0, 0)]);
    }
}
