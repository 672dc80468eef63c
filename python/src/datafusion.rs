//! The engine of one-off queries. A module without the feature `sql` has only the streams engine.

use pyo3::prelude::*;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

static IS_USED: AtomicBool = AtomicBool::new(true);

#[cfg(feature = "sql")]
pub fn register() {
    wellhead_session::set_engine_factory(|options| {
        IS_USED.load(Relaxed).then(|| wellhead_datafusion::session::start(options)).transpose()
    });
}

/// Lets one build test both engines. A connection keeps the one of its first query. Returns whether
/// the module has DataFusion.
#[pyfunction]
pub fn _use_datafusion(is_used: bool) -> bool {
    IS_USED.store(is_used, Relaxed);
    cfg!(feature = "sql")
}
