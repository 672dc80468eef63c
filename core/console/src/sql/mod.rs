//! The SQL editor. [`run`] and [`download`] never change the cluster: their declarations last for
//! one script. [`apply`] sends statements to the cluster's catalog.

mod export;
mod grid;
mod sandbox;
mod script;

use crate::request::Request;
use script::Args;
use serde_json::{Value, json};
use std::time::Duration;
use wellhead_base::{Error, Result};
use wellhead_session::Parameters;
use wellhead_streams::sql::Kind;

const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);

pub fn run(request: &Request<'_>) -> Result<()> {
    let mut grid = grid::Grid::new(request);
    script::run(request, &request.args()?, false, &mut grid)?;
    grid.send()
}

pub fn download(request: &Request<'_>) -> Result<()> {
    let args: Args = request.args()?;
    let mut export = export::Export::new(request, args.format);
    let outcome = script::run(request, &args, true, &mut export);
    export.finish(outcome)
}

pub fn apply(request: &Request<'_>) -> Result<Value> {
    let Args { sql, params, .. } = request.args()?;
    Parameters::from_json(&params)?.apply(&sql, |script| apply_script(request, script))
}

fn apply_script(request: &Request<'_>, script: &str) -> Result<Value> {
    let statements = sandbox::parse(script)?;
    if let Some(query) = statements.iter().find(|parsed| parsed.statement.is_read()) {
        let why = "this statement changes nothing: remove it, or select the others";
        return Err(query.position.annotate(&Error::invalid_arg(why)));
    }
    let mut messages = Vec::new();
    for at in 0..statements.len() {
        match request.session.names.execute_stored(&statements, at, STATEMENT_TIMEOUT) {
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
    let catalog = request.session.names.cluster_catalog()?;
    let found = catalog.entries().filter_map(|entry| catalog.find(&entry.name).ok());
    let relations = found.map(|(entry, kind, _)| {
        // A view's inputs may be hidden from this user.
        let columns = catalog.columns(&entry.name).unwrap_or_default();
        let columns = columns.iter().map(|(name, ty)| json!({ "name": name, "type": ty }));
        json!({
            "name": entry.name,
            "topic": entry.source.as_ref().map(|source| &source.topic),
            "kind": if kind == Kind::Stream { "stream" } else { "table" },
            "columns": columns.collect::<Value>(),
        })
    });
    Ok(json!({ "relations": relations.collect::<Value>() }))
}
