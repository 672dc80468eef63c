//! Parses scripts into the public [`Statement`].

use super::stored::Command;
use super::{Column, Query, Statement};
use crate::expr::Scalar;
use crate::logical_types::{self, LogicalTypes};
use crate::{OneOffQuery, Options, Position};
use wellhead_base::{Error, Result};
use wellhead_sql::SqlType;
use wellhead_sql::parse::Grammar;
use wellhead_sql::syntax;

/// The option that has the logical types of a public CREATE, as a JSON object.
pub(super) const TYPES: &str = "TYPES";

/// Parses statements that are separated by semicolons.
pub fn parse(text: &str) -> Result<Vec<Statement>> {
    Ok(parse_with_positions(text)?.into_iter().map(|(s, _)| s).collect())
}
/// Like [`parse()`], and also returns each statement's start position.
pub fn parse_with_positions(text: &str) -> Result<Vec<(Statement, Position)>> {
    statements(text, Grammar::Application)
}
/// Like [`parse_with_positions`], but parses a SELECT without EMIT as a one-off query.
pub fn parse_script(text: &str) -> Result<Vec<(Statement, Position)>> {
    statements(text, Grammar::Prompt)
}
/// Parses exactly one statement.
pub fn parse_one(text: &str) -> Result<Statement> {
    let mut all = parse(text)?;
    match all.len() {
        1 => Ok(all.remove(0)),
        0 => Err(Error::invalid_arg("there is no statement in the text")),
        n => Err(Error::invalid_arg(format!("expected one statement, found {n}"))),
    }
}

impl Statement {
    /// CREATE STREAM, from each column's name, SQL type, and whether it is in the key.
    #[doc(hidden)]
    pub fn create_stream(
        name: String,
        columns: Vec<(String, SqlType, bool)>,
        with: Options,
    ) -> Statement {
        let columns =
            columns.into_iter().map(|(name, ty, key)| syntax::Column::new(name, ty, key)).collect();
        let kind = syntax::Kind::Stream;
        standard(syntax::Statement::Create { kind, name, if_not_exists: false, columns, with })
    }
}

fn statements(text: &str, grammar: Grammar) -> Result<Vec<(Statement, Position)>> {
    let all = wellhead_sql::parse::parse_script(text, grammar)?;
    Ok(all.into_iter().map(|parsed| (standard(parsed.statement), parsed.position)).collect())
}

fn standard(statement: syntax::Statement) -> Statement {
    match convert(statement) {
        Command::Standard(statement) => statement,
        other => unreachable!("only the cluster's grammar has {other:?}"),
    }
}

pub(super) fn convert(statement: syntax::Statement) -> Command {
    use syntax::Statement as S;
    Command::Standard(match statement {
        S::Create { kind, name, if_not_exists, columns, mut with } => {
            let columns = physical_columns(columns, &mut with);
            Statement::Create { kind, name, if_not_exists, columns, with }
        }
        S::CreateAs { kind, name, if_not_exists, with, query } => {
            Statement::CreateAs { kind, name, if_not_exists, with, query: Query::of(query) }
        }
        S::Replace(inner) => Statement::Replace(Box::new(standard(*inner))),
        S::Insert { into, query } => Statement::Insert { into, query: Query::of(query) },
        S::Values { into, columns, rows } => Statement::Values { into, columns, rows },
        S::Select(query) => Statement::Select(Query::of(query)),
        S::OneOff { query, describes } => Statement::Ask(OneOffQuery::of(query, describes)),
        S::Explain(query) => Statement::Explain(Query::of(query)),
        S::Show(what) => Statement::Show(what),
        S::Describe(name) => Statement::Describe(name),
        S::Terminate(name) => Statement::Terminate(name),
        S::Drop { kind, name, if_exists, delete_topic } => {
            Statement::Drop { kind, name, if_exists, delete_topic }
        }
        S::CreateSink(sink) => return Command::CreateSink(sink),
        S::DropSink { name, if_exists } => return Command::DropSink { name, if_exists },
        S::ShowSinks => return Command::ShowSinks,
        S::Pause(name) => return Command::Pause(name),
        S::Resume(name) | S::Recover { name, .. } => return Command::Resume(name),
        S::ExplainStored(name) => return Command::Explain(name),
        S::ExplainScript(_)
        | S::Change(_)
        | S::AddColumn { .. }
        | S::AlterOwner { .. }
        | S::DropWithData { .. }
        | S::CreatePipeline(_)
        | S::DropPipeline { .. }
        | S::Temporary(_)
        | S::Set(_) => {
            return Command::Explain(String::new());
        }
        S::NamedInsert(_, insert) => return convert(*insert),
        S::DryRun(inner) => return Command::DryRun(Box::new(convert(*inner))),
    })
}

/// A public column has no field for its logical type, so an option carries it.
fn physical_columns(columns: Vec<syntax::Column>, with: &mut Options) -> Vec<Column> {
    let types = logical_types::of_columns(&columns);
    if !types.is_empty() {
        let json = serde_json::to_string(&types).expect("names and types are strings");
        with.push((TYPES.to_owned(), json.into()));
    }
    columns.into_iter().map(|c| Column { name: c.name, ty: c.ty.physical(), key: c.key }).collect()
}

pub(super) fn declared_types(with: &Options) -> LogicalTypes {
    match with.iter().find(|(name, _)| name == TYPES) {
        Some((_, Scalar::String(json))) => serde_json::from_str(json).unwrap_or_default(),
        _ => LogicalTypes::new(),
    }
}
