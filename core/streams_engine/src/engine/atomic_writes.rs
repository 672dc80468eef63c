//! Ends each step between two transactions or appends of the input.
//!
//! The caller feeds such a write whole, but a step may reach its limit or the horizon within it.
//! The step then continues with the rest of the write alone. So its results, and any commit, are
//! those of whole writes.
//!
//! The order of event time takes precedence where results depend on it: such a plan finishes a
//! write only as far as no earlier row of another partition intervenes. The caller can then delay
//! its commit.

use super::{Engine, TaskId};
use std::collections::BTreeMap;
use std::ops::Range;
use wellhead_base::Result;

/// A source node in one task.
pub(super) type SourcePartition = (TaskId, usize);

struct Write {
    ranges: Vec<(SourcePartition, Range<i64>)>,
    is_transaction: bool,
}

/// The writes that may have queued rows, in the order of their offsets.
#[derive(Default)]
pub(super) struct AtomicWrites {
    queued: Vec<Write>,
    divided: u64,
    is_within_write: bool,
}

/// What remains of the writes that have begun.
#[derive(Default)]
pub(super) struct Remainder {
    pub ends: BTreeMap<SourcePartition, i64>,
    /// Its rows need not wait for earlier ones of other partitions.
    pub is_forced: bool,
}

impl Engine {
    /// Declares that no step is to end within these records, which were fed. Call it in the order
    /// of their offsets.
    pub fn keep_together<'a>(
        &mut self,
        ranges: impl Iterator<Item = (&'a str, i32, Range<i64>)>,
        is_transaction: bool,
    ) {
        let ranges = ranges.filter_map(|(topic, partition, range)| {
            let node = *self.shared.node_by_topic.get(topic)?;
            Some(((self.shared.task_of(node, partition), node), range))
        });
        self.atomic_writes.queued.push(Write { ranges: ranges.collect(), is_transaction });
    }

    /// How many steps have ended within a write, because it was too large for them.
    pub fn divided_writes(&self) -> u64 {
        self.atomic_writes.divided
    }

    /// Whether the last step has ended within a write, whose rest waits for other partitions.
    pub fn is_within_write(&self) -> bool {
        self.atomic_writes.is_within_write
    }

    pub(super) fn forget_writes(&mut self) {
        self.atomic_writes.queued.clear();
        self.atomic_writes.is_within_write = false;
    }

    pub(super) fn finish_writes(&mut self) -> Result<()> {
        self.atomic_writes.is_within_write = false;
        let Some(remainder) = self.remainder() else { return Ok(()) };
        let fits = self.run_remainder(&remainder)?;
        let Some(Remainder { ends, .. }) = self.remainder() else { return Ok(()) };
        if fits {
            self.atomic_writes.is_within_write = true;
        } else {
            self.atomic_writes.divided += 1;
            self.atomic_writes
                .queued
                .retain(|write| !write.has_begun(&|at| ends.get(&at).copied()));
        }
        Ok(())
    }

    /// Also forgets the writes that are processed.
    fn remainder(&mut self) -> Option<Remainder> {
        let (queued, mut waiting) = (&mut self.atomic_writes.queued, BTreeMap::new());
        queued.retain(|write| {
            write.ranges.iter().fold(false, |waits, ((id, node), range)| {
                let first = || self.tasks.get(*id)?.first_waiting(&self.shared, *node);
                let first =
                    waiting.entry((*id, *node)).or_insert_with(|| first().unwrap_or(i64::MAX));
                waits || *first < range.end
            })
        });

        // The end of a later write also takes the earlier ones of its partitions.
        let mut remainder = Remainder::default();
        for write in queued.iter().rev() {
            if write.has_begun(&|at| waiting.get(&at).max(remainder.ends.get(&at)).copied()) {
                remainder.is_forced |= write.is_transaction && self.shared.timing.may_reorder;
                for (at, range) in &write.ranges {
                    remainder.ends.entry(*at).or_insert(range.end);
                }
            }
        }
        (!remainder.ends.is_empty()).then_some(remainder)
    }
}

impl Write {
    fn has_begun(&self, position: &dyn Fn(SourcePartition) -> Option<i64>) -> bool {
        self.ranges.iter().any(|(at, range)| position(*at) > Some(range.start))
    }
}
