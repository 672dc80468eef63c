//! The released syntax tree.
//!
//! A qualified column is one name, such as `b.price`. The qualifier is required if both sides of a
//! join have the column.

use super::query::ParsedQuery;
use crate::expr::Expr;
use crate::plan::{Emit, How, Window};
use crate::types::Type;
use crate::{Kind, OneOffQuery, Options, Show};

/// A parsed SQL statement.
#[derive(Clone, Debug, PartialEq)]
pub enum Statement {
    /// `CREATE STREAM name (column type [KEY], ...) WITH (...)`: declares a topic's columns.
    Create {
        kind: Kind,
        name: String,
        if_not_exists: bool,
        columns: Vec<Column>,
        with: Options,
    },
    /// `CREATE TABLE name [WITH (...)] AS SELECT ...`: writes a query's results to a topic.
    CreateAs {
        kind: Kind,
        name: String,
        if_not_exists: bool,
        with: Options,
        query: Query,
    },
    /// `CREATE OR REPLACE ...`: discards the previous definition and the rows that its query
    /// produced.
    Replace(Box<Statement>),
    /// `INSERT INTO name SELECT ...`: adds a query's rows to an existing stream.
    Insert {
        into: String,
        query: Query,
    },
    /// `INSERT INTO name (columns) VALUES (...), (...)`. The column list defaults to all columns.
    Values {
        into: String,
        columns: Option<Vec<String>>,
        rows: Vec<Vec<Expr>>,
    },
    /// A query for the streams engine. With EMIT it runs until it is stopped.
    Select(Query),
    /// A one-off query: a SELECT without EMIT, as returned by [`super::parse_script`].
    Ask(OneOffQuery),
    /// Shows a query's plan.
    Explain(Query),
    Show(Show),
    Describe(String),
    /// Stops a running query.
    Terminate(String),
    Drop {
        kind: Kind,
        name: String,
        if_exists: bool,
        delete_topic: bool,
    },
}

/// A column definition in CREATE.
#[derive(Clone, Debug, PartialEq)]
pub struct Column {
    pub name: String,
    pub ty: Type,
    /// Whether the column is part of the record key.
    pub key: bool,
}

/// A parsed continuous query.
#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    pub items: Vec<Item>,
    pub from: From,
    pub joins: Vec<Join>,
    pub filter: Option<Expr>,
    pub group_by: Vec<Expr>,
    pub window: Option<Windowed>,
    pub having: Option<Expr>,
    pub emit: Option<Emit>,
    /// The maximum number of rows.
    pub limit: Option<u64>,
    pub places: QueryPositions,
}

/// The positions of a query's parts, for errors, and its clauses that have no public field.
/// Positions do not affect query equality.
#[derive(Clone, Debug, Default)]
pub struct QueryPositions {
    /// The integers in GROUP BY are constants, not positions.
    pub(super) constant_groups: bool,
    /// None in a query that a program constructed.
    pub(super) parsed: Option<std::sync::Arc<ParsedQuery>>,
}
impl PartialEq for QueryPositions {
    fn eq(&self, other: &QueryPositions) -> bool {
        self.text() == other.text()
    }
}
impl QueryPositions {
    pub(super) fn text(&self) -> Option<&str> {
        self.parsed.as_ref()?.extended_text()
    }
}

/// An item of the select list.
#[derive(Clone, Debug, PartialEq)]
pub enum Item {
    /// `*`, or `a.*`.
    All(Option<String>),
    /// An expression with an optional alias. Aggregates are calls: `count()`, `sum(x)`.
    Expr { expr: Expr, name: Option<String> },
}

/// A stream or table in FROM or JOIN.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct From {
    pub name: String,
    pub alias: Option<String>,
}
impl From {
    /// The name that qualifies its columns: the alias, or else its own name.
    pub fn qualifier(&self) -> &str {
        self.alias.as_deref().unwrap_or(&self.name)
    }
}

/// A JOIN clause.
#[derive(Clone, Debug, PartialEq)]
pub struct Join {
    pub how: How,
    pub with: From,
    /// How many milliseconds the right row may precede and follow the left row.
    pub within: Option<(i64, i64)>,
    pub grace_ms: Option<i64>,
    /// The equalities of ON. Where qualified names show it, the right side comes second.
    pub on: Vec<(Expr, Expr)>,
}

/// The window of a GROUP BY.
#[derive(Clone, Debug, PartialEq)]
pub struct Windowed {
    pub window: Window,
    /// The column of `TUMBLE(column, ...)`; it must be the stream's event time.
    pub time: Option<String>,
    pub grace_ms: Option<i64>,
}
