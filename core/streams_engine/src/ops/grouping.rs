//! Shared parts of all aggregations: input filtering, late rows, accumulators and result headers.

use super::{Cx, NO_KEY, SkippedRows, table::null_key, with_values};
use crate::agg::index::IndexedFunction;
use crate::agg::journal::{
    JOURNAL_PREFIX, JournalHead, JournaledAccumulator, JournaledColumn, Journals, REFERENCE,
    SESSION_JOURNAL_AGE_MS_MAX, take_reference,
};
use crate::agg::{self, Accumulator, Argument};
use crate::chunk::Chunk;
use crate::headers::{Headers, is_well_formed};
use crate::plan::{Agg, Aggregate, CheckedNode, Emit, Rules, Window};
use crate::state::rows;
use crate::state::spill::value_bytes;
use crate::types::{Schema, Type};
use arrow_array::{Array, ArrayRef, BooleanArray};
use parking_lot::Mutex;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::limits::{check_result, fit_rows};

/// Drops and counts the rows without a value, and those whose key the rules skip.
pub(crate) fn with_keys(chunk: Chunk, rules: Rules, cx: &mut Cx<'_>) -> Result<Chunk> {
    let chunk = with_values(chunk, cx)?;
    if rules == Rules::Standard || chunk.key_columns().iter().all(|c| c.null_count() == 0) {
        return Ok(chunk);
    }
    let keep: BooleanArray =
        (0..chunk.len()).map(|i| Some(!null_key(chunk.key_columns(), i))).collect();
    cx.skip(&chunk, SkippedRows::not_in(&keep), NO_KEY);
    chunk.filter(&keep)
}

/// Counts late rows and sends them to the side output.
pub(crate) fn emit_late_rows(
    chunk: &Chunk,
    late: &[u32],
    stream_time: i64,
    cx: &mut Cx<'_>,
) -> Result<()> {
    if !late.is_empty() {
        let late = chunk.take(late)?;
        cx.late(&late, stream_time);
        cx.emit_late(late);
    }
    Ok(())
}

/// The sum of `Accumulator::slot_bytes` over some columns.
pub(super) fn slot_bytes(
    all: &[Box<dyn Accumulator>],
    columns: &[usize],
    slot: u32,
) -> Result<usize> {
    columns.iter().map(|at| all[*at].slot_bytes(slot)).sum()
}

pub(super) fn slot_bytes_max(all: &[Box<dyn Accumulator>], columns: &[usize]) -> usize {
    columns.iter().map(|at| all[*at].slot_bytes_max()).sum()
}

/// The accumulators that a node needs, and the columns they read.
pub struct AggregateColumns {
    specs: Vec<(String, Agg)>,
    args: Vec<Option<Argument>>,
    pub(super) window: Option<Window>,
    /// Entries of the store beside those of its groups.
    pub(crate) journals: Arc<Mutex<Journals>>,
    input: Arc<Schema>,
    /// The input may retract rows.
    pub table: bool,
    pub(crate) rules: Rules,
    /// Each row emits a result that may be far larger than the row.
    emits_large_results: bool,
}
impl AggregateColumns {
    pub fn new(
        node: &CheckedNode,
        spec: &Aggregate,
        input: &Arc<Schema>,
        table: bool,
    ) -> Result<AggregateColumns> {
        let (specs, window) = (spec.columns.clone(), spec.window);
        let args = specs.iter().map(|(_, a)| Argument::new(a, input)).collect::<Result<_>>()?;
        let store = node.store.as_ref().map_or("", |store| &store.name);
        let journals = Arc::new(Mutex::new(Journals::new(store, window.is_some())));
        Ok(AggregateColumns {
            specs,
            args,
            window,
            journals,
            input: input.clone(),
            table,
            rules: Rules::KafkaStreams,
            emits_large_results: spec.emit == Emit::Every
                && node.schema.value_fields().iter().any(|f| !f.ty.arrow().is_primitive()),
        })
    }
    pub(crate) fn with_rules(self, rules: Rules) -> AggregateColumns {
        AggregateColumns { rules, ..self }
    }

