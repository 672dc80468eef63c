//! Reading and writing SQL text.

use sqlparser::ast::{Expr, Ident, ObjectName, Query, Statement, Value, Visit, Visitor};
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::parser::{Parser, ParserOptions};
use sqlparser::tokenizer::{Token, Tokenizer};
use std::ops::ControlFlow;
use wellhead_base::{Error, Result, SqlState};

/// The parser's recursion limit does not bound the depth of a chain such as `1 + 1 + ...`.
const MAX_WORDS_AND_OPERATORS: usize = 3000;
/// Rewriting or cloning an expression takes tens of kilobytes of stack for each level.
const MAX_DEPTH: usize = 200;
/// Some expansions repeat an argument, so nested calls grow exponentially.
const MAX_EXPANSION_BYTES: usize = 4 << 20;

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

/// Strings and names keep their doubled quotes: sqlparser prints only that form faithfully.
pub fn parse_query(text: &str) -> Option<Query> {
    let dialect = PostgreSqlDialect {};
    let tokens = Tokenizer::new(&dialect, text).with_unescape(false).tokenize().ok()?;
    let can_nest = |token: &&Token| {
        use Token::{Comma, Number, Placeholder, SingleQuotedString, Whitespace};
        !matches!(
            token,
            Whitespace(_) | Comma | Number(..) | SingleQuotedString(_) | Placeholder(_)
        )
    };
    if tokens.iter().filter(can_nest).count() > MAX_WORDS_AND_OPERATORS {
        return None;
    }

    let options = ParserOptions::new().with_unescape(false);
    let mut parser =
        Parser::new(&dialect).with_options(options).with_tokens(unqualify_quantified(tokens));
    match <[Statement; 1]>::try_from(parser.parse_statements().ok()?) {
        Ok([Statement::Query(query)]) => {
            query.visit(&mut Admission { depth: 0 }).is_continue().then_some(*query)
        }
        _ => None,
    }
}

/// Breaks at a query that is too deep to rewrite, or that writes, as `WITH ... INSERT` does.
struct Admission {
    depth: usize,
}

impl Visitor for Admission {
    type Break = ();

    fn pre_visit_statement(&mut self, _: &Statement) -> ControlFlow<()> {
        ControlFlow::Break(())
    }

    fn pre_visit_expr(&mut self, _: &Expr) -> ControlFlow<()> {
        self.depth += 1;
        if self.depth > MAX_DEPTH { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn post_visit_expr(&mut self, _: &Expr) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }
}

/// Turns `OPERATOR(pg_catalog.=) ANY` into `= ANY`, as sqlparser rejects the former.
fn unqualify_quantified(tokens: Vec<Token>) -> Vec<Token> {
    let is = |token: &Token, word: &str| token.to_string().eq_ignore_ascii_case(word);
    let mut kept: Vec<Token> = Vec::new();
    for token in tokens.into_iter().filter(|token| !matches!(token, Token::Whitespace(_))) {
        if let [.., operator, Token::LParen, schema, Token::Period, symbol, Token::RParen] =
            &kept[..]
            && is(operator, "operator")
            && is(schema, "pg_catalog")
            && ["all", "any", "some"].iter().any(|word| is(&token, word))
        {
            let symbol = symbol.clone();
            kept.truncate(kept.len() - 6);
            kept.push(symbol);
        }
        kept.push(token);
    }
    kept
}

pub fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

/// An expression that prints as `sql`, and that no later rewrite looks into.
pub fn verbatim(sql: String) -> Result<Expr> {
    if sql.len() > MAX_EXPANSION_BYTES {
        return Err(Error::sql(
            SqlState::StatementTooComplex,
            "a catalog expression is too large: nest fewer calls",
        ));
    }
    Ok(Expr::value(Value::Placeholder(sql)))
}

/// The name that an identifier stands for.
pub fn name_of(ident: &Ident) -> String {
    match ident.quote_style {
        Some(_) => ident.value.replace("\"\"", "\""),
        None => ident.value.to_ascii_lowercase(),
    }
}

/// The schema, if there is one, and the last part of a name.
pub fn split_name(name: &ObjectName) -> (Option<String>, String) {
    let mut parts = name.0.iter().rev().filter_map(|part| part.as_ident()).map(name_of);
    let last = parts.next().unwrap_or_default();
    (parts.next(), last)
}

/// The parts of a qualified name in a string, as `parse_ident` gives them.
pub fn parse_name(text: &str) -> Result<Vec<String>> {
    let invalid = || Error::invalid_arg(format!("{text:?} is not a valid name: quote its parts"));
    let tokens = Tokenizer::new(&PostgreSqlDialect {}, text).tokenize().map_err(|_| invalid())?;
    let tokens: Vec<_> = tokens.iter().filter(|t| !matches!(t, Token::Whitespace(_))).collect();
    let part = |tokens: &[&Token]| match tokens {
        [Token::Word(word)] if word.quote_style.is_some() => Ok(word.value.clone()),
        [Token::Word(word)] => Ok(word.value.to_ascii_lowercase()),
        _ => Err(invalid()),
    };
    tokens.split(|token| **token == Token::Period).map(part).collect()
}

pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

pub fn identifier(name: &str) -> Ident {
    Ident::with_quote('"', name.replace('"', "\"\""))
}

pub fn quote_ident(name: &str) -> String {
    let is_plain = name.starts_with(|c: char| !c.is_ascii_digit())
        && name.bytes().all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'_'))
        && !RESERVED.split(' ').any(|keyword| keyword == name);
    if is_plain { name.to_owned() } else { identifier(name).to_string() }
}

/// The text form of an array.
pub fn array_text<T: AsRef<str>>(elements: impl IntoIterator<Item = Option<T>>) -> String {
    let element = |element: Option<T>| match element {
        Some(text) => format!("\"{}\"", text.as_ref().replace('\\', "\\\\").replace('"', "\\\"")),
        None => "NULL".to_owned(),
    };
    format!("{{{}}}", elements.into_iter().map(element).collect::<Vec<_>>().join(","))
}

pub fn array<T: AsRef<str>>(elements: impl IntoIterator<Item = Option<T>>, ty: &str) -> String {
    format!("CAST({} AS {ty}[])", literal(&array_text(elements)))
}

/// The text that `entries` has for the object id `key`, or null. The engine bounds the length of
/// a CASE, but not that of a literal.
pub fn lookup(key: &str, entries: impl IntoIterator<Item = (u32, String)>) -> String {
    let (oids, texts): (Vec<_>, Vec<_>) =
        entries.into_iter().map(|(oid, text)| (Some(oid.to_string()), Some(text))).unzip();
    let (oids, texts) = (array(oids, "bigint"), array(texts, "text"));
    format!("(({texts})[array_position({oids}, CAST({key} AS bigint))])")
}
