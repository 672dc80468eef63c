//! The forms of a statement by which a query is recognized. Their hashes are stored, so they stay
//! those of the released syntax tree.

use super::Query;
use super::statement::convert;
use super::stored::Command;
use wellhead_sql::syntax::{self, Statement};

/// Its SQL in a canonical layout. CREATE QUERY gives its INSERT, and the other statements that need
/// a server give an empty text.
pub fn text(statement: &Statement) -> String {
    match statement {
        Statement::OneOff { query, .. } => query.text.clone(),
        _ => released(statement).map_or_default(|s| s.to_string() + &dialect(statement)),
    }
}

/// What the released tree lacks of a statement in the dialect `postgres`.
fn dialect(statement: &Statement) -> String {
    match statement.body() {
        Statement::CreateAs { query, .. }
        | Statement::Insert { query, .. }
        | Statement::Select(query) => wellhead_sql::clause_of(query.annotations.postgres.as_ref()),
        other => other.declaration().unwrap_or_default().to_owned(),
    }
}

/// Like [`text`] for a CREATE, with the physical types of its columns.
pub fn physical_text(create: &Statement) -> String {
    released(create).map_or_default(|s| format!("{s:#}"))
}

/// A query's tokens, with one spelling for all columns that its joins equate.
pub fn with_merged_join_keys(query: &syntax::Query) -> String {
    Query::of(query.clone()).with_merged_join_keys().join(" ")
}

/// The statement as release 0.2.0 read it, if its GROUP BY has integers. They were constants.
pub fn with_constant_groups(statement: &Statement) -> Option<Statement> {
    let mut statement = statement.clone();
    let (Statement::Insert { query, .. } | Statement::CreateAs { query, .. }) = &mut statement
    else {
        return None;
    };
    query.annotations.constant_groups = true;
    Query::of(query.clone()).group_by_constants().then_some(statement)
}

fn released(statement: &Statement) -> Option<super::Statement> {
    if let Command::Standard(s) = convert(statement.clone()) { Some(s) } else { None }
}
