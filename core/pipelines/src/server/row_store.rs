//! The rows of a view: a write buffer in front of a temporary B-tree.
//!
//! The tree is copy-on-write, so a commit copies and checksums a page for every key in it. Doing so
//! for each transaction of a query would keep every node busy for milliseconds at the same moment,
//! ten times a second. The buffer turns that into one sorted write for thousands of keys.

use super::node::check_free_space;
use redb::backends::FileBackend;
use redb::{Database, Durability, ReadableDatabase, ReadableTable, TableDefinition};
use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use wellhead_base::{Code, Error, Result};
use wellhead_streams::RowVersion;

const CACHE_BYTES: usize = 6 << 20;
const BUFFER_BYTES_MAX: usize = 2 << 20;
/// A buffered row's share of the map, and the headers of its allocations.
const ENTRY_OVERHEAD_BYTES: usize = 128;
/// A flush yields the CPU after this many rows. A lower priority alone lets it finish its time
/// slice while a lookup waits.
const FLUSH_STEP_ROWS: usize = 256;

type StoredRow<'a> = (i32, i64, i64, &'a [u8]);
const ROWS: TableDefinition<'_, &[u8], StoredRow<'_>> = TableDefinition::new("rows");

/// The latest record of a key.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    pub partition: i32,
    pub offset: i64,
    pub timestamp_ms: i64,
    /// Empty for a tombstone.
    pub columns: Arc<[u8]>,
}

impl Row {
    fn from_stored((partition, offset, timestamp_ms, columns): StoredRow<'_>) -> Row {
        Row { partition, offset, timestamp_ms, columns: columns.into() }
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
    database: Database,
    directory: PathBuf,
}

#[derive(Default)]
struct Buffer {
    rows: BTreeMap<Arc<[u8]>, Row>,
    bytes: usize,
}

impl RowStore {
    pub fn create(directory: PathBuf) -> Result<RowStore> {
        std::fs::create_dir_all(&directory).map_err(storage_error)?;
        // The file has no name, so a crash leaves nothing behind.
        let file = FileBackend::new(tempfile::tempfile_in(&directory).map_err(storage_error)?);
        let database = Database::builder().set_cache_size(CACHE_BYTES).create_with_backend(file);
        let database = database.map_err(storage_error)?;
        let store = RowStore { buffer: RwLock::default(), database, directory };
        store.flush().map(|()| store)
    }

    pub fn put(&self, key: &[u8], row: Row) -> Result<()> {
        let size = |row: &Row| key.len() + row.columns.len() + ENTRY_OVERHEAD_BYTES;
        let mut buffer = self.buffer_mut();
        if buffer.rows.get(key).is_none_or(|old| row.replaces(old)) {
            buffer.bytes += size(&row);
            buffer.bytes -= buffer.rows.insert(key.into(), row).as_ref().map_or(0, size);
        }
        let is_full = buffer.bytes >= BUFFER_BYTES_MAX;
        drop(buffer);
        if is_full { self.flush() } else { Ok(()) }
    }

    /// Visits the rows of a range in key order, until `visit` returns false.
    pub fn scan(
        &self,
        keys: Range<&[u8]>,
        mut visit: impl FnMut(&Row) -> Result<bool>,
    ) -> Result<()> {
        if keys.is_empty() {
            return Ok(());
        }
        // Under the lock, the snapshot has all that has left the buffer, and nothing newer than it.
        let buffer = self.buffer();
        let snapshot = self.database.begin_read().map_err(storage_error)?;
        let range =
            buffer.rows.range::<[u8], _>((Bound::Included(keys.start), Bound::Excluded(keys.end)));
        let buffered: Vec<_> = range.map(|(key, row)| (key.clone(), row.clone())).collect();
        drop(buffer);

        let mut buffered = buffered.into_iter().peekable();
        let table = snapshot.open_table(ROWS).map_err(storage_error)?;
        for entry in table.range(keys).map_err(storage_error)? {
            let (key, stored) = entry.map_err(storage_error)?;
            let (key, stored) = (key.value(), Row::from_stored(stored.value()));
            while let Some((_, row)) = buffered.next_if(|(next, _)| **next < *key) {
                if !visit(&row)? {
                    return Ok(());
                }
            }
            let update = buffered.next_if(|(next, _)| **next == *key).map(|(_, row)| row);
            if !visit(&update.filter(|row| row.replaces(&stored)).unwrap_or(stored))? {
                return Ok(());
            }
        }
        for (_, row) in buffered {
            if !visit(&row)? {
                break;
            }
        }
        Ok(())
    }

