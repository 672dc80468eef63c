//! The streams engine: it runs a physical plan on batches of records.
//!
//! It has no broker and no clock, and takes input and time as arguments. `wellhead-streams` drives
//! it, and re-exports the names that programs may use.
//!
//! - `ops`, `agg`, `state`: operators, aggregate functions and state stores.
//! - `engine`: tasks, watermarks and the commit barrier.
//! - `erasure`: what an event store's erasure does to a stream.
//! - `evolve`: state migration after a topology change.
//! - `dropped`, `dead_letters`: late, unreadable and skipped records.
//! - `compat`: the interfaces and formats of earlier releases.
//! - `driver`: runs a plan in a test.

pub mod advice;
pub mod agg;
pub mod compat;
pub mod dead_letters;
pub mod driver;
pub mod dropped;
pub mod engine;
mod erasure;
pub mod evolve;
pub mod keys;
pub mod ops;
mod row_version;
mod search_steps;
pub mod state;
pub mod test_limits;
#[cfg(any(test, feature = "test-util"))]
pub mod test_plans;

pub use driver::TestDriver;
pub use row_version::RowVersion;

use wellhead_expr::{chunk, decimal, expr, headers, types};
use wellhead_formats::format;
use wellhead_streams_plan::{self as plan, limits};
#[cfg(test)]
use {
    chunk::Chunk,
    expr::Expr,
    format::Format,
    keys::Keys,
    plan::Plan,
    types::{Schema, Type},
    wellhead_base::{Code, Result},
    wellhead_expr::Decimal,
    wellhead_streams_sql::build,
};

#[cfg(test)]
mod spill_tests;
#[cfg(test)]
mod test_topologies;
#[cfg(test)]
mod tests;
