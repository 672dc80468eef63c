//! Hands a `wellhead_query::Program` to the `datafusion` Python package. `_executor.py` registers
//! its tables and functions there, which call back into [`SqlProgram`] on DataFusion's threads.

mod run;
mod scan;

use crate::cancellation::Cancellation;
use crate::dropped_records::ScanReport;
use crate::session::SqlCatalog;
use crate::streams::raise;
use crate::wait::{self, lock};
use arrow_array::{ArrayRef, RecordBatch, make_array};
use arrow_pyarrow::{FromPyArrow, PyArrowType, ToPyArrow};
use arrow_schema::{DataType, Schema, SchemaRef};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
pub use run::Run;
pub use scan::SqlScan;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use wellhead::streams::sql::{Catalog, OneOffQuery};
use wellhead_base::Result;
use wellhead_query::executor::{ARGUMENTS, Executor, FunctionKind, SETTINGS, plain_error};
use wellhead_query::export::ResultSink;
use wellhead_query::input::{InputSource, Table, file_url};
use wellhead_query::limits::MemoryLimit;
use wellhead_query::output::SqlType;
use wellhead_query::scan::Cluster;
use wellhead_query::{Program, Request};
use wellhead_sql::parse::{Grammar, parse_script};
use wellhead_sql::syntax::Statement;
use wellhead_streams_sql::one_off_query;

const ENGINE_MODULE: &str = "wellhead._executor";

type Pairs = Vec<(String, String)>;

#[pyclass(name = "_Program", module = "wellhead._wellhead", frozen)]
pub struct SqlProgram {
    pub program: Arc<Program>,
    /// `select`, `copy`, `describe` or `explain`.
    #[pyo3(get)]
    kind: &'static str,
    run: Mutex<Arc<Run>>,
    /// The next scan or function call belongs to a new run.
    is_restarting: AtomicBool,
}

impl SqlProgram {
    pub fn of(request: &Request<'_>) -> Result<SqlProgram> {
        crate::query_engine::claim_package();
        let program = Arc::new(Program::new(request)?);
        let kind = match request.query {
            query if query.describes => "describe",
            query if query.explains() => "explain",
            _ if program.export.is_some() => "copy",
            _ => "select",
        };
        let run = Run::new(&program, request.is_data_frame);
        run.log_failures();
        let run = Mutex::new(Arc::new(run));
        Ok(SqlProgram { program, kind, run, is_restarting: AtomicBool::new(false) })
    }

    pub fn last_run(&self) -> Arc<Run> {
        lock(&self.run).clone()
    }

    fn current_run(&self) -> Arc<Run> {
        let mut run = lock(&self.run);
        if self.is_restarting.swap(false, Ordering::Relaxed) && run.is_data_frame {
            *run = Arc::new(Run::new(&self.program, true));
        }
        run.clone()
    }
}

#[pymethods]
impl SqlProgram {
    /// `topics` are (name, source as JSON, columns, as of), and `frames` are (name, schema, the
    /// unsigned columns that exceed an int).
    #[new]
    fn new(
        py: Python<'_>,
        statement: &str,
        catalog: Option<&SqlCatalog>,
        topics: Vec<(String, String, Pairs, Option<i64>)>,
        frames: Vec<(String, PyArrowType<Schema>, Vec<String>)>,
        memory_limit: Option<&str>,
    ) -> PyResult<SqlProgram> {
        let (query, mut tables) = (&parse_query(statement)?, Vec::new());
        for (name, source, columns, as_of_ms) in topics {
            let source =
                serde_json::from_str(&source).map_err(|e| PyValueError::new_err(e.to_string()))?;
            let columns = columns.into_iter().map(|(name, ty)| Ok((name, SqlType::parse(&ty)?)));
            let columns = columns.collect::<Result<_>>().map_err(|e| raise(&e))?;
            tables.push((name, Table::topic(source, columns).as_of(as_of_ms)));
        }
        for (name, schema, beyond_int) in frames {
            tables.push((name, Table::frame(Arc::new(schema.0), &beyond_int)));
        }
        crate::log::install_subscriber();
        let planned = py.detach(|| {
            let memory = memory_limit.map_or_else(MemoryLimit::detect, MemoryLimit::parse)?;
            let (empty, executor) = (Catalog::new(), &PackageFunctions);
            let catalog = catalog.map_or(&empty, |catalog| &catalog.0);
            Self::of(&Request { query, catalog, tables, executor, memory, is_data_frame: true })
        });
        planned.map_err(|e| raise(&e))
    }

