//! Questions: a SELECT that ends, all of SQL, which another engine answers.
//!
//! Owns: what a question is among the statements of a script, and the words that streams have
//! beyond SQL. Those leave the text here, so that what is left is a tree that any engine of SQL
//! knows: a window becomes a call `TUMBLE(time, milliseconds)` in GROUP BY, WITHIN of a join stands
//! beside the tree, and GRACE goes, as no row is late for a question that ends. Does not own: who
//! answers.

use super::{Catalog, Entry, Place};
use crate::agg::aggregate_in;
use crate::expr::text::{self, Source};
use crate::expr::{Expr, parse_duration};
use crate::types::Type;
use sqlparser::ast;
use sqlparser::dialect::GenericDialect;
use sqlparser::keywords::Keyword;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Location, Token, TokenWithSpan, Word};
use std::collections::BTreeSet;
use wellhead_base::{Error, Result};

/// The windows that rows are grouped by, as they are called in a question's tree: the time (left
/// out: the record's own), then their lengths in milliseconds.
pub const WINDOWS: [&str; 4] = ["TUMBLE", "HOP", "SESSION", "SLIDE"];

/// How deep a question may be nested; those who plan it walk it recursively, with a stack that is
/// made for this.
const DEPTH_MAX: usize = 200;

/// Words that may stand before a length of time: `TUMBLING (SIZE 10 SECONDS)`,
/// `HOPPING (SIZE 10 SECONDS, ADVANCE BY 2 SECONDS)`.
const BEFORE_LENGTH: [&str; 4] = ["SIZE", "ADVANCE", "BY", "INTERVAL"];

const NOWHERE: Location = Location { line: 0, column: 0 };

/// A question as it was written and as a tree.
#[derive(Clone, Debug, PartialEq)]
pub struct Question {
    pub text: String,
    pub tree: Box<ast::Statement>,
    /// Of joins that have it: where the right side's name stands, and how much earlier and later
    /// than the left row the right one may be, in milliseconds.
    pub within: Vec<(Place, (i64, i64))>,
    pub place: Place,
    /// It asks for the columns alone: `DESCRIBE 'orders.csv'`, `DESCRIBE SELECT ...`.
    pub describes: bool,
    /// Every word of it.
    words: Vec<String>,
}
impl Question {
    /// The topics that it may read: those whose streams and tables have a name that is in it.
    pub fn topics(&self, catalog: &Catalog) -> BTreeSet<String> {
        let named = |e: &&Entry| self.words.iter().any(|w| w.eq_ignore_ascii_case(&e.name));
        catalog
            .entries()
            .filter(named)
            .filter_map(|e| e.source.as_ref().map(|s| s.topic.clone()))
            .collect()
    }
    /// It asks what would run.
    pub fn explains(&self) -> bool {
        matches!(*self.tree, ast::Statement::Explain { .. })
    }
}

/// Whether an aggregate is in an expression.
pub fn aggregates(e: &Expr) -> bool {
    aggregate_in(e).is_some()
}

/// The type of streams that a type of SQL is; an error where they have none.
pub fn type_of(t: &ast::DataType) -> Result<Type> {
    text::type_of(t)
}

/// The pattern of `LIKE pattern ESCAPE by` with the escape that engines have without one.
pub fn like_pattern(pattern: &ast::Expr, by: &ast::Expr) -> Result<String> {
    text::like_pattern(pattern, by)
}

/// Whether a question may begin with this.
pub(super) fn may_be_question(first: &TokenWithSpan) -> bool {
    const WORDS: [&str; 8] =
        ["SELECT", "WITH", "VALUES", "FROM", "COPY", "EXPLAIN", "DESCRIBE", "DESC"];
    first.token == Token::LParen || WORDS.iter().any(|w| is(Some(first), w))
}

