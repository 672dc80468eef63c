//! The file format of a sorted run: a header block, directory blocks and entry blocks.
//!
//! Hashes are uniform, so a hash determines its directory block without a search. That block has
//! a partition of the Bloom filter and the entry range of each of its buckets.
//!
//! A `.keyindex` file is a sequence of runs. A block has 1,020 bytes of zero-padded payload and a
//! 4-byte checksum. Integers are big-endian, and offsets are relative to the segment's base offset.
//!
//! A new run is appended, header last, and supersedes the runs whose range it covers. A run that
//! starts at the beginning of the segment replaces the file through `BASE.keyindex.tmp`. Runs are
//! not synced.
//!
//! **Header.** Its checksum is the CRC-32C of the payload.
//!
//! | Position | Bytes | Field |
//! |---|---|---|
//! | 0 | 4 | `WKI1` |
//! | 4 | 8 | hash seed: the XXH64 of the topic id |
//! | 12 | 16 | the previous run's end boundary, or zeros |
//! | 28 | 16 | end boundary: the position and offset after the last batch, that batch's position, and the CRC-32C of its 61-byte header |
//! | 44 | 4 | number of entries |
//! | 48 | 4 | number of directory blocks |
//! | 52 | 4 | number of distinct hashes |
//!
//! The checksum of any other block is the XOR of its payload's CRC-32C, the CRC-32C of the header's
//! first 52 bytes, and its number in the run. So a block from another place or run does not verify.
//!
//! **Directory block.** The hash space is divided evenly into buckets, 32 per block. A block has 33
//! entry numbers of 4 bytes, which delimit its buckets, and an 888-byte Bloom filter of their
//! hashes (7 probes, at least 11 bits per hash on average).
//!
//! **Entry block.** It has 51 entries of 20 bytes, sorted by hash and offset. `entry` has their
//! layout.

use super::entry::{Boundary, Entry, HASH_BITS, word};
use super::memory::KeyIndexMemory;
use crate::error::{LogError, is_resource_exhausted};
use crate::files::LogFile;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use wellhead_record::crc32c;

pub(super) const BLOCK_BYTES: usize = 1024;
/// The rest of a block is its checksum.
const PAYLOAD_BYTES: usize = BLOCK_BYTES - 4;
const BLOCK_ENTRIES: u32 = (PAYLOAD_BYTES / Entry::BYTES) as u32;
const MAGIC: u32 = u32::from_be_bytes(*b"WKI1");

const DIRECTORY_BUCKETS: usize = 32;
const FILTER_START: usize = (DIRECTORY_BUCKETS + 1) * 4;
const FILTER_BYTES: usize = PAYLOAD_BYTES - FILTER_START;
const FILTER_PROBES: usize = 7;
/// The average load of a directory block stays below both. A hash gets 11 bits of the filter.
const DIRECTORY_HASHES: u32 = 640;
const DIRECTORY_ENTRIES: u32 = 2048;
const WRITE_BYTES: usize = 64 << 10;

static NEXT_ID: AtomicU64 = AtomicU64::new(0);

/// A failed use of the index.
#[derive(Debug)]
pub(super) enum IndexError {
    /// The index of the segment is unusable from this position in the log on.
    Damaged(u32),
    Log(LogError),
}

impl From<LogError> for IndexError {
    fn from(error: LogError) -> Self {
        Self::Log(error)
    }
}

/// A run's header.
#[derive(Debug, Clone, Copy)]
pub(super) struct Run {
    /// Names its blocks in the cache.
    id: u64,
    file_position: u64,
    seed: u64,
    /// The part of the segment that it covers.
    pub start: Boundary,
    pub end: Boundary,
    pub entries: u32,
    directory_blocks: u32,
    /// The number of distinct hashes; an upper bound until the run is written.
    pub hashes: u32,
}

impl Run {
    pub(super) fn new(
        file_position: u64,
        seed: u64,
        Range { start, end }: Range<Boundary>,
        entries: u32,
        hashes: u32,
    ) -> Self {
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        let directory_blocks = (hashes / DIRECTORY_HASHES).max(entries / DIRECTORY_ENTRIES) + 1;
        Self { id, file_position, seed, start, end, entries, directory_blocks, hashes }
    }

