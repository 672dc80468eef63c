//! The dialect `postgres`, and the clause by which a text selects it.
//!
//! A text that ends with `USING DIALECT postgres [TIME ZONE 'name']` has that dialect, and any
//! other the classic one. A connection appends the clause, so a stored statement or view records
//! its dialect and zone, positions in errors stay valid, and an earlier release refuses it.

use sqlparser::tokenizer::{Location, Token, TokenWithSpan};
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_expr::expr::Scalar;
use wellhead_expr::postgres::zone::Zone;

pub(crate) const UTC: &str = "UTC";

/// The settings on which the meaning of a statement depends. `typing::postgres` has its rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Postgres {
    zone: Arc<str>,
}

impl Default for Postgres {
    fn default() -> Postgres {
        Postgres { zone: UTC.into() }
    }
}

impl Postgres {
    /// An offset or abbreviation is refused, since PostgreSQL reads those by other rules here.
    pub fn with_zone(name: &str) -> Result<Postgres> {
        if [UTC, "GMT", "Etc/UTC"].iter().any(|utc| utc.eq_ignore_ascii_case(name)) {
            return Ok(Postgres::default());
        }
        if !name.contains('/') || Zone::parse(name).is_none() {
            let why = format!("'{name}' is not a time zone: use UTC or a name such as Europe/Oslo");
            return Err(Error::invalid_arg(why));
        }
        Ok(Postgres { zone: name.into() })
    }

    pub fn zone(&self) -> &str {
        &self.zone
    }

    pub fn is_utc(&self) -> bool {
        self.zone() == UTC
    }

    /// The text that selects it. It has its own line, so that no comment can hide it.
    pub fn clause(&self) -> String {
        let zone = (!self.is_utc()).then(|| format!(" TIME ZONE {}", Scalar::from(self.zone())));
        format!("\nUSING DIALECT postgres{}", zone.unwrap_or_default())
    }

    /// Removes the clause from the end of a text's tokens, and returns it with its start.
    pub(crate) fn take(tokens: &mut Vec<TokenWithSpan>) -> Result<Option<(Postgres, Location)>> {
        let significant =
            |(_, t): &(usize, &TokenWithSpan)| !matches!(t.token, Token::Whitespace(_));
        let last: Vec<_> = tokens.iter().enumerate().rev().filter(significant).take(6).collect();
        let are = |from: usize, words: &[&str]| {
            let found = last.get(from..from + words.len()).unwrap_or_default();
            let is = |((_, t), word): (&(_, &TokenWithSpan), &&str)| {
                crate::parse::is_word(&t.token, word)
            };
            found.len() == words.len() && found.iter().rev().zip(words).all(is)
        };

        let (dialect, start) = match last.first().map(|(_, t)| &t.token) {
            _ if are(0, &["USING", "DIALECT", "postgres"]) => (Postgres::default(), last[2].0),
            Some(Token::SingleQuotedString(zone))
                if are(1, &["USING", "DIALECT", "postgres", "TIME", "ZONE"]) =>
            {
                (Postgres::with_zone(zone)?, last[5].0)
            }
            _ => return Ok(None),
        };
        let at = tokens[start].span.start;
        tokens.truncate(start);
        Ok(Some((dialect, at)))
    }
}

/// The clause of a dialect. The classic one has none.
pub fn clause_of(dialect: Option<&Postgres>) -> String {
    dialect.map_or_default(Postgres::clause)
}

/// Whether a text ends with the clause of this dialect.
pub fn is_postgres(text: &str) -> bool {
    let tokens = wellhead_expr::expr::text::tokenize(text);
    tokens.is_ok_and(|mut tokens| Postgres::take(&mut tokens).is_ok_and(|found| found.is_some()))
}
