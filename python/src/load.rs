//! The native part of `wellhead.load`. Converts Python sources to inputs for
//! `wellhead_commands::load`, and its report to Python objects.

use crate::errors;
use crate::wait::{self, lock};
use arrow_array::RecordBatchReader;
use arrow_array::ffi_stream::RecordBatchStreamReader;
use arrow_pyarrow::FromPyArrow;
use pyo3::exceptions::{PyException, PyTypeError, PyValueError};
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict, PyList, PyString};
use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use wellhead::streams::Format;
use wellhead_base::paths::WorkingDir;
use wellhead_base::{Code, Error};
use wellhead_commands::load::{FileDone, Job, LoadObserver, Shape, run_job};
use wellhead_files::{Finding, Input, ReadOptions, Reader, SetInference, UnreadableRows};

/// How long one request to the cluster may take.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The size of one `read()` call on a Python file.
const READ_BYTES: usize = 1 << 20;

/// The arguments `key`, `time`, `format`, `partitions`, `again` and `replace`.
type Target = (Option<String>, Option<String>, Option<String>, Option<i32>, bool, bool);

/// The exception that stops a load: that of a signal handler, a callback or a source.
struct Interruption {
    raised: Mutex<Option<PyErr>>,
    last_check: Mutex<Instant>,
}

impl Interruption {
    /// Runs the signal handlers and `callback` if that is due. Returns whether the load may go on.
    fn poll(&self, interval: Duration, callback: &dyn Fn(Python<'_>) -> PyResult<()>) -> bool {
        if lock(&self.raised).is_none() && lock(&self.last_check).elapsed() >= interval {
            *lock(&self.last_check) = Instant::now();
            let result = Python::attach(|py| py.check_signals().and_then(|()| callback(py)));
            *lock(&self.raised) = result.err();
        }
        lock(&self.raised).is_none()
    }

    /// A source's failure is an error of the file, unless it is one like KeyboardInterrupt.
    fn read_error(&self, py: Python<'_>, error: PyErr) -> io::Error {
        if !error.is_instance_of::<PyException>(py) {
            *lock(&self.raised) = Some(error.clone_ref(py));
        }
        io::Error::other(error)
    }
}

/// Adapts a Python file object to `io::Read`. It is read on the caller's thread.
struct PyFileReader {
    file: Py<PyAny>,
    buffer: Vec<u8>,
    position: usize,
    interruption: Arc<Interruption>,
}
impl io::Read for PyFileReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.position == self.buffer.len() {
            self.buffer = Python::attach(|py| {
                read_chunk(self.file.bind(py)).map_err(|e| self.interruption.read_error(py, e))
            })?;
            self.position = 0;
        }
        let n = out.len().min(self.buffer.len() - self.position);
        out[..n].copy_from_slice(&self.buffer[self.position..self.position + n]);
        self.position += n;
        Ok(n)
    }
}
fn read_chunk(from: &Bound<'_, PyAny>) -> PyResult<Vec<u8>> {
    let got = from.call_method1("read", (READ_BYTES,))?;
    if let Ok(text) = got.cast::<PyString>() {
        return Ok(text.to_str()?.as_bytes().to_vec());
    }
    match got.cast::<PyBytes>() {
        Ok(bytes) => Ok(bytes.as_bytes().to_vec()),
        Err(_) => Err(PyTypeError::new_err("read() must return bytes or str")),
    }
}

/// File and argument errors become `ValueError`; cluster errors keep their code.
fn raise(e: &Error) -> PyErr {
    if matches!(e.code, Code::FS | Code::INVALID_ARG) {
        PyValueError::new_err(e.message().to_owned())
    } else {
        errors::raise(e)
    }
}

