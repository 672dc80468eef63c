//! Runs a script that changes the cluster. Each statement commits by itself.

use super::grid::Grid;
use super::read::split_query;
use super::script::{self, Dialect, Script};
use crate::request::Request;
use serde_json::{Value, json};
use std::time::Duration;
use wellhead_base::{Error, Result};
use wellhead_session::{Connection, Output, Parameters, RowSink, parse_script, sandbox};

const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs any statements on a connection, and streams the rows of the last one.
pub fn execute(request: &Request<'_>) -> Result<()> {
    let mut session = script::session(request)?;
    session.names.topics.timeout = STATEMENT_TIMEOUT;
    let (mut connection, mut grid) = (Connection::with_session(session), Grid::new(request));
    request.args::<Script>()?.with_statements(request, |statements, _| {
        let (changes, query) = split_query(statements)?;
        let mut last = Output::default();
        for at in 0..changes.len() {
            let outcome = connection.statement(changes, at, &mut || grid.wants_more());
            last = outcome.map_err(|e| after(grid.applied(), e))?;
            last.warnings.drain(..).for_each(|warning| request.warn(warning));
            grid.add_applied(std::mem::take(&mut last.message));
        }
        let outcome = match query {
            Some(query) => connection.read(query, &mut grid),
            None => last.replay(&mut grid),
        };
        outcome.map_err(|e| after(grid.applied(), e))
    })?;
    grid.send()
}

/// Sends classic statements to the cluster's catalog. It runs no query, so it needs no scan's slot.
pub fn apply(request: &Request<'_>) -> Result<Value> {
    let Script { sql, params, dialect: Dialect::Classic } = request.args()? else {
        return Err(Error::invalid_arg("sql/apply has only the dialect classic: use sql/execute"));
    };
    Parameters::from_json(&params)?.apply(&sql, |script| {
        let statements = parse_script(script)?;
        sandbox::check_script(&statements)?;
        if let Some(query) = statements.iter().find(|parsed| parsed.statement.is_read()) {
            let why = "this statement changes nothing: remove it, or select the others";
            return Err(query.position.annotate(&Error::invalid_arg(why)));
        }
        let mut messages = Vec::new();
        for at in 0..statements.len() {
            let outcome = request.session.names.execute_stored(&statements, at, STATEMENT_TIMEOUT);
            messages.push(outcome.map_err(|e| after(&messages, e))?.message);
        }
        Ok(json!({ "messages": messages }))
    })
}

/// Adds the messages of the statements that stay in effect to an error.
fn after(applied: &[String], e: Error) -> Error {
    if applied.is_empty() {
        return e;
    }
    Error::new(e.code, format!("{}\nApplied: {}", e.message(), applied.join("; ")))
}
