//! The forms of a statement by which a query is recognized. Their hashes are stored, so they stay
//! those of the released syntax tree.

use super::statement::convert;
use super::stored::Command;
use wellhead_sql::syntax::Statement;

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

fn released(statement: &Statement) -> Option<super::Statement> {
    if let Command::Standard(s) = convert(statement.clone()) { Some(s) } else { None }
}
