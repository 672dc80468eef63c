//! Deletes the rows whose keys the topic no longer has, after their tombstones have expired unread.
//!
//! The topic's keys go into a temporary table, so their number does not depend on the sink's
//! memory. A table does not record who wrote a row. So the deleted ones are kept in
//! `wellhead_sink_removed`.

use super::changes::{Change, Changes, Operation};
use super::failures::OWN;
use super::schema;
use super::session::{ROW_ERRORS, ROW_REJECTED, Session};
use super::table::{Attributes, Table};
use crate::target::{Checkpoint, NextRows};
use wellhead_base::Result;

const KEYS: &str = "pg_temp.wellhead_sink_keys";

/// Warns instead if PostgreSQL refuses, as for a missing privilege or a foreign key.
pub fn delete_vanished_rows(
    session: &mut Session,
    table: &Table,
    attributes: &Attributes,
    topic: NextRows<'_>,
    next: &mut Checkpoint,
) -> Result<()> {
    let removed = table.sibling("removed");
    let outcome = session.savepoint(|session| {
        let create = format!(
            "CREATE TABLE IF NOT EXISTS {removed}
             (removed_at timestamptz DEFAULT now(), target text, topic text, data text)"
        );
        schema::create_if_missing(session, &removed, &create)?;
        let key_columns = table.typed_names(&table.key, attributes);
        session.script(&format!("CREATE TEMP TABLE {KEYS} ({key_columns}) ON COMMIT DROP"))?;
        let insert = format!(
            "INSERT INTO {KEYS} SELECT DISTINCT * FROM json_to_recordset($1::json) r({key_columns})"
        );
        while let Some(rows) = topic()? {
            let mut changes = Changes::default();
            changes.append(table, attributes, &rows, true);
            changes.valid.retain(|change| change.operation != Operation::Delete);
            insert_keys(session, &insert, &changes.valid)?;
        }
        session.script(&format!("ANALYZE {KEYS}"))?;
        delete_other_keys(session, table, &key_columns)
    })?;
    match outcome {
        Ok(0) => {}
        Ok(rows) => next.warn(&format!(
            "tombstones of {} have expired unread, so the sink moved {rows} row(s) that the topic \
             no longer has to {removed}",
            table.topic
        )),
        Err(e) if ROW_ERRORS.contains(&e.code) => {
            next.warn_of_deleted_rows(&format!("of an error from {}", e.message()));
        }
        Err(e) => return Err(e),
    }
    Ok(())
}

/// Leaves out the keys that the columns cannot hold, because no row has them.
fn insert_keys(session: &mut Session, sql: &str, changes: &[Change]) -> Result<()> {
    let keys: Vec<_> = changes.iter().filter_map(|c| Some(c.key.clone()? + "}")).collect();
    let keys = format!("[{}]", keys.join(","));
    match session.savepoint(|session| session.query(sql, &[&keys]))? {
        Err(e) if e.code != ROW_REJECTED => Err(e),
        Err(_) if changes.len() > 1 => {
            let mut halves = changes.chunks(changes.len().div_ceil(2));
            halves.try_for_each(|half| insert_keys(session, sql, half))
        }
        _ => Ok(()),
    }
}

/// Also deletes the deferred rows of those keys. Returns the number of the table's deleted rows.
fn delete_other_keys(session: &mut Session, table: &Table, key_columns: &str) -> Result<u64> {
    let [removed, retries] = ["removed", "retries"].map(|which| table.sibling(which));
    let [stored, kept] = ["t.", "k."].map(|prefix| table.names(&table.key, prefix));
    // A key with a null equals no other, so it is compared as text.
    let is_gone = format!(
        "NOT EXISTS (SELECT FROM {KEYS} k WHERE ({stored}) = ({kept}))
         AND NOT EXISTS (SELECT FROM {KEYS} k
             WHERE NOT (ROW({kept}) IS NOT NULL) AND ROW({stored})::text = ROW({kept})::text)"
    );
    if schema::is_usable(session, &retries)? {
        let sql = format!(
            "WITH own AS (SELECT id, key FROM {retries} WHERE {OWN} OFFSET 0)
             DELETE FROM {retries} WHERE id IN (
                 SELECT own.id FROM own, json_to_record((own.key || '}}')::json) t({key_columns})
                 WHERE {is_gone})"
        );
        session.query(&sql, &table.id())?;
    }
    let sql = format!(
        "WITH deleted AS (DELETE FROM {} t WHERE {is_gone} RETURNING to_json(t.*)::text AS data),
         copied AS (INSERT INTO {removed} (target, topic, data) SELECT $1, $2, data FROM deleted)
         SELECT count(*)::text FROM deleted",
        table.qualified
    );
    Ok(session.query(&sql, &table.id())?.concat().parse().unwrap_or(0))
}
