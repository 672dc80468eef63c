//! What `wellhead.table` needs to know about a name.

use crate::connection::STACK_BYTES;
use crate::wait::{self, seconds};
use pyo3::prelude::*;
use serde_json::{Value, json};
use wellhead::pipelines::Client;
use wellhead::streams::Format;
use wellhead::streams::topic_schema::TopicSchema;
use wellhead_base::Result;
use wellhead_session::{Namespace, Notice, Relation, parse_script};

/// The relation as JSON, or None if nothing has that name; and the warnings for its reader.
pub fn resolve(names: &Namespace, quoted_name: &str) -> Result<(Option<String>, Vec<String>)> {
    let script = parse_script(&format!("SELECT * FROM {quoted_name}"))?;
    let scope = names.resolve(&script[0].statement, &|_| false)?;
    let (Some(Relation { name, schema, .. }), []) = (scope.relations.first(), &scope.missing[..])
    else {
        return Ok((None, Notice::lines(&scope.warnings)));
    };

    let stored = schema.iter().flat_map(TopicSchema::columns);
    let values = schema.iter().filter(|s| s.format == Format::Json).flat_map(|s| &s.value);
    let precise = values.filter(|column| column.has_microseconds).map(|column| &*column.name);
    let described = json!({
        "name": name,
        "microseconds": precise.collect::<Value>(),
        "source": scope.catalog.find(name)?.0.source,
        "columns": scope.catalog.columns(name)?,
        "zones": stored.filter_map(|column| Some((column.name, column.zone?))).collect::<Value>(),
        "pandas": schema.as_ref().and_then(TopicSchema::pandas_metadata),
    });
    Ok((Some(described.to_string()), Notice::lines(&scope.warnings)))
}

/// Says if a stored query that feeds the topic is stopped or behind.
#[pyfunction]
pub fn _read_warnings(
    py: Python<'_>,
    properties: Vec<(String, String)>,
    topic: String,
    timeout: f64,
) -> PyResult<Vec<String>> {
    let timeout = seconds(Some(timeout));
    let work = move || Client::new(&properties).map(|c| c.read_warnings(&[topic].into(), timeout));
    // The scan reports invalid properties.
    Ok(Notice::lines(&wait::run_with_stack(py, STACK_BYTES, work)?.unwrap_or_default()))
}
