//! The continuous back end: chooses the operators, keys and field names for a bound query.
//!
//! Store names are hashes of these choices, so the released ones never change.

mod aggregate;
mod block;
pub(super) mod clock;
mod join;
mod join_strategy;
mod optimizer;
mod over;
mod project;
mod queries;
mod relation;
mod scope;
mod select;
mod sets;
mod source;
mod time_bounds;
mod unnest;
mod window;
mod window_functions;

pub(super) use optimizer::query;
pub(super) use over::without_ranking_key;
pub(super) use relation::{Relation, output, upstream};

use super::Kind;
use crate::expr::Expr;
use crate::plan::Emit;
use serde::{Deserialize, Serialize};

/// The stream without records that gives a bounded query of constants its task.
pub(super) const NO_INPUT: &str = "__no_input";

/// Expressions with their names.
type Items = Vec<(String, Expr)>;

/// What a SELECT inherits from the statement and the queries around it.
#[derive(Clone, Copy, Default)]
pub(super) struct Context {
    /// What the statement writes.
    pub target: Option<Kind>,
    /// The grace period of windows that specify none.
    pub grace_ms: Option<i64>,
    /// The input ends, and only the last result counts. No operator may depend on arrival order.
    pub bounded: bool,
    /// The plan only gives the columns of a view, and does not run.
    pub describes: bool,
    /// Another query reads the result, so fields need not have the names of their columns.
    pub nested: bool,
    /// The result reaches the target through a join, an aggregate or a union.
    pub combined: bool,
    /// The result is a materialized view, which applies its own LIMIT.
    pub is_view: bool,
    /// A selected sum of `bigint` is an int, as the format or the column that receives it has.
    pub has_int_sums: bool,
    /// Two tables with different keys get a regular join.
    pub avoids_foreign_keys: bool,
    pub emit: Option<Emit>,
    pub ttl_ms: Option<i64>,
}

impl Context {
    /// Whether the result has to be a table.
    fn creates_table(self) -> bool {
        self.target == Some(Kind::Table) && !self.combined
    }
}

/// A set of optimizations. The default is that of an application that has recorded none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OptimizerVersion(pub u32);

impl OptimizerVersion {
    const CHEAPER_JOINS: OptimizerVersion = OptimizerVersion(1);
    /// What a new application gets.
    pub const NEWEST: OptimizerVersion = OptimizerVersion::CHEAPER_JOINS;

    pub fn is_default(&self) -> bool {
        self.0 == 0
    }
}
