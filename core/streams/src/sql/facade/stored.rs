//! Scripts for the cluster's catalog, which has statements that an application lacks.

use super::statement::convert;
use crate::sql::{Position, Statement};
use wellhead_base::Result;
use wellhead_sql::parse::Grammar;
pub use wellhead_sql::parse::SimpleSelect;
pub use wellhead_sql::syntax::CreateSink;
use wellhead_sql::syntax::Parsed;

/// One statement of a script.
#[derive(Clone, Debug)]
pub struct ScriptStatement {
    pub text: String,
    pub position: Position,
    #[doc(hidden)]
    pub command: Command,
}

impl ScriptStatement {
    /// The statement, if a session without a server also knows it.
    pub fn standard(&self) -> Option<&Statement> {
        if let Command::Standard(statement) = &self.command { Some(statement) } else { None }
    }
}

#[derive(Clone, Debug)]
pub enum Command {
    Standard(Statement),
    CreateSink(CreateSink),
    DropSink {
        name: String,
        if_exists: bool,
    },
    ShowSinks,
    Pause(String),
    Resume(String),
    /// `EXPLAIN name`.
    Explain(String),
    /// `EXPLAIN CREATE ...` or `EXPLAIN INSERT ...`.
    DryRun(Box<Command>),
}

/// Parses statements that are separated by semicolons.
pub fn parse_script(script: &str) -> Result<Vec<ScriptStatement>> {
    let one = |Parsed { statement, text, position }| ScriptStatement {
        text,
        position,
        command: convert(statement),
    };
    Ok(wellhead_sql::parse::parse_script(script, Grammar::Cluster)?.into_iter().map(one).collect())
}
