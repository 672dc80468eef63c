//! Notices that tombstones have expired before the sink read them.
//!
//! The proof is that of stored queries. The checkpoint has a time before which the sink has read
//! every tombstone. If the topic may not keep the later ones, and compaction has removed offsets
//! that the sink passes, then a deletion may be missing. The offsets are examined after they were
//! fetched, so the cleaner cannot come in between.
//!
//! A target that mirrors a table is then repaired. Any other sink warns.

use super::Task;
use crate::source::Input;
use crate::target::{Checkpoint, RepairCause};
use wellhead_base::Result;

/// The end offsets of the topic at a time.
pub struct SyncPoint {
    pub wall_ms: i64,
    pub end_offsets: Vec<i64>,
}

impl Task {
    /// Examines the offsets that an input skips.
    pub(super) fn check_tombstones(&mut self, next: &mut Checkpoint, input: &Input) -> Result<()> {
        let (records, end) = match input {
            Input::Rows(rows) => (rows.metadata.len() + rows.unreadable.len(), rows.span.end),
            Input::Position { offset, .. } => (0, *offset),
            Input::OutOfRange { .. } => return Ok(()),
        };
        let partition = input.partition();
        let [position, read_before] =
            [&next.offsets, &next.refill_ends].map(|all| all.get(&partition).copied().unwrap_or(0));
        let unread = position.max(read_before)..end;
        if let Some(synced_ms) = next.synced_ms
            && end - position > records as i64
            && !unread.is_empty()
            && next.pending_repair.is_none()
            && self.source.may_lack_tombstones(partition, unread, synced_ms)?
        {
            let cause = RepairCause::ExpiredTombstones;
            if self.policy.is_mirror() {
                next.pending_repair = Some(cause);
            } else {
                self.give_up_repair(next, cause, "only a PostgreSQL sink of a table can find them");
            }
        }
        Ok(())
    }

    /// Updates what a checkpoint says about tombstones, before it is committed.
    pub(super) fn advance_sync_time(&mut self, next: &mut Checkpoint) {
        let is_passed = |point: &mut SyncPoint| {
            point.end_offsets.len() == next.offsets.len()
                && next.offsets.values().zip(&point.end_offsets).all(|(offset, end)| offset >= end)
        };
        let passed_ms = self.sync_point.take_if(is_passed).map(|point| point.wall_ms);
        next.synced_ms = next.synced_ms.max(passed_ms).or_else(|| Some(self.source.wall_ms()));
        next.refill_ends.retain(|p, end| next.offsets.get(p).is_some_and(|offset| offset < end));
    }
}