    /// Each aggregate's argument type, if it has an argument.
    pub fn arg_types(&self) -> Vec<Option<Type>> {
        self.args.iter().map(|a| a.as_ref().map(Argument::ty)).collect()
    }
    pub fn new_accumulators(&self) -> Result<Vec<Box<dyn Accumulator>>> {
        (0..self.specs.len()).map(|index| self.accumulator(index)).collect()
    }
    fn accumulator(&self, index: usize) -> Result<Box<dyn Accumulator>> {
        let (name, a) = &self.specs[index];
        if self.deduplicated_type(index).is_some() {
            return agg::accumulator(&agg::without_distinct(a), &self.input, false);
        }
        let inner = agg::accumulator(a, &self.input, self.table)?;
        let (Some(arg), true) =
            (&self.args[index], agg::has_unbounded_state(&a.function, self.table))
        else {
            return Ok(inner);
        };
        let age_ms_max = match self.window {
            // Sliding windows log their rows, not their accumulators.
            Some(Window::Sliding { .. }) => return Ok(inner),
            Some(Window::Session { .. }) => SESSION_JOURNAL_AGE_MS_MAX,
            _ => i64::MAX,
        };
        let timed = agg::uses_event_time(a);
        let column =
            JournaledColumn { index, name: name.clone(), input: [arg.ty()], timed, age_ms_max };
        Ok(Box::new(JournaledAccumulator::new(inner, column, self.journals.clone())))
    }
    fn is_sliding(&self) -> bool {
        matches!(self.window, Some(Window::Sliding { .. }))
    }
    /// The argument's type, for a DISTINCT aggregate whose accumulator must get each value only
    /// once. A set in each sliding window would take quadratic memory.
    pub(crate) fn deduplicated_type(&self, column: usize) -> Option<Type> {
        let function = &self.specs[column].1.function;
        let is_distinct = function.ends_with("_distinct") && !function.starts_with("approx_");
        let argument = self.args[column].as_ref().filter(|_| is_distinct && self.is_sliding());
        argument.filter(|argument| argument.key_types().is_empty()).map(Argument::ty)
    }
    /// By column. Sliding windows have no journals, and so no index.
    pub(crate) fn indexed_functions(&self) -> Result<Vec<Option<IndexedFunction>>> {
        let specs = self.specs.iter().filter(|_| !self.is_sliding());
        specs.map(|(name, a)| IndexedFunction::new(name, a, &self.input, self.table)).collect()
    }
    /// The columns whose state grows with a group's rows, and must be in memory whole.
    pub(super) fn growing_columns(&self) -> Result<Vec<usize>> {
        let indexed = self.indexed_functions()?;
        let grows = |at: &usize| {
            agg::has_unbounded_state(&self.specs[*at].1.function, self.table)
                && indexed.get(*at).is_none_or(Option::is_none)
        };
        Ok((0..self.specs.len()).filter(grows).collect())
    }
    /// The journals to which an entry's accumulators refer.
    pub fn journal_heads(&self, key: &[u8], mut states: &[u8]) -> Result<Vec<JournalHead>> {
        let mut heads = Vec::new();
        let journaled = |a: &Agg| agg::has_unbounded_state(&a.function, self.table);
        if key.starts_with(&JOURNAL_PREFIX)
            || !self.specs.iter().any(|(_, a)| journaled(a))
            || !states.windows(REFERENCE.len()).any(|bytes| bytes == REFERENCE)
        {
            return Ok(heads);
        }
        for (column, (_, a)) in self.specs.iter().enumerate() {
            if journaled(a)
                && let Some((journal, segments)) = take_reference(&mut states)?
            {
                heads.push(JournalHead { id: (journal, column), segments });
            } else {
                let mut skipped = agg::accumulator(a, &self.input, self.table)?;
                skipped.resize(1);
                skipped.read(0, &mut states)?;
            }
        }
        Ok(heads)
    }
    /// The arguments' columns for a chunk.
    pub fn eval(&self, chunk: &Chunk) -> Result<Vec<Option<ArrayRef>>> {
        self.args.iter().map(|a| a.as_ref().map(|b| b.eval(chunk)).transpose()).collect()
    }
    /// Whether groups differ in size.
    pub fn has_variable_state(&self) -> bool {
        self.variable_arguments().next().is_some()
            || self.specs.iter().any(|(_, a)| agg::has_unbounded_state(&a.function, self.table))
    }
    /// How many rows may be aggregated before their fan-out is measured.
    pub fn step_rows(&self) -> usize {
        match self.window {
            _ if self.emits_large_results => 1,
            Some(Window::Sliding { .. }) => {
                if self.has_variable_state() {
                    1
                } else {
                    16
                }
            }
            _ => usize::MAX,
        }
    }
    /// The number of leading rows whose arguments fit the memory budget if `windows` windows keep
    /// them, and their size. An argument can be far larger than its row.
    pub fn fitting_rows(&self, chunk: &Chunk, windows: usize) -> Result<(usize, usize)> {
        fit_rows(chunk, |rows| {
            let mut bytes = 0;
            for argument in self.variable_arguments() {
                bytes += value_bytes(&argument.eval(rows)?) * windows;
                // Accumulators and journals copy them, so a batch gets less than a single row.
                check_result("one row's aggregation", bytes * if rows.len() > 2 { 4 } else { 1 })?;
            }
            Ok((rows.len(), bytes))
        })
    }
    fn variable_arguments(&self) -> impl Iterator<Item = &Argument> {
        self.args
            .iter()
            .flatten()
            .filter(|a| a.ty() != Type::Bool && !a.ty().arrow().is_primitive())
    }
}

