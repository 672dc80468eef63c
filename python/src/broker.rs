//! The native base of `wellhead.Broker`, the embedded broker.

use crate::log;
use crate::wait::{self, ForkGuard, lock};
use pyo3::prelude::*;
use std::path::PathBuf;
use std::sync::Mutex;

#[pyclass(name = "_Broker", module = "wellhead._wellhead", frozen)]
pub struct Broker {
    pub engine: Mutex<Option<ForkGuard<wellhead::Broker>>>,
    bootstrap: String,
    addresses: Vec<String>,
    registry: Option<String>,
    ingest: Option<String>,
}

#[pymethods]
impl Broker {
    /// Opens the data directory and starts. Waits for recovery.
    #[new]
    fn new(py: Python<'_>, data: PathBuf, properties: Vec<(String, String)>) -> PyResult<Self> {
        log::install_subscriber();
        let engine = wait::run_result(py, "", move || wellhead::Broker::open(&data, &properties))?;
        let bootstrap = engine.bootstrap_servers();
        let addresses = engine.listen_addrs().iter().map(ToString::to_string).collect();
        let registry = engine.registry_url();
        Ok(Self {
            ingest: engine.ingest_url(),
            engine: Mutex::new(Some(ForkGuard::new(engine))),
            bootstrap,
            addresses,
            registry,
        })
    }
    fn bootstrap_servers(&self) -> String {
        self.bootstrap.clone()
    }
    fn listen_addrs(&self) -> Vec<String> {
        self.addresses.clone()
    }
    fn registry_url(&self) -> Option<String> {
        self.registry.clone()
    }
    fn ingest_url(&self) -> Option<String> {
        self.ingest.clone()
    }
    fn closed(&self) -> bool {
        lock(&self.engine).is_none()
    }
    fn close(&self, py: Python<'_>) -> PyResult<()> {
        let Some(engine) = lock(&self.engine).take() else { return Ok(()) };
        if !engine.in_owning_process() {
            return Ok(()); // It belongs to the parent process; `ForkGuard` leaks it.
        }
        wait::run_result(py, "", move || engine.get().close())
    }
}
