//! An ordered key-value store with prefix scans, for ranking, OVER windows, joins and timers.
//!
//! With a memory budget, the B-tree holds recent changes, and reads merge it with the cold tier.

use super::packed::{EntryState, PackedTree};
use super::spill::{ColdTier, MemoryBudget, OnEntry, TieredStore};
use super::{OnKey, Store};
use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::Result;

/// A scan that begins with this many shadowed entries on disk remembers where they end.
const SKIPPED_ENTRIES_MIN: usize = 8;

/// A B-tree whose entries are exactly those of its changelog.
#[derive(Default)]
pub struct SortedStore {
    entries: PackedTree,
    /// The keys whose tombstones the next commit writes.
    removed: PackedTree,
    time: Option<i64>,
    cold: Option<Box<ColdTier>>,
    /// From the start of a scan to the key before which memory shadows all entries on disk. Without
    /// it, emptying a queue would take quadratic time.
    skips: RefCell<BTreeMap<Vec<u8>, Vec<u8>>>,
}

impl SortedStore {
    pub fn get(&self, key: &[u8]) -> Result<Option<Cow<'_, [u8]>>> {
        Ok(match (self.entries.get(key), self.spilled()) {
            (None, Some(cold)) if self.removed.get(key).is_none() => {
                cold.entries.get(key)?.map(Cow::Owned)
            }
            (entry, _) => entry.map(|(_, value, _)| Cow::Borrowed(value)),
        })
    }

    pub fn put(&mut self, key: &[u8], value: &[u8]) {
        self.write(key, value, true);
    }

    /// Returns whether the key was absent.
    pub(crate) fn put_if_absent(&mut self, key: &[u8], value: &[u8]) -> Result<bool> {
        let is_known = self.spilled().is_some() && self.get(key)?.is_some();
        Ok(!is_known && self.write(key, value, false))
    }

    fn write(&mut self, key: &[u8], value: &[u8], overwrites: bool) -> bool {
        let is_written = self.entries.put(key, value, &mut |old| match old {
            Some(old) => overwrites.then_some(EntryState { dirty: true, ..old }),
            None => Some(EntryState { logged: self.removed.remove(key).is_some(), dirty: true }),
        });
        self.after_write();
        is_written
    }

    pub fn remove(&mut self, key: &[u8]) {
        // A read error is latched, and fails the next commit.
        if self.entries.remove(key).is_some_and(|old| old.logged)
            || self.spilled().is_some() && matches!(self.get(key), Ok(Some(_)))
        {
            self.removed.insert(key, &[]);
        }
        self.after_write();
    }

    /// The memory budget's size for one step of the store's operator.
    pub fn step_bytes(&self) -> usize {
        self.cold().map_or(usize::MAX, |cold| cold.budget().step_bytes())
    }

    /// Visits the entries that have the prefix and are not below `from`, in key order.
    pub fn scan_from(&self, prefix: &[u8], from: &[u8], each: &mut OnEntry<'_>) -> Result<()> {
        let from = from.max(prefix);
        let hot = self.entries.range(from);
        let mut hot = hot.take_while(|(key, ..)| key.starts_with(prefix)).peekable();
        let mut more = true;
        self.scan_cold(prefix, from, &mut |cold_key, cold_value| {
            while let Some((key, value, _)) = hot.next_if(|(key, ..)| more && *key <= cold_key) {
                more = each(key, value)?;
            }
            more = more && (self.entries.get(cold_key).is_some() || each(cold_key, cold_value)?);
            Ok(more)
        })?;
        while more && let Some((key, value, _)) = hot.next() {
            more = each(key, value)?;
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
            let hot = self.entries.get(key);
            if !hot.map_or_else(|| self.removed.get(key).is_some(), |(.., state)| state.dirty) {
                skipped = None;
                return each(key, value);
            }
            skipped = skipped.map(|count| count + 1);
            if skipped >= Some(SKIPPED_ENTRIES_MIN) {
                self.skips.borrow_mut().insert(from.to_vec(), key.to_vec());
            }
            Ok(hot.is_none() || each(key, value)?)
        })
    }

    fn after_write(&mut self) {
        let result = self.enforce_budget();
        self.latch(result);
    }

    fn latch(&self, result: Result<()>) {
        if let Some(cold) = &self.cold {
            cold.budget().latch(result);
        }
    }
}