fn inputs(
    name: &str,
    source: &Bound<'_, PyAny>,
    dir: &WorkingDir,
    options: &ReadOptions,
    interruption: Arc<Interruption>,
) -> PyResult<Vec<Input>> {
    let py = source.py();
    if let Ok(path) = source.cast::<PyString>() {
        let files = wellhead_files::paths(path.to_str()?).map_err(|e| raise(&e))?;
        let inputs = py.detach(|| files.iter().map(|f| Input::path(dir, f, options)).collect());
        return Result::map_err(inputs, |e| raise(&e));
    }
    let input = if source.hasattr("__arrow_c_stream__")? {
        let batches = RecordBatchStreamReader::from_pyarrow_bound(source)?;
        py.detach(|| Input::table(name, &batches.schema(), Box::new(batches), options))
    } else {
        let file = source.clone().unbind();
        let from = PyFileReader { file, buffer: Vec::new(), position: 0, interruption };
        py.detach(|| Input::pipe(name, from, options))
    };
    Ok(vec![input.map_err(|e| raise(&e))?])
}

fn inference_to_py(f: &Finding) -> (String, String, &'static str, bool) {
    (f.what.clone(), f.found.clone(), f.option, f.sure)
}

/// Collects inferred settings, checks for signals, and calls the progress callback.
struct ProgressListener {
    progress: Option<Py<PyAny>>,
    inferred: Vec<Vec<(String, String, &'static str, bool)>>,
    interruption: Arc<Interruption>,
}
impl LoadObserver for ProgressListener {
    fn opened(&mut self, reader: &Reader) {
        self.inferred.push(reader.findings().iter().map(inference_to_py).collect());
    }
    fn should_continue(&mut self, reader: Option<&Reader>) -> bool {
        self.interruption.poll(wait::SIGNAL_CHECK_INTERVAL, &|py| {
            if let (Some(f), Some(r)) = (&self.progress, reader) {
                f.call1(py, (r.name(), r.rows(), r.progress().read(), r.progress().total()))?;
            }
            Ok(())
        })
    }
    fn should_commit(&mut self) -> bool {
        self.interruption.poll(Duration::ZERO, &|_| Ok(()))
    }
}

fn rejected_rows<'py>(
    py: Python<'py>,
    rejected: &UnreadableRows,
) -> PyResult<(u64, Bound<'py, PyList>)> {
    let first = rejected.first.iter().map(|b| (b.line, b.text.clone(), b.why.clone()));
    Ok((rejected.count, PyList::new(py, first.collect::<Vec<_>>())?))
}

fn file<'py>(py: Python<'py>, f: &FileDone) -> PyResult<Bound<'py, PyDict>> {
    let d = PyDict::new(py);
    d.set_item("name", &f.name)?;
    d.set_item("rows", f.rows)?;
    d.set_item("already_there", f.already_present)?;
    d.set_item("known", f.already_loaded)?;
    d.set_item("unreadable", rejected_rows(py, &f.unreadable)?)?;
    d.set_item("refused", rejected_rows(py, &f.refused)?)?;
    d.set_item("lost", f.lost)?;
    d.set_item("changed", f.changed)?;
    d.set_item("warning", &f.warning)?;
    Ok(d)
}

/// Loads the named `sources` into a topic. Without a topic, only reports the inferred settings.
#[pyfunction]
#[pyo3(signature = (sources, topic, shape, properties, options, progress = None))]
pub fn _load<'py>(
    py: Python<'py>,
    sources: Vec<(String, Bound<'py, PyAny>)>,
    topic: Option<String>,
    shape: Target,
    properties: Vec<(String, String)>,
    options: Vec<(String, String)>,
    progress: Option<Py<PyAny>>,
) -> PyResult<Bound<'py, PyDict>> {
    crate::log::install_subscriber();
    let mut settings = ReadOptions::default();
    for (name, value) in options {
        match name.as_str() {
            "local_zone" => settings.refuse_local_times(),
            _ => settings.set(&name, &value).map_err(|e| raise(&e))?,
        }
    }
    let interruption =
        Arc::new(Interruption { raised: Mutex::default(), last_check: Instant::now().into() });
    let signals = interruption.clone();
    settings.stop_sampling_if(Arc::new(move || {
        !signals.poll(wait::SIGNAL_CHECK_INTERVAL, &|_| Ok(()))
    }));
    let listener =
        ProgressListener { progress, inferred: Vec::new(), interruption: interruption.clone() };
    let result = load(py, &sources, topic, shape, properties, settings, listener);
    wellhead_session::note_change();
    lock(&interruption.raised).take().map_or(result, Err)
}

