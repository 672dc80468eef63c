//! Parses window table functions: Flink's `TABLE(HOP(TABLE bids, DESCRIPTOR(at), slide, size))`,
//! also without the words TABLE and DESCRIPTOR.
//!
//! sqlparser has no node for them, so the tree gets a subquery that a user cannot write:
//! `(SELECT MARKER(HOP, at, size, slide, partition columns) FROM bids)`.

use super::cursor::{TokenCursor, is_word};
use super::streaming::{Pass, number, positive};
use crate::plan::{WINDOW_MS_MAX, WINDOWS_PER_ROW_MAX, WindowTableKind};
use sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArguments, SelectItem, TableFactor,
};
use sqlparser::tokenizer::{Token, TokenWithSpan};
use wellhead_base::Result;

/// Not an identifier that the tokenizer returns without quotes.
const MARKER: &str = "window table";
/// Bounds the recursion of the token pass.
const BRACKETS_MAX: usize = 32;

/// Each function with the names of its durations.
const FUNCTIONS: [(&str, WindowTableKind, &[&str]); 4] = [
    ("TUMBLE", WindowTableKind::Tumble, &["SIZE"]),
    ("HOP", WindowTableKind::Hop, &["SLIDE", "SIZE"]),
    ("CUMULATE", WindowTableKind::Cumulate, &["STEP", "SIZE"]),
    ("SESSION", WindowTableKind::Session, &["GAP"]),
];

/// A window table function as it is written. See `plan::WindowTable`.
pub struct WindowTableCall {
    pub kind: WindowTableKind,
    pub time: String,
    pub size_ms: i64,
    pub step_ms: i64,
    pub partition_by: Vec<String>,
}

impl WindowTableCall {
    /// The function that an item of FROM calls, and its input.
    pub fn of(table: &TableFactor) -> Option<(WindowTableCall, &TableFactor)> {
        let TableFactor::Derived { subquery, .. } = table else { return None };
        let select = subquery.body.as_select()?;
        let [SelectItem::UnnamedExpr(Expr::Function(call))] = &select.projection[..] else {
            return None;
        };
        call.name.0.first()?.as_ident().filter(|i| i.value == MARKER && i.quote_style.is_none())?;
        let FunctionArguments::List(list) = &call.args else { return None };
        let mut args = list.args.iter().map(|arg| match arg {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Identifier(i))) => i.value.clone(),
            other => other.to_string(),
        });
        let function = args.next()?;
        let window = WindowTableCall {
            kind: FUNCTIONS.iter().find(|f| f.0 == function)?.1,
            time: args.next()?,
            size_ms: args.next()?.parse().ok()?,
            step_ms: args.next()?.parse().ok()?,
            partition_by: args.collect(),
        };
        Some((window, &select.from.first()?.relation))
    }
}

impl Pass<'_, '_> {
    /// Consumes a window table function, if one is next.
    pub(super) fn window_table(&mut self) -> Result<bool> {
        let t = &mut *self.text;
        let span = t.p.peek_token_ref().span;
        let wrapped = t.at_word_then("TABLE", &Token::LParen);
        let ahead = if wrapped { 2 } else { 0 };
        let token = |i: usize| &t.p.peek_nth_token_ref(ahead + i).token;
        let found = FUNCTIONS.iter().find(|f| is_word(token(0), f.0) && *token(1) == Token::LParen);
        let Some(&(name, function, durations)) = found else { return Ok(false) };
        (0..ahead + 2).for_each(|_| t.p.advance_token());
        let start = self.standard.len();
        self.window_input()?;

        let t = &mut *self.text;
        let partition_by =
            if function == WindowTableKind::Session { partition_by(t)? } else { Vec::new() };
        let usage = format!(
            "write {name}(TABLE name, DESCRIPTOR(time), {})",
            durations.join(", ").to_lowercase()
        );
        let next = |t: &mut TokenCursor<'_>, parameter: &str| {
            if !t.accept_token(&Token::Comma) {
                return Err(t.unexpected(format!("expected a comma: {usage}")));
            }
            parameter_name(t, parameter)
        };
        next(t, "TIMECOL")?;
        let described = t.accept("DESCRIPTOR") && t.accept_token(&Token::LParen);
        let time = t.p.peek_token();
        t.word("the time column")?;
        if described {
            t.expect_token(&Token::RParen)?;
        }
        let lengths = durations.iter().map(|d| next(t, d).and_then(|()| positive(t, name)));
        let lengths = lengths.collect::<Result<Vec<i64>>>()?;
        if t.accept_token(&Token::Comma) {
            return Err(t.unsupported(format!("a window offset is not supported: {usage}")));
        }
        (0..=usize::from(wrapped)).try_for_each(|_| t.expect_token(&Token::RParen))?;
        let (step_ms, size_ms) = (lengths[0], lengths[lengths.len() - 1]);
        if let Some(why) = invalid_lengths(function, size_ms, step_ms) {
            return Err(t.source.error(span.start, format!("{why}: {usage}")));
        }

