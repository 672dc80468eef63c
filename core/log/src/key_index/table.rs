//! The memory table: a chained hash table of the entries that no run holds yet.

use super::entry::{BatchStamp, Boundary, Entry, IndexedBatches, PASS_ENTRIES};
use super::memory::KeyIndexMemory;

/// A table is flushed at [`PASS_ENTRIES`], and may grow to this while it waits.
const ENTRIES_MAX: usize = 4 * PASS_ENTRIES;
const END_OF_CHAIN: u32 = u32::MAX;

#[derive(Debug)]
pub(super) struct MemTable {
    batches: IndexedBatches,
    /// The newest entry of each bucket. The length is 0 or a power of two.
    heads: Vec<u32>,
    /// For each entry, the next older one in its bucket.
    links: Vec<u32>,
    memory: KeyIndexMemory,
    reserved_bytes: usize,
}

impl MemTable {
    pub(super) fn new(start: Boundary, memory: KeyIndexMemory) -> Self {
        let batches = IndexedBatches::at(start);
        Self { batches, heads: Vec::new(), links: Vec::new(), memory, reserved_bytes: 0 }
    }

    pub(super) fn batches(&self) -> &IndexedBatches {
        &self.batches
    }

    pub(super) fn should_flush(&self) -> bool {
        self.batches.entries.len() >= PASS_ENTRIES
            || self.reserved_bytes > 0 && self.memory.should_release(self.reserved_bytes)
    }

    /// Adds the batches that continue the table: another thread may have extended or replaced it
    /// while they were read. Returns false if there is no memory for them.
    pub(super) fn extend(&mut self, new: &IndexedBatches) -> bool {
        let end = self.batches.end;
        if !(new.start.position..new.end.position).contains(&end.position) {
            return true;
        }
        let entries = &new.entries[new.entries.partition_point(|e| e.offset < end.offset)..];
        let stamps = &new.stamps[new.stamps.partition_point(|s| s.0 <= end.offset)..];
        if !self.reserve(entries.len(), stamps.len()) {
            return false;
        }
        self.batches.entries.extend_from_slice(entries);
        self.batches.stamps.extend_from_slice(stamps);
        self.batches.end = new.end;
        for index in self.links.len()..self.batches.entries.len() {
            let bucket = self.bucket(self.batches.entries[index].hash);
            self.links.push(std::mem::replace(&mut self.heads[bucket], index as u32));
        }
        true
    }

    /// The newest `limit` entries of a hash from a relative offset on, in offset order.
    pub(super) fn find(&self, hash: u64, from: u32, limit: usize) -> Vec<Entry> {
        let mut found = Vec::new();
        let mut index = self.heads.get(self.bucket(hash)).copied().unwrap_or(END_OF_CHAIN);
        while let Some(entry) = self.batches.entries.get(index as usize) {
            if entry.hash == hash {
                if entry.offset < from || found.len() == limit {
                    break;
                }
                found.push(*entry);
            }
            index = self.links[index as usize];
        }
        found.reverse();
        found
    }

    /// The stamp of the batch that ends just before a relative offset.
    pub(super) fn stamp_before(&self, offset: u32) -> Option<BatchStamp> {
        let stamps = &self.batches.stamps;
        stamps.binary_search_by_key(&offset, |s| s.0).ok().map(|index| stamps[index].1)
    }

    fn bucket(&self, hash: u64) -> usize {
        hash as usize & self.heads.len().wrapping_sub(1)
    }

    /// Grows within the budget. Unlinks all entries if the number of buckets changes.
    fn reserve(&mut self, more_entries: usize, more_stamps: usize) -> bool {
        let IndexedBatches { entries, stamps, .. } = &mut self.batches;
        let entry_slots = (entries.len() + more_entries).next_power_of_two();
        let stamp_slots = (stamps.len() + more_stamps).next_power_of_two();
        let bytes = entry_slots * (size_of::<Entry>() + 2 * size_of::<u32>())
            + stamp_slots * size_of::<(u32, BatchStamp)>();
        if bytes == self.reserved_bytes {
            return true;
        }
        if entry_slots > ENTRIES_MAX || !self.memory.resize_table(self.reserved_bytes, bytes) {
            return false;
        }
        self.reserved_bytes = bytes;
        stamps.reserve_exact(stamp_slots - stamps.len());
        if entry_slots > self.heads.len() {
            entries.reserve_exact(entry_slots - entries.len());
            self.heads = vec![END_OF_CHAIN; entry_slots];
            self.links = Vec::with_capacity(entry_slots);
        }
        true
    }
}

impl Drop for MemTable {
    fn drop(&mut self) {
        self.memory.resize_table(self.reserved_bytes, 0);
    }
}
