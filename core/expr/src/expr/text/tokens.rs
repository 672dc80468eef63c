//! Splits SQL text into tokens.
//!
//! As in PostgreSQL, a `--` comment ends at a carriage return too. sqlparser's generic grammar ends
//! it only at a line feed, so the comment would hide the clauses and statements after it.

use super::Sql;
use sqlparser::tokenizer::{Location, Token, TokenWithSpan, Tokenizer, TokenizerError, Whitespace};

/// The tokens before the first invalid one, and its error.
#[doc(hidden)]
pub fn valid_tokens(text: &str) -> (Vec<TokenWithSpan>, Result<(), TokenizerError>) {
    let has_lone_return = text.split('\r').skip(1).any(|rest| !rest.starts_with('\n'));
    if has_lone_return { scan(&without_line_comments(text)) } else { scan(text) }
}

/// The valid tokens without whitespace and comments.
#[doc(hidden)]
pub fn significant_tokens(text: &str) -> Vec<TokenWithSpan> {
    let (mut tokens, _) = valid_tokens(text);
    tokens.retain(|t| !matches!(t.token, Token::Whitespace(_)));
    tokens
}

fn scan(text: &str) -> (Vec<TokenWithSpan>, Result<(), TokenizerError>) {
    let mut tokens = Vec::new();
    let outcome = Tokenizer::new(&Sql, text).tokenize_with_location_into_buf(&mut tokens);
    (tokens, outcome)
}

/// Puts a space for each character of a `--` comment, so that the other tokens keep their places.
fn without_line_comments(text: &str) -> String {
    let (tokens, _) = scan(&text.replace('\r', "\n"));
    let mut starts = tokens
        .iter()
        .filter(|t| matches!(t.token, Token::Whitespace(Whitespace::SingleLineComment { .. })))
        .map(|t| t.span.start)
        .peekable();

    let (mut at, mut is_in_comment) = (Location::new(1, 1), false);
    let blank = |c| {
        let ends_line = matches!(c, '\r' | '\n');
        is_in_comment = !ends_line && (is_in_comment || starts.next_if_eq(&at).is_some());
        at = if ends_line {
            Location::new(at.line + 1, 1)
        } else {
            Location::new(at.line, at.column + 1)
        };
        if is_in_comment { ' ' } else { c }
    };
    text.chars().map(blank).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comment_ends_at_a_carriage_return() {
        for (text, expected) in [
            ("-- it's\r1;\r-- é\r2", "1@1:9 ;@1:10 2@1:17"),
            ("-- a\r\n'--\r' `--\r` -- b\r;", "'--\r'@2:1 `--\r`@2:7 ;@2:18"),
            ("1 /* --\r*/ 2 --", "1@1:1 2@1:12"),
        ] {
            let (mut tokens, outcome) = valid_tokens(text);
            tokens.retain(|t| !matches!(t.token, Token::Whitespace(_)));
            let placed = |t: &TokenWithSpan| {
                format!("{}@{}:{}", t.token, t.span.start.line, t.span.start.column)
            };
            assert_eq!(tokens.iter().map(placed).collect::<Vec<_>>().join(" "), expected);
            assert_eq!(outcome, Ok(()));
        }
        let error = valid_tokens("-- a\r'open\r").1.unwrap_err();
        assert_eq!(error.message, "Unterminated string literal");
    }
}
