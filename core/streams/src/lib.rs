//! A columnar stream processing engine for any Kafka-compatible cluster.
//!
//! An application builds a topology with [`build`] or [`sql`], registers its callbacks in
//! [`ops::Functions`], and starts it with [`run`]. [`TestDriver`] runs it without a broker.
//!
//! - `plan`: the topology as data, with validation and store naming.
//! - `ops`, `agg`, `state`: operators, aggregate functions and state stores.
//! - `engine`: tasks, watermarks and the commit barrier.
//! - `evolve`: state migration after a topology change.
//! - `dropped`: the report of late, unreadable and skipped records.
//! - `types`, `chunk`, `headers`, `calendar`, `expr`: re-exported from `wellhead-expr`.
//! - `format`, `registry`: re-exported from `wellhead-formats`.
//!
//! Only `run` uses a broker or a clock; the modules below it take input and time as arguments.
//! Hidden modules are public for the bindings and benchmarks, and are not a stable API.

#[doc(hidden)]
mod advice;
pub mod agg;
pub mod build;
mod dead_letters;
pub mod driver;
pub mod dropped;
mod engine;
mod evolve;
#[doc(hidden)]
pub mod keys;
pub mod limits;
pub mod ops;
pub mod plan;
mod row_version;
pub mod run;
mod search_steps;
mod source_schema;
pub mod sql;
#[doc(hidden)]
pub mod state;
#[deprecated(since = "0.3.0", note = "use `dropped`")]
pub mod told;

/// The Arrow crates in the version that the engine uses, for user-defined functions.
pub mod arrow {
    pub use {
        arrow_arith, arrow_array, arrow_buffer, arrow_cast, arrow_ord, arrow_schema, arrow_select,
        arrow_string,
    };
}

/// The Arrow types that are needed to read results.
pub mod array {
    pub use arrow_array::cast::AsArray;
    pub use arrow_array::types::{Float64Type, Int64Type, TimestampMillisecondType};
    pub use arrow_array::{Array, ArrayRef, RecordBatch};
}

pub use chunk::{Chunk, Op};
pub use driver::TestDriver;
#[doc(hidden)]
pub use engine::Engine;
#[doc(hidden)]
pub use evolve::edit;
pub use expr::{Expr, Scalar};
pub use format::Format;
#[doc(inline)]
pub use keys::Keys;
pub use plan::Plan;
#[doc(hidden)]
pub use row_version::RowVersion;
pub use types::{Field, Schema, Type};
pub use wellhead_base::{Code, Error, Result};
pub use wellhead_expr::Decimal;
use wellhead_expr::decimal;
#[doc(inline)]
pub use wellhead_expr::{calendar, chunk, expr, headers, types};
#[doc(hidden)]
pub use wellhead_expr::{limits::LimitScope, logical};
#[doc(hidden)]
pub use wellhead_formats::topic_schema;
#[doc(inline)]
pub use wellhead_formats::{format, registry};

#[cfg(test)]
mod spill_tests;
#[cfg(test)]
mod test_topologies;
#[cfg(test)]
mod tests;
