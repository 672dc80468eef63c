//! One page of matches from many partitions, in bounded memory.
//!
//! Partitions are merged by rank, but each keeps its offset order. So a page takes a contiguous run
//! of each partition's matches, and one offset per partition says where the next page begins, even
//! if timestamps are out of order.

use std::collections::{BTreeMap, BinaryHeap};

pub const PAGE_RECORDS: usize = 100;

/// The order of arrival in a live search, then the timestamp.
pub type Rank = (i64, i64);

pub struct Page<T> {
    /// 1 for oldest first, and -1 for newest first. Offsets and ranks are stored multiplied by it.
    direction: i64,
    rows: BTreeMap<(i32, i64), (Rank, T)>,
    /// In each partition, the first match in page order that did not fit.
    evicted: BTreeMap<i32, i64>,
}

impl<T> Page<T> {
    pub fn new(newest_first: bool) -> Self {
        let direction = if newest_first { -1 } else { 1 };
        Page { direction, rows: BTreeMap::new(), evicted: BTreeMap::new() }
    }

    /// Of a full page: the last row's partition, and the timestamp that a match must beat.
    pub fn edge(&mut self) -> Option<(i32, i64)> {
        let (partition, _) = *self.trim().get(PAGE_RECORDS - 1)?;
        let worst = self.rows.values().map(|((_, timestamp), _)| *timestamp).max()?;
        Some((partition, worst.saturating_mul(self.direction)))
    }

    /// A partition's matches must arrive in ascending order, except that they may continue with an
    /// earlier range while none is evicted.
    pub fn add(&mut self, partition: i32, offset: i64, rank: Rank, row: impl FnOnce() -> T) {
        let directed = |n: i64| n.saturating_mul(self.direction);
        let (position, rank) = (directed(offset), (directed(rank.0), directed(rank.1)));
        if self.evicted.get(&partition).is_none_or(|first| position < *first) {
            self.rows.insert((partition, position), (rank, row()));
        }
        if self.rows.len() > 4 * PAGE_RECORDS {
            self.trim();
        }
    }

    pub fn rows(&mut self) -> Vec<&T> {
        self.trim().iter().map(|id| &self.rows[id].1).collect()
    }

    /// Grouped by partition, with ascending offsets.
    pub fn rows_by_offset(&mut self) -> Vec<&mut T> {
        self.trim();
        let rows = self.rows.values_mut().map(|(_, row)| row);
        if self.direction < 0 { rows.rev().collect() } else { rows.collect() }
    }

    /// The offset of the partition's first match that is not on the page.
    pub fn first_evicted(&self, partition: i32) -> Option<i64> {
        self.evicted.get(&partition).map(|position| position * self.direction)
    }

    /// Keeps the first rows of a k-way merge, and returns their keys in order.
    fn trim(&mut self) -> Vec<(i32, i64)> {
        let mut rest = std::mem::take(&mut self.rows);
        let head = |rest: &BTreeMap<(i32, i64), (Rank, T)>, partition| {
            let (id, row) = rest.range((partition, i64::MIN)..=(partition, i64::MAX)).next()?;
            Some(std::cmp::Reverse((row.0, *id)))
        };
        let mut partitions: Vec<_> = rest.keys().map(|id| id.0).collect();
        partitions.dedup();
        let mut heads: BinaryHeap<_> = partitions.iter().filter_map(|p| head(&rest, *p)).collect();
        let mut order = Vec::new();
        while order.len() < PAGE_RECORDS
            && let Some(std::cmp::Reverse((_, id))) = heads.pop()
        {
            order.push(id);
            self.rows.extend(rest.remove_entry(&id));
            heads.extend(head(&rest, id.0));
        }
        self.evicted.extend(heads.into_iter().map(|head| head.0.1));
        order
    }
}
