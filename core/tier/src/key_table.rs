//! A key table: which blocks of a chunk, or which chunks of a page, may have a key.
//!
//! It has sorted, distinct pairs of a key's CRC-32C and a part's number modulo 256. A large table
//! is divided by hash into slices of one size, so a lookup needs one ranged read and no directory.
//!
//! A chunk has no table if it was uploaded before the index was enabled, or has over 4 million
//! pairs. A page has none if one of its chunks has none, or if their tables exceed 16 MiB together.
//!
//! A chunk has its table between its batches and its footer, and a page starts with the merged
//! table of its chunks. A pair has the hash (4 bytes, big-endian) and the part (1 byte). A key is
//! in the slice of its hash modulo their count. A slice has a checksum, the number of its pairs (4
//! bytes each), and the pairs. The checksum is the CRC-32C of the rest, XOR the slice's number. If
//! there are several slices, each is padded to 64 KiB.

use crate::chunk::{Block, has_data};
use crate::codec::damaged;
use bytes::Bytes;
use std::ops::Range;
use wellhead_base::Result;
use wellhead_base::limits::DECOMPRESSED_BATCH_BYTES_MAX;
use wellhead_record::{Batches, crc32c};

const SLICE_BYTES: usize = 64 << 10;
/// A checksum and the number of pairs.
const HEADER_BYTES: usize = 8;
const SLICE_PAIRS: usize = (SLICE_BYTES - HEADER_BYTES) / size_of::<Pair>();
/// A chunk with more pairs gets no table.
const PAIRS_MAX: usize = 4 << 20;
/// How many slice counts are tried before the keys count as too unevenly distributed.
const LAYOUTS_MAX: usize = 8;

/// The big-endian hash, and then the part.
type Pair = [u8; 5];

pub(crate) fn hash_key(key: &[u8]) -> u32 {
    crc32c(key)
}

fn pair(hash: u32, part: usize) -> Pair {
    let [a, b, c, d] = hash.to_be_bytes();
    [a, b, c, d, part as u8]
}

fn hash_of([a, b, c, d, _]: Pair) -> u32 {
    u32::from_be_bytes([a, b, c, d])
}

/// Collects the pairs of a table.
#[derive(Default)]
pub(crate) struct KeyTableBuilder(Vec<Pair>);

impl KeyTableBuilder {
    /// A chunk's table. None if its records cannot be decoded, or have too many keys.
    pub fn of_chunk(batches: &[u8], blocks: &[Block]) -> Option<Vec<u8>> {
        let (mut table, mut hashes, mut scratch) = (Self::default(), Vec::new(), Vec::new());
        for (part, Block { bytes, .. }) in blocks.iter().enumerate() {
            for batch in Batches::new(&batches[bytes.start as usize..bytes.end as usize]) {
                let Some(batch) = Some(batch.ok()?).filter(has_data) else { continue };
                for record in batch.records(&mut scratch, DECOMPRESSED_BATCH_BYTES_MAX).ok()? {
                    hashes.extend(record.ok()?.key.map(hash_key));
                }
                if hashes.len() > PAIRS_MAX {
                    return None;
                }
            }
            hashes.sort_unstable();
            hashes.dedup();
            table.0.extend(hashes.drain(..).map(|hash| pair(hash, part)));
            if table.0.len() > PAIRS_MAX {
                return None;
            }
        }
        table.finish()
    }

    /// Adds all keys of a chunk's table as one part. Fails if that table is damaged.
    pub fn add_table(&mut self, name: &str, table: &Bytes, part: usize) -> Result<()> {
        for slice in slices(name, table) {
            self.0.extend(slice?.pairs().iter().map(|stored| pair(hash_of(*stored), part)));
        }
        Ok(())
    }

    pub fn finish(mut self) -> Option<Vec<u8>> {
        self.0.sort_unstable();
        self.0.dedup();
        let fewest = (self.0.len() + self.0.len() / 32) / SLICE_PAIRS + 1;
        (fewest..).step_by(fewest / 8 + 1).take(LAYOUTS_MAX).find_map(|count| self.encode(count))
    }

    /// None if a slice overflows.
    fn encode(&self, count: usize) -> Option<Vec<u8>> {
        let len = if count == 1 { HEADER_BYTES + size_of_val(&*self.0) } else { SLICE_BYTES };
        let (mut table, mut filled) = (vec![0; count * len], vec![0; count]);
        for pair in &self.0 {
            let number = hash_of(*pair) as usize % count;
            if filled[number] == SLICE_PAIRS {
                return None;
            }
            let at = number * len + HEADER_BYTES + filled[number] * pair.len();
            table[at..at + pair.len()].copy_from_slice(pair);
            filled[number] += 1;
        }
        for (number, slice) in table.chunks_mut(len).enumerate() {
            slice[4..HEADER_BYTES].copy_from_slice(&(filled[number] as u32).to_be_bytes());
            let crc = crc32c(&slice[4..]) ^ number as u32;
            slice[..4].copy_from_slice(&crc.to_be_bytes());
        }
        Some(table)
    }
}