    /// Lookups continue meanwhile.
    fn flush(&self) -> Result<()> {
        check_free_space(&self.directory)?;
        let mut transaction = self.database.begin_write().map_err(storage_error)?;
        transaction.set_durability(Durability::None).map_err(storage_error)?;
        let mut table = transaction.open_table(ROWS).map_err(storage_error)?;
        for (count, (key, row)) in (1..).zip(&self.buffer().rows) {
            let old =
                table.get(&**key).map_err(storage_error)?.map(|v| Row::from_stored(v.value()));
            if old.is_none_or(|old| row.replaces(&old)) {
                let stored = (row.partition, row.offset, row.timestamp_ms, &*row.columns);
                table.insert(&**key, stored).map_err(storage_error)?;
            }
            if count % FLUSH_STEP_ROWS == 0 {
                std::thread::yield_now();
            }
        }
        drop(table);
        transaction.commit().map_err(storage_error)?;
        // The rows are freed after the lock is released.
        let _flushed = std::mem::take(&mut *self.buffer_mut());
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
    use wellhead_base::env::Rng;

    #[test]
    fn scans_merge_the_buffer_with_the_tree() {
        let (directory, mut rng) = (tempfile::tempdir().unwrap(), Rng::seeded(1));
        let store = RowStore::create(directory.path().to_owned()).unwrap();
        let (mut model, mut clocks) = (BTreeMap::<u8, Row>::new(), [0; 2]);
        for offset in 0..600 {
            let [key, start, partition, limit] = [100, 100, 2, 9].map(|n| rng.below(n) as u8);
            // Partition 0 falls behind, so that its later records lose.
            clocks[usize::from(partition)] += 1 + i64::from(partition);
            let timestamp_ms = clocks[usize::from(partition)];
            let columns = vec![key; rng.below(3) as usize * 50_000].into();
            let row = Row { partition: partition.into(), offset, timestamp_ms, columns };
            if model.get(&key).is_none_or(|old| row.replaces(old)) {
                model.insert(key, row.clone());
            }
            store.put(&[key], row).unwrap();
            let buffered: usize = store.buffer().rows.values().map(|row| row.columns.len()).sum();
            assert!(buffered < BUFFER_BYTES_MAX);

            let mut found = Vec::new();
            let visit = |row: &Row| {
                found.push(row.clone());
                Ok(found.len() <= limit.into())
            };
            store.scan(&[start][..]..&[start + 9][..], visit).unwrap();
            let expected = model.range(start..start + 9).take(usize::from(limit) + 1);
            assert!(expected.map(|(_, row)| row).eq(&found), "after offset {offset}");
        }
    }

    /// A view never makes a durable commit, which is when older versions of redb freed pages.
    #[test]
    fn commits_without_durability_reuse_pages() {
        let file = tempfile::tempfile().unwrap();
        let backend = FileBackend::new(file.try_clone().unwrap());
        let database = Database::builder().create_with_backend(backend).unwrap();
        for offset in 0..200 {
            let mut transaction = database.begin_write().unwrap();
            transaction.set_durability(Durability::None).unwrap();
            let row = vec![0; 30_000];
            transaction
                .open_table(ROWS)
                .unwrap()
                .insert(&[][..], (0, offset, 0, &row[..]))
                .unwrap();
            transaction.commit().unwrap();
        }
        assert!(file.metadata().unwrap().len() < 3_000_000);
    }
}
