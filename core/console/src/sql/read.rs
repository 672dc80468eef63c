//! Runs a script that must not change the cluster.

use super::script::{self, Script};
use crate::request::Request;
use wellhead_base::{Error, Result};
use wellhead_session::RowSink;
use wellhead_sql::syntax::{Parsed, Statement};

/// Temporary declarations last for this script.
pub fn run(request: &Request<'_>, is_download: bool, sink: &mut dyn RowSink) -> Result<()> {
    let mut connection = script::connection(request, request.session.names.topics.timeout)?;
    connection.options_mut().bounds_push_queries = is_download;
    request.args::<Script>()?.with_statements(request, |statements| {
        let (declarations, query) = split_query(statements)?;
        for (at, parsed) in declarations.iter().enumerate() {
            check_is_temporary(request, parsed, query.is_some())?;
            let output = connection.statement(declarations, at, &mut || sink.wants_more())?;
            output.warnings.into_iter().for_each(|warning| request.warn(warning.to_string()));
        }
        match query {
            Some(query) => connection.read(query, sink),
            None => sink.message(
                "SET and CREATE TEMPORARY last for one script. Add a SELECT to use them.".into(),
            ),
        }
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

fn check_is_temporary(request: &Request<'_>, parsed: &Parsed, has_query: bool) -> Result<()> {
    let hint = match parsed.statement.body() {
        Statement::Temporary(_) => return Ok(()),
        Statement::Create { .. } if has_query => {
            ". CREATE TEMPORARY declares a name for this script only"
        }
        _ => "",
    };
    let remedy = if request.options().write {
        "so use \"Apply to cluster\""
    } else {
        "but this console is read-only"
    };
    let why = format!("this statement changes the cluster, {remedy}{hint}");
    Err(parsed.position.annotate(&Error::invalid_arg(why)))
}
