//! The SQL editor. [`run`] and [`download`] never change the cluster; [`execute`] does.

mod export;
mod grid;
mod read;
mod script;
mod write;

pub use write::execute;

use crate::request::Request;
use serde_json::{Value, json};
use wellhead_base::Result;
use wellhead_streams_sql::Kind;

pub fn run(request: &Request<'_>) -> Result<()> {
    let mut grid = grid::Grid::new(request);
    read::run(request, false, &mut grid)?;
    grid.send()
}

pub fn download(request: &Request<'_>) -> Result<()> {
    // An invalid request gets an HTTP status, and not a trailer.
    request.args::<script::Script>()?;
    let mut export = export::Export::new(request)?;
    let outcome = read::run(request, true, &mut export);
    export.finish(outcome)
}

/// The stored streams and tables, with their columns.
pub fn relations(request: &Request<'_>) -> Result<Value> {
    let catalog = request.session.names.cluster_catalog()?;
    let found = catalog.entries().filter_map(|entry| catalog.find(&entry.name).ok());
    let relations = found.map(|(entry, kind, _)| {
        // A view's inputs may be hidden from this user.
        let columns = catalog.columns(&entry.name).unwrap_or_default();
        let columns = columns.iter().map(|(name, ty)| grid::describe_column(name, ty));
        json!({
            "name": entry.name,
            "topic": entry.source.as_ref().map(|source| &source.topic),
            "kind": if kind == Kind::Stream { "stream" } else { "table" },
            "columns": columns.collect::<Value>(),
        })
    });
    Ok(json!({ "relations": relations.collect::<Value>() }))
}
