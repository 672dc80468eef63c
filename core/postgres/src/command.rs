//! Splits a script, and recognizes the statements that concern the connection instead of the data.

use crate::copy::CopyOut;
use crate::error::{SqlError, SqlResult};
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::tokenizer::{Token, Tokenizer};
use std::ops::Range;
use wellhead_base::SqlState;
use wellhead_sql::parse::is_complete;

/// What the engine shows itself. Any other name after SHOW is a setting.
const LISTS: [&str; 5] = ["TABLES", "STREAMS", "TOPICS", "QUERIES", "SINKS"];
const REFUSED: [(&str, &str); 9] = [
    ("DECLARE", "set the driver's fetch size"),
    ("FETCH", "set the driver's fetch size"),
    ("PREPARE", "pass parameters through the driver"),
    ("EXECUTE", "pass parameters through the driver"),
    ("LISTEN", "consume a topic"),
    ("NOTIFY", "INSERT into a stream"),
    ("GRANT", "use `wellhead acl`"),
    ("CREATE INDEX", "use a primary key, or a materialized view; in pandas, pass index=False"),
    ("CREATE UNIQUE INDEX", "use a primary key"),
];

#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// A statement of the engine. A query may read the catalog.
    Sql {
        text: String,
        tag: String,
    },
    Copy(CopyOut),
    Begin,
    Commit,
    Rollback,
    Savepoint(String),
    Release(String),
    RollbackTo(String),
    /// Without a value, it restores the default.
    Set {
        name: String,
        value: Option<String>,
        is_local: bool,
        tag: &'static str,
    },
    ResetAll,
    Show(String),
    /// Without a name, all statements.
    Deallocate(Option<String>),
    CloseAll,
    DiscardAll,
    /// It has nothing to do here, and completes with this tag.
    Ignored(&'static str),
}

/// The tokens of a text without whitespace and comments, each with its bytes.
pub struct Tokens<'a> {
    text: &'a str,
    all: Vec<(Token, Range<usize>)>,
    next: usize,
}

impl<'a> Tokens<'a> {
    /// What cannot be tokenized becomes one last token, for which the engine has the error.
    fn new(text: &'a str) -> Tokens<'a> {
        let mut tokens = Vec::new();
        let mut tokenizer = Tokenizer::new(&PostgreSqlDialect {}, text);
        let is_valid = tokenizer.tokenize_with_location_into_buf(&mut tokens).is_ok();

        let (mut rest, mut at, mut all) = (text.chars(), (1, 1), Vec::new());
        for token in tokens {
            let start = text.len() - rest.as_str().len();
            while at < (token.span.end.line, token.span.end.column)
                && let Some(passed) = rest.next()
            {
                at = if passed == '\n' { (at.0 + 1, 1) } else { (at.0, at.1 + 1) };
            }
            if !matches!(token.token, Token::Whitespace(_)) {
                all.push((token.token, start..text.len() - rest.as_str().len()));
            }
        }
        let invalid = text.len() - rest.as_str().len()..text.len();
        all.extend((!is_valid).then_some((Token::Char('?'), invalid)));
        Tokens { text, all, next: 0 }
    }

    pub fn peek(&self) -> &Token {
        self.all.get(self.next).map_or(&Token::EOF, |(token, _)| token)
    }

    pub fn advance(&mut self) -> Token {
        let token = self.peek().clone();
        self.next = self.all.len().min(self.next + 1);
        token
    }

    /// Takes these keywords, which are separated by spaces, if all of them follow.
    pub fn accept(&mut self, keywords: &str) -> bool {
        let is_next = |(keyword, at): (&str, usize)| {
            matches!(self.all.get(at), Some((Token::Word(word), _))
                if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(keyword))
        };
        let follow = keywords.split(' ').zip(self.next..).all(is_next);
        self.next += if follow { keywords.split(' ').count() } else { 0 };
        follow
    }

    pub fn accept_token(&mut self, token: &Token) -> bool {
        let follows = self.peek() == token;
        self.next += usize::from(follows);
        follows
    }

    fn accept_any(&mut self, alternatives: &[&str]) -> bool {
        alternatives.iter().any(|keywords| self.accept(keywords))
    }

    /// An identifier, in lower case unless it is quoted.
    pub fn name(&mut self) -> SqlResult<String> {
        let Token::Word(word) = self.peek().clone() else { return Err(self.unexpected("a name")) };
        self.next += 1;
        let mut name =
            if word.quote_style.is_some() { word.value } else { word.value.to_lowercase() };
        while self.accept_token(&Token::Period) {
            let Token::Word(part) = self.advance() else { return Err(self.unexpected("a name")) };
            name = format!("{name}.{}", part.value);
        }
        Ok(name)
    }

    /// A word, a string or a number.
    pub fn value(&mut self) -> SqlResult<String> {
        let sign = if self.accept_token(&Token::Minus) { "-" } else { "" };
        let value = match self.peek() {
            Token::Word(word) => word.value.clone(),
            Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text) => text.clone(),
            Token::Number(digits, _) => format!("{sign}{digits}"),
            _ => return Err(self.unexpected("a value")),
        };
        self.next += 1;
        Ok(value)
    }

