//! The entries of the relational operators' stores. A key's first byte says what it holds;
//! docs/internals/state-format.md has the layouts.

use crate::chunk::Chunk;
use crate::ops::BATCH_ROWS;
use crate::state::Rows;
use crate::state::rows::{put_bytes, put_len, take_bytes, take_i64, take_len};
use crate::state::sorted::SortedStore;
use std::hash::Hasher;
use wellhead_base::Result;
use wellhead_base::fnv::{self, Fnv};

/// A row of a ranking, a clock filter or an OVER window's buffer, or a join's left row.
pub(crate) const ROW: u8 = 0;
pub(crate) const RIGHT_ROW: u8 = 1;
/// A partition's latest time and its row count.
pub(super) const ACTIVITY: u8 = 2;
/// A partition's window functions, and the arguments of the rows in their frames.
pub(super) const FUNCTIONS: u8 = 3;
pub(super) const TIMER: u8 = 4;
/// A closed window that is retained for queries.
pub(super) const CLOSED: u8 = 5;
/// Counters: the rows that have arrived, and those of closed windows.
pub(super) const ARRIVALS: u8 = 6;
pub(super) const CLOSED_ROWS: u8 = 7;
/// The sort key with which a clock filter has last compared its rows.
pub(super) const BOUND: u8 = 8;

/// With this many equal rows, a search finds the last one sooner than a scan.
const SCANNED_ROWS_MAX: u32 = 8;

/// A key and a value.
pub(super) type Entry = (Vec<u8>, Vec<u8>);

/// The value of a `ROW` or `RIGHT_ROW` entry.
#[derive(Clone, Copy)]
pub(crate) struct StoredRow<'a> {
    pub time: i64,
    /// In a join, the number of matches. Otherwise, where the sort key ends in the entry's key.
    pub mark: usize,
    pub headers: &'a [u8],
    pub values: &'a [u8],
}

impl<'a> StoredRow<'a> {
    pub(super) fn new(chunk: &'a Chunk, row: usize, values: &'a [u8], mark: usize) -> Self {
        let headers = chunk.headers_of(row).unwrap_or_default();
        StoredRow { time: chunk.times[row], mark, headers, values }
    }

    pub fn decode(mut from: &'a [u8]) -> Result<Self> {
        let (time, mark) = (take_i64(&mut from)?, take_len(&mut from)?);
        Ok(StoredRow { time, mark, headers: take_bytes(&mut from)?, values: from })
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.encoded_bytes_max());
        self.encode_into(&mut out);
        out
    }

    pub(super) fn encoded_bytes_max(&self) -> usize {
        16 + self.headers.len() + self.values.len()
    }

    /// Replaces the contents of `out`.
    pub(super) fn encode_into(&self, out: &mut Vec<u8>) {
        out.clear();
        out.extend_from_slice(&self.time.to_be_bytes());
        put_len(out, self.mark);
        put_bytes(out, self.headers);
        out.extend_from_slice(self.values);
    }
}

/// The prefix of a partition's entries of one kind.
pub(super) fn prefix(kind: u8, partition: &[u8]) -> Vec<u8> {
    let mut key = Vec::with_capacity(partition.len() + 48);
    set_prefix(&mut key, kind, partition);
    key
}

/// Replaces the contents of `key` with a `prefix`.
pub(super) fn set_prefix(key: &mut Vec<u8>, kind: u8, partition: &[u8]) {
    key.clear();
    key.push(kind);
    put_bytes(key, partition);
}

/// The partition of a key that begins with a `prefix`.
pub(super) fn partition_of(key: &[u8]) -> Result<&[u8]> {
    take_bytes(&mut &key[1..])
}

/// A time whose bytes sort as it does.
pub(super) fn sortable(time: i64) -> [u8; 8] {
    (time ^ i64::MIN).to_be_bytes()
}

/// The key of an entry that is ordered by time.
pub(super) fn timed_key(kind: u8, time: i64, rest: &[u8]) -> Vec<u8> {
    [&[kind][..], &sortable(time), rest].concat()
}

/// The inverse of `timed_key`.
pub(super) fn split_timed_key(key: &[u8]) -> Result<(i64, &[u8])> {
    let mut rest = &key[1..];
    Ok((take_i64(&mut rest)? ^ i64::MIN, rest))
}

