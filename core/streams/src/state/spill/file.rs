//! Ordered tables and FIFO queues in the spill file of one application.
//!
//! Writes are buffered and applied in key order, and return no error. The first failure is latched
//! instead: every later read returns it, and so does `check`, which precedes every commit.

use super::btree::{BTreeFile, TableReader};
use super::filter::KeyFilter;
use super::{Change, OnEntry};
use crate::state::rows::{self, Rows};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use wellhead_base::{Code, Error, Result};

/// The file is created by the first write.
pub(super) struct SpillFile {
    dir: PathBuf,
    budget_bytes: usize,
    has_large_buffer: AtomicBool,
    state: Mutex<FileState>,
    /// The error, and whether it means that the file is damaged.
    failure: OnceLock<(Error, bool)>,
}

#[derive(Default)]
struct FileState {
    /// By table. They are dropped before each write, so that redb can reuse their pages.
    readers: BTreeMap<u64, Arc<TableReader>>,
    btree: Option<BTreeFile>,
    filter: Option<KeyFilter>,
    /// By table, in blocks: one growing array would need up to three times its size.
    buffers: BTreeMap<u64, Vec<Rows>>,
    buffered_bytes: usize,
    dropped: Vec<u64>,
    last_id: u64,
}

impl SpillFile {
    pub fn new(dir: PathBuf, budget_bytes: usize) -> Arc<SpillFile> {
        let (has_large_buffer, state, failure) = Default::default();
        Arc::new(SpillFile { dir, budget_bytes, has_large_buffer, state, failure })
    }

    /// A flush rewrites each page that it touches, so larger ones cost less per key.
    pub fn enlarge_buffer(&self, large: bool) {
        self.has_large_buffer.store(large, Relaxed);
    }

    fn buffer_bytes_max(&self) -> usize {
        (self.budget_bytes / if self.has_large_buffer.load(Relaxed) { 16 } else { 32 }).max(8192)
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
            none => none.insert(BTreeFile::create(&self.dir, self.budget_bytes / 16)?),
        };
        let tables = buffers.iter().map(|(id, buffer)| {
            let decode = |mut bytes| take_change(&mut bytes).expect("`put` has encoded it");
            let mut changes = Vec::with_capacity(buffer.iter().map(Rows::len).sum());
            changes.extend(buffer.iter().flat_map(Rows::iter));
            // The sort is stable, so the last change of a key wins.
            changes.sort_by_key(|bytes| rows::take_bytes(&mut &**bytes).ok());
            (*id, changes.into_iter().map(decode))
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
        state
            .filter
            .get_or_insert_with(|| KeyFilter::new(self.file.budget_bytes / 32))
            .insert(id, key);
        let blocks = state.buffers.entry(id).or_default();
        if blocks.last().is_none_or(|block| block.bytes.len() >= SpillQueue::BLOCK_BYTES) {
            blocks.last_mut().into_iter().for_each(|full| full.bytes.shrink_to_fit());
            blocks.push(Rows::default());
        }
        let buffer = blocks.last_mut().expect("there is a block");
        put_change(&mut buffer.bytes, (key, value));
        buffer.ends.push(buffer.bytes.len());
        state.buffered_bytes += key.len() + value.map_or(0, <[u8]>::len) + OVERHEAD_BYTES;
        if state.buffered_bytes > self.file.buffer_bytes_max()
            && let Err(e) = self.file.flush(state)
        {
            self.file.fail(e);
        }
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        self.file.check()?;
        let may_exist = |id: &u64| {
            self.file.state.lock().filter.as_ref().is_some_and(|f| f.may_contain(*id, key))
        };
        let Some(id) = self.id.filter(may_exist) else { return Ok(None) };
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
            state.readers.remove(&id);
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