impl TieredStore for SortedStore {
    fn cold(&self) -> Option<&ColdTier> {
        self.cold.as_deref()
    }
    fn cold_mut(&mut self) -> &mut Option<Box<ColdTier>> {
        &mut self.cold
    }
}

impl Store for SortedStore {
    fn drain(&mut self, each: &mut OnKey<'_>) {
        if self.with_cold(|cold, hot| cold.drain_verbatim(hot, each)).is_some() {
            return;
        }
        self.skips.get_mut().clear();
        std::mem::take(&mut self.removed).range(&[]).for_each(|(key, ..)| each(key, None));
        self.entries.drain_dirty(&mut |key, value| each(key, Some(value)));
    }
    fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        if let Some(result) = self.with_cold(|cold, hot| cold.apply(hot, key, value)) {
            return result;
        }
        if let Some(value) = value {
            self.removed.remove(key);
            self.entries.put(key, value, &mut |_| Some(EntryState { logged: true, dirty: false }));
        } else {
            self.entries.remove(key);
        }
        Ok(())
    }
    fn scan(&self, each: &mut dyn FnMut(&[u8], &[u8])) {
        let result = self.scan_from(&[], &[], &mut |key, value| {
            each(key, value);
            Ok(true)
        });
        self.latch(result);
    }
    fn clear(&mut self) {
        self.clear_tiers();
    }
    fn set_budget(&mut self, budget: &Arc<MemoryBudget>, name: &str) -> bool {
        self.cold = Some(Box::new(ColdTier::new(budget, name)));
        true
    }
    fn bytes(&self) -> usize {
        self.entries.bytes() + self.removed.bytes()
    }
    fn headroom_bytes(&self, _: usize) -> usize {
        0
    }
    fn time(&self) -> Option<i64> {
        self.time
    }
    fn set_time(&mut self, time: i64) {
        self.time = self.time.max(Some(time));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::env::Rng;

    #[test]
    fn the_changelog_reproduces_the_store() {
        let dir = tempfile::tempdir().unwrap();
        for budget in [None, Some(MemoryBudget::new(20_000, Some(dir.path().to_owned())))] {
            let (mut store, mut rng) = (SortedStore::default(), Rng::seeded(1));
            budget.iter().for_each(|budget| assert!(store.set_budget(budget, "store")));
            let (mut model, mut changelog) = (BTreeMap::new(), BTreeMap::new());

            for commit in 0..60 {
                for _ in 0..[3, 20, 400][rng.below(3) as usize] {
                    let n = rng.below(300);
                    let key = format!("{n:0width$}", width = 3 + 20 * (n as usize % 4));
                    let (key, value) = (key.into_bytes(), vec![commit; rng.below(40) as usize]);
                    match rng.below(3) {
                        0 => {
                            store.remove(&key);
                            model.remove(&key);
                        }
                        1 => {
                            store.put(&key, &value);
                            model.insert(key, value);
                        }
                        _ => {
                            let is_new = store.put_if_absent(&key, &value).unwrap();
                            assert_eq!(is_new, !model.contains_key(&key));
                            model.entry(key).or_insert(value);
                        }
                    }
                }

                let mut scanned = Vec::new();
                store.scan(&mut |key, value| scanned.push((key.to_vec(), value.to_vec())));
                assert!(scanned.into_iter().eq(model.clone()), "before commit {commit}");
                store.drain(&mut |key, value| {
                    match value {
                        Some(value) => changelog.insert(key.to_vec(), value.to_vec()),
                        None => changelog.remove(key),
                    };
                });
                assert!(changelog == model, "commit {commit}");
                store.drain(&mut |key, _| panic!("{key:?} has not changed"));
            }
            assert!(budget.is_none_or(|budget| budget.has_spilled()));
        }
    }
}
