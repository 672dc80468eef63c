//! One-off queries over the current contents of topics, tables and files.
//!
//! [`Program::new`] binds a query, and `translate` turns its plan into SQL for DataFusion.
//! `wellhead-datafusion` registers the program's `input` tables and its functions, and passes the
//! rows to `output` or `export`. This crate does not depend on DataFusion, so it builds quickly.
//!
//! `scan`, `decode` and `latest` read topics as columns, and `cache` keeps those on disk, with
//! the statistics by which a scan skips chunks.

pub mod cache;
mod catalog;
pub mod csv_line;
pub mod decode;
pub mod executor;
pub mod export;
pub mod function;
pub mod input;
pub mod latest;
pub mod output;
mod program;
pub mod scan;
mod translate;
pub mod warnings;
mod window_bounds;

pub use program::{Program, Request};
pub use wellhead_base::cancellation::Cancellation;
