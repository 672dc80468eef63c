//! One group's multiset on disk, and the summary from which its result follows.
//!
//! | aggregate | its result comes from |
//! |---|---|
//! | `count`, `sum` and `avg` with DISTINCT | a running total, which changes when a value enters or leaves |
//! | `min`, `max`, ordered `first` and `last`, `topk` | the first entries |
//! | `mode` | the first entry of a second order, by count |
//! | percentiles | a scan from the previous result; values are stored in both orders |

use super::function::{CountedState, IndexedFunction, Query};
use crate::agg::sketch::hash;
use crate::state::rows::{
    corrupt_row, put_bytes, put_len, sortable_time, take_bytes, take_i64, take_u64,
};
use crate::state::spill::CachedTable;
use arrow_array::{ArrayRef, Int64Array};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::limits::check_result;

#[derive(Default)]
pub struct Summary {
    /// Numbers the multiset, from 1. It outlives a rewrite of the journal.
    pub multiset: usize,
    /// How many segments of the journal the multiset has, their size, and that of the rows
    /// that a rewrite would drop or combine.
    pub segments: usize,
    pub journal_bytes: usize,
    pub redundant_bytes: usize,
    /// The event time of the last rewrite for age.
    pub renewed_time: usize,
    /// The hashes of values that an earlier release counted, and that have not recurred.
    pub inherited: Vec<u8>,
    pub distinct: usize,
    /// The state of `Query::Fold`; empty before its first element.
    fold: Vec<u8>,
    /// A percentile moves by at most one rank per row, so its search starts at the last result.
    pivot: Vec<u8>,
    rows_below_pivot: usize,
    rows: usize,
}

impl Summary {
    pub fn new(multiset: usize) -> Summary {
        Summary { multiset, ..Summary::default() }
    }

    pub fn encode(mut self) -> Vec<u8> {
        let ((numbers, strings), mut out) = (self.fields(), Vec::with_capacity(96));
        for number in numbers {
            out.extend_from_slice(&(*number as u64).to_be_bytes());
        }
        for string in strings {
            put_bytes(&mut out, string);
        }
        out
    }

    pub fn decode(mut from: &[u8]) -> Result<Summary> {
        let mut summary = Summary::default();
        let (numbers, strings) = summary.fields();
        for number in numbers {
            *number = take_u64(&mut from)? as usize;
        }
        for string in strings {
            *string = take_bytes(&mut from)?.to_vec();
        }
        Ok(summary)
    }

    /// Begins the keys of the elements in one order. It does not begin with zero.
    pub fn prefix(&self, order: Order) -> Vec<u8> {
        let mut prefix = Vec::new();
        put_len(&mut prefix, 2 * self.multiset + order as usize);
        prefix
    }

    fn fields(&mut self) -> ([&mut usize; 8], [&mut Vec<u8>; 3]) {
        let numbers = [
            &mut self.multiset,
            &mut self.segments,
            &mut self.journal_bytes,
            &mut self.redundant_bytes,
            &mut self.renewed_time,
            &mut self.distinct,
            &mut self.rows_below_pivot,
            &mut self.rows,
        ];
        (numbers, [&mut self.inherited, &mut self.fold, &mut self.pivot])
    }

    /// Accounts for an element that has entered or left the multiset.
    fn toggle(&mut self, function: &IndexedFunction, element: &[u8], enters: bool) -> Result<()> {
        let distinct = self.distinct.checked_add_signed(if enters { 1 } else { -1 });
        self.distinct = distinct.ok_or_else(corrupt_row)?;
        if !self.inherited.is_empty() {
            let hash = hash(element).to_be_bytes();
            if let Some(at) = self.inherited.chunks(8).position(|known| known == hash) {
                self.inherited.drain(8 * at..8 * at + 8);
            }
        }
        if let Query::Fold = function.query {
            let (value, mut fold) = (function.input_of(element)?, function.restore(&self.fold)?);
            if enters {
                fold.update(&[0], Some(&value), &[0])?;
            } else {
                fold.retract(&[0], Some(&value))?;
            }
            self.fold.clear();
            fold.write(0, &mut self.fold);
        }
        Ok(())
    }
}

/// The table scans only forwards, so descending order has keys of its own. For
/// `Query::MostFrequent` it is the order of the counts.
#[derive(Clone, Copy, PartialEq)]
pub enum Order {
    Ascending,
    Descending,
}

impl Order {
    /// Converts an element to the end of its key, or back.
    fn convert(self, bytes: &[u8]) -> Vec<u8> {
        if self == Order::Ascending { bytes.to_vec() } else { bytes.iter().map(|b| !b).collect() }
    }
}

/// Visits an element and its count. Returns whether the scan continues.
type Visit<'a> = dyn FnMut(&[u8], i64) -> Result<bool> + 'a;

pub struct IndexedGroup<'a> {
    pub table: &'a mut CachedTable,
    pub function: &'a IndexedFunction,
    pub summary: Summary,
}