    /// Takes tokens up to the parenthesis that closes an open one, and returns their text.
    pub fn enclosed(&mut self) -> SqlResult<&'a str> {
        let (start, mut depth) = (self.offset(), 1);
        loop {
            let end = self.offset();
            match self.advance() {
                Token::LParen => depth += 1,
                Token::RParen if depth == 1 => return Ok(&self.text[start..end]),
                Token::RParen => depth -= 1,
                Token::EOF => return Err(self.unexpected(")")),
                _ => {}
            }
        }
    }

    /// The text of what `take` consumes.
    pub fn text_of<T>(&mut self, take: fn(&mut Self) -> SqlResult<T>) -> SqlResult<&'a str> {
        let start = self.offset();
        take(self).map(|_| &self.text[start..self.offset()])
    }

    fn offset(&self) -> usize {
        self.all.get(self.next).map_or(self.text.len(), |(_, bytes)| bytes.start)
    }

    pub fn unexpected(&self, expected: &str) -> SqlError {
        SqlError::new(
            SqlState::SyntaxError,
            format!("expected {expected}, but found {}", self.peek()),
        )
    }
}

/// The statements of a script, without the empty ones.
pub fn split(script: &str) -> Vec<&str> {
    let (mut statements, mut start, mut is_pipeline) = (Vec::new(), None, false);
    for (token, bytes) in Tokens::new(script).all {
        match (&token, start) {
            (Token::SemiColon, Some(at)) if !is_pipeline || is_complete(&script[at..bytes.end]) => {
                statements.push(&script[at..bytes.start]);
                (start, is_pipeline) = (None, false);
            }
            (Token::SemiColon, _) => {}
            _ => {
                start.get_or_insert(bytes.start);
                is_pipeline |= script[bytes].eq_ignore_ascii_case("PIPELINE");
            }
        }
    }
    statements.extend(start.map(|at| &script[at..]));
    statements
}

/// The highest `n` of a placeholder `$n`.
pub fn count_placeholders(statement: &str) -> usize {
    let number = |(token, _): (Token, _)| match token {
        Token::Placeholder(name) => name.strip_prefix('$')?.parse::<u16>().ok(),
        _ => None,
    };
    Tokens::new(statement).all.into_iter().filter_map(number).max().map_or(0, usize::from)
}

impl Command {
    pub fn parse(statement: &str) -> SqlResult<Command> {
        let mut t = Tokens::new(statement);
        if let Some((keyword, remedy)) = REFUSED.iter().find(|(keyword, _)| t.accept(keyword)) {
            let why = format!("{keyword} is not supported: {remedy}");
            return Err(SqlError::new(SqlState::FeatureNotSupported, why));
        }
        match own_command(&mut t)? {
            Some(_) if *t.peek() != Token::EOF => Err(t.unexpected("the end of the statement")),
            Some(command) => Ok(command),
            None => Ok(Command::Sql { text: statement.to_owned(), tag: tag_of(&t) }),
        }
    }

    /// Adds the position to an error of this command, which is the part `text` of a script.
    pub fn locate(&self, e: SqlError, script: &str, text: &str) -> SqlError {
        if matches!(self, Command::Sql { .. }) { e.located(script, text) } else { e }
    }

    /// The text that the engine runs.
    pub fn sql(&self) -> Option<&str> {
        match self {
            Command::Sql { text, .. } | Command::Copy(CopyOut { query: text, .. }) => Some(text),
            _ => None,
        }
    }
}

fn own_command(t: &mut Tokens<'_>) -> SqlResult<Option<Command>> {
    let skip_noise = |t: &mut Tokens<'_>| t.accept_any(&["WORK", "TRANSACTION"]);
    Ok(Some(if t.accept_any(&["BEGIN", "START TRANSACTION"]) {
        skip_noise(t);
        transaction_modes(t).map(|_| Command::Begin)?
    } else if t.accept_any(&["COMMIT", "END"]) {
        skip_noise(t);
        Command::Commit
    } else if t.accept_any(&["ROLLBACK", "ABORT"]) {
        skip_noise(t);
        let is_partial = t.accept_any(&["TO SAVEPOINT", "TO"]);
        if is_partial { Command::RollbackTo(t.name()?) } else { Command::Rollback }
    } else if t.accept("SAVEPOINT") {
        Command::Savepoint(t.name()?)
    } else if t.accept_any(&["RELEASE SAVEPOINT", "RELEASE"]) {
        Command::Release(t.name()?)
    } else if t.accept("SET") {
        set(t)?
    } else if t.accept("RESET ALL") {
        Command::ResetAll
    } else if t.accept("RESET") {
        Command::Set { name: setting_name(t)?, value: None, is_local: false, tag: "RESET" }
    } else if t.accept("SHOW") {
        if t.accept_any(&LISTS) {
            return Ok(None);
        }
        Command::Show(setting_name(t)?)
    } else if t.accept_any(&["DEALLOCATE PREPARE", "DEALLOCATE"]) {
        Command::Deallocate(if t.accept("ALL") { None } else { Some(t.name()?) })
    } else if t.accept("CLOSE ALL") {
        Command::CloseAll
    } else if t.accept("DISCARD ALL") {
        Command::DiscardAll
    } else if t.accept("UNLISTEN") {
        t.advance();
        Command::Ignored("UNLISTEN")
    } else if t.accept("COPY") {
        Command::Copy(CopyOut::parse(t)?)
    } else {
        return Ok(None);
    }))
}

