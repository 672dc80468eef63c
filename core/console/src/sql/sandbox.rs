//! Keeps a visitor's SQL away from the files and the network of the console's machine.

use crate::request::Request;
use sqlparser::ast;
use wellhead_base::{Error, Result};
use wellhead_session::{Namespace, Scope};
use wellhead_streams::sql::Statement;
use wellhead_streams::sql::stored::{Command, ScriptStatement, parse_script};

/// Parses a script, and refuses options that name a file or a URL.
pub fn parse(script: &str) -> Result<Vec<ScriptStatement>> {
    let statements = parse_script(script)?;
    let explained = statements.last().and_then(ScriptStatement::explained_script);
    for statement in statements.iter().chain(&parse_script(&explained.unwrap_or_default())?) {
        check_options(&statement.command).map_err(|e| statement.position.annotate(&e))?;
    }
    Ok(statements)
}

fn check_options(command: &Command) -> Result<()> {
    let statement = match command {
        Command::DryRun(inner) => return check_options(inner),
        Command::Standard(Statement::Replace(inner)) => inner,
        Command::Standard(statement) => statement,
        _ => return Ok(()),
    };
    let (Statement::Create { with, .. } | Statement::CreateAs { with, .. }) = statement else {
        return Ok(());
    };
    match with.iter().find(|(name, _)| name.ends_with("_file") || name.contains("registry")) {
        Some((name, _)) => Err(refused(&format!("the option {name}"))),
        None => Ok(()),
    }
}

/// Accepts only a statement whose inputs are all in the cluster. The engines take other names for
/// files.
pub fn resolve(request: &Request<'_>, names: &Namespace, statement: &Statement) -> Result<Scope> {
    if let Statement::Ask(query) = statement
        && let Some(feature) = query.file_reader().or((!is_select(&query.tree)).then_some("COPY"))
    {
        return Err(refused(feature));
    }
    let scope = names.resolve(statement, &|_| false)?;
    if let Some((name, _)) = scope.missing.first().filter(|(name, _)| name.contains(['.', '/'])) {
        let written = statement.inputs().into_iter().find(|(input, _)| input == name);
        let error = refused(&format!("{name}, which is not a stream, table or topic,"));
        return Err(written.unwrap_or_default().1.annotate(&error));
    }
    let scope = scope.complete()?;
    if matches!(statement, Statement::Ask(_) | Statement::Select(_)) {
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
