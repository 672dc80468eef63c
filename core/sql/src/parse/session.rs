//! Parses the statements that only PostgreSQL's protocol has: transactions, settings and COPY.

use super::change::words;
use super::cursor::{TokenCursor, is_any};
use crate::syntax::{Command, CopyFormat, CopyOptions, Parsed, Statement};
use sqlparser::tokenizer::{Token, TokenWithSpan};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::text::significant_tokens;

/// What the cluster shows. Any other name after SHOW is a setting.
const LISTS: &str = "TABLES STREAMS TOPICS QUERIES SINKS";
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
/// The words of a tag are within this many bytes, unless comments separate them.
const TAG_BYTES_MAX: usize = 256;

/// The first word of a statement, and for DDL the kind of its object.
pub fn command_tag(statement: &str) -> String {
    let tokens = significant_tokens(&statement[..statement.floor_char_boundary(TAG_BYTES_MAX)]);
    let words = tokens.iter().filter(|t| !is_any(&t.token, "OR REPLACE TEMP TEMPORARY"));
    let words: Vec<_> = words.take(3).map(|t| t.token.to_string().to_uppercase()).collect();
    let count = match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["TRUNCATE", ..] => return "TRUNCATE TABLE".to_owned(),
        ["CREATE" | "DROP" | "ALTER", "MATERIALIZED" | "GLOBAL", _] => 3,
        ["CREATE" | "DROP" | "ALTER", _, ..] => 2,
        _ => words.len().min(1),
    };
    words[..count].join(" ")
}