impl IndexedGroup<'_> {
    /// Changes an element's count. Returns false if that has no effect on any result.
    pub fn add(&mut self, element: &[u8], by: i64) -> Result<bool> {
        let key = self.key(self.order(), element);
        let old = self.table.get(&key)?.as_deref().map_or(Ok(0), decode_count)?;
        let new = old.saturating_add(by);
        let is_percentile = matches!(self.function.query, Query::Percentile(_));
        if self.function.is_set && old > 0 || is_percentile && new < 0 {
            return Ok(false);
        }
        let bytes = new.to_be_bytes();
        let count = (new != 0).then_some(if new == 1 { &[][..] } else { &bytes });
        self.table.put(&key, count)?;
        if is_percentile {
            self.table.put(&self.key(Order::Descending, element), count)?;
            let Summary { rows, rows_below_pivot, pivot, .. } = &mut self.summary;
            *rows = rows.wrapping_add_signed(by as isize);
            if element < &pivot[..] {
                *rows_below_pivot = rows_below_pivot.wrapping_add_signed(by as isize);
            }
        }
        if let Query::MostFrequent = self.function.query {
            let prefix = self.summary.prefix(Order::Descending);
            for (rank, value) in [(old, None), (new, count)].into_iter().filter(|(n, _)| *n != 0) {
                self.table.put(&[&prefix[..], &sortable_time(!rank), element].concat(), value)?;
            }
        }
        if (old == 0) != (new == 0) {
            self.summary.toggle(self.function, element, old == 0)?;
        }
        Ok(true)
    }

    /// Adds an element to a new set without reading the disk. `summarize` must follow.
    pub fn insert_blindly(&mut self, element: &[u8]) -> Result<()> {
        self.table.put(&self.key(Order::Ascending, element), Some(&[]))
    }

    pub fn summarize(&mut self) -> Result<()> {
        self.table.scan(&self.summary.prefix(Order::Ascending), &[], &mut |element, _| {
            self.summary.toggle(self.function, element, true).map(|()| true)
        })
    }

    /// A column of one row.
    pub fn result(&mut self) -> Result<ArrayRef> {
        let Summary { distinct, inherited, fold, rows, .. } = &self.summary;
        let state = match self.function.query {
            Query::DistinctCount => {
                return Ok(Arc::new(Int64Array::from(vec![
                    (distinct + inherited.len() / 8) as i64,
                ])));
            }
            Query::Percentile(fraction) => match fraction.position(*rows) {
                Some((rank, rest)) => {
                    let lower = self.select(rank)?;
                    let upper = if rest > 0.0 { self.select(rank + 1)? } else { lower.clone() };
                    return self.function.interpolate(&lower, &upper, rest);
                }
                None => Vec::new(),
            },
            Query::Fold => fold.clone(),
            Query::Least(count) => self.first(count)?,
            Query::Greatest | Query::MostFrequent => self.first(1)?,
        };
        self.function.restore(&state)?.output(&[0])
    }

    /// Begins with the elements that the result needs.
    pub fn scan(&mut self, visit: &mut Visit<'_>) -> Result<()> {
        let Query::MostFrequent = self.function.query else {
            return self.scan_from(self.order(), &[], visit);
        };
        self.table.scan(&self.summary.prefix(Order::Descending), &[], &mut |key, count| {
            visit(key.get(8..).ok_or_else(corrupt_row)?, decode_count(count)?)
        })
    }

    /// The state of a group that has only the first elements.
    fn first(&mut self, elements: usize) -> Result<Vec<u8>> {
        let mut state = CountedState::default();
        self.scan(&mut |element, count| {
            state.push(element, count);
            check_result("one group's list", state.bytes.len())?;
            Ok(state.len < elements)
        })?;
        Ok(state.finish())
    }

    /// The element of the row with this rank, which becomes the pivot.
    fn select(&mut self, rank: usize) -> Result<Vec<u8>> {
        let (pivot, mut below) = (self.summary.pivot.clone(), self.summary.rows_below_pivot);
        let order = if rank < below { Order::Descending } else { Order::Ascending };
        let mut found = None;
        self.scan_from(order, &pivot, &mut |element, count| {
            let count = usize::try_from(count).map_err(|_| corrupt_row())?;
            if order == Order::Descending && element != pivot {
                below = below.checked_sub(count).ok_or_else(corrupt_row)?;
            }
            if (below..below + count).contains(&rank) {
                found = Some(element.to_vec());
            } else if order == Order::Ascending {
                below += count;
            }
            Ok(found.is_none())
        })?;
        (self.summary.pivot, self.summary.rows_below_pivot) =
            (found.ok_or_else(corrupt_row)?, below);
        Ok(self.summary.pivot.clone())
    }

    pub fn scan_from(&mut self, order: Order, from: &[u8], visit: &mut Visit<'_>) -> Result<()> {
        self.table.scan(&self.summary.prefix(order), &order.convert(from), &mut |key, count| {
            visit(&order.convert(key), decode_count(count)?)
        })
    }

    fn order(&self) -> Order {
        if let Query::Greatest = self.function.query { Order::Descending } else { Order::Ascending }
    }

    fn key(&self, order: Order, element: &[u8]) -> Vec<u8> {
        [self.summary.prefix(order), order.convert(element)].concat()
    }
}

/// The usual count of 1 takes no bytes.
fn decode_count(mut value: &[u8]) -> Result<i64> {
    if value.is_empty() { Ok(1) } else { take_i64(&mut value) }
}
