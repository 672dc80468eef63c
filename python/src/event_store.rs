//! The native part of `wellhead.EventStore` and `AsyncEventStore`. Each method starts an
//! operation, which a thread blocks on or an event loop polls.

use crate::admin::Admin;
use crate::errors;
use crate::follower::Follower;
use crate::message::{self, BytesArg};
use crate::wait::{FOREVER, ForkGuard, InterruptibleWait, lock, seconds};
use pyo3::IntoPyObjectExt;
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::PyType;
use std::io::{Read, Write};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;
use wellhead::event_store::{
    self as engine, Expected, History, NewEvent, ReadOptions, RecordedEvent, StoreOptions,
};
use wellhead_base::Result;
use wellhead_sys::ext::{AsRawFd, UnixStream};

/// An event's value, headers and attributes.
type EventArg<'py> = (Option<PyBackedBytes>, Bound<'py, PyAny>, Option<Attributes>);
/// An event's type, id and content type.
type Attributes = (Option<String>, Option<String>, Option<String>);
/// A record's value, partition, offset, timestamp and headers.
type Row = (Option<Vec<u8>>, i32, i64, i64, Vec<(String, Option<Vec<u8>>)>);

/// The state of one key in an event store. `str(version)` and `Version(text)` convert it.
///
/// Versions are equal if they end with the same event. Their text may still differ.
#[pyclass(module = "wellhead", frozen, eq, hash)]
#[derive(PartialEq, Hash)]
pub struct Version(engine::Version);

#[pymethods]
impl Version {
    #[new]
    fn new(text: &str) -> PyResult<Self> {
        text.parse().map(Self).map_err(|e| PyValueError::new_err(e.to_string()))
    }
    /// The partition of the key's last event, or None without one.
    #[getter]
    fn partition(&self) -> Option<i32> {
        self.0.partition()
    }
    /// The offset of the key's last event, or None without one.
    #[getter]
    fn offset(&self) -> Option<i64> {
        self.0.offset()
    }
    fn __str__(&self) -> String {
        self.0.to_string()
    }
    fn __repr__(&self) -> String {
        format!("Version('{}')", self.0)
    }
    fn __reduce__<'py>(&self, py: Python<'py>) -> (Bound<'py, PyType>, (String,)) {
        (py.get_type::<Self>(), (self.0.to_string(),))
    }
}

#[pyclass(name = "_EventStore", module = "wellhead._wellhead", frozen)]
pub struct EventStore(ForkGuard<engine::EventStore>);

impl EventStore {
    fn with_timeout(&self, timeout: f64) -> PyResult<engine::EventStore> {
        self.0.check("EventStore")?;
        Ok(self.0.get().with_timeout(seconds(Some(timeout))))
    }
}

#[pymethods]
impl EventStore {
    #[staticmethod]
    fn open(
        admin: &Admin,
        topic: &str,
        create: bool,
        partitions: i32,
        replication_factor: i32,
        configs: Vec<(String, String)>,
        timeout: f64,
    ) -> PyResult<Operation> {
        admin.engine.check("EventStore")?;
        let mut options = StoreOptions::default().create(create).timeout(seconds(Some(timeout)));
        options = options.partitions(partitions).replication_factor(replication_factor);
        for (name, value) in configs {
            options = options.config(name, value);
        }
        let admin = admin.engine.get().clone();
        Operation::new(engine::EventStore::start_open(admin, topic, options).map(Call::Open))
    }

    fn read(
        &self,
        key: &[u8],
        after: Option<&Version>,
        last: Option<usize>,
        limit: Option<usize>,
        timeout: f64,
    ) -> PyResult<Operation> {
        let options = ReadOptions::default().after(after.map(|v| v.0.clone())).last(last);
        let read = self.with_timeout(timeout)?.start_read(key, options.limit(limit));
        Operation::new(read.map(Call::Read))
    }

    fn follow(&self, key: Option<&[u8]>, after: Option<&str>, timeout: f64) -> PyResult<Follower> {
        let after = after.map(str::parse::<engine::FollowPosition>).transpose();
        let after = after.map_err(|e| PyValueError::new_err(e.to_string()))?.unwrap_or_default();
        let store = self.with_timeout(timeout)?;
        let follower = match key {
            Some(key) => store.follow_key(key, after),
            None => store.follow(after),
        };
        follower.map(Follower::new).map_err(|e| errors::raise(&e))
    }

    fn erase(&self, key: &[u8], timeout: f64) -> PyResult<Operation> {
        Operation::new(self.with_timeout(timeout)?.start_erase(key).map(Call::Erase))
    }

    /// Without a `version`, the key must be new unless `any`.
    fn append(
        &self,
        key: &[u8],
        events: Vec<EventArg<'_>>,
        timestamp: i64,
        version: Option<&Version>,
        any: bool,
        timeout: f64,
    ) -> PyResult<Operation> {
        let owned: Vec<_> =
            events.iter().map(|e| message::headers(Some(&e.1))).collect::<PyResult<_>>()?;
        let headers: Vec<Vec<_>> = (owned.iter())
            .map(|list| {
                list.iter()
                    .map(|(name, value)| (&**name, value.as_ref().map(BytesArg::as_slice)))
                    .collect()
            })
            .collect();
        let events = events.iter().zip(&headers).map(|((value, _, attributes), headers)| {
            let mut event = value.as_ref().map_or_default(NewEvent::new);
            if let Some((event_type, id, content_type)) = attributes {
                event = event.event_type(event_type.as_deref()).id(id.as_deref());
                event = event.content_type(content_type.as_deref());
            }
            event.headers(headers).timestamp_ms(timestamp)
        });
        let expected = match version {
            Some(version) => Expected::from(&version.0),
            None if any => Expected::Any,
            None => Expected::New,
        };
        let store = self.with_timeout(timeout)?;
        Operation::new(
            store.start_append(key, &events.collect::<Vec<_>>(), expected).map(Call::Append),
        )
    }
}

