//! A simulated partition, with transaction markers and a last stable offset.

use std::collections::BTreeMap;

#[derive(Clone, Debug, Default)]
pub struct SimRecord {
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub time: i64,
}

#[derive(Clone, Copy, PartialEq)]
enum EntryKind {
    Record,
    Aborted,
    Marker,
}

#[derive(Default)]
pub struct Log {
    pub first: i64,
    /// Of every offset from 0 on, also of those that were deleted.
    entries: Vec<(EntryKind, SimRecord)>,
    /// The offsets of each producer's open transaction.
    open: BTreeMap<usize, Vec<usize>>,
}

impl Log {
    pub fn end(&self) -> i64 {
        self.entries.len() as i64
    }

    /// The last stable offset, or the high watermark.
    pub fn visible_end(&self, read_committed: bool) -> i64 {
        let open = self.open.values().filter(|_| read_committed);
        open.map(|offsets| offsets[0] as i64).min().unwrap_or(self.end())
    }

    /// Returns the record's offset. `producer` is set in a transaction.
    pub fn append(&mut self, record: SimRecord, producer: Option<usize>) -> i64 {
        if let Some(producer) = producer {
            self.open.entry(producer).or_default().push(self.entries.len());
        }
        self.entries.push((EntryKind::Record, record));
        self.end() - 1
    }

    pub fn append_marker(&mut self, producer: usize, commit: bool) {
        for offset in self.open.remove(&producer).into_iter().flatten().filter(|_| !commit) {
            self.entries[offset].0 = EntryKind::Aborted;
        }
        self.entries.push((EntryKind::Marker, SimRecord::default()));
    }

    /// The record that a consumer gets at an offset below `visible_end`.
    pub fn get(&self, offset: i64, read_committed: bool) -> Option<&SimRecord> {
        let (kind, record) = &self.entries[offset as usize];
        (*kind == EntryKind::Record || *kind == EntryKind::Aborted && !read_committed)
            .then_some(record)
    }

    pub fn committed(&self) -> impl Iterator<Item = &SimRecord> {
        (0..self.visible_end(true)).filter_map(|offset| self.get(offset, true))
    }
}
