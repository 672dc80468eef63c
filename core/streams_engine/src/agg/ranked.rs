//! A sorted list with access by rank, stored as a list of bounded blocks.
//!
//! An insertion or removal moves at most one block's values. A cursor remembers the block of the
//! last access, so following a percentile as values arrive takes constant time per value.

use super::percentile_value::PercentileValue;
use crate::search_steps::record;
use std::cell::Cell;

const BLOCK_VALUES_MAX: usize = 512;

#[derive(Default)]
pub struct RankedList<N> {
    /// No block is empty.
    blocks: Vec<Vec<N>>,
    len: usize,
    /// A block (or the end), and the number of values before it.
    cursor: Cell<(usize, usize)>,
}

impl<N: PercentileValue> RankedList<N> {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn iter(&self) -> impl Iterator<Item = N> {
        self.blocks.iter().flatten().copied()
    }

    /// The first block that may contain the value.
    fn block_of(&self, value: N) -> usize {
        self.blocks.partition_point(|block| block[block.len() - 1].order(&value).is_lt())
    }

    pub fn insert(&mut self, value: N) {
        self.len += 1;
        if self.blocks.is_empty() {
            self.blocks = vec![vec![value]];
            return;
        }
        let at = self.block_of(value).min(self.blocks.len() - 1);
        let block = &mut self.blocks[at];
        block.insert(block.partition_point(|x| x.order(&value).is_le()), value);
        let full = block.len() == BLOCK_VALUES_MAX;
        if full {
            let upper = block.split_off(BLOCK_VALUES_MAX / 2);
            self.blocks.insert(at + 1, upper);
        }
        let (cursor, before) = self.cursor.get();
        if at < cursor {
            self.cursor.set((cursor + usize::from(full), before + 1));
        }
    }

    /// Removes one occurrence, if there is any.
    pub fn remove(&mut self, value: N) {
        let at = self.block_of(value);
        let Some(block) = self.blocks.get_mut(at) else { return };
        let Ok(index) = block.binary_search_by(|x| x.order(&value)) else { return };
        block.remove(index);
        self.len -= 1;
        let empty = block.is_empty();
        if empty {
            self.blocks.remove(at);
        }
        let (cursor, before) = self.cursor.get();
        if at < cursor {
            self.cursor.set((cursor - usize::from(empty), before - 1));
        }
    }

    /// The value that has `rank` values before it.
    pub fn get(&self, rank: usize) -> N {
        assert!(rank < self.len, "the rank is in range");
        let (mut at, mut before) = self.cursor.get();
        while rank < before {
            record();
            at -= 1;
            before -= self.blocks[at].len();
        }
        while rank >= before + self.blocks[at].len() {
            record();
            before += self.blocks[at].len();
            at += 1;
        }
        self.cursor.set((at, before));
        self.blocks[at][rank - before]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follows_the_median_in_constant_time_per_value() {
        let values = || (0..10_000i128).map(|i| i * 7919 % 1009 * (i % 3));
        let (mut list, mut model) = (RankedList::default(), Vec::new());
        let steps = crate::search_steps::count_during(|| {
            for value in values() {
                list.insert(value);
                model.insert(model.partition_point(|x| *x < value), value);
                assert_eq!(list.get(list.len() / 2), model[model.len() / 2]);
            }
            assert!(list.iter().eq(model.iter().copied()));
            for value in values() {
                assert_eq!(list.get(list.len() / 2), model[model.len() / 2]);
                list.remove(value);
                model.remove(model.binary_search(&value).unwrap());
            }
        });
        assert!(steps < 20_000, "{steps}");
        assert_eq!(list.len(), 0);
    }
}
