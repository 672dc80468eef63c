//! A connection's script, which is parsed once and then runs with any values of its placeholders.

use crate::parameters::literals::WithLiterals;
use crate::parameters::placeholders::{self, Placeholder};
use crate::parse::{Grammar, parse_connection_script};
use crate::syntax::{Parsed, Statement};
use crate::{Parameters, Postgres};
use std::sync::Arc;
use wellhead_base::{Error, Result};

/// What a token may need while its statement is parsed and planned.
const BYTES_PER_TOKEN: usize = 600;

pub struct Script {
    text: String,
    /// The settings of its first statement.
    dialect: Postgres,
    grammar: Grammar,
    placeholders: Vec<Placeholder>,
    /// None if it can be parsed only with the literals of its values.
    statements: Option<Arc<[Parsed]>>,
}

/// The statements of a script, with the values of their placeholders.
pub struct BoundScript {
    pub statements: Arc<[Parsed]>,
    literals: Option<WithLiterals>,
}

impl Script {
    pub fn parse(text: &str, dialect: &Postgres, grammar: Grammar) -> Result<Script> {
        let placeholders = placeholders::find(text, grammar)?;
        let needs_literals =
            placeholders.iter().any(|found| found.needs_literal || grammar == Grammar::Application);
        let statements = if needs_literals {
            None
        } else {
            Some(parse_connection_script(text, dialect, grammar, &placeholders)?.into())
        };
        Ok(Script {
            text: text.to_owned(),
            dialect: dialect.clone(),
            grammar,
            placeholders,
            statements,
        })
    }

    /// Estimates the memory that parsing and planning a text take, without allocating any.
    pub fn memory_bytes(text: &str) -> usize {
        let mut tokens = 0;
        let mut rest = text;
        while let Some(at) = rest.find(|c: char| !c.is_alphanumeric() && c != '_') {
            rest = &rest[at..];
            let enclosures = [("'", "'"), ("\"", "\""), ("--", "\n"), ("/*", "*/"), ("$$", "$$")];
            rest = match enclosures.iter().find(|(start, _)| rest.starts_with(start)) {
                Some((start, end)) => rest[start.len()..].split_once(end).map_or("", |(_, at)| at),
                None => rest[rest.ceil_char_boundary(1)..].trim_start(),
            };
            tokens += 1;
        }
        tokens * BYTES_PER_TOKEN
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    pub fn dialect(&self) -> &Postgres {
        &self.dialect
    }

    /// The name or number of each placeholder, in the order of the text.
    pub fn placeholders(&self) -> impl ExactSizeIterator<Item = &str> {
        self.placeholders.iter().map(|found| found.name.as_str())
    }

    /// None if the script can be parsed only with its values.
    pub fn statements(&self) -> Option<&[Parsed]> {
        self.statements.as_deref()
    }

    /// Fails if a placeholder has no value, or a positional value has no placeholder.
    pub fn check(&self, values: &Parameters) -> Result<()> {
        values.check(&self.placeholders)
    }

    pub fn bind(&self, values: &Parameters) -> Result<BoundScript> {
        self.check(values)?;
        let Some(statements) = &self.statements else {
            let literals = WithLiterals::new(&self.text, &self.placeholders, values);
            let parsed = parse_connection_script(&literals.text, &self.dialect, self.grammar, &[]);
            let statements = parsed.map_err(|e| literals.relocate(&e))?.into();
            return Ok(BoundScript { statements, literals: Some(literals) });
        };

        let statements = match self.placeholders[..] {
            [] => statements.clone(),
            _ => statements.iter().map(|parsed| parsed.with_values(values)).collect(),
        };
        Ok(BoundScript { statements, literals: None })
    }
}

impl BoundScript {
    /// Translates an error's position to the script as it was written.
    pub fn relocate(&self, error: &Error) -> Error {
        self.literals.as_ref().map_or_else(|| error.clone(), |literals| literals.relocate(error))
    }
}

impl Parsed {
    /// The copy shares the syntax tree.
    #[must_use]
    pub fn with_values(&self, values: &Parameters) -> Parsed {
        let mut copy = self.clone();
        match &mut copy.statement {
            Statement::OneOff { query, .. } => query.annotations.parameters = values.clone(),
            Statement::Change(change) => change.text.parameters = values.clone(),
            _ => {}
        }
        copy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Script {
        Script::parse(text, &Postgres::default(), Grammar::Connection).expect(text)
    }

    #[test]
    fn only_definitions_and_lengths_need_literals() {
        for text in [
            "SELECT a FROM t WHERE k = ? AND b IN ? LIMIT ? OFFSET ?",
            "SET timezone = 'UTC'; INSERT INTO t VALUES (?, DATE ?); DELETE FROM t WHERE k = ?",
            "CREATE TABLE t (a int); EXPLAIN SELECT $a, INTERVAL $b",
        ] {
            assert!(parse(text).statements().is_some(), "{text}");
        }
        for text in [
            "CREATE VIEW v AS SELECT ?",
            "SELECT count(*) FROM s GROUP BY TUMBLE(at, ?)",
            "SELECT 1 FROM a JOIN b WITHIN ? ON a.k = b.k",
            "SELECT * FROM s WHERE k = ? EMIT CHANGES",
            "EXPLAIN SCRIPT; INSERT INTO t VALUES (?)",
        ] {
            assert!(parse(text).statements().is_none(), "{text}");
        }
    }

    #[test]
    fn a_question_mark_between_operands_is_an_operator() {
        for (text, count) in [
            ("SELECT doc ? item, value ? lower(name), doc -> 'a' ? 'b' FROM t", 0),
            ("SELECT doc ? ? FROM t WHERE ? IS NULL OR doc ?| ?", 3),
            ("SELECT doc ? $1, $1::jsonb ? name FROM t", 2),
        ] {
            assert_eq!(parse(text).placeholders().len(), count, "{text}");
        }
    }

    #[test]
    fn quoted_text_and_comments_count_as_one_token() {
        let commas = ",".repeat(1000);
        for text in ["SELECT '{}'", "-- it's {}\nSELECT", "SELECT $${}$$", "/* {} */ SELECT"] {
            assert!(Script::memory_bytes(&text.replace("{}", &commas)) <= 2 * BYTES_PER_TOKEN);
        }
        assert_eq!(Script::memory_bytes(&format!("-- it's\n{commas}")), 1001 * BYTES_PER_TOKEN);
    }
}
