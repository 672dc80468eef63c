//! Names inside the catalog's values.

use sqlparser::tokenizer::Token;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::text::significant_tokens;

pub fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

/// The parts of a qualified name in a string, as `parse_ident` gives them.
pub fn parse_name(text: &str) -> Result<Vec<String>> {
    let part = |tokens: &[Token]| match tokens {
        [Token::Word(word)] if word.quote_style.is_some() => Ok(word.value.clone()),
        [Token::Word(word)] => Ok(word.value.to_ascii_lowercase()),
        _ => {
            let why = format!("{text:?} is not a valid name: quote its parts");
            Err(Error::sql(SqlState::InvalidName, why))
        }
    };
    let tokens: Vec<_> = significant_tokens(text).into_iter().map(|t| t.token).collect();
    tokens.split(|token| *token == Token::Period).map(part).collect()
}

/// The text form of an array.
pub fn array_text<T: AsRef<str>>(elements: impl IntoIterator<Item = Option<T>>) -> String {
    let element = |element: Option<T>| match element {
        Some(text) => format!("\"{}\"", text.as_ref().replace('\\', "\\\\").replace('"', "\\\"")),
        None => "NULL".to_owned(),
    };
    format!("{{{}}}", elements.into_iter().map(element).collect::<Vec<_>>().join(","))
}
