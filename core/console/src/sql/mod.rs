//! The SQL editor. [`run`] and [`download`] never change the cluster: their declarations last for
//! one script. [`apply`] sends statements to the cluster's catalog.

mod export;
mod grid;
mod sandbox;
mod script;

use crate::api::Request;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;
use wellhead_base::{Error, Result};
use wellhead_streams::Chunk;
use wellhead_streams::run::Until;
use wellhead_streams::sql::{Catalog, Kind, OneOffQuery};

/// The memory limit of each query's state, sorts and joins.
pub const QUERY_MEMORY_BYTES: usize = 256 << 20;
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs a one-off query with the given client properties, and returns its warnings. Returns None if
/// no engine is installed.
pub type OneOffEngine = fn(
    &[(String, String)],
    &OneOffQuery,
    &Catalog,
    &mut dyn RowSink,
) -> Result<Option<Vec<String>>>;

/// Receives the result of a statement.
pub trait RowSink {
    /// Is called at least once for a query, so that an empty result has columns.
    fn rows(&mut self, chunk: &Chunk) -> Result<()>;
    /// A result that is text, such as a plan.
    fn message(&mut self, text: String);
    /// Is polled while the query runs. False stops it.
    fn wants_more(&mut self) -> bool;
    /// Announces that the rows will not end. Those of a table replace earlier ones by key.
    fn set_live(&mut self, _is_table: bool) {}
}

#[derive(Deserialize)]
struct Args {
    sql: String,
    #[serde(default)]
    format: export::Format,
}

pub fn run(request: &Request<'_>) -> Result<()> {
    let mut grid = grid::Grid::new(request);
    script::run(request, &request.args::<Args>()?.sql, Until::Dropped, &mut grid)?;
    grid.send()
}

pub fn download(request: &Request<'_>) -> Result<()> {
    let Args { sql, format } = request.args()?;
    let mut export = export::Export::new(request, format);
    let outcome = script::run(request, &sql, Until::Now, &mut export);
    export.finish(outcome)
}

pub fn apply(request: &Request<'_>) -> Result<Value> {
    let statements = sandbox::parse(&request.args::<Args>()?.sql)?;
    if let Some(query) = statements.iter().find(|statement| script::is_read(statement)) {
        let why = "this statement changes nothing: remove it, or select the others";
        return Err(query.position.annotate(&Error::invalid_arg(why)));
    }
    let mut messages = Vec::new();
    for statement in &statements {
        match request.session.queries.execute_statement(statement, STATEMENT_TIMEOUT) {
            Ok(result) => messages.push(result.message),
            Err(e) if messages.is_empty() => return Err(e),
            Err(e) => {
                let applied = messages.join("; ");
                return Err(Error::new(e.code, format!("{}\nApplied: {applied}", e.message())));
            }
        }
    }
    Ok(json!({ "messages": messages }))
}

/// The stored streams and tables, with their columns.
pub fn relations(request: &Request<'_>) -> Result<Value> {
    let catalog = script::stored_catalog(request)?;
    let found = catalog.entries().filter_map(|entry| catalog.find(&entry.name).ok());
    let relations = found.map(|(entry, kind, schema)| {
        json!({
            "name": entry.name,
            "topic": entry.source.as_ref().map(|source| &source.topic),
            "kind": if kind == Kind::Stream { "stream" } else { "table" },
            "columns": schema.fields(),
        })
    });
    Ok(json!({ "relations": relations.collect::<Value>() }))
}
