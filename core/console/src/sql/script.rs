//! A request's script, and the connection on which it runs.

use crate::request::Request;
use serde::Deserialize;
use serde_json::Value;
use std::time::Duration;
use wellhead_base::Result;
use wellhead_session::{Connection, Parameters, SessionOptions, sandbox};
use wellhead_sql::Postgres;
use wellhead_sql::parse::Grammar;
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_streams_sql::memory::MemoryLimit;

/// The memory limit of each query's state, sorts and joins, and of the rows that a change reads.
const QUERY_MEMORY_BYTES: usize = 256 << 20;

#[derive(Deserialize)]
pub struct Script {
    pub sql: String,
    #[serde(default)]
    pub params: Value,
}

impl Script {
    /// Passes on the statements other than SET. Each of them records its own time zone.
    pub fn with_statements(
        &self,
        request: &Request<'_>,
        run: impl FnOnce(&[Parsed]) -> Result<()>,
    ) -> Result<()> {
        let parameters = Parameters::from_json(&self.params)?;
        let script =
            wellhead_sql::Script::parse(&self.sql, &Postgres::default(), Grammar::Connection);
        let outcome = script.and_then(|script| script.bind(&parameters)).and_then(|bound| {
            let mut statements = bound.statements.to_vec();
            statements.retain(|parsed| !matches!(parsed.statement, Statement::Set(_)));
            let checked = sandbox::check_script(&statements);
            checked.and_then(|()| run(&statements)).map_err(|e| bound.relocate(&e))
        });
        // A cancelled query ends like a complete one.
        request.check_active().and(outcome)
    }
}

/// A connection with the user's credentials, the sandbox and the console's limits.
pub fn connection(request: &Request<'_>, timeout: Duration) -> Result<Connection> {
    let mut options = SessionOptions::default();
    options.guard = Some(sandbox::check_query);
    options.memory_limit = Some(MemoryLimit::new(QUERY_MEMORY_BYTES)?);
    // The console's users share its disk, so their data is never cached.
    options.cache = Some(false);
    options.streams_properties =
        vec![("state.max.bytes".to_owned(), QUERY_MEMORY_BYTES.to_string())];

    let mut names = request.session.names.clone();
    names.topics.timeout = timeout;
    Ok(Connection::with_options(names, options))
}
