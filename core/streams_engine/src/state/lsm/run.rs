//! A sorted run: a static B+ tree that is written bottom-up. Level 0 has the entries.

use super::block::{BLOCK_BYTES, Block, BlockBuilder, Payload};
use super::extent::{ExtentChain, ExtentFile};
use super::filter::{KeyHash, RunFilter};
use std::borrow::Cow;
use std::io;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

/// It has at least one entry.
pub struct Run {
    chain: ExtentChain,
    root: Range<u64>,
    root_level: usize,
    pub keys: usize,
    filter: Option<RunFilter>,
}

impl Run {
    /// Breaks if the run has the key: with its value, or None for its tombstone.
    pub fn get(&self, key: &[u8], hash: KeyHash) -> io::Result<ControlFlow<Option<Vec<u8>>>> {
        if self.filter.as_ref().is_some_and(|filter| !filter.may_contain(hash)) {
            return Ok(ControlFlow::Continue(()));
        }
        let mut block = self.block(self.root.clone(), self.root_level, true)?;
        for level in (0..self.root_level).rev() {
            block = self.block(block.child(block.floor(key)), level, true)?;
        }
        let entry = block.floor(key);
        if block.key(entry) != key {
            return Ok(ControlFlow::Continue(()));
        }
        Ok(ControlFlow::Break(self.value(block.payload(entry))?.map(Cow::into_owned)))
    }

    fn value<'a>(&self, payload: Payload<'a>) -> io::Result<Option<Cow<'a, [u8]>>> {
        Ok(match payload {
            Payload::Tombstone => None,
            Payload::Inline(value) => Some(value.into()),
            Payload::Frame(frame) => Some(self.chain.read(frame)?.into()),
        })
    }

    pub fn bytes(&self) -> u64 {
        self.chain.end()
    }

    fn block(&self, frame: Range<u64>, level: usize, fills_cache: bool) -> io::Result<Arc<Block>> {
        let (file, id) = (&self.chain.file, (self.chain.id, frame.start));
        let cache = if level == 0 { &file.data_blocks } else { &file.index_blocks };
        if let Some(block) = cache.lock().get(id) {
            return Ok(block);
        }
        let block = Arc::new(Block::new(self.chain.read(frame)?));
        if fills_cache {
            cache.lock().insert(id, &block);
        }
        Ok(block)
    }
}

pub struct RunWriter {
    chain: ExtentChain,
    levels: Vec<OpenBlock>,
    keys: usize,
    filter: Option<RunFilter>,
}

#[derive(Default)]
struct OpenBlock {
    entries: BlockBuilder,
    /// Its key in the parent: at most its first key, and greater than all earlier keys.
    separator: Vec<u8>,
}

impl RunWriter {
    /// `keys_max` is the estimate for which its filter is sized.
    pub fn new(file: &Arc<ExtentFile>, keys_max: usize) -> RunWriter {
        let filter = RunFilter::new(keys_max, &file.filter_bytes);
        RunWriter { chain: ExtentChain::new(file), levels: Vec::new(), keys: 0, filter }
    }

    /// Keys must ascend strictly.
    pub fn push(&mut self, key: &[u8], value: Option<&[u8]>) -> io::Result<()> {
        let payload = match value {
            None => Payload::Tombstone,
            Some(large) if large.len() > BLOCK_BYTES => Payload::Frame(self.chain.append(large)?),
            Some(small) => Payload::Inline(small),
        };
        self.keys += 1;
        if let Some(filter) = &mut self.filter {
            filter.insert(KeyHash::of(key));
        }
        self.push_at(0, key, payload)
    }

    /// Frees its buffer, for which the memory budget has no share between writes.
    pub fn pause(&mut self) -> io::Result<()> {
        self.chain.flush()
    }

    /// None if it has no entries.
    pub fn finish(mut self) -> io::Result<Option<Arc<Run>>> {
        let mut root_level = 0;
        while root_level + 1 < self.levels.len() {
            self.close(root_level)?;
            root_level += 1;
        }
        let Some(root) = self.levels.last_mut() else { return Ok(None) };
        let root = self.chain.append(&root.entries.finish().bytes)?;
        let RunWriter { chain, keys, filter, .. } = self;
        Ok(Some(Arc::new(Run { chain, root, root_level, keys, filter })))
    }

    fn push_at(&mut self, level: usize, key: &[u8], payload: Payload<'_>) -> io::Result<()> {
        if level == self.levels.len() {
            self.levels.push(OpenBlock::default());
        } else if self.levels[level].entries.is_full() {
            let closed = self.close(level)?;
            let last = closed.key(closed.len - 1);
            assert!(last < key, "the keys of a run ascend");
            let shared = last.iter().zip(key).take_while(|(a, b)| a == b).count();
            self.levels[level].separator = if level == 0 { &key[..=shared] } else { key }.to_vec();
        }
        self.levels[level].entries.push(key, payload);
        Ok(())
    }

    /// Writes the open block of a level, and adds it to its parent.
    fn close(&mut self, level: usize) -> io::Result<Block> {
        let open = &mut self.levels[level];
        let (block, separator) = (open.entries.finish(), std::mem::take(&mut open.separator));
        let frame = self.chain.buffer(&block.bytes)?;
        self.push_at(level + 1, &separator, Payload::Frame(frame)).map(|()| block)
    }
}

/// An entry of a run.
pub struct RunCursor {
    run: Arc<Run>,
    /// From the root down: each index block, and the entry that leads here.
    parents: Vec<(Arc<Block>, usize)>,
    block: Arc<Block>,
    entry: usize,
}

impl RunCursor {
    /// At the last entry whose key is at most `key`, or else at the first after it.
    pub fn near(run: &Arc<Run>, key: &[u8]) -> io::Result<RunCursor> {
        let (mut block, mut parents) = (run.block(run.root.clone(), run.root_level, true)?, vec![]);
        for level in (0..run.root_level).rev() {
            let entry = block.floor(key);
            let child = run.block(block.child(entry), level, true)?;
            parents.push((std::mem::replace(&mut block, child), entry));
        }
        Ok(RunCursor { run: run.clone(), parents, entry: block.floor(key), block })
    }

    #[inline]
    pub fn key(&self) -> &[u8] {
        self.block.key(self.entry)
    }

    /// None for a tombstone.
    pub fn value(&self) -> io::Result<Option<Cow<'_, [u8]>>> {
        self.run.value(self.block.payload(self.entry))
    }

    /// Returns false at the end of the run, where the cursor is no longer usable.
    pub fn advance(&mut self) -> io::Result<bool> {
        self.entry += 1;
        while self.entry == self.block.len {
            let Some((parent, entry)) = self.parents.pop() else { return Ok(false) };
            (self.block, self.entry) = (parent, entry + 1);
        }
        while let Some(level) = self.run.root_level.checked_sub(self.parents.len() + 1) {
            let child = self.run.block(self.block.child(self.entry), level, false)?;
            self.parents.push((std::mem::replace(&mut self.block, child), self.entry));
            self.entry = 0;
        }
        Ok(true)
    }
}
