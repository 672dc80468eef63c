//! The native base of `wellhead.Broker`, the embedded broker.

use crate::log;
use crate::wait::{self, ForkGuard, lock};
use pyo3::prelude::*;
use std::path::PathBuf;
use std::sync::Mutex;
use wellhead::SharedBroker;

#[pyclass(name = "_Broker", module = "wellhead._wellhead", frozen)]
pub struct Broker {
    pub engine: Mutex<Option<ForkGuard<Engine>>>,
    /// The addresses at the start, which stay readable after a close or a fork.
    initial: Addresses,
}

pub enum Engine {
    Exclusive(wellhead::Broker),
    Shared(SharedBroker),
}

/// Calls methods that both kinds of broker have.
macro_rules! either {
    ($engine:expr, $broker:ident => $call:expr) => {
        match $engine {
            Engine::Exclusive($broker) => $call,
            Engine::Shared($broker) => $call,
        }
    };
}

#[derive(Clone)]
struct Addresses {
    bootstrap: String,
    listeners: Vec<String>,
    registry: Option<String>,
    ingest: Option<String>,
    postgres: Option<String>,
}

#[pymethods]
impl Broker {
    /// Opens the data directory and starts. Waits for recovery.
    #[new]
    fn new(py: Python<'_>, data: PathBuf, properties: Vec<(String, String)>) -> PyResult<Self> {
        log::install_subscriber();
        let broker = wait::run_result(py, "", move || wellhead::Broker::open(&data, &properties))?;
        Ok(Self::of(Engine::Exclusive(broker)))
    }
    /// Like `new`, but attaches if the directory is in use.
    #[staticmethod]
    fn shared(py: Python<'_>, data: PathBuf, properties: Vec<(String, String)>) -> PyResult<Self> {
        log::install_subscriber();
        let broker = wait::run_result(py, "", move || SharedBroker::open(&data, &properties))?;
        Ok(Self::of(Engine::Shared(broker)))
    }
    fn bootstrap_servers(&self) -> &str {
        &self.initial.bootstrap
    }
    fn listen_addrs(&self) -> Vec<String> {
        self.addresses().listeners
    }
    fn registry_url(&self) -> Option<String> {
        self.addresses().registry
    }
    fn ingest_url(&self) -> Option<String> {
        self.addresses().ingest
    }
    fn postgres_url(&self) -> Option<String> {
        self.addresses().postgres
    }
    fn owner_pid(&self) -> Option<u32> {
        self.if_open(|engine| match engine {
            Engine::Exclusive(_) => Some(std::process::id()),
            Engine::Shared(broker) => broker.owner_pid(),
        })?
    }
    fn is_directory_removed(&self) -> bool {
        self.if_open(|engine| either!(engine, b => b.is_directory_removed())) == Some(true)
    }
    fn closed(&self) -> bool {
        lock(&self.engine).is_none()
    }
    fn close(&self, py: Python<'_>) -> PyResult<()> {
        let Some(engine) = lock(&self.engine).take() else { return Ok(()) };
        if !engine.in_owning_process() {
            return Ok(()); // It belongs to the parent process; `ForkGuard` leaks it.
        }
        wait::run_result(py, "", move || either!(engine.get(), broker => broker.close()))
    }
}

impl Broker {
    fn of(engine: Engine) -> Self {
        Self { initial: engine.addresses(), engine: Mutex::new(Some(ForkGuard::new(engine))) }
    }

    fn if_open<T>(&self, read: fn(&Engine) -> T) -> Option<T> {
        lock(&self.engine).as_ref().filter(|e| e.in_owning_process()).map(|e| read(e.get()))
    }

    fn addresses(&self) -> Addresses {
        self.if_open(Engine::addresses).unwrap_or_else(|| self.initial.clone())
    }
}

impl Engine {
    fn addresses(&self) -> Addresses {
        either!(self, broker => Addresses {
            bootstrap: broker.bootstrap_servers(),
            listeners: broker.listen_addrs().iter().map(ToString::to_string).collect(),
            registry: broker.registry_url(),
            ingest: broker.ingest_url(),
            postgres: broker.postgres_url(),
        })
    }
}
