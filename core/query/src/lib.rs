//! Questions: SELECT over what topics, tables and files hold now.
//!
//! `scan`, `decode` and `latest` read topics as columns, `tree` puts a question into words that any
//! engine of SQL knows, `panes` says which windows a row is in, `walk` looks at a question's tree
//! and `nodes` makes its parts, `using` has the columns that joins share, `told` is what an answer
//! left out: these need no engine. With the feature `sql` there is one: `engine` (DataFusion), its
//! `columns` and `errors` as ours, `table` (topics as its tables), `functions` (our functions,
//! operators and types), `sums` (of whole numbers), `windows` (HOP and the like), `rules` (what its
//! optimizer may do). Files are `parquet`'s or `files`', and `copy` writes them.

#[cfg(feature = "sql")]
mod batches;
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
mod files;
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