enum Call {
    Open(engine::Operation<engine::EventStore>),
    Read(engine::Operation<History>),
    Append(engine::Operation<engine::Version>),
    Erase(engine::Operation<engine::Erasure>),
}

enum Wait {
    Block(Duration),
    Notify(Waker),
}

impl Wait {
    fn on<T: Send>(&self, py: Python<'_>, call: &mut engine::Operation<T>) -> PyResult<Option<T>> {
        let state = match self {
            Wait::Block(timeout) => py.detach(|| call.wait_timeout(*timeout)),
            Wait::Notify(waker) => Pin::new(call).poll(&mut Context::from_waker(waker)),
        };
        match state {
            Poll::Ready(result) => result.map(Some).map_err(|e| errors::raise(&e)),
            Poll::Pending => Ok(None),
        }
    }
}

/// A call in progress.
#[pyclass(name = "_Operation", module = "wellhead._wellhead", frozen)]
pub struct Operation(ForkGuard<Mutex<Option<Call>>>);

impl Operation {
    fn new(call: Result<Call>) -> PyResult<Self> {
        Ok(Self(ForkGuard::new(Mutex::new(Some(call.map_err(|e| errors::raise(&e))?)))))
    }

    fn step(&self, py: Python<'_>, wait: Wait) -> PyResult<Option<Py<PyAny>>> {
        self.0.check("EventStore")?;
        let call = lock(self.0.get()).take();
        let mut call = call.ok_or_else(|| errors::closed("the operation has ended"))?;
        let result = match &mut call {
            Call::Open(c) => wait.on(py, c)?.map(|s| EventStore(ForkGuard::new(s)).into_py_any(py)),
            Call::Read(c) => wait.on(py, c)?.map(|history| history_to_py(py, history)),
            Call::Append(c) => wait.on(py, c)?.map(|version| Version(version).into_py_any(py)),
            Call::Erase(c) => {
                wait.on(py, c)?.map(|e| (e.existed, e.derived_topics, e.sinks).into_py_any(py))
            }
        };
        if result.is_none() {
            *lock(self.0.get()) = Some(call);
        }
        result.transpose()
    }
}

#[pymethods]
impl Operation {
    fn wait(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        let slices = InterruptibleWait::new(FOREVER);
        while let Some(slice) = slices.next(py)? {
            if let Some(result) = self.step(py, Wait::Block(slice))? {
                return Ok(result);
            }
        }
        Err(errors::closed("the interpreter is shutting down"))
    }
    /// Returns the result, or else None and later adds `token` to `queue`.
    fn poll(&self, py: Python<'_>, queue: &WakeQueue, token: u64) -> PyResult<Option<Py<PyAny>>> {
        self.step(py, Wait::Notify(queue.waker(token)))
    }
    fn cancel(&self) {
        if self.0.in_owning_process() {
            *lock(self.0.get()) = None;
        }
    }
}

fn history_to_py(py: Python<'_>, history: History) -> PyResult<Py<PyAny>> {
    let rows: Vec<_> = history.events.into_iter().map(event_to_py).collect();
    (rows, Version(history.version), history.partial, history.more).into_py_any(py)
}

pub fn event_to_py(event: RecordedEvent) -> Row {
    (event.value, event.partition, event.offset, event.timestamp_ms, event.headers)
}

/// The tokens of the operations to poll again. Its descriptor is readable while it has any.
#[pyclass(name = "_WakeQueue", module = "wellhead._wellhead", frozen)]
pub struct WakeQueue(Arc<Mutex<Tokens>>);

struct Tokens {
    ready: Vec<u64>,
    sender: UnixStream,
    receiver: UnixStream,
}

impl WakeQueue {
    pub fn waker(&self, token: u64) -> Waker {
        Arc::new(TokenWaker(self.0.clone(), token)).into()
    }
}

#[pymethods]
impl WakeQueue {
    #[new]
    fn new() -> PyResult<Self> {
        let (sender, receiver) = UnixStream::pair()?;
        Ok(Self(Arc::new(Mutex::new(Tokens { ready: Vec::new(), sender, receiver }))))
    }
    fn fileno(&self) -> i32 {
        lock(&self.0).receiver.as_raw_fd()
    }
    fn take(&self) -> PyResult<Vec<u64>> {
        let mut tokens = lock(&self.0);
        if !tokens.ready.is_empty() {
            tokens.receiver.read_exact(&mut [0])?;
        }
        Ok(std::mem::take(&mut tokens.ready))
    }
}

struct TokenWaker(Arc<Mutex<Tokens>>, u64);

impl Wake for TokenWaker {
    fn wake(self: Arc<Self>) {
        let mut tokens = lock(&self.0);
        if tokens.ready.is_empty() {
            // The socket is empty and its peer is open, so this neither blocks nor fails.
            let _ = tokens.sender.write_all(&[0]);
        }
        tokens.ready.push(self.1);
    }
}
