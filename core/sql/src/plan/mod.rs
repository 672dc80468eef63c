//! The typed relational plan: a tree of query blocks, as in Starburst's query graph model and
//! PostgreSQL's query tree.
//!
//! Names are resolved, and every column has a [`ColumnId`] that is unique in its statement. A
//! scalar is an `Expr` over physical types that reads columns by id. Aggregates, window
//! functions, subqueries and `unnest()` are listed in their block, and scalars read their results
//! as columns. An outer reference is a column that an enclosing block defines.

mod calls;
mod columns;
mod display;
mod from;
mod query;
mod scalars;
mod visit;

pub use calls::{
    Aggregate, AggregateCall, Frame, FrameBound, FrameUnits, SortKey, UnnestCall, WindowCall,
    WindowFunction,
};
pub use columns::{Column, ColumnId, Columns};
pub use from::{
    FromItem, Join, JoinKind, METADATA, Scan, Source, TableOptions, WindowTable, WindowTableKind,
};
pub use query::{
    Body, Distinct, Emit, GroupBy, GroupKey, GroupWindow, Item, Located, Naming, Query, Select,
    SetOperation, SetOperator, Subquery, SubqueryKind, TimeWindow, WINDOW_MS_MAX,
    WINDOWS_PER_ROW_MAX,
};
pub use scalars::{
    arguments, conjunction, conjuncts, is_volatile, is_volatile_call, reads_clock, rewrite,
};

use crate::Position;

/// A bound statement.
#[derive(Clone, Debug)]
pub struct BoundQuery {
    pub query: Query,
    pub columns: Columns,
    /// It calls `now()` or the like. `PROCTIME()`, which marks a lookup, does not count.
    pub reads_clock: bool,
    pub position: Position,
    /// Where the result may not be what its author expects.
    pub warnings: Vec<String>,
}