/// Whether a statement that begins with these tokens (no white space among them) is a question: it
/// reads and ends.
pub(super) fn is_question(tokens: &[TokenWithSpan]) -> bool {
    let word = |i: usize| {
        tokens.get(i).and_then(|t| {
            if let Token::Word(w) = &t.token { Some(w.value.to_ascii_uppercase()) } else { None }
        })
    };
    let first = (0..tokens.len())
        .find(|i| tokens[*i].token != Token::LParen)
        .and_then(word)
        .unwrap_or_default();
    let begins = match first.as_str() {
        "SELECT" | "WITH" | "VALUES" | "FROM" | "COPY" => true,
        "EXPLAIN" => matches!(word(1).as_deref(), Some("SELECT" | "WITH" | "VALUES" | "FROM")),
        "DESCRIBE" | "DESC" => {
            matches!(word(1).as_deref(), Some("SELECT" | "WITH" | "VALUES" | "FROM"))
                || matches!(tokens.get(1).map(|t| &t.token), Some(Token::SingleQuotedString(_)))
        }
        _ => false,
    };
    let emit = |i: usize| {
        matches!(&tokens[i].token, Token::Word(w)
            if w.quote_style.is_none() && w.value.eq_ignore_ascii_case("EMIT"))
            && matches!(word(i + 1).as_deref(), Some("CHANGES" | "FINAL" | "EVERY"))
    };
    begins && !(0..tokens.len()).any(emit)
}

/// Reads a question from its tokens, which are those of `source` from `from` on.
pub(super) fn question(source: Source<'_>, mut tokens: Vec<TokenWithSpan>) -> Result<Question> {
    let at = tokens.first().map_or(NOWHERE, |t| t.span.start);
    let end = tokens.last().map_or(NOWHERE, |t| t.span.end);
    let text = source
        .0
        .get(offset(source.0, at)..offset(source.0, end))
        .unwrap_or(source.0)
        .trim()
        .to_owned();
    let named = |t: &TokenWithSpan| match &t.token {
        Token::Word(w) => Some(w.value.clone()),
        _ => None,
    };
    let names = tokens.iter().filter_map(named).collect();
    let describes = is(tokens.first(), "DESCRIBE") || is(tokens.first(), "DESC");
    if describes {
        let described = tokens.remove(0);
        if matches!(tokens.first().map(|t| &t.token), Some(Token::SingleQuotedString(_))) {
            // A file's name alone is all of it.
            tokens.insert(
                0,
                TokenWithSpan { token: Token::make_keyword("FROM"), span: described.span },
            );
        }
    }
    let mut words = Words {
        source,
        rest: tokens.into_iter().peekable(),
        out: Vec::new(),
        within: Vec::new(),
        window: None,
        joined: None,
    };
    words.all()?;
    let (within, out) = (words.within, words.out);
    let dialect = GenericDialect {};
    let mut p =
        Parser::new(&dialect).with_recursion_limit(DEPTH_MAX).with_tokens_with_locations(out);
    let tree = p.parse_statement();
    let tree = tree.map_err(|e| source.parser(e, p.peek_token_ref().span.start))?;
    let rest = p.peek_token_ref();
    if rest.token != Token::EOF {
        return Err(source.error(rest.span.start, "the question ends before this"));
    }
    Ok(Question { text, tree: Box::new(tree), within, place: placed(at), describes, words: names })
}

fn placed(at: Location) -> Place {
    Place { line: at.line, column: at.column }
}

/// The byte at which a place of the text stands.
fn offset(text: &str, at: Location) -> usize {
    let line = text
        .split_inclusive('\n')
        .take(at.line.saturating_sub(1) as usize)
        .map(str::len)
        .sum::<usize>();
    let rest = &text[line.min(text.len())..];
    line + rest
        .char_indices()
        .nth(at.column.saturating_sub(1) as usize)
        .map_or(rest.len(), |(i, _)| i)
}

/// Takes out what SQL has not.
struct Words<'a> {
    source: Source<'a>,
    rest: std::iter::Peekable<std::vec::IntoIter<TokenWithSpan>>,
    out: Vec<TokenWithSpan>,
    within: Vec<(Place, (i64, i64))>,
    /// `WINDOW TUMBLE(...)`, which goes into the GROUP BY that follows.
    window: Option<Vec<TokenWithSpan>>,
    /// Between JOIN and ON: where the right side's name stands.
    joined: Option<Location>,
}

