//! The native base of `wellhead.connect`. `wellhead/_values.py` converts the values of results.

use crate::frame::Frame;
use crate::row_stream::RowStream;
use crate::streams::{invalid_json, parameters, raise};
use crate::wait::{self, ForkGuard, lock, seconds};
use crate::{push_query, relation};
use arrow_array::cast::AsArray;
use arrow_array::types::{DurationMicrosecondType, IntervalMonthDayNanoType};
use arrow_array::{ArrayRef, RecordBatch};
use pyo3::prelude::*;
use serde_json::{Map, Value, json};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use wellhead::pipelines::Client;
use wellhead::streams::Chunk;
use wellhead::streams::chunk::{Op, kernel};
use wellhead::streams::logical::SqlType;
use wellhead::streams::sql::memory::MemoryLimit;
use wellhead_base::Result;
use wellhead_expr::expr::{Bound, col};
use wellhead_expr::{Field, Schema, Type};
use wellhead_session::{Output, Parameters, PushQuery, Settings};

/// The SQL parser is recursive, so it gets a main thread's stack.
pub const STACK_BYTES: usize = 8 << 20;
/// How long a call may wait on the caller's thread, where Ctrl-C cannot end it.
const UNINTERRUPTED_MAX: Duration = Duration::from_secs(1);

#[pyfunction]
pub fn _bootstrap_servers(address: &str) -> PyResult<String> {
    wellhead_session::bootstrap_servers(address).map_err(|e| raise(&e))
}

/// The names and numbers of a script's placeholders.
#[pyfunction]
pub fn _placeholders(script: &str) -> PyResult<Vec<String>> {
    Parameters::names_in(script).map_err(|e| raise(&e))
}

/// A statement's rows, row count, message and warnings.
pub type Executed = (Option<Rows>, Option<u64>, String, Vec<String>);

/// The latest settings, for the connection that a forked child opens. It is locked only with the
/// GIL, so no fork leaves it locked.
#[pyclass(name = "_SessionSettings", module = "wellhead._wellhead", frozen)]
pub struct SessionSettings(Mutex<Option<Settings>>);

#[pymethods]
impl SessionSettings {
    #[new]
    fn new() -> Self {
        Self(Mutex::default())
    }
}

#[pyclass(name = "_Connection", module = "wellhead._wellhead", frozen)]
pub struct Connection(ForkGuard<Arc<Shared>>, Py<SessionSettings>);

struct Shared {
    connection: Mutex<wellhead_session::Connection>,
    /// Closes the client without the lock, which a running statement holds.
    admin: wellhead::Admin,
    is_closed: AtomicBool,
    timeout: Duration,
}

impl Connection {
    /// Statements run one at a time. One that Ctrl-C has abandoned ends at its next check.
    fn run<T: Send + 'static>(
        &self,
        py: Python<'_>,
        work: impl FnOnce(&mut wellhead_session::Connection, &mut dyn FnMut() -> bool) -> Result<T>
        + Send
        + 'static,
    ) -> PyResult<T> {
        self.0.check("connection")?;
        let (shared, is_abandoned) = (self.0.get().clone(), Arc::new(AtomicBool::new(false)));
        let abandoned = is_abandoned.clone();
        let outcome = wait::run_with_stack(py, STACK_BYTES, move || {
            let mut keep_waiting = || !abandoned.load(Relaxed) && !shared.is_closed.load(Relaxed);
            let mut connection = lock(&shared.connection);
            (work(&mut connection, &mut keep_waiting), connection.settings())
        });
        is_abandoned.store(true, Relaxed);

        let (result, settings) = outcome?;
        let mut latest = lock(&self.1.get().0);
        if latest.as_ref().map_or(0, |latest| latest.revision) < settings.revision {
            *latest = Some(settings);
        }
        result.map_err(|e| raise(&e))
    }
}

