//! Converts errors to and from DataFusion.

use datafusion::common::DataFusionError;
use wellhead_base::Error;
use wellhead_query::executor::execution_error;
use wellhead_streams_sql::OneOffQuery;
use wellhead_streams_sql::memory::MemoryLimit;

/// Wraps an error; [`user_error`] unwraps it.
pub fn external(e: Error) -> DataFusionError {
    DataFusionError::External(Box::new(e))
}

pub fn user_error(e: &DataFusionError, q: &OneOffQuery, limit: MemoryLimit) -> Error {
    let ours = match e.find_root() {
        DataFusionError::External(inner) => inner.downcast_ref::<Error>().cloned(),
        _ => None,
    };
    execution_error(ours, &e.find_root().strip_backtrace(), q, limit)
}
