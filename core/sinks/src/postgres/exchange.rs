//! Updates rows that wait for each other's values in a unique column, as two ranks of a Top-N do.
//!
//! PostgreSQL checks a unique index after each row, so no order of updates succeeds. One statement
//! deletes the rows and inserts their new versions instead, with the stored values of the columns
//! that the sink does not write. A foreign key is checked after the statement, but its `ON DELETE`
//! action would run, so a table with such children is left alone.

use super::changes::{Change, Operation, rows_json};
use super::session::Session;
use super::table::{Attributes, Table, list, quote};
use wellhead_base::{Code, Error, Result};

/// Each attempt leaves out the rows that have conflicted in the previous one.
const ATTEMPTS_MAX: usize = 16;
const HAS_DELETE_ACTION: &str = "EXISTS (WITH RECURSIVE tree(id) AS (
        SELECT $1::regclass::oid UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = id)
    SELECT FROM tree JOIN pg_constraint ON confrelid = id WHERE confdeltype <> 'a')";

/// Applies those of the changes to stored rows that are valid together. Their keys must differ.
pub fn apply(
    session: &mut Session,
    table: &Table,
    attributes: &Attributes,
    mut changes: Vec<&Change>,
) -> Result<()> {
    changes.retain(|change| change.operation != Operation::Delete);
    if changes.len() < 2 || session.holds(HAS_DELETE_ACTION, &[&table.qualified])? {
        return Ok(());
    }
    let sql = statement(table, attributes);
    for _ in 0..ATTEMPTS_MAX {
        let mut conflicting = Vec::new();
        let outcome = session.savepoint(|session| {
            conflicting = session.query(&sql, &[&rows_json(changes.iter().copied())])?;
            if conflicting.is_empty() { Ok(()) } else { Err(Error::code(Code::CONFLICT)) }
        })?;
        // After any other error, the rows stay in conflict and are retried later.
        if !outcome.is_err_and(|e| e.code == Code::CONFLICT) {
            break;
        }
        let mut indexes: Vec<usize> = conflicting.iter().filter_map(|i| i.parse().ok()).collect();
        indexes.sort_unstable();
        let kept = changes.into_iter().enumerate().filter(|c| indexes.binary_search(&c.0).is_err());
        changes = kept.map(|(_, change)| change).collect();
        if changes.len() < 2 {
            break;
        }
    }
    Ok(())
}

/// Returns the indexes of the rows that it has deleted and could not insert again. The array makes
/// the deletion finish before the first insertion.
fn statement(table: &Table, attributes: &Attributes) -> String {
    let name = &table.qualified;
    let columns = |prefix: &str| {
        let stored = attributes.iter().filter(|(_, attribute)| !attribute.is_generated);
        list(stored.map(|(name, _)| format!("{prefix}{}", quote(name))))
    };
    let [stored, given, updated] = ["t.", "r.", "(d.updated)."].map(|p| table.names(&table.key, p));
    format!(
        "WITH deleted AS (
             DELETE FROM {name} AS t
             USING json_array_elements($1::json) WITH ORDINALITY AS e(patch, n)
                 CROSS JOIN json_to_record(e.patch) AS r({})
             WHERE ({stored}) = ({given})
             RETURNING json_populate_record(t.*, e.patch) AS updated, e.n),
         inserted AS (
             INSERT INTO {name} AS t ({}) OVERRIDING SYSTEM VALUE
             SELECT {} FROM unnest(ARRAY (SELECT updated FROM deleted)) AS p
             ON CONFLICT DO NOTHING RETURNING {stored})
         SELECT (d.n - 1)::text FROM deleted AS d
         WHERE NOT EXISTS (SELECT FROM inserted AS t WHERE ({stored}) = ({updated}))",
        table.typed_names(&table.key, attributes),
        columns(""),
        columns("p."),
    )
}
