//! Emit-on-change for a webhook on a table: a row that equals its key's previous one is not sent.
//!
//! The filter is a bounded cache of digests. The row of a key that it does not know is sent.
//!
//! For that, the sink reads the topic from its beginning at each start, and remembers at least
//! 2,048 recent keys per MiB of `memory`. It may post an unchanged row of another key, of one whose
//! previous row was compacted before the start, or of one that also changes within the same
//! `batch`. After a column is renamed, unsent rows with the old name give way to the latest row of
//! their key, with a warning.

use crate::relation::Relation;
use crate::rows::Rows;
use crate::target::Checkpoint;
use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use wellhead_base::Result;
use wellhead_expr::Type;
use wellhead_formats::format::write_json;

/// The memory for a key in all maps, with their spare capacity.
const KEY_BYTES: usize = 256;

type Digest = u64;

pub struct ChangeFilter {
    types: Vec<Type>,
    key_columns: usize,
    hasher: RandomState,
    keys_max: usize,
    /// Two generations approximate LRU. None: the last row that was received is unknown.
    recent: HashMap<Digest, Option<Sent>>,
    older: HashMap<Digest, Option<Sent>>,
    /// By partition and key: the last unsent offset from before a column was renamed.
    rewritten_at: HashMap<(i32, Digest), i64>,
    /// The keys of the rows that were left out since the last commit.
    uncommitted: HashSet<Digest>,
}

#[derive(Clone, Copy, PartialEq)]
struct Sent {
    partition: i32,
    value: Digest,
}

impl ChangeFilter {
    pub fn new(relation: &Relation, memory_bytes: usize) -> Result<ChangeFilter> {
        Ok(ChangeFilter {
            types: relation.columns()?.iter().map(|column| column.ty.physical()).collect(),
            key_columns: relation.schema.key.len(),
            hasher: RandomState::new(),
            keys_max: memory_bytes / KEY_BYTES,
            recent: HashMap::new(),
            older: HashMap::new(),
            rewritten_at: HashMap::new(),
            uncommitted: HashSet::new(),
        })
    }

    pub fn clear(&mut self) {
        (self.recent, self.older, self.rewritten_at) = Default::default();
    }

    /// Learns from the topic, at a start. The sink has passed the offsets before `unsent`.
    pub fn restore(&mut self, rows: &Rows, unsent: Range<i64>) {
        for ((key, sent), record) in self.digests(rows).into_iter().zip(&rows.metadata) {
            if record.offset < unsent.start {
                let is_ordered =
                    |old: &Option<Sent>| old.is_some_and(|o| o.partition == sent.partition);
                self.insert(key, self.get(key).is_none_or(is_ordered).then_some(sent));
            } else if record.offset < unsent.end && self.rewritten_at.len() < self.keys_max {
                self.rewritten_at.insert((rows.partition, key), record.offset);
            }
        }
    }

    /// A row that was left out must be committed before the next change of its key is sent.
    /// Otherwise a retry could send it, and the receiver would discard that change as a duplicate.
    pub fn needs_commit(&self, rows: &Rows) -> bool {
        !self.uncommitted.is_empty()
            && (self.uncommitted.len() >= self.keys_max
                || !self.changed_keys(&self.digests(rows)).is_disjoint(&self.uncommitted))
    }

    pub fn record_commit(&mut self) {
        self.uncommitted.clear();
    }

    /// The rows to send. Their keys are unknown until [`ChangeFilter::record_sent`].
    pub fn select(&mut self, rows: &Rows, next: &mut Checkpoint) -> Rows {
        let digests = self.digests(rows);
        let (changed, mut keep) = (self.changed_keys(&digests), Vec::new());
        for (row, (key, _)) in digests.into_iter().enumerate() {
            let is_outdated = self.predates_rename(rows, row, key, next);
            if is_outdated {
                let why = "a column was renamed since, so its key's later row is sent instead";
                next.warn(&next.cause(rows.partition, rows.metadata[row].offset, why));
            }
            keep.push(changed.contains(&key) && !is_outdated);
            if keep[row] {
                self.insert(key, None);
            } else {
                self.uncommitted.insert(key);
            }
        }
        rows.filter(&keep)
    }