fn word(t: &TokenWithSpan) -> Option<&Word> {
    if let Token::Word(w) = &t.token { Some(w).filter(|w| w.quote_style.is_none()) } else { None }
}
fn is(t: Option<&TokenWithSpan>, text: &str) -> bool {
    t.and_then(word).is_some_and(|w| w.value.eq_ignore_ascii_case(text))
}
/// The name of a window, in its short form.
fn window_name(t: &TokenWithSpan) -> Option<&'static str> {
    let name = word(t)?.value.to_ascii_uppercase();
    WINDOWS.into_iter().find(|w| match *w {
        "TUMBLE" => name == "TUMBLE" || name == "TUMBLING",
        "HOP" => name == "HOP" || name == "HOPPING",
        "SLIDE" => name == "SLIDE" || name == "SLIDING",
        w => name == w,
    })
}

impl Words<'_> {
    fn all(&mut self) -> Result<()> {
        while let Some(t) = self.rest.next() {
            let next = self.rest.peek();
            let calls = next.is_some_and(|n| n.token == Token::LParen);
            if let (Some(name), true) = (window_name(&t), calls) {
                let call = self.call(name, &t)?;
                self.out.extend(call);
                self.grace()?;
            } else if is(Some(&t), "WINDOW") && next.is_some_and(|n| window_name(n).is_some()) {
                let Some(t) = self.rest.next() else { continue };
                let name = window_name(&t).unwrap_or("TUMBLE");
                if self.rest.peek().is_none_or(|n| n.token != Token::LParen) {
                    return Err(self.source.error(
                        t.span.start,
                        format!("{name} is wanted with its length, as {name}('10 seconds')"),
                    ));
                }
                self.window = Some(self.call(name, &t)?);
                self.grace()?;
            } else if is(Some(&t), "GROUP") && is(next, "BY") {
                self.out.push(t);
                self.out.extend(self.rest.next());
                if let Some(window) = self.window.take() {
                    self.out.extend(window);
                    self.out.push(plain(Token::Comma));
                }
            } else if is(Some(&t), "JOIN") {
                self.joined = next.map(|n| n.span.start);
                self.out.push(t);
            } else if is(Some(&t), "ON") || is(Some(&t), "USING") {
                self.joined = None;
                self.out.push(t);
            } else if let (Some(at), true) = (self.joined, is(Some(&t), "WITHIN")) {
                let within = self.span()?;
                self.within.push((placed(at), within));
            } else if self.joined.is_some() && is(Some(&t), "GRACE") {
                self.duration("GRACE")?;
            } else {
                if self.window.is_some()
                    && ["HAVING", "ORDER", "LIMIT", "UNION"].iter().any(|w| is(Some(&t), w))
                {
                    self.grouped();
                }
                self.out.push(t);
            }
        }
        self.grouped();
        Ok(())
    }
    /// A window without GROUP BY behind it is all that is grouped by.
    fn grouped(&mut self) {
        if let Some(window) = self.window.take() {
            self.out.push(keyword("GROUP", Keyword::GROUP));
            self.out.push(keyword("BY", Keyword::BY));
            self.out.extend(window);
        }
    }
    fn grace(&mut self) -> Result<()> {
        if is(self.rest.peek(), "GRACE") {
            self.rest.next();
            if is(self.rest.peek(), "PERIOD") {
                self.rest.next();
            }
            self.duration("GRACE")?;
        }
        Ok(())
    }
    /// `'10 seconds'`, or how much before and how much after.
    fn span(&mut self) -> Result<(i64, i64)> {
        if self.rest.peek().is_none_or(|t| t.token != Token::LParen) {
            let ms = self.duration("WITHIN")?;
            return Ok((ms, ms));
        }
        self.rest.next();
        let before = self.duration("WITHIN")?;
        self.wants(&Token::Comma)?;
        let after = self.duration("WITHIN")?;
        self.wants(&Token::RParen)?;
        Ok((before, after))
    }
    fn wants(&mut self, token: &Token) -> Result<()> {
        match self.rest.next() {
            Some(t) if t.token == *token => Ok(()),
            Some(t) => Err(self.source.error(t.span.start, format!("{token} is wanted here"))),
            None => Err(Error::invalid_arg(format!("{token} is wanted (at the end)"))),
        }
    }
    /// `'10 seconds'`, `INTERVAL '10' SECOND`, `10 SECONDS`, `SIZE 10 SECONDS`, in milliseconds.
    fn duration(&mut self, of: &str) -> Result<i64> {
        while BEFORE_LENGTH.iter().any(|w| is(self.rest.peek(), w)) {
            self.rest.next();
        }
        let wrong = |s: &Self, at: Location| {
            s.source.error(at, format!("{of} takes a length of time, as '10 seconds'"))
        };
        let Some(t) = self.rest.next() else {
            return Err(Error::invalid_arg(format!("{of} takes a length of time (at the end)")));
        };
        let mut text = match &t.token {
            Token::SingleQuotedString(s) => s.clone(),
            Token::Number(n, _) => n.clone(),
            _ => return Err(wrong(self, t.span.start)),
        };
        if text.trim().parse::<f64>().is_ok() {
            let Some(unit) = self.rest.next() else { return Err(wrong(self, t.span.start)) };
            let Some(w) = word(&unit) else { return Err(wrong(self, unit.span.start)) };
            text = format!("{text} {}", w.value);
        }
        let ms = parse_duration(&text).map_err(|e| self.source.error(t.span.start, e.message()))?;
        if ms < 0 {
            Err(self
                .source
                .error(t.span.start, format!("{of} takes a length of time that is not negative")))
        } else {
            Ok(ms)
        }
    }
    /// A window with its lengths in milliseconds; `name` was read.
    fn call(&mut self, name: &'static str, at: &TokenWithSpan) -> Result<Vec<TokenWithSpan>> {
        let lengths = if name == "HOP" { 2 } else { 1 };
        let mut out = vec![
            TokenWithSpan { token: Token::make_word(name, None), span: at.span },
            plain(Token::LParen),
        ];
        self.rest.next();
        let begins = |t: Option<&TokenWithSpan>| {
            BEFORE_LENGTH.iter().any(|w| is(t, w))
                || t.is_some_and(|t| {
                    matches!(t.token, Token::SingleQuotedString(_) | Token::Number(..))
                })
        };
        if !begins(self.rest.peek()) {
            // The time: all up to the comma that is not within parentheses.
            let mut depth = 0;
            loop {
                let Some(t) = self.rest.next() else {
                    return Err(self.source.error(at.span.start, format!("{name} is not closed")));
                };
                match t.token {
                    Token::LParen => depth += 1,
                    Token::RParen if depth == 0 => {
                        return Err(self.source.error(
                            at.span.start,
                            format!("{name} takes a length of time, as {name}('10 seconds')"),
                        ));
                    }
                    Token::RParen => depth -= 1,
                    Token::Comma if depth == 0 => break,
                    _ => {}
                }
                out.push(t);
            }
            out.push(plain(Token::Comma));
        }
        for i in 0..lengths {
            if i > 0 {
                if self.rest.peek().is_none_or(|t| t.token != Token::Comma) {
                    let why =
                        "HOP('10s', '2s') has two lengths: of the window, and from one to the next";
                    return Err(self.source.error(at.span.start, why));
                }
                self.rest.next();
                out.push(plain(Token::Comma));
            }
            let ms = self.duration(name)?;
            if ms == 0 {
                return Err(self.source.error(
                    at.span.start,
                    format!("{name} takes a length of time that is not zero"),
                ));
            }
            out.push(plain(Token::Number(ms.to_string(), false)));
        }
        self.wants(&Token::RParen)?;
        out.push(plain(Token::RParen));
        Ok(out)
    }
}

