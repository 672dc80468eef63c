//! Names inside the catalog's values.

use sqlparser::tokenizer::Token;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::text::significant_tokens;

/// The keywords that `quote_ident` quotes.
pub const RESERVED: &str = "all analyse analyze and any array as asc asymmetric authorization \
    between bigint binary bit boolean both case cast char character check coalesce collate \
    collation column concurrently constraint create cross current_catalog current_date \
    current_role current_schema current_time current_timestamp current_user dec decimal default \
    deferrable desc distinct do else end except exists extract false fetch float for foreign \
    freeze from full grant greatest group grouping having ilike in initially inner inout int \
    integer intersect interval into is isnull join lateral leading least left like limit \
    localtime localtimestamp national natural nchar none normalize not notnull null nullif \
    numeric offset on only or order out outer overlaps overlay placing position precision primary \
    real references returning right row select session_user setof similar smallint some substring \
    symmetric table tablesample then time timestamp to trailing treat trim true union unique user \
    using values varchar variadic verbose when where window with xmlattributes xmlconcat \
    xmlelement xmlexists xmlforest xmlnamespaces xmlparse xmlpi xmlroot xmlserialize xmltable";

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

pub fn quote_ident(name: &str) -> String {
    let is_plain = name.starts_with(|c: char| !c.is_ascii_digit())
        && name.bytes().all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'_'))
        && !RESERVED.split(' ').any(|keyword| keyword == name);
    if is_plain { name.to_owned() } else { crate::parse::quoted(name) }
}

/// The text form of an array.
pub fn array_text<T: AsRef<str>>(elements: impl IntoIterator<Item = Option<T>>) -> String {
    let element = |element: Option<T>| match element {
        Some(text) => format!("\"{}\"", text.as_ref().replace('\\', "\\\\").replace('"', "\\\"")),
        None => "NULL".to_owned(),
    };
    format!("{{{}}}", elements.into_iter().map(element).collect::<Vec<_>>().join(","))
}
