//! Parses scripts for the cluster's catalog, which has statements that an application lacks: sinks,
//! PAUSE, RESUME and pull queries.

use super::super::{Options, Position, Statement};
use super::cursor::offset;
use super::cursor::{TokenCursor, is_word};
use crate::expr::Expr;
use crate::expr::text::{DefaultResolver, ExprConverter};
use sqlparser::tokenizer::Token;
use wellhead_base::Result;

/// One statement of a script.
#[derive(Clone, Debug)]
pub struct ScriptStatement {
    pub text: String,
    pub position: Position,
    #[doc(hidden)]
    pub command: Command,
}

impl ScriptStatement {
    /// The statement, if a session without a server also knows it.
    pub fn standard(&self) -> Option<&Statement> {
        if let Command::Standard(statement) = &self.command { Some(statement) } else { None }
    }
}

#[derive(Clone, Debug)]
pub enum Command {
    Standard(Statement),
    CreateSink(CreateSink),
    DropSink {
        name: String,
        if_exists: bool,
    },
    ShowSinks,
    Pause(String),
    Resume(String),
    /// `EXPLAIN name`.
    Explain(String),
    /// `EXPLAIN CREATE ...` or `EXPLAIN INSERT ...`.
    DryRun(Box<Command>),
}

#[derive(Clone, Debug)]
pub struct CreateSink {
    pub name: String,
    pub replace: bool,
    pub if_not_exists: bool,
    pub from: String,
    pub with: Options,
}

/// `SELECT columns FROM table [WHERE condition] [LIMIT n]`, and no other clause.
#[derive(Clone, Debug)]
pub struct SimpleSelect {
    /// Empty for `*`.
    pub columns: Vec<String>,
    pub table: String,
    pub filter: Option<Expr>,
    pub limit: Option<usize>,
}

impl SimpleSelect {
    /// None for any other statement.
    pub fn parse(text: &str) -> Option<SimpleSelect> {
        let mut t = TokenCursor::new(text).ok()?;
        t.expect("SELECT").ok()?;
        let mut columns = Vec::new();
        if !t.accept_token(&Token::Mul) {
            while columns.is_empty() || t.accept_token(&Token::Comma) {
                columns.push(t.name("a column").ok()?);
            }
        }
        t.expect("FROM").ok()?;
        let (table, mut filter, mut limit) = (t.name("a table").ok()?, None, None);
        if t.accept("WHERE") {
            let tree = t.parse_expr().ok()?;
            filter = Some(ExprConverter::new(t.source, &DefaultResolver).expr(&tree).ok()?);
        }
        if t.accept("LIMIT") {
            limit = Some(t.p.next_token().to_string().parse().ok()?);
        }
        t.at_end().then_some(SimpleSelect { columns, table, filter, limit })
    }
}

/// Parses statements that are separated by semicolons.
pub fn parse_script(script: &str) -> Result<Vec<ScriptStatement>> {
    let mut t = TokenCursor::new(script)?;
    let mut found = Vec::new();
    loop {
        while t.accept_token(&Token::SemiColon) {}
        if *t.peek() == Token::EOF {
            return Ok(found);
        }
        let (position, start) = (t.position(), offset(script, t.location()));
        let command = t.command().map_err(|e| position.annotate(&e))?;
        let end = match t.peek() {
            Token::EOF => script.len(),
            Token::SemiColon => offset(script, t.location()),
            _ => return Err(t.unexpected("expected the end of the statement")),
        };
        let text = script.get(start..end).unwrap_or_default().trim_end().to_owned();
        found.push(ScriptStatement { text, position, command });
    }
}

impl TokenCursor<'_> {
    fn command(&mut self) -> Result<Command> {
        let replace = self.accept_all(&["CREATE", "OR", "REPLACE", "SINK"]);
        if replace || self.accept_all(&["CREATE", "SINK"]) {
            let if_not_exists = self.accept_all(&["IF", "NOT", "EXISTS"]);
            let name = self.name("a sink")?;
            self.expect("FROM")?;
            let (from, with) = (self.name("a stream or table")?, self.options()?);
            let sink = CreateSink { name, replace, if_not_exists, from, with };
            return Ok(Command::CreateSink(sink));
        }
        if self.accept_all(&["DROP", "SINK"]) {
            let if_exists = self.accept_all(&["IF", "EXISTS"]);
            return Ok(Command::DropSink { name: self.name("a sink")?, if_exists });
        }
        if self.accept_all(&["SHOW", "SINKS"]) || self.accept_all(&["LIST", "SINKS"]) {
            return Ok(Command::ShowSinks);
        }
        if self.accept("PAUSE") {
            return self.query_name().map(Command::Pause);
        }
        if self.accept("RESUME") {
            return self.query_name().map(Command::Resume);
        }
        let is_last = matches!(self.p.peek_nth_token_ref(2).token, Token::SemiColon | Token::EOF);
        if (is_last || is_word(self.peek_second(), "QUERY")) && self.accept("EXPLAIN") {
            return self.query_name().map(Command::Explain);
        }
        let changes = ["CREATE", "INSERT"].iter().any(|word| is_word(self.peek_second(), word));
        if changes && self.accept("EXPLAIN") {
            return Ok(Command::DryRun(Box::new(self.command()?)));
        }
        Ok(Command::Standard(match self.one_off_query()? {
            Some(query) => Statement::Ask(query),
            None => self.statement()?,
        }))
    }

    fn query_name(&mut self) -> Result<String> {
        self.accept_before_name(&["QUERY", "SINK"]);
        self.name("a query")
    }
}
