//! Parses a script into statements. `cursor` reads tokens and `create` parses CREATE. `streaming`
//! parses the queries of both engines, and `query` and `scope` convert the continuous ones.
//! Expressions are in `expr::text`.

mod aggregate;
mod create;
mod cursor;
mod query;
mod scope;
mod streaming;
#[cfg(test)]
mod tests;

pub(super) use cursor::{TokenCursor, is_clause_keyword, is_word};

use super::{Place, Show, Statement, one_off};
use crate::expr::text::{DefaultResolver, ExprConverter, Sql};
use crate::types::nearest;
use sqlparser::tokenizer::{Token, Tokenizer};
use wellhead_base::{Error, Result};

/// All statements of a text; `;` stands between them.
pub fn parse(text: &str) -> Result<Vec<Statement>> {
    Ok(parse_placed(text)?.into_iter().map(|(s, _)| s).collect())
}
/// The same with the place at which each statement begins.
pub fn parse_placed(text: &str) -> Result<Vec<(Statement, Place)>> {
    statements(text, false)
}
/// For who has an engine of SQL beside programs: what reads and ends is a question to that one.
pub fn parse_script(text: &str) -> Result<Vec<(Statement, Place)>> {
    statements(text, true)
}
fn statements(text: &str, allow_one_off: bool) -> Result<Vec<(Statement, Place)>> {
    let mut t = TokenCursor::new(text)?;
    let mut found = Vec::new();
    loop {
        while t.accept_token(&Token::SemiColon) {}
        if *t.peek() == Token::EOF {
            return Ok(found);
        }
        let at = t.position();
        if allow_one_off && let Some(q) = t.one_off_query()? {
            found.push((Statement::Ask(q), at));
            continue;
        }
        // What is wrong with a statement as a whole is told at its beginning.
        found.push((t.statement().map_err(|e| at.of(&e))?, at));
        if !matches!(t.peek(), Token::SemiColon | Token::EOF) {
            return Err(t.unexpected("the statement ends before this"));
        }
    }
}
/// The only statement of a text.
pub fn parse_one(text: &str) -> Result<Statement> {
    let mut all = parse(text)?;
    match all.len() {
        1 => Ok(all.remove(0)),
        0 => Err(Error::invalid_arg("there is no statement in the text")),
        n => Err(Error::invalid_arg(format!("one statement is wanted, and the text has {n}"))),
    }
}

/// Whether a text ends where a statement does: behind a semicolon that stands in no name, text or
/// comment. A prompt waits for more else.
pub fn ended(text: &str) -> bool {
    match Tokenizer::new(&Sql, text).tokenize() {
        Ok(words) => {
            words.iter().rfind(|t| !matches!(t, Token::Whitespace(_))) == Some(&Token::SemiColon)
        }
        // What is not closed goes on; what can never be read is told.
        Err(e) => !e.message.contains("Unterminated") && !e.message.contains("EOF"),
    }
}

const STATEMENTS: [&str; 8] =
    ["CREATE", "SELECT", "INSERT", "SHOW", "DESCRIBE", "DROP", "EXPLAIN", "TERMINATE"];

/// Statements that others have, and what does their work here.
const UNSUPPORTED_STATEMENTS: [(&str, &str); 17] = [
    ("UPDATE", "records do not change: INSERT a row with the same key into the table"),
    (
        "DELETE",
        "records do not change: a row that has nothing but its key deletes it, INSERT INTO name \
         (key) VALUES (...)",
    ),
    ("MERGE", "INSERT into a table replaces the row that has the key"),
    (
        "TRUNCATE",
        "CREATE OR REPLACE ... AS SELECT begins anew, and `wellhead topic delete` removes a topic",
    ),
    (
        "ALTER",
        "CREATE OR REPLACE says anew what a topic holds; `wellhead topic alter` changes the topic",
    ),
    ("BEGIN", "there are no transactions: a statement is done when the next one begins"),
    ("START", "there are no transactions: a statement is done when the next one begins"),
    ("COMMIT", "there are no transactions: a statement is done when the next one begins"),
    ("ROLLBACK", "there are no transactions: a statement is done when the next one begins"),
    ("USE", "there is one cluster, which --bootstrap names"),
    ("ATTACH", "there is one cluster, which --bootstrap names"),
    (
        "SET",
        "properties are given to the command, as -X name=value, and to a stream or table by WITH",
    ),
    (
        "PRAGMA",
        "properties are given to the command, as -X name=value, and to a stream or table by WITH",
    ),
    (
        "PRINT",
        "SELECT * FROM name shows a topic's rows, and with EMIT CHANGES goes on; `wellhead \
         consume` prints any topic",
    ),
    ("PIVOT", "a column of its own for each value is count(*) FILTER (WHERE column = 'value')"),
    ("SUMMARIZE", "SELECT min(column), max(column), count(column) FROM name says it of a column"),
    ("LOAD", "`wellhead load FILE` brings files into topics"),
];

