//! The version of each row, for a table whose keys may be in several partitions.
//!
//! As in queries, the later offset wins within a partition, and the later timestamp and then the
//! higher partition between them. A deleted key keeps its version, so an older row cannot return.
//! Whole records are stored, because a backdated one can make another partition's the latest again.
//!
//! The sink starts to use `wellhead_sink_versions`, after one refill, if the topic gains partitions
//! or its keys follow no hash partitioner.

use super::changes::{Change, keys_json};
use super::schema;
use super::session::Session;
use super::table::Table;
use crate::target::Checkpoint;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use wellhead_base::Result;

const KEY_HASH: &str = "sha256(convert_to(key, 'UTF8'))";

#[derive(Deserialize)]
struct Stored {
    key: String,
    records: LastRecords,
}

/// A key's last record in each partition, with its timestamp.
#[derive(Default, Serialize, Deserialize)]
struct LastRecords(Vec<(i64, Change)>);

impl LastRecords {
    fn latest(&self) -> Option<&Change> {
        let latest = self.0.iter().max_by_key(|(timestamp_ms, c)| (*timestamp_ms, c.partition));
        latest.map(|(_, change)| change)
    }

    /// Returns the key's latest record if it is now another one.
    fn insert(&mut self, change: Change) -> Option<Change> {
        let (partition, before) = (change.partition, self.latest().map(|c| c.partition));
        self.0.retain(|(_, old)| old.partition != partition);
        self.0.push((change.timestamp_ms, change));
        self.latest().filter(|c| c.partition == partition || before == Some(partition)).cloned()
    }
}

/// Stores the changes, and replaces them with the changes of their keys' latest records.
pub fn retain_latest(
    session: &mut Session,
    table: &Table,
    changes: &mut Vec<Change>,
    next: &mut Checkpoint,
) -> Result<()> {
    let versions = table.sibling("versions");
    let create = format!(
        "CREATE TABLE IF NOT EXISTS {versions} (target text, topic text, key_hash bytea,
             records json, PRIMARY KEY (target, topic, key_hash))"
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
         RETURNING key, records"
    );
    let stored: Vec<Stored> =
        session.rows(&take, &[&table.name, &table.topic, &keys_json(changes)])?;
    let mut by_key: HashMap<_, _> = stored.into_iter().map(|s| (s.key, s.records)).collect();
    for change in std::mem::take(changes) {
        let records = by_key.entry(change.key.clone().unwrap_or_default()).or_default();
        changes.extend(records.insert(change));
    }
    let store =
        format!("INSERT INTO {versions} SELECT $1, $2, {KEY_HASH}, value FROM json_each($3::json)");
    let by_key = serde_json::to_string(&by_key).expect("plain data");
    session.query(&store, &[&table.name, &table.topic, &by_key]).map(drop)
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
