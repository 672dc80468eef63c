//! Parses CREATE STREAM, TABLE and VIEW, with their columns and options.

use super::constraints;
use super::cursor::{TokenCursor, quoted};
use super::statement::STORED_ONLY;
use crate::SqlType;
use crate::plan::{arguments, reads_clock};
use crate::syntax::{Column, Constraints, Kind, Options, Query, Statement, option};
use crate::typing::postgres::Target;
use sqlparser::tokenizer::{Location, Token};
use wellhead_base::{Result, SqlState};
use wellhead_expr::expr::text::{DefaultResolver, ExprConverter, nested_type};
use wellhead_expr::expr::{Expr, PSEUDO, Scalar, col};
use wellhead_expr::sql::names;

const CONNECTION_ONLY: &str = "only a connection has temporary declarations";

/// Object types of other databases, each with a hint.
const UNSUPPORTED_OBJECTS: [(&str, &str); 8] = [
    ("SINK", STORED_ONLY),
    ("PIPELINE", STORED_ONLY),
    ("DATABASE", "the cluster is the only database: select it with --bootstrap"),
    ("SCHEMA", "there are no schemas, but topic names may contain dots"),
    ("INDEX", "a table is indexed by its KEY, and there are no other indexes"),
    ("TEMP", CONNECTION_ONLY),
    ("TEMPORARY", CONNECTION_ONLY),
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

/// The text of a computed column, after its expression as a source would evaluate it.
type Computed = (Result<Expr>, String);

/// The list in parentheses after the name of a stream or table.
#[derive(Default)]
pub(super) struct ColumnList {
    pub constraints: Constraints,
    /// The columns of its records.
    stored: Vec<Column>,
    /// All names in order, with the expression and text of each computed column.
    all: Vec<(String, Option<Computed>)>,
    /// The column, delay and position of WATERMARK FOR.
    watermark: Option<(String, i64, Location)>,
    text: String,
}

impl TokenCursor<'_> {
    pub fn accept_view(&mut self) -> bool {
        self.accept("VIEW") || self.accept_all(&["TEMPORARY", "VIEW"])
    }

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
            .map_or_default(|(_, hint)| format!("; {hint}"));
        Err(self.unexpected(format!("expected STREAM or TABLE after {after}{other}")))
    }

    /// Parses the statement after the keyword CREATE.
    pub fn create(&mut self) -> Result<Statement> {
        if self.accept_all(&["OR", "REPLACE"]) {
            return Ok(Statement::Replace(Box::new(self.create_body()?)));
        }
        self.create_body()
    }

    pub(super) fn create_body(&mut self) -> Result<Statement> {
        let view = self.accept_view();
        let materialized = !view && self.accept_all(&["MATERIALIZED", "VIEW"]);
        let mut kind = if view {
            Kind::Stream
        } else if materialized {
            Kind::Table
        } else {
            self.kind("CREATE")?
        };

        let if_not_exists = self.accept("IF");
        if if_not_exists {
            self.expect("NOT")?;
            self.expect("EXISTS")?;
        }
        let name = self.name(if kind == Kind::Stream { "a stream" } else { "a table" })?;

        if view {
            let columns = self.view_columns()?;
            let text = self.view_query(&name, &columns)?.text;
            let with = vec![(option::QUERY.to_owned(), Scalar::String(self.with_clause(&text)))];
            return Ok(Statement::Create { kind, name, if_not_exists, columns: Vec::new(), with });
        }
        if materialized {
            let columns = if self.postgres.is_some() { self.view_columns()? } else { Vec::new() };
            let mut with = self.options()?;
            with.push((option::MATERIALIZED.to_owned(), true.into()));
            let query = self.view_query(&name, &columns)?;
            return Ok(Statement::CreateAs { kind, name, if_not_exists, with, query });
        }

        let start = self.location();
        let columns = if self.accept_token(&Token::LParen) { Some(self.columns()?) } else { None };
        let declaration =
            (self.postgres.is_some() && columns.is_some()).then(|| self.text_since(start));
        let (at, mut with) = (self.location(), self.options()?);
        let has_connector = self.take_connector(&mut with, at)?;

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
            Some(mut list) => {
                // As in Flink's DDL, a table without a primary key is append-only.
                let may_append = has_connector || list.watermark.is_some() || declaration.is_some();
                if may_append && kind == Kind::Table && !list.stored.iter().any(|c| c.key) {
                    kind = Kind::Stream;
                    with.extend(
                        declaration.map(|_| (option::MATERIALIZED.to_owned(), true.into())),
                    );
                }
                if let Some(text) = declaration {
                    let watermark = list.watermark.as_ref().map(|(column, ..)| column.as_str());
                    constraints::fit_types(&mut list.stored, &with, watermark, self.is_application);
                    constraints::check(&list.constraints, &name, &list.stored)?;
                    with.push((option::DECLARATION.to_owned(), self.with_clause(text).into()));
                }
                with.extend(self.column_options(&name, &list)?);
                list.stored
            }
            None if with.iter().any(|(n, _)| n == "format") => Vec::new(),
            None => {
                return Err(self.unexpected(format!(
                    "expected the columns of {name} in parentheses, or AS SELECT"
                )));
            }
        };

        let lacks_key = kind != Kind::Stream && !columns.iter().any(|c| c.key);
        let create = Statement::Create { kind, name: name.clone(), if_not_exists, columns, with };
        if lacks_key && !create.infers_columns() {
            return Err(self.unexpected(format!(
                "a table needs a key: write KEY after the type of a column of {name}"
            )));
        }
        Ok(create)
    }

    /// Removes Flink's option `connector`, and returns whether the options had it.
    fn take_connector(&self, with: &mut Options, at: Location) -> Result<bool> {
        let Some((_, connector)) = with.extract_if(.., |(name, _)| name == "connector").next()
        else {
            return Ok(false);
        };
        if !["kafka", "upsert-kafka"].map(Scalar::from).contains(&connector) {
            let why = format!("the connector {connector} is not supported: declare a topic");
            return Err(self.source.error(at, why).with_state(SqlState::FeatureNotSupported));
        }
        Ok(true)
    }

    /// Parses `[(columns)]`, and quotes them.
    fn view_columns(&mut self) -> Result<Vec<String>> {
        let mut columns = Vec::new();
        if self.accept_token(&Token::LParen) {
            while columns.is_empty() || self.accept_token(&Token::Comma) {
                columns.push(quoted(&self.word("a column")?));
            }
            self.expect_token(&Token::RParen)?;
        }
        Ok(columns)
    }

    /// Parses `AS query`, and gives its columns these names.
    fn view_query(&mut self, name: &str, columns: &[String]) -> Result<Query> {
        const PREFIX: &str = "SELECT * FROM (";
        self.expect("AS")?;
        let (at, query) = (self.location(), self.query()?);
        if columns.is_empty() {
            return Ok(query);
        }

        // The padding keeps the positions of errors.
        let indent = at.column as usize - 1 - if at.line == 1 { PREFIX.len() } else { 0 };
        let padding = "\n".repeat(at.line as usize - 1) + &" ".repeat(indent);
        let rest = format!("{}) AS {} ({})", query.text, quoted(name), columns.join(", "));
        let renamed =
            super::parse_definition(&self.with_clause(&format!("{PREFIX}{padding}{rest}")))?;
        Ok(Query { text: format!("{PREFIX}{rest}"), position: query.position, ..renamed })
    }

    /// The options that carry computed columns and the watermark.
    fn column_options(&self, name: &str, list: &ColumnList) -> Result<Options> {
        let mut options = Vec::new();
        if list.all.len() > list.stored.len() {
            let items = list.all.iter().map(|(name, computed)| match computed {
                Some((_, text)) => format!("{text} AS {}", quoted(name)),
                None => quoted(name),
            });
            let items = items.collect::<Vec<_>>().join(", ");
            let query = format!("SELECT {items} FROM {}", quoted(name));
            options.push((option::QUERY, self.with_clause(&query).into()));
        }
        if let Some((column, delay_ms, at)) = &list.watermark {
            let found = names::find(column, list.all.iter().map(|(name, _)| name.as_str()));
            let time = match found.map(|i| &list.all[i]) {
                None => {
                    return Err(self
                        .source
                        .error(*at, format!("there is no column {column}"))
                        .with_state(SqlState::UndefinedColumn));
                }
                Some((name, None) | (_, Some((Ok(Expr::Col(name)), _)))) => name.clone(),
                Some((_, Some((Ok(e), _)))) if reads_clock(e) => {
                    return Err(self.source.error(*at, "processing time needs no WATERMARK"));
                }
                Some((_, Some((e, _)))) => e.clone()?.to_string(),
            };
            options.push((option::EVENT_TIME, time.into()));
            options.push((option::WATERMARK_DELAY_MS, Scalar::Int(*delay_ms)));
        }
        if !options.is_empty() {
            options.push((option::COLUMNS, list.text.as_str().into()));
        }
        Ok(options.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
    }

    fn expression(&mut self) -> Result<Expr> {
        let e = self.parse_expr()?;
        ExprConverter::new(self.source, &DefaultResolver).expr(&e)
    }

    /// Parses `column AS column [- delay]`, which follows WATERMARK FOR.
    fn watermark(&mut self) -> Result<(String, i64, Location)> {
        let (at, column) = (self.location(), self.word("a column")?);
        self.expect("AS")?;
        let (start, e) = (self.location(), self.expression()?);
        match arguments(&e, "-").unwrap_or(&[e.clone(), 0.into()]) {
            [Expr::Col(c), Expr::Lit(Scalar::Int(ms @ 0..))] if c.eq_ignore_ascii_case(&column) => {
                Ok((column, *ms, at))
            }
            _ => Err(self
                .source
                .error(
                    start,
                    format!(
                        "this WATERMARK is not supported: write {column} - INTERVAL '5' SECOND"
                    ),
                )
                .with_state(SqlState::FeatureNotSupported)),
        }
    }

    /// Parses what follows a column's name. Returns its expression if records do not store it.
    fn column(&mut self, name: &str, list: &mut ColumnList) -> Result<Option<Computed>> {
        if self.accept("AS") {
            let start = self.location();
            let e = ExprConverter::new(self.source, &DefaultResolver).expr(&self.parse_expr()?);
            return Ok(Some((e, self.text_since(start).to_owned())));
        }
        let ((target, is_instant), at) = (self.data_type()?, self.location());
        let ty = target.ty.clone();
        if self.accept("METADATA") {
            let key = if self.accept("FROM") { self.option_name()? } else { name.to_lowercase() };
            self.accept("VIRTUAL");
            let Some((column, own)) = PSEUDO.into_iter().find(|(n, _)| n[1..] == key) else {
                let why = "METADATA can be FROM 'timestamp', 'topic', 'partition' or 'offset'";
                return Err(self.source.error(at, why));
            };
            let is_time = matches!(ty, SqlType::PgTimestamp | SqlType::PgTimestampTz);
            let ty = if is_time { SqlType::Timestamp } else { ty }.physical();
            let e = if own == ty { col(column) } else { col(column).cast(ty) };
            return Ok(Some((Ok(e.clone()), e.to_string())));
        }
        if self.postgres.is_some() {
            let key = self.column_constraints(name, target, &mut list.constraints)?;
            list.stored.push(Column::new(name.to_owned(), ty, key));
            return Ok(None);
        }

        let primary = self.accept("PRIMARY");
        let key = self.accept("KEY");
        if primary && !key {
            return Err(self.unexpected("expected KEY"));
        }
        if primary {
            self.accept_all(&["NOT", "ENFORCED"]);
        }
        list.stored.push(Column { name: name.to_owned(), ty, key, is_instant });
        Ok(None)
    }

    pub(super) fn columns(&mut self) -> Result<ColumnList> {
        let (mut list, start) = (ColumnList::default(), self.location());
        list.constraints.text = self.annotations();
        loop {
            self.accept_constraint_name()?;
            let at = self.location();
            if self.accept_all(&["PRIMARY", "KEY"]) {
                self.primary_key(&mut list.stored)?;
                self.accept_all(&["NOT", "ENFORCED"]);
            } else if self.accept_all(&["WATERMARK", "FOR"]) {
                if list.watermark.replace(self.watermark()?).is_some() {
                    return Err(self.source.error(at, "there can be only one WATERMARK"));
                }
            } else if !self.accept_check(&mut list.constraints)? && !self.at_table_constraint() {
                let name = self.word("a column")?;
                if list.all.iter().any(|(n, _)| *n == name) {
                    return Err(self
                        .source
                        .error(at, format!("there are two columns named \"{name}\""))
                        .with_state(SqlState::DuplicateColumn));
                }
                let computed = self.column(&name, &mut list)?;
                list.all.push((name, computed));
            }
            if let Some(word) = CONSTRAINTS.iter().chain(&["FOREIGN"]).find(|w| self.at_word(w)) {
                let rule = "use PRIMARY KEY, NOT NULL, DEFAULT or CHECK";
                return Err(
                    self.unsupported(format!("the constraint {word} is not supported: {rule}"))
                );
            }
            if !self.accept_token(&Token::Comma) {
                if list.watermark.is_some() || list.all.len() > list.stored.len() {
                    self.text_since(start).clone_into(&mut list.text);
                }
                self.expect_token(&Token::RParen)?;
                return Ok(list);
            }
        }
    }
    fn at_table_constraint(&self) -> bool {
        self.postgres.is_some() && (self.at_word("UNIQUE") || self.at_words(&["FOREIGN", "KEY"]))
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
                        .error(at, format!("there is no column {name} before PRIMARY KEY"))
                        .with_state(SqlState::UndefinedColumn));
                }
            }
            if !self.accept_token(&Token::Comma) {
                return self.expect_token(&Token::RParen);
            }
        }
    }
    /// Also returns whether the type has a time zone.
    pub fn data_type(&mut self) -> Result<(Target, bool)> {
        let at = self.location();
        if nested_type::starts(self.peek(), self.peek_second()) {
            let parsed =
                nested_type::parse_logical(std::iter::repeat_with(|| self.p.next_token().token));
            let mut ty = parsed.map_err(|e| self.source.locate(at, &e))?;
            while self.accept_token(&Token::LBracket) {
                self.expect_token(&Token::RBracket)?;
                ty = SqlType::parse(&format!("{ty}[]"))?;
            }
            return Ok((ty.into(), false));
        }
        let t = self.p.parse_data_type();
        let written = self.parsed(t)?;
        let target = match self.postgres {
            Some(_) => Target::of(&written),
            None => SqlType::from_ast(&written).map(Target::from),
        };
        Ok((target.map_err(|e| self.source.locate(at, &e))?, crate::bind::has_time_zone(&written)))
    }

    /// A word, or a string as in Flink.
    fn option_name(&mut self) -> Result<String> {
        let Token::SingleQuotedString(name) = self.peek().clone() else {
            return Ok(self.word("an option")?.to_ascii_lowercase());
        };
        self.p.advance_token();
        Ok(name.to_ascii_lowercase())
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
            let name = self.option_name()?;
            self.expect_token(&Token::Eq)?;
            let e = self.expression()?;
            let Expr::Lit(value) = e else {
                return Err(self
                    .source
                    .error(at, format!("the option {name} must be a constant, not {e}"))
                    .with_state(SqlState::InvalidParameterValue));
            };
            let (name, value) = match (name.as_str(), value) {
                ("scan.startup.mode", Scalar::String(mode)) => {
                    ("from".to_owned(), mode.trim_end_matches("-offset").into())
                }
                ("key.format", value) => ("key_format".to_owned(), value),
                ("value.format", value) => ("format".to_owned(), value),
                (_, value) => (name, value),
            };
            if found.iter().any(|(n, _)| *n == name) {
                return Err(self.source.error(at, format!("the option {name} is given twice")));
            }
            found.push((name, value));
        }
        Ok(found)
    }
}