fn plain(token: Token) -> TokenWithSpan {
    TokenWithSpan::wrap(token)
}
fn keyword(text: &str, keyword: Keyword) -> TokenWithSpan {
    plain(Token::Word(Word { value: text.to_owned(), quote_style: None, keyword }))
}

#[cfg(test)]
mod tests {
    use super::super::{Statement, parse_script};

    fn tree(text: &str) -> (String, Vec<(i64, i64)>) {
        match parse_script(text).unwrap_or_else(|e| panic!("{text}: {}", e.message())).remove(0).0 {
            Statement::Ask(q) => (q.tree.to_string(), q.within.iter().map(|w| w.1).collect()),
            other => panic!("{text}: {other:?}"),
        }
    }

    #[test]
    fn the_words_of_streams_leave_sql() {
        for (text, want) in [
            (
                "SELECT count(*) FROM s GROUP BY k, TUMBLE(at, '1 day') GRACE '5s'",
                "SELECT count(*) FROM s GROUP BY k, TUMBLE(at, 86400000)",
            ),
            (
                "SELECT 1 FROM s GROUP BY TUMBLING(INTERVAL '10' SECOND)",
                "SELECT 1 FROM s GROUP BY TUMBLE(10000)",
            ),
            (
                "SELECT 1 FROM s WINDOW HOPPING (SIZE 10 SECONDS, ADVANCE BY 2 SECONDS)",
                "SELECT 1 FROM s GROUP BY HOP(10000, 2000)",
            ),
            (
                "SELECT 1 FROM s GROUP BY HOP(s.at, 10 SECONDS, 2 SECONDS)",
                "SELECT 1 FROM s GROUP BY HOP(s.at, 10000, 2000)",
            ),
            (
                "SELECT 1 FROM s WINDOW SESSION('5s') GROUP BY k",
                "SELECT 1 FROM s GROUP BY SESSION(5000), k",
            ),
            (
                "SELECT 1 FROM s WINDOW SLIDE('5s') HAVING true",
                "SELECT 1 FROM s GROUP BY SLIDE(5000) HAVING true",
            ),
            ("SELECT 1 FROM s WINDOW SLIDE('5s')", "SELECT 1 FROM s GROUP BY SLIDE(5000)"),
            (
                "SELECT sum(x) OVER w FROM s WINDOW w AS (ORDER BY x)",
                "SELECT sum(x) OVER w FROM s WINDOW w AS (ORDER BY x)",
            ),
        ] {
            assert_eq!(tree(text).0, want, "{text}");
        }
        let (text, within) = tree(
            "SELECT 1 FROM a JOIN b WITHIN '10s' GRACE '1s' ON a.x = b.x LEFT JOIN c AS d WITHIN \
             ('1s', '2s') ON a.x = d.x",
        );
        assert_eq!(text, "SELECT 1 FROM a JOIN b ON a.x = b.x LEFT JOIN c AS d ON a.x = d.x");
        assert_eq!(within, [(10_000, 10_000), (1_000, 2_000)]);
    }