#[pymethods]
impl Connection {
    #[new]
    fn new(
        py: Python<'_>,
        properties: Vec<(String, String)>,
        timeout: f64,
        memory_limit: Option<String>,
        settings: Py<SessionSettings>,
    ) -> PyResult<Self> {
        crate::log::install_subscriber();
        let earlier = lock(&settings.get().0).clone();
        let open = move || {
            let timeout = seconds(Some(timeout));
            let mut connection = wellhead_session::Connection::new(&properties, timeout)?;
            let memory_limit = memory_limit.as_deref().map(MemoryLimit::parse);
            connection.options_mut().memory_limit = memory_limit.transpose()?;
            if let Some(settings) = earlier {
                connection.restore(settings);
            }
            let admin = connection.admin().clone();
            admin.describe_cluster(timeout)?;
            Ok(Shared { connection: connection.into(), admin, is_closed: false.into(), timeout })
        };
        let shared: Result<Shared> = wait::run(py, open)?;
        Ok(Connection(ForkGuard::new(Arc::new(shared.map_err(|e| raise(&e))?)), settings))
    }

    /// It does not wait for the connection's statements. `version` is the text of one.
    fn wait_for(
        &self,
        py: Python<'_>,
        name: String,
        version: String,
        timeout: Option<f64>,
    ) -> PyResult<()> {
        self.0.check("connection")?;
        let client = Client::from_admin(self.0.get().admin.clone());
        let work = move || client.wait_for(&name, &version.parse()?, seconds(timeout));
        wait::run_with_stack(py, STACK_BYTES, work)?.map_err(|e| raise(&e))
    }

    fn execute(&self, py: Python<'_>, script: String, params: String) -> PyResult<Executed> {
        self.0.check("connection")?;
        // A thread of its own would take longer than the lookup.
        let repeated = py.detach(|| {
            let connection = self.0.get().connection.try_lock().ok()?;
            let timeout = self.0.get().timeout.min(UNINTERRUPTED_MAX);
            connection.try_lookup(
                connection.prepared_before(&script)?,
                &parameters(&params).ok()?,
                timeout,
            )
        });
        if let Some(output) = repeated {
            return executed(output).map_err(|e| raise(&e));
        }
        self.run(py, move |connection, keep_waiting| {
            executed(connection.run(&script, &parameters(&params)?, keep_waiting)?)
        })
    }

    fn execute_many(
        &self,
        py: Python<'_>,
        insert: String,
        sets: Vec<String>,
    ) -> PyResult<Executed> {
        self.run(py, move |connection, keep_waiting| {
            let sets = sets.iter().map(|json| parameters(json));
            let sets = sets.collect::<Result<Vec<Parameters>>>()?;
            let insert = connection.prepare(&insert)?;
            executed(connection.execute_many(&insert, &sets, keep_waiting)?)
        })
    }

    fn stream(&self, py: Python<'_>, query: String, params: String) -> PyResult<RowStream> {
        self.run(py, move |c, _| {
            RowStream::start(c.duplicate(), c.prepare(&query)?, parameters(&params)?)
        })
    }

    /// None, and runs nothing, unless the script ends with a query with EMIT.
    fn follow(
        &self,
        py: Python<'_>,
        script: String,
        params: String,
    ) -> PyResult<Option<push_query::PushQuery>> {
        self.run(py, move |connection, keep_waiting| {
            let script = connection.prepare(&script)?;
            let query = connection.follow(&script, &parameters(&params)?, keep_waiting)?;
            Ok(query.map(push_query::PushQuery::new))
        })
    }

    fn relation(&self, py: Python<'_>, name: String) -> PyResult<(Option<String>, Vec<String>)> {
        self.run(py, move |connection, _| relation::resolve(connection.names(), &name))
    }

