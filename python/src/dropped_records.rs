//! What readings that belong to no program left out: of a topic as a table, and of a file.
//!
//! Owns: where the last reading's counts stand until somebody asks, and that the log has them. They
//! come from threads that know nothing of Python.

use crate::log;
use crate::wait::lock;
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use std::sync::Mutex;
use wellhead::streams::run;

#[pyclass(name = "_Told", module = "wellhead._wellhead", frozen)]
pub struct Told {
    log_warnings: bool,
    last: Mutex<run::Told>,
}

impl Told {
    /// A reading has ended.
    pub fn store(&self, dropped: run::Told) {
        if self.log_warnings {
            dropped.entries().iter().for_each(|e| tracing::warn!("{e}"));
        }
        *lock(&self.last) = dropped;
    }
}

#[pymethods]
impl Told {
    /// `aloud`: the logger `wellhead` has it too.
    #[new]
    fn new(aloud: bool) -> Self {
        log::install_subscriber();
        Self { log_warnings: aloud, last: Mutex::default() }
    }
    /// As JSON.
    fn json(&self) -> PyResult<String> {
        serde_json::to_string(&*lock(&self.last)).map_err(|e| PyValueError::new_err(e.to_string()))
    }
}
