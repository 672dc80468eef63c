//! The rows that PostgreSQL has refused.
//!
//! A row that failed on the database's state, such as a missing partition or parent, is deferred to
//! `wellhead_sink_retries`. The sink does not wait at it, because the parent may follow in the same
//! topic, or never come. Other rows are dead letters in `wellhead_sink_rejected`.
//!
//! A deferred row is retried after a quarter of its age, at most 5 minutes. A newer row of its key
//! replaces it. Rows that conflict with others are retried together, because they may wait for each
//! other's values.

use super::changes::{Change, Operation, keys_json};
use super::schema;
use super::session::{CONFLICT_PATTERN, Session};
use super::table::Table;
use crate::policy::Policy;
use crate::target::{Checkpoint, shorten};
use std::collections::BTreeMap;
use wellhead_base::{Code, Result};

/// After this time, a deferred row becomes a dead letter.
const RETRY_PERIOD: &str = "7 days";
/// The delay is a quarter of the row's age, up to this.
const RETRY_DELAY_MAX: &str = "5 minutes";
/// Selects the rows of the sink whose [`Table::id`] is the first two parameters.
pub const OWN: &str = "target = $1 AND topic = $2";

/// Under a publication of all tables, no row can be deleted without a replica identity.
pub fn create_rejected(session: &mut Session, table: &Table) -> Result<()> {
    let rejected = table.sibling("rejected");
    let create = format!(
        "CREATE TABLE IF NOT EXISTS {rejected} (rejected_at timestamptz DEFAULT now(), target text,
             topic text, record_partition integer, record_offset bigint, deleted boolean, data text,
             reason text);
         ALTER TABLE {rejected} REPLICA IDENTITY FULL"
    );
    schema::create_if_missing(session, &rejected, &create)
}

fn try_create_retries(session: &mut Session, table: &Table) -> Result<bool> {
    let retries = table.sibling("retries");
    let create = format!(
        "CREATE TABLE IF NOT EXISTS {retries} (target text, topic text, record_partition integer,
             record_offset bigint, operation text, key text, has_null_key boolean, data text,
             reason text, deferred_at timestamptz, retry_at timestamptz,
             id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY);
         CREATE INDEX ON {retries} (target, topic, retry_at, id);
         CREATE INDEX ON {retries} USING hash (key)"
    );
    schema::try_create(session, &retries, &create)
}

pub fn cause(table: &Table, change: &Change, reason: &str) -> String {
    let Change { partition, offset, .. } = change;
    format!("{} [{partition}] at offset {offset} was rejected: {}", table.topic, shorten(reason))
}

pub fn reject(
    session: &mut Session,
    table: &Table,
    change: &Change,
    reason: &str,
    next: &mut Checkpoint,
) -> Result<()> {
    let (rejected, Change { partition, offset, data, .. }) = (table.sibling("rejected"), change);
    (next.written, next.rejected) = (next.written - 1, next.rejected + 1);
    next.record_dropped(1, &format!("{}; see {rejected}", cause(table, change, reason)));
    let is_delete = change.operation == Operation::Delete;
    let sql = format!(
        "INSERT INTO {rejected}
         VALUES (DEFAULT, $1, $2, {partition}, {offset}, {is_delete}, $3, $4)"
    );
    session.query(&sql, &[&table.name, &table.topic, data, reason]).map(drop)
}

/// Without the privileges for the table of retries, the sink waits at these rows.
pub fn defer(
    session: &mut Session,
    table: &Table,
    policy: &Policy,
    failed: &[(&Change, String)],
    next: &mut Checkpoint,
) -> Result<()> {
    let Some((change, reason)) = failed.first() else { return Ok(()) };
    let (retries, cause) = (table.sibling("retries"), cause(table, change, reason));
    if !try_create_retries(session, table)? {
        let message = format!(
            "{cause}; to continue past it, the sink must be able to create and change {retries}"
        );
        return Err(policy.suggest_skip(Code::FAIL, change.partition, change.offset, &message));
    }
    next.written -= failed.len() as u64;
    next.deferred += failed.len() as u64;
    next.deferral_cause = Some(format!("{cause}; the sink retries the rows in {retries}"));
    let sql = format!(
        "INSERT INTO {retries}
         SELECT $1, $2, record_partition, record_offset, operation, key, has_null_key, data,
             e ->> 1, since, now() + least((now() - since) / 4, '{RETRY_DELAY_MAX}')
         FROM json_array_elements($3::json) e, json_populate_record(NULL::{retries}, e -> 0),
             coalesce(deferred_at, now()) AS since"
    );
    let rows = serde_json::to_string(failed).expect("plain data");
    session.query(&sql, &[&table.name, &table.topic, &rows]).map(drop)
}