    /// Calls `plan` with the SQL, on a stack that is large enough for DataFusion's parser.
    fn plan(&self, py: Python<'_>, plan: Py<PyAny>) -> PyResult<Py<PyAny>> {
        let call = || Ok(Python::attach(|py| plan.call1(py, (&self.program.sql,))));
        py.detach(|| wellhead_query::limits::with_large_stack(call)).map_err(|e| raise(&e))?
    }
    fn settings(&self) -> Vec<(&'static str, String)> {
        self.program.settings()
    }
    fn disabled_rule(&self) -> Option<&'static str> {
        self.program.disabled_rule
    }
    fn cancellation(&self) -> Cancellation {
        Cancellation(self.program.cancellation.clone())
    }
    fn memory_bytes(&self) -> usize {
        self.program.memory.bytes()
    }
    fn columns(&self) -> Pairs {
        self.program.output.columns().into_iter().map(|(name, ty)| (name, ty.to_string())).collect()
    }
    fn explain(&self, plan: &str) -> String {
        self.program.explain(plan)
    }
    /// The line of EXPLAIN that says how an input is read. It may be empty.
    fn explain_input(
        &self,
        py: Python<'_>,
        index: usize,
        client: Pairs,
        timeout: f64,
    ) -> PyResult<String> {
        let InputSource::Topic(scan) = &self.program.inputs[index].source else {
            return Ok(String::new());
        };
        let timeout = wait::seconds(Some(timeout));
        py.detach(|| Cluster::new(&client, timeout).map(|cluster| scan.topic.explain(&cluster)))
            .map_err(|e| raise(&e))
    }

    /// Each as (table, name, kind, schema, the URLs of Parquet files).
    fn inputs(&self) -> Vec<(&str, &str, &str, PyArrowType<Schema>, Vec<String>)> {
        let inputs = self.program.inputs.iter().map(|input| {
            let (kind, paths) = match &input.source {
                InputSource::Topic(_) => ("topic", &[][..]),
                InputSource::Files(_) => ("files", &[][..]),
                InputSource::Frame => ("frame", &[][..]),
                InputSource::Parquet(paths) => ("parquet", &paths[..]),
            };
            let urls = paths.iter().map(|path| file_url(path)).collect();
            (&*input.table, &*input.name, kind, PyArrowType((*input.schema).clone()), urls)
        });
        inputs.collect()
    }

    /// Each as (name, argument types, result type, whether it is a window function).
    fn functions(&self) -> Vec<(&str, Vec<PyArrowType<DataType>>, PyArrowType<DataType>, bool)> {
        let functions = self.program.functions.iter().map(|f| {
            let arguments = f.arguments.iter().cloned().map(PyArrowType).collect();
            (&*f.name, arguments, PyArrowType(f.returns.clone()), f.is_window)
        });
        functions.collect()
    }

    /// Evaluates a function. `frame` is the range of rows for a window function.
    #[pyo3(signature = (index, arguments, frame = None))]
    fn call<'py>(
        &self,
        py: Python<'py>,
        index: usize,
        arguments: Vec<Bound<'py, PyAny>>,
        frame: Option<(usize, usize)>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let (function, run) = (&self.program.functions[index], self.current_run());
        let arrays = arguments.iter().map(|a| FromPyArrow::from_pyarrow_bound(a).map(make_array));
        let arrays = arrays.collect::<PyResult<Vec<ArrayRef>>>()?;
        let result = match frame {
            Some((start, end)) => function.call_on_frame(&arrays, &(start..end), &run.warnings),
            None => function.call(&arrays, &run.warnings),
        };
        run.log_failures();
        result.map_err(|e| raise(run.fail(&e)))?.to_data().to_pyarrow(py)
    }

    /// A scan of an input. `connection` has the client properties, the timeout and whether to use
    /// the scan cache.
    fn scan(
        &self,
        index: usize,
        columns: Vec<usize>,
        batch_rows: usize,
        connection: (Pairs, f64, Option<bool>),
        report: Py<ScanReport>,
        strict: bool,
    ) -> SqlScan {
        let (client, timeout, cache) = connection;
        SqlScan::new(scan::ScanSpec {
            program: self.program.clone(),
            run: self.current_run(),
            index,
            columns,
            batch_rows,
            client,
            timeout: wait::seconds(Some(timeout)),
            cache,
            report,
            strict,
        })
    }

    /// Writes the batches of a COPY, and returns their row count.
    fn export(&self, schema: PyArrowType<Schema>, batches: &Bound<'_, PyAny>) -> PyResult<usize> {
        let mut sink =
            ResultSink::new(&self.program, &Arc::new(schema.0)).map_err(|e| raise(&e))?;
        let mut rows = 0;
        for batch in batches.try_iter()? {
            let batch = RecordBatch::from_pyarrow_bound(&batch?)?;
            rows += batch.num_rows();
            batches.py().detach(|| sink.push(&batch)).map_err(|e| raise(&e))?;
        }
        sink.finish().map(|_| rows).map_err(|e| raise(&e))
    }

    /// Starts new counts if the query runs again.
    fn restart(&self) {
        self.is_restarting.store(true, Ordering::Relaxed);
    }
    /// The guesses about files.
    fn notes(&self) -> Vec<String> {
        self.program.warnings.notes()
    }
    /// The unreadable records and failed values of the last run, as JSON.
    fn dropped_records(&self) -> PyResult<String> {
        let run = self.last_run();
        let mut dropped = run.dropped_records(None);
        run.warnings.failures().iter().for_each(|failure| dropped.add_failure(failure));
        serde_json::to_string(&dropped).map_err(|e| PyValueError::new_err(e.to_string()))
    }
}