    /// Gives a temporary name to the source of a plan, which is JSON.
    fn declare_topic(
        &self,
        py: Python<'_>,
        name: String,
        source: String,
        columns: Vec<(String, String)>,
    ) -> PyResult<()> {
        self.run(py, move |connection, _| {
            let typed = columns.into_iter().map(|(name, ty)| Ok((name, SqlType::parse(&ty)?)));
            let source = serde_json::from_str(&source).map_err(invalid_json)?;
            connection.names_mut().declared.add_topic(&name, source, typed.collect::<Result<_>>()?)
        })
    }

    fn is_in_utc(&self, py: Python<'_>) -> PyResult<bool> {
        self.run(py, |connection, _| Ok(connection.is_in_utc()))
    }

    fn check_load_target(&self, py: Python<'_>, name: String) -> PyResult<()> {
        self.run(py, move |connection, _| connection.check_load_target(&name))
    }

    fn subscribe(&self, py: Python<'_>, query: String, params: String) -> PyResult<Subscription> {
        let query = self.run(py, move |c, _| c.subscribe(&query, &parameters(&params)?))?;
        let key_len = query.is_table().then(|| query.schema().key_len());
        let select_list = query.select_list().to_vec();
        Ok(Subscription { query: ForkGuard::new(Mutex::new(Some(query))), key_len, select_list })
    }

    fn close(&self, py: Python<'_>) {
        if self.0.in_owning_process() {
            let shared = self.0.get();
            shared.is_closed.store(true, Relaxed);
            py.detach(|| shared.admin.close());
        }
    }
}

pub fn executed(
    Output { chunks, types, row_count, message, warnings, .. }: Output,
) -> Result<Executed> {
    let rows = Chunk::concat(&chunks)?.map(|chunk| Rows { chunk, types });
    Ok((rows, row_count, message, wellhead_session::Notice::lines(&warnings)))
}

/// Rows with physical values.
#[pyclass(name = "_Rows", module = "wellhead._wellhead", frozen)]
pub struct Rows {
    chunk: Chunk,
    types: Vec<SqlType>,
}

impl Rows {
    fn frame(&self, convert: fn(&SqlType, &ArrayRef) -> Result<ArrayRef>) -> Result<Frame> {
        let mut columns = Vec::new();
        let typed = self.chunk.schema.fields().iter().zip(&self.types);
        for ((field, ty), column) in typed.zip(&self.chunk.columns) {
            columns.push((&field.name, convert(ty, column)?, true));
        }
        Ok(Frame::new(&RecordBatch::try_from_iter_with_nullable(columns).map_err(kernel)?))
    }
}

#[pymethods]
impl Rows {
    /// These rows from `start` on, and then the others.
    fn joined(&self, start: usize, others: Vec<PyRef<'_, Rows>>) -> PyResult<Rows> {
        let own =
            self.chunk.slice(start.min(self.chunk.len()), self.chunk.len().saturating_sub(start));
        let all = [own].into_iter().chain(others.iter().map(|rows| rows.chunk.clone()));
        let chunk = Chunk::concat(&all.collect::<Vec<_>>()).map_err(|e| raise(&e))?;
        Ok(Rows { chunk: chunk.expect("there is a first chunk"), types: self.types.clone() })
    }

    fn physical(&self) -> PyResult<Frame> {
        self.frame(numerics_as_text).map_err(|e| raise(&e))
    }

    /// With Arrow's dates, times and intervals.
    fn exported(&self) -> PyResult<Frame> {
        self.frame(SqlType::export).map_err(|e| raise(&e))
    }

    /// Likewise, with durations for the intervals, which pandas and Polars lack.
    fn with_durations(&self) -> PyResult<Frame> {
        self.frame(|ty, column| Ok(as_durations(ty.export(column)?))).map_err(|e| raise(&e))
    }

    /// The name of each column's type, and its structure as JSON.
    fn types(&self) -> Vec<(String, String)> {
        self.types.iter().map(|ty| (ty.widened().to_string(), structure(ty).to_string())).collect()
    }
}

