//! The key-value store of materialized tables, and its hash index.
//!
//! It maps encoded keys to encoded rows with timestamps, and tracks changes since the last commit.
//! Keys are stored in one arena, and the slots of removed keys are reused. With a memory budget,
//! the hash table holds the recent changes, and lookups fall through to the cold tier.

use super::rows;
use super::spill::{ColdTier, MemoryBudget, TieredStore};
use foldhash::fast::FixedState;
use hashbrown::HashTable;
use std::hash::BuildHasher;
use std::sync::Arc;
use wellhead_base::Result;

/// Hashes encoded keys with a fixed seed, so that runs are reproducible. Crafted keys can only slow
/// a table down.
#[derive(Clone)]
pub struct KeyHash(FixedState);
impl Default for KeyHash {
    fn default() -> Self {
        KeyHash(FixedState::with_seed(0x7765_6c6c_6865_6164))
    }
}
impl KeyHash {
    #[inline]
    pub fn of(&self, key: &[u8]) -> u64 {
        self.0.hash_one(key)
    }
}

/// Maps encoded keys to dense, reusable slot numbers, which index the caller's per-key arrays.
#[derive(Default)]
pub struct KeyIndex {
    hash: KeyHash,
    index: HashTable<u32>,
    slots: Vec<Slot>,
    arena: Vec<u8>,
    free: Vec<u32>,
    /// Bytes of the arena that belong to removed keys.
    garbage_bytes: usize,
}

#[derive(Clone, Copy)]
struct Slot {
    at: usize,
    /// The key's length, with the bit `REMOVED` once the slot is free.
    len: u32,
    hash: u32,
}

const REMOVED: u32 = 1 << 31;

/// The hash table uses both the lowest and the highest bits.
fn widen(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

/// Compares keys of the usual length without a call to `memcmp`.
#[inline]
fn keys_equal(a: &[u8], b: &[u8]) -> bool {
    if a.len() == b.len() && (8..=16).contains(&a.len()) {
        return a.first_chunk::<8>() == b.first_chunk() && a.last_chunk::<8>() == b.last_chunk();
    }
    a == b
}

impl KeyIndex {
    pub fn len(&self) -> usize {
        self.index.len()
    }
    pub fn is_empty(&self) -> bool {
        self.index.is_empty()
    }
    #[inline]
    pub fn find(&self, key: &[u8]) -> Option<u32> {
        self.find_hashed(key, self.hash.of(key) as u32)
    }
    #[inline]
    fn find_hashed(&self, key: &[u8], hash: u32) -> Option<u32> {
        self.index.find(widen(hash), |s| keys_equal(self.key(*s), key)).copied()
    }
    /// The key's slot, and whether it is new.
    #[inline]
    pub fn insert(&mut self, key: &[u8]) -> (u32, bool) {
        let hash = self.hash.of(key) as u32;
        match self.find_hashed(key, hash) {
            Some(slot) => (slot, false),
            None => (self.insert_new(key, hash), true),
        }
    }
    #[inline(never)]
    fn insert_new(&mut self, key: &[u8], hash: u32) -> u32 {
        let slot = Slot { hash, at: self.arena.len(), len: key.len() as u32 };
        self.arena.extend_from_slice(key);
        let s = if let Some(s) = self.free.pop() {
            self.slots[s as usize] = slot;
            s
        } else {
            self.slots.push(slot);
            (self.slots.len() - 1) as u32
        };
        let slots = &self.slots;
        self.index.insert_unique(widen(hash), s, |s| widen(slots[*s as usize].hash));
        s
    }
    #[inline]
    pub fn key(&self, slot: u32) -> &[u8] {
        let s = &self.slots[slot as usize];
        &self.arena[s.at..s.at + (s.len & !REMOVED) as usize]
    }
    pub fn live(&self, slot: u32) -> bool {
        self.slots[slot as usize].len < REMOVED
    }
    /// Frees the slot for reuse.
    pub fn remove(&mut self, slot: u32) {
        let s = self.slots[slot as usize];
        assert!(s.len < REMOVED, "a slot is removed once");
        if let Ok(e) = self.index.find_entry(widen(s.hash), |x| *x == slot) {
            e.remove();
        }
        self.slots[slot as usize].len |= REMOVED;
        self.free.push(slot);
        self.garbage_bytes += s.len as usize;
        if self.garbage_bytes > 4096 && self.garbage_bytes * 2 > self.arena.len() {
            self.compact();
        }
    }
    fn compact(&mut self) {
        let mut arena = Vec::with_capacity(self.arena.len() - self.garbage_bytes);
        for s in self.slots.iter_mut().filter(|s| s.len < REMOVED) {
            let at = arena.len();
            arena.extend_from_slice(&self.arena[s.at..s.at + s.len as usize]);
            s.at = at;
        }
        self.arena = arena;
        self.garbage_bytes = 0;
    }
    pub fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        (0..self.slots.len() as u32).filter(|s| self.live(*s))
    }
    /// What the arrays that are nearly full will add by doubling. The caller's own arrays take
    /// `slot_bytes` per slot.
    pub fn growth_bytes(&self, slot_bytes: usize) -> usize {
        let growth =
            |len: usize, capacity: usize| if len + len / 8 < capacity { 0 } else { capacity };
        growth(self.arena.len(), self.arena.capacity())
            + growth(self.slots.len(), self.slots.capacity()) * (size_of::<Slot>() + slot_bytes)
            + growth(self.index.len(), self.index.capacity()) * 12
    }
    /// The estimated memory usage.
    pub fn bytes(&self) -> usize {
        self.arena.capacity()
            + self.slots.capacity() * size_of::<Slot>()
            + self.index.capacity() * 6
            + self.free.capacity() * 4
    }
}