    /// None unless the block is an intact header with this seed.
    pub(super) fn parse(block: &[u8; BLOCK_BYTES], file_position: u64, seed: u64) -> Option<Self> {
        let boundary = |at| Boundary {
            position: word(block, at),
            offset: word(block, at + 1),
            batch_position: word(block, at + 2),
            header_checksum: word(block, at + 3),
        };
        let [entries, directory_blocks, hashes] = [11, 12, 13].map(|at| word(block, at));
        let covered = boundary(3)..boundary(7);
        let run =
            Self { directory_blocks, ..Self::new(file_position, seed, covered, entries, hashes) };
        let is_valid = run.header_block() == block
            && directory_blocks > 0
            && hashes <= entries
            && entries <= run.end.offset.checked_sub(run.start.offset)?
            && run.start.position < run.end.position;
        is_valid.then_some(run)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.blocks() * BLOCK_BYTES as u64
    }

    pub(super) fn file_end(&self) -> u64 {
        self.file_position + self.bytes()
    }

    fn first_entry_block(&self) -> u64 {
        1 + u64::from(self.directory_blocks)
    }

    fn blocks(&self) -> u64 {
        self.first_entry_block() + u64::from(self.entries.div_ceil(BLOCK_ENTRIES))
    }

    fn block_position(&self, number: u64) -> u64 {
        self.file_position + number * BLOCK_BYTES as u64
    }

    /// The header's fields that are known before the run is written.
    fn identity(&self) -> [[u8; 4]; 13] {
        let words = |b: Boundary| [b.position, b.offset, b.batch_position, b.header_checksum];
        let mut all = [MAGIC; 13];
        all[1..3].copy_from_slice(&[(self.seed >> 32) as u32, self.seed as u32]);
        all[3..11].copy_from_slice([self.start, self.end].map(words).as_flattened());
        all[11..].copy_from_slice(&[self.entries, self.directory_blocks]);
        all.map(u32::to_be_bytes)
    }

    fn header_block(&self) -> Vec<u8> {
        let mut block = [self.identity().as_flattened(), &self.hashes.to_be_bytes()].concat();
        block.resize(PAYLOAD_BYTES, 0);
        block.extend(crc32c(&block).to_be_bytes());
        block
    }

    /// Also fails for an intact block from another place or run, which a power failure can leave.
    fn block_checksum(&self, number: u64, payload: &[u8]) -> u32 {
        crc32c(payload) ^ crc32c(self.identity().as_flattened()) ^ number as u32
    }

    fn buckets(&self) -> u64 {
        u64::from(self.directory_blocks) * DIRECTORY_BUCKETS as u64
    }

    fn bucket(&self, hash: u64) -> u64 {
        ((u128::from(hash) * u128::from(self.buckets())) >> HASH_BITS) as u64
    }

    pub(super) fn damaged(&self) -> IndexError {
        IndexError::Damaged(self.start.position)
    }

    /// Any I/O error counts as damage, except a shortage of descriptors or memory.
    pub(super) fn io_error(&self, file: &LogFile, error: io::Error) -> IndexError {
        if is_resource_exhausted(&error) {
            LogError::io("reading", file.path(), error).into()
        } else {
            self.damaged()
        }
    }
}

/// The byte and the mask of each of a hash's bits in the Bloom filter.
fn filter_bits(mut hash: u64) -> [(usize, u8); FILTER_PROBES] {
    std::array::from_fn(|_| {
        hash = (hash ^ hash >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let bit = ((hash >> 32) * (FILTER_BYTES as u64 * 8)) >> 32;
        (bit as usize / 8, 1 << (bit % 8))
    })
}

/// Reads a run's entries by their index.
pub(super) struct RunReader<'a> {
    run: &'a Run,
    file: &'a Arc<LogFile>,
    /// The entries in `buffer`, which begins with a block.
    buffered: Range<u32>,
    buffer: Vec<u8>,
    /// The number of reads from the file.
    pub reads: u64,
}

impl<'a> RunReader<'a> {
    pub(super) fn new(run: &'a Run, file: &'a Arc<LogFile>) -> Self {
        Self { run, file, buffered: 0..0, buffer: Vec::new(), reads: 0 }
    }

