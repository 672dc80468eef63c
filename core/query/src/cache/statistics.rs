//! The minimum and maximum of a chunk's time columns, as Parquet keeps them for a row group, and
//! the conditions that skip a chunk by them.

use crate::scan::Topic;
use arrow_arith::aggregate::{max, min};
use arrow_array::cast::AsArray;
use arrow_array::types::{Int64Type, TimestampMillisecondType};
use arrow_array::{ArrayRef, RecordBatch};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A condition that every wanted row meets: a time column lies in one of some closed intervals.
/// Null lies in none.
#[derive(Clone, Debug)]
pub(crate) struct TimeCondition {
    /// An index into the topic's fields.
    pub column: usize,
    pub intervals: Vec<(i64, i64)>,
}

/// The minimum and maximum by the index of each column in the topic's fields. None: the column has
/// only nulls, or the chunk has no rows.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Statistics(BTreeMap<usize, Option<(i64, i64)>>);

impl Statistics {
    /// Those of no rows.
    pub fn new(topic: &Topic, projection: &[usize]) -> Statistics {
        let times = projection.iter().filter(|column| topic.is_time(**column));
        Statistics(times.map(|column| (*column, None)).collect())
    }

    pub fn update(&mut self, projection: &[usize], batch: &RecordBatch) {
        assert_eq!(projection.len(), batch.num_columns());
        for (column, values) in projection.iter().zip(batch.columns()) {
            if let Some(known) = self.0.get_mut(column)
                && let Some((low, high)) = min_max(values)
            {
                *known = Some(known.map_or((low, high), |(a, b)| (a.min(low), b.max(high))));
            }
        }
    }

    /// Whether no row can meet all the conditions.
    pub fn excludes(&self, conditions: &[TimeCondition]) -> bool {
        conditions.iter().any(|TimeCondition { column, intervals }| match self.0.get(column) {
            None => false,
            Some(None) => true,
            Some(Some((min, max))) => intervals.iter().all(|(low, high)| max < low || high < min),
        })
    }
}

fn min_max(values: &ArrayRef) -> Option<(i64, i64)> {
    let ints = match values.as_primitive_opt::<TimestampMillisecondType>() {
        Some(times) => times.reinterpret_cast(),
        None => values.as_primitive::<Int64Type>().clone(),
    };
    min(&ints).zip(max(&ints))
}
