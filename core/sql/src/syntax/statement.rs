//! Statements.

use super::{Change, Query};
use crate::{Position, Postgres, SqlType};
use std::fmt;
use wellhead_expr::expr::Scalar;

/// One statement of a script.
#[derive(Clone, Debug)]
pub struct Parsed {
    pub statement: Statement,
    /// Empty unless the grammar is that of a cluster, which stores it.
    pub text: String,
    pub position: Position,
}

impl Parsed {
    /// Its text, after the whitespace that gives it its position in the script.
    pub fn positioned_text(&self) -> String {
        positioned(&self.text, self.position)
    }
}

/// Pads a text so that it starts at a position.
pub fn positioned(text: &str, at: Position) -> String {
    let padding = |with: &str, position: u64| with.repeat(position.saturating_sub(1) as usize);
    padding("\n", at.line) + &padding(" ", at.column) + text
}

#[derive(Clone, Debug)]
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
    CreatePipeline(CreatePipeline),
    DropPipeline {
        name: String,
        if_exists: bool,
        cascade: bool,
    },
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
    Change(Box<Change>),
    /// `definition` is the text of the column's name and type.
    AddColumn {
        table: String,
        column: String,
        definition: String,
        if_not_exists: bool,
    },
    /// `ALTER kind name OWNER TO owner`. No owner stands for CURRENT_USER.
    AlterOwner {
        /// As the statement has it, in lower case, such as `materialized view`.
        kind: &'static str,
        name: String,
        if_exists: bool,
        owner: Option<String>,
    },
    /// DROP on a connection, which also deletes a topic that its CREATE has made.
    DropWithData {
        /// It is DROP VIEW without MATERIALIZED, which must delete no rows.
        is_plain_view: bool,
        kind: Kind,
        name: String,
        if_exists: bool,
        delete_topic: bool,
        cascade: bool,
    },
    /// A connection's SET, with the settings that result.
    Set(Postgres),
    /// CREATE TEMPORARY, with its `Create` or the `Replace` of one. Only its connection knows it.
    Temporary(Box<Statement>),
    /// Only the grammar of PostgreSQL's protocol has it.
    Session(super::Command),
}

impl Statement {
    /// The statement inside OR REPLACE or CREATE QUERY, or else itself.
    pub fn body(&self) -> &Statement {
        match self {
            Statement::Replace(inner) | Statement::NamedInsert(_, inner) => inner.body(),
            other => other,
        }
    }

    /// The query that it runs, stores or explains.
    pub fn query(&self) -> Option<&Query> {
        match self.body() {
            Statement::CreateAs { query, .. }
            | Statement::Insert { query, .. }
            | Statement::Select(query)
            | Statement::Explain(query)
            | Statement::OneOff { query, .. } => Some(query),
            _ => None,
        }
    }

    /// The stream, table or view that it creates.
    pub fn created_name(&self) -> Option<&str> {
        match self.body() {
            Statement::Create { name, .. } | Statement::CreateAs { name, .. } => Some(name),
            _ => None,
        }
    }

    /// The options of the stream or table that it creates, also under EXPLAIN.
    pub fn relation_options(&self) -> &[(String, Scalar)] {
        match self.body() {
            Statement::DryRun(inner) | Statement::Temporary(inner) => inner.relation_options(),
            Statement::Create { with, .. } | Statement::CreateAs { with, .. } => with,
            _ => &[],
        }
    }

    /// Whether it declares Debezium's JSON without columns, which the topic's records then supply.
    pub fn infers_columns(&self) -> bool {
        let Statement::Create { columns, with, .. } = self.body() else { return false };
        let format = match with.iter().find(|(name, _)| name == "format") {
            Some((_, Scalar::String(format))) => format.to_ascii_lowercase(),
            _ => return false,
        };
        columns.is_empty() && matches!(&*format, "debezium" | "debezium_json" | "debezium-json")
    }

    /// The option [`option::DECLARATION`].
    pub fn declaration(&self) -> Option<&str> {
        match self.relation_options().iter().find(|(name, _)| name == option::DECLARATION) {
            Some((_, Scalar::String(text))) => Some(text),
            _ => None,
        }
    }

    /// Whether it has a result, and changes nothing in the cluster.
    pub fn is_read(&self) -> bool {
        use Statement as S;
        matches!(
            self,
            S::OneOff { .. }
                | S::Select(_)
                | S::Explain(_)
                | S::Show(_)
                | S::Describe(_)
                | S::ShowSinks
                | S::ExplainStored(_)
                | S::ExplainScript(_)
                | S::DryRun(_)
        )
    }

    /// Whether only the cluster's catalog executes it.
    pub fn needs_server(&self) -> bool {
        use Statement as S;
        matches!(
            self,
            S::CreateSink(_)
                | S::DropSink { .. }
                | S::ShowSinks
                | S::Pause(_)
                | S::Resume(_)
                | S::Recover { .. }
                | S::ExplainStored(_)
                | S::DryRun(_)
                | S::ExplainScript(_)
                | S::NamedInsert(..)
                | S::CreatePipeline(_)
                | S::DropPipeline { .. }
                | S::Change(_)
                | S::AddColumn { .. }
                | S::AlterOwner { .. }
                | S::DropWithData { .. }
        )
    }
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CreateQuery {
    pub name: String,
    pub replace: bool,
    pub if_not_exists: bool,
    pub with: Options,
}

/// Several statements that run as one stored query.
#[derive(Clone, Debug)]
pub struct CreatePipeline {
    pub name: String,
    pub replace: bool,
    pub if_not_exists: bool,
    pub with: Options,
    /// Each is a view, or a CREATE ... AS. They have no texts of their own.
    pub statements: Vec<Parsed>,
}

/// What a stored query or sink is to do about records that have failed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum RecoveryAction {
    /// `SKIP 'record' IN name`.
    Skip(String),
    /// `REPLAY name`.
    Replay,
}

#[derive(Clone, Debug)]
pub struct Column {
    pub name: String,
    pub ty: SqlType,
    pub key: bool,
    /// It is declared as `timestamptz`.
    pub is_instant: bool,
}

impl Column {
    pub fn new(name: String, ty: SqlType, key: bool) -> Column {
        Column { name, ty, key, is_instant: false }
    }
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
    /// It is a table to its author, also if it only appends: CREATE MATERIALIZED VIEW, or CREATE
    /// TABLE without a key.
    pub const MATERIALIZED: &str = "MATERIALIZED";
    /// The column list with its constraints, for [`crate::parse::parse_constraints`].
    pub const DECLARATION: &str = "DECLARATION";
    pub const ALL: [&str; 6] =
        [QUERY, COLUMNS, EVENT_TIME, WATERMARK_DELAY_MS, MATERIALIZED, DECLARATION];
}
