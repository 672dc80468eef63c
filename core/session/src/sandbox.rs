//! Keeps the SQL of a server's users away from the files and the network of its machine.

use crate::{Namespace, Scope, parse_script};
use sqlparser::ast;
use wellhead_base::{Error, Result, SqlState};
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_streams_sql::inputs;

/// Refuses options that name a file or a URL.
pub fn check_script(statements: &[Parsed]) -> Result<()> {
    let explained = match statements.last().map(|last| &last.statement) {
        Some(Statement::ExplainScript(rest)) => parse_script(rest)?,
        _ => Vec::new(),
    };
    for Parsed { statement, position, .. } in statements.iter().chain(&explained) {
        check_options(statement).map_err(|e| position.annotate(&e))?;
    }
    Ok(())
}

fn check_options(statement: &Statement) -> Result<()> {
    let with = statement.relation_options();
    match with.iter().find(|(name, _)| name.ends_with("_file") || name.contains("registry")) {
        Some((name, _)) => Err(refused(&format!("the option {name}"))),
        None => Ok(()),
    }
}

/// The session's guard. It accepts only a query whose inputs are all in the cluster, because the
/// engines take other names for files.
pub fn check_query(names: &Namespace, statement: &Statement, scope: &Scope) -> Result<()> {
    if let Statement::OneOff { query, .. } = statement
        && let Some(feature) = query.file_reader().or((!is_select(&query.tree)).then_some("COPY"))
    {
        return Err(refused(feature));
    }
    match scope.missing.first() {
        Some((name, _)) if name.contains(['.', '/']) => {
            let written = inputs(statement).into_iter().find(|(input, _)| input == name);
            let error = refused(&format!("{name}, which is not a stream, table or topic,"));
            Err(written.unwrap_or_default().1.annotate(&error))
        }
        Some((_, unknown)) => Err(unknown.clone()),
        None if matches!(statement, Statement::OneOff { .. } | Statement::Select(_)) => {
            scope.topics().iter().try_for_each(|topic| names.topics.check_exists_readable(topic))
        }
        None => Ok(()),
    }
}

fn is_select(tree: &ast::Statement) -> bool {
    match tree {
        ast::Statement::Explain { statement, .. } => is_select(statement),
        other => matches!(other, ast::Statement::Query(_)),
    }
}

fn refused(what: &str) -> Error {
    Error::sql(
        SqlState::InsufficientPrivilege,
        format!("{what} needs `wellhead shell`: this server opens no files or URLs"),
    )
}
