//! One-off queries over the current contents of topics, tables and files.
//!
//! `scan`, `decode` and `latest` read topics as columns. `tree` rewrites a query to standard SQL,
//! `window_bounds` assigns windows, and `warnings` collects unreadable rows. The Python package
//! uses these with its own DataFusion. The feature `sql` adds `engine`, the built-in DataFusion,
//! with its tables, functions and optimizer rules. `cache` keeps decoded columns on disk.

#[cfg(feature = "sql")]
mod batches;
pub mod cache;
#[cfg(feature = "sql")]
mod columns;
#[cfg(feature = "sql")]
mod copy;
pub mod decode;
mod dialects;
#[cfg(feature = "sql")]
mod engine;
#[cfg(feature = "sql")]
mod errors;
#[cfg(feature = "sql")]
mod estimates;
#[cfg(feature = "sql")]
mod files;
pub mod formulas;
#[cfg(feature = "sql")]
mod functions;
#[cfg(feature = "sql")]
mod generators;
#[cfg(feature = "sql")]
mod json_order;
pub mod latest;
pub mod limits;
mod nodes;
#[cfg(feature = "sql")]
mod parquet;
#[cfg(feature = "sql")]
mod percentile;
#[cfg(feature = "sql")]
mod rules;
pub mod scan;
#[cfg(all(test, feature = "sql"))]
mod semantics_tests;
#[cfg(feature = "sql")]
mod sums;
#[cfg(feature = "sql")]
mod table;
pub mod tree;
mod using;
pub mod walk;
pub mod warnings;
pub mod window_bounds;
#[cfg(feature = "sql")]
mod windows;

#[cfg(feature = "sql")]
pub use engine::{Engine, QueryResult};
