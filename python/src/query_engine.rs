//! Runs the command's one-off queries on the `datafusion` Python package (`wellhead[sql]`).
//!
//! Passes a program to `wellhead/_executor.py` and streams the result back in batches. Without that
//! package, the command reports that it has no engine.
//!
//! The package starts its threads once and for all, so its queries hang in a forked child of a
//! process that has used it. Such a child runs them on the streams engine.

use crate::sql::{PackageFunctions, Run, SqlProgram};
use arrow_array::ffi_stream::RecordBatchStreamReader;
use arrow_array::{ArrayRef, RecordBatch, RecordBatchReader};
use arrow_pyarrow::FromPyArrow;
use arrow_schema::ArrowError;
use pyo3::exceptions::PyModuleNotFoundError;
use pyo3::prelude::*;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;
use wellhead::streams::Schema;
use wellhead::streams::sql::{Catalog, OneOffQuery};
use wellhead_base::{Code, Error, Result};
use wellhead_commands::{Engine, ResultStream};
use wellhead_query::executor::execution_error;
use wellhead_query::export::ResultSink;
use wellhead_query::limits::{MemoryLimit, STACK_BYTES};
use wellhead_query::output::SqlType;
use wellhead_query::{Cancellation, Request};

/// How often a reader that waits for rows checks for cancellation.
const CANCEL_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The process that has used the package first, or 0.
static USER_PID: AtomicU32 = AtomicU32::new(0);

/// Notes a use of the package. Returns false if an ancestor of this process has used it.
pub fn claim_package() -> bool {
    let pid = std::process::id();
    USER_PID.compare_exchange(0, pid, Relaxed, Relaxed).err().is_none_or(|user| user == pid)
}

/// Registers this engine with the command.
pub fn register() {
    wellhead_commands::set_engine_factory(Box::new(|client, timeout| {
        // This precedes the import, whose lock another thread's fork would leave held.
        if !claim_package() {
            wellhead_session::note_engine_lost_in_fork();
            return Ok(None);
        }
        Python::attach(|py| match py.import("wellhead._executor") {
            Ok(engine) => Ok(Some(Box::new(PythonQueryEngine {
                engine: engine.unbind(),
                client: client.to_vec(),
                memory: None,
                cache: None,
                timeout,
            }) as Box<dyn Engine>)),
            Err(e) if e.is_instance_of::<PyModuleNotFoundError>(py) => {
                USER_PID.store(0, Relaxed);
                Ok(None)
            }
            Err(e) => Err(Error::new(
                Code::FAIL,
                format!("cannot load the query engine (the datafusion package): {}", e.value(py)),
            )),
        })
    }));
}

struct PythonQueryEngine {
    engine: Py<PyModule>,
    client: Vec<(String, String)>,
    timeout: Duration,
    memory: Option<MemoryLimit>,
    cache: Option<bool>,
}

impl PythonQueryEngine {
    fn plan(&self, query: &OneOffQuery, catalog: &Catalog) -> Result<SqlProgram> {
        let (memory, tables) = (self.memory.map_or_else(MemoryLimit::detect, Ok)?, Vec::new());
        let executor = &PackageFunctions;
        SqlProgram::of(&Request { query, catalog, tables, executor, memory, is_data_frame: false })
    }

    /// The data frame of the result, or the plan of an EXPLAIN.
    fn start_query<'py>(
        &self,
        py: Python<'py>,
        program: SqlProgram,
    ) -> PyResult<Bound<'py, PyAny>> {
        let connection = (self.client.clone(), self.timeout.as_secs_f64(), self.cache);
        self.engine.bind(py).call_method1("run_for_command", (program, connection))
    }
}

