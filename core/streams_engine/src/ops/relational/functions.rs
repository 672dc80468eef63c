//! Evaluates window functions incrementally over ordered partitions.
//!
//! A frame moves by adding rows to an accumulator and retracting others. The store has each
//! partition's accumulators, and the arguments of the rows that LAG or a retraction still needs.
//! Accumulators are columnar, so the n-th rows of all partitions are evaluated together.

use super::entries::{FUNCTIONS, prefix, remove_partition};
use crate::agg::{self, Accumulator, Argument};
use crate::chunk::Chunk;
use crate::expr::{Bound, Expr};
use crate::plan::{Frame, OverFunction};
use crate::state::rows::{self, Layout, Rows, corrupt_row, take_i64};
use crate::state::sorted::SortedStore;
use crate::state::spill::value_bytes;
use crate::types::{Schema, Type};
use arrow_array::{ArrayRef, Int64Array, new_null_array};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::limits::check_result;

pub(super) const OVER: &str = "an OVER window";
/// What a `Step` counts against the size limit of a result.
const STEP_BYTES: usize = size_of::<Step>();

/// Consecutive rows of one partition. Rows that tie are in the same run.
pub(super) struct Run {
    pub partition: Vec<u8>,
    /// How many rows of the partition precede it.
    pub preceding: i64,
    /// Positions in the chunk.
    pub rows: Vec<usize>,
}

pub(super) struct WindowFunctions {
    input: Arc<Schema>,
    functions: Vec<(OverFunction, Arguments)>,
    /// One per function. A function without an argument has nulls.
    argument_types: Vec<Type>,
    /// An accumulator, or even a result, can be as large as its frame.
    has_large_state: bool,
    returns_frames: bool,
}

enum Arguments {
    None,
    Lag { value: Bound, default: Option<Bound> },
    Aggregate(Argument),
}

/// Where a value is: one of the three arrays below, and a row of it.
type Pick = (usize, usize);
const CHUNK: usize = 0;
const HISTORY: usize = 1;
const DEFAULTS: usize = 2;

impl WindowFunctions {
    pub fn new(columns: &[(String, OverFunction)], input: &Arc<Schema>) -> Result<Self> {
        let (mut functions, mut argument_types) = (Vec::new(), Vec::new());
        let (mut has_large_state, mut returns_frames) = (false, false);
        for (_, function) in columns {
            if let OverFunction::Aggregate { agg, frame } = function {
                has_large_state |= agg::has_unbounded_state(&agg.function, frame.slides());
                returns_frames |= agg::has_unbounded_state(&agg.function, false)
                    && !function.result_type(input)?.arrow().is_primitive();
            }
            let (ty, arguments) = match function {
                OverFunction::Lag { expr, default, .. } => {
                    let ty = function.result_type(input)?;
                    let bind = |e: &Expr| Bound::new(&e.clone().cast(ty.clone()), input);
                    let (value, default) = (bind(expr)?, default.as_ref().map(bind).transpose()?);
                    Some((ty, Arguments::Lag { value, default }))
                }
                OverFunction::Aggregate { agg, .. } => {
                    Argument::new(agg, input)?.map(|arg| (arg.ty(), Arguments::Aggregate(arg)))
                }
                _ => None,
            }
            .unwrap_or((Type::Bool, Arguments::None));
            functions.push((function.clone(), arguments));
            argument_types.push(ty);
        }
        Ok(WindowFunctions {
            input: input.clone(),
            functions,
            argument_types,
            has_large_state,
            returns_frames,
        })
    }

    /// How many rows to evaluate at once within `bytes_max`.
    pub fn step_rows(&self, bytes_max: usize) -> usize {
        if self.returns_frames && bytes_max < usize::MAX {
            return 8;
        }
        (bytes_max / (2 * STEP_BYTES * self.functions.len().max(1))).max(1)
    }

