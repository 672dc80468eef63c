//! Splits a script into statements, and parses those without a file of their own.

use super::cursor::{TokenCursor, is_word};
use super::pipeline::ends_in_pipeline;
use crate::syntax::{Kind, Parsed, Show, Statement};
use sqlparser::tokenizer::Token;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::text::valid_tokens;
use wellhead_expr::types::nearest;

/// Which statements a script can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grammar {
    /// Every query is continuous.
    Application,
    /// A query without EMIT is a one-off query. It also has sinks, changes of rows, and PAUSE.
    Cluster,
    /// Those, SET and CREATE TEMPORARY.
    Connection,
    /// Those of a cluster, CREATE TEMPORARY, and the commands of PostgreSQL's sessions. A `?` is
    /// always an operator.
    Protocol,
}

/// Parses statements that are separated by semicolons.
pub fn parse_script(script: &str, grammar: Grammar) -> Result<Vec<Parsed>> {
    TokenCursor::new(script)?.statements(grammar).map_err(|e| e.or_state(SqlState::SyntaxError))
}

/// Parses the statement of a catalog object. It may be classic, and must then not be planned.
pub fn parse_stored(statement: &str) -> Result<Parsed> {
    let mut statements = TokenCursor::stored(statement)?.statements(Grammar::Cluster)?;
    statements.pop().ok_or_else(|| Error::invalid_arg("the stored statement is empty"))
}

/// Whether the text ends with a semicolon outside quotes, comments and pipelines. If not, a prompt
/// should read more input.
pub fn is_complete(text: &str) -> bool {
    let (tokens, outcome) = valid_tokens(text);
    match outcome {
        Ok(()) => {
            let words = tokens.iter().map(|t| &t.token);
            let words: Vec<_> = words.filter(|t| !matches!(t, Token::Whitespace(_))).collect();
            words.last() == Some(&&Token::SemiColon) && !ends_in_pipeline(&words)
        }
        // An unterminated token needs more input. Any other error should be reported now.
        Err(e) => !e.message.contains("Unterminated") && !e.message.contains("EOF"),
    }
}

const STATEMENTS: [&str; 8] =
    ["CREATE", "SELECT", "INSERT", "SHOW", "DESCRIBE", "DROP", "EXPLAIN", "TERMINATE"];

pub(super) const STORED_ONLY: &str = "it needs the cluster's catalog; run it on a connection";
const CONNECTION_ONLY: &str = "only a connection changes rows";

/// Statements of other databases, each with a hint.
const UNSUPPORTED_STATEMENTS: [(&str, &str); 22] = [
    ("PAUSE", STORED_ONLY),
    ("RESUME", STORED_ONLY),
    ("SKIP", "it needs a connection; otherwise set the property dead.letter.skip"),
    ("REPLAY", "it needs a connection; otherwise set the property dead.letter.replay"),
    ("UPDATE", CONNECTION_ONLY),
    ("DELETE", CONNECTION_ONLY),
    ("TRUNCATE", CONNECTION_ONLY),
    ("MERGE", "use INSERT ... ON CONFLICT"),
    ("REFRESH", "a materialized view is always up to date"),
    (
        "ALTER",
        "CREATE OR REPLACE redefines a stream or table, and `wellhead topic alter` changes \
         the topic",
    ),
    ("BEGIN", "there are no transactions; each statement completes before the next"),
    ("START", "there are no transactions; each statement completes before the next"),
    ("COMMIT", "there are no transactions; each statement completes before the next"),
    ("ROLLBACK", "there are no transactions; each statement completes before the next"),
    ("USE", "select the cluster with --bootstrap"),
    ("ATTACH", "select the cluster with --bootstrap"),
    ("SET", "pass client properties as -X name=value, and stream or table options in WITH"),
    ("PRAGMA", "pass client properties as -X name=value, and stream or table options in WITH"),
    (
        "PRINT",
        "SELECT * FROM name shows a topic's rows, and EMIT CHANGES follows new ones; \
         `wellhead consume` prints any topic",
    ),
    ("PIVOT", "select count(*) FILTER (WHERE column = 'value') for each value"),
    ("SUMMARIZE", "use SELECT min(column), max(column), count(column) FROM name"),
    ("LOAD", "`wellhead load FILE` loads files into topics"),
];

