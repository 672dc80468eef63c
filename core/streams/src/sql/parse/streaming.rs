//! The query parser of both engines.
//!
//! One pass over the tokens extracts the streaming clauses (EMIT, WITHIN, GRACE, WINDOW), and
//! sqlparser parses the standard SQL that remains. In the tree a window is a call in GROUP BY,
//! `TUMBLE([time,] milliseconds)`; the other streaming clauses are returned beside the tree.

use super::super::clauses::{Keywords, Refusal};
use super::super::{Position, Windowed};
use super::cursor::{TokenCursor, is_word, to_position};
use crate::expr::text::Sql;
use crate::plan::{Emit, Window};
use sqlparser::ast;
use sqlparser::keywords::Keyword;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Location, Token, TokenWithSpan};
use wellhead_base::{Code, Error, Result};

/// sqlparser's frames are large. A query that may nest deeper than this gets its own stack.
const SHALLOW_DEPTH: usize = 70;
const PARSER_STACK_BYTES: usize = 64 << 20;

const EMIT_MODES: [(&str, Emit); 3] =
    [("FINAL", Emit::Final), ("CHANGES", Emit::Changes), ("EVERY", Emit::Every)];
const NO_EMIT_MODE: &str = "EMIT must be followed by FINAL, CHANGES or EVERY";

/// The clauses of a query that are not in its standard SQL tree.
#[derive(Default)]
pub struct StreamingClauses {
    pub emit: Option<Emit>,
    /// The option `ESCAPE_FORMULAS` of COPY.
    pub escape_formulas: bool,
    /// Every JOIN, in the order of the text.
    pub joins: Vec<JoinBounds>,
    /// The outermost query's window. Its time column is in the tree.
    pub window: Option<(Position, Windowed)>,
    /// Where each expression of the outermost query starts.
    starts: Vec<(Clause, Location)>,
    pub(in crate::sql) keywords: Keywords,
}

impl StreamingClauses {
    pub fn start_of(&self, clause: Clause, nth: usize) -> Option<Location> {
        self.starts.iter().filter(|(c, _)| *c == clause).nth(nth).map(|(_, at)| *at)
    }
}

#[derive(Default)]
pub struct JoinBounds {
    /// The position of the right side's name.
    pub position: Position,
    pub within: Option<(i64, i64)>,
    pub grace_ms: Option<i64>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Clause {
    Select,
    From,
    /// Between JOIN and ON; an index into `StreamingClauses::joins`.
    Join(usize),
    On,
    Where,
    GroupBy,
    Having,
    Limit,
    #[default]
    Other,
}

/// The state of the pass at one level of brackets.
#[derive(Default)]
struct Level {
    clause: Clause,
    has_window: bool,
    /// The call of a WINDOW clause, until the pass reaches the position of GROUP BY.
    pending_window: Vec<TokenWithSpan>,
}

struct Pass<'t, 'a> {
    text: &'t mut TokenCursor<'a>,
    standard: Vec<TokenWithSpan>,
    found: StreamingClauses,
    level: Level,
    outer: Vec<Level>,
}

impl TokenCursor<'_> {
    /// Parses `prefix` and the rest of the statement, nested at most `depth_max` deep.
    pub fn query_tree(
        &mut self,
        prefix: Vec<TokenWithSpan>,
        depth_max: usize,
    ) -> Result<(ast::Statement, StreamingClauses)> {
        let (found, level) = Default::default();
        let mut pass = Pass { text: self, standard: prefix, found, level, outer: Vec::new() };
        while !pass.text.at_end() {
            pass.step()?;
        }
        pass.flush_window();
        let Pass { mut standard, mut found, level, .. } = pass;
        found.escape_formulas = take_copy_flag(&mut standard, "ESCAPE_FORMULAS");
        let may_be_deep = standard.len().min(depth_max) > SHALLOW_DEPTH;
        let source = self.source;
        let parse = move || {
            let p = Parser::new(&Sql)
                .with_recursion_limit(depth_max)
                .with_tokens_with_locations(standard);
            let mut rest = TokenCursor { source, p };
            let tree = rest.p.parse_statement();
            let tree = rest.parsed(tree)?;
            if rest.at_end() {
                return Ok((tree, found));
            }
            Err(rest.unexpected(if rest.at_word("EMIT") {
                NO_EMIT_MODE
            } else if level.clause == Clause::Select {
                "expected FROM"
            } else {
                "expected the end of the statement"
            }))
        };
        if !may_be_deep {
            return parse();
        }
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new()
                .stack_size(PARSER_STACK_BYTES)
                .spawn_scoped(scope, parse);
            let thread = thread.map_err(|e| {
                Error::new(Code::CRIT_SYS_RESOURCE, format!("cannot start the SQL parser: {e}"))
            })?;
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }
}

