//! CREATE: what a topic holds, its columns and its options.

use super::super::{Column, Kind, Options, Statement};
use super::cursor::TokenCursor;
use crate::expr::Expr;
use crate::expr::text::{DefaultResolver, ExprConverter, nested_type, type_of};
use crate::types::Type;
use sqlparser::tokenizer::Token;
use wellhead_base::Result;

/// What others have, and what it is here.
const UNSUPPORTED_OBJECTS: [(&str, &str); 8] = [
    ("VIEW", "CREATE STREAM or TABLE name AS SELECT ... is kept up to date, as a view is"),
    (
        "MATERIALIZED",
        "CREATE TABLE name AS SELECT ... is kept up to date, as a materialized view is",
    ),
    ("DATABASE", "a cluster is the one database that there is: --bootstrap names it"),
    ("SCHEMA", "names of topics may have dots in them, and there are no schemas beside them"),
    ("INDEX", "a table is found by its KEY, and there are no other indexes"),
    ("TEMP", "what is created here is gone with the session, and its topic stays: leave TEMP out"),
    (
        "TEMPORARY",
        "what is created here is gone with the session, and its topic stays: leave TEMPORARY out",
    ),
    (
        "TOPIC",
        "CREATE STREAM name (column type, ...) WITH (partitions = 1) makes one, and `wellhead \
         topic create`",
    ),
];
/// Constraints of other databases: a topic takes any record.
const CONSTRAINTS: [&str; 9] = [
    "NOT",
    "NULL",
    "DEFAULT",
    "UNIQUE",
    "REFERENCES",
    "CHECK",
    "GENERATED",
    "COLLATE",
    "CONSTRAINT",
];

impl TokenCursor<'_> {
    pub fn kind(&mut self, after: &str) -> Result<Kind> {
        if self.accept("STREAM") {
            return Ok(Kind::Stream);
        }
        if self.accept("GLOBAL") {
            self.expect("TABLE")?;
            return Ok(Kind::GlobalTable);
        }
        if self.accept("TABLE") {
            return Ok(Kind::Table);
        }
        let other = UNSUPPORTED_OBJECTS
            .iter()
            .find(|(w, _)| self.at_word(w))
            .map(|(_, hint)| format!("; {hint}"))
            .unwrap_or_default();
        Err(self.unexpected(format!("after {after} stands STREAM or TABLE{other}")))
    }

    /// Behind CREATE.
    pub fn create(&mut self) -> Result<Statement> {
        if self.accept_all(&["OR", "REPLACE"]) {
            return Ok(Statement::Replace(Box::new(self.create_body()?)));
        }
        self.create_body()
    }
    fn create_body(&mut self) -> Result<Statement> {
        let kind = self.kind("CREATE")?;
        let if_not_exists = self.accept("IF");
        if if_not_exists {
            self.expect("NOT")?;
            self.expect("EXISTS")?;
        }
        let name = self.name(if kind == Kind::Stream { "a stream" } else { "a table" })?;
        let columns = if self.accept_token(&Token::LParen) { Some(self.columns()?) } else { None };
        let with = self.options()?;
        if self.accept("AS") {
            if columns.is_some() {
                return Err(self.unexpected(
                    "the columns of CREATE ... AS SELECT are those of the query: leave the list \
                     out",
                ));
            }
            if kind == Kind::GlobalTable {
                return Err(
                    self.unexpected("a global table is read from a topic, not made by a query")
                );
            }
            return Ok(Statement::CreateAs {
                kind,
                name,
                if_not_exists,
                with,
                query: self.query()?,
            });
        }
        // Avro and Protobuf say by their schema what the columns are.
        let columns = match columns {
            Some(c) => c,
            None if with.iter().any(|(n, _)| n == "format") => Vec::new(),
            None => {
                return Err(self.unexpected(format!(
                    "the columns of {name} in parentheses, or AS SELECT, are wanted here"
                )));
            }
        };
        if kind != Kind::Stream && !columns.iter().any(|c| c.key) {
            return Err(self.unexpected(format!(
                "a table needs a key: write KEY behind the type of a column of {name}"
            )));
        }
        Ok(Statement::Create { kind, name, if_not_exists, columns, with })
    }

    fn columns(&mut self) -> Result<Vec<Column>> {
        let mut columns: Vec<Column> = Vec::new();
        loop {
            let at = self.location();
            if self.accept_all(&["PRIMARY", "KEY"]) {
                self.primary_key(&mut columns)?;
            } else {
                let name = self.word("a column")?;
                if columns.iter().any(|c| c.name == name) {
                    return Err(self
                        .source
                        .error(at, format!("there are two columns named \"{name}\"")));
                }
                let ty = self.data_type()?;
                let primary = self.accept("PRIMARY");
                let key = self.accept("KEY");
                if primary && !key {
                    return Err(self.unexpected("KEY is wanted here"));
                }
                columns.push(Column { name, ty, key });
            }
            if let Some(word) = CONSTRAINTS.iter().find(|w| self.at_word(w)) {
                return Err(self.unexpected(format!(
                    "{word} is nothing that a topic keeps to: a column has a name, a type and \
                     perhaps KEY"
                )));
            }
            if !self.accept_token(&Token::Comma) {
                self.expect_token(&Token::RParen)?;
                return Ok(columns);
            }
        }
    }
    /// `PRIMARY KEY (a, b)` behind the columns.
    fn primary_key(&mut self, columns: &mut [Column]) -> Result<()> {
        self.expect_token(&Token::LParen)?;
        loop {
            let at = self.location();
            let name = self.word("a column")?;
            match columns.iter_mut().find(|c| c.name == name) {
                Some(c) => c.key = true,
                None => {
                    return Err(self
                        .source
                        .error(at, format!("there is no column {name} before this")));
                }
            }
            if !self.accept_token(&Token::Comma) {
                return self.expect_token(&Token::RParen);
            }
        }
    }
    fn data_type(&mut self) -> Result<Type> {
        let at = self.location();
        if nested_type::starts(self.peek(), self.peek_second()) {
            let parsed = nested_type::parse(std::iter::repeat_with(|| self.p.next_token().token));
            let mut ty = parsed.map_err(|e| self.source.error(at, e.message()))?;
            while self.accept_token(&Token::LBracket) {
                self.expect_token(&Token::RBracket)?;
                ty = Type::parse(&format!("{ty}[]"))?;
            }
            return Ok(ty);
        }
        let t = self.p.parse_data_type();
        type_of(&self.parsed(t)?).map_err(|e| self.source.error(at, e.message()))
    }

    fn options(&mut self) -> Result<Options> {
        let mut found = Options::new();
        if !self.accept("WITH") {
            return Ok(found);
        }
        self.expect_token(&Token::LParen)?;
        while !self.accept_token(&Token::RParen) {
            if !found.is_empty() {
                self.expect_token(&Token::Comma)?;
            }
            let at = self.location();
            let name = self.word("an option")?.to_ascii_lowercase();
            self.expect_token(&Token::Eq)?;
            let e = self.parse_expr()?;
            let e = ExprConverter::new(self.source, &DefaultResolver).expr(&e)?;
            let Expr::Lit(value) = e else {
                return Err(self
                    .source
                    .error(at, format!("the option {name} is a constant, and {e} is none")));
            };
            if found.iter().any(|(n, _)| *n == name) {
                return Err(self.source.error(at, format!("the option {name} is there twice")));
            }
            found.push((name, value));
        }
        Ok(found)
    }
}