        let word = |word: &str| Token::make_word(word, Some('"'));
        let mut head = vec![
            Token::LParen,
            Token::make_keyword("SELECT"),
            Token::make_word(MARKER, None),
            Token::LParen,
            word(name),
        ];
        let args = [time.token.clone(), number(size_ms), number(step_ms)];
        let args = args.into_iter().chain(partition_by.iter().map(|c| word(c)));
        head.extend(args.flat_map(|arg| [Token::Comma, arg]));
        head.extend([Token::RParen, Token::make_keyword("FROM")]);
        let located =
            |token| if token == time.token { time.clone() } else { TokenWithSpan { token, span } };
        self.standard.splice(start..start, head.into_iter().map(located));
        self.standard.push(TokenWithSpan { token: Token::RParen, span });
        Ok(true)
    }

    /// Copies the first argument: a name, a file or a subquery.
    fn window_input(&mut self) -> Result<()> {
        parameter_name(self.text, "DATA")?;
        self.text.accept("TABLE");
        let depth = self.depth();
        if depth > BRACKETS_MAX {
            return Err(self
                .text
                .unexpected(format!("the query is nested more than {BRACKETS_MAX} deep")));
        }
        if *self.text.peek() != Token::LParen {
            self.standard.push(self.text.p.next_token());
            return Ok(());
        }
        self.step()?;
        while self.depth() > depth && !self.text.at_end() {
            self.step()?;
        }
        if self.text.at_word("AS") {
            self.standard.extend([(); 2].map(|()| self.text.p.next_token()));
        }
        Ok(())
    }
}

/// Skips `NAME =>`. Named arguments must be in their usual order.
fn parameter_name(t: &mut TokenCursor<'_>, name: &str) -> Result<()> {
    if *t.peek_second() == Token::RArrow {
        t.expect(name)?;
        t.p.advance_token();
    }
    Ok(())
}

/// `PARTITION BY a` or `PARTITION BY (a, b)`.
fn partition_by(t: &mut TokenCursor<'_>) -> Result<Vec<String>> {
    if !t.accept_all(&["PARTITION", "BY"]) {
        return Ok(Vec::new());
    }
    let several = t.accept_token(&Token::LParen);
    let mut columns = vec![t.word("a column")?];
    while several && !t.accept_token(&Token::RParen) {
        t.expect_token(&Token::Comma)?;
        columns.push(t.word("a column")?);
    }
    Ok(columns)
}

fn invalid_lengths(function: WindowTableKind, size_ms: i64, step_ms: i64) -> Option<String> {
    if size_ms > WINDOW_MS_MAX {
        Some(format!("a window can be at most {WINDOW_MS_MAX} ms long"))
    } else if function == WindowTableKind::Cumulate && size_ms % step_ms != 0 {
        Some("the size must be a multiple of the step".to_owned())
    } else if step_ms > size_ms {
        Some("the slide must not exceed the size".to_owned())
    } else {
        (size_ms / step_ms > WINDOWS_PER_ROW_MAX)
            .then(|| format!("a row can be in at most {WINDOWS_PER_ROW_MAX} windows"))
    }
}
