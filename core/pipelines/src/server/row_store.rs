//! The rows of a view: a write buffer in front of a temporary LSM tree.
//!
//! It keeps a key's last record in each partition, so a write needs no read, and the order in which
//! partitions are fetched does not matter. A scan picks the latest of them by [`RowVersion`].

use super::node::check_free_space;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use wellhead_base::lock::Mutex;
use wellhead_base::{Code, Error, Result};
use wellhead_streams_engine::RowVersion;
use wellhead_streams_engine::state::Rows;
use wellhead_streams_engine::state::lsm::{ExtentFile, LsmSnapshot, LsmTree, OnEntry};
use wellhead_streams_engine::state::packed::PackedTree;

const CACHE_BYTES: usize = 6 << 20;
const BUFFER_BYTES_MAX: usize = 2 << 20;
/// A flush yields the CPU after this many rows. A lower priority alone lets it finish its time
/// slice while a lookup waits.
const FLUSH_STEP_ROWS: usize = 256;

/// Follows the row's key in the key of an entry.
const PARTITION_BYTES: usize = 4;

/// Visits a row. Returns whether the scan continues.
type OnRow<'a> = dyn FnMut(&Row) -> Result<bool> + 'a;

/// The last record of a key in one partition.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    pub partition: i32,
    pub offset: i64,
    pub timestamp_ms: i64,
    /// Empty for a tombstone.
    pub columns: Arc<[u8]>,
}

/// An encoded row with its key.
pub struct Entry(Vec<u8>, Vec<u8>);

impl Row {
    pub fn encode(&self, key: &[u8]) -> Entry {
        let [offset, timestamp] = [self.offset, self.timestamp_ms].map(i64::to_be_bytes);
        let value = [&offset, &timestamp, &*self.columns].concat();
        Entry([key, &self.partition.to_be_bytes()].concat(), value)
    }

    fn decode<'a>(key: &'a [u8], value: &[u8]) -> Option<(&'a [u8], Row)> {
        let (key, partition) = key.split_last_chunk::<PARTITION_BYTES>()?;
        let (offset, value) = value.split_first_chunk()?;
        let (timestamp, columns) = value.split_first_chunk()?;
        let [offset, timestamp_ms] = [*offset, *timestamp].map(i64::from_be_bytes);
        let partition = i32::from_be_bytes(*partition);
        Some((key, Row { partition, offset, timestamp_ms, columns: columns.into() }))
    }

    /// A tombstone can replace the row of another partition, which is why tombstones are kept.
    fn replaces(&self, old: &Row) -> bool {
        let version =
            |&Row { partition, timestamp_ms, .. }| RowVersion::new(timestamp_ms, partition);
        version(self).replaces(version(old))
    }
}

/// One thread writes, and any number read.
pub struct RowStore {
    buffer: RwLock<Buffer>,
    tree: Mutex<LsmTree>,
    file: Arc<ExtentFile>,
    directory: PathBuf,
}

#[derive(Default)]
struct Buffer {
    entries: PackedTree,
    /// All that has left the buffer.
    flushed: Arc<LsmSnapshot>,
}

impl RowStore {
    pub fn create(directory: PathBuf) -> Result<RowStore> {
        let file = ExtentFile::create(&directory, CACHE_BYTES).map_err(storage_error)?;
        check_free_space(&directory)?;
        let tree = Mutex::new(LsmTree::write_optimized());
        Ok(RowStore { buffer: RwLock::default(), tree, file, directory })
    }

    /// A scan sees all of these entries or none.
    pub fn put(&self, entries: &[Entry]) -> Result<()> {
        let mut buffer = self.buffer_mut();
        for Entry(key, value) in entries {
            buffer.entries.insert(key, value);
        }
        let is_full = buffer.entries.bytes() >= BUFFER_BYTES_MAX;
        drop(buffer);
        if is_full { self.flush() } else { Ok(()) }
    }

    /// Visits the latest row of each key of a range, in key order. Records before the log start
    /// offsets `starts` do not count.
    pub fn scan(&self, keys: Range<&[u8]>, starts: &[i64], visit: &mut OnRow<'_>) -> Result<()> {
        let mut latest: Option<(Vec<u8>, Row)> = None;
        self.scan_entries(keys, &mut |at, value| {
            let (key, row) = Row::decode(at, value).expect("`put` has encoded it");
            if let Some((_, complete)) = latest.take_if(|(previous, _)| previous != key)
                && !visit(&complete)?
            {
                return Ok(false);
            }
            let is_retained = starts.get(row.partition as usize).is_none_or(|at| row.offset >= *at);
            if is_retained && latest.as_ref().is_none_or(|(_, old)| row.replaces(old)) {
                latest = Some((key.to_vec(), row));
            }
            Ok(true)
        })?;
        latest.map_or(Ok(()), |(_, last)| visit(&last).map(drop))
    }

