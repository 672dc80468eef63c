//! The built-in executor of one-off queries: runs a `wellhead_query::Program` in DataFusion. No
//! other crate uses DataFusion, so `make quick` and the first tier of tests do not build it.

mod batches;
mod engine;
mod errors;
mod estimates;
mod execution;
mod files;
mod functions;
#[doc(hidden)]
pub mod session;
mod table;

pub use engine::{Engine, QueryResult};
