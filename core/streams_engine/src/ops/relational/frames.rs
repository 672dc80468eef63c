//! Window functions over a whole sorted partition: general frames, `nth_value`, `ntile`,
//! `percent_rank` and `cume_dist`.
//!
//! A frame's bounds move forward with the row, so an aggregate adds and retracts each row once.

use super::encoding::SortKeys;
use super::functions::OVER;
use crate::agg::{self, Accumulator, Argument};
use crate::chunk::{Chunk, kernel};
use crate::expr::{Bound, Expr, call};
use crate::plan::{Agg, FrameBound, FrameExclusion, OrderBy, OverFunction, WindowFrame};
use crate::state::Rows;
use crate::state::spill::value_bytes;
use crate::types::Schema;
use arrow_array::{Array, ArrayRef, Float64Array, Int64Array, UInt32Array};
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::limits::{check_cancelled, check_result};

pub(super) enum PartitionFunction {
    PercentRank,
    CumeDist,
    Ntile { buckets: usize },
    Aggregate { agg: Agg, argument: Option<Argument>, frame: BoundFrame },
    NthValue { value: Bound, n: i64, ignore_nulls: bool, frame: BoundFrame },
}

/// The rows of a partition in order, with their groups of peers.
pub(super) struct SortedPartition<'a> {
    rows: &'a Chunk,
    group_of_row: Vec<usize>,
    /// The first row of each group, then the number of rows.
    group_starts: Vec<usize>,
}

pub(super) struct BoundFrame {
    edges: [FrameEdge; 2],
    exclude: FrameExclusion,
}

enum FrameEdge {
    Rows(i64),
    Groups(i64),
    Value { key: SortKeys, bound: SortKeys },
}

/// One row's frame: the rows of `span` without those of `excluded`, which are in order.
struct RowFrame {
    span: Range<usize>,
    excluded: [Range<usize>; 2],
}

impl PartitionFunction {
    /// None for a function that `WindowFunctions` evaluates.
    pub fn new(function: &OverFunction, order: &[OrderBy], input: &Schema) -> Result<Option<Self>> {
        Ok(Some(match function {
            OverFunction::PercentRank => Self::PercentRank,
            OverFunction::CumeDist => Self::CumeDist,
            OverFunction::Ntile { buckets } => Self::Ntile { buckets: *buckets as usize },
            OverFunction::Framed { agg, frame } => Self::Aggregate {
                agg: agg.clone(),
                argument: Argument::new(agg, input)?,
                frame: BoundFrame::new(frame, order, input)?,
            },
            OverFunction::NthValue { expr, n, ignore_nulls, frame } => Self::NthValue {
                value: Bound::new(expr, input)?,
                n: *n,
                ignore_nulls: *ignore_nulls,
                frame: BoundFrame::new(frame, order, input)?,
            },
            _ => return Ok(None),
        }))
    }

    pub fn evaluate(&self, partition: &SortedPartition<'_>) -> Result<ArrayRef> {
        let (rows, len) = (partition.rows, partition.rows.len());
        let fractions = |of: fn(Range<usize>) -> usize, total: usize| {
            let all = (0..len).map(|row| of(partition.peers(row)) as f64 / total as f64);
            Arc::new(Float64Array::from_iter_values(all))
        };
        Ok(match self {
            Self::PercentRank => fractions(|peers| peers.start, (len - 1).max(1)),
            Self::CumeDist => fractions(|peers| peers.end, len),
            Self::Ntile { buckets } => {
                let size = |bucket| len / buckets + usize::from(bucket <= len % buckets);
                let all =
                    (1..=len.min(*buckets)).flat_map(|n| std::iter::repeat_n(n as i64, size(n)));
                Arc::new(Int64Array::from(all.collect::<Vec<_>>()))
            }
            Self::Aggregate { agg, argument, frame } => {
                let argument = argument.as_ref().map(|a| a.eval(rows)).transpose()?;
                FrameAggregate::new(agg, rows, argument)?.evaluate(&frame.of_rows(partition)?)?
            }
            Self::NthValue { value, n, ignore_nulls, frame } => {
                let values = value.eval(rows)?;
                let counted: Vec<usize> =
                    (0..len).filter(|row| !ignore_nulls || values.is_valid(*row)).collect();
                let picks: UInt32Array =
                    frame.of_rows(partition)?.iter().map(|f| f.nth(&counted, *n)).collect();
                arrow_select::take::take(&values, &picks, None).map_err(kernel)?
            }
        })
    }
}

