//! Statements.

use super::Query;
use crate::{Position, SqlType};
use std::fmt;
use wellhead_expr::expr::{Expr, Scalar};

/// One statement of a script.
#[derive(Debug)]
pub struct Parsed {
    pub statement: Statement,
    /// Empty unless the grammar is that of a cluster, which stores it.
    pub text: String,
    pub position: Position,
}

#[derive(Debug)]
pub enum Statement {
    /// Declares a topic's columns, or a view.
    Create {
        kind: Kind,
        name: String,
        if_not_exists: bool,
        columns: Vec<Column>,
        with: Options,
    },
    CreateAs {
        kind: Kind,
        name: String,
        if_not_exists: bool,
        with: Options,
        query: Query,
    },
    Replace(Box<Statement>),
    Insert {
        into: String,
        query: Query,
    },
    Values {
        into: String,
        columns: Option<Vec<String>>,
        rows: Vec<Vec<Expr>>,
    },
    /// A continuous query.
    Select(Query),
    /// A query without EMIT, which may be inside COPY, EXPLAIN or DESCRIBE.
    OneOff {
        query: Query,
        describes: bool,
    },
    Explain(Query),
    Show(Show),
    Describe(String),
    Terminate(String),
    Drop {
        kind: Kind,
        name: String,
        if_exists: bool,
        delete_topic: bool,
    },
    CreateSink(CreateSink),
    DropSink {
        name: String,
        if_exists: bool,
    },
    ShowSinks,
    Pause(String),
    Resume(String),
    Recover {
        name: String,
        action: RecoveryAction,
    },
    /// `EXPLAIN name`.
    ExplainStored(String),
    /// `EXPLAIN CREATE ...` or `EXPLAIN INSERT ...`.
    DryRun(Box<Statement>),
    /// `EXPLAIN SCRIPT`, and the rest of the script after whitespace that keeps its positions.
    ExplainScript(String),
    /// `CREATE QUERY name AS INSERT INTO ... SELECT ...`.
    NamedInsert(CreateQuery, Box<Statement>),
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CreateQuery {
    pub name: String,
    pub replace: bool,
    pub if_not_exists: bool,
    pub with: Options,
}

/// What a stored query or sink is to do about records that have failed.
#[derive(Debug)]
#[non_exhaustive]
pub enum RecoveryAction {
    /// `SKIP 'record' IN name`.
    Skip(String),
    /// `REPLAY name`.
    Replay,
}

#[derive(Debug)]
pub struct Column {
    pub name: String,
    pub ty: SqlType,
    pub key: bool,
}

#[derive(Clone, Debug)]
pub struct CreateSink {
    pub name: String,
    pub replace: bool,
    pub if_not_exists: bool,
    pub from: String,
    pub with: Options,
}

/// The object type that SHOW lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Show {
    Streams,
    Tables,
    Topics,
    Queries,
}

/// The kind of a catalog object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Stream,
    Table,
    /// A table that is fully replicated to every instance, like Kafka Streams' `GlobalKTable`.
    GlobalTable,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Kind::Stream => "STREAM",
            Kind::Table => "TABLE",
            Kind::GlobalTable => "GLOBAL TABLE",
        })
    }
}

/// The options of `WITH (name = value, ...)` in source order, with lowercase names.
pub type Options = Vec<(String, Scalar)>;

/// Options in which CREATE carries its further clauses. Written options are in lowercase.
pub mod option {
    /// The query of a view, or the one that adds a declaration's computed columns.
    pub const QUERY: &str = "QUERY";
    /// The column list as it was written.
    pub const COLUMNS: &str = "COLUMNS";
    pub const EVENT_TIME: &str = "EVENT_TIME";
    pub const WATERMARK_DELAY_MS: &str = "WATERMARK_DELAY_MS";
    /// The logical types that differ from the physical ones, as a JSON object.
    pub const TYPES: &str = "TYPES";
    /// CREATE MATERIALIZED VIEW, whose query decides whether it is a stream or a table.
    pub const MATERIALIZED: &str = "MATERIALIZED";
    pub const ALL: [&str; 6] =
        [QUERY, COLUMNS, EVENT_TIME, WATERMARK_DELAY_MS, TYPES, MATERIALIZED];
}
