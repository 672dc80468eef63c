//! The query parser of both engines.
//!
//! One pass over the tokens extracts the streaming clauses (EMIT, WITHIN, GRACE, WINDOW, TTL, FOR
//! SYSTEM_TIME), and sqlparser parses the standard SQL that remains. In the tree a window is a call
//! in GROUP BY, `TUMBLE([time,] milliseconds)`, PARTITION BY is DISTRIBUTE BY, and a window table
//! function is a subquery (see `window_table`). The other clauses are returned beside the tree.

use super::cursor::{START, TokenCursor, is_word};
use crate::plan::{Emit, TimeWindow};
use crate::syntax::{
    Annotations, JoinClauses, Part, Query, TableVersion, WindowClause, to_position,
};
use crate::{Position, with_large_stack};
use sqlparser::keywords::Keyword;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Location, Token, TokenWithSpan};
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_expr::expr::text::grammar;

/// sqlparser's frames are large. A query that may nest deeper than this gets its own stack.
const SHALLOW_DEPTH: usize = 16;

const EMIT_MODES: [(&str, Emit); 3] =
    [("FINAL", Emit::Final), ("CHANGES", Emit::Changes), ("EVERY", Emit::Every)];
const NO_EMIT_MODE: &str = "EMIT must be followed by FINAL, CHANGES or EVERY";

/// The state of the pass at one level of brackets.
#[derive(Default)]
struct Level {
    clause: Part,
    /// The position of the current SELECT.
    select: Position,
    has_window: bool,
    /// The number of open GROUPING SETS. Nested ones are flattened into the list of the outermost.
    grouping_sets: usize,
    /// The call of a WINDOW clause, until the pass reaches the position of GROUP BY.
    pending_window: Vec<TokenWithSpan>,
}

pub(super) struct Pass<'t, 'a> {
    pub text: &'t mut TokenCursor<'a>,
    pub standard: Vec<TokenWithSpan>,
    found: Annotations,
    level: Level,
    outer: Vec<Level>,
    /// By the position of their SELECT: the windows of GROUP BY, and those of TUMBLE_START and
    /// the like.
    grouped: Vec<(Position, TimeWindow)>,
    referenced: Vec<(Position, TimeWindow, Location)>,
}