/// The verified pairs of one slice.
pub(crate) struct KeySlice(Bytes);

impl KeySlice {
    /// The number and place of the slice that has `hash`, in a table that is not empty.
    pub fn locate(table: &Range<u64>, hash: u32) -> (usize, Range<u64>) {
        let number = u64::from(hash) % (table.end - table.start).div_ceil(SLICE_BYTES as u64);
        let start = table.start + number * SLICE_BYTES as u64;
        (number as usize, start..table.end.min(start + SLICE_BYTES as u64))
    }

    pub fn decode(name: &str, bytes: &Bytes, number: usize) -> Result<KeySlice> {
        let word = |at: usize| Some(u32::from_be_bytes(*bytes.get(at..)?.first_chunk()?));
        let pairs = || {
            let end = HEADER_BYTES + (word(4)? as usize).min(SLICE_BYTES) * size_of::<Pair>();
            (word(0)? == crc32c(&bytes[4..]) ^ number as u32 && end <= bytes.len())
                .then(|| KeySlice(bytes.slice(HEADER_BYTES..end)))
        };
        pairs().ok_or_else(|| damaged(name, "the checksum of its key table does not match"))
    }

    fn pairs(&self) -> &[Pair] {
        self.0.as_chunks().0
    }

    /// The parts that may have a key with this hash.
    pub fn parts(&self, hash: u32) -> Parts {
        let from = self.pairs().partition_point(|pair| hash_of(*pair) < hash);
        let found = self.pairs()[from..].iter().take_while(|pair| hash_of(**pair) == hash);
        Parts::Only(found.map(|pair| pair[4]).collect())
    }
}

/// Blocks of a chunk, or chunks of a page.
pub(crate) enum Parts {
    /// There is no table.
    All,
    Only(Vec<u8>),
}

impl Parts {
    pub fn is_empty(&self) -> bool {
        matches!(self, Parts::Only(parts) if parts.is_empty())
    }

    pub fn contains(&self, part: usize) -> bool {
        match self {
            Parts::All => true,
            Parts::Only(parts) => parts.contains(&(part as u8)),
        }
    }
}

/// Verifies and decodes a whole table.
pub(crate) fn slices(name: &str, table: &Bytes) -> impl Iterator<Item = Result<KeySlice>> {
    let numbered = table.chunks(SLICE_BYTES).enumerate();
    numbered.map(move |(number, slice)| KeySlice::decode(name, &table.slice_ref(slice), number))
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::Code;

    fn table_of(keys: usize) -> Bytes {
        let pairs = (0..keys).map(|key| pair(hash_key(key.to_string().as_bytes()), key % 300));
        KeyTableBuilder(pairs.collect()).finish().unwrap().into()
    }

    fn parts(table: &Bytes, key: usize) -> Parts {
        let hash = hash_key(key.to_string().as_bytes());
        let (number, at) = KeySlice::locate(&(0..table.len() as u64), hash);
        let slice = table.slice(at.start as usize..at.end as usize);
        KeySlice::decode("t", &slice, number).unwrap().parts(hash)
    }

    #[test]
    fn one_slice_tells_the_parts_of_a_key() {
        for (keys, len) in [(0, 8), (10, 58), (13_000, 2 << 16), (60_000, 5 << 16)] {
            let table = table_of(keys);
            assert_eq!(table.len(), len);
            let mut merged = KeyTableBuilder::default();
            merged.add_table("t", &table, 7).unwrap();
            let merged = merged.finish().unwrap().into();
            for key in (0..keys).step_by(keys / 100 + 1) {
                assert!(parts(&table, key).contains(key % 300));
                assert!(!parts(&table, key).contains(key % 300 + 1));
                assert!(parts(&merged, key).contains(7));
            }
            assert!((keys..keys + 100).all(|absent| parts(&table, absent).is_empty()));
        }
    }

    #[test]
    fn a_changed_truncated_or_misplaced_slice_is_damaged() {
        let table = table_of(10);
        let code =
            |bytes: Bytes, number| KeySlice::decode("t", &bytes, number).err().map(|e| e.code);
        for at in 0..table.len() {
            let mut changed = table.to_vec();
            changed[at] ^= 1;
            assert_eq!(code(changed.into(), 0), Some(Code::KAFKA_STORAGE_ERROR));
            assert_eq!(code(table.slice(..at), 0), Some(Code::KAFKA_STORAGE_ERROR));
        }
        assert_eq!(code(table, 1), Some(Code::KAFKA_STORAGE_ERROR));
    }

    #[test]
    fn the_format_is_stable() {
        let table = KeyTableBuilder(vec![pair(hash_key(b"123456789"), 258)]).finish().unwrap();
        assert_eq!(table[4..], [0, 0, 0, 1, 0xe3, 0x06, 0x92, 0x83, 2]);
        assert_eq!(table[..4], crc32c(&table[4..]).to_be_bytes());
    }
}
