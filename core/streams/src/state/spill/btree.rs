//! redb on an unlinked file that is never synced.
//!
//! redb verifies checksums only when it repairs a database, so the storage backend verifies every
//! page that it reads. Damage is reported as `InvalidData` before redb parses the page.

use super::{Change, OnEntry};
#[cfg(test)]
use super::{FAULT, Fault};
use parking_lot::Mutex;
use redb::{BackendError, ReadableDatabase, ReadableTable, StorageBackend, TableDefinition};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use wellhead_record::crc32c;

const PAGE_BYTES: usize = 4096;

type Bytes = &'static [u8];

pub struct BTreeFile(redb::Database);

impl BTreeFile {
    pub fn create(dir: &Path, cache_bytes: usize) -> io::Result<BTreeFile> {
        fs::create_dir_all(dir)?;
        let file = ChecksummedFile {
            pages: unlinked_file(dir)?,
            checksums: unlinked_file(dir)?,
            first_checksums: Mutex::new(vec![0; cache_bytes / 16 * 4]),
        };
        let database = redb::Builder::new().set_cache_size(cache_bytes).create_with_backend(file);
        database.map(BTreeFile).map_err(io_error)
    }

    /// Deletes the `dropped` tables and applies the changes of others, in one transaction.
    pub fn write<'a>(
        &self,
        dropped: &[u64],
        tables: impl Iterator<Item = (u64, impl Iterator<Item = Change<'a>>)>,
    ) -> io::Result<()> {
        let transaction = self.0.begin_write().map_err(io_error)?;
        for id in dropped {
            transaction.delete_table(definition(&id.to_string())).map_err(io_error)?;
        }
        for (id, changes) in tables {
            let mut table =
                transaction.open_table(definition(&id.to_string())).map_err(io_error)?;
            for (key, value) in changes {
                match value {
                    Some(value) => table.insert(key, value),
                    None => table.remove(key),
                }
                .map_err(io_error)?;
            }
        }
        transaction.commit().map_err(io_error)
    }

    pub fn reader(&self, id: u64) -> io::Result<TableReader> {
        let transaction = self.0.begin_read().map_err(io_error)?;
        transaction.open_table(definition(&id.to_string())).map(TableReader).map_err(io_error)
    }
}

/// A snapshot of one table.
pub struct TableReader(redb::ReadOnlyTable<Bytes, Bytes>);

impl TableReader {
    pub fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        Ok(self.0.get(key).map_err(io_error)?.map(|value| value.value().to_vec()))
    }

    /// The inner error is that of `each`.
    pub fn scan(
        &self,
        from: &[u8],
        each: &mut OnEntry<'_>,
    ) -> io::Result<wellhead_base::Result<()>> {
        for entry in self.0.range(from..).map_err(io_error)? {
            let (key, value) = entry.map_err(io_error)?;
            match each(key.value(), value.value()) {
                Ok(true) => {}
                end => return Ok(end.map(drop)),
            }
        }
        Ok(Ok(()))
    }
}

fn definition(name: &str) -> TableDefinition<'_, Bytes, Bytes> {
    TableDefinition::new(name)
}

fn io_error(e: impl Into<redb::Error>) -> io::Error {
    match e.into() {
        redb::Error::Io(e) => e,
        redb::Error::Corrupted(text) => io::Error::new(ErrorKind::InvalidData, text),
        other => io::Error::other(other.to_string()),
    }
}

fn unlinked_file(dir: &Path) -> io::Result<File> {
    let mut attempt = 0u64;
    loop {
        let path = dir.join(format!("{attempt}.spill"));
        match File::options().read(true).write(true).create_new(true).mode(0o600).open(&path) {
            Ok(file) => return fs::remove_file(path).map(|()| file),
            Err(e) if e.kind() == ErrorKind::AlreadyExists => attempt += 1,
            Err(e) => return Err(e),
        }
    }
}

/// Keeps a CRC-32C per page. The header at offset 0 has none: redb reads it only when it opens.
#[derive(Debug)]
struct ChecksummedFile {
    pages: File,
    checksums: File,
    /// The start of `checksums` is in memory instead, which saves half of the system calls.
    first_checksums: Mutex<Vec<u8>>,
}

/// The checksum of each page, and its position.
fn checksums(offset: u64, pages: &[u8]) -> impl Iterator<Item = ([u8; 4], usize)> {
    debug_assert!((offset as usize | pages.len()).is_multiple_of(PAGE_BYTES));
    let sums = pages.chunks(PAGE_BYTES).map(|page| crc32c(page).to_be_bytes());
    sums.zip((offset as usize / PAGE_BYTES * 4..).step_by(4))
}

impl StorageBackend for ChecksummedFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.pages.metadata()?.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.pages.read_exact_at(out, offset)?;
        if offset == 0 {
            return Ok(());
        }
        #[cfg(test)]
        if FAULT.get() == Some(Fault::BitFlip) {
            FAULT.set(None);
            out[40] ^= 1;
            self.pages.write_all_at(out, offset)?;
        }
        for (actual, at) in checksums(offset, out) {
            let mut expected = [0; 4];
            match self.first_checksums.lock().get(at..at + 4) {
                Some(sum) => expected.copy_from_slice(sum),
                None => self.checksums.read_exact_at(&mut expected, at as u64)?,
            }
            if actual != expected {
                let text = format!("checksum mismatch at offset {offset}");
                return Err(io::Error::new(ErrorKind::InvalidData, text).into());
            }
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.pages.set_len(len)?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        #[cfg(test)]
        if FAULT.get() == Some(Fault::DiskFull) {
            return Err(io::Error::from(ErrorKind::StorageFull).into());
        }
        if offset > 0 {
            for (sum, at) in checksums(offset, data) {
                match self.first_checksums.lock().get_mut(at..at + 4) {
                    Some(slot) => slot.copy_from_slice(&sum),
                    None => self.checksums.write_all_at(&sum, at as u64)?,
                }
            }
        }
        Ok(self.pages.write_all_at(data, offset)?)
    }
}
