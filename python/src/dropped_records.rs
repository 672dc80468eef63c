//! Stores and logs the dropped-record report of the last scan of a topic. Scans may finish on
//! non-Python threads.

use crate::log;
use crate::wait::lock;
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use std::collections::HashSet;
use std::sync::Mutex;
use wellhead::streams::run;

#[pyclass(name = "_Told", module = "wellhead._wellhead", frozen)]
pub struct ScanReport {
    last: Mutex<run::DroppedRecords>,
    /// The warnings of the current query, which may scan its table several times.
    logged: Mutex<HashSet<String>>,
}

impl ScanReport {
    /// Stores the report of a finished scan.
    pub fn store(&self, dropped: run::DroppedRecords) {
        for line in dropped.entries().iter().map(ToString::to_string) {
            if lock(&self.logged).insert(line.clone()) {
                tracing::warn!("{line}");
            }
        }
        self.update(dropped);
    }
    /// Stores the report of a running scan. After a LIMIT, an engine may return its result before
    /// it drops the reader.
    pub fn update(&self, dropped: run::DroppedRecords) {
        *lock(&self.last) = dropped;
    }
}

#[pymethods]
impl ScanReport {
    #[new]
    fn new() -> Self {
        log::install_subscriber();
        Self { last: Mutex::default(), logged: Mutex::default() }
    }
    fn begin_query(&self) {
        lock(&self.logged).clear();
    }
    /// As JSON.
    fn json(&self) -> PyResult<String> {
        serde_json::to_string(&*lock(&self.last)).map_err(|e| PyValueError::new_err(e.to_string()))
    }
}
