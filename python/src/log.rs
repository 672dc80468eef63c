//! Forwards the core's warnings and errors to Python's `logging`.
//!
//! Core threads must not call Python, so lines wait in bounded queues, which drop the oldest. A
//! client's lines go to its logger (default `wellhead`) during calls such as `poll` and `flush`.
//! Other lines, as from an embedded broker or a dropped client, go to `wellhead` immediately on a
//! short-lived thread, which interpreter shutdown waits for.

use crate::exit;
use crate::wait::lock;
use pyo3::prelude::*;
use pyo3::types::PyString;
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Once};
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};
use wellhead_base::log_context::LogContext;
use wellhead_base::process::PerProcess;

const QUEUED_LINES_MAX: usize = 100;

/// A line, and whether it is an error.
type LogLine = (bool, String);

#[derive(Default)]
struct LogQueue {
    non_empty: AtomicBool,
    lines: Mutex<VecDeque<LogLine>>,
}

impl LogQueue {
    fn push(&self, line: LogLine) {
        let mut lines = lock(&self.lines);
        if lines.len() == QUEUED_LINES_MAX {
            lines.pop_front();
        }
        lines.push_back(line);
        self.non_empty.store(true, Ordering::Release);
    }
    fn take(&self) -> VecDeque<LogLine> {
        if self.non_empty.swap(false, Ordering::Acquire) {
            std::mem::take(&mut *lock(&self.lines))
        } else {
            VecDeque::new()
        }
    }
}

#[derive(Default)]
struct LogRouter {
    /// The queues of clients that forward their own lines.
    clients: Mutex<BTreeMap<LogContext, Arc<LogQueue>>>,
    shared: LogQueue,
    /// Held while the background thread forwards the shared queue.
    forwarding: Mutex<()>,
    forwarder_running: AtomicBool,
}

static ROUTER: PerProcess<LogRouter> = PerProcess::new();

fn router() -> &'static LogRouter {
    ROUTER.get_or_init(LogRouter::default)
}

/// Installs the `tracing` subscriber, unless the host application has installed one. Call it before
/// anything that may log. The import cannot do so, because the command installs its own.
pub fn install_subscriber() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let _ = tracing::subscriber::set_global_default(LogSubscriber);
    });
}

thread_local! {
    /// The lines of the client that this thread is creating, which has no queue yet.
    static CREATING: RefCell<Option<VecDeque<LogLine>>> = const { RefCell::new(None) };
}

/// Creates a client, and sends the warnings about its properties to its logger.
pub fn create_client<T: Send>(
    logger: Option<&Py<PyAny>>,
    create: impl FnOnce() -> wellhead::Result<T> + Send,
) -> PyResult<T> {
    install_subscriber();
    if logger.is_some() {
        wellhead::reset_property_warnings();
    }
    CREATING.set(Some(VecDeque::new()));
    // An `embedded://` address may have to wait for log recovery.
    let client = Python::attach(|py| py.detach(create));
    if let Some(lines) = CREATING.take().filter(|lines| !lines.is_empty()) {
        Python::attach(|py| emit(py, logger, &lines))?;
    }
    client.map_err(|e| crate::errors::raise(&e))
}

/// The log queue of one client.
pub struct ClientLog(LogContext, Arc<LogQueue>);

impl ClientLog {
    pub fn register(client: LogContext) -> Self {
        let queue = Arc::new(LogQueue::default());
        lock(&router().clients).insert(client, queue.clone());
        Self(client, queue)
    }
    /// Forwards the queued lines to the client's logger.
    pub fn serve(&self, py: Python<'_>, logger: &Mutex<Option<Py<PyAny>>>) -> PyResult<()> {
        if !self.1.non_empty.load(Ordering::Relaxed) {
            return Ok(());
        }
        let logger = lock(logger).as_ref().map(|l| l.clone_ref(py));
        emit(py, logger.as_ref(), &self.1.take())
    }
}

impl Drop for ClientLog {
    fn drop(&mut self) {
        lock(&router().clients).remove(&self.0);
        for line in self.1.take() {
            queue_shared(line);
        }
    }
}

