//! A spill table behind a write-back cache, for derived data that no changelog has.

use super::{MemoryBudget, OnEntry, SpillTable};
use crate::state::Rows;
use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};
use wellhead_base::Result;

/// A cached entry's share of the map, and the headers of its allocations.
const ENTRY_OVERHEAD_BYTES: usize = 88;
/// A scan that passes more cached deletions flushes them, because the table can skip them.
const SKIPPED_ENTRIES_MAX: usize = 64;

pub(crate) struct CachedTable {
    table: SpillTable,
    cache: BTreeMap<Box<[u8]>, CachedValue>,
    bytes: usize,
    bytes_max: usize,
    /// The prefixes whose entries are still to be deleted.
    discarded: Vec<Vec<u8>>,
}

struct CachedValue {
    value: Option<Box<[u8]>>,
    is_dirty: bool,
}

impl CachedTable {
    pub fn new(budget: &MemoryBudget) -> CachedTable {
        CachedTable {
            table: budget.table(),
            cache: BTreeMap::new(),
            bytes: 0,
            bytes_max: (budget.batch_bytes() / 2 * 3).max(4096),
            discarded: Vec::new(),
        }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        if let Some(cached) = self.cache.get(key) {
            return Ok(cached.value.as_deref().map(<[u8]>::to_vec));
        }
        let Some(value) = self.table.get(key)? else { return Ok(None) };
        self.insert(key, CachedValue { value: Some(value[..].into()), is_dirty: false })?;
        Ok(Some(value))
    }

    pub fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        self.insert(key, CachedValue { value: value.map(Into::into), is_dirty: true })
    }

    /// Has later flushes delete the keys with this prefix, which must not be used again.
    pub fn discard(&mut self, prefix: Vec<u8>) {
        self.discarded.push(prefix);
    }

    /// Visits the keys with a prefix in order. `from` and the visited keys are without the prefix.
    pub fn scan(&mut self, prefix: &[u8], from: &[u8], each: &mut OnEntry<'_>) -> Result<()> {
        let (from, mut skipped, mut more) = ([prefix, from].concat(), 0, true);
        let cached = self.cache.range::<[u8], _>((Included(&from[..]), Unbounded));
        let mut cached = cached.map(|(key, cached)| (&**key, cached.value.as_deref())).peekable();
        let mut visit = |key: &[u8], value: Option<&[u8]>| {
            crate::search_steps::record();
            skipped += usize::from(value.is_none());
            let Some(rest) = key.strip_prefix(prefix) else { return Ok(false) };
            value.map_or(Ok(true), |value| each(rest, value))
        };
        self.table.scan(&from, &mut |key, stored| {
            while let Some((next, value)) = cached.next_if(|(next, _)| more && *next < key) {
                more = visit(next, value)?;
            }
            let (_, value) =
                cached.next_if(|(next, _)| *next == key).unwrap_or((key, Some(stored)));
            more = more && visit(key, value)?;
            Ok(more)
        })?;
        while more && let Some((key, value)) = cached.next() {
            more = visit(key, value)?;
        }
        if skipped > SKIPPED_ENTRIES_MAX { self.flush() } else { Ok(()) }
    }

    /// Empties the cache. Each entry pays for deleting two discarded ones.
    pub fn flush(&mut self) -> Result<()> {
        let mut credit = 2 * self.cache.len();
        self.bytes = 0;
        for (key, cached) in std::mem::take(&mut self.cache).into_iter().filter(|e| e.1.is_dirty) {
            self.table.put(&key, cached.value.as_deref());
        }
        let mut keys = Rows::default();
        while let Some(prefix) = self.discarded.last().filter(|_| credit > 0) {
            self.table.scan(prefix, &mut |key, _| {
                if !key.starts_with(prefix) {
                    return Ok(false);
                }
                keys.push(key);
                credit = if keys.bytes.len() > self.bytes_max { 0 } else { credit - 1 };
                Ok(credit > 0)
            })?;
            self.discarded.pop_if(|_| credit > 0);
        }
        keys.iter().for_each(|key| self.table.put(key, None));
        Ok(())
    }

    fn insert(&mut self, key: &[u8], new: CachedValue) -> Result<()> {
        let memory = |cached: &CachedValue| {
            key.len() + cached.value.as_deref().map_or(0, <[u8]>::len) + ENTRY_OVERHEAD_BYTES
        };
        self.bytes += memory(&new);
        self.bytes -= self.cache.insert(key.into(), new).as_ref().map_or(0, memory);
        if self.bytes > self.bytes_max { self.flush() } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_writes_delete_a_discarded_prefix() {
        let dir = tempfile::tempdir().unwrap();
        let mut table = CachedTable::new(&MemoryBudget::new(0, Some(dir.path().to_owned())));
        for prefix in 0..3 {
            (0..200).for_each(|key| table.put(&[prefix, key], Some(&[])).unwrap());
            if prefix == 1 {
                table.discard(vec![0]);
            }
        }
        let mut counts = [0; 3];
        let scanned = table.scan(&[], &[], &mut |key, _| {
            counts[usize::from(key[0])] += 1;
            Ok(true)
        });
        assert_eq!((scanned, counts), (Ok(()), [0, 200, 200]));
    }
}
