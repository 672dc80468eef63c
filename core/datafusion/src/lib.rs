//! The built-in engine of one-off queries: DataFusion with our tables, functions and optimizer
//! rules. No other crate uses DataFusion, so the wheel and the first tier of tests do not build it.

mod batches;
mod columns;
mod copy;
mod engine;
mod errors;
mod estimates;
mod files;
mod functions;
mod generators;
mod json_order;
mod parquet;
mod percentile;
mod rules;
#[cfg(test)]
mod semantics_tests;
#[doc(hidden)]
pub mod session;
mod sums;
mod table;
mod windows;

pub use engine::{Engine, QueryResult};
