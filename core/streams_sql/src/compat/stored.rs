//! Scripts for the cluster's catalog, which has statements that an application lacks.

use super::Statement;
use super::statement::convert;
use crate::Position;
use wellhead_base::{Error, Result};
use wellhead_sql::parse::Grammar;
pub use wellhead_sql::parse::SimpleSelect;
#[doc(hidden)]
pub use wellhead_sql::syntax::RecoveryAction;
use wellhead_sql::syntax::{self, Parsed};
pub use wellhead_sql::syntax::{CreateQuery, CreateSink};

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

    /// Its text, after the whitespace that gives it its position in the script.
    #[doc(hidden)]
    pub fn positioned_text(&self) -> String {
        syntax::positioned(&self.text, self.position)
    }

    /// The name and options of an INSERT in CREATE QUERY, also under EXPLAIN.
    #[doc(hidden)]
    pub fn create_query(&self) -> Option<CreateQuery> {
        let statement = match self.command {
            Command::DryRun(_) | Command::Standard(Statement::Insert { .. }) => self.tree()?,
            _ => return None,
        };
        match if let syntax::Statement::DryRun(inner) = statement { *inner } else { statement } {
            syntax::Statement::NamedInsert(query, _) => Some(query),
            _ => None,
        }
    }

    /// The script after EXPLAIN SCRIPT.
    #[doc(hidden)]
    pub fn explained_script(&self) -> Option<String> {
        match matches!(self.command, Command::Explain(_)).then(|| self.tree())?? {
            syntax::Statement::ExplainScript(script) => Some(script),
            _ => None,
        }
    }

    /// The action of SKIP or REPLAY.
    #[doc(hidden)]
    pub fn recovery_action(&self) -> Option<RecoveryAction> {
        if let syntax::Statement::Recover { action, .. } = self.tree()? {
            Some(action)
        } else {
            None
        }
    }

    /// `Command` is exhaustive, so what it cannot hold is parsed again.
    fn tree(&self) -> Option<syntax::Statement> {
        let parsed = wellhead_sql::parse::parse_script(&self.positioned_text(), Grammar::Cluster);
        Some(parsed.ok()?.pop()?.statement)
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
    /// Also SKIP and REPLAY, which restart a query too.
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

/// The private form of a statement that a program has parsed.
impl TryFrom<&ScriptStatement> for Parsed {
    type Error = Error;

    fn try_from(s: &ScriptStatement) -> Result<Parsed> {
        let statement = match s.standard() {
            Some(standard) => standard.to_syntax()?,
            None => s.tree().ok_or_else(|| Error::invalid_arg("the text is no valid statement"))?,
        };
        Ok(Parsed { statement, text: s.text.clone(), position: s.position })
    }
}
