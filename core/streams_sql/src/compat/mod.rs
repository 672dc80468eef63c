//! Converts between the syntax tree of `wellhead_sql` and the public one, which programs can
//! construct, edit and execute.
//!
//! The public types cannot gain fields, so they are only a view of the parsed tree. An expression
//! without a public form, such as a subquery, appears as a call of `_expression`.
//!
//! Our own crates use the private tree. Outside their `compat` modules they need only what is
//! frozen in terms of the public one: [`recorded`] and `is_basic`. `tests/tidy.rs` checks that.

pub mod clauses;
mod display;
#[cfg(test)]
mod edit_tests;
mod edits;
mod execute;
mod input_edits;
mod join_keys;
mod query;
pub mod recorded;
mod statement;
pub mod stored;
#[cfg(test)]
mod tests;
mod types;

pub(crate) use query::is_basic;
pub use statement::{parse, parse_one, parse_script, parse_with_positions};
pub use types::{Column, From, Item, Join, Query, QueryPositions, Statement, Windowed};