    /// The size of a partition's accumulators, if they can be large.
    pub fn state_bytes(&self, store: &SortedStore, partition: &[u8]) -> Result<usize> {
        if !self.has_large_state || store.step_bytes() == usize::MAX {
            return Ok(0);
        }
        Ok(store.get(&prefix(FUNCTIONS, partition))?.map_or(0, |state| state.len()))
    }

    /// Returns one column per function. `runs` cover the chunk, which is not empty. Rows tie if
    /// their `sort_keys` are equal.
    pub fn evaluate(
        &self,
        store: &mut SortedStore,
        chunk: &Chunk,
        sort_keys: Option<&Rows>,
        runs: &[Run],
    ) -> Result<Vec<ArrayRef>> {
        let (mut arguments, mut columns) = (Vec::new(), Vec::new());
        let longest = runs.iter().map(|run| run.rows.len()).max().unwrap_or(0);
        let mut bytes = 0;
        for (function, of) in &self.functions {
            arguments.push(match of {
                Arguments::None => new_null_array(&Type::Bool.arrow(), chunk.len()),
                Arguments::Lag { value, .. } => value.eval(chunk)?,
                Arguments::Aggregate(argument) => argument.eval(chunk)?,
            });
            let steps =
                if matches!(function, OverFunction::Aggregate { .. }) { longest } else { 0 };
            bytes += steps * STEP_BYTES + 16 * chunk.len() + value_bytes(&arguments[columns.len()]);
            check_result(OVER, bytes)?;
            columns.push(Column::new(function, &self.input, chunk.len(), runs.len())?);
        }

        let (mut encoded, mut history) = (Rows::default(), Rows::default());
        rows::encode(&self.argument_types, &arguments, chunk.len(), Layout::Plain, &mut encoded);
        for (slot, run) in runs.iter().enumerate() {
            let key = prefix(FUNCTIONS, &run.partition);
            if run.preceding == 0 {
                remove_partition(store, FUNCTIONS, &run.partition)?;
            } else {
                let state = store.get(&key)?.ok_or_else(corrupt_row)?;
                let from = &mut &state[..];
                columns.iter_mut().try_for_each(|column| column.read(slot, from))?;
            }

            let needed = |columns: &[Column<'_>], rows: i64| {
                columns.iter().map(|column| column.first_needed(slot, rows)).fold(rows, i64::min)
            };
            let first_stored = needed(&columns, run.preceding);
            let mut view = PartitionView { store, key: &key, run, chunk, history: &mut history };
            columns.iter_mut().try_for_each(|column| column.plan(slot, &mut view, sort_keys))?;
            let first = needed(&columns, run.preceding + run.rows.len() as i64);
            (first_stored..first.min(run.preceding)).for_each(|n| store.remove(&row_key(&key, n)));
            for (n, row) in (run.preceding..).zip(&run.rows).filter(|(n, _)| *n >= first) {
                let value = [&chunk.times[*row].to_be_bytes(), encoded.get(*row)].concat();
                store.put(&row_key(&key, n), &value);
            }
        }

        let history = rows::decode(&self.argument_types, history.iter().map(Some), Layout::Plain)?;
        let results = columns.iter_mut().enumerate().map(|(i, column)| {
            column.compute(&self.functions[i].1, chunk, [&arguments[i], &history[i]], &mut bytes)
        });
        let results = results.collect::<Result<_>>()?;

        for (slot, run) in runs.iter().enumerate() {
            let mut state = Vec::new();
            columns.iter().for_each(|column| column.write(slot, &mut state));
            store.put(&prefix(FUNCTIONS, &run.partition), &state);
        }
        Ok(results)
    }
}

fn row_key(partition_key: &[u8], n: i64) -> Vec<u8> {
    [partition_key, &n.to_be_bytes()].concat()
}

/// The rows of a partition by their number from 0, whether they are stored or in the chunk.
struct PartitionView<'a> {
    store: &'a SortedStore,
    key: &'a [u8],
    run: &'a Run,
    chunk: &'a Chunk,
    history: &'a mut Rows,
}

