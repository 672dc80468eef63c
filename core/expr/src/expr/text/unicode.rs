//! Standard SQL's Unicode escapes, `U&"a\001b"` and `U&'a\001b'`. They let a printed statement
//! name a column that contains control characters. sqlparser has them only for strings.

use sqlparser::tokenizer::{Location, Token, TokenWithSpan, Word};

/// Replaces `U`, `&` and a quoted token with the decoded token. Fails at an invalid escape.
pub fn fold_escapes(tokens: Vec<TokenWithSpan>) -> Result<Vec<TokenWithSpan>, Location> {
    let mut folded: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for mut next in tokens {
        if let [.., prefix, ampersand] = folded.as_slice()
            && ampersand.token == Token::Ampersand
            && prefix.token.to_string().eq_ignore_ascii_case("u")
            && let Token::SingleQuotedString(text)
            | Token::Word(Word { value: text, quote_style: Some('"'), .. }) = &mut next.token
        {
            next.span.start = prefix.span.start;
            *text = decode(text).ok_or(next.span.start)?;
            folded.truncate(folded.len() - 2);
        }
        folded.push(next);
    }
    Ok(folded)
}

fn decode(mut text: &str) -> Option<String> {
    let mut decoded = String::new();
    while let Some((plain, escape)) = text.split_once('\\') {
        decoded.push_str(plain);
        let (digits, rest) = match escape.split_at_checked(1)? {
            ("\\", rest) => ("5c", rest),
            ("+", rest) => rest.split_at_checked(6)?,
            _ => escape.split_at_checked(4)?,
        };
        decoded.push(char::from_u32(u32::from_str_radix(digits, 16).ok()?)?);
        text = rest;
    }
    Some(decoded + text)
}