/// Asks the installed package about its functions. The caller must not hold the GIL.
pub struct PackageFunctions;

impl Executor for PackageFunctions {
    fn function_kind(&self, name: &str) -> Option<FunctionKind> {
        let is_aggregate: PyResult<Option<bool>> = Python::attach(|py| {
            py.import(ENGINE_MODULE)?.call_method1("is_aggregate", (name,))?.extract()
        });
        Some(if is_aggregate.ok()?? { FunctionKind::Aggregate } else { FunctionKind::Scalar })
    }

    fn type_of(&self, query: &str, arguments: SchemaRef) -> Result<DataType> {
        Python::attach(|py| {
            let args = (query, ARGUMENTS, PyArrowType((*arguments).clone()), SETTINGS);
            let ty = py.import(ENGINE_MODULE).and_then(|m| m.call_method1("type_of", args));
            ty.and_then(|ty| DataType::from_pyarrow_bound(&ty))
                .map_err(|e| plain_error(&e.value(py).to_string()))
        })
    }
}

/// The tables that a statement reads and the catalog lacks, with their options.
#[pyfunction]
pub fn _sql_names(text: &str, catalog: Option<&SqlCatalog>) -> PyResult<Vec<(String, Pairs)>> {
    let all = parse_query(text)?.relations();
    // Beside `orders`, the name `Orders` may be a table of the caller.
    let is_declared = |name: &str| {
        let declared = catalog.and_then(|catalog| catalog.0.name_of(name));
        declared.is_some_and(|own| own == name || all.iter().all(|other| other.name != own))
    };
    let others = all.iter().filter(|relation| !is_declared(&relation.name));
    Ok(others.map(|relation| (relation.name.clone(), relation.options.clone())).collect())
}

fn parse_query(text: &str) -> PyResult<OneOffQuery> {
    const OTHER: &str = "a query must begin with SELECT, WITH, VALUES or COPY: run other \
                         statements with `wellhead sql`";
    let first = text.split_whitespace().next().unwrap_or_default().to_ascii_uppercase();
    if ["CREATE", "INSERT", "DROP", "SHOW"].contains(&first.as_str()) {
        return Err(PyValueError::new_err(OTHER));
    }
    let mut all = parse_script(text, Grammar::Prompt).map_err(|e| raise(&e))?;
    if all.len() != 1 {
        let why = format!("a query must be one statement, but found {}", all.len());
        return Err(PyValueError::new_err(why));
    }
    match all.remove(0).statement {
        Statement::OneOff { query, describes } => {
            one_off_query(&query, describes).map_err(|e| raise(&e))
        }
        Statement::Select(_) | Statement::Explain(_) => Err(PyValueError::new_err(
            "EMIT starts a continuous query: run it with `App.sql` of wellhead.streams",
        )),
        _ => Err(PyValueError::new_err(OTHER)),
    }
}