/// Removes `name [TRUE | FALSE]`, which sqlparser does not know, from the options of a COPY.
fn take_copy_flag(tokens: &mut Vec<TokenWithSpan>, name: &str) -> bool {
    let is = |at: usize, word| tokens.get(at).is_some_and(|t| is_word(&t.token, word));
    if !is(0, "COPY") || tokens.last().is_none_or(|t| t.token != Token::RParen) {
        return false;
    }
    let Some(open) = tokens.iter().rposition(|t| t.token == Token::LParen) else { return false };
    let Some(at) = (open..tokens.len()).find(|at| is(*at, name)) else { return false };
    let enabled = !is(at + 1, "FALSE");
    let end = at + 1 + usize::from(!enabled || is(at + 1, "TRUE"));
    let option = match (&tokens[at - 1].token, &tokens[end].token) {
        (Token::LParen, Token::RParen) => at - 1..=end,
        (Token::LParen, Token::Comma) => at..=end,
        (Token::Comma, Token::Comma | Token::RParen) => at - 1..=end - 1,
        _ => return false,
    };
    tokens.drain(option);
    enabled
}

impl Pass<'_, '_> {
    fn step(&mut self) -> Result<()> {
        if self.at_reserved_column() {
            let TokenWithSpan { token, span } = self.text.p.next_token();
            let token = Token::make_word(&token.to_string(), Some('"'));
            self.standard.push(TokenWithSpan { token, span });
            return Ok(());
        }
        let is_name = self.standard.last().is_some_and(|t| t.token == Token::Period)
            || *self.text.peek_second() == Token::Period
            || (self.follows("AS") && !self.text.at_word("SELECT"));
        if !is_name {
            self.refuse_foreign_syntax()?;
            if self.streaming_clause()? || self.standard_clause()? {
                return Ok(());
            }
        }
        match self.text.peek() {
            Token::LParen | Token::LBracket | Token::LBrace => {
                self.outer.push(std::mem::take(&mut self.level));
            }
            Token::RParen | Token::RBracket | Token::RBrace => {
                self.flush_window();
                self.level = self.outer.pop().unwrap_or_default();
            }
            _ => {}
        }
        let comma = *self.text.peek() == Token::Comma;
        self.copy();
        if comma {
            self.mark_start();
        }
        Ok(())
    }

    /// Whether a clause's keyword is next where no clause can start: `SELECT from, to FROM ...`.
    fn at_reserved_column(&self) -> bool {
        const RESERVED: [&str; 9] = [
            "SELECT",
            "FROM",
            "JOIN",
            "WHERE",
            "HAVING",
            "QUALIFY",
            "UNION",
            "EXCEPT",
            "INTERSECT",
        ];
        let t = &*self.text;
        if !RESERVED.iter().any(|word| t.at_word(word)) {
            return false;
        }
        let ends_operand = match t.peek_second() {
            Token::Comma | Token::RParen | Token::Period | Token::Eq | Token::StringConcat => true,
            Token::Plus | Token::Minus | Token::Mul | Token::Div => {
                t.at_word("FROM")
                    && (self.follows("SELECT")
                        || self.standard.last().is_some_and(|t| t.token == Token::Comma))
            }
            next => {
                is_word(next, "AS")
                    || (t.at_word("FROM") && is_word(next, "FROM") && !self.follows("DISTINCT"))
            }
        };
        ends_operand || ["WHERE", "AND", "OR"].iter().any(|word| self.follows(word))
    }

