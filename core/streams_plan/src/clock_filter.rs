//! The plan node that compares rows with the wall clock (Materialize's temporal filter).

use crate::expr::Expr;
use crate::types::{Field, Schema, Type};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

/// The table of the rows whose `value` compares with `bound` at the current time. Rows enter and
/// leave it as time passes. The rows of a stream get the key column [`crate::ROW_ID`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClockFilter {
    pub value: Expr,
    pub comparison: Comparison,
    /// It has the type of `value`, and reads only [`ClockFilter::NOW`].
    pub bound: Expr,
    /// The rows that pass at any time.
    pub exempt: Option<Expr>,
    /// The bound never falls below the value that it had this long ago. So the rows below that
    /// value need not be stored. None: it may return to any value.
    pub setback_ms: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Comparison {
    #[serde(rename = "<")]
    Less,
    #[serde(rename = "<=")]
    AtMost,
    #[serde(rename = "=")]
    Equal,
    #[serde(rename = ">=")]
    AtLeast,
    #[serde(rename = ">")]
    Greater,
}

impl ClockFilter {
    pub const NOW: &str = "_now";

    /// The input of `bound`.
    pub fn clock_schema() -> Arc<Schema> {
        Schema::new(vec![Field::new(Self::NOW, Type::Timestamp)], 0).expect("it has one column")
    }
}

impl Comparison {
    pub const ALL: [Comparison; 5] =
        [Self::Less, Self::AtMost, Self::Equal, Self::AtLeast, Self::Greater];

    pub fn symbol(self) -> &'static str {
        ["<", "<=", "=", ">=", ">"][self as usize]
    }

    /// The same condition with its operands swapped.
    #[must_use]
    pub fn swapped(self) -> Comparison {
        Self::ALL[Self::ALL.len() - 1 - self as usize]
    }

    /// Whether it holds for the values below the bound.
    pub fn passes_lower_values(self) -> bool {
        matches!(self, Self::Less | Self::AtMost)
    }
}

impl fmt::Display for ClockFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.value, self.comparison.symbol(), self.bound)?;
        self.exempt.iter().try_for_each(|exempt| write!(f, " OR {exempt}"))
    }
}