    /// The indexes of a hash's entries within the relative `offsets`, and of its next entry, whose
    /// batch may begin within them.
    pub(super) fn find(
        &mut self,
        hash: u64,
        offsets: Range<u32>,
        memory: &KeyIndexMemory,
    ) -> Result<Range<u32>, IndexError> {
        let bucket = self.bucket_entries(hash, memory)?;
        if (1..=4 * BLOCK_ENTRIES as usize).contains(&bucket.len()) {
            self.buffer_entries(bucket.clone())?;
        }
        let start = self.lower_bound(bucket.clone(), (hash, offsets.start))?;
        let end = self.lower_bound(start..bucket.end, (hash, offsets.end))?;
        Ok(start..end + u32::from(end < bucket.end && self.entry(end)?.hash == hash))
    }

    pub(super) fn entry(&mut self, index: u32) -> Result<Entry, IndexError> {
        if !self.buffered.contains(&index) {
            self.buffer_entries(index..index + 1)?;
        }
        let at = index - self.buffered.start;
        let (block, slot) = ((at / BLOCK_ENTRIES) as usize, (at % BLOCK_ENTRIES) as usize);
        Ok(Entry::decode(&self.buffer[block * BLOCK_BYTES + slot * Entry::BYTES..]))
    }

    /// Like [`Self::entry`], with read-ahead. None at the end of the run.
    pub(super) fn sequential_entry(&mut self, index: u32) -> Result<Option<Entry>, IndexError> {
        let left = self.run.entries - index;
        if left > 0 && !self.buffered.contains(&index) {
            self.buffer_entries(index..index + left.min(16 * BLOCK_ENTRIES))?;
        }
        (left > 0).then(|| self.entry(index)).transpose()
    }

    /// Empty if the Bloom filter excludes the hash.
    fn bucket_entries(
        &mut self,
        hash: u64,
        memory: &KeyIndexMemory,
    ) -> Result<Range<u32>, IndexError> {
        let bucket = self.run.bucket(hash);
        let number = 1 + bucket / DIRECTORY_BUCKETS as u64;
        let block = if let Some(block) = memory.cached_block((self.run.id, number)) {
            block
        } else {
            self.read_blocks(number, 1)?;
            let block: Arc<[u8]> = self.buffer[..].into();
            memory.cache_block((self.run.id, number), block.clone());
            block
        };
        if filter_bits(hash).iter().any(|(byte, mask)| block[FILTER_START + byte] & mask == 0) {
            return Ok(0..0);
        }
        let slot = bucket as usize % DIRECTORY_BUCKETS;
        let (start, end) = (word(&block, slot), word(&block, slot + 1));
        if start <= end && end <= self.run.entries {
            Ok(start..end)
        } else {
            Err(self.run.damaged())
        }
    }

    fn lower_bound(&mut self, mut among: Range<u32>, key: (u64, u32)) -> Result<u32, IndexError> {
        while !among.is_empty() {
            let middle = among.start.midpoint(among.end);
            let entry = self.entry(middle)?;
            if (entry.hash, entry.offset) < key {
                among.start = middle + 1;
            } else {
                among.end = middle;
            }
        }
        Ok(among.start)
    }

    fn buffer_entries(&mut self, entries: Range<u32>) -> Result<(), IndexError> {
        let blocks = entries.start / BLOCK_ENTRIES..entries.end.div_ceil(BLOCK_ENTRIES);
        self.read_blocks(self.run.first_entry_block() + u64::from(blocks.start), blocks.len())?;
        self.buffered = blocks.start * BLOCK_ENTRIES..blocks.end.saturating_mul(BLOCK_ENTRIES);
        Ok(())
    }

    fn read_blocks(&mut self, first: u64, count: usize) -> Result<(), IndexError> {
        let (run, file) = (self.run, self.file);
        self.reads += 1;
        self.buffered = 0..0;
        self.buffer.resize(count * BLOCK_BYTES, 0);
        file.get()
            .and_then(|file| file.read_exact_at(&mut self.buffer, run.block_position(first)))
            .map_err(|e| run.io_error(file, e))?;
        for (block, number) in self.buffer.chunks(BLOCK_BYTES).zip(first..) {
            let (payload, checksum) = block.split_at(PAYLOAD_BYTES);
            if run.block_checksum(number, payload) != word(checksum, 0) {
                return Err(run.damaged());
            }
        }
        Ok(())
    }
}

