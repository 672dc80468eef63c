//! What the binder needs to know about relations, user-defined functions and the executor.

use crate::SqlType;
use crate::plan::TableOptions;
use wellhead_base::Result;
use wellhead_expr::expr::Signature;

pub trait Catalog {
    /// Resolves a name in FROM. The parts of a dotted name are joined with dots.
    fn relation(&self, name: &str, options: &TableOptions) -> Result<Relation>;

    fn user_function(&self, _name: &str) -> Option<Signature> {
        None
    }

    /// Whether the executor never evaluates a row again to retract it, as `random()` requires.
    fn evaluates_rows_once(&self) -> bool {
        false
    }

    /// Whether a sum of `bigint` is computed as an int, and only then cast to its `numeric`.
    fn has_int_sums(&self) -> bool {
        false
    }

    /// Whether the plan will have its timestamps as text, which each scan must then normalize, and
    /// groups intervals and JSON by their text. That continues the state of a query of 0.5.0.
    fn has_text_times(&self) -> bool {
        false
    }
}

#[derive(Clone, Debug)]
pub struct Relation {
    /// As the catalog spells it.
    pub name: String,
    pub kind: RelationKind,
    /// The stored columns, key first. A view has none.
    pub columns: Vec<(String, SqlType)>,
    pub key_len: usize,
    /// The columns that are a `timestamptz`.
    pub instants: Vec<String>,
    /// The columns that `*` lists, in that order. None: all of them.
    pub listed: Option<Vec<String>>,
    /// The query of a view, or the one that adds computed columns to the stored ones.
    pub definition: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelationKind {
    Stream,
    Table,
    View,
    /// A file or data frame, which has no record metadata.
    External,
}
