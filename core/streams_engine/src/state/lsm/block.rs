//! A block of sorted entries: their keys and payloads, the offset of each key and payload, and the
//! offset of that table. Offsets are little-endian u32.

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

pub const BLOCK_BYTES: usize = 4096;

/// The order of `[u8]`. Most keys differ in their first words, which saves a call of `memcmp`.
#[inline]
pub fn compare(mut a: &[u8], mut b: &[u8]) -> Ordering {
    while let Some(((x, a_rest), (y, b_rest))) = a.split_first_chunk().zip(b.split_first_chunk()) {
        if x != y {
            return u64::from_be_bytes(*x).cmp(&u64::from_be_bytes(*y));
        }
        (a, b) = (a_rest, b_rest);
    }
    a.iter().cmp(b)
}

/// What a key maps to. It is encoded as a tag and its fields.
pub enum Payload<'a> {
    Tombstone,
    Inline(&'a [u8]),
    /// A large value, or in an index block a child block.
    Frame(Range<u64>),
}

#[derive(Default)]
pub struct BlockBuilder {
    bytes: Vec<u8>,
    offsets: Vec<u8>,
}

impl BlockBuilder {
    #[inline]
    pub fn push(&mut self, key: &[u8], payload: Payload<'_>) {
        self.mark();
        self.bytes.extend_from_slice(key);
        self.mark();
        match payload {
            Payload::Tombstone => {}
            Payload::Inline(value) => {
                self.bytes.push(0);
                self.bytes.extend_from_slice(value);
            }
            Payload::Frame(frame) => {
                self.bytes.push(1);
                self.bytes.extend_from_slice(&frame.start.to_le_bytes()[..6]);
                self.bytes.extend_from_slice(&frame.end.to_le_bytes()[..6]);
            }
        }
    }

    /// A full block has at least two entries, so that each index level is smaller than the last.
    pub fn is_full(&self) -> bool {
        self.bytes.len() + self.offsets.len() >= BLOCK_BYTES && self.offsets.len() > 8
    }

    pub fn finish(&mut self) -> Block {
        self.mark();
        let bytes = [&self.bytes[..], &self.offsets].concat();
        self.bytes.clear();
        self.offsets.clear();
        Block::new(bytes)
    }

    fn mark(&mut self) {
        self.offsets.extend_from_slice(&(self.bytes.len() as u32).to_le_bytes());
    }
}

pub struct Block {
    pub bytes: Vec<u8>,
    /// The number of entries.
    pub len: usize,
    table: usize,
}

impl Block {
    /// The bytes must have passed their checksum.
    pub fn new(bytes: Vec<u8>) -> Block {
        let table = u32::from_le_bytes(*bytes.last_chunk().expect("a block has a table")) as usize;
        Block { len: (bytes.len() - table) / 8, table, bytes }
    }

    #[inline]
    pub fn key(&self, entry: usize) -> &[u8] {
        self.field(2 * entry)
    }

    #[inline]
    pub fn payload(&self, entry: usize) -> Payload<'_> {
        let position = |b: &[u8]| u64::from_le_bytes([b[0], b[1], b[2], b[3], b[4], b[5], 0, 0]);
        match self.field(2 * entry + 1) {
            [] => Payload::Tombstone,
            [0, value @ ..] => Payload::Inline(value),
            [_, frame @ ..] => Payload::Frame(position(frame)..position(&frame[6..])),
        }
    }

    /// The child block of an index entry.
    pub fn child(&self, entry: usize) -> Range<u64> {
        let Payload::Frame(child) = self.payload(entry) else { unreachable!("an index entry") };
        child
    }

    /// The last entry whose key is at most `key`, or else the first.
    pub fn floor(&self, key: &[u8]) -> usize {
        let (mut low, mut high) = (0, self.len);
        while high - low > 1 {
            let middle = low + (high - low) / 2;
            *(if compare(self.key(middle), key).is_le() { &mut low } else { &mut high }) = middle;
        }
        low
    }

    #[inline]
    fn field(&self, index: usize) -> &[u8] {
        let bounds =
            self.bytes[self.table + 4 * index..].first_chunk().expect("it has two offsets");
        let bounds = u64::from_le_bytes(*bounds);
        &self.bytes[bounds as u32 as usize..(bounds >> 32) as usize]
    }
}

/// A chain's id and a position in it.
type BlockId = (u64, u64);

/// Evicts in insertion order, which also removes the blocks of dropped runs.
#[derive(Default)]
pub struct BlockCache {
    blocks: hashbrown::HashMap<BlockId, Arc<Block>, foldhash::fast::FixedState>,
    order: VecDeque<BlockId>,
    bytes: usize,
    bytes_max: usize,
}

impl BlockCache {
    pub fn new(bytes_max: usize) -> BlockCache {
        BlockCache { bytes_max, ..BlockCache::default() }
    }

    pub fn get(&self, id: BlockId) -> Option<Arc<Block>> {
        self.blocks.get(&id).cloned()
    }

    pub fn insert(&mut self, id: BlockId, block: &Arc<Block>) {
        let memory = |block: &Block| block.bytes.len() + 128;
        if self.blocks.insert(id, block.clone()).is_none() {
            self.order.push_back(id);
            self.bytes += memory(block);
        }
        while self.bytes > self.bytes_max
            && let Some(oldest) = self.order.pop_front().and_then(|id| self.blocks.remove(&id))
        {
            self.bytes -= memory(&oldest);
        }
    }
}
