//! Runs a script that must not change the cluster.

use super::script::{self, Dialect, Script};
use crate::request::Request;
use wellhead_base::{Error, Result};
use wellhead_session::{Connection, RowSink, Session};
use wellhead_sql::syntax::{Parsed, Show, Statement};

pub fn run(request: &Request<'_>, is_download: bool, sink: &mut dyn RowSink) -> Result<()> {
    let mut session = script::session(request)?;
    session.options.bounds_push_queries = is_download;
    let remedy = if request.options().write {
        "so use \"Apply to cluster\""
    } else {
        "but this console is read-only"
    };
    request.args::<Script>()?.with_statements(request, |statements, dialect| match dialect {
        Dialect::Classic => with_declarations(session, statements, remedy, sink),
        Dialect::Postgres => on_connection(session, statements, remedy, sink),
    })
}

/// Splits off the query that ends a script, and refuses any earlier one.
pub fn split_query(statements: &[Parsed]) -> Result<(&[Parsed], Option<&Parsed>)> {
    match statements.iter().position(|parsed| parsed.statement.is_read()) {
        None => Ok((statements, None)),
        Some(at) if at + 1 == statements.len() => Ok((&statements[..at], statements.last())),
        Some(at) => {
            let why = "a query must be last, because only one statement can have a result";
            Err(statements[at].position.annotate(&Error::invalid_arg(why)))
        }
    }
}

/// A connection has no declarations of its own, so CREATE is a change too.
fn on_connection(
    session: Session,
    statements: &[Parsed],
    remedy: &str,
    sink: &mut dyn RowSink,
) -> Result<()> {
    match split_query(statements)? {
        ([change, ..], query) => {
            let is_declaration = matches!(change.statement.body(), Statement::Create { .. });
            let hint = if is_declaration && query.is_some() {
                ". In the dialect classic, it declares a name for this script only"
            } else {
                ""
            };
            let why = format!("this statement changes the cluster, {remedy}{hint}");
            Err(change.position.annotate(&Error::invalid_arg(why)))
        }
        ([], Some(query)) => Connection::with_session(session).read(query, sink),
        ([], None) => sink.message("SET lasts for one script. Add a SELECT to use it.".to_owned()),
    }
}

/// The declarations last for this script.
fn with_declarations(
    mut session: Session,
    statements: &[Parsed],
    remedy: &str,
    sink: &mut dyn RowSink,
) -> Result<()> {
    let Some(last) = session.declare_all(statements, remedy)? else {
        sink.warnings(session.names.table_warnings(statements));
        return sink.message("The declarations are valid. Add a SELECT to use them.".to_owned());
    };
    match &last.statement {
        Statement::Show(Show::Streams | Show::Tables) => session.forward(last, sink),
        statement if statement.needs_server() => session.forward(last, sink),
        _ => {
            let mut scope = session.resolve(last)?;
            scope.warnings.extend(session.names.table_warnings(statements));
            session.read(last, &scope, sink)
        }
    }
}
