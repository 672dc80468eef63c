//! An ordered key-value store with prefix scans, for ranking, OVER windows and unbounded joins.

use super::{OnKey, Store};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use wellhead_base::Result;

/// The estimated memory of an entry beyond its key and value.
const ENTRY_OVERHEAD_BYTES: usize = 80;

/// Receives an entry, and returns whether the scan continues.
pub type OnEntry<'a> = dyn FnMut(&[u8], &[u8]) -> Result<bool> + 'a;

/// A B-tree whose entries are exactly those of its changelog.
#[derive(Default)]
pub struct SortedStore {
    entries: BTreeMap<Box<[u8]>, Value>,
    /// The keys that changed since the last commit.
    dirty: BTreeSet<Box<[u8]>>,
    bytes: usize,
    time: Option<i64>,
}

struct Value {
    bytes: Box<[u8]>,
    /// The changelog has the key, so its removal needs a tombstone.
    logged: bool,
    dirty: bool,
}

impl SortedStore {
    pub fn get(&self, key: &[u8]) -> Result<Option<Cow<'_, [u8]>>> {
        Ok(self.entries.get(key).map(|value| Cow::Borrowed(&*value.bytes)))
    }

    pub fn put(&mut self, key: &[u8], value: &[u8]) {
        if let Some(old) = self.entries.get_mut(key) {
            self.bytes = self.bytes - old.bytes.len() + value.len();
            old.bytes = value.into();
            if !std::mem::replace(&mut old.dirty, true) {
                self.dirty.insert(key.into());
            }
        } else {
            // A dirty key without an entry is a pending tombstone.
            let logged = !self.dirty.insert(key.into());
            self.insert(key, Value { bytes: value.into(), logged, dirty: true });
        }
    }

    pub fn remove(&mut self, key: &[u8]) {
        match self.take(key) {
            Some(old) if old.logged => self.dirty.insert(key.into()),
            Some(_) => self.dirty.remove(key),
            None => false,
        };
    }

    /// Visits the entries that have the prefix and are not below `from`, in key order.
    pub fn scan_from(&self, prefix: &[u8], from: &[u8], each: &mut OnEntry<'_>) -> Result<()> {
        let range = (Bound::Included(from.max(prefix)), Bound::Unbounded);
        for (key, value) in self.entries.range::<[u8], _>(range) {
            if !key.starts_with(prefix) || !each(key, &value.bytes)? {
                break;
            }
        }
        Ok(())
    }

    fn insert(&mut self, key: &[u8], value: Value) {
        self.bytes += key.len() + value.bytes.len() + ENTRY_OVERHEAD_BYTES;
        self.entries.insert(key.into(), value);
    }

    fn take(&mut self, key: &[u8]) -> Option<Value> {
        let old = self.entries.remove(key)?;
        self.bytes -= key.len() + old.bytes.len() + ENTRY_OVERHEAD_BYTES;
        Some(old)
    }
}

impl Store for SortedStore {
    fn drain(&mut self, each: &mut OnKey<'_>) {
        for key in std::mem::take(&mut self.dirty) {
            let value = self.entries.get_mut(&key).map(|value| {
                (value.logged, value.dirty) = (true, false);
                &*value.bytes
            });
            each(&key, value);
        }
    }
    fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        self.take(key);
        if let Some(value) = value {
            self.insert(key, Value { bytes: value.into(), logged: true, dirty: false });
        }
        Ok(())
    }
    fn scan(&self, each: &mut dyn FnMut(&[u8], &[u8])) {
        self.entries.iter().for_each(|(key, value)| each(key, &value.bytes));
    }
    fn clear(&mut self) {
        *self = SortedStore::default();
    }
    fn bytes(&self) -> usize {
        self.bytes + self.dirty.len() * ENTRY_OVERHEAD_BYTES
    }
    fn time(&self) -> Option<i64> {
        self.time
    }
    fn set_time(&mut self, time: i64) {
        self.time = self.time.max(Some(time));
    }
}
