//! The settings of a statement, and the clause that records them in its stored text.
//!
//! The parser ends each text that it keeps with `USING DIALECT postgres [TIME ZONE 'name']`, so
//! positions in errors stay valid. A stored text without that clause is from release 0.5.0 or
//! earlier, and has the classic dialect. Nobody can write that any more: only
//! [`crate::parse::parse_stored`] and [`crate::parse_definition`] read it. Of its queries, only
//! plain views and computed columns are still bound, because they have no stored plan.

use sqlparser::tokenizer::{Location, Token, TokenWithSpan};
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};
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
    /// An offset such as `GMT+02:00` or `+02:00` is west of Greenwich, as in PostgreSQL. That
    /// reads a bare number or an abbreviation by other rules here, so those are refused.
    pub fn with_zone(name: &str) -> Result<Postgres> {
        if [UTC, "GMT", "Etc/UTC"].iter().any(|utc| utc.eq_ignore_ascii_case(name)) {
            return Ok(Postgres::default());
        }
        let is_unsigned = name.starts_with(|c: char| c.is_ascii_digit());
        let zone = if is_unsigned { format!("+{name}") } else { name.to_owned() };
        let is_named_offset = name.starts_with(char::is_alphabetic) && name.contains(['+', '-']);
        if !(name.contains(['/', ':']) || is_named_offset) || Zone::parse(&zone).is_none() {
            let why = format!("'{name}' is not a time zone: use UTC or a name such as Europe/Oslo");
            return Err(Error::sql(SqlState::InvalidParameterValue, why));
        }
        Ok(Postgres { zone: zone.into() })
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

/// Whether a stored text ends with the clause. Otherwise it is classic.
pub fn is_postgres(text: &str) -> bool {
    let tokens = wellhead_expr::expr::text::tokenize(text);
    tokens.is_ok_and(|mut tokens| Postgres::take(&mut tokens).is_ok_and(|found| found.is_some()))
}
