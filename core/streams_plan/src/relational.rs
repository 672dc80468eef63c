//! The plan nodes of ranking, OVER windows, unbounded joins and UNNEST.

use super::{Agg, How, WindowFrame};
use crate::expr::Expr;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The key column that numbers the rows of a ranked partition, unless a row number is selected.
pub const POSITION: &str = "_position";
/// The key column that identifies a row of an unbounded join whose result is a table.
pub const ROW_ID: &str = "_row_id";

/// One key of an ORDER BY.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OrderBy {
    pub expr: Expr,
    #[serde(default)]
    pub descending: bool,
    #[serde(default)]
    pub nulls_first: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RankFunction {
    /// 1, 2, 3, also for ties.
    #[default]
    RowNumber,
    /// 1, 1, 3.
    Rank,
    /// 1, 1, 2.
    DenseRank,
}

/// Top-N: a table of the first rows of each partition, keyed by partition and position.
///
/// If `by` includes a bound of tumbling or hopping windows, the state ends with each window.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Rank {
    /// The partitioning columns.
    pub by: Vec<String>,
    /// Empty: a stream's latest arrival is first.
    pub order: Vec<OrderBy>,
    pub function: RankFunction,
    /// The greatest rank in the result. Only tables and windows can be ranked without one.
    pub limit: Option<u32>,
    /// The output column for the rank.
    pub column: Option<String>,
    /// Window functions over the rows of the result.
    pub columns: Vec<(String, OverFunction)>,
    /// A partition is forgotten after this much event time without a row.
    pub ttl_ms: Option<i64>,
    pub grace_ms: i64,
    /// Emits each window once, when it closes. Final input implies it.
    pub emit_final: bool,
}

/// Adds window functions to each row of a stream, computed from its partition's earlier rows.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Over {
    /// The partitioning columns.
    pub by: Vec<String>,
    /// The event time, then any keys that break ties. Empty: the order of arrival.
    pub order: Vec<OrderBy>,
    pub columns: Vec<(String, OverFunction)>,
    /// Keeps only this many rows of each partition. 1 deduplicates.
    pub limit: Option<u32>,
    /// A partition starts again after this much event time without an emitted row.
    pub ttl_ms: Option<i64>,
    /// How long rows wait for earlier ones.
    pub grace_ms: i64,
}

/// A window function.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum OverFunction {
    RowNumber,
    Rank,
    DenseRank,
    /// The value `offset` rows earlier. A negative offset is LEAD, which needs a [`Rank`].
    Lag {
        expr: Expr,
        #[serde(default = "one")]
        offset: i64,
        #[serde(default)]
        default: Option<Expr>,
    },
    Aggregate {
        agg: Agg,
        frame: Frame,
    },
    /// This function and the following ones need a [`Rank`].
    PercentRank,
    CumeDist,
    Ntile {
        buckets: u32,
    },
    /// An aggregate over any frame.
    Framed {
        agg: Agg,
        frame: WindowFrame,
    },
    /// The frame's n-th value from 1, or from its end if `n` is negative.
    NthValue {
        expr: Expr,
        n: i64,
        ignore_nulls: bool,
        frame: WindowFrame,
    },
}

/// The rows that an aggregate covers. None is UNBOUNDED PRECEDING.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Frame {
    /// Up to the current row.
    Rows { preceding: Option<u32> },
    /// Up to the last row that ties with the current one.
    Range { preceding_ms: Option<i64> },
    /// The whole partition, which needs a [`Rank`].
    Partition,
}

/// Joins streams or tables by their keys, without a time window (Flink's regular join).
///
/// An inner join of append-only inputs is a stream. Any other result is a table, whose key is the
/// join key and [`ROW_ID`]. If the key includes a window bound, the state ends with each window.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct UnboundedJoin {
    pub how: How,
    /// A further condition for a match, over the joined columns.
    pub condition: Option<Expr>,
    /// Rows match only if their event times differ by at most this much.
    pub ttl_ms: Option<i64>,
    pub grace_ms: i64,
    /// The prefix for right columns whose names collide with left ones.
    pub prefix: String,
}

