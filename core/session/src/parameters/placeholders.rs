//! Finds the placeholders of a script, and what a literal would mean in their place.

use crate::tokens::{is_any, tokenize};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;
use std::ops::Range;
use wellhead_base::{Error, Result, SqlState};
use wellhead_streams::sql::Position;

pub struct Placeholder {
    /// Without `$`. That of a `?` is its number.
    pub name: String,
    pub position: Position,
    pub bytes: Range<usize>,
    pub context: Context,
}

pub enum Context {
    /// The grammar would read a string as a table, a file or a column.
    Name,
    /// It would read an integer as a position in the select list.
    Ordinal,
    /// After IN.
    InList,
    /// It may accept only a bare literal, as for LIMIT or a window's size.
    Literal,
    /// Parentheses keep the literal apart from the tokens around it.
    Expression,
}

/// What the commas separate at one depth of parentheses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum List {
    Names,
    Ordinals,
    Expressions,
    /// Of a function, where FROM starts no clause.
    Arguments,
}

/// Skips each `?` that is an operator of JSON.
pub fn find(script: &str) -> Result<Vec<Placeholder>> {
    if !script.contains(['?', '$']) {
        return Ok(Vec::new());
    }

    let (tokens, mut found, mut unnumbered) = (tokenize(script), Vec::new(), 0);
    let token = |i: usize| tokens.get(i).map_or(&Token::EOF, |t| &t.token);
    let (mut list, mut outer, mut starts_item) = (List::Expressions, Vec::new(), false);
    let (mut position, mut rest) = (Position::START, script.chars());

    for (i, current) in tokens.iter().enumerate() {
        let previous = token(i.wrapping_sub(1));
        if let Token::Placeholder(text) = &current.token
            && !(text == "?" && is_operator(previous, token(i + 1)))
        {
            let at = current.span.start;
            while (position.line, position.column) < (at.line, at.column)
                && let Some(passed) = rest.next()
            {
                position = position.after(passed.encode_utf8(&mut [0; 4]));
            }
            unnumbered += usize::from(text == "?");
            if unnumbered != 0 && unnumbered != found.len() + 1 {
                let why = "a script cannot mix the placeholders ? and $: use one style";
                return Err(position.annotate(&Error::sql(SqlState::SyntaxError, why)));
            }

            let start = script.len() - rest.as_str().len();
            let is_apart = |other: usize| {
                tokens.get(other).is_none_or(|t| {
                    is_punctuation(&t.token) || t.span.end != at && t.span.start != current.span.end
                })
            };
            let context = match list {
                List::Names if starts_item => Context::Name,
                List::Ordinals if starts_item => Context::Ordinal,
                _ if is_apart(i.wrapping_sub(1)) && is_apart(i + 1) => context_after(previous),
                _ => Context::Expression,
            };
            let name = if text == "?" { unnumbered.to_string() } else { text[1..].to_owned() };
            found.push(Placeholder { name, position, bytes: start..start + text.len(), context });
        }

        (list, starts_item) = match &current.token {
            Token::LParen | Token::LBracket | Token::LBrace => {
                outer.push(list);
                if starts_item && list != List::Expressions {
                    (list, true)
                } else if is_any(previous, "USING EXCLUDE")
                    || list == List::Names
                        && is_any(previous, "TUMBLE HOP CUMULATE SESSION")
                        && matches!(token(i + 1), Token::Placeholder(_))
                {
                    (List::Names, true)
                } else if is_any(previous, "EXTRACT SUBSTRING SUBSTR TRIM OVERLAY") {
                    (List::Arguments, false)
                } else {
                    (List::Expressions, false)
                }
            }
            Token::RParen | Token::RBracket | Token::RBrace => (outer.pop().unwrap_or(list), false),
            Token::Comma => (list, true),
            Token::SemiColon => (List::Expressions, false),
            word => list_after(word, previous, list).map_or((list, false), |new| (new, true)),
        };
    }
    Ok(found)
}

/// Whether a `?` between these tokens is, or begins, `?`, `?|` or `?&`.
fn is_operator(previous: &Token, next: &Token) -> bool {
    let follows_value = match previous {
        Token::Word(word) => word.keyword == Keyword::NoKeyword || is_any(previous, "DATA JSONB"),
        other => *other == Token::RParen,
    };
    let is_numbered = |token: &Token| matches!(token, Token::Placeholder(name) if name != "?");
    matches!(next, Token::SingleQuotedString(_))
        || is_numbered(next)
        || follows_value && matches!(next, Token::Pipe | Token::Ampersand)
}

/// The list that a keyword starts.
fn list_after(word: &Token, previous: &Token, current: List) -> Option<List> {
    if *previous == Token::Period {
        None
    } else if is_any(word, "SELECT VALUES WHERE HAVING QUALIFY LIMIT") {
        Some(List::Expressions)
    } else if is_any(word, "BY") && is_any(previous, "GROUP ORDER PARTITION") {
        Some(List::Ordinals)
    } else {
        let is_clause = current != List::Arguments && !is_any(previous, "DISTINCT");
        (is_clause && is_any(word, "FROM JOIN")).then_some(List::Names)
    }
}

fn context_after(previous: &Token) -> Context {
    let before_literal = "LIMIT OFFSET FIRST NEXT INTERVAL WITHIN GRACE TTL SIZE PERIOD ESCAPE \
                          LIKE ILIKE ZONE DATE TIME TIMESTAMP";
    if is_any(previous, "AS TO INTO TABLE STREAM VIEW DESCRIBE") || *previous == Token::Period {
        Context::Name
    } else if is_any(previous, "IN") {
        Context::InList
    } else if is_any(previous, before_literal)
        || matches!(previous, Token::Comma | Token::LParen | Token::LBracket | Token::Eq)
    {
        Context::Literal
    } else {
        Context::Expression
    }
}

/// Such a token never merges with an adjacent literal.
fn is_punctuation(token: &Token) -> bool {
    use Token::{Comma, Eq, LBracket, LParen, RBracket, RParen, SemiColon};
    matches!(token, Comma | Eq | LBracket | LParen | RBracket | RParen | SemiColon)
}
