//! A request's script, and the session in which it runs.

use crate::request::Request;
use serde::Deserialize;
use serde_json::Value;
use wellhead_base::Result;
use wellhead_session::{Parameters, Session, SessionOptions, sandbox};
use wellhead_sql::Postgres;
use wellhead_sql::parse::parse_connection_script;
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_streams::sql::memory::MemoryLimit;

/// The memory limit of each query's state, sorts and joins, and of the rows that a change reads.
const QUERY_MEMORY_BYTES: usize = 256 << 20;

/// The default is that of the released routes. The front end always names one.
#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Dialect {
    #[default]
    Classic,
    Postgres,
}

#[derive(Deserialize)]
pub struct Script {
    pub sql: String,
    #[serde(default)]
    pub params: Value,
    #[serde(default)]
    pub dialect: Dialect,
}

impl Script {
    /// Passes on the statements other than SET, and the dialect in which the script ends. Each
    /// statement records its own dialect and time zone.
    pub fn with_statements(
        &self,
        request: &Request<'_>,
        run: impl FnOnce(&[Parsed], Dialect) -> Result<()>,
    ) -> Result<()> {
        let parameters = Parameters::from_json(&self.params)?;
        let (parameters, mut postgres) = match self.dialect {
            Dialect::Classic => (parameters, None),
            Dialect::Postgres => (parameters.for_connection(), Some(Postgres::default())),
        };
        let outcome = parameters.apply(&self.sql, |text| {
            let mut statements = Vec::new();
            for parsed in parse_connection_script(text, postgres.as_ref())? {
                match &parsed.statement {
                    Statement::Set(next) => postgres.clone_from(next),
                    _ => statements.push(parsed),
                }
            }
            sandbox::check_script(&statements)?;
            run(&statements, if postgres.is_some() { Dialect::Postgres } else { Dialect::Classic })
        });
        // A cancelled query ends like a complete one.
        request.check_active().and(outcome)
    }
}

/// A session with the user's credentials, the sandbox and the console's limits.
pub fn session(request: &Request<'_>) -> Result<Session> {
    let mut options = SessionOptions::default();
    options.guard = Some(sandbox::check_query);
    options.memory_limit = Some(MemoryLimit::new(QUERY_MEMORY_BYTES)?);
    // The console's users share its disk, so their data is never cached.
    options.cache = Some(false);
    options.streams_properties =
        vec![("state.max.bytes".to_owned(), QUERY_MEMORY_BYTES.to_string())];
    Ok(Session::new(request.session.names.clone(), options))
}
