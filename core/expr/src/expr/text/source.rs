//! Adds the line, the column and an excerpt of the SQL text to errors, and finds the start position
//! of any expression.

use super::{DEPTH_MAX, significant_tokens};
use crate::sql::Position;
use sqlparser::ast::{self, Expr as E};
use sqlparser::parser::ParserError;
use sqlparser::tokenizer::{Location, Token, TokenWithSpan};
use std::cell::OnceCell;
use wellhead_base::{Error, SqlState};

#[derive(Clone, Copy)]
pub struct SourceText<'a>(pub &'a str);

impl SourceText<'_> {
    /// An error at a position in the text.
    pub fn error(&self, at: Location, what: impl std::fmt::Display) -> Error {
        if at.line == 0 {
            return Error::invalid_arg(format!("{what} in: {}", excerpt(self.0)));
        }
        let line = self.0.lines().nth(at.line as usize - 1).unwrap_or_default();
        let from: String = line.chars().skip(at.column.saturating_sub(1) as usize).collect();
        let near = if from.trim().is_empty() {
            "at the end".to_owned()
        } else {
            format!("at \"{}\"", excerpt(&from))
        };
        Error::invalid_arg(what.to_string()).at_position(at.line, at.column, &format!(", {near}"))
    }

    /// Adds a position to the message of another error, and keeps its SQLSTATE.
    pub fn locate(&self, at: Location, e: &Error) -> Error {
        self.error(at, e.message()).with_state(e.sql_state())
    }

    /// A syntax error at the end of the text.
    pub fn error_at_end(&self, what: impl std::fmt::Display) -> Error {
        let Position { line, column } = Position::START.after(self.0);
        let mut e = Error::sql(SqlState::SyntaxError, format!("{what} (at the end)"));
        e.sql_details_mut().position = Some((line, column));
        e
    }

    /// Converts a sqlparser error. `stopped` is used if it has no position.
    pub fn parser(&self, e: ParserError, stopped: Location) -> Error {
        match e {
            ParserError::TokenizerError(m) | ParserError::ParserError(m) => {
                match split_location(&m) {
                    Some((what, at)) => self.error(at, what).with_state(SqlState::SyntaxError),
                    // sqlparser reports no position at the end of the input.
                    None if m.ends_with("found: EOF") => self.error_at_end(m),
                    None => self.error(stopped, m).with_state(SqlState::SyntaxError),
                }
            }
            ParserError::RecursionLimitExceeded => self
                .error(stopped, format!("the expression is nested more than {DEPTH_MAX} deep"))
                .with_state(SqlState::StatementTooComplex),
        }
    }

    /// The start of an expression, or `None` if no part of it has a position.
    ///
    /// sqlparser only records the positions of names and literals. This descends to the first one,
    /// then steps back over the keywords before it. sqlparser's own span omits those keywords, and
    /// recurses over a tree that may be thousands of levels deep.
    pub fn start(&self, e: &ast::Expr) -> Option<Location> {
        self.start_among(e, &OnceCell::new())
    }

    /// Like [`Self::start`], for many expressions of one text. `tokens` keeps that text's tokens.
    pub fn start_among(
        &self,
        e: &ast::Expr,
        tokens: &OnceCell<Vec<TokenWithSpan>>,
    ) -> Option<Location> {
        let mut before = Vec::new();
        let first = first(e, &mut before)?;
        if before.is_empty() {
            return Some(first);
        }
        let tokens = tokens.get_or_init(|| significant_tokens(self.0));
        let mut at = tokens.partition_point(|t| t.span.start < first);
        for words in before.into_iter().rev() {
            let is = |t: &Token| {
                words.iter().any(|w| matches!(t, Token::Word(x) if x.value.eq_ignore_ascii_case(w)))
            };
            at = if words.is_empty() {
                at.checked_sub(1)?
            } else {
                tokens[..at].iter().rposition(|t| is(&t.token))?
            };
        }
        Some(tokens.get(at)?.span.start)
    }
}

fn excerpt(text: &str) -> String {
    let text = text.trim();
    let short: String = text.chars().take(24).collect();
    if short.len() < text.len() { format!("{short}...") } else { short }
}
/// Splits "what at Line: 1, Column: 2".
fn split_location(message: &str) -> Option<(&str, Location)> {
    let (what, rest) = message.rsplit_once(" at Line: ")?;
    let (line, column) = rest.split_once(", Column: ")?;
    Some((what, Location { line: line.parse().ok()?, column: column.trim().parse().ok()? }))
}

/// The alternative keywords that open an enclosing expression. Empty means any single token.
type LeadingKeywords = &'static [&'static str];
const TOKEN: LeadingKeywords = &[];

