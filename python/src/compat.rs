//! Gives the package's Python code the cases of `WELLHEAD_COMPAT`.

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use wellhead_base::compat::{self, Case};

/// Whether the [`Case`] with this name has the behaviour of release 0.3.
#[pyfunction]
pub fn _is_restored(case: &str) -> PyResult<bool> {
    compat::check().map_err(|e| crate::errors::raise(&e))?;
    Case::named(case)
        .map(Case::is_restored)
        .ok_or_else(|| PyValueError::new_err(format!("{} has no case {case:?}", compat::VARIABLE)))
}