/// Writes bytes at a position of the index file.
type WriteAt<'a> = &'a dyn Fn(&[u8], u64) -> Result<(), LogError>;

/// Writes a run from sorted entries, in constant memory.
pub(super) struct RunWriter<'a> {
    run: Run,
    directory: BlockWriter<'a>,
    entries: BlockWriter<'a>,
    filter: [u8; FILTER_BYTES],
    bucket: u64,
    written: u32,
    previous: Option<Entry>,
}

impl<'a> RunWriter<'a> {
    pub(super) fn new(run: Run, write: WriteAt<'a>) -> Self {
        Self {
            run: Run { hashes: 0, ..run },
            // The first bucket starts at entry 0.
            directory: BlockWriter { write, first: 1, buffer: vec![0; 4] },
            entries: BlockWriter { write, first: run.first_entry_block(), buffer: Vec::new() },
            filter: [0; FILTER_BYTES],
            bucket: 0,
            written: 0,
            previous: None,
        }
    }

    pub(super) fn push(&mut self, entry: Entry) -> Result<(), IndexError> {
        let previous = self.previous.replace(entry);
        if previous >= Some(entry) {
            return Err(self.run.damaged());
        }
        if previous.is_none_or(|previous| previous.hash != entry.hash) {
            self.advance_to_bucket(self.run.bucket(entry.hash))?;
            self.run.hashes += 1;
            for (byte, mask) in filter_bits(entry.hash) {
                self.filter[byte] |= mask;
            }
        }
        entry.encode(&mut self.entries.buffer);
        self.written += 1;
        if self.written.is_multiple_of(BLOCK_ENTRIES) || self.written == self.run.entries {
            self.entries.end_block(&self.run)?;
        }
        Ok(())
    }

    /// Writes the header last, so that a killed process leaves no incomplete run.
    pub(super) fn finish(mut self) -> Result<Run, LogError> {
        assert_eq!(self.written, self.run.entries, "the header has the number of entries");
        self.advance_to_bucket(self.run.buckets())?;
        self.directory.flush(&self.run)?;
        self.entries.flush(&self.run)?;
        (self.entries.write)(&self.run.header_block(), self.run.file_position)?;
        Ok(self.run)
    }

    fn advance_to_bucket(&mut self, bucket: u64) -> Result<(), LogError> {
        while self.bucket < bucket {
            self.bucket += 1;
            self.directory.buffer.extend(self.written.to_be_bytes());
            if self.bucket.is_multiple_of(DIRECTORY_BUCKETS as u64) {
                self.directory.buffer.extend_from_slice(&self.filter);
                self.filter.fill(0);
                self.directory.end_block(&self.run)?;
                self.directory.buffer.extend(self.written.to_be_bytes());
            }
        }
        Ok(())
    }
}

/// Buffers consecutive blocks.
struct BlockWriter<'a> {
    write: WriteAt<'a>,
    /// The number of the first buffered block.
    first: u64,
    buffer: Vec<u8>,
}

impl BlockWriter<'_> {
    fn end_block(&mut self, run: &Run) -> Result<(), LogError> {
        let complete = self.buffer.len() / BLOCK_BYTES;
        self.buffer.resize(complete * BLOCK_BYTES + PAYLOAD_BYTES, 0);
        let payload = &self.buffer[complete * BLOCK_BYTES..];
        let checksum = run.block_checksum(self.first + complete as u64, payload);
        self.buffer.extend(checksum.to_be_bytes());
        if self.buffer.len() >= WRITE_BYTES { self.flush(run) } else { Ok(()) }
    }

    /// Writes the complete blocks, and drops the rest.
    fn flush(&mut self, run: &Run) -> Result<(), LogError> {
        let complete = self.buffer.len() / BLOCK_BYTES;
        if complete > 0 {
            (self.write)(&self.buffer[..complete * BLOCK_BYTES], run.block_position(self.first))?;
        }
        self.first += complete as u64;
        self.buffer.clear();
        Ok(())
    }
}