/// Python's `Decimal` takes its scale from the text.
fn numerics_as_text(ty: &SqlType, column: &ArrayRef) -> Result<ArrayRef> {
    let physical = ty.physical();
    if !physical.contains(&Type::Numeric) {
        return Ok(column.clone());
    }

    let text =
        physical.map_scalars(&|ty| if *ty == Type::Numeric { Type::String } else { ty.clone() });
    let schema = Schema::new(vec![Field::new("value", physical)], 0)?;
    let cast = Bound::new(&col("value").cast(text), &schema)?;
    cast.eval(&Chunk::new(schema, vec![column.clone()], vec![0; column.len()]))
}

/// As in a row, a month has 30 days and a year 365.
pub fn as_durations(column: ArrayRef) -> ArrayRef {
    let Some(intervals) = column.as_primitive_opt::<IntervalMonthDayNanoType>() else {
        return column;
    };
    Arc::new(intervals.unary::<_, DurationMicrosecondType>(|interval| {
        let months = i64::from(interval.months);
        let days = months / 12 * 365 + months % 12 * 30 + i64::from(interval.days);
        days.saturating_mul(86_400_000_000).saturating_add(interval.nanoseconds / 1000)
    }))
}

/// A list of a type's kind and its parts.
fn structure(ty: &SqlType) -> Value {
    match ty {
        SqlType::List(of) => json!(["list", structure(of)]),
        SqlType::Map(key, value) => json!(["map", structure(key), structure(value)]),
        SqlType::Struct(members) => {
            let members = members.iter().map(|(name, ty)| (name.clone(), structure(ty)));
            json!(["struct", members.collect::<Map<_, _>>()])
        }
        SqlType::Duration | SqlType::FractionalDuration => json!(["duration"]),
        other => json!([other.widened().to_string()]),
    }
}

#[pyclass(name = "_Subscription", module = "wellhead._wellhead", frozen)]
pub struct Subscription {
    /// None once it is closed.
    query: ForkGuard<Mutex<Option<PushQuery>>>,
    /// How many leading columns identify a table's row. None for a stream.
    #[pyo3(get)]
    key_len: Option<usize>,
    #[pyo3(get)]
    select_list: Vec<usize>,
}

/// Rows, and whether each is a deletion.
type Changes = (Rows, Vec<bool>);

#[pymethods]
impl Subscription {
    /// The changes that arrive within `wait` seconds, or None at the end.
    fn poll(&self, py: Python<'_>, wait: f64) -> PyResult<Option<Vec<Changes>>> {
        self.query.check("subscription")?;
        let poll = || {
            let mut held = lock(self.query.get());
            let Some(query) = held.as_mut() else { return Ok(None) };
            let chunks = query.next(seconds(Some(wait)), &mut || true)?;
            let changes = |chunk: &Chunk| changes(chunk, query.types());
            chunks.map(|chunks| chunks.iter().map(changes).collect()).transpose()
        };
        py.detach(poll).map_err(|e| raise(&e))
    }

    fn warnings(&self, py: Python<'_>) -> Vec<String> {
        if !self.query.in_owning_process() {
            return Vec::new();
        }
        py.detach(|| lock(self.query.get()).iter().flat_map(PushQuery::all_warnings).collect())
    }

    fn close(&self, py: Python<'_>) {
        if self.query.in_owning_process() {
            py.detach(|| drop(lock(self.query.get()).take()));
        }
    }
}

/// Leaves out the earlier versions of updated rows.
fn changes(chunk: &Chunk, types: &[SqlType]) -> Result<Changes> {
    let rows = 0..chunk.len() as u32;
    let kept: Vec<u32> = rows.filter(|row| chunk.op(*row as usize) != Op::Before).collect();
    let deletions = kept.iter().map(|row| chunk.op(*row as usize) == Op::Delete).collect();
    Ok((Rows { chunk: chunk.take(&kept)?, types: types.to_vec() }, deletions))
}