impl TokenCursor<'_> {
    /// Stops after a SET, which may change how the rest is parsed.
    pub fn statements(&mut self, grammar: Grammar) -> Result<Vec<Parsed>> {
        self.is_application = grammar == Grammar::Application;
        let mut found: Vec<Parsed> = Vec::new();
        loop {
            while self.accept_token(&Token::SemiColon) {}
            let follows_set =
                found.last().is_some_and(|last| matches!(last.statement, Statement::Set(_)));
            if follows_set || *self.peek() == Token::EOF {
                return Ok(found);
            }

            let (position, start) = (self.position(), self.location());
            self.start = (start, self.offset(start));
            let statement = match grammar {
                Grammar::Application => self.statement(),
                Grammar::Cluster => self.cluster_statement(),
                Grammar::Connection => self.connection_statement(),
                Grammar::Protocol => self.protocol_statement(),
            };
            let statement = statement.map_err(|e| {
                let refusal = self
                    .unsupported_syntax(start)
                    .filter(|_| e.sql_state() == SqlState::SyntaxError);
                refusal.unwrap_or_else(|| position.annotate(&e))
            })?;

            let script = self.source.0;
            let text = match self.peek() {
                _ if !self.at_end() => {
                    return Err(self.unexpected("expected the end of the statement"));
                }
                _ if self.is_application => None,
                Token::EOF => script.get(self.start.1..),
                _ => Some(self.text(start, self.location())),
            };
            let text = text.map_or_default(|text| self.with_clause(text.trim_end()));
            found.push(Parsed { statement, text, position });
        }
    }

    /// Parses a statement that an application has too.
    pub fn statement(&mut self) -> Result<Statement> {
        if self.at_query() {
            return Ok(Statement::Select(self.query()?));
        }
        let replace = self.accept_all(&["CREATE", "OR", "REPLACE", "QUERY"]);
        if replace || self.accept_all(&["CREATE", "QUERY"]) {
            return self.named_insert(replace);
        }
        if self.accept("CREATE") {
            return self.create();
        }

        if self.accept("INSERT") {
            self.expect("INTO")?;
            let into = self.name("a stream")?;
            let in_parentheses = is_word(self.peek_second(), "SELECT")
                && !matches!(self.p.peek_nth_token_ref(2).token, Token::Comma | Token::RParen);
            if (*self.peek() == Token::LParen && !in_parentheses) || self.at_word("VALUES") {
                return Err(self.unexpected(
                    "a continuous INSERT takes its rows and columns from a SELECT: name them there \
                     with AS. INSERT ... VALUES needs a connection",
                ));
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
                    Err(self.unexpected("expected STREAMS, TABLES, TOPICS or QUERIES after SHOW"))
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
            let kind = if self.accept_view() {
                Kind::Stream
            } else if self.accept_all(&["MATERIALIZED", "VIEW"]) {
                Kind::Table
            } else {
                self.kind("DROP")?
            };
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
            return Err(self.unsupported(format!("{word} is not supported: {hint}")));
        }
        let word = self.peek().to_string();
        let near = nearest(&word, &STATEMENTS).map_or_default(|n| format!("; did you mean {n}?"));
        let changes = if self.is_application { "" } else { "UPDATE, DELETE, ALTER, SET, " };
        Err(self.unexpected(format!(
            "a statement begins with CREATE, SELECT, INSERT, {changes}SHOW, DESCRIBE, EXPLAIN, \
             TERMINATE or DROP{near}"
        )))
    }
    /// Skips one of these optional keywords, unless it is the name itself.
    pub fn accept_before_name(&mut self, words: &[&str]) {
        if matches!(self.peek_second(), Token::Word(_)) {
            let _ = words.iter().any(|w| self.accept(w));
        }
    }
}
