//! Ends a `--` comment at a carriage return, as PostgreSQL does. The tokenizer of our dialect ends
//! it only at a line feed, so the comment would hide the statements after it.

use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::tokenizer::{Token, Tokenizer, Whitespace};

/// Puts a line feed for each lone carriage return between tokens. Those in quotes are data.
pub fn with_line_feeds(script: &str) -> String {
    if !script.contains('\r') {
        return script.to_owned();
    }
    // The parser reports an invalid token.
    let mut tokens = Vec::new();
    let _ =
        Tokenizer::new(&PostgreSqlDialect {}, script).tokenize_with_location_into_buf(&mut tokens);
    let newlines = tokens.iter().filter(|t| t.token == Token::Whitespace(Whitespace::Newline));
    let mut newlines = newlines.map(|t| (t.span.start.line, t.span.start.column)).peekable();

    let (mut out, mut at) = (String::with_capacity(script.len()), (1, 1));
    for (offset, c) in script.char_indices() {
        let is_newline = newlines.next_if_eq(&at).is_some();
        out.push(if is_newline && !script[offset..].starts_with("\r\n") { '\n' } else { c });
        at = if c == '\n' { (at.0 + 1, 1) } else { (at.0, at.1 + 1) };
    }
    out
}

#[cfg(test)]
mod tests {
    use super::with_line_feeds;

    #[test]
    fn a_comment_ends_at_a_carriage_return() {
        for (script, expected) in [
            ("-- it's\rSELECT 1;\r-- é\rSELECT 2;\r", "-- it's\nSELECT 1;\n-- é\nSELECT 2;\n"),
            ("-- a\r\nSELECT '--\r', \"\r\"\n-- b\r;", "-- a\r\nSELECT '--\r', \"\r\"\n-- b\n;"),
            ("-- a\rSELECT 'open\r", "-- a\nSELECT 'open\r"),
        ] {
            assert_eq!(with_line_feeds(script), expected);
        }
    }
}
