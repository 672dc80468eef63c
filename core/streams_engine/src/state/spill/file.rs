//! Ordered tables and FIFO queues in the spill file of one application.
//!
//! Writes are buffered and applied in key order, and return no error. The first failure is latched
//! instead: every later read returns it, and so does `check`, which precedes every commit.
//!
//! A damaged file causes a warning and a restore. The fourth time, or with a fixed
//! `transactional.id`, the application fails.

use super::disk::DiskBudget;
use super::{Change, MemoryBudget, OnEntry};
use crate::advice::FrontEnd;
use crate::state::lsm::{ExtentChain, ExtentFile, LsmSnapshot, LsmTree, compare};
use crate::state::rows::{self, Rows};
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use wellhead_base::{Code, Error, Result};

/// The file is created by the first write.
pub(super) struct SpillFile {
    dir: PathBuf,
    budget_bytes: usize,
    disk: DiskBudget,
    has_large_buffer: AtomicBool,
    state: Mutex<FileState>,
    /// The error, and whether it means that the file is damaged.
    failure: OnceLock<(Error, bool)>,
}

#[derive(Default)]
struct FileState {
    extents: Option<Arc<ExtentFile>>,
    /// By table.
    trees: BTreeMap<u64, LsmTree>,
    buffers: BTreeMap<u64, WriteBuffer>,
    buffered_bytes: usize,
    last_id: u64,
}

#[derive(Default)]
struct WriteBuffer {
    /// One growing array would need up to three times its size.
    blocks: Vec<Rows>,
    bytes: usize,
}

impl FileState {
    fn take_buffer(&mut self, id: u64) -> Option<WriteBuffer> {
        self.buffers.remove(&id).inspect(|buffer| self.buffered_bytes -= buffer.bytes)
    }
}

impl SpillFile {
    pub fn new(dir: PathBuf, budget_bytes: usize, disk: DiskBudget) -> Arc<SpillFile> {
        let (has_large_buffer, state, failure) = Default::default();
        Arc::new(SpillFile { dir, budget_bytes, disk, has_large_buffer, state, failure })
    }

    pub fn front_end(&self) -> &FrontEnd {
        &self.disk.front_end
    }

