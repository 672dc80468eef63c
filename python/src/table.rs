//! Exposes the current contents of a topic as an Arrow stream.
//!
//! The importer may read it on non-Python threads. The scan starts with the first batch request and
//! stops when the stream is released. The streams engine decodes the rows.

use crate::cancellation::Cancellation;
use crate::dropped_records::ScanReport;
use crate::errors;
use crate::exit;
use crate::frame::Frame;
use crate::streams::raise;
use crate::wait::{self, ForkGuard, lock};
use arrow_array::ffi_stream::FFI_ArrowArrayStream;
use arrow_array::{RecordBatch, RecordBatchOptions, RecordBatchReader};
use arrow_pyarrow::FromPyArrow;
use arrow_schema::ffi::FFI_ArrowSchema;
use arrow_schema::{ArrowError, DataType, Field, Schema, SchemaRef};
use pyo3::exceptions::{PyTypeError, PyValueError};
use pyo3::prelude::*;
use pyo3::types::PyCapsule;
use serde_json::{Value, json};
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use wellhead::streams::chunk::kernel;
use wellhead::streams::logical::SqlType;
use wellhead::streams::run::selection::{PastTable, SelectionQuery, SourceSelections};
use wellhead::streams::run::{Query, Until};
use wellhead::streams::{Chunk, Plan};
use wellhead_base::Code;

/// A projection of a topic.
#[pyclass(name = "_Table", module = "wellhead._wellhead", frozen)]
pub struct Table {
    plan: Plan,
    past: Option<PastTable>,
    client: Vec<(String, String)>,
    timeout: Duration,
    /// The indexes of the columns in the node's output.
    columns: Vec<(usize, SqlType)>,
    schema: SchemaRef,
    dropped: Py<ScanReport>,
}

impl Table {
    fn project_to(&self, wish: Schema) -> PyResult<(Vec<(usize, SqlType)>, SchemaRef)> {
        let mut columns = Vec::with_capacity(wish.fields().len());
        for f in wish.fields() {
            let at =
                self.schema.index_of(f.name()).map_err(|e| PyValueError::new_err(e.to_string()))?;
            let has = self.schema.field(at).data_type();
            if !arrow_cast::can_cast_types(has, f.data_type()) {
                let text = format!(
                    "cannot cast the column {:?} from {has} to {}",
                    f.name(),
                    f.data_type()
                );
                return Err(PyTypeError::new_err(text));
            }
            columns.push(self.columns[at].clone());
        }
        Ok((columns, Arc::new(wish)))
    }
}

