//! A cursor over SQL tokens, with syntax errors that include the position.

use crate::parameters::placeholders::{Placeholder, prepare_tokens};
use crate::syntax::{Annotations, not_a_file, to_position};
use crate::{Position, Postgres};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Location, Token, TokenWithSpan};
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::parse_duration;
use wellhead_expr::expr::text::{ParsedExpr, SourceText, grammar, parser_of_tokens, tokenize};

/// Keywords that start a clause and therefore cannot be unquoted names.
const CLAUSES: [&str; 21] = [
    "FROM", "WHERE", "GROUP", "HAVING", "EMIT", "WITHIN", "GRACE", "ON", "JOIN", "LEFT", "RIGHT",
    "FULL", "INNER", "OUTER", "CROSS", "WINDOW", "ORDER", "LIMIT", "UNION", "AS", "VALUES",
];

pub const START: (Location, usize) = (Location { line: 1, column: 1 }, 0);

const BEFORE_DURATION: [&str; 4] = ["SIZE", "ADVANCE", "BY", "INTERVAL"];

pub fn is_clause_keyword(word: &str) -> bool {
    CLAUSES.iter().any(|c| c.eq_ignore_ascii_case(word))
}

pub struct TokenCursor<'a> {
    pub source: SourceText<'a>,
    pub p: Parser<'a>,
    /// The source, for the queries that outlive it.
    pub script: Arc<str>,
    /// None for a stored text of the classic dialect. The source ends before the clause.
    pub postgres: Option<Postgres>,
    /// The statements are those of a streams application.
    pub is_application: bool,
    /// Where the current statement begins, and that byte of the source.
    pub start: (Location, usize),
}

