//! The token with which `wellhead/_interrupt.py` stops a query or a scan.

use pyo3::prelude::*;
#[cfg(feature = "full")]
pub use wellhead_query as token;

/// A build without one-off SQL does not link that crate, but still scans topics.
#[cfg(not(feature = "full"))]
#[path = "../../core/query/src/cancellation.rs"]
pub mod token;

#[pyclass(name = "_Cancellation", module = "wellhead._wellhead", frozen)]
pub struct Cancellation(pub token::Cancellation);

#[pymethods]
impl Cancellation {
    #[new]
    fn new() -> Self {
        Self(token::Cancellation::default())
    }
    fn cancel(&self) {
        self.0.cancel();
    }
    fn reset(&self) {
        self.0.reset();
    }
}