impl<'a> SortedPartition<'a> {
    pub fn new(rows: &'a Chunk, sort_keys: &Rows) -> Self {
        let (mut group_of_row, mut group_starts) = (Vec::new(), Vec::new());
        for row in 0..rows.len() {
            if row == 0 || sort_keys.get(row) != sort_keys.get(row - 1) {
                group_starts.push(row);
            }
            group_of_row.push(group_starts.len() - 1);
        }
        group_starts.push(rows.len());
        SortedPartition { rows, group_of_row, group_starts }
    }

    fn peers(&self, row: usize) -> Range<usize> {
        let group = self.group_of_row[row];
        self.group_starts[group]..self.group_starts[group + 1]
    }
}

impl BoundFrame {
    fn new(frame: &WindowFrame, order: &[OrderBy], input: &Schema) -> Result<BoundFrame> {
        let edge = |bound: &FrameBound, unbounded: i64| -> Result<FrameEdge> {
            Ok(match bound {
                FrameBound::Unbounded => FrameEdge::Rows(unbounded),
                FrameBound::Rows(offset) => FrameEdge::Rows(*offset),
                FrameBound::Groups(offset) => FrameEdge::Groups(*offset),
                FrameBound::Value(value) => {
                    let key = &order[0];
                    let ty = call("coalesce", [key.expr.clone(), value.clone()]).ty(input)?;
                    let encoder = |e: &Expr| {
                        SortKeys::new(
                            &[OrderBy { expr: e.clone().cast(ty.clone()), ..*key }],
                            input,
                        )
                    };
                    FrameEdge::Value { key: encoder(&key.expr)?, bound: encoder(value)? }
                }
                _ => unreachable!("each bound of a frame has an edge"),
            })
        };
        let edges = [edge(&frame.start, i64::MIN)?, edge(&frame.end, i64::MAX)?];
        Ok(BoundFrame { edges, exclude: frame.exclude })
    }

    fn of_rows(&self, partition: &SortedPartition<'_>) -> Result<Vec<RowFrame>> {
        let starts = self.edges[0].positions(partition, false)?;
        let ends = self.edges[1].positions(partition, true)?;
        let frame = |row: usize| {
            let (span, peers) = (starts[row]..ends[row].max(starts[row]), partition.peers(row));
            let excluded = match self.exclude {
                FrameExclusion::NoOthers => [0..0, 0..0],
                FrameExclusion::CurrentRow => [0..0, row..row + 1],
                FrameExclusion::Group => [0..0, peers],
                FrameExclusion::Ties => [peers.start..row, row + 1..peers.end],
                _ => unreachable!("each exclusion has its rows"),
            };
            let inside = |row: usize| row.clamp(span.start, span.end);
            RowFrame { excluded: excluded.map(|rows| inside(rows.start)..inside(rows.end)), span }
        };
        Ok((0..starts.len()).map(frame).collect())
    }
}

impl FrameEdge {
    /// For each row: the first row of its frame, or the one behind the last.
    fn positions(&self, partition: &SortedPartition<'_>, is_end: bool) -> Result<Vec<usize>> {
        let SortedPartition { rows, group_of_row, group_starts } = partition;
        let shifted = |from: usize, offset: i64, max: usize| {
            (from as i64 + i64::from(is_end)).saturating_add(offset).clamp(0, max as i64) as usize
        };
        Ok(match self {
            FrameEdge::Rows(offset) => {
                (0..rows.len()).map(|row| shifted(row, *offset, rows.len())).collect()
            }
            FrameEdge::Groups(offset) => {
                let start =
                    |group: &usize| group_starts[shifted(*group, *offset, group_starts.len() - 1)];
                group_of_row.iter().map(start).collect()
            }
            FrameEdge::Value { key, bound } => {
                let keys = key.encode(rows)?;
                let keys: Vec<&[u8]> = keys.iter().collect();
                let position = |bound: &[u8]| {
                    keys.partition_point(|key| *key < bound || is_end && *key == bound)
                };
                bound.encode(rows)?.iter().map(position).collect()
            }
        })
    }
}