/// Removes the deferred changes that are due, and those that must precede one of the `newer` ones.
pub fn take_retries(
    session: &mut Session,
    table: &Table,
    newer: &[Change],
    rows_max: usize,
    bytes_max: usize,
) -> Result<Vec<Change>> {
    let retries = table.sibling("retries");
    let conflicts = format!("FROM {retries} WHERE {OWN} AND reason ~ '{CONFLICT_PATTERN}'");
    let sql = format!(
        "DELETE FROM {retries} WHERE id = ANY (ARRAY (
             SELECT id FROM (
                 SELECT id, sum(octet_length(data)) OVER (ORDER BY retry_at, id)
                     - octet_length(data) AS bytes_before
                 FROM {retries} WHERE {OWN} AND retry_at <= now()
                 ORDER BY retry_at, id LIMIT {rows_max}) due
             WHERE bytes_before < {bytes_max}
             UNION SELECT id FROM (
                 SELECT id, sum(octet_length(data)) OVER (ORDER BY deferred_at DESC, id) AS bytes
                 {conflicts} AND EXISTS (SELECT {conflicts} AND retry_at <= now())
                 ORDER BY deferred_at DESC, id LIMIT {rows_max}) conflicts
             WHERE bytes < {bytes_max}
             UNION SELECT id FROM {retries}
             WHERE {OWN} AND key IN (SELECT json_array_elements_text($3::json))))
         RETURNING *, now() - deferred_at > '{RETRY_PERIOD}' AS is_last_attempt"
    );
    let mut changes: Vec<Change> =
        session.rows(&sql, &[&table.name, &table.topic, &keys_json(newer)])?;
    changes.sort_by_key(|change| (change.partition, change.offset));
    Ok(changes)
}

/// The sink's rows in `retries` or `rejected`, from which users may delete. None without access.
pub fn count(session: &mut Session, table: &Table, which: &str) -> Result<Option<u64>> {
    let name = table.sibling(which);
    if !schema::is_usable(session, &name)? {
        return Ok(None);
    }
    let counted =
        session.query(&format!("SELECT count(*)::text FROM {name} WHERE {OWN}"), &table.id())?;
    Ok(counted.concat().parse().ok())
}

/// Defers the dead letters of a sink without a key, so that they are tried again.
pub fn replay(session: &mut Session, table: &Table, next: &mut Checkpoint) -> Result<()> {
    let [rejected, retries] = ["rejected", "retries"].map(|which| table.sibling(which));
    if !schema::is_usable(session, &rejected)? || !try_create_retries(session, table)? {
        next.warn(&format!("a replay needs the privileges to change {rejected} and {retries}"));
        return Ok(());
    }
    let sql = format!(
        "WITH letters AS (DELETE FROM {rejected} WHERE {OWN} AND NOT deleted RETURNING *),
         moved AS (INSERT INTO {retries}
             SELECT $1, $2, record_partition, record_offset, 'upsert', NULL, false, data,
                 min(reason), now(), now()
             FROM letters GROUP BY record_partition, record_offset, data ORDER BY 3, 4)
         SELECT count(*)::text FROM letters"
    );
    let moved = session.query(&sql, &table.id())?.concat().parse().unwrap_or(0);
    next.dropped = next.dropped.saturating_sub(moved);
    Ok(())
}

/// Deletes the failures from these offsets on, which the sink is about to read again.
pub fn forget(
    session: &mut Session,
    table: &Table,
    offsets: &BTreeMap<i32, i64>,
    next: &mut Checkpoint,
) -> Result<()> {
    let offsets = serde_json::to_string(offsets).expect("plain data");
    let mut delete = |which| -> Result<u64> {
        let name = table.sibling(which);
        if !schema::is_usable(session, &name)? {
            return Ok(0);
        }
        let sql = format!(
            "WITH deleted AS (DELETE FROM {name} WHERE {OWN}
                 AND record_offset >= ($3::jsonb ->> record_partition::text)::bigint RETURNING 1)
             SELECT count(*)::text FROM deleted"
        );
        Ok(session
            .query(&sql, &[&table.name, &table.topic, &offsets])?
            .concat()
            .parse()
            .unwrap_or(0))
    };
    delete("retries")?;
    // After a recreation, a dead letter may be the only copy of a record of the old topic.
    if next.former_topic_id.is_none() {
        next.dropped = next.dropped.saturating_sub(delete("rejected")?);
    }
    Ok(())
}

/// Follows a table that was renamed.
pub fn rename(session: &mut Session, table: &Table, former: &str) -> Result<()> {
    for name in ["rejected", "retries"].map(|which| table.sibling(which)) {
        if session.holds("has_table_privilege(to_regclass($1), 'UPDATE')", &[&name])? {
            let sql = format!("UPDATE {name} SET target = $3 WHERE {OWN}");
            session.query(&sql, &[former, &table.topic, &table.name])?;
        }
    }
    Ok(())
}
