//! Keeps a visitor's SQL away from the files and the network of the console's machine.

use crate::request::Request;
use sqlparser::ast;
use wellhead_base::{Error, Result};
use wellhead_session::{Namespace, Scope, parse_script};
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_streams_sql::inputs;

/// Parses a script, and refuses options that name a file or a URL.
pub fn parse(script: &str) -> Result<Vec<Parsed>> {
    let statements = parse_script(script)?;
    let explained = match statements.last().map(|last| &last.statement) {
        Some(Statement::ExplainScript(rest)) => parse_script(rest)?,
        _ => Vec::new(),
    };
    for Parsed { statement, position, .. } in statements.iter().chain(&explained) {
        check_options(statement).map_err(|e| position.annotate(&e))?;
    }
    Ok(statements)
}

fn check_options(statement: &Statement) -> Result<()> {
    let with = statement.relation_options();
    match with.iter().find(|(name, _)| name.ends_with("_file") || name.contains("registry")) {
        Some((name, _)) => Err(refused(&format!("the option {name}"))),
        None => Ok(()),
    }
}

/// Accepts only a statement whose inputs are all in the cluster. The engines take other names for
/// files.
pub fn resolve(request: &Request<'_>, names: &Namespace, statement: &Statement) -> Result<Scope> {
    if let Statement::OneOff { query, .. } = statement
        && let Some(feature) = query.file_reader().or((!is_select(&query.tree)).then_some("COPY"))
    {
        return Err(refused(feature));
    }
    let scope = names.resolve(statement, &|_| false)?;
    if let Some((name, _)) = scope.missing.first().filter(|(name, _)| name.contains(['.', '/'])) {
        let written = inputs(statement).into_iter().find(|(input, _)| input == name);
        let error = refused(&format!("{name}, which is not a stream, table or topic,"));
        return Err(written.unwrap_or_default().1.annotate(&error));
    }
    let scope = scope.complete()?;
    if matches!(statement, Statement::OneOff { .. } | Statement::Select(_)) {
        scope.topics().iter().try_for_each(|topic| request.check_readable(topic))?;
    }
    Ok(scope)
}

fn is_select(tree: &ast::Statement) -> bool {
    match tree {
        ast::Statement::Explain { statement, .. } => is_select(statement),
        other => matches!(other, ast::Statement::Query(_)),
    }
}

fn refused(what: &str) -> Error {
    Error::invalid_arg(format!("{what} needs `wellhead sql`: the console opens no files or URLs"))
}
