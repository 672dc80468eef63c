//! Parses a connection's script, in which SET changes the time zone of the statements after it, and
//! declarations may be temporary.

use super::cursor::TokenCursor;
use super::folding::folded_script;
use super::statement::Grammar;
use crate::Postgres;
use crate::parameters::placeholders::Placeholder;
use crate::syntax::{Parsed, Statement};
use sqlparser::tokenizer::Token;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::Scalar;

/// `dialect` is that of its first statement. The names that its queries give are in lower case.
pub fn parse_connection_script(
    script: &str,
    dialect: &Postgres,
    grammar: Grammar,
    placeholders: &[Placeholder],
) -> Result<Vec<Parsed>> {
    let statements = as_written(script, dialect, grammar, placeholders)?;
    match folded_script(script, &statements) {
        Some(folded) => as_written(&folded, dialect, grammar, placeholders),
        None => Ok(statements),
    }
}

fn as_written(
    script: &str,
    dialect: &Postgres,
    grammar: Grammar,
    placeholders: &[Placeholder],
) -> Result<Vec<Parsed>> {
    let (mut rest, mut dialect, mut found) = (script.to_owned(), dialect.clone(), Vec::new());
    loop {
        let mut t = TokenCursor::in_dialect(&rest, Some(&dialect), placeholders)?;
        found.extend(t.statements(grammar).map_err(|e| e.or_state(SqlState::SyntaxError))?);
        let (Some(Parsed { statement: Statement::Set(next), .. }), false) =
            (found.last(), *t.peek() == Token::EOF)
        else {
            return Ok(found);
        };
        dialect.clone_from(next);
        rest = t.rest_of_script();
    }
}

impl TokenCursor<'_> {
    pub fn connection_statement(&mut self) -> Result<Statement> {
        match self.setting()? {
            Some(setting) => Ok(setting),
            None => self.temporary()?.map_or_else(|| self.cluster_statement(), Ok),
        }
    }

    /// None for any other statement.
    pub fn temporary(&mut self) -> Result<Option<Statement>> {
        let mut accept = |head: &[&str]| {
            ["TEMPORARY", "TEMP"].iter().any(|word| self.accept_all(&[head, &[word]].concat()))
        };
        let replaces = accept(&["CREATE", "OR", "REPLACE"]);
        if !replaces && !accept(&["CREATE"]) {
            return Ok(None);
        }

        let create @ Statement::Create { .. } = self.create_body()? else {
            return Err(Error::invalid_arg(
                "the result of a query cannot be temporary: use CREATE TEMPORARY VIEW, or omit \
                 TEMPORARY to store it",
            ));
        };
        let create = if replaces { Statement::Replace(Box::new(create)) } else { create };
        Ok(Some(Statement::Temporary(Box::new(create))))
    }

    /// Parses SET, or SHOW of a setting.
    fn setting(&mut self) -> Result<Option<Statement>> {
        if self.accept_all(&["SHOW", "timezone"]) || self.accept_all(&["SHOW", "TIME", "ZONE"]) {
            return show("TimeZone", self.postgres.clone().unwrap_or_default().zone());
        }
        if !self.accept("SET") {
            return Ok(None);
        }

        self.accept("SESSION");
        if !self.accept_all(&["TIME", "ZONE"]) && !self.accept("timezone") {
            return Err(self.unexpected("SET can change only timezone"));
        }
        let _ = self.accept("TO") || self.accept_token(&Token::Eq);
        let value = match self.p.next_token().token {
            Token::SingleQuotedString(value) => value,
            Token::Word(word) => word.value,
            other => return Err(Error::invalid_arg(format!("SET takes a name, and not {other}"))),
        };

        let dialect = match value.to_ascii_lowercase().as_str() {
            "default" | "local" => Postgres::default(),
            _ => Postgres::with_zone(&value)?,
        };
        Ok(Some(Statement::Set(dialect)))
    }
}

fn show(name: &str, value: &str) -> Result<Option<Statement>> {
    let query = super::parse_query(&format!("SELECT {} AS \"{name}\"", Scalar::from(value)))?;
    Ok(Some(Statement::OneOff { query, describes: false }))
}