/// Replaces list columns by their elements, one row per position. Shorter lists are padded with
/// nulls.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Unnest {
    pub columns: Vec<String>,
    /// A new column for the position, from 1. A table needs it, as the last column of its key.
    pub ordinality: Option<String>,
    /// A row without elements is kept, with nulls.
    pub outer: bool,
}

impl Default for UnboundedJoin {
    fn default() -> Self {
        let prefix = right_prefix();
        UnboundedJoin { how: How::Inner, condition: None, ttl_ms: None, grace_ms: 0, prefix }
    }
}

fn one() -> i64 {
    1
}

impl Rank {
    /// Whether a partition has at most one row, so that the key needs no position.
    #[doc(hidden)]
    pub fn is_single_row(&self) -> bool {
        (self.function, self.limit) == (RankFunction::RowNumber, Some(1))
    }

    /// Whether the rank is the position in the key, and not a value column.
    #[doc(hidden)]
    pub fn rank_is_key(&self) -> bool {
        self.function == RankFunction::RowNumber && !self.is_single_row()
    }
}

impl Over {
    /// Whether a row must wait for all rows of its own timestamp.
    #[doc(hidden)]
    pub fn waits_for_peers(&self) -> bool {
        let reads_peers = |(_, function): &(String, OverFunction)| match function {
            OverFunction::Aggregate { frame, .. } => !matches!(frame, Frame::Rows { .. }),
            other => matches!(other, OverFunction::Rank | OverFunction::DenseRank),
        };
        self.order.len() > 1 || self.order.len() == 1 && self.columns.iter().any(reads_peers)
    }

    /// How far the watermark must be past a row before the row is emitted.
    #[doc(hidden)]
    pub fn delay_ms(&self) -> i64 {
        let delay = self.grace_ms.saturating_add(self.waits_for_peers().into());
        if self.order.is_empty() { 0 } else { delay }
    }

    /// The longest frame, if every function has one that is bounded in time.
    pub(crate) fn range_ms(&self) -> Option<i64> {
        let ranges = self.columns.iter().map(|(_, function)| match function {
            OverFunction::Aggregate { frame: Frame::Range { preceding_ms }, .. } => *preceding_ms,
            _ => None,
        });
        ranges.collect::<Option<Vec<_>>>()?.into_iter().max().filter(|_| self.limit.is_none())
    }
}

impl OverFunction {
    /// Whether it is evaluated row by row, and not over a whole partition.
    pub(crate) fn is_incremental(&self) -> bool {
        matches!(
            self,
            Self::RowNumber
                | Self::Rank
                | Self::DenseRank
                | Self::Lag { .. }
                | Self::Aggregate { .. }
        )
    }

    #[doc(hidden)]
    pub fn expressions(&self) -> Vec<&Expr> {
        match self {
            OverFunction::Lag { expr, default, .. } => [expr].into_iter().chain(default).collect(),
            OverFunction::Aggregate { agg, .. } => agg.arg.iter().collect(),
            OverFunction::Framed { agg, frame } => agg.arg.iter().chain(frame.values()).collect(),
            OverFunction::NthValue { expr, frame, .. } => {
                [expr].into_iter().chain(frame.values()).collect()
            }
            _ => Vec::new(),
        }
    }
}

impl Frame {
    /// Whether rows leave the frame again.
    #[doc(hidden)]
    pub fn slides(self) -> bool {
        matches!(self, Frame::Rows { preceding: Some(_) } | Frame::Range { preceding_ms: Some(_) })
    }
}

impl fmt::Display for OrderBy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.expr, if self.descending { " DESC" } else { "" })
    }
}

pub(crate) fn right_prefix() -> String {
    "right_".to_owned()
}