/// The set of slots that changed since the last `take`, in insertion order.
#[derive(Default)]
pub struct DirtySlots {
    list: Vec<u32>,
    marked: Vec<bool>,
}
impl DirtySlots {
    #[inline]
    pub fn mark(&mut self, slot: u32) {
        if !self.marked(slot) {
            self.insert(slot);
        }
    }
    fn insert(&mut self, slot: u32) {
        let i = slot as usize;
        if i >= self.marked.len() {
            self.marked.resize(i + 1, false);
        }
        self.marked[i] = true;
        self.list.push(slot);
    }
    pub fn marked(&self, slot: u32) -> bool {
        self.marked.get(slot as usize).copied().unwrap_or(false)
    }
    pub fn take(&mut self) -> Vec<u32> {
        for s in &self.list {
            self.marked[*s as usize] = false;
        }
        std::mem::take(&mut self.list)
    }
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }
    pub fn len(&self) -> usize {
        self.list.len()
    }
    pub fn bytes(&self) -> usize {
        self.list.capacity() * 4 + self.marked.capacity()
    }
}

/// A stored row and its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry<'a> {
    pub row: &'a [u8],
    pub time: i64,
}
impl<'a> Entry<'a> {
    fn decode(mut row: &'a [u8]) -> Result<Entry<'a>> {
        let time = rows::take_u64(&mut row)? as i64;
        Ok(Entry { row, time })
    }
}

/// What the allocator adds to a small allocation.
const ALLOCATION_BYTES: usize = 16;

#[derive(Default)]
pub struct TableStore {
    keys: KeyIndex,
    rows: Vec<Vec<u8>>,
    times: Vec<i64>,
    dirty: DirtySlots,
    /// Deleted keys, for the changelog. Their slots may have been reused.
    tombstones: std::collections::HashSet<Vec<u8>>,
    /// The capacity of all rows, and the memory of the tombstones since the last drain.
    row_bytes: usize,
    tombstone_bytes: usize,
    cold: Option<Box<ColdTier>>,
}

impl TableStore {
    pub fn len(&self) -> usize {
        self.keys.len()
    }
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }
    /// Finds a key in memory or on disk. `buffer` holds an entry that was read from disk.
    #[inline]
    pub(crate) fn lookup<'a>(
        &'a self,
        key: &[u8],
        buffer: &'a mut Option<Vec<u8>>,
    ) -> Result<Option<Entry<'a>>> {
        match (self.get(key), self.spilled()) {
            (None, Some(cold)) if !self.tombstones.contains(key) => {
                *buffer = cold.entries.get(key)?;
                buffer.as_deref().map(Entry::decode).transpose()
            }
            (entry, _) => Ok(entry),
        }
    }
    /// Brings the first keys into memory, up to one batch of the budget. Returns their number.
    pub(crate) fn load<'a>(
        &mut self,
        keys: impl ExactSizeIterator<Item = &'a [u8]>,
    ) -> Result<usize> {
        let Some(cold) = &self.cold else { return Ok(keys.len()) };
        let mut room = cold.budget().batch_bytes();
        // The keys may be new, and are assumed to grow like the others.
        let entry_bytes = self.row_bytes.checked_div(self.len()).unwrap_or(4096) + 128;
        let count = keys.len().min(1 + room / entry_bytes);
        for (index, key) in keys.take(count).enumerate() {
            let Some(cold) = self.spilled() else { break };
            if !self.shadows(key)
                && let Some(value) = cold.entries.get(key)?
            {
                let entry = Entry::decode(&value)?;
                self.upsert(key, entry.row, entry.time);
                let Some(rest) = room.checked_sub(value.len()) else { return Ok(index + 1) };
                room = rest;
            }
        }
        Ok(count)
    }
    /// Visits the entries that are only on disk, in key order, while `each` returns true.
    pub(crate) fn scan_cold(
        &self,
        from: &[u8],
        mut each: impl FnMut(&[u8], Entry<'_>) -> Result<bool>,
    ) -> Result<()> {
        let Some(cold) = self.spilled() else { return Ok(()) };
        cold.entries.scan(from, &mut |key, value| {
            Ok(self.shadows(key) || each(key, Entry::decode(value)?)?)
        })
    }
    /// Whether memory has the current state of a key.
    fn shadows(&self, key: &[u8]) -> bool {
        self.keys.find(key).is_some() || self.tombstones.contains(key)
    }
    /// Finds a key in memory.
    pub fn get(&self, key: &[u8]) -> Option<Entry<'_>> {
        let s = self.keys.find(key)? as usize;
        Some(Entry { row: &self.rows[s], time: self.times[s] })
    }
    pub fn put(&mut self, key: &[u8], row: &[u8], time: i64) {
        let slot = self.upsert(key, row, time);
        self.dirty.mark(slot);
    }
    /// Stores a row without marking it as changed. Returns its slot.
    fn upsert(&mut self, key: &[u8], row: &[u8], time: i64) -> u32 {
        let (s, new) = self.keys.insert(key);
        let i = s as usize;
        if i >= self.rows.len() {
            self.rows.resize_with(i + 1, Vec::new);
            self.times.resize(i + 1, 0);
        }
        if new && !self.tombstones.is_empty() {
            self.tombstones.remove(key);
        }
        self.rows[i].clear();
        let capacity = self.rows[i].capacity();
        self.rows[i].extend_from_slice(row);
        self.row_bytes += self.rows[i].capacity() - capacity;
        self.times[i] = time;
        s
    }
    /// Whether the key was in memory.
    pub fn remove(&mut self, key: &[u8]) -> bool {
        let slot = self.keys.find(key);
        if slot.is_some() || self.spilled().is_some() {
            self.tombstones.insert(key.to_vec());
            self.tombstone_bytes += key.len() + ALLOCATION_BYTES + 2 * size_of::<Vec<u8>>();
        }
        let Some(s) = slot else { return false };
        self.row_bytes -= std::mem::take(&mut self.rows[s as usize]).capacity();
        self.keys.remove(s);
        true
    }
    /// Every key in memory with its entry, in no order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], Entry<'_>)> {
        self.keys.iter().map(|s| {
            (self.keys.key(s), Entry { row: &self.rows[s as usize], time: self.times[s as usize] })
        })
    }
    pub fn bytes(&self) -> usize {
        self.keys.bytes()
            + self.row_bytes
            + self.len() * ALLOCATION_BYTES
            + self.tombstone_bytes
            + self.dirty.bytes()
            + self.rows.capacity() * size_of::<Vec<u8>>()
            + self.times.capacity() * 8
    }
}

