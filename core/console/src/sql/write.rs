//! Runs a script that changes the cluster. Each statement commits by itself.

use super::grid::Grid;
use super::read::split_query;
use super::script::{self, Script};
use crate::request::Request;
use std::time::Duration;
use wellhead_base::{Error, Result};
use wellhead_session::{Output, RowSink};

const STATEMENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs any statements on a connection, and streams the rows of the last one.
pub fn execute(request: &Request<'_>) -> Result<()> {
    let mut connection = script::connection(request, STATEMENT_TIMEOUT)?;
    let mut grid = Grid::new(request);
    request.args::<Script>()?.with_statements(request, |statements| {
        let (changes, query) = split_query(statements)?;
        let mut last = Output::default();
        for at in 0..changes.len() {
            let outcome = connection.statement(changes, at, &mut || grid.wants_more());
            last = outcome.map_err(|e| after(grid.applied(), e))?;
            last.warnings.drain(..).for_each(|warning| request.warn(warning.to_string()));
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

/// Adds the messages of the statements that stay in effect to an error.
fn after(applied: &[String], e: Error) -> Error {
    if applied.is_empty() {
        return e;
    }
    Error::new(e.code, format!("{}\nApplied: {}", e.message(), applied.join("; ")))
}
