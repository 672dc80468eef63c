//! The native base of `wellhead.QueryClient`: stored queries and pull queries.

use crate::admin::Admin;
use crate::frame::Frame;
use crate::session::{STACK_BYTES, parameters};
use crate::streams::raise;
use crate::wait::{self, ForkGuard, seconds};
use arrow_array::RecordBatch;
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use std::sync::Arc;
use wellhead::pipelines::{Client, StatementResult};
use wellhead::streams::chunk::kernel;
use wellhead::streams::logical::SqlType;
use wellhead_base::Result;

#[pyclass(name = "_QueryClient", module = "wellhead._wellhead", frozen)]
pub struct QueryClient(ForkGuard<Arc<Client>>);

impl QueryClient {
    pub fn of(admin: &wellhead::Admin) -> Self {
        Self(ForkGuard::new(Arc::new(Client::from_admin(admin.clone()))))
    }

    fn run<T: Send + 'static>(
        &self,
        py: Python<'_>,
        work: impl FnOnce(&Client) -> Result<T> + Send + 'static,
    ) -> PyResult<T> {
        self.0.check("QueryClient")?;
        let client = self.0.get().clone();
        wait::run_with_stack(py, STACK_BYTES, move || work(&client))?.map_err(|e| raise(&e))
    }
}

/// A statement's message, and its rows without their event time.
fn convert(result: StatementResult) -> Result<(String, Option<Frame>)> {
    let Some(rows) = result.rows else { return Ok((result.message, None)) };
    let mut batch = rows.to_record_batch()?;
    if batch.num_columns() > rows.columns.len() {
        batch.remove_column(rows.columns.len());
    }
    if result.types.contains(&SqlType::Date) {
        let mut columns = Vec::new();
        for ((field, ty), column) in
            rows.schema.fields().iter().zip(&result.types).zip(&rows.columns)
        {
            // A frame cannot convert times and intervals to Python.
            let column = if *ty == SqlType::Date { ty.export(column)? } else { column.clone() };
            columns.push((&field.name, column, true));
        }
        batch = RecordBatch::try_from_iter_with_nullable(columns).map_err(kernel)?;
    }
    Ok((result.message, Some(Frame::new(&batch))))
}

#[pymethods]
impl QueryClient {
    #[new]
    fn new(admin: &Admin) -> Self {
        Self::of(admin.engine.get())
    }
    fn execute(
        &self,
        py: Python<'_>,
        script: String,
        params: String,
        timeout: Option<f64>,
        is_repeatable: bool,
    ) -> PyResult<Vec<(String, Option<Frame>)>> {
        let execute = if is_repeatable { Client::execute_repeatable } else { Client::execute };
        self.run(py, move |c| {
            let results =
                parameters(&params)?.apply(&script, |s| execute(c, s, seconds(timeout)))?;
            results.into_iter().map(convert).collect()
        })
    }
    /// `key` is a JSON list.
    fn get(
        &self,
        py: Python<'_>,
        table: String,
        key: &str,
        as_of_ms: Option<i64>,
        timeout: Option<f64>,
    ) -> PyResult<(String, Option<Frame>)> {
        let key: Vec<serde_json::Value> = serde_json::from_str(key)
            .map_err(|e| PyValueError::new_err(format!("invalid key {key}: {e}")))?;
        self.run(py, move |c| {
            convert(match as_of_ms {
                Some(time_ms) => c.get_as_of(&table, &key, time_ms, seconds(timeout))?,
                None => c.get(&table, &key, seconds(timeout))?,
            })
        })
    }
    /// Returns the warnings.
    fn catch_up(&self, py: Python<'_>, timeout: Option<f64>) -> PyResult<Vec<String>> {
        self.run(py, move |c| c.catch_up_with_warnings(seconds(timeout)))
    }
    /// `version` is the text of one.
    fn wait_for(
        &self,
        py: Python<'_>,
        name: String,
        version: String,
        timeout: Option<f64>,
    ) -> PyResult<()> {
        self.run(py, move |c| c.wait_for(&name, &version.parse()?, seconds(timeout)))
    }
    #[staticmethod]
    fn read_warnings(
        py: Python<'_>,
        properties: Vec<(String, String)>,
        topic: String,
        timeout: Option<f64>,
    ) -> PyResult<Vec<String>> {
        let work = move || {
            Client::new(&properties).map(|c| c.read_warnings(&[topic].into(), seconds(timeout)))
        };
        // The scan reports invalid properties.
        Ok(wait::run_with_stack(py, STACK_BYTES, work)?.unwrap_or_default())
    }
}
