//! PostgreSQL's system catalog: its types, the relations of `pg_catalog` and `information_schema`,
//! and their rows. The binder reads them like tables, and has the system functions.
//!
//! A session attaches a [`System`] to each one-off query that may need it, so a stored query never
//! depends on who runs it.

pub(crate) mod names;
pub(crate) mod objects;
pub(crate) mod relations;
pub(crate) mod rows;
#[cfg(test)]
mod tests;
pub mod types;

use crate::syntax::Query;
use crate::typing::postgres::Target;
use objects::TableObject;
use relations::Relation;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};

/// The words with which a query needs the tables, although it reads no relation that has them.
const WORDS_OF_TABLES: [&str; 5] =
    ["regclass", "to_regclass", "pg_table_is_visible", "pg_get_constraintdef", "pg_get_indexdef"];

/// A stream, table, view or topic that the user may describe.
#[derive(Clone, Debug, PartialEq)]
pub struct Table {
    pub name: String,
    pub kind: TableKind,
    pub columns: Vec<Column>,
    /// The columns of a declared primary key.
    pub key: Vec<String>,
    /// The condition of each CHECK, as it was written.
    pub checks: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableKind {
    Table,
    Stream,
    /// A topic with a stored schema, which nothing declares.
    Topic,
    View,
    MaterializedView,
}

impl TableKind {
    pub fn name(self) -> &'static str {
        match self {
            TableKind::Table => "table",
            TableKind::Stream => "stream",
            TableKind::Topic => "topic",
            TableKind::View => "view",
            TableKind::MaterializedView => "materialized view",
        }
    }

    /// To PostgreSQL's tools, a stream or a topic is a table.
    fn is_table(self) -> bool {
        !matches!(self, TableKind::View | TableKind::MaterializedView)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Column {
    pub name: String,
    pub target: Target,
    pub is_nullable: bool,
    pub default: Option<String>,
}

/// A session of PostgreSQL's protocol.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Login {
    pub user: String,
    pub database: String,
    /// The result of `pg_backend_pid()`.
    pub id: i32,
    /// By their names in lower case.
    pub settings: BTreeMap<String, String>,
}

/// What the catalog shows to one query.
#[derive(Debug, PartialEq)]
pub struct System {
    /// None on any other connection, which has no user name and no settings to show.
    pub(crate) login: Option<Arc<Login>>,
    /// Empty unless the query needs them.
    pub(crate) tables: Vec<TableObject>,
}

impl System {
    /// A copy of the query that can read the catalog. None if it names no part of it.
    pub fn attach(
        query: &Query,
        login: Option<&Arc<Login>>,
        list_tables: impl FnOnce() -> Result<Vec<Table>>,
    ) -> Result<Option<Query>> {
        let is_system = |name: &str| Relation::find(name).is_some();
        for read in query.relations.iter().filter(|read| !is_system(&read.name)) {
            if read.name.to_ascii_lowercase().starts_with("information_schema.") {
                let why = format!(
                    "there is no table {}: Wellhead has only a part of PostgreSQL's catalog, such as \
                     pg_class and information_schema.columns",
                    read.name
                );
                return Err(read.position.annotate(&Error::sql(SqlState::UndefinedTable, why)));
            }
        }

        let text = &query.annotations;
        let mut relations = query.relations.iter().filter_map(|read| Relation::find(&read.name));
        let uses_words = text.words.keys().any(|word| crate::bind::is_system_word(word));
        if !uses_words && relations.clone().next().is_none() {
            return Ok(None);
        }
        let needs_tables = relations.any(Relation::lists_tables)
            || WORDS_OF_TABLES.iter().any(|word| text.mentions(word) > 0);
        let tables = objects::numbered(if needs_tables { list_tables()? } else { Vec::new() });

        let mut query = query.clone();
        query.relations.retain(|read| !is_system(&read.name));
        query.annotations.system = Some(Arc::new(System { login: login.cloned(), tables }));
        Ok(Some(query))
    }

    /// It appears as the owner of everything.
    pub(crate) fn user(&self) -> &str {
        self.login.as_ref().map_or("wellhead", |login| &login.user)
    }

    pub(crate) fn database(&self) -> &str {
        self.login.as_ref().map_or("wellhead", |login| &login.database)
    }
}
