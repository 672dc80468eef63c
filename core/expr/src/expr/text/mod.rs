//! Parses SQL expressions. sqlparser builds an AST, `convert` turns it into an [`Expr`], and
//! `source` adds positions to errors.
//!
//! Double quotes delimit identifiers, and single quotes delimit strings, without backslash escapes.
//! `a.b` and `a['b']` access nested values.

mod convert;
mod depth;
mod dialect;
pub mod nested_type;
mod postgres;
mod source;
mod sugar;
mod tokens;
mod unicode;

pub use convert::{ExprConverter, ParsedExpr, like_pattern, type_of};
pub use depth::TOKENS_MAX;
pub use dialect::{Sql, grammar};
pub use source::SourceText;
pub use tokens::{significant_tokens, valid_tokens};

use super::{DEPTH_MAX, Expr};
use sqlparser::ast;
use sqlparser::keywords::Keyword;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Location, Token, TokenWithSpan};
use wellhead_base::{Error, Result};

/// Set operations nest like operators, and the commas of their select lists do not end the chain.
const SET_OPERATORS_MAX: usize = 2000;
const SET_OPERATORS: &[Keyword] =
    &[Keyword::UNION, Keyword::INTERSECT, Keyword::EXCEPT, Keyword::MINUS];
const UNION_ADVICE: &str = "list rows with VALUES, or read many files with a pattern ('*.csv')";

#[doc(hidden)]
pub fn tokenize(text: &str) -> Result<Vec<TokenWithSpan>> {
    let (tokens, outcome) = valid_tokens(text);
    outcome.map_err(|e| SourceText(text).parser(e.into(), Location { line: 1, column: 1 }))?;
    Ok(tokens)
}

pub fn parser<'a>(text: &'a str, _dialect: &'a Sql) -> Result<Parser<'a>> {
    parser_of_tokens(text, tokenize(text)?, false)
}

/// `tokens` are those of `text`.
#[doc(hidden)]
pub fn parser_of_tokens(
    text: &str,
    tokens: Vec<TokenWithSpan>,
    is_postgres: bool,
) -> Result<Parser<'static>> {
    let source = SourceText(text);
    let tokens = if is_postgres { depth::mark_disjunctions(tokens) } else { tokens };
    if let Some(at) = depth::too_deep(&tokens) {
        let advice = shortening_advice(&tokens[at.saturating_sub(TOKENS_MAX)..at]);
        let why = format!(
            "an expression or a chain of queries has at most {TOKENS_MAX} tokens: {advice}"
        );
        return Err(source.error(tokens[at].span.start, why));
    }
    for statement in tokens.split(|t| t.token == Token::SemiColon) {
        if let Some(t) = keywords(statement, SET_OPERATORS).nth(SET_OPERATORS_MAX) {
            let why = format!(
                "a statement has at most {SET_OPERATORS_MAX} UNION, INTERSECT and EXCEPT: \
                 {UNION_ADVICE}"
            );
            return Err(source.error(t.span.start, why));
        }
    }
    let tokens = unicode::fold_escapes(tokens)
        .map_err(|at| source.error(at, "a backslash in U& quotes needs four hex digits"))
        .map_err(|e| e.with_state(wellhead_base::SqlState::SyntaxError))?;
    let tokens = if is_postgres { postgres::simplify(tokens) } else { tokens };
    let tokens = sugar::desugar(nested_type::fold_casts(tokens), is_postgres);
    Ok(Parser::new(grammar(is_postgres))
        .with_recursion_limit(DEPTH_MAX)
        .with_tokens_with_locations(tokens))
}

fn keywords<'a>(
    tokens: &'a [TokenWithSpan],
    any_of: &'a [Keyword],
) -> impl Iterator<Item = &'a TokenWithSpan> {
    tokens.iter().filter(|t| matches!(&t.token, Token::Word(w) if any_of.contains(&w.keyword)))
}

/// Advice that fits what these tokens repeat.
fn shortening_advice(tokens: &[TokenWithSpan]) -> &'static str {
    let repeats = |any_of| keywords(tokens, any_of).count() > 20;
    if repeats(SET_OPERATORS) {
        UNION_ADVICE
    } else if repeats(&[Keyword::OR]) {
        "write x IN (...) instead of x = 1 OR x = 2 OR ..."
    } else {
        "compute parts of it in an earlier query"
    }
}

impl Expr {
    /// Parses a SQL expression such as `price * 1.1 > 100 AND lower(side) = 'buy'`, as the builders
    /// do. `/`, subscripts, `to_timestamp` and `to_hex` have PostgreSQL's meaning.
    pub fn parse_sql(text: &str) -> Result<Expr> {
        Expr::read(text, true)
    }

    /// Parses the text that `Display` writes and plans store. There, `/` never truncates, and
    /// subscripts start at 0.
    pub fn parse(text: &str) -> Result<Expr> {
        Expr::read(text, false)
    }

    fn read(text: &str, is_builders: bool) -> Result<Expr> {
        let source = SourceText(text);
        let mut p = parser(text, &Sql)?;
        let at = p.peek_token_ref().span.start;
        let tree = p.parse_expr().map_err(|e| source.parser(e, p.peek_token_ref().span.start))?;
        let rest = p.peek_token();
        if rest.token != Token::EOF {
            return Err(source.error(rest.span.start, "expected the end of the expression"));
        }
        let mut converter = ExprConverter::new(source, &DefaultResolver);
        converter.is_builders = is_builders;
        converter.expr(&ParsedExpr { e: tree, at })
    }
}
impl std::str::FromStr for Expr {
    type Err = Error;
    fn from_str(text: &str) -> Result<Expr> {
        Expr::parse(text)
    }
}

/// Resolves context-dependent names. In a query, `a.b` may be a qualified column and `sum` an
/// aggregate.
pub trait NameResolver {
    /// Converts an expression in place of the converter. Returns `None` to leave it to that.
    fn expression(&self, _: &ast::Expr) -> Option<Result<Expr>> {
        None
    }
    /// Returns how many leading parts of `a.b.c` name a column, and that column.
    fn column(&self, parts: &[&str], at: Location) -> Result<(usize, Expr)>;
    /// Converts an aggregate call. Returns `None` for a scalar function.
    fn function(
        &self,
        reader: &ExprConverter<'_>,
        name: &str,
        f: &ast::Function,
    ) -> Option<Result<Expr>>;
}
pub struct DefaultResolver;
impl NameResolver for DefaultResolver {
    fn column(&self, parts: &[&str], _: Location) -> Result<(usize, Expr)> {
        Ok((1, Expr::Col(parts[0].to_owned())))
    }
    fn function(&self, _: &ExprConverter<'_>, _: &str, _: &ast::Function) -> Option<Result<Expr>> {
        None
    }
}
