//! Deletes the rows that the topic no longer has, after a truncation or expired tombstones.
//!
//! The topic's keys go into a temporary table, so their number does not depend on the sink's
//! memory. A table does not record who wrote a row. So the deleted ones are kept in
//! `wellhead_sink_removed`.

use super::changes::{Change, Changes, Operation};
use super::failures::OWN;
use super::schema;
use super::session::{ROW_ERRORS, ROW_REJECTED, Session};
use super::table::{Attributes, Table, quote};
use crate::target::{Checkpoint, NextRows, RepairCause};
use std::collections::BTreeMap;
use wellhead_base::Result;

const KEYS: &str = "pg_temp.wellhead_sink_keys";

/// Warns instead if PostgreSQL refuses, as for a missing privilege or a foreign key.
pub fn delete_vanished_rows(
    session: &mut Session,
    table: &Table,
    attributes: &Attributes,
    cause: RepairCause,
    topic: NextRows<'_>,
    next: &mut Checkpoint,
) -> Result<()> {
    let outcome = session.savepoint(|session| {
        create_removed(session, table)?;
        let key_columns = table.typed_names(&table.key, attributes);
        session.script(&format!("CREATE TEMP TABLE {KEYS} ({key_columns}) ON COMMIT DROP"))?;
        let insert = format!(
            "INSERT INTO {KEYS} SELECT DISTINCT * FROM json_to_recordset($1::json) r({key_columns})"
        );
        while let Some(rows) = topic(next)? {
            let mut changes = Changes::default();
            changes.append(table, attributes, &rows, true);
            changes.valid.retain(|change| change.operation != Operation::Delete);
            insert_keys(session, &insert, &changes.valid)?;
        }
        session.script(&format!("ANALYZE {KEYS}"))?;
        delete_other_keys(session, table, &key_columns)
    })?;
    match outcome {
        Ok(rows) => warn_of_removal(table, cause, rows, next),
        Err(e) if ROW_ERRORS.contains(&e.code) => {
            next.warn_of_stale_rows(cause, &format!("of an error from {}", e.message()));
        }
        Err(e) => return Err(e),
    }
    Ok(())
}

/// Deletes the appended rows from these offsets on, and returns their number. Warns instead after
/// any error, since the scan of a large table may exceed the statement timeout at every attempt.
pub fn delete_truncated_rows(
    session: &mut Session,
    table: &Table,
    offsets: &BTreeMap<i32, i64>,
    next: &mut Checkpoint,
) -> Result<u64> {
    let Some(columns) = &table.position_columns else { return Ok(0) };
    let [partition, offset] = columns.each_ref().map(|name| quote(name));
    let is_lost =
        |(p, from)| format!("t.{partition}::bigint = {p} AND t.{offset}::bigint >= {from}");
    let is_lost = offsets.iter().map(is_lost).collect::<Vec<_>>().join(" OR ");

    let outcome = session.savepoint(|session| {
        create_removed(session, table)?;
        move_rows(session, table, &is_lost)
    })?;
    let cause = RepairCause::Truncation;
    match &outcome {
        Ok(rows) => warn_of_removal(table, cause, *rows, next),
        Err(e) => next.warn_of_stale_rows(cause, &format!("of an error from {}", e.message())),
    }
    Ok(outcome.unwrap_or(0))
}

fn create_removed(session: &mut Session, table: &Table) -> Result<()> {
    let removed = table.sibling("removed");
    let create = format!(
        "CREATE TABLE IF NOT EXISTS {removed}
         (removed_at timestamptz DEFAULT now(), target text, topic text, data text)"
    );
    schema::create_if_missing(session, &removed, &create)
}

fn warn_of_removal(table: &Table, cause: RepairCause, rows: u64, next: &mut Checkpoint) {
    let event = match cause {
        _ if rows == 0 => return,
        RepairCause::ExpiredTombstones => {
            format!("tombstones of {} have expired unread", table.topic)
        }
        RepairCause::Truncation => format!("{} was truncated", table.topic),
    };
    next.warn(&format!(
        "{event}, so the sink moved {rows} row(s) that the topic no longer has to {}",
        table.sibling("removed")
    ));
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
    let retries = table.sibling("retries");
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
    move_rows(session, table, &is_gone)
}

/// Moves the rows `t` that meet a condition to `wellhead_sink_removed`, and returns their number.
fn move_rows(session: &mut Session, table: &Table, condition: &str) -> Result<u64> {
    let removed = table.sibling("removed");
    let sql = format!(
        "WITH deleted AS (DELETE FROM {} t WHERE {condition} RETURNING to_json(t.*)::text AS data),
         copied AS (INSERT INTO {removed} (target, topic, data) SELECT $1, $2, data FROM deleted)
         SELECT count(*)::text FROM deleted",
        table.qualified
    );
    Ok(session.query(&sql, &table.id())?.concat().parse().unwrap_or(0))
}
