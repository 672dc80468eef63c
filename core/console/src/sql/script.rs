//! Runs a read-only script: declarations, then one statement with a result.

use super::{export, sandbox};
use crate::request::Request;
use serde::Deserialize;
use serde_json::Value;
use wellhead_base::Result;
use wellhead_session::{Parameters, RowSink, Session, SessionOptions};
use wellhead_sql::syntax::{Show, Statement};
use wellhead_streams::sql::memory::MemoryLimit;

/// The memory limit of each query's state, sorts and joins.
const QUERY_MEMORY_BYTES: usize = 256 << 20;

#[derive(Deserialize)]
pub struct Args {
    pub sql: String,
    #[serde(default)]
    pub params: Value,
    #[serde(default)]
    pub format: export::Format,
}

pub fn run(
    request: &Request<'_>,
    args: &Args,
    is_download: bool,
    sink: &mut dyn RowSink,
) -> Result<()> {
    let mut options = SessionOptions::default();
    options.memory_limit = Some(MemoryLimit::new(QUERY_MEMORY_BYTES)?);
    // The console's users share its disk, so their data is never cached.
    options.cache = Some(false);
    options.streams_properties =
        vec![("state.max.bytes".to_owned(), QUERY_MEMORY_BYTES.to_string())];
    options.bounds_push_queries = is_download;
    let mut session = Session::new(request.session.names.clone(), options);
    Parameters::from_json(&args.params)?
        .apply(&args.sql, |script| execute(request, &mut session, script, sink))?;
    // A cancelled query ends like a complete one.
    request.check_active()
}

fn execute(
    request: &Request<'_>,
    session: &mut Session,
    script: &str,
    sink: &mut dyn RowSink,
) -> Result<()> {
    let statements = sandbox::parse(script)?;
    let remedy = if request.options().write {
        "so use \"Apply to cluster\""
    } else {
        "but this console is read-only"
    };
    let Some(last) = session.declare_all(&statements, remedy)? else {
        sink.warnings(session.names.table_warnings(&statements));
        return sink.message("The declarations are valid. Add a SELECT to use them.".to_owned());
    };
    match &last.statement {
        Statement::Show(Show::Streams | Show::Tables) => session.forward(last, sink),
        statement if statement.needs_server() => session.forward(last, sink),
        statement => {
            let scope = sandbox::resolve(request, &session.names, statement);
            let mut scope = scope.map_err(|e| last.position.annotate(&e))?;
            scope.warnings.extend(session.names.table_warnings(&statements));
            session.read(last, &scope, sink)
        }
    }
}
