//! PostgreSQL's system catalog and system functions.
//!
//! A query that uses them is rewritten into one that the engine can run: each catalog relation
//! becomes a WITH query of literals, and each system function an expression.

mod casts;
mod expressions;
mod functions;
mod objects;
mod queries;
mod relations;
mod rows;
mod syntax;
#[cfg(test)]
mod tests;

use crate::types::PgType;
use queries::Rewriter;
use wellhead_base::Result;

/// A stream, table, view or topic that the user may describe.
#[derive(Clone, Debug)]
pub struct Table {
    pub name: String,
    pub kind: TableKind,
    pub columns: Vec<Column>,
    /// The columns of the primary key, if it has one.
    pub key: Vec<String>,
    /// The condition of each CHECK, as it was written.
    pub checks: Vec<String>,
}

/// A stream or a topic counts as a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableKind {
    Table,
    View,
    MaterializedView,
}

#[derive(Clone, Debug)]
pub struct Column {
    pub name: String,
    pub ty: PgType,
    pub is_nullable: bool,
    pub default: Option<String>,
}

/// What the catalog shows of a session.
pub trait Context {
    /// Asks the cluster, so call it at most once, and only if the query needs it.
    fn tables(&self) -> Result<Vec<Table>>;
    /// Fails for an unknown name.
    fn setting(&self, name: &str) -> Result<String>;
    fn user(&self) -> &str;
    fn database(&self) -> &str;
    /// The result of `pg_backend_pid()`.
    fn connection_id(&self) -> i32;
}

/// A query of the catalog, in the engine's own terms.
#[derive(Debug, Default)]
pub struct Translation {
    /// One SELECT for a connection. It keeps the placeholders of the original.
    pub sql: String,
    /// Corrections to the first columns of the result.
    pub columns: Vec<ColumnHint>,
    /// The placeholders whose type the engine cannot know, such as `$1::oid[]`, by index from 0.
    pub parameters: Vec<(usize, PgType)>,
    /// The calls of `set_config`: a name, a value, and whether it ends with the transaction.
    pub settings: Vec<(String, String, bool)>,
}

#[derive(Clone, Debug, Default)]
pub struct ColumnHint {
    pub name: Option<String>,
    /// It applies only if the engine's type is its [`PgType::widest`].
    pub ty: Option<PgType>,
}

/// None unless the statement is a query that uses the catalog or a system function.
pub fn translate(statement: &str, context: &dyn Context) -> Result<Option<Translation>> {
    if !may_use_catalog(statement) {
        return Ok(None);
    }
    match syntax::parse_query(statement) {
        Some(query) => Rewriter::new(context).translate(query, statement),
        None => Ok(None),
    }
}

/// A scan of words, which spares ordinary statements the parser.
fn may_use_catalog(statement: &str) -> bool {
    const WORDS: [&str; 4] = ["information_schema", "regclass", "regtype", "regnamespace"];
    syntax::words(statement).any(|word| {
        let mut known = WORDS.iter().chain(&functions::KEYWORDS).chain(&functions::UNPREFIXED);
        word.get(..3).is_some_and(|prefix| prefix.eq_ignore_ascii_case("pg_"))
            || known.any(|name| name.eq_ignore_ascii_case(word))
    })
}