impl TokenCursor<'_> {
    pub fn protocol_statement(&mut self) -> Result<Statement> {
        let is_next = |phrase: &str| self.at_words(&phrase.split(' ').collect::<Vec<_>>());
        if let Some((phrase, remedy)) = REFUSED.iter().find(|(phrase, _)| is_next(phrase)) {
            return Err(self.unsupported(format!("{phrase} is not supported: {remedy}")));
        }
        match self.command()? {
            Some(command) => Ok(Statement::Session(command)),
            None => self.temporary()?.map_or_else(|| self.cluster_statement(), Ok),
        }
    }

    /// Takes the first of these phrases that follows.
    fn accept_any(&mut self, phrases: &[&str]) -> bool {
        phrases.iter().any(|phrase| self.accept_all(&phrase.split(' ').collect::<Vec<_>>()))
    }

    fn command(&mut self) -> Result<Option<Command>> {
        const NOISE: [&str; 2] = ["WORK", "TRANSACTION"];
        if !is_any(self.peek(), "BEGIN START COMMIT END ROLLBACK ABORT SAVEPOINT RELEASE") {
            return self.other_command();
        }

        Ok(Some(if self.accept_any(&["BEGIN", "START TRANSACTION"]) {
            self.accept_any(&NOISE);
            self.transaction_modes().map(|_| Command::Begin)?
        } else if self.accept_any(&["COMMIT", "END"]) {
            self.accept_any(&NOISE);
            Command::Commit
        } else if self.accept_any(&["ROLLBACK", "ABORT"]) {
            self.accept_any(&NOISE);
            let is_partial = self.accept_any(&["TO SAVEPOINT", "TO"]);
            if is_partial { Command::RollbackTo(self.folded_name()?) } else { Command::Rollback }
        } else if self.accept("SAVEPOINT") {
            Command::Savepoint(self.folded_name()?)
        } else if self.accept_any(&["RELEASE SAVEPOINT", "RELEASE"]) {
            Command::Release(self.folded_name()?)
        } else {
            return Err(self.unexpected("expected START TRANSACTION"));
        }))
    }

    fn other_command(&mut self) -> Result<Option<Command>> {
        Ok(Some(if self.accept("SET") {
            self.set()?
        } else if self.accept_all(&["RESET", "ALL"]) {
            Command::ResetAll
        } else if self.accept("RESET") {
            Command::Set { name: self.setting_name()?, value: None, is_local: false }
        } else if !is_any(self.peek_second(), LISTS) && self.accept("SHOW") {
            Command::Show(self.setting_name()?)
        } else if self.accept("DEALLOCATE") {
            self.accept("PREPARE");
            Command::Deallocate(if self.accept("ALL") { None } else { Some(self.folded_name()?) })
        } else if self.accept_all(&["CLOSE", "ALL"]) {
            Command::CloseAll
        } else if self.accept_all(&["DISCARD", "ALL"]) {
            Command::DiscardAll
        } else if self.accept("UNLISTEN") {
            let _ = self.accept_token(&Token::Mul) || self.folded_name().map(|_| true)?;
            Command::Ignored
        } else if self.at_word("COPY") {
            self.copy()?
        } else {
            return Ok(None);
        }))
    }

    /// Returns the last of READ ONLY and READ WRITE, as whether it is the former.
    fn transaction_modes(&mut self) -> Result<Option<bool>> {
        let mut is_read_only = None;
        loop {
            if self.accept_all(&["ISOLATION", "LEVEL"]) {
                if !self.accept_any(&["READ COMMITTED", "READ UNCOMMITTED"]) {
                    let why = "this isolation level is not supported: use READ COMMITTED";
                    return Err(self.unsupported(why));
                }
            } else if self.accept_all(&["READ", "ONLY"]) {
                is_read_only = Some(true);
            } else if self.accept_all(&["READ", "WRITE"]) {
                is_read_only = Some(false);
            } else if !self.accept_any(&["NOT DEFERRABLE", "DEFERRABLE"])
                && !self.accept_token(&Token::Comma)
            {
                return Ok(is_read_only);
            }
        }
    }

    fn set(&mut self) -> Result<Command> {
        if self.accept("TRANSACTION") {
            return self.transaction_modes().map(|_| Command::Ignored);
        }
        if self.accept_any(&["SESSION CHARACTERISTICS AS TRANSACTION"]) {
            return Ok(self.transaction_modes()?.map_or(Command::Ignored, |is_read_only| {
                let name = "default_transaction_read_only".to_owned();
                Command::Set { name, value: Some(is_read_only.to_string()), is_local: false }
            }));
        }

        let is_local = !self.accept("SESSION") && self.accept("LOCAL");
        let is_encoding = self.accept("NAMES");
        let name = if is_encoding { "client_encoding".to_owned() } else { self.setting_name()? };
        let _ = self.accept("TO") || self.accept_token(&Token::Eq);
        if self.accept_any(&["DEFAULT", "LOCAL"]) {
            return Ok(Command::Set { name, value: None, is_local });
        }
        let value = self.separated(&mut Self::option_value)?.join(", ");
        Ok(Command::Set { name, value: Some(value), is_local })
    }

    fn setting_name(&mut self) -> Result<String> {
        if self.accept_all(&["TIME", "ZONE"]) {
            Ok("TimeZone".to_owned())
        } else if self.accept_all(&["TRANSACTION", "ISOLATION", "LEVEL"]) {
            Ok("transaction_isolation".to_owned())
        } else {
            self.folded_name()
        }
    }

    /// A name that may have periods, in lower case unless it is quoted.
    fn folded_name(&mut self) -> Result<String> {
        let mut parts = Vec::new();
        while parts.is_empty() || self.accept_token(&Token::Period) {
            let is_quoted = matches!(self.peek(), Token::Word(word) if word.quote_style.is_some());
            let part = self.word("an object")?;
            parts.push(if is_quoted { part } else { part.to_lowercase() });
        }
        Ok(parts.join("."))
    }

    /// A word, a string or a number.
    fn option_value(&mut self) -> Result<String> {
        let sign = if self.accept_token(&Token::Minus) { "-" } else { "" };
        let value = match self.peek() {
            Token::Word(word) => word.value.clone(),
            Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text) => text.clone(),
            Token::Number(digits, _) => format!("{sign}{digits}"),
            _ => return Err(self.unexpected("expected a value")),
        };
        self.p.advance_token();
        Ok(value)
    }

    fn copy(&mut self) -> Result<Command> {
        let position = self.position();
        let span = self.p.next_token().span;
        let tokens = if *self.peek() == Token::LParen {
            self.enclosed()?
        } else {
            let start = self.p.index();
            self.folded_name()?;
            let table = self.tokens_since(start);
            let columns = if *self.peek() == Token::LParen { self.enclosed()? } else { words("*") };
            let select = TokenWithSpan::new(Token::make_keyword("SELECT"), span);
            [vec![select], columns, words("FROM"), table].concat()
        };
        if self.at_word("FROM") {
            return Err(
                self.unsupported("COPY FROM is not supported: use INSERT, or `wellhead load`")
            );
        } else if !self.accept_all(&["TO", "STDOUT"]) {
            let why = "COPY can write only TO STDOUT: this server opens no files or URLs";
            return Err(Error::sql(SqlState::InsufficientPrivilege, why));
        }

        let mut inner = self.with_tokens(tokens);
        let mut statement = inner.cluster_statement()?;
        inner.expect_token(&Token::EOF)?;
        let text = self.text(span.start, self.location()).to_owned();
        if let Statement::OneOff { query, .. } = &mut statement {
            // A topic's undeclared columns are found by the words of this text.
            query.text.clone_from(&text);
        }
        Ok(Command::Copy(Box::new(Parsed { statement, text, position }), self.copy_options()?))
    }

    /// Takes tokens in parentheses, and returns those between them.
    fn enclosed(&mut self) -> Result<Vec<TokenWithSpan>> {
        self.expect_token(&Token::LParen)?;
        let start = self.p.index();
        let mut depth = 0;
        while !self.at_end() && (depth > 0 || *self.peek() != Token::RParen) {
            let token = self.p.next_token().token;
            depth += i32::from(token == Token::LParen) - i32::from(token == Token::RParen);
        }
        let tokens = self.tokens_since(start);
        self.expect_token(&Token::RParen).map(|()| tokens)
    }

    fn copy_options(&mut self) -> Result<CopyOptions> {
        let mut options = CopyOptions::default();
        self.accept("WITH");
        let is_list = self.accept_token(&Token::LParen);
        while !(if is_list { self.accept_token(&Token::RParen) } else { self.at_end() }) {
            self.copy_option(&mut options)?;
            self.accept_token(&Token::Comma);
        }
        Ok(options)
    }

    fn copy_option(&mut self, options: &mut CopyOptions) -> Result<()> {
        let mut name = self.folded_name()?;
        if name == "format" {
            name = self.option_value()?.to_lowercase();
        }
        self.accept("AS");

        let refused = |why: String| Err(Error::sql(SqlState::FeatureNotSupported, why));
        match name.as_str() {
            "text" => options.format = CopyFormat::Text,
            "csv" => options.format = CopyFormat::Csv,
            "binary" => options.format = CopyFormat::Binary,
            "header" => {
                let [zero, one] = ["0", "1"].map(|digit| Token::Number(digit.to_owned(), false));
                options.has_header =
                    !self.accept_any(&["FALSE", "OFF"]) && !self.accept_token(&zero);
                let _ = self.accept_any(&["TRUE", "ON"]) || self.accept_token(&one);
            }
            "null" => options.null = Some(self.option_value()?),
            "delimiter" => match *self.option_value()?.as_bytes() {
                [byte] if !byte.is_ascii_alphanumeric() && !b"\\\"\r\n.".contains(&byte) => {
                    options.delimiter = Some(byte);
                }
                _ => return refused("the delimiter must be one character, such as ; or |".into()),
            },
            _ => {
                return refused(format!(
                    "the option {name} is not supported: use FORMAT, HEADER, DELIMITER or NULL"
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Grammar, parse_script};

    #[test]
    fn no_prefix_of_a_command_panics() {
        let commands = [
            "START TRANSACTION ISOLATION LEVEL READ COMMITTED, READ ONLY",
            "ROLLBACK WORK TO SAVEPOINT \"ä\"",
            "SET LOCAL a.b TO -1, 'x', E'\\n'",
            "COPY public.t (a, b) TO STDOUT WITH (FORMAT csv, HEADER 1, DELIMITER ';')",
            "COPY (SELECT (1)) TO STDOUT CSV HEADER",
            "CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT $1",
        ];
        for command in commands {
            parse_script(command, Grammar::Protocol).expect(command);
            for (end, _) in command.char_indices() {
                let _ = parse_script(&command[..end], Grammar::Protocol);
                super::command_tag(&command[..end]);
            }
        }
    }
}
