//! Parses CREATE STREAM and CREATE TABLE, with their columns and options.

use super::super::{Column, Kind, Options, Statement};
use super::cursor::TokenCursor;
use crate::expr::Expr;
use crate::expr::text::{DefaultResolver, ExprConverter, nested_type, type_of};
use crate::types::Type;
use sqlparser::tokenizer::Token;
use wellhead_base::Result;

/// Object types of other databases, each with a hint.
const UNSUPPORTED_OBJECTS: [(&str, &str); 8] = [
    ("VIEW", "CREATE STREAM or TABLE name AS SELECT ... is kept up to date like a view"),
    ("MATERIALIZED", "CREATE TABLE name AS SELECT ... is kept up to date like a materialized view"),
    ("DATABASE", "the cluster is the only database: select it with --bootstrap"),
    ("SCHEMA", "there are no schemas, but topic names may contain dots"),
    ("INDEX", "a table is indexed by its KEY, and there are no other indexes"),
    ("TEMP", "definitions always end with the session, and their topics remain: omit TEMP"),
    (
        "TEMPORARY",
        "definitions always end with the session, and their topics remain: omit TEMPORARY",
    ),
    (
        "TOPIC",
        "use CREATE STREAM name (column type, ...) WITH (partitions = 1), or `wellhead topic \
         create`",
    ),
];
/// Column constraints, which a topic cannot enforce.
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
        Err(self.unexpected(format!("expected STREAM or TABLE after {after}{other}")))
    }

    /// Parses the statement after the keyword CREATE.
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
                    "CREATE ... AS SELECT takes its columns from the query: omit the column list",
                ));
            }
            if kind == Kind::GlobalTable {
                return Err(self.unexpected(
                    "a global table is read from a topic and cannot be defined by a query",
                ));
            }
            return Ok(Statement::CreateAs {
                kind,
                name,
                if_not_exists,
                with,
                query: self.query()?,
            });
        }
        // A format with a schema can supply the columns.
        let columns = match columns {
            Some(c) => c,
            None if with.iter().any(|(n, _)| n == "format") => Vec::new(),
            None => {
                return Err(self.unexpected(format!(
                    "expected the columns of {name} in parentheses, or AS SELECT"
                )));
            }
        };
        if kind != Kind::Stream && !columns.iter().any(|c| c.key) {
            return Err(self.unexpected(format!(
                "a table needs a key: write KEY after the type of a column of {name}"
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
                    return Err(self.unexpected("expected KEY"));
                }
                columns.push(Column { name, ty, key });
            }
            if let Some(word) = CONSTRAINTS.iter().find(|w| self.at_word(w)) {
                return Err(self.unexpected(format!(
                    "the constraint {word} is not supported: a column has a name, a type and \
                     optionally KEY"
                )));
            }
            if !self.accept_token(&Token::Comma) {
                self.expect_token(&Token::RParen)?;
                return Ok(columns);
            }
        }
    }
    /// Parses the list of `PRIMARY KEY (a, b)`, which follows the columns.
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
                        .error(at, format!("there is no column {name} before PRIMARY KEY")));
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

    pub fn options(&mut self) -> Result<Options> {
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
                    .error(at, format!("the option {name} must be a constant, not {e}")));
            };
            if found.iter().any(|(n, _)| *n == name) {
                return Err(self.source.error(at, format!("the option {name} is given twice")));
            }
            found.push((name, value));
        }
        Ok(found)
    }
}