    pub fn record_sent(&mut self, rows: &Rows) {
        self.digests(rows).into_iter().for_each(|(key, sent)| self.insert(key, Some(sent)));
    }

    /// Such a row reads as null under the new name, and the edit has written it again.
    fn predates_rename(&self, rows: &Rows, row: usize, key: Digest, next: &Checkpoint) -> bool {
        let record = &rows.metadata[row];
        !next.renamed_at.is_empty()
            && !record.is_tombstone
            && self.rewritten_at.get(&(rows.partition, key)).is_some_and(|at| record.offset < *at)
            && rows.columns[self.key_columns..].iter().any(|column| column.is_null(row))
    }

    fn changed_keys(&self, digests: &[(Digest, Sent)]) -> HashSet<Digest> {
        let changed = digests.iter().filter(|(key, sent)| self.get(*key) != Some(&Some(*sent)));
        changed.map(|(key, _)| *key).collect()
    }

    fn digests(&self, rows: &Rows) -> Vec<(Digest, Sent)> {
        let mut text = Vec::new();
        let mut digest = |row: usize, columns: usize, is_tombstone: bool| {
            text.clear();
            for (ty, column) in self.types.iter().zip(&rows.columns).take(columns) {
                write_json(ty, column, row, &mut text);
                text.push(b',');
            }
            self.hasher.hash_one((&text, is_tombstone))
        };
        let all = rows.metadata.iter().enumerate().map(|(row, record)| {
            let value = digest(row, self.types.len(), record.is_tombstone);
            (digest(row, self.key_columns, false), Sent { partition: rows.partition, value })
        });
        all.collect()
    }

    fn get(&self, key: Digest) -> Option<&Option<Sent>> {
        self.recent.get(&key).or_else(|| self.older.get(&key))
    }

    fn insert(&mut self, key: Digest, sent: Option<Sent>) {
        if self.recent.len() >= self.keys_max {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(key, sent);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::RowDecoder;
    use wellhead_expr::Field;
    use wellhead_formats::format::{Format, SourceSchema};

    #[test]
    fn only_a_row_that_the_receiver_is_known_to_have_is_left_out() {
        let relation = Relation::from(SourceSchema {
            topic: "t".into(),
            is_stream: false,
            key: vec![Field::new("k", Type::String)],
            key_format: Format::Text,
            fields: vec![Field::new("v", Type::String)],
            format: Format::Text,
            time: None,
        });
        let row = |partition, key: &str, value: &str| {
            let [key, value] = [key, value].map(|text| [Some(text.as_bytes())]);
            let mut decoder = RowDecoder::new(&relation).unwrap();
            decoder.decode(partition, 0, &[0], &[0], &key, &value).unwrap()
        };
        let sends = |filter: &mut ChangeFilter, rows: &Rows| {
            !filter.select(rows, &mut Checkpoint::default()).metadata.is_empty()
        };
        let filter = &mut ChangeFilter::new(&relation, 4 * KEY_BYTES).unwrap();
        let (old, new) = (row(0, "a", "old"), row(0, "a", "new"));
        filter.restore(&old, 1..1);
        assert!(!sends(filter, &old) && !filter.needs_commit(&old) && filter.needs_commit(&new));
        filter.record_commit();
        assert!(!filter.needs_commit(&new) && sends(filter, &new));
        assert!(sends(filter, &old), "the request without a response may have arrived");

        [1, 0, 0].into_iter().for_each(|p| filter.restore(&row(p, "b", &p.to_string()), 1..1));
        assert!(sends(filter, &row(0, "b", "0")), "the other partition may have the later row");

        filter.record_sent(&old);
        (0..8).for_each(|key| filter.record_sent(&row(0, &key.to_string(), "")));
        assert!(sends(filter, &old) && !sends(filter, &row(0, "7", "")));
    }
}
