//! Warnings of the engine go to Python's `logging`: what concerns one client to the logger that it
//! was given, else to the logger `wellhead`, by a call of the program to that client (poll, flush,
//! consume ...); everything else - an embedded broker, a client that is gone - to the logger
//! `wellhead` at once, whatever the program does.
//!
//! The engine's threads must not touch Python, so what they say waits here. What belongs to nobody
//! is handed over by a thread that lives while there is something to say, and that the
//! interpreter's end waits for. Bounded: when nobody serves, the oldest go.

use crate::exit;
use crate::wait::lock;
use pyo3::prelude::*;
use pyo3::types::PyString;
use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Once};
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};
use wellhead_base::process::PerProcess;
use wellhead_base::log_context::Speaker;

const WAITING_MAX: usize = 100;

/// A line, and whether it is an error.
type Line = (bool, String);

#[derive(Default)]
struct Queue {
    any: AtomicBool,
    lines: Mutex<VecDeque<Line>>,
}

impl Queue {
    fn push(&self, line: Line) {
        let mut lines = lock(&self.lines);
        if lines.len() == WAITING_MAX {
            lines.pop_front();
        }
        lines.push_back(line);
        self.any.store(true, Ordering::Release);
    }
    fn take(&self) -> VecDeque<Line> {
        if self.any.swap(false, Ordering::Acquire) {
            std::mem::take(&mut *lock(&self.lines))
        } else {
            VecDeque::new()
        }
    }
}

#[derive(Default)]
struct Heard {
    /// Of the clients that serve their own.
    clients: Mutex<BTreeMap<Speaker, Arc<Queue>>>,
    rest: Queue,
    /// A thread hands the rest over. Locked while it does.
    handing: Mutex<()>,
    awake: AtomicBool,
}

static HEARD: PerProcess<Heard> = PerProcess::new();

fn heard() -> &'static Heard {
    HEARD.get_or_init(Heard::default)
}

/// Begins to gather what the engine says. A host program that gathers it already keeps it.
pub fn listen() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let _ = tracing::subscriber::set_global_default(Gather);
    });
}

/// What one client has to say.
pub struct Voice(Speaker, Arc<Queue>);

impl Voice {
    pub fn of(client: Speaker) -> Self {
        listen();
        let queue = Arc::new(Queue::default());
        lock(&heard().clients).insert(client, queue.clone());
        Self(client, queue)
    }
    /// Hands what waits to its logger.
    pub fn serve(&self, py: Python<'_>, logger: &Mutex<Option<Py<PyAny>>>) -> PyResult<()> {
        if !self.1.any.load(Ordering::Relaxed) {
            return Ok(());
        }
        let logger = lock(logger).as_ref().map(|l| l.clone_ref(py));
        say(py, logger.as_ref(), &self.1.take())
    }
}

impl Drop for Voice {
    fn drop(&mut self) {
        lock(&heard().clients).remove(&self.0);
        for line in self.1.take() {
            rest(line);
        }
    }
}

/// What belongs to nobody who would serve it.
fn rest(line: Line) {
    let heard = heard();
    heard.rest.push(line);
    if !heard.awake.swap(true, Ordering::SeqCst) {
        let thread = std::thread::Builder::new().name("wellhead-log".into()).stack_size(512 * 1024);
        if thread.spawn(hand_over).is_err() {
            // The next line tries again, and the end of the program says the rest.
            heard.awake.store(false, Ordering::SeqCst);
        }
    }
}

fn hand_over() {
    let heard = heard();
    loop {
        {
            let _handing = lock(&heard.handing);
            if exit::begun() {
                return;
            }
            // An exception of a handler is nobody's: there is no call of the program that it could
            // come out of.
            let _ = Python::try_attach(|py| say(py, None, &heard.rest.take()));
        }
        heard.awake.store(false, Ordering::SeqCst);
        // What came since has seen this thread awake.
        if !heard.rest.any.load(Ordering::Acquire) || heard.awake.swap(true, Ordering::SeqCst) {
            return;
        }
    }
}

/// Called at the interpreter's end, when everything is closed: says what is left, and keeps the
/// engine's threads from Python.
#[pyfunction]
pub fn _ending(py: Python<'_>) -> PyResult<()> {
    let heard = heard();
    exit::begin();
    py.detach(|| drop(lock(&heard.handing)));
    let clients: Vec<_> = lock(&heard.clients).values().cloned().collect();
    for queue in clients {
        say(py, None, &queue.take())?;
    }
    say(py, None, &heard.rest.take())
}

struct Gather;

struct Text {
    message: String,
    rest: String,
}

impl Visit for Text {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            "error" => write!(self.rest, ": {value:?}"),
            name => write!(self.rest, ", {name} {value:?}"),
        };
    }
}

impl Subscriber for Gather {
    fn enabled(&self, m: &Metadata<'_>) -> bool {
        *m.level() <= Level::WARN && m.is_event() && m.target().starts_with("wellhead")
    }
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1) // spans are not enabled
    }
    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn event(&self, event: &Event<'_>) {
        let mut text = Text { message: String::new(), rest: String::new() };
        event.record(&mut text);
        let line = (*event.metadata().level() == Level::ERROR, text.message + &text.rest);
        let client = lock(&heard().clients).get(&Speaker::current()).cloned();
        match client {
            Some(queue) => queue.push(line),
            None => rest(line),
        }
    }
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

fn say(py: Python<'_>, logger: Option<&Py<PyAny>>, lines: &VecDeque<Line>) -> PyResult<()> {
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
