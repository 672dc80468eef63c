//! Record keys that other registries serialized differently.
//!
//! The registry reads keys as JSON, but compaction compares their bytes. A deletion therefore needs
//! a tombstone under every spelling, or the old record outlives the tombstone and comes back.

use crate::record::Record;
use std::collections::{BTreeMap, BTreeSet};

/// By canonical key. Keys that only ever had the canonical spelling are absent.
#[derive(Debug, Default, Clone)]
pub struct KeySpellings(BTreeMap<String, Spellings>);

#[derive(Debug, Default, Clone)]
struct Spellings {
    /// Those that may have a value in the log.
    live: BTreeSet<String>,
    /// Whether the latest record under any spelling is a tombstone.
    deleted: bool,
}

impl KeySpellings {
    pub fn observe(&mut self, canonical: &str, spelling: &str, tombstone: bool) {
        if canonical == spelling && !self.0.contains_key(canonical) {
            return;
        }
        let entry = self
            .0
            .entry(canonical.to_owned())
            .or_insert_with(|| Spellings { live: [canonical.to_owned()].into(), deleted: false });
        entry.deleted = tombstone;
        if !tombstone {
            entry.live.insert(spelling.to_owned());
        } else if entry.live.remove(spelling) && entry.live.is_empty() {
            self.0.remove(canonical);
        }
    }

    /// The tombstones that complete the deletions in `records`, and earlier incomplete ones.
    pub fn tombstones(&self, records: &[Record]) -> Vec<Record> {
        let deleting: BTreeSet<_> =
            records.iter().filter(|r| r.value.is_none()).map(|r| &r.key).collect();
        let deleted = self.0.iter().filter(|(key, s)| s.deleted || deleting.contains(key));
        let keys = deleted.flat_map(|(_, s)| &s.live).filter(|key| !deleting.contains(key));
        keys.map(|key| Record { key: key.clone(), value: None }).collect()
    }
}
