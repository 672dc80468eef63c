//! The version of each row, for a table whose keys may be in several partitions.
//!
//! As in queries, the later offset wins within a partition, and the later timestamp and then the
//! higher partition between them. A deleted key keeps its version, so an older row cannot return.

use super::changes::{Change, keys_json};
use super::schema;
use super::session::Session;
use super::table::Table;
use crate::target::Checkpoint;
use serde::Deserialize;
use std::collections::HashMap;
use wellhead_base::Result;

const KEY_HASH: &str = "sha256(convert_to(key, 'UTF8'))";

#[derive(Deserialize)]
struct Version {
    key: String,
    timestamp_ms: i64,
    record_partition: i32,
}

/// Removes the changes that are older than their key's row, and stores the others' versions.
pub fn retain_latest(
    session: &mut Session,
    table: &Table,
    changes: &mut Vec<Change>,
    next: &mut Checkpoint,
) -> Result<()> {
    let versions = table.sibling("versions");
    let create = format!(
        "CREATE TABLE IF NOT EXISTS {versions} (target text, topic text, key_hash bytea,
             timestamp_ms bigint, record_partition integer, PRIMARY KEY (target, topic, key_hash))"
    );
    if !schema::try_create(session, &versions, &create)? {
        next.warn(&format!(
            "a key in several partitions may get a stale row: allow the sink to create and change \
             {versions}, then REPLAY it"
        ));
        return Ok(());
    }
    let take = format!(
        "DELETE FROM {versions} USING json_array_elements_text($3::json) AS given(key)
         WHERE target = $1 AND topic = $2 AND key_hash = {KEY_HASH}
         RETURNING key, timestamp_ms, record_partition"
    );
    let stored: Vec<Version> =
        session.rows(&take, &[&table.name, &table.topic, &keys_json(changes)])?;
    let mut latest: HashMap<String, (i64, i32)> =
        stored.into_iter().map(|v| (v.key, (v.timestamp_ms, v.record_partition))).collect();
    changes.retain(|change| {
        let version = (change.timestamp_ms, change.partition);
        let old = latest.entry(change.key.clone().unwrap_or_default()).or_insert(version);
        if change.partition == old.1 || version > *old {
            *old = version;
        }
        *old == version
    });
    let store = format!(
        "INSERT INTO {versions} SELECT $1, $2, {KEY_HASH}, (value ->> 0)::bigint, (value ->> 1)::int
         FROM json_each($3::json)"
    );
    let latest = serde_json::to_string(&latest).expect("plain data");
    session.query(&store, &[&table.name, &table.topic, &latest]).map(drop)
}

pub fn forget(session: &mut Session, table: &Table) -> Result<()> {
    let versions = table.sibling("versions");
    if schema::is_usable(session, &versions)? {
        session.query(
            &format!("DELETE FROM {versions} WHERE target = $1 AND topic = $2"),
            &table.id(),
        )?;
    }
    Ok(())
}