    /// Streaming syntax of other engines that sqlparser would only report as a syntax error.
    fn refuse_foreign_syntax(&self) -> Result<()> {
        let t = &*self.text;
        let refusal = if t.at_word_then("MATCH_RECOGNIZE", &Token::LParen) {
            Refusal::new(
                "MATCH_RECOGNIZE",
                "match two events with a self-join (JOIN ... WITHIN), and longer patterns with \
                 process() of the streams API",
            )
        } else if t.at_words(&["PARTITION", "BY"])
            && (self.outer.is_empty() || self.level.clause != Clause::Other)
        {
            Refusal::new(
                "PARTITION BY",
                "JOIN and GROUP BY repartition automatically; to write another key, declare a \
                 stream with that KEY column and INSERT INTO it, or use select_key() of the \
                 streams API",
            )
        } else if t.at_words(&["FOR", "SYSTEM_TIME"]) {
            Refusal::new(
                "FOR SYSTEM_TIME AS OF",
                "in a continuous query, JOIN table GRACE '10s' ON ... reads the table as of each \
                 row's event time",
            )
        } else if t.at_word_then("CUMULATE", &Token::LParen) {
            Refusal::new("CUMULATE", "GROUP BY TUMBLE(...) EMIT CHANGES emits running results")
        } else {
            return Ok(());
        };
        Err(t.unexpected(refusal))
    }

    /// Consumes a streaming clause, if one is next.
    fn streaming_clause(&mut self) -> Result<bool> {
        let names_table = self.follows("FROM") || self.follows("JOIN");
        let t = &mut *self.text;
        if let Some(name) = window_name(t, 0) {
            if self.level.clause == Clause::GroupBy {
                let call = self.window(name)?;
                self.standard.extend(call);
                return Ok(true);
            }
            // `WITH session (a, b) AS ...` names a common table expression.
            if names_table
                || self.outer.iter().chain([&self.level]).any(|l| l.clause != Clause::Other)
            {
                let lengths = if name == "HOP" { "'1 minute', '10 seconds'" } else { "'1 minute'" };
                return Err(t.unexpected(format!(
                    "{name}(...) is not supported as a table function or in an expression: write \
                     SELECT window_start, window_end, count(*) FROM name GROUP BY {name}({lengths})"
                )));
            }
        } else if let Some(name) = window_name(t, 1).filter(|_| t.accept("WINDOW")) {
            self.level.pending_window = self.window(name)?;
            return Ok(true);
        }
        if names_table {
            return Ok(false);
        }
        if let Some((_, emit)) = EMIT_MODES.iter().find(|(mode, _)| t.accept_all(&["EMIT", mode])) {
            if self.found.emit.replace(*emit).is_some() || !(t.at_end() || t.at_word("LIMIT")) {
                return Err(t.unexpected("EMIT ends a query: only LIMIT may follow it"));
            }
            return Ok(true);
        }
        match self.level.clause {
            // sqlparser would take the word for an alias.
            Clause::From if t.at_word("EMIT") => Err(t.unexpected(NO_EMIT_MODE)),
            Clause::Join(join) if t.at_word("WITHIN") || t.at_word("GRACE") => {
                let bounds = &mut self.found.joins[join];
                (bounds.within, bounds.grace_ms) = (within(t)?, grace(t)?);
                if t.at_word("ON") || t.at_word("USING") {
                    Ok(true)
                } else {
                    Err(t.unexpected("expected ON"))
                }
            }
            _ => Ok(false),
        }
    }

