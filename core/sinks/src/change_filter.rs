//! Emit-on-change for a webhook on a table: a row that equals its key's previous one is not sent.
//!
//! The filter is a bounded cache of digests. The row of a key that it does not know is sent.
//!
//! For that, the sink reads the topic from its beginning at each start, and remembers at least
//! 2,048 recent keys per MiB of `memory`. It may post an unchanged row of another key, of one whose
//! previous row was compacted before the start, or of one that also changes within the same
//! `batch`.
//!
//! An edit that adds or renames a column writes every row again, and the earlier records read as
//! null in that column. So among the offsets that were unread when the sink first started with the
//! column, a row that only fills it in is unchanged. After a rename, unsent rows with the old name
//! give way to the latest row of their key, with a warning.

use crate::history::RESTORE_EPOCH_SKIP;
use crate::relation::Relation;
use crate::rows::Rows;
use crate::target::{AddedColumns, Checkpoint};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use wellhead_base::Result;
use wellhead_expr::Field;
use wellhead_formats::format::write_json;

/// The memory for a key in all maps, with their spare capacity.
const KEY_BYTES: usize = 256;

type Digest = u64;

pub struct ChangeFilter {
    /// With their physical types.
    columns: Vec<Field>,
    key_columns: usize,
    /// The indexes of the columns that an edit has added, and the offsets that it has rewritten.
    added: Vec<usize>,
    rewritten: BTreeMap<i32, Range<i64>>,
    has_rename: bool,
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
    /// How many preceded the record. After another one, the receiver may have a lost record's row.
    restores: i32,
    value: Digest,
    /// A bit for each of the added columns that is null.
    nulls: u64,
}

impl ChangeFilter {
    pub fn new(relation: &Relation, memory_bytes: usize) -> Result<ChangeFilter> {
        let columns = relation.columns()?;
        Ok(ChangeFilter {
            columns: columns.iter().map(|c| Field::new(&c.name, c.ty.physical())).collect(),
            key_columns: relation.schema.key.len(),
            added: Vec::new(),
            rewritten: BTreeMap::new(),
            has_rename: false,
            hasher: RandomState::new(),
            keys_max: memory_bytes / KEY_BYTES,
            recent: HashMap::new(),
            older: HashMap::new(),
            rewritten_at: HashMap::new(),
            uncommitted: HashSet::new(),
        })
    }

    /// Forgets all rows.
    pub fn reset(&mut self, at: &Checkpoint) {
        (self.recent, self.older, self.rewritten_at) = Default::default();
        let AddedColumns { names, rewritten } = at.added_columns.clone().unwrap_or_default();
        let added = (0..self.columns.len()).filter(|i| names.contains(&self.columns[*i].name));
        self.added = added.take(u64::BITS as usize).collect();
        (self.rewritten, self.has_rename) = (rewritten, !at.renamed_at.is_empty());
    }