/// Queues a line that belongs to no open client, and starts the forwarding thread.
fn queue_shared(line: LogLine) {
    let log_router = router();
    log_router.shared.push(line);
    if !log_router.forwarder_running.swap(true, Ordering::SeqCst) {
        let thread = std::thread::Builder::new().name("wellhead-log".into()).stack_size(512 * 1024);
        if thread.spawn(forward_shared).is_err() {
            // The next line retries, and the exit hook flushes the remainder.
            log_router.forwarder_running.store(false, Ordering::SeqCst);
        }
    }
}

fn forward_shared() {
    let log_router = router();
    loop {
        {
            let _forwarding = lock(&log_router.forwarding);
            if exit::is_finalizing() {
                return;
            }
            // Ignore exceptions from log handlers: there is no caller to raise them to.
            let _ = Python::try_attach(|py| emit(py, None, &log_router.shared.take()));
        }
        log_router.forwarder_running.store(false, Ordering::SeqCst);
        // A line queued in the meantime saw this thread running and did not start another.
        if !log_router.shared.non_empty.load(Ordering::Acquire)
            || log_router.forwarder_running.swap(true, Ordering::SeqCst)
        {
            return;
        }
    }
}

/// Called at exit, after the clients are closed. Flushes the queues and stops background threads
/// from calling Python.
#[pyfunction]
pub fn _ending(py: Python<'_>) -> PyResult<()> {
    let log_router = router();
    exit::begin_finalizing();
    py.detach(|| drop(lock(&log_router.forwarding)));
    let clients: Vec<_> = lock(&log_router.clients).values().cloned().collect();
    for queue in clients {
        emit(py, None, &queue.take())?;
    }
    emit(py, None, &log_router.shared.take())
}

struct LogSubscriber;

struct EventText {
    message: String,
    fields: String,
}

impl Visit for EventText {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            "error" => write!(self.fields, ": {value:?}"),
            name => write!(self.fields, ", {name} {value:?}"),
        };
    }
}

impl Subscriber for LogSubscriber {
    fn enabled(&self, m: &Metadata<'_>) -> bool {
        let is_ours =
            ["wellhead", env!("CARGO_CRATE_NAME")].iter().any(|name| m.target().starts_with(name));
        *m.level() <= Level::WARN && m.is_event() && is_ours
    }
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1) // spans are not enabled
    }
    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn event(&self, event: &Event<'_>) {
        let mut text = EventText { message: String::new(), fields: String::new() };
        event.record(&mut text);
        let line = (
            *event.metadata().level() == Level::ERROR,
            escape_controls(&(text.message + &text.fields)),
        );
        // The variable is gone if a thread logs while it exits.
        if CREATING.try_with(|lines| lines.borrow().is_some()) == Ok(true) {
            return CREATING.with_borrow_mut(|lines| lines.get_or_insert_default().push_back(line));
        }
        let client = lock(&router().clients).get(&LogContext::current()).cloned();
        match client {
            Some(queue) => queue.push(line),
            None => queue_shared(line),
        }
    }
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

/// A warning may quote a record, which must not send commands to a terminal.
fn escape_controls(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        let is_bidi_override = matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if is_bidi_override || c.is_control() && c != '\n' && c != '\t' {
            escaped.extend(c.escape_unicode());
        } else {
            escaped.push(c);
        }
    }
    escaped
}

fn emit(py: Python<'_>, logger: Option<&Py<PyAny>>, lines: &VecDeque<LogLine>) -> PyResult<()> {
    lines.iter().try_for_each(|(error, text)| {
        log(py, logger, if *error { "error" } else { "warning" }, text)
    })
}

pub fn warn(py: Python<'_>, logger: Option<&Py<PyAny>>, text: &str) -> PyResult<()> {
    log(py, logger, "warning", text)
}

fn log(py: Python<'_>, logger: Option<&Py<PyAny>>, level: &str, text: &str) -> PyResult<()> {
    let logger = match logger {
        Some(l) => l.bind(py).clone(),
        None => py.import("logging")?.call_method1("getLogger", ("wellhead",))?,
    };
    // Not as a format: the text may hold a percent sign.
    logger.call_method1(level, ("%s", PyString::new(py, text)))?;
    Ok(())
}