impl<'a> TokenCursor<'a> {
    pub fn new(text: &'a str) -> Result<TokenCursor<'a>> {
        TokenCursor::in_dialect(text, Some(&Postgres::default()), &[])
    }
    pub fn stored(text: &'a str) -> Result<TokenCursor<'a>> {
        TokenCursor::in_dialect(text, None, &[])
    }
    /// `default` applies unless the text has a clause of its own.
    pub fn in_dialect(
        text: &'a str,
        default: Option<&Postgres>,
        placeholders: &[Placeholder],
    ) -> Result<TokenCursor<'a>> {
        let mut tokens = prepare_tokens(tokenize(text)?, placeholders);
        let (text, postgres) = match Postgres::take(&mut tokens)? {
            Some((own, at)) => (&text[..offset(text, at)], Some(own)),
            None => {
                if default.is_some() {
                    check_numbers(text, &tokens)?;
                }
                (text, default.cloned())
            }
        };
        let p = parser_of_tokens(text, tokens, postgres.is_some())?;
        let (source, script) = (SourceText(text), text.into());
        Ok(TokenCursor { source, p, script, postgres, is_application: false, start: START })
    }
    /// A cursor over other tokens of the same text.
    pub fn with_tokens(&self, tokens: Vec<TokenWithSpan>) -> TokenCursor<'a> {
        let p = Parser::new(grammar(self.postgres.is_some())).with_tokens_with_locations(tokens);
        TokenCursor { p, script: self.script.clone(), postgres: self.postgres.clone(), ..*self }
    }
    pub fn annotations(&self) -> Annotations {
        Annotations {
            script: self.script.clone(),
            postgres: self.postgres.clone(),
            ..Annotations::default()
        }
    }
    /// Makes a part of the source a text with the same dialect.
    pub fn with_clause(&self, text: &str) -> String {
        text.to_owned() + &self.postgres.as_ref().map_or_default(Postgres::clause)
    }
    pub fn location(&self) -> Location {
        self.p.peek_token_ref().span.start
    }
    /// The text between two locations.
    pub fn text(&self, start: Location, end: Location) -> &'a str {
        let text = self.source.0;
        text.get(self.offset(start)..self.offset(end)).unwrap_or(text)
    }
    /// Counts from the current statement, so that a script is parsed in linear time.
    pub fn offset(&self, at: Location) -> usize {
        let (start, before) = self.start;
        if at < start {
            return offset(self.source.0, at);
        }
        let column = if at.line == start.line { at.column - start.column + 1 } else { at.column };
        before + offset(&self.source.0[before..], Location::new(at.line - start.line + 1, column))
    }
    /// The text from `start` to the end of the last token that was consumed.
    pub fn text_since(&mut self, start: Location) -> &'a str {
        self.p.prev_token();
        let end = self.p.next_token().span.end;
        self.text(start, end)
    }
    /// Whether these words are next, followed by a duration. Otherwise they may be names.
    pub fn at_duration_after(&self, words: &[&str]) -> bool {
        let next = &self.p.peek_nth_token_ref(words.len()).token;
        self.at_words(words)
            && (matches!(next, Token::SingleQuotedString(_) | Token::Number(..))
                || is_word(next, "INTERVAL")
                || self.at_parameter(words.len()))
    }
    pub fn position(&self) -> Position {
        to_position(self.location())
    }
    pub fn peek(&self) -> &Token {
        &self.p.peek_token_ref().token
    }
    /// The token after the next one.
    pub fn peek_second(&self) -> &Token {
        &self.p.peek_nth_token_ref(1).token
    }
    pub fn unexpected(&self, what: impl std::fmt::Display) -> Error {
        if *self.peek() == Token::EOF {
            return self.source.error_at_end(what);
        }
        self.source.error(self.location(), what).with_state(SqlState::SyntaxError)
    }
    /// Refuses valid SQL that begins at the next token.
    pub fn unsupported(&self, what: impl std::fmt::Display) -> Error {
        self.unexpected(what).with_state(SqlState::FeatureNotSupported)
    }
    pub fn parsed<T>(&self, r: Result<T, ParserError>) -> Result<T> {
        r.map_err(|e| self.source.parser(e, self.location()))
    }

    /// Whether the next token is this unquoted word.
    pub fn at_word(&self, word: &str) -> bool {
        is_word(self.peek(), word)
    }
    pub fn at_word_then(&self, word: &str, next: &Token) -> bool {
        self.at_word(word) && self.peek_second() == next
    }
    pub fn accept(&mut self, word: &str) -> bool {
        let found = self.at_word(word);
        if found {
            self.p.advance_token();
        }
        found
    }
    pub fn at_words(&self, words: &[&str]) -> bool {
        words.iter().enumerate().all(|(i, w)| is_word(&self.p.peek_nth_token_ref(i).token, w))
    }
    pub fn at_end(&self) -> bool {
        matches!(self.peek(), Token::SemiColon | Token::EOF)
    }
    /// Consumes all of these words in sequence, or none.
    pub fn accept_all(&mut self, words: &[&str]) -> bool {
        let found = self.at_words(words);
        if found {
            words.iter().for_each(|_| self.p.advance_token());
        }
        found
    }
    pub fn expect(&mut self, word: &str) -> Result<()> {
        if self.accept(word) { Ok(()) } else { Err(self.unexpected(format!("expected {word}"))) }
    }
    pub fn accept_token(&mut self, t: &Token) -> bool {
        self.p.consume_token(t)
    }
    pub fn expect_token(&mut self, t: &Token) -> Result<()> {
        if self.accept_token(t) { Ok(()) } else { Err(self.unexpected(format!("expected {t}"))) }
    }

    /// Parses an identifier where a clause could also start, so clause keywords need quotes.
    pub fn name(&mut self, of: &str) -> Result<String> {
        match self.peek() {
            Token::Word(w) if w.quote_style.is_none() && is_clause_keyword(&w.value) => {
                Err(self.unexpected(format!("expected the name of {of}")))
            }
            _ => self.word(of),
        }
    }
    /// Parses an identifier, which may be any keyword.
    pub fn word(&mut self, of: &str) -> Result<String> {
        let Token::Word(w) = self.peek() else {
            let why = match self.peek() {
                Token::SingleQuotedString(file) if file.contains(['.', '/']) => {
                    not_a_file(file, of)
                }
                _ => format!("expected the name of {of}"),
            };
            return Err(self.unexpected(why));
        };
        let name = w.value.clone();
        self.p.advance_token();
        Ok(name)
    }
    pub fn parse_expr(&mut self) -> Result<ParsedExpr> {
        let at = self.location();
        let e = self.p.parse_expr();
        Ok(ParsedExpr { e: self.parsed(e)?, at })
    }
    /// Whether a literal in parentheses, as a parameter becomes, starts `ahead` tokens from here.
    pub fn at_parameter(&self, ahead: usize) -> bool {
        let tokens = [0, 1, 2].map(|i| &self.p.peek_nth_token_ref(ahead + i).token);
        matches!(
            tokens,
            [Token::LParen, Token::SingleQuotedString(_) | Token::Number(..), Token::RParen]
        )
    }
    pub fn at_duration(&self) -> bool {
        self.at_parameter(0)
            || matches!(self.peek(), Token::SingleQuotedString(_) | Token::Number(..))
            || (BEFORE_DURATION.iter().any(|w| self.at_word(w))
                && *self.peek_second() != Token::Comma)
    }
    /// `'10 seconds'`, `INTERVAL '10' SECOND`, `10 SECONDS`, `SIZE 10 SECONDS`.
    pub fn duration(&mut self, of: &str) -> Result<i64> {
        let at = self.location();
        let _ = BEFORE_DURATION.map(|w| self.accept(w));
        let wrong =
            |t: &Self| t.source.error(at, format!("{of} takes a duration such as '10 seconds'"));
        let is_parameter = self.at_parameter(0) && self.accept_token(&Token::LParen);
        let mut text = match self.peek() {
            Token::SingleQuotedString(s) => s.clone(),
            Token::Number(n, _) => n.clone(),
            _ => return Err(wrong(self)),
        };
        (0..=usize::from(is_parameter)).for_each(|_| self.p.advance_token());
        if text.trim().parse::<f64>().is_ok() {
            let Token::Word(unit) = self.peek() else { return Err(wrong(self)) };
            text = format!("{text} {}", unit.value);
            self.p.advance_token();
        }
        let ms = parse_duration(&text).map_err(|e| self.source.locate(at, &e))?;
        if ms < 0 {
            Err(self.source.error(at, format!("{of} takes a duration that is not negative")))
        } else {
            Ok(ms)
        }
    }
}