impl TokenCursor<'_> {
    /// Parses `prefix` and the rest of the statement, nested at most `depth_max` deep.
    pub fn query_tree(
        &mut self,
        start: Location,
        prefix: Vec<TokenWithSpan>,
        depth_max: usize,
    ) -> Result<Query> {
        let mut found = self.annotations();
        self.look_ahead(&mut |t| {
            if let Token::Word(word) = t.peek() {
                found.words.entry(word.value.to_ascii_uppercase()).or_default().push(t.position());
            }
        });
        if self.at_end() {
            return Err(self.unexpected("expected SELECT"));
        }

        let (level, outer, grouped, referenced) = Default::default();
        let mut pass =
            Pass { text: self, standard: prefix, found, level, outer, grouped, referenced };
        while !pass.text.at_end() {
            pass.step()?;
        }
        pass.flush_window();
        if let Some((.., at)) = pass.referenced.iter().find(|r| !pass.grouped.contains(&(r.0, r.1)))
        {
            return Err(pass
                .text
                .source
                .error(*at, "this function needs the same window in GROUP BY"));
        }

        let Pass { mut standard, mut found, level, .. } = pass;
        found.escape_formulas = take_copy_flag(&mut standard, "ESCAPE_FORMULAS");
        let may_be_deep = standard.len().min(depth_max) > SHALLOW_DEPTH
            || !found.joins.is_empty()
            || !found.versions.is_empty();
        let (source, script, text) =
            (self.source, self.script.clone(), self.text_since(start).to_owned());
        let postgres = self.postgres.clone();

        let parse = move || {
            let p = Parser::new(grammar(postgres.is_some()))
                .with_recursion_limit(depth_max)
                .with_tokens_with_locations(standard);
            let mut rest =
                TokenCursor { source, p, script, postgres, is_application: false, start: START };
            let tree = rest.p.parse_statement();
            let tree = rest.parsed(tree)?;
            if rest.at_end() {
                let (tree, position) = (Arc::new(tree), to_position(start));
                let mut query =
                    Query { tree, annotations: found, text, position, relations: Vec::new() };
                query.annotations.row_limit = query.written_row_limit();
                return query.with_relations();
            }
            Err(rest.unexpected(if rest.at_word("EMIT") {
                NO_EMIT_MODE
            } else if level.clause == Part::Select {
                "expected FROM"
            } else {
                "expected the end of the statement"
            }))
        };

        if may_be_deep { with_large_stack(parse) } else { parse() }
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
    /// The number of open brackets.
    pub fn depth(&self) -> usize {
        self.outer.len()
    }

    pub fn step(&mut self) -> Result<()> {
        if self.at_reserved_column() {
            let TokenWithSpan { token, span } = self.text.p.next_token();
            let token = Token::make_word(&token.to_string(), Some('"'));
            self.standard.push(TokenWithSpan { token, span });
            return Ok(());
        }
        if self.file_name() || self.grouping_sets() {
            return Ok(());
        }

        let is_name = self.standard.last().is_some_and(|t| t.token == Token::Period)
            || *self.text.peek_second() == Token::Period
            || (self.follows("AS") && !self.text.at_word("SELECT"));
        if !is_name {
            self.refuse_match_recognize()?;
            let opens = self.standard.last().is_some_and(|t| t.token == Token::LParen);
            if opens
                && self.depth() > self.found.deepest_query.0
                && ["SELECT", "FROM", "WITH", "VALUES"].iter().any(|w| self.text.at_word(w))
            {
                self.found.deepest_query = (self.depth(), self.text.position());
            }
            if self.streaming_clause()? || self.asof_join()? || self.standard_clause()? {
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

    /// Consumes `GROUPING SETS (`, or the end of a nested one.
    fn grouping_sets(&mut self) -> bool {
        let opens = self.text.at_words(&["GROUPING", "SETS"])
            && self.text.p.peek_nth_token_ref(2).token == Token::LParen;
        if opens && self.level.grouping_sets == 0 {
            (0..3).for_each(|_| self.copy());
            self.outer.push(std::mem::take(&mut self.level));
        } else if opens {
            (0..3).for_each(|_| self.text.p.advance_token());
        }
        let closes =
            !opens && self.level.grouping_sets > 1 && self.text.accept_token(&Token::RParen);
        self.level.grouping_sets += usize::from(opens);
        self.level.grouping_sets -= usize::from(closes);
        opens || closes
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

    /// sqlparser would only report a syntax error.
    fn refuse_match_recognize(&self) -> Result<()> {
        if !self.text.at_word_then("MATCH_RECOGNIZE", &Token::LParen) {
            return Ok(());
        }
        Err(self.text.unsupported(
            "MATCH_RECOGNIZE is not supported: compare consecutive rows with lag() OVER, match two \
             events with a self-join, and longer patterns with process() of the streams API",
        ))
    }

    /// Turns `FROM 'a.csv'` into a quoted name, for which sqlparser keeps a position.
    fn file_name(&mut self) -> bool {
        let after_comma = self.standard.last().is_some_and(|t| t.token == Token::Comma);
        let names_table = match self.level.clause {
            Part::From => after_comma || self.follows("FROM"),
            Part::Join(_) | Part::On => after_comma || self.follows("JOIN"),
            _ => false,
        };
        let (true, Token::SingleQuotedString(name)) = (names_table, self.text.peek()) else {
            return false;
        };
        let token = Token::make_word(name, Some('"'));
        self.found.files.push(self.text.position());
        self.standard.push(TokenWithSpan { token, span: self.text.p.next_token().span });
        true
    }

    /// Consumes `ASOF [LEFT] JOIN`, or Snowflake's `MATCH_CONDITION (...)` after its right side.
    fn asof_join(&mut self) -> Result<bool> {
        if let Part::Join(join) = self.level.clause
            && self.found.joins[join].is_asof
            && self.text.accept("MATCH_CONDITION")
        {
            self.found.joins[join].match_condition = Some(Arc::new(self.text.parse_expr()?.e));
            return Ok(true);
        }
        let is_ahead = |n: usize, words: &[&str]| {
            words.iter().any(|w| is_word(&self.text.p.peek_nth_token_ref(n).token, w))
        };
        let is_column = self.standard.last().is_some_and(|t| t.token == Token::Eq);
        if !is_ahead(0, &["ASOF"]) || is_column || self.follows("FROM") || self.follows("JOIN") {
            return Ok(false);
        }
        let kinds = (1..3)
            .take_while(|n| is_ahead(*n, &["INNER", "LEFT", "RIGHT", "FULL", "OUTER"]))
            .count();
        if !is_ahead(kinds + 1, &["JOIN"]) {
            return Ok(false);
        }
        self.text.p.advance_token();
        (0..kinds).for_each(|_| self.copy());
        self.standard_clause()?;
        self.found.joins.last_mut().expect("JOIN was next").is_asof = true;
        Ok(true)
    }

    /// Consumes a streaming clause, if one is next.
    fn streaming_clause(&mut self) -> Result<bool> {
        let in_from = matches!(self.level.clause, Part::From | Part::Join(_) | Part::On);
        let names_table = self.follows("FROM")
            || self.follows("JOIN")
            || (in_from && self.standard.last().is_some_and(|t| t.token == Token::Comma));
        if (names_table && self.window_table()?) || self.window_bound()? {
            return Ok(true);
        }

        let (position, t) = (self.text.position(), &mut *self.text);
        if let Some(name) = window_name(t, 0) {
            if self.level.clause == Part::GroupBy {
                let call = self.window(name)?;
                self.standard.extend(call);
                return Ok(true);
            }
            // `WITH session (a, b) AS ...` names a common table expression.
            if names_table
                || self.outer.iter().chain([&self.level]).any(|l| l.clause != Part::Other)
            {
                let lengths = if name == "HOP" { "'1 minute', '10 seconds'" } else { "'1 minute'" };
                return Err(t.unsupported(format!(
                    "{name}(...) is not supported here: write SELECT window_start, window_end, \
                     count(*) FROM name GROUP BY {name}({lengths})"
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

        if t.at_duration_after(&["STATE", "TTL"]) {
            t.accept_all(&["STATE", "TTL"]);
            self.found.state_ttl_ms = Some((positive(t, "STATE TTL")?, position));
            if !(t.at_end() || t.at_word("EMIT") || t.at_word("LIMIT")) {
                return Err(t.unexpected("STATE TTL ends a statement: only EMIT may follow it"));
            }
            return Ok(true);
        }

        if t.at_words(&["PARTITION", "BY"]) && self.level.clause != Part::Other {
            let span = t.p.next_token().span;
            self.flush_window();
            self.standard.push(TokenWithSpan { token: Token::make_keyword("DISTRIBUTE"), span });
            self.level.clause = Part::Other;
            return Ok(true);
        }

        match self.level.clause {
            _ if t.accept_all(&["FOR", "SYSTEM_TIME"]) => {
                self.table_version(position).map(|()| true)
            }
            Part::Join(join) if t.at_duration_after(&["TTL"]) => {
                t.accept("TTL");
                self.found.joins[join].ttl_ms = Some(positive(t, "TTL")?);
                Ok(true)
            }
            // sqlparser would take the word for an alias.
            Part::From if t.at_word("EMIT") => Err(t.unexpected(NO_EMIT_MODE)),
            Part::Join(join) if t.at_word("WITHIN") || t.at_word("GRACE") => {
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

    /// Consumes what follows FOR SYSTEM_TIME.
    fn table_version(&mut self, position: Position) -> Result<()> {
        if !self.text.accept_all(&["AS", "OF"]) {
            return Err(self.text.unexpected(
                "FOR SYSTEM_TIME must be followed by AS OF: for all versions of a table's rows, \
                 declare its topic as a stream",
            ));
        }
        let time = Arc::new(self.text.parse_expr()?.e);
        if let Part::Join(join) = self.level.clause {
            self.found.joins[join].as_of = Some(time.clone());
        }
        self.found.versions.push(TableVersion {
            time,
            position,
            previous: self.standard.last().map_or(position, |t| to_position(t.span.start)),
            is_joined: matches!(self.level.clause, Part::Join(_)),
            follows_table: false,
        });
        Ok(())
    }

    /// Copies the keywords that open a standard clause, if they are next.
    fn standard_clause(&mut self) -> Result<bool> {
        let t = &*self.text;
        let Token::Word(word) = t.peek() else { return Ok(false) };
        let before = |words: &[&str]| words.iter().any(|w| is_word(t.peek_second(), w));
        let clause = match word.keyword {
            Keyword::SELECT => Part::Select,
            // Not that of IS DISTINCT FROM or of EXTRACT(day FROM at).
            Keyword::FROM if self.level.clause == Part::Select && !self.follows("DISTINCT") => {
                Part::From
            }
            Keyword::JOIN => Part::Join(self.found.joins.len()),
            Keyword::ON | Keyword::USING if matches!(self.level.clause, Part::Join(_)) => Part::On,
            Keyword::WHERE => Part::Where,
            Keyword::GROUP if before(&["BY"]) => Part::GroupBy,
            Keyword::HAVING => Part::Having,
            Keyword::WINDOW
                if self.level.clause != Part::Select
                    && is_word(&t.p.peek_nth_token_ref(2).token, "AS") =>
            {
                Part::Other
            }
            Keyword::LIMIT | Keyword::OFFSET
                if matches!(t.peek_second(), Token::Number(..) | Token::Placeholder(_))
                    || t.at_parameter(1) =>
            {
                Part::Limit
            }
            Keyword::ORDER | Keyword::FETCH if before(&["BY", "FIRST", "NEXT"]) => Part::Other,
            Keyword::UNION | Keyword::EXCEPT | Keyword::INTERSECT | Keyword::QUALIFY
                if self.level.clause != Part::Select =>
            {
                Part::Other
            }
            _ => return Ok(false),
        };

        if matches!(clause, Part::Having | Part::Limit | Part::Other) {
            self.flush_window();
        }
        let position = self.text.position();
        self.copy();

        match clause {
            Part::Select => (self.level.select, self.level.has_window) = (position, false),
            Part::From if self.text.at_end() => {
                return Err(self.text.unexpected("expected the name of a stream or table"));
            }
            Part::Join(_) => {
                let first = (0..usize::MAX)
                    .map(|i| self.text.p.peek_nth_token_ref(i))
                    .find(|t| t.token != Token::LParen);
                let position = first.map_or(position, |t| to_position(t.span.start));
                self.found.joins.push(JoinClauses { position, ..JoinClauses::default() });
            }
            Part::GroupBy => {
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
        if std::mem::replace(&mut self.level.has_window, true) {
            return Err(self.text.unexpected("a query can have only one window"));
        }
        let (call, windowed) = self.window_call(name)?;
        self.grouped.push((self.level.select, windowed.window));
        self.found.windows.push(windowed);
        Ok(call)
    }

    /// Replaces Flink's `TUMBLE_START(time, size)` and the like with the bound that they name.
    fn window_bound(&mut self) -> Result<bool> {
        let (Token::Word(word), Token::LParen) = (self.text.peek(), self.text.peek_second()) else {
            return Ok(false);
        };
        let (word, span) = (word.value.to_ascii_uppercase(), self.text.p.peek_token_ref().span);
        let Some((name @ ("TUMBLE" | "HOP" | "SESSION"), bound @ ("START" | "END" | "ROWTIME"))) =
            word.split_once('_')
        else {
            return Ok(false);
        };
        let mut levels = std::iter::once(&self.level).chain(self.outer.iter().rev());
        // Outside a SELECT, this is the name of a WITH query.
        let Some(select) = levels.find(|l| l.select.line > 0).map(|l| l.select) else {
            return Ok(false);
        };
        let window = self.window_call(name)?.1.window;
        self.referenced.push((select, window, span.start));
        // Flink's session ends a gap after its last row.
        let gap_ms = if let TimeWindow::Session { gap_ms } = window { gap_ms } else { 0 };
        let (column, shift_ms) = match bound {
            "START" => ("window_start", 0),
            "END" => ("window_end", gap_ms),
            _ => ("window_end", gap_ms - 1),
        };
        let column = Token::make_word(column, None);
        let sign = if shift_ms < 0 { Token::Minus } else { Token::Plus };
        let tokens = match shift_ms {
            0 => vec![column],
            ms => {
                let interval = Token::SingleQuotedString(format!("{} milliseconds", ms.abs()));
                vec![
                    Token::LParen,
                    column,
                    sign,
                    Token::make_keyword("INTERVAL"),
                    interval,
                    Token::RParen,
                ]
            }
        };
        self.standard.extend(tokens.into_iter().map(|token| TokenWithSpan { token, span }));
        Ok(true)
    }

    fn window_call(&mut self, name: &str) -> Result<(Vec<TokenWithSpan>, WindowClause)> {
        let t = &mut *self.text;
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

        let as_in_flink = call.len() > 2 && t.at_word("INTERVAL");
        let mut size_ms = positive(t, name)?;
        let window = match name {
            "TUMBLE" => TimeWindow::Tumbling { size_ms },
            "SESSION" => TimeWindow::Session { gap_ms: size_ms },
            "SLIDE" => TimeWindow::Sliding { size_ms },
            _ if t.accept_token(&Token::Comma) => {
                let mut advance_ms = positive(t, name)?;
                // Flink writes the advance first.
                if as_in_flink && advance_ms > size_ms {
                    std::mem::swap(&mut size_ms, &mut advance_ms);
                }
                TimeWindow::Hopping { size_ms, advance_ms }
            }
            _ => return Err(t.unexpected("HOP('10s', '2s') has two lengths: size and advance")),
        };

        call.push(TokenWithSpan::wrap(number(size_ms)));
        if let TimeWindow::Hopping { advance_ms, .. } = window {
            call.extend([Token::Comma, number(advance_ms)].map(TokenWithSpan::wrap));
        }
        call.push(TokenWithSpan::wrap(Token::RParen));
        Ok((
            call,
            WindowClause {
                window,
                position: to_position(span.start),
                grace_ms: window_options(t, name, size_ms)?,
            },
        ))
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
            }
        }
        self.standard.push(token);
    }

    fn mark_start(&mut self) {
        if self.level.clause != Part::Other && window_name(self.text, 0).is_none() {
            let Level { select, clause, .. } = self.level;
            self.found
                .starts
                .entry((select.line, select.column, clause))
                .or_default()
                .push(self.text.position());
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

/// Consumes the rest of a window, and returns its grace period. ksqlDB's RETENTION is a lower
/// bound, which a result's topic meets: it keeps every window.
fn window_options(t: &mut TokenCursor<'_>, name: &str, size_ms: i64) -> Result<Option<i64>> {
    let (mut grace_ms, mut retention) = (None, None);
    while t.accept_token(&Token::Comma) {
        let at = t.location();
        if retention.is_none() && t.accept("RETENTION") {
            retention = Some((at, t.duration("RETENTION")?));
        } else if grace_ms.is_none() && t.at_word("GRACE") {
            grace_ms = grace(t)?;
        } else {
            return Err(t.unexpected(format!(
                "{name} has no offset: only RETENTION and GRACE PERIOD may follow its length"
            )));
        }
    }
    t.expect_token(&Token::RParen)?;
    if grace_ms.is_none() {
        grace_ms = grace(t)?;
    }
    match retention {
        Some((at, ms)) if ms < size_ms.saturating_add(grace_ms.unwrap_or(0)) => {
            Err(t.source.error(at, "RETENTION must cover the window and its grace period"))
        }
        _ => Ok(grace_ms),
    }
}

pub(super) fn number(n: i64) -> Token {
    Token::Number(n.to_string(), false)
}

/// Consumes a duration that is not zero.
pub(super) fn positive(t: &mut TokenCursor<'_>, name: &str) -> Result<i64> {
    let at = t.position();
    let ms = t.duration(name)?;
    if ms == 0 {
        let why = format!("{name} takes a duration that is not zero");
        return Err(at.annotate(&Error::invalid_arg(why)));
    }

    Ok(ms)
}

/// `WITHIN '10s'` or `WITHIN (before, after)`.
fn within(t: &mut TokenCursor<'_>) -> Result<Option<(i64, i64)>> {
    if !t.accept("WITHIN") {
        return Ok(None);
    }
    if t.at_parameter(0) || !t.accept_token(&Token::LParen) {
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