fn load<'py>(
    py: Python<'py>,
    sources: &[(String, Bound<'py, PyAny>)],
    topic: Option<String>,
    shape: Target,
    properties: Vec<(String, String)>,
    settings: ReadOptions,
    mut listener: ProgressListener,
) -> PyResult<Bound<'py, PyDict>> {
    let (key, time, format, partitions, again, replace) = shape;
    let format = match format.as_deref() {
        None => None,
        Some("json") => Some(Format::Json),
        Some("csv") => Some(Format::Csv { delimiter: ',' }),
        Some("text") => Some(Format::Text),
        Some(other) => {
            return Err(PyValueError::new_err(format!(
                "format must be \"json\", \"csv\" or \"text\", not {other:?}"
            )));
        }
    };

    let shape = Shape { key, time, format };
    let settings = shape.read_options(settings);
    // Reading a source runs the caller's code, which may change the directory.
    let (dir, mut all) = (WorkingDir::current(), Vec::new());
    for (name, source) in sources {
        all.extend(inputs(name, source, &dir, &settings, listener.interruption.clone())?);
    }

    let out = PyDict::new(py);
    let Some(topic) = topic else {
        out.set_item("files", dry_run(py, all, settings, &mut listener)?)?;
        out.set_item("understood", listener.inferred)?;
        return Ok(out);
    };

    let job = Job {
        topic,
        shape,
        options: settings,
        partitions,
        replicas: None,
        again,
        replace,
        properties: wellhead::resolve_paths(properties),
        producer: Vec::new(),
        timeout: TIMEOUT,
    };
    let outcome = py.detach(|| run_job(&job, all, &mut listener)).map_err(|e| raise(&e))?;

    let files = PyList::empty(py);
    for f in &outcome.files {
        files.append(file(py, f)?)?;
    }
    for (lines, f) in listener.inferred.iter_mut().zip(&outcome.files) {
        lines.extend(f.found.iter().map(inference_to_py));
    }
    out.set_item("files", files)?;
    out.set_item("understood", listener.inferred)?;
    outcome.notices.iter().for_each(|notice| tracing::warn!("{notice}"));
    out.set_item("notices", &outcome.notices)?;
    out.set_item("appended", outcome.may_have_duplicated())?;
    out.set_item("created", outcome.topic_created)?;
    out.set_item("sql", outcome.statement(&job).map(|s| format!("{s};")))?;

    match outcome.files.iter().find_map(|f| f.why.as_ref()) {
        None => Ok(out),
        Some(e) => {
            let remedy = if outcome.has_untracked_rows {
                "only files resume, so repeating the call without replace=True would append them \
                 again"
            } else if again {
                "load that file without again=True to resume"
            } else {
                "repeat the call to resume"
            };
            let there: u64 = outcome.files.iter().map(|f| f.rows + f.already_present).sum();
            Err(raise(&Error::new(
                e.code,
                format!("{}: {there} rows were loaded; {remedy}", e.message()),
            )))
        }
    }
}

/// The name and the columns of each input. Nothing is loaded, and a guess is only reported.
fn dry_run<'py>(
    py: Python<'py>,
    all: Vec<Input>,
    mut settings: ReadOptions,
    listener: &mut ProgressListener,
) -> PyResult<Bound<'py, PyList>> {
    let (files, count) = (PyList::empty(py), all.len());
    settings.base.strict = false;
    let inference = py.detach(|| SetInference::of(all, &settings, &[])).map_err(|e| raise(&e))?;
    for index in 0..count {
        let reader = py.detach(|| inference.open(index, inference.overrides(index)));
        let reader = reader.map_err(|e| raise(&e))?;
        let d = PyDict::new(py);
        let columns =
            reader.columns().iter().map(|c| (c.field.name.clone(), c.field.ty.to_string()));
        d.set_item("name", reader.name())?;
        d.set_item("columns", columns.collect::<Vec<_>>())?;
        files.append(d)?;
        listener.opened(&reader);
    }
    Ok(files)
}
