//! Push queries (`SELECT ... EMIT CHANGES`) for notebooks.
//!
//! The query runs on the caller's thread with the GIL released, and leaves no group or topic
//! behind. For a table, a later row replaces the earlier one with its key, and `_deleted` marks a
//! tombstone.

use crate::connection::as_durations;
use crate::errors;
use crate::frame::Frame;
use crate::wait::{self, ForkGuard, lock};
use arrow_array::{BooleanArray, RecordBatch};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use std::sync::{Arc, Mutex};
use wellhead::streams::chunk::{Op, kernel};
use wellhead::streams::logical::SqlType;
use wellhead::streams::{Chunk, Schema};
use wellhead_base::{Code, Error, Result};
use wellhead_session::PushQuery as Query;

/// Streams the output of one plan node, starting at the beginning of its topics.
#[pyclass(name = "_Query", module = "wellhead._wellhead", frozen)]
pub struct PushQuery {
    /// None once it is closed.
    query: ForkGuard<Mutex<Option<Query>>>,
    key: Option<Vec<String>>,
    /// The indexes of the columns to display.
    #[pyo3(get)]
    select_list: Vec<usize>,
    schema: Arc<Schema>,
    types: Vec<SqlType>,
}

impl PushQuery {
    pub fn new(query: Query) -> PushQuery {
        let key = query.schema().key_fields().iter().map(|f| f.name.clone());
        let key = query.is_table().then(|| key.collect());
        let (schema, types) = (query.schema().clone(), query.types().to_vec());
        let select_list = query.select_list().to_vec();
        PushQuery {
            query: ForkGuard::new(Mutex::new(Some(query))),
            key,
            select_list,
            schema,
            types,
        }
    }

    /// The rows with the Arrow types of their SQL types. Those of a table end with `_deleted`.
    fn export(&self, chunk: &Chunk) -> Result<RecordBatch> {
        let mut columns = Vec::new();
        for ((field, ty), column) in
            self.schema.fields().iter().zip(&self.types).zip(&chunk.columns)
        {
            columns.push((field.name.as_str(), as_durations(ty.export(column)?), true));
        }
        if self.key.is_some() {
            let deleted = (0..chunk.len()).map(|i| Some(chunk.op(i) == Op::Delete));
            columns.push(("_deleted", Arc::new(deleted.collect::<BooleanArray>()), false));
        }
        let batch = RecordBatch::try_from_iter_with_nullable(columns).map_err(kernel)?;
        let kept = (0..chunk.len()).map(|i| Some(chunk.op(i) != Op::Before)).collect();
        arrow_select::filter::filter_record_batch(&batch, &kept).map_err(kernel)
    }
}

#[pymethods]
impl PushQuery {
    /// The columns by which a row replaces another one. None for a stream.
    fn key(&self) -> Option<Vec<String>> {
        self.key.clone()
    }
    /// A batch without rows.
    fn empty(&self) -> PyResult<Frame> {
        Ok(Frame::new(&self.export(&Chunk::empty(&self.schema)).map_err(|e| errors::raise(&e))?))
    }
    /// Ends the query after at most this many further rows.
    fn limit(&self, py: Python<'_>, rows: usize) {
        py.detach(|| lock(self.query.get()).iter_mut().for_each(|query| query.limit(rows)));
    }
    /// Returns the batches that arrive within `wait` seconds, or None after the limit.
    fn next(&self, py: Python<'_>, wait: f64) -> PyResult<Option<Vec<Frame>>> {
        if !self.query.in_owning_process() {
            return Err(errors::raise_code(
                Code::STATE,
                "the query was started before a fork and works only in the parent process",
            ));
        }
        let wait = wait::seconds(Some(wait));
        let batches = py.detach(|| -> Result<Option<Vec<Frame>>> {
            let mut held = lock(self.query.get());
            let Some(query) = held.as_mut() else {
                return Err(Error::new(Code::STATE, "the query is closed"));
            };
            let Some(chunks) = query.next(wait, &mut || true)? else { return Ok(None) };
            let frame = |chunk| Ok(Some(Frame::new(&self.export(chunk)?)));
            chunks.iter().filter(|c| !c.is_empty()).map(frame).collect()
        });
        batches.map_err(|e| errors::raise(&e))
    }
    /// The records dropped so far, as JSON.
    fn told(&self, py: Python<'_>) -> PyResult<String> {
        let told = py
            .detach(|| lock(self.query.get()).as_ref().map(Query::dropped_records))
            .unwrap_or_default();
        serde_json::to_string(&told).map_err(|e| PyValueError::new_err(e.to_string()))
    }
    fn warnings(&self, py: Python<'_>) -> Vec<String> {
        py.detach(|| lock(self.query.get()).iter().flat_map(Query::warnings).cloned().collect())
    }
    fn close(&self, py: Python<'_>) {
        if self.query.in_owning_process() {
            py.detach(|| drop(lock(self.query.get()).take()));
        }
    }
}
