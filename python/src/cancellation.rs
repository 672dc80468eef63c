//! The token with which `wellhead/_interrupt.py` stops a query or a scan.

use pyo3::prelude::*;

#[pyclass(name = "_Cancellation", module = "wellhead._wellhead", frozen)]
pub struct Cancellation(pub wellhead_query::Cancellation);

#[pymethods]
impl Cancellation {
    #[new]
    fn new() -> Self {
        Self(wellhead_query::Cancellation::default())
    }
    fn cancel(&self) {
        self.0.cancel();
    }
    fn reset(&self) {
        self.0.reset();
    }
}