/// A cursor over the entries of a kind with timed keys. It does not seek past the tombstones of a
/// spilled store again for each entry.
pub(super) struct DueEntries(Vec<u8>);

impl DueEntries {
    pub fn new(kind: u8) -> DueEntries {
        DueEntries(vec![kind])
    }

    /// `Operator::closing_time` for entries that are due `delay_ms` after their time.
    pub fn nth_deadline(
        &self,
        store: &SortedStore,
        delay_ms: i64,
        mut results: usize,
        until: i64,
    ) -> Result<Option<i64>> {
        let mut deadline = until;
        store.scan_from(&self.0[..1], &self.0, &mut |key, _| {
            (deadline, results) = (split_timed_key(key)?.0.saturating_add(delay_ms), results - 1);
            Ok(results > 0 && deadline <= until)
        })?;
        Ok((results == 0 && deadline <= until).then_some(deadline))
    }

    /// Removes the next entry, unless it is later than `through`.
    pub fn pop(&mut self, store: &mut SortedStore, through: i64) -> Result<Option<Entry>> {
        self.pop_within(store, &[self.0[0]], through)
    }

    /// Like `pop`, among the entries whose keys have a prefix.
    pub fn pop_within(
        &mut self,
        store: &mut SortedStore,
        prefix: &[u8],
        through: i64,
    ) -> Result<Option<Entry>> {
        let mut next = None;
        store.scan_from(prefix, &self.0, &mut |key, value| {
            next = (split_timed_key(key)?.0 <= through).then(|| (key.to_vec(), value.to_vec()));
            Ok(false)
        })?;
        Ok(next.inspect(|(key, _)| {
            store.remove(key);
            self.0.clone_from(key);
        }))
    }
}

/// Removes the entries that have the prefix and are not below `from`.
pub(super) fn remove_from(store: &mut SortedStore, prefix: &[u8], from: &[u8]) -> Result<()> {
    loop {
        let (mut keys, mut has_room) = (Rows::default(), true);
        store.scan_from(prefix, from, &mut |key, _| {
            keys.push(key);
            has_room = keys.len() < BATCH_ROWS && keys.bytes.len() < store.step_bytes();
            Ok(has_room)
        })?;
        keys.iter().for_each(|key| store.remove(key));
        if has_room {
            return Ok(());
        }
    }
}

pub(super) fn remove_partition(store: &mut SortedStore, kind: u8, partition: &[u8]) -> Result<()> {
    let prefix = prefix(kind, partition);
    remove_from(store, &prefix, &prefix)
}

/// Adds to a counter, and returns its old value.
pub(super) fn fetch_add(store: &mut SortedStore, counter: u8, n: i64) -> Result<i64> {
    let old = store.get(&[counter])?.map_or(Ok(0), |value| take_i64(&mut &value[..]))?;
    if n != 0 {
        store.put(&[counter], &old.wrapping_add(n).to_be_bytes());
    }
    Ok(old)
}

/// Completes the key of a row that has no identity of its own, with a hash of its values and a
/// number among equal rows: the next one if the row is added, else the last one.
pub(super) fn identify(
    store: &SortedStore,
    key: &mut Vec<u8>,
    values: &[u8],
    adds: bool,
) -> Result<()> {
    key.extend_from_slice(&fnv::hash(&[values]).to_be_bytes());
    append_number(store, key, adds)
}

/// `identify` and `put` for a row whose values have this hash. One search suffices for most rows.
pub(super) fn put_identified(
    store: &mut SortedStore,
    key: &mut Vec<u8>,
    hash: u64,
    value: &[u8],
) -> Result<()> {
    key.extend_from_slice(&hash.to_be_bytes());
    let len = key.len();
    key.extend_from_slice(&1u32.to_be_bytes());
    if !store.put_if_absent(key, value)? {
        key.truncate(len);
        append_number(store, key, true)?;
        store.put(key, value);
    }
    Ok(())
}

