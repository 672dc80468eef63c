//! Rows that wait for a task or a repartition. Beyond the memory budget they wait on disk.

use super::chunk_codec;
use super::repartition::RECORD_BYTES;
use crate::chunk::Chunk;
use crate::state::rows::corrupt_row;
use crate::state::spill::{MemoryBudget, QueueCharge, SpillQueue, chunk_bytes, next_rows};
use crate::types::Schema;
use std::collections::VecDeque;
use std::sync::Arc;
use wellhead_base::Result;

/// The memory of a queue item beside its rows.
const ITEM_BYTES: usize = 512;
const COLUMN_BYTES: usize = 160;

pub(super) struct QueuedRows {
    location: Location,
    charge: Option<QueueCharge>,
}

enum Location {
    Memory(Chunk),
    Disk { schema: Arc<Schema>, queue: SpillQueue, blocks: VecDeque<Block> },
}

/// What the scheduler must know about rows on disk.
struct Block {
    len: usize,
    first_time: i64,
    max_time: i64,
    first_offset: Option<i64>,
}

impl QueuedRows {
    pub fn new(rows: Chunk, budget: Option<&Arc<MemoryBudget>>) -> QueuedRows {
        let Some(budget) = budget else { return QueuedRows::in_memory(rows, None) };
        if rows.is_empty() || !budget.must_spill_queued(chunk_bytes(&rows)) {
            return QueuedRows::in_memory(rows, Some(budget));
        }
        let (mut queue, mut blocks) = (SpillQueue::new(budget), VecDeque::new());
        let (mut from, mut encoded) = (0, Vec::new());
        while from < rows.len() {
            let part = next_rows(&rows, from, 2048, RECORD_BYTES);
            encoded.clear();
            chunk_codec::encode(&part, &mut encoded);
            queue.push(&encoded);
            blocks.push_back(Block {
                len: part.len(),
                first_time: part.times[0],
                max_time: max_time(&part.times),
                first_offset: first_offset(&part),
            });
            from += part.len();
        }
        let charge = QueueCharge::new(budget, ITEM_BYTES + blocks.capacity() * size_of::<Block>());
        let location = Location::Disk { schema: rows.schema, queue, blocks };
        QueuedRows { location, charge: Some(charge) }
    }

    fn in_memory(rows: Chunk, budget: Option<&Arc<MemoryBudget>>) -> QueuedRows {
        let overhead = ITEM_BYTES + rows.columns.len() * COLUMN_BYTES;
        let charge = budget.map(|budget| QueueCharge::new(budget, overhead + chunk_bytes(&rows)));
        QueuedRows { location: Location::Memory(rows), charge }
    }

    pub fn len(&self) -> usize {
        match &self.location {
            Location::Memory(rows) => rows.len(),
            Location::Disk { blocks, .. } => blocks.iter().map(|block| block.len).sum(),
        }
    }

    pub fn first_time(&self) -> i64 {
        match &self.location {
            Location::Memory(rows) => rows.times[0],
            Location::Disk { blocks, .. } => blocks[0].first_time,
        }
    }

    /// The times of all rows in memory, or of the first one on disk.
    pub fn known_times(&self) -> &[i64] {
        match &self.location {
            Location::Memory(rows) => &rows.times,
            Location::Disk { blocks, .. } => std::slice::from_ref(&blocks[0].first_time),
        }
    }

    pub fn max_time(&self) -> i64 {
        match &self.location {
            Location::Memory(rows) => max_time(&rows.times),
            Location::Disk { blocks, .. } => blocks.iter().fold(i64::MIN, |t, b| t.max(b.max_time)),
        }
    }

    pub fn first_offset(&self) -> Option<i64> {
        match &self.location {
            Location::Memory(rows) => first_offset(rows),
            Location::Disk { blocks, .. } => blocks[0].first_offset,
        }
    }

    /// Zero without a budget.
    pub fn charged_bytes(&self) -> usize {
        self.charge.as_ref().map_or(0, QueueCharge::bytes)
    }

    /// Returns the first rows in memory, and those that remain on disk.
    pub fn load(mut self) -> Result<(QueuedRows, Option<QueuedRows>)> {
        let Location::Disk { schema, queue, blocks } = &mut self.location else {
            return Ok((self, None));
        };
        let rows = chunk_codec::decode(schema, &queue.pop()?.ok_or_else(corrupt_row)?)?;
        blocks.pop_front();
        let first = QueuedRows::in_memory(rows, self.charge.as_ref().map(|charge| &charge.budget));
        Ok((first, (!blocks.is_empty()).then_some(self)))
    }

    /// The rows that `load` has returned first.
    pub fn loaded(&self) -> &Chunk {
        let Location::Memory(rows) = &self.location else { unreachable!("the rows are loaded") };
        rows
    }

    /// Drops the first loaded rows. Their memory stays charged, because the others share it.
    pub fn skip(&mut self, count: usize) {
        if count > 0 {
            self.location = Location::Memory(self.loaded().slice(count, self.len() - count));
        }
    }
}

/// Four independent maxima are faster than one chain of comparisons.
pub(super) fn max_time(times: &[i64]) -> i64 {
    let (groups, rest) = times.as_chunks::<4>();
    let raise = |max: [i64; 4], group: &[i64; 4]| std::array::from_fn(|i| max[i].max(group[i]));
    groups.iter().fold([i64::MIN; 4], raise).iter().chain(rest).copied().fold(i64::MIN, i64::max)
}

fn first_offset(rows: &Chunk) -> Option<i64> {
    rows.origin.as_ref()?.offsets.first().copied()
}
