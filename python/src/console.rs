//! The native base of `wellhead.Console`.

use crate::broker::{Broker, Engine};
use crate::errors;
use crate::wait::{self, ForkGuard, lock};
use pyo3::prelude::*;
use std::sync::Mutex;
use wellhead_base::{Code, Error};
use wellhead_commands::console::{self, NodeConsole};

#[pyclass(name = "_Console", module = "wellhead._wellhead", frozen)]
pub struct Console {
    server: Mutex<Option<ForkGuard<console::Console>>>,
    url: String,
}

#[pymethods]
impl Console {
    #[new]
    fn new(broker: &Broker, listen: String, write: bool, hosts: Vec<String>) -> PyResult<Self> {
        let engine = lock(&broker.engine);
        let closed = || errors::raise(&Error::new(Code::STATE, "the broker is closed"));
        let engine = engine.as_ref().ok_or_else(closed)?;
        engine.check("broker")?;
        let options =
            NodeConsole { console: Some(listen), console_write: write, console_host: hosts };
        let server = match engine.get() {
            Engine::Exclusive(broker) => options.start(broker),
            Engine::Shared(broker) => options.start_shared(broker),
        };
        let server = server.map_err(|e| errors::raise(&e))?;
        let url = server.iter().map(console::Console::url).collect();
        Ok(Self { server: Mutex::new(server.map(ForkGuard::new)), url })
    }
    fn url(&self) -> &str {
        &self.url
    }
    fn close(&self, py: Python<'_>) -> PyResult<()> {
        let server = lock(&self.server).take().filter(ForkGuard::in_owning_process);
        server.map_or(Ok(()), |server| wait::run(py, move || drop(server)))
    }
}
