//! Nested types in SQL text. `sqlparser` knows each spelling in a different dialect and `list<T>`
//! in none, so their tokens go to [`SqlType::parse`] instead.

use crate::logical::SqlType;
use crate::types::Type;
use sqlparser::tokenizer::{Token, TokenWithSpan};
use wellhead_base::Result;

/// Whether a nested type starts with these two tokens.
pub fn starts(first: &Token, second: &Token) -> bool {
    ["list", "array", "struct", "row", "map"].iter().any(|word| is_keyword(first, word))
        && matches!(second, Token::Lt | Token::LParen)
}

fn is_keyword(token: &Token, keyword: &str) -> bool {
    let Token::Word(w) = token else { return false };
    w.quote_style.is_none() && w.value.eq_ignore_ascii_case(keyword)
}

/// The physical type of [`parse_logical`].
pub fn parse(tokens: impl Iterator<Item = Token>) -> Result<Type> {
    Ok(parse_logical(tokens)?.physical())
}

/// Consumes a nested type up to its closing bracket.
pub fn parse_logical(tokens: impl Iterator<Item = Token>) -> Result<SqlType> {
    let (mut text, mut depth, mut after_word) = (String::new(), 0, false);
    for token in tokens.take_while(|t| !matches!(t, Token::EOF | Token::SemiColon)) {
        let is_word = matches!(token, Token::Word(_));
        if std::mem::replace(&mut after_word, is_word) && is_word {
            text.push(' ');
        }
        match &token {
            Token::Word(w) if w.quote_style.is_some() => {
                text.extend(["\"", &w.value.replace('"', "\"\""), "\""]);
            }
            other => text.push_str(&other.to_string()),
        }
        depth += match token {
            Token::Lt | Token::LParen => 1,
            Token::Gt | Token::RParen => -1,
            Token::ShiftRight => -2,
            _ => continue,
        };
        if depth <= 0 {
            break;
        }
    }
    SqlType::parse(&text)
}

/// Replaces each nested type after `AS` or `::` by one word, which parses as a custom type.
pub(super) fn fold_casts(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let significant = |t: &TokenWithSpan| !matches!(t.token, Token::Whitespace(_));
    let (mut out, mut in_cast) = (Vec::with_capacity(tokens.len()), false);
    let mut rest = tokens.into_iter();
    while let Some(mut first) = rest.next() {
        if significant(&first) {
            let mut ahead = rest.as_slice().iter();
            if in_cast
                && ahead
                    .clone()
                    .find(|t| significant(t))
                    .is_some_and(|t| starts(&first.token, &t.token))
            {
                let following = ahead.by_ref().filter(|t| significant(t)).map(|t| t.token.clone());
                if let Ok(ty) = parse_logical(std::iter::once(first.token.clone()).chain(following))
                {
                    let consumed = rest.len() - ahead.len();
                    first.span.end = rest.nth(consumed - 1).map_or(first.span.end, |t| t.span.end);
                    first.token = Token::make_word(&ty.to_string(), None);
                }
            }
            in_cast = first.token == Token::DoubleColon || is_keyword(&first.token, "as");
        }
        out.push(first);
    }
    out
}