    /// Larger flushes make fewer runs, so each key is merged less often.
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
        if let Some(refusal) = e.get_ref().and_then(|cause| cause.downcast_ref::<Error>()) {
            return self.failure.get_or_init(|| (refusal.clone(), false)).0.clone();
        }
        let dir = self.dir.display();
        let damaged = matches!(e.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof);
        let text = match e.kind() {
            _ if damaged => format!("the spill file in {dir} is damaged: {e}. Check the disk"),
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => format!(
                "cannot spill state to {dir}: the disk is full. {}",
                self.front_end().check_disk(
                    "Free some space, move state.dir or raise state.max.bytes; the committed \
                     state is intact"
                )
            ),
            _ => format!(
                "cannot spill state to {dir}: {e}. {}",
                self.front_end().check_disk("Check state.dir")
            ),
        };
        self.failure.get_or_init(|| (Error::new(Code::FS, text), damaged)).0.clone()
    }

    fn extents(&self, state: &mut FileState) -> io::Result<Arc<ExtentFile>> {
        Ok(match &mut state.extents {
            Some(extents) => extents.clone(),
            none => {
                let (cache_bytes, filter_bytes) = (self.budget_bytes / 11, self.budget_bytes / 16);
                let disk = self.disk.clone();
                let file = ExtentFile::with_budget(&self.dir, cache_bytes, filter_bytes, disk)?;
                none.insert(file).clone()
            }
        })
    }

    fn flush_all(&self, state: &mut FileState) -> io::Result<()> {
        while let Some((&id, _)) = state.buffers.first_key_value() {
            self.flush(state, id)?;
        }
        Ok(())
    }

    fn flush(&self, state: &mut FileState, id: u64) -> io::Result<()> {
        let Some(WriteBuffer { blocks, .. }) = state.take_buffer(id) else { return Ok(()) };
        let decode = |mut bytes| take_change(&mut bytes).expect("`put` has encoded it");
        let mut changes = Vec::with_capacity(blocks.iter().map(Rows::len).sum());
        changes.extend(blocks.iter().flat_map(Rows::iter).map(decode));
        // The sort is stable, so the last change of a key wins.
        changes.sort_by(|a, b| compare(a.0, b.0));
        let mut latest = changes.chunk_by(|a, b| a.0 == b.0).map(|same| same[same.len() - 1]);
        let extents = self.extents(state)?;
        state.trees.entry(id).or_default().write(&extents, &mut latest)
    }

    fn reader(&self, id: u64) -> io::Result<Arc<LsmSnapshot>> {
        let state = &mut *self.state.lock();
        self.flush(state, id).map(|()| state.trees.entry(id).or_default().snapshot())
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
        const OVERHEAD_BYTES: usize = 72;
        if self.file.failure.get().is_some() {
            return;
        }
        let state = &mut *self.file.state.lock();
        let id = *self.id.get_or_insert_with(|| {
            state.last_id += 1;
            state.last_id
        });
        let WriteBuffer { blocks, bytes } = state.buffers.entry(id).or_default();
        if blocks.last().is_none_or(|block| block.bytes.len() >= SpillQueue::BLOCK_BYTES) {
            blocks.last_mut().into_iter().for_each(|full| full.bytes.shrink_to_fit());
            blocks.push(Rows::default());
        }
        let buffer = blocks.last_mut().expect("there is a block");
        put_change(&mut buffer.bytes, (key, value));
        buffer.ends.push(buffer.bytes.len());
        let added = key.len() + value.map_or(0, <[u8]>::len) + OVERHEAD_BYTES;
        *bytes += added;
        state.buffered_bytes += added;
        if state.buffered_bytes > self.file.buffer_bytes_max()
            && let Err(e) = self.file.flush_all(state)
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
            state.take_buffer(id);
            state.trees.remove(&id);
        }
    }
}

impl Drop for SpillTable {
    fn drop(&mut self) {
        self.clear();
    }
}

/// A FIFO queue of byte blocks on disk. It frees their space as they are read.
pub(crate) struct SpillQueue {
    file: Arc<SpillFile>,
    /// None while the queue is empty.
    chain: Option<ExtentChain>,
    frames: VecDeque<Range<u64>>,
}

impl SpillQueue {
    /// The size at which a writer should end a block.
    pub const BLOCK_BYTES: usize = 30_000;

    pub fn new(budget: &MemoryBudget) -> SpillQueue {
        SpillQueue { file: budget.file.clone(), chain: None, frames: VecDeque::new() }
    }

    pub fn push(&mut self, block: &[u8]) {
        if self.file.failure.get().is_none()
            && let Err(e) = self.append(block)
        {
            self.file.fail(e);
        }
    }

    pub fn pop(&mut self) -> Result<Option<Vec<u8>>> {
        self.file.check()?;
        let Some((chain, frame)) = self.chain.as_mut().zip(self.frames.pop_front()) else {
            return Ok(None);
        };
        let block = chain.read(frame.clone()).map_err(|e| self.file.fail(e))?;
        chain.release_before(frame.end);
        self.chain.take_if(|_| self.frames.is_empty());
        Ok(Some(block))
    }

    fn append(&mut self, block: &[u8]) -> io::Result<()> {
        let chain = match &mut self.chain {
            Some(chain) => chain,
            none => none.insert(ExtentChain::new(&self.file.extents(&mut self.file.state.lock())?)),
        };
        chain.append(block).map(|frame| self.frames.push_back(frame))
    }
}

pub(super) fn put_change(out: &mut Vec<u8>, (key, value): Change<'_>) {
    rows::put_bytes(out, key);
    rows::put_optional(out, value);
}

pub(super) fn take_change<'a>(from: &mut &'a [u8]) -> Result<Change<'a>> {
    Ok((rows::take_bytes(from)?, rows::take_optional(from)?))
}