    /// Copies the keywords that open a standard clause, if they are next.
    fn standard_clause(&mut self) -> Result<bool> {
        let t = &*self.text;
        let Token::Word(word) = t.peek() else { return Ok(false) };
        let before = |words: &[&str]| words.iter().any(|w| is_word(t.peek_second(), w));
        let clause = match word.keyword {
            Keyword::SELECT => Clause::Select,
            // Not that of IS DISTINCT FROM or of EXTRACT(day FROM at).
            Keyword::FROM if self.level.clause == Clause::Select && !self.follows("DISTINCT") => {
                Clause::From
            }
            Keyword::JOIN => Clause::Join(self.found.joins.len()),
            Keyword::ON | Keyword::USING if matches!(self.level.clause, Clause::Join(_)) => {
                Clause::On
            }
            Keyword::WHERE => Clause::Where,
            Keyword::GROUP if before(&["BY"]) => Clause::GroupBy,
            Keyword::HAVING => Clause::Having,
            Keyword::LIMIT | Keyword::OFFSET if matches!(t.peek_second(), Token::Number(..)) => {
                Clause::Limit
            }
            Keyword::ORDER | Keyword::FETCH if before(&["BY", "FIRST", "NEXT"]) => Clause::Other,
            Keyword::UNION | Keyword::EXCEPT | Keyword::INTERSECT | Keyword::QUALIFY
                if self.level.clause != Clause::Select =>
            {
                Clause::Other
            }
            _ => return Ok(false),
        };
        if matches!(clause, Clause::Having | Clause::Limit | Clause::Other) {
            self.flush_window();
        }
        self.copy();
        match clause {
            Clause::Select => self.level.has_window = false,
            Clause::From if self.text.at_end() => {
                return Err(self.text.unexpected("expected the name of a stream or table"));
            }
            Clause::Join(_) => {
                let position = self.text.position();
                self.found.joins.push(JoinBounds { position, ..JoinBounds::default() });
            }
            Clause::GroupBy => {
                self.copy();
                if !self.level.pending_window.is_empty() {
                    self.standard.append(&mut self.level.pending_window);
                    self.standard.push(TokenWithSpan::wrap(Token::Comma));
                }
            }
            _ => {}
        }
        self.level.clause = clause;
        self.mark_start();
        Ok(true)
    }

    /// Consumes a window and its GRACE, and returns the call that replaces them.
    fn window(&mut self, name: &str) -> Result<Vec<TokenWithSpan>> {
        let t = &mut *self.text;
        if std::mem::replace(&mut self.level.has_window, true) {
            return Err(t.unexpected("a query can have only one window"));
        }
        let span = t.p.next_token().span;
        let mut call =
            vec![TokenWithSpan { token: Token::make_word(name, None), span }, t.p.next_token()];
        if !t.at_duration() {
            let mut depth = 0;
            while depth > 0 || *t.peek() != Token::Comma {
                depth +=
                    i32::from(*t.peek() == Token::LParen) - i32::from(*t.peek() == Token::RParen);
                if depth < 0 || t.at_end() {
                    let why = format!("{name} takes a duration, as in {name}('10 seconds')");
                    return Err(t.source.error(span.start, why));
                }
                call.push(t.p.next_token());
            }
            call.push(t.p.next_token());
        }
        let size_ms = length(t, name, &mut call)?;
        let window = match name {
            "TUMBLE" => Window::Tumbling { size_ms },
            "SESSION" => Window::Session { gap_ms: size_ms },
            "SLIDE" => Window::Sliding { size_ms },
            _ if *t.peek() == Token::Comma => {
                call.push(t.p.next_token());
                Window::Hopping { size_ms, advance_ms: length(t, name, &mut call)? }
            }
            _ => return Err(t.unexpected("HOP('10s', '2s') has two lengths: size and advance")),
        };
        if *t.peek() == Token::Comma {
            return Err(t.unexpected(format!(
                "{name} has no offset, RETENTION or other further argument; GRACE follows the \
                 closing parenthesis"
            )));
        }
        t.expect_token(&Token::RParen)?;
        call.push(TokenWithSpan::wrap(Token::RParen));
        let windowed = Windowed { window, time: None, grace_ms: grace(t)? };
        if self.outer.is_empty() {
            self.found.window = Some((to_position(span.start), windowed));
        }
        Ok(call)
    }