impl RowFrame {
    fn included(&self) -> [Range<usize>; 3] {
        let [first, second] = &self.excluded;
        [self.span.start..first.start, first.end..second.start, second.end..self.span.end]
    }

    /// The n-th of the frame's rows that are `counted`; from the end if `n` is negative.
    fn nth(&self, counted: &[usize], n: i64) -> Option<u32> {
        let index = |row: usize| counted.partition_point(|other| *other < row);
        let [a, b, c] = self.included().map(|rows| &counted[index(rows.start)..index(rows.end)]);
        let (mut rows, skipped) = (a.iter().chain(b).chain(c), n.unsigned_abs() as usize - 1);
        let row = if n > 0 { rows.nth(skipped) } else { rows.nth_back(skipped) };
        row.map(|row| *row as u32)
    }
}

/// An accumulator of one slot that follows a frame through its partition.
struct FrameAggregate {
    accumulator: Box<dyn Accumulator>,
    argument: Option<ArrayRef>,
    depends_on_order: bool,
}

impl FrameAggregate {
    fn new(agg: &Agg, rows: &Chunk, argument: Option<ArrayRef>) -> Result<FrameAggregate> {
        let mut accumulator = agg::accumulator(agg, &rows.schema, true)?;
        accumulator.resize(1);
        let depends_on_order =
            matches!(agg::family(&agg.function), "first" | "last" | "collect" | "string_agg");
        Ok(FrameAggregate { accumulator, argument, depends_on_order })
    }

    fn evaluate(mut self, frames: &[RowFrame]) -> Result<ArrayRef> {
        let (mut outputs, mut held, mut bytes) = (Vec::new(), 0..0, 0);
        for frame @ RowFrame { span, excluded } in frames {
            check_cancelled()?;
            let output = if self.depends_on_order && excluded.iter().any(|rows| !rows.is_empty()) {
                // An excluded row could not be put back in its place.
                self.accumulator.reset(0);
                held = 0..0;
                self.apply(&frame.included(), true)?;
                self.accumulator.output(&[0])?
            } else {
                self.slide(std::mem::replace(&mut held, span.clone()), span)?;
                self.apply(excluded, false)?;
                let output = self.accumulator.output(&[0])?;
                self.apply(excluded, true)?;
                output
            };
            bytes += value_bytes(&output);
            check_result(OVER, bytes)?;
            let is_empty = frame.included().iter().all(Range::is_empty);
            outputs.push(if is_empty { agg::of_no_rows(output) } else { output });
        }
        let parts: Vec<&dyn Array> = outputs.iter().map(|output| &**output).collect();
        arrow_select::concat::concat(&parts).map_err(kernel)
    }

    fn slide(&mut self, mut from: Range<usize>, to: &Range<usize>) -> Result<()> {
        if !from.contains(&to.start) || to.end < from.end {
            self.accumulator.reset(0);
            from = to.start..to.start;
        }
        let (left, entered) = (from.start..to.start, from.end..to.end);
        self.apply(&[left], false)?;
        self.apply(&[entered], true)
    }

    fn apply(&mut self, ranges: &[Range<usize>], adds: bool) -> Result<()> {
        for rows in ranges.iter().filter(|rows| !rows.is_empty()) {
            let argument = self.argument.as_ref().map(|all| all.slice(rows.start, rows.len()));
            let slots = vec![0; rows.len()];
            if adds {
                let order: Vec<i64> = (rows.start as i64..rows.end as i64).collect();
                self.accumulator.update(&slots, argument.as_ref(), &order)?;
            } else {
                self.accumulator.retract(&slots, argument.as_ref())?;
            }
        }
        Ok(())
    }
}
