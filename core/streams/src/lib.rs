//! Stream processing over any Kafka-protocol log: a plan of operators, run by tasks over columns.
//!
//! - `types`, `chunk`, `decimal`, `headers`: columns. `expr`: expressions over them.
//! - `format`: bytes of records to columns and back.
//! - `plan`: what is to be done, checked and named; `build` and `sql` make one.
//! - `ops`, `agg`, `state`: how it is done. `told`: what became of rows that are in no answer.
//! - `evolve`: how stores are migrated when a program is edited.
//! - `engine`: tasks, time and the commit barrier. `driver`: the engine without a broker, for
//!   tests.
//!
//! All of these take time and input as arguments, and none names `run` or the client: `run` alone
//! talks to a broker and looks at a clock, and `registry` to a schema registry.
//!
//! A program needs `build`, `run`, `ops::Functions` and the names at the top. The modules that the
//! manual hides are public for the bindings and the benchmarks.

#[doc(hidden)]
pub mod agg;
mod avro_schema;
pub mod build;
pub mod calendar;
pub mod chunk;
mod decimal;
pub mod driver;
mod engine;
mod evolve;
pub mod expr;
pub mod format;
pub mod headers;
#[doc(hidden)]
pub mod keys;
pub mod limits;
pub mod ops;
pub mod plan;
pub mod registry;
pub mod run;
mod search_steps;
pub mod sql;
#[doc(hidden)]
pub mod state;
pub mod told;
pub mod types;

/// The crates of Arrow that columns are made of, in the version that this one takes: a function of
/// a program needs no others.
pub mod arrow {
    pub use {
        arrow_arith, arrow_array, arrow_buffer, arrow_cast, arrow_ord, arrow_schema, arrow_select,
        arrow_string,
    };
}

/// The columns' own types, for those who look at results without a dependency on Arrow of theirs.
pub mod array {
    pub use arrow_array::cast::AsArray;
    pub use arrow_array::types::{Float64Type, Int64Type, TimestampMillisecondType};
    pub use arrow_array::{Array, ArrayRef, RecordBatch};
}

pub use chunk::{Chunk, Op};
pub use decimal::Decimal;
pub use driver::TestDriver;
#[doc(hidden)]
pub use engine::Engine;
pub use expr::{Expr, Scalar};
pub use format::Format;
#[doc(inline)]
pub use keys::Keys;
pub use plan::Plan;
pub use types::{Field, Schema, Type};
pub use wellhead_base::{Code, Error, Result};

#[cfg(test)]
mod tests;