impl PartitionView<'_> {
    /// A row's time, and where its arguments are.
    fn row(&mut self, n: i64) -> Result<(i64, Pick)> {
        if n >= self.run.preceding {
            let row =
                *self.run.rows.get((n - self.run.preceding) as usize).ok_or_else(corrupt_row)?;
            return Ok((self.chunk.times[row], (CHUNK, row)));
        }
        let value = self.store.get(&row_key(self.key, n))?.ok_or_else(corrupt_row)?;
        let mut arguments = &value[..];
        let time = take_i64(&mut arguments)?;
        self.history.push(arguments);
        check_result(OVER, self.history.bytes.len() + 16 * self.history.len())?;
        Ok((time, (HISTORY, self.history.len() - 1)))
    }
}

/// The evaluation of one function for one chunk. Each run has a slot.
struct Column<'a> {
    function: &'a OverFunction,
    accumulator: Option<Box<dyn Accumulator>>,
    /// Per slot: the first row of the frame, or the dense rank.
    cursors: Vec<i64>,
    steps: Vec<Step>,
    /// Per row: its rank, or where its result is.
    ranks: Vec<i64>,
    picks: Vec<Pick>,
}

/// The accumulator calls for the n-th row of every run.
#[derive(Default)]
struct Step {
    retracted: (Vec<u32>, Vec<Pick>),
    added: (Vec<u32>, Vec<Pick>),
    /// The numbers of the added rows. They stand in for times, which may tie.
    order: Vec<i64>,
    outputs: Vec<u32>,
}

impl<'a> Column<'a> {
    fn new(function: &'a OverFunction, input: &Schema, rows: usize, slots: usize) -> Result<Self> {
        let mut accumulator = None;
        if let OverFunction::Aggregate { agg, frame } = function {
            accumulator.insert(agg::accumulator(agg, input, frame.slides())?).resize(slots);
        }
        let (cursors, ranks, picks) = (vec![0; slots], vec![0; rows], vec![(0, 0); rows]);
        Ok(Column { function, accumulator, cursors, steps: Vec::new(), ranks, picks })
    }

    fn read(&mut self, slot: usize, from: &mut &[u8]) -> Result<()> {
        self.cursors[slot] = take_i64(from)?;
        self.accumulator.iter_mut().try_for_each(|a| a.read(slot as u32, from))
    }