/// The position of the first name or literal. `before` collects the keywords that precede it,
/// outermost first. The match is exhaustive, so a new sqlparser variant fails to compile.
fn first(mut e: &ast::Expr, before: &mut Vec<LeadingKeywords>) -> Option<Location> {
    loop {
        let (words, part): (Option<LeadingKeywords>, &ast::Expr) = match e {
            E::Identifier(i) | E::Prefixed { prefix: i, .. } => return Some(i.span.start),
            E::CompoundIdentifier(parts) => return parts.first().map(|i| i.span.start),
            E::Value(v) => return Some(v.span.start),
            E::Case { case_token, .. } => return Some(case_token.0.span.start),
            E::Wildcard(star) => return Some(star.0.span.start),
            E::Function(ast::Function { name, .. }) | E::QualifiedWildcard(name, _) => {
                return name_location(name);
            }
            E::TypedString(t) => {
                before.push(type_words(&t.data_type));
                return Some(t.value.span.start);
            }
            E::MatchAgainst { columns, .. } => {
                before.push(&["MATCH"]);
                return columns.first().and_then(name_location);
            }
            E::Dictionary(fields) => {
                before.push(TOKEN);
                return fields.first().map(|f| f.key.span.start);
            }
            E::Lambda(l) => {
                return match &l.params {
                    ast::OneOrManyWithParens::One(p) => Some(p.name.span.start),
                    ast::OneOrManyWithParens::Many(all) => {
                        before.push(TOKEN);
                        all.first().map(|p| p.name.span.start)
                    }
                };
            }
            E::Subquery(q) => {
                before.push(TOKEN);
                return query_location(q, before);
            }
            E::Exists { subquery, negated } => {
                if *negated {
                    before.push(&["NOT"]);
                }
                before.push(&["EXISTS"]);
                return query_location(subquery, before);
            }

            E::CompoundFieldAccess { root: part, .. }
            | E::JsonAccess { value: part, .. }
            | E::IsFalse(part)
            | E::IsNotFalse(part)
            | E::IsTrue(part)
            | E::IsNotTrue(part)
            | E::IsNull(part)
            | E::IsNotNull(part)
            | E::IsUnknown(part)
            | E::IsNotUnknown(part)
            | E::IsDistinctFrom(part, _)
            | E::IsNotDistinctFrom(part, _)
            | E::IsJson { expr: part, .. }
            | E::IsNormalized { expr: part, .. }
            | E::InList { expr: part, .. }
            | E::InSubquery { expr: part, .. }
            | E::InUnnest { expr: part, .. }
            | E::Between { expr: part, .. }
            | E::BinaryOp { left: part, .. }
            | E::Like { expr: part, .. }
            | E::ILike { expr: part, .. }
            | E::SimilarTo { expr: part, .. }
            | E::RLike { expr: part, .. }
            | E::AnyOp { left: part, .. }
            | E::AllOp { left: part, .. }
            | E::AtTimeZone { timestamp: part, .. }
            | E::Collate { expr: part, .. }
            | E::Named { expr: part, .. }
            | E::OuterJoin(part)
            | E::MemberOf(ast::MemberOf { value: part, .. })
            | E::Cast { kind: ast::CastKind::DoubleColon, expr: part, .. }
            | E::UnaryOp { op: ast::UnaryOperator::PGPostfixFactorial, expr: part } => (None, part),
            E::UnaryOp { expr: part, .. } | E::Nested(part) => (Some(TOKEN), part),
            E::Convert { expr: part, .. } => (Some(&["CONVERT", "TRY_CONVERT"]), part),
            E::Cast { expr: part, .. } => (Some(&["CAST", "TRY_CAST", "SAFE_CAST"]), part),
            E::Extract { expr: part, .. } => (Some(&["EXTRACT"]), part),
            E::Ceil { expr: part, .. } => (Some(&["CEIL"]), part),
            E::Floor { expr: part, .. } => (Some(&["FLOOR"]), part),
            E::Position { expr: part, .. } => (Some(&["POSITION"]), part),
            E::Substring { expr: part, .. } => (Some(&["SUBSTRING", "SUBSTR"]), part),
            E::Trim { trim_what, expr, .. } => {
                (Some(&["TRIM"]), trim_what.as_deref().unwrap_or(expr))
            }
            E::Overlay { expr: part, .. } => (Some(&["OVERLAY"]), part),
            E::Interval(i) => (Some(&["INTERVAL"]), &i.value),
            E::Prior(part) => (Some(&["PRIOR"]), part),
            E::Tuple(parts) => (Some(TOKEN), parts.first()?),
            E::Array(a) if a.named => (Some(&["ARRAY"]), a.elem.first()?),
            E::Array(a) => (Some(TOKEN), a.elem.first()?),
            E::Struct { values, .. } => (Some(&["STRUCT"]), values.first()?),
            E::Map(m) => (Some(&["MAP"]), &m.entries.first()?.key),
            E::GroupingSets(sets) => (Some(&["GROUPING"]), sets.iter().flatten().next()?),
            E::Cube(sets) => (Some(&["CUBE"]), sets.iter().flatten().next()?),
            E::Rollup(sets) => (Some(&["ROLLUP"]), sets.iter().flatten().next()?),
        };

        before.extend(words);
        e = part;
    }
}

fn name_location(name: &ast::ObjectName) -> Option<Location> {
    match name.0.first()? {
        ast::ObjectNamePart::Identifier(i) => Some(i.span.start),
        ast::ObjectNamePart::Function(_) => None,
    }
}
fn query_location(mut q: &ast::Query, before: &mut Vec<LeadingKeywords>) -> Option<Location> {
    loop {
        if let Some(w) = &q.with {
            return Some(w.with_token.0.span.start);
        }
        let mut body = &*q.body;
        while let ast::SetExpr::SetOperation { left, .. } = body {
            body = left;
        }
        match body {
            ast::SetExpr::Select(s) => return Some(s.select_token.0.span.start),
            ast::SetExpr::Query(inner) => {
                before.push(TOKEN);
                q = inner;
            }
            _ => return None,
        }
    }
}
/// The keyword that starts a typed literal such as `DATE '2024-01-31'`.
fn type_words(t: &ast::DataType) -> LeadingKeywords {
    match t {
        ast::DataType::Date => &["DATE"],
        ast::DataType::Time(..) => &["TIME", "TIMETZ"],
        ast::DataType::Timestamp(..) => &["TIMESTAMP", "TIMESTAMPTZ"],
        _ => TOKEN,
    }
}
