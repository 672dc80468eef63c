//! Buffers rows as the JSON objects that PostgreSQL's `json_to_recordset` reads.

use super::table::{Attributes, Table};
use super::values::{self, Syntax};
use crate::rows::Rows;
use serde::{Deserialize, Serialize};
use std::collections::{HashMap, HashSet};
use wellhead_formats::format::write_json_text;

/// The changes of one commit, in the order in which they were read.
#[derive(Default)]
pub struct Changes {
    pub valid: Vec<Change>,
    /// Changes that no statement can express, with the reason.
    pub invalid: Vec<(Change, &'static str)>,
    pub memory_bytes: usize,
    /// The partition and offset of the last row whose value was altered, and how.
    pub altered: Option<(i32, i64, &'static str)>,
}

/// The fields are named as the columns of the table of retries.
#[derive(Clone, Serialize, Deserialize)]
pub struct Change {
    #[serde(rename = "record_partition")]
    pub partition: i32,
    #[serde(rename = "record_offset")]
    pub offset: i64,
    #[serde(skip)]
    pub timestamp_ms: i64,
    pub operation: Operation,
    /// The beginning of `data` with the key columns. None if the sink has no key.
    pub key: Option<String>,
    pub has_null_key: bool,
    /// A JSON object. If it has a name twice, the last value counts.
    pub data: String,
    /// When the first attempt failed, if this is a retry.
    pub deferred_at: Option<String>,
    #[serde(default)]
    pub is_last_attempt: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    Upsert,
    /// An upsert in which the missing columns keep their stored values.
    Patch,
    Delete,
}

impl Changes {
    pub fn append(&mut self, table: &Table, attributes: &Attributes, rows: &Rows, strict: bool) {
        let syntax =
            |i: usize| attributes.get(&table.columns[i].name).map_or(&Syntax::Text, |a| &a.syntax);
        let syntaxes: Vec<&Syntax> = (0..table.columns.len()).map(syntax).collect();
        let (value_columns, has_key, mut json) =
            (table.value_columns(), !table.key.is_empty(), Vec::new());

        for (row, record) in rows.metadata.iter().enumerate() {
            let write = |i: usize, json: &mut Vec<u8>| {
                json.push(if json.is_empty() { b'{' } else { b',' });
                write_json_text(&table.columns[i].name, json);
                json.push(b':');
                values::write(&table.columns[i].ty, syntaxes[i], &rows.columns[i], row, json);
            };

            json.clear();
            table.key.iter().for_each(|i| write(*i, &mut json));
            let (key_end, mut operation) = (json.len(), Operation::Upsert);
            for &i in &value_columns {
                if has_key && values::is_unavailable(&table.columns[i].ty, &rows.columns[i], row) {
                    operation = Operation::Patch;
                    self.altered = Some((rows.partition, record.offset, PLACEHOLDER_SKIPPED));
                } else {
                    write(i, &mut json);
                }
            }
            json.push(b'}');

            // A replacement in the key could merge two rows.
            if !strict && values::replace_nul(&mut json[key_end..]) {
                self.altered = Some((rows.partition, record.offset, NUL_REPLACED));
            }

            let data = std::str::from_utf8(&json).expect("JSON is UTF-8");
            let null_keys = table.key.iter().filter(|i| rows.columns[**i].is_null(row)).count();
            let change = Change {
                partition: rows.partition,
                offset: record.offset,
                timestamp_ms: record.timestamp_ms,
                operation: if record.is_tombstone { Operation::Delete } else { operation },
                key: has_key.then(|| data[..key_end].to_owned()),
                has_null_key: null_keys > 0,
                data: data.to_owned(),
                deferred_at: None,
                is_last_attempt: false,
            };
            self.memory_bytes += change.memory_bytes();

            // A null is a group of its own, unless it stands for a key that the record lacks.
            let lacks_key = if table.is_stream {
                null_keys == table.key.len() || record.is_tombstone
            } else {
                !record.has_key
            };
            if change.has_null_key && lacks_key {
                self.invalid.push((change, "a key column is null"));
            } else if record.is_tombstone && !has_key {
                self.invalid.push((change, "it is a tombstone, and the sink has no key"));
            } else {
                self.valid.push(change);
            }
        }
    }

    /// Discards a partition's changes from `offset` on, and returns their number.
    pub fn truncate(&mut self, partition: i32, offset: i64) -> u64 {
        let is_kept = |change: &Change| change.partition != partition || change.offset < offset;
        let before = self.valid.len() + self.invalid.len();
        self.valid.retain(is_kept);
        self.invalid.retain(|(change, _)| is_kept(change));
        (before - self.valid.len() - self.invalid.len()) as u64
    }

    /// Keeps a key's last complete change in each partition, and the patches after it.
    pub fn discard_superseded(&mut self) {
        let mut replaced = HashSet::new();
        let is_needed = self.valid.iter().rev().map(|change| match change.key.as_deref() {
            None => true,
            Some(key) if change.operation == Operation::Patch => {
                !replaced.contains(&(change.partition, key))
            }
            Some(key) => replaced.insert((change.partition, key)),
        });
        let mut is_needed: Vec<bool> = is_needed.collect();
        self.valid.retain(|_| is_needed.pop() == Some(true));
        let invalid = self.invalid.iter().map(|(change, _)| change);
        self.memory_bytes = self.valid.iter().chain(invalid).map(Change::memory_bytes).sum();
    }
}

impl Change {
    fn memory_bytes(&self) -> usize {
        size_of::<Change>() + self.key.as_ref().map_or(0, String::len) + self.data.len()
    }
}

const NUL_REPLACED: &str = "PostgreSQL cannot store U+0000, so it became U+FFFD";
const PLACEHOLDER_SKIPPED: &str = "a column with Debezium's placeholder for an unchanged value \
    keeps its stored value, or is null in a new row; set REPLICA IDENTITY FULL on the source table";

/// Merges each patch with the previous change of its key, so that the last one is complete.
pub fn merge_patches(changes: Vec<Change>) -> Vec<Change> {
    if changes.iter().all(|change| change.operation != Operation::Patch) {
        return changes;
    }
    let (mut merged, mut latest) = (Vec::<Option<Change>>::new(), HashMap::new());
    for mut change in changes {
        if let Some(index) = latest.insert(change.key.clone(), merged.len())
            && change.operation == Operation::Patch
        {
            change.operation = Operation::Upsert;
            if let Some(mut previous) = merged[index].take_if(|c| c.operation != Operation::Delete)
            {
                previous.data.pop();
                change.data = previous.data + "," + &change.data[1..];
                change.operation = previous.operation;
            }
        }
        merged.push(Some(change));
    }
    merged.into_iter().flatten().collect()
}

/// The last change of each key, since one statement cannot update a row twice.
pub fn compact(changes: &[Change]) -> Vec<&Change> {
    let mut seen = HashSet::new();
    let mut kept: Vec<&Change> =
        changes.iter().rev().filter(|c| c.key.as_deref().is_none_or(|k| seen.insert(k))).collect();
    kept.reverse();
    kept
}

/// The JSON array of the changes' rows.
pub fn rows_json<'a>(changes: impl Iterator<Item = &'a Change>) -> String {
    let mut rows = String::from("[");
    for change in changes {
        rows.push_str(if rows.len() > 1 { "," } else { "" });
        rows.push_str(&change.data);
    }
    rows + "]"
}

/// The JSON array of the changes' keys.
pub fn keys_json(changes: &[Change]) -> String {
    let keys: HashSet<&str> = changes.iter().filter_map(|c| c.key.as_deref()).collect();
    serde_json::to_string(&keys).expect("plain data")
}