    /// Merges the buffer with the tree.
    fn scan_entries(&self, keys: Range<&[u8]>, each: &mut OnEntry<'_>) -> Result<()> {
        if keys.is_empty() {
            return Ok(());
        }
        let (buffer, mut copied_keys, mut values) =
            (self.buffer(), Rows::default(), Rows::default());
        for (key, value, _) in buffer.entries.range(keys.start).take_while(|e| e.0 < keys.end) {
            copied_keys.push(key);
            values.push(value);
        }
        let flushed = buffer.flushed.clone();
        drop(buffer);

        let (mut buffered, mut more) = (copied_keys.iter().zip(values.iter()).peekable(), true);
        let scanned = flushed.scan(keys.start, &mut |key, stored| {
            while let Some((next, value)) = buffered.next_if(|(next, _)| more && *next < key) {
                more = each(next, value)?;
            }
            let update = buffered.next_if(|(next, _)| *next == key).map(|(_, value)| value);
            more = more && key < keys.end && each(key, update.unwrap_or(stored))?;
            Ok(more)
        });
        scanned.map_err(storage_error)??;
        while more && let Some((key, value)) = buffered.next() {
            more = each(key, value)?;
        }
        Ok(())
    }

    /// Lookups continue meanwhile.
    fn flush(&self) -> Result<()> {
        check_free_space(&self.directory)?;
        let (mut tree, buffer) = (self.tree.lock(), self.buffer());
        let mut changes = (1..).zip(buffer.entries.range(&[])).map(|(count, (key, value, _))| {
            if count % FLUSH_STEP_ROWS == 0 {
                std::thread::yield_now();
            }
            (key, Some(value))
        });
        tree.write(&self.file, &mut changes).map_err(storage_error)?;
        drop(buffer);
        // The rows are freed after the lock is released.
        let empty = Buffer { flushed: tree.snapshot(), ..Buffer::default() };
        let _flushed = std::mem::replace(&mut *self.buffer_mut(), empty);
        Ok(())
    }

    fn buffer(&self) -> RwLockReadGuard<'_, Buffer> {
        self.buffer.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn buffer_mut(&self) -> RwLockWriteGuard<'_, Buffer> {
        self.buffer.write().unwrap_or_else(PoisonError::into_inner)
    }
}

fn storage_error(e: impl std::fmt::Display) -> Error {
    Error::new(Code::FS, format!("the node cannot store its view of the table: {e}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use wellhead_base::env::Rng;

    #[test]
    fn scans_merge_the_buffer_with_the_tree() {
        let (directory, mut rng) = (tempfile::tempdir().unwrap(), Rng::seeded(1));
        let store = RowStore::create(directory.path().to_owned()).unwrap();
        let mut model = BTreeMap::<u8, BTreeMap<u8, Row>>::new();
        for offset in 0..600 {
            let [key, start, partition, limit] = [100, 100, 2, 9].map(|n| rng.below(n) as u8);
            // Timestamps tie, and go backwards within a partition.
            let timestamp_ms = rng.below(5) as i64;
            let columns = vec![key; rng.below(3) as usize * 50_000].into();
            let row = Row { partition: partition.into(), offset, timestamp_ms, columns };
            store.put(&[row.encode(&[key])]).unwrap();
            model.entry(key).or_default().insert(partition, row);
            let buffered: usize = store.buffer().entries.range(&[]).map(|e| e.1.len()).sum();
            assert!(buffered < BUFFER_BYTES_MAX);

            let (mut found, starts) = (Vec::new(), [0, offset / 2]);
            let mut visit = |row: &Row| {
                found.push(row.clone());
                Ok(found.len() <= limit.into())
            };
            store.scan(&[start][..]..&[start + 9][..], &starts, &mut visit).unwrap();
            let expected = model.range(start..start + 9).filter_map(|(_, last)| {
                let kept = last.values().filter(|row| row.offset >= starts[row.partition as usize]);
                kept.max_by_key(|row| (row.timestamp_ms, row.partition))
            });
            assert!(expected.take(usize::from(limit) + 1).eq(&found), "after offset {offset}");
        }
    }
}
