//! The keys, defaults and constraints of columns.
//!
//! The catalog keeps the text of a column list, and a statement that writes rows parses it again.

use super::cursor::TokenCursor;
use crate::syntax::{Column, ColumnRules, Constraints, Options};
use crate::typing::postgres::{FIXED_NUMERIC, Target};
use crate::{RowScope, SqlType, with_large_stack};
use sqlparser::tokenizer::Token;
use wellhead_base::{Error, Result};
use wellhead_expr::expr::Scalar;

/// Parses the option [`crate::syntax::option::DECLARATION`].
pub fn parse_constraints(declaration: &str) -> Result<Constraints> {
    let mut t = TokenCursor::stored(declaration)?;
    t.expect_token(&Token::LParen)?;
    Ok(t.columns()?.constraints)
}

/// The CREATE OR REPLACE that gives a declaration one more column.
pub fn with_column(create: &str, definition: &str) -> Result<String> {
    let mut t = TokenCursor::stored(create)?;
    let (mut depth, mut end) = (0, None);
    t.expect("CREATE")?;
    t.accept_all(&["OR", "REPLACE"]);
    let kind = t.location();
    while end.is_none() && !t.at_end() && !(depth == 0 && (t.at_word("AS") || t.at_word("WITH"))) {
        depth += i32::from(*t.peek() == Token::LParen) - i32::from(*t.peek() == Token::RParen);
        end = (depth == 0 && *t.peek() == Token::RParen).then(|| t.location());
        t.p.advance_token();
    }

    let why = "only a table or stream that is declared with its columns can get another one";
    let end = end.filter(|_| t.postgres.is_some()).ok_or_else(|| Error::invalid_arg(why))?;
    let rest = &create[super::offset(create, end)..];
    Ok(format!("CREATE OR REPLACE {}, {definition}{rest}", t.text(kind, end)))
}

impl TokenCursor<'_> {
    /// Parses what follows a column's type, and returns whether it is part of the key.
    pub fn column_constraints(
        &mut self,
        name: &str,
        target: Target,
        all: &mut Constraints,
    ) -> Result<bool> {
        let (name, mut is_key) = (name.to_owned(), false);
        let mut rules = ColumnRules { name, target, default: None, is_required: false };
        loop {
            self.accept_constraint_name()?;
            if self.accept_all(&["PRIMARY", "KEY"]) || self.accept("KEY") {
                self.accept_all(&["NOT", "ENFORCED"]);
                is_key = true;
            } else if self.accept_all(&["NOT", "NULL"]) {
                rules.is_required = true;
            } else if self.accept("DEFAULT") {
                // A comparison needs parentheses here, so that NOT NULL ends the value.
                let above_comparisons = 60;
                let value = self.p.parse_subexpr(above_comparisons);
                rules.default = Some(self.parsed(value)?);
            } else if !self.accept("NULL") && !self.accept_check(all)? {
                all.columns.push(rules);
                return Ok(is_key);
            }
        }
    }

    pub fn accept_constraint_name(&mut self) -> Result<()> {
        if self.postgres.is_some() && self.accept("CONSTRAINT") {
            self.word("a constraint")?;
        }
        Ok(())
    }

    pub fn accept_check(&mut self, all: &mut Constraints) -> Result<bool> {
        let is_check = self.postgres.is_some() && self.at_word_then("CHECK", &Token::LParen);
        if is_check {
            let start = self.location();
            self.p.advance_token();
            self.p.advance_token();
            let condition = self.parse_expr()?.e;
            self.expect_token(&Token::RParen)?;
            all.checks.push((self.text_since(start).to_owned(), condition));
        }
        Ok(is_check)
    }
}

/// Fails unless each default suits its column, and each check is a condition.
pub(super) fn check(constraints: &Constraints, table: &str, columns: &[Column]) -> Result<()> {
    let Constraints { text, columns: rules, checks } = constraints;
    let Some(pg) = &text.postgres else { return Ok(()) };
    let columns: Vec<_> = columns.iter().map(|c| (c.name.clone(), c.ty.clone())).collect();
    with_large_stack(|| {
        for ColumnRules { default, target, .. } in rules {
            if let Some(value) = default {
                pg.assign(RowScope::default().bind(value, text)?, target)?;
            }
        }
        let row = RowScope::default().with(table, &columns);
        checks.iter().try_for_each(|(_, e)| crate::typing::condition(row.bind(e, text)?).map(drop))
    })
}

/// Gives milliseconds to an event time, to times that records have as numbers, and to the columns
/// of an application. Those have the builders' types, so their integers have 64 bits. Their
/// numerics have one scale, and so have those of a format with a schema.
pub(super) fn fit_types(
    columns: &mut [Column],
    with: &Options,
    watermark: Option<&str>,
    is_application: bool,
) {
    let text = |option: &str| match with.iter().find(|(name, _)| name == option) {
        Some((_, Scalar::String(value))) => Some(value.as_str()),
        _ => None,
    };
    let has_numbers = text("timestamp_unit").is_some()
        || ["format", "value_format", "key_format"]
            .into_iter()
            .any(|option| text(option).is_some_and(|name| name.eq_ignore_ascii_case("int64")));

    let has_schema = ["format", "value_format", "key_format"]
        .into_iter()
        .filter_map(text)
        .any(|name| !["json", "csv", "text"].iter().any(|plain| plain.eq_ignore_ascii_case(name)));

    for column in columns {
        if has_schema || is_application {
            column.ty = with_fixed_scale(&column.ty);
        }
        let is_event_time =
            watermark.or(text("timestamp")).is_some_and(|c| c.eq_ignore_ascii_case(&column.name));
        if has_numbers || is_event_time || is_application {
            column.ty = with_millis(&column.ty);
        }
        if is_application {
            column.ty = column.ty.widened();
        }
        column.is_instant = column.ty == SqlType::Timestamp;
    }
}

/// The type with one scale for each `numeric`.
pub fn with_fixed_scale(ty: &SqlType) -> SqlType {
    match ty {
        SqlType::Numeric => FIXED_NUMERIC,
        SqlType::List(of) => SqlType::List(Box::new(with_fixed_scale(of))),
        other => other.clone(),
    }
}

/// The type with `double precision` for `real` and `jsonb` for `json`, as release 0.5.0 stored it.
pub fn with_earlier_scalars(ty: &SqlType) -> SqlType {
    ty.map_scalars(&|ty| if ty.is_integer() { ty.clone() } else { ty.widened() })
}

/// The type with milliseconds in its timestamps.
pub fn with_millis(ty: &SqlType) -> SqlType {
    match ty {
        SqlType::PgTimestamp | SqlType::PgTimestampTz => SqlType::Timestamp,
        SqlType::List(of) => SqlType::List(Box::new(with_millis(of))),
        other => other.clone(),
    }
}
