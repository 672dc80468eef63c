//! The calls that are not built-in scalar functions.

use super::ColumnId;
use crate::Position;
pub use wellhead_expr::expr::modifiers::SortKey;
use wellhead_expr::expr::{Expr, Scalar};

#[derive(Clone, Debug)]
pub struct Aggregate {
    pub id: ColumnId,
    pub call: AggregateCall,
    pub position: Position,
}

/// A call of an aggregate function. `topk` and `arg_max` are expressed by its clauses.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AggregateCall {
    /// One of `aggregate::FUNCTIONS`.
    pub function: String,
    /// Empty for `count(*)`. A percentile has the value, then the fraction.
    pub args: Vec<Expr>,
    /// False for `count_distinct`, `sum_distinct` and `mean_distinct`.
    pub distinct: bool,
    pub filter: Option<Expr>,
    /// Empty where the order cannot matter.
    pub order_by: Vec<SortKey>,
    pub limit: Option<u32>,
    pub ignore_nulls: bool,
    /// The scale of a mean of decimals, unless it is the default. A sum of ints that has it is a
    /// decimal of that precision.
    pub scale: Option<u8>,
}

/// A call with OVER.
#[derive(Clone, Debug)]
pub struct WindowCall {
    pub id: ColumnId,
    pub function: WindowFunction,
    pub partition_by: Vec<Expr>,
    pub order_by: Vec<SortKey>,
    /// The default is RANGE from unbounded to the current row; without ORDER BY, to unbounded.
    pub frame: Frame,
    pub position: Position,
}

#[derive(Clone, Debug, PartialEq)]
pub enum WindowFunction {
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
    Ntile(i64),
    /// `lead` has a negative offset.
    Lag {
        value: Expr,
        offset: i64,
        default: Option<Expr>,
        ignore_nulls: bool,
    },
    NthValue {
        value: Expr,
        n: i64,
        ignore_nulls: bool,
    },
    /// Also `first_value` and `last_value`, as `first` and `last`.
    Aggregate(AggregateCall),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Frame {
    pub units: FrameUnits,
    pub start: FrameBound,
    pub end: FrameBound,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameUnits {
    Rows,
    Range,
    Groups,
}

/// An offset is not negative. It is an int, except in a RANGE, where it can be a float. Over a
/// time or date it is milliseconds, or the text of an interval with months.
#[derive(Clone, Debug, PartialEq)]
pub enum FrameBound {
    Unbounded,
    Preceding(Scalar),
    CurrentRow,
    Following(Scalar),
}

/// `unnest(list)` in a select list.
#[derive(Clone, Debug)]
pub struct UnnestCall {
    pub id: ColumnId,
    /// It may read the element of an earlier call.
    pub list: Expr,
    pub position: Position,
}
