//! Expressions from SQL text. `sqlparser` gives its tree, `read` makes ours of it and says no, with
//! the place from `source`, to what has no meaning here. In the `dialect`, quotes are for
//! names, apostrophes for texts without backslashes, `a.b` and `a['b']` look into JSON.

mod dialect;
pub(crate) mod nested_type;
mod read;
mod source;

pub use dialect::Sql;
pub(crate) use read::{Reader, Tree, like_pattern, type_of};
pub(crate) use source::Source;

use super::{DEPTH_MAX, Expr};
use sqlparser::ast;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Location, Token, TokenWithSpan, Tokenizer};
use wellhead_base::{Error, Result};

/// The longest expression, in words. The parser's tree of `a + b + c` is as deep as it is long, and
/// is dropped recursively. What stands between commas counts for itself, so that lists and the rows
/// of an INSERT have any length.
pub(crate) const WORDS_MAX: usize = 4000;

pub(crate) fn parser<'a>(text: &'a str, dialect: &'a Sql) -> Result<Parser<'a>> {
    let source = Source(text);
    let tokens = Tokenizer::new(dialect, text).tokenize_with_location();
    let tokens = tokens.map_err(|e| source.parser(e.into(), Location { line: 1, column: 1 }))?;
    if let Some(at) = too_deep(&tokens) {
        return Err(source.error(
            at,
            format!(
                "an expression has at most {WORDS_MAX} words: write x IN (...) instead of x = 1 OR \
                 x = 2 OR ..."
            ),
        ));
    }
    let tokens = nested_type::fold_casts(tokens);
    Ok(Parser::new(dialect).with_recursion_limit(DEPTH_MAX).with_tokens_with_locations(tokens))
}

/// Where a tree might become deeper than `WORDS_MAX`.
fn too_deep(tokens: &[TokenWithSpan]) -> Option<Location> {
    /// What is between two brackets.
    #[derive(Default)]
    struct Level {
        /// Since the last comma.
        words: usize,
        /// The deepest bracket since the last comma.
        within: usize,
        /// The deepest part before it.
        before: usize,
    }
    impl Level {
        fn depth(&self) -> usize {
            self.before.max(self.words + self.within)
        }
    }
    let mut open: Vec<Level> = Vec::new();
    let mut at = Level::default();
    for t in tokens {
        match t.token {
            Token::Whitespace(_) => continue,
            Token::SemiColon => {
                open.clear();
                at = Level::default();
            }
            Token::Comma => at = Level { before: at.depth(), ..Level::default() },
            Token::LParen | Token::LBracket | Token::LBrace => {
                at.words += 1;
                open.push(std::mem::take(&mut at));
            }
            Token::RParen | Token::RBracket | Token::RBrace => {
                let depth = at.depth();
                at = open.pop().unwrap_or_default();
                at.within = at.within.max(depth);
            }
            _ => at.words += 1,
        }
        if at.words + at.within > WORDS_MAX {
            return Some(t.span.start);
        }
    }
    None
}

impl Expr {
    /// Reads one expression: `price * 1.1 > 100 AND lower(side) = 'buy'`.
    pub fn parse(text: &str) -> Result<Expr> {
        let source = Source(text);
        let mut p = parser(text, &Sql)?;
        let at = p.peek_token_ref().span.start;
        let tree = p.parse_expr().map_err(|e| source.parser(e, p.peek_token_ref().span.start))?;
        let rest = p.peek_token();
        if rest.token != Token::EOF {
            return Err(source.error(rest.span.start, "the expression ends before this"));
        }
        Reader::new(source, &Plain).expr(&Tree { e: tree, at })
    }
}
impl std::str::FromStr for Expr {
    type Err = Error;
    fn from_str(text: &str) -> Result<Expr> {
        Expr::parse(text)
    }
}

/// What names mean where the text stands: in a query `a.b` may be a column of a stream, and `sum` a
/// function.
pub(crate) trait Names {
    /// How many of the parts of `a.b.c` name a column, and the column.
    fn column(&self, parts: &[&str], at: Location) -> Result<(usize, Expr)>;
    /// A function that is no function of a row. None: look for it in the table.
    fn function(&self, reader: &Reader<'_>, name: &str, f: &ast::Function) -> Option<Result<Expr>>;
}
pub(crate) struct Plain;
impl Names for Plain {
    fn column(&self, parts: &[&str], _: Location) -> Result<(usize, Expr)> {
        Ok((1, Expr::Col(parts[0].to_owned())))
    }
    fn function(&self, _: &Reader<'_>, _: &str, _: &ast::Function) -> Option<Result<Expr>> {
        None
    }
}