impl TieredStore for TableStore {
    fn cold(&self) -> Option<&ColdTier> {
        self.cold.as_deref()
    }
    fn cold_mut(&mut self) -> &mut Option<Box<ColdTier>> {
        &mut self.cold
    }
}

impl super::Store for TableStore {
    fn drain(&mut self, each: &mut crate::state::OnKey<'_>) {
        if self.with_cold(|cold, hot| cold.drain_verbatim(hot, each)).is_some() {
            return;
        }
        self.tombstone_bytes = 0;
        for k in std::mem::take(&mut self.tombstones) {
            each(&k, None);
        }
        let mut value = Vec::new();
        for s in self.dirty.take() {
            // A deleted key is in `tombstones`. A reused slot is dirty for its new key.
            if self.keys.live(s) {
                value.clear();
                value.extend_from_slice(&self.times[s as usize].to_be_bytes());
                value.extend_from_slice(&self.rows[s as usize]);
                each(self.keys.key(s), Some(&value));
            }
        }
    }
    fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        if let Some(result) = self.with_cold(|cold, hot| cold.apply(hot, key, value)) {
            return result;
        }
        match value {
            None => {
                self.remove(key);
                self.tombstones.clear();
                self.tombstone_bytes = 0;
            }
            Some(value) => {
                let entry = Entry::decode(value)?;
                self.upsert(key, entry.row, entry.time);
            }
        }
        Ok(())
    }
    fn scan(&self, each: &mut dyn FnMut(&[u8], &[u8])) {
        if let Some(cold) = self.spilled() {
            cold.budget().latch(cold.entries.scan_prefix(&[], |key, value| {
                if !self.shadows(key) {
                    each(key, value);
                }
                Ok(())
            }));
        }
        let mut value = Vec::new();
        for (k, e) in self.iter() {
            value.clear();
            value.extend_from_slice(&e.time.to_be_bytes());
            value.extend_from_slice(e.row);
            each(k, &value);
        }
    }
    fn clear(&mut self) {
        self.clear_tiers();
    }
    fn set_budget(&mut self, budget: &Arc<MemoryBudget>, name: &str) -> bool {
        self.cold = Some(Box::new(ColdTier::new(budget, name)));
        true
    }
    fn bytes(&self) -> usize {
        TableStore::bytes(self)
    }
    fn headroom_bytes(&self, _: usize) -> usize {
        self.keys.growth_bytes(size_of::<Vec<u8>>() + 8)
    }
}