/// Refuses `5k`, which would be the number 5 with an alias. A duration may be written `10s`.
fn check_numbers(text: &str, tokens: &[TokenWithSpan]) -> Result<()> {
    for [number, next] in tokens.array_windows() {
        if let (Token::Number(..), Token::Word(word)) = (&number.token, &next.token)
            && number.span.end == next.span.start
            && word.quote_style.is_none()
            && word.keyword == Keyword::NoKeyword
            && parse_duration(&format!("1 {word}")).is_err()
        {
            let e = SourceText(text).error(number.span.start, "a number cannot end with letters");
            return Err(e.with_state(SqlState::SyntaxError));
        }
    }
    Ok(())
}

pub fn is_word(t: &Token, word: &str) -> bool {
    matches!(t, Token::Word(w) if w.quote_style.is_none() && w.value.eq_ignore_ascii_case(word))
}

/// Whether the token is one of these keywords, which are separated by spaces.
pub fn is_any(t: &Token, keywords: &str) -> bool {
    matches!(t, Token::Word(_)) && keywords.split(' ').any(|word| is_word(t, word))
}

pub fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// A name as an identifier, quoted only if necessary.
pub fn name(name: &str) -> String {
    if is_clause_keyword(name) {
        return quoted(name);
    }
    std::fmt::from_fn(|f| wellhead_expr::expr::ident(name, f)).to_string()
}

/// Converts a line and column to a byte offset.
pub fn offset(text: &str, at: Location) -> usize {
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
