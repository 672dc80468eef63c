//! An ordered key-value store with prefix scans, for ranking, OVER windows, joins and timers.
//!
//! With a memory budget, the B-tree holds recent changes, and reads merge it with the cold tier.

use super::spill::{ColdTier, MemoryBudget, OnEntry};
use super::{OnKey, Store};
use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use wellhead_base::Result;

/// The estimated memory of an entry beyond its key and value.
const ENTRY_OVERHEAD_BYTES: usize = 112;
/// A scan that begins with this many shadowed entries on disk remembers where they end.
const SKIPPED_ENTRIES_MIN: usize = 8;

/// A B-tree whose entries are exactly those of its changelog.
#[derive(Default)]
pub struct SortedStore {
    entries: BTreeMap<Box<[u8]>, Value>,
    /// The keys that changed since the last commit.
    dirty: BTreeSet<Box<[u8]>>,
    bytes: usize,
    time: Option<i64>,
    cold: Option<Box<ColdTier>>,
    /// From the start of a scan to the key before which memory shadows all entries on disk. Without
    /// it, emptying a queue would take quadratic time.
    skips: RefCell<BTreeMap<Vec<u8>, Vec<u8>>>,
}

struct Value {
    bytes: Box<[u8]>,
    /// The changelog has the key, so its removal needs a tombstone.
    logged: bool,
    dirty: bool,
}

impl SortedStore {
    pub fn get(&self, key: &[u8]) -> Result<Option<Cow<'_, [u8]>>> {
        Ok(match (self.entries.get(key), self.spilled()) {
            (None, Some(cold)) if !self.dirty.contains(key) => {
                cold.entries.get(key)?.map(Cow::Owned)
            }
            (value, _) => value.map(|value| Cow::Borrowed(&*value.bytes)),
        })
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
        self.enforce_budget();
    }

    pub fn remove(&mut self, key: &[u8]) {
        match self.take(key) {
            Some(old) if old.logged => self.dirty.insert(key.into()),
            Some(_) => self.dirty.remove(key),
            None => false,
        };
        // A read error is latched, and fails the next commit.
        if self.spilled().is_some() && matches!(self.get(key), Ok(Some(_))) {
            self.dirty.insert(key.into());
        }
        self.enforce_budget();
    }

    /// Fails if this much output of the store's operator exceeds the memory budget.
    pub fn check_output(&self, bytes: usize) -> Result<()> {
        self.cold
            .as_ref()
            .map_or(Ok(()), |cold| cold.budget().check_output(&cold.memory.store, bytes))
    }

    /// Visits the entries that have the prefix and are not below `from`, in key order.
    pub fn scan_from(&self, prefix: &[u8], from: &[u8], each: &mut OnEntry<'_>) -> Result<()> {
        let from = from.max(prefix);
        let range = self.entries.range::<[u8], _>((Bound::Included(from), Bound::Unbounded));
        let mut hot = range.take_while(|(key, _)| key.starts_with(prefix)).peekable();
        let mut more = true;
        self.scan_cold(prefix, from, &mut |cold_key, cold_value| {
            while let Some((key, value)) = hot.next_if(|(key, _)| more && ***key <= *cold_key) {
                more = each(key, &value.bytes)?;
            }
            more = more && (self.entries.contains_key(cold_key) || each(cold_key, cold_value)?);
            Ok(more)
        })?;
        while more && let Some((key, value)) = hot.next() {
            more = each(key, &value.bytes)?;
        }
        Ok(())
    }

    /// Visits the entries on disk but for deleted ones. It may omit those that memory shadows.
    fn scan_cold(&self, prefix: &[u8], from: &[u8], each: &mut OnEntry<'_>) -> Result<()> {
        let Some(cold) = self.spilled() else { return Ok(()) };
        let (start, mut skipped) = (self.skips.borrow().get(from).cloned(), Some(0));
        cold.entries.scan(start.as_deref().unwrap_or(from), &mut |key, value| {
            crate::search_steps::record();
            if !key.starts_with(prefix) {
                return Ok(false);
            }
            if !self.dirty.contains(key) {
                skipped = None;
                return each(key, value);
            }
            skipped = skipped.map(|count| count + 1);
            if skipped >= Some(SKIPPED_ENTRIES_MIN) {
                self.skips.borrow_mut().insert(from.to_vec(), key.to_vec());
            }
            Ok(!self.entries.contains_key(key) || each(key, value)?)
        })
    }

    fn enforce_budget(&mut self) {
        if self.cold.as_ref().is_some_and(|cold| cold.is_stale(self.bytes())) {
            self.with_cold(|cold, hot| {
                let result = cold.enforce_budget(hot);
                cold.budget().latch(result);
            });
        }
    }

    /// Calls the cold tier, with the rest of the store as its hot tier.
    fn with_cold<T>(&mut self, act: impl FnOnce(&mut ColdTier, &mut Self) -> T) -> Option<T> {
        let mut cold = self.cold.take()?;
        let result = act(&mut cold, self);
        self.cold = Some(cold);
        Some(result)
    }

    fn spilled(&self) -> Option<&ColdTier> {
        self.cold.as_deref().filter(|cold| cold.spilled)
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
        if self.with_cold(|cold, hot| cold.drain_verbatim(hot, each)).is_some() {
            return;
        }
        self.skips.get_mut().clear();
        for key in std::mem::take(&mut self.dirty) {
            let value = self.entries.get_mut(&key).map(|value| {
                (value.logged, value.dirty) = (true, false);
                &*value.bytes
            });
            each(&key, value);
        }
    }
    fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        if let Some(result) = self.with_cold(|cold, hot| cold.apply(hot, key, value)) {
            return result;
        }
        self.take(key);
        if let Some(value) = value {
            self.insert(key, Value { bytes: value.into(), logged: true, dirty: false });
        }
        Ok(())
    }
    fn scan(&self, each: &mut dyn FnMut(&[u8], &[u8])) {
        let result = self.scan_from(&[], &[], &mut |key, value| {
            each(key, value);
            Ok(true)
        });
        if let Some(cold) = &self.cold {
            cold.budget().latch(result);
        }
    }
    fn clear(&mut self) {
        *self = SortedStore { cold: self.cold.take(), ..SortedStore::default() };
        self.with_cold(|cold, _| cold.clear());
    }
    fn set_budget(&mut self, budget: &Arc<MemoryBudget>, name: &str) -> bool {
        self.cold = Some(Box::new(ColdTier::new(budget, name)));
        true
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