    /// A WINDOW clause without GROUP BY groups by the window alone.
    fn flush_window(&mut self) {
        if !self.level.pending_window.is_empty() {
            self.standard.extend(["GROUP", "BY"].map(Token::make_keyword).map(TokenWithSpan::wrap));
            self.standard.append(&mut self.level.pending_window);
        }
    }

    /// Passes a token on. A keyword that lacks its operand becomes a name: `SELECT top FROM ...`.
    fn copy(&mut self) {
        let mut token = self.text.p.next_token();
        if let Token::Word(word) = &mut token.token {
            let next = self.text.peek();
            let is_name = match word.keyword {
                Keyword::TOP => !matches!(next, Token::Number(..) | Token::LParen),
                Keyword::CUBE | Keyword::ROLLUP => *next != Token::LParen && !self.follows("WITH"),
                Keyword::TABLE | Keyword::UNNEST => *next != Token::LParen,
                Keyword::ALL => {
                    self.follows("SELECT") && (*next == Token::Comma || is_word(next, "FROM"))
                }
                _ => false,
            };
            if is_name {
                word.keyword = Keyword::NoKeyword;
            } else if word.keyword != Keyword::NoKeyword {
                self.found.keywords.record(&word.value, to_position(token.span.start));
            }
        }
        self.standard.push(token);
    }

    fn mark_start(&mut self) {
        if self.outer.is_empty() && window_name(self.text, 0).is_none() {
            self.found.starts.push((self.level.clause, self.text.location()));
        }
    }

    fn follows(&self, word: &str) -> bool {
        self.standard.last().is_some_and(|t| is_word(&t.token, word))
    }
}

/// The short name of the window whose call starts `ahead` tokens from here.
fn window_name(t: &TokenCursor<'_>, ahead: usize) -> Option<&'static str> {
    const SPELLINGS: [[&str; 2]; 4] =
        [["TUMBLE", "TUMBLING"], ["HOP", "HOPPING"], ["SESSION", "SESSION"], ["SLIDE", "SLIDING"]];
    if t.p.peek_nth_token_ref(ahead + 1).token != Token::LParen {
        return None;
    }
    let token = &t.p.peek_nth_token_ref(ahead).token;
    SPELLINGS.iter().find(|names| names.iter().any(|n| is_word(token, n))).map(|names| names[0])
}

/// Consumes a window's length and appends it to `call` in milliseconds.
fn length(t: &mut TokenCursor<'_>, name: &str, call: &mut Vec<TokenWithSpan>) -> Result<i64> {
    let at = t.position();
    let ms = t.duration(name)?;
    if ms == 0 {
        let why = format!("{name} takes a duration that is not zero");
        return Err(at.annotate(&Error::invalid_arg(why)));
    }
    call.push(TokenWithSpan::wrap(Token::Number(ms.to_string(), false)));
    Ok(ms)
}

/// `WITHIN '10s'` or `WITHIN (before, after)`.
fn within(t: &mut TokenCursor<'_>) -> Result<Option<(i64, i64)>> {
    if !t.accept("WITHIN") {
        return Ok(None);
    }
    if !t.accept_token(&Token::LParen) {
        return t.duration("WITHIN").map(|ms| Some((ms, ms)));
    }
    let before = t.duration("WITHIN")?;
    t.expect_token(&Token::Comma)?;
    let after = t.duration("WITHIN")?;
    t.expect_token(&Token::RParen)?;
    Ok(Some((before, after)))
}

fn grace(t: &mut TokenCursor<'_>) -> Result<Option<i64>> {
    if !t.accept("GRACE") {
        return Ok(None);
    }
    t.accept("PERIOD");
    t.duration("GRACE").map(Some)
}