impl TokenCursor<'_> {
    /// All up to the next semicolon, where that is a question.
    fn one_off_query(&mut self) -> Result<Option<one_off::Question>> {
        if !one_off::may_start_query(self.p.peek_token_ref()) {
            return Ok(None);
        }
        let mut tokens = Vec::new();
        while !matches!(self.peek(), Token::SemiColon | Token::EOF) {
            tokens.push(self.p.next_token());
        }
        tokens.iter().for_each(|_| self.p.prev_token());
        one_off::is_one_off(&tokens).then(|| one_off::parse_query(self, &tokens)).transpose()
    }

    fn statement(&mut self) -> Result<Statement> {
        if self.at_query() {
            return Ok(Statement::Select(self.query()?));
        }
        if self.accept("CREATE") {
            return self.create();
        }
        if self.accept("INSERT") {
            self.expect("INTO")?;
            let into = self.name("a stream")?;
            if *self.peek() == Token::LParen || self.at_word("VALUES") {
                return self.values(into);
            }
            return Ok(Statement::Insert { into, query: self.query()? });
        }
        if self.accept("SHOW") || self.accept("LIST") {
            let all = [
                ("STREAMS", Show::Streams),
                ("TABLES", Show::Tables),
                ("TOPICS", Show::Topics),
                ("QUERIES", Show::Queries),
            ];
            return match all.into_iter().find(|(w, _)| self.accept(w)) {
                Some((_, what)) => Ok(Statement::Show(what)),
                None => {
                    Err(self.unexpected("after SHOW stands STREAMS, TABLES, TOPICS or QUERIES"))
                }
            };
        }
        if self.accept("DESCRIBE") || self.accept("DESC") {
            self.accept_before_name(&["STREAM", "TABLE"]);
            return Ok(Statement::Describe(self.name("a stream or table")?));
        }
        if self.accept("EXPLAIN") {
            return Ok(Statement::Explain(self.query()?));
        }
        if self.accept("TERMINATE") {
            self.accept_before_name(&["QUERY"]);
            return Ok(Statement::Terminate(self.name("a query")?));
        }
        if self.accept("DROP") {
            let kind = self.kind("DROP")?;
            let if_exists = self.accept("IF");
            if if_exists {
                self.expect("EXISTS")?;
            }
            let name = self.name("a stream or table")?;
            let delete_topic = self.accept("DELETE");
            if delete_topic {
                self.expect("TOPIC")?;
            }
            return Ok(Statement::Drop { kind, name, if_exists, delete_topic });
        }
        if let Some((word, hint)) = UNSUPPORTED_STATEMENTS.iter().find(|(w, _)| self.at_word(w)) {
            return Err(self.unexpected(format!("there is no {word} here: {hint}")));
        }
        let word = self.peek().to_string();
        let near =
            nearest(&word, &STATEMENTS).map(|n| format!("; did you mean {n}?")).unwrap_or_default();
        Err(self.unexpected(format!(
            "a statement begins with CREATE, SELECT, INSERT, SHOW, DESCRIBE, EXPLAIN, TERMINATE or \
             DROP{near}"
        )))
    }
    /// One of these words, unless it is the name itself.
    fn accept_before_name(&mut self, words: &[&str]) {
        if matches!(self.peek_second(), Token::Word(_)) {
            let _ = words.iter().any(|w| self.accept(w));
        }
    }

    fn values(&mut self, into: String) -> Result<Statement> {
        let mut columns = None;
        if self.accept_token(&Token::LParen) {
            let mut names = Vec::new();
            loop {
                names.push(self.word("a column")?);
                if !self.accept_token(&Token::Comma) {
                    break;
                }
            }
            self.expect_token(&Token::RParen)?;
            columns = Some(names);
            if self.at_word("SELECT") {
                return Err(self.unexpected(
                    "the columns of INSERT INTO ... SELECT are those of the query: name them there \
                     by AS",
                ));
            }
        }
        self.expect("VALUES")?;
        let mut rows = Vec::new();
        loop {
            let at = self.location();
            self.expect_token(&Token::LParen)?;
            let mut row = Vec::new();
            loop {
                let tree = self.parse_expr()?;
                let e = ExprConverter::new(self.source, &DefaultResolver).expr(&tree)?;
                if let Some(c) = e.columns().first() {
                    return Err(self.source.error(
                        tree.at,
                        format!(
                            "a value is a constant, and {c} is a column: texts stand in apostrophes"
                        ),
                    ));
                }
                row.push(e);
                if !self.accept_token(&Token::Comma) {
                    break;
                }
            }
            self.expect_token(&Token::RParen)?;
            if let Some(n) = columns.as_ref().map(Vec::len).filter(|n| *n != row.len()) {
                return Err(self.source.error(
                    at,
                    format!("{n} columns are named, and this row has {} values", row.len()),
                ));
            }
            rows.push(row);
            if !self.accept_token(&Token::Comma) {
                return Ok(Statement::Values { into, columns, rows });
            }
        }
    }
}