/// `identify` and `remove` for a row whose values have this hash. Returns the time and the mark of
/// the removed row. Two searches suffice for most rows.
pub(super) fn remove_identified(
    store: &mut SortedStore,
    key: &mut Vec<u8>,
    hash: u64,
) -> Result<Option<(i64, usize)>> {
    let summary = |value: &[u8]| StoredRow::decode(value).map(|row| (row.time, row.mark));
    key.extend_from_slice(&hash.to_be_bytes());
    let (mut equal_rows, mut last, mut is_scanned) = (0u32, None, true);
    store.scan_from(key, key, &mut |found, value| {
        (equal_rows, last) = (equal_rows + 1, Some(summary(value)?));
        // A TTL leaves gaps in the numbers.
        is_scanned = equal_rows < SCANNED_ROWS_MAX && found.ends_with(&equal_rows.to_be_bytes());
        Ok(is_scanned)
    })?;

    if is_scanned {
        key.extend_from_slice(&equal_rows.to_be_bytes());
    } else {
        append_number(store, key, false)?;
        last = store.get(key)?.map(|value| summary(&value)).transpose()?;
    }
    last.iter().for_each(|_| store.remove(key));
    Ok(last)
}

/// The hash that `identify` takes of each row. Four are computed at once, because each byte of FNV
/// waits for a multiplication.
pub(super) fn hashes(values: &Rows) -> Vec<u64> {
    let mut hashes = Vec::with_capacity(values.len() + 3);
    for first in (0..values.len()).step_by(4) {
        let rows = [0, 1, 2, 3].map(|lane| values.get((first + lane).min(values.len() - 1)));
        let common = rows.iter().map(|row| row.len()).min().unwrap_or(0);
        let (heads, mut lanes) = (rows.map(|row| &row[..common]), [Fnv::default(); 4]);
        for at in 0..common {
            lanes.iter_mut().zip(heads).for_each(|(lane, head)| lane.write_u8(head[at]));
        }
        for (mut lane, row) in lanes.into_iter().zip(rows) {
            lane.write(&row[common..]);
            hashes.push(lane.finish());
        }
    }
    hashes.truncate(values.len());
    hashes
}

fn append_number(store: &SortedStore, key: &mut Vec<u8>, adds: bool) -> Result<()> {
    let len = key.len();
    // Equal rows are numbered from 1 without gaps, so a galloping search finds the last.
    let (mut last, mut step) = (0u32, 1u32);
    while step > 0 {
        key.extend_from_slice(&(last + step).to_be_bytes());
        (last, step) =
            if store.get(key)?.is_some() { (last + step, step * 2) } else { (last, step / 2) };
        key.truncate(len);
    }
    key.extend_from_slice(&(last + u32::from(adds)).to_be_bytes());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_of_equal_rows_is_removed_first() {
        let (mut store, hash) = (SortedStore::default(), fnv::hash(&[b"tea"]));
        for time in 0..20 {
            let row = StoredRow { time, mark: 1, headers: &[], values: b"tea" };
            put_identified(&mut store, &mut vec![ROW], hash, &row.encode()).unwrap();
        }
        for time in (0..20).rev() {
            let (mut expected, mut key) = (vec![ROW], vec![ROW]);
            identify(&store, &mut expected, b"tea", false).unwrap();
            assert_eq!(remove_identified(&mut store, &mut key, hash).unwrap(), Some((time, 1)));
            assert_eq!(key, expected);
        }
        assert_eq!(remove_identified(&mut store, &mut vec![ROW], hash).unwrap(), None);
    }

    #[test]
    fn rows_that_are_added_in_batches_get_the_keys_of_identify() {
        let (mut store, mut values) = (SortedStore::default(), Rows::default());
        for row in ["tea", "", "milk and honey", "tea", "bread", "tea", "t"] {
            values.push(row.as_bytes());
        }
        assert_eq!(hashes(&values).len(), values.len());
        for (row, hash) in values.iter().zip(hashes(&values)) {
            let (mut expected, mut key) = (vec![ROW], vec![ROW]);
            identify(&store, &mut expected, row, true).unwrap();
            put_identified(&mut store, &mut key, hash, row).unwrap();
            assert_eq!(key, expected);
            assert_eq!(store.get(&key).unwrap().as_deref(), Some(row));
        }
    }
}