impl Engine for PythonQueryEngine {
    fn set_memory_limit(&mut self, bytes: usize) -> Result<()> {
        self.memory = Some(MemoryLimit::new(bytes)?);
        Ok(())
    }
    fn set_cache(&mut self, enabled: bool) {
        self.cache = Some(enabled);
    }
    fn explain(&self, q: &OneOffQuery, catalog: &Catalog) -> Result<String> {
        let planned = self.plan(q, catalog)?;
        let memory = planned.program.memory;
        Python::attach(|py| {
            let text = self.start_query(py, planned).and_then(|text| text.extract());
            text.map_err(|e| execution_error(None, &e.value(py).to_string(), q, memory))
        })
    }
    fn execute<'a>(
        &'a self,
        q: &'a OneOffQuery,
        catalog: &Catalog,
    ) -> Result<Box<dyn ResultStream + 'a>> {
        let planned = self.plan(q, catalog)?;
        let (program, run) = (planned.program.clone(), planned.last_run());
        let memory = program.memory;
        let rows = Python::attach(|py| {
            self.start_query(py, planned)
                .and_then(|frame| RecordBatchStreamReader::from_pyarrow_bound(&frame))
                .map_err(|e| {
                    execution_error(run.error.get().cloned(), &e.value(py).to_string(), q, memory)
                })
        })?;
        let sink = ResultSink::new(&program, &rows.schema())?;
        // The reader blocks in `next` for as long as the query takes, so it gets its own thread.
        let (to, receiver) = sync_channel(1);
        let work = move || rows.map(Some).chain([None]).all(|batch| to.send(batch).is_ok());
        let thread = std::thread::Builder::new().name("wellhead-answer".to_owned());
        let thread = thread.stack_size(STACK_BYTES).spawn(work).map_err(|e| {
            Error::new(Code::CRIT_SYS_RESOURCE, format!("cannot start a thread: {e}"))
        })?;
        let (reader, cancellation) =
            (Some(Reader { receiver, thread }), program.cancellation.clone());
        Ok(Box::new(ResultBatches { sink, memory, reader, run, cancellation, query: q }))
    }
}

/// The thread that reads a result from the package.
struct Reader {
    /// The last message is None.
    receiver: Receiver<Option<Result<RecordBatch, ArrowError>>>,
    thread: JoinHandle<bool>,
}

struct ResultBatches<'a> {
    sink: ResultSink,
    memory: MemoryLimit,
    reader: Option<Reader>,
    run: Arc<Run>,
    cancellation: Cancellation,
    query: &'a OneOffQuery,
}

impl ResultBatches<'_> {
    fn fail(&mut self, message: &str) -> Error {
        self.sink.abort();
        execution_error(self.run.error.get().cloned(), message, self.query, self.memory)
    }
}

impl Drop for ResultBatches<'_> {
    fn drop(&mut self) {
        self.cancellation.cancel();
    }
}

impl ResultStream for ResultBatches<'_> {
    fn schema(&self) -> Arc<Schema> {
        self.sink.output.schema.clone()
    }
    fn types(&self) -> Vec<SqlType> {
        self.sink.output.types.clone()
    }
    fn next(&mut self, keep_going: &mut dyn FnMut() -> bool) -> Result<Option<Vec<ArrayRef>>> {
        while let Some(reader) = &self.reader {
            let rows = match reader.receiver.recv_timeout(CANCEL_CHECK_INTERVAL) {
                Ok(Some(Ok(batch))) => self.sink.push(&batch)?,
                Ok(Some(Err(e))) => return Err(self.fail(&e.to_string())),
                Ok(None) => break,
                Err(RecvTimeoutError::Timeout) => None,
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(self.fail("the query ended early"));
                }
            };
            if rows.is_some() || !keep_going() {
                return Ok(rows);
            }
        }
        // As in `wait::run`, a fork after the query must not meet a thread that is still ending.
        let _ = self.reader.take().map(|reader| reader.thread.join());
        self.sink.finish()
    }
    fn warnings(&self) -> Vec<String> {
        self.run.warnings.lines()
    }
    fn unreadable(&self) -> Option<String> {
        self.run.warnings.all().first().map(ToString::to_string)
    }
    fn failure(&self) -> Option<String> {
        self.run.warnings.failures().iter().next().map(|failure| failure.as_error())
    }
}
