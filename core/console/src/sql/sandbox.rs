//! Keeps a visitor's SQL away from the files and the network of the console's machine.

use sqlparser::ast;
use wellhead_base::{Error, Result};
use wellhead_query::tree;
use wellhead_streams::sql::stored::{Command, ScriptStatement, parse_script};
use wellhead_streams::sql::{Catalog, OneOffQuery, Statement};

/// Parses a script, and refuses options that name a file or a URL.
pub fn parse(script: &str) -> Result<Vec<ScriptStatement>> {
    let statements = parse_script(script)?;
    for statement in &statements {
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

/// Accepts only a SELECT whose inputs are all declared. The engines take other names for files.
/// Returns the topics that it reads.
pub fn check_query(query: &OneOffQuery, catalog: &Catalog) -> Result<Vec<String>> {
    let expanded = tree::expand_views(query, catalog)?;
    let query = expanded.as_ref().unwrap_or(query);
    // The rewrite removes EXPLAIN, and turns `read_csv('name')` into a name.
    let rewritten = tree::rewrite(query, &|_| Some(tree::RelationInfo::default()))?.tree;
    if !matches!(rewritten, ast::Statement::Query(_)) {
        return Err(refused("COPY"));
    }
    let written = tree::relations_of(&query.tree);
    let mut topics = Vec::new();
    for (name, position) in tree::relations_of(&rewritten) {
        let is_written = written.iter().any(|(other, _)| *other == name);
        let Some((_, source)) = tree::named(catalog, &name).filter(|_| is_written) else {
            let undeclared = catalog.find(&name).err().filter(|_| !name.contains(['.', '/']));
            let file = || refused(&format!("{name}, which is not a declared stream or table,"));
            return Err(position.annotate(&undeclared.unwrap_or_else(file)));
        };
        topics.push(source.topic);
    }
    Ok(topics)
}

fn refused(what: &str) -> Error {
    Error::invalid_arg(format!("{what} needs `wellhead sql`: the console opens no files or URLs"))
}