#[pymethods]
impl Table {
    /// `source` is a plan source as JSON, with the time as of which it is read. `columns` may
    /// include `_timestamp`, `_partition`, `_offset` and `_topic`; each has its SQL type and time
    /// zone, which is empty for naive times. `pandas` is schema metadata.
    /// With `has_null_keys`, a record without a key is a row of the table, as in SQL.
    #[new]
    fn new(
        source: (String, Option<i64>),
        columns: Vec<(String, String, Option<String>)>,
        pandas: Option<String>,
        client: Vec<(String, String)>,
        timeout: f64,
        told: Py<ScanReport>,
        has_null_keys: bool,
    ) -> PyResult<Self> {
        let wrong = |e: &dyn std::fmt::Display| PyValueError::new_err(e.to_string());
        let (source, as_of_ms) = source;
        let past = as_of_ms.map(|ms| serde_json::from_str(&source).map(|s| PastTable::new(s, ms)));
        let past = past.transpose().map_err(|e| wrong(&e))?;
        let source: Value = serde_json::from_str(&source).map_err(|e| wrong(&e))?;

        let mut nodes = vec![json!({ "op": { "source": source }, "inputs": [] })];
        let plan = |nodes: &[Value]| {
            Plan::from_json(&json!({ "nodes": nodes }).to_string()).map_err(|e| raise(&e))
        };
        let of = |plan: &Plan| -> PyResult<Arc<wellhead::streams::Schema>> {
            let checked = plan.check().map_err(|e| raise(&e))?;
            let last = checked.of_plan.last().ok_or_else(|| wrong(&"the plan is empty"))?;
            Ok(checked.nodes[*last].schema.clone())
        };

        let declared = of(&plan(&nodes)?)?;
        let is_key = |c: &String| declared.key_fields().iter().any(|f| f.name == *c);
        let read: Vec<Value> = columns
            .iter()
            .map(|(name, ..)| name)
            .filter(|c| !is_key(c) && *c != "_timestamp")
            .map(|c| json!([c, { "col": c }]))
            .collect();
        nodes
            .push(json!({ "op": { "select": { "columns": read, "keep": false } }, "inputs": [0] }));
        let mut plan = plan(&nodes)?;
        if has_null_keys && let Some(select) = plan.nodes.pop() {
            plan.push_standard(select.op, select.inputs);
        }

        let rows = Chunk::empty(&of(&plan)?).to_record_batch().map_err(|e| raise(&e))?;
        let rows = Frame::new(&rows).batch().schema();
        let (mut fields, mut typed) = (Vec::new(), Vec::new());
        for (name, ty, zone) in columns {
            let at = rows.index_of(&name).map_err(|e| wrong(&e))?;
            let ty = SqlType::parse(&ty).map_err(|e| raise(&e))?;
            let field = rows.field(at).clone();
            let exported = if ty.is_physical() { field.data_type().clone() } else { ty.arrow() };
            fields.push(match (exported, zone) {
                (DataType::Timestamp(unit, _), Some(zone)) => field.with_data_type(
                    DataType::Timestamp(unit, (!zone.is_empty()).then(|| zone.into())),
                ),
                (exported, _) => field.with_data_type(exported),
            });
            typed.push((at, ty));
        }

        let metadata: HashMap<_, _> =
            pandas.map(|json| ("pandas".to_owned(), json)).into_iter().collect();
        let (columns, schema) = (typed, Arc::new(Schema::new_with_metadata(fields, metadata)));
        Ok(Self {
            plan,
            past,
            client,
            timeout: wait::seconds(Some(timeout)),
            columns,
            schema,
            dropped: told,
        })
    }
    fn __arrow_c_schema__<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyCapsule>> {
        let schema = FFI_ArrowSchema::try_from(&*self.schema)
            .map_err(|e| errors::raise_code(Code::FAIL, &e.to_string()))?;
        PyCapsule::new_with_value(py, schema, c"arrow_schema")
    }
    /// Exports a stream of the records that exist when its first batch is requested. The stream
    /// keeps `keep` alive. `wish` is the requested schema, which may project, reorder and cast.
    fn stream<'py>(
        &self,
        py: Python<'py>,
        keep: Py<PyAny>,
        wish: Option<&Bound<'py, PyAny>>,
        cancellation: &Cancellation,
    ) -> PyResult<Bound<'py, PyCapsule>> {
        let (columns, schema) = match wish {
            Some(wish) => self.project_to(Schema::from_pyarrow_bound(wish)?)?,
            None => (self.columns.clone(), self.schema.clone()),
        };
        let rows = TopicBatchReader {
            open: Some((self.plan.clone(), self.client.clone(), self.timeout)),
            past: self.past.clone(),
            query: ForkGuard::new(Mutex::new(None)),
            ready: VecDeque::new(),
            columns,
            schema,
            dropped: self.dropped.clone_ref(py),
            cancellation: cancellation.0.clone(),
            _broker: keep,
        };
        PyCapsule::new_with_value(
            py,
            FFI_ArrowArrayStream::new(Box::new(rows)),
            c"arrow_array_stream",
        )
    }
}