    #[test]
    fn what_ends_is_a_question() {
        let is = |text: &str| matches!(parse_script(text).unwrap()[0].0, Statement::Ask(_));
        for text in [
            "SELECT a FROM s ORDER BY a",
            "(SELECT 1) UNION (SELECT 2)",
            "WITH x AS (SELECT 1 AS emit) SELECT emit FROM x",
            "VALUES (1)",
            "COPY (SELECT 1) TO 'a.csv'",
            "EXPLAIN SELECT 1",
            "SELECT a FROM 'orders.csv'",
            "DESCRIBE 'orders.csv'",
            "DESC SELECT 1",
        ] {
            assert!(is(text), "{text}");
        }
        for text in [
            "SELECT a FROM s EMIT CHANGES",
            "EXPLAIN SELECT a FROM s EMIT CHANGES",
            "SHOW TOPICS",
            "DESCRIBE s",
        ] {
            assert!(!is(text), "{text}");
        }
    }

    #[test]
    fn mistakes_have_their_place_in_the_whole_script() {
        for (text, part) in [
            ("SHOW TOPICS;\nSELECT n FORM later", "line 2, column 15"),
            ("SELECT 1 FROM s GROUP BY HOP('5s')", "two lengths"),
            ("SELECT 1 FROM s GROUP BY TUMBLE(at)", "length of time"),
            ("SELECT 1 FROM s GROUP BY TUMBLE('5 parsecs')", "not a unit"),
            ("SELECT 1 FROM s GROUP BY TUMBLE('0s')", "not zero"),
        ] {
            let e = parse_script(text).expect_err(text);
            assert!(e.message().contains(part), "{text}: {}", e.message());
        }
    }
}