/// The headers of each slot's latest row, kept until its result is emitted.
#[derive(Default)]
pub(crate) struct LatestHeaders(Vec<Option<Box<[u8]>>>);
impl LatestHeaders {
    /// Records that row `rows[i]` was added to slot `slots[i]`.
    pub fn record(
        &mut self,
        headers: Option<&Headers>,
        slots: &[u32],
        rows: impl Iterator<Item = usize>,
    ) {
        if headers.is_some() || !self.0.is_empty() {
            slots
                .iter()
                .zip(rows)
                .for_each(|(s, r)| self.set(*s, headers.and_then(|h| h.bytes(r))));
        }
    }
    pub fn set(&mut self, slot: u32, headers: Option<&[u8]>) {
        let i = slot as usize;
        if i >= self.0.len() {
            if headers.is_none() {
                return;
            }
            self.0.resize(i + 1, None);
        }
        self.0[i] = headers.map(Into::into);
    }
    pub fn clear_slots(&mut self, slots: &[u32]) {
        slots.iter().for_each(|s| self.set(*s, None));
    }
    pub fn get(&self, slot: u32) -> Option<&[u8]> {
        self.0.get(slot as usize)?.as_deref()
    }
    /// Restores headers from the tail of a slot's stored state, which may be empty.
    pub fn restore(&mut self, slot: u32, bytes: &[u8]) -> Result<()> {
        if !bytes.is_empty() && !is_well_formed(bytes) {
            return Err(rows::corrupt_row());
        }
        self.set(slot, Some(bytes).filter(|b| !b.is_empty()));
        Ok(())
    }
    /// The headers of these slots. None selects no headers.
    pub fn pick(&self, slots: impl IntoIterator<Item = Option<u32>>) -> Option<Headers> {
        if self.0.is_empty() {
            None
        } else {
            Headers::from_encoded(slots.into_iter().map(|s| self.get(s?)))
        }
    }
    pub fn bytes(&self) -> usize {
        self.0.capacity() * size_of::<Option<Box<[u8]>>>()
            + self.0.iter().flatten().map(|h| h.len()).sum::<usize>()
    }
}