    /// Learns from the topic, at a start. The sink has passed the offsets before `unsent`.
    pub fn restore(&mut self, rows: &Rows, unsent: Range<i64>) {
        for ((key, sent), record) in self.digests(rows).into_iter().zip(&rows.metadata) {
            if record.offset < unsent.start {
                let is_ordered =
                    |old: &Option<Sent>| old.is_some_and(|o| o.partition == sent.partition);
                // The sink may have left this row out, in favor of one that is still unread.
                let may_have_old_name = self.has_rename
                    && sent.nulls != 0
                    && self.is_rewritten(rows.partition, record.offset);
                let is_known = self.get(key).is_none_or(is_ordered) && !may_have_old_name;
                self.insert(key, is_known.then_some(sent));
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
                || !self.changed_keys(rows, &self.digests(rows)).is_disjoint(&self.uncommitted))
    }

    pub fn record_commit(&mut self) {
        self.uncommitted.clear();
    }

    /// The rows to send. Their keys are unknown until [`ChangeFilter::record_sent`].
    pub fn select(&mut self, rows: &Rows, next: &mut Checkpoint) -> Rows {
        let digests = self.digests(rows);
        let (changed, mut keep) = (self.changed_keys(rows, &digests), Vec::new());
        for (row, (key, sent)) in digests.into_iter().enumerate() {
            let is_outdated = self.predates_rename(rows, row, key);
            if is_outdated {
                let why = "a column was renamed since, so its key's later row is sent instead";
                next.warn(&next.cause(rows.partition, rows.metadata[row].offset, why));
            }
            keep.push(changed.contains(&key) && !is_outdated);
            self.insert(key, (!changed.contains(&key)).then_some(sent));
            if !keep[row] {
                self.uncommitted.insert(key);
            }
        }
        rows.filter(&keep)
    }

    pub fn record_sent(&mut self, rows: &Rows) {
        self.digests(rows).into_iter().for_each(|(key, sent)| self.insert(key, Some(sent)));
    }

    /// Such a row reads as null under the new name, and the edit has written it again.
    fn predates_rename(&self, rows: &Rows, row: usize, key: Digest) -> bool {
        let record = &rows.metadata[row];
        self.has_rename
            && !record.is_tombstone
            && self.rewritten_at.get(&(rows.partition, key)).is_some_and(|at| record.offset < *at)
            && rows.columns[self.key_columns..].iter().any(|column| column.is_null(row))
    }

    fn is_rewritten(&self, partition: i32, offset: i64) -> bool {
        self.rewritten.get(&partition).is_some_and(|offsets| offsets.contains(&offset))
    }

    fn changed_keys(&self, rows: &Rows, digests: &[(Digest, Sent)]) -> HashSet<Digest> {
        let (mut changed, mut latest, mut text) = (HashSet::new(), HashMap::new(), Vec::new());
        for (row, &(key, sent)) in digests.iter().enumerate() {
            let previous = latest.insert(key, sent).or_else(|| *self.get(key)?);
            let is_unchanged = previous.is_some_and(|previous| {
                previous == sent
                    || (previous.partition, previous.restores) == (sent.partition, sent.restores)
                        && self.is_rewritten(rows.partition, rows.metadata[row].offset)
                        && previous.value == self.value_digest(rows, row, previous.nulls, &mut text)
            });
            if !is_unchanged || self.predates_rename(rows, row, key) {
                changed.insert(key);
            }
        }
        changed
    }

    fn digests(&self, rows: &Rows) -> Vec<(Digest, Sent)> {
        let (partition, restores) = (rows.partition, rows.leader_epoch / RESTORE_EPOCH_SKIP);
        let mut text = Vec::new();
        let all = (0..rows.metadata.len()).map(|row| {
            let added = self.added.iter().enumerate();
            let nulls = added.map(|(bit, i)| u64::from(rows.columns[*i].is_null(row)) << bit).sum();
            let value = self.value_digest(rows, row, nulls, &mut text);
            self.encode(rows, row, 0..self.key_columns, &mut text);
            (self.hasher.hash_one(&text), Sent { partition, restores, value, nulls })
        });
        all.collect()
    }

    /// The digest of a row as if these of the added columns were null.
    fn value_digest(&self, rows: &Rows, row: usize, nulls: u64, text: &mut Vec<u8>) -> Digest {
        let is_null = |i: &usize| self.added.binary_search(i).is_ok_and(|b| nulls >> b & 1 == 1);
        self.encode(rows, row, (0..self.columns.len()).filter(|i| !is_null(i)), text);
        self.hasher.hash_one((&*text, nulls, rows.metadata[row].is_tombstone))
    }

    fn encode(
        &self,
        rows: &Rows,
        row: usize,
        columns: impl Iterator<Item = usize>,
        text: &mut Vec<u8>,
    ) {
        text.clear();
        for i in columns {
            write_json(&self.columns[i].ty, &rows.columns[i], row, text);
            text.push(b',');
        }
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
    use wellhead_expr::Type;
    use wellhead_formats::format::{Format, SourceSchema};

    fn table(fields: Vec<Field>, format: Format) -> Relation {
        Relation::from(SourceSchema {
            topic: "t".into(),
            is_stream: false,
            key: vec![Field::new("k", Type::String)],
            key_format: Format::Text,
            fields,
            format,
            time: None,
            defaults: Vec::new(),
        })
    }

    #[test]
    fn only_a_row_that_the_receiver_is_known_to_have_is_left_out() {
        let relation = table(vec![Field::new("v", Type::String)], Format::Text);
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
        let restored = Rows { leader_epoch: RESTORE_EPOCH_SKIP, ..row(0, "a", "old") };
        assert!(sends(filter, &restored), "the receiver may have the row of a lost record");

        filter.record_sent(&old);
        (0..8).for_each(|key| filter.record_sent(&row(0, &key.to_string(), "")));
        assert!(sends(filter, &old) && !sends(filter, &row(0, "7", "")));
    }

    #[test]
    fn a_rewritten_row_that_only_fills_an_added_column_is_left_out() {
        let fields = ["n", "added"].map(|name| Field::new(name, Type::Int)).to_vec();
        let relation = table(fields, Format::Json);
        let row = |offset, value: &str| {
            let [key, value] = ["a", value].map(|text| [Some(text.as_bytes())]);
            let mut decoder = RowDecoder::new(&relation).unwrap();
            decoder.decode(0, 0, &[offset], &[0], &key, &value).unwrap()
        };
        let (old, filled) = (r#"{"n":1}"#, r#"{"n":1,"added":5}"#);
        // The sink restarts at the last record. The edit has written the offsets 1 and 2.
        let sends = |is_rename: bool, values: &[&str]| {
            let names = ["added".to_owned()].into();
            let mut at = Checkpoint {
                added_columns: Some(AddedColumns { names, rewritten: [(0, 1..3)].into() }),
                renamed_at: is_rename.then_some((0, 3)).into_iter().collect(),
                ..Checkpoint::default()
            };
            let mut filter = ChangeFilter::new(&relation, 1 << 20).unwrap();
            let rows: Vec<_> = (0..).zip(values).map(|(at, value)| row(at, value)).collect();
            let (last, passed) = rows.split_last().unwrap();
            filter.reset(&at);
            passed.iter().for_each(|rows| filter.restore(rows, last.span.start..3));
            !filter.select(last, &mut at).metadata.is_empty()
        };
        assert!(!sends(false, &[old, filled]) && !sends(true, &[old, filled]));
        assert!(sends(false, &[old, r#"{"n":2,"added":5}"#]));
        assert!(sends(false, &[old, filled, r#"{"n":1,"added":6}"#]));
        assert!(sends(false, &[old, old, old, filled]), "it follows the edit");
        assert!(sends(true, &[old, old, filled]), "the old name may have had a change");
    }
}
