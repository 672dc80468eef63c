//! Ordered tables and FIFO queues in the spill file of one application.
//!
//! Writes are buffered and applied in key order, and return no error. The first failure is latched
//! instead: every later read returns it, and so does `check`, which precedes every commit.

use super::btree::{BTreeFile, TableReader};
use super::{Change, OnEntry};
use crate::state::rows::{self, Rows};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use wellhead_base::{Code, Error, Result};

/// The file is created by the first write.
pub(super) struct SpillFile {
    dir: PathBuf,
    cache_bytes: usize,
    buffer_bytes_max: usize,
    state: Mutex<FileState>,
    /// The error, and whether it means that the file is damaged.
    failure: OnceLock<(Error, bool)>,
}

#[derive(Default)]
struct FileState {
    /// By table. They are dropped before each write, so that redb can reuse their pages.
    readers: BTreeMap<u64, Arc<TableReader>>,
    btree: Option<BTreeFile>,
    buffers: BTreeMap<u64, Rows>,
    buffered_bytes: usize,
    dropped: Vec<u64>,
    last_id: u64,
}

impl SpillFile {
    pub fn new(dir: PathBuf, cache_bytes: usize, buffer_bytes_max: usize) -> Arc<SpillFile> {
        let (state, failure) = Default::default();
        Arc::new(SpillFile { dir, cache_bytes, buffer_bytes_max, state, failure })
    }

    pub fn table(self: &Arc<Self>) -> SpillTable {
        SpillTable { file: self.clone(), id: None }
    }

    pub fn check(&self) -> Result<()> {
        self.failure.get().map_or(Ok(()), |(e, _)| Err(e.clone()))
    }

    pub fn latch(&self, e: Error) {
        self.failure.get_or_init(|| (e, false));
    }

    pub fn is_damaged(&self) -> bool {
        self.failure.get().is_some_and(|(_, damaged)| *damaged)
    }

    fn fail(&self, e: io::Error) -> Error {
        let dir = self.dir.display();
        let damaged = matches!(e.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof);
        let text = match e.kind() {
            _ if damaged => format!("the spill file in {dir} is damaged: {e}. Check the disk"),
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => format!(
                "cannot spill state to {dir}: the disk is full. Free some space, move state.dir \
                 or raise state.max.bytes; the committed state is intact"
            ),
            _ => format!("cannot spill state to {dir}: {e}. Check state.dir"),
        };
        self.failure.get_or_init(|| (Error::new(Code::FS, text), damaged)).0.clone()
    }

    fn flush(&self, state: &mut FileState) -> io::Result<()> {
        state.readers.clear();
        state.buffered_bytes = 0;
        let buffers = std::mem::take(&mut state.buffers);
        let btree = match &mut state.btree {
            Some(btree) => btree,
            none => none.insert(BTreeFile::create(&self.dir, self.cache_bytes)?),
        };
        let tables = buffers.iter().map(|(id, buffer)| {
            let decode = |mut bytes| take_change(&mut bytes).expect("`put` has encoded it");
            let mut changes: Vec<Change<'_>> = buffer.iter().map(decode).collect();
            // The sort is stable, so the last change of a key wins.
            changes.sort_by_key(|(key, _)| *key);
            (*id, changes.into_iter())
        });
        btree.write(&std::mem::take(&mut state.dropped), tables)
    }

    fn reader(&self, id: u64) -> io::Result<Arc<TableReader>> {
        let state = &mut *self.state.lock();
        if state.buffers.contains_key(&id) {
            self.flush(state)?;
        }
        if let Some(reader) = state.readers.get(&id) {
            return Ok(reader.clone());
        }
        let reader = state.btree.as_ref().expect("the table was written").reader(id)?;
        Ok(state.readers.entry(id).or_insert(Arc::new(reader)).clone())
    }
}

/// An ordered map of bytes on disk. Dropping it frees its space.
pub(crate) struct SpillTable {
    file: Arc<SpillFile>,
    /// None before the first write.
    id: Option<u64>,
}

impl SpillTable {
    pub fn put(&mut self, key: &[u8], value: Option<&[u8]>) {
        /// What a change needs beside its bytes, while it is buffered and sorted.
        const OVERHEAD_BYTES: usize = 40;
        if self.file.failure.get().is_some() {
            return;
        }
        let state = &mut *self.file.state.lock();
        let id = *self.id.get_or_insert_with(|| {
            state.last_id += 1;
            state.last_id
        });
        let buffer = state.buffers.entry(id).or_default();
        put_change(&mut buffer.bytes, (key, value));
        buffer.ends.push(buffer.bytes.len());
        state.buffered_bytes += key.len() + value.map_or(0, <[u8]>::len) + OVERHEAD_BYTES;
        if state.buffered_bytes > self.file.buffer_bytes_max
            && let Err(e) = self.file.flush(state)
        {
            self.file.fail(e);
        }
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        self.file.check()?;
        let Some(id) = self.id else { return Ok(None) };
        self.file.reader(id).and_then(|table| table.get(key)).map_err(|e| self.file.fail(e))
    }

    /// Visits the keys from `from` on, in order. `each` may use the file.
    pub fn scan(&self, from: &[u8], each: &mut OnEntry<'_>) -> Result<()> {
        self.file.check()?;
        let Some(id) = self.id else { return Ok(()) };
        self.file
            .reader(id)
            .and_then(|table| table.scan(from, each))
            .map_err(|e| self.file.fail(e))?
    }

    pub fn scan_prefix(
        &self,
        prefix: &[u8],
        mut each: impl FnMut(&[u8], &[u8]) -> Result<()>,
    ) -> Result<()> {
        self.scan(prefix, &mut |key, value| {
            if key.starts_with(prefix) { each(key, value).map(|()| true) } else { Ok(false) }
        })
    }

    pub fn clear(&mut self) {
        if let Some(id) = self.id.take() {
            let mut state = self.file.state.lock();
            state.buffers.remove(&id);
            state.dropped.push(id);
        }
    }
}

impl Drop for SpillTable {
    fn drop(&mut self) {
        self.clear();
    }
}

/// A FIFO queue of byte blocks on disk.
pub(crate) struct SpillQueue {
    table: SpillTable,
    positions: std::ops::Range<u64>,
}

impl SpillQueue {
    /// The size at which a writer should end a block. It leaves room in a 32 KiB page.
    pub const BLOCK_BYTES: usize = 30_000;

    pub fn new(table: SpillTable) -> SpillQueue {
        SpillQueue { table, positions: 0..0 }
    }

    pub fn push(&mut self, block: &[u8]) {
        self.table.put(&self.positions.end.to_be_bytes(), Some(block));
        self.positions.end += 1;
    }

    pub fn pop(&mut self) -> Result<Option<Vec<u8>>> {
        let Some(position) = self.positions.next() else {
            self.table.clear();
            return Ok(None);
        };
        self.table.get(&position.to_be_bytes())?.ok_or_else(rows::corrupt_row).map(Some)
    }
}

pub(super) fn put_change(out: &mut Vec<u8>, (key, value): Change<'_>) {
    rows::put_bytes(out, key);
    rows::put_optional(out, value);
}

pub(super) fn take_change<'a>(from: &mut &'a [u8]) -> Result<Change<'a>> {
    Ok((rows::take_bytes(from)?, rows::take_optional(from)?))
}