    fn write(&self, slot: usize, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.cursors[slot].to_be_bytes());
        self.accumulator.iter().for_each(|a| a.write(slot as u32, out));
    }

    /// The first of a partition's `rows` whose arguments a later row needs.
    fn first_needed(&self, slot: usize, rows: i64) -> i64 {
        match self.function {
            OverFunction::Lag { offset, .. } => rows.saturating_sub(*offset).max(0),
            OverFunction::Aggregate { frame, .. } if frame.slides() => self.cursors[slot],
            _ => rows,
        }
    }

    /// Decides which rows each result of a run is computed from.
    fn plan(
        &mut self,
        slot: usize,
        view: &mut PartitionView<'_>,
        keys: Option<&Rows>,
    ) -> Result<()> {
        let run = view.run;
        let total = run.preceding + run.rows.len() as i64;
        let (mut first_peer, mut frame_end) = (run.preceding, run.preceding);

        for peers in run.rows.chunk_by(|a, b| keys.is_some_and(|k| k.get(*a) == k.get(*b))) {
            let peers_end = first_peer + peers.len() as i64;
            for (n, &row) in (first_peer..).zip(peers) {
                match self.function {
                    OverFunction::RowNumber => self.ranks[row] = n + 1,
                    OverFunction::Rank => self.ranks[row] = first_peer + 1,
                    OverFunction::DenseRank => {
                        self.cursors[slot] += i64::from(n == first_peer);
                        self.ranks[row] = self.cursors[slot];
                    }
                    OverFunction::Lag { offset, .. } => {
                        let other = n.saturating_sub(*offset);
                        let exists = (0..total).contains(&other);
                        self.picks[row] = if exists { view.row(other)?.1 } else { (DEFAULTS, row) };
                    }
                    OverFunction::Aggregate { frame, .. } => {
                        let end = match frame {
                            Frame::Rows { .. } => n + 1,
                            Frame::Range { .. } => peers_end,
                            Frame::Partition => total,
                            _ => unreachable!("each frame has an end"),
                        };
                        self.picks[row] = self.move_frame(slot, view, *frame, n, frame_end..end)?;
                        frame_end = end;
                    }
                    _ => unreachable!("the function is incremental"),
                }
            }

            first_peer = peers_end;
        }
        Ok(())
    }

    /// Moves a frame to row `n`. Returns the step and the position of its result.
    fn move_frame(
        &mut self,
        slot: usize,
        view: &mut PartitionView<'_>,
        frame: Frame,
        n: i64,
        entering: std::ops::Range<i64>,
    ) -> Result<Pick> {
        let nth = (n - view.run.preceding) as usize;
        if nth == self.steps.len() {
            self.steps.push(Step::default());
        }
        let (step, start, now) = (&mut self.steps[nth], &mut self.cursors[slot], view.row(n)?.0);
        while match frame {
            Frame::Rows { preceding: Some(rows) } => *start < n - i64::from(rows),
            Frame::Range { preceding_ms: Some(ms) } => view.row(*start)?.0 < now.saturating_sub(ms),
            _ => false,
        } {
            step.retracted.0.push(slot as u32);
            step.retracted.1.push(view.row(*start)?.1);
            *start += 1;
        }
        for entered in entering {
            step.added.0.push(slot as u32);
            step.added.1.push(view.row(entered)?.1);
            step.order.push(entered);
        }
        step.outputs.push(slot as u32);
        Ok((nth, step.outputs.len() - 1))
    }

    /// `values` has the function's argument for the rows of the chunk and of the history.
    /// `bytes` counts the memory of all functions.
    fn compute(
        &mut self,
        of: &Arguments,
        chunk: &Chunk,
        values: [&ArrayRef; 2],
        bytes: &mut usize,
    ) -> Result<ArrayRef> {
        if let Arguments::Lag { default, .. } = of {
            let nulls = || Ok(new_null_array(values[CHUNK].data_type(), chunk.len()));
            let defaults = default.as_ref().map_or_else(nulls, |default| default.eval(chunk))?;
            return rows::interleave(&[values[CHUNK], values[HISTORY], &defaults], &self.picks);
        }
        let Some(accumulator) = &mut self.accumulator else {
            return Ok(Arc::new(Int64Array::from(std::mem::take(&mut self.ranks))));
        };
        let gather = |picks: &[Pick]| match (of, picks) {
            (Arguments::None, _) => Ok(None),
            (_, [(array, row)]) => Ok(Some(values[*array].slice(*row, 1))),
            _ => rows::interleave(&values, picks).map(Some),
        };
        let mut outputs = Vec::with_capacity(self.steps.len());
        for Step { retracted, added, order, outputs: slots } in &self.steps {
            if !retracted.0.is_empty() {
                accumulator.retract(&retracted.0, gather(&retracted.1)?.as_ref())?;
            }
            if !added.0.is_empty() {
                accumulator.update(&added.0, gather(&added.1)?.as_ref(), order)?;
            }
            let output = accumulator.output(slots)?;
            if !output.data_type().is_primitive() {
                // A list of the frame in each row is quadratic in the size of the batch.
                *bytes += value_bytes(&output);
                check_result(OVER, *bytes)?;
            }
            outputs.push(output);
        }
        rows::interleave(&outputs.iter().collect::<Vec<_>>(), &self.picks)
    }
}