/// Returns the last of READ ONLY and READ WRITE, as whether it is the former.
fn transaction_modes(t: &mut Tokens<'_>) -> SqlResult<Option<bool>> {
    let mut is_read_only = None;
    loop {
        if t.accept("ISOLATION LEVEL") {
            if !t.accept_any(&["READ COMMITTED", "READ UNCOMMITTED"]) {
                let why = "this isolation level is not supported: use READ COMMITTED";
                return Err(SqlError::new(SqlState::FeatureNotSupported, why));
            }
        } else if t.accept("READ ONLY") {
            is_read_only = Some(true);
        } else if t.accept("READ WRITE") {
            is_read_only = Some(false);
        } else if !t.accept_any(&["NOT DEFERRABLE", "DEFERRABLE"]) && !t.accept_token(&Token::Comma)
        {
            return Ok(is_read_only);
        }
    }
}

fn set(t: &mut Tokens<'_>) -> SqlResult<Command> {
    let set = |name: &str, value, is_local| Command::Set {
        name: name.into(),
        value,
        is_local,
        tag: "SET",
    };
    if t.accept("TRANSACTION") {
        return transaction_modes(t).map(|_| Command::Ignored("SET"));
    } else if t.accept("SESSION CHARACTERISTICS AS TRANSACTION") {
        let read_only =
            |is: bool| set("default_transaction_read_only", Some(is.to_string()), false);
        return Ok(transaction_modes(t)?.map_or(Command::Ignored("SET"), read_only));
    }

    let is_local = !t.accept("SESSION") && t.accept("LOCAL");
    let name = if t.accept("NAMES") { "client_encoding".to_owned() } else { setting_name(t)? };
    let _ = t.accept("TO") || t.accept_token(&Token::Eq);
    if t.accept_any(&["DEFAULT", "LOCAL"]) {
        return Ok(set(&name, None, is_local));
    }
    let mut values = vec![t.value()?];
    while t.accept_token(&Token::Comma) {
        values.push(t.value()?);
    }
    Ok(set(&name, Some(values.join(", ")), is_local))
}

fn setting_name(t: &mut Tokens<'_>) -> SqlResult<String> {
    if t.accept("TIME ZONE") {
        Ok("TimeZone".to_owned())
    } else if t.accept("TRANSACTION ISOLATION LEVEL") {
        Ok("transaction_isolation".to_owned())
    } else {
        t.name()
    }
}

/// The first word, and for DDL the kind of its object.
fn tag_of(t: &Tokens<'_>) -> String {
    let words = t.all.iter().take(6).map(|(_, bytes)| t.text[bytes.clone()].to_uppercase());
    let is_modifier = |word: &String| ["OR", "REPLACE", "TEMP", "TEMPORARY"].contains(&&**word);
    let words: Vec<_> = words.filter(|word| !is_modifier(word)).collect();
    let count = match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["TRUNCATE", ..] => return "TRUNCATE TABLE".to_owned(),
        ["CREATE" | "DROP" | "ALTER", "MATERIALIZED" | "GLOBAL", _, ..] => 3,
        ["CREATE" | "DROP" | "ALTER", _, ..] => 2,
        _ => words.len().min(1),
    };
    words[..count].join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_is_split_outside_quotes_comments_and_pipelines() {
        assert_eq!(split("SELECT 'ä;' ;; -- x;\n SELECT $$;$$"), ["SELECT 'ä;' ", "SELECT $$;$$"]);
        assert_eq!(
            split("SELECT 1; SELECT 'open; SELECT 2"),
            ["SELECT 1", "SELECT 'open; SELECT 2"]
        );
        assert_eq!(split("SELECT pipeline FROM t; END").len(), 2);
        assert!(split("-- ping").is_empty());
    }

    #[test]
    fn no_prefix_of_a_command_panics() {
        let commands = [
            "START TRANSACTION ISOLATION LEVEL READ COMMITTED, READ ONLY",
            "ROLLBACK WORK TO SAVEPOINT \"ä\"",
            "SET LOCAL a.b TO -1, 'x', E'\\n'",
            "COPY public.t (a, b) TO STDOUT WITH (FORMAT csv, HEADER, DELIMITER ';')",
            "COPY (SELECT (1)) TO STDOUT CSV HEADER",
            "CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT $1",
        ];
        for command in commands {
            Command::parse(command).unwrap();
            for (end, _) in command.char_indices() {
                let _ = (Command::parse(&command[..end]), split(&command[..end]));
            }
        }
    }
}
