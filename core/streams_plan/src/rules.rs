//! What null keys, empty input and several matches mean to an operator.

use arrow_array::{Array, ArrayRef};
use serde::{Deserialize, Serialize};

/// How an operator treats null keys and empty input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rules {
    /// The builder APIs: a key of only nulls is no key, and other nulls in keys are equal.
    KafkaStreams,
    /// SQL: null is a group and a table's key, but matches nothing in a join. An aggregate without
    /// groups always has a row.
    Standard,
}

/// Whether all key columns are null in a row: Kafka's null key.
#[inline]
pub fn null_key(columns: &[ArrayRef], row: usize) -> bool {
    !columns.is_empty() && columns.iter().all(|c| c.is_null(row))
}

impl Rules {
    /// Whether a table or an aggregate skips a row for its key.
    #[inline]
    pub fn skips(self, key: &[ArrayRef], row: usize) -> bool {
        self == Rules::KafkaStreams && null_key(key, row)
    }

    /// Whether a row has no partner in a join because of the nulls in its key.
    #[inline]
    pub fn never_matches(self, key: &[ArrayRef], row: usize) -> bool {
        match self {
            Rules::KafkaStreams => null_key(key, row),
            Rules::Standard => key.iter().any(|column| column.is_null(row)),
        }
    }
}

/// The extension of an unbounded join.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JoinRules {
    /// The positions of the key columns that are compared by IS NOT DISTINCT FROM.
    pub null_safe: Vec<usize>,
    pub matches: Matches,
}

/// Which of a left row's matches are in the result.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Matches {
    #[default]
    All,
    /// A mark join: each left row appears once, and `HAS_SIDE` says whether it has a match.
    Exists,
    /// The row whose column `right` is nearest to the column `left`: below it if `earlier`, else
    /// above it, and not equal to it if `strict`.
    AsOf { left: String, right: String, earlier: bool, strict: bool },
}