fn project_and_cast(
    rows: &RecordBatch,
    columns: &[(usize, SqlType)],
    schema: &SchemaRef,
) -> Result<RecordBatch, ArrowError> {
    let of = |((at, ty), f): (&(usize, SqlType), &Arc<Field>)| {
        let exported = ty.export(rows.column(*at));
        arrow_cast::cast(
            &exported.map_err(|e| ArrowError::CastError(e.message().into()))?,
            f.data_type(),
        )
    };
    let columns = columns.iter().zip(schema.fields()).map(of).collect::<Result<Vec<_>, _>>()?;
    let options = RecordBatchOptions::new().with_row_count(Some(rows.num_rows()));
    RecordBatch::try_new_with_options(schema.clone(), columns, &options)
}

/// One scan of a topic.
struct TopicBatchReader {
    /// The query's arguments, until the first batch opens it.
    open: Option<(Plan, Vec<(String, String)>, Duration)>,
    past: Option<PastTable>,
    query: ForkGuard<Mutex<Option<Query>>>,
    ready: VecDeque<RecordBatch>,
    columns: Vec<(usize, SqlType)>,
    schema: SchemaRef,
    /// Receives the dropped records, even if the reader stops early.
    dropped: Py<ScanReport>,
    cancellation: wellhead_base::cancellation::Cancellation,
    /// Keeps an embedded broker open during the scan.
    _broker: Py<PyAny>,
}

impl TopicBatchReader {
    fn export(&self, rows: &Chunk) -> wellhead_base::Result<RecordBatch> {
        let rows = Frame::new(&rows.to_record_batch()?);
        project_and_cast(rows.batch(), &self.columns, &self.schema).map_err(kernel)
    }

    fn fill(&mut self) -> wellhead_base::Result<bool> {
        if !self.query.in_owning_process() {
            return Err(wellhead_base::Error::new(
                Code::STATE,
                "the stream was started before a fork and works only in the parent process",
            ));
        }

        let mut query = lock(self.query.get());
        let mut keep_waiting = || !exit::is_finalizing() && !self.cancellation.is_cancelled();
        if let Some((plan, client, timeout)) = self.open.take() {
            let node = plan.nodes.len().saturating_sub(1);
            if let Some(past) = self.past.take() {
                let admin = wellhead::Admin::new(client.iter().cloned())?;
                let sources = SourceSelections::of(&plan, &[past])?;
                let mut query =
                    SelectionQuery::open(&admin, &plan, node, sources, &client, timeout)?;
                let rows = query.read(true, &mut keep_waiting)?;
                self.cancellation.check()?;

                for warning in query.take_warnings() {
                    tracing::warn!("{warning}");
                }
                self.dropped.get().store(query.dropped_records());
                self.ready.extend(rows.map(|rows| self.export(&rows)).transpose()?);
                return Ok(true);
            }
            *query = Some(Query::open(&plan, node, &client, Until::Now, timeout)?);
        }

        while let Some(q) = &mut *query {
            if exit::is_finalizing() {
                return Err(wellhead_base::Error::new(
                    Code::DESTROY,
                    "the interpreter is shutting down",
                ));
            }

            let whole = q.is_table();
            let chunks = if whole {
                q.finish(usize::MAX, keep_waiting)?.map(|c| vec![c])
            } else {
                q.next(wait::SIGNAL_CHECK_INTERVAL)?
            };
            self.cancellation.check()?;
            if whole || chunks.is_none() {
                self.dropped.get().store(q.dropped_records());
                *query = None;
            } else {
                self.dropped.get().update(q.dropped_records());
            }

            let Some(chunks) = chunks else { break };
            for c in chunks.iter().filter(|c| !c.is_empty()) {
                self.ready.push_back(self.export(c)?);
            }
            if !self.ready.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl Drop for TopicBatchReader {
    fn drop(&mut self) {
        if self.query.in_owning_process()
            && let Some(q) = &*lock(self.query.get())
        {
            self.dropped.get().store(q.dropped_records());
        }
    }
}

impl Iterator for TopicBatchReader {
    type Item = Result<RecordBatch, ArrowError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.ready.is_empty()
            && let Err(e) = self.fill()
        {
            return Some(Err(ArrowError::ExternalError(e.message().into())));
        }
        self.ready.pop_front().map(Ok)
    }
}

impl RecordBatchReader for TopicBatchReader {
    fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }
}
