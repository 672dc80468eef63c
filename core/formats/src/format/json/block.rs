//! A padded copy of consecutive records that fits into the L1 cache. A 16-byte load at any position
//! of a record needs no bounds check.

use super::simd::{WINDOW_BYTES, Window};
use std::ops::Range;

const BLOCK_BYTES: usize = 16 << 10;
pub(super) const BLOCK_ROWS: usize = RowSet::BITS as usize;

/// Rows of a block, one bit each.
pub(super) type RowSet = u64;

#[inline]
pub(super) fn rows_of(mut set: RowSet) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let row = (set != 0).then(|| set.trailing_zeros() as usize)?;
        set &= set - 1;
        Some(row)
    })
}

pub(super) struct Block {
    /// Each record is followed by a NUL, which is invalid in JSON and ends every scan.
    pub bytes: [u8; BLOCK_BYTES + WINDOW_BYTES],
    starts: [u16; BLOCK_ROWS + 1],
    /// The block's only record is too large, and its copy is empty.
    pub oversized: bool,
}

impl Block {
    #[expect(clippy::large_stack_arrays, reason = "an idle decoder should hold no buffer")]
    pub fn new() -> Block {
        // A window may also end at the first value.
        let starts = [WINDOW_BYTES as u16; BLOCK_ROWS + 1];
        Block { bytes: [0; BLOCK_BYTES + WINDOW_BYTES], starts, oversized: false }
    }

    /// Takes the leading payloads that fit, and at least one. Returns their number.
    pub fn fill(&mut self, payloads: &[Option<&[u8]>]) -> usize {
        let (mut at, mut rows) = (WINDOW_BYTES, 0);
        for (payload, next) in payloads.iter().zip(&mut self.starts[1..]) {
            let record = payload.unwrap_or_default();
            let end = at + record.len();
            if end >= BLOCK_BYTES {
                break;
            }
            self.bytes[at..end].copy_from_slice(record);
            self.bytes[end] = 0;
            (at, rows) = (end + 1, rows + 1);
            *next = at as u16;
        }
        self.oversized = rows == 0;
        if self.oversized {
            (self.bytes[at], self.starts[1]) = (0, at as u16 + 1);
        }
        rows.max(1)
    }

    /// Where a record lies in `bytes`.
    #[inline]
    pub fn record(&self, row: usize) -> Range<usize> {
        let row = row % BLOCK_ROWS;
        usize::from(self.starts[row])..usize::from(self.starts[row + 1]) - 1
    }

    #[inline]
    pub fn window(&self, at: usize) -> &Window {
        debug_assert!(at < BLOCK_BYTES);
        self.bytes[at % BLOCK_BYTES..].first_chunk().expect("the block is padded")
    }
}
